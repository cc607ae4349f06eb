//! Durability: flushes, checkpoints and clean shutdown.

use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;

use super::epochs::FileVersion;
use super::error::{IoContext, LogError};
use super::files::{FileKind, replace_unsynced, segment_file_name, sync_dir};
use super::handle::Log;
use super::open::remove_all;
use super::open_files::OPEN_FILES;
use logbus_model::{Offset, TimestampMs};

/// The files that a flush must sync, so that the sync can run without the log's lock.
///
/// Sync a ticket only once. If that fails, pass the error to [`Log::flushed`], which fences the log. Never retry a
/// failed sync, because the kernel may have dropped the pages that it could not write.
#[derive(Debug)]
pub struct FlushTicket {
    files: Vec<(Arc<File>, PathBuf)>,
    dir: Option<Arc<std::path::Path>>,
    /// Whether `dir` itself may be new, so that its parent must be synced too.
    is_new_log: bool,
    /// Base offsets of the segments whose directory entries become durable when `dir` is synced.
    new_segments: Vec<Offset>,
    /// The version of the leader epoch file, if it must be synced too.
    epochs: Option<FileVersion>,
    up_to: Offset,
    /// The log's truncation count when the ticket was created.
    truncations: u64,
}

impl FlushTicket {
    /// Returns the offset below which everything is durable once [`FlushTicket::sync`] succeeds.
    pub const fn up_to(&self) -> Offset {
        self.up_to
    }

    #[cfg(test)]
    pub(super) const fn syncs_directory(&self) -> bool {
        self.dir.is_some()
    }

    /// Syncs the files, and the directory if it has new entries.
    pub fn sync(&self) -> Result<(), LogError> {
        for (file, path) in &self.files {
            file.sync_data().at("sync", path)?;
        }
        let Some(dir) = &self.dir else { return Ok(()) };
        sync_dir(dir)?;
        if self.is_new_log { dir.parent().map_or(Ok(()), sync_dir) } else { Ok(()) }
    }
}

impl Log {
    /// Returns the files to sync to make all appended records durable, or `None` if they already are.
    ///
    /// # Errors
    /// [`LogError`] if a file cannot be opened or the log is fenced.
    pub fn flush_ticket(&self) -> Result<Option<FlushTicket>, LogError> {
        self.check_fence()?;
        // Sealed segments must not count as durable while their indexes are waiting for free space.
        if self.recovery_point >= self.end || self.has_pending_indexes {
            return Ok(None);
        }
        let first = self.segment_index(self.recovery_point);
        let (mut files, mut new) = (Vec::new(), Vec::new());
        let active = self.segments.len() - 1;
        for (i, segment) in self.segments.iter().enumerate().skip(first) {
            if segment.is_new {
                new.push(segment.base);
            }
            if segment.size == 0 {
                continue;
            }
            files.push((segment.file()?, segment.path(FileKind::Log)));
            let mut add_file = |kind| {
                files.push(open_for_sync(segment.path(kind))?);
                Ok::<_, LogError>(())
            };
            if segment.has_aborted {
                add_file(FileKind::TxnIndex)?;
            }
            // Recovery trusts indexes below the recovery point: those of sealed segments entirely, and those of the
            // active segment up to the last checkpoint.
            if i < active || self.written_offset > self.recovery_point {
                add_file(FileKind::OffsetIndex)?;
                add_file(FileKind::TimeIndex)?;
            }
        }
        let epochs = self.epochs.unsynced();
        if epochs.is_some() {
            files.push(open_for_sync(self.epochs.path())?);
        }
        let dir = (!new.is_empty() || epochs.is_some()).then(|| Arc::clone(&self.dir));
        let is_new_log = self.segments.first().is_some_and(|segment| segment.is_new);
        Ok(Some(FlushTicket {
            files,
            dir,
            is_new_log,
            new_segments: new,
            epochs,
            up_to: self.end,
            truncations: self.truncations,
        }))
    }

    /// Records the result of a ticket's sync.
    ///
    /// The tickets of one log must be synced one at a time. The kernel reports a failed write only once, so one of two
    /// concurrent syncs could get the error while the other reports success.
    ///
    /// # Errors
    /// The ticket's own error, after fencing the log, or [`LogError::Fenced`] if the log was fenced in the meantime.
    pub fn flushed(
        &mut self,
        ticket: &FlushTicket,
        result: Result<(), LogError>,
        now: TimestampMs,
    ) -> Result<(), LogError> {
        self.fence_on_error(result)?;
        self.check_fence()?;
        if let Some(version) = ticket.epochs {
            self.epochs.synced(version);
        }
        // After a truncation, the synced offsets may hold different records.
        if ticket.truncations != self.truncations {
            return Ok(());
        }
        if !ticket.new_segments.is_empty() {
            self.segments.iter_mut().filter(|s| ticket.new_segments.contains(&s.base)).for_each(|s| s.is_new = false);
        }
        self.recovery_point = self.recovery_point.max(ticket.up_to);
        self.last_flush = now;
        Ok(())
    }

    /// Makes everything below `up_to` durable, along with the rest of the same segments.
    ///
    /// # Errors
    /// [`LogError`]. The log is then fenced.
    pub fn flush(&mut self, up_to: Offset, now: TimestampMs) -> Result<(), LogError> {
        if up_to <= self.recovery_point {
            return Ok(());
        }
        let ticket = self.flush_ticket();
        match self.fence_on_error(ticket)? {
            Some(ticket) => self.flushed(&ticket, ticket.sync(), now),
            None => Ok(()),
        }
    }

    /// Returns the time of the last flush (or of opening), if records were appended since.
    pub fn unsynced_since(&self) -> Option<TimestampMs> {
        (self.recovery_point < self.end).then_some(self.last_flush)
    }

    /// Returns whether `flush.ms` requires a flush.
    pub fn flush_due(&self, now: TimestampMs) -> bool {
        self.recovery_point < self.end && self.config.flush_ms.is_some_and(|ms| now - self.last_flush >= ms)
    }

    /// Flushes the log and writes the active indexes and a producer snapshot, so that crash recovery only reads later
    /// data. Returns the recovery point for the checkpoint file.
    ///
    /// # Errors
    /// [`LogError`]. The log is then fenced.
    pub fn checkpoint(&mut self, now: TimestampMs) -> Result<Offset, LogError> {
        self.prepare_checkpoint()?;
        self.flush(self.end, now)?;
        Ok(self.recovery_point)
    }

    /// Performs the part of a checkpoint that needs the log's lock: writes the indexes and the snapshot. A
    /// [`FlushTicket`] can then sync them with the data.
    ///
    /// # Errors
    /// [`LogError`]. The log is then fenced.
    pub fn prepare_checkpoint(&mut self) -> Result<(), LogError> {
        if self.recovery_point < self.end { self.checkpoint_unsynced() } else { self.check_fence() }
    }

    /// Writes the active indexes and a producer snapshot, without syncing.
    ///
    /// Unsynced writes survive a kill of the process, so recovery after a kill can start its scan here. After a system
    /// crash, only the recovery point is trusted.
    ///
    /// # Errors
    /// [`LogError`]. The log is then fenced.
    pub fn checkpoint_unsynced(&mut self) -> Result<(), LogError> {
        self.check_fence()?;
        if self.written_offset < self.end {
            let end = self.end;
            let result = self.write_pending_indexes().and_then(|()| self.active_mut().write_indexes());
            self.fence_unless_disk_full(result)?;
            let result = self.take_snapshot(end);
            self.fence_unless_disk_full(result)?;
            (self.written_offset, self.uncheckpointed) = (end, 0);
        }
        Ok(())
    }

    /// Closes the log for a clean shutdown, with indexes, snapshot and data on disk. The directory can then be marked
    /// clean.
    ///
    /// # Errors
    /// [`LogError`] if any write fails. The directory must not be marked clean in that case.
    pub fn close_clean(&mut self, now: TimestampMs) -> Result<Offset, LogError> {
        self.check_fence()?;
        self.write_pending_indexes()?;
        self.active_mut().seal()?;
        self.take_snapshot(self.end)?;
        self.unlinked = None;
        (self.written_offset, self.uncheckpointed) = (self.end, 0);
        self.flush(self.end, now)?;
        if let Some(version) = self.epochs.unsynced() {
            // A truncation wrote the file, and nothing was appended since.
            let (file, path) = open_for_sync(self.epochs.path())?;
            file.sync_data().at("sync", &path)?;
            sync_dir(&self.dir)?;
            self.epochs.synced(version);
        }
        remove_all(std::mem::take(&mut self.retired).into_iter().map(|(_, path)| path).collect())?;
        Ok(self.recovery_point)
    }

    /// Writes the producer state as of `offset`. The snapshot at each segment's base offset is kept, and so is the
    /// latest.
    ///
    /// The file is renamed into place but not synced. Its CRC detects a torn write, and it can be rebuilt from the
    /// batches.
    pub(super) fn take_snapshot(&mut self, offset: Offset) -> Result<(), LogError> {
        if offset <= self.last_snapshot {
            return Ok(());
        }
        let path = self.dir.join(segment_file_name(offset, FileKind::Snapshot));
        replace_unsynced(&path, &self.producers.snapshot())?;
        let previous = std::mem::replace(&mut self.last_snapshot, offset);
        if !self.segments.iter().any(|segment| segment.base == previous) {
            let path = self.dir.join(segment_file_name(previous, FileKind::Snapshot));
            self.unlinked = File::open(&path).ok();
            remove_all(vec![path])?;
        }
        Ok(())
    }

    /// Returns the snapshot that the last checkpoint or roll unlinked. Drop it without the log's lock: closing it frees
    /// its blocks, which can wait for a busy disk for seconds.
    pub fn take_unlinked(&mut self) -> Option<File> {
        self.unlinked.take()
    }

    /// Returns whether [`Log::take_unlinked`] has a file.
    pub const fn has_unlinked(&self) -> bool {
        self.unlinked.is_some()
    }
}

/// Opens an existing file for a flush ticket.
fn open_for_sync(path: PathBuf) -> Result<(Arc<File>, PathBuf), LogError> {
    let file = OPEN_FILES.open_with_retry(|| File::open(&path)).at("open", &path)?;
    Ok((Arc::new(file), path))
}
