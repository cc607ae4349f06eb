//! `logbus topics`.

pub(super) mod alter;
pub(super) mod create;
pub(super) mod delete;
mod describe;
mod list;
mod skew;
mod trim;

use clap::Subcommand;

use super::error::{CliError, Exit};
use logbus_model::{ErrorCode, SuggestedCommand};
use logbus_ops::{Outcome, Refusal};

/// The `topics` subcommands.
#[derive(Debug, Subcommand)]
pub enum Verb {
    /// List topics with their size and state
    List(list::Args),
    /// Show a topic's partitions, configs and problems
    Describe(describe::Args),
    /// Show hot partitions and hot keys
    Skew(skew::Args),
    /// Create topics
    Create(create::Args),
    /// Change a topic's partition count, replication factor or configs
    Alter(alter::Args),
    /// Delete topics and their records
    Delete(delete::Args),
    /// Delete a topic's oldest records, up to an offset or a time
    Trim(trim::Args),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::List(args) => args.run(),
            Verb::Describe(args) => args.run(),
            Verb::Skew(args) => args.run(),
            Verb::Create(args) => args.run(),
            Verb::Alter(args) => args.run(),
            Verb::Delete(args) => args.run(),
            Verb::Trim(args) => args.run(),
        }
    }
}

/// Prints the failures and returns the exit code for all, some or none having succeeded.
fn report_failures<T>(verb: &str, outcomes: &[Outcome<T>]) -> Exit {
    let mut refused = 0;
    for outcome in outcomes {
        if let Err(refusal) = &outcome.result {
            refused += 1;
            topic_error(verb, &outcome.name, refusal).print();
        }
    }
    match refused {
        0 => Exit::Done,
        n if n == outcomes.len() => Exit::Failed,
        _ => Exit::Partly,
    }
}

/// Converts a broker's error into a command error with a hint.
pub(super) fn topic_error(verb: &str, name: &str, refusal: &Refusal) -> CliError {
    let error = CliError::failed(format!("cannot {verb} topic {name}: {}", first_line(refusal.text())));
    let error = error.with_code(refusal.code);
    match hint(refusal, name) {
        Some(hint) => error.with_hint(hint),
        None => error,
    }
}

fn first_line(text: &str) -> &str {
    text.lines().next().unwrap_or(text)
}

fn hint(refusal: &Refusal, name: &str) -> Option<String> {
    Some(match refusal.code {
        ErrorCode::TopicAlreadyExists => {
            format!(
                "`{}` shows the topic; add --if-not-exists to ignore this error",
                SuggestedCommand::new("topics describe").arg(name)
            )
        }
        ErrorCode::UnknownTopicOrPartition => "`logbus topics list` shows the existing topics".into(),
        ErrorCode::InvalidReplicationFactor => {
            "use --replication-factor 1, or start more brokers; `logbus brokers list` shows the available brokers"
                .into()
        }
        ErrorCode::InvalidPartitions => "the partition count must be at least 1, and can only be increased".into(),
        ErrorCode::InvalidConfig => {
            let describe = SuggestedCommand::new("configs describe").option("--topic", name).flag("--all");
            format!("`{describe}` shows the config names and values")
        }
        ErrorCode::TopicDeletionDisabled => "delete.topic.enable is false on the brokers".into(),
        _ => return None,
    })
}
