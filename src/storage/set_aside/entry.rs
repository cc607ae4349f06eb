//! Reads what is set aside in a log directory.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use crate::error::{Error, IoContext as _};
use logbus_log::files::{DirKind, FileKind, parse_dir_name, parse_file_name, read_partition_metadata};
use logbus_model::{SortRows as _, TimestampMs, TopicPartition, Uuid};
use logbus_removal::set_aside::{Manifest, Offsets, TAIL_PREFIX, tails};
use logbus_removal::{FileError, SetAsideCause};

/// The length of an ID, which is the start of the random part of the directory's name.
const ID_LEN: usize = 12;

/// A stray replica, the end of a log, or only the record of a loss.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The name by which an operator refers to it.
    pub id: String,
    /// Its directory.
    pub path: PathBuf,
    /// The directory from `log.dirs` that contains it.
    pub log_dir: PathBuf,
    /// The partition.
    pub partition: TopicPartition,
    /// The topic ID, if the log has a valid one.
    pub topic_id: Option<Uuid>,
    /// Whether it is a whole replica rather than the end of a log.
    pub is_replica: bool,
    /// `None` if it is missing or unreadable, as in a stray directory of Apache Kafka's.
    pub manifest: Option<Manifest>,
    /// The segments, oldest first.
    pub segments: Vec<Segment>,
}

/// A file with records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Segment {
    /// The file.
    pub path: PathBuf,
    /// The offset in its name.
    pub base: i64,
    /// Its size.
    pub bytes: u64,
    /// The time of its last write.
    pub modified: TimestampMs,
}

impl Entry {
    /// Reads the entry in `path`. Returns `None` if there is none, or no longer.
    pub fn read(path: &Path) -> Result<Option<Entry>, FileError> {
        let tail_id = name_of(path).strip_prefix(TAIL_PREFIX);
        let Some(log) = (if tail_id.is_some() { path.parent() } else { Some(path) }) else { return Ok(None) };
        let (Some((named, kind)), Some(log_dir)) = (parse_dir_name(name_of(log)), log.parent()) else {
            return Ok(None);
        };
        let id = match (tail_id, kind) {
            (_, DirKind::Delete) | (None, DirKind::Current | DirKind::Future) => return Ok(None),
            (Some(id), _) => id,
            (None, DirKind::Stray) => {
                name_of(log).rsplit('.').next().and_then(|id| id.get(..ID_LEN)).unwrap_or_default()
            }
        };
        let segments = match segments(path) {
            Err(error) if matches!(error.source.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                return Ok(None);
            }
            listed => listed?,
        };
        let manifest = Manifest::read(path).ok().flatten();
        if tail_id.is_some() && manifest.is_none() && segments.is_empty() {
            // A crash came before its first file.
            return Ok(None);
        }
        // The name of a stray directory truncates a long topic.
        let of_log = if tail_id.is_some() { Manifest::read(log).ok().flatten() } else { manifest.clone() };
        let full_name = of_log.and_then(|manifest| parse_dir_name(&manifest.partition?));
        Ok(Some(Entry {
            id: id.to_owned(),
            path: path.to_owned(),
            log_dir: log_dir.to_owned(),
            partition: full_name.map_or(named, |(partition, _)| partition),
            topic_id: read_partition_metadata(log).ok().flatten(),
            is_replica: tail_id.is_none(),
            manifest,
            segments,
        }))
    }

    /// Returns the size of the records.
    pub fn bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.bytes).sum()
    }

    /// Returns the committed offsets that the partition has lost, if this records a loss.
    pub fn lost(&self) -> Option<Offsets> {
        self.manifest.as_ref()?.lost
    }

    /// Returns the name of the reason.
    pub fn reason(&self) -> &'static str {
        self.manifest.as_ref().map_or("unknown", |manifest| manifest.reason.name())
    }

    /// Returns whether normal operation explains it, so that it needs no attention.
    pub fn is_routine(&self) -> bool {
        use SetAsideCause::{Diverged, NotAssigned, Replaced, Stale, TornTail, UnfinishedMove};
        self.manifest.as_ref().filter(|manifest| manifest.lost.is_none()).is_some_and(|manifest| {
            match manifest.reason {
                Diverged => manifest.unconfirmed_end.is_none(),
                reason => matches!(reason, TornTail | NotAssigned | UnfinishedMove | Stale | Replaced),
            }
        })
    }

    /// Returns when it expires. Without a manifest, it never does.
    pub fn expires(&self, retention_ms: i64) -> Option<TimestampMs> {
        Some(TimestampMs(self.manifest.as_ref()?.at_ms.saturating_add(retention_ms)))
    }
}

fn name_of(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

/// Returns the segments in a directory, oldest first. The files of an unfinished compaction count too.
pub(crate) fn segments(dir: &Path) -> Result<Vec<Segment>, FileError> {
    let mut segments = Vec::new();
    for file in fs::read_dir(dir).at("list", dir)? {
        let path = file.at("list", dir)?.path();
        let Some((base, FileKind::Log, _)) = parse_file_name(name_of(&path)) else { continue };
        let metadata = match fs::metadata(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            found => found.at("stat", &path)?,
        };
        let age = metadata.modified().at("stat", &path)?.duration_since(UNIX_EPOCH).unwrap_or_default();
        let modified = TimestampMs(i64::try_from(age.as_millis()).unwrap_or(i64::MAX));
        segments.push(Segment { path, base: base.0, bytes: metadata.len(), modified });
    }
    segments.sort_rows_by(|a, b| a.path.cmp(&b.path));
    Ok(segments)
}

/// Returns the directories of the entries in one log's directory: its tails, and itself if it is stray.
pub fn paths_in(log: &Path) -> Result<Vec<PathBuf>, FileError> {
    let mut paths = match tails(log) {
        Err(error) if matches!(error.source.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Vec::new(),
        listed => listed?,
    };
    paths.extend(matches!(parse_dir_name(name_of(log)), Some((_, DirKind::Stray))).then(|| log.to_owned()));
    Ok(paths)
}

/// Returns the directories of the logs in a directory from `log.dirs`, including symbolic links.
pub(crate) fn logs(log_dir: &Path) -> Result<Vec<(TopicPartition, DirKind, PathBuf)>, FileError> {
    let mut logs = Vec::new();
    for file in fs::read_dir(log_dir).at("list", log_dir)? {
        let path = file.at("list", log_dir)?.path();
        logs.extend(parse_dir_name(name_of(&path)).map(|(partition, kind)| (partition, kind, path)));
    }
    Ok(logs)
}

/// Returns everything that is set aside in a directory from `log.dirs`.
pub fn list(log_dir: &Path) -> Result<Vec<Entry>, Error> {
    let mut entries = Vec::new();
    for (_, _, log) in logs(log_dir)? {
        for path in paths_in(&log)? {
            entries.extend(Entry::read(&path)?);
        }
    }
    entries.sort_rows_by(|a, b| (&a.partition, &a.path).cmp(&(&b.partition, &b.path)));
    Ok(entries)
}
