//! The partitions that this broker holds: found by name or id, created and removed as the metadata says.
//!
//! Partitions, their flusher, moves and replication know each other by name: each hands a partition to the next.

mod checkpoints;
mod moving;
mod removal;

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::thread::JoinHandle;

use foldhash::fast::RandomState;
use parking_lot::{Mutex, RwLock};
use tokio::sync::Notify;
use tracing::{error, warn};

pub use self::moving::log_start_line;
use super::flusher::{Flusher, SYNCS_AT_ONCE};
use super::log_dirs::{LogDir, LogDirs};
use super::moves::Futures;
use super::page_cache::PageCacheBound;
use super::partition::{Background, Home, LogPresence, Partition, PartitionConfig, Unopened};
use super::pending_maintenance::PendingMaintenance;
use super::replication::IsrProposals;
use logbus_log::LogError;
use logbus_log::files::TopicIds;
use logbus_model::{BrokerId, ErrorCode, Offset, PartitionId, TimestampMs, TopicName, TopicPartition, Uuid};
use logbus_state::metadata::DirectoryId;
use logbus_state::partition::{Assignment, PartitionState};

/// The partitions of one topic, by index; `None` where this broker holds no replica.
pub type TopicSlots = Vec<Option<Arc<Partition>>>;

#[derive(Debug, Default)]
struct Index {
    by_name: HashMap<TopicName, (Uuid, TopicSlots), RandomState>,
    names: HashMap<Uuid, TopicName, RandomState>,
}

/// All partitions on this broker.
#[derive(Debug)]
pub struct Replicas {
    myself: Weak<Replicas>,
    me: BrokerId,
    dirs: LogDirs,
    /// One for each directory.
    homes: HashMap<PathBuf, Arc<Home>>,
    background: Arc<Background>,
    futures: Futures,
    index: RwLock<Index>,
    maintenance: Arc<PendingMaintenance>,
    page_cache: Option<Arc<PageCacheBound>>,
    proposals: Arc<IsrProposals>,
    dir_failed: Notify,
    /// Partitions whose logs stand on the disk and wait to be opened.
    unopened: Mutex<Vec<Arc<Partition>>>,
    has_unopened: AtomicBool,
    has_started: AtomicBool,
    deleted_dirs: Mutex<Vec<(TimestampMs, PathBuf)>>,
    /// Those who take down partitions that went while their logs were opened; until then the directories are theirs.
    leaving: Mutex<HashMap<TopicPartition, JoinHandle<()>>>,
}

/// What the metadata says of a partition this broker holds.
#[derive(Clone, Debug)]
pub struct Placement {
    /// The partition.
    pub name: TopicPartition,
    /// Its topic's id.
    pub topic_id: Uuid,
    /// Who leads and follows.
    pub assignment: Assignment,
    /// The directory the controller chose, if any.
    pub directory: Option<Uuid>,
    /// Whether its records were given up, so that it may begin with an empty log.
    pub is_given_up: bool,
    /// The topic's settings.
    pub config: Arc<PartitionConfig>,
}

impl Replicas {
    /// No partitions yet; `page_cache` bounds what their logs keep there.
    pub fn new(me: BrokerId, dirs: LogDirs, page_cache: Option<Arc<PageCacheBound>>) -> Arc<Replicas> {
        Arc::new_cyclic(|myself: &Weak<Replicas>| {
            let maintenance = Arc::new(PendingMaintenance::of(Weak::clone(myself)));
            let proposals = Arc::new(IsrProposals::default());
            let home = |dir: &LogDir| {
                let replicas = Weak::clone(myself);
                let on_fault = move |partition: &Partition| {
                    if let Some(replicas) = replicas.upgrade() {
                        replicas.partition_failed(partition);
                    }
                };
                let flusher = Arc::new(Flusher::new(SYNCS_AT_ONCE, on_fault));
                let (room, syncs) = (Arc::clone(dir.room()), Arc::clone(dir.syncs()));
                (
                    dir.path().to_owned(),
                    Arc::new(Home { log_dir: dir.shared_path(), flusher, room, syncs, topic_ids: TopicIds::default() }),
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
                myself: Weak::clone(myself),
                me,
                dirs,
                homes,
                background,
                futures: Futures::default(),
                index: RwLock::new(Index::default()),
                maintenance,
                page_cache,
                proposals,
                dir_failed: Notify::new(),
                unopened: Mutex::new(Vec::new()),
                has_unopened: AtomicBool::new(false),
                has_started: AtomicBool::new(false),
                deleted_dirs: Mutex::new(deleted_dirs),
                leaving: Mutex::default(),
            }
        })
    }

    /// What partitions want done.
    pub const fn maintenance(&self) -> &Arc<PendingMaintenance> {
        &self.maintenance
    }

    /// The bound on the page cache, if there is one.
    pub const fn page_cache(&self) -> Option<&Arc<PageCacheBound>> {
        self.page_cache.as_ref()
    }

    /// What this broker's leaders ask the controller for.
    pub const fn proposals(&self) -> &Arc<IsrProposals> {
        &self.proposals
    }

    /// The copies of replicas that move to another directory.
    pub const fn futures(&self) -> &Futures {
        &self.futures
    }

    /// The log directories.
    pub const fn dirs(&self) -> &LogDirs {
        &self.dirs
    }

    /// The partition by its topic's name.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_OR_PARTITION.
    pub fn by_name(&self, topic: &str, partition: PartitionId) -> Result<Arc<Partition>, ErrorCode> {
        let index = self.index.read();
        let (_, slots) = index.by_name.get(topic).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        slot(slots, partition).ok_or(ErrorCode::UnknownTopicOrPartition)
    }

    /// The partition by its topic's id.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_ID, or UNKNOWN_TOPIC_OR_PARTITION when the topic has no such partition.
    pub fn by_id(&self, topic: Uuid, partition: PartitionId) -> Result<Arc<Partition>, ErrorCode> {
        let index = self.index.read();
        let name = index.names.get(&topic).ok_or(ErrorCode::UnknownTopicId)?;
        let (_, slots) = index.by_name.get(name).ok_or(ErrorCode::UnknownTopicId)?;
        slot(slots, partition).ok_or(ErrorCode::UnknownTopicOrPartition)
    }

    /// Every partition. A copy: callers may take their time.
    pub fn all(&self) -> Vec<Arc<Partition>> {
        let index = self.index.read();
        index.by_name.values().flat_map(|(_, slots)| slots.iter().flatten().cloned()).collect()
    }

    /// Every partition of one topic.
    pub fn of_topic(&self, topic: &str) -> Vec<Arc<Partition>> {
        let index = self.index.read();
        index.by_name.get(topic).map(|(_, slots)| slots.iter().flatten().cloned().collect()).unwrap_or_default()
    }

    /// Creates or updates a partition as the metadata says.
    pub fn place(&self, placement: Placement) {
        let name = placement.name.clone();
        if let Err(fault) = self.try_place(placement) {
            error!(partition = %name, error = %fault, "cannot open the log");
        }
    }

    fn try_place(&self, placement: Placement) -> Result<(), LogError> {
        let Placement { name, topic_id, assignment, directory, is_given_up, config } = placement;
        let mut lost_end = Offset::ZERO;
        if let Ok(existing) = self.by_id(topic_id, name.partition) {
            if !is_given_up || !self.is_beyond_reach(&existing, directory) {
                return existing.assign(assignment);
            }
            warn!(partition = %name, "the replica begins anew in another directory: its own failed, and its records were given up");
            lost_end = existing.last_end();
            self.remove(topic_id, name.partition, false);
        }
        self.wait_for_leaving(&name);
        let Some(dir) = self.dir_for(&name, topic_id, directory) else {
            warn!(partition = %name, "the replica is out of service: its log directory is not there");
            return Ok(());
        };
        let (spec, high_watermark) = dir.checkpointed(&name);
        let is_on_disk = dir.claim(&name);
        let presence = if is_on_disk {
            LogPresence::OnDisk(Unopened { spec, high_watermark })
        } else {
            // Any entries belong to an earlier topic of that name, or to a copy that is dealt with when the start ends.
            if dir.future(&name).is_none() {
                self.forget_checkpoints(dir, &name);
            }
            LogPresence::New
        };
        let state = PartitionState::new(self.me, assignment, Offset::ZERO);
        let (home, background) = (Arc::clone(&self.homes[dir.path()]), Arc::clone(&self.background));
        let partition = Partition::new(name, topic_id, presence, state, config, home, background);
        let partition = Arc::new(partition);
        if lost_end > Offset::ZERO {
            partition.begin_behind(lost_end)?;
        }
        self.insert(Arc::clone(&partition));
        dir.count(1);
        if is_on_disk {
            self.open_later(Arc::clone(&partition));
        }
        self.resume_move(&partition, dir);
        Ok(())
    }

    /// Whether a log lies in a directory that failed, and the controller names another one that is well, or leaves the
    /// choice to this broker.
    fn is_beyond_reach(&self, partition: &Partition, named: Option<Uuid>) -> bool {
        let has_place = match named {
            Some(DirectoryId::UNASSIGNED) => self.dirs.iter().any(|dir| !dir.is_offline()),
            named => named.is_some_and(|id| self.dirs.is_online(id)),
        };
        has_place
            && self.dirs.at(&partition.log_dir()).is_some_and(LogDir::is_offline)
            && self.futures.of(partition.replica_key()).is_none()
    }

    /// Leaves a log to those who open logs, also one that they found broken before.
    pub fn open_later(&self, partition: Arc<Partition>) {
        self.unopened.lock().push(partition);
        self.has_unopened.store(true, Ordering::Release);
    }

    /// Opens the logs that nobody asked for yet, until none is left or `stop` says so, and tells of each that is broken.
    /// Many threads may do it at once.
    pub fn open_waiting(&self, stop: impl Fn() -> bool, on_broken: impl Fn(&Arc<Partition>)) {
        while !stop() {
            let Some(partition) = self.unopened.lock().pop() else { return };
            self.ensure_open(&partition);
            if partition.is_broken() {
                on_broken(&partition);
            }
        }
    }

    /// Opens the log of a partition now. A fault of the disk takes its directory out of service.
    pub fn ensure_open(&self, partition: &Partition) {
        if partition.check_online() == Err(ErrorCode::KafkaStorageError) {
            self.partition_failed(partition);
        }
    }

    /// Whether logs came to wait since this was asked last.
    pub fn take_has_unopened(&self) -> bool {
        self.has_unopened.swap(false, Ordering::AcqRel)
    }

    /// Says that every partition is there that this broker held before: what the checkpoints say of others is
    /// forgotten, and from now on what they say of one that goes.
    pub fn started(&self) {
        self.has_started.store(true, Ordering::Release);
        for dir in self.dirs.iter() {
            dir.checkpoints().lock().retain(|name| self.by_name(name.topic.as_str(), name.partition).is_ok());
        }
        self.bury_orphaned_copies();
    }

    /// Whether that was said.
    pub fn has_started(&self) -> bool {
        self.has_started.load(Ordering::Acquire)
    }

    fn insert(&self, partition: Arc<Partition>) {
        for replaced in self.index_it(partition).into_iter().flatten() {
            // Whoever still holds it must not take the new one's directory for its own.
            replaced.go_offline_with(ErrorCode::UnknownTopicOrPartition);
        }
    }

    /// Gives the partitions of an earlier topic of that name, which are found no more.
    fn index_it(&self, partition: Arc<Partition>) -> TopicSlots {
        let mut index = self.index.write();
        let name = partition.name().clone();
        index.names.insert(partition.topic_id(), name.topic.clone());
        let (id, slots) = index.by_name.entry(name.topic).or_insert_with(|| (partition.topic_id(), Vec::new()));
        let earlier = std::mem::replace(id, partition.topic_id());
        // The topic was deleted and made again between two images.
        let replaced = if earlier == *id { TopicSlots::new() } else { std::mem::take(slots) };
        let at = name.partition as usize;
        if slots.len() <= at {
            slots.resize(at + 1, None);
        }
        slots[at] = Some(partition);
        if !replaced.is_empty() {
            index.names.remove(&earlier);
        }
        replaced
    }

    /// Gives every partition of a topic new settings.
    pub fn configure(&self, topic: &str, config: &Arc<PartitionConfig>) {
        for partition in self.of_topic(topic) {
            partition.configure(Arc::clone(config));
        }
    }

    /// The ids of directories that failed since the start: what heartbeats tell the controller, which then has other
    /// replicas lead what lies in them (KIP-858).
    pub fn failed_dirs(&self) -> Vec<Uuid> {
        self.dirs.iter().filter(|dir| dir.is_offline()).map(LogDir::id).collect()
    }

    /// The ids of directories that take no new replicas, for heartbeats as well (KIP-1066).
    pub fn cordoned_dirs(&self) -> Vec<Uuid> {
        self.dirs.iter().filter(|dir| dir.is_cordoned()).map(LogDir::id).collect()
    }

    /// Resolves when a directory fails, or failed since this was asked last.
    pub async fn wait_for_failed_dir(&self) {
        self.dir_failed.notified().await;
    }

    /// Takes a whole directory out of service when a fault says so.
    pub fn judge_fault(&self, dir: &LogDir, fault: &LogError) {
        if fault.is_full() {
            return dir.room().ran_out(dir.path());
        }
        if matches!(fault, LogError::Io { .. } | LogError::Fenced { .. }) && dir.fail() {
            self.fail_partitions_in(dir.path());
        }
    }

    /// Takes the directory of a partition out of service after a fault on it. One that only lacks room goes on; one that was deleted while somebody still
    /// had to do with it refuses as a failed one does, and says nothing of the directory; nor does one with a damaged log.
    pub fn partition_failed(&self, partition: &Partition) {
        if partition.is_offline()
            && !partition.is_gone()
            && !partition.is_broken()
            && let Some(dir) = self.dirs.at(&partition.log_dir())
            && dir.fail()
        {
            self.fail_partitions_in(dir.path());
        }
    }

    fn fail_partitions_in(&self, dir: &Path) {
        self.dir_failed.notify_one();
        for partition in self.all().into_iter().filter(|p| *p.log_dir() == *dir) {
            partition.go_offline();
        }
    }
}

fn slot(slots: &TopicSlots, partition: PartitionId) -> Option<Arc<Partition>> {
    slots.get(usize::try_from(partition).ok()?)?.clone()
}

#[cfg(test)]
mod tests;
