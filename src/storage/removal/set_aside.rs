//! Sets records aside, so that a wrong [`SetAsideCause`] can be undone.
//!
//! | What | Where |
//! |---|---|
//! | A whole replica | Its directory, renamed to `TOPIC-PARTITION.UUID-stray` as Kafka does |
//! | The end of a log | A subdirectory `logbus-set-aside-ID` of the log's directory, which Kafka ignores |
//!
//! Each has a [`Manifest`]. The segments keep Kafka's format, and are named after their first offset.

use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tracing::error;

use crate::error::{FileError, IoContext as _, found};
use crate::files::{rename, sync_dir, truncate_keeping_mtime};
use crate::reason::SetAsideCause;
use crate::space::DiskUsage;
use logbus_model::{Offset, SortRows as _, TimestampMs, TopicPartition};

/// The name of the manifest.
pub const MANIFEST_FILE: &str = "logbus-set-aside.json";

/// The start of the name of a log's subdirectory with records that were set aside.
pub const TAIL_PREFIX: &str = "logbus-set-aside-";

/// The offsets from `first` up to, but not including, `end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offsets {
    /// The first offset.
    pub first: i64,
    /// The offset after the last one.
    pub end: i64,
}

impl Offsets {
    /// Stands for the records of a disk that is gone, whose offsets are unknown.
    pub const UNKNOWN: Offsets = Offsets { first: -1, end: 0 };

    /// Returns the offsets from `first` up to `end`, or `None` if there are none.
    pub fn between(first: Offset, end: Offset) -> Option<Offsets> {
        (first < end).then_some(Offsets { first: first.0, end: end.0 })
    }
}

/// Why and when records were set aside.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The reason.
    pub reason: SetAsideCause,
    /// The time, in milliseconds since the epoch.
    pub at_ms: i64,
    /// The partition of a whole replica, as `TOPIC-PARTITION`. The name of a stray directory truncates a long topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition: Option<String>,
    /// The log start offset. Records below it were deleted by order, although their segment may still be here.
    pub log_start: i64,
    /// The offset at which the log was truncated. `None` for a whole replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub truncated_to: Option<i64>,
    /// Offsets that had been committed, and that the partition no longer has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost: Option<Offsets>,
    /// The end of records that may have been committed, and that the leader may lack. A replica that was reassigned while
    /// its broker was down has it until the leader has responded, and a tail has it after an unclean election.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unconfirmed_end: Option<i64>,
}

impl Manifest {
    /// Returns a manifest with only the fields that every one has.
    pub const fn new(reason: SetAsideCause, log_start: Offset, now: TimestampMs) -> Manifest {
        Manifest {
            reason,
            at_ms: now.0,
            partition: None,
            log_start: log_start.0,
            truncated_to: None,
            lost: None,
            unconfirmed_end: None,
        }
    }

    /// Reads the manifest in `dir`. Returns `None` if there is none.
    pub fn read(dir: &Path) -> Result<Option<Manifest>, FileError> {
        let path = dir.join(MANIFEST_FILE);
        match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.and_then(|bytes| Ok(Some(serde_json::from_slice(&bytes)?))).at("read", &path),
        }
    }

    /// Replaces the manifest in `dir` atomically, and syncs it.
    pub fn write(&self, dir: &Path) -> Result<(), FileError> {
        self.replace(dir, File::sync_all).and_then(|()| sync_dir(dir))
    }

    fn replace(&self, dir: &Path, sync: fn(&File) -> io::Result<()>) -> Result<(), FileError> {
        let path = dir.join(MANIFEST_FILE);
        let tmp = path.with_added_extension("tmp");
        let write = || {
            let mut file = File::create(&tmp)?;
            file.write_all(format!("{}\n", serde_json::to_string_pretty(self)?).as_bytes())?;
            sync(&file)?;
            fs::rename(&tmp, &path)
        };
        write().inspect_err(|_| drop(fs::remove_file(&tmp))).at("write", &path)
    }
}

/// Sets a whole replica aside by renaming its directory to `stray`. Returns whether the directory existed.
///
/// It syncs nothing, because a reassignment removes thousands. A start repeats or repairs what a power cut undoes. On a
/// full disk it gets no manifest, so it stays until an operator removes it, like a stray log of Kafka's.
pub fn replica(dir: &Path, stray: &Path, partition: &TopicPartition, manifest: Manifest) -> Result<bool, FileError> {
    if !dir.is_dir() {
        return Ok(false);
    }
    // The manifest comes first, because only a directory with one is ever expired. Recovery removes it from a live log.
    match (Manifest { partition: Some(partition.to_string()), ..manifest }).replace(dir, |_| Ok(())) {
        Err(failure) if failure.is_full() => {}
        written => written?,
    }
    rename(dir, stray).map(|()| true)
}

/// The end of a log that is being set aside. Each step is durable when it returns.
#[derive(Debug)]
pub struct Tail {
    log_dir: PathBuf,
    /// `None` if the disk is too full even for the manifest.
    dir: Option<PathBuf>,
}

impl Tail {
    /// Creates a subdirectory of `log_dir` with the manifest.
    pub fn begin(log_dir: &Path, manifest: &Manifest) -> Result<Tail, FileError> {
        let id = uuid::Uuid::new_v4().simple().to_string();
        let dir = log_dir.join(format!("{TAIL_PREFIX}{}", &id[..12]));
        let created = fs::create_dir(&dir).at("create", &dir).and_then(|()| manifest.write(&dir));
        let dir = match created.and_then(|()| sync_dir(log_dir)) {
            Err(failure) if failure.is_full() => {
                let _ = fs::remove_dir_all(&dir);
                None
            }
            created => Some(created.map(|()| dir)?),
        };
        Ok(Tail { log_dir: log_dir.to_owned(), dir })
    }

    /// Returns the subdirectory, unless the disk was full.
    pub fn dir(&self) -> Option<&Path> {
        self.dir.as_deref()
    }

    /// Moves a whole segment file out of the log.
    pub fn take(&self, segment: &Path) -> Result<(), FileError> {
        let (Some(dir), Some(name)) = (&self.dir, segment.file_name()) else {
            report_no_space(segment, 0);
            found(fs::remove_file(segment)).at("remove", segment)?;
            return sync_dir(&self.log_dir);
        };
        found(fs::rename(segment, dir.join(name))).at("rename", segment)?;
        sync_dir(dir).and_then(|()| sync_dir(&self.log_dir))
    }

    /// Keeps a copy of an index that is about to be replaced, and returns the copy's path. The index stays in place, so
    /// that a crash does not leave its segment without one.
    pub fn keep_copy(&self, index: &Path) -> Result<PathBuf, FileError> {
        let (Some(dir), Some(name)) = (&self.dir, index.file_name()) else {
            return Err(io::Error::from(io::ErrorKind::StorageFull)).at("set aside", index);
        };
        let kept = dir.join(name);
        fs::copy(index, &kept).and_then(|_| File::open(&kept)?.sync_all()).at("set aside", index)?;
        sync_dir(dir).map(|()| kept)
    }

    /// Copies the bytes of `segment` from `position` on to a file named `name`, and then truncates it there.
    pub fn split_off(&self, segment: &Path, position: u64, name: &str) -> Result<(), FileError> {
        let file = File::options().read(true).write(true).open(segment).at("open", segment)?;
        let bytes = file.metadata().at("stat", segment)?.len().saturating_sub(position);
        // The truncation frees as much as the copy takes.
        let fits = DiskUsage::of(segment)?.available / 2 >= bytes;
        match self.dir.as_deref().filter(|_| fits).map(|dir| copy(&file, position, bytes, dir, name)) {
            Some(Err(failure)) if failure.is_full() => report_no_space(segment, position),
            None => report_no_space(segment, position),
            Some(copied) => copied?,
        }
        truncate_keeping_mtime(&file, position).at("truncate", segment)?;
        file.sync_all().at("sync", segment)
    }
}

fn copy(mut from: &File, position: u64, bytes: u64, dir: &Path, name: &str) -> Result<(), FileError> {
    let path = dir.join(name);
    let mut to = File::create_new(&path).at("create", &path)?;
    let mut write = || {
        from.seek(SeekFrom::Start(position))?;
        io::copy(&mut from.take(bytes), &mut to)?;
        // Retention goes by this time.
        to.set_modified(from.metadata()?.modified()?)?;
        to.sync_all()
    };
    write().inspect_err(|_| drop(fs::remove_file(&path))).at("write to", &path)?;
    sync_dir(dir)
}

fn report_no_space(segment: &Path, position: u64) {
    error!(file = %segment.display(), position, "the disk is too full to set records aside; deleting them from this position on");
}

/// Returns the subdirectories of a log's directory that hold records that were set aside.
pub fn tails(log_dir: &Path) -> Result<Vec<PathBuf>, FileError> {
    let mut tails = Vec::new();
    for entry in fs::read_dir(log_dir).at("list", log_dir)? {
        let entry = entry.at("list", log_dir)?;
        if entry.file_name().to_str().is_some_and(|name| name.starts_with(TAIL_PREFIX)) {
            tails.push(entry.path());
        }
    }
    tails.sort_rows();
    Ok(tails)
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::TopicName;

    #[test]
    fn a_tail_keeps_every_byte_that_leaves_the_log() {
        let log = tempfile::tempdir().unwrap();
        let first = log.path().join("0.log");
        let second = log.path().join("5.log");
        fs::write(&first, "abcde").unwrap();
        fs::write(&second, "fg").unwrap();
        let manifest =
            Manifest { truncated_to: Some(2), ..Manifest::new(SetAsideCause::Diverged, Offset(0), TimestampMs(9)) };
        let tail = Tail::begin(log.path(), &manifest).unwrap();
        tail.take(&second).unwrap();
        tail.split_off(&first, 2, "2.log").unwrap();

        let dir = tail.dir().unwrap();
        assert_eq!(tails(log.path()).unwrap(), [dir]);
        assert_eq!(Manifest::read(dir).unwrap(), Some(manifest));
        let read = |path: PathBuf| fs::read_to_string(path).unwrap();
        assert_eq!([read(first), read(dir.join("2.log")), read(dir.join("5.log"))], ["ab", "cde", "fg"]);
        assert!(!second.exists());
    }

    #[test]
    fn a_replica_is_renamed_with_a_manifest_that_names_it() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("t-0");
        let stray = root.path().join("t-0.x-stray");
        let partition = TopicPartition::new(TopicName::new("t").unwrap(), 0);
        let manifest = Manifest::new(SetAsideCause::NotAssigned, Offset(3), TimestampMs(9));
        assert!(!replica(&dir, &stray, &partition, manifest.clone()).unwrap());
        fs::create_dir(&dir).unwrap();
        assert!(replica(&dir, &stray, &partition, manifest).unwrap());
        let text = fs::read_to_string(stray.join(MANIFEST_FILE)).unwrap();
        assert_eq!(
            text,
            "{\n  \"reason\": \"not-assigned\",\n  \"at_ms\": 9,\n  \"partition\": \"t-0\",\n  \"log_start\": 3\n}\n"
        );
    }
}
