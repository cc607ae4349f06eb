//! Durability: flushing, checkpoints, and closing in order.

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

/// The files that a flush must sync, so that it can be done without the log's lock.
///
/// Sync it once; if that fails, give the error to [`Log::flushed`], which fences the log. A failed sync must not be
/// tried again: the kernel may have dropped the pages that it could not write.
#[derive(Debug)]
pub struct FlushTicket {
    files: Vec<(Arc<File>, PathBuf)>,
    dir: Option<Arc<std::path::Path>>,
    /// Whether that directory's own name may be new, too.
    is_new_log: bool,
    /// Base offsets of the segments whose names the sync of `dir` makes durable.
    new: Vec<Offset>,
    /// The state of the leader epochs' file, if that is to be synced too.
    epochs: Option<FileVersion>,
    up_to: Offset,
    /// How often the log had been cut when the ticket was made.
    cuts: u64,
}

impl FlushTicket {
    /// Everything below is durable once [`FlushTicket::sync`] succeeded.
    pub const fn up_to(&self) -> Offset {
        self.up_to
    }

    #[cfg(test)]
    pub(super) const fn syncs_directory(&self) -> bool {
        self.dir.is_some()
    }

    /// Syncs the files, and the directory if a name in it is new.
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
    /// The files to sync so that everything appended so far is durable; `None` if all is.
    ///
    /// # Errors
    /// [`LogError`] if a file cannot be opened or the log is fenced.
    pub fn flush_ticket(&self) -> Result<Option<FlushTicket>, LogError> {
        self.check_fence()?;
        // Without their indexes nothing may count as durable that stands in sealed segments; those wait for room.
        if self.recovery_point >= self.end || self.has_left_indexes {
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
            let mut also = |kind| {
                files.push(to_sync(segment.path(kind))?);
                Ok::<_, LogError>(())
            };
            if segment.has_aborted {
                also(FileKind::TxnIndex)?;
            }
            // Indexes are trusted once the recovery point has passed them: sealed ones in whole, the written one as far
            // as the last mark brought it.
            if i < active || self.marked > self.recovery_point {
                also(FileKind::OffsetIndex)?;
                also(FileKind::TimeIndex)?;
            }
        }
        let epochs = self.epochs.unsynced();
        if epochs.is_some() {
            files.push(to_sync(self.epochs.path())?);
        }
        let dir = (!new.is_empty() || epochs.is_some()).then(|| Arc::clone(&self.dir));
        let is_new_log = self.segments.first().is_some_and(|segment| segment.is_new);
        Ok(Some(FlushTicket { files, dir, is_new_log, new, epochs, up_to: self.end, cuts: self.cuts }))
    }

    /// Books the outcome of a ticket's sync. Tickets of one log are synced one after the other: the kernel tells of a
    /// failed write once, so of two syncs at the same time one could take the error and the other claim success.
    ///
    /// # Errors
    /// The ticket's own error, after fencing the log; [`LogError::Fenced`] if it was fenced meanwhile.
    pub fn flushed(
        &mut self,
        ticket: &FlushTicket,
        result: Result<(), LogError>,
        now: TimestampMs,
    ) -> Result<(), LogError> {
        self.fenced_if_failed(result)?;
        self.check_fence()?;
        if let Some(version) = ticket.epochs {
            self.epochs.synced(version);
        }
        // After a cut, other records may stand where the synced ones stood.
        if ticket.cuts != self.cuts {
            return Ok(());
        }
        if !ticket.new.is_empty() {
            self.segments.iter_mut().filter(|s| ticket.new.contains(&s.base)).for_each(|s| s.is_new = false);
        }
        self.recovery_point = self.recovery_point.max(ticket.up_to);
        self.last_flush = now;
        Ok(())
    }

    /// Makes everything below `up_to` durable, and whatever else stands in the same segments.
    ///
    /// # Errors
    /// [`LogError`]; the log is fenced then.
    pub fn flush(&mut self, up_to: Offset, now: TimestampMs) -> Result<(), LogError> {
        if up_to <= self.recovery_point {
            return Ok(());
        }
        let ticket = self.flush_ticket();
        match self.fenced_if_failed(ticket)? {
            Some(ticket) => self.flushed(&ticket, ticket.sync(), now),
            None => Ok(()),
        }
    }

    /// When it was last synced, or opened, if something was appended since.
    pub fn unsynced_since(&self) -> Option<TimestampMs> {
        (self.recovery_point < self.end).then_some(self.last_flush)
    }

    /// Whether `flush.ms` asks for a flush.
    pub fn flush_due(&self, now: TimestampMs) -> bool {
        self.recovery_point < self.end && self.config.flush_ms.is_some_and(|ms| now - self.last_flush >= ms)
    }

    /// Flushes, and writes the active index and a producer snapshot, so that a start after a crash reads only what
    /// came after. Returns the recovery point to be put into the checkpoint file.
    ///
    /// # Errors
    /// [`LogError`]; the log is fenced then.
    pub fn checkpoint(&mut self, now: TimestampMs) -> Result<Offset, LogError> {
        self.prepare_checkpoint()?;
        self.flush(self.end, now)?;
        Ok(self.recovery_point)
    }

    /// The part of a checkpoint that needs the log's lock: index and snapshot are written, a [`FlushTicket`] may follow
    /// and syncs them with the data.
    ///
    /// # Errors
    /// [`LogError`]; the log is fenced then.
    pub fn prepare_checkpoint(&mut self) -> Result<(), LogError> {
        if self.recovery_point < self.end { self.mark() } else { self.check_fence() }
    }

    /// Writes what a start needs to trust the log up to here: the active index and a producer snapshot. Nothing is
    /// synced. What was written outlives the process as long as the system runs, so that a start after a kill begins
    /// its scan at the mark; after a crash of the system the recovery point alone counts.
    ///
    /// # Errors
    /// [`LogError`]; the log is fenced then.
    pub fn mark(&mut self) -> Result<(), LogError> {
        self.check_fence()?;
        if self.marked < self.end {
            let end = self.end;
            let result = self.write_left_indexes().and_then(|()| self.active_mut().write_indexes());
            self.fenced_unless_full(result)?;
            let result = self.take_snapshot(end);
            self.fenced_unless_full(result)?;
            (self.marked, self.unmarked) = (end, 0);
        }
        Ok(())
    }

    /// Closes the log in order: indexes, snapshot and data on disk. After this the directory may be marked clean.
    ///
    /// # Errors
    /// [`LogError`] if anything could not be written: then the directory must not be marked clean.
    pub fn close_clean(&mut self, now: TimestampMs) -> Result<Offset, LogError> {
        self.check_fence()?;
        self.write_left_indexes()?;
        self.active_mut().seal()?;
        self.take_snapshot(self.end)?;
        (self.marked, self.unmarked) = (self.end, 0);
        self.flush(self.end, now)?;
        if let Some(version) = self.epochs.unsynced() {
            // A cut wrote it, and nothing was appended since.
            let (file, path) = to_sync(self.epochs.path())?;
            file.sync_data().at("sync", &path)?;
            sync_dir(&self.dir)?;
            self.epochs.synced(version);
        }
        remove_all(std::mem::take(&mut self.retired).into_iter().map(|(_, path)| path).collect())?;
        Ok(self.recovery_point)
    }

    /// Writes the producer state as of `offset`. One snapshot for each segment's base is kept, and the newest.
    ///
    /// It is renamed into place but not synced: its checksum tells a torn one, and the batches can replace it.
    pub(super) fn take_snapshot(&mut self, offset: Offset) -> Result<(), LogError> {
        if offset <= self.last_snapshot {
            return Ok(());
        }
        let path = self.dir.join(segment_file_name(offset, FileKind::Snapshot));
        replace_unsynced(&path, &self.producers.snapshot())?;
        let previous = std::mem::replace(&mut self.last_snapshot, offset);
        if !self.segments.iter().any(|segment| segment.base == previous) {
            remove_all(vec![self.dir.join(segment_file_name(previous, FileKind::Snapshot))])?;
        }
        Ok(())
    }
}

/// A file that stands in the directory, for a ticket.
fn to_sync(path: PathBuf) -> Result<(Arc<File>, PathBuf), LogError> {
    let file = OPEN_FILES.with_room(|| File::open(&path)).at("open", &path)?;
    Ok((Arc::new(file), path))
}
