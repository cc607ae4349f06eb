//! Transactions, as one who reads a log from its beginning meets them: what was aborted goes, and a marker stays as long as
//! there is anything that it ends (`CleanedTransactionMetadata`).

use std::collections::{HashMap, HashSet};

use crate::txn_index::AbortedTxn;
use logbus_model::ProducerId;
use logbus_wire::batch::{BatchHeader, ControlRecordType};

/// The transactions of a log up to a batch.
#[derive(Debug, Default)]
pub(super) struct Transactions {
    /// Aborted ones that were not met yet, the first last.
    aborted: Vec<AbortedTxn>,
    /// Aborted ones that are open here; whether a batch of theirs is left.
    ongoing_aborted: HashMap<ProducerId, (AbortedTxn, bool)>,
    ongoing_committed: HashSet<ProducerId>,
    /// Those whose marker was met and of which batches are left: what the index is to name.
    left: Vec<AbortedTxn>,
}

impl Transactions {
    /// With the aborted transactions of the log, by whatever order.
    pub(super) fn new(mut aborted: Vec<AbortedTxn>) -> Transactions {
        aborted.sort_by_key(|txn| std::cmp::Reverse((txn.first_offset, txn.producer_id)));
        Transactions { aborted, ..Transactions::default() }
    }

    /// Takes a data batch. Whether it was aborted.
    pub(super) fn is_aborted(&mut self, batch: &BatchHeader) -> bool {
        if !batch.is_transactional() {
            return false;
        }
        self.meet(batch);
        if let Some((_, has_batches)) = self.ongoing_aborted.get_mut(&batch.producer_id) {
            *has_batches = true;
            return true;
        }
        self.ongoing_committed.insert(batch.producer_id);
        false
    }

    /// Takes a control batch. Whether it ends nothing that is left.
    pub(super) fn ends_nothing(&mut self, batch: &BatchHeader, kind: ControlRecordType) -> bool {
        self.meet(batch);
        match kind {
            ControlRecordType::Abort => match self.ongoing_aborted.remove(&batch.producer_id) {
                Some((txn, true)) => {
                    self.left.push(txn);
                    false
                }
                Some((_, false)) | None => true,
            },
            ControlRecordType::Commit => !self.ongoing_committed.remove(&batch.producer_id),
            _ => false,
        }
    }

    /// Takes the aborted transactions that ended since this was asked last, and of which batches were left.
    pub(super) fn take_left(&mut self) -> Vec<AbortedTxn> {
        std::mem::take(&mut self.left)
    }

    /// Advances to a batch. An aborted transaction ends at its last offset even if its marker was not seen: a pass may start
    /// after the marker, and the producer's later transactions must not count as aborted.
    fn meet(&mut self, batch: &BatchHeader) {
        while let Some(txn) = self.aborted.pop_if(|txn| txn.first_offset <= batch.last_offset()) {
            self.ongoing_aborted.insert(txn.producer_id, (txn, false));
        }
        if self.ongoing_aborted.get(&batch.producer_id).is_some_and(|(txn, _)| txn.last_offset < batch.base_offset) {
            self.ongoing_aborted.remove(&batch.producer_id);
        }
    }
}
