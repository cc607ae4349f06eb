//! Rebuilds the indexes of a log from its batches, while no broker has it open. The `.log` files are never modified.

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::check::{Observer, ProblemKind, Replica, Report, SegmentFile, Unverified, ValidBatch};
use super::config::LogConfig;
use super::error::{IoContext, LogError};
use super::files::{FileKind, sync_dir};
use super::index::{Entry, OffsetEntry, TimeEntry};
use super::segment::Segment;
use super::txn_index::{ABORTED_TXN_LEN, AbortedTxn};
use logbus_model::{Offset, TimestampMs};
use logbus_removal::set_aside::{MANIFEST_FILE, Manifest, Tail};
use logbus_removal::{Owner, SetAsideCause, remove_derived, replace_derived};

/// The indexes of a segment, with the size of their entries.
const INDEXES: [(FileKind, usize); 3] = [
    (FileKind::OffsetIndex, OffsetEntry::LEN),
    (FileKind::TimeIndex, TimeEntry::LEN),
    (FileKind::TxnIndex, ABORTED_TXN_LEN),
];

/// The result of verifying an index file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IndexState {
    /// Every entry is correct, and there are enough of them.
    Good,
    /// The file is required but does not exist.
    Missing,
    /// The entries are correct, but more than half of them are missing.
    Sparse,
    /// The index is invalid, for this reason.
    Wrong(String),
}

/// One index of a segment.
#[derive(Clone, Debug)]
pub struct IndexReport {
    /// The kind of index.
    pub kind: FileKind,
    /// The index file.
    pub path: PathBuf,
    /// Number of entries in the file.
    pub found: usize,
    /// Number of entries in the rebuilt index.
    pub made: usize,
    /// The result of the verification.
    pub state: IndexState,
    /// The rebuilt index, or the reason why the batches do not determine it.
    content: Result<Vec<u8>, String>,
}

impl IndexReport {
    /// Returns the reason why the index can be neither verified nor rebuilt, if there is one.
    pub fn obstacle(&self) -> Option<&str> {
        self.content.as_ref().err().map(String::as_str)
    }
}

/// A segment's indexes.
#[derive(Clone, Debug)]
pub struct SegmentIndexes {
    /// The segment's base offset.
    pub base: Offset,
    /// Size of its `.log` file.
    pub bytes: u64,
    /// The position of the first invalid batch and the reason, if any.
    pub torn: Option<(u64, String)>,
    /// Offset, time and transaction index.
    pub indexes: [IndexReport; 3],
}

/// Scans the whole replica and verifies each index. `interval` is `index.interval.bytes`, and `progress` receives the
/// total number of bytes read.
///
/// # Errors
/// [`LogError`] if a file cannot be read.
pub fn plan_indexes(
    replica: &Replica,
    interval: u32,
    progress: &mut dyn FnMut(u64),
) -> Result<(Vec<SegmentIndexes>, Report), LogError> {
    let mut rebuilder = Rebuilder {
        replica,
        interval,
        progress,
        before: 0,
        read: 0,
        segment: None,
        aborted: Vec::new(),
        built: Vec::new(),
    };
    let report = replica.check(&mut rebuilder);
    let damage = report.problems.iter().find(|problem| problem.is_in_log());
    // A broker that finds all indexes trusts the snapshots, where it would otherwise replay the log.
    let has_wrong_snapshot = report.problems.iter().any(|problem| problem.kind == ProblemKind::WrongSnapshot);
    let mut segments = Vec::new();
    for ((segment, check), built) in replica.segments.iter().zip(&report.segments).zip(rebuilder.built) {
        // Even an earlier index may matter: it can hide the records that a damaged segment aborts.
        let obstacle = match damage {
            Some(problem) => Some(format!("the log is damaged at offset {}", problem.offset)),
            None if has_wrong_snapshot => Some("a wrong producer snapshot must be removed first".to_owned()),
            None if replica.is_interrupted() => {
                Some("a broker must first finish a change: start and stop it".to_owned())
            }
            None => check.has_changed.then(|| "the segment is being written".to_owned()),
        };
        let lacks_remote_part = replica.may_be_tiered() && !report.knows_first_transactions;
        let mut indexes = INDEXES.into_iter().zip(built?).map(|((kind, entry_len), (found, content))| {
            let path = segment.sibling(kind);
            let made = content.len() / entry_len;
            let state = state_of(&report, segment, kind, found, made);
            let is_txn = kind == FileKind::TxnIndex;
            let remote = || "no snapshot shows the transactions that began in remote storage".to_owned();
            let obstacle = obstacle.clone().or_else(|| (is_txn && lacks_remote_part).then(remote));
            IndexReport {
                kind,
                path,
                found: found.unwrap_or(0),
                made,
                state,
                content: obstacle.map_or(Ok(content), Err),
            }
        });
        let torn =
            check.problems.iter().find_map(|problem| Some((problem.bytes.as_ref()?.start, problem.detail.clone())));
        if let (Some(offsets), Some(times), Some(aborts)) = (indexes.next(), indexes.next(), indexes.next()) {
            segments.push(SegmentIndexes {
                base: segment.base,
                bytes: check.bytes,
                torn,
                indexes: [offsets, times, aborts],
            });
        }
    }
    Ok((segments, report))
}

/// Classifies an index that has `found` entries, if it exists, where a rebuilt one has `made`.
fn state_of(report: &Report, segment: &SegmentFile, kind: FileKind, found: Option<usize>, made: usize) -> IndexState {
    let path = segment.sibling(kind);
    let is_needed = report.unverified.contains(&Unverified::NoIndexes) && (made > 0 || kind != FileKind::TxnIndex);
    // Only a sealed segment has all of its entries, and only the offset index has them at regular distances.
    let is_regular = kind == FileKind::OffsetIndex && segment.next_base.is_some();
    match (report.problems.iter().find(|problem| problem.file == path), found) {
        (Some(problem), Some(_)) => IndexState::Wrong(problem.detail.clone()),
        (Some(_), None) => IndexState::Missing,
        (None, None) if is_needed => IndexState::Missing,
        (None, Some(found)) if is_regular && found * 2 < made => IndexState::Sparse,
        (None, _) => IndexState::Good,
    }
}

/// The number of entries in each index file of a segment, if it exists, and the rebuilt index.
type Built = [(Option<usize>, Vec<u8>); 3];

struct Rebuilder<'a> {
    replica: &'a Replica,
    interval: u32,
    progress: &'a mut dyn FnMut(u64),
    /// The bytes that were read of earlier segments, and of this one.
    before: u64,
    read: u64,
    segment: Option<Result<Segment, LogError>>,
    aborted: Vec<u8>,
    built: Vec<Result<Built, LogError>>,
}

impl Observer for Rebuilder<'_> {
    fn on_batch(&mut self, index: usize, batch: &ValidBatch) {
        self.read = batch.entry.end();
        (self.progress)(self.before + self.read);
        let segment = self.segment.get_or_insert_with(|| {
            let mut segment =
                Segment::new(Arc::from(&*self.replica.dir), self.replica.segments[index].base, 0, TimestampMs(0));
            segment.reset_indexes(0, &LogConfig::default()).map(|()| segment)
        });
        if let (Ok(segment), true) = (segment, batch.is_placed) {
            segment.index_entry(&batch.entry, self.interval);
        }
    }

    fn on_abort(&mut self, txn: AbortedTxn) {
        self.aborted.extend(txn.encode());
    }

    fn on_segment_end(&mut self, _: usize, [offsets, times, aborts]: [Option<usize>; 3]) {
        self.before += std::mem::take(&mut self.read);
        let aborted = std::mem::take(&mut self.aborted);
        self.built.push(self.segment.take().transpose().map(|segment| {
            let rebuilt = segment.map(|mut segment| segment.scanned_indexes()).unwrap_or_default();
            [(offsets, rebuilt.0), (times, rebuilt.1), (aborts, aborted)]
        }));
    }
}

/// Replaces indexes of one log. Returns the directory in which their files are set aside, if any existed.
///
/// # Errors
/// As for [`IndexReport::write`]. No index is replaced before all old ones are set aside.
pub fn replace_indexes(indexes: &[&IndexReport]) -> Result<Option<PathBuf>, LogError> {
    let Some(dir) = indexes.first().and_then(|index| index.path.parent()) else { return Ok(None) };
    let mut contents = Vec::new();
    for index in indexes {
        let refuse =
            |reason: &String| LogError::corrupt(&index.path, format!("it cannot be rebuilt, because {reason}"));
        contents.push((&index.path, index.content.as_ref().map_err(refuse)?));
    }
    let old: Vec<_> = contents.iter().map(|(path, _)| *path).filter(|path| path.exists()).collect();
    let mut aside = None;
    if !old.is_empty() {
        let tail = Tail::begin(dir, &Manifest::new(SetAsideCause::Replaced, Offset::ZERO, TimestampMs::now()))?;
        let owner = Owner::of(dir)?;
        aside = tail.dir().map(Path::to_owned);
        aside.iter().try_for_each(|aside| owner.adopt(aside).and_then(|()| owner.adopt(&aside.join(MANIFEST_FILE))))?;
        old.into_iter().try_for_each(|path| Owner::of(path)?.adopt(&tail.keep_copy(path)?))?;
    }
    // A broker rebuilds a segment's other indexes only while the offset index is missing, so that one comes last.
    for (path, content) in contents.into_iter().rev() {
        let temporary = path.with_added_extension("tmp");
        remove_derived(&temporary)?;
        let write = || {
            let mut file = File::create_new(&temporary).at("create", &temporary)?;
            Owner::of(&path.with_extension(FileKind::Log.extension()))?.with_mode_of(path).adopt(&temporary)?;
            file.write_all(content).and_then(|()| file.sync_all()).at("write to", &temporary)?;
            Ok::<_, LogError>(replace_derived(&temporary, path)?)
        };
        write().inspect_err(|_| drop(remove_derived(&temporary)))?;
        sync_dir(dir)?;
    }
    Ok(aside)
}
