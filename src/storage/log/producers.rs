//! The producer state of a log (KIP-98, KIP-360): the last five batches of each producer, and open transactions.
//!
//! It is a pure state machine. [`ProducerStates::validate`] decides whether a batch may be appended, and
//! [`ProducerStates::apply`] records an appended batch. The state is rebuilt from a snapshot and the headers of later
//! batches.

mod entry;
mod snapshot;

use std::collections::{BTreeMap, HashMap};

pub use entry::{BatchMeta, ProducerEntry};
pub use snapshot::{SnapshotEntry, SnapshotError, parse_snapshot, render_snapshot};

use logbus_model::{Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs};
use logbus_wire::batch::{BatchHeader, EndTxnMarker};

/// The origin of an append, which determines the validation rules (`AppendOrigin`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Default)]
pub enum AppendOrigin {
    /// A producer. All rules apply.
    #[default]
    Client,
    /// A coordinator writing to its own partition, or a transaction marker. Only epochs are validated.
    Coordinator,
    /// The leader's log, or the local log during recovery. It was validated before, so nothing is rejected.
    Replication,
}

/// The reason why an append fails producer validation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProducerRefusal {
    /// OUT_OF_ORDER_SEQUENCE_NUMBER.
    #[error("producer {producer_id} sent sequence {} where {} was expected", .got.0, .expected.map_or(0, |s| s.0))]
    OutOfOrderSequence {
        /// The producer.
        producer_id: ProducerId,
        /// The expected sequence, or `None` if only 0 was acceptable.
        expected: Option<Sequence>,
        /// The batch's first sequence.
        got: Sequence,
    },
    /// INVALID_PRODUCER_EPOCH.
    #[error("producer {producer_id} sent epoch {}, but its current epoch is {}", .got.0, .current.0)]
    InvalidProducerEpoch {
        /// The producer.
        producer_id: ProducerId,
        /// The epoch in the log.
        current: ProducerEpoch,
        /// The batch's epoch.
        got: ProducerEpoch,
    },
    /// TRANSACTION_COORDINATOR_FENCED.
    #[error(
        "the marker for producer {producer_id} has coordinator epoch {got}, but the current coordinator epoch is \
         {current}"
    )]
    CoordinatorFenced {
        /// The producer.
        producer_id: ProducerId,
        /// The coordinator epoch in the log.
        current: i32,
        /// The marker's coordinator epoch.
        got: i32,
    },
    /// INVALID_TXN_STATE.
    #[error(
        "producer {producer_id} sent a non-transactional batch during its transaction, which started at offset \
         {open_since}"
    )]
    InvalidTxnState {
        /// The producer.
        producer_id: ProducerId,
        /// First offset of its open transaction.
        open_since: Offset,
    },
}

/// The result of validating a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendDecision {
    /// The batch may be appended.
    Append,
    /// The batch is already in the log. Respond with its original offsets.
    Duplicate(BatchMeta),
}

/// The validation rules for one append.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct ProducerRules {
    /// The origin of the append.
    pub origin: AppendOrigin,
    /// Whether the producer bumps its epoch with each transaction (TV2, KIP-890). If so, a producer without state must
    /// start at sequence 0, and a marker's epoch must be above the current one.
    pub transaction_v2: bool,
}

/// A transaction that a marker ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompletedTxn {
    /// The producer ID.
    pub producer_id: ProducerId,
    /// Offset of its first batch.
    pub first_offset: Offset,
    /// Offset of its marker.
    pub last_offset: Offset,
    /// Whether it was aborted.
    pub aborted: bool,
}

/// The producer state of one log. It allocates nothing while empty.
#[derive(Clone, Debug, Default)]
pub struct ProducerStates {
    producers: HashMap<i64, ProducerEntry>,
    /// First offset of every open transaction, with its producer.
    ongoing: BTreeMap<i64, i64>,
    /// First and last offset of completed transactions whose marker may be above the high watermark.
    unreplicated: BTreeMap<i64, i64>,
}

impl ProducerStates {
    /// Returns the number of producers.
    #[cfg(test)]
    fn len(&self) -> usize {
        self.producers.len()
    }

    /// Returns the state of one producer.
    pub fn get(&self, producer_id: ProducerId) -> Option<&ProducerEntry> {
        self.producers.get(&producer_id.0)
    }

    /// Returns every producer, in no particular order (DescribeProducers).
    pub(crate) fn iter(&self) -> impl Iterator<Item = (ProducerId, &ProducerEntry)> {
        self.producers.iter().map(|(id, entry)| (ProducerId(*id), entry))
    }

    /// Validates a data batch, before offsets are assigned.
    ///
    /// # Errors
    /// [`ProducerRefusal`] with the rule that the batch breaks.
    pub fn validate(&self, batch: &BatchHeader, rules: ProducerRules) -> Result<AppendDecision, ProducerRefusal> {
        if !batch.has_producer_id() || rules.origin == AppendOrigin::Replication {
            return Ok(AppendDecision::Append);
        }
        let producer_id = batch.producer_id;
        let out_of_order =
            |expected| ProducerRefusal::OutOfOrderSequence { producer_id, expected, got: batch.base_sequence };
        let Some(entry) = self.producers.get(&producer_id.0) else {
            let strict = rules.origin == AppendOrigin::Client && rules.transaction_v2 && batch.is_transactional();
            // Retention may have removed the state, so any first sequence is accepted unless the protocol forbids it.
            return if strict && batch.base_sequence.0 != 0 {
                Err(out_of_order(None))
            } else {
                Ok(AppendDecision::Append)
            };
        };
        if rules.origin == AppendOrigin::Client
            && batch.producer_epoch == entry.epoch
            && let Some(original) = entry.find_duplicate(batch.base_sequence, batch.last_sequence())
        {
            return Ok(AppendDecision::Duplicate(original));
        }
        if batch.producer_epoch.0 < entry.epoch.0 {
            let current = entry.epoch;
            let got = batch.producer_epoch;
            return Err(ProducerRefusal::InvalidProducerEpoch { producer_id, current, got });
        }
        if rules.origin == AppendOrigin::Client && entry.epoch != ProducerEpoch::NONE {
            let expected = if batch.producer_epoch == entry.epoch { entry.next_sequence() } else { Sequence(0) };
            if batch.base_sequence != expected {
                return Err(out_of_order(Some(expected)));
            }
        }
        match entry.txn_first_offset {
            Some(open_since) if !batch.is_transactional() => {
                Err(ProducerRefusal::InvalidTxnState { producer_id, open_since })
            }
            _ => Ok(AppendDecision::Append),
        }
    }

    /// Validates a transaction marker.
    ///
    /// # Errors
    /// [`ProducerRefusal`] if its producer or its coordinator is fenced.
    pub fn validate_marker(
        &self,
        batch: &BatchHeader,
        marker: EndTxnMarker,
        rules: ProducerRules,
    ) -> Result<(), ProducerRefusal> {
        let Some(entry) = self.producers.get(&batch.producer_id.0) else { return Ok(()) };
        if rules.origin == AppendOrigin::Replication {
            return Ok(());
        }
        let producer_id = batch.producer_id;
        let current = entry.epoch;
        let got = batch.producer_epoch;
        // TV2 bumps the epoch with the marker, so an equal epoch is stale. The exceptions are a marker that is retried
        // after its transaction ended, and an epoch that is already the maximum (KIP-1228).
        let may_reuse_epoch = entry.txn_first_offset.is_none() || got.0 == i16::MAX;
        if got.0 < current.0 || (rules.transaction_v2 && got.0 == current.0 && !may_reuse_epoch) {
            return Err(ProducerRefusal::InvalidProducerEpoch { producer_id, current, got });
        }
        let current = entry.coordinator_epoch;
        let got = marker.coordinator_epoch;
        if got < current {
            return Err(ProducerRefusal::CoordinatorFenced { producer_id, current, got });
        }
        Ok(())
    }

    /// Records an appended data batch, whose offsets are assigned.
    pub fn apply(&mut self, batch: &BatchHeader) {
        if !batch.has_producer_id() || batch.is_control() {
            return;
        }
        let entry = self.producers.entry(batch.producer_id.0).or_default();
        entry.enter_epoch(batch.producer_epoch);
        entry.push(BatchMeta {
            last_sequence: batch.last_sequence(),
            last_offset: batch.last_offset(),
            offset_delta: batch.last_offset_delta,
            timestamp: batch.max_timestamp,
        });
        if batch.is_transactional() && entry.txn_first_offset.is_none() {
            entry.txn_first_offset = Some(batch.base_offset);
            self.ongoing.insert(batch.base_offset.0, batch.producer_id.0);
        }
    }

    /// Copies the batch windows from `before` for producers whose last batch matches. A snapshot stores only the last
    /// batch.
    pub(super) fn refill(&mut self, before: &ProducerStates) {
        for (id, entry) in &mut self.producers {
            if let Some(found) = before.producers.get(id) {
                entry.refill(found);
            }
        }
    }

    /// Records an appended marker. If its transaction had data in this log, it stays unstable until
    /// [`ProducerStates::complete`].
    pub fn apply_marker(&mut self, batch: &BatchHeader, marker: EndTxnMarker) -> Option<CompletedTxn> {
        let entry = self.producers.entry(batch.producer_id.0).or_default();
        entry.enter_epoch(batch.producer_epoch);
        entry.coordinator_epoch = marker.coordinator_epoch;
        entry.last_timestamp = batch.max_timestamp;
        let first_offset = entry.txn_first_offset.take()?;
        Some(CompletedTxn {
            producer_id: batch.producer_id,
            first_offset,
            last_offset: batch.base_offset,
            aborted: !marker.committed,
        })
    }

    /// Returns the last stable offset after a transaction ends: the start of the next open one, or the offset after its
    /// marker. The transaction index stores this value.
    pub(crate) fn stable_offset_after(&self, txn: &CompletedTxn) -> Offset {
        let other = self.ongoing.iter().find(|&(_, &id)| id != txn.producer_id.0);
        other.map_or(txn.last_offset.next(), |(&first, _)| Offset(first))
    }

    /// Completes a transaction. It stays unstable until the high watermark passes its marker.
    pub fn complete(&mut self, txn: &CompletedTxn) {
        self.ongoing.remove(&txn.first_offset.0);
        self.unreplicated.insert(txn.first_offset.0, txn.last_offset.0);
    }

    /// Returns the limit for `read_committed` consumers: the first offset of the oldest transaction that is open, or
    /// whose marker is not below the high watermark.
    pub fn first_unstable_offset(&self, high_watermark: Offset) -> Option<Offset> {
        let ended = self.unreplicated.iter().find(|&(_, &last)| last >= high_watermark.0).map(|(&first, _)| first);
        let open = self.ongoing.first_key_value().map(|(&first, _)| first);
        ended.into_iter().chain(open).min().map(Offset)
    }

    /// Drops the completed transactions whose markers are below the high watermark.
    pub(crate) fn on_high_watermark(&mut self, high_watermark: Offset) {
        if !self.unreplicated.is_empty() {
            self.unreplicated.retain(|_, last| *last >= high_watermark.0);
        }
    }

    /// Drops the completed transactions below a new log start offset.
    pub(crate) fn on_log_start(&mut self, log_start: Offset) {
        self.unreplicated.retain(|_, last| *last >= log_start.0);
    }

    /// Removes producers that have no open transaction and were idle for `expiration_ms`. Returns how many.
    pub(crate) fn expire(&mut self, now: TimestampMs, expiration_ms: i64) -> usize {
        let before = self.producers.len();
        self.producers.retain(|_, entry| !entry.is_expired(now, expiration_ms));
        if self.producers.is_empty() {
            self.producers.shrink_to_fit();
        }
        before - self.producers.len()
    }

    /// Returns the content of a snapshot file.
    pub(crate) fn snapshot(&self) -> Vec<u8> {
        let mut entries: Vec<SnapshotEntry> = self.iter().map(|(id, entry)| SnapshotEntry::new(id, entry)).collect();
        entries.sort_by_key(|entry| entry.producer_id);
        render_snapshot(&entries)
    }

    /// Loads the state from a snapshot file, skipping expired producers.
    ///
    /// # Errors
    /// [`SnapshotError`] if the file is corrupt.
    pub fn from_snapshot(bytes: &[u8], now: TimestampMs, expiration_ms: i64) -> Result<ProducerStates, SnapshotError> {
        let mut states = ProducerStates::default();
        for stored in parse_snapshot(bytes)? {
            let id = stored.producer_id;
            let entry = stored.entry();
            if entry.is_expired(now, expiration_ms) {
                continue;
            }
            if let Some(first) = entry.txn_first_offset {
                states.ongoing.insert(first.0, id.0);
            }
            states.producers.insert(id.0, entry);
        }
        Ok(states)
    }
}

#[cfg(test)]
mod tests;
