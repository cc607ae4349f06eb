//! One partition on this broker: its log, its state machine, and those who wait on it, under one short lock.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use arc_swap::ArcSwap;
use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::sync::oneshot;
use tracing::error;

use self::batched_append::LeftBatch;
use self::combine::Combiner;
use self::condition::{Condition, CurrentCondition, Event};
pub use self::config::PartitionConfig;
pub use self::following::{Followed, LeaderAnswer};
pub use self::log::PartitionLog;
pub use self::moving::{COPIED_AT_ONCE, CopyError, Look, Swapped};
pub(crate) use self::opening::off_the_worker;
pub use self::read::{FetchWait, FollowerRead, ReadAnswer, ReadRequest};
use self::times::Belief;
pub use self::traffic::Traffic;
use super::durations::Durations;
use super::flusher::Flusher;
use super::log_dirs::Room;
use super::page_cache::PageCacheBound;
use super::pending_maintenance::{PartitionKey, PendingMaintenance};
use super::replication::IsrProposals;
use super::waiters::{Settled, Waiters};
use logbus_log::files::TopicIds;
use logbus_log::{LogError, RecoverySpec};
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, Offset, TimestampMs, TopicPartition, Uuid};
use logbus_state::group_commit::GroupCommit;
use logbus_state::partition::{Assigned, Assignment, PartitionState, TurnedAway, Verifications};
use logbus_state::produce::ProduceRefusal;

mod appending;
mod batched_append;
mod combine;
mod condition;
mod config;
mod following;
mod inner;
mod leading;
mod log;
mod moving;
mod opening;
mod read;
mod times;
mod traffic;
mod transactional;
mod upkeep;

#[cfg(test)]
mod tests;

/// A produced batch that was accepted.
#[derive(Debug)]
pub enum Produced {
    /// It is appended.
    Now(Appended),
    /// Another appends it together with its own; resolves when that is done.
    Soon(Appending),
}

/// What becomes of a batch that was left to another to append. It is appended even if nobody waits for that; only with
/// the runtime, or by a defect, the channel ends without an answer.
pub type Appending = oneshot::Receiver<Result<Appended, ProduceRefusal>>;

/// An append that was done.
#[derive(Debug)]
pub struct Appended {
    /// Offset of the first record.
    pub base_offset: Offset,
    /// The broker's time where the topic stamps it, else -1.
    pub log_append_time: TimestampMs,
    /// The log start offset.
    pub log_start: Offset,
    /// How many records the batch has.
    pub records: i32,
    /// Under `flush.messages`: resolves when the append is durable. No time limit applies to this part.
    pub durable: Option<Settled>,
    /// For acks=all: resolves when the append is committed, and then it is durable too, where it has to be. `None`
    /// when it already is.
    pub commit: Option<Settled>,
}

/// Bytes behind a log's last mark that ask for another: what a start after a kill has to scan, at most.
pub const MARK_EVERY: u64 = 64 << 20;

/// How a log that stands on the disk is to be opened once somebody wants it.
#[derive(Clone, Copy, Debug)]
pub struct Unopened {
    /// What the checkpoints say of it.
    pub spec: RecoverySpec,
    /// Its checkpointed high watermark.
    pub high_watermark: Offset,
}

/// Where a partition's log stands when the partition is made.
#[derive(Clone, Copy, Debug)]
pub enum LogPresence {
    /// Nowhere.
    New,
    /// On the disk, to be opened when it is wanted.
    OnDisk(Unopened),
}

/// Where a partition lives. One for all partitions of a log directory.
#[derive(Debug)]
pub struct Home {
    /// The log directory (`log.dirs` entry).
    pub log_dir: Arc<Path>,
    /// Syncs appends that wait for it.
    pub flusher: Arc<Flusher>,
    /// Whether its disk has room.
    pub room: Arc<Room>,
    /// How long it took to make logs in it durable.
    pub syncs: Arc<Durations>,
    /// Marks new logs in it as their topics'.
    pub topic_ids: TopicIds,
}

/// Those who do the work of partitions in the background. One for all of them.
#[derive(Debug)]
pub struct Background {
    /// Hears when maintenance is due.
    pub maintenance: Arc<PendingMaintenance>,
    /// Hears what came into the page cache, if that is bounded.
    pub page_cache: Option<Arc<PageCacheBound>>,
    /// Takes in-sync sets to the controller.
    pub proposals: Arc<IsrProposals>,
}

/// What is remembered of the clients of a partition: of what they wrote and read, and of batches that are yet to come.
#[derive(Debug, Default)]
struct Clients {
    traffic: Traffic,
    /// Of transactions that were not open here when their coordinators were asked.
    verifications: Verifications,
    /// Of producers that will send them again.
    turned_away: TurnedAway,
}

/// What stands behind the lock.
#[derive(Debug)]
pub struct Inner {
    /// The log.
    pub log: PartitionLog,
    /// The state machine.
    pub state: PartitionState,
    /// The topic's settings.
    pub config: Arc<PartitionConfig>,
    commits: GroupCommit,
    waiters: Waiters,
    unopened: Option<Box<Unopened>>,
    /// Its leader raised the log's start, which no checkpoint says yet.
    start_raised: bool,
    stirred: bool,
    asked_for_mark: bool,
    clients: Option<Box<Clients>>,
}

/// A partition that this broker holds. Its log is opened when it is first wanted.
#[derive(Debug)]
pub struct Partition {
    name: TopicPartition,
    topic_id: Uuid,
    background: Arc<Background>,
    /// Replaced under `syncing` and `inner`, when a move to another directory ends.
    home: ArcSwap<Home>,
    /// Whether it serves.
    condition: CurrentCondition,
    /// Whether its directory says which topic it belongs to.
    identified: AtomicBool,
    /// Held while the log is opened, by one for all who want it.
    opening: Mutex<()>,
    /// Held over a whole sync, by one at a time: the kernel tells of a write that failed once, so of two syncs at the
    /// same time one could take the error while the other acknowledges.
    syncing: Mutex<()>,
    /// Tells the flusher that the appends which it waits for have come.
    gathered: Condvar,
    /// The topic's settings once more, for those who need no lock: batches are judged while others are written.
    config: ArcSwap<PartitionConfig>,
    /// Whose turn it is to append what producers sent. Taken before `inner`, and held over many locks of it.
    combiner: Combiner<LeftBatch>,
    /// Whether producers are believed what they say of their batches' times.
    belief: Belief,
    inner: Mutex<Inner>,
}

impl Partition {
    /// A partition with its log.
    pub fn new(
        name: TopicPartition,
        topic_id: Uuid,
        presence: LogPresence,
        state: PartitionState,
        config: Arc<PartitionConfig>,
        home: Arc<Home>,
        background: Arc<Background>,
    ) -> Partition {
        let unopened = match presence {
            LogPresence::New => None,
            LogPresence::OnDisk(unopened) => Some(Box::new(unopened)),
        };
        let log = PartitionLog::new(Arc::clone(&home.log_dir), name.clone(), Arc::clone(&config.log), Offset::ZERO);
        let condition = if unopened.is_some() { Condition::Unopened } else { Condition::Serves };
        let current = ArcSwap::new(Arc::clone(&config));
        let mut inner = Inner {
            log,
            state,
            config,
            commits: GroupCommit::default(),
            waiters: Waiters::default(),
            unopened,
            start_raised: false,
            stirred: false,
            asked_for_mark: false,
            clients: None,
        };
        if inner.unopened.is_none() {
            inner.settle(TimestampMs::steady());
        }
        Partition {
            name,
            topic_id,
            background,
            home: ArcSwap::new(home),
            condition: CurrentCondition::new(condition),
            identified: AtomicBool::new(false),
            opening: Mutex::new(()),
            syncing: Mutex::new(()),
            gathered: Condvar::new(),
            config: current,
            combiner: Combiner::default(),
            belief: Belief::default(),
            inner: Mutex::new(inner),
        }
    }

    /// Topic and index.
    #[inline]
    pub const fn name(&self) -> &TopicPartition {
        &self.name
    }

    /// The topic's id.
    pub const fn topic_id(&self) -> Uuid {
        self.topic_id
    }

    /// The log directory (`log.dirs` entry) that holds it, until a move to another ends.
    pub fn log_dir(&self) -> Arc<Path> {
        Arc::clone(&self.home.load().log_dir)
    }

    /// Its name among what is to be maintained.
    pub const fn key(&self) -> PartitionKey {
        (self.topic_id, self.name.partition)
    }

    /// Where its log ends, or ended when it was last looked at: nothing is opened for that.
    pub fn last_end(&self) -> Offset {
        let inner = self.inner.lock();
        inner.unopened.as_deref().map_or_else(|| inner.log.end_offset(), |unopened| unopened.high_watermark)
    }

    /// The log and its state, for what has no method here. Hold it shortly. Opens the log if that was not done yet.
    pub fn lock(&self) -> MutexGuard<'_, Inner> {
        loop {
            let inner = self.inner.lock();
            if inner.unopened.is_none() {
                return inner;
            }
            drop(inner);
            off_the_worker(|| self.open());
        }
    }

    /// The topic's settings.
    #[inline]
    pub fn config(&self) -> Arc<PartitionConfig> {
        self.config.load_full()
    }

    /// Whether its log waits to be opened.
    #[inline]
    pub fn is_unopened(&self) -> bool {
        self.condition.get() == Condition::Unopened
    }

    /// How its log will be opened, if it was not yet.
    pub fn unopened(&self) -> Option<Unopened> {
        self.inner.lock().unopened.as_deref().copied()
    }

    /// Whether what stands on the disk could not be opened as a log.
    pub fn is_broken(&self) -> bool {
        self.condition.get() == Condition::Broken
    }

    /// Whether it is out of service.
    #[inline]
    pub fn is_offline(&self) -> bool {
        self.condition.get().is_out()
    }

    /// Whether it is out of service because it was deleted or moved away: no fault of its disk.
    pub fn is_gone(&self) -> bool {
        self.condition.get() == Condition::Gone
    }

    /// Takes the partition out of service after a disk fault: every wait ends with KAFKA_STORAGE_ERROR.
    pub fn go_offline(&self) {
        self.go_offline_with(ErrorCode::KafkaStorageError);
    }

    /// Says that the partition is about to go, so that nobody begins to open its log any more. Whether somebody is at it,
    /// which may take as long as the log is large: [`Partition::go_offline_with`] waits for that.
    pub fn begin_to_go(&self) -> bool {
        self.condition.take(Event::Went);
        self.opening.try_lock().is_none()
    }

    /// Takes the partition out of service: deleted, or moved away.
    pub fn go_offline_with(&self, error: ErrorCode) {
        let goes = error != ErrorCode::KafkaStorageError;
        let before = self.condition.take(if goes { Event::Went } else { Event::DiskFailed });
        // Whoever opens the log has its files in hand, which may be renamed after this.
        let _opened = goes.then(|| self.opening.lock());
        if !before.is_out() || goes {
            // Appends look at the flag under this lock: whoever waits now is told, and nobody comes after.
            let mut inner = self.inner.lock();
            inner.waiters.fail(error);
            if let Some(log) = inner.log.made_mut().filter(|_| goes) {
                // Maintenance that holds the partition still writes to files by their names.
                log.retire();
            }
        }
    }

    /// Checks that the log can be used, and opens it for that if need be.
    ///
    /// # Errors
    /// KAFKA_STORAGE_ERROR after a disk fault; NOT_LEADER_OR_FOLLOWER when what stands on the disk is no log;
    /// UNKNOWN_TOPIC_OR_PARTITION when the partition is not here any more.
    #[inline]
    pub fn check_online(&self) -> Result<(), ErrorCode> {
        loop {
            return match self.condition.get() {
                Condition::Serves => Ok(()),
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

    /// Takes the controller's assignment. A new term that this broker leads begins at the log's end.
    ///
    /// # Errors
    /// When the epoch cannot be written to disk.
    pub fn assign(&self, assignment: Assignment) -> Result<(), LogError> {
        let now = TimestampMs::steady();
        let mut inner = self.inner.lock();
        let epoch = assignment.leader_epoch;
        let led = inner.state.is_leader();
        if inner.unopened.is_some() {
            // Where the log ends is told when it is opened; so is the term.
            inner.state.assign(assignment, Offset::ZERO, now);
            return Ok(());
        }
        if inner.has_lost_end() && inner.state.leads_in(&assignment) {
            let lost_end = inner.log.lost_end();
            self.go_on_behind(&mut inner, lost_end)?;
        }
        let end = inner.log.end_offset();
        let assigned = inner.state.assign(assignment, end, now);
        if assigned == Assigned::Leads {
            inner.log.begin_epoch(epoch)?;
        }
        if led && !inner.state.is_leader() {
            inner.waiters.fail(ErrorCode::NotLeaderOrFollower);
        } else if matches!(assigned, Assigned::Leads | Assigned::Follows) {
            inner.waiters.wake_fetches();
        }
        inner.after_move(0, now);
        Ok(())
    }

    /// Takes new settings of the topic. A lower `min.insync.replicas` can commit records that were waiting for replicas.
    pub fn configure(&self, config: Arc<PartitionConfig>) {
        let mut inner = self.inner.lock();
        inner.log.set_config(Arc::clone(&config.log));
        self.config.store(Arc::clone(&config));
        let lowers_min_isr = config.min_insync < inner.config.min_insync;
        inner.config = config;
        if lowers_min_isr && inner.unopened.is_none() && !self.is_offline() {
            inner.after_move(0, TimestampMs::steady());
            self.stir(&mut inner);
        }
    }

    /// Notes a disk fault: the partition is out of service until a restart, and every wait on it ends.
    pub fn fault(&self, fault: &LogError) -> ErrorCode {
        self.fault_under(&mut self.inner.lock(), fault)
    }

    fn fault_under(&self, inner: &mut Inner, fault: &LogError) -> ErrorCode {
        if self.is_gone() {
            // Its files went while somebody still had to do with them. That is no fault.
            return ErrorCode::UnknownTopicOrPartition;
        }
        error!(partition = %self.name, error = %fault, "disk fault");
        self.take_out(inner)
    }

    /// Takes this partition alone out of service, until its log is opened anew.
    fn break_down(&self, inner: &mut Inner) {
        self.condition.take(Event::Broke);
        self.take_out(inner);
        // Maintenance forgets who is out of service, and is to be told again.
        (inner.stirred, inner.asked_for_mark) = (false, false);
    }

    fn take_out(&self, inner: &mut Inner) -> ErrorCode {
        self.condition.take(Event::DiskFailed);
        inner.waiters.fail(ErrorCode::KafkaStorageError);
        ErrorCode::KafkaStorageError
    }

    /// The leader of the partition, as the controller last said.
    pub fn leader(&self) -> (BrokerId, LeaderEpoch) {
        let inner = self.inner.lock();
        let assignment = inner.state.assignment();
        (assignment.leader, assignment.leader_epoch)
    }
}
