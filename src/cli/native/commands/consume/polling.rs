//! Polls and prints until a read ends, and then commits and leaves the group, however it has ended.

use std::time::{Duration, Instant};

use super::drain::Drain;
use super::ends::{Ends, read_error};
use super::report::Outcome;
use super::stalls::Stalls;
use super::{Args, Until};
use crate::error::CliError;
use crate::note;
use logbus_cli_common::commits::{self, Commits};
use logbus_cli_common::interrupt::Interrupt;
use logbus_cli_common::pipe::Reader;
use logbus_client::shortfall::{Part, Shortfall};
use logbus_client::{
    At, Cluster, Consumer, ConsumerConfig, Isolation, OffsetAt, PartitionRecords, ReadWarning, Rebalance, StartAt,
};
use logbus_model::Warning;
use logbus_record_io::consume::{Out, Printer, Stop};

/// Maximum duration of a poll, after which the limits and the pipe are checked.
const POLL_TIMEOUT: Duration = Duration::from_millis(100);
/// The time for which a member without partitions is not idle. It may get some with its next heartbeats.
const ASSIGNMENT_WAIT: Duration = Duration::from_secs(12);

/// The reason why a read has ended without an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    /// It has reached its ends, or its number of records.
    Done,
    /// No record has arrived for `--idle`.
    Idle,
    /// A signal has arrived.
    Interrupted,
    /// The reader has closed stdout.
    Closed,
    /// Other members of the group have the remaining partitions, and make no progress.
    LeftToOthers,
}

/// One run of `consume`.
pub(super) struct Polling<'a, 'p> {
    pub(super) args: &'a Args,
    pub(super) cluster: &'a Cluster,
    pub(super) config: &'a ConsumerConfig,
    pub(super) interrupt: &'a Interrupt,
    pub(super) printer: Printer<'p>,
    pub(super) out: Out,
    /// The group that the consumer joins.
    pub(super) group: Option<String>,
    pub(super) commits: Option<Commits>,
    pub(super) drain: Option<Drain>,
    pub(super) outcome: &'a mut Outcome,
}

/// What the polls have shown so far.
struct Progress {
    /// The time of the last records or the last assignment.
    active_at: Instant,
    /// `false` while the consumer joins its group.
    has_assignment: bool,
    stalls: Stalls,
}

impl Polling<'_, '_> {
    /// Reads to the end, and closes the consumer.
    pub(super) async fn run(mut self, mut consumer: Consumer) -> Result<Ending, CliError> {
        let mut ending = self.poll_until_done(&mut consumer).await;
        self.printer.progress.finish_and_clear();
        if matches!(ending, Ok(Ending::Idle)) && self.printer.ends.is_empty() {
            self.check_for_open_transactions(&consumer).await;
        }
        self.outcome.unfinished = Vec::from_iter(self.printer.open.iter().cloned());
        self.outcome.finished_by_others = self.drain.take().map(|drain| drain.finished_by_others).unwrap_or_default();

        // Commit and leave the group even after an error, but report that error first.
        let closed = self.close(consumer, ending.is_ok()).await;
        if matches!(ending, Ok(Ending::Done)) && self.printer.tail.is_some() {
            ending = self.print_tail().await;
        }
        ending.and_then(|ending| closed.map(|()| ending))
    }

    async fn close(&mut self, mut consumer: Consumer, is_ok: bool) -> Result<(), CliError> {
        let Some(group) = self.group.clone() else { return Ok(()) };

        let mut committed = Ok(());
        if let Some(commits) = &mut self.commits {
            // `max.poll.interval.ms` is the time that Kafka gives an application for its records.
            let patience = if is_ok { self.config.rebalance_timeout } else { commits::SHORT_WAIT };
            match commits.finish(&mut consumer, self.interrupt, patience, self.printer.totals.records).await {
                Ok(outcome) => self.outcome.commits = Some(outcome),
                Err(error) => committed = Err(error.into()),
            }
            self.outcome.committed = commits.committed();
        }

        if let Err(error) = consumer.close().await {
            let text =
                format!("cannot leave group {group}, so it keeps this member until its session expires: {error}");
            note::warning(&Warning::observation(text));
        }
        self.outcome.group = Some(group);
        committed
    }

    /// Prints the newest records. With `--follow`, goes on from the offsets at which they have ended.
    async fn print_tail(&mut self) -> Result<Ending, CliError> {
        if let Err(stop) = self.printer.print_tail(&mut self.out) {
            return ending_of(stop);
        }
        if !self.args.follow {
            return Ok(Ending::Done);
        }

        let ends = std::mem::take(&mut self.printer.ends);
        let partitions = Vec::from_iter(ends.keys().cloned());
        let starts = ends.into_iter().map(|(at, end)| (at, StartAt::Offset(end))).collect();
        let mut consumer =
            Consumer::assign(self.cluster.clone(), self.config.clone(), starts).await.map_err(read_error)?;
        if self.args.partitions.is_empty() {
            consumer.follow_new_partitions(&partitions);
        }

        // What a transaction has held back arrives now.
        self.outcome.ends = Ends::default();
        self.poll_until_done(&mut consumer).await
    }

    async fn poll_until_done(&mut self, consumer: &mut Consumer) -> Result<Ending, CliError> {
        let has_ends = !self.printer.ends.is_empty();
        let is_bounded = has_ends || self.args.max_messages.is_some() || self.args.idle.is_some();
        self.outcome.is_bounded = is_bounded;

        let stalls = Stalls::new(is_bounded.then_some(self.cluster.config().api_timeout));
        let mut progress = Progress { active_at: Instant::now(), has_assignment: self.group.is_none(), stalls };
        let mut reader = Reader::of_stdout();
        let interrupt = self.interrupt;

        self.handle_warnings(consumer).await?;
        self.printer.close_finished(consumer, &[]);
        loop {
            if self.printer.is_full() || (has_ends && self.printer.open.is_empty()) {
                return Ok(Ending::Done);
            }
            if self.is_idle(consumer, &progress) {
                return Ok(Ending::Idle);
            }
            if self.drain.as_ref().is_some_and(Drain::is_stuck) {
                return Ok(Ending::LeftToOthers);
            }
            reader.check(self.out.written());
            if reader.is_gone() && !interrupt.is_set() {
                return Ok(Ending::Closed);
            }

            let polled = tokio::select! {
                biased;
                _ = interrupt.wait() => return Ok(Ending::Interrupted),
                polled = self.poll(consumer, &mut progress) => polled?,
            };
            if let Err(stop) = self.printer.print(&polled, consumer, &mut self.out) {
                if let (Stop::Abandoned, Some(commits)) = (&stop, &mut self.commits) {
                    commits.after_abandoned_write(self.out.written());
                }
                return ending_of(stop);
            }
            if let Some(commits) = &mut self.commits {
                commits.after_flush(consumer, self.out.written());
            }
            if let Some(outage) = self.printer.outage.take() {
                return Err(outage.into());
            }

            if !polled.is_empty() {
                progress.active_at = Instant::now();
            }
            progress.stalls.check(consumer.stall(), progress.active_at.elapsed(), &self.printer.progress)?;
        }
    }

    /// Polls once, and handles everything but the records.
    async fn poll(
        &mut self,
        consumer: &mut Consumer,
        progress: &mut Progress,
    ) -> Result<Vec<PartitionRecords>, CliError> {
        let polled = consumer.poll(POLL_TIMEOUT).await?;
        self.handle_warnings(consumer).await?;

        let rebalances = consumer.take_rebalances();
        if let Some(commits) = &mut self.commits {
            commits.after_poll(consumer, &rebalances, &polled).await?;
        }
        if let Some(last) = rebalances.last() {
            progress.has_assignment = matches!(last, Rebalance::Assigned(_));
            progress.active_at = Instant::now();
        }
        self.printer.close_finished(consumer, &polled);

        if let Some(drain) = &mut self.drain {
            let open = &mut self.printer.open;
            if !progress.has_assignment || consumer.positions().any(|(at, _)| open.contains(at)) {
                drain.note_progress();
            } else if !open.is_empty() && drain.is_due() {
                self.commits.iter_mut().for_each(Commits::hurry);
                drain.check(open, &self.printer.ends, self.config.isolation).await?;
            }
        }
        Ok(polled)
    }

    /// Returns whether `--idle` has passed, with every partition read to the end of its log.
    fn is_idle(&self, consumer: &Consumer, progress: &Progress) -> bool {
        // Records up to an end that exists are on their way.
        let waits_for_records = self.printer.ends.is_empty() || matches!(self.args.until, Some(Until::Offset(_)));
        let Some(mut idle) = self.args.idle.filter(|_| waits_for_records) else { return false };
        if consumer.positions().next().is_none() {
            idle = idle.max(ASSIGNMENT_WAIT);
        }

        let is_read = |at: &At| self.printer.ends.is_empty() || self.printer.open.contains(at);
        progress.has_assignment
            && progress.active_at.elapsed() >= idle
            && consumer.stall().is_none()
            && consumer.positions().all(|(at, _)| !is_read(at) || consumer.is_at_end(at))
    }

    /// Notes the open transactions, behind which a partition only looks idle.
    async fn check_for_open_transactions(&mut self, consumer: &Consumer) {
        let partitions = Vec::from_iter(consumer.positions().map(|(at, _)| at.clone()));
        if self.config.isolation == Isolation::ReadUncommitted || partitions.is_empty() {
            return;
        }

        match Ends::find(self.cluster, &partitions, Until::End, self.config.isolation).await {
            Ok(ends) => self.outcome.ends = ends,
            Err(error) => self.outcome.shortfalls.push(error.into_shortfall(Part::Partitions)),
        }
    }

    /// Reports the events that have moved a position, and moves the end of a truncated partition.
    async fn handle_warnings(&mut self, consumer: &mut Consumer) -> Result<(), CliError> {
        for event in consumer.take_warnings() {
            let has_fixed_ends = !self.printer.ends.is_empty() && !matches!(self.args.until, Some(Until::Offset(_)));
            match &event {
                ReadWarning::Deleted { at, from, to } => {
                    self.outcome.add_deleted(at.clone(), *from..*to);
                    if !self.outcome.is_bounded {
                        self.printer.progress.suspend(|| note!("note: {event}"));
                    }
                }
                ReadWarning::NotCounted { at: (topic, _), .. } => {
                    let hint = "--from with an offset or a time needs no count";
                    self.outcome
                        .shortfalls
                        .push(Shortfall::new(Part::Records, event.to_string(), hint).in_topic(topic));
                }
                // The records from the divergence on were written after the read began.
                ReadWarning::Truncated { at, to, .. } | ReadWarning::BeyondEnd { at, to, .. }
                    if has_fixed_ends && !self.printer.resumes_group =>
                {
                    let (topic, partition) = at;
                    let fact = format!("{topic}-{partition} was truncated during the read, which ends at offset {to}");
                    self.outcome.shortfalls.push(Shortfall::new(Part::Records, fact, "run it again").in_topic(topic));
                    self.printer.end_at(at, *to);
                }
                // The cluster has lost the records, and the read goes on with those that it has now.
                ReadWarning::Truncated { at, .. } | ReadWarning::BeyondEnd { at, .. } => {
                    self.printer.progress.suspend(|| note::warning(&Warning::observation(event.to_string())));
                    if has_fixed_ends {
                        self.end_at_log_end(at).await?;
                    }
                }
            }
        }
        Ok(())
    }

    async fn end_at_log_end(&mut self, at: &At) -> Result<(), CliError> {
        let ends = self.cluster.list_offsets(vec![(at.clone(), OffsetAt::Latest)], self.config.isolation).await?;
        if let Some(Ok(end)) = ends.get(at) {
            self.printer.end_at(at, end.offset);
        }
        Ok(())
    }
}

fn ending_of(stop: Stop) -> Result<Ending, CliError> {
    match stop {
        Stop::Closed => Ok(Ending::Closed),
        Stop::Abandoned => Ok(Ending::Interrupted),
        Stop::Failed(error) => Err(error.into()),
    }
}
