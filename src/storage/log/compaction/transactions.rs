//! Tracks transactions while a log is read from its start (`CleanedTransactionMetadata`).
//!
//! Aborted records are removed. A marker is kept for as long as any batch of its transaction remains.

use std::collections::{HashMap, HashSet};

use crate::txn_index::AbortedTxn;
use logbus_model::{ProducerId, SortRows as _};
use logbus_wire::batch::{BatchHeader, ControlRecordType};

/// The transaction state at the current batch.
#[derive(Clone, Debug, Default)]
pub(super) struct Transactions {
    /// Aborted transactions that have not been reached yet, in reverse order.
    aborted: Vec<AbortedTxn>,
    /// Aborted transactions that are open at this point, and whether any of their batches remains.
    ongoing_aborted: HashMap<ProducerId, (AbortedTxn, bool)>,
    ongoing_committed: HashSet<ProducerId>,
    /// Aborted transactions that have ended and still have batches. They go into the new transaction index.
    retained_aborted: Vec<AbortedTxn>,
}

impl Transactions {
    /// Creates the state from the log's aborted transactions, in any order.
    pub(super) fn new(mut aborted: Vec<AbortedTxn>) -> Transactions {
        aborted.sort_rows_by_key(|txn| std::cmp::Reverse((txn.first_offset, txn.producer_id)));
        Transactions { aborted, ..Transactions::default() }
    }

    /// Processes a data batch. Returns whether it was aborted.
    pub(super) fn is_aborted(&mut self, batch: &BatchHeader) -> bool {
        if !batch.is_transactional() {
            return false;
        }
        self.advance_to(batch);
        if let Some((_, has_batches)) = self.ongoing_aborted.get_mut(&batch.producer_id) {
            *has_batches = true;
            return true;
        }
        self.ongoing_committed.insert(batch.producer_id);
        false
    }

    /// Processes a control batch. Returns whether it can be discarded, because no batch of its transaction remains.
    pub(super) fn on_control_batch(&mut self, batch: &BatchHeader, kind: ControlRecordType) -> bool {
        self.advance_to(batch);
        match kind {
            ControlRecordType::Abort => match self.ongoing_aborted.remove(&batch.producer_id) {
                Some((txn, true)) => {
                    self.retained_aborted.push(txn);
                    false
                }
                Some((_, false)) | None => true,
            },
            ControlRecordType::Commit => !self.ongoing_committed.remove(&batch.producer_id),
            _ => false,
        }
    }

    /// Returns the aborted transactions that have ended since the last call and still have batches.
    pub(super) fn take_retained_aborted(&mut self) -> Vec<AbortedTxn> {
        std::mem::take(&mut self.retained_aborted)
    }

    /// Advances to a batch. An aborted transaction ends at its last offset even if its marker was not seen: a pass may start
    /// after the marker, and the producer's later transactions must not count as aborted.
    fn advance_to(&mut self, batch: &BatchHeader) {
        while let Some(txn) = self.aborted.pop_if(|txn| txn.first_offset <= batch.last_offset()) {
            self.ongoing_aborted.insert(txn.producer_id, (txn, false));
        }
        if self.ongoing_aborted.get(&batch.producer_id).is_some_and(|(txn, _)| txn.last_offset < batch.base_offset) {
            self.ongoing_aborted.remove(&batch.producer_id);
        }
    }
}
