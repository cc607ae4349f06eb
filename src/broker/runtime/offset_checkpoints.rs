//! The offsets of a log directory that go into its checkpoint files, kept in memory between writes: a pass changes the
//! lines of the partitions that moved, and writes a file only if a line of it did.

use std::collections::BTreeMap;
use std::path::Path;

use tracing::warn;

use logbus_log::files::{
    CLEANER_OFFSET_CHECKPOINT, LOG_START_OFFSET_CHECKPOINT, RECOVERY_POINT_CHECKPOINT, REPLICATION_OFFSET_CHECKPOINT,
    read_offsets, read_written, write_offsets, write_written,
};
use logbus_log::{Log, LogError};
use logbus_model::{Offset, TopicPartition};

/// The lines of one checkpoint file. A partition without a line stands at 0, for Kafka too, so that partitions that
/// never held a record have none.
#[derive(Debug, Default)]
pub struct CheckpointedOffsets {
    offsets: BTreeMap<TopicPartition, Offset>,
    changed: bool,
    /// The file has an entry that is higher than the one here.
    lowered: bool,
}

impl CheckpointedOffsets {
    fn of(offsets: BTreeMap<TopicPartition, Offset>) -> CheckpointedOffsets {
        CheckpointedOffsets { offsets, changed: false, lowered: false }
    }

    /// The offset of a partition.
    pub fn get(&self, name: &TopicPartition) -> Offset {
        self.offsets.get(name).copied().unwrap_or(Offset::ZERO)
    }

    /// Changes the line of a partition.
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

    fn retain(&mut self, held: &impl Fn(&TopicPartition) -> bool) {
        let before = self.offsets.len();
        self.offsets.retain(|name, _| held(name));
        self.lowered |= self.offsets.len() != before;
        self.changed |= self.lowered;
    }

    /// Gives the lines to `write` if one changed since the last time that this went well.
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
    /// Up to where each log is on disk.
    pub recovery_points: CheckpointedOffsets,
    /// High watermarks.
    pub high_watermarks: CheckpointedOffsets,
    /// Log start offsets that are not their first segment's base.
    pub log_starts: CheckpointedOffsets,
    /// Up to where each log was marked (`Log::mark`).
    pub written: CheckpointedOffsets,
    /// Up to where each log was compacted.
    pub compacted: CheckpointedOffsets,
}

impl OffsetCheckpoints {
    /// Reads what stands in the directory. A stale or torn checkpoint costs a longer recovery, never data.
    pub fn open(dir: &Path) -> OffsetCheckpoints {
        let read = |name: &str| {
            let read = read_offsets(&dir.join(name));
            CheckpointedOffsets::of(
                read.inspect_err(|fault| warn!(error = %fault, "checkpoint ignored")).unwrap_or_default(),
            )
        };
        OffsetCheckpoints {
            recovery_points: read(RECOVERY_POINT_CHECKPOINT),
            high_watermarks: read(REPLICATION_OFFSET_CHECKPOINT),
            log_starts: read(LOG_START_OFFSET_CHECKPOINT),
            written: CheckpointedOffsets::of(read_written(dir)),
            compacted: read(CLEANER_OFFSET_CHECKPOINT),
        }
    }

    /// Forgets a partition that is not held any more.
    pub fn forget(&mut self, name: &TopicPartition) {
        self.all().into_iter().for_each(|checkpoint| checkpoint.set(name, Offset::ZERO));
    }

    /// Forgets all partitions but those held.
    pub fn retain(&mut self, held: impl Fn(&TopicPartition) -> bool) {
        self.all().into_iter().for_each(|checkpoint| checkpoint.retain(&held));
    }

    fn all(&mut self) -> [&mut CheckpointedOffsets; 5] {
        let OffsetCheckpoints { recovery_points, high_watermarks, log_starts, written, compacted } = self;
        [recovery_points, high_watermarks, log_starts, written, compacted]
    }

    /// Up to where a log was compacted, which was cut to `cut` since, if it was.
    pub fn compacted_up_to(&mut self, name: &TopicPartition, cut: Option<Offset>) -> Offset {
        if let Some(cut) = cut.filter(|cut| *cut < self.compacted.get(name)) {
            self.compacted.set(name, cut);
        }
        self.compacted.get(name)
    }

    /// Lowers a partition's entries to what its log has, after it was opened or truncated.
    pub(crate) fn lower_to(&mut self, name: &TopicPartition, log: &mut Log) {
        let end = log.end_offset();
        self.compacted.lower(name, log.take_cut().map_or(end, |cut| cut.min(end)));
        // If all segments were lost, the other entries are the only record of where the log ended.
        if log.lost_end() <= end {
            self.recovery_points.lower(name, log.recovery_point());
            self.high_watermarks.lower(name, end);
            self.log_starts.lower(name, log.start_offset());
            self.written.lower(name, log.marked());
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

    /// Brings `cleaner-offset-checkpoint` up to date.
    pub fn write_compacted(&mut self, dir: &Path) -> Result<(), LogError> {
        self.compacted.write_with(|offsets| write_offsets(&dir.join(CLEANER_OFFSET_CHECKPOINT), offsets))
    }

    /// Brings `recovery-point-offset-checkpoint` up to date.
    pub fn write_recovery_points(&mut self, dir: &Path) -> Result<(), LogError> {
        self.recovery_points.write_with(|offsets| write_offsets(&dir.join(RECOVERY_POINT_CHECKPOINT), offsets))
    }

    /// Brings `replication-offset-checkpoint` up to date.
    pub fn write_high_watermarks(&mut self, dir: &Path) -> Result<(), LogError> {
        self.high_watermarks.write_with(|offsets| write_offsets(&dir.join(REPLICATION_OFFSET_CHECKPOINT), offsets))
    }

    /// Brings `log-start-offset-checkpoint` up to date.
    pub fn write_log_starts(&mut self, dir: &Path) -> Result<(), LogError> {
        self.log_starts.write_with(|offsets| write_offsets(&dir.join(LOG_START_OFFSET_CHECKPOINT), offsets))
    }

    /// Brings the file of what was written, but not synced, up to date.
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
    fn a_file_is_written_only_if_a_line_of_it_changed() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(RECOVERY_POINT_CHECKPOINT);
        let mut checkpoints = OffsetCheckpoints::open(dir.path());
        checkpoints.recovery_points.set(&name(0), Offset::ZERO);
        checkpoints.write_recovery_points(dir.path()).unwrap();
        assert!(!path.exists(), "a partition at 0 has no line");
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
    fn partitions_that_are_gone_lose_their_lines() {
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
