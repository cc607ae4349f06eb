//! Appends the journal of a state machine, and holds the responses that depend on it. See
//! [`Journal`](logbus_state::coordinator::Journal).

use std::collections::VecDeque;
use std::sync::Arc;

use tokio::sync::oneshot;

use super::super::Persisted;
use super::super::pack::{JournalWrite, Write};
use super::{LiveShard, MAX_QUEUED, State};
use logbus_model::ErrorCode;
use logbus_state::coordinator::{Job, Now, Replies, write_error};

/// The progress of a shard's journal. Writes are numbered from 1.
pub(super) struct JournalProgress<M: Persisted> {
    queued: u64,
    committed: u64,
    /// Responses in request order, each with the write that it waits for.
    held: VecDeque<(u64, Held<M>)>,
}

pub(super) enum Held<M: Persisted> {
    /// The replies of an outcome without records.
    Replies(Replies<M::Answer>),
    /// A caller of [`LiveShard::execute`].
    Caller(oneshot::Sender<Result<(), ErrorCode>>),
}

impl<M: Persisted> Default for JournalProgress<M> {
    fn default() -> JournalProgress<M> {
        JournalProgress { queued: 0, committed: 0, held: VecDeque::new() }
    }
}

impl<M: Persisted> JournalProgress<M> {
    fn is_committed(&self) -> bool {
        self.committed == self.queued
    }

    /// Holds a response until everything that is now in the journal is committed.
    pub(super) fn hold(&mut self, held: Held<M>) {
        self.held.push_back((self.queued, held));
    }
}

impl<M: Persisted> LiveShard<M> {
    /// Runs an operation that records its changes in the journal. Resolves when they, and all earlier ones, are committed.
    ///
    /// # Errors
    /// NOT_COORDINATOR if leadership is lost, or COORDINATOR_NOT_AVAILABLE if the partition cannot commit. The changes
    /// may still take effect.
    pub async fn execute<T>(self: &Arc<Self>, operation: impl FnOnce(&mut M, Now) -> T) -> Result<T, ErrorCode> {
        let (result, committed) = {
            let mut state = self.state.lock();
            if state.queue.len() >= MAX_QUEUED {
                return Err(ErrorCode::CoordinatorNotAvailable);
            }
            let machine = state.machine.as_mut().ok_or(ErrorCode::NotCoordinator)?;
            let result = operation(machine, self.clock.now());
            self.drain(&mut state);
            if state.journal.is_committed() {
                return Ok(result);
            }
            let (sender, committed) = oneshot::channel();
            state.journal.hold(Held::Caller(sender));
            (result, committed)
        };
        committed.await.unwrap_or(Err(ErrorCode::NotCoordinator)).map(|()| result)
    }

    /// Takes the events, journal records and jobs of the last call into the state machine. Returns whether the replies
    /// of that call must be held.
    pub(super) fn drain(self: &Arc<Self>, state: &mut State<M>) -> bool {
        let Some(machine) = &mut state.machine else { return false };
        machine.log_events();
        let mut journal = machine.take_journal();
        for records in journal.take_batches(state.max_batch) {
            state.journal.queued += 1;
            let number = state.journal.queued;
            self.enqueue(state, Write::Journal(JournalWrite { number, records }));
        }
        state.send_replies(journal.replies);
        for job in journal.jobs {
            self.spawn_job(job);
        }
        self.wake_timer(state);
        journal.holds_replies && !state.journal.is_committed()
    }

    fn spawn_job(self: &Arc<Self>, job: Job<M>) {
        let shard = Arc::clone(self);
        logbus_tasks::spawn_blocking(move || {
            let apply = job();
            let mut state = shard.state.lock();
            if let Some(machine) = &mut state.machine {
                apply(machine, shard.clock.now());
                shard.drain(&mut state);
            }
        });
    }

    /// Sends the responses that waited for the journal up to write `number`.
    pub(super) fn journal_committed(&self, number: u64) {
        let mut state = self.state.lock();
        state.journal.committed = number;
        while let Some((_, held)) = state.journal.held.pop_front_if(|(awaited, _)| *awaited <= number) {
            match held {
                Held::Replies(replies) => state.send_replies(replies),
                // The caller is gone if its connection was closed.
                Held::Caller(sender) => drop(sender.send(Ok(()))),
            }
        }
    }

    /// Fails the responses that wait for the journal.
    pub(super) fn fail_held(self: &Arc<Self>, error: ErrorCode) {
        let mut state = self.state.lock();
        for (_, held) in std::mem::take(&mut state.journal.held) {
            match (held, &mut state.machine) {
                (Held::Replies(replies), Some(machine)) => {
                    let failed = machine.write_failed(Vec::new(), replies, error, self.clock.now());
                    state.send_replies(failed.replies);
                }
                (Held::Replies(_), None) => {}
                (Held::Caller(sender), _) => drop(sender.send(Err(write_error(error)))),
            }
        }
    }
}
