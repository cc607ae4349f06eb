//! The segment files of the metadata log, used by both voters and observers.
//!
//! The start offset of the [`Log`] is always the base offset of its first segment, even if a snapshot ends later. Apache
//! Kafka opens the log that way, and fails after a truncation unless the leader epochs cover every record from there on.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::disk::is_temporary;
use super::retention::Retention;
use super::{QuorumSettings, truncation};
use logbus_log::files::{
    FileKind, LEADER_EPOCH_FILE, parse_file_name, read_leader_epochs, segment_file_name, sync_dir,
};
use logbus_log::storage::CheckpointName;
use logbus_log::{Log, LogConfig, LogError, RecoverySpec};
use logbus_model::{Offset, SortRows as _, TimestampMs};
use logbus_removal::DeleteCause;

/// Opens the log in `dir`, which continues `snapshot`. All its records are durable afterwards.
///
/// No recovery point is stored, so the checksum of every batch after the snapshot is verified.
pub(super) fn open(settings: &QuorumSettings, dir: &Path, snapshot: Option<CheckpointName>) -> Result<Log, LogError> {
    let now = TimestampMs::now();
    let config = LogConfig {
        segment_bytes: settings.segment_bytes,
        file_delete_delay_ms: 0,
        retention_ms: None,
        retention_bytes: None,
        ..LogConfig::default()
    };
    let snapshot_end = snapshot.map_or(Offset::ZERO, |name| name.end);
    let bases = base_offsets(dir)?;
    let start = bases.first().map_or(snapshot_end, |first| snapshot_end.min(*first));
    // Earlier releases dropped the epochs before the snapshot. Recovery restores those of the batches that it scans.
    let recovery_point = if has_epochs_from(dir, start)? { snapshot_end } else { start };
    for base in &bases[bases.partition_point(|base| *base <= snapshot_end).saturating_sub(1)..] {
        sync_and_evict(dir.join(segment_file_name(*base, FileKind::Log)))?;
    }
    let spec = RecoverySpec { recovery_point, log_start_offset: start, only_torn: true, ..RecoverySpec::default() };
    let (mut log, report) = Log::open(dir, Arc::new(config), spec, now)?;
    for note in &report.notes {
        tracing::warn!("metadata log: {note}");
    }
    // First, because the batch that a truncation split may begin before the snapshot's end.
    truncation::redo(&mut log)?;
    if let Some(snapshot) = snapshot {
        restart_if_behind(&mut log, snapshot)?;
    }
    remove_partial_snapshots(dir)?;
    log.flush(log.end_offset(), now)?;
    sync_dir(dir)?;
    Ok(log)
}

fn list(dir: &Path) -> Result<Vec<PathBuf>, LogError> {
    match fs::read_dir(dir).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect()) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Vec::new()),
        listed => listed.map_err(|source| LogError::Io { action: "list", path: dir.to_owned(), source }),
    }
}

/// Returns the base offsets of the segments, in ascending order.
fn base_offsets(dir: &Path) -> Result<Vec<Offset>, LogError> {
    let base = |path: PathBuf| match parse_file_name(path.file_name()?.to_str()?)? {
        (base, FileKind::Log, "") => Some(base),
        _ => None,
    };
    let mut bases: Vec<Offset> = list(dir)?.into_iter().filter_map(base).collect();
    bases.sort_rows();
    Ok(bases)
}

fn has_epochs_from(dir: &Path, start: Offset) -> Result<bool, LogError> {
    match read_leader_epochs(&dir.join(LEADER_EPOCH_FILE)) {
        Ok(epochs) => Ok(epochs.first().is_some_and(|(_, first)| *first <= start)),
        Err(LogError::Corrupt { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Makes recovery read what the disk holds. The writes of a killed process may be only in the page cache. So may those
/// whose sync failed, and no later sync writes them.
fn sync_and_evict(path: PathBuf) -> Result<(), LogError> {
    let evicted = File::open(&path).and_then(|file| {
        file.sync_data()?;
        Ok(logbus_platform::file::evict(&file, 0, None)?)
    });
    evicted.map_err(|source| LogError::Io { action: "sync", path, source })
}

/// Empties a log that does not lead up to a snapshot from the leader (`KafkaRaftLog.truncateToLatestSnapshot`).
fn restart_if_behind(log: &mut Log, snapshot: CheckpointName) -> Result<(), LogError> {
    if log.end_offset() < snapshot.end || log.latest_epoch().is_some_and(|epoch| epoch < snapshot.epoch) {
        log.start_over(snapshot.end, DeleteCause::Snapshotted, TimestampMs::now())?;
    }
    Ok(())
}

/// Makes the log continue a new snapshot.
pub(super) fn on_snapshot(log: &mut Log, snapshot: CheckpointName, retention: Retention) -> Result<(), LogError> {
    restart_if_behind(log, snapshot)?;
    maintain(log, snapshot.end, retention)
}

/// Enforces the retention limits, and writes the indexes with which recovery skips the history. Without free space or
/// file descriptors, this is left to the next call.
pub(super) fn maintain(log: &mut Log, snapshot_end: Offset, retention: Retention) -> Result<(), LogError> {
    match retention.enforce(log, snapshot_end).and_then(|()| log.checkpoint_unsynced()) {
        Err(error) if is_temporary(&error) && log.fence_cause().is_none() => Ok(()),
        result => result,
    }
}

/// Deletes partial snapshots left by an interrupted write or transfer.
pub(super) fn remove_partial_snapshots(dir: &Path) -> Result<(), LogError> {
    for path in list(dir)?.into_iter().filter(|path| path.extension().is_some_and(|extension| extension == "part")) {
        logbus_removal::delete_file(&path, DeleteCause::Abandoned)?;
    }
    Ok(())
}
