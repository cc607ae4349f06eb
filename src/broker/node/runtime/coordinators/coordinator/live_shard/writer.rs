//! The task that appends the writes of a shard, one batch at a time.
//!
//! A batch that is in the log may still be committed, so the writer has to wait for its result. Requests do not: they fail
//! after the write timeout, and so do the writes that are queued behind the batch. Only journal writes stay queued.

use std::collections::VecDeque;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use super::super::Persisted;
use super::super::pack::{Batch, Completion, JournalWrite, Transaction, Write, pack};
use super::LiveShard;
use crate::runtime::support::log_limit::limited;
use logbus_model::ErrorCode;
use logbus_state::coordinator::Replies;

/// Keeps a write timeout of zero from turning the wait into a busy loop.
const MIN_WRITE_TIMEOUT: Duration = Duration::from_millis(10);

/// Delay before journal records are appended again after a failure.
const RETRY_DELAY: Duration = Duration::from_millis(100);

impl<M: Persisted> LiveShard<M> {
    /// Writes until the queue is empty.
    pub(super) async fn write(self: Arc<Self>) {
        let mut is_retry = false;
        loop {
            let (writes, encode, max_batch) = {
                let mut state = self.state.lock();
                let Some(encode) = state.machine.as_ref().map(M::encoder).filter(|_| !state.queue.is_empty()) else {
                    state.writing = false;
                    return;
                };
                (mem::take(&mut state.queue), encode, state.max_batch)
            };
            let mut batches = VecDeque::from(pack::<M>(writes, encode, max_batch, self.clock.now().wall));
            let mut failed = None;
            let mut unwritten = Vec::new();
            while let Some(mut batch) = batches.pop_front() {
                if let Some(bytes) = batch.oversized {
                    self.reject(batch, bytes, max_batch);
                    continue;
                }
                let result = match failed {
                    None => self.append(&mut batch, &mut batches).await,
                    // Later writes may depend on the one that failed, so they fail too.
                    Some(error) => Err(error),
                };
                // Later writes do not depend on the transactional offsets of a producer.
                if let (None, Err(error)) = (batch.transaction(), result) {
                    if failed.replace(error).is_none() && !is_retry {
                        let topic = M::TOPIC;
                        let partition = self.partition;
                        let error = error.name();
                        tracing::warn!(topic, partition, error, "coordinator failed to write to its partition");
                    }
                    unwritten.append(&mut batch.journal);
                }
                if let Some(last) = batch.journal.last() {
                    self.journal_committed(last.number);
                }
                self.finish(batch.completion, result);
                self.finished.send_modify(|done| *done += batch.write_count);
            }
            is_retry = !unwritten.is_empty();
            if let Some(error) = failed.filter(|_| is_retry) {
                self.journal_failed(unwritten, error).await;
            }
        }
    }

    /// Fails a write with a record that fits into no batch. The writes of other clients are not affected.
    fn reject(self: &Arc<Self>, batch: Batch<M>, bytes: usize, max_bytes: usize) {
        limited!(
            warn,
            topic = M::TOPIC,
            partition = self.partition,
            bytes,
            max_bytes,
            "coordinator rejected a record that is too large; raise the topic's max.message.bytes to store it"
        );
        self.finish(batch.completion, Err(ErrorCode::MessageTooLarge));
        self.finished.send_modify(|done| *done += batch.write_count);
    }

    /// Retries journal writes that are not in the log. If they can never be written, the state is reloaded without them.
    async fn journal_failed(self: &Arc<Self>, unwritten: Vec<JournalWrite>, error: ErrorCode) {
        self.fail_held(error);
        if matches!(error, ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge) {
            tracing::error!(
                topic = M::TOPIC,
                partition = self.partition,
                "reloading the coordinator's state, because a record is larger than the topic's segment.bytes"
            );
            self.stop();
            (self.reload)();
            return;
        }
        self.state.lock().queue.splice(0..0, unwritten.into_iter().map(Write::Journal));
        tokio::time::sleep(RETRY_DELAY).await;
    }

    /// Appends a batch and waits for its result. Each time the write timeout passes, `later` and the queue are failed.
    async fn append(self: &Arc<Self>, batch: &mut Batch<M>, later: &mut VecDeque<Batch<M>>) -> Result<(), ErrorCode> {
        let terms = batch.transaction().map(|transaction| transaction.terms).unwrap_or_default();
        let mut appending = self.log.append(self.partition, self.epoch, batch.bytes.clone(), terms);
        let timeout = self.write_timeout.max(MIN_WRITE_TIMEOUT);
        let mut has_timed_out = false;
        loop {
            if let Ok(result) = tokio::time::timeout(timeout, &mut appending).await {
                return result.map(|_| ());
            }
            if self.state.lock().machine.is_none() {
                return Err(ErrorCode::NotLeaderOrFollower);
            }
            if !mem::replace(&mut has_timed_out, true) {
                tracing::warn!(
                    topic = M::TOPIC,
                    partition = self.partition,
                    "a coordinator write was not committed within {} ms, so requests fail with COORDINATOR_NOT_AVAILABLE \
                     until it is; check the ISR and min.insync.replicas of the partition",
                    timeout.as_millis()
                );
                self.fail_requests(&mut batch.completion);
            }
            self.fail_held(ErrorCode::RequestTimedOut);
            // `finished` counts writes in order, so these count only once the batch before them has its result.
            batch.write_count += self.fail_unwritten(mem::take(later));
        }
    }

    /// Fails the requests that wait for a batch. Its records are kept, to be applied if it is committed.
    fn fail_requests(self: &Arc<Self>, completion: &mut Completion<M>) {
        let Completion::Apply(records, replies, _) = completion else { return };
        let mut state = self.state.lock();
        let now = self.clock.now();
        let Some(machine) = &mut state.machine else { return };
        let failed = machine.write_failed(Vec::new(), mem::take(replies), ErrorCode::RequestTimedOut, now);
        let parked = machine.write_timed_out(records, now);
        self.process_outcome(&mut state, failed, None);
        self.process_outcome(&mut state, parked, None);
    }

    /// Fails `batches` and the queue, none of which is in the log. Returns the number of writes.
    fn fail_unwritten(self: &Arc<Self>, batches: VecDeque<Batch<M>>) -> u64 {
        let mut failed = Vec::new();
        let mut journal = Vec::new();
        for batch in batches {
            failed.push((batch.completion, batch.write_count));
            journal.extend(batch.journal.into_iter().map(Write::Journal));
        }
        let mut state = self.state.lock();
        for write in mem::take(&mut state.queue) {
            match write {
                Write::Outcome(outcome, transaction) => {
                    failed.push((Completion::Apply(outcome.records, outcome.replies, transaction), 1));
                }
                Write::End(transaction, marker, done) => failed.push((Completion::End(transaction, marker, done), 1)),
                Write::Journal(_) => journal.push(write),
            }
        }
        state.queue = journal;
        drop(state);
        let mut writes = 0;
        for (completion, write_count) in failed {
            self.finish(completion, Err(ErrorCode::RequestTimedOut));
            writes += write_count;
        }
        writes
    }

    /// Applies a batch that was committed, or fails one that is not in the log.
    fn finish(self: &Arc<Self>, completion: Completion<M>, result: Result<(), ErrorCode>) {
        let mut state = self.state.lock();
        let now = self.clock.now();
        let Some(machine) = &mut state.machine else { return };
        match (completion, result) {
            (Completion::Apply(records, replies, transaction), Ok(())) => {
                let mut released = Replies::new();
                for record in records {
                    released.extend(match transaction {
                        None => machine.apply(record, now),
                        Some(Transaction { producer, .. }) => machine.apply_in_transaction(producer, record, now),
                    });
                }
                released.extend(replies);
                state.send_replies(released);
                self.wake_timer(&state);
            }
            (Completion::Apply(records, replies, _), Err(error)) => {
                let outcome = machine.write_failed(records, replies, error, now);
                self.process_outcome(&mut state, outcome, None);
            }
            (Completion::End(Transaction { producer, .. }, marker, done), result) => {
                if result.is_ok() {
                    let replies = machine.end_transaction(producer, marker.committed, now);
                    state.send_replies(replies);
                }
                // The caller may be gone, in which case it retries.
                let _ = done.send(result);
            }
        }
    }
}
