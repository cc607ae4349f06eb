//! The segment files of the metadata log, used by both voters and observers.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use super::{QuorumSettings, truncation};
use logbus_log::{Log, LogConfig, LogError, RecoverySpec};
use logbus_model::{Offset, TimestampMs};

/// Opens the log in `dir`. It starts at `start`, the end offset of the latest snapshot.
///
/// No recovery point is stored, so the checksum of every batch is verified. Snapshots keep the log short enough for
/// that.
pub(super) fn open(settings: &QuorumSettings, dir: &Path, start: Offset) -> Result<Log, LogError> {
    let now = TimestampMs::now();
    let config = LogConfig {
        segment_bytes: settings.segment_bytes,
        file_delete_delay_ms: 0,
        retention_ms: None,
        retention_bytes: None,
        ..LogConfig::default()
    };
    let spec =
        RecoverySpec { recovery_point: start, log_start_offset: start, only_torn: true, ..RecoverySpec::default() };
    let (mut log, report) = Log::open(dir, Arc::new(config), spec, now)?;
    for note in &report.notes {
        tracing::warn!("metadata log: {note}");
    }
    if log.end_offset() < start {
        // The snapshot was installed, but the log was not yet advanced to it.
        log.truncate_fully_and_start_at(start, now)?;
    }
    truncation::redo(&mut log)?;
    remove_partial_snapshots(dir)?;
    Ok(log)
}

/// Deletes partial snapshots left by an interrupted write or transfer.
pub(super) fn remove_partial_snapshots(dir: &Path) -> Result<(), LogError> {
    let failed = |action, path: &Path, source| LogError::Io { action, path: path.to_owned(), source };
    for entry in fs::read_dir(dir).map_err(|e| failed("list", dir, e))? {
        let path = entry.map_err(|e| failed("list", dir, e))?.path();
        if path.extension().is_some_and(|extension| extension == "part") {
            fs::remove_file(&path).map_err(|e| failed("delete", &path, e))?;
        }
    }
    Ok(())
}
