//! A log whose older records are in tiered storage (KIP-405). It keeps their log start offset and leader epochs, and
//! knows nothing else about them.

mod upload;

pub use self::upload::{IndexFiles, SegmentToCopy};
pub use super::time::first_record;

use super::error::{LogError, ignore_disk_full};
use super::files::{FileKind, segment_file_name, write_atomically};
use super::handle::Log;
use super::markers::Marker;
use super::producers::ProducerStates;
use super::retention::ClosedSegment;
use super::segment::{Disposal, Segment};
use logbus_model::{LeaderEpoch, Offset, TimestampMs};
use logbus_removal::DeleteCause;

/// What a log must know about the records before its first segment.
#[derive(Clone, Debug)]
pub struct RemotePart {
    /// The log start offset.
    pub start: Offset,
    /// The offset after the last of these records.
    pub end: Offset,
    /// Their leader epochs.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    /// The producer state at `end`.
    pub producers: ProducerStates,
}

impl RemotePart {
    /// Returns a part without records.
    pub fn none(at: Offset) -> RemotePart {
        RemotePart { start: at, end: at, epochs: Vec::new(), producers: ProducerStates::default() }
    }
}

impl Log {
    /// Switches tiered storage on or off. Without it, the log starts at its first segment.
    ///
    /// # Errors
    /// [`LogError`]. The log is then fenced.
    pub fn set_tiered(&mut self, is_tiered: bool) -> Result<(), LogError> {
        if std::mem::replace(&mut self.is_tiered, is_tiered) == is_tiered {
            return Ok(());
        }
        (self.deletable_end, self.epochs.is_durable) = (Offset::ZERO, is_tiered);
        self.check_fence()?;
        let result = self.follow_first_segment();
        self.fence_on_error(result)
    }

    /// Records that the log has a remote part, for a start after tiering was switched off.
    pub(super) fn mark_tiered(&mut self) -> Result<(), LogError> {
        if !self.has_dir || self.markers.get(Marker::TieredFrom).is_some() {
            return Ok(());
        }
        ignore_disk_full(self.set_marker(Marker::TieredFrom, self.start))
    }

    /// Returns whether the log has lost a remote part, and may therefore start later than the other replicas.
    pub fn has_left_tiering(&self) -> bool {
        !self.is_tiered && self.markers.get(Marker::TieredFrom).is_some()
    }

    /// Records that a log which has left tiered storage starts no later than its leader's.
    ///
    /// # Errors
    /// [`LogError`] if the leader epochs cannot be written, or the marker cannot be removed.
    pub fn forget_remote_part(&mut self) -> Result<(), LogError> {
        self.check_fence()?;
        if !self.has_left_tiering() {
            return Ok(());
        }
        // Recovery would take the leader epochs of the remote part for a sign of lost segments.
        ignore_disk_full(self.epochs.write_durably().and_then(|()| self.markers.clear(&self.dir, Marker::TieredFrom)))
    }

    /// Returns the first offset that can be read from disk.
    #[inline]
    pub fn local_start_offset(&self) -> Offset {
        if self.is_tiered { self.start.max(self.segments[0].base) } else { self.start }
    }

    /// Records that the segments up to `end` have a remote copy, until the next truncation.
    pub const fn set_deletable_end(&mut self, end: Offset) {
        self.deletable_end = end;
    }

    /// Returns every segment, the active one last, with its time of last write if its timestamp is after `now`.
    ///
    /// # Errors
    /// [`LogError`] if the age of one cannot be read.
    pub fn segment_ages(&self, now: TimestampMs) -> Result<Vec<(ClosedSegment, Option<TimestampMs>)>, LogError> {
        let age = |(i, segment): (usize, &Segment)| {
            let mut closed = self.closed_segment(i)?;
            if segment.size == 0 {
                return Ok((closed, None));
            }
            if segment.has_bad_max_timestamp(closed.end)? {
                closed.timestamp = closed.timestamp.max(segment.last_write()?);
            }
            Ok((closed, (closed.timestamp > now).then(|| segment.last_write()).transpose()?))
        };
        self.segments.iter().enumerate().map(age).collect()
    }

    /// Deletes the closed segments that end at or below `end` and have a remote copy. The log start offset stays.
    ///
    /// # Errors
    /// [`LogError`]. The log is then fenced.
    pub fn delete_copied_segments(&mut self, end: Offset, now: TimestampMs) -> Result<Vec<(Offset, u64)>, LogError> {
        self.check_fence()?;
        let end = if self.is_tiered { end.min(self.deletable_end) } else { Offset::ZERO };
        let copied = self.segments.windows(2).take_while(|pair| pair[1].base <= end);
        let mut deletable: Vec<_> = copied.map(|pair| (pair[0].base, pair[0].size)).collect();
        let result = self.retire_oldest(&mut deletable, |_| DeleteCause::Tiered, now);
        self.fence_on_error(result).map(|()| deletable)
    }

    /// Returns what another log needs in order to start at this one's first segment.
    ///
    /// # Errors
    /// [`LogError`] if the producer state cannot be read.
    pub fn remote_part(&self) -> Result<RemotePart, LogError> {
        let end = self.segments[0].base;
        let epochs = self.epochs.entries().iter().copied().filter(|(_, start)| *start < end).collect();
        Ok(RemotePart { start: self.start, end, epochs, producers: self.producers_at(end)? })
    }

    /// Adopts the log start offset and leader epochs of `other`, which has the same records on disk.
    ///
    /// # Errors
    /// [`LogError`] if the leader epochs cannot be written.
    pub fn take_remote_part_of(&mut self, other: &Log) -> Result<(), LogError> {
        if !other.is_tiered {
            return self.set_tiered(false);
        }
        self.mark_tiered()?;
        self.epochs.replace(other.epochs.entries())?;
        (self.is_tiered, self.epochs.is_durable, self.start) = (true, true, other.start);
        Ok(())
    }

    /// Removes all records, and continues the log after a remote part.
    ///
    /// # Errors
    /// [`LogError`]. The log is then fenced, unless the disk is full before anything has changed.
    pub fn restart_after_remote(&mut self, part: &RemotePart, now: TimestampMs) -> Result<(), LogError> {
        self.prepare_restart()?;
        let result = self.replace_with_remote(part, now);
        self.fence_on_error(result)
    }

    /// After a crash at any step, recovery finds a prefix of the old log or the whole new one.
    fn replace_with_remote(&mut self, part: &RemotePart, now: TimestampMs) -> Result<(), LogError> {
        self.mark_tiered()?;
        let base = self.segments[0].base;
        self.truncate_tail(base, &Disposal::Delete(DeleteCause::Tiered), now)?;
        let snapshot = self.dir.join(segment_file_name(part.end, FileKind::Snapshot));
        write_atomically(&snapshot, &part.producers.snapshot())?;
        // Recovery drops the epochs beyond the log's end, but cannot restore those before it.
        if part.end >= base {
            self.epochs.replace(&part.epochs)?;
        }
        self.rename_empty_log(part.end, now)?;
        if part.end < base {
            self.epochs.replace(&part.epochs)?;
        }
        for stale in self.snapshots()?.into_iter().map(Offset).filter(|offset| *offset != part.end) {
            self.remove_snapshot(stale)?;
        }
        (self.is_tiered, self.epochs.is_durable, self.start) = (true, true, part.start.min(part.end));
        (self.producers, self.last_snapshot) = (part.producers.clone(), part.end);
        self.advance_start_offset(self.start)
    }
}
