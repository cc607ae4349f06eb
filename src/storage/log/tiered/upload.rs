//! The files of a closed segment, for a copy to tiered storage.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::abort_check::AbortCheck;
use crate::append::read_marker;
use crate::error::{IoContext, LogError};
use crate::files::{FileKind, segment_file_name, write_atomically};
use crate::handle::Log;
use crate::producers::{ProducerStates, parse_snapshot};
use crate::scan::{LOOKUP_CHUNK, SCAN_CHUNK, Scanner, Step, read_entry};
use crate::txn_index::read_txn_index;
use crate::validity::Bounds;
use logbus_model::{Offset, TimestampMs};

/// A closed segment. Its methods read from disk, and need no lock on the log.
#[derive(Debug)]
pub struct SegmentToCopy {
    /// The `.log` file.
    pub file: Arc<File>,
    /// Its size.
    pub size: u64,
    /// Whether the segment has a transaction index.
    pub has_txn_index: bool,
    dir: Arc<Path>,
    base: Offset,
    end: Offset,
}

/// The contents of a segment's other files.
#[derive(Debug)]
pub struct IndexFiles {
    /// `.index`.
    pub offset: Vec<u8>,
    /// `.timeindex`.
    pub timestamp: Vec<u8>,
    /// `.txnindex`, if there is one.
    pub transaction: Option<Vec<u8>>,
    /// The `.snapshot` at the segment's end. If it is missing or torn, [`Log::rebuild_snapshot`] writes it again.
    pub producer_snapshot: Option<Vec<u8>>,
}

impl SegmentToCopy {
    /// Returns the path of one of its files.
    pub fn path(&self, kind: FileKind) -> PathBuf {
        self.dir.join(segment_file_name(self.base, kind))
    }

    /// Verifies every batch, and the transaction index. Once a copy exists, the other replicas delete theirs, so it must not be corrupt.
    ///
    /// # Errors
    /// [`LogError::Corrupt`] with the position of the first invalid batch, or an I/O error.
    pub fn verify(&self) -> Result<(), LogError> {
        let path = self.path(FileKind::Log);
        let mut scanner = Scanner::new(&self.file, &path, 0, self.size, SCAN_CHUNK);
        let mut bounds = Bounds::of_segment(self.base, Some(self.end));
        let mut aborts = AbortCheck::new(&read_txn_index(&self.path(FileKind::TxnIndex))?);
        loop {
            let position = scanner.position();
            let reason = match scanner.next()? {
                Step::End => return Ok(()),
                Step::Torn(reason) => reason,
                Step::Entry(entry) => match scanner.find_defect(&entry, bounds)? {
                    Some(defect) => defect.to_string(),
                    None => {
                        if let Some(header) = entry.header.filter(|header| header.is_transactional()) {
                            let bytes =
                                if header.is_control() { read_entry(&self.file, &path, &entry)? } else { Vec::new() };
                            aborts.on_batch(&path, &header, &bytes)?;
                        }
                        bounds.next = entry.last_offset.next();
                        continue;
                    }
                },
            };
            return Err(LogError::corrupt(&path, format!("no valid batch at position {position}: {reason}")));
        }
    }

    /// Reads the indexes and the producer snapshot. The snapshot is synced, because recovery depends on it once the
    /// segment is deleted.
    ///
    /// # Errors
    /// [`LogError::Io`], also if the segment was deleted in the meantime.
    pub fn read_indexes(&self) -> Result<IndexFiles, LogError> {
        let read = |kind| fs::read(self.path(kind)).at("read", &self.path(kind));
        Ok(IndexFiles {
            offset: read(FileKind::OffsetIndex)?,
            timestamp: read(FileKind::TimeIndex)?,
            transaction: self.has_txn_index.then(|| read(FileKind::TxnIndex)).transpose()?,
            producer_snapshot: valid_snapshot(&self.dir, self.end)?,
        })
    }
}

/// Returns the content of the snapshot at `offset` after syncing it, or `None` if it is missing or torn.
fn valid_snapshot(dir: &Path, offset: Offset) -> Result<Option<Vec<u8>>, LogError> {
    let path = dir.join(segment_file_name(offset, FileKind::Snapshot));
    match File::open(&path).and_then(|file| file.sync_data()).and_then(|()| fs::read(&path)) {
        Ok(bytes) => Ok(parse_snapshot(&bytes).is_ok().then_some(bytes)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error).at("read", &path),
    }
}

impl Log {
    /// Returns whether the log in `dir` has a valid producer snapshot at `offset`, and syncs it.
    ///
    /// # Errors
    /// [`LogError::Io`].
    pub fn sync_snapshot(dir: &Path, offset: Offset) -> Result<bool, LogError> {
        valid_snapshot(dir, offset).map(|bytes| bytes.is_some())
    }

    /// Returns the closed segment between two offsets. `None` if there is none, or its indexes wait for free space.
    ///
    /// # Errors
    /// [`LogError`] if its file cannot be opened.
    pub fn segment_to_copy(&self, base: Offset, end: Offset) -> Result<Option<SegmentToCopy>, LogError> {
        let found = self.segments.windows(2).find(|pair| (pair[0].base, pair[1].base) == (base, end));
        let Some([segment, _]) = found.filter(|_| !self.has_pending_indexes) else { return Ok(None) };
        let dir = Arc::clone(&self.dir);
        let has_txn_index = segment.has_aborted;
        Ok(Some(SegmentToCopy { file: segment.file()?, size: segment.size, has_txn_index, dir, base, end }))
    }

    /// Writes the producer snapshot at a segment's base offset again, and returns its content.
    ///
    /// # Errors
    /// [`LogError`] if the batches cannot be read or the file cannot be written.
    pub fn rebuild_snapshot(&self, offset: Offset) -> Result<Vec<u8>, LogError> {
        self.check_fence()?;
        let bytes = self.producers_at(offset)?.snapshot();
        write_atomically(&self.dir.join(segment_file_name(offset, FileKind::Snapshot)), &bytes)?;
        Ok(bytes)
    }

    /// Returns the producer state at a segment's base offset, from the nearest snapshot and the batches after it.
    pub(super) fn producers_at(&self, offset: Offset) -> Result<ProducerStates, LogError> {
        let mut states = ProducerStates::default();
        let mut first = 0;
        let last = self.segment_index(offset);
        for (i, segment) in self.segments[..=last].iter().enumerate().rev() {
            // Idle producers expire when the snapshot is loaded into a log.
            let load = |bytes: Vec<u8>| ProducerStates::from_snapshot(&bytes, TimestampMs(0), i64::MAX).ok();
            if let Some(loaded) = valid_snapshot(&self.dir, segment.base)?.and_then(load) {
                (states, first) = (loaded, i);
                break;
            }
        }
        for segment in self.segments[first..last].iter().filter(|segment| segment.size > 0) {
            let file = segment.file()?;
            let path = segment.path(FileKind::Log);
            let mut scanner = Scanner::new(&file, &path, 0, segment.size, 16 * LOOKUP_CHUNK);
            loop {
                let entry = match scanner.next()? {
                    Step::Entry(entry) => entry,
                    Step::End => break,
                    Step::Torn(reason) => return Err(LogError::corrupt(&path, reason)),
                };
                let Some(header) = entry.header.filter(|header| header.has_producer_id()) else { continue };
                states.apply(&header);
                if header.is_control() && entry.size <= 1 << 16 {
                    let marker = read_marker(&header, &read_entry(&file, &path, &entry)?);
                    let marker = marker.map_err(|error| LogError::corrupt(&path, error.to_string()))?;
                    if let Some(txn) = marker.and_then(|marker| states.apply_marker(&header, marker)) {
                        states.complete(&txn);
                    }
                }
            }
        }
        Ok(states)
    }
}
