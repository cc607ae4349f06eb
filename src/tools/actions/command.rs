//! Equivalent commands.

use logbus_findings::{Next, Piece};
use logbus_model::SuggestedCommand;

/// Adds the connection options to a command. They go before any `--`, after which they would be parsed as names.
pub fn with_connection_options(command: &SuggestedCommand, options: &str) -> String {
    // No quoted value contains a control character, so this marks the place of a last flag.
    command.clone().flag("\0").to_string().replace(" \0", options)
}

/// Formats the next step of a finding, with the connection options in each of its commands.
pub fn next_with_connection_options(next: &Next, options: &str) -> String {
    let quote = if next.is_command() { "" } else { "`" };
    let complete = |command: &SuggestedCommand| format!("{quote}{}{quote}", with_connection_options(command, options));

    let text = |piece: &Piece| match piece {
        Piece::Text(text) => text.clone(),
        Piece::Command(command) => complete(command),
        Piece::Fix(fix) => complete(&fix.command()),
    };
    next.pieces().iter().map(text).collect()
}

/// Completes the commands that set and that unset values, and returns those that have something to change.
pub(crate) fn set_and_unset(
    [set, unset]: [SuggestedCommand; 2],
    changes: &[(String, Option<String>)],
) -> Vec<SuggestedCommand> {
    let pairs = changes.iter().filter_map(|(name, value)| Some(format!("{name}={}", value.as_ref()?)));
    let names = changes.iter().filter(|(_, value)| value.is_none()).map(|(name, _)| name);
    let commands = [pairs.fold(set.clone(), SuggestedCommand::arg), names.fold(unset.clone(), SuggestedCommand::arg)];
    commands.into_iter().filter(|command| *command != set && *command != unset).collect()
}

/// Adds options and flags that depend on an action's input.
pub(crate) trait Optional: Sized {
    /// Adds the option once for each value.
    fn options(self, name: &'static str, values: impl IntoIterator<Item = impl std::fmt::Display>) -> Self;
    fn flag_if(self, condition: bool, flag: &'static str) -> Self;
}

impl Optional for SuggestedCommand {
    fn options(self, name: &'static str, values: impl IntoIterator<Item = impl std::fmt::Display>) -> Self {
        values.into_iter().fold(self, |command, value| command.option(name, value))
    }

    fn flag_if(self, condition: bool, flag: &'static str) -> Self {
        if condition { self.flag(flag) } else { self }
    }
}
