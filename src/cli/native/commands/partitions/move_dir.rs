//! `logbus partitions move-dir`.

use serde::Serialize;

use crate::connection::{ConnectionArgs, block_on};
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use crate::table::Table;
use logbus_actions::partitions::MoveToLogDirs;
use logbus_actions::{Mode, preview_or_run};
use logbus_client::At;
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_ops::reassign::name;
use logbus_ops::reassign::requests::LogDirs;

/// Move replicas to another log directory on the same broker
///
/// The broker keeps serving the partition while it copies the log, and switches to the copy once it has caught up. To
/// cancel a move, move the replica back to its current directory.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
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
    connect: ConnectionArgs,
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
        let wanted: LogDirs = wanted.try_to_map::<_, _, CliError>()?;
        let context = self.connect.context()?;
        self.output.validate(&[(); 0], |_, _| table(&[], ""))?;
        crate::change::note_run(self.dry_run);
        let (report, codes) =
            block_on(preview_or_run(&context, MoveToLogDirs(wanted), Mode::run_unless(self.dry_run)))??;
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
        let state = match (report.has_changes, self.dry_run) {
            (false, _) => "already there",
            (true, true) => "would move",
            (true, false) => "moving",
        };
        self.output.show("log-dir-moves", &results, names, |_, _| table(&results, state))?;
        if report.has_changes && self.output.is_table() {
            match self.dry_run {
                true => print_out("Nothing was changed: leave out --dry-run to move the replicas.\n")?,
                false => note!("next: logbus brokers log-dirs   shows the progress"),
            }
        }
        let mut errors: Vec<_> = report.errors().cloned().collect();
        // A missing directory is the same error for every replica.
        errors.dedup_by(|a, b| a.message == b.message);
        errors.into_iter().for_each(|error| CliError::from(error).print());
        Ok(match report.errors().next() {
            None => Exit::Done,
            Some(_) if report.has_changes => Exit::Partly,
            Some(_) => Exit::Failed,
        })
    }
}

fn parse_partition(word: &str) -> Result<At, CliError> {
    let parsed = word.rsplit_once(':').and_then(|(topic, partition)| Some((topic.to_owned(), partition.parse().ok()?)));
    parsed.ok_or_else(|| CliError::usage(format!("expected TOPIC:PARTITION, got `{word}`")))
}

fn table(results: &[MoveResult], state: &str) -> Table {
    let mut table = Table::new(&["TOPIC", ">P", ">BROKER", "TO", "STATE"]);
    for result in results {
        let state = result.error.map_or_else(|| state.to_owned(), |error| format!("refused: {error}"));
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
