//! Appends batches that were queued while another append was running, in combined writes. See also `appending`.

use std::ops::Deref;
use std::sync::Arc;

use bytes::Bytes;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::combine::{Combiner, Offered, Turn};
use super::{Appended, Inner, Partition, Produced};
use logbus_log::producers::{AppendOrigin, ProducerRules};
use logbus_log::{AppendError, AppendInfo, AppendOptions, BatchToAppend};
use logbus_model::{ErrorCode, LeaderEpoch, TimestampMs};
use logbus_state::partition::Acks;
use logbus_state::produce::{AcceptedBatch, ProduceRefusal};

/// Maximum number of queued batches taken at once, which is also the limit for one write.
pub(super) const MOST_TOGETHER: usize = 64;
/// Number of times a produce request drains the queue for others. The rest then moves to a separate task, so that a
/// steady stream of batches cannot delay this request's response indefinitely.
pub(super) const TIMES_FOR_OTHERS: usize = 16;
/// Queued batches up to this size are copied, which frees the larger receive buffer for the next read. Larger frames
/// count against the request memory until their response is ready.
const COPIED_UP_TO: usize = 16 * 1024;

/// A batch queued for the current combiner.
#[derive(Debug)]
pub(super) struct LeftBatch {
    batch: AcceptedBatch,
    acks: Acks,
    now: TimestampMs,
    done: oneshot::Sender<Result<Appended, ProduceRefusal>>,
}

/// Owns the partition, so that a spawned task can hold the combiner guard.
struct Holder(Arc<Partition>);

impl Deref for Holder {
    type Target = Combiner<LeftBatch>;

    fn deref(&self) -> &Combiner<LeftBatch> {
        &self.0.combiner
    }
}

impl Partition {
    /// Queues a batch for the current combiner, or appends it directly if the combiner has just finished.
    #[cold]
    pub(super) fn leave(
        self: &Arc<Self>,
        mut batch: AcceptedBatch,
        acks: Acks,
        now: TimestampMs,
    ) -> Result<Produced, ProduceRefusal> {
        if batch.bytes.len() <= COPIED_UP_TO {
            batch.bytes = Bytes::copy_from_slice(&batch.bytes);
        }
        let (done, appending) = oneshot::channel();
        match self.combiner.offer(LeftBatch { batch, acks, now, done }) {
            Offered::Left => Ok(Produced::Soon(appending)),
            Offered::Returned(LeftBatch { batch, .. }, turn) => {
                self.append_in_turn(turn, &batch, acks, now).map(Produced::Now)
            }
        }
    }

    /// Appends the queued batches until the queue is empty. After [`MAX_COMBINE_ROUNDS`], continues in a new task.
    #[cold]
    pub(super) fn append_for_others<C: Deref<Target = Combiner<LeftBatch>>>(
        self: &Arc<Self>,
        mut turn: Turn<LeftBatch, C>,
    ) {
        let mut left = Vec::new();
        loop {
            for _ in 0..TIMES_FOR_OTHERS {
                turn.take(MOST_TOGETHER, &mut left);
                while !left.is_empty() {
                    // The lock is released between writes, so that readers can proceed and no task is woken under it.
                    let mut inner = self.inner.lock();
                    let outcomes = self.append_together(&mut inner, &left);
                    self.announce(inner);
                    for (LeftBatch { done, .. }, outcome) in left.drain(..outcomes.len()).zip(outcomes) {
                        // The receiver is dropped if the client has disconnected.
                        let _ = done.send(outcome);
                    }
                }
                match turn.end() {
                    None => return,
                    Some(still) => turn = still,
                }
            }
            // Without a runtime, no task can be spawned, so continue here.
            if let Ok(runtime) = Handle::try_current() {
                let partition = Arc::clone(self);
                let turn = turn.through(Holder(Arc::clone(self)));
                runtime.spawn(async move { partition.append_for_others(turn) });
                return;
            }
        }
    }

    /// Appends a prefix of the queued batches in one write, and returns one outcome for each batch in that prefix (at
    /// least one). Each batch is validated separately, as in [`Partition::produce`].
    fn append_together(&self, inner: &mut Inner, left: &[LeftBatch]) -> Vec<Result<Appended, ProduceRefusal>> {
        let refuse = |code: ErrorCode| ProduceRefusal::new(code, "");
        if let Err(code) = self.check_online() {
            return left.iter().map(|_| Err(refuse(code))).collect();
        }
        let min_insync = inner.config.min_insync;
        let judge = |one: &LeftBatch| {
            let epoch = inner.state.judge_append(one.acks, min_insync)?;
            inner.check_vouched(&one.batch).map(|()| epoch)
        };
        let judged: Vec<_> = left.iter().map(judge).collect();
        let written = match self.write_together(inner, left, &judged) {
            Ok(written) => written,
            Err(fault) => {
                let failed = |judged: Result<_, ErrorCode>| judged.map_or_else(refuse, |_| fault.clone());
                let refused: Vec<ProduceRefusal> = judged.into_iter().map(failed).collect();
                left.iter().zip(&refused).for_each(|(one, refusal)| inner.turn_away(&one.batch.header, refusal.code));
                return refused.into_iter().map(Err).collect();
            }
        };
        let mut written = written.into_iter();
        let mut outcomes = Vec::with_capacity(left.len());
        for (one, judged) in left.iter().zip(judged) {
            outcomes.push(match judged {
                Err(code) => {
                    inner.turn_away(&one.batch.header, code);
                    Err(refuse(code))
                }
                Ok(_) => match written.next() {
                    Some(Ok((info, must_wait))) => {
                        inner.took(&one.batch.header);
                        Ok(inner.appended(&info, one.batch.header.record_count, one.acks, must_wait))
                    }
                    Some(Err(error)) => Err(self.refusal(inner, error)),
                    None => break,
                },
            });
        }
        outcomes
    }

    /// Writes a prefix of the valid batches, and returns for each whether its response must wait for a sync.
    fn write_together(
        &self,
        inner: &mut Inner,
        left: &[LeftBatch],
        judged: &[Result<LeaderEpoch, ErrorCode>],
    ) -> Result<Vec<Result<(AppendInfo, bool), AppendError>>, ProduceRefusal> {
        // All valid batches have the current leader epoch.
        let Some(epoch) = judged.iter().find_map(|judged| judged.ok()) else { return Ok(Vec::new()) };
        let good = left.iter().zip(judged).filter(|(_, judged)| judged.is_ok());
        let batches: Vec<_> = good.map(|(one, _)| to_append(&one.batch, AppendOrigin::Client)).collect();
        let now = left.iter().map(|one| one.now).max().unwrap_or(TimestampMs::NONE);
        self.check_room()?;
        self.ensure_identity(inner).map_err(|fault| self.refusal(inner, AppendError::Log(fault)))?;
        let infos = inner.log.append_each(&batches, epoch, now).map_err(|error| self.refusal(inner, error))?;
        let mut shown = 0;
        let mut written = Vec::with_capacity(infos.len());
        for (info, (batch, _)) in infos.into_iter().zip(&batches) {
            written.push(info.map(|info| {
                let must_wait = inner.note(&info, batch.bytes.len());
                if !info.duplicate {
                    inner.clients.get_or_insert_default().traffic.wrote(batch.bytes.len(), batch.header.record_count);
                }
                let end = info.last_offset.next();
                // Records that are held back become visible when their sync completes.
                if !info.duplicate && inner.commits.counted_end(end) == end {
                    shown += batch.bytes.len();
                }
                (info, must_wait)
            }));
        }
        self.after_append(inner, shown)?;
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
