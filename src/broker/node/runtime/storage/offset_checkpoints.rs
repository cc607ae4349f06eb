//! In-memory copies of a log directory's checkpoint files. Callers update the entries of the partitions that changed,
//! and a file is written only if one of its entries did.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use tracing::warn;

use logbus_log::files::{
    CLEANER_OFFSET_CHECKPOINT, LOG_START_OFFSET_CHECKPOINT, RECOVERY_POINT_CHECKPOINT, REPLICATION_OFFSET_CHECKPOINT,
    read_offsets, read_written, write_offsets, write_written,
};
use logbus_log::{Log, LogError};
use logbus_model::{Offset, TopicPartition};

type Entries = BTreeMap<TopicPartition, Offset>;

/// One of the checkpoint files of a log directory.
#[derive(Clone, Copy, Debug)]
pub(in crate::runtime) enum CheckpointFile {
    LogStarts,
    Compacted,
    RecoveryPoints,
    HighWatermarks,
    Written,
}

impl CheckpointFile {
    pub(in crate::runtime) const ALL: [CheckpointFile; 5] =
        [Self::LogStarts, Self::Compacted, Self::RecoveryPoints, Self::HighWatermarks, Self::Written];

    /// Writes the file in `dir` if it has changed. It does not hold the lock of `checkpoints` while it waits for the
    /// disk, because creating, opening and deleting a partition need that lock.
    pub(in crate::runtime) fn write_unlocked(
        self,
        checkpoints: &Mutex<OffsetCheckpoints>,
        dir: &Path,
    ) -> Result<(), LogError> {
        let (entries, version, file) = {
            let mut checkpoints = checkpoints.lock();
            let current = checkpoints.of(self);
            if current.saved_version == current.version {
                return Ok(());
            }
            (current.offsets.clone(), current.version, Arc::clone(&current.file))
        };
        self.write_if_newer(dir, &entries, version, &file)?;
        let mut checkpoints = checkpoints.lock();
        let current = checkpoints.of(self);
        current.saved_version = current.saved_version.max(version);
        Ok(())
    }

    /// Writes `entries` unless another thread has already written this version or a later one.
    fn write_if_newer(self, dir: &Path, entries: &Entries, version: u64, file: &Mutex<u64>) -> Result<(), LogError> {
        let mut version_in_file = file.lock();
        if *version_in_file >= version {
            return Ok(());
        }
        match self {
            Self::LogStarts => write_offsets(&dir.join(LOG_START_OFFSET_CHECKPOINT), entries),
            Self::Compacted => write_offsets(&dir.join(CLEANER_OFFSET_CHECKPOINT), entries),
            Self::RecoveryPoints => write_offsets(&dir.join(RECOVERY_POINT_CHECKPOINT), entries),
            Self::HighWatermarks => write_offsets(&dir.join(REPLICATION_OFFSET_CHECKPOINT), entries),
            Self::Written => write_written(dir, entries),
        }?;
        *version_in_file = version;
        Ok(())
    }
}

/// The entries of one checkpoint file. As in Kafka, a missing entry means offset 0, so empty partitions have none.
#[derive(Debug, Default)]
pub(crate) struct CheckpointedOffsets {
    offsets: Entries,
    /// Number of changes to `offsets`.
    version: u64,
    /// The version that the file is known to have.
    saved_version: u64,
    /// The latest version that lowered or removed an entry.
    lowered_version: u64,
    /// The version in the file. The lock is held while the file is written.
    file: Arc<Mutex<u64>>,
}

impl CheckpointedOffsets {
    fn new(offsets: Entries) -> CheckpointedOffsets {
        CheckpointedOffsets { offsets, ..CheckpointedOffsets::default() }
    }

    /// Returns the offset of a partition.
    pub fn get(&self, name: &TopicPartition) -> Offset {
        self.offsets.get(name).copied().unwrap_or(Offset::ZERO)
    }

    pub(in crate::runtime) fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.offsets.keys()
    }

    /// Sets the offset of a partition.
    pub fn set(&mut self, name: &TopicPartition, offset: Offset) {
        let before = self.get(name);
        if before == offset {
            return;
        }
        self.record_change(offset < before);
        if offset == Offset::ZERO {
            self.offsets.remove(name);
        } else if let Some(line) = self.offsets.get_mut(name) {
            *line = offset;
        } else {
            self.offsets.insert(name.clone(), offset);
        }
    }

    fn lower(&mut self, name: &TopicPartition, limit: Offset) {
        self.set(name, self.get(name).min(limit));
    }

    fn retain(&mut self, is_hosted: &impl Fn(&TopicPartition) -> bool) {
        let before = self.offsets.len();
        self.offsets.retain(|name, _| is_hosted(name));
        if self.offsets.len() != before {
            self.record_change(true);
        }
    }

    const fn record_change(&mut self, is_lowering: bool) {
        self.version += 1;
        if is_lowering {
            self.lowered_version = self.version;
        }
    }

    /// Returns whether the file may have an entry that is higher than the one in memory.
    const fn is_lowered(&self) -> bool {
        self.lowered_version > self.saved_version
    }
}

/// The checkpoint files of one directory.
#[derive(Debug, Default)]
pub(crate) struct OffsetCheckpoints {
    /// Recovery points: the offsets up to which the logs are synced.
    pub recovery_points: CheckpointedOffsets,
    /// High watermarks.
    pub high_watermarks: CheckpointedOffsets,
    /// Log start offsets that differ from the base offset of the first segment.
    pub log_starts: CheckpointedOffsets,
    /// Offsets up to which the logs were written but not necessarily synced (`Log::mark`).
    pub written: CheckpointedOffsets,
    /// Offsets up to which the logs were compacted.
    pub compacted: CheckpointedOffsets,
}

impl OffsetCheckpoints {
    /// Reads the checkpoint files in `dir`. A stale or torn checkpoint makes recovery longer but never loses data.
    pub fn open(dir: &Path) -> OffsetCheckpoints {
        let read = |name: &str| {
            let read = read_offsets(&dir.join(name));
            CheckpointedOffsets::new(
                read.inspect_err(|failure| warn!(error = %failure, "ignoring unreadable checkpoint file"))
                    .unwrap_or_default(),
            )
        };
        OffsetCheckpoints {
            recovery_points: read(RECOVERY_POINT_CHECKPOINT),
            high_watermarks: read(REPLICATION_OFFSET_CHECKPOINT),
            log_starts: read(LOG_START_OFFSET_CHECKPOINT),
            written: CheckpointedOffsets::new(read_written(dir)),
            compacted: read(CLEANER_OFFSET_CHECKPOINT),
        }
    }

    /// Removes the entries of a partition that is no longer hosted here.
    pub fn forget(&mut self, name: &TopicPartition) {
        self.all().into_iter().for_each(|checkpoint| checkpoint.set(name, Offset::ZERO));
    }

    /// Keeps only the entries of the partitions for which `is_hosted` returns `true`.
    pub fn retain(&mut self, is_hosted: impl Fn(&TopicPartition) -> bool) {
        self.all().into_iter().for_each(|checkpoint| checkpoint.retain(&is_hosted));
    }

    fn all(&mut self) -> [&mut CheckpointedOffsets; 5] {
        let OffsetCheckpoints { recovery_points, high_watermarks, log_starts, written, compacted } = self;
        [recovery_points, high_watermarks, log_starts, written, compacted]
    }

    /// Returns the offset up to which a log is compacted. If the log was truncated, first lowers the entry to
    /// `truncated_to`.
    pub fn compacted_up_to(&mut self, name: &TopicPartition, truncated_to: Option<Offset>) -> Offset {
        if let Some(truncated_to) = truncated_to.filter(|truncated_to| *truncated_to < self.compacted.get(name)) {
            self.compacted.set(name, truncated_to);
        }
        self.compacted.get(name)
    }

    /// Lowers a partition's entries to match its log, after the log was opened or truncated.
    pub(crate) fn lower_to(&mut self, name: &TopicPartition, log: &mut Log) {
        let end = log.end_offset();
        self.compacted.lower(name, log.take_truncation_offset().map_or(end, |cut| cut.min(end)));
        // If all segments were lost, the other entries are the only record of where the log ended.
        if log.lost_end() <= end {
            self.recovery_points.lower(name, log.recovery_point());
            self.high_watermarks.lower(name, end);
            self.log_starts.lower(name, log.start_offset());
            self.written.lower(name, log.written_offset());
        }
    }

    /// Returns the files in which an entry was lowered or removed since they were written.
    pub(in crate::runtime) fn lowered(&mut self) -> Vec<CheckpointFile> {
        CheckpointFile::ALL.into_iter().filter(|file| self.of(*file).is_lowered()).collect()
    }

    const fn of(&mut self, file: CheckpointFile) -> &mut CheckpointedOffsets {
        match file {
            CheckpointFile::LogStarts => &mut self.log_starts,
            CheckpointFile::Compacted => &mut self.compacted,
            CheckpointFile::RecoveryPoints => &mut self.recovery_points,
            CheckpointFile::HighWatermarks => &mut self.high_watermarks,
            CheckpointFile::Written => &mut self.written,
        }
    }

    /// Writes a file if any of its entries has changed since the last successful write.
    #[cfg(test)]
    pub(in crate::runtime) fn write(&mut self, file: CheckpointFile, dir: &Path) -> Result<(), LogError> {
        let current = self.of(file);
        if current.saved_version < current.version {
            file.write_if_newer(dir, &current.offsets, current.version, &current.file)?;
            current.saved_version = current.version;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::TopicName;

    fn name(partition: i32) -> TopicPartition {
        TopicPartition::new(TopicName::new("t").unwrap(), partition)
    }

    #[test]
    fn writes_a_file_only_if_an_entry_changed() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(RECOVERY_POINT_CHECKPOINT);
        let mut checkpoints = OffsetCheckpoints::open(dir.path());
        checkpoints.recovery_points.set(&name(0), Offset::ZERO);
        checkpoints.write(CheckpointFile::RecoveryPoints, dir.path()).unwrap();
        assert!(!path.exists(), "a partition at offset 0 has no entry");
        checkpoints.recovery_points.set(&name(1), Offset(5));
        checkpoints.write(CheckpointFile::RecoveryPoints, dir.path()).unwrap();
        std::fs::remove_file(&path).unwrap();
        checkpoints.recovery_points.set(&name(1), Offset(5));
        checkpoints.write(CheckpointFile::RecoveryPoints, dir.path()).unwrap();
        assert!(!path.exists());
        checkpoints.recovery_points.set(&name(1), Offset(6));
        checkpoints.write(CheckpointFile::RecoveryPoints, dir.path()).unwrap();
        assert_eq!(OffsetCheckpoints::open(dir.path()).recovery_points.get(&name(1)), Offset(6));
    }

    #[test]
    fn a_slow_periodic_write_blocks_no_update_and_never_undoes_a_lowered_entry() {
        let dir = tempfile::tempdir().unwrap();
        let checkpoints = Mutex::new(OffsetCheckpoints::open(dir.path()));
        checkpoints.lock().high_watermarks.set(&name(0), Offset(9));
        let file = Arc::clone(&checkpoints.lock().high_watermarks.file);
        std::thread::scope(|scope| {
            let busy_disk = file.lock();
            scope.spawn(|| CheckpointFile::HighWatermarks.write_unlocked(&checkpoints, dir.path()).unwrap());
            while Arc::strong_count(&file) < 3 {
                std::thread::yield_now();
            }
            let mut checkpoints = checkpoints.lock();
            checkpoints.high_watermarks.set(&name(0), Offset(4));
            drop(busy_disk);
            checkpoints.write(CheckpointFile::HighWatermarks, dir.path()).unwrap();
        });
        assert_eq!(OffsetCheckpoints::open(dir.path()).high_watermarks.get(&name(0)), Offset(4));
        CheckpointFile::HighWatermarks
            .write_if_newer(dir.path(), &Entries::from([(name(0), Offset(9))]), 1, &file)
            .unwrap();
        assert_eq!(OffsetCheckpoints::open(dir.path()).high_watermarks.get(&name(0)), Offset(4));
    }

    #[test]
    fn removes_entries_of_removed_partitions() {
        let dir = tempfile::tempdir().unwrap();
        let mut checkpoints = OffsetCheckpoints::open(dir.path());
        (0..3).for_each(|n| checkpoints.high_watermarks.set(&name(n), Offset(7)));
        checkpoints.forget(&name(0));
        checkpoints.retain(|held| *held == name(2));
        checkpoints.write(CheckpointFile::HighWatermarks, dir.path()).unwrap();
        let read = OffsetCheckpoints::open(dir.path());
        assert_eq!([0, 1, 2].map(|n| read.high_watermarks.get(&name(n)).get()), [0, 0, 7]);
    }
}
