//! Threads that sync appends to disk before they are acknowledged (`flush.messages`). Each log directory has its own
//! threads, so a hung disk does not block the others. Its leaders, followers and coordinators share their rounds.
//!
//! `state::sync_queue` decides which logs a round takes, and `round` syncs them.

mod round;

use std::cell::RefCell;
use std::marker::PhantomData;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use tracing::error;

use super::Partition;
use crate::runtime::storage::appender::Appender;
use crate::runtime::storage::pending_maintenance::PartitionKey;
use crate::runtime::storage::writeback::Writeback;
use logbus_log::Log;
use logbus_log::files::FileSystem;
use logbus_state::group_commit::Announcement;
use logbus_state::sync_queue::{Round, SyncQueue};

/// Maximum number of concurrent rounds per directory. Only a slow disk needs more than a few.
pub(crate) const MAX_ROUNDS: usize = 64;
/// Time after which an idle thread ends.
const MAX_IDLE_TIME: Duration = Duration::from_secs(30);

thread_local! {
    /// The flushers that have got logs from this thread's [`Handover`], if it has one.
    static HANDOVER: RefCell<Option<Vec<Arc<Threads>>>> = const { RefCell::new(None) };
}

/// The flusher of one log directory.
#[derive(Debug)]
pub(crate) struct Flusher {
    threads: Arc<Threads>,
    writeback: Option<Writeback>,
    appender: Appender,
}

impl Flusher {
    /// Creates a flusher with at most `max_threads` threads, which start on demand.
    pub fn new(log_dir: &Path, max_threads: usize) -> Flusher {
        let state = State { queue: SyncQueue::new(max_threads), idle: Vec::new(), is_closed: false };
        let threads = Threads {
            state: Mutex::new(state),
            // A directory that cannot be opened is offline, and gets no appends.
            file_system: FileSystem::open(log_dir).ok(),
            is_slow: AtomicBool::new(false),
        };
        Flusher { threads: Arc::new(threads), writeback: None, appender: Appender::new(None) }
    }

    /// Adds writeback for the appends that need no sync.
    pub(in crate::runtime) fn with_writeback(mut self, writeback: Writeback) -> Flusher {
        self.writeback = Some(writeback);
        self
    }

    /// Sets the appender, in place of one that lets every caller append directly.
    pub(in crate::runtime) fn with_appender(mut self, appender: Appender) -> Flusher {
        self.appender = appender;
        self
    }

    /// Returns the directory's appender.
    pub(in crate::runtime) const fn appender(&self) -> &Appender {
        &self.appender
    }

    /// Queues a log's latest appends for writeback, once there are enough.
    pub(super) fn write_back(&self, partition: PartitionKey, log: &mut Log) {
        if let Some(writeback) = &self.writeback {
            writeback.appended(partition, log);
        }
    }

    /// Queues a partition whose appends are waiting for a sync.
    pub(super) fn submit(&self, partition: &Arc<Partition>, announcement: Announcement) {
        let is_deferred = Handover::defer(&self.threads);

        let mut state = self.threads.state.lock();
        match announcement {
            Announcement::Linger(until) if !is_deferred => state.queue.push_lingering(Arc::clone(partition), until),
            Announcement::Linger(_) | Announcement::Ready => state.queue.push(Arc::clone(partition)),
            Announcement::Gathered => state.queue.end_linger(|queued| Arc::ptr_eq(queued, partition)),
        }

        if !is_deferred {
            self.threads.add_thread_if_needed(state);
        }
    }

    /// Returns whether the disk's syncs take so long that nothing else should wait for them.
    pub(super) fn is_slow(&self) -> bool {
        self.threads.is_slow.load(Ordering::Relaxed)
    }

    /// Returns the number of partitions that are waiting for a round.
    #[cfg(test)]
    pub fn waiting(&self) -> usize {
        self.threads.state.lock().queue.waiting()
    }
}

impl Drop for Flusher {
    fn drop(&mut self) {
        let mut state = self.threads.state.lock();
        state.is_closed = true;
        state.idle.iter().for_each(Thread::unpark);
    }
}

/// Hands the logs that this thread submits to their flushers all at once, when it is dropped. They then share a round.
/// None of them lingers, because a request for many partitions would nearly always wait for one.
#[must_use]
pub(crate) struct Handover {
    /// It must be dropped on the thread that began it.
    _thread: PhantomData<*const ()>,
}

impl Handover {
    /// Starts to collect the submitted logs.
    pub(crate) fn begin() -> Handover {
        HANDOVER.with_borrow_mut(|flushers| _ = flushers.get_or_insert_default());
        Handover { _thread: PhantomData }
    }

    /// Adds a flusher to this thread's handover. Returns `false` if there is none.
    fn defer(threads: &Arc<Threads>) -> bool {
        HANDOVER.with_borrow_mut(|flushers| {
            let Some(flushers) = flushers else { return false };
            if !flushers.iter().any(|known| Arc::ptr_eq(known, threads)) {
                flushers.push(Arc::clone(threads));
            }
            true
        })
    }
}

impl Drop for Handover {
    fn drop(&mut self) {
        for threads in HANDOVER.take().unwrap_or_default() {
            threads.add_thread_if_needed(threads.state.lock());
        }
    }
}

struct Threads {
    state: Mutex<State>,
    file_system: Option<FileSystem>,
    /// A copy of [`SyncQueue::is_slow`], for followers to read without the lock.
    is_slow: AtomicBool,
}

struct State {
    queue: SyncQueue<Arc<Partition>>,
    /// The parked threads. The last one is woken first, so that the others can end.
    idle: Vec<Thread>,
    is_closed: bool,
}

impl std::fmt::Debug for Threads {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Threads").finish_non_exhaustive()
    }
}

impl Threads {
    /// Wakes or starts a thread, if the waiting logs need one.
    fn add_thread_if_needed(self: &Arc<Self>, mut state: MutexGuard<'_, State>) {
        if !state.queue.claim_thread(Instant::now()) {
            return;
        }
        let idle = state.idle.pop();
        drop(state);

        if let Some(idle) = idle {
            return idle.unpark();
        }
        let threads = Arc::clone(self);
        if let Err(error) = thread::Builder::new().name("flusher".to_owned()).spawn(move || threads.serve()) {
            error!(%error, "cannot start a thread to sync logs; syncing them on the current thread");
            self.sync_on_current_thread();
        }
    }

    fn serve(self: &Arc<Self>) {
        loop {
            while let Some(round) = self.next_round() {
                // The logs that the round has left may need a thread too.
                self.add_thread_if_needed(self.state.lock());
                self.run(round);
            }
            if !self.wait_for_work() {
                return;
            }
        }
    }

    /// Syncs all waiting logs in place of a thread that could not be started. Blocking is better than never syncing them.
    #[cold]
    fn sync_on_current_thread(&self) {
        let mut state = self.state.lock();
        while let Some(round) = state.queue.next_round(Instant::now() + MAX_IDLE_TIME, None) {
            MutexGuard::unlocked(&mut state, || self.run(round));
        }
        state.queue.release_thread();
    }

    fn next_round(&self) -> Option<Round<Arc<Partition>>> {
        let mut state = self.state.lock();
        let mut dirty_bytes = None;
        if self.file_system.is_some() && state.queue.may_sync_file_system() {
            dirty_bytes = MutexGuard::unlocked(&mut state, logbus_platform::system::dirty_memory);
        }
        state.queue.next_round(Instant::now(), dirty_bytes)
    }

    fn run(&self, round: Round<Arc<Partition>>) {
        match (round, &self.file_system) {
            (Round::FileSystem(partitions), Some(file_system)) => {
                let outcome = round::sync_file_system(file_system, &partitions);

                let mut state = self.state.lock();
                state.queue.file_system_round_ended(outcome == round::Outcome::Synced);
                if outcome == round::Outcome::Unsupported {
                    partitions.into_iter().for_each(|partition| state.queue.push(partition));
                }
            }
            (Round::FileSystem(partitions) | Round::Files(partitions), _) => {
                let Some(sync_time) = round::sync_files(&partitions) else { return };

                let mut state = self.state.lock();
                state.queue.record_sync_time(sync_time);
                self.is_slow.store(state.queue.is_slow(), Ordering::Relaxed);
            }
        }
    }

    /// Parks the thread until it may have a round. Returns `false` if it should end.
    fn wait_for_work(&self) -> bool {
        let me = thread::current();
        let mut state = self.state.lock();

        // A log that was submitted since the last round counts on this thread.
        if state.queue.has_round() {
            return true;
        }
        let linger_end = state.queue.release_thread();
        if state.is_closed {
            return false;
        }
        state.idle.push(me.clone());

        let timeout = linger_end.map_or(MAX_IDLE_TIME, |end| end.saturating_duration_since(Instant::now()));
        MutexGuard::unlocked(&mut state, || thread::park_timeout(timeout));

        // A thread that is no longer in the list was claimed.
        let Some(position) = state.idle.iter().rposition(|idle| idle.id() == me.id()) else { return true };
        state.idle.remove(position);
        if linger_end.is_none() && state.queue.waiting() == 0 {
            return false;
        }
        state.queue.resume_thread();
        true
    }
}
