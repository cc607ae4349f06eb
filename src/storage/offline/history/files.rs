//! Reads metadata records from a directory of segments and snapshots, or from a single file.

use std::io;
use std::path::{Path, PathBuf};

use super::state::History;
use crate::dump::segments;
use crate::metadata_tree::{TreeError, each_batch};
use logbus_model::SortRows as _;

/// The directory of the metadata log in `metadata.log.dir`.
const METADATA: &str = "__cluster_metadata-0";

/// An error from reading a metadata log.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    /// A directory cannot be listed.
    #[error("cannot read {}: {source}", .path.display())]
    Io {
        /// The directory.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// There is nothing to read.
    #[error("{} contains no metadata log segments or snapshots", .0.display())]
    Nothing(PathBuf),
    /// A file cannot be read.
    #[error("cannot read {}: {source}", .path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: TreeError,
    },
}

/// Reads a `.log` or `.checkpoint` file, the metadata log's directory, or its parent. If the first segments were
/// deleted, the history starts with a snapshot.
pub fn read(path: &Path) -> Result<History, HistoryError> {
    let mut history = History::default();
    let mut from = 0;
    for file in files(path)? {
        let is_snapshot = file.extension().is_some_and(|extension| extension == "checkpoint");
        let snapshot_end = is_snapshot.then(|| snapshot_end(&file)).flatten();
        let result = each_batch(&file, |batch| {
            if let Some(end) = snapshot_end {
                history.apply_snapshot_batch(batch, end);
            } else if batch.header.last_offset().get() >= from {
                history.apply_batch(batch);
            }
        });
        result.map_err(|source| HistoryError::File { path: file.clone(), source })?;
        if let Some(end) = snapshot_end {
            from = end;
        }
    }
    history.finish();
    Ok(history)
}

fn files(path: &Path) -> Result<Vec<PathBuf>, HistoryError> {
    let io = |source| HistoryError::Io { path: path.to_path_buf(), source };
    if !path.metadata().map_err(io)?.is_dir() {
        return Ok(vec![path.to_path_buf()]);
    }
    let inner = path.join(METADATA);
    let directory = if inner.is_dir() { inner } else { path.to_path_buf() };
    let logs = segments(&directory).map_err(io)?;
    let mut snapshots = Vec::new();
    for entry in std::fs::read_dir(&directory).map_err(io)? {
        let file = entry.map_err(io)?.path();
        if file.extension().is_some_and(|extension| extension == "checkpoint")
            && let Some(end) = snapshot_end(&file)
        {
            snapshots.push((end, file));
        }
    }
    snapshots.sort_rows();
    let first = logs.first().map(|(_, base)| *base);
    let snapshot = match first {
        Some(0) => None,
        // Use the oldest snapshot that leaves no gap before the log.
        Some(base) => snapshots.into_iter().find(|(end, _)| *end >= base),
        None => snapshots.pop(),
    };
    let all: Vec<PathBuf> =
        snapshot.into_iter().map(|(_, file)| file).chain(logs.into_iter().map(|(log, _)| log)).collect();
    if all.is_empty() { Err(HistoryError::Nothing(path.to_path_buf())) } else { Ok(all) }
}

/// Parses a snapshot's end offset from its file name.
fn snapshot_end(file: &Path) -> Option<i64> {
    file.file_stem()?.to_str()?.split_once('-')?.0.parse().ok()
}
