//! Truncates the log: at its end for a follower that has diverged, and at its start for DeleteRecords.

use super::error::LogError;
use super::files::{FileKind, parse_file_name};
use super::handle::Log;
use super::open::{RecoveryReport, list_file_names, remove_all};
use super::producers::ProducerStates;
use super::segment::Segment;
use super::tiered::RemotePart;
use logbus_model::{Offset, TimestampMs};
use std::collections::BTreeSet;

impl Log {
    /// Removes all records and leader epochs at or above `offset`. Returns whether any record was removed.
    ///
    /// # Errors
    /// [`LogError`]. The log is then fenced.
    pub fn truncate_to(&mut self, offset: Offset, now: TimestampMs) -> Result<bool, LogError> {
        self.check_fence()?;
        if offset >= self.end {
            // The last epoch may be one in which this broker was leader but wrote nothing.
            self.epochs.remove_deferred(self.end);
            return Ok(false);
        }
        if self.is_tiered && self.start < offset && offset < self.segments[0].base {
            // Starting at `offset` would give up the remote part. The leader sends the replica there again.
            return self.restart_after_remote(&RemotePart::none(self.start), now).map(|()| true);
        }
        if offset < self.segments[0].base {
            return self.truncate_fully_and_start_at(offset, now).map(|()| true);
        }
        let result = self.truncate_tail(offset, now);
        self.fence_on_error(result)?;
        Ok(true)
    }

    pub(super) fn truncate_tail(&mut self, offset: Offset, now: TimestampMs) -> Result<(), LogError> {
        self.record_truncation(offset);
        let keep = self.segment_index(offset) + 1;
        // Newest first, so that a kill leaves no hole in the log.
        for mut segment in self.segments.split_off(keep).into_iter().rev() {
            remove_all(segment.retire()?)?;
        }
        let config = std::sync::Arc::clone(&self.config);
        self.active_mut().truncate_to(offset, &config)?;
        self.end = offset;
        self.retain_corruption(..offset);
        self.start = self.start.min(offset);
        self.recovery_point = self.recovery_point.min(offset);
        self.written_offset = self.written_offset.min(offset);
        if self.epochs.truncate_from_end(offset) {
            self.epochs.write()?;
        }
        self.rebuild_producers(now)
    }

    /// Removes all records and restarts the log at `offset`. A follower does this if its log ends below the leader's
    /// log start offset.
    ///
    /// # Errors
    /// [`LogError`]. The log is then fenced.
    pub fn truncate_fully_and_start_at(&mut self, offset: Offset, now: TimestampMs) -> Result<(), LogError> {
        self.check_fence()?;
        // Create the new segment before deleting the others, because only its name will hold the log end offset.
        let mut first = Segment::new(std::sync::Arc::clone(&self.dir), offset, 0, now);
        let created = self.ensure_dir().and_then(|()| first.create_empty());
        self.fence_unless_disk_full(created)?;
        let result = self.replace_all_segments(first);
        self.fence_on_error(result)
    }

    fn record_truncation(&mut self, to: Offset) {
        self.truncations += 1;
        self.deletable_end = Offset::ZERO;
        self.truncated_to = Some(self.truncated_to.map_or(to, |before| before.min(to)));
    }

    fn replace_all_segments(&mut self, first: Segment) -> Result<(), LogError> {
        let offset = first.base;
        self.record_truncation(Offset::ZERO);
        for mut segment in std::mem::replace(&mut self.segments, vec![first]) {
            if segment.base == offset {
                // Its files were replaced by those of the new segment.
                segment.release();
            } else {
                remove_all(segment.retire()?)?;
            }
        }
        (self.has_pending_indexes, self.lost_end) = (false, Offset::ZERO);
        (self.start, self.end, self.corruption) = (offset, offset, None);
        self.recovery_point = self.recovery_point.min(offset);
        (self.written_offset, self.uncheckpointed) = (self.recovery_point, 0);
        self.epochs.clear()?;
        self.clear_producer_state()
    }

    /// Clears the producer state and deletes all snapshots, including those that are not at a segment's base offset.
    pub(super) fn clear_producer_state(&mut self) -> Result<(), LogError> {
        for offset in self.snapshots()? {
            self.remove_snapshot(Offset(offset))?;
        }
        (self.producers, self.last_snapshot) = (ProducerStates::default(), Offset::ZERO);
        Ok(())
    }

    /// Returns the offsets of the producer snapshots in the directory.
    pub(super) fn snapshots(&self) -> Result<BTreeSet<i64>, LogError> {
        let snapshot = |name: &String| match parse_file_name(name) {
            Some((offset, FileKind::Snapshot, "")) => Some(offset.0),
            _ => None,
        };
        Ok(list_file_names(&self.dir)?.iter().filter_map(snapshot).collect())
    }

    fn rebuild_producers(&mut self, now: TimestampMs) -> Result<(), LogError> {
        let mut snapshots = self.snapshots()?;
        for stale in snapshots.split_off(&(self.end.0 + 1)) {
            self.remove_snapshot(Offset(stale))?;
        }
        self.producers = ProducerStates::default();
        let mut report = RecoveryReport::default();
        let from = self.load_snapshot(&mut snapshots, self.end, now, &mut report)?;
        self.last_snapshot = Offset(snapshots.last().copied().unwrap_or(0));
        // The transaction indexes were truncated with their segments, so they are complete.
        self.replay_producers(from, self.end)
    }

    /// Raises the log start offset, for DeleteRecords or to follow the leader's. Returns whether it was raised.
    ///
    /// Records below it are no longer served. The next [`Log::delete_old_segments`] deletes the segments that are
    /// entirely below it.
    ///
    /// # Errors
    /// [`LogError`]. The log is then fenced.
    pub fn delete_records(&mut self, log_start: Offset) -> Result<bool, LogError> {
        self.check_fence()?;
        if log_start <= self.start {
            return Ok(false);
        }
        let result = self.advance_start_offset(log_start.min(self.end));
        self.fence_on_error(result)?;
        Ok(true)
    }

    pub(super) fn advance_start_offset(&mut self, start: Offset) -> Result<(), LogError> {
        self.start = self.start.max(start);
        self.producers.on_log_start(self.start);
        self.retain_corruption(self.segments[0].base..);
        if self.epochs.truncate_from_start(self.start) { self.epochs.write() } else { Ok(()) }
    }
}
