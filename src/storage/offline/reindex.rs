//! Verifies the indexes of a stopped broker's partitions against their batches, and rebuilds the invalid ones.

use std::path::{Path, PathBuf};

use serde::Serialize;

use logbus_log::files::{DirLock, FileKind, META_PROPERTIES_FILE};
use logbus_log::{IndexState, LogError, check_indexes};
use logbus_model::SortRows as _;

/// An error that prevents indexes from being verified.
#[derive(Debug, thiserror::Error)]
pub enum ReindexError {
    /// A broker holds the lock on the directory.
    #[error("{} is locked by a running broker", .0.display())]
    Locked(PathBuf),
    /// A storage error.
    #[error(transparent)]
    Log(#[from] LogError),
}

/// One index of one segment.
#[derive(Clone, Debug, Serialize)]
pub struct Index {
    /// The name of the partition's directory.
    pub partition: String,
    /// The base offset of its segment.
    pub segment: i64,
    /// `offset`, `time` or `transaction`.
    pub index: &'static str,
    /// The file.
    pub file: PathBuf,
    /// Number of entries in the file.
    pub found: usize,
    /// Number of entries in the rebuilt index.
    pub entries: usize,
    /// `ok`, `missing`, `sparse` or `wrong`.
    pub state: &'static str,
    /// The reason, if the state is `wrong`.
    pub reason: Option<String>,
    /// The position of the segment's first invalid batch, if any.
    pub torn_at: Option<u64>,
    /// Whether it was rebuilt.
    pub rebuilt: bool,
}

/// Locks the log directories of these partitions, so that no broker can use them while the locks are held.
///
/// # Errors
/// [`ReindexError::Locked`] if a broker is already using one.
pub fn lock(partitions: &[PathBuf]) -> Result<Vec<DirLock>, ReindexError> {
    let canonical = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_path_buf());
    let mut parents: Vec<PathBuf> =
        partitions.iter().filter_map(|partition| Some(canonical(partition).parent()?.to_path_buf())).collect();
    parents.sort_rows();
    parents.dedup();
    // A standalone copy of a partition is not in a log directory, so it needs no lock.
    parents.retain(|dir| dir.join(".lock").exists() || dir.join(META_PROPERTIES_FILE).exists());
    parents.into_iter().map(|dir| DirLock::try_acquire(&dir)?.ok_or(ReindexError::Locked(dir))).collect()
}

/// Verifies every index of a partition and, unless `dry_run` is set, rebuilds those that are missing, sparse or wrong.
/// `interval` is `index.interval.bytes`.
///
/// # Errors
/// [`LogError`] if a file cannot be read or written.
pub fn reindex(
    partition: &Path,
    interval: u32,
    dry_run: bool,
    progress: &mut dyn FnMut(u64),
) -> Result<Vec<Index>, LogError> {
    let name = std::path::absolute(partition).unwrap_or_else(|_| partition.to_path_buf());
    let name = name.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    let mut rows = Vec::new();
    for segment in check_indexes(partition, interval, progress)? {
        for index in segment.indexes {
            let is_good = index.state == IndexState::Good;
            if index.kind == FileKind::TxnIndex && is_good && index.made == 0 {
                // The segment needs no transaction index.
                continue;
            }
            if !is_good && !dry_run {
                index.write()?;
            }
            let (state, reason) = match index.state {
                IndexState::Good => ("ok", None),
                IndexState::Missing => ("missing", None),
                IndexState::Sparse => ("sparse", None),
                IndexState::Wrong(reason) => ("wrong", Some(reason)),
            };
            rows.push(Index {
                partition: name.clone(),
                segment: segment.base.0,
                index: match index.kind {
                    FileKind::TimeIndex => "time",
                    FileKind::TxnIndex => "transaction",
                    _ => "offset",
                },
                file: index.path,
                found: index.found,
                entries: index.made,
                state,
                reason,
                torn_at: segment.torn.as_ref().map(|(at, _)| *at),
                rebuilt: !is_good && !dry_run,
            });
        }
    }
    Ok(rows)
}
