//! The connection and output options that most commands have.

use clap::{Arg, Args as _, Command};

use crate::connection::ConnectionArgs;
use crate::output::Listing;
use crate::wrap::wrapped;

/// Returns a command that has only the shared options.
pub(super) fn definition() -> Command {
    let command = Listing::augment_args(ConnectionArgs::augment_args(Command::new("options")));
    command
        .about("Options that most commands share; `logbus COMMAND --help` names those of one command")
        .help_template("{about}\n\n{all-args}")
        .disable_help_flag(true)
        .max_term_width(super::MAX_WIDTH)
}

/// Returns the shared options of a command. An option with a text of its own is not one of them.
pub(super) fn options_of(command: &Command) -> Vec<Arg> {
    let is_used = |shared: &&Arg| {
        command.get_arguments().any(|own| own.get_id() == shared.get_id() && own.get_help() == shared.get_help())
    };
    definition().get_arguments().filter(is_used).cloned().collect()
}

/// Returns the names of the options, with a paragraph for each heading.
pub(super) fn summary(options: &[Arg]) -> String {
    let mut lines = String::new();
    for group in options.chunk_by(|a, b| a.get_help_heading() == b.get_help_heading()) {
        let label = format!("  {:9}", format!("{}:", group[0].get_help_heading().unwrap_or_default()));
        let names = Vec::from_iter(group.iter().map(name));
        lines += &wrapped(&label, &names.join(", "), label.len());
    }
    lines
}

/// Returns the spellings of an option, and its values if there is a choice.
fn name(arg: &Arg) -> String {
    let mut name = format!("--{}", arg.get_long().unwrap_or_default());
    if let Some(short) = arg.get_short() {
        name = format!("-{short}/{name}");
    }

    let values = Vec::from_iter(arg.get_possible_values().iter().map(|value| value.get_name().to_owned()));
    if arg.get_action().takes_values() && !values.is_empty() {
        name = format!("{name} {}", values.join("|"));
    }
    name
}
