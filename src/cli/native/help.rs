//! The layout of `--help`: the command's own options, its examples and notes, and then the names of the shared options.
//!
//! The man pages and the completions use the unchanged definition, which has the full text of every option.

mod epilog;
mod shared;

use std::fmt::Write as _;
use std::process::ExitCode;

use clap::builder::{Resettable, StyledStr};
use clap::{Arg, ArgAction, Command};

pub(crate) use self::epilog::Epilog;

/// The word after `logbus help` that explains the shared options.
pub(crate) const SHARED_TOPIC: &str = "options";
/// Maximum width of the option list, on a wide terminal.
const MAX_WIDTH: usize = 110;

/// Returns the command with a path such as `logbus topics list`.
pub(crate) fn find<'a>(root: &'a Command, path: &str) -> &'a Command {
    path.split(' ').skip(1).fold(root, |command, name| command.find_subcommand(name).unwrap_or(command))
}

/// Prints the help of a command.
pub(crate) fn print(root: &Command, path: &str) -> ExitCode {
    print_styled(render(root, path))
}

/// Prints the full text of the shared options.
pub(crate) fn print_shared_options() -> ExitCode {
    print_styled(shared::definition().mut_args(with_one_paragraph).render_help())
}

/// Prints through clap, which knows whether the terminal takes colors.
fn print_styled(text: StyledStr) -> ExitCode {
    let _ = Command::new("logbus").override_help(text).print_help();
    ExitCode::SUCCESS
}

fn render(root: &Command, path: &str) -> StyledStr {
    let command = find(root, path);
    let header = *root.get_styles().get_header();
    let epilog = Epilog::of(command);
    let shared = shared::options_of(command);

    let is_shared = |arg: &Arg| shared.iter().any(|other| other.get_id() == arg.get_id());
    let mut own = command.clone().bin_name(path).max_term_width(MAX_WIDTH).after_help(Resettable::Reset);
    let is_hidden = |arg: &Arg| is_shared(arg) || matches!(arg.get_action(), ArgAction::Version) && path != "logbus";
    own = own.mut_args(|arg| if is_hidden(&arg) { arg.hide(true) } else { with_one_paragraph(arg) });
    if let Some(about) = command.get_long_about() {
        own = own.about(about.clone());
    }

    let mut text = own.render_help();
    if !epilog.examples.is_empty() {
        let _ = write!(text, "\n{header}Examples:{header:#}\n{}", epilog.example_lines());
    }
    if !epilog.notes.is_empty() {
        let _ = write!(text, "\n{}", epilog.note_lines());
    }
    if !shared.is_empty() {
        let summary = shared::summary(&shared);
        let _ = write!(text, "\n{header}Shared options{header:#} (see `logbus help {SHARED_TOPIC}`):\n{summary}");
    }
    text
}

/// Moves everything that only clap's long layout shows into the option's text, so that the compact layout loses nothing.
fn with_one_paragraph(arg: Arg) -> Arg {
    if arg.get_id() == "help" {
        return arg.help("Print help").long_help(Resettable::Reset);
    }

    let mut text = arg.get_long_help().or(arg.get_help()).map(ToString::to_string).unwrap_or_default();
    let mut has_explained_values = false;
    for value in arg.get_possible_values().iter().filter(|value| !value.is_hide_set()) {
        if let Some(meaning) = value.get_help() {
            has_explained_values = true;
            text += &format!("\n- {}: {meaning}", value.get_name());
        }
    }

    if has_explained_values {
        // clap would append the default to the last value.
        if let [default] = arg.get_default_values() {
            text = text.replacen('\n', &format!(" [default: {}]\n", default.to_string_lossy()), 1);
        }
        return arg.help(text).hide_possible_values(true).hide_default_value(true);
    }
    arg.help(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn paths(command: &Command, path: &str) -> Vec<String> {
        let below = command.get_subcommands().flat_map(|sub| paths(sub, &format!("{path} {}", sub.get_name())));
        [path.to_owned()].into_iter().chain(below).collect()
    }

    #[test]
    fn own_options_and_examples_precede_the_shared_options() {
        let help = render(&crate::app::command(), "logbus topics delete").to_string();
        let at = |text: &str| help.find(text).unwrap_or_else(|| panic!("no {text} in {help}"));

        assert!(at("--if-exists") < at("Examples:") && at("Examples:") < at("--bootstrap-server"), "{help}");
        assert!(help.lines().count() < 32, "{help}");
    }

    #[test]
    fn help_names_every_option_and_keeps_every_example_on_one_line() {
        let root = crate::app::command();
        for path in paths(&root, "logbus") {
            let command = find(&root, &path);
            let help = render(&root, &path).to_string();

            for option in command.get_arguments().filter(|arg| !arg.is_hide_set()).filter_map(Arg::get_long) {
                assert!(help.contains(&format!("--{option}")), "{path} --{option}");
            }
            for example in Epilog::of(command).examples {
                assert!(help.contains(&example.command), "{path}: {}", example.command);
            }
        }
    }
}
