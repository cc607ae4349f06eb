//! `logbus transactions abort`.

use crate::actions::Actions;
use crate::connect::Connect;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_cli_common::terminal::cell;
use logbus_client::{At, ClientError, Cluster};
use logbus_model::{ErrorCode, TimestampMs, plural};
use logbus_ops::Result;
use logbus_ops::transactions::{self, AbortSpec, Described, Owner};

/// Abort an open transaction (dry run without --yes)
///
/// Identify a hanging transaction by its partition and start offset. Identify a transaction that its coordinator tracks
/// by its transactional ID: it ends as if a new producer had started with that ID, and the current producer is fenced.
#[derive(Debug, clap::Args)]
pub struct Args {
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
    #[arg(short, long, alias = "execute")]
    yes: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

fn parse_partition(text: &str) -> Result<(String, i32), String> {
    let invalid = || format!("expected TOPIC:PARTITION, got `{text}`");
    let (topic, partition) = text.rsplit_once(':').ok_or_else(invalid)?;
    Ok((topic.to_owned(), partition.parse().map_err(|_| invalid())?))
}

/// The transaction to abort.
#[derive(Debug, PartialEq, Eq)]
enum Target {
    Id(String),
    Partition { at: At, start_offset: i64 },
}

impl Target {
    /// Parses the positional argument. A forgotten `--start-offset` must not turn a partition into a transactional ID.
    fn parse(word: &str, start_offset: Option<i64>) -> Result<Target, CliError> {
        match (parse_partition(word), start_offset) {
            (Ok(at), Some(start_offset)) => Ok(Target::Partition { at, start_offset }),
            (Err(error), Some(_)) => Err(CliError::usage(error)),
            (Ok(_), None) => {
                Err(CliError::usage(format!("aborting a transaction in partition {word} requires --start-offset"))
                    .with_hint("if this is a transactional ID, pass it as --transactional-id"))
            }
            (Err(_), None) => Ok(Target::Id(word.to_owned())),
        }
    }
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let yes = self.yes;
        let target = match self.transactional_id {
            Some(id) => Target::Id(id),
            None => Target::parse(&self.transaction.unwrap_or_default(), self.start_offset)?,
        };
        let name = match &target {
            Target::Id(id) => id.clone(),
            Target::Partition { at: (topic, partition), .. } => format!("{topic}-{partition}"),
        };
        let hint = match target {
            Target::Id(_) => "`logbus transactions list` shows the transactional IDs",
            Target::Partition { .. } => "`logbus producers list TOPIC` shows the start offsets of open transactions",
        };
        let mut actions = Actions::new(&self.output, "abort", "transaction", !yes)?;
        let outcome = self.connect.run(|cluster| async move {
            match target {
                Target::Id(id) => abort_by_id(&cluster, &id, yes).await,
                Target::Partition { at, start_offset } => abort_in_partition(&cluster, at, start_offset, yes).await,
            }
        });
        let Outcome { summary, consequences } = outcome.map_err(|error| match error.has_hint() {
            true => error,
            false => error.with_hint(hint),
        })?;
        actions.succeeded(&name, &summary)?;
        for line in consequences {
            if self.output.is_table() { actions.print(&line)? } else { note!("warning: {}", cell(&line)) }
        }
        actions.finish("add --yes to abort the transaction")
    }
}

/// Maximum number of partitions listed by name. The rest are only counted.
const MAX_LISTED: usize = 3;

/// Summary of an abort or its dry run, and its consequences.
struct Outcome {
    summary: String,
    consequences: Vec<String>,
}

async fn abort_by_id(cluster: &Cluster, id: &str, yes: bool) -> Result<Outcome> {
    let t = transactions::describe(cluster, id).await?;
    let description = format!("the transaction of {id} (producer {}, {})", t.producer_id, t.state);
    let consequences = consequences(&t, TimestampMs::now().0);
    if yes {
        transactions::terminate(cluster, id).await?;
    }
    let verb = if yes { "terminated" } else { "would terminate" };
    Ok(Outcome {
        summary: format!("{verb} {description} in {}", plural(t.partitions.len(), "partition")),
        consequences,
    })
}

async fn abort_in_partition(cluster: &Cluster, at: (String, i32), start: i64, yes: bool) -> Result<Outcome> {
    let name = format!("{}-{}", at.0, at.1);
    let mut found = transactions::describe_producers(cluster, std::slice::from_ref(&at), None).await?;
    let producers = found.remove(&at).unwrap_or(Ok(Vec::new())).map_err(|refusal| refusal.about(&name))?;
    let Some(p) = producers.into_iter().find(|p| p.transaction_start == Some(start)) else {
        let message = Some(format!("no open transaction starts at offset {start}"));
        return Err(ClientError::refused(name, ErrorCode::InvalidTxnState, message).into());
    };
    let description = format!("the transaction of producer {} starting at offset {start} in {name}", p.producer_id);
    // An abort needs only the partition leader, so it must still work while a coordinator is down.
    let owner = transactions::owner(cluster, &at, &p).await.ok();
    let consequences = partition_consequences(owner.as_ref(), &at);
    if !yes {
        return Ok(Outcome { summary: format!("would abort {description}"), consequences });
    }
    let spec = AbortSpec {
        topic: at.0,
        partition: at.1,
        producer_id: p.producer_id,
        producer_epoch: i16::try_from(p.producer_epoch).unwrap_or(i16::MAX),
        coordinator_epoch: p.coordinator_epoch.max(0),
    };
    transactions::abort(cluster, &spec).await?;
    Ok(Outcome { summary: format!("aborted {description}"), consequences })
}

/// Describes the consequences for the producer of terminating its transaction by transactional ID.
fn consequences(t: &Described, now_ms: i64) -> Vec<String> {
    let mut lines = Vec::new();
    match t.state.as_str() {
        "Ongoing" => {
            let age = display::or_empty(t.started_ms, |started| display::millis((now_ms - started).max(0)));
            let timeout = display::millis(i64::from(t.timeout_ms));
            let named = t.partitions.iter().take(MAX_LISTED).map(|(topic, partition)| format!("{topic}-{partition}"));
            let mut partitions = named.collect::<Vec<_>>().join(", ");
            if t.partitions.len() > MAX_LISTED {
                partitions.push_str(&format!(" and {} more", t.partitions.len() - MAX_LISTED));
            }
            lines
                .push(format!("The coordinator tracks this transaction: open for {age}, with a timeout of {timeout}."));
            lines.push(format!("The producer loses all records of this transaction, in {partitions}."));
            lines.push("A Flink sink does not rewrite checkpointed records, so they are lost permanently.".to_owned());
        }
        "PrepareCommit" | "PrepareAbort" | "PrepareEpochFence" => {
            lines
                .push("The coordinator is already completing the transaction; the outcome does not change.".to_owned());
        }
        _ => lines.push("No transaction was open at the time of the check.".to_owned()),
    }
    lines.push("The producer is fenced: it fails until it is restarted.".to_owned());
    lines
}

/// Describes the consequences of writing an abort marker to one partition. `owner` is `None` if the lookup failed.
fn partition_consequences(owner: Option<&Owner>, (topic, partition): &At) -> Vec<String> {
    let loss = format!("The producer loses the records of this transaction in {topic}-{partition}.");
    let partial = "If the producer commits, the commit succeeds without them and reports no error.".to_owned();
    match owner {
        Some(Owner::Hanging) => vec!["The transaction is hanging: no coordinator will complete it.".to_owned(), loss],
        Some(Owner::Ended) => vec!["The transaction has just completed.".to_owned()],
        Some(Owner::Coordinator(t)) => {
            vec![format!("The transaction is not hanging: {} is {}.", t.transactional_id, t.state), loss, partial]
        }
        Some(Owner::Unknown(_)) | None => {
            vec!["The transaction may still be running: its state is unknown.".to_owned(), loss, partial]
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_a_transactional_id_or_a_partition() {
        let parse = |word, start_offset| Target::parse(word, start_offset).map_err(|error| error.exit());
        assert_eq!(parse("billing:eu", None), Ok(Target::Id("billing:eu".into())));
        assert_eq!(parse("orders:3", Some(7)), Ok(Target::Partition { at: ("orders".into(), 3), start_offset: 7 }));
        assert_eq!(parse("orders:3", None), Err(Exit::Usage));
        assert_eq!(parse("billing", Some(7)), Err(Exit::Usage));
    }
}
