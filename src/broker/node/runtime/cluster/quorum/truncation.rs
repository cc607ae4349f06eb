//! Crash-safe truncation of the metadata log.
//!
//! Raft truncates at any record, but a segment can be truncated only between batches. The records that stay in a split
//! batch may be acknowledged, so they go to a redo file before the batch is removed and are appended again from there.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use bytes::Bytes;

use super::entries::{rebuild_batch, starting_at};
use logbus_log::files::{FileKind, segment_file_name, sync_dir, write_atomically};
use logbus_log::{AppendError, BatchToAppend, Log, LogError, ReadError};
use logbus_model::{Offset, TimestampMs};
use logbus_removal::DeleteCause;
use logbus_wire::batch::{BatchHeader, validate_crc};

/// Holds one record batch, and exists only during a truncation.
const REDO_FILE: &str = "logbus-truncation-redo";

fn corrupt(path: &Path, reason: impl std::fmt::Display) -> LogError {
    LogError::Corrupt { path: path.to_owned(), reason: reason.to_string() }
}

/// Returns the batch that holds both `offset` and the record before it, if there is one.
pub(super) fn batch_across(log: &Log, offset: Offset) -> Result<Option<Vec<u8>>, LogError> {
    let slice = match log.read(offset, 1, log.end_offset(), true) {
        Ok(Some(slice)) => slice,
        Ok(None) | Err(ReadError::OutOfRange { .. }) => return Ok(None),
        Err(ReadError::Log(error)) => return Err(error),
    };
    let mut raw = vec![0; slice.len];
    let read = slice.file.read_exact_at(&mut raw, slice.position);
    read.map_err(|source| LogError::Io { action: "read", path: log.dir().to_owned(), source })?;
    let header = BatchHeader::parse(&raw).map_err(|e| corrupt(log.dir(), e))?;
    Ok((header.base_offset < offset).then_some(raw))
}

/// Removes all records from `from` on, durably.
pub(super) fn truncate(log: &mut Log, from: Offset) -> Result<(), LogError> {
    let boundary = prepare(log, from)?;
    complete(log, boundary)
}

/// Writes the redo file if `from` splits a batch, and returns the batch boundary to truncate at. Leaves the log
/// unchanged, so it can be retried on a full disk.
pub(super) fn prepare(log: &Log, from: Offset) -> Result<Offset, LogError> {
    let Some(raw) = batch_across(log, from)? else { return Ok(from) };
    let base = BatchHeader::parse(&raw).map_err(|e| corrupt(log.dir(), e))?.base_offset;
    let kept = rebuild_batch(&raw, base..from).map_err(|e| corrupt(log.dir(), e))?;
    write_atomically(&log.dir().join(REDO_FILE), &kept)?;
    Ok(base)
}

/// Truncates at the boundary that [`prepare`] returned, and appends the saved records again.
pub(super) fn complete(log: &mut Log, boundary: Offset) -> Result<(), LogError> {
    let now = TimestampMs::now();
    if boundary < log.end_offset() {
        // Newest segment first, so that a crash leaves no gap in the log. An empty one may have no file to sync.
        let later: Vec<Offset> = log
            .segments()
            .map(|(base, _)| base)
            .filter(|base| (boundary.next()..log.end_offset()).contains(base))
            .collect();
        for offset in later.into_iter().rev().chain([boundary]) {
            log.delete_from(offset, DeleteCause::Uncommitted, now)?;
            let path = log.dir().join(segment_file_name(log.active_base_offset(), FileKind::Log));
            let synced = File::open(&path).and_then(|file| file.sync_all());
            synced.map_err(|source| LogError::Io { action: "sync", path, source })?;
            sync_dir(log.dir())?;
        }
    }
    redo(log)
}

/// Appends the records of the redo file that the log lacks, and deletes the file.
pub(super) fn redo(log: &mut Log) -> Result<(), LogError> {
    let path = log.dir().join(REDO_FILE);
    let saved = match fs::read(&path) {
        Ok(saved) => Bytes::from(saved),
        Err(e) if e.kind() == ErrorKind::NotFound => return Ok(()),
        Err(source) => return Err(LogError::Io { action: "read", path, source }),
    };
    let header = validate_crc(&saved).map_err(|e| corrupt(&path, e))?;
    let end = log.end_offset();
    let now = TimestampMs::now();
    // A longer log was either never truncated or has the records again.
    if (header.base_offset..header.next_offset()).contains(&end) {
        let bytes = starting_at(&saved, end).map_err(|e| corrupt(&path, e))?;
        let header = BatchHeader::parse(&bytes).map_err(|e| corrupt(&path, e))?;
        log.append_as_follower(&[BatchToAppend { header, bytes: &bytes }], now).map_err(|e| match e {
            AppendError::Log(error) => error,
            other => corrupt(&path, other),
        })?;
    }
    log.flush(log.end_offset(), now)?;
    logbus_removal::delete_file(&path, DeleteCause::Uncommitted)?;
    sync_dir(log.dir())
}
