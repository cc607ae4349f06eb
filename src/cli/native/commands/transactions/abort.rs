//! `logbus transactions abort`.

use crate::actions::Actions;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::Mode;
use logbus_actions::transactions::AbortTransaction;

/// Abort an open transaction (dry run without --execute)
///
/// Identify a hanging transaction by its partition and start offset. Identify a transaction that its coordinator tracks
/// by its transactional ID: it ends as if a new producer had started with that ID, and the current producer is fenced.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Transactional ID, or TOPIC:PARTITION with --start-offset
    #[arg(
        value_name = "ID|TOPIC:PARTITION",
        required_unless_present = "transactional_id",
        conflicts_with = "transactional_id"
    )]
    transaction: Option<String>,
    /// First offset of the transaction in the partition
    #[arg(long, value_name = "OFFSET", requires = "transaction", conflicts_with = "transactional_id")]
    start_offset: Option<i64>,
    /// Transactional ID; use this flag for an ID that looks like TOPIC:PARTITION
    #[arg(long, value_name = "ID")]
    transactional_id: Option<String>,
    /// Apply the change; without this flag, only show it
    #[arg(short = 'y', long, alias = "yes")]
    execute: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

fn parse_partition(text: &str) -> Result<(String, i32), String> {
    let invalid = || format!("expected TOPIC:PARTITION, got `{text}`");
    let (topic, partition) = text.rsplit_once(':').ok_or_else(invalid)?;
    Ok((topic.to_owned(), partition.parse().map_err(|_| invalid())?))
}

/// Parses the positional argument. A forgotten `--start-offset` must not turn a partition into a transactional ID.
fn parse_target(word: &str, start_offset: Option<i64>) -> Result<AbortTransaction, CliError> {
    match (parse_partition(word), start_offset) {
        (Ok(at), Some(start_offset)) => Ok(AbortTransaction::Partition(at, start_offset)),
        (Err(error), Some(_)) => Err(CliError::usage(error)),
        (Ok(_), None) => {
            Err(CliError::usage(format!("aborting a transaction in partition {word} requires --start-offset"))
                .with_hint("if this is a transactional ID, pass it as --transactional-id"))
        }
        (Err(_), None) => Ok(AbortTransaction::Id(word.to_owned())),
    }
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let action = self.action()?;
        let actions = Actions::new(&self.output, "abort", "transaction", !self.execute)?;
        let (report, ()) = self.connect.act(action, Mode::preview_unless(self.execute))?;
        actions.finish_with(&report, "add --execute to abort the transaction")
    }

    fn action(&self) -> Result<AbortTransaction, CliError> {
        match &self.transactional_id {
            Some(id) => Ok(AbortTransaction::Id(id.clone())),
            None => parse_target(self.transaction.as_deref().unwrap_or_default(), self.start_offset),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_a_transactional_id_or_a_partition() {
        let parse = |word, start_offset| parse_target(word, start_offset).map_err(|error| error.exit());
        assert_eq!(parse("billing:eu", None), Ok(AbortTransaction::Id("billing:eu".into())));
        assert_eq!(parse("orders:3", Some(7)), Ok(AbortTransaction::Partition(("orders".into(), 3), 7)));
        assert_eq!(parse("orders:3", None), Err(Exit::Usage));
        assert_eq!(parse("billing", Some(7)), Err(Exit::Usage));
    }
}
