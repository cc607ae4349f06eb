//! Checkpoint files: a version line, a count line, then a line for each entry (`CheckpointFile`).

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;
use std::path::Path;

use super::{replace_unsynced, sync_dir, write_atomically, write_over_unsynced};
use crate::error::{IoContext, LogError};
use crate::open_files::OPEN_FILES;
use logbus_model::{BrokerId, LeaderEpoch, Offset, PartitionId, TopicName, TopicPartition, Uuid};

/// The checkpoint of the offsets up to which each log was flushed.
pub const RECOVERY_POINT_CHECKPOINT: &str = "recovery-point-offset-checkpoint";
/// The checkpoint of high watermarks.
pub const REPLICATION_OFFSET_CHECKPOINT: &str = "replication-offset-checkpoint";
/// The checkpoint of the offsets up to which each log was compacted.
pub const CLEANER_OFFSET_CHECKPOINT: &str = "cleaner-offset-checkpoint";
/// The checkpoint of log start offsets that are above the first segment's base offset.
pub const LOG_START_OFFSET_CHECKPOINT: &str = "log-start-offset-checkpoint";
/// The checkpoint of the fenced brokers whose committed records this broker has synced.
pub const FENCED_BROKERS_CHECKPOINT: &str = "logbus-fenced-brokers";
/// The checkpoint of the replicas that have synced every record that they acknowledged.
pub const SYNCED_REPLICAS_CHECKPOINT: &str = "logbus-synced-replicas";

/// Splits a checkpoint into the fields of each entry. Fails on a wrong version, entry count or field count.
fn entries<const N: usize>(text: &str) -> Result<Vec<[&str; N]>, String> {
    let mut lines = text.lines();
    match lines.next().map(str::trim) {
        Some("0") => {}
        Some(version) => return Err(format!("unknown version `{version}`, expected 0")),
        None => return Err("the file is empty".to_owned()),
    }
    let count = lines.next().ok_or("the entry count is missing")?.trim();
    let count: usize = count.parse().map_err(|_| format!("invalid entry count `{count}`"))?;
    let mut found = Vec::new();
    for line in lines.filter(|line| !line.is_empty()) {
        let mut fields = line.split_ascii_whitespace();
        let mut entry = [""; N];
        for field in &mut entry {
            *field = fields.next().ok_or_else(|| format!("malformed line `{line}`"))?;
        }
        if fields.next().is_some() {
            return Err(format!("malformed line `{line}`"));
        }
        found.push(entry);
    }
    if found.len() == count {
        Ok(found)
    } else {
        Err(format!("the entry count is {count}, but the file has {}", found.len()))
    }
}

fn number<T: std::str::FromStr>(text: &str) -> Result<T, String> {
    text.parse().map_err(|_| format!("invalid number `{text}`"))
}

/// Parses `<topic> <partition> <offset>` lines.
pub fn parse_offsets(text: &str) -> Result<BTreeMap<TopicPartition, Offset>, String> {
    let mut offsets = BTreeMap::new();
    for [topic, partition, offset] in entries(text)? {
        let topic = TopicName::new(topic).map_err(|e| e.to_string())?;
        offsets.insert(TopicPartition::new(topic, number(partition)?), Offset(number(offset)?));
    }
    Ok(offsets)
}

/// Renders an offset checkpoint.
pub(crate) fn render_offsets<'a>(offsets: impl ExactSizeIterator<Item = (&'a TopicPartition, Offset)>) -> String {
    let mut text = format!("0\n{}\n", offsets.len());
    for (partition, offset) in offsets {
        let _ = writeln!(text, "{} {} {offset}", partition.topic, partition.partition);
    }
    text
}

/// Reads an offset checkpoint. A missing file has no entries. Neither does an empty file, which Kafka creates at
/// startup.
///
/// # Errors
/// [`LogError`] if it cannot be read or is malformed.
pub fn read_offsets(path: &Path) -> Result<BTreeMap<TopicPartition, Offset>, LogError> {
    match read(path)?.filter(|text| !text.is_empty()) {
        None => Ok(BTreeMap::new()),
        Some(text) => parse_offsets(&text).map_err(|reason| LogError::corrupt(path, reason)),
    }
}

/// Reads the `<broker ID> <broker epoch>` lines of a log directory's [`FENCED_BROKERS_CHECKPOINT`], if it has one.
pub fn read_fenced_brokers(dir: &Path) -> Result<BTreeMap<BrokerId, i64>, LogError> {
    let path = dir.join(FENCED_BROKERS_CHECKPOINT);
    let Some(text) = read(&path)? else { return Ok(BTreeMap::new()) };
    parse_fenced_brokers(&text).map_err(|reason| LogError::corrupt(&path, reason))
}

fn parse_fenced_brokers(text: &str) -> Result<BTreeMap<BrokerId, i64>, String> {
    let mut epochs = BTreeMap::new();
    for [id, epoch] in entries(text)? {
        epochs.insert(BrokerId(number(id)?), number(epoch)?);
    }
    Ok(epochs)
}

/// Replaces a log directory's [`FENCED_BROKERS_CHECKPOINT`].
pub fn write_fenced_brokers(dir: &Path, epochs: &BTreeMap<BrokerId, i64>) -> Result<(), LogError> {
    let mut text = format!("0\n{}\n", epochs.len());
    for (id, epoch) in epochs {
        let _ = writeln!(text, "{id} {epoch}");
    }
    write_atomically(&dir.join(FENCED_BROKERS_CHECKPOINT), text.as_bytes())
}

/// Reads the `<topic ID> <partition> <broker epoch>` lines of a log directory's [`SYNCED_REPLICAS_CHECKPOINT`], if it has
/// one.
pub fn read_synced_replicas(dir: &Path) -> Result<BTreeMap<(Uuid, PartitionId), i64>, LogError> {
    let path = dir.join(SYNCED_REPLICAS_CHECKPOINT);
    let Some(text) = read(&path)? else { return Ok(BTreeMap::new()) };
    parse_synced_replicas(&text).map_err(|reason| LogError::corrupt(&path, reason))
}

fn parse_synced_replicas(text: &str) -> Result<BTreeMap<(Uuid, PartitionId), i64>, String> {
    let mut epochs = BTreeMap::new();
    for [topic_id, partition, epoch] in entries(text)? {
        let topic_id = topic_id.parse().map_err(|_| format!("invalid topic ID `{topic_id}`"))?;
        epochs.insert((topic_id, number(partition)?), number(epoch)?);
    }
    Ok(epochs)
}

/// Replaces a log directory's [`SYNCED_REPLICAS_CHECKPOINT`].
pub fn write_synced_replicas(dir: &Path, epochs: &BTreeMap<(Uuid, PartitionId), i64>) -> Result<(), LogError> {
    let mut text = format!("0\n{}\n", epochs.len());
    for ((topic_id, partition), epoch) in epochs {
        let _ = writeln!(text, "{topic_id} {partition} {epoch}");
    }
    write_atomically(&dir.join(SYNCED_REPLICAS_CHECKPOINT), text.as_bytes())
}

/// Durably removes a log directory's [`SYNCED_REPLICAS_CHECKPOINT`].
pub fn remove_synced_replicas(dir: &Path) -> Result<(), LogError> {
    if logbus_removal::remove_derived(&dir.join(SYNCED_REPLICAS_CHECKPOINT))? { sync_dir(dir) } else { Ok(()) }
}

/// Replaces an offset checkpoint.
pub fn write_offsets(path: &Path, offsets: &BTreeMap<TopicPartition, Offset>) -> Result<(), LogError> {
    let text = render_offsets(offsets.iter().map(|(partition, offset)| (partition, *offset)));
    write_atomically(path, text.as_bytes())
}

/// Parses `<epoch> <start offset>` lines.
pub fn parse_leader_epochs(text: &str) -> Result<Vec<(LeaderEpoch, Offset)>, String> {
    entries(text)?.into_iter().map(|[epoch, start]| Ok((LeaderEpoch(number(epoch)?), Offset(number(start)?)))).collect()
}

/// Renders a `leader-epoch-checkpoint`.
pub fn render_leader_epochs(epochs: &[(LeaderEpoch, Offset)]) -> String {
    let mut text = format!("0\n{}\n", epochs.len());
    for (epoch, start) in epochs {
        let _ = writeln!(text, "{epoch} {start}");
    }
    text
}

/// Reads a `leader-epoch-checkpoint`. A missing file has no entries.
///
/// # Errors
/// [`LogError`] if it cannot be read or is malformed.
pub fn read_leader_epochs(path: &Path) -> Result<Vec<(LeaderEpoch, Offset)>, LogError> {
    match read(path)? {
        None => Ok(Vec::new()),
        Some(text) => parse_leader_epochs(&text).map_err(|reason| LogError::corrupt(path, reason)),
    }
}

/// Replaces a `leader-epoch-checkpoint` without syncing. The batches hold the same information, and a flush syncs the
/// file together with them.
///
/// On a full disk the file is overwritten in place, so that a new epoch can still start. Recovery rebuilds a corrupt
/// file from the batches.
pub fn write_leader_epochs(path: &Path, epochs: &[(LeaderEpoch, Offset)]) -> Result<(), LogError> {
    let text = render_leader_epochs(epochs);
    match replace_unsynced(path, text.as_bytes()) {
        Err(error) if error.is_full() => write_over_unsynced(path, text.as_bytes()).map_err(|_| error),
        written => written,
    }
}

/// Reads a text file, or returns `None` if it does not exist. Invalid UTF-8 counts as corruption, not as an I/O error.
pub(crate) fn read(path: &Path) -> Result<Option<String>, LogError> {
    match OPEN_FILES.open_with_retry(|| fs::read(path)) {
        Ok(bytes) => String::from_utf8(bytes).map(Some).map_err(|e| LogError::corrupt(path, e.to_string())),
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(e) => Err(e).at("read", path),
    }
}

#[cfg(test)]
mod tests {
    use super::super::LEADER_EPOCH_FILE;
    use super::*;

    #[test]
    fn invalid_utf8_is_corruption_not_an_io_error() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(LEADER_EPOCH_FILE);
        fs::write(&path, b"0\n1\n\xb0 0\n").unwrap();
        assert!(matches!(read_leader_epochs(&path), Err(LogError::Corrupt { .. })));
        assert!(matches!(read_offsets(&path), Err(LogError::Corrupt { .. })));
    }

    #[test]
    fn the_empty_checkpoint_that_kafka_creates_has_no_entries() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(CLEANER_OFFSET_CHECKPOINT);
        fs::write(&path, "").unwrap();
        assert!(read_offsets(&path).unwrap().is_empty());
    }

    #[test]
    fn offsets_are_written_as_kafka_writes_them_and_read_back() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(RECOVERY_POINT_CHECKPOINT);
        assert!(read_offsets(&path).unwrap().is_empty());
        let topic = TopicName::new("flights").unwrap();
        let offsets = BTreeMap::from([
            (TopicPartition::new(topic.clone(), 0), Offset(7)),
            (TopicPartition::new(topic, 1), Offset(0)),
        ]);
        write_offsets(&path, &offsets).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "0\n2\nflights 0 7\nflights 1 0\n");
        assert_eq!(read_offsets(&path).unwrap(), offsets);
        assert!(!dir.path().join("recovery-point-offset-checkpoint.tmp").exists());
    }

    #[test]
    fn the_synced_replicas_of_format_29_are_read_and_written_back() {
        const SAMPLE: &str = "0\n2\nMkU3OEVBNTcwNTJENDM2Qg 0 17\nMkU3OEVBNTcwNTJENDM2Qg 3 17\n";
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(SYNCED_REPLICAS_CHECKPOINT);
        fs::write(&path, SAMPLE).unwrap();

        let topic_id: Uuid = "MkU3OEVBNTcwNTJENDM2Qg".parse().unwrap();
        let entries = read_synced_replicas(dir.path()).unwrap();
        assert_eq!(entries, BTreeMap::from([((topic_id, 0), 17), ((topic_id, 3), 17)]));

        remove_synced_replicas(dir.path()).unwrap();
        assert!(read_synced_replicas(dir.path()).unwrap().is_empty());
        write_synced_replicas(dir.path(), &entries).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), SAMPLE);
    }

    #[test]
    fn reports_a_wrong_version_count_or_line() {
        assert_eq!(parse_offsets("0\n0\n"), Ok(BTreeMap::new()));
        assert!(parse_offsets("").unwrap_err().contains("empty"));
        assert!(parse_offsets("1\n0\n").unwrap_err().contains("version"));
        assert!(parse_offsets("0\n2\nt 0 1\n").unwrap_err().contains("the entry count is 2, but the file has 1"));
        assert!(parse_offsets("0\n1\nt 0\n").unwrap_err().contains("malformed"));
        assert!(parse_leader_epochs("0\n1\n0 0 0\n").unwrap_err().contains("malformed"));
        assert!(parse_leader_epochs("0\n1\n0 x\n").unwrap_err().contains("number"));
    }
}
