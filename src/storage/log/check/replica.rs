//! The files in a replica's directory.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use super::log_dir::{Checkpoints, LogDir};
use super::problem::{Problem, ProblemKind};
use crate::error::LogError;
use crate::files::{FileKind, LEADER_EPOCH_FILE, parse_file_name, read_leader_epochs};
use crate::markers::{Marker, Markers};
use crate::open::list_file_names;
use crate::scan::LogEntry;
use logbus_model::{LeaderEpoch, Offset, SortRows as _};
use logbus_removal::set_aside::Manifest;

/// The longest time that a running broker is expected to take between two renames of a compaction, which it syncs.
const MAX_SWAP_PAUSE: Duration = Duration::from_secs(5);

/// A file of batches, and its place in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SegmentFile {
    /// The file.
    pub path: PathBuf,
    /// The offset in its name.
    pub base: Offset,
    /// The base offset of the next segment, if there is one.
    pub next_base: Option<Offset>,
}

impl SegmentFile {
    /// Describes a file without its neighbors.
    pub fn alone(path: &Path, base: Offset) -> SegmentFile {
        SegmentFile { path: path.to_owned(), base, next_base: None }
    }

    /// Returns the path of the segment's file of another kind.
    pub(crate) fn sibling(&self, kind: FileKind) -> PathBuf {
        self.path.with_extension(kind.extension())
    }
}

/// The listing of a replica's directory. It is taken before any segment is read, so that a running broker can only have
/// added to what the checkpoints say.
#[derive(Debug)]
pub struct Replica {
    /// The directory.
    pub dir: PathBuf,
    /// Its name, which is usually that of the partition.
    pub name: String,
    /// The segments in order.
    pub segments: Vec<SegmentFile>,
    /// The indexes and producer snapshots, in order.
    pub(super) derived: Vec<(Offset, FileKind)>,
    pub(super) metadata_snapshots: Vec<PathBuf>,
    pub(super) epochs: Result<Vec<(LeaderEpoch, Offset)>, Problem>,
    pub(super) checkpoints: Checkpoints,
    pub(super) markers: Markers,
    /// The manifest, if the records were set aside. The broker then deletes old segments without updating the leader
    /// epochs, and removes the offset and time indexes.
    pub(super) set_aside: Option<Manifest>,
    /// Whether a compaction was replacing segments.
    pub(super) has_swap: bool,
    /// The cleaned segments that have not taken their place yet.
    pub(super) swaps: Vec<(Offset, PathBuf)>,
    /// Whether segments wait for their removal.
    pub(super) has_retired: bool,
    /// The sorted names of all files.
    names: Vec<String>,
    listed_at: Option<SystemTime>,
}

impl Replica {
    /// Lists the replica in `dir`, with the checkpoints of its parent directory.
    ///
    /// # Errors
    /// [`LogError::Io`] if the directory cannot be listed.
    pub fn open(dir: &Path) -> Result<Replica, LogError> {
        Replica::open_in(dir, &LogDir::read(&LogDir::path_of(dir)))
    }

    /// Like [`Replica::open`], with checkpoints that have been read.
    ///
    /// # Errors
    /// [`LogError::Io`] if the directory cannot be listed.
    pub fn open_in(dir: &Path, log_dir: &LogDir) -> Result<Replica, LogError> {
        let listed_at = modified(dir);
        let epochs = read_epochs(&dir.join(LEADER_EPOCH_FILE));
        let names = sorted_file_names(dir)?;
        let absolute = std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned());
        let name = absolute.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
        let with_suffix = |suffix: &'static str| names.iter().filter(move |name| name.ends_with(suffix));

        // As in Kafka, a segment's name needs no leading zeros.
        let base_of = |name: &String| name.strip_suffix(".log")?.parse().ok().filter(|base| *base >= 0).map(Offset);
        let mut segments: Vec<_> =
            names.iter().filter_map(|name| Some(SegmentFile::alone(&dir.join(name), base_of(name)?))).collect();
        segments.sort_rows_by_key(|segment| segment.base);
        for i in 1..segments.len() {
            segments[i - 1].next_base = Some(segments[i].base);
        }
        let files = names.iter().filter_map(|name| parse_file_name(name));
        let derived = files.filter(|(_, kind, suffix)| *kind != FileKind::Log && suffix.is_empty());
        Ok(Replica {
            dir: dir.to_owned(),
            segments,
            derived: derived.map(|(offset, kind, _)| (offset, kind)).collect(),
            metadata_snapshots: with_suffix(".checkpoint").map(|name| dir.join(name)).collect(),
            epochs,
            checkpoints: log_dir.checkpoints_of(&name),
            markers: Markers::among(&names),
            // The broker also treats an unreadable manifest as none, and deletes nothing from that directory.
            set_aside: Manifest::read(dir).ok().flatten(),
            has_swap: with_suffix(".swap").next().is_some(),
            swaps: with_suffix(".log.swap")
                .filter_map(|name| Some((parse_file_name(name)?.0, dir.join(name))))
                .collect(),
            has_retired: with_suffix(".log.deleted").next().is_some(),
            name,
            names,
            listed_at,
        })
    }

    /// Returns whether a file was created, renamed or removed since the listing.
    pub fn is_outdated(&self) -> bool {
        // The modification time is too coarse to show a change right after the listing.
        modified(&self.dir) != self.listed_at || !sorted_file_names(&self.dir).is_ok_and(|names| names == self.names)
    }

    /// Returns whether the listing shows a compaction that was replacing segments moments ago, and is likely to finish.
    pub fn is_being_compacted(&self) -> bool {
        let age = self.listed_at.and_then(|at| at.elapsed().ok());
        self.has_swap && age.is_some_and(|age| age < MAX_SWAP_PAUSE)
    }

    /// Returns the offset below which records were deleted by order, although a segment may still have them.
    pub fn log_start(&self) -> Offset {
        let of_manifest = self.set_aside.as_ref().map(|manifest| Offset(manifest.log_start));
        self.checkpoints.log_start.max(self.markers.get(Marker::StartsAt)).max(of_manifest).unwrap_or_default()
    }

    /// Returns the offset at which the leader epochs start. A copy has no other sign of its log start offset.
    pub fn epochs_start(&self) -> Option<Offset> {
        self.epochs.as_ref().ok()?.first().map(|(_, start)| *start)
    }

    /// Returns whether the record at `offset` of a batch was deleted by order, or `None` if only the leader epochs suggest it.
    /// They start at the log start offset too, but also where a migration has reset them.
    pub fn is_deleted(&self, batch: &LogEntry, offset: Offset) -> Option<bool> {
        let has_epoch = batch.header.is_some_and(|header| header.leader_epoch != LeaderEpoch::NONE);
        let is_deleted = offset < self.log_start();
        (is_deleted || !has_epoch || self.epochs_start().is_none_or(|start| start <= offset)).then_some(is_deleted)
    }

    /// Returns whether records below the first segment may be in remote storage. Kafka's only sign of that is a log start
    /// offset below the first segment.
    pub(crate) fn may_be_tiered(&self) -> bool {
        let is_below = |start: Offset| self.segments.first().is_some_and(|first| start < first.base);
        self.markers.get(Marker::TieredFrom).is_some()
            || (!self.checkpoints.is_logbus && self.checkpoints.log_start.is_some_and(is_below))
    }

    /// Returns whether the broker must finish a change before the indexes are reliable.
    pub(crate) fn is_interrupted(&self) -> bool {
        self.has_swap
            || [Marker::TruncatingTo, Marker::RebuildingFrom].iter().any(|marker| self.markers.get(*marker).is_some())
    }

    /// Returns whether the broker has written the indexes and the leader epochs of the active segment.
    pub(super) fn was_closed(&self) -> bool {
        self.checkpoints.was_closed && !self.is_interrupted()
    }

    pub(super) fn is_metadata_log(&self) -> bool {
        self.name.starts_with("__cluster_metadata-")
    }

    pub(super) fn snapshot_offsets(&self) -> impl DoubleEndedIterator<Item = Offset> {
        self.derived.iter().filter(|(_, kind)| *kind == FileKind::Snapshot).map(|(offset, _)| *offset)
    }
}

fn sorted_file_names(dir: &Path) -> Result<Vec<String>, LogError> {
    let mut names = list_file_names(dir)?;
    names.sort_rows();
    Ok(names)
}

fn modified(dir: &Path) -> Option<SystemTime> {
    fs::metadata(dir).and_then(|dir| dir.modified()).ok()
}

fn read_epochs(path: &Path) -> Result<Vec<(LeaderEpoch, Offset)>, Problem> {
    // Kafka leaves the file empty until the log has its first epoch.
    if fs::metadata(path).is_ok_and(|file| file.len() == 0) {
        return Ok(Vec::new());
    }
    let epochs = read_leader_epochs(path)
        .map_err(|error| Problem::from_error(ProblemKind::CorruptEpochs, path, Offset::ZERO, &error))?;
    match epochs.windows(2).all(|pair| pair[0].0 < pair[1].0 && pair[0].1 <= pair[1].1) {
        true => Ok(epochs),
        false => Err(Problem::new(ProblemKind::CorruptEpochs, path, Offset::ZERO, "its entries are out of order")),
    }
}
