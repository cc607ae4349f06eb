//! Puts records that were set aside back into their partition, on a stopped node.
//!
//! Whatever is in the way is set aside. The entry goes last, so an interrupted restore is finished by running it again.

mod checkpoints;
mod tail;

use std::ops::Range;
use std::path::{Path, PathBuf};

use crate::deletion::LOST_END_FILE;
use crate::derived::remove_indexes;
use crate::entry::{logs, segments};
use crate::error::IoContext as _;
use crate::{Entry, Error, batches, list};
use logbus_log::files::{DirKind, DirLock, distrust_checkpoints, read_partition_metadata, stray_dir_name};
use logbus_model::{Offset, TimestampMs};
use logbus_removal::set_aside::{self, MANIFEST_FILE, Manifest};
use logbus_removal::{Owner, SetAsideCause, remove_derived, rename, sync_dir};
use logbus_tiering::{SNAPSHOT_FILE, Snapshot};

/// The start of the name of a marker of `logbus-log`.
const START_MARKER: &str = "logbus-starts-at-";
/// The same for the marker of a log that has records only in the bucket.
const TIERED_MARKER: &str = "logbus-tiered-from-";

/// The result of a restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restored {
    /// The log's directory.
    pub path: PathBuf,
    /// The restored offsets.
    pub offsets: Range<i64>,
    /// The offsets between the log and the restored records, which neither has.
    pub gap: Option<Range<i64>>,
    /// The bytes that are not valid batches. Their files stay set aside.
    pub invalid_bytes: u64,
    /// The IDs of what was in the way, and is now set aside.
    pub replaced: Vec<String>,
    /// The size of the records that were in the way.
    pub replaced_bytes: u64,
}

/// Restores an entry. `log_dirs` are the node's log directories, which include the entry's.
pub fn restore(entry: &Entry, log_dirs: &[PathBuf], now: TimestampMs) -> Result<Restored, Error> {
    run(entry, log_dirs, now, false)
}

/// Returns what [`restore`] would do, without changing a log. The result has no IDs in `replaced`.
pub fn preview_restore(entry: &Entry, log_dirs: &[PathBuf], now: TimestampMs) -> Result<Restored, Error> {
    run(entry, log_dirs, now, true)
}

fn run(entry: &Entry, log_dirs: &[PathBuf], now: TimestampMs, is_preview: bool) -> Result<Restored, Error> {
    let owner = Owner::of(&entry.path)?;
    let _locks = log_dirs.iter().map(|dir| lock(dir, &owner)).collect::<Result<Vec<_>, _>>()?;
    // A broker may have changed it before it stopped.
    let gone = || refuse(format!("{} no longer exists", entry.id), "list what is set aside again");
    let entry = Entry::read(&entry.path)?.ok_or_else(gone)?;
    let restore = Restore { entry: &entry, log_dirs, owner, now, is_preview };
    if entry.is_replica { restore.replica() } else { restore.tail() }
}

fn lock(log_dir: &Path, owner: &Owner) -> Result<DirLock, Error> {
    let lock = owner.keep(&log_dir.join(".lock"), || DirLock::try_acquire(log_dir))?;
    lock.ok_or_else(|| refuse(format!("a running broker uses {}", log_dir.display()), "stop the broker first"))
}

fn refuse(problem: String, hint: impl Into<String>) -> Error {
    Error::Refused { problem, hint: hint.into() }
}

struct Restore<'a> {
    entry: &'a Entry,
    log_dirs: &'a [PathBuf],
    owner: Owner,
    now: TimestampMs,
    is_preview: bool,
}

impl Restore<'_> {
    fn replica(&self) -> Result<Restored, Error> {
        let Entry { partition, path: stray, log_dir, .. } = self.entry;
        let in_the_way = self.live_logs()?;
        in_the_way.iter().try_for_each(|log| self.check_topic_id(log))?;
        in_the_way.iter().try_for_each(|log| self.refuse_tiered(log))?;
        let log_start = self.log_start(self.log_dirs)?;
        let mut end = None;
        for segment in self.entry.segments.iter().rev() {
            if end.is_none() {
                end = batches::summarize(&segment.path, segment.base)?.end();
            }
        }
        let first = self.entry.segments.first().map_or(0, |first| first.base).max(log_start);
        let end = self.check_has_records(end, log_start)?;
        let mut replaced_bytes = 0;
        for log in &in_the_way {
            replaced_bytes += segments(log)?.iter().map(|segment| segment.bytes).sum::<u64>();
        }
        let path = log_dir.join(partition.to_string());
        let mut restored = Restored {
            path: path.clone(),
            offsets: first..end,
            gap: None,
            invalid_bytes: 0,
            replaced: Vec::new(),
            replaced_bytes,
        };
        if self.is_preview {
            return Ok(restored);
        }

        for log in &in_the_way {
            let dir = log.parent().unwrap_or(log_dir);
            let aside = log.with_file_name(stray_dir_name(partition));
            let manifest =
                Manifest::new(SetAsideCause::Replaced, Offset(checkpoints::log_start(dir, partition)?), self.now);
            set_aside::replica(log, &aside, partition, manifest)?;
            self.owner.adopt(&aside.join(MANIFEST_FILE))?;
            restored.replaced.extend(Entry::read(&aside)?.map(|entry| entry.id));
        }
        for dir in self.log_dirs.iter().filter(|dir| *dir != log_dir) {
            checkpoints::forget(dir, partition, &self.owner)?;
        }
        checkpoints::reset(log_dir, partition, log_start, &self.owner)?;
        prepare_recovery(stray, log_start, &self.owner)?;
        remove_indexes(stray)?;
        checkpoints::raise_high_watermark(log_dir, partition, end, &self.owner)?;
        rename(stray, &path)?;
        sync_dir(log_dir)?;
        for name in [MANIFEST_FILE, LOST_END_FILE] {
            remove_derived(&path.join(name))?;
        }
        sync_dir(&path)?;
        Ok(restored)
    }

    /// Returns the partition's current and future logs on this node.
    fn live_logs(&self) -> Result<Vec<PathBuf>, Error> {
        let mut found = Vec::new();
        for dir in self.log_dirs {
            let own = logs(dir)?.into_iter().filter(|(partition, ..)| *partition == self.entry.partition);
            let live = own.filter(|(_, kind, _)| matches!(kind, DirKind::Current | DirKind::Future));
            found.extend(live.map(|(.., path)| path));
        }
        Ok(found)
    }

    fn check_topic_id(&self, log: &Path) -> Result<(), Error> {
        let Entry { id, topic_id, partition, path, .. } = self.entry;
        let problem = match (read_partition_metadata(log).ok().flatten(), topic_id) {
            _ if !log.is_dir() => format!("{} is in the way, and is not a readable directory", log.display()),
            (Some(live), Some(own)) if live != *own => {
                format!("{id} has topic ID {own}, but {partition} now has {live}, so the topic was recreated")
            }
            (Some(live), None) => format!("{id} has no topic ID, so it may not belong to the topic with ID {live}"),
            _ => return Ok(()),
        };
        Err(refuse(problem, format!("`logbus dump-log {} -p` prints the records", path.display())))
    }

    /// Refuses to replace records of a tiered log. The bucket would keep them, and the leader would continue after them.
    fn refuse_tiered(&self, log: &Path) -> Result<(), Error> {
        let Entry { id, partition, path, .. } = self.entry;
        let topic_id = read_partition_metadata(log).ok().flatten();
        let lists_uploads = |log_dir: &PathBuf| {
            let snapshot =
                std::fs::read(log_dir.join(SNAPSHOT_FILE)).ok().and_then(|file| Snapshot::decode(&file).ok());
            snapshot.is_some_and(|snapshot| {
                let mut uploaded = snapshot.catalog.partitions().map(|(remote, _)| remote);
                uploaded.any(|remote| Some(remote.topic_id) == topic_id && remote.partition == partition.partition)
            })
        };
        let mut files = std::fs::read_dir(log).at("list", log)?.flatten();
        let has_marker = files.any(|file| file.file_name().as_encoded_bytes().starts_with(TIERED_MARKER.as_bytes()));
        if !has_marker && !self.log_dirs.iter().any(lists_uploads) {
            return Ok(());
        }
        let problem =
            format!("{id} would replace records of {partition}, but a restore cannot replace them in its bucket");
        let hint = format!(
            "`logbus dump-log {} -p` prints the records, and `logbus produce` writes them back",
            path.display()
        );
        Err(refuse(problem, hint))
    }

    /// Returns the offset below which the partition's records were deleted by order.
    fn log_start(&self, log_dirs: &[PathBuf]) -> Result<i64, Error> {
        let mut entries = Vec::new();
        for dir in self.log_dirs {
            entries.extend(list(dir)?.into_iter().filter(|other| other.partition == self.entry.partition));
        }
        // An interrupted restore may have set the live log aside, with the only record of its start.
        let is_replaced =
            |other: &&Entry| other.topic_id == self.entry.topic_id && other.reason() == SetAsideCause::Replaced.name();
        let replaced = entries.iter().filter(is_replaced).filter_map(|other| other.manifest.as_ref());
        let mut starts = Vec::from_iter(replaced.map(|manifest| manifest.log_start));
        for dir in log_dirs {
            starts.push(checkpoints::log_start(dir, &self.entry.partition)?);
        }
        for log in self.live_logs()?.into_iter().chain([self.entry.path.clone()]) {
            starts.extend(start_markers(&log)?.into_iter().map(|(start, _)| start));
        }
        let ordered = starts.into_iter().filter(|start| !entries.iter().any(|other| other.is_lost_end(*start)));
        Ok(ordered.chain(self.entry.manifest.as_ref().map(|manifest| manifest.log_start)).max().unwrap_or(0))
    }

    /// Returns the end offset, if any record is left to restore.
    fn check_has_records(&self, end: Option<i64>, log_start: i64) -> Result<i64, Error> {
        let id = &self.entry.id;
        let problem = match end {
            Some(end) if end > log_start => return Ok(end),
            Some(_) => format!("all records of {id} were deleted by order: the log starts at offset {log_start}"),
            None => format!("{id} has no complete batch to restore"),
        };
        Err(refuse(problem, format!("--discard {id} removes it")))
    }
}

/// Returns the markers that hold a log's start offset while its disk is too full for the checkpoint file.
fn start_markers(log: &Path) -> Result<Vec<(i64, PathBuf)>, Error> {
    let files = std::fs::read_dir(log).at("list", log)?.flatten();
    let start = |file: &std::fs::DirEntry| file.file_name().to_str()?.strip_prefix(START_MARKER)?.parse().ok();
    Ok(files.filter_map(|file| Some((start(&file)?, file.path()))).collect())
}

/// Makes recovery verify the whole log, and start it at `log_start`.
fn prepare_recovery(log: &Path, log_start: i64, owner: &Owner) -> Result<(), Error> {
    for (_, marker) in start_markers(log)?.iter().filter(|(start, _)| *start > log_start) {
        remove_derived(marker)?;
    }
    distrust_checkpoints(log, Offset(log_start))?;
    for file in std::fs::read_dir(log).at("list", log)?.flatten() {
        if file.file_name().as_encoded_bytes().starts_with(b"logbus-") {
            owner.adopt(&file.path())?;
        }
    }
    Ok(())
}

/// Returns the segments of a live log, without those that wait for their removal.
fn live_segments(log: &Path) -> Result<Vec<crate::Segment>, Error> {
    let mut all = segments(log)?;
    if all.iter().any(|segment| segment.path.extension().is_some_and(|suffix| suffix == "swap")) {
        let problem = format!("{} has an unfinished compaction", log.display());
        return Err(refuse(problem, "start the broker and stop it again, which finishes it"));
    }
    all.retain(|segment| segment.path.extension().is_some_and(|suffix| suffix == "log"));
    Ok(all)
}
