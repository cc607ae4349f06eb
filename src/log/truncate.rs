//! Truncates the log: at its end for a follower that has diverged, and at its start for DeleteRecords.

use super::error::LogError;
use super::files::{FileKind, parse_file_name};
use super::handle::Log;
use super::open::{RecoveryReport, names, remove_all};
use super::producers::ProducerStates;
use super::segment::Segment;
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
            self.epochs.withdraw(self.end);
            return Ok(false);
        }
        if offset < self.segments[0].base {
            return self.truncate_fully_and_start_at(offset, now).map(|()| true);
        }
        let result = self.cut(offset, now);
        self.fenced_if_failed(result)?;
        Ok(true)
    }

    fn cut(&mut self, offset: Offset, now: TimestampMs) -> Result<(), LogError> {
        self.was_cut(offset);
        let keep = self.segment_index(offset) + 1;
        // Newest first, so that a kill leaves no hole in the log.
        for mut segment in self.segments.split_off(keep).into_iter().rev() {
            remove_all(segment.retire()?)?;
        }
        let config = std::sync::Arc::clone(&self.config);
        self.active_mut().truncate_to(offset, &config)?;
        self.end = offset;
        self.keep_damage_in(..offset);
        self.start = self.start.min(offset);
        self.recovery_point = self.recovery_point.min(offset);
        self.marked = self.marked.min(offset);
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
        let founded = self.ensure_dir().and_then(|()| first.found());
        self.fenced_unless_full(founded)?;
        let result = self.begin_anew(first);
        self.fenced_if_failed(result)
    }

    fn was_cut(&mut self, to: Offset) {
        self.cuts += 1;
        self.cut_to = Some(self.cut_to.map_or(to, |before| before.min(to)));
    }

    fn begin_anew(&mut self, first: Segment) -> Result<(), LogError> {
        let offset = first.base;
        self.was_cut(Offset::ZERO);
        for mut segment in std::mem::replace(&mut self.segments, vec![first]) {
            if segment.base == offset {
                // Its files were replaced by those of the new segment.
                segment.release();
            } else {
                remove_all(segment.retire()?)?;
            }
        }
        (self.has_left_indexes, self.lost_end) = (false, Offset::ZERO);
        (self.start, self.end, self.damage) = (offset, offset, None);
        self.recovery_point = self.recovery_point.min(offset);
        (self.marked, self.unmarked) = (self.recovery_point, 0);
        self.epochs.clear()?;
        self.forget_producers()
    }

    /// Clears the producer state and deletes all snapshots, including those that are not at a segment's base offset.
    pub(super) fn forget_producers(&mut self) -> Result<(), LogError> {
        for offset in self.snapshots()? {
            self.remove_snapshot(Offset(offset))?;
        }
        (self.producers, self.last_snapshot) = (ProducerStates::default(), Offset::ZERO);
        Ok(())
    }

    /// Returns the offsets of the producer snapshots in the directory.
    fn snapshots(&self) -> Result<BTreeSet<i64>, LogError> {
        let snapshot = |name: &String| match parse_file_name(name) {
            Some((offset, FileKind::Snapshot, "")) => Some(offset.0),
            _ => None,
        };
        Ok(names(&self.dir)?.iter().filter_map(snapshot).collect())
    }

    fn rebuild_producers(&mut self, now: TimestampMs) -> Result<(), LogError> {
        let mut snapshots = self.snapshots()?;
        for gone in snapshots.split_off(&(self.end.0 + 1)) {
            self.remove_snapshot(Offset(gone))?;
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
        let result = self.raise_start(log_start.min(self.end));
        self.fenced_if_failed(result)?;
        Ok(true)
    }

    pub(super) fn raise_start(&mut self, start: Offset) -> Result<(), LogError> {
        self.start = self.start.max(start);
        self.producers.on_log_start(self.start);
        self.keep_damage_in(self.segments[0].base..);
        if self.epochs.truncate_from_start(self.start) { self.epochs.write() } else { Ok(()) }
    }
}
