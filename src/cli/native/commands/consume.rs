//! `logbus consume`.

mod commits;
mod ends;
mod positions;
mod search;
mod stalls;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufWriter, IsTerminal as _};
use std::time::{Duration, Instant};

use ends::Ends;
use stalls::Stalls;

use crate::connection::{ConnectionArgs, block_on};
use crate::decoding::{Decoding, print_warnings};
use crate::display;
use crate::error::{CliError, Exit};
use crate::interrupt::interrupted;
use crate::note;
use crate::output::Output;
use crate::reporter::Reporter;
use logbus_actions::Context;
use logbus_actions::journal::Journal;
use logbus_client::Properties;
use logbus_client::{At, Cluster, Consumer, ConsumerConfig, Isolation, ReadWarning, StartAt};
use logbus_model::{TimestampMs, plural};
use logbus_record_io::consume::format::Formatter;
use logbus_record_io::consume::{Printer, Stop, Tail, Totals};
use logbus_records::{Decoder, Query};
use logbus_settings::Source;
use logbus_transfer::bounded::Omission;
use logbus_transfer::read::parse_start;

/// Maximum duration of a poll.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);
/// Size of the buffer for stdout.
const OUTPUT_BUFFER_BYTES: usize = 64 << 10;
const FROM_HINT: &str = "use --from-beginning to read existing records";

/// Consume records from topics
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Topics to read, by name or by a pattern with * and ?. A pattern selects the topics that exist at the start
    #[arg(required = true, value_name = "TOPIC")]
    topics: Vec<String>,
    /// Read only these partitions
    #[arg(short, long, value_name = "PARTITION,…", value_delimiter = ',', conflicts_with = "group")]
    partitions: Vec<i32>,
    /// Start position: earliest, latest, an offset, -N for the last N records of each partition, or a time such as
    /// `yesterday 14:00Z`, @1700000000 or -1h [default: latest]
    #[arg(long, visible_alias = "since", value_name = "POSITION", allow_hyphen_values = true, value_parser = parse_from, conflicts_with = "group")]
    from: Option<StartAt>,
    /// Start at the earliest offset; with --group, only in partitions that have no committed offset
    #[arg(long, conflicts_with = "from")]
    from_beginning: bool,
    /// Stop before this position: `end` (the current end offset), an offset, or the first record at or after a time
    #[arg(long, value_name = "POSITION", allow_hyphen_values = true, value_parser = parse_until, conflicts_with = "group")]
    until: Option<Until>,
    /// Print the newest N records of all partitions, in the order of their timestamps, and stop
    #[arg(long, value_name = "N", conflicts_with_all = ["from", "from_beginning", "group"])]
    tail: Option<u32>,
    /// With --tail, go on with the new records
    #[arg(long)]
    follow: bool,
    /// Stop after this many records
    #[arg(short = 'n', long, value_name = "N")]
    max_messages: Option<u64>,
    /// Stop when no record has arrived for this long
    #[arg(long, value_name = "TIME", value_parser = display::parse_duration)]
    idle: Option<Duration>,
    /// Join this consumer group and commit offsets. A search also commits the records that do not match, which
    /// `logbus undo` reverts
    #[arg(short, long, value_name = "GROUP")]
    group: Option<String>,
    /// Skip records of open and aborted transactions
    #[arg(long)]
    read_committed: bool,
    /// Output format: value, json, or a template with {topic} {partition} {offset} {time} {timestamp} {key} {value}
    /// {headers}, \t and \n
    #[arg(short, long, visible_short_alias = 'o', visible_alias = "output", value_name = "FORMAT", default_value = "value", value_parser = Formatter::parse)]
    format: Formatter,
    /// Set a client or consumer property; may be repeated
    #[arg(short = 'X', long = "property", value_name = "NAME=VALUE", value_parser = super::configs::parse_pair)]
    properties: Vec<(String, String)>,
    /// Do not print the summary
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    conditions: search::Conditions,
    #[command(flatten)]
    decoding: Decoding,
    #[command(flatten)]
    connect: ConnectionArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Until {
    End,
    Offset(i64),
    Time(i64),
}

fn parse_from(text: &str) -> Result<StartAt, String> {
    parse_start(text, TimestampMs::now().0)
}

fn parse_until(text: &str) -> Result<Until, String> {
    if matches!(text, "end" | "latest") {
        return Ok(Until::End);
    }

    match text.parse::<i64>() {
        Ok(offset) if offset >= 0 => Ok(Until::Offset(offset)),
        _ => display::parse_time(text, TimestampMs::now().0).map(Until::Time),
    }
}

impl Args {
    /// Runs the command.
    pub fn run(mut self) -> Result<Exit, CliError> {
        self.connect.set_extra(&self.properties);
        self.topics = crate::patterns::topics(&self.connect, self.topics)?;
        if let Some(count) = self.tail {
            if self.until.is_some_and(|until| until != Until::End) {
                let error = CliError::usage("--tail reads up to the end, so it cannot stop at another position");
                return Err(error.with_hint("use --since and --until for a range"));
            }
            self.from = Some(if count == 0 { StartAt::Latest } else { StartAt::BeforeEnd(count.into()) });
            self.until = Some(Until::End);
        }

        let (mut client, properties) = self.connect.settings()?;
        if self.quiet {
            client.guard.set_notice(None);
        }
        if self.properties.iter().any(|(name, _)| name.starts_with("print.")) {
            note!("hint: --format selects what is printed, as in --format '{{key}}: {{value}}'");
        }

        let mut config = self.consumer_config(&properties)?;
        let query = self.conditions.query();
        let decoder = self.decoding.decoder(&self.connect)?;
        if !query.is_empty() && config.group.is_none() {
            self.set_search_range();
        }

        // If retention overtakes a read of existing records, it goes on with the oldest record that is left.
        let starts_at_offset = matches!(self.from, Some(StartAt::Offset(_)));
        if (self.until.is_some() || starts_at_offset) && properties.get("auto.offset.reset").is_none() {
            config.reset = Some(StartAt::Earliest);
        }

        let started = Instant::now();
        let mut totals = Totals::default();
        let result = block_on(self.read_undoably(Cluster::new(client), config, &query, &decoder, &mut totals))?;

        // Skip the summary if the command failed before reading anything.
        if !self.quiet && (result.is_ok() || totals.records > 0) {
            print_summary(&query, &totals, started.elapsed());
        }
        self.report(&result?, &query, &decoder, &totals)
    }

    fn consumer_config(&self, properties: &Properties) -> Result<ConsumerConfig, CliError> {
        let mut config = ConsumerConfig::from_properties(properties)?;
        config.group = self.group(config.group.take())?;
        if self.read_committed {
            config.isolation = Isolation::ReadCommitted;
        }

        // A group starts where its reset policy says. Any other read keeps `auto.offset.reset=none`.
        if self.from_beginning && (config.group.is_some() || config.reset.is_some()) {
            config.reset = Some(StartAt::Earliest);
        }
        Ok(config)
    }

    /// Makes a search cover the existing records, unless the options select another range.
    fn set_search_range(&mut self) {
        let from = *self.from.get_or_insert(StartAt::Earliest);
        let waits_for_records = self.idle.is_some() || from == StartAt::Latest;
        if self.until.is_none() && !waits_for_records {
            self.until = Some(Until::End);
        }
    }

    /// Reports what the read left out or could not decode, and returns the exit code.
    fn report(&self, ends: &Ends, query: &Query, decoder: &Decoder, totals: &Totals) -> Result<Exit, CliError> {
        if !query.is_empty() && ends.after_time > 0 {
            note!(
                "note: --until ends at the first later record, so the search left out {}; if timestamps are out of \
                 order, `logbus sql` filters by them",
                plural(display::grouped(ends.after_time as i64), "offset")
            );
        }

        let mut reporter = Reporter::new(&Output::default());
        let has_enough_records = self.max_messages.is_some_and(|max| totals.records >= max);
        ends.report(&mut reporter, has_enough_records);

        let unusable_fields = query.unusable_fields();
        for problem in &unusable_fields {
            note!("warning: {problem}");
        }
        if totals.unsearchable > 0 {
            reporter.add(Omission::Uncompared(self.topics.join(", "), Some(totals.unsearchable)).shortfall());
            return reporter.finish();
        }
        let exit = reporter.finish()?;

        if !unusable_fields.is_empty() {
            if query.fields.is_empty() {
                note!("hint: read a record with -f json and without --key to see its key");
            } else {
                note!("hint: read a record without --field to see its fields and their values");
            }
            return Ok(Exit::Partly);
        }

        let decodes = decoder.has_schemas() || decoder.has_formats();
        if decodes && decoder.failures() > 0 && !self.quiet && self.format != Formatter::Json {
            let count = display::grouped(decoder.failures() as i64);
            note!("warning: {count} of the keys and values could not be decoded; `-f json` shows their offsets");
        }
        Ok(exit)
    }

    /// Returns the group to join. That of an application's file is ignored, because its backlog would be committed away.
    fn group(&self, configured: Option<String>) -> Result<Option<String>, CliError> {
        if self.group.is_some() || configured.is_none() {
            return Ok(self.group.clone());
        }

        let source = self.connect.resolve()?.source_of("group.id").clone();
        let selects_records = self.from.is_some() || self.until.is_some() || !self.partitions.is_empty();
        let reason = match source {
            Source::CommandLine if !selects_records => return Ok(configured),
            Source::CommandLine => "a group cannot be combined with --from, --until or --partitions",
            _ => "only --group joins a group",
        };
        note!("warning: group.id from {source} is ignored: {reason}");
        Ok(None)
    }

    /// Returns the selected partitions of all topics.
    async fn partitions(&self, cluster: &Cluster) -> Result<Vec<At>, CliError> {
        let mut all = BTreeSet::new();
        for name in &self.topics {
            let topic = cluster.topic(name, true).await?;
            let existing = Vec::from_iter(topic.partitions.iter().map(|partition| partition.index));
            if let Some(index) = self.partitions.iter().find(|index| !existing.contains(index)) {
                let count = plural(existing.len(), "partition");
                let message = format!("{name}: partition {index} does not exist: the topic has {count}");
                return Err(CliError::failed(message).with_hint("`logbus topics describe` lists its partitions"));
            }

            let selected = if self.partitions.is_empty() { &existing } else { &self.partitions };
            all.extend(selected.iter().map(|index| (name.clone(), *index)));
        }
        Ok(Vec::from_iter(all))
    }

    /// Reads the records. If a search commits offsets, saves the old ones before, and records the change afterwards.
    async fn read_undoably(
        &self,
        cluster: Cluster,
        config: ConsumerConfig,
        query: &Query,
        decoder: &Decoder,
        totals: &mut Totals,
    ) -> Result<Ends, CliError> {
        let partitions = self.partitions(&cluster).await?;
        let before = match &config.group {
            Some(group) if !query.is_empty() && config.auto_commit.is_some() => {
                commits::prepare(&cluster, group, &partitions).await?
            }
            _ => None,
        };

        // A read that fails may have committed offsets too.
        let result = self.read(cluster.clone(), &partitions, config, query, decoder, totals).await;
        if let Some(before) = before {
            before.record(&Context { journal: Journal::of_user(), ..Context::new(cluster) }).await;
        }
        result
    }

    async fn read(
        &self,
        cluster: Cluster,
        partitions: &[At],
        config: ConsumerConfig,
        query: &Query,
        decoder: &Decoder,
        totals: &mut Totals,
    ) -> Result<Ends, CliError> {
        let is_bounded = self.until.is_some() || self.max_messages.is_some() || self.idle.is_some();
        let stall_timeout = if is_bounded { Some(cluster.config().api_timeout) } else { None };
        let (mut consumer, mut ends) = self.open_consumer(cluster.clone(), partitions, config.clone()).await?;
        if self.partitions.is_empty() && self.until.is_none() {
            consumer.follow_new_partitions(partitions);
        }

        let mut printer = Printer {
            format: &self.format,
            decoder,
            query,
            max_records: self.max_messages,
            ends: ends.offsets.clone(),
            open: BTreeSet::new(),
            totals,
            progress: indicatif::ProgressBar::hidden(),
            print_warnings,
            positions: BTreeMap::new(),
            deleted: BTreeMap::new(),
            tail: self.tail.map(|count| Tail::new(count as usize)),
        };
        let offsets = printer.start(&mut consumer);
        if !query.is_empty() && !self.quiet {
            printer.progress = search::progress_bar(offsets);
        }

        let outcome = self.poll_until_done(&mut consumer, &mut printer, Stalls::new(stall_timeout)).await;
        printer.progress.finish_and_clear();
        if outcome.is_ok() {
            self.handle_warnings(&mut consumer, &mut printer);
        }
        ends.deleted = std::mem::take(&mut printer.deleted);

        // Leave the group even after an error, but report that error first.
        let closed = consumer.close().await;
        outcome?;
        closed?;

        // After an interrupt, the newest records are not known.
        if self.tail.is_some() && printer.open.is_empty() {
            match printer.print_tail(&mut std::io::stdout().lock()) {
                Ok(()) if self.follow => self.follow_from(cluster, config, &mut printer).await?,
                Ok(()) | Err(Stop::Closed) => {}
                Err(Stop::Failed(error)) => return Err(error.into()),
            }
        }
        Ok(ends)
    }

    /// Goes on from the offsets at which the printer has ended.
    async fn follow_from(
        &self,
        cluster: Cluster,
        config: ConsumerConfig,
        printer: &mut Printer<'_>,
    ) -> Result<(), CliError> {
        let ends = std::mem::take(&mut printer.ends);
        let partitions = Vec::from_iter(ends.keys().cloned());
        let starts = ends.into_iter().map(|(at, end)| (at, StartAt::Offset(end))).collect();

        let is_bounded = self.max_messages.is_some() || self.idle.is_some();
        let stalls = Stalls::new(is_bounded.then_some(cluster.config().api_timeout));
        let mut consumer = Consumer::assign(cluster, config, starts).await.map_err(ends::read_error)?;
        if self.partitions.is_empty() {
            consumer.follow_new_partitions(&partitions);
        }
        self.poll_until_done(&mut consumer, printer, stalls).await
    }

    /// Joins the group, or assigns the partitions at their start positions. Also returns where the read ends.
    async fn open_consumer(
        &self,
        cluster: Cluster,
        partitions: &[At],
        config: ConsumerConfig,
    ) -> Result<(Consumer, Ends), CliError> {
        if config.group.is_some() {
            return Ok((Consumer::subscribe(cluster, config, self.topics.clone())?, Ends::default()));
        }

        if self.from.is_none() && !self.from_beginning && !self.quiet && std::io::stderr().is_terminal() {
            match self.until {
                None => note!("waiting for new records in {}; {FROM_HINT}", self.topics.join(", ")),
                Some(Until::Offset(_)) => {}
                Some(_) => note!("note: without --from, the read starts at the end; {FROM_HINT}"),
            }
        }

        let from = self.from.unwrap_or(if self.from_beginning { StartAt::Earliest } else { StartAt::Latest });
        let (starts, until) = positions::resolve(&cluster, partitions, from, self.until).await;
        let ends = match until {
            Some(until) => Ends::find(&cluster, partitions, until, config.isolation).await?,
            None => Ends::default(),
        };

        let consumer = Consumer::assign(cluster, config, starts).await.map_err(ends::read_error)?;
        Ok((consumer, ends))
    }

    /// Prints records until the read reaches one of its limits, the user interrupts it, or stdout is closed.
    async fn poll_until_done(
        &self,
        consumer: &mut Consumer,
        printer: &mut Printer<'_>,
        mut stalls: Stalls,
    ) -> Result<(), CliError> {
        let mut out = BufWriter::with_capacity(OUTPUT_BUFFER_BYTES, std::io::stdout().lock());
        let mut last_records = Instant::now();
        let mut interrupt = std::pin::pin!(interrupted());
        // A tail is only known once every partition has been read to its end.
        let idle = self.idle.filter(|_| printer.tail.is_none());

        loop {
            if printer.is_full() || (!printer.ends.is_empty() && printer.open.is_empty()) {
                return Ok(());
            }

            let timeout = match idle {
                Some(idle) if consumer.stall().is_none() => {
                    idle.saturating_sub(last_records.elapsed()).min(POLL_TIMEOUT)
                }
                _ => POLL_TIMEOUT,
            };
            printer.before_poll(consumer);
            let batches = tokio::select! {
                polled = consumer.poll(timeout) => polled?,
                () = &mut interrupt => return Ok(()),
            };
            self.handle_warnings(consumer, printer);
            printer.after_poll(consumer, &batches);

            match printer.print(&batches, consumer, &mut out) {
                Ok(()) => {}
                Err(Stop::Closed) => return Ok(()),
                Err(Stop::Failed(error)) => return Err(error.into()),
            }
            if !batches.is_empty() {
                last_records = Instant::now();
            }

            // A partition that cannot be read is not idle.
            stalls.check(consumer.stall(), last_records.elapsed(), &printer.progress)?;
            if idle.is_some_and(|idle| last_records.elapsed() >= idle) && consumer.stall().is_none() {
                return Ok(());
            }
        }
    }

    /// Prints the consumer's warnings, and moves the end of a truncated partition.
    fn handle_warnings(&self, consumer: &mut Consumer, printer: &mut Printer<'_>) {
        for warning in consumer.take_warnings() {
            printer.progress.suspend(|| note::warn(&[warning.to_string()]));

            // The records from the divergence on were written after the read began.
            if let ReadWarning::Truncated { at, to, .. } = &warning
                && !matches!(self.until, Some(Until::Offset(_)))
            {
                printer.end_at(at, *to);
            }
        }
    }
}

fn print_summary(query: &Query, totals: &Totals, elapsed: Duration) {
    let count = display::grouped(totals.records as i64);
    let elapsed = display::duration(elapsed);
    if query.is_empty() {
        note!("read {} ({}) in {elapsed}", plural(count, "record"), display::size(totals.bytes as i64));
    } else {
        note!("found {count} of {} in {elapsed}", plural(display::grouped(totals.scanned as i64), "record"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_offsets_counts_and_times_as_positions() {
        assert_eq!(parse_from("earliest"), Ok(StartAt::Earliest));
        assert_eq!(parse_from("42"), Ok(StartAt::Offset(42)));
        assert_eq!(parse_from("-10"), Ok(StartAt::BeforeEnd(10)));
        assert_eq!(parse_from("@1700000000"), Ok(StartAt::Time(TimestampMs(1_700_000_000_000))));
        assert!(matches!(parse_from("-1h"), Ok(StartAt::Time(_))));
        assert!(parse_from("sometime").is_err());
        assert_eq!(parse_until("end"), Ok(Until::End));
        assert_eq!(parse_until("7"), Ok(Until::Offset(7)));
    }
}
