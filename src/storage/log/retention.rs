//! Retention: selects segments to delete and removes their files.

use super::error::LogError;
use super::handle::Log;
use super::segment::Segment;
use logbus_model::{Offset, TimestampMs};
use logbus_removal::{DeleteCause, delete_file};

/// The reason why a segment was deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum DeleteReason {
    /// All its records are below the log start offset.
    LogStart,
    /// `retention.bytes`.
    Size,
    /// `retention.ms`.
    Time,
    /// Disk usage is above the broker's limit.
    DiskUsage,
}

impl DeleteReason {
    /// Returns the reason as text for the broker's log.
    pub const fn describe(self) -> &'static str {
        match self {
            DeleteReason::LogStart => "below the log start offset",
            DeleteReason::Size => "retention.bytes",
            DeleteReason::Time => "retention.ms",
            DeleteReason::DiskUsage => "disk usage",
        }
    }

    const fn order(self) -> DeleteCause {
        match self {
            DeleteReason::LogStart => DeleteCause::BelowLogStart,
            DeleteReason::Size | DeleteReason::Time => DeleteCause::Retention,
            DeleteReason::DiskUsage => DeleteCause::DiskUsage,
        }
    }
}

/// A segment that is no longer written to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClosedSegment {
    /// Its base offset.
    pub base: Offset,
    /// Base offset of the next segment.
    pub end: Offset,
    /// Size of its `.log` file.
    pub size: u64,
    /// Its largest timestamp, or the file's modification time if it has none.
    pub timestamp: TimestampMs,
}

/// A segment that was deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeletedSegment {
    /// The segment.
    pub segment: ClosedSegment,
    /// The reason for the deletion.
    pub reason: DeleteReason,
}

/// Files that are no longer part of a log.
#[derive(Debug)]
#[must_use]
pub struct RetiredFiles(pub(super) Vec<std::path::PathBuf>);

impl RetiredFiles {
    /// Removes the files that still exist.
    pub fn remove(self) -> Result<(), LogError> {
        Ok(self.0.iter().try_for_each(|path| delete_file(path, DeleteCause::Retired))?)
    }

    /// Returns whether there are no files.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the size of the files.
    pub fn bytes(&self) -> u64 {
        self.0.iter().filter_map(|path| path.metadata().ok()).map(|file| file.len()).sum()
    }
}

impl Log {
    /// Deletes the oldest segments that are below the log start offset or exceed the retention size or time. Records at
    /// or above the high watermark are never deleted.
    ///
    /// The files are renamed now, and [`Log::purge_retired`] removes them after `file.delete.delay.ms`.
    ///
    /// # Errors
    /// [`LogError`]. The log is then fenced.
    pub fn delete_old_segments(
        &mut self,
        high_watermark: Offset,
        now: TimestampMs,
    ) -> Result<Vec<DeletedSegment>, LogError> {
        self.delete_some_old_segments(high_watermark, usize::MAX, now)
    }

    /// Like [`Log::delete_old_segments`], for at most `limit` segments. The directory is synced before each deletion,
    /// unless the caller has done that without the log's lock ([`Log::directory_sync`]).
    ///
    /// # Errors
    /// [`LogError`]. The log is then fenced.
    pub fn delete_some_old_segments(
        &mut self,
        high_watermark: Offset,
        limit: usize,
        now: TimestampMs,
    ) -> Result<Vec<DeletedSegment>, LogError> {
        let result = self.old_segments(high_watermark, limit, now).and_then(|mut deletable| {
            self.retire_oldest(&mut deletable, |deleted| deleted.reason.order(), now).map(|()| deletable)
        });
        self.fence_on_error(result)
    }

    /// Returns the first segments that [`Log::delete_old_segments`] would delete, at most `limit`.
    ///
    /// # Errors
    /// [`LogError`] if the age of a segment cannot be read.
    pub fn old_segments(
        &self,
        high_watermark: Offset,
        limit: usize,
        now: TimestampMs,
    ) -> Result<Vec<DeletedSegment>, LogError> {
        self.check_fence()?;
        let config = &self.config;
        let mut deletable = Vec::new();
        let mut remaining = self.size();
        for i in 0..self.segments.len().min(limit) {
            let segment = self.closed_segment(i)?;
            let is_active = i + 1 == self.segments.len();
            if segment.end > high_watermark || (is_active && segment.size == 0) {
                break;
            }
            let too_large = config
                .retention_bytes
                .is_some_and(|max_bytes| remaining.saturating_sub(max_bytes) >= segment.size.max(1));
            let too_old = match config.retention_ms {
                // An empty segment, which the cleaner or a loss has left, expires with the next one that has records.
                Some(ms) if segment.size == 0 => match (i..self.segments.len()).find(|i| self.segments[*i].size > 0) {
                    Some(next) => self.is_expired(next, &self.closed_segment(next)?, ms, now)?,
                    None => true,
                },
                Some(ms) => self.is_expired(i, &segment, ms, now)?,
                None => false,
            };
            // This includes the active segment, which Kafka keeps until it expires. A user who deletes all records
            // wants the space back.
            let reason = if segment.end <= self.start {
                DeleteReason::LogStart
            } else if self.is_tiered {
                // Its retention covers both tiers, and raises the log start offset.
                break;
            } else if config.delete_old_segments && too_large {
                DeleteReason::Size
            } else if config.delete_old_segments && too_old {
                DeleteReason::Time
            } else {
                break;
            };
            remaining -= segment.size;
            deletable.push(DeletedSegment { segment, reason });
        }
        Ok(deletable)
    }

    /// Retires the first segments, which `deletable` lists. The last one stays if its successor cannot be created.
    pub(super) fn retire_oldest<T>(
        &mut self,
        deletable: &mut Vec<T>,
        order: impl Fn(&T) -> DeleteCause,
        now: TimestampMs,
    ) -> Result<(), LogError> {
        let with_records = self.segments.len() - usize::from(self.active().size == 0);
        if !deletable.is_empty() && deletable.len() == with_records {
            match self.persist_end_offset(now) {
                Err(error) if error.is_full() => drop(deletable.pop()),
                kept => kept?,
            }
        }
        let delay = self.config.file_delete_delay_ms;
        for segment in deletable.iter() {
            let files = self.retire_first(order(segment))?;
            self.retired.extend(files.into_iter().map(|path| (now + delay, path)));
        }
        if deletable.is_empty() { Ok(()) } else { self.follow_first_segment() }
    }

    /// Renames the files of the first segment for deletion, once what that relies on is durable.
    pub(super) fn retire_first(&mut self, order: DeleteCause) -> Result<Vec<std::path::PathBuf>, LogError> {
        if self.is_tiered {
            self.mark_tiered()?;
            self.epochs.sync()?;
        }
        // Otherwise a power cut could bring back the previous segment without this one, or lose the next.
        if self.has_unsynced_entries() {
            self.sync_entries_now()?;
        }
        self.entries.add();
        self.segments.remove(0).retire(order)
    }

    /// Advances the log start offset to the first segment, unless the earlier records are in tiered storage.
    pub(super) fn follow_first_segment(&mut self) -> Result<(), LogError> {
        self.advance_start_offset(if self.is_tiered { self.start } else { self.segments[0].base })
    }

    /// Closes the active segment if it has records, so that it can be deleted.
    ///
    /// # Errors
    /// [`LogError`]. The log is then fenced, unless the disk is full.
    pub fn roll_active(&mut self, now: TimestampMs) -> Result<(), LogError> {
        self.check_fence()?;
        let result = self.roll(self.end, now);
        self.fence_unless_disk_full(result)
    }

    /// Returns the oldest closed segment if it is entirely below the high watermark and, in a tiered log, has a remote
    /// copy. Disk usage retention may delete it next.
    ///
    /// # Errors
    /// [`LogError`] if its age cannot be read.
    pub fn oldest_closed_segment(&self, high_watermark: Offset) -> Result<Option<ClosedSegment>, LogError> {
        if self.segments.len() < 2 {
            return Ok(None);
        }
        let oldest = self.closed_segment(0)?;
        let has_copy = !self.is_tiered || oldest.end <= self.deletable_end.max(self.start);
        Ok((oldest.end <= high_watermark && has_copy).then_some(oldest))
    }

    /// Deletes the oldest closed segment without the usual delay, to free space immediately.
    ///
    /// # Errors
    /// [`LogError`]. The log is then fenced.
    pub fn delete_oldest_closed(&mut self, high_watermark: Offset) -> Result<Option<DeletedSegment>, LogError> {
        let deleted = self.delete_first_segment(high_watermark, DeleteCause::DiskUsage)?;
        Ok(deleted.map(|segment| DeletedSegment { segment, reason: DeleteReason::DiskUsage }))
    }

    /// Like [`Log::delete_oldest_closed`], for the given reason.
    ///
    /// # Errors
    /// [`LogError`]. The log is then fenced.
    pub fn delete_first_segment(
        &mut self,
        high_watermark: Offset,
        order: DeleteCause,
    ) -> Result<Option<ClosedSegment>, LogError> {
        self.check_fence()?;
        let Some(segment) = self.oldest_closed_segment(high_watermark)? else { return Ok(None) };
        if self.segments.len() == 2 && self.active().size == 0 {
            let kept = self.create_active(None);
            self.fence_unless_disk_full(kept)?;
        }
        let files = self.retire_first(order).map(RetiredFiles);
        let result = files.and_then(|files| self.follow_first_segment().and_then(|()| files.remove()));
        self.fence_on_error(result).map(|()| Some(segment))
    }

    /// Removes the renamed files whose delay has passed. Returns when the next one is due, if any.
    ///
    /// # Errors
    /// [`LogError`] if a file cannot be removed. It is not retried until the next restart.
    pub fn purge_retired(&mut self, now: TimestampMs) -> Result<Option<TimestampMs>, LogError> {
        self.take_retired(now).remove()?;
        Ok(self.retired.front().map(|(due, _)| *due))
    }

    /// Takes the files that [`Log::purge_retired`] would remove, so that the caller can remove them without the log's
    /// lock. Removing a large file takes tenths of a second.
    pub fn take_retired(&mut self, now: TimestampMs) -> RetiredFiles {
        let due = self.retired.iter().take_while(|(due, _)| *due <= now).count();
        RetiredFiles(self.retired.drain(..due).map(|(_, path)| path).collect())
    }

    pub(super) fn closed_segment(&self, i: usize) -> Result<ClosedSegment, LogError> {
        let segment: &Segment = &self.segments[i];
        let end = self.segment_end(i);
        let timestamp = if segment.size == 0 { segment.created } else { segment.retention_timestamp()? };
        Ok(ClosedSegment { base: segment.base, end, size: segment.size, timestamp })
    }

    /// Returns the end offset of segment `i`.
    pub(super) fn segment_end(&self, i: usize) -> Offset {
        self.segments.get(i + 1).map_or(self.end, |next| next.base)
    }

    /// Returns whether a segment is older than `retention_ms`. If its batches have inconsistent timestamps, the file's
    /// modification time must be that old too.
    fn is_expired(
        &self,
        i: usize,
        segment: &ClosedSegment,
        retention_ms: i64,
        now: TimestampMs,
    ) -> Result<bool, LogError> {
        let is_old = |timestamp: TimestampMs| now.0.saturating_sub(timestamp.0) > retention_ms;
        let file = &self.segments[i];
        Ok(is_old(segment.timestamp) && (!file.has_bad_max_timestamp(segment.end)? || is_old(file.last_write()?)))
    }
}
