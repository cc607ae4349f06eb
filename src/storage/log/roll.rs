//! Starts new segments.

use std::sync::Arc;

use super::error::{LogError, ignore_disk_full};
use super::handle::Log;
use super::markers::Marker;
use super::segment::Segment;
use logbus_model::{Offset, TimestampMs};
use logbus_removal::DeleteCause;

impl Log {
    /// Rolls a segment for batches from `first` to `last`.
    ///
    /// It starts at the log end offset even if a follower's batches skip offsets, because recovery takes a gap between
    /// two segments for lost records.
    pub(super) fn roll_for(&mut self, first: Offset, last: Offset, now: TimestampMs) -> Result<(), LogError> {
        if last - self.end <= i64::from(i32::MAX) {
            return self.roll(self.end, now);
        }
        self.mark_compacted_to(first)?;
        self.roll(first, now)
    }

    /// Rolls a new segment at `base`, which is at or after the log end offset.
    pub(super) fn roll(&mut self, base: Offset, now: TimestampMs) -> Result<(), LogError> {
        let old = self.active_mut();
        let is_empty = old.size == 0;
        if is_empty && old.base == base {
            return Ok(());
        }
        old.seal()?;
        self.mark_uncompacted()?;
        if self.is_new() && self.segments.len() == 1 {
            // If a power cut kept only the second segment, the first would seem to have expired.
            self.sync_entries_now()?;
        }
        self.take_snapshot(base)?;
        let mut next = Segment::new(Arc::clone(&self.dir), base, 0, now);
        if is_empty {
            // The new segment replaces the empty one, so its file must be durable before that is removed.
            next.create(None)?;
            self.sync_entries_now()?;
            let old = std::mem::replace(self.active_mut(), next).retire(DeleteCause::Empty)?;
            self.retired.extend(old.into_iter().map(|path| (now + self.config.file_delete_delay_ms, path)));
            self.entries.add();
        } else {
            self.segments.push(next);
            self.has_rolled = true;
        }
        Ok(())
    }

    /// Returns whether a segment was closed since the last call. See [`Log::closed_segments_ticket`].
    pub fn take_has_rolled(&mut self) -> bool {
        std::mem::take(&mut self.has_rolled)
    }

    /// Records that the cleaner has left no gap after the active segment. This syncs once in a run of the broker.
    fn mark_uncompacted(&mut self) -> Result<(), LogError> {
        if !self.is_compacted || self.markers.get(Marker::CompactedTo).is_some() {
            return Ok(());
        }
        ignore_disk_full(self.mark_compacted_to(self.active().base))
    }

    /// Records that a gap before a segment that starts at or below `offset` is no loss. The segments before it are synced
    /// first, because recovery could no longer detect that a power cut took their tails.
    pub(super) fn mark_compacted_to(&mut self, offset: Offset) -> Result<(), LogError> {
        if self.recovery_point < offset.min(self.end) {
            let first = self.segment_index(self.recovery_point);
            let mut unsynced = self.segments[first..].iter_mut().take_while(|segment| segment.base < offset);
            let synced = unsynced.try_for_each(Segment::sync_files);
            self.fence_on_error(synced)?;
            self.sync_entries_now()?;
        }
        self.set_marker(Marker::CompactedTo, offset)
    }

    /// Creates the files of the empty active segment.
    pub(super) fn create_active(&mut self, preallocate: Option<u64>) -> Result<(), LogError> {
        self.entries.add();
        self.active_mut().create(preallocate)
    }

    /// Ensures that a segment file is named after the log end offset before the last non-empty segment is deleted.
    /// Otherwise the log end offset would be lost on restart (`UnifiedLog.deleteSegments`).
    pub(super) fn persist_end_offset(&mut self, now: TimestampMs) -> Result<(), LogError> {
        if self.active().size == 0 {
            return self.create_active(None);
        }
        self.mark_uncompacted()?;
        let mut next = Segment::new(Arc::clone(&self.dir), self.end, 0, now);
        self.entries.add();
        next.create(None)?;
        self.segments.push(next);
        ignore_disk_full(self.take_snapshot(self.end))
    }
}
