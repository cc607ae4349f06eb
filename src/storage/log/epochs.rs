//! The leader epoch cache: the start offset of each leader epoch (KIP-101, KIP-279), stored in
//! `leader-epoch-checkpoint`.

use std::cmp::Ordering;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::error::{LogError, ignore_disk_full};
use super::files::{
    LEADER_EPOCH_FILE, read_leader_epochs, render_leader_epochs, write_atomically, write_leader_epochs,
};
use super::unsynced::Changes;
use logbus_model::{LeaderEpoch, Offset};
use logbus_wire::batch::BatchHeader;

/// The leader epochs of one log, ascending in both epoch and start offset (`LeaderEpochFileCache`).
#[derive(Debug)]
pub(crate) struct LeaderEpochs {
    dir: Arc<Path>,
    entries: Vec<(LeaderEpoch, Offset)>,
    /// Whether the file is out of date.
    is_dirty: bool,
    /// The replacements of the file.
    pub(crate) file: Changes,
    /// Whether every write is synced, because the epochs of a remote part cannot be rebuilt from the batches.
    pub(crate) is_durable: bool,
}

impl LeaderEpochs {
    /// Reads the file, without the entries that are out of order. Set `synced` after a clean shutdown.
    pub(crate) fn load(dir: Arc<Path>, synced: bool) -> Result<LeaderEpochs, LogError> {
        let entries = read_leader_epochs(&dir.join(LEADER_EPOCH_FILE))?;
        let mut epochs = LeaderEpochs::empty(dir);
        for &(epoch, start) in &entries {
            epochs.assign_in_memory(epoch, start);
        }
        epochs.is_dirty = epochs.entries != entries;
        if !synced && !epochs.entries.is_empty() {
            epochs.file.add();
        }
        Ok(epochs)
    }

    pub(crate) fn empty(dir: Arc<Path>) -> LeaderEpochs {
        LeaderEpochs { dir, entries: Vec::new(), is_dirty: false, file: Changes::default(), is_durable: false }
    }

    /// Updates the path after the directory was renamed.
    pub(crate) fn relocate(&mut self, dir: Arc<Path>) {
        self.dir = dir;
    }

    pub(crate) fn entries(&self) -> &[(LeaderEpoch, Offset)] {
        &self.entries
    }

    /// Returns whether the file differs from the entries.
    pub(crate) const fn is_dirty(&self) -> bool {
        self.is_dirty
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.dir.join(LEADER_EPOCH_FILE)
    }

    /// Records that `epoch` starts at `start`, removes conflicting entries and updates the file. Called before a record
    /// of the epoch is written. The file is not synced, but it survives a kill of the process.
    pub(crate) fn assign(&mut self, epoch: LeaderEpoch, start: Offset) -> Result<(), LogError> {
        self.is_dirty |= self.assign_in_memory(epoch, start);
        if self.is_dirty { self.write_now() } else { Ok(()) }
    }

    /// Records an epoch that has no records yet, without writing the file.
    ///
    /// Recovery drops an epoch that starts at the log end offset anyway, so the write can wait for the first record. A
    /// broker that becomes leader of thousands of partitions then does not write thousands of files.
    ///
    /// An epoch older than the latest one is ignored. A starting broker can see such a stale epoch first. Accepting it
    /// would remove all later epochs, and the next leader would make this replica truncate its log.
    pub(crate) fn assign_deferred(&mut self, epoch: LeaderEpoch, start: Offset) {
        if self.latest().is_none_or(|latest| latest <= epoch) {
            self.is_dirty |= self.assign_in_memory(epoch, start);
        }
    }

    /// Removes the epochs that start at the log end offset, without writing the file.
    pub(crate) fn remove_deferred(&mut self, end: Offset) {
        self.is_dirty |= self.truncate_from_end(end);
    }

    /// Corrects the entries that a batch contradicts, and no others. Compaction may have removed the first batches of an
    /// epoch, or all of them, and only its entry then shows where it began.
    pub(crate) fn correct(&mut self, batch: &BatchHeader) {
        if self.agrees_with(batch) {
            return;
        }
        let epoch = batch.leader_epoch;
        self.entries.retain(|&(other, start)| match other.cmp(&epoch) {
            Ordering::Less => start < batch.base_offset,
            Ordering::Equal => start <= batch.base_offset,
            Ordering::Greater => start > batch.last_offset(),
        });
        if let Err(position) = self.entries.binary_search_by_key(&epoch, |&(other, _)| other) {
            self.entries.insert(position, (epoch, batch.base_offset));
        }
    }

    /// Returns whether the entries give a batch its own epoch. The first entry may start inside the batch, because
    /// DeleteRecords advances it.
    pub(crate) fn agrees_with(&self, batch: &BatchHeader) -> bool {
        let epoch = Some(batch.leader_epoch);
        batch.leader_epoch.0 < 0
            || (self.at_offset(batch.last_offset()) == epoch
                && self.at_offset(batch.base_offset).is_none_or(|first| Some(first) == epoch))
    }

    /// Like [`LeaderEpochs::assign`], without writing the file. Returns whether anything changed.
    pub(crate) fn assign_in_memory(&mut self, epoch: LeaderEpoch, start: Offset) -> bool {
        if epoch.0 < 0 || start.0 < 0 {
            return false;
        }
        if let Some(&(latest, latest_start)) = self.entries.last()
            && latest == epoch
            && latest_start <= start
        {
            return false;
        }
        while self.entries.last().is_some_and(|&(e, s)| e >= epoch || s >= start) {
            self.entries.pop();
        }
        self.entries.push((epoch, start));
        true
    }

    /// Updates the file after a truncation or a change of the log start offset. If the disk is full, the next append
    /// does it. That is safe, because recovery also truncates the epochs to the log's range.
    pub(crate) fn write(&mut self) -> Result<(), LogError> {
        ignore_disk_full(self.write_now())
    }

    fn write_now(&mut self) -> Result<(), LogError> {
        self.is_dirty = true;
        match self.is_durable.then(|| self.write_durably()) {
            Some(Err(error)) if error.is_full() => {}
            Some(written) => return written,
            None => {}
        }
        write_leader_epochs(&self.path(), &self.entries)?;
        self.is_dirty = false;
        self.file.add();
        Ok(())
    }

    /// Writes the file and syncs it.
    pub(crate) fn write_durably(&mut self) -> Result<(), LogError> {
        write_atomically(&self.path(), render_leader_epochs(&self.entries).as_bytes())?;
        self.is_dirty = false;
        self.file.all_synced();
        Ok(())
    }

    /// Makes the file durable if it may not be, unless the disk is full.
    pub(crate) fn sync(&mut self) -> Result<(), LogError> {
        if self.file.unsynced().is_some() { ignore_disk_full(self.write_durably()) } else { Ok(()) }
    }

    pub(crate) fn latest(&self) -> Option<LeaderEpoch> {
        self.entries.last().map(|&(epoch, _)| epoch)
    }

    /// Returns the epoch in which the record at `offset` was written.
    pub(crate) fn at_offset(&self, offset: Offset) -> Option<LeaderEpoch> {
        let n = self.entries.partition_point(|&(_, start)| start <= offset);
        n.checked_sub(1).map(|i| self.entries[i].0)
    }

    /// Returns the largest known epoch up to `epoch` and its end offset, or (-1, -1) if undefined
    /// (OffsetForLeaderEpoch).
    pub(crate) fn end_offset_for(&self, epoch: LeaderEpoch, log_end: Offset) -> (LeaderEpoch, Offset) {
        const UNDEFINED: (LeaderEpoch, Offset) = (LeaderEpoch::NONE, Offset::NONE);
        if epoch == LeaderEpoch::NONE {
            return UNDEFINED;
        }
        if self.latest() == Some(epoch) {
            return (epoch, log_end);
        }
        let n = self.entries.partition_point(|&(e, _)| e <= epoch);
        match (n.checked_sub(1), self.entries.get(n)) {
            // The epoch is newer than all known epochs.
            (_, None) => UNDEFINED,
            // The epoch is older than all known epochs, so it ended no later than the start of the first one.
            (None, Some(&(_, start))) => (epoch, start),
            (Some(floor), Some(&(_, start))) => (self.entries[floor].0, start),
        }
    }

    /// Removes the epochs that start at or after `end`. Returns whether anything changed.
    pub(crate) fn truncate_from_end(&mut self, end: Offset) -> bool {
        let before = self.entries.len();
        self.entries.retain(|&(_, start)| start < end);
        self.entries.len() != before
    }

    /// Removes the epochs that ended before `start`, and makes the epoch that contains it start there. Returns whether
    /// anything changed.
    pub(crate) fn truncate_from_start(&mut self, start: Offset) -> bool {
        let n = self.entries.partition_point(|&(_, s)| s <= start);
        let Some(holder) = n.checked_sub(1) else { return false };
        if holder == 0 && self.entries[0].1 == start {
            return false;
        }
        self.entries.drain(..holder);
        self.entries[0].1 = start;
        true
    }

    /// Replaces all entries, and syncs the file.
    pub(crate) fn replace(&mut self, entries: &[(LeaderEpoch, Offset)]) -> Result<(), LogError> {
        write_atomically(&self.path(), render_leader_epochs(entries).as_bytes())?;
        (self.entries, self.is_dirty) = (entries.to_vec(), false);
        self.file.all_synced();
        Ok(())
    }

    pub(crate) fn clear(&mut self) -> Result<(), LogError> {
        self.entries.clear();
        self.write()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn epochs(entries: &[(i32, i64)]) -> LeaderEpochs {
        let mut epochs = LeaderEpochs::empty(Path::new("/nowhere").into());
        for &(epoch, start) in entries {
            epochs.assign_in_memory(LeaderEpoch(epoch), Offset(start));
        }
        epochs
    }

    fn plain(epochs: &LeaderEpochs) -> Vec<(i32, i64)> {
        epochs.entries().iter().map(|&(e, o)| (e.0, o.0)).collect()
    }

    #[test]
    fn a_stale_epoch_does_not_remove_later_epochs() {
        let mut log = epochs(&[(3, 10), (4, 20), (10, 30)]);
        log.assign_deferred(LeaderEpoch(4), Offset(60));
        assert_eq!(plain(&log), [(3, 10), (4, 20), (10, 30)]);
        log.assign_deferred(LeaderEpoch(11), Offset(60));
        assert_eq!(plain(&log), [(3, 10), (4, 20), (10, 30), (11, 60)]);
    }

    #[test]
    fn end_offsets_follow_the_rule_of_offset_for_leader_epoch() {
        let epochs = epochs(&[(2, 10), (5, 20), (7, 30)]);
        let end_offset = |epoch| {
            let (e, o) = epochs.end_offset_for(LeaderEpoch(epoch), Offset(40));
            (e.0, o.0)
        };
        assert_eq!(end_offset(7), (7, 40));
        assert_eq!(end_offset(5), (5, 30));
        assert_eq!(end_offset(6), (5, 30));
        assert_eq!(end_offset(2), (2, 20));
        assert_eq!(end_offset(1), (1, 10));
        assert_eq!(end_offset(8), (-1, -1));
        assert_eq!(end_offset(-1), (-1, -1));
    }

    #[test]
    fn conflicting_entries_are_removed() {
        assert_eq!(plain(&epochs(&[(1, 5), (2, 10), (2, 12), (3, 8)])), [(1, 5), (3, 8)]);
        assert_eq!(plain(&epochs(&[(4, 5), (2, 10)])), [(2, 10)]);
    }

    #[test]
    fn truncates_from_both_ends() {
        let mut e = epochs(&[(1, 5), (2, 10), (3, 20)]);
        assert!(e.truncate_from_end(Offset(20)));
        assert_eq!(plain(&e), [(1, 5), (2, 10)]);
        assert!(e.truncate_from_start(Offset(15)));
        assert_eq!(plain(&e), [(2, 15)]);
        assert!(!e.truncate_from_start(Offset(15)));
        assert!(!e.truncate_from_start(Offset(3)));
        assert_eq!(e.at_offset(Offset(15)), Some(LeaderEpoch(2)));
        assert_eq!(e.at_offset(Offset(14)), None);
    }
}
