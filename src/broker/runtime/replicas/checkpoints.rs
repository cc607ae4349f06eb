//! Keeps checkpoint files from describing records that a log no longer has.
//!
//! Entries are keyed by topic name and partition. One that is too high must be lowered on disk before the next append: after
//! a kill it would apply to the new records, which recovery and the cleaner would then skip.

use std::path::Path;

use super::{Replicas, log_start_line};
use crate::runtime::log_dirs::LogDir;
use crate::runtime::offset_checkpoints::CheckpointFile;
use crate::runtime::partition::{Partition, run_blocking};
use logbus_log::Log;
use logbus_model::{Offset, TopicPartition};

impl Replicas {
    /// Lowers the checkpoints of a partition whose log was truncated. Call it before anything is appended again.
    pub fn note_cut(&self, partition: &Partition) {
        let mut inner = partition.lock();
        let Some(dir) = self.dirs.at(&partition.log_dir()).filter(|_| !partition.is_gone()) else { return };
        if let Some(log) = inner.log.made_mut() {
            dir.checkpoints().lock().lower_to(partition.name(), log);
        }
        drop(inner);
        self.write_lowered(dir);
    }

    /// Lowers the checkpoints in `log_dir` to match a log that was just opened or truncated, and that no other thread
    /// can append to.
    pub(crate) fn lower_checkpoints(&self, log_dir: &Path, name: &TopicPartition, log: &mut Log) {
        let Some(dir) = self.dirs.at(log_dir) else { return };
        dir.checkpoints().lock().lower_to(name, log);
        self.write_lowered(dir);
    }

    /// Removes the entries of a partition that has no log in `dir`.
    pub(super) fn forget_checkpoints(&self, dir: &LogDir, name: &TopicPartition) {
        dir.checkpoints().lock().forget(name);
        self.write_lowered(dir);
    }

    /// Writes the checkpoint files that have an entry that is too high.
    pub(crate) fn write_lowered(&self, dir: &LogDir) {
        let lowered = dir.checkpoints().lock().lowered();
        for file in lowered {
            self.write_checkpoint(dir, file);
        }
    }

    /// Checkpoints log start offsets that were advanced into a segment, so that deleted records do not reappear after a
    /// restart. Call it before reporting the new offsets.
    pub fn note_log_starts<'a>(&self, partitions: impl IntoIterator<Item = &'a Partition>) {
        let mut changed = Vec::new();
        for partition in partitions {
            // The lock prevents a move or a deletion from completing meanwhile.
            let inner = partition.lock();
            let Some(dir) = self.dirs.at(&partition.log_dir()).filter(|_| !partition.is_gone()) else { continue };
            let entry = inner.log.made().map_or(Offset::ZERO, log_start_line);
            dir.checkpoints().lock().log_starts.set(partition.name(), entry);
            if !changed.contains(&dir.id()) {
                changed.push(dir.id());
            }
        }
        for dir in changed.into_iter().filter_map(|id| self.dirs.by_id(id)) {
            self.write_checkpoint(dir, CheckpointFile::LogStarts);
        }
    }

    /// Writes a checkpoint file if it has changed, unless its directory is offline. An I/O error takes it offline.
    pub(in crate::runtime) fn write_checkpoint(&self, dir: &LogDir, file: CheckpointFile) {
        if !dir.is_offline()
            && let Err(failure) = run_blocking(|| dir.write_checkpoint(file))
        {
            self.handle_dir_error(dir, &failure);
        }
    }
}
