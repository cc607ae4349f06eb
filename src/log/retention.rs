//! Which segments go, why, and when their files do.

use super::error::LogError;
use super::handle::Log;
use super::open::remove_all;
use super::segment::Segment;
use logbus_model::{Offset, TimestampMs};

/// Why a segment was deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum DeleteReason {
    /// All its records lie below the log start offset.
    LogStart,
    /// `retention.bytes`.
    Size,
    /// `retention.ms`.
    Time,
    /// The disk is fuller than the broker may fill it.
    DiskUsage,
}

impl DeleteReason {
    /// The reason in words, for one line in the broker's log.
    pub const fn describe(self) -> &'static str {
        match self {
            DeleteReason::LogStart => "below the log start offset",
            DeleteReason::Size => "retention.bytes",
            DeleteReason::Time => "retention.ms",
            DeleteReason::DiskUsage => "disk usage",
        }
    }
}

/// A segment that is not written any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClosedSegment {
    /// Its base offset.
    pub base: Offset,
    /// Base offset of the next segment.
    pub end: Offset,
    /// Bytes of its `.log` file.
    pub size: u64,
    /// Its largest timestamp, or its file's time.
    pub timestamp: TimestampMs,
}

/// A segment that was deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeletedSegment {
    /// What it was.
    pub segment: ClosedSegment,
    /// Why it went.
    pub reason: DeleteReason,
}

/// Files that are no part of a log any more.
#[derive(Debug)]
#[must_use]
pub struct RetiredFiles(Vec<std::path::PathBuf>);

impl RetiredFiles {
    /// Removes those that are still there.
    pub fn remove(self) -> Result<(), LogError> {
        remove_all(self.0)
    }
}

impl Log {
    /// Deletes the oldest segments that retention lets go: first those below the log start offset, then by size, then
    /// by time; never a record at or above the high watermark. The files are renamed, and removed by
    /// [`Log::purge_retired`] after `file.delete.delay.ms`.
    ///
    /// # Errors
    /// [`LogError`]; the log is fenced then.
    pub fn delete_old_segments(
        &mut self,
        high_watermark: Offset,
        now: TimestampMs,
    ) -> Result<Vec<DeletedSegment>, LogError> {
        self.check_fence()?;
        let result = self.delete_by_policy(high_watermark, now);
        self.fenced_if_failed(result)
    }

    fn delete_by_policy(&mut self, high_watermark: Offset, now: TimestampMs) -> Result<Vec<DeletedSegment>, LogError> {
        let config = std::sync::Arc::clone(&self.config);
        let mut doomed = Vec::new();
        let mut left = self.size();
        for i in 0..self.segments.len() {
            let segment = self.closed(i)?;
            let is_active = i + 1 == self.segments.len();
            if segment.end > high_watermark || (is_active && segment.size == 0) {
                break;
            }
            let too_large = config.retention_bytes.is_some_and(|most| left.saturating_sub(most) >= segment.size);
            let too_old = match config.retention_ms {
                Some(ms) => self.is_older(i, &segment, ms, now)?,
                None => false,
            };
            // Also the one that is written, which Kafka keeps until it is old: who deletes all records wants the room.
            let reason = if segment.end <= self.start {
                DeleteReason::LogStart
            } else if config.delete_old_segments && too_large {
                DeleteReason::Size
            } else if config.delete_old_segments && too_old {
                DeleteReason::Time
            } else {
                break;
            };
            left -= segment.size;
            doomed.push(DeletedSegment { segment, reason });
        }
        let with_records = self.segments.len() - usize::from(self.active().size == 0);
        if !doomed.is_empty() && doomed.len() == with_records {
            match self.keep_end(now) {
                // The last one has to stay until there is room for a name.
                Err(fault) if fault.is_full() => drop(doomed.pop()),
                kept => kept?,
            }
        }
        let delay = config.file_delete_delay_ms;
        for mut segment in self.segments.drain(..doomed.len()).collect::<Vec<_>>() {
            self.retired.extend(segment.retire()?.into_iter().map(|path| (now + delay, path)));
        }
        if !doomed.is_empty() {
            self.raise_start(self.segments[0].base)?;
        }
        Ok(doomed)
    }

    /// The oldest closed segment wholly below the high watermark: what disk-usage retention may take next.
    ///
    /// # Errors
    /// [`LogError`] if its age cannot be read.
    pub fn oldest_closed_segment(&self, high_watermark: Offset) -> Result<Option<ClosedSegment>, LogError> {
        if self.segments.len() < 2 {
            return Ok(None);
        }
        let oldest = self.closed(0)?;
        Ok((oldest.end <= high_watermark).then_some(oldest))
    }

    /// Deletes the oldest closed segment at once, without the delay: space is what is wanted.
    ///
    /// # Errors
    /// [`LogError`]; the log is fenced then.
    pub fn delete_oldest_closed(&mut self, high_watermark: Offset) -> Result<Option<DeletedSegment>, LogError> {
        self.check_fence()?;
        let Some(segment) = self.oldest_closed_segment(high_watermark)? else { return Ok(None) };
        if self.segments.len() == 2 && self.active().size == 0 {
            let kept = self.active_mut().create(None);
            self.fenced_unless_full(kept)?;
        }
        let mut gone = self.segments.remove(0);
        let result = gone.retire().and_then(remove_all).and_then(|()| self.raise_start(self.segments[0].base));
        self.fenced_if_failed(result)?;
        Ok(Some(DeletedSegment { segment, reason: DeleteReason::DiskUsage }))
    }

    /// Removes the renamed files whose time has come. Returns when to come again, if any are left.
    ///
    /// # Errors
    /// [`LogError`] if a file cannot be removed; it is not tried again before the next start.
    pub fn purge_retired(&mut self, now: TimestampMs) -> Result<Option<TimestampMs>, LogError> {
        self.take_retired(now).remove()?;
        Ok(self.retired.front().map(|(due, _)| *due))
    }

    /// The same files, for who removes them without the log's lock: a large one takes tenths of a second.
    pub fn take_retired(&mut self, now: TimestampMs) -> RetiredFiles {
        let due = self.retired.iter().take_while(|(due, _)| *due <= now).count();
        RetiredFiles(self.retired.drain(..due).map(|(_, path)| path).collect())
    }

    fn closed(&self, i: usize) -> Result<ClosedSegment, LogError> {
        let segment: &Segment = &self.segments[i];
        let end = self.end_of(i);
        let timestamp = if segment.size == 0 { segment.created } else { segment.age_basis()? };
        Ok(ClosedSegment { base: segment.base, end, size: segment.size, timestamp })
    }

    /// Where the range of a segment ends.
    pub(super) fn end_of(&self, i: usize) -> Offset {
        self.segments.get(i + 1).map_or(self.end, |next| next.base)
    }

    /// Whether a segment is older than `most` ms. Where its batches claim times that cannot be true, the file's own is meant.
    fn is_older(&self, i: usize, segment: &ClosedSegment, most: i64, now: TimestampMs) -> Result<bool, LogError> {
        let is_old = |timestamp: TimestampMs| now.0.saturating_sub(timestamp.0) > most;
        let file = &self.segments[i];
        Ok(is_old(segment.timestamp)
            && (file.size == 0 || !file.is_misdated(segment.end)? || is_old(file.last_write()?)))
    }
}
