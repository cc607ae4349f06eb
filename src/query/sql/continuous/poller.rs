//! Tracks the positions of a continuous query, and finds the records that have arrived since.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use super::checkpoint::Checkpoint;
use crate::bounds::Bounds;
use crate::snapshot::{list_offsets, require_topic, unavailable_reason};
use crate::table::TopicTable;
use crate::{Result, SqlError};
use logbus_client::{At, FoundOffset, Isolation, OffsetAt};
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_transfer::fetch::Chunk;
use logbus_transfer::transfer::{Position, SourceReader, describe_truncations, find_truncations};

/// Time between checks for new partitions.
const METADATA_INTERVAL: Duration = Duration::from_secs(5);
/// A longer time between two polls is no evidence that a partition was idle, since the broker may have been down.
const MAX_POLL_GAP: Duration = Duration::from_secs(2);
const TRUNCATION_HINT: &str = "the results may include records that no longer exist; check for an unclean leader \
    election. A named query starts over with a new name, and one that has no windows \
    can continue after a reset of its group to that offset";

/// The high watermark of each partition with its leader epoch, or the reason why it is unknown.
type HighWatermarks = BTreeMap<At, Result<FoundOffset, ErrorCode>>;

pub(crate) struct Poller<'a> {
    table: &'a TopicTable,
    bounds: Bounds,
    idle_timeout: Duration,
    /// The positions before any record was read.
    initial: BTreeMap<i32, i64>,
    /// The next offset to read in each partition.
    positions: BTreeMap<i32, i64>,
    /// The end of the records that this run or an earlier one has read in each partition.
    read: BTreeMap<i32, Position>,
    /// The time since which each partition has been at its high watermark.
    caught_up_since: HashMap<i32, Instant>,
    polled_at: Instant,
    refreshed_at: Option<Instant>,
}

impl<'a> Poller<'a> {
    /// Starts at the first records within `bounds`, or at the end.
    pub fn new(
        table: &'a TopicTable,
        bounds: Bounds,
        is_from_start: bool,
        idle_timeout: Duration,
    ) -> Result<Poller<'a>> {
        let ranges = table.snapshot.ranges(&table.execution, &bounds)?.into_iter();
        let initial: BTreeMap<i32, i64> =
            ranges.map(|(at, range)| (at.1, if is_from_start { range.start } else { range.end })).to_map();
        Ok(Poller {
            table,
            bounds,
            idle_timeout,
            positions: initial.clone(),
            initial,
            read: BTreeMap::new(),
            caught_up_since: HashMap::new(),
            polled_at: Instant::now(),
            refreshed_at: None,
        })
    }

    pub fn positions(&self) -> &BTreeMap<i32, i64> {
        &self.positions
    }

    pub fn read(&self, partition: i32) -> Option<Position> {
        self.read.get(&partition).copied()
    }

    pub fn seek(&mut self, checkpoint: &Checkpoint) {
        self.positions.clone_from(&self.initial);
        let committed =
            checkpoint.positions.iter().filter(|(partition, _)| self.bounds.has_partition((**partition).into()));
        self.read = committed.clone().filter_map(|(partition, progress)| Some((*partition, progress.read?))).to_map();
        self.positions.extend(committed.map(|(partition, progress)| (*partition, progress.resume_at)));
        self.reset_idle_times();
    }

    /// Returns a reader for the new committed records, and a description of an unavailable partition.
    pub fn poll(&mut self) -> Result<(SourceReader, Option<String>)> {
        self.refresh_partitions()?;
        let execution = &self.table.execution;
        let topic = &self.table.snapshot.topic;
        let partitions = || self.positions.keys().copied();
        let stable = list_offsets(execution, topic, partitions(), OffsetAt::Latest, Isolation::ReadCommitted)?;
        let wanted: Vec<_> = partitions().map(|partition| ((topic.clone(), partition), OffsetAt::Latest)).collect();
        let high_watermarks =
            execution.wait(execution.engine.cluster.list_offsets(wanted, Isolation::ReadUncommitted))??;
        self.check_logs(&high_watermarks)?;
        let now = Instant::now();
        if now - std::mem::replace(&mut self.polled_at, now) > MAX_POLL_GAP {
            self.caught_up_since.clear();
        }
        let mut ranges = Vec::new();
        let mut problem = None;
        for (((partition, position), stable), high_watermark) in
            self.positions.iter().zip(stable.into_values()).zip(high_watermarks.into_values())
        {
            let since = self.caught_up_since.remove(partition);
            match stable.and_then(|stable| Ok((stable, high_watermark?.offset))) {
                Err(code) => problem = Some(format!("waiting for {topic}-{partition}: {}", unavailable_reason(code))),
                Ok((_, end)) if end < *position => {
                    return Err(SqlError::failed(
                        format!("{topic}-{partition} ends at offset {end}, but the query has read up to {position}"),
                        TRUNCATION_HINT,
                    ));
                }
                Ok((_, end)) if end == *position => drop(self.caught_up_since.insert(*partition, since.unwrap_or(now))),
                Ok((stable, _)) => ranges.push(((topic.clone(), *partition), *position..stable)),
            }
        }
        let read = ranges.iter().filter_map(|(at, _)| Some((at.clone(), self.read(at.1)?))).to_map();
        Ok((SourceReader::new(&execution.engine.cluster, ranges, [], read, TRUNCATION_HINT), problem))
    }

    /// Fails if a log has lost records that were read. Otherwise each position moves to the current leader epoch, so
    /// that it is checked once for each election, and so that one without an epoch gets one.
    fn check_logs(&mut self, high_watermarks: &HighWatermarks) -> Result<()> {
        let execution = &self.table.execution;
        let mut changed = BTreeMap::new();
        let available = || high_watermarks.iter().filter_map(|(at, end)| Some((at, end.as_ref().ok()?)));
        for (at, end) in available() {
            let Some(next) = self.positions.get(&at.1) else { continue };
            let read = *self.read.entry(at.1).or_insert(Position::without_epoch(*next));
            if end.leader_epoch >= 0 && end.leader_epoch != read.leader_epoch || end.offset < read.offset {
                changed.insert(at.clone(), read);
            }
        }
        if changed.is_empty() {
            return Ok(());
        }
        let truncations = execution.wait(find_truncations(&execution.engine.cluster, &changed))??;
        if !truncations.is_empty() {
            // In a recreated topic, every partition looks truncated.
            self.refreshed_at = None;
            self.refresh_partitions()?;
            let message = format!("{} after the query had read further", describe_truncations(&truncations));
            return Err(SqlError::failed(message, TRUNCATION_HINT));
        }
        for (at, end) in available() {
            self.read.entry(at.1).and_modify(|read| read.leader_epoch = read.leader_epoch.max(end.leader_epoch));
        }
        Ok(())
    }

    fn refresh_partitions(&mut self) -> Result<()> {
        if self.refreshed_at.is_some_and(|at| at.elapsed() < METADATA_INTERVAL) {
            return Ok(());
        }
        let topic = require_topic(&self.table.execution, &self.table.snapshot.topic)?;
        if topic.id != self.table.snapshot.topic_id {
            return Err(SqlError::failed(
                format!("topic {} was deleted and created again", topic.name),
                "start the query again",
            ));
        }
        for partition in topic.partitions.iter().filter(|partition| self.bounds.has_partition(partition.index.into())) {
            self.positions.entry(partition.index).or_insert(0);
        }
        self.refreshed_at = Some(Instant::now());
        Ok(())
    }

    /// Moves the positions past these records.
    pub fn advance(&mut self, chunks: &[Chunk]) {
        self.positions.extend(chunks.iter().map(|chunk| (chunk.at.1, chunk.offsets.end)));
        for (partition, end) in chunks.iter().filter_map(|chunk| Some((chunk.at.1, chunk.end?))) {
            // After a restart, the records of open windows are read again.
            if self.read(partition).is_none_or(|read| read.offset < end.offset) {
                self.read.insert(partition, end);
            }
        }
    }

    /// Returns the partitions that are not known to be idle.
    pub fn active_partitions(&self) -> Vec<i32> {
        let is_idle = |partition: &i32| {
            self.caught_up_since.get(partition).is_some_and(|since| self.polled_at - *since >= self.idle_timeout)
        };
        self.positions.keys().copied().filter(|partition| !is_idle(partition)).collect()
    }

    /// Forgets which partitions were idle, and has the next poll look for new ones.
    pub fn reset_idle_times(&mut self) {
        self.caught_up_since.clear();
        self.refreshed_at = None;
    }
}
