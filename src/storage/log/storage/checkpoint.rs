//! KRaft checkpoint files: a control batch that starts with SnapshotHeader, batches of records, and a control batch
//! with SnapshotFooter (`RecordsSnapshotWriter`). A file without a footer is invalid.

use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};

use crate::LogError;
use crate::error::IoContext;
use crate::files::sync_dir;
use logbus_model::{LeaderEpoch, Offset, SortRows as _, TimestampMs};
use logbus_wire::batch::{
    BatchBuilder, BuilderOptions, ControlRecordType, RecordToWrite, RecordsIter, batches, compute_crc,
};
use logbus_wire::records::control::{SnapshotFooterRecord, SnapshotHeaderRecord};
use logbus_wire::schema::Message as _;

/// A batch is closed once it has this many bytes.
const BATCH_BYTES: usize = 1 << 20;
/// Maximum decompressed size of a checkpoint batch. Kafka's metadata batches hold at most 8 MiB.
const MAX_DECOMPRESSED: usize = 64 << 20;

/// The ID in a snapshot's file name. The snapshot covers all offsets below `end`, and the last of them has `epoch`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CheckpointName {
    /// The first offset that the snapshot does not cover.
    pub end: Offset,
    /// Epoch of the last record that the snapshot covers.
    pub epoch: LeaderEpoch,
}

impl CheckpointName {
    /// Returns a name such as `00000000000000001234-0000000007.checkpoint`.
    pub fn file_name(&self) -> String {
        format!("{:020}-{:010}.checkpoint", self.end.get(), self.epoch.get())
    }

    /// Parses a snapshot's file name. Returns `None` for any other name.
    fn parse(name: &str) -> Option<CheckpointName> {
        let (end, epoch) = name.strip_suffix(".checkpoint")?.split_once('-')?;
        let digits = |text: &str, len| text.len() == len && text.bytes().all(|b| b.is_ascii_digit());
        if !digits(end, 20) || !digits(epoch, 10) {
            return None;
        }
        Some(CheckpointName { end: Offset(end.parse().ok()?), epoch: LeaderEpoch(epoch.parse().ok()?) })
    }
}

/// Lists the complete snapshots in a directory, oldest first. A missing directory has none.
///
/// # Errors
/// [`LogError`] if the directory cannot be listed.
pub fn checkpoints_in(dir: &Path) -> Result<Vec<(CheckpointName, PathBuf)>, LogError> {
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(e) => return Err(e).at("list", dir),
    };
    let mut found = Vec::new();
    for entry in entries {
        let entry = entry.at("list", dir)?;
        if let Some(name) = entry.file_name().to_str().and_then(CheckpointName::parse) {
            found.push((name, entry.path()));
        }
    }
    found.sort_rows();
    Ok(found)
}

/// Writes a checkpoint to a `.part` file, and renames it once it is complete.
#[derive(Debug)]
pub struct CheckpointWriter {
    file: BufWriter<File>,
    part: PathBuf,
    path: PathBuf,
    next: Offset,
    epoch: LeaderEpoch,
    now: TimestampMs,
    batch: BatchBuilder,
    control: bool,
}

/// The durability of a finished checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitCheckpoint {
    /// The file is synced and renamed, and the directory is synced, so it survives any crash.
    Durable,
    /// The file is synced and renamed. The caller syncs the directory, once for several files.
    WithoutDirectory,
}

impl CheckpointWriter {
    /// Starts a checkpoint for `path`. `last_timestamp` is the timestamp of the last log record that it covers.
    pub fn create(
        path: &Path,
        epoch: LeaderEpoch,
        last_timestamp: TimestampMs,
        now: TimestampMs,
    ) -> Result<CheckpointWriter, LogError> {
        let mut part = path.as_os_str().to_owned();
        part.push(".part");
        let part = PathBuf::from(part);
        let file = File::create(&part).at("create", &part)?;
        let mut writer = CheckpointWriter {
            file: BufWriter::with_capacity(1 << 16, file),
            part,
            path: path.to_owned(),
            next: Offset::ZERO,
            epoch,
            now,
            batch: BatchBuilder::new(BuilderOptions::default()),
            control: true,
        };
        writer.begin(true);
        let header = SnapshotHeaderRecord { version: 0, last_contained_log_timestamp: last_timestamp.get() };
        writer.control(ControlRecordType::SnapshotHeader, &header.to_bytes(0))?;
        Ok(writer)
    }

    fn begin(&mut self, control: bool) -> BatchBuilder {
        self.control = control;
        let options =
            BuilderOptions { base_offset: self.next, leader_epoch: self.epoch, control, ..BuilderOptions::default() };
        std::mem::replace(&mut self.batch, BatchBuilder::new(options))
    }

    fn flush_batch(&mut self, next_is_control: bool) -> Result<(), LogError> {
        let batch = self.begin(next_is_control);
        if !batch.is_empty() {
            let bytes = batch.build().map_err(|e| LogError::corrupt(&self.part, e.to_string()))?;
            self.file.write_all(&bytes).at("write to", &self.part)?;
        }
        Ok(())
    }

    fn push(&mut self, control: bool, key: Option<&[u8]>, value: &[u8]) -> Result<(), LogError> {
        if control != self.control || self.batch.uncompressed_size() + value.len() > BATCH_BYTES {
            self.flush_batch(control)?;
        }
        self.batch.append(&RecordToWrite { timestamp: self.now, key, value: Some(value), headers: &[] });
        self.next += 1;
        Ok(())
    }

    /// Adds a control record.
    pub fn control(&mut self, kind: ControlRecordType, value: &[u8]) -> Result<(), LogError> {
        self.push(true, Some(&kind.key()), value)
    }

    /// Adds a record.
    pub fn record(&mut self, value: &[u8]) -> Result<(), LogError> {
        self.push(false, None, value)
    }

    /// Writes the footer and renames the file into place.
    ///
    /// # Errors
    /// [`LogError::Io`]. No checkpoint is created then.
    pub fn finish(mut self, commit: CommitCheckpoint) -> Result<PathBuf, LogError> {
        // The footer always gets its own batch, even in a checkpoint without records.
        self.flush_batch(true)?;
        let footer = SnapshotFooterRecord { version: 0 }.to_bytes(0);
        self.control(ControlRecordType::SnapshotFooter, &footer)?;
        self.flush_batch(true)?;
        let file = self.file.into_inner().map_err(std::io::IntoInnerError::into_error).at("write to", &self.part)?;
        file.sync_all().at("sync", &self.part)?;
        drop(file);
        logbus_removal::replace(&self.part, &self.path, logbus_removal::DeleteCause::Snapshotted)?;
        if commit == CommitCheckpoint::Durable {
            self.path.parent().map_or(Ok(()), sync_dir)?;
        }
        Ok(self.path)
    }
}

/// A record of a checkpoint, other than its header and footer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckpointRecord<'a> {
    /// A control record.
    Control(ControlRecordType, &'a [u8]),
    /// A record's value.
    Data(&'a [u8]),
}

/// Reads a checkpoint and passes each record to `visit`. Returns the timestamp from its header.
///
/// # Errors
/// [`LogError`] if the file cannot be read, is corrupt or has no footer, or any error from `visit`.
pub fn read_checkpoint<E: From<LogError>>(
    path: &Path,
    mut visit: impl FnMut(CheckpointRecord<'_>) -> Result<(), E>,
) -> Result<TimestampMs, E> {
    let bytes = fs::read(path).at("read", path)?;
    let corrupt = |reason: String| LogError::corrupt(path, reason);
    let mut timestamp = None;
    let mut complete = false;
    let mut scratch = Vec::new();
    for batch in batches(&bytes) {
        let (header, raw) = batch.map_err(|e| corrupt(e.to_string()))?;
        if compute_crc(raw) != header.crc {
            return Err(
                corrupt(format!("the batch at offset {} does not match its checksum", header.base_offset)).into()
            );
        }
        let records =
            RecordsIter::of(&header, raw, &mut scratch, MAX_DECOMPRESSED).map_err(|e| corrupt(e.to_string()))?;
        for record in records {
            let record = record.map_err(|e| corrupt(e.to_string()))?;
            let value =
                record.value.ok_or_else(|| corrupt(format!("the record at offset {} has no value", record.offset)))?;
            if !header.is_control() {
                visit(CheckpointRecord::Data(value))?;
                continue;
            }
            match ControlRecordType::from_key(record.key).map_err(|e| corrupt(e.to_string()))? {
                ControlRecordType::SnapshotHeader => timestamp = header_timestamp(value),
                ControlRecordType::SnapshotFooter => complete = true,
                kind => visit(CheckpointRecord::Control(kind, value))?,
            }
        }
    }
    match timestamp {
        Some(timestamp) if complete => Ok(timestamp),
        Some(_) => Err(corrupt("it has no footer, so it was never completed".to_owned()).into()),
        None => Err(corrupt("it does not begin with a snapshot header".to_owned()).into()),
    }
}

fn header_timestamp(value: &[u8]) -> Option<TimestampMs> {
    let mut input = logbus_wire::codec::Reader::new(bytes::Bytes::copy_from_slice(value));
    let header = SnapshotHeaderRecord::read(&mut input, 0).ok()?;
    Some(TimestampMs(header.last_contained_log_timestamp))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_all(path: &Path) -> Result<(TimestampMs, Vec<Vec<u8>>), LogError> {
        let mut values = Vec::new();
        let timestamp = read_checkpoint::<LogError>(path, |record| {
            if let CheckpointRecord::Data(value) = record {
                values.push(value.to_vec());
            }
            Ok(())
        })?;
        Ok((timestamp, values))
    }

    #[test]
    fn checkpoints_round_trip() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(CheckpointName { end: Offset(9), epoch: LeaderEpoch(2) }.file_name());
        let mut writer = CheckpointWriter::create(&path, LeaderEpoch(2), TimestampMs(77), TimestampMs(88)).unwrap();
        let values: Vec<Vec<u8>> = (0..5u8).map(|n| vec![n; 600_000]).collect();
        for value in &values {
            writer.record(value).unwrap();
        }
        assert!(checkpoints_in(dir.path()).unwrap().is_empty(), "an unfinished checkpoint is not listed");
        writer.finish(CommitCheckpoint::Durable).unwrap();
        assert_eq!(read_all(&path).unwrap(), (TimestampMs(77), values));
        let listed = checkpoints_in(dir.path()).unwrap();
        assert_eq!(listed[0].0, CheckpointName { end: Offset(9), epoch: LeaderEpoch(2) });
    }

    #[test]
    fn rejects_a_corrupt_or_truncated_checkpoint() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("bootstrap.checkpoint");
        let mut writer = CheckpointWriter::create(&path, LeaderEpoch(0), TimestampMs(1), TimestampMs(1)).unwrap();
        writer.record(b"value").unwrap();
        writer.finish(CommitCheckpoint::Durable).unwrap();
        let good = fs::read(&path).unwrap();
        let mut bad = good.clone();
        let middle = bad.len() / 2;
        bad[middle] ^= 1;
        fs::write(&path, bad).unwrap();
        assert!(read_all(&path).is_err());
        fs::write(&path, &good[..good.len() - 75]).unwrap();
        assert!(read_all(&path).unwrap_err().to_string().contains("never completed"));
    }

    #[test]
    fn parses_only_complete_snapshot_names() {
        assert_eq!(CheckpointName::parse("00000000000000000012-0000000003.checkpoint.part"), None);
        assert_eq!(CheckpointName::parse("12-3.checkpoint"), None);
        let name = CheckpointName { end: Offset(12), epoch: LeaderEpoch(3) };
        assert_eq!(CheckpointName::parse(&name.file_name()), Some(name));
    }
}
