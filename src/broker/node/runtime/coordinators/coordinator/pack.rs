//! Packs the records of a state machine into batches.

use std::mem;

use bytes::Bytes;
use tokio::sync::oneshot;

use super::{Encoder, Persisted};
use logbus_model::{ErrorCode, LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs};
use logbus_state::coordinator::{EncodedRecord, OutcomeOf, Replies};
use logbus_state::produce::TransactionTerms;
use logbus_wire::batch::{BatchBuilder, BuilderOptions, EndTxnMarker, HEADER_LEN, RecordToWrite, end_txn_batch};

/// The producer transaction that records are written in.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Transaction {
    /// The producer id.
    pub producer: ProducerId,
    /// The producer's epoch.
    pub epoch: ProducerEpoch,
    /// The transaction details that the log needs for the append.
    pub terms: TransactionTerms,
}

/// A queued write.
pub(super) enum Write<M: Persisted> {
    /// The outcome of a command, optionally within a transaction.
    Outcome(OutcomeOf<M>, Option<Transaction>),
    /// A transaction marker, and the channel for its result.
    End(Transaction, EndTxnMarker, oneshot::Sender<Result<(), ErrorCode>>),
    /// Records that are already applied.
    Journal(JournalWrite),
}

/// Journal records that go into the same batch.
pub(super) struct JournalWrite {
    pub(super) number: u64,
    pub(super) records: Vec<EncodedRecord>,
}

/// The action to take when a batch is committed or fails.
pub(super) enum Completion<M: Persisted> {
    /// Apply the records, optionally within a transaction, and send the replies.
    Apply(Vec<M::Record>, Replies<M::Answer>, Option<Transaction>),
    /// End a transaction.
    End(Transaction, EndTxnMarker, oneshot::Sender<Result<(), ErrorCode>>),
}

/// Records to append as one batch.
pub(super) struct Batch<M: Persisted> {
    pub(super) bytes: Bytes,
    pub(super) completion: Completion<M>,
    /// The journal writes in this batch, kept in case they must be retried.
    pub(super) journal: Vec<JournalWrite>,
    /// Number of other writes that this batch completes.
    pub(super) write_count: u64,
    /// The size of a record that exceeds the limit on its own. Such a batch has no bytes, and its write must fail.
    pub(super) oversized: Option<usize>,
}

impl<M: Persisted> Batch<M> {
    /// Returns the transaction that the batch belongs to.
    pub(super) const fn transaction(&self) -> Option<&Transaction> {
        match &self.completion {
            Completion::Apply(_, _, transaction) => transaction.as_ref(),
            Completion::End(transaction, ..) => Some(transaction),
        }
    }
}

/// Packs writes into as few batches of at most `max` bytes as possible. The records of one outcome stay together unless
/// they exceed a batch on their own, and its replies go with its last record. A transaction gets its own batches.
pub(super) fn pack<M: Persisted>(
    writes: Vec<Write<M>>,
    encode: Encoder<M>,
    max: usize,
    now: TimestampMs,
) -> Vec<Batch<M>> {
    let mut packer = Packer {
        encode,
        max,
        now,
        batches: Vec::new(),
        builder: None,
        transaction: None,
        records: Vec::new(),
        replies: Replies::new(),
        journal: Vec::new(),
        write_count: 0,
    };
    for write in writes {
        match write {
            Write::Outcome(outcome, transaction) => packer.outcome(outcome, transaction),
            Write::End(transaction, marker, done) => packer.end(transaction, marker, done),
            Write::Journal(write) => packer.journal(write),
        }
    }
    packer.close();
    packer.batches
}

fn record_size_bound(key: &Bytes, value: Option<&Bytes>) -> usize {
    BatchBuilder::record_size_bound(&RecordToWrite {
        key: Some(key),
        value: value.map(|v| &v[..]),
        ..RecordToWrite::default()
    })
}

struct Packer<M: Persisted> {
    encode: Encoder<M>,
    max: usize,
    now: TimestampMs,
    batches: Vec<Batch<M>>,
    builder: Option<BatchBuilder>,
    transaction: Option<Transaction>,
    records: Vec<M::Record>,
    replies: Replies<M::Answer>,
    journal: Vec<JournalWrite>,
    write_count: u64,
}

impl<M: Persisted> Packer<M> {
    fn outcome(&mut self, outcome: OutcomeOf<M>, transaction: Option<Transaction>) {
        let encoded: Vec<(Bytes, Option<Bytes>)> = outcome.records.iter().map(self.encode).collect();
        // Tombstones are exempt, so that what was stored under a higher limit can still expire.
        let mut sizes = encoded.iter().filter_map(|(k, v)| Some(HEADER_LEN + record_size_bound(k, Some(v.as_ref()?))));
        if let oversized @ Some(_) = sizes.find(|size| *size > self.max) {
            self.close();
            let completion = Completion::Apply(outcome.records, outcome.replies, transaction);
            self.batches.push(Batch {
                bytes: Bytes::new(),
                completion,
                journal: Vec::new(),
                write_count: 1,
                oversized,
            });
            return;
        }
        let size: usize = encoded.iter().map(|(k, v)| record_size_bound(k, v.as_ref())).sum();
        if self.size() + size > self.max || transaction.is_some() || self.transaction.is_some() {
            self.close();
        }
        self.transaction = transaction;
        for (record, (key, value)) in outcome.records.into_iter().zip(encoded) {
            if self.size() + record_size_bound(&key, value.as_ref()) > self.max {
                self.close();
            }
            self.append(&key, value.as_ref());
            self.records.push(record);
        }
        self.replies.extend(outcome.replies);
        self.write_count += 1;
    }

    fn journal(&mut self, write: JournalWrite) {
        let size: usize = write.records.iter().map(EncodedRecord::size_bound).sum();
        if self.size() + size > self.max || self.transaction.is_some() {
            self.close();
        }
        self.transaction = None;
        for record in &write.records {
            self.append(&record.key, record.value.as_ref());
        }
        self.journal.push(write);
    }

    fn end(&mut self, transaction: Transaction, marker: EndTxnMarker, done: oneshot::Sender<Result<(), ErrorCode>>) {
        self.close();
        let Transaction { producer, epoch, .. } = transaction;
        let bytes = end_txn_batch(producer, epoch, marker, self.now, Offset::ZERO, LeaderEpoch::NONE);
        self.batches.push(Batch {
            bytes: bytes.into(),
            completion: Completion::End(transaction, marker, done),
            journal: Vec::new(),
            write_count: 1,
            oversized: None,
        });
    }

    fn size(&self) -> usize {
        self.builder.as_ref().map_or(0, BatchBuilder::uncompressed_size)
    }

    fn options(&self) -> BuilderOptions {
        match self.transaction {
            None => BuilderOptions::default(),
            // Sequence numbers are not checked for records that a coordinator writes on behalf of a producer.
            Some(Transaction { producer, epoch, .. }) => BuilderOptions {
                producer_id: producer,
                producer_epoch: epoch,
                base_sequence: Sequence(0),
                transactional: true,
                ..BuilderOptions::default()
            },
        }
    }

    fn append(&mut self, key: &Bytes, value: Option<&Bytes>) {
        let options = self.options();
        let builder = self.builder.get_or_insert_with(|| BatchBuilder::new(options));
        builder.append(&RecordToWrite {
            timestamp: self.now,
            key: Some(key),
            value: value.map(|v| &v[..]),
            headers: &[],
        });
    }

    fn close(&mut self) {
        let Some(builder) = self.builder.take() else { return };
        // This cannot fail: the batch is uncompressed and within `max`, which is far below the format's limit.
        let bytes = builder.build().expect("an uncompressed batch below 2 GiB builds");
        let records = mem::take(&mut self.records);
        let replies = mem::take(&mut self.replies);
        self.batches.push(Batch {
            bytes: bytes.into(),
            completion: Completion::Apply(records, replies, self.transaction),
            journal: mem::take(&mut self.journal),
            write_count: mem::take(&mut self.write_count),
            oversized: None,
        });
    }
}
