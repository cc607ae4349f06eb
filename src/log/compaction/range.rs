//! Which part of a log is new since it was last compacted, and how much of it may be now (`LogCleanerManager`).

use std::collections::HashMap;
use std::sync::Arc;

use super::retain::LastOf;
use super::rewrite::{Compaction, Source};
use crate::error::LogError;
use crate::files::FileKind;
use crate::handle::Log;
use logbus_model::{Offset, TimestampMs};

/// What a log has for compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compactable {
    /// Everything below was compacted.
    pub first_dirty: Offset,
    /// Where it must end: behind it are open transactions, records that are too young, or the segment that is written.
    pub end: Offset,
    /// Bytes of the segments that were compacted.
    pub clean_bytes: u64,
    /// Bytes of those that were not, up to the end.
    pub dirty_bytes: u64,
    /// The time of the first record that was not compacted, of all closed segments.
    pub oldest_dirty: Option<TimestampMs>,
}

impl Compactable {
    /// Share of what would be gone through that is new.
    pub fn dirty_ratio(&self) -> f64 {
        let all = self.clean_bytes + self.dirty_bytes;
        if all == 0 { 0.0 } else { self.dirty_bytes as f64 / all as f64 }
    }
}

impl Compaction {
    /// Whether the log is the one that it was begun with, and was not cut since.
    pub fn is_of(&self, log: &Log) -> bool {
        self.dir == log.dir && self.cuts == log.cuts
    }
}

impl Log {
    /// Up to where the log was cut at most since this was asked last: what stands behind that is new.
    pub fn take_cut(&mut self) -> Option<Offset> {
        self.cut_to.take()
    }

    /// What there is to compact, given up to where that was done before. Records younger than `min_lag_ms` stay as they are.
    ///
    /// # Errors
    /// [`LogError`] if the age of a segment cannot be read.
    pub fn compactable(
        &self,
        done: Offset,
        high_watermark: Offset,
        min_lag_ms: i64,
        now: TimestampMs,
    ) -> Result<Compactable, LogError> {
        // A checkpoint outside of the log is of another one.
        let first_dirty = if (self.start..=self.end).contains(&done) { done } else { self.start };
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

    /// Begins a compaction of what [`Log::compactable`] has found.
    pub fn compaction(&self, what: &Compactable) -> Result<Compaction, LogError> {
        self.check_fence()?;
        let closed = &self.segments[..self.segments.len() - 1];
        let sources = closed.iter().enumerate().take_while(|(_, segment)| segment.base < what.end);
        let producers = self.producers.iter().map(|(id, entry)| {
            (id, entry.last().map_or(LastOf::Marker(entry.epoch), |last| LastOf::Data(last.last_offset)))
        });
        Ok(Compaction {
            dir: Arc::clone(&self.dir),
            config: Arc::clone(&self.config),
            cuts: self.cuts,
            first_dirty: what.first_dirty,
            sources: sources.map(|(i, s)| Source { base: s.base, end: self.end_of(i), size: s.size }).collect(),
            // The marker of a transaction may stand in a later segment than its records.
            txn_indexes: self.segments.iter().filter(|s| s.has_aborted).map(|s| s.path(FileKind::TxnIndex)).collect(),
            producers: producers.collect::<HashMap<_, _>>(),
            extra_retention_ms: 0,
        })
    }
}
