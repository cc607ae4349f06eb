//! The replicas on this broker: looked up by topic name or id, and created and removed according to the metadata.
//!
//! Partitions, flushers, log directory moves and replication depend on each other directly, because each passes
//! partitions to the next.

mod aliases;
mod checkpoints;
mod failure;
mod leaderless;
mod moving;
mod reconcile;
mod removal;
mod set_aside;
mod superseded;
mod synced;
mod tiered;
mod write_delays;

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::thread::JoinHandle;

use foldhash::fast::RandomState;
use parking_lot::{Mutex, RwLock};
use tokio::sync::{Notify, watch};
use tracing::{error, warn};

pub(crate) use self::moving::log_start_line;
pub(crate) use self::removal::Removal;
use super::isr_proposals::IsrProposals;
use super::partition::flusher::{Flusher, MAX_ROUNDS};
use super::partition::{Background, LogDirContext, LogPresence, Partition, PartitionConfig, Unopened};
use crate::runtime::storage::appender::Appender;
use crate::runtime::storage::log_dirs::{LogDir, LogDirs};
use crate::runtime::storage::moves::FutureReplicas;
use crate::runtime::storage::page_cache::PageCacheBound;
use crate::runtime::storage::pending_maintenance::{LogDirOwner, PartitionKey, PendingMaintenance};
use crate::runtime::storage::tiering::Tiering;
use crate::runtime::storage::writeback::Writeback;
use logbus_log::files::TopicIds;
use logbus_log::{Log, LogError, RecoverySpec};
use logbus_model::{BrokerId, ErrorCode, Offset, PartitionId, TimestampMs, TopicName, TopicPartition, Uuid};
use logbus_state::metadata::DirectoryId;
use logbus_state::partition::{Assignment, PartitionState};

/// The partitions of one topic, by index. `None` where this broker has no replica.
pub(crate) type TopicSlots = Vec<Option<Arc<Partition>>>;

#[derive(Debug, Default)]
struct Index {
    by_name: HashMap<TopicName, (Uuid, TopicSlots), RandomState>,
    names: HashMap<Uuid, TopicName, RandomState>,
}

/// All partitions on this broker.
#[derive(Debug)]
pub struct Replicas {
    weak_self: Weak<Replicas>,
    broker_id: BrokerId,
    dirs: LogDirs,
    /// The shared context of each log directory.
    dir_contexts: HashMap<PathBuf, Arc<LogDirContext>>,
    background: Arc<Background>,
    futures: FutureReplicas,
    index: RwLock<Index>,
    maintenance: Arc<PendingMaintenance>,
    page_cache: Option<Arc<PageCacheBound>>,
    proposals: Arc<IsrProposals>,
    dir_failed: Notify,
    read_failed: Notify,
    dir_failures: watch::Sender<()>,
    test_writes: write_delays::TestWrites,
    is_withdrawn: watch::Sender<bool>,
    /// Partitions whose logs exist on disk and have not been opened yet.
    unopened: Mutex<Vec<Arc<Partition>>>,
    has_unopened: AtomicBool,
    /// Replicas that are assigned to this broker and stay offline, because their log is missing or ambiguous.
    waiting: Mutex<HashSet<TopicPartition>>,
    leaderless: leaderless::Leaderless,
    synced: synced::SyncedReplicas,
    has_started: AtomicBool,
    deleted_dirs: Mutex<Vec<(TimestampMs, PathBuf)>>,
    /// Threads that are removing partitions whose logs were being opened. Each thread owns its partition's directory
    /// until it ends.
    removals: Mutex<HashMap<TopicPartition, JoinHandle<()>>>,
    set_aside: set_aside::SetAsideDirs,
    tiering: OnceLock<Arc<Tiering>>,
    /// The topics with tiered storage, also those without a replica here.
    tiered_topics: RwLock<HashSet<Uuid>>,
}

/// The metadata of a partition that has a replica on this broker.
#[derive(Clone, Debug)]
pub(crate) struct Placement {
    /// The partition.
    pub name: TopicPartition,
    /// Its topic's id.
    pub topic_id: Uuid,
    /// The leader, replicas and ISR.
    pub assignment: Assignment,
    /// The log directory assigned by the controller, if any.
    pub directory: Option<Uuid>,
    /// Whether the replica's records were declared lost, so that it may start with an empty log.
    pub is_given_up: bool,
    /// The topic's config.
    pub config: Arc<PartitionConfig>,
}

impl Replicas {
    /// Creates an empty set of replicas. `page_cache` limits how much of their logs stays cached.
    pub(crate) fn new(
        broker_id: BrokerId,
        dirs: LogDirs,
        page_cache: Option<Arc<PageCacheBound>>,
        is_paced: bool,
    ) -> Arc<Replicas> {
        Replicas::with_flushers(broker_id, dirs, page_cache, |dir, replicas| {
            Flusher::new(dir.path(), MAX_ROUNDS)
                .with_writeback(writeback_of(dir, replicas, is_paced))
                .with_appender(Appender::for_current_runtime())
        })
    }

    /// Like [`Replicas::new`]. `flusher_of` creates the threads that write to a directory in the background.
    pub(in crate::runtime) fn with_flushers(
        broker_id: BrokerId,
        dirs: LogDirs,
        page_cache: Option<Arc<PageCacheBound>>,
        flusher_of: impl Fn(&LogDir, &Weak<Replicas>) -> Flusher,
    ) -> Arc<Replicas> {
        Arc::new_cyclic(|weak_self: &Weak<Replicas>| {
            let maintenance = Arc::new(PendingMaintenance::new(Weak::clone(weak_self)));
            let proposals = Arc::new(IsrProposals::default());
            let home = |dir: &LogDir| {
                let flusher = Arc::new(flusher_of(dir, weak_self));
                let room = Arc::clone(dir.disk_space());
                let syncs = Arc::clone(dir.syncs());
                (
                    dir.path().to_owned(),
                    Arc::new(LogDirContext {
                        log_dir: dir.shared_path(),
                        flusher,
                        room,
                        syncs,
                        topic_ids: TopicIds::default(),
                    }),
                )
            };
            let homes = dirs.iter().map(home).collect();
            let background = Arc::new(Background {
                maintenance: Arc::clone(&maintenance),
                page_cache: page_cache.clone(),
                proposals: Arc::clone(&proposals),
            });
            let left_over = dirs.iter().flat_map(LogDir::leftovers);
            let deleted_dirs = left_over.map(|path| (TimestampMs::NONE, path.clone())).collect();
            Replicas {
                weak_self: Weak::clone(weak_self),
                broker_id,
                dirs,
                dir_contexts: homes,
                background,
                futures: FutureReplicas::default(),
                index: RwLock::new(Index::default()),
                maintenance,
                page_cache,
                proposals,
                dir_failed: Notify::new(),
                read_failed: Notify::new(),
                dir_failures: watch::Sender::new(()),
                test_writes: write_delays::TestWrites::default(),
                is_withdrawn: watch::Sender::default(),
                unopened: Mutex::new(Vec::new()),
                has_unopened: AtomicBool::new(false),
                waiting: Mutex::default(),
                leaderless: leaderless::Leaderless::default(),
                synced: synced::SyncedReplicas::default(),
                has_started: AtomicBool::new(false),
                deleted_dirs: Mutex::new(deleted_dirs),
                removals: Mutex::default(),
                set_aside: set_aside::SetAsideDirs::default(),
                tiering: OnceLock::new(),
                tiered_topics: RwLock::default(),
            }
        })
    }

    /// Returns the queue of pending maintenance.
    pub(crate) const fn maintenance(&self) -> &Arc<PendingMaintenance> {
        &self.maintenance
    }

    /// Returns the page cache limit, if there is one.
    pub(crate) const fn page_cache(&self) -> Option<&Arc<PageCacheBound>> {
        self.page_cache.as_ref()
    }

    /// Returns the queue of ISR changes for the controller.
    pub const fn proposals(&self) -> &Arc<IsrProposals> {
        &self.proposals
    }

    /// Returns the future replicas.
    pub(crate) const fn futures(&self) -> &FutureReplicas {
        &self.futures
    }

    /// Returns the log directories.
    pub const fn dirs(&self) -> &LogDirs {
        &self.dirs
    }

    /// Looks up a partition by topic name.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_OR_PARTITION.
    pub(crate) fn by_name(&self, topic: &str, partition: PartitionId) -> Result<Arc<Partition>, ErrorCode> {
        let index = self.index.read();
        let (_, slots) = index.by_name.get(topic).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        slot(slots, partition).ok_or(ErrorCode::UnknownTopicOrPartition)
    }

    /// Looks up a partition by topic id.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_ID, or UNKNOWN_TOPIC_OR_PARTITION if the topic has no such partition.
    pub(crate) fn by_id(&self, topic: Uuid, partition: PartitionId) -> Result<Arc<Partition>, ErrorCode> {
        let index = self.index.read();
        let name = index.names.get(&topic).ok_or(ErrorCode::UnknownTopicId)?;
        let (_, slots) = index.by_name.get(name).ok_or(ErrorCode::UnknownTopicId)?;
        slot(slots, partition).ok_or(ErrorCode::UnknownTopicOrPartition)
    }

    /// Returns a snapshot of all partitions, which callers can use without holding a lock.
    pub fn all(&self) -> Vec<Arc<Partition>> {
        let index = self.index.read();
        index.by_name.values().flat_map(|(_, slots)| slots.iter().flatten().cloned()).collect()
    }

    /// Returns all partitions of a topic.
    pub(crate) fn of_topic(&self, topic: &str) -> Vec<Arc<Partition>> {
        let index = self.index.read();
        index.by_name.get(topic).map(|(_, slots)| slots.iter().flatten().cloned().collect()).unwrap_or_default()
    }

    /// Syncs a log, and returns whether the records that it had at the call are durable. It blocks on the disk.
    pub(crate) fn sync_log(&self, partition: &Arc<Partition>) -> bool {
        if partition.check_online().is_err() {
            return false;
        }

        let end = partition.last_end();
        if let Err(error) = partition.sync_up_to(end) {
            self.handle_log_error(partition, &error);
        }
        partition.inspect().log.recovery_point() >= end
    }

    /// Creates or updates a partition from its metadata.
    pub(crate) fn place(&self, placement: Placement) {
        let Placement { name, topic_id, assignment, directory, is_given_up, config } = placement;
        let mut lost_end = Offset::ZERO;
        if let Ok(existing) = self.by_id(topic_id, name.partition) {
            if !is_given_up || !self.can_leave_failed_dir(&existing, directory) {
                if is_given_up && let Err(error) = existing.reopen_as_given_up() {
                    self.handle_log_error(&existing, &error);
                }
                let becomes_leader = assignment.leader == self.broker_id && existing.leader().0 != self.broker_id;
                if becomes_leader && !existing.is_unopened() && !existing.is_offline() {
                    // Its fetcher may not have checkpointed a truncation yet.
                    self.note_cut(&existing);
                }
                if self.tiering().is_some() && self.is_tiered(topic_id) {
                    existing.prepare_tiered_election(&assignment);
                }
                // Until this process has registered, a place in the ISR is that of the previous one.
                let joins_isr =
                    assignment.isr.contains(&self.broker_id) && !existing.is_in_isr() && self.dirs.allows_writes();
                let result = existing.assign(assignment);
                if becomes_leader {
                    existing.sync_inherited_records();
                }
                let result = result.and_then(|()| if joins_isr { existing.settle_as_follower() } else { Ok(()) });
                return result.unwrap_or_else(|error| self.handle_log_error(&existing, &error));
            }
            warn!(partition = %name, "recreating the replica with an empty log in another directory: its log directory failed and its \
                 records were declared lost");
            lost_end = existing.last_end();
            self.remove_replica(&name, topic_id, Removal::KeepFiles);
        }
        self.wait_for_removal(&name);
        let Some(dir) = self.dir_for(&name, topic_id, directory) else {
            return self.keep_offline(name);
        };
        self.waiting.lock().remove(&name);
        let (spec, high_watermark) = dir.checkpointed(&name);
        let is_missing = self.dirs.missing_log(&name).is_some_and(|missing| missing.id() == dir.id());
        if is_missing {
            error!(partition = %name, dir = %dir.partition_path(&name).display(), "the directory is missing, although it had records up to offset {high_watermark}");
        }
        // Recovery treats a missing directory like one that has lost its segments.
        let is_on_disk = dir.claim(&name) || is_missing;
        let presence = if is_on_disk {
            LogPresence::OnDisk(Unopened { spec, high_watermark })
        } else {
            // Any entries belong to an earlier topic with this name, or to a future log that is handled at the end of
            // startup.
            if dir.future(&name).is_none() {
                self.forget_checkpoints(dir, &name);
            }
            LogPresence::New
        };
        let is_just_created = assignment.leader_epoch.0 == 0 && self.has_started.load(Ordering::Acquire);
        let state = PartitionState::new(self.broker_id, assignment, Offset::ZERO);
        let home = Arc::clone(&self.dir_contexts[dir.path()]);
        let background = Arc::clone(&self.background);
        let partition = Partition::new(name, topic_id, presence, state, config, home, background);
        let partition = Arc::new(partition);
        if is_on_disk && dir.may_be_older_copy(spec) {
            partition.suspect_older_copy();
        }
        if self.is_tiered(topic_id) {
            self.set_partition_tiered(&partition, true);
            if !is_just_created && self.tiering().is_some() {
                partition.suspect_remote_records();
            }
        }
        if lost_end > Offset::ZERO
            && let Err(error) = partition.begin_behind(lost_end)
        {
            partition.on_storage_error(&error);
        }
        self.insert(Arc::clone(&partition));
        if dir.is_offline() {
            // The directory failed before the partition was in the index.
            partition.go_offline();
        }
        dir.count(1);
        if is_on_disk {
            self.open_later(Arc::clone(&partition));
        }
        self.resume_move(&partition, dir);
    }

    /// Records that a replica is assigned to this broker, but is not placed.
    pub(crate) fn keep_offline(&self, name: TopicPartition) {
        self.waiting.lock().insert(name);
    }

    /// Returns the log directories with a log from before a crash whose replica has stayed offline since.
    pub(crate) fn dirs_with_unrecovered_logs(&self) -> Vec<Arc<Path>> {
        let waiting = self.waiting.lock().clone();
        let has_log = |dir: &&LogDir| waiting.iter().any(|name| dir.partition_path(name).is_dir());
        self.dirs
            .iter()
            .filter(|dir| !dir.is_offline() && !dir.was_clean())
            .filter(has_log)
            .map(LogDir::shared_path)
            .collect()
    }

    /// Returns whether the log is in a failed directory, and the controller has assigned an online one or left the
    /// choice to this broker.
    fn can_leave_failed_dir(&self, partition: &Partition, assigned: Option<Uuid>) -> bool {
        let has_other_dir = match assigned {
            Some(DirectoryId::UNASSIGNED) => self.dirs.iter().any(|dir| !dir.is_offline()),
            assigned => assigned.is_some_and(|id| self.dirs.is_online(id)),
        };
        has_other_dir
            && self.dirs.at(&partition.log_dir()).is_some_and(LogDir::is_offline)
            && self.futures.of(partition.replica_key()).is_none()
    }

    /// Queues a log for the recovery threads. This may be a log that they failed to open before.
    pub(crate) fn open_later(&self, partition: Arc<Partition>) {
        self.unopened.lock().push(partition);
        self.has_unopened.store(true, Ordering::Release);
    }

    /// Opens queued logs until none is left or `stop` returns `true`, and calls `on_broken` for each corrupt one.
    /// Several threads may call this concurrently.
    pub(crate) fn open_waiting(&self, stop: impl Fn() -> bool, on_broken: impl Fn(&Arc<Partition>)) {
        while !stop() {
            let Some(partition) = self.unopened.lock().pop() else { return };
            self.ensure_open(&partition);
            if partition.is_broken() || partition.has_damage() {
                on_broken(&partition);
            }
        }
    }

    /// Opens a partition's log now. A disk failure takes its directory offline.
    fn ensure_open(&self, partition: &Partition) {
        let _ = partition.check_online();
    }

    /// Returns whether logs were queued for opening since the last call.
    pub(crate) fn take_has_unopened(&self) -> bool {
        self.has_unopened.swap(false, Ordering::AcqRel)
    }

    /// Marks the end of startup, when all of this broker's partitions are known. Removes the checkpoint entries of
    /// other partitions. From now on, removing a partition also removes its entries.
    pub(crate) fn started(&self) {
        self.has_started.store(true, Ordering::Release);
        for dir in self.dirs.iter() {
            // The entries of an offline replica are still needed when its log returns.
            let mut waiting: HashSet<_> = dir.unclaimed().into_iter().chain(dir.unclaimed_futures()).collect();
            waiting.extend(self.waiting.lock().iter().cloned());
            let is_hosted = |name: &TopicPartition| self.by_name(name.topic.as_str(), name.partition).is_ok();
            dir.checkpoints().lock().retain(|name| is_hosted(name) || waiting.contains(name));
            dir.forget_missing_except(&waiting);
        }
        self.set_orphaned_future_logs_aside();
    }

    /// Returns whether [`Replicas::started`] was called.
    pub(crate) fn has_started(&self) -> bool {
        self.has_started.load(Ordering::Acquire)
    }

    fn insert(&self, partition: Arc<Partition>) {
        for replaced in self.add_to_index(partition).into_iter().flatten() {
            // Code that still holds the old partition must not use the new partition's directory.
            replaced.go_offline_with(ErrorCode::UnknownTopicOrPartition);
        }
    }

    /// Adds a partition to the index. Returns the partitions of an earlier topic with the same name, which it replaces.
    fn add_to_index(&self, partition: Arc<Partition>) -> TopicSlots {
        let mut index = self.index.write();
        let name = partition.name().clone();
        index.names.insert(partition.topic_id(), name.topic.clone());
        let (id, slots) = index.by_name.entry(name.topic).or_insert_with(|| (partition.topic_id(), Vec::new()));
        let earlier = std::mem::replace(id, partition.topic_id());
        // The topic was deleted and recreated between two metadata images.
        let replaced = if earlier == *id { TopicSlots::new() } else { std::mem::take(slots) };
        let position = name.partition as usize;
        if slots.len() <= position {
            slots.resize(position + 1, None);
        }
        slots[position] = Some(partition);
        if !replaced.is_empty() {
            index.names.remove(&earlier);
        }
        replaced
    }

    /// Returns the ids of the cordoned directories, which heartbeats also report (KIP-1066).
    pub(crate) fn cordoned_dirs(&self) -> Vec<Uuid> {
        self.dirs.cordoned()
    }

    /// Removes the clean shutdown markers, after which the logs may change. A node that stops earlier, for example
    /// while it waits for a controller, still counts as cleanly shut down (KIP-966).
    pub(crate) fn allow_writes(&self) {
        self.dirs.allow_writes(|dir, error| self.fail_dir(dir.path(), &error));
        self.review_synced_replicas();
    }
}

impl LogDirOwner for Replicas {
    fn log_opened(&self, dir: &Path, name: &TopicPartition, log: &mut Log) {
        self.lower_checkpoints(dir, name, log);
    }

    fn records_set_aside(&self, dir: &Path) {
        self.note_set_aside(dir);
    }

    fn checkpointed(&self, dir: &Path, name: &TopicPartition) -> RecoverySpec {
        self.dirs.at(dir).map(|dir| dir.checkpointed(name).0).unwrap_or_default()
    }

    fn cleaner_checkpoint(&self, dir: &Path, name: &TopicPartition) -> Offset {
        self.dirs.at(dir).map_or(Offset::ZERO, |dir| dir.checkpoints().lock().compacted.get(name))
    }

    fn disk_failed(&self, dir: &Path, cause: &LogError) {
        self.fail_dir(dir, cause);
    }

    fn log_broken(&self, (topic, index): PartitionKey) {
        if let Ok(partition) = self.by_id(topic, index) {
            self.open_later(partition);
            self.maintenance.repair_requested();
        }
    }
}

fn writeback_of(dir: &LogDir, replicas: &Weak<Replicas>, is_paced: bool) -> Writeback {
    let owner = Weak::clone(replicas);
    let sync_closed_segments = move |(topic_id, index): PartitionKey| {
        // A shutdown syncs the logs itself, and the thread must not keep the directories locked after it.
        let running = owner.upgrade().filter(|replicas| !replicas.maintenance.is_stopping());
        let Some(partition) = running.and_then(|replicas| replicas.by_id(topic_id, index).ok()) else { return };
        if let Err(error) = partition.sync_closed_segments()
            && !partition.is_offline()
        {
            partition.on_storage_error(&error);
        }
    };

    let owner = Weak::clone(replicas);
    let path = dir.shared_path();
    Writeback::new(is_paced, sync_closed_segments, move |failure| {
        if let Some(replicas) = owner.upgrade() {
            // Unlike a rejected append, this loses data even if the cause is a full disk.
            replicas.fail_dir(&path, failure);
        }
    })
}

fn slot(slots: &TopicSlots, partition: PartitionId) -> Option<Arc<Partition>> {
    slots.get(usize::try_from(partition).ok()?)?.clone()
}

#[cfg(test)]
mod tests;
