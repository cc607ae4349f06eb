//! Processes each source record: sends it, defers it to a later run, or finds that it was already copied.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::job::{Counts, Job};
use super::progress::{CompletedOffsets, OffsetTracker};
use super::state::{self, Checkpoint};
use super::tail::{Tail, fingerprint};
use crate::Result;
use crate::configs::{self, Resource};
use logbus_client::{At, ClientError, Cluster, Isolation, OffsetAt, PartitionRecords, Producer, ProducerRecord};
use logbus_model::TimestampMs;
use logbus_wire::batch::Record;

/// Interval between checkpoints.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which the stop flag is checked while the copy is rate limited.
const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum number of offsets of a partition to process between checkpoints. This bounds the range that recovery must
/// check after a kill.
const MAX_OFFSETS_PER_CHECKPOINT: i64 = 100_000;

/// An owned copy of a source record.
struct OwnedRecord {
    from: i32,
    offset: i64,
    to: At,
    timestamp: TimestampMs,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

/// The action to take for a source record.
enum Step {
    Send(OwnedRecord),
    /// The filter excludes the record, but the killed run may have used a different filter and sent it.
    MaybeSent(OwnedRecord),
    /// Defer the record at this offset to a later run.
    Defer(i64),
}

/// Whether the copy continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CopyFlow {
    /// Continue with the next records.
    Continue,
    /// Stop, because the limit was reached or the user interrupted the copy.
    Stop,
    /// Stop, because the checkpoint cannot hold another offset range.
    CheckpointFull,
}

/// Copies records and checkpoints its progress.
pub(super) struct Copier<'a> {
    pub(super) job: &'a Job,
    pub(super) producer: Producer,
    /// Progress of each source partition.
    pub(super) trackers: BTreeMap<i32, OffsetTracker>,
    /// End offsets of the source partitions for this pass, or `None` to copy indefinitely.
    pub(super) ends: Option<BTreeMap<i32, i64>>,
    pub(super) state: Checkpoint,
    /// Whether this pass recovers from a killed run.
    pub(super) is_recovery: bool,
    /// Records that the killed run may have sent.
    pub(super) tail: Tail,
    /// Destination topics that use `LogAppendTime`.
    pub(super) log_append_time_topics: BTreeSet<String>,
    pub(super) counts: Counts,
    /// Earliest time at which the rate limits allow the next record.
    pub(super) due: Instant,
    pub(super) last_checkpoint: Instant,
    /// Partition counts of the destination topics seen so far.
    pub(super) partition_counts: BTreeMap<String, i32>,
}

impl Copier<'_> {
    fn tracker(&mut self, partition: i32) -> &mut OffsetTracker {
        self.trackers.entry(partition).or_insert_with(|| OffsetTracker::new(CompletedOffsets::default()))
    }

    fn end(&self, partition: i32) -> i64 {
        self.ends.as_ref().and_then(|ends| ends.get(&partition)).copied().unwrap_or(i64::MAX)
    }

    /// Returns the number of offsets that remain before the end offsets.
    pub(super) fn remaining(&self) -> Option<u64> {
        let left = |(p, end): (&i32, &i64)| end - self.trackers.get(p).map_or(*end, OffsetTracker::position);
        Some(self.ends.as_ref()?.iter().map(|item| u64::try_from(left(item)).unwrap_or(0)).sum())
    }

    /// Processes the fetched records of one partition.
    pub(super) async fn process(&mut self, records: &PartitionRecords, stop: &AtomicBool) -> Result<CopyFlow> {
        let partition = records.partition;
        let (steps, next) = self.plan_steps(records)?;
        for step in steps {
            if self.job.is_limit_reached(self.counts) {
                return Ok(CopyFlow::Stop);
            }
            if !matches!(step, Step::Defer(_)) && !self.has_checkpoint_space(partition) {
                return Ok(CopyFlow::CheckpointFull);
            }
            if !self.execute(partition, step, stop).await? {
                return Ok(CopyFlow::Stop);
            }
        }
        self.advance_to(partition, next);
        self.maybe_checkpoint().await?;
        Ok(CopyFlow::Continue)
    }

    /// Advances a partition to `next`. Offsets may have no record, either after the last record or because the log
    /// start offset has moved.
    pub(super) fn advance_to(&mut self, partition: i32, next: i64) {
        let next = next.min(self.end(partition));
        self.tracker(partition).advance_to(next);
    }

    /// Returns whether the checkpoint has space to record one more copied record.
    fn has_checkpoint_space(&self, partition: i32) -> bool {
        let tracker = self.trackers.get(&partition).filter(|tracker| tracker.has_gap());
        tracker.is_none_or(|tracker| self.job.resume.has_space(&tracker.done()))
    }

    /// Decides the action for each fetched record. Also returns the offset that follows them.
    fn plan_steps(&mut self, records: &PartitionRecords) -> Result<(Vec<Step>, i64)> {
        let end = self.end(records.partition);
        let check_filtered = self.is_recovery && self.job.keeps_rest;
        let (job, counts) = (self.job, &mut self.counts);
        let tracker = self.trackers.get(&records.partition);
        let mut steps = Vec::new();
        let next = records.for_each(|record| {
            let offset = record.offset.0;
            if offset >= end {
                return false;
            }
            if tracker.is_some_and(|tracker| tracker.is_processed(offset)) {
                return true;
            }
            counts.read += 1;
            match (job.filter.matches(record), job.route.topic(record)) {
                (true, Some(topic)) => steps.push(Step::Send(to_owned_record(records.partition, record, topic))),
                (false, Some(topic)) if check_filtered => {
                    steps.push(Step::MaybeSent(to_owned_record(records.partition, record, topic)))
                }
                (is_wanted, _) => {
                    *(if is_wanted { &mut counts.unrouted } else { &mut counts.filtered }) += 1;
                    steps.extend(job.keeps_rest.then_some(Step::Defer(offset)));
                }
            }
            true
        })?;
        Ok((steps, next))
    }

    /// Performs one action. Returns `false` if it was not performed because the copy must stop.
    async fn execute(&mut self, partition: i32, step: Step, stop: &AtomicBool) -> Result<bool> {
        match step {
            Step::Send(record) => return self.send(record, stop).await,
            Step::MaybeSent(record) => {
                let is_known_destination = self.state.ends.keys().any(|at| at.0 == record.to.0);
                if !is_known_destination || !self.was_already_sent(&record, record.to.0.clone()).await? {
                    self.counts.filtered += 1;
                    self.tracker(partition).defer(record.offset);
                }
            }
            Step::Defer(offset) => self.tracker(partition).defer(offset),
        }
        Ok(true)
    }

    /// Returns the partition count of a destination topic. On first use, also records its log end offsets before
    /// anything is sent.
    pub(super) async fn register_destination(&mut self, topic: &str) -> Result<i32> {
        if let Some(&count) = self.partition_counts.get(topic) {
            return Ok(count);
        }
        let count = self.job.destination.topic(topic, true).await?.partitions.len() as i32;
        let all = (0..count).map(|p| ((topic.to_owned(), p), OffsetAt::Latest));
        let found = self.job.destination.list_offsets(all.collect::<Vec<_>>(), Isolation::ReadUncommitted).await?;
        for (at, end) in found {
            let end = end.map_err(|code| {
                ClientError::refused(format!("cannot get the log end offset of {}-{}", at.0, at.1), code, None)
            })?;
            self.state.ends.entry(at).or_insert(end.offset);
        }
        if uses_log_append_time(&self.job.destination, topic).await {
            self.log_append_time_topics.insert(topic.to_owned());
        }
        self.partition_counts.insert(topic.to_owned(), count);
        Ok(count)
    }

    /// Returns whether the killed run already sent the record, and if so marks it as done.
    async fn was_already_sent(&mut self, record: &OwnedRecord, topic: String) -> Result<bool> {
        if self.tail.is_empty() {
            return Ok(false);
        }
        let count = self.register_destination(&topic).await?;
        let to = self.job.partitioning.target(topic, count, record.from, record.key.as_deref());
        // With a filter, a missing record does not imply that later records are missing too.
        let fingerprint = record.fingerprint(!self.log_append_time_topics.contains(&to.0));
        let found = self.tail.take_match(record.from, &to, fingerprint, !self.job.keeps_rest);
        if found {
            self.counts.already_there += 1;
            self.tracker(record.from).finish(record.offset);
        }
        Ok(found)
    }

    /// Sends a record. Returns `false` if it was not sent because the copy must stop.
    async fn send(&mut self, mut record: OwnedRecord, stop: &AtomicBool) -> Result<bool> {
        let topic = std::mem::take(&mut record.to.0);
        let is_new = !self.partition_counts.contains_key(&topic);
        let count = self.register_destination(&topic).await?;
        // Checkpoint first. Otherwise, recovery could not find the records sent from here on.
        if is_new || self.state.in_flight_limits.get(&record.from).is_none_or(|until| record.offset >= *until) {
            self.advance_to(record.from, record.offset);
            self.checkpoint().await?;
        }
        if self.was_already_sent(&record, topic.clone()).await? {
            return Ok(true);
        }
        record.to = self.job.partitioning.target(topic, count, record.from, record.key.as_deref());
        let size = record.size();
        let headers: Vec<(&[u8], Option<&[u8]>)> =
            record.headers.iter().map(|(name, value)| (name.as_slice(), value.as_deref())).collect();
        if !self.job.dry_run {
            if !self.pace(size, stop).await? {
                return Ok(false);
            }
            self.producer
                .send(&ProducerRecord {
                    topic: &record.to.0,
                    partition: Some(record.to.1),
                    timestamp: Some(record.timestamp),
                    key: record.key.as_deref(),
                    value: record.value.as_deref(),
                    headers: &headers,
                })
                .await?;
        }
        self.counts.copied += 1;
        self.counts.bytes += size;
        self.tracker(record.from).finish(record.offset);
        Ok(true)
    }

    /// Reads the records that the killed run may have sent.
    pub(super) async fn read_tail(&mut self, stop: &AtomicBool) -> Result<()> {
        let topics: BTreeSet<String> = self.state.ends.keys().map(|at| at.0.clone()).collect();
        for topic in topics {
            if uses_log_append_time(&self.job.destination, &topic).await {
                self.log_append_time_topics.insert(topic);
            }
        }
        self.tail = Tail::read(&self.job.destination, &self.state.ends, &self.log_append_time_topics, stop).await?;
        Ok(())
    }

    /// Waits until the rate limits allow another record, and drives the producer meanwhile. Returns `false` if the copy
    /// must stop.
    async fn pace(&mut self, size: u64, stop: &AtomicBool) -> Result<bool> {
        let by_records = self.job.records_per_second.map_or(0.0, |rate| 1.0 / rate);
        let by_bytes = self.job.bytes_per_second.map_or(0.0, |rate| size as f64 / rate as f64);
        // Make up for oversleeping, but do not build up credit while the source is idle.
        let due = Instant::now().checked_sub(STOP_CHECK_INTERVAL).map_or(self.due, |late| self.due.max(late));
        self.due = due + Duration::from_secs_f64(by_records.max(by_bytes).min(1e9));
        while Instant::now() < due {
            let wake = due.min(Instant::now() + STOP_CHECK_INTERVAL);
            tokio::select! {
                () = tokio::time::sleep_until(wake.into()) => {}
                driven = self.producer.drive() => driven?,
            }
            self.maybe_checkpoint().await?;
            if stop.load(Ordering::Acquire) {
                return Ok(false);
            }
        }
        Ok(!stop.load(Ordering::Acquire))
    }

    /// Calls [`Copier::checkpoint`] if the checkpoint interval has passed.
    pub(super) async fn maybe_checkpoint(&mut self) -> Result<()> {
        if self.last_checkpoint.elapsed() >= CHECKPOINT_INTERVAL { self.checkpoint().await } else { Ok(()) }
    }

    /// Waits for all acknowledgements, then saves the progress and the offsets that the copy may reach before the next
    /// checkpoint.
    pub(super) async fn checkpoint(&mut self) -> Result<()> {
        for (p, tracker) in &self.trackers {
            let until = self.ends.as_ref().and_then(|ends| ends.get(p)).copied().unwrap_or(i64::MAX);
            if !self.is_recovery {
                self.state
                    .in_flight_limits
                    .insert(*p, until.min(tracker.position().saturating_add(MAX_OFFSETS_PER_CHECKPOINT)));
            }
        }
        self.save().await
    }

    /// Saves the final checkpoint, which records that every sent record is accounted for.
    pub(super) async fn finish(&mut self) -> Result<()> {
        self.state.finish(self.trackers.keys());
        self.save().await
    }

    async fn save(&mut self) -> Result<()> {
        if self.job.dry_run {
            return Ok(());
        }
        self.producer.flush().await?;
        // Records from an earlier run may still need to be found, so the saved end offsets must not advance.
        let needs_recovery =
            self.is_recovery || self.state.in_flight_limits.keys().any(|p| !self.trackers.contains_key(p));
        for delivery in self.producer.take_deliveries() {
            if let Ok(base) = delivery.result
                && base >= 0
                && !needs_recovery
            {
                let end = self.state.ends.entry((delivery.topic, delivery.partition)).or_insert(0);
                *end = (*end).max(base + i64::from(delivery.count));
            }
        }
        if self.state.in_flight_limits.is_empty() {
            // Anything written to the destination from now on comes from another producer.
            self.state.ends.clear();
        }
        // An interrupted recovery starts over, because the saved progress must match the saved destination end offsets.
        let is_recovery_incomplete =
            self.is_recovery && self.trackers.keys().any(|p| self.state.in_flight_limits.contains_key(p));
        if !is_recovery_incomplete {
            self.state.done.extend(self.trackers.iter().map(|(p, tracker)| (*p, tracker.done())));
        }
        state::save(&self.job.resume, &self.job.source, &self.job.from, &self.state).await?;
        self.last_checkpoint = Instant::now();
        Ok(())
    }
}

/// Returns whether a topic has `message.timestamp.type=LogAppendTime`.
pub(super) async fn uses_log_append_time(cluster: &Cluster, topic: &str) -> bool {
    let Ok(described) = configs::describe(cluster, &[Resource::topic(topic)], false).await else { return false };
    let entries = described.into_iter().filter_map(|one| one.result.ok()).flatten();
    entries.into_iter().any(|e| e.name == "message.timestamp.type" && e.value.as_deref() == Some("LogAppendTime"))
}

impl OwnedRecord {
    fn size(&self) -> u64 {
        let len = |bytes: &Option<Vec<u8>>| bytes.as_ref().map_or(0, Vec::len);
        let headers: usize = self.headers.iter().map(|(name, value)| name.len() + len(value)).sum();
        (len(&self.key) + len(&self.value) + headers) as u64
    }

    fn fingerprint(&self, with_time: bool) -> [u8; 32] {
        let headers = self.headers.iter().map(|(name, value)| (name.as_slice(), value.as_deref()));
        fingerprint(self.timestamp, self.key.as_deref(), self.value.as_deref(), headers, with_time)
    }
}

fn to_owned_record(from: i32, record: &Record<'_>, topic: String) -> OwnedRecord {
    let headers = record.headers.map(|h| (h.key.to_vec(), h.value.map(<[u8]>::to_vec)));
    OwnedRecord {
        from,
        offset: record.offset.0,
        to: (topic, -1),
        timestamp: record.timestamp,
        key: record.key.map(<[u8]>::to_vec),
        value: record.value.map(<[u8]>::to_vec),
        headers: headers.collect(),
    }
}
