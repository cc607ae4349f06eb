//! Finds the dirty range of a log and the part of it that is cleanable now (`LogCleanerManager`).

use std::collections::HashMap;
use std::sync::Arc;

use super::retain::LastRecord;
use super::rewrite::{Compaction, SourceSegment};
use crate::error::LogError;
use crate::files::FileKind;
use crate::handle::Log;
use crate::segment::Segment;
use logbus_model::{Offset, TimestampMs};

/// The cleanable range of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compactable {
    /// The first dirty offset. Everything below it has been compacted.
    pub first_dirty: Offset,
    /// The first uncleanable offset: the start of open transactions, of records that are too recent, or of the active
    /// segment.
    pub end: Offset,
    /// Size of the segments that have been compacted.
    pub clean_bytes: u64,
    /// Size of the dirty segments below `end`.
    pub dirty_bytes: u64,
    /// The earliest first timestamp of all dirty closed segments.
    pub oldest_dirty: Option<TimestampMs>,
}

impl Compactable {
    /// Returns the ratio of dirty bytes to all bytes that a compaction would read.
    pub fn dirty_ratio(&self) -> f64 {
        let all = self.clean_bytes + self.dirty_bytes;
        if all == 0 { 0.0 } else { self.dirty_bytes as f64 / all as f64 }
    }
}

impl Compaction {
    /// Returns whether the compaction was started on this log, and the log has not been truncated since.
    pub fn is_valid_for(&self, log: &Log) -> bool {
        self.dir == log.dir && self.truncations == log.truncations
    }
}

impl Log {
    /// Returns the lowest offset that the log was truncated to since the last call. Everything from there on is dirty.
    pub fn take_truncation_offset(&mut self) -> Option<Offset> {
        self.truncated_to.take()
    }

    /// Returns the cleanable range, given the cleaner checkpoint. Records newer than `min_lag_ms` are excluded.
    ///
    /// # Errors
    /// [`LogError`] if the age of a segment cannot be read.
    pub fn compactable(
        &self,
        checkpoint: Offset,
        high_watermark: Offset,
        min_lag_ms: i64,
        now: TimestampMs,
    ) -> Result<Compactable, LogError> {
        // A checkpoint outside the log's range belongs to an earlier log.
        let first_dirty = if (self.start..=self.end).contains(&checkpoint) { checkpoint } else { self.start };
        let active = self.segments.len() - 1;
        let dirty = self.segment_index(first_dirty).min(active);
        let stable = self.last_stable_offset(high_watermark);
        let mut until = self.segment_index(stable).min(active).max(dirty);
        if min_lag_ms > 0 {
            for (i, segment) in self.segments[..until].iter().enumerate().skip(dirty) {
                if segment.max_timestamp()?.timestamp.0 > now.0.saturating_sub(min_lag_ms) {
                    until = i;
                    break;
                }
            }
        }
        let mut oldest_dirty = None;
        for segment in self.segments[dirty..active].iter().filter(|segment| segment.size > 0) {
            let first = segment.first_timestamp()?;
            if first.0 >= 0 {
                oldest_dirty = Some(oldest_dirty.map_or(first, |oldest: TimestampMs| oldest.min(first)));
            }
        }
        let bytes = |range: std::ops::Range<usize>| self.segments[range].iter().map(|segment| segment.size).sum();
        Ok(Compactable {
            first_dirty,
            end: self.segments[until].base.max(first_dirty),
            clean_bytes: bytes(0..dirty),
            dirty_bytes: bytes(dirty..until),
            oldest_dirty,
        })
    }

    /// Starts a compaction of the range returned by [`Log::compactable`].
    pub fn compaction(&self, range: &Compactable) -> Result<Compaction, LogError> {
        self.check_fence()?;
        if self.has_pending_indexes {
            // With incomplete transaction indexes, aborted records would count as committed.
            let path = self.dir.to_path_buf();
            let source = std::io::ErrorKind::StorageFull.into();
            return Err(LogError::Io { action: "write the indexes of", path, source });
        }
        let source = |(i, s): (usize, &Segment)| SourceSegment { base: s.base, end: self.segment_end(i), size: s.size };
        let mut sources: Vec<_> = self.segments.iter().enumerate().map(source).collect();
        let later = sources.split_off(sources.partition_point(|source| source.base < range.end).min(sources.len() - 1));
        let producers = self.producers.iter().map(|(id, entry)| {
            (id, entry.last().map_or(LastRecord::Marker(entry.epoch), |last| LastRecord::Data(last.last_offset)))
        });
        Ok(Compaction {
            dir: Arc::clone(&self.dir),
            config: Arc::clone(&self.config),
            truncations: self.truncations,
            first_dirty: range.first_dirty,
            sources,
            later,
            // A transaction's marker may be in a later segment than its records.
            txn_indexes: self.segments.iter().filter(|s| s.has_aborted).map(|s| s.path(FileKind::TxnIndex)).collect(),
            producers: producers.collect::<HashMap<_, _>>(),
            extra_retention_ms: 0,
        })
    }
}
