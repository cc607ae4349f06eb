//! The transaction coordinator shard. It validates requests, applies committed records and runs timers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::command::{AddPartitions, Command, End, Init, Producer, TxnResponse, Verify};
use super::config::TransactionConfig;
use super::transaction::{EndVerdict, Status, Transaction};
use crate::coordinator::{
    self, MAX_STORED_STRING_BYTES, Machine, Millis, Now, OutcomeOf, Replies, Reply, Timers, Token,
};
use logbus_model::{ErrorCode, ProducerId};

/// A `__transaction_state` record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The transactional id.
    pub id: Arc<str>,
    /// The new state, or `None` for a tombstone.
    pub value: Option<Transaction>,
}

type Outcome = coordinator::Outcome<Record, TxnResponse>;

/// The event that a deadline triggers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    /// The next check for timed-out transactions.
    Abort,
    /// The next check for expired transactional IDs.
    Expiry,
}

/// The transactional ids of one `__transaction_state` partition.
#[derive(Debug)]
pub struct Shard {
    config: Arc<TransactionConfig>,
    transactions: BTreeMap<Arc<str>, Transaction>,
    /// IDs with an uncommitted record. No other transition is allowed until it is committed.
    pending: BTreeSet<Arc<str>>,
    /// IDs whose transaction is prepared and waits for its markers.
    unmarked: BTreeSet<Arc<str>>,
    timers: Timers<Timer>,
}

impl Shard {
    /// Returns the config that the shard runs with.
    pub fn config(&self) -> &TransactionConfig {
        &self.config
    }
}

impl Machine for Shard {
    type Config = TransactionConfig;
    type Command = Command;
    type Answer = TxnResponse;
    type Record = Record;

    fn new(config: Arc<TransactionConfig>) -> Shard {
        Shard {
            config,
            transactions: BTreeMap::new(),
            pending: BTreeSet::new(),
            unmarked: BTreeSet::new(),
            timers: Timers::default(),
        }
    }

    fn configure(&mut self, config: Arc<TransactionConfig>) {
        self.config = config;
    }

    fn apply(&mut self, record: Record, _now: Now) -> Replies<TxnResponse> {
        let Record { id, value } = record;
        self.pending.remove(&id);
        match &value {
            Some(transaction) if transaction.status.marking().is_some() => self.unmarked.insert(Arc::clone(&id)),
            _ => self.unmarked.remove(&id),
        };
        match value {
            Some(transaction) => self.transactions.insert(id, transaction),
            None => self.transactions.remove(&id),
        };
        Replies::new()
    }

    fn loaded(&mut self, now: Now) -> Outcome {
        self.timers.push(now.after(self.config.abort_interval_ms), Timer::Abort);
        self.timers.push(now.after(self.config.expiry_interval_ms), Timer::Expiry);
        Outcome::default()
    }

    fn can_come_again(command: &Command) -> bool {
        // No client retries `Marked`, and the completion record must be written eventually.
        !matches!(command, Command::Marked { .. })
    }

    fn handle(&mut self, to: Token, command: Command, now: Now) -> Outcome {
        let mut out = Outcome::default();
        let response = match command {
            Command::Init(init) => self.init(init, now, &mut out),
            Command::AddPartitions(add) => TxnResponse::Done(self.add_partitions(add, now, &mut out)),
            Command::Verify(verify) => TxnResponse::Verified(self.verify(&verify)),
            Command::End(end) => self.end(end, now, &mut out),
            Command::Marked { id, producer } => {
                TxnResponse::Done(self.on_markers_written(&id, producer, now, &mut out))
            }
        };
        out.reply(to, response);
        out
    }

    fn next_deadline(&self) -> Option<Millis> {
        self.timers.next()
    }

    fn tick(&mut self, now: Now) -> Vec<Outcome> {
        let mut outcomes = Vec::new();
        while let Some((_, timer)) = self.timers.pop_due(now.monotonic) {
            let (interval, records) = match timer {
                Timer::Abort => (self.config.abort_interval_ms, self.abort_timed_out(now)),
                Timer::Expiry => (self.config.expiry_interval_ms, self.expire_ids(now)),
            };
            self.timers.push(now.after(interval), timer);
            for record in records {
                self.pending.insert(Arc::clone(&record.id));
                outcomes.push(Outcome { records: vec![record], replies: Replies::new() });
            }
        }
        outcomes
    }

    fn write_failed(
        &mut self,
        records: Vec<Record>,
        replies: Replies<TxnResponse>,
        error: ErrorCode,
        _now: Now,
    ) -> OutcomeOf<Self> {
        for record in &records {
            self.pending.remove(&record.id);
        }
        let code = write_error(error);
        let fail = |reply: Reply<TxnResponse>| {
            let response = match reply.answer {
                TxnResponse::Producer(_) | TxnResponse::NeedsProducerId => TxnResponse::Producer(Err(code)),
                TxnResponse::Verified(_) | TxnResponse::Done(_) => TxnResponse::Done(code),
            };
            Reply { answer: response, ..reply }
        };
        Outcome { records: Vec::new(), replies: replies.into_iter().map(fail).collect() }
    }

    fn unload(self) -> Vec<Reply<TxnResponse>> {
        // Requests only wait for writes, and fail when those do.
        Vec::new()
    }
}

impl Shard {
    /// Returns the state of a transactional ID.
    pub fn transaction(&self, id: &str) -> Option<&Transaction> {
        self.transactions.get(id)
    }

    /// Returns all transactional IDs with their state.
    pub fn transactions(&self) -> impl Iterator<Item = (&Arc<str>, &Transaction)> {
        self.transactions.iter()
    }

    /// Returns the prepared transactions whose markers must be written. Send [`Command::Marked`] once they all are.
    pub fn unmarked(&self) -> impl Iterator<Item = (&Arc<str>, &Transaction)> {
        let waiting = self.unmarked.iter().filter(|id| !self.pending.contains(*id));
        waiting.filter_map(|id| self.transactions.get_key_value(id))
    }

    /// Writes a state transition, and blocks further ones until it is committed.
    fn write(&mut self, id: &Arc<str>, value: Transaction, out: &mut Outcome) {
        self.pending.insert(Arc::clone(id));
        out.records.push(Record { id: Arc::clone(id), value: Some(value) });
    }

    fn init(&mut self, init: Init, now: Now, out: &mut Outcome) -> TxnResponse {
        let Init { id, timeout_ms, expected, unused } = init;
        if id.len() > MAX_STORED_STRING_BYTES {
            return TxnResponse::Producer(Err(ErrorCode::InvalidRequest));
        }
        if !(1..=self.config.max_timeout_ms).contains(&timeout_ms) {
            return TxnResponse::Producer(Err(ErrorCode::InvalidTransactionTimeout));
        }
        if self.pending.contains(&id) {
            return TxnResponse::Producer(Err(ErrorCode::ConcurrentTransactions));
        }
        let Some(current) = self.transactions.get(&id) else {
            let Some(unused) = unused else { return TxnResponse::NeedsProducerId };
            let new = Transaction::new(unused, timeout_ms, now.wall);
            let producer = new.producer;
            self.write(&id, new, out);
            return TxnResponse::Producer(Ok(producer));
        };
        if expected
            .is_some_and(|requester| !current.is_valid_producer_id(requester) && !current.awaits_markers(requester))
        {
            return TxnResponse::Producer(Err(ErrorCode::ProducerFenced));
        }
        let expected = expected.map(|requester| requester.epoch);
        let next = match current.status {
            Status::PrepareCommit | Status::PrepareAbort => Err(ErrorCode::ConcurrentTransactions),
            Status::Ongoing => {
                // The fencing epoch is not given to any producer. The client retries and gets the next one.
                let fenced = current.prepare_fence(self.config.level, now.wall);
                self.write(&id, fenced, out);
                return TxnResponse::Producer(Err(ErrorCode::ConcurrentTransactions));
            }
            _ if current.needs_id(expected) => match unused {
                Some(unused) => current.prepare_id_rotation(unused, expected, timeout_ms, now.wall),
                None => return TxnResponse::NeedsProducerId,
            },
            _ => current.prepare_epoch_bump(expected, timeout_ms, now.wall),
        };
        TxnResponse::Producer(next.map(|next| {
            let producer = next.producer;
            self.write(&id, next, out);
            producer
        }))
    }

    fn add_partitions(&mut self, add: AddPartitions, now: Now, out: &mut Outcome) -> ErrorCode {
        let AddPartitions { id, producer, partitions, level } = add;
        let Some(current) = self.transactions.get(&id) else { return ErrorCode::InvalidProducerIdMapping };
        if self.pending.contains(&id) {
            return ErrorCode::ConcurrentTransactions;
        }
        if let Err(error) = validate_producer(current, producer) {
            return error;
        }
        if current.status != Status::Ongoing || !partitions.iter().all(|added| current.partitions.contains(added)) {
            let updated = current.prepare_add_partitions(partitions, level, now.wall);
            self.write(&id, updated, out);
        }
        ErrorCode::None
    }

    fn verify(&self, verify: &Verify) -> Vec<ErrorCode> {
        let fail_all = |code| vec![code; verify.partitions.len()];
        let Some(current) = self.transactions.get(&verify.id) else {
            return fail_all(ErrorCode::InvalidProducerIdMapping);
        };
        if let Err(error) = validate_producer(current, verify.producer) {
            return fail_all(error);
        }
        let check = |partition| match current.partitions.contains(partition) {
            true => ErrorCode::None,
            false => ErrorCode::TransactionAbortable,
        };
        verify.partitions.iter().map(check).collect()
    }

    fn end(&mut self, end: End, now: Now, out: &mut Outcome) -> TxnResponse {
        let End { id, producer, ending, level, unused } = end;
        let Some(current) = self.transactions.get(&id) else {
            return TxnResponse::Producer(Err(ErrorCode::InvalidProducerIdMapping));
        };
        let verdict = current.validate_end(producer, ending, level);
        if self.pending.contains(&id) {
            // Report an invalid or fenced producer even during a pending transition, if the transition cannot change
            // that.
            return TxnResponse::Producer(Err(match verdict {
                EndVerdict::Rejected(code @ (ErrorCode::InvalidProducerIdMapping | ErrorCode::ProducerFenced))
                    if !level.ends_epochs() =>
                {
                    code
                }
                _ => ErrorCode::ConcurrentTransactions,
            }));
        }
        match verdict {
            EndVerdict::Rejected(code) => TxnResponse::Producer(Err(code)),
            EndVerdict::AlreadyEnded => TxnResponse::Producer(Ok(current.producer)),
            EndVerdict::Proceed => {
                let needs_id = level.ends_epochs() && current.is_epoch_exhausted();
                let next_id = match unused {
                    Some(unused) if needs_id => unused,
                    None if needs_id => return TxnResponse::NeedsProducerId,
                    _ => ProducerId::NONE,
                };
                let ended = current.prepare_end(ending, level, next_id, now.wall);
                let next = ended.next_producer();
                self.write(&id, ended, out);
                TxnResponse::Producer(Ok(next))
            }
        }
    }

    fn on_markers_written(&mut self, id: &Arc<str>, producer: Producer, now: Now, out: &mut Outcome) -> ErrorCode {
        let Some(current) = self.transactions.get(id) else { return ErrorCode::InvalidProducerIdMapping };
        if self.pending.contains(id) {
            return ErrorCode::ConcurrentTransactions;
        }
        if current.status.marking().is_none() || current.producer != producer {
            return ErrorCode::InvalidTxnState;
        }
        let completed = current.prepare_complete(now.wall);
        self.write(id, completed, out);
        ErrorCode::None
    }

    /// Returns abort records for the transactions that exceeded their timeout.
    fn abort_timed_out(&self, now: Now) -> Vec<Record> {
        let idle = self.transactions.iter().filter(|(id, _)| !self.pending.contains(*id));
        let overdue = idle.filter(|(_, transaction)| {
            transaction.status == Status::Ongoing
                && now.wall.get() - transaction.started.get() > i64::from(transaction.timeout_ms)
        });
        let fence = |(id, transaction): (&Arc<str>, &Transaction)| Record {
            id: Arc::clone(id),
            value: Some(transaction.prepare_fence(self.config.level, now.wall)),
        };
        overdue.map(fence).collect()
    }

    /// Returns tombstones for expired transactional IDs.
    fn expire_ids(&self, now: Now) -> Vec<Record> {
        let idle = self.transactions.iter().filter(|(id, _)| !self.pending.contains(*id));
        let unused = idle.filter(|(_, transaction)| {
            let is_over = matches!(transaction.status, Status::Empty | Status::CompleteCommit | Status::CompleteAbort);
            is_over && now.wall.get() - transaction.updated.get() >= self.config.id_expiration_ms
        });
        unused.map(|(id, _)| Record { id: Arc::clone(id), value: None }).collect()
    }
}

/// Checks that the requester is the current producer and may modify its transaction now.
fn validate_producer(current: &Transaction, requester: Producer) -> Result<(), ErrorCode> {
    if current.awaits_markers(requester) {
        return Err(ErrorCode::ConcurrentTransactions);
    }
    if requester.id != current.producer.id {
        return Err(ErrorCode::InvalidProducerIdMapping);
    }
    if requester.epoch != current.producer.epoch {
        return Err(ErrorCode::ProducerFenced);
    }
    if current.status.marking().is_some() {
        return Err(ErrorCode::ConcurrentTransactions);
    }
    Ok(())
}

/// Maps an append error to a coordinator error (`TransactionStateManager.appendTransactionToLog`).
fn write_error(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::UnknownTopicOrPartition
        | ErrorCode::NotEnoughReplicas
        | ErrorCode::NotEnoughReplicasAfterAppend
        | ErrorCode::RequestTimedOut => ErrorCode::CoordinatorNotAvailable,
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => ErrorCode::NotCoordinator,
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => ErrorCode::UnknownServerError,
        other => other,
    }
}
