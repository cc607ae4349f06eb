//! `partition.metadata`: the topic ID of a log (KIP-516), written before its first append.

use std::collections::VecDeque;
use std::fs;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;

use super::{FileKind, PARTITION_METADATA_FILE, parse_file_name, write_atomically};
use crate::error::{IoContext as _, LogError};
use logbus_model::Uuid;

/// Number of topics whose file is cached. Few topics receive their first records at the same time.
const MAX_CACHED_TOPICS: usize = 64;

/// Reads the topic ID of the log in `dir`. Returns `None` if the file does not exist.
///
/// # Errors
/// [`LogError`] if it cannot be read or is malformed.
pub fn read_partition_metadata(dir: &Path) -> Result<Option<Uuid>, LogError> {
    let path = dir.join(PARTITION_METADATA_FILE);
    let Some(text) = super::checkpoint::read(&path)? else { return Ok(None) };
    let corrupt = |reason: String| LogError::corrupt(&path, reason);
    let mut lines = text.lines();
    match lines.next().and_then(|line| line.split_once(": ")) {
        Some(("version", "0")) => {}
        _ => return Err(corrupt("the first line is not `version: 0`".to_owned())),
    }
    match lines.next().and_then(|line| line.split_once(": ")) {
        Some(("topic_id", id)) => id.trim().parse().map(Some).map_err(|e| corrupt(format!("topic_id: {e}"))),
        _ => Err(corrupt("the second line is not `topic_id: …`".to_owned())),
    }
}

/// The topic that a log belongs to, according to its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogOwner {
    /// The topic with this ID.
    Topic(Uuid),
    /// The log has no valid topic ID and never had a record, so any topic may use it.
    Unused,
    /// The log has no valid topic ID, and its records may be those of a deleted topic (KAFKA-16814).
    Unknown,
}

/// Returns the topic that the log in `dir` belongs to.
pub fn read_log_owner(dir: &Path) -> Result<LogOwner, LogError> {
    match read_partition_metadata(dir) {
        Ok(Some(id)) => return Ok(LogOwner::Topic(id)),
        Ok(None) if !dir.exists() => return Ok(LogOwner::Unused),
        Ok(None) | Err(LogError::Corrupt { .. }) => {}
        Err(error) => return Err(error),
    }
    for entry in fs::read_dir(dir).at("list", dir)? {
        let entry = entry.at("list", dir)?;
        if let Some((base, FileKind::Log, _)) = entry.file_name().to_str().and_then(parse_file_name)
            && (base.get() > 0 || entry.metadata().at("stat", &entry.path())?.len() > 0)
        {
            return Ok(LogOwner::Unknown);
        }
    }
    Ok(LogOwner::Unused)
}

/// Writes the topic ID of the log in `dir`.
pub fn write_partition_metadata(dir: &Path, topic_id: Uuid) -> Result<(), LogError> {
    write_atomically(&dir.join(PARTITION_METADATA_FILE), format!("version: 0\ntopic_id: {topic_id}").as_bytes())
}

/// Writes `partition.metadata` for the new logs of one log directory.
///
/// The file is identical for all partitions of a topic, so it is written and synced once and then hard-linked. File
/// systems persist directory entries in creation order, so a system crash cannot leave a segment without the file.
#[derive(Debug, Default)]
pub struct TopicIds {
    files: Mutex<VecDeque<(Uuid, PathBuf)>>,
}

impl TopicIds {
    /// Writes the topic ID of the log in `dir`, which has none yet.
    pub fn assign(&self, dir: &Path, topic_id: Uuid) -> Result<(), LogError> {
        let path = dir.join(PARTITION_METADATA_FILE);
        let known = self.files.lock().iter().find(|(id, _)| *id == topic_id).map(|(_, file)| file.clone());
        if let Some(file) = known {
            // The cached path may now belong to a new topic with the same name.
            if fs::hard_link(file, &path).is_ok()
                && matches!(read_partition_metadata(dir), Ok(Some(id)) if id == topic_id)
            {
                return Ok(());
            }
            self.files.lock().retain(|(id, _)| *id != topic_id);
        }
        write_partition_metadata(dir, topic_id)?;
        let mut files = self.files.lock();
        if files.len() == MAX_CACHED_TOPICS {
            files.pop_front();
        }
        files.push_back((topic_id, path));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_topic_id_is_written_as_kafka_writes_it() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(read_partition_metadata(dir.path()).unwrap(), None);
        write_partition_metadata(dir.path(), Uuid(1)).unwrap();
        let text = fs::read_to_string(dir.path().join(PARTITION_METADATA_FILE)).unwrap();
        assert_eq!(text, "version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAAQ");
        assert_eq!(read_partition_metadata(dir.path()).unwrap(), Some(Uuid(1)));
        fs::write(dir.path().join(PARTITION_METADATA_FILE), "version: 0\n").unwrap();
        assert!(read_partition_metadata(dir.path()).is_err());
    }

    #[test]
    fn partitions_share_a_file_only_within_one_topic() {
        use std::os::unix::fs::MetadataExt as _;
        let root = tempfile::tempdir().unwrap();
        let dir = |name: &str| {
            let dir = root.path().join(name);
            fs::create_dir(&dir).unwrap();
            dir
        };
        let (ids, [a, b, c, d]) = (TopicIds::default(), ["t-0", "t-1", "t-2", "t-3"].map(dir));
        let given = |dir: &Path, id| {
            ids.assign(dir, Uuid(id)).unwrap();
            assert_eq!(read_partition_metadata(dir).unwrap(), Some(Uuid(id)));
            fs::metadata(dir.join(PARTITION_METADATA_FILE)).unwrap().nlink()
        };
        assert_eq!([given(&a, 1), given(&b, 1)], [1, 2]);
        // The topic is deleted, and a new topic with the same name reuses the path.
        fs::remove_file(a.join(PARTITION_METADATA_FILE)).unwrap();
        write_partition_metadata(&a, Uuid(2)).unwrap();
        assert_eq!(given(&c, 1), 1);
        fs::remove_dir_all(&c).unwrap();
        assert_eq!(given(&d, 1), 1, "the file is gone");
    }
}
