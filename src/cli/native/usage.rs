//! Parses the command line. If that fails, it prints the requested help, or an error with a hint and examples.

use std::ffi::{OsStr, OsString};
use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{ArgMatches, Command};

use crate::error::{CliError, Exit};
use crate::guess::{Guess, guess};
use crate::help::{self, Epilog};
use crate::nearest;

/// A command line that is ready to run.
pub(crate) struct Parsed {
    pub matches: ArgMatches,
    /// The name of its command, such as `logbus topics list`.
    pub path: String,
}

/// Parses the arguments, in our words or in those of another tool. Otherwise prints why not, and returns the exit code.
pub(crate) fn parse(root: &mut Command, args: &[OsString]) -> Result<Parsed, ExitCode> {
    let error = match root.try_get_matches_from_mut(args) {
        Ok(matches) => return Ok(Parsed { matches, path: command_path(root, args) }),
        Err(error) => error,
    };

    let words: Option<Vec<String>> = args.iter().skip(1).map(|word| word.to_str().map(str::to_owned)).collect();
    let guessed = match words {
        Some(words) if words == ["help", help::SHARED_TOPIC] => return Err(help::print_shared_options()),
        Some(words) if error.use_stderr() => guess(root, &words),
        _ => None,
    };

    match guessed {
        Some(Guess::Replace(words)) => {
            let args = Vec::from_iter(words.into_iter().map(OsString::from));
            match root.try_get_matches_from_mut(&args) {
                Ok(matches) => Ok(Parsed { matches, path: command_path(root, &args) }),
                Err(error) => Err(report_parse_error(root, &args, &error)),
            }
        }
        Some(Guess::Suggest { path, hint }) => {
            let error = usage_error(root, &command_path(root, args), &error).with_hint(hint);
            Err(report_with_examples(root, &path, error))
        }
        None => Err(report_parse_error(root, args, &error)),
    }
}

/// Refuses an empty name of a topic, and an empty option that names a group. Both come from an unset variable.
pub(crate) fn check_names(command: &Command, matches: &ArgMatches) -> Result<(), CliError> {
    if let Some((name, matches)) = matches.subcommand() {
        return command.find_subcommand(name).map_or(Ok(()), |command| check_names(command, matches));
    }

    for argument in command.get_arguments() {
        let Some([kind, ..]) = argument.get_value_names() else { continue };
        // Old clients could commit for a group without a name, so the commands for groups still accept it.
        let is_name =
            kind.starts_with("TOPIC") || argument.get_long().is_some_and(|long| ["topic", "group"].contains(&long));
        let mut values = matches.try_get_raw(argument.get_id().as_str()).ok().flatten().into_iter().flatten();

        if is_name && values.any(OsStr::is_empty) {
            let name = argument.get_long().map_or_else(|| kind.to_string(), |long| format!("--{long}"));
            return Err(
                CliError::usage(format!("{name} is empty")).with_hint("in a script, check that its variable is set")
            );
        }
    }
    Ok(())
}

/// Prints the error of a command that has run. A usage error without a hint of its own gets the command's examples.
pub(crate) fn report(path: &str, error: CliError) -> ExitCode {
    if error.exit() == Exit::Usage && !error.has_hint() {
        report_with_examples(&crate::app::command(), path, error)
    } else {
        error.report()
    }
}

fn report_parse_error(root: &Command, args: &[OsString], error: &clap::Error) -> ExitCode {
    if error.kind() == ErrorKind::DisplayHelp {
        let names = args.iter().filter(|word| *word != "help").cloned();
        let path = command_path(root, &Vec::from_iter(names));
        return help::print(root, &path);
    }
    if error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand || !error.use_stderr() {
        let _ = error.print();
        return ExitCode::from(if error.use_stderr() { 2 } else { 0 });
    }

    let path = command_path(root, args);
    report_with_examples(root, &path, usage_error(root, &path, error))
}

fn report_with_examples(root: &Command, path: &str, error: CliError) -> ExitCode {
    let exit = error.or_help_of(path).report();

    let command = help::find(root, path);
    let mut epilog = Epilog::of(command);
    if epilog.examples.is_empty() && path != "logbus" {
        let verbs = command.get_subcommands().filter(|verb| !verb.is_hide_set());
        epilog.examples.extend(verbs.filter_map(|verb| Epilog::of(verb).examples.into_iter().next()));
    }
    if !epilog.examples.is_empty() {
        note!("\nExamples:\n{}", epilog.example_lines().trim_end());
    }
    exit
}

/// Converts clap's error to one line. Of its tips, only a similar name is kept.
fn usage_error(root: &Command, path: &str, error: &clap::Error) -> CliError {
    if let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidSubcommand)
        && error.kind() == ErrorKind::InvalidSubcommand
    {
        let hint = match nearest::subcommand(help::find(root, path), word) {
            Some(nearest) => format!("did you mean `{path} {nearest}`?"),
            None => format!("`{path} --help` lists the commands"),
        };
        return CliError::usage(format!("`{path} {word}` is not a command")).with_hint(hint);
    }

    let rendered = error.render().to_string();
    let first_paragraph = rendered.split("\n\n").next().unwrap_or_default().trim_start_matches("error: ");
    let usage = CliError::usage(Vec::from_iter(first_paragraph.split_whitespace()).join(" "));

    match error.get(ContextKind::SuggestedArg).or_else(|| error.get(ContextKind::SuggestedValue)) {
        Some(similar) => usage.with_hint(format!("did you mean `{similar}`?")),
        None => usage,
    }
}

/// Returns the longest command path that the arguments name, such as `logbus topics list`.
fn command_path(root: &Command, args: &[OsString]) -> String {
    let mut command = root;
    let mut path = "logbus".to_owned();
    for word in args.iter().skip(1) {
        let Some(subcommand) = command.find_subcommand(word) else { break };
        path = format!("{path} {}", subcommand.get_name());
        command = subcommand;
    }
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_lines(line: &str) -> Vec<String> {
        let mut root = crate::app::command();
        let args = Vec::from_iter(line.split(' ').map(OsString::from));
        let error = root.try_get_matches_from_mut(&args).unwrap_err();
        let path = command_path(&root, &args);
        usage_error(&root, &path, &error).or_help_of(&path).lines()
    }

    #[test]
    fn a_usage_error_is_one_line_and_a_hint() {
        assert_eq!(
            error_lines("logbus topics list -o jso"),
            [
                "invalid value 'jso' for '--output <FORMAT>' [possible values: table, wide, json, yaml, csv, name]",
                "hint: did you mean `json`?"
            ]
        );
        assert_eq!(error_lines("logbus topics list --internl")[1], "hint: did you mean `--internal`?");
    }

    #[test]
    fn an_unknown_option_is_never_offered_as_a_value() {
        assert_eq!(
            error_lines("/usr/bin/logbus consume t --zzz"),
            ["unexpected argument '--zzz' found", "hint: run `logbus consume --help` for usage"]
        );
    }

    #[test]
    fn a_verb_that_reads_is_never_corrected_to_a_change() {
        assert_eq!(error_lines("logbus configs get")[1], "hint: `logbus configs --help` lists the commands");
        assert_eq!(error_lines("logbus topics creat")[1], "hint: did you mean `logbus topics create`?");
    }
}
