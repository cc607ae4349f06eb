//! Verifies the indexes of a stopped broker's partitions against their batches, and rebuilds the invalid ones.

use std::ops::Range;
use std::path::{Path, PathBuf};

use serde::Serialize;

use logbus_log::check::{Replica, Report};
use logbus_log::files::{DirLock, FileKind, META_PROPERTIES_FILE};
use logbus_log::{IndexReport, IndexState, LogError, plan_indexes, replace_indexes};
use logbus_model::SortRows as _;
use logbus_removal::Owner;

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
    /// `ok`, `missing`, `sparse` or `wrong`; or `unknown` if the log is too damaged to verify and rebuild it.
    pub state: &'static str,
    /// The reason, if the state is `wrong` or `unknown`.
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
    let acquire = |dir: &Path| Owner::of(dir)?.keep(&dir.join(".lock"), || DirLock::try_acquire(dir));
    parents.into_iter().map(|dir| acquire(&dir)?.ok_or(ReindexError::Locked(dir))).collect()
}

/// Verifies every index of a partition and, unless `dry_run` is set, rebuilds those that are missing, sparse or wrong.
/// `interval` is `index.interval.bytes`.
///
/// # Errors
/// [`LogError`] if a file cannot be read or written, or if damage in the log prevents an index from being rebuilt.
pub fn reindex(
    partition: &Path,
    interval: u32,
    dry_run: bool,
    progress: &mut dyn FnMut(u64),
) -> Result<Vec<Index>, LogError> {
    let replica = Replica::open(partition)?;
    let Repair { indexes, .. } = repair(&replica, 0..replica.segments.len(), interval, dry_run, progress)?;
    match indexes.iter().find(|index| index.state == "unknown" && !dry_run) {
        Some(index) => {
            Err(LogError::Corrupt { path: partition.to_owned(), reason: index.reason.clone().unwrap_or_default() })
        }
        None => Ok(indexes),
    }
}

/// The result of [`repair`].
#[derive(Debug)]
pub struct Repair {
    /// Every index that exists or should.
    pub indexes: Vec<Index>,
    /// The check of the replica before any index was rebuilt.
    pub report: Report,
    /// The directory with the indexes that were replaced.
    pub set_aside: Option<PathBuf>,
}

/// Like [`reindex`], for a range of the segments. Damage in the log is no error: the indexes that it affects are left unchanged.
pub fn repair(
    replica: &Replica,
    range: Range<usize>,
    interval: u32,
    dry_run: bool,
    progress: &mut dyn FnMut(u64),
) -> Result<Repair, LogError> {
    let (segments, report) = plan_indexes(replica, interval, progress)?;
    let is_rebuilt = |index: &IndexReport| !dry_run && index.state != IndexState::Good && index.obstacle().is_none();
    let all = segments[range].iter().flat_map(|segment| segment.indexes.iter().map(move |index| (segment, index)));
    let set_aside =
        replace_indexes(&all.clone().map(|(_, index)| index).filter(|index| is_rebuilt(index)).collect::<Vec<_>>())?;
    // Most segments need no transaction index.
    let is_unused = |index: &IndexReport| {
        index.kind == FileKind::TxnIndex && index.state == IndexState::Good && index.found + index.made == 0
    };
    let indexes = all.filter(|(_, index)| !is_unused(index)).map(|(segment, index)| {
        let (state, reason) = match (index.obstacle(), &index.state) {
            (Some(obstacle), _) => ("unknown", Some(obstacle.to_owned())),
            (None, IndexState::Good) => ("ok", None),
            (None, IndexState::Missing) => ("missing", None),
            (None, IndexState::Sparse) => ("sparse", None),
            (None, IndexState::Wrong(reason)) => ("wrong", Some(reason.clone())),
        };
        Index {
            partition: replica.name.clone(),
            segment: segment.base.0,
            index: match index.kind {
                FileKind::TimeIndex => "time",
                FileKind::TxnIndex => "transaction",
                _ => "offset",
            },
            file: index.path.clone(),
            found: index.found,
            entries: index.made,
            state,
            reason,
            torn_at: segment.torn.as_ref().map(|(at, _)| *at),
            rebuilt: is_rebuilt(index),
        }
    });
    Ok(Repair { indexes: indexes.collect(), report, set_aside })
}
