//! `logbus partitions move-dir`.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::connect::{Connect, block_on};
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use crate::table::Table;
use logbus_client::{At, ClientError};
use logbus_model::ErrorCode;
use logbus_ops::reassign::name;
use logbus_ops::reassign::requests::{self, LogDirs};

/// Move replicas to another log directory on the same broker
///
/// The broker keeps serving the partition while it copies the log, and switches to the copy once it has caught up. To
/// cancel a move, move the replica back to its current directory.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Partitions to move
    #[arg(value_name = "TOPIC:PARTITION", required = true)]
    partitions: Vec<String>,
    /// Broker that hosts the replicas
    #[arg(long, value_name = "ID")]
    broker: i32,
    /// Destination directory, as `logbus brokers log-dirs` shows it
    #[arg(long, value_name = "DIR")]
    to: String,
    /// Validate the change without applying it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// The broker's result for one replica.
#[derive(Serialize)]
struct MoveResult {
    topic: String,
    partition: i32,
    broker: i32,
    to: String,
    error: Option<&'static str>,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let wanted = self.partitions.iter().map(|word| Ok(((parse_partition(word)?, self.broker), self.to.clone())));
        let wanted = wanted.collect::<Result<LogDirs, CliError>>()?;
        let cluster = self.connect.cluster()?;
        self.output.validate(&[(); 0], |_, _| table(&[], self.dry_run))?;
        let codes: BTreeMap<(At, i32), ErrorCode> = match self.dry_run {
            true => block_on(requests::try_log_dirs(&cluster, &wanted))??,
            false => block_on(requests::alter_log_dirs(&cluster, &wanted))??,
        };
        let results: Vec<MoveResult> = codes
            .iter()
            .map(|(((topic, partition), broker), code)| MoveResult {
                topic: topic.clone(),
                partition: *partition,
                broker: *broker,
                to: self.to.clone(),
                error: (*code != ErrorCode::None).then(|| code.name()),
            })
            .collect();
        let names = || codes.keys().map(|(at, _)| name(at)).collect();
        self.output.show("log-dir-moves", &results, names, |_, _| table(&results, self.dry_run))?;
        let refused: Vec<&ErrorCode> = codes.values().filter(|code| **code != ErrorCode::None).collect();
        if refused.len() < codes.len() && self.output.is_table() {
            match self.dry_run {
                true => print_out("Nothing was changed: leave out --dry-run to move the replicas.\n")?,
                false => note!("next: logbus brokers log-dirs   shows the progress"),
            }
        }
        if refused.contains(&&ErrorCode::LogDirNotFound) {
            CliError::failed(format!("broker {} has no log directory {}", self.broker, self.to))
                .with_hint("`logbus brokers log-dirs` lists its log directories")
                .print();
        }
        for ((at, _), code) in
            codes.iter().filter(|(_, code)| !matches!(code, ErrorCode::None | ErrorCode::LogDirNotFound))
        {
            let error = CliError::from(ClientError::refused(format!("cannot move {}", name(at)), *code, None));
            if error.has_hint() { error } else { error.with_hint("`logbus brokers log-dirs` lists the replicas") }
                .print();
        }
        Ok(match refused.len() {
            0 => Exit::Done,
            n if n == codes.len() => Exit::Failed,
            _ => Exit::Partly,
        })
    }
}

fn parse_partition(word: &str) -> Result<At, CliError> {
    let parsed = word.rsplit_once(':').and_then(|(topic, partition)| Some((topic.to_owned(), partition.parse().ok()?)));
    parsed.ok_or_else(|| CliError::usage(format!("expected TOPIC:PARTITION, got `{word}`")))
}

fn table(results: &[MoveResult], dry_run: bool) -> Table {
    let mut table = Table::new(&["TOPIC", ">P", ">BROKER", "TO", "STATE"]);
    for result in results {
        let state = result.error.map_or_else(
            || if dry_run { "would move" } else { "moving" }.to_owned(),
            |error| format!("refused: {error}"),
        );
        table.row([
            result.topic.clone(),
            result.partition.to_string(),
            result.broker.to_string(),
            result.to.clone(),
            state,
        ]);
    }
    table
}
