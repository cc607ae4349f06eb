//! `logbus consume`.

mod drain;
mod ends;
mod polling;
mod positions;
mod report;
mod search;
mod stalls;
mod undo;

use std::collections::BTreeSet;
use std::io::IsTerminal as _;
use std::time::{Duration, Instant};

use drain::Drain;
use ends::Ends;
use polling::{Ending, Polling};
use report::Outcome;

use crate::connection::{ConnectionArgs, block_on};
use crate::decoding::{Decoding, print_warnings};
use crate::display;
use crate::error::{CliError, Exit};
use crate::note;
use logbus_cli_common::commits::Commits;
use logbus_cli_common::interrupt::Interrupt;
use logbus_cli_common::pipe;
use logbus_client::Properties;
use logbus_client::{At, Cluster, Consumer, ConsumerConfig, Isolation, StartAt};
use logbus_model::{TimestampMs, Warning, plural};
use logbus_record_io::consume::format::Formatter;
use logbus_record_io::consume::{Out, Printer, Tail, Totals};
use logbus_records::{Decoder, Query};
use logbus_settings::Source;
use logbus_transfer::read::parse_start;
use logbus_transfer::time_range::TimeRange;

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
    /// `yesterday 14:00Z`, @1700000000 or -1h [default: latest, or earliest with --until]
    #[arg(long, visible_alias = "since", value_name = "POSITION", allow_hyphen_values = true, value_parser = parse_from, conflicts_with = "group")]
    from: Option<StartAt>,
    /// Start at the earliest offset; with --group, only in partitions that have no committed offset
    #[arg(long, conflicts_with = "from")]
    from_beginning: bool,
    /// Stop before this position: `end` (the current end offset), an offset, or a time. Times select records by their
    /// timestamps. With --group, `end` drains the topics
    #[arg(long, value_name = "POSITION", allow_hyphen_values = true, value_parser = parse_until)]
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
    /// Join this consumer group, and commit the records that were written. A search only starts at its offsets
    #[arg(short, long, value_name = "GROUP")]
    group: Option<String>,
    /// Let a search join the group and commit, also past the records that do not match. `logbus undo` reverts that
    #[arg(long, requires = "group")]
    commit: bool,
    /// Include the records of open and aborted transactions
    #[arg(long)]
    read_uncommitted: bool,
    /// Skip those records, even if isolation.level is set otherwise. This is the default
    #[arg(long, conflicts_with = "read_uncommitted")]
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
        } else {
            positions::check_range(self.from, self.until)?;
        }

        let (mut client, properties) = self.connect.settings()?;
        if self.quiet {
            client.guard.set_notice(None);
        }
        if self.properties.iter().any(|(name, _)| name.starts_with("print.")) {
            note!("hint: --format selects what is printed, as in --format '{{key}}: {{value}}'");
        }

        let config = self.consumer_config(&properties)?;
        let query = self.conditions.query();
        let decoder = self.decoding.decoder(&self.connect)?;
        if !query.is_empty() && config.group.is_none() {
            self.set_search_range();
        }

        let started = Instant::now();
        let mut outcome = Outcome::default();
        let result = block_on(self.read_undoably(Cluster::new(client), config, &query, &decoder, &mut outcome))?;

        // After a closed pipe, it is not known how many records were read from it.
        if !self.quiet && !matches!(result, Ok(Ending::Closed)) {
            outcome.print_summary(&query, result.is_ok(), started.elapsed());
        }

        let undo = outcome.undo.take();
        let exit = result.and_then(|ending| outcome.report(&self, ending, &query, &decoder));
        if let Some(command) = undo {
            note!("to undo: {command}");
        }
        exit
    }

    fn consumer_config(&self, properties: &Properties) -> Result<ConsumerConfig, CliError> {
        let mut config = ConsumerConfig::from_properties(properties)?;
        config.group = self.group(config.group.take())?;
        if self.commit {
            config.auto_commit = config.auto_commit.or(ConsumerConfig::default().auto_commit);
        }

        if self.read_uncommitted {
            config.isolation = Isolation::ReadUncommitted;
        } else if self.read_committed || properties.get("isolation.level").is_none() {
            config.isolation = Isolation::ReadCommitted;
        }

        // A position that is out of range skips nothing that is left, unless a reset policy says so.
        let has_policy = properties.get("auto.offset.reset").is_some();
        if !has_policy {
            config.out_of_range = Some(StartAt::Earliest);
        }

        // A group starts where its reset policy says. Any other read keeps `auto.offset.reset=none`.
        let starts_at_earliest = self.from_beginning || (self.until.is_some() && !has_policy);
        if starts_at_earliest && (config.group.is_some() || config.reset.is_some()) {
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

    /// Returns the group. That of an application's file is ignored, because its backlog would be committed away.
    fn group(&self, configured: Option<String>) -> Result<Option<String>, CliError> {
        if self.group.is_none() && configured.is_some() {
            let source = self.connect.resolve()?.source_of("group.id").clone();
            if !matches!(source, Source::CommandLine) {
                note::warning(&Warning::unused(format!(
                    "group.id from {source} is ignored: only --group joins a group"
                )));
                return Ok(None);
            }
        }

        // The group would commit past the records that the range leaves out.
        let group = self.group.clone().or(configured);
        let has_range = self.from.is_some() || self.until.is_some_and(|until| until != Until::End);
        if group.is_some() && (has_range || !self.partitions.is_empty()) {
            let error = CliError::usage("a group reads all partitions from its committed offsets, up to `--until end`");
            return Err(error.with_hint("leave out the group to select partitions or a range"));
        }
        Ok(group)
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

    /// Reads the records. If its commits may skip some, saves the old offsets before, and records the change afterwards.
    async fn read_undoably(
        &self,
        cluster: Cluster,
        config: ConsumerConfig,
        query: &Query,
        decoder: &Decoder,
        outcome: &mut Outcome,
    ) -> Result<Ending, CliError> {
        let partitions = self.partitions(&cluster).await?;
        let before = match &config.group {
            Some(group) if self.commit && !query.is_empty() => {
                undo::before_search(&cluster, group, &partitions).await?
            }
            Some(group) if query.is_empty() && config.auto_commit.is_some() && pipe::is_stdout() => {
                undo::before_piped_read(&cluster, group, &partitions, self.quiet).await
            }
            _ => None,
        };

        // A read that fails may have committed offsets too.
        let result = self.read(&cluster, &partitions, config, query, decoder, outcome).await;
        if let Some(before) = before {
            outcome.undo = before.record(cluster, outcome.totals.records).await;
        }
        result
    }

    async fn read(
        &self,
        cluster: &Cluster,
        partitions: &[At],
        mut config: ConsumerConfig,
        query: &Query,
        decoder: &Decoder,
        outcome: &mut Outcome,
    ) -> Result<Ending, CliError> {
        // A search that commits nothing does not join either, which would take partitions from the group's members.
        let group = config.group.clone().filter(|_| self.commit || query.is_empty());
        let commits = if group.is_some() { Commits::take_over(&mut config) } else { None };
        let (mut consumer, times) = self.open_consumer(cluster, partitions, &config, group.is_some(), outcome).await?;
        if self.partitions.is_empty() && (self.until.is_none() || group.is_some()) {
            consumer.follow_new_partitions(partitions);
        }

        let interrupt = outcome.interrupt.insert(Interrupt::listen()?).clone();
        let mut totals = Totals::default();
        let mut printer = Printer {
            format: &self.format,
            decoder,
            query,
            times,
            max_records: self.max_messages.unwrap_or(u64::MAX),
            is_interrupted: interrupt.flag(),
            ends: outcome.ends.offsets.clone(),
            open: outcome.ends.offsets.keys().cloned().collect(),
            totals: &mut totals,
            progress: indicatif::ProgressBar::hidden(),
            print_warnings,
            resumes_group: config.group.is_some(),
            tail: self.tail.map(|count| Tail::new(count as usize)),
            stops_at_outage: commits.is_some() && decoder.has_schemas(),
            outage: None,
        };
        if !query.is_empty() && !self.quiet && group.is_none() {
            printer.progress = search::progress_bar(printer.remaining(&consumer));
        }

        let drain = group.clone().filter(|_| self.until.is_some()).map(|group| Drain::new(cluster.clone(), group));
        let polling = Polling {
            args: self,
            cluster,
            config: &config,
            interrupt: &interrupt,
            printer,
            out: Out::until(&interrupt),
            group,
            commits,
            drain,
            outcome,
        };
        let result = polling.run(consumer).await;

        outcome.totals = totals;
        result
    }

    /// Fixes the ends, and then joins the group or assigns the partitions. Also returns the timestamps to print.
    async fn open_consumer(
        &self,
        cluster: &Cluster,
        partitions: &[At],
        config: &ConsumerConfig,
        joins: bool,
        outcome: &mut Outcome,
    ) -> Result<(Consumer, TimeRange), CliError> {
        let from = match self.from {
            Some(from) => from,
            None if self.from_beginning || self.until.is_some() => StartAt::Earliest,
            None => StartAt::Latest,
        };
        let may_surprise = self.from.is_none() && from == StartAt::Latest && config.group.is_none();
        if may_surprise && !self.quiet && std::io::stderr().is_terminal() {
            note!(
                "waiting for new records in {}; use --from-beginning to read existing records",
                self.topics.join(", ")
            );
        }

        let range = positions::resolve(cluster, partitions, from, self.until).await?;
        if let Some(until) = range.until {
            outcome.ends = Ends::find(cluster, partitions, until, config.isolation).await?;
        }

        let starts = match &config.group {
            Some(_) if joins => {
                return Ok((Consumer::subscribe(cluster.clone(), config.clone(), self.topics.clone())?, range.times));
            }
            Some(group) => positions::of_group(cluster, group, partitions, config.reset).await?,
            None => range.starts,
        };
        range.deleted.into_iter().for_each(|(at, offsets)| outcome.add_deleted(at, offsets));

        let consumer = Consumer::assign(cluster.clone(), config.clone(), starts).await.map_err(ends::read_error)?;
        Ok((consumer, range.times))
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
