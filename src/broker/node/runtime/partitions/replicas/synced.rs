//! Stores which replicas have synced every record that they acknowledged, so that they can lead after a power cut.
//!
//! An entry is added after the log's earlier records are synced, and removed before the replica stops syncing. It names
//! the broker epoch, so it is void once another process has registered without renewing it. See decision 19.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, MutexGuard};

use super::Replicas;
use crate::runtime::partitions::partition::{Partition, PartitionConfig};
use crate::runtime::storage::log_dirs::LogDir;
use crate::runtime::support::log_limit::limited;
use logbus_log::files::{remove_synced_replicas, write_synced_replicas};
use logbus_model::{BrokerId, Uuid};
use logbus_state::replication::ReplicaKey;

/// The state of the directories' checkpoints of synced replicas.
#[derive(Debug, Default)]
pub(super) struct SyncedReplicas {
    /// The epoch of this process's registration.
    pub(super) broker_epoch: OnceLock<i64>,
    is_outdated: AtomicBool,
    /// Held while a checkpoint changes, and while replicas stop syncing.
    changing: Mutex<()>,
}

/// A replica whose log was synced while it had this config.
type SyncedLogs = BTreeMap<ReplicaKey, Arc<PartitionConfig>>;

impl Replicas {
    /// Has the checkpoints updated in the background.
    pub(crate) fn review_synced_replicas(&self) {
        self.synced.is_outdated.store(true, Ordering::Release);
        self.maintenance.broker_changed();
    }

    /// Durably removes the entries of the topics that no longer sync. Apply their new configs before dropping the guard.
    pub(crate) fn withdraw_synced_replicas(&self, mut syncs: impl FnMut(Uuid) -> bool) -> MutexGuard<'_, ()> {
        let changing = self.synced.changing.lock();
        for dir in self.dirs.iter().filter(|dir| !dir.is_offline()) {
            let mut entries = dir.synced_replicas().lock().clone();
            entries.retain(|(topic_id, _), _| syncs(*topic_id));
            self.store_synced_replicas(dir, entries);
        }
        changing
    }

    /// Renews the entries, and adds the replicas that have begun to sync. It blocks on the disks.
    pub(super) fn checkpoint_synced_replicas(&self) {
        let Some(&epoch) = self.synced.broker_epoch.get() else { return };
        if !self.synced.is_outdated.swap(false, Ordering::AcqRel) {
            return;
        }

        // The entries of the previous run are void on disk until they are renewed, so that comes before any sync.
        let online = || self.dirs.iter().filter(|dir| !dir.is_offline());
        online().for_each(|dir| self.update_synced_replicas(dir, epoch, &SyncedLogs::new()));
        for dir in online() {
            let logs = self.sync_unlisted_replicas(dir);
            if !logs.is_empty() {
                self.update_synced_replicas(dir, epoch, &logs);
            }
        }
    }

    fn sync_unlisted_replicas(&self, dir: &LogDir) -> SyncedLogs {
        let mut logs = SyncedLogs::new();
        for replica in self.replicas_in(dir) {
            let config = replica.config();
            if !config.syncs_every_append() || dir.synced_replicas().lock().contains_key(&replica.key()) {
                continue;
            }

            // Until there is a leader, the replica may lack records that it acknowledged before a crash.
            let has_leader = replica.leader().0 != BrokerId::NONE;
            if has_leader && !self.maintenance.is_stopping() && self.sync_log(&replica) {
                logs.insert(replica.key(), config);
            }
        }
        logs
    }

    fn update_synced_replicas(&self, dir: &LogDir, epoch: i64, synced_logs: &SyncedLogs) {
        let _changing = self.synced.changing.lock();
        let mut entries = BTreeMap::new();
        for replica in self.replicas_in(dir) {
            let key = replica.key();
            let config = replica.config();
            // With another config, syncing may have been switched off and on again since the sync.
            let is_added = synced_logs.get(&key).is_some_and(|synced| Arc::ptr_eq(synced, &config));
            if config.syncs_every_append() && (is_added || dir.synced_replicas().lock().contains_key(&key)) {
                entries.insert(key, epoch);
            }

            // No metadata update follows the end of a move.
            if self.futures.of(key).is_some() {
                self.synced.is_outdated.store(true, Ordering::Release);
            }
        }
        self.store_synced_replicas(dir, entries);
    }

    /// Stores a directory's entries. Afterwards its disk has no other entries, or the directory is offline.
    fn store_synced_replicas(&self, dir: &LogDir, mut entries: BTreeMap<ReplicaKey, i64>) {
        if entries == *dir.synced_replicas().lock() {
            return;
        }

        if let Err(error) = write_synced_replicas(dir.path(), &entries) {
            limited!(warn, %error, "cannot checkpoint the synced replicas");
            // A full disk still allows the removal.
            if let Err(error) = remove_synced_replicas(dir.path()) {
                self.fail_dir(dir.path(), &error);
            }
            entries.clear();
            self.synced.is_outdated.store(true, Ordering::Release);
        }
        *dir.synced_replicas().lock() = entries;
    }

    fn replicas_in(&self, dir: &LogDir) -> Vec<Arc<Partition>> {
        let mut replicas = self.all();
        replicas.retain(|replica| *replica.log_dir() == *dir.path());
        replicas
    }
}
