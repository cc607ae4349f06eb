//! A partition on this broker: its log, its state machine and its waiters, behind one briefly held lock.

use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use arc_swap::ArcSwap;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;

use self::batched_append::QueuedBatch;
use self::combine::Combiner;
use self::condition::{AtomicCondition, Condition, Event};
pub use self::config::PartitionConfig;
use self::flusher::Flusher;
pub(crate) use self::following::{FollowerOutcome, LeaderResponse};
use self::lock::PartitionLock;
pub use self::log::PartitionLog;
pub(crate) use self::loss::set_replica_aside;
pub(crate) use self::moving::{CopyError, Swapped};
pub(crate) use self::opening::run_blocking;
pub(crate) use self::read::{FetchWait, FollowerRead, ReadRequest, ReadResult};
pub(crate) use self::resumed::Restart;
pub(crate) use self::tiered::{PlannedLog, RemoteRange};
use self::timestamps::TimestampTrust;
pub use self::traffic::Traffic;
use super::isr_proposals::IsrProposals;
use super::waiters::{Settled, Waiters};
use crate::runtime::monitoring::durations::Durations;
use crate::runtime::storage::log_dirs::DiskSpace;
use crate::runtime::storage::page_cache::PageCacheBound;
use crate::runtime::storage::pending_maintenance::{PartitionKey, PendingMaintenance};
use logbus_log::files::TopicIds;
use logbus_log::{Log, LogError, RecoverySpec, ValidPrefix};
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, Offset, TimestampMs, TopicPartition, Uuid};
use logbus_state::group_commit::GroupCommit;
use logbus_state::partition::{Assigned, Assignment, PartitionState, RejectedBatches, Verifications};
use logbus_state::produce::ProduceRefusal;

mod appending;
mod batched_append;
mod combine;
mod condition;
mod config;
mod failure;
pub mod flusher;
mod following;
mod incomplete;
mod inner;
mod leading;
mod lock;
mod log;
mod log_info;
mod loss;
mod maintenance;
mod moving;
mod opening;
mod read;
mod resumed;
mod tiered;
mod timestamps;
mod traffic;
mod transactional;

#[cfg(test)]
mod tests;

/// The result of an accepted produce batch.
#[derive(Debug)]
pub(crate) enum Produced {
    /// The batch was appended.
    Now(Appended),
    /// Another task appends the batch together with its own. Resolves when that is done.
    Soon(Appending),
}

/// The pending result of a batch that another task appends. The batch is appended even if the receiver is dropped. The
/// channel closes without a result only when the runtime shuts down or because of a bug.
pub(crate) type Appending = oneshot::Receiver<Result<Appended, ProduceRefusal>>;

/// A completed append.
#[derive(Debug)]
pub(crate) struct Appended {
    /// Offset of the first record.
    pub base_offset: Offset,
    /// The broker's timestamp if the topic uses `LogAppendTime`, otherwise -1.
    pub log_append_time: TimestampMs,
    /// The log start offset.
    pub log_start: Offset,
    /// Number of records in the batch.
    pub records: i32,
    /// With acks=1 and `flush.messages`, resolves when the append is durable. No timeout applies to this wait.
    pub durable: Option<Settled>,
    /// With acks=all, resolves when the append is committed, and durable if that is required. `None` if it already is.
    pub commit: Option<Settled>,
}

/// Number of bytes after which a log requests a new written-offset checkpoint. This bounds how much recovery scans
/// after the process is killed.
pub(crate) const MARK_EVERY: u64 = 64 << 20;

/// Parameters for opening an existing log on first use.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unopened {
    /// Recovery parameters from the checkpoints.
    pub spec: RecoverySpec,
    /// The checkpointed high watermark.
    pub high_watermark: Offset,
}

/// Whether a partition's log exists when the partition is created.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LogPresence {
    /// There is no log yet.
    New,
    /// The log is on disk and is opened on first use.
    OnDisk(Unopened),
}

/// The log directory of a partition and its services, shared by all partitions in that directory.
#[derive(Debug)]
pub(crate) struct LogDirContext {
    /// The log directory (`log.dirs` entry).
    pub log_dir: Arc<Path>,
    /// Syncs appends that must be durable.
    pub flusher: Arc<Flusher>,
    /// Free space status of the disk.
    pub room: Arc<DiskSpace>,
    /// Sync latencies in this directory.
    pub syncs: Arc<Durations>,
    /// Writes the topic id into the directories of new logs.
    pub topic_ids: TopicIds,
}

/// Background services shared by all partitions.
#[derive(Debug)]
pub(crate) struct Background {
    /// Receives maintenance requests.
    pub maintenance: Arc<PendingMaintenance>,
    /// The page cache limit, if there is one.
    pub page_cache: Option<Arc<PageCacheBound>>,
    /// Sends ISR changes to the controller.
    pub proposals: Arc<IsrProposals>,
}

/// Per-partition client state: traffic counters, and what is known about batches that are yet to arrive.
#[derive(Debug, Default)]
struct ClientState {
    traffic: Traffic,
    /// Verifications of transactions that were not open here when their coordinator was queried.
    verifications: Verifications,
    /// Rejected batches that their producers will retry.
    rejected: RejectedBatches,
    /// The leader epoch in which a read last failed on corrupt records.
    failed_read_epoch: Option<LeaderEpoch>,
}

/// The state behind the partition lock.
#[derive(Debug)]
pub struct Inner {
    /// The log.
    pub log: PartitionLog,
    /// The state machine.
    pub state: PartitionState,
    /// The topic's config.
    pub config: Arc<PartitionConfig>,
    commits: GroupCommit,
    waiters: Waiters,
    unopened: Option<Box<Unopened>>,
    /// Whether the leader advanced the log start offset and it has not been checkpointed yet.
    log_start_advanced: bool,
    /// Whether the high watermark is still the checkpoint from before a crash, above which records may be committed.
    has_stale_high_watermark: bool,
    /// Whether the last fetch response was followed by a truncation of corrupt records that the leader has.
    awaits_repair: bool,
    /// Whether a corrupt log is kept outside the ISR, because the replica has left it only to resign as the leader.
    postpones_repair: bool,
    /// The part of the log before a corrupt batch that kept it from opening.
    valid_prefix: Option<Box<ValidPrefix>>,
    /// The leader epoch of the latest unclean election that this broker has seen.
    unclean_election: LeaderEpoch,
    /// Whether the log may have been restored from a copy, so that the other replicas did not keep tombstones for it.
    may_be_older_copy: bool,
    /// The leader whose log starts earlier than this follower's, while the follower leaves the ISR. Otherwise none.
    more_complete_leader: BrokerId,
    is_active: bool,
    mark_requested: bool,
    clients: Option<Box<ClientState>>,
}

/// A partition hosted by this broker. Its log is opened on first use.
#[derive(Debug)]
pub struct Partition {
    name: TopicPartition,
    topic_id: Uuid,
    background: Arc<Background>,
    /// Replaced under `syncing` and `inner` when a move to another log directory completes.
    home: ArcSwap<LogDirContext>,
    /// Whether the partition is online.
    condition: AtomicCondition,
    /// Whether its directory has the topic id.
    has_topic_id: AtomicBool,
    /// Held while the log is opened, so that only one caller opens it.
    opening: Mutex<()>,
    /// Held for the whole of a sync. The kernel reports a failed write only once, so with two concurrent syncs one
    /// could consume the error while the other acknowledges the data.
    syncing: Mutex<()>,
    /// A lock-free copy of the topic's config, so that batches can be validated while others are written.
    config: ArcSwap<PartitionConfig>,
    /// Selects the task that appends produced batches. Acquired before `inner`, and held across several locks of it.
    combiner: Combiner<QueuedBatch>,
    /// Whether the timestamps in producers' batch headers are trusted.
    timestamp_trust: TimestampTrust,
    inner: PartitionLock,
}

impl Partition {
    /// Creates a partition.
    pub(crate) fn new(
        name: TopicPartition,
        topic_id: Uuid,
        presence: LogPresence,
        state: PartitionState,
        config: Arc<PartitionConfig>,
        home: Arc<LogDirContext>,
        background: Arc<Background>,
    ) -> Partition {
        let unopened = match presence {
            LogPresence::New => None,
            LogPresence::OnDisk(unopened) => Some(Box::new(unopened)),
        };
        let unopened_after_crash = unopened.as_ref().is_some_and(|unopened| !unopened.spec.clean_shutdown);

        let mut log = PartitionLog::new(Arc::clone(&home.log_dir), name.clone(), Arc::clone(&config.log), Offset::ZERO);
        log.set_compacted(config.compaction.is_some());
        let condition = if unopened.is_some() { Condition::Unopened } else { Condition::Online };
        let shared_config = ArcSwap::new(Arc::clone(&config));

        let mut inner = Inner {
            log,
            state,
            config,
            commits: GroupCommit::default(),
            waiters: Waiters::default(),
            unopened,
            log_start_advanced: false,
            has_stale_high_watermark: unopened_after_crash,
            awaits_repair: false,
            valid_prefix: None,
            postpones_repair: false,
            unclean_election: LeaderEpoch::NONE,
            may_be_older_copy: false,
            more_complete_leader: BrokerId::NONE,
            is_active: false,
            mark_requested: false,
            clients: None,
        };
        if inner.unopened.is_none() {
            inner.init_state(TimestampMs::steady());
        }

        Partition {
            name,
            topic_id,
            background,
            home: ArcSwap::new(home),
            condition: AtomicCondition::new(condition),
            has_topic_id: AtomicBool::new(false),
            opening: Mutex::new(()),
            syncing: Mutex::new(()),
            config: shared_config,
            combiner: Combiner::default(),
            timestamp_trust: TimestampTrust::default(),
            inner: PartitionLock::new(inner),
        }
    }

    /// Returns the topic name and partition index.
    #[inline]
    pub const fn name(&self) -> &TopicPartition {
        &self.name
    }

    /// Returns the topic id.
    pub(crate) const fn topic_id(&self) -> Uuid {
        self.topic_id
    }

    /// Returns the log directory (`log.dirs` entry) that currently holds the log.
    pub(crate) fn log_dir(&self) -> Arc<Path> {
        Arc::clone(&self.home.load().log_dir)
    }

    /// Returns the directory of the log.
    fn log_path(&self) -> std::path::PathBuf {
        self.log_dir().join(self.name.to_string())
    }

    /// Returns the key that identifies the partition for maintenance.
    pub(crate) const fn key(&self) -> PartitionKey {
        (self.topic_id, self.name.partition)
    }

    /// Returns the log end offset without opening the log. For an unopened log, returns the checkpointed high
    /// watermark.
    pub(crate) fn last_end(&self) -> Offset {
        let inner = self.inner.lock_for_read();
        inner.unopened.as_deref().map_or_else(|| inner.log.end_offset(), |unopened| unopened.high_watermark)
    }

    /// Locks the log and its state, for operations that have no method here. Opens the log if needed. Hold the lock
    /// only briefly.
    pub(crate) fn lock(&self) -> MutexGuard<'_, Inner> {
        self.lock_opened(PartitionLock::lock)
    }

    /// Like [`Partition::lock`], for a caller that changes nothing. It does not wait for an append that is writing.
    pub fn inspect(&self) -> impl Deref<Target = Inner> + '_ {
        self.lock_for_read()
    }

    /// Opens the log if needed, and takes the lock without waiting for an append that is writing.
    fn lock_for_read(&self) -> MutexGuard<'_, Inner> {
        self.lock_opened(PartitionLock::lock_for_read)
    }

    /// Takes the lock with `lock`, once the log is open.
    fn lock_opened(&self, lock: impl Fn(&PartitionLock) -> MutexGuard<'_, Inner>) -> MutexGuard<'_, Inner> {
        loop {
            let inner = lock(&self.inner);
            if inner.unopened.is_none() {
                return inner;
            }

            drop(inner);
            run_blocking(|| self.open());
        }
    }

    /// Returns the topic's config.
    #[inline]
    pub fn config(&self) -> Arc<PartitionConfig> {
        self.config.load_full()
    }

    /// Returns whether the log has not been opened yet.
    #[inline]
    pub fn is_unopened(&self) -> bool {
        self.condition.get() == Condition::Unopened
    }

    /// Returns the parameters for opening the log, unless it is already open.
    pub(crate) fn unopened(&self) -> Option<Unopened> {
        self.inner.lock_for_read().unopened.as_deref().copied()
    }

    /// Returns whether the files on disk could not be opened as a log.
    pub(crate) fn is_broken(&self) -> bool {
        self.condition.get() == Condition::Broken
    }

    /// Returns whether the partition is offline.
    #[inline]
    pub(crate) fn is_offline(&self) -> bool {
        self.condition.get().is_offline()
    }

    /// Returns whether the partition is offline because it was deleted or reassigned, and not because of a disk
    /// failure.
    pub(crate) fn is_gone(&self) -> bool {
        self.condition.get() == Condition::Gone
    }

    /// Takes the partition offline after a disk failure. All waiters fail with KAFKA_STORAGE_ERROR.
    pub(crate) fn go_offline(&self) {
        self.go_offline_with(ErrorCode::KafkaStorageError);
    }

    /// Marks the partition as removed, so that its log is no longer opened. Returns whether the log is being opened
    /// right now, which can take long for a large log. [`Partition::go_offline_with`] waits for that to finish.
    pub(crate) fn begin_to_go(&self) -> bool {
        self.condition.apply(Event::Removed);
        self.opening.try_lock().is_none()
    }

    /// Takes the partition offline, for example because it was deleted or reassigned. All waiters fail with `error`.
    pub(crate) fn go_offline_with(&self, error: ErrorCode) {
        let is_removed = error != ErrorCode::KafkaStorageError;
        let before = self.condition.apply(if is_removed { Event::Removed } else { Event::DiskFailed });

        // Wait for a concurrent open, because the log's files may be renamed after this call.
        let _opening = if is_removed { Some(self.opening.lock()) } else { None };
        if !before.is_offline() || is_removed {
            // Appends check the flag under this lock, so all current waiters are failed and no new ones can be added.
            let mut inner = self.inner.lock();
            inner.waiters.fail(error);
            if is_removed && let Some(log) = inner.log.made_mut() {
                // Maintenance tasks that still hold the partition would otherwise write to its files by path.
                log.retire();
            }
        }
    }

    /// Checks that the log is usable, and opens it if needed.
    ///
    /// # Errors
    /// KAFKA_STORAGE_ERROR after a disk failure, NOT_LEADER_OR_FOLLOWER if the log could not be opened, and
    /// UNKNOWN_TOPIC_OR_PARTITION if the partition was removed.
    #[inline]
    pub(crate) fn check_online(&self) -> Result<(), ErrorCode> {
        loop {
            return match self.condition.get() {
                Condition::Online => Ok(()),
                Condition::Unopened => {
                    drop(self.lock());
                    continue;
                }
                Condition::Gone => Err(ErrorCode::UnknownTopicOrPartition),
                Condition::Broken => Err(ErrorCode::NotLeaderOrFollower),
                Condition::Failed => Err(ErrorCode::KafkaStorageError),
            };
        }
    }

    /// Applies the controller's assignment. If this broker leads a new leader epoch, the epoch starts at the log end
    /// offset.
    ///
    /// # Errors
    /// Fails if the leader epoch cannot be written to disk.
    pub(crate) fn assign(&self, assignment: Assignment) -> Result<(), LogError> {
        let now = TimestampMs::steady();
        let mut inner = self.lock_to_assign(&assignment);
        let epoch = assignment.leader_epoch;
        let was_leader = inner.state.is_leader();
        if inner.unopened.is_some() {
            // The log end offset and the leader epoch are set when the log is opened.
            inner.state.assign(assignment, Offset::ZERO, now);
            return Ok(());
        }

        // A new leader reports the committed records that its log lacks before its epoch begins.
        if !was_leader && inner.state.leads_in(&assignment) && !self.is_offline() {
            let lost_end = inner.log.made().map_or(Offset::ZERO, Log::lost_end);
            if let Err(error) = self.lead_with_what_remains(&mut inner, lost_end, &assignment) {
                self.on_storage_error_locked(&mut inner, &error);
            }
        }

        let end = inner.log.end_offset();
        let assigned = self.count_isr_change(&mut inner.state, |state| state.assign(assignment, end, now));
        if assigned == Assigned::Leads {
            inner.log.begin_epoch(epoch)?;
            if !was_leader {
                inner.register_unsynced_records();
            }
        }

        if was_leader && !inner.state.is_leader() {
            inner.waiters.fail(ErrorCode::NotLeaderOrFollower);
        } else if matches!(assigned, Assigned::Leads | Assigned::Follows) {
            inner.waiters.wake_fetches();
        }
        inner.maybe_advance_high_watermark(0, now);
        Ok(())
    }

    /// Locks the partition for an assignment. Only a leader's new epoch waits for an append, because it begins at the end of
    /// the log. One blocked append would otherwise hold back the metadata of all partitions.
    fn lock_to_assign(&self, assignment: &Assignment) -> MutexGuard<'_, Inner> {
        let inner = self.inner.lock_for_read();
        let is_current_leader =
            inner.state.is_leader() && inner.state.assignment().leader_epoch == assignment.leader_epoch;
        if is_current_leader || !inner.state.leads_in(assignment) {
            return inner;
        }

        drop(inner);
        self.inner.lock()
    }

    /// Applies a new topic config. A lower `min.insync.replicas` can commit records that were waiting for replicas.
    pub(crate) fn configure(&self, config: Arc<PartitionConfig>) {
        let mut inner = self.inner.lock();
        inner.log.set_config(Arc::clone(&config.log));
        inner.log.set_compacted(config.compaction.is_some());
        self.config.store(Arc::clone(&config));
        let lowers_min_isr = config.min_insync < inner.config.min_insync;
        inner.config = config;

        if lowers_min_isr && inner.unopened.is_none() && !self.is_offline() {
            inner.maybe_advance_high_watermark(0, TimestampMs::steady());
            self.mark_active(&mut inner);
        }
        if inner.log.made().is_some_and(|log| log.unsynced_since().is_some()) {
            // The config may have a new `flush.ms`.
            self.mark_active(&mut inner);
        }
    }

    /// Returns the leader and leader epoch from the latest assignment.
    pub(crate) fn leader(&self) -> (BrokerId, LeaderEpoch) {
        let inner = self.inner.lock_for_read();
        let assignment = inner.state.assignment();
        (assignment.leader, assignment.leader_epoch)
    }
}
