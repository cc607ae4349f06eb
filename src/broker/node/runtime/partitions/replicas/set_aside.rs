//! Tracks the records that this broker has set aside, and deletes them when they expire or must give way.

use std::collections::{BTreeMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use tracing::warn;

use super::Replicas;
use crate::runtime::partitions::partition::Partition;
use logbus_log::files::delete_dir_name;
use logbus_model::{TimestampMs, Uuid};
use logbus_removal::set_aside::{MANIFEST_FILE, Manifest};
use logbus_removal::{DeleteCause, DiskUsage, FileError, SetAsideCause, retire};
use logbus_set_aside::{Entry, give_way, paths_in, rules, space_to_free};

/// The free space that a reassignment cannot use up between two checks. Below it, replicas that were moved away go at once.
const HEADROOM_BYTES: u64 = 1 << 30;

fn missing_headroom(log_dir: &Path) -> u64 {
    DiskUsage::of(log_dir).map_or(0, |usage| HEADROOM_BYTES.saturating_sub(usage.available))
}

/// Returns whether it is a replica whose records are known to be on other brokers.
fn was_moved_away(entry: &Entry) -> bool {
    let is_moved =
        |manifest: &Manifest| manifest.reason == SetAsideCause::NotAssigned && manifest.unconfirmed_end.is_none();
    entry.is_routine() && entry.manifest.as_ref().is_some_and(is_moved)
}

/// What is set aside, by directory.
#[derive(Debug, Default)]
pub(super) struct SetAsideDirs {
    /// Never held during I/O, because requests read it.
    entries: Mutex<BTreeMap<PathBuf, Arc<Entry>>>,
    /// The entries that could not be changed, so that each failure is logged once.
    failing: Mutex<HashSet<PathBuf>>,
}

impl Replicas {
    /// Records that `dir` is a stray log, or a log with a tail that was set aside. The caller may hold a partition's lock.
    ///
    /// Only the tails that exist now are tracked, so housekeeping never touches one that is still being written.
    pub(crate) fn note_set_aside(&self, dir: &Path) {
        match paths_in(dir) {
            Ok(paths) => paths.iter().for_each(|path| self.reread_set_aside(path)),
            Err(error) => warn!(%error, "cannot list the records that were set aside"),
        }
    }

    fn reread_set_aside(&self, path: &Path) {
        match Entry::read(path) {
            Ok(Some(entry)) => drop(self.set_aside.entries.lock().insert(path.to_owned(), Arc::new(entry))),
            Ok(None) => drop(self.set_aside.entries.lock().remove(path)),
            Err(error) => warn!(%error, "cannot read the records that were set aside"),
        }
    }

    /// Returns what is set aside.
    pub(crate) fn set_aside_entries(&self) -> Vec<Arc<Entry>> {
        self.set_aside.entries.lock().values().cloned().collect()
    }

    /// Returns the size of what is set aside in `log_dir` and will give way before a copy can fill the disk.
    pub(crate) fn reclaimable_bytes(&self, log_dir: &Path) -> u64 {
        if missing_headroom(log_dir) > 0 {
            return 0;
        }
        let entries = self.set_aside.entries.lock();
        entries.values().filter(|entry| entry.log_dir == log_dir && entry.is_routine()).map(|entry| entry.bytes()).sum()
    }

    /// Changes the files of the entry in `path`, if it still exists.
    ///
    /// It takes no lock, because an operator's discard could not take it either. Every change only deletes, so the
    /// worst result of a race is a file that is already gone.
    pub(crate) fn change_set_aside(&self, path: &Path, change: impl FnOnce(&Entry) -> Result<(), FileError>) {
        let Some(entry) = self.set_aside.entries.lock().get(path).cloned() else { return };
        match change(&entry) {
            Err(error) if path.exists() => {
                if self.set_aside.failing.lock().insert(path.to_owned()) {
                    warn!(%error, "cannot delete records that were set aside; retrying");
                }
            }
            _ => _ = self.set_aside.failing.lock().remove(path),
        }
        self.reread_set_aside(path);
    }

    /// Returns the entries in online log directories.
    fn online_set_aside(&self) -> Vec<Arc<Entry>> {
        let mut entries = self.set_aside_entries();
        entries.retain(|entry| self.dirs.at(&entry.log_dir).is_some_and(|dir| !dir.is_offline()));
        entries
    }

    /// Prepares the stray logs for a clean shutdown. Returns the log directories in which that failed.
    pub(crate) fn close_stray_logs(&self) -> Vec<Arc<Path>> {
        let has_failed = |entry: &&Arc<Entry>| {
            let failure = entry.force_recovery().err().filter(|_| entry.path.exists());
            failure.inspect(|error| warn!(%error, "cannot remove the indexes of a stray log")).is_some()
        };
        let entries = self.online_set_aside();
        entries.iter().filter(|entry| entry.is_replica).filter(has_failed).map(|e| e.log_dir.as_path().into()).collect()
    }

    /// Deletes what has expired in `log_dir`, and forgets what an operator has discarded.
    pub(crate) fn expire_set_aside(&self, log_dir: &Path, retention_ms: i64, now: TimestampMs) {
        // In reverse, the tails of a stray log come before it.
        for entry in self.online_set_aside().iter().rev().filter(|entry| entry.log_dir == log_dir) {
            let proof = if entry.manifest.is_some() { entry.path.join(MANIFEST_FILE) } else { entry.path.clone() };
            if !proof.exists() {
                self.reread_set_aside(&entry.path);
            } else if rules::is_expired(entry, retention_ms, now) && !self.is_copying_again(entry) {
                self.change_set_aside(&entry.path, |entry| match entry.has_tails()? {
                    true => entry.delete_oldest(usize::MAX, DeleteCause::Expired).map(drop),
                    false => entry.delete(DeleteCause::Expired),
                });
            }
        }
    }

    /// Returns whether a tail's replica has yet to fetch its records again. Until then, they may have no other copy.
    fn is_copying_again(&self, entry: &Entry) -> bool {
        let replica = entry.topic_id.and_then(|id| self.by_id(id, entry.partition.partition).ok());
        let is_behind = |replica: Arc<Partition>| !replica.is_unopened() && !replica.lock().state.is_in_sync();
        !entry.is_replica && replica.is_some_and(is_behind)
    }

    /// Makes what is set aside in `log_dir` give way if its disk is above `max_percent` or the limit for such records.
    pub(crate) fn limit_set_aside(&self, log_dir: &Path, max_percent: u8) {
        if self.set_aside.entries.lock().is_empty() {
            return;
        }
        self.free_where(log_dir, missing_headroom(log_dir), was_moved_away);

        let above = |limit: u8| space_to_free(log_dir, limit.min(max_percent));
        let routine = above(DiskUsage::ROUTINE_LIMIT);
        let any = above(DiskUsage::SET_ASIDE_LIMIT);
        let freed = self.free_where(log_dir, routine, Entry::is_routine);
        self.free_set_aside(log_dir, any.saturating_sub(freed));
    }

    /// Deletes the oldest records that are set aside in `log_dir`, until `bytes` are freed. Returns the bytes freed.
    /// The record of a loss stays.
    pub(crate) fn free_set_aside(&self, log_dir: &Path, bytes: u64) -> u64 {
        self.free_where(log_dir, bytes, |_| true)
    }

    fn free_where(&self, log_dir: &Path, bytes: u64, may_go: fn(&Entry) -> bool) -> u64 {
        if bytes == 0 {
            return 0;
        }
        let entries = self.online_set_aside();
        let own = entries.iter().map(|entry| &**entry).filter(|entry| entry.log_dir == log_dir && may_go(entry));
        give_way(own, bytes, |entry| self.reread_set_aside(&entry.path))
    }

    /// Deletes what is set aside of topics whose deletion is in the metadata log. It only renames, so it is quick.
    pub(crate) fn delete_set_aside_of(&self, deleted_topic_ids: &HashSet<Uuid>) {
        if deleted_topic_ids.is_empty() {
            return;
        }
        for entry in self.set_aside_entries() {
            if !entry.topic_id.is_some_and(|id| deleted_topic_ids.contains(&id)) {
                continue;
            }
            // A tail goes with the directory that it is in.
            if entry.is_replica {
                let retired = entry.log_dir.join(delete_dir_name(&entry.partition));
                match retire(&entry.path, &retired, DeleteCause::TopicDeleted) {
                    Ok(existed) => self.deleted_dirs.lock().extend(existed.then_some((TimestampMs::NONE, retired))),
                    Err(error) => {
                        warn!(%error, "cannot delete the records that were set aside of a deleted topic");
                        continue;
                    }
                }
            }
            self.set_aside.entries.lock().remove(&entry.path);
        }
    }
}
