//! Reads metadata records from a directory of segments and snapshots, or from a single file.

use std::io;
use std::path::{Path, PathBuf};

use super::state::History;
use crate::dump::segments;
use crate::metadata_tree::{Image, MetadataBatch, Node, TreeError, each_batch, replay, tree_of};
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
    each_batch_of_log(path, &mut |batch, snapshot_end| match snapshot_end {
        Some(end) => history.apply_snapshot_batch(batch, end),
        None => history.apply_batch(batch),
    })?;
    history.finish();
    Ok(history)
}

/// Like [`read`], and returns the final image as the tree of the metadata shell.
pub fn read_tree(path: &Path, version: &str, commit: &str) -> Result<Node, HistoryError> {
    let mut image = Image::default();
    each_batch_of_log(path, &mut |batch, _| replay(&mut image, batch))?;
    Ok(tree_of(&image, version, commit))
}

/// Calls `visit` for every data batch in order. A batch of a snapshot comes with the snapshot's end offset.
fn each_batch_of_log(path: &Path, visit: &mut dyn FnMut(&MetadataBatch, Option<i64>)) -> Result<(), HistoryError> {
    let files = files(path)?;
    let mut from = 0;
    for (index, file) in files.iter().enumerate() {
        let is_snapshot = file.extension().is_some_and(|extension| extension == "checkpoint");
        let snapshot_end = is_snapshot.then(|| snapshot_end(file)).flatten();
        let result = each_batch(file, !is_snapshot && index + 1 == files.len(), |batch| {
            if snapshot_end.is_some() || batch.header.last_offset().get() >= from {
                visit(batch, snapshot_end);
            }
        });
        result.map_err(|source| HistoryError::File { path: file.clone(), source })?;
        from = snapshot_end.unwrap_or(from);
    }
    Ok(())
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
