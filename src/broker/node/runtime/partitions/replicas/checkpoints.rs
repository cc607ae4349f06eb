//! Keeps checkpoint files from describing records that a log no longer has.
//!
//! Entries are keyed by topic name and partition. One that is too high must be lowered on disk before the next append: after
//! a kill it would apply to the new records, which recovery and the cleaner would then skip.

use std::collections::BTreeMap;
use std::path::Path;

use super::{Replicas, log_start_line};
use crate::runtime::partitions::partition::{Partition, run_blocking};
use crate::runtime::storage::log_dirs::LogDir;
use crate::runtime::storage::offset_checkpoints::CheckpointFile;
use crate::runtime::storage::pending_maintenance::PartitionKey;
use logbus_log::Log;
use logbus_model::{Offset, TopicPartition, Uuid};

impl Replicas {
    /// Lowers the checkpoints of a partition whose log was truncated. Call it before anything is appended again.
    pub(crate) fn note_cut(&self, partition: &Partition) {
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
    pub(crate) fn note_log_starts<'a>(&self, partitions: impl IntoIterator<Item = &'a Partition>) {
        self.store_log_starts(partitions);
    }

    /// Like [`Replicas::note_log_starts`]. Returns the partitions whose offset could not be stored.
    pub(crate) fn store_log_starts<'a>(
        &self,
        partitions: impl IntoIterator<Item = &'a Partition>,
    ) -> Vec<PartitionKey> {
        let mut changed: BTreeMap<Uuid, Vec<&Partition>> = BTreeMap::new();
        for partition in partitions {
            // The lock prevents a move or a deletion from completing meanwhile.
            let inner = partition.lock();
            let Some(dir) = self.dirs.at(&partition.log_dir()).filter(|_| !partition.is_gone()) else { continue };
            let entry = inner.log.made().map_or(Offset::ZERO, log_start_line);
            dir.checkpoints().lock().log_starts.set(partition.name(), entry);
            changed.entry(dir.id()).or_default().push(partition);
        }
        let mut failed = Vec::new();
        for (dir, partitions) in
            changed.into_iter().filter_map(|(id, partitions)| Some((self.dirs.by_id(id)?, partitions)))
        {
            if self.write_checkpoint(dir, CheckpointFile::LogStarts) {
                continue;
            }
            // Records are often deleted because the disk is full.
            let store = |partition: &Partition| partition.lock().log.made_mut().map_or(Ok(()), Log::store_start_offset);
            let is_stored = |partition: &Partition| !dir.is_offline() && run_blocking(|| store(partition)).is_ok();
            failed.extend(partitions.into_iter().filter(|partition| !is_stored(partition)).map(Partition::key));
        }
        failed
    }

    /// Writes a checkpoint file if it has changed, unless its directory is offline. An I/O error takes it offline.
    /// Returns whether the file is up to date.
    pub(in crate::runtime) fn write_checkpoint(&self, dir: &LogDir, file: CheckpointFile) -> bool {
        !dir.is_offline()
            && run_blocking(|| dir.write_checkpoint(file))
                .inspect_err(|failure| self.handle_dir_error(dir, failure))
                .is_ok()
    }
}
