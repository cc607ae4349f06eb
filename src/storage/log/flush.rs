//! Durability: flushes, checkpoints and clean shutdown.

use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::error::{IoContext, LogError, ignore_disk_full};
use super::files::{FileKind, replace_unsynced, segment_file_name, sync_dir};
use super::handle::Log;
use super::markers::Marker;
use super::open_files::OPEN_FILES;
use super::retention::RetiredFiles;
use super::segment::Segment;
use super::unsynced::Version;
use logbus_model::{Offset, TimestampMs};

/// The files that a flush must sync, so that the sync can run without the log's lock.
///
/// Sync a ticket only once. If that fails, pass the error to [`Log::flushed`], which fences the log. Never retry a
/// failed sync, because the kernel may have dropped the pages that it could not write.
#[derive(Debug)]
pub struct FlushTicket {
    files: Vec<(Arc<File>, PathBuf)>,
    dir: Option<DirectorySync>,
    /// The segments whose indexes are among the files, by base offset.
    indexes: Vec<(Offset, Version)>,
    /// The version of the leader epoch file, if it is among the files.
    epochs: Option<Version>,
    up_to: Offset,
    /// Whether that was the log end offset. `flush.ms` counts from the last such sync.
    is_complete: bool,
    /// The log's truncation count when the ticket was created.
    truncations: u64,
}

impl FlushTicket {
    /// Returns the offset below which everything is durable once [`FlushTicket::sync`] succeeds.
    #[cfg(test)]
    pub(crate) const fn up_to(&self) -> Offset {
        self.up_to
    }

    #[cfg(test)]
    pub(super) fn syncs_records(&self) -> bool {
        self.files.iter().any(|(_, path)| path.extension().is_some_and(|extension| extension == "log"))
    }

    #[cfg(test)]
    pub(super) const fn syncs_directory(&self) -> bool {
        self.dir.is_some()
    }

    /// Starts to write the files, so that their syncs need not wait for the disk one after the other.
    pub fn start_write_back(&self) {
        for (file, _) in &self.files {
            // The sync writes whatever this does not, and reports any error.
            let _ = logbus_platform::file::start_write_back(file);
        }
    }

    /// Syncs the files, and the directory if it has new entries.
    pub fn sync(&self) -> Result<(), LogError> {
        for (file, path) in &self.files {
            file.sync_data().at("sync", path)?;
        }
        self.dir.as_ref().map_or(Ok(()), DirectorySync::sync)
    }
}

/// The unsynced changes of a log, which a sync of its whole file system can make durable.
#[derive(Debug)]
pub struct UnsyncedChanges {
    /// It has no files to sync.
    ticket: FlushTicket,
    /// The log's directory may be a link to another file system.
    device: u64,
}

/// A sync of a log's directory that can run without the log's lock.
#[derive(Debug)]
pub struct DirectorySync {
    dir: Arc<Path>,
    entries: Option<Version>,
    /// Set if the directory itself may be new, so that its parent must be synced too.
    own_entry: Option<Version>,
}

impl DirectorySync {
    /// Syncs the directory.
    pub fn sync(&self) -> Result<(), LogError> {
        sync_dir(&self.dir)?;
        self.dir.parent().filter(|_| self.own_entry.is_some()).map_or(Ok(()), sync_dir)
    }
}

impl Log {
    /// Returns the files to sync to make all appended records and written indexes durable, or `None` if they already are.
    ///
    /// # Errors
    /// [`LogError`] if a file cannot be opened or the log is fenced.
    pub fn flush_ticket(&self) -> Result<Option<FlushTicket>, LogError> {
        self.check_fence()?;

        let has_unsynced_indexes = self.unsynced_segments(self.end).any(|(_, it)| it.indexes.unsynced().is_some());
        (self.recovery_point < self.end || has_unsynced_indexes).then(|| self.unsynced_files(self.end)).transpose()
    }

    /// Like [`Log::flush_ticket`], for a caller that syncs the log's whole file system instead of the ticket.
    pub fn file_system_ticket(&self) -> Result<Option<FlushTicket>, LogError> {
        self.check_fence()?;
        Ok(Some(self.unsynced_changes(self.end)))
    }

    /// Like [`Log::flush_ticket`], without the active segment.
    pub fn closed_segments_ticket(&self) -> Result<Option<FlushTicket>, LogError> {
        self.check_fence()?;

        let up_to = self.active().base.min(self.end);
        (self.recovery_point < up_to).then(|| self.unsynced_files(up_to)).transpose()
    }

    /// Returns a ticket for the unsynced changes of the segments below `up_to`, without their files.
    fn unsynced_changes(&self, up_to: Offset) -> FlushTicket {
        // Recovery trusts the indexes below the recovery point.
        let indexes =
            self.unsynced_segments(up_to).filter_map(|(_, segment)| Some((segment.base, segment.indexes.unsynced()?)));
        // Recovery after a system crash does not read the epochs of durable batches.
        let epochs = self.epochs.file.unsynced();
        let dir = (epochs.is_some() || self.has_unsynced_entries()).then(|| self.directory_sync());
        let is_complete = up_to == self.end;
        let truncations = self.truncations;

        // Indexes that wait for free space must be rebuilt after a crash, so they hold back the recovery point. The
        // records are synced all the same, because their producers are waiting for that.
        if self.has_pending_indexes {
            let up_to = self.recovery_point;
            return FlushTicket {
                files: Vec::new(),
                dir,
                indexes: Vec::new(),
                epochs,
                up_to,
                is_complete,
                truncations,
            };
        }
        FlushTicket { files: Vec::new(), dir, indexes: indexes.collect(), epochs, up_to, is_complete, truncations }
    }

    /// Returns the segments that may have unsynced changes, each with its index.
    fn unsynced_segments(&self, up_to: Offset) -> impl Iterator<Item = (usize, &Segment)> {
        // A segment that ends at the recovery point may have been sealed since the last sync.
        let first = self.segment_index(self.recovery_point + -1);
        self.segments
            .iter()
            .enumerate()
            .skip(first)
            .filter(move |(_, segment)| segment.size > 0 && segment.base < up_to)
    }

    fn unsynced_files(&self, up_to: Offset) -> Result<FlushTicket, LogError> {
        let mut ticket = self.unsynced_changes(up_to);
        for (i, segment) in self.unsynced_segments(up_to) {
            if self.recovery_point < self.segment_end(i) {
                ticket.files.push((segment.file()?, segment.path(FileKind::Log)));
                if segment.has_aborted {
                    ticket.files.push(open_for_sync(segment.path(FileKind::TxnIndex))?);
                }
            }
            if ticket.indexes.iter().any(|(base, _)| *base == segment.base) {
                ticket.files.push(open_for_sync(segment.path(FileKind::OffsetIndex))?);
                ticket.files.push(open_for_sync(segment.path(FileKind::TimeIndex))?);
            }
        }

        if ticket.epochs.is_some() {
            ticket.files.push(open_for_sync(self.epochs.path())?);
        }
        Ok(ticket)
    }

    /// Syncs the directory, so that no later change of it can survive a power cut without the earlier ones.
    pub(super) fn sync_entries_now(&mut self) -> Result<(), LogError> {
        let sync = self.directory_sync();
        self.fence_on_error(sync.sync()).map(|()| self.directory_synced(&sync))
    }

    /// Writes a marker durably, and then removes its earlier file. A failed sync fences the log.
    pub(super) fn set_marker(&mut self, marker: Marker, offset: Offset) -> Result<(), LogError> {
        self.markers.add(&self.dir, marker, offset)?;
        self.fence_on_error(sync_dir(&self.dir))?;
        self.markers.remove_earlier(&self.dir, marker, offset)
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
            self.epochs.file.synced(version);
        }
        if let Some(sync) = &ticket.dir {
            self.directory_synced(sync);
        }
        // After a truncation, the synced offsets may hold different records.
        if ticket.truncations != self.truncations {
            return Ok(());
        }
        for (base, version) in &ticket.indexes {
            let i = self.segment_index(*base);
            if self.segments[i].base == *base {
                self.segments[i].indexes.synced(*version);
            }
        }
        self.recovery_point = self.recovery_point.max(ticket.up_to);
        if ticket.is_complete {
            self.last_flush = now;
        }
        Ok(())
    }

    /// Makes everything below `up_to` durable, along with the rest of the same segments.
    ///
    /// # Errors
    /// [`LogError`]. The log is then fenced.
    pub fn flush(&mut self, up_to: Offset, now: TimestampMs) -> Result<(), LogError> {
        if up_to <= self.recovery_point { Ok(()) } else { self.flush_all(now) }
    }

    fn flush_all(&mut self, now: TimestampMs) -> Result<(), LogError> {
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
        self.checkpoint_unsynced()?;
        self.flush_all(now)?;
        Ok(self.recovery_point)
    }

    /// Returns whether a checkpoint would shorten the next recovery. A log whose appends are all synced needs one too,
    /// because recovery scans from its last index entry and its last producer snapshot.
    pub fn needs_checkpoint(&self) -> bool {
        self.recovery_point.min(self.written_offset) < self.end
    }

    /// Writes the active indexes and a producer snapshot, without syncing. A [`FlushTicket`] can then sync them with the
    /// data, which completes a checkpoint.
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

    fn write_for_close(&mut self) -> Result<(), LogError> {
        self.check_fence()?;
        self.write_pending_indexes()?;
        self.active_mut().seal()?;
        self.take_snapshot(self.end)?;
        self.unlinked = None;
        (self.written_offset, self.uncheckpointed) = (self.end, 0);
        Ok(())
    }

    /// Writes what [`Log::close_clean`] would, without syncing it. Returns `None` if the log needs no sync.
    ///
    /// # Errors
    /// [`LogError`] if any write fails.
    pub fn prepare_close(&mut self) -> Result<Option<UnsyncedChanges>, LogError> {
        self.write_for_close()?;
        let ticket = self.unsynced_changes(self.end);
        if self.recovery_point >= self.end && ticket.indexes.is_empty() && ticket.dir.is_none() {
            return Ok(None);
        }
        Ok(Some(UnsyncedChanges { ticket, device: self.dir.metadata().at("stat", &self.dir)?.dev() }))
    }

    /// Records that the file system of `device` was synced after [`Log::prepare_close`].
    ///
    /// # Errors
    /// [`LogError::Fenced`] if the log was fenced in the meantime.
    pub fn file_system_synced(
        &mut self,
        changes: &UnsyncedChanges,
        device: u64,
        now: TimestampMs,
    ) -> Result<(), LogError> {
        if changes.device == device { self.flushed(&changes.ticket, Ok(()), now) } else { Ok(()) }
    }

    /// Closes the log for a clean shutdown, with indexes, snapshot and data on disk. The directory can then be marked
    /// clean.
    ///
    /// # Errors
    /// [`LogError`] if any write fails. The directory must not be marked clean in that case.
    pub fn close_clean(&mut self, now: TimestampMs) -> Result<Offset, LogError> {
        self.write_for_close()?;
        // The indexes may be unsynced although the records are not.
        let ticket = self.unsynced_files(self.end);
        let ticket = self.fence_on_error(ticket)?;
        self.flushed(&ticket, ticket.sync(), now)?;
        // The topic may stop being compacted, and the cleaner's checkpoint may be lost.
        let gaps_below =
            if self.is_compacted { Some(self.active().base) } else { self.markers.get(Marker::CompactedTo) };
        if let Some(offset) =
            gaps_below.filter(|offset| *offset > self.markers.get(Marker::GapsBelow).unwrap_or(self.start))
        {
            ignore_disk_full(self.set_marker(Marker::GapsBelow, offset))?;
        }
        self.markers.clear(&self.dir, Marker::CompactedTo)?;
        RetiredFiles(std::mem::take(&mut self.retired).into_iter().map(|(_, path)| path).collect()).remove()?;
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
            logbus_removal::remove_derived(&path)?;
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

/// Syncs of the log's directory, for a caller that runs them without the log's lock.
impl Log {
    /// Returns whether a power cut could bring back a deleted segment, or lose a new one.
    pub fn has_unsynced_entries(&self) -> bool {
        self.has_dir && (self.entries.unsynced().is_some() || self.own_entry.unsynced().is_some())
    }

    /// Returns whether the log's directory has never been synced, as far as this process knows.
    pub fn is_new(&self) -> bool {
        self.own_entry.unsynced().is_some()
    }

    /// Returns a sync of the directory's entries.
    pub fn directory_sync(&self) -> DirectorySync {
        let entries = self.entries.unsynced();
        let own_entry = self.own_entry.unsynced();
        DirectorySync { dir: Arc::clone(&self.dir), entries, own_entry }
    }

    /// Records that a sync of the directory has succeeded.
    pub fn directory_synced(&mut self, sync: &DirectorySync) {
        if self.dir == sync.dir {
            sync.entries.into_iter().for_each(|version| self.entries.synced(version));
            sync.own_entry.into_iter().for_each(|version| self.own_entry.synced(version));
        }
    }
}

/// Opens an existing file for a flush ticket.
fn open_for_sync(path: PathBuf) -> Result<(Arc<File>, PathBuf), LogError> {
    let file = OPEN_FILES.open_with_retry(|| File::open(&path)).at("open", &path)?;
    Ok((Arc::new(file), path))
}
