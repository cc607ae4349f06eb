//! A partition's log, allocated lazily.

use std::cell::OnceCell;
use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use logbus_log::{Log, LogConfig, LogError, TimestampOffset};
use logbus_model::{LeaderEpoch, Offset, TimestampMs, TopicPartition};
use logbus_removal::DeleteCause;
use logbus_state::replication::ReplicaLog;

/// A [`Log`] that is allocated on the first append or read of records. Until then it is only a path and an offset. Most
/// partitions of a large broker never hold a record, and a [`Log`] is larger than the rest of a partition.
///
/// Dereferencing it allocates the log in memory if needed. Queries that idle partitions receive therefore have their
/// own methods here, and maintenance that visits every partition uses [`PartitionLog::made`].
#[derive(Debug)]
pub struct PartitionLog {
    log_dir: Arc<Path>,
    name: TopicPartition,
    config: Arc<LogConfig>,
    /// The log start and end offset while the log is not allocated.
    start: Offset,
    /// The leader epoch that starts at `start`. Negative if there is none.
    epoch: LeaderEpoch,
    is_tiered: bool,
    is_compacted: bool,
    log: OnceCell<Box<Log>>,
}

impl PartitionLog {
    /// Creates the placeholder for a log that has no directory yet or has not been opened.
    pub(super) const fn new(
        log_dir: Arc<Path>,
        name: TopicPartition,
        config: Arc<LogConfig>,
        start: Offset,
    ) -> PartitionLog {
        PartitionLog {
            log_dir,
            name,
            config,
            start,
            epoch: LeaderEpoch::NONE,
            is_tiered: false,
            is_compacted: false,
            log: OnceCell::new(),
        }
    }

    /// Installs an opened log.
    pub(super) fn install(&mut self, mut log: Log) {
        log.set_compacted(self.is_compacted);
        self.log = OnceCell::from(Box::new(log));
    }

    /// Replaces the log with one in another log directory.
    pub(super) fn replace(&mut self, log_dir: Arc<Path>, log: Box<Log>) {
        (self.log_dir, self.log) = (log_dir, OnceCell::from(log));
    }

    /// Returns the partition's directory.
    pub(super) fn path(&self) -> PathBuf {
        self.log_dir.join(self.name.to_string())
    }

    /// Returns the log if it is allocated. A partition that never held a record has none.
    pub(crate) fn made(&self) -> Option<&Log> {
        self.log.get().map(|log| &**log)
    }

    /// Mutable version of [`PartitionLog::made`].
    pub(crate) fn made_mut(&mut self) -> Option<&mut Log> {
        self.log.get_mut().map(|log| &mut **log)
    }

    fn allocate(&self) -> Box<Log> {
        let mut log = Log::new_lazy(&self.path(), Arc::clone(&self.config), self.start, TimestampMs::now());
        // Cannot fail, because a new log is not fenced.
        let _ = log.assign_epoch_start(self.epoch, self.start);
        let _ = log.set_tiered(self.is_tiered);
        log.set_compacted(self.is_compacted);
        Box::new(log)
    }

    pub(super) fn set_compacted(&mut self, is_compacted: bool) {
        self.is_compacted = is_compacted;
        self.made_mut().into_iter().for_each(|log| log.set_compacted(is_compacted));
    }

    /// Returns the log start offset.
    pub fn start_offset(&self) -> Offset {
        self.made().map_or(self.start, Log::start_offset)
    }

    /// Returns the first offset on disk.
    pub(crate) fn local_start_offset(&self) -> Offset {
        self.made().map_or(self.start, Log::local_start_offset)
    }

    /// Returns whether the topic has tiered storage on this broker.
    pub(crate) const fn is_tiered(&self) -> bool {
        self.is_tiered
    }

    pub(super) fn set_tiered(&mut self, is_tiered: bool) -> Result<(), LogError> {
        self.is_tiered = is_tiered;
        self.made_mut().map_or(Ok(()), |log| log.set_tiered(is_tiered))
    }

    /// Returns the log end offset.
    pub fn end_offset(&self) -> Offset {
        self.made().map_or(self.start, Log::end_offset)
    }

    /// Returns the recovery point, below which everything is synced to disk.
    pub fn recovery_point(&self) -> Offset {
        self.made().map_or(self.start, Log::recovery_point)
    }

    /// Returns the offset of the last written-offset checkpoint.
    pub(crate) fn marked(&self) -> Offset {
        self.made().map_or(self.start, Log::written_offset)
    }

    /// Returns the number of times the log was truncated.
    pub(crate) fn cuts(&self) -> u64 {
        self.made().map_or(0, Log::truncation_count)
    }

    /// Returns the size of all segments in bytes.
    pub fn size(&self) -> u64 {
        self.made().map_or(0, Log::size)
    }

    /// Returns the leader epoch in which the record at `offset` was or will be written.
    pub(crate) fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        match self.made() {
            Some(log) => log.epoch_at(offset),
            None => (self.epoch != LeaderEpoch::NONE && offset >= self.start).then_some(self.epoch),
        }
    }

    /// Returns the latest leader epoch, including one that starts at the log end offset.
    pub(crate) fn latest_epoch(&self) -> Option<LeaderEpoch> {
        match self.made() {
            Some(log) => log.latest_epoch(),
            None => (self.epoch != LeaderEpoch::NONE).then_some(self.epoch),
        }
    }

    /// Removes all records and leader epochs at or above `offset`.
    ///
    /// # Errors
    /// Returns a [`LogError`], after which the log is fenced.
    pub(crate) fn truncate_to(&mut self, offset: Offset, now: TimestampMs) -> Result<(), LogError> {
        match self.made_mut() {
            Some(log) => log.truncate_to(offset, now).map(drop),
            None => {
                self.reset_to(self.start.min(offset));
                Ok(())
            }
        }
    }

    /// Removes all records and restarts the log at `offset`.
    ///
    /// # Errors
    /// Returns a [`LogError`], after which the log is fenced.
    pub(crate) fn start_over(&mut self, offset: Offset, now: TimestampMs) -> Result<(), LogError> {
        match self.made_mut() {
            Some(log) => log.start_over(offset, DeleteCause::BelowLogStart, now),
            // A segment file is needed so that a restart knows that the log does not start at 0.
            None if offset > Offset::ZERO => Log::start_over(self, offset, DeleteCause::Empty, now),
            None => {
                self.reset_to(offset);
                Ok(())
            }
        }
    }

    fn reset_to(&mut self, start: Offset) {
        (self.start, self.epoch) = (start, LeaderEpoch::NONE);
    }

    /// Returns the largest leader epoch up to `epoch` and its end offset, or (-1, -1) if undefined
    /// (OffsetForLeaderEpoch).
    pub(crate) fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> (LeaderEpoch, Offset) {
        match self.made() {
            Some(log) => log.end_offset_for_epoch(epoch),
            // Earlier epochs end where the only known epoch starts.
            None if LeaderEpoch::NONE < epoch && epoch <= self.epoch => (epoch, self.start),
            None => (LeaderEpoch::NONE, Offset::NONE),
        }
    }

    /// Returns the first record with a timestamp at or after `timestamp`.
    ///
    /// # Errors
    /// Returns a [`LogError`] if the disk fails or the record's batch is corrupt.
    pub(crate) fn offset_for_timestamp(&self, timestamp: TimestampMs) -> Result<Option<TimestampOffset>, LogError> {
        self.made().map_or(Ok(None), |log| log.offset_for_timestamp(timestamp))
    }

    /// Returns the first record with the largest timestamp in the log.
    ///
    /// # Errors
    /// Returns a [`LogError`] if the disk fails or the record's batch is corrupt.
    pub(crate) fn offset_of_max_timestamp(&self) -> Result<Option<TimestampOffset>, LogError> {
        self.made().map_or(Ok(None), Log::offset_of_max_timestamp)
    }

    /// Returns the last stable offset for the given high watermark.
    pub(crate) fn last_stable_offset(&self, high_watermark: Offset) -> Offset {
        self.made().map_or(high_watermark, |log| log.last_stable_offset(high_watermark))
    }

    /// Notifies the log that the high watermark advanced.
    pub(crate) fn on_high_watermark(&mut self, high_watermark: Offset) {
        if let Some(log) = self.made_mut() {
            log.on_high_watermark(high_watermark);
        }
    }

    /// Records that a leader epoch starts at the log end offset, before its first append.
    pub(crate) fn begin_epoch(&mut self, epoch: LeaderEpoch) -> Result<(), LogError> {
        match self.made_mut() {
            Some(log) => log.assign_epoch_start(epoch, log.end_offset()),
            None => {
                self.epoch = epoch;
                Ok(())
            }
        }
    }

    /// Sets the config, which applies from the next append.
    pub(crate) fn set_config(&mut self, config: Arc<LogConfig>) {
        if let Some(log) = self.made_mut() {
            log.set_config(Arc::clone(&config));
        }
        self.config = config;
    }
}

impl ReplicaLog for PartitionLog {
    fn end(&self) -> Offset {
        self.end_offset()
    }

    fn latest_epoch(&self) -> LeaderEpoch {
        PartitionLog::latest_epoch(self).unwrap_or(LeaderEpoch::NONE)
    }

    fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> (LeaderEpoch, Offset) {
        PartitionLog::end_offset_for_epoch(self, epoch)
    }
}

/// The future log of a replica that is moving to another log directory.
pub(crate) struct FutureLog<'a>(pub &'a Log);

impl ReplicaLog for FutureLog<'_> {
    fn end(&self) -> Offset {
        self.0.end_offset()
    }

    fn latest_epoch(&self) -> LeaderEpoch {
        self.0.latest_epoch().unwrap_or(LeaderEpoch::NONE)
    }

    fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> (LeaderEpoch, Offset) {
        self.0.end_offset_for_epoch(epoch)
    }
}

impl Deref for PartitionLog {
    type Target = Log;

    fn deref(&self) -> &Log {
        self.log.get_or_init(|| self.allocate())
    }
}

impl DerefMut for PartitionLog {
    fn deref_mut(&mut self) -> &mut Log {
        if self.log.get().is_none() {
            self.log = OnceCell::from(self.allocate());
        }
        self.log.get_mut().expect("the log was allocated above")
    }
}
