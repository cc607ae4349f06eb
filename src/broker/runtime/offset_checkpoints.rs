//! In-memory copies of a log directory's checkpoint files. Callers update the entries of the partitions that changed,
//! and a file is written only if one of its entries did.

use std::collections::BTreeMap;
use std::path::Path;

use tracing::warn;

use logbus_log::files::{
    CLEANER_OFFSET_CHECKPOINT, LOG_START_OFFSET_CHECKPOINT, RECOVERY_POINT_CHECKPOINT, REPLICATION_OFFSET_CHECKPOINT,
    read_offsets, read_written, write_offsets, write_written,
};
use logbus_log::{Log, LogError};
use logbus_model::{Offset, TopicPartition};

pub use crate::compat::runtime_offset_checkpoints::*;

/// The entries of one checkpoint file. As in Kafka, a missing entry means offset 0, so empty partitions have none.
#[derive(Debug, Default)]
pub struct CheckpointedOffsets {
    offsets: BTreeMap<TopicPartition, Offset>,
    changed: bool,
    /// Whether the file on disk has an entry that is higher than the one in memory.
    lowered: bool,
}

impl CheckpointedOffsets {
    fn new(offsets: BTreeMap<TopicPartition, Offset>) -> CheckpointedOffsets {
        CheckpointedOffsets { offsets, changed: false, lowered: false }
    }

    /// Returns the offset of a partition.
    pub fn get(&self, name: &TopicPartition) -> Offset {
        self.offsets.get(name).copied().unwrap_or(Offset::ZERO)
    }

    /// Sets the offset of a partition.
    pub fn set(&mut self, name: &TopicPartition, offset: Offset) {
        let before = self.get(name);
        if before == offset {
            return;
        }
        self.changed = true;
        self.lowered |= offset < before;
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
        self.lowered |= self.offsets.len() != before;
        self.changed |= self.lowered;
    }

    /// Calls `write` with the entries if any has changed since the last successful write.
    fn write_with(
        &mut self,
        write: impl FnOnce(&BTreeMap<TopicPartition, Offset>) -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        if self.changed {
            write(&self.offsets)?;
            (self.changed, self.lowered) = (false, false);
        }
        Ok(())
    }
}

/// The checkpoint files of one directory.
#[derive(Debug, Default)]
pub struct OffsetCheckpoints {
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

    /// Writes the files in which an entry was lowered or removed.
    pub(crate) fn write_lowered(&mut self, dir: &Path) -> Result<(), LogError> {
        if self.log_starts.lowered {
            self.write_log_starts(dir)?;
        }
        if self.compacted.lowered {
            self.write_compacted(dir)?;
        }
        if self.recovery_points.lowered {
            self.write_recovery_points(dir)?;
        }
        if self.high_watermarks.lowered {
            self.write_high_watermarks(dir)?;
        }
        if self.written.lowered {
            self.write_written(dir)?;
        }
        Ok(())
    }

    /// Writes `cleaner-offset-checkpoint` if it has changed.
    pub fn write_compacted(&mut self, dir: &Path) -> Result<(), LogError> {
        self.compacted.write_with(|offsets| write_offsets(&dir.join(CLEANER_OFFSET_CHECKPOINT), offsets))
    }

    /// Writes `recovery-point-offset-checkpoint` if it has changed.
    pub fn write_recovery_points(&mut self, dir: &Path) -> Result<(), LogError> {
        self.recovery_points.write_with(|offsets| write_offsets(&dir.join(RECOVERY_POINT_CHECKPOINT), offsets))
    }

    /// Writes `replication-offset-checkpoint` if it has changed.
    pub fn write_high_watermarks(&mut self, dir: &Path) -> Result<(), LogError> {
        self.high_watermarks.write_with(|offsets| write_offsets(&dir.join(REPLICATION_OFFSET_CHECKPOINT), offsets))
    }

    /// Writes `log-start-offset-checkpoint` if it has changed.
    pub fn write_log_starts(&mut self, dir: &Path) -> Result<(), LogError> {
        self.log_starts.write_with(|offsets| write_offsets(&dir.join(LOG_START_OFFSET_CHECKPOINT), offsets))
    }

    /// Writes the checkpoint of written but unsynced offsets if it has changed.
    pub fn write_written(&mut self, dir: &Path) -> Result<(), LogError> {
        self.written.write_with(|offsets| write_written(dir, offsets))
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
        checkpoints.write_recovery_points(dir.path()).unwrap();
        assert!(!path.exists(), "a partition at offset 0 has no entry");
        checkpoints.recovery_points.set(&name(1), Offset(5));
        checkpoints.write_recovery_points(dir.path()).unwrap();
        std::fs::remove_file(&path).unwrap();
        checkpoints.recovery_points.set(&name(1), Offset(5));
        checkpoints.write_recovery_points(dir.path()).unwrap();
        assert!(!path.exists());
        checkpoints.recovery_points.set(&name(1), Offset(6));
        checkpoints.write_recovery_points(dir.path()).unwrap();
        assert_eq!(OffsetCheckpoints::open(dir.path()).recovery_points.get(&name(1)), Offset(6));
    }

    #[test]
    fn removes_entries_of_removed_partitions() {
        let dir = tempfile::tempdir().unwrap();
        let mut checkpoints = OffsetCheckpoints::open(dir.path());
        (0..3).for_each(|n| checkpoints.high_watermarks.set(&name(n), Offset(7)));
        checkpoints.forget(&name(0));
        checkpoints.retain(|held| *held == name(2));
        checkpoints.write_high_watermarks(dir.path()).unwrap();
        let read = OffsetCheckpoints::open(dir.path());
        assert_eq!([0, 1, 2].map(|n| read.high_watermarks.get(&name(n)).get()), [0, 0, 7]);
    }
}
