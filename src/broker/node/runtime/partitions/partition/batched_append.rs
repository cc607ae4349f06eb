//! Appends batches that were queued, because another append was running or the disk is slow, in combined writes. See also
//! `appending`.

use std::ops::Deref;
use std::sync::Arc;

use bytes::Bytes;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::combine::{Combiner, CombinerGuard, Offered};
use super::lock::AppendGuard;
use super::{Appended, Appending, Partition, Produced};
use logbus_log::producers::{AppendOrigin, ProducerRules};
use logbus_log::{AppendError, AppendInfo, AppendOptions, BatchToAppend, Log};
use logbus_model::{ErrorCode, LeaderEpoch, TimestampMs};
use logbus_state::partition::Acks;
use logbus_state::produce::{AcceptedBatch, ProduceRefusal};

/// Maximum number of queued batches taken at once, which is also the limit for one write.
pub(super) const MAX_COMBINED_BATCHES: usize = 64;
/// Number of times a produce request drains the queue for others. The rest then moves to a separate task, so that a
/// steady stream of batches cannot delay this request's response indefinitely.
pub(super) const MAX_COMBINE_ROUNDS: usize = 16;
/// Queued batches up to this size are copied, which frees the larger receive buffer for the next read. Larger frames
/// count against the request memory until they are appended.
const MAX_COPIED_BATCH: usize = 16 * 1024;

/// A batch queued for the current combiner.
#[derive(Debug)]
pub(super) struct QueuedBatch {
    batch: AcceptedBatch,
    acks: Acks,
    now: TimestampMs,
    done: oneshot::Sender<Result<Appended, ProduceRefusal>>,
}

impl QueuedBatch {
    /// Returns the queued batch, and the receiver of its result.
    fn new(mut batch: AcceptedBatch, acks: Acks, now: TimestampMs) -> (QueuedBatch, Appending) {
        if batch.bytes.len() <= MAX_COPIED_BATCH {
            batch.bytes = Bytes::copy_from_slice(&batch.bytes);
        }

        let (done, appending) = oneshot::channel();
        (QueuedBatch { batch, acks, now, done }, appending)
    }
}

/// A batch that a combined write has appended.
struct WrittenBatch {
    info: AppendInfo,
    /// Whether its response must wait for a sync.
    must_wait: bool,
}

/// Owns the partition, so that a spawned task can hold the combiner guard.
struct OwnedCombiner {
    partition: Arc<Partition>,
}

impl Deref for OwnedCombiner {
    type Target = Combiner<QueuedBatch>;

    fn deref(&self) -> &Combiner<QueuedBatch> {
        &self.partition.combiner
    }
}

impl Partition {
    /// Queues a batch for the current combiner, or becomes the combiner if that has just finished.
    #[cold]
    pub(super) fn enqueue(
        self: &Arc<Self>,
        batch: AcceptedBatch,
        acks: Acks,
        now: TimestampMs,
    ) -> Result<Produced, ProduceRefusal> {
        let (queued, appending) = QueuedBatch::new(batch, acks, now);
        let Offered::Returned(QueuedBatch { batch, .. }, guard) = self.combiner.offer(queued) else {
            return Ok(Produced::Soon(appending));
        };

        match self.begin_direct_append() {
            Some(direct) => self.append_as_combiner(direct, guard, &batch, acks, now).map(Produced::Now),
            None => Ok(self.enqueue_in_background(guard, batch, acks, now)),
        }
    }

    /// Queues the combiner's own batch, and has the directory's threads append the queue.
    #[cold]
    pub(super) fn enqueue_in_background(
        self: &Arc<Self>,
        guard: CombinerGuard<QueuedBatch, &Combiner<QueuedBatch>>,
        batch: AcceptedBatch,
        acks: Acks,
        now: TimestampMs,
    ) -> Produced {
        let (queued, appending) = QueuedBatch::new(batch, acks, now);
        guard.push(queued);
        self.append_in_background(guard);
        Produced::Soon(appending)
    }

    /// Appends the queued batches until the queue is empty. After [`MAX_COMBINE_ROUNDS`], continues in a new task.
    #[cold]
    pub(super) fn append_queued<C: Deref<Target = Combiner<QueuedBatch>>>(
        self: &Arc<Self>,
        mut guard: CombinerGuard<QueuedBatch, C>,
    ) {
        let mut queued = Vec::new();
        loop {
            for _ in 0..MAX_COMBINE_ROUNDS {
                let Some(_direct) = self.begin_direct_append() else { return self.append_in_background(guard) };
                guard.drain_into(MAX_COMBINED_BATCHES, &mut queued);
                self.append_all(&mut queued);

                match guard.release() {
                    None => return,
                    Some(still_held) => guard = still_held,
                }
            }

            // Without a runtime, no task can be spawned, so continue here.
            if let Ok(runtime) = Handle::try_current() {
                let partition = Arc::clone(self);
                let guard = guard.transfer(OwnedCombiner { partition: Arc::clone(self) });
                #[allow(clippy::disallowed_methods)] // the produce path avoids the allocations of a boxed task
                runtime.spawn(async move { partition.append_queued(guard) });
                return;
            }
        }
    }

    /// Has the directory's threads append the queued batches. After each round, the other partitions get their turn.
    fn append_in_background<C: Deref<Target = Combiner<QueuedBatch>>>(
        self: &Arc<Self>,
        guard: CombinerGuard<QueuedBatch, C>,
    ) {
        let partition = Arc::clone(self);
        let guard = guard.transfer(OwnedCombiner { partition: Arc::clone(self) });

        self.submit_append(move || {
            let mut queued = Vec::new();
            guard.drain_into(MAX_COMBINED_BATCHES, &mut queued);
            partition.append_all(&mut queued);

            if let Some(still_held) = guard.release() {
                partition.append_in_background(still_held);
            }
        });
    }

    /// Appends and removes all of these batches, and sends each its outcome.
    fn append_all(self: &Arc<Self>, queued: &mut Vec<QueuedBatch>) {
        while !queued.is_empty() {
            // The lock is released between writes, so that others can proceed and no task is woken under it.
            let mut inner = self.inner.lock_for_append();
            let outcomes = self.append_combined(&mut inner, queued);
            self.notify_flusher(inner);

            for (QueuedBatch { done, .. }, outcome) in queued.drain(..outcomes.len()).zip(outcomes) {
                // The receiver is dropped if the client has disconnected.
                let _ = done.send(outcome);
            }
        }
    }

    /// Appends a prefix of the queued batches in one write, and returns one outcome for each batch in that prefix (at
    /// least one). Each batch is validated separately, as in [`Partition::produce`].
    fn append_combined(
        &self,
        inner: &mut AppendGuard<'_>,
        queued: &[QueuedBatch],
    ) -> Vec<Result<Appended, ProduceRefusal>> {
        let reject = |code: ErrorCode| ProduceRefusal::new(code, "");
        if let Err(code) = self.check_online() {
            return queued.iter().map(|_| Err(reject(code))).collect();
        }

        let min_insync = inner.config.min_insync;
        let validate = |entry: &QueuedBatch| {
            let epoch = inner.state.validate_append(entry.acks, min_insync)?;
            inner.check_txn_verified(&entry.batch).map(|()| epoch)
        };
        let validated: Vec<_> = queued.iter().map(validate).collect();

        let written = match self.write_combined(inner, queued, &validated) {
            Ok(written) => written,
            Err(failure) => {
                let failed = |validated: Result<_, ErrorCode>| validated.map_or_else(reject, |_| failure.clone());
                let errors: Vec<ProduceRefusal> = validated.into_iter().map(failed).collect();
                for (entry, refusal) in queued.iter().zip(&errors) {
                    inner.record_rejected(&entry.batch.header, refusal.code);
                }
                return errors.into_iter().map(Err).collect();
            }
        };

        let mut written = written.into_iter();
        let mut outcomes = Vec::with_capacity(queued.len());
        for (entry, validated) in queued.iter().zip(validated) {
            outcomes.push(match validated {
                Err(code) => {
                    inner.record_rejected(&entry.batch.header, code);
                    Err(reject(code))
                }
                Ok(_) => match written.next() {
                    Some(Ok(WrittenBatch { info, must_wait })) => {
                        inner.record_accepted(&entry.batch.header);
                        Ok(inner.appended(&info, entry.batch.header.record_count, entry.acks, must_wait))
                    }
                    Some(Err(error)) => Err(self.to_produce_error(inner, error)),
                    // The write ended before this batch, which stays queued.
                    None => break,
                },
            });
        }
        outcomes
    }

    /// Writes a prefix of the valid batches, and returns the result of each.
    fn write_combined(
        &self,
        inner: &mut AppendGuard<'_>,
        queued: &[QueuedBatch],
        validated: &[Result<LeaderEpoch, ErrorCode>],
    ) -> Result<Vec<Result<WrittenBatch, AppendError>>, ProduceRefusal> {
        // All valid batches have the current leader epoch.
        let Some(epoch) = validated.iter().find_map(|validated| validated.ok()) else { return Ok(Vec::new()) };
        let valid = queued.iter().zip(validated).filter(|(_, validated)| validated.is_ok());
        let batches: Vec<_> = valid.map(|(entry, _)| to_append(&entry.batch, AppendOrigin::Client)).collect();
        let now = queued.iter().map(|entry| entry.now).max().unwrap_or(TimestampMs::NONE);

        self.check_free_space()?;
        self.ensure_topic_id(inner).map_err(|failure| self.to_produce_error(inner, AppendError::Log(failure)))?;
        let infos = self.timed(|| Log::append_each_shared(inner, &batches, epoch, now));
        let infos = infos.map_err(|error| self.to_produce_error(inner, error))?;

        let mut visible_bytes = 0;
        let mut written = Vec::with_capacity(infos.len());
        for (info, (batch, _)) in infos.into_iter().zip(&batches) {
            written.push(info.map(|info| {
                let must_wait = inner.register_append(&info, batch.bytes.len());
                if !info.duplicate {
                    let traffic = &mut inner.clients.get_or_insert_default().traffic;
                    traffic.record_write(batch.bytes.len(), batch.header.record_count);
                }

                // Records that are held back become visible when their sync completes.
                let end = info.last_offset.next();
                if !info.duplicate && inner.commits.counted_end(end) == end {
                    visible_bytes += batch.bytes.len();
                }
                WrittenBatch { info, must_wait }
            }));
        }

        self.after_append(inner, visible_bytes)?;
        Ok(written)
    }
}

/// Converts an accepted batch to the form that the log appends.
pub(super) fn to_append(batch: &AcceptedBatch, origin: AppendOrigin) -> (BatchToAppend<'_>, AppendOptions) {
    let options = AppendOptions {
        producers: ProducerRules { origin, transaction_v2: batch.terms.ends_epochs },
        log_append_time: batch.log_append_time,
    };
    (BatchToAppend { header: batch.header, bytes: &batch.bytes }, options)
}
