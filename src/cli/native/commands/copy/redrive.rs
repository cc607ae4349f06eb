//! `logbus redrive`.

use std::sync::atomic::AtomicBool;

use super::bar::Bar;
use super::common::Common;
use super::report;
use crate::connection::block_on;
use crate::error::{CliError, Exit};
use crate::note;
use crate::reporter::Reporter;
use logbus_cli_common::interrupt::Interrupt;
use logbus_client::shortfall::{Part, Shortfall};
use logbus_model::{SuggestedCommand, Warning, plural};
use logbus_records::ORIGIN_HEADERS;
use logbus_transfer::copy::{self, Job, Options, Outcome, Partitioning, Resume, Route};

const DAY_MS: u64 = 86_400_000;

/// Send dead-letter records back to their original topics
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus redrive orders.DLT --dry-run            count the records to send
  logbus redrive orders.DLT                      send each record to the topic in its header
  logbus redrive orders.DLT orders --header error=timeout --rate 100

Progress is committed as the group logbus-redrive-TOPIC, so no record is sent twice or lost. Records that a
filter excludes, or whose origin is unknown or missing, remain for a later run. Use --group to choose another
group, or --state to save progress in a file.")]
pub(crate) struct RedriveArgs {
    /// Dead-letter topic
    #[arg(value_name = "FROM")]
    from: String,
    /// Destination topic for all records [default: the topic in each record's origin header]
    #[arg(value_name = "TO")]
    to: Option<String>,
    /// Header that holds the original topic; may be repeated [default: those of Spring, Kafka Connect and Kafka Streams]
    #[arg(long = "origin-header", value_name = "NAME", conflicts_with = "to")]
    origins: Vec<String>,
    /// Keep each record's partition from the dead-letter topic [default: the partition in its header, or by key]
    #[arg(long)]
    keep_partition: bool,
    #[command(flatten)]
    common: Common,
}

impl RedriveArgs {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        let partitioning = if self.keep_partition { Partitioning::Keep } else { Partitioning::ByKey };
        let origins =
            if self.origins.is_empty() { ORIGIN_HEADERS.map(str::to_owned).to_vec() } else { self.origins.clone() };
        let route = self.to.clone().map_or_else(|| Route::Header(origins.clone()), Route::Topic);
        let default_group = || Resume::Group(format!("logbus-redrive-{}", self.from));
        let resume = self.common.resume().unwrap_or_else(default_group);
        report::validate(&self.common.output)?;

        let (job, mut options) = self.common.job(self.from.clone(), route, resume, false)?;
        let job = Job { partitioning, keeps_rest: true, ..job };
        // A redrive loses nothing when the time of --since moves, because it keeps the records that it skips.
        options.since = None;
        options.origin_headers = origins;
        // The rehearsal finds them before anything is sent.
        options.requires_schemas = true;

        let _lock = self.common.lock(&job, false)?;
        let bar = Bar::new();
        let interrupt = Interrupt::listen()?;
        let outcome = block_on(async {
            let stop = interrupt.flag();
            if !job.dry_run {
                refuse_expired(&rehearse(&job, &options, stop).await?)?;
            }
            Ok::<_, CliError>(copy::run_with(&job, &options, stop, &mut |progress| bar.show(&progress)).await?)
        })?;
        bar.finish();
        let outcome = outcome?;
        if job.dry_run {
            refuse_expired(&outcome)?;
        }

        let mut reporter = Reporter::new(&self.common.output);
        report::show_one(&mut reporter, &job, &outcome)?;
        for doubt in outcome.expiries.iter().filter_map(|(topic, expiry)| expiry.doubt(topic)) {
            note::warning(&Warning::observation(doubt));
        }
        reporter.add_all("the redrive is incomplete", &outcome.shortfalls());
        if !outcome.report.interrupted {
            report_rest(&mut reporter, &job, &outcome);
        }
        Ok(reporter.finish()?.or(report::remarks(&job, std::slice::from_ref(&outcome))))
    }
}

/// Runs the redrive without sending, saving or printing anything. Only the records' headers name their destinations.
async fn rehearse(job: &Job, options: &Options, stop: &AtomicBool) -> Result<Outcome, CliError> {
    let job = Job { dry_run: true, ..job.clone() };
    let mut options = options.clone();
    options.schemas = None;
    options.on_notice = None;

    Ok(copy::run_with(&job, &options, stop, &mut |_| {}).await?)
}

/// Fails if a destination would delete a record at once. The saved progress would keep a later run from sending it again.
fn refuse_expired(outcome: &Outcome) -> Result<(), CliError> {
    let mut facts = Vec::new();
    let mut steps = String::new();
    for (topic, expiry) in &outcome.expiries {
        let Some((fact, retention_ms)) = expiry.loss(topic).zip(expiry.retention_ms()) else { continue };
        // This gives the consumers as much time for the oldest record as they have for a new one.
        let days = expiry.max_age_ms().saturating_add(retention_ms).unsigned_abs().div_ceil(DAY_MS);
        let raise = SuggestedCommand::new("configs set").option("--topic", topic).arg(format!("retention.ms={days}d"));
        facts.push(fact);
        steps.push_str(&format!("`{raise}`, then "));
    }
    if facts.is_empty() {
        return Ok(());
    }

    let hint = format!("run {steps}repeat the redrive; or add --since TIME to send only the newer records");
    let error = CliError::failed("nothing was sent, because retention could delete records before they are consumed");
    Err(error.with_details(facts).with_hint(crate::follow_up::for_destination(&[hint]).concat()))
}

/// Reports the records that remain for a later run.
fn report_rest(reporter: &mut Reporter, job: &Job, outcome: &Outcome) {
    let report = &outcome.report;
    if let (true, Resume::Group(group)) = (report.out_of_room, &job.resume) {
        let fact =
            format!("group {group} cannot track more progress past the skipped records: its offset metadata is full");
        let hint = "run without the filter to send the skipped records first; --state FILE has no such limit, but \
                    starts from the beginning";
        return reporter.add(Shortfall::new(Part::Records, fact, hint));
    }
    if report.counts.filtered > 0 {
        note!("{} skipped and left in {} for a later run", plural(report.counts.filtered, "record"), job.from);
    }
    let command = SuggestedCommand::new("redrive").arg(&job.from).arg("TOPIC");
    let mut without_header = report.counts.unrouted;
    for origin in outcome.remarks.bad_origins.values() {
        without_header = without_header.saturating_sub(origin.records);
        let fact = format!("cannot send back {}: {}", plural(origin.records, "record"), origin.cause);
        let hint = format!("they remain in {}: fix the cause and repeat the command, or use `{command}`", job.from);
        reporter.add(Shortfall::new(Part::Records, fact, hint));
    }
    if without_header > 0 {
        let fact = format!("found {} without an origin header", plural(without_header, "record"));
        let hint = format!("`{command}` sends them without duplicates; or name another header with --origin-header");
        reporter.add(Shortfall::new(Part::Records, fact, hint));
    }
}
