//! Processes each source record: sends it, defers it to a later run, or finds that it was already copied.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::job::{Counts, Job};
use super::progress::{Done, Walk};
use super::state::{self, State};
use super::tail::{Tail, print};
use crate::Result;
use crate::configs::{self, Resource};
use logbus_client::{At, ClientError, Cluster, Isolation, OffsetAt, PartitionRecords, Producer, ProducerRecord};
use logbus_model::TimestampMs;
use logbus_wire::batch::Record;

/// Interval between checkpoints.
const KEEP_EVERY: Duration = Duration::from_secs(1);
/// Interval at which the stop flag is checked while the copy is rate limited.
const LOOK_UP: Duration = Duration::from_millis(100);
/// Maximum number of offsets of a partition to process between checkpoints. This bounds the range that recovery must
/// check after a kill.
const UNKEPT: i64 = 100_000;

/// An owned copy of a source record.
struct Owned {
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
    Send(Owned),
    /// The filter excludes the record, but the killed run may have used a different filter and sent it.
    Doubt(Owned),
    /// Defer the record at this offset to a later run.
    Leave(i64),
}

/// Whether the copy continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// Continue with the next records.
    More,
    /// Stop, because the limit was reached or the user interrupted the copy.
    Enough,
    /// Stop, because the checkpoint cannot hold another offset range.
    OutOfRoom,
}

/// Copies records and checkpoints its progress.
pub(super) struct Carrier<'a> {
    pub(super) job: &'a Job,
    pub(super) producer: Producer,
    /// Progress of each source partition.
    pub(super) walks: BTreeMap<i32, Walk>,
    /// End offsets of the source partitions for this pass, or `None` to copy indefinitely.
    pub(super) ends: Option<BTreeMap<i32, i64>>,
    pub(super) kept: State,
    /// Whether this pass recovers from a killed run.
    pub(super) repairs: bool,
    /// Records that the killed run may have sent.
    pub(super) tail: Tail,
    /// Destination topics that use `LogAppendTime`.
    pub(super) own_time: BTreeSet<String>,
    pub(super) counts: Counts,
    /// Earliest time at which the rate limits allow the next record.
    pub(super) due: Instant,
    pub(super) last_kept: Instant,
    /// Partition counts of the destination topics seen so far.
    pub(super) targets: BTreeMap<String, i32>,
}

impl Carrier<'_> {
    fn walk(&mut self, partition: i32) -> &mut Walk {
        self.walks.entry(partition).or_insert_with(|| Walk::new(Done::default()))
    }

    fn end(&self, partition: i32) -> i64 {
        self.ends.as_ref().and_then(|ends| ends.get(&partition)).copied().unwrap_or(i64::MAX)
    }

    /// Returns the number of offsets that remain before the end offsets.
    pub(super) fn left(&self) -> Option<u64> {
        let left = |(p, end): (&i32, &i64)| end - self.walks.get(p).map_or(*end, Walk::at);
        Some(self.ends.as_ref()?.iter().map(|item| u64::try_from(left(item)).unwrap_or(0)).sum())
    }

    /// Processes the fetched records of one partition.
    pub(super) async fn take(&mut self, records: &PartitionRecords, stop: &AtomicBool) -> Result<Next> {
        let partition = records.partition;
        let (steps, next) = self.look(records)?;
        for step in steps {
            if self.job.is_enough(self.counts) {
                return Ok(Next::Enough);
            }
            if !matches!(step, Step::Leave(_)) && !self.has_room(partition) {
                return Ok(Next::OutOfRoom);
            }
            if !self.carry(partition, step, stop).await? {
                return Ok(Next::Enough);
            }
        }
        self.pass(partition, next);
        self.keep_in_time().await?;
        Ok(Next::More)
    }

    /// Advances a partition to `next`. Offsets may have no record, either after the last record or because the log
    /// start offset has moved.
    pub(super) fn pass(&mut self, partition: i32, next: i64) {
        let next = next.min(self.end(partition));
        self.walk(partition).pass(next);
    }

    /// Returns whether the checkpoint has space to record one more copied record.
    fn has_room(&self, partition: i32) -> bool {
        let walk = self.walks.get(&partition).filter(|walk| walk.has_gap());
        walk.is_none_or(|walk| self.job.resume.has_room(&walk.done()))
    }

    /// Decides the action for each fetched record. Also returns the offset that follows them.
    fn look(&mut self, records: &PartitionRecords) -> Result<(Vec<Step>, i64)> {
        let end = self.end(records.partition);
        let doubts = self.repairs && self.job.keeps_rest;
        let (job, counts) = (self.job, &mut self.counts);
        let walk = self.walks.get(&records.partition);
        let mut steps = Vec::new();
        let next = records.for_each(|record| {
            let offset = record.offset.0;
            if offset >= end {
                return false;
            }
            if walk.is_some_and(|walk| walk.knows(offset)) {
                return true;
            }
            counts.read += 1;
            match (job.filter.takes(record), job.route.topic(record)) {
                (true, Some(topic)) => steps.push(Step::Send(own(records.partition, record, topic))),
                (false, Some(topic)) if doubts => steps.push(Step::Doubt(own(records.partition, record, topic))),
                (is_wanted, _) => {
                    *(if is_wanted { &mut counts.unrouted } else { &mut counts.filtered }) += 1;
                    steps.extend(job.keeps_rest.then_some(Step::Leave(offset)));
                }
            }
            true
        })?;
        Ok((steps, next))
    }

    /// Performs one action. Returns `false` if it was not performed because the copy must stop.
    async fn carry(&mut self, partition: i32, step: Step, stop: &AtomicBool) -> Result<bool> {
        match step {
            Step::Send(record) => return self.send(record, stop).await,
            Step::Doubt(record) => {
                let is_met = self.kept.ends.keys().any(|at| at.0 == record.to.0);
                if !is_met || !self.is_there(&record, record.to.0.clone()).await? {
                    self.counts.filtered += 1;
                    self.walk(partition).leave(record.offset);
                }
            }
            Step::Leave(offset) => self.walk(partition).leave(offset),
        }
        Ok(true)
    }

    /// Returns the partition count of a destination topic. On first use, also records its log end offsets before
    /// anything is sent.
    pub(super) async fn meet(&mut self, topic: &str) -> Result<i32> {
        if let Some(&count) = self.targets.get(topic) {
            return Ok(count);
        }
        let count = self.job.destination.topic(topic, true).await?.partitions.len() as i32;
        let all = (0..count).map(|p| ((topic.to_owned(), p), OffsetAt::Latest));
        let found = self.job.destination.list_offsets(all.collect::<Vec<_>>(), Isolation::ReadUncommitted).await?;
        for (at, end) in found {
            let end = end.map_err(|code| {
                ClientError::refused(format!("cannot get the log end offset of {}-{}", at.0, at.1), code, None)
            })?;
            self.kept.ends.entry(at).or_insert(end.offset);
        }
        if has_own_time(&self.job.destination, topic).await {
            self.own_time.insert(topic.to_owned());
        }
        self.targets.insert(topic.to_owned(), count);
        Ok(count)
    }

    /// Returns whether the killed run already sent the record, and if so marks it as done.
    async fn is_there(&mut self, record: &Owned, topic: String) -> Result<bool> {
        if self.tail.is_empty() {
            return Ok(false);
        }
        let count = self.meet(&topic).await?;
        let to = self.job.partitioning.target(topic, count, record.from, record.key.as_deref());
        // With a filter, a missing record does not imply that later records are missing too.
        let print = record.print(!self.own_time.contains(&to.0));
        let is_there = self.tail.has(record.from, &to, print, !self.job.keeps_rest);
        if is_there {
            self.counts.already_there += 1;
            self.walk(record.from).finish(record.offset);
        }
        Ok(is_there)
    }

    /// Sends a record. Returns `false` if it was not sent because the copy must stop.
    async fn send(&mut self, mut record: Owned, stop: &AtomicBool) -> Result<bool> {
        let topic = std::mem::take(&mut record.to.0);
        let is_new = !self.targets.contains_key(&topic);
        let count = self.meet(&topic).await?;
        // Checkpoint first. Otherwise, recovery could not find the records sent from here on.
        if is_new || self.kept.under_way.get(&record.from).is_none_or(|until| record.offset >= *until) {
            self.pass(record.from, record.offset);
            self.keep().await?;
        }
        if self.is_there(&record, topic.clone()).await? {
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
        self.walk(record.from).finish(record.offset);
        Ok(true)
    }

    /// Reads the records that the killed run may have sent.
    pub(super) async fn look_back(&mut self, stop: &AtomicBool) -> Result<()> {
        let topics: BTreeSet<String> = self.kept.ends.keys().map(|at| at.0.clone()).collect();
        for topic in topics {
            if has_own_time(&self.job.destination, &topic).await {
                self.own_time.insert(topic);
            }
        }
        self.tail = Tail::read(&self.job.destination, &self.kept.ends, &self.own_time, stop).await?;
        Ok(())
    }

    /// Waits until the rate limits allow another record, and drives the producer meanwhile. Returns `false` if the copy
    /// must stop.
    async fn pace(&mut self, size: u64, stop: &AtomicBool) -> Result<bool> {
        let by_records = self.job.records_per_second.map_or(0.0, |rate| 1.0 / rate);
        let by_bytes = self.job.bytes_per_second.map_or(0.0, |rate| size as f64 / rate as f64);
        // Make up for oversleeping, but do not build up credit while the source is idle.
        let due = Instant::now().checked_sub(LOOK_UP).map_or(self.due, |late| self.due.max(late));
        self.due = due + Duration::from_secs_f64(by_records.max(by_bytes).min(1e9));
        while Instant::now() < due {
            let wake = due.min(Instant::now() + LOOK_UP);
            tokio::select! {
                () = tokio::time::sleep_until(wake.into()) => {}
                driven = self.producer.drive() => driven?,
            }
            self.keep_in_time().await?;
            if stop.load(Ordering::Acquire) {
                return Ok(false);
            }
        }
        Ok(!stop.load(Ordering::Acquire))
    }

    /// Calls [`Copier::checkpoint`] if the checkpoint interval has passed.
    pub(super) async fn keep_in_time(&mut self) -> Result<()> {
        if self.last_kept.elapsed() >= KEEP_EVERY { self.keep().await } else { Ok(()) }
    }

    /// Waits for all acknowledgements, then saves the progress and the offsets that the copy may reach before the next
    /// checkpoint.
    pub(super) async fn keep(&mut self) -> Result<()> {
        for (p, walk) in &self.walks {
            let until = self.ends.as_ref().and_then(|ends| ends.get(p)).copied().unwrap_or(i64::MAX);
            if !self.repairs {
                self.kept.under_way.insert(*p, until.min(walk.at().saturating_add(UNKEPT)));
            }
        }
        self.save().await
    }

    /// Saves the final checkpoint, which records that every sent record is accounted for.
    pub(super) async fn end_in_order(&mut self) -> Result<()> {
        self.kept.end(self.walks.keys());
        self.save().await
    }

    async fn save(&mut self) -> Result<()> {
        if self.job.dry_run {
            return Ok(());
        }
        self.producer.flush().await?;
        // Records from an earlier run may still need to be found, so the saved end offsets must not advance.
        let owes = self.repairs || self.kept.under_way.keys().any(|p| !self.walks.contains_key(p));
        for delivery in self.producer.take_deliveries() {
            if let Ok(base) = delivery.result
                && base >= 0
                && !owes
            {
                let end = self.kept.ends.entry((delivery.topic, delivery.partition)).or_insert(0);
                *end = (*end).max(base + i64::from(delivery.count));
            }
        }
        if self.kept.under_way.is_empty() {
            // Anything written to the destination from now on comes from another producer.
            self.kept.ends.clear();
        }
        // An interrupted recovery starts over, because the saved progress must match the saved destination end offsets.
        let is_cut_short = self.repairs && self.walks.keys().any(|p| self.kept.under_way.contains_key(p));
        if !is_cut_short {
            self.kept.done.extend(self.walks.iter().map(|(p, walk)| (*p, walk.done())));
        }
        state::save(&self.job.resume, &self.job.source, &self.job.from, &self.kept).await?;
        self.last_kept = Instant::now();
        Ok(())
    }
}

/// Returns whether a topic has `message.timestamp.type=LogAppendTime`.
async fn has_own_time(cluster: &Cluster, topic: &str) -> bool {
    let Ok(described) = configs::describe(cluster, &[Resource::topic(topic)], false).await else { return false };
    let entries = described.into_iter().filter_map(|one| one.result.ok()).flatten();
    entries.into_iter().any(|e| e.name == "message.timestamp.type" && e.value.as_deref() == Some("LogAppendTime"))
}

impl Owned {
    fn size(&self) -> u64 {
        let len = |bytes: &Option<Vec<u8>>| bytes.as_ref().map_or(0, Vec::len);
        let headers: usize = self.headers.iter().map(|(name, value)| name.len() + len(value)).sum();
        (len(&self.key) + len(&self.value) + headers) as u64
    }

    fn print(&self, with_time: bool) -> [u8; 32] {
        let headers = self.headers.iter().map(|(name, value)| (name.as_slice(), value.as_deref()));
        print(self.timestamp, self.key.as_deref(), self.value.as_deref(), headers, with_time)
    }
}

fn own(from: i32, record: &Record<'_>, topic: String) -> Owned {
    let headers = record.headers.map(|h| (h.key.to_vec(), h.value.map(<[u8]>::to_vec)));
    Owned {
        from,
        offset: record.offset.0,
        to: (topic, -1),
        timestamp: record.timestamp,
        key: record.key.map(<[u8]>::to_vec),
        value: record.value.map(<[u8]>::to_vec),
        headers: headers.collect(),
    }
}
