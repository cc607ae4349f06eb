//! A running state machine. Requests take its lock, one task writes its records, and another runs its timers.

mod journal;
mod writer;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot, watch};

use self::journal::{Held, JournalProgress};
use super::Persisted;
use super::clock::Clock;
use super::engine::EngineSettings;
use super::log::CoordinatorLog;
use super::pack::{Transaction, Write};
use logbus_model::{ErrorCode, LeaderEpoch, PartitionId};
use logbus_state::coordinator::{Millis, Now, OutcomeOf, Reply, Token};
use logbus_wire::batch::EndTxnMarker;

/// Maximum number of writes queued behind the one in flight. Without it, client retries would exhaust memory while a
/// partition cannot commit.
const MAX_QUEUED: usize = 16_384;

/// A state machine that is loaded and serving requests.
///
/// Requests that write nothing, mainly heartbeats, are handled under the lock without a task switch. Writes that arrive
/// while another is in flight are appended together as one batch, so higher load means fewer appends per write.
pub(crate) struct LiveShard<M: Persisted> {
    partition: PartitionId,
    epoch: LeaderEpoch,
    log: Arc<dyn CoordinatorLog>,
    clock: Clock,
    /// Makes the engine replace this shard with one that is loaded from the log.
    reload: Box<dyn Fn() + Send + Sync>,
    /// How long requests wait for a batch that is not committed.
    write_timeout: Duration,
    state: Mutex<State<M>>,
    /// Notified when the earliest deadline becomes earlier, and on stop.
    timer: Notify,
    /// Number of completed writes, watched by callers that wait for in-flight writes.
    finished: watch::Sender<u64>,
    tokens: AtomicU64,
}

struct State<M: Persisted> {
    /// `None` after leadership is lost.
    machine: Option<M>,
    waiting: HashMap<Token, oneshot::Sender<M::Answer>>,
    queue: Vec<Write<M>>,
    /// Maximum batch size in bytes.
    max_batch: usize,
    journal: JournalProgress<M>,
    /// Total number of writes queued, apart from the journal's. The first `finished` of them are complete.
    queued: u64,
    writing: bool,
    /// The time at which the timer task will next wake up.
    next_wakeup: Option<Millis>,
}

impl<M: Persisted> State<M> {
    fn send_replies(&mut self, replies: impl IntoIterator<Item = Reply<M::Answer>>) {
        for reply in replies {
            if let Some(waiter) = self.waiting.remove(&reply.to) {
                // The receiver is gone if the connection was closed.
                let _ = waiter.send(reply.answer);
            }
        }
    }
}

impl<M: Persisted> LiveShard<M> {
    /// Starts serving with a state machine that has replayed its log.
    pub(super) fn start(
        mut machine: M,
        partition: PartitionId,
        epoch: LeaderEpoch,
        log: Arc<dyn CoordinatorLog>,
        clock: Clock,
        settings: EngineSettings,
        reload: Box<dyn Fn() + Send + Sync>,
    ) -> Arc<LiveShard<M>> {
        let outcome = machine.loaded(clock.now());
        let state = State {
            machine: Some(machine),
            waiting: HashMap::new(),
            queue: Vec::new(),
            max_batch: settings.max_batch_bytes,
            journal: JournalProgress::default(),
            queued: 0,
            writing: false,
            next_wakeup: None,
        };
        let shard = Arc::new(LiveShard {
            partition,
            epoch,
            log,
            clock,
            reload,
            write_timeout: settings.write_timeout,
            state: Mutex::new(state),
            timer: Notify::new(),
            finished: watch::Sender::new(0),
            tokens: AtomicU64::new(0),
        });
        shard.process_outcome(&mut shard.state.lock(), outcome, None);
        logbus_tasks::spawn(Arc::clone(&shard).run_timers());
        shard
    }

    /// Handles a request. Nothing happens until the future is first polled; that poll runs the command up to its
    /// response or the wait for it.
    ///
    /// # Errors
    /// NOT_COORDINATOR if leadership is lost before the response is known. COORDINATOR_NOT_AVAILABLE for a retriable
    /// command if too many writes are queued.
    pub async fn submit(self: &Arc<Self>, command: M::Command) -> Result<M::Answer, ErrorCode> {
        self.submit_as(M::can_come_again(&command), None, |machine, to, now| machine.handle(to, command, now)).await
    }

    /// Like [`LiveShard::submit`], for a request that carries more than a command can hold.
    pub(crate) async fn submit_with(
        self: &Arc<Self>,
        handle: impl FnOnce(&mut M, Token, Now) -> OutcomeOf<M>,
    ) -> Result<M::Answer, ErrorCode> {
        self.submit_as(false, None, handle).await
    }

    /// Like [`LiveShard::submit`], as part of a transaction. The records take effect when the transaction commits.
    ///
    /// # Errors
    /// See [`LiveShard::submit`].
    pub async fn submit_in(
        self: &Arc<Self>,
        transaction: Transaction,
        command: M::Command,
    ) -> Result<M::Answer, ErrorCode> {
        let is_retriable = M::can_come_again(&command);
        self.submit_as(is_retriable, Some(transaction), |machine, to, now| machine.handle(to, command, now)).await
    }

    async fn submit_as(
        self: &Arc<Self>,
        is_retriable: bool,
        transaction: Option<Transaction>,
        handle: impl FnOnce(&mut M, Token, Now) -> OutcomeOf<M>,
    ) -> Result<M::Answer, ErrorCode> {
        let waiter = {
            let mut state = self.state.lock();
            if state.queue.len() >= MAX_QUEUED && is_retriable {
                return Err(ErrorCode::CoordinatorNotAvailable);
            }
            let token = Token(self.tokens.fetch_add(1, Ordering::Relaxed));
            let machine = state.machine.as_mut().ok_or(ErrorCode::NotCoordinator)?;
            let mut outcome = handle(machine, token, self.clock.now());
            let is_held = self.drain(&mut state);
            // Fast path: a single reply and nothing to write needs no channel.
            let simple = outcome.records.is_empty() && outcome.replies.len() == 1 && outcome.replies[0].to == token;
            if let Some(reply) = (simple && !is_held).then(|| outcome.replies.pop()).flatten() {
                return Ok(reply.answer);
            }
            let (sender, waiter) = oneshot::channel();
            state.waiting.insert(token, sender);
            if is_held && outcome.records.is_empty() {
                state.journal.hold(Held::Replies(outcome.replies));
            } else {
                self.process_outcome(&mut state, outcome, transaction);
            }
            waiter
        };
        waiter.await.map_err(|_| ErrorCode::NotCoordinator)
    }

    /// Writes a producer's transaction marker, and resolves when it is committed.
    ///
    /// # Errors
    /// The log's append error, or NOT_COORDINATOR if leadership is lost.
    pub async fn end_transaction(
        self: &Arc<Self>,
        transaction: Transaction,
        marker: EndTxnMarker,
    ) -> Result<(), ErrorCode> {
        let (done, ended) = oneshot::channel();
        {
            let mut state = self.state.lock();
            if state.machine.is_none() {
                return Err(ErrorCode::NotCoordinator);
            }
            self.enqueue(&mut state, Write::End(transaction, marker, done));
        }
        ended.await.unwrap_or(Err(ErrorCode::NotCoordinator))
    }

    /// Returns the leader epoch of the partition.
    pub const fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    /// Returns a receiver that changes whenever a write completes, and when leadership is lost.
    pub fn decided(&self) -> watch::Receiver<u64> {
        self.finished.subscribe()
    }

    /// Reads the state: the committed records, and all journal records.
    ///
    /// # Errors
    /// NOT_COORDINATOR if leadership is lost.
    pub fn read<T>(&self, inspect: impl FnOnce(&M) -> T) -> Result<T, ErrorCode> {
        self.state.lock().machine.as_ref().map(inspect).ok_or(ErrorCode::NotCoordinator)
    }

    /// Resolves when every write that is currently in flight has completed.
    pub async fn settled(&self) {
        let target = self.state.lock().queued;
        let mut finished = self.finished.subscribe();
        // This cannot fail, because `self` owns the sender.
        let _ = finished.wait_for(|done| *done >= target).await;
    }

    /// Passes an input to the state machine. It must not change persistent state.
    pub(super) fn update(&self, input: impl FnOnce(&mut M)) {
        if let Some(machine) = &mut self.state.lock().machine {
            input(machine);
        }
    }

    pub(super) fn set_max_batch_bytes(&self, bytes: usize) {
        self.state.lock().max_batch = bytes;
    }

    /// Stops the shard. Pending requests fail, so that clients find the new coordinator.
    pub(super) fn stop(&self) {
        let mut state = self.state.lock();
        if let Some(machine) = state.machine.take() {
            state.send_replies(machine.unload());
        }
        // Requests with a write in flight fail when their channel is dropped.
        state.waiting.clear();
        state.queue.clear();
        state.journal = JournalProgress::default();
        let queued = state.queued;
        drop(state);
        self.finished.send_replace(queued);
        self.timer.notify_one();
    }

    fn process_outcome(
        self: &Arc<Self>,
        state: &mut State<M>,
        outcome: OutcomeOf<M>,
        transaction: Option<Transaction>,
    ) {
        self.drain(state);
        if outcome.records.is_empty() {
            state.send_replies(outcome.replies);
        } else {
            self.enqueue(state, Write::Outcome(outcome, transaction));
        }
    }

    fn enqueue(self: &Arc<Self>, state: &mut State<M>, write: Write<M>) {
        state.queued += u64::from(!matches!(write, Write::Journal(_)));
        state.queue.push(write);
        if !state.writing {
            state.writing = true;
            logbus_tasks::spawn(Arc::clone(self).write());
        }
    }

    fn wake_timer(&self, state: &State<M>) {
        let deadline = state.machine.as_ref().and_then(M::next_deadline);
        if deadline.is_some_and(|at| state.next_wakeup.is_none_or(|alarm| at < alarm)) {
            self.timer.notify_one();
        }
    }

    async fn run_timers(self: Arc<Self>) {
        loop {
            let deadline = {
                let mut state = self.state.lock();
                let Some(machine) = &mut state.machine else { return };
                let outcomes = machine.tick(self.clock.now());
                let deadline = machine.next_deadline();
                state.next_wakeup = deadline;
                self.drain(&mut state);
                for outcome in outcomes {
                    self.process_outcome(&mut state, outcome, None);
                }
                deadline
            };
            let notified = self.timer.notified();
            match deadline {
                Some(at) => tokio::select! {
                    () = tokio::time::sleep_until(self.clock.instant(at)) => {}
                    () = notified => {}
                },
                None => notified.await,
            }
        }
    }
}
