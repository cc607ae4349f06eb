//! Moves of replicas between this broker's log directories (KIP-113): the future replicas and their schedule.
//! `state::moves` decides each step, and [`mover`] executes it.
//!
//! A request arrives through `api/log_dirs`. `runtime/moves/alter` validates it with `state/moves` and creates a future
//! log in the destination directory. A mover thread compares the two logs and executes one step at a time: truncate,
//! start over, copy 1 MiB of batches, or notify the controller through `runtime/directory_reports`. Once the metadata
//! names the destination and the future log has nearly caught up, `partition/moving` blocks appends, copies the rest,
//! renames both directories and replaces the current log.

mod alter;
pub(crate) mod mover;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};

use crate::runtime::partitions::partition::{LogDirContext, Partition};
use logbus_log::Log;
use logbus_model::{Offset, TopicPartition, Uuid};
use logbus_state::moves::Move;
use logbus_state::replication::{ReplicaKey, Throttle};

/// A copy of a replica in another log directory that will replace it. Kafka calls this a future replica.
#[derive(Debug)]
pub(crate) struct FutureReplica {
    partition: Arc<Partition>,
    home: Arc<LogDirContext>,
    to: Uuid,
    path: PathBuf,
    /// Whether the move has completed or was cancelled. No further steps are run.
    finished: AtomicBool,
    end: AtomicI64,
    size: AtomicU64,
    work: Mutex<MoveState>,
}

/// The state that a mover thread works on.
#[derive(Debug)]
struct MoveState {
    moving: Move,
    /// The future log, once it is open.
    log: Option<Box<Log>>,
    /// Truncation count of the current log at the last step.
    truncations: Option<u64>,
    /// Whether the future log has replaced the current log or was deleted.
    done: bool,
}

impl FutureReplica {
    fn new(partition: Arc<Partition>, home: Arc<LogDirContext>, to: Uuid, path: PathBuf) -> FutureReplica {
        let work = Mutex::new(MoveState { moving: Move::default(), log: None, truncations: None, done: false });
        let over = AtomicBool::new(false);
        let end = AtomicI64::new(0);
        let size = AtomicU64::new(0);
        FutureReplica { partition, home, to, path, finished: over, end, size, work }
    }

    /// Returns the partition that is being moved.
    pub const fn partition(&self) -> &Arc<Partition> {
        &self.partition
    }

    /// Returns the id of the destination log directory.
    pub const fn to(&self) -> Uuid {
        self.to
    }

    /// Returns the path of the destination log directory.
    pub fn log_dir(&self) -> &Path {
        &self.home.log_dir
    }

    /// Returns the future log's own directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the size of the future log in bytes.
    pub fn size(&self) -> u64 {
        self.size.load(Ordering::Relaxed)
    }

    /// Returns the end offset of the future log.
    pub fn end(&self) -> Offset {
        Offset(self.end.load(Ordering::Relaxed))
    }

    /// Returns whether the move has completed or was cancelled.
    fn is_over(&self) -> bool {
        self.finished.load(Ordering::Acquire)
    }

    /// Waits for the running step and closes the future log. Returns the state of the move and the future log's end
    /// offset, or `None` if the move had already completed.
    pub fn close(&self) -> Option<(Move, Offset)> {
        let mut work = self.work.lock();
        let was_done = std::mem::replace(&mut work.done, true);
        work.log = None;
        (!was_done).then(|| (work.moving.clone(), self.end()))
    }

    fn publish_progress(&self, log: &Log) {
        self.end.store(log.end_offset().get(), Ordering::Relaxed);
        self.size.store(log.size(), Ordering::Relaxed);
    }
}

#[derive(Debug, Default)]
struct MoveQueue {
    moves: HashMap<ReplicaKey, Arc<FutureReplica>>,
    /// Scheduled steps by due time. The sequence number breaks ties.
    queue: BTreeMap<(Instant, u64), Arc<FutureReplica>>,
    sequence: u64,
    /// Preferred directories for replicas that do not exist here yet (`LogManager.preferredLogDirs`).
    preferred: HashMap<TopicPartition, Uuid>,
    stopping: bool,
}

/// The future replicas of this broker.
#[derive(Debug, Default)]
pub(crate) struct FutureReplicas {
    moves: Mutex<MoveQueue>,
    due: Condvar,
    /// `replica.alter.log.dirs.io.max.bytes.per.second`.
    throttle: Mutex<Throttle>,
    /// Serializes starting and cancelling moves (`replicaStateChangeLock`).
    changes: Mutex<()>,
}

impl FutureReplicas {
    /// Takes the lock that must be held to start or cancel a move.
    fn change(&self) -> MutexGuard<'_, ()> {
        self.changes.lock()
    }

    /// Returns the throttle on the copy rate.
    pub const fn throttle(&self) -> &Mutex<Throttle> {
        &self.throttle
    }

    /// Returns the future replica of a replica, if it has one.
    pub fn of(&self, key: ReplicaKey) -> Option<Arc<FutureReplica>> {
        self.moves.lock().moves.get(&key).cloned()
    }

    /// Returns all future replicas.
    pub fn all(&self) -> Vec<Arc<FutureReplica>> {
        self.moves.lock().moves.values().cloned().collect()
    }

    /// Starts or resumes a move, with the future log in `path`.
    pub fn begin(&self, partition: Arc<Partition>, home: Arc<LogDirContext>, to: Uuid, path: PathBuf) {
        let key = partition.replica_key();
        let future = Arc::new(FutureReplica::new(partition, home, to, path));
        self.moves.lock().moves.insert(key, Arc::clone(&future));
        self.schedule(future, Duration::ZERO);
    }

    /// Stops scheduling steps for a move. A step that is already running may still finish.
    pub fn forget(&self, key: ReplicaKey) -> Option<Arc<FutureReplica>> {
        let future = self.moves.lock().moves.remove(&key)?;
        future.finished.store(true, Ordering::Release);
        Some(future)
    }

    /// Schedules an immediate step, because the replica's metadata has changed.
    pub fn nudge(&self, key: ReplicaKey) {
        if let Some(future) = self.of(key) {
            self.schedule(future, Duration::ZERO);
        }
    }

    /// Records the preferred directory for a replica that may be created later.
    fn prefer(&self, name: TopicPartition, dir: Uuid) {
        self.moves.lock().preferred.insert(name, dir);
    }

    /// Removes and returns the preferred directory of a new replica.
    pub fn take_preferred(&self, name: &TopicPartition) -> Option<Uuid> {
        self.moves.lock().preferred.remove(name)
    }

    /// Signals shutdown and wakes the mover threads.
    pub fn stop(&self) {
        self.moves.lock().stopping = true;
        self.due.notify_all();
    }

    /// Waits for the next move that is due. Returns `None` on shutdown.
    fn next(&self) -> Option<Arc<FutureReplica>> {
        let mut moves = self.moves.lock();
        loop {
            if moves.stopping {
                return None;
            }
            match moves.queue.first_key_value().map(|(key, _)| *key) {
                Some((due, _)) if due <= Instant::now() => {
                    let (_, future) = moves.queue.pop_first()?;
                    if !future.is_over() {
                        return Some(future);
                    }
                }
                Some((due, _)) => drop(self.due.wait_until(&mut moves, due)),
                None => self.due.wait(&mut moves),
            }
        }
    }

    /// Schedules the next step of a move after `delay`.
    fn schedule(&self, future: Arc<FutureReplica>, delay: Duration) {
        let mut moves = self.moves.lock();
        moves.sequence += 1;
        let at = (Instant::now() + delay, moves.sequence);
        moves.queue.retain(|_, queued| !Arc::ptr_eq(queued, &future));
        moves.queue.insert(at, future);
        drop(moves);
        self.due.notify_one();
    }
}
