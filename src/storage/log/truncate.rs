//! Truncates the log: at its end for a follower that has diverged, and at its start for DeleteRecords.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::error::{LogError, ignore_disk_full};
use super::files::{FileKind, parse_file_name};
use super::handle::Log;
use super::markers::{Marker, Markers};
use super::open::{RecoveryReport, list_file_names};
use super::producers::ProducerStates;
use super::segment::{Disposal, Segment};
use super::tiered::RemotePart;
use logbus_model::{CollectRows as _, Offset, TimestampMs};
use logbus_removal::set_aside::Manifest;
use logbus_removal::{DeleteCause, remove_derived, rename};

impl Log {
    /// Removes all records and leader epochs at or above `offset`. Returns whether any record was removed.
    ///
    /// # Errors
    /// [`LogError`]. The log is then fenced.
    pub fn truncate_to(&mut self, offset: Offset, now: TimestampMs) -> Result<bool, LogError> {
        self.delete_from(offset, DeleteCause::Requested, now)
    }

    /// Like [`Log::truncate_to`], for the given reason.
    ///
    /// # Errors
    /// [`LogError`]. The log is then fenced.
    pub fn delete_from(&mut self, offset: Offset, cause: DeleteCause, now: TimestampMs) -> Result<bool, LogError> {
        self.remove_from(offset, &Disposal::Delete(cause), now)
    }

    /// Like [`Log::truncate_to`], but keeps the records in a subdirectory, with `manifest`.
    ///
    /// # Errors
    /// [`LogError`]. The log is then fenced.
    pub fn set_aside_from(&mut self, offset: Offset, manifest: Manifest, now: TimestampMs) -> Result<bool, LogError> {
        self.check_fence()?;
        let manifest = Manifest { truncated_to: Some(offset.max(self.segments[0].base).0), ..manifest };
        let disposal = self.disposal_for(&manifest, if offset < self.end { self.size() } else { 0 });
        let disposal = self.fence_on_error(disposal)?;
        self.remove_from(offset, &disposal, now)
    }

    /// Ends a log that was truncated inside a gap or a batch after its last batch instead. A follower then fetches the offsets
    /// in between, which it lacks if the header of the removed batch was corrupt.
    ///
    /// # Errors
    /// [`LogError`]. The log is then fenced.
    pub fn truncate_to_last_batch(&mut self, now: TimestampMs) -> Result<(), LogError> {
        let last = self.segments.iter().rfind(|segment| segment.size > 0);
        let end = last.map(Segment::next_offset).transpose()?.unwrap_or_default().max(self.local_start_offset());
        self.delete_from(end, DeleteCause::Empty, now).map(drop)
    }

    /// Prepares to set `bytes` aside. Empty segments need no manifest, unless it records a loss.
    pub(super) fn disposal_for(&mut self, manifest: &Manifest, bytes: u64) -> Result<Disposal, LogError> {
        if bytes == 0 && manifest.lost.is_none() {
            return Ok(Disposal::Delete(DeleteCause::Empty));
        }
        self.ensure_dir().and_then(|()| self.begin_tail(manifest)).map(Disposal::SetAside)
    }

    fn remove_from(&mut self, offset: Offset, disposal: &Disposal, now: TimestampMs) -> Result<bool, LogError> {
        self.check_fence()?;
        if offset >= self.end {
            // The last epoch may be one in which this broker was leader but wrote nothing.
            self.epochs.remove_deferred(self.end);
            return Ok(false);
        }
        let base = self.segments[0].base;
        let result = self.truncate_tail(offset.max(base), disposal, now);
        self.fence_on_error(result)?;
        if self.is_tiered && self.start < offset && offset < base {
            // Starting at `offset` would give up the remote part. The leader sends the replica there again.
            self.restart_after_remote(&RemotePart::none(self.start), now)?;
        } else if offset < base {
            self.start_over(offset, DeleteCause::Empty, now)?;
        }
        Ok(true)
    }

    /// Truncates the log durably, so that a power cut cannot mix the old records with those that replace them.
    pub(super) fn truncate_tail(
        &mut self,
        offset: Offset,
        disposal: &Disposal,
        now: TimestampMs,
    ) -> Result<(), LogError> {
        self.record_truncation(offset);
        if !self.has_dir {
            return Ok(());
        }
        let last = self.segment_index(offset);
        let point @ (_, first_removed) = self.segments[last].truncation_point(offset)?;
        let mark = if first_removed < self.recovery_point { Markers::set } else { Markers::add };
        ignore_disk_full(mark(&mut self.markers, &self.dir, Marker::TruncatingTo, first_removed))?;
        self.remove_segments_after(last, disposal)?;
        let config = Arc::clone(&self.config);
        self.active_mut().truncate_to(point, disposal, &config)?;
        if first_removed < self.recovery_point {
            self.active_mut().sync_files()?;
        }
        self.end = offset;
        self.retain_corruption(..offset);
        self.start = self.start.min(offset);
        self.recovery_point = self.recovery_point.min(offset);
        self.written_offset = self.written_offset.min(offset);
        if self.epochs.truncate_from_end(offset) {
            self.epochs.write()?;
        }
        self.lower_markers()?;
        self.rebuild_producers(now)?;
        if self.active().next_offset()? < self.end {
            // The log was truncated inside a gap, so only the name of a new segment can hold its end.
            ignore_disk_full(self.set_marker(Marker::LostTo, self.end))?;
            let rolled = self.roll(self.end, now).and_then(|()| self.create_active(None));
            ignore_disk_full(rolled.and_then(|()| self.sync_entries_now()))?;
        }
        self.markers.clear(&self.dir, Marker::TruncatingTo)
    }

    /// Removes the segments after segment `i`. The newest goes first, so that a crash leaves no hole.
    pub(super) fn remove_segments_after(&mut self, i: usize, disposal: &Disposal) -> Result<(), LogError> {
        let later = self.segments.split_off(i + 1);
        let is_any = !later.is_empty();
        later.into_iter().rev().try_for_each(|mut segment| segment.remove(disposal))?;
        // New segments may get the names of their indexes.
        if is_any { self.sync_entries_now() } else { Ok(()) }
    }

    /// Adjusts the markers to a log that was truncated.
    pub(super) fn lower_markers(&mut self) -> Result<(), LogError> {
        // A log that was truncated inside a gap or a batch ends after its last batch, and keeps that gap.
        let has_gap = self.active().next_offset()? < self.end;
        let limit = if has_gap { self.end } else { self.active().base };
        let compacted_to = self.markers.get(Marker::CompactedTo);
        if compacted_to.is_some_and(|offset| offset > limit) || (has_gap && compacted_to != Some(limit)) {
            ignore_disk_full(self.mark_compacted_to(limit))?;
            self.sync_entries_now()?;
        }
        for marker in [Marker::StartsAt, Marker::LostTo] {
            if self.markers.get(marker).is_some_and(|offset| offset > self.end) {
                self.markers.clear(&self.dir, marker)?;
                self.sync_entries_now()?;
            }
        }
        Ok(())
    }

    /// Removes all records and restarts the log at `offset`, as a follower does if its log ends below the leader's start.
    ///
    /// # Errors
    /// [`LogError`]. The log is then fenced.
    pub fn start_over(&mut self, offset: Offset, cause: DeleteCause, now: TimestampMs) -> Result<(), LogError> {
        self.prepare_restart()?;
        let result = self.restart_at(offset, &Disposal::Delete(cause), now);
        self.fence_on_error(result)
    }

    /// Creates the file that a restart of the log renames, which is its only step that needs free space.
    pub(super) fn prepare_restart(&mut self) -> Result<(), LogError> {
        self.check_fence()?;
        let created = self.ensure_dir().and_then(|()| self.segments[0].create(None));
        self.fence_unless_disk_full(created)
    }

    pub(super) fn restart_at(&mut self, offset: Offset, disposal: &Disposal, now: TimestampMs) -> Result<(), LogError> {
        self.truncate_tail(self.segments[0].base, disposal, now)?;
        self.record_truncation(Offset::ZERO);
        self.clear_producer_state()?;
        self.epochs.clear()?;
        self.sync_entries_now()?;
        self.rename_empty_log(offset, now)?;
        self.start = offset;
        Ok(())
    }

    /// Moves the only segment, which is empty, to `base`. After a crash the log has either name, and never both: two
    /// segments with a gap between them could pass for compacted records.
    pub(super) fn rename_empty_log(&mut self, base: Offset, now: TimestampMs) -> Result<(), LogError> {
        let old = std::mem::replace(&mut self.segments[0], Segment::new(Arc::clone(&self.dir), base, 0, now));
        old.release();
        if old.base != base {
            rename(&old.path(FileKind::Log), &self.segments[0].path(FileKind::Log))?;
        }
        for kind in [FileKind::OffsetIndex, FileKind::TimeIndex, FileKind::TxnIndex] {
            remove_derived(&old.path(kind))?;
        }
        ignore_disk_full(self.create_active(None))?;
        self.sync_entries_now()?;
        (self.has_pending_indexes, self.lost_end, self.corruption) = (false, Offset::ZERO, None);
        (self.end, self.recovery_point, self.written_offset, self.uncheckpointed) = (base, base, base, 0);
        self.lower_markers()
    }

    fn record_truncation(&mut self, to: Offset) {
        self.truncations += 1;
        self.deletable_end = Offset::ZERO;
        self.truncated_to = Some(self.truncated_to.map_or(to, |before| before.min(to)));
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
        Ok(list_file_names(&self.dir)?.iter().filter_map(snapshot).to_set())
    }

    fn rebuild_producers(&mut self, now: TimestampMs) -> Result<(), LogError> {
        let mut snapshots = self.snapshots()?;
        self.remove_snapshots_above_end(&mut snapshots)?;
        self.producers = ProducerStates::default();
        let mut report = RecoveryReport::default();
        let from = self.load_snapshot(&mut snapshots, self.end, now, &mut report)?;
        self.last_snapshot = Offset(snapshots.last().copied().unwrap_or(0));
        // The transaction indexes were truncated with their segments, so they are complete.
        self.replay_producers(from, &BTreeMap::new())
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

    /// Stores the log start offset in the log's own directory, for a disk that is too full for the checkpoint file.
    ///
    /// # Errors
    /// [`LogError`] if that fails too.
    pub fn store_start_offset(&mut self) -> Result<(), LogError> {
        self.check_fence()?;
        let is_stored = !self.has_dir || self.markers.get(Marker::StartsAt).unwrap_or_default() >= self.start;
        if is_stored { Ok(()) } else { self.set_marker(Marker::StartsAt, self.start) }
    }

    pub(super) fn advance_start_offset(&mut self, start: Offset) -> Result<(), LogError> {
        self.start = self.start.max(start);
        self.deleted_to = self.start;
        self.producers.on_log_start(self.start);
        self.retain_corruption(self.segments[0].base..);
        if self.epochs.truncate_from_start(self.start) { self.epochs.write() } else { Ok(()) }
    }
}
