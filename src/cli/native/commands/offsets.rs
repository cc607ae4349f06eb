//! `logbus offsets`.

use clap::Subcommand;

use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::table::Table;
use logbus_client::shortfall::Part;
use logbus_client::{Isolation, OffsetAt, is_leader_missing, lookup_error};
use logbus_model::{ErrorCode, TimestampMs};
use logbus_ops::offsets;

/// The `offsets` subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Look up the earliest or latest offsets, or offsets by time
    Get(GetArgs),
}

/// Look up the earliest or latest offsets, or offsets by time
#[derive(Debug, clap::Args)]
pub(crate) struct GetArgs {
    /// Topics to query, by name or by a pattern with * and ? [default: all except internal topics]
    #[arg(value_name = "TOPIC")]
    topics: Vec<String>,
    /// Only these partitions
    #[arg(short, long, value_name = "PARTITION,…", value_delimiter = ',')]
    partitions: Vec<i32>,
    /// Offset to look up: earliest, latest, max-timestamp, earliest-local, latest-tiered, earliest-pending-upload, or a
    /// time such as `yesterday 14:00Z` or -1h
    #[arg(long, value_name = "POSITION", default_value = "latest", allow_hyphen_values = true, value_parser = parse_at)]
    at: At,
    /// Use the last stable offset as the latest offset
    #[arg(long)]
    read_committed: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

#[derive(Clone, Copy, Debug)]
struct At(OffsetAt);

fn parse_at(text: &str) -> Result<At, String> {
    Ok(At(match text {
        "earliest" => OffsetAt::Earliest,
        "latest" => OffsetAt::Latest,
        "max-timestamp" => OffsetAt::MaxTimestamp,
        "earliest-local" => OffsetAt::EarliestLocal,
        "latest-tiered" => OffsetAt::LatestTiered,
        "earliest-pending-upload" => OffsetAt::EarliestPendingUpload,
        time => OffsetAt::Time(TimestampMs(display::parse_time(time, TimestampMs::now().0)?)),
    }))
}

fn lookup_failure(partitions: &str, code: ErrorCode) -> CliError {
    let error = CliError::from(lookup_error(partitions, code));
    if is_leader_missing(code) { error.or_hint(offsets::LEADERLESS_HINT) } else { error }
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        let Verb::Get(args) = self;
        args.run()
    }
}

impl GetArgs {
    fn run(mut self) -> Result<Exit, CliError> {
        self.topics = crate::patterns::topics(&self.connect, self.topics)?;
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let topics = self.topics;
        let partitions = self.partitions;
        let at = self.at.0;
        let isolation = if self.read_committed { Isolation::ReadCommitted } else { Isolation::ReadUncommitted };
        let rows = self.connect.run(|cluster| async move {
            let partitions = (!partitions.is_empty()).then_some(partitions);
            offsets::get(&cluster, &topics, partitions.as_deref(), at, isolation).await
        })?;
        let names = || rows.iter().map(|r| format!("{}-{}", r.topic, r.partition)).collect();
        reporter.show("offsets", &rows, names, |_, style| {
            let mut table = Table::new(&["TOPIC", ">P", ">OFFSET", "TIME"]);
            for r in &rows {
                let time = match r.error {
                    Some(error) => error.name().to_lowercase().replace('_', " "),
                    None => display::or_empty(r.timestamp_ms, |ms| style.time_millis(ms)),
                };
                table.row([
                    r.topic.clone(),
                    r.partition.to_string(),
                    display::or_empty(r.offset, |n| style.grouped(n)),
                    time,
                ]);
            }
            table
        })?;
        let failed = rows.iter().filter(|r| r.error.is_some()).count();
        if let Some((row, code)) = rows.iter().find_map(|row| Some((row, row.error?))) {
            let more = if failed > 1 { format!(" and {} more", failed - 1) } else { String::new() };
            let error = lookup_failure(&format!("{}-{}{more}", row.topic, row.partition), code);
            reporter.add_error(Part::Partitions, error.with_exit(Exit::Failed));
        }
        reporter.set_has_result(failed == 0 || failed < rows.len());
        Ok(())
    }
}
