//! The topics that a copy writes to, and what they have acknowledged.

use std::ops::Range;

use super::{BadOrigin, Copier, Result};
use crate::copy::foreign::ForeignRecords;
use crate::copy::job::{Job, Options};
use crate::copy::route::{Partitioning, original_partition};
use crate::fetch;
use crate::keys::{KeySample, Mismatch};
use crate::transfer::preflight::{self, Configs};
use crate::transfer::{Ack, Expiry, Position, QueueId, TransferError, Writer, WriterOptions};
use logbus_client::{At, ClientError, Cluster, ErrorKind, OffsetAt, Partitioner};
use logbus_model::{ErrorCode, SuggestedCommand, TimestampMs, TopicName, Warning, plural};
use logbus_ops::OpsError;
use logbus_ops::configs::{self, Resource};
use logbus_ops::tiering::protection;
use logbus_wire::batch::Record;

/// Maximum number of entries in the offset map of a partition.
const MAX_MAP_RUNS: usize = 256;
const KEEP_PARTITION_HINT: &str = "keep the partition numbers: add --keep-partition to `redrive`, or omit --by-key";

/// A destination topic.
pub(super) struct Destination {
    /// The queue of each partition.
    queues: Vec<QueueId>,
    /// The partitioner of its producers. The records of this copy confirm it, so a later run finds the same one.
    partitioner: Result<Partitioner, Mismatch>,
    pub(super) keeps_timestamps: bool,
}

impl Destination {
    /// Returns the partition of a record from source partition `from`. `original` is the one that a dead letter came from.
    fn partition_by_key(&self, from: i32, key: Option<&[u8]>, original: Option<i32>) -> Result<i32, Mismatch> {
        let count = self.queues.len() as i32;
        if let Some(original) = original.filter(|original| (0..count).contains(original)) {
            return Ok(original);
        }

        let hashed = if key.is_some() { self.partitioner?.partition(key, count) } else { None };
        Ok(hashed.unwrap_or(from % count))
    }
}

pub(super) fn new_writer(job: &Job, options: &Options) -> Writer {
    let options = WriterOptions {
        compression: (!options.keeps_codec).then_some(job.producer.compression),
        is_idempotent: job.producer.idempotent,
        max_in_flight: job.producer.max_in_flight,
        patience: options.patience.unwrap_or(job.producer.delivery_timeout),
    };
    Writer::new(&job.destination, options)
}

/// Returns the effective configs of a topic, or none if the principal may not read them.
///
/// # Errors
/// Fails if the cluster does not respond.
pub async fn readable_configs(cluster: &Cluster, topic: &str) -> logbus_ops::Result<Configs> {
    let described = match configs::describe(cluster, &[Resource::topic(topic)], false).await {
        Err(error) if error.is_retriable() => return Err(error),
        described => described.unwrap_or_default(),
    };
    let entries = described.into_iter().filter_map(|one| one.result.ok()).flatten();
    Ok(entries.filter_map(|entry| Some((entry.name, entry.value?))).collect())
}

/// Returns the error for a source partition that has no counterpart among `count` partitions.
pub(super) fn too_few_partitions(from: &str, partition: i32, to: &str, count: usize) -> OpsError {
    let alter = SuggestedCommand::new("topics alter").arg(to).option("--partitions", partition + 1);
    OpsError::blocked(
        format!("{to}: it has {}, so partition {partition} of {from} does not fit", plural(count, "partition")),
        format!("add partitions in the destination with `{alter}`; `copy --create-topics` also does"),
    )
}

impl Copier {
    /// Adds a destination topic, or its new partitions. Notes their end offsets before anything is sent there.
    pub(super) async fn add_destination(&mut self, topic: &str) -> Result<()> {
        protection::check_destination(topic)?;
        let cluster = &self.job.destination;
        let known = self.destinations.get(topic).map(|found| found.queues.clone()).unwrap_or_default();
        let count = cluster.topic(topic, true).await?.partitions.len();
        let added: Vec<At> = (known.len()..count).map(|index| (topic.to_owned(), index as i32)).collect();
        if added.is_empty() {
            return Ok(());
        }

        let ends = fetch::found_offsets(cluster, &added, OffsetAt::Latest).await?;
        let configs = readable_configs(cluster, topic).await?;
        let partitioner = match self.destinations.get(topic) {
            Some(destination) => destination.partitioner,
            None if self.job.partitioning == Partitioning::ByKey => KeySample::take(cluster, topic).await.choose(None),
            None => Ok(Partitioner::default()),
        };

        let mut queues = known;
        for (at, end) in ends {
            // After a resume without this position, the end may follow the records of other producers.
            if self.mirror_topic().is_some()
                && !self.state.done.contains_key(&at.1)
                && !self.written.contains_key(&at.1)
            {
                self.written.insert(at.1, Position { offset: end.offset, leader_epoch: end.leader_epoch });
                self.state.foreign.extend((end.offset > 0).then_some((at.1, ForeignRecords::before(end.offset))));
            }
            self.state.ends.entry(at.clone()).or_insert(end.offset);
            queues.push(self.writer.add(at, end.offset, preflight::max_message_bytes(&configs), None));
        }

        if !self.expiries.contains_key(topic) {
            let mut expiry = Expiry::new(&configs, TimestampMs::now().0);
            // A dead letter is sent in order to be consumed, however long its own topic would keep it.
            if !self.job.keeps_rest && expiry.retention_ms().is_some() {
                expiry = expiry.with_source(self.source_configs().await?);
            }
            self.expiries.insert(topic.to_owned(), expiry);
        }
        let keeps_timestamps = !preflight::replaces_timestamps(&configs);
        self.destinations.insert(topic.to_owned(), Destination { queues, partitioner, keeps_timestamps });
        Ok(())
    }

    /// Adds the topic that a record's header names. Returns `false` if it cannot be a destination, which must not keep
    /// the other dead letters from theirs.
    pub(super) async fn try_origin(&mut self, topic: &str) -> Result<bool> {
        if self.remarks.bad_origins.contains_key(topic) {
            return Ok(false);
        }
        let is_about_topic = |error: &OpsError| {
            matches!(error.kind(), ErrorKind::Absent | ErrorKind::Denied) || matches!(error, OpsError::Blocked { .. })
        };
        let added = match TopicName::new(topic) {
            Ok(_) => self.add_destination(topic).await,
            Err(_) => {
                Err(OpsError::blocked(format!("{topic:?} is not a valid topic name"), "correct the header").into())
            }
        };
        match added {
            Err(TransferError::Ops(error)) if self.job.keeps_rest && is_about_topic(&error) => {
                self.remarks.bad_origins.insert(topic.to_owned(), BadOrigin { cause: error.to_string(), records: 0 });
                Ok(false)
            }
            added => added.map(|()| true),
        }
    }

    pub(super) fn queue(&self, topic: &str, partition: i32) -> Option<QueueId> {
        self.destinations.get(topic)?.queues.get(usize::try_from(partition).ok()?).copied()
    }

    pub(super) fn partition_count(&self, topic: &str) -> usize {
        self.destinations.get(topic).map_or(0, |found| found.queues.len())
    }

    /// Returns the queue for a record of source partition `from`. This must be deterministic, because recovery uses it
    /// to find records that were copied before a kill.
    pub(super) fn route(&self, topic: &str, from: i32, record: &Record<'_>) -> Result<QueueId> {
        let Some(destination) = self.destinations.get(topic).filter(|found| !found.queues.is_empty()) else {
            return Err(ClientError::refused(topic, ErrorCode::UnknownTopicOrPartition, None).into());
        };
        let count = destination.queues.len();

        let partition = match self.job.partitioning {
            Partitioning::Keep => from,
            Partitioning::ByKey => {
                let original = original_partition(&self.options.origin_headers, record.headers, topic);
                let by_key = destination.partition_by_key(from, record.key, original);
                by_key.map_err(|mismatch| OpsError::blocked(mismatch.fact(topic), KEEP_PARTITION_HINT))?
            }
        };

        let queue = usize::try_from(partition).ok().and_then(|index| destination.queues.get(index));
        Ok(*queue.ok_or_else(|| too_few_partitions(&self.job.from, from, topic, count))?)
    }

    pub(super) async fn make_room(&mut self) -> Result<()> {
        let result = self.writer.make_room().await;
        self.apply_acks();
        Ok(result?)
    }

    /// Waits until the destination has acknowledged every record that was read.
    ///
    /// # Errors
    /// Fails if it refuses one, or does not respond.
    pub async fn flush(&mut self) -> Result<()> {
        let result = self.writer.flush().await;
        self.apply_acks();
        Ok(result?)
    }

    fn apply_acks(&mut self) {
        for Ack { queue, base_offset, records } in self.writer.take_acks() {
            let at = self.writer.partition(queue).clone();
            let end = base_offset + records;
            if let Some(partition) = self.partitions.get_mut(&at.1)
                && let Some(map) = &mut partition.map
            {
                let mut next = base_offset;
                while let Some(offsets) = partition.unmapped.front_mut().filter(|_| next < end) {
                    let len = (offsets.end - offsets.start).min(end - next);
                    map.push(offsets.start, next, len);
                    (offsets.start, next) = (offsets.start + len, next + len);
                    partition.unmapped.pop_front_if(|offsets| offsets.is_empty());
                }
                map.thin(MAX_MAP_RUNS);
            }
            self.note_acknowledged(at, base_offset..end);
        }
    }

    /// Advances the end of what a partition has got. The next checkpoint finds its leader epoch.
    pub(super) fn note_acknowledged(&mut self, at: At, Range { start, end }: Range<i64>) {
        if self.mirror_topic().is_some() {
            let written = self.written.entry(at.1).or_insert(Position::without_epoch(start));
            let foreign = written.offset..start;
            written.offset = written.offset.max(end);
            let is_first = !foreign.is_empty() && self.state.foreign.entry(at.1).or_default().add(foreign.clone());
            if is_first && self.options.must_be_exact {
                let ((topic, index), offset) = (&at, foreign.start);
                self.warn(Warning::observation(format!(
                    "in the destination, another producer has written to {topic}-{index} at offset {offset}"
                )));
            }
        }
        self.acknowledged.entry(at).and_modify(|known| *known = end.max(*known)).or_insert(end);
    }
}
