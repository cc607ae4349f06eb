//! Tracks the positions of a continuous query, and finds the records that have arrived since.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::checkpoint::Checkpoint;
use crate::bounds::Bounds;
use crate::snapshot::{Offsets, list_offsets, require_topic, unavailable_reason};
use crate::table::TopicTable;
use crate::{Result, SqlError};
use logbus_client::{Isolation, OffsetAt};
use logbus_model::CollectRows as _;
use logbus_transfer::fetch::{Chunk, Fetcher};

/// Time between checks for new partitions.
const METADATA_INTERVAL: Duration = Duration::from_secs(5);
/// A longer time between two polls is no evidence that a partition was idle, since the broker may have been down.
const MAX_POLL_GAP: Duration = Duration::from_secs(2);

pub struct Poller<'a> {
    table: &'a TopicTable,
    bounds: Bounds,
    idle_timeout: Duration,
    /// The positions before any record was read.
    initial: BTreeMap<i32, i64>,
    /// The next offset to read in each partition.
    positions: BTreeMap<i32, i64>,
    /// The time since which each partition has been at its high watermark.
    caught_up_since: BTreeMap<i32, Instant>,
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
            caught_up_since: BTreeMap::new(),
            polled_at: Instant::now(),
            refreshed_at: None,
        })
    }

    pub fn positions(&self) -> &BTreeMap<i32, i64> {
        &self.positions
    }

    pub fn seek(&mut self, checkpoint: &Checkpoint) {
        self.positions.clone_from(&self.initial);
        let committed =
            checkpoint.positions.iter().filter(|(partition, _)| self.bounds.has_partition((**partition).into()));
        self.positions.extend(committed.map(|(partition, position)| (*partition, position.resume_at)));
        self.reset_idle_times();
    }

    /// Returns a fetcher for the new committed records, and a description of an unavailable partition.
    pub fn poll(&mut self) -> Result<(Fetcher, Option<String>)> {
        self.refresh_partitions()?;
        let topic = &self.table.snapshot.topic;
        let (stable, high_watermarks) =
            (self.end_offsets(Isolation::ReadCommitted)?, self.end_offsets(Isolation::ReadUncommitted)?);
        let now = Instant::now();
        if now - std::mem::replace(&mut self.polled_at, now) > MAX_POLL_GAP {
            self.caught_up_since.clear();
        }
        let (mut ranges, mut problem) = (Vec::new(), None);
        for (((partition, position), stable), high_watermark) in
            self.positions.iter().zip(stable.into_values()).zip(high_watermarks.into_values())
        {
            let since = self.caught_up_since.remove(partition);
            match stable.and_then(|stable| Ok((stable, high_watermark?))) {
                Err(code) => problem = Some(format!("waiting for {topic}-{partition}: {}", unavailable_reason(code))),
                Ok((_, end)) if end < *position => {
                    return Err(SqlError::failed(
                        format!("{topic}-{partition} ends at offset {end}, but the query has read up to {position}"),
                        "the partition was truncated; check for an unclean leader election, and use a new name to start over",
                    ));
                }
                Ok((_, end)) if end == *position => drop(self.caught_up_since.insert(*partition, since.unwrap_or(now))),
                Ok((stable, _)) => ranges.push(((topic.clone(), *partition), *position..stable)),
            }
        }
        Ok((Fetcher::new(&self.table.execution.engine.cluster, ranges), problem))
    }

    fn end_offsets(&self, isolation: Isolation) -> Result<Offsets> {
        list_offsets(
            &self.table.execution,
            &self.table.snapshot.topic,
            self.positions.keys().copied(),
            OffsetAt::Latest,
            isolation,
        )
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
