//! The commands that are equivalent to the actions of `top` and the console.

use logbus_client::At;
use logbus_model::SuggestedCommand;

/// Elects the preferred leaders of a partition, a topic or all topics.
pub fn elect(topic: Option<&str>, partition: Option<i32>) -> SuggestedCommand {
    let command = SuggestedCommand::new("partitions elect");
    match topic {
        Some(topic) => command.arg(partition_arg(topic, partition)),
        None => command.flag("--all"),
    }
}

/// Deletes a topic.
pub fn delete_topic(topic: &str) -> SuggestedCommand {
    SuggestedCommand::new("topics delete").arg(topic).flag("--yes")
}

/// Deletes a group.
pub fn delete_group(group: &str) -> SuggestedCommand {
    SuggestedCommand::new("groups delete").arg(group).flag("--yes")
}

/// Drains a broker.
pub fn drain(broker: i32, throttle: u64) -> SuggestedCommand {
    SuggestedCommand::new("brokers drain").arg(broker).option("--throttle", rate(throttle)).flag("--execute")
}

/// Cancels the reassignments of these partitions, or all reassignments if there are none.
pub fn cancel_reassignments<'a>(partitions: impl IntoIterator<Item = &'a At>) -> SuggestedCommand {
    let add = |command: SuggestedCommand, at: &At| command.option("--partition", partition_arg(&at.0, Some(at.1)));
    partitions.into_iter().fold(SuggestedCommand::new("partitions reassign cancel"), add).flag("--yes")
}

/// Removes all throttles.
pub fn remove_throttles() -> SuggestedCommand {
    SuggestedCommand::new("brokers throttle").flag("--clear")
}

/// Adds the connection options to a command. They go before any `--`, after which they would be parsed as names.
pub fn with_connection_options(command: &SuggestedCommand, options: &str) -> String {
    let mut line = command.to_string();
    let mut quotes = ShellQuotes::default();
    let separator = line.char_indices().find(|&(at, c)| quotes.is_bare(c) && line[at..].starts_with(" -- "));
    line.insert_str(separator.map_or(line.len(), |(at, _)| at), options);
    line
}

/// Follows the quoting of a [`SuggestedCommand`], one character at a time.
#[derive(Default)]
pub struct ShellQuotes {
    is_quoted: bool,
    is_escaped: bool,
}

impl ShellQuotes {
    /// Reads the next character, and returns whether it is outside any quoted value.
    pub fn is_bare(&mut self, c: char) -> bool {
        match c {
            _ if self.is_escaped => self.is_escaped = false,
            '\'' => self.is_quoted = !self.is_quoted,
            '\\' if !self.is_quoted => self.is_escaped = true,
            _ => return !self.is_quoted,
        }
        false
    }
}

/// Formats a rate without rounding, in the syntax of `--throttle`.
pub fn rate(bytes: u64) -> String {
    if bytes.is_multiple_of(1_000_000) { format!("{}MB", bytes / 1_000_000) } else { bytes.to_string() }
}

/// Formats a topic or partition as a command argument.
pub fn partition_arg(topic: &str, partition: Option<i32>) -> String {
    partition.map_or_else(|| topic.to_owned(), |partition| format!("{topic}:{partition}"))
}
