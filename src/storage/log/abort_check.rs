//! Compares a transaction index with the batches that it describes. The index has no checksum, and the cleaner and the
//! uploader must not rely on a damaged one, because they destroy the evidence.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;

use crate::append::read_marker;
use crate::error::LogError;
use crate::txn_index::AbortedTxn;
use logbus_model::{Offset, ProducerId};
use logbus_wire::batch::BatchHeader;

/// The transactions that are open at a batch, as far as the batches from any earlier offset show.
#[derive(Debug, Default)]
pub(crate) struct OpenTransactions {
    first_offsets: HashMap<ProducerId, Offset>,
    in_order: BTreeSet<(Offset, ProducerId)>,
    last_markers: HashMap<ProducerId, Offset>,
}

/// What the batches show of the transaction that a marker ends.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EndedTransaction {
    pub(crate) producer: ProducerId,
    /// The offset of its first batch, if one was seen.
    pub(crate) first: Option<Offset>,
    pub(crate) marker: Offset,
    previous_marker: Option<Offset>,
}

impl OpenTransactions {
    /// Processes a batch that is not a control batch. Returns whether it begins a transaction.
    pub(crate) fn on_data(&mut self, batch: &BatchHeader) -> bool {
        batch.is_transactional() && batch.record_count > 0 && self.begin(batch.producer_id, batch.base_offset)
    }

    pub(crate) fn begin(&mut self, producer: ProducerId, first: Offset) -> bool {
        *self.first_offsets.entry(producer).or_insert(first) == first && self.in_order.insert((first, producer))
    }

    pub(crate) fn on_marker(&mut self, batch: &BatchHeader) -> EndedTransaction {
        let (producer, marker) = (batch.producer_id, batch.base_offset);
        let previous_marker = self.last_markers.insert(producer, marker);
        EndedTransaction { producer, first: self.forget(producer), marker, previous_marker }
    }

    /// Stops tracking a producer's transaction, and returns its first offset.
    pub(crate) fn forget(&mut self, producer: ProducerId) -> Option<Offset> {
        self.first_offsets.remove(&producer).inspect(|first| _ = self.in_order.remove(&(*first, producer)))
    }

    /// Returns the first offset and the producer of each, oldest first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Offset, ProducerId)> {
        self.in_order.iter().copied()
    }
}

impl EndedTransaction {
    /// Returns whether an index entry covers all of its records, and none of the producer's earlier ones.
    pub(crate) fn is_covered_by(&self, entry: &AbortedTxn) -> bool {
        (entry.producer_id, entry.last_offset) == (self.producer, self.marker)
            && entry.first_offset <= self.first.unwrap_or(self.marker)
            && self.previous_marker.is_none_or(|previous| previous < entry.first_offset)
    }
}

/// Follows the batches of a log in order, from any offset.
#[derive(Debug)]
pub(crate) struct AbortCheck {
    /// The entries of the index, by the offset of their marker.
    aborted: HashMap<Offset, AbortedTxn>,
    open: OpenTransactions,
}

impl AbortCheck {
    pub(crate) fn new(aborted: &[AbortedTxn]) -> AbortCheck {
        let aborted = aborted.iter().map(|txn| (txn.last_offset, *txn)).collect();
        AbortCheck { aborted, open: OpenTransactions::default() }
    }

    /// Returns whether the outcome of some transaction is still unverified.
    pub(crate) fn has_open(&self) -> bool {
        self.open.iter().next().is_some()
    }

    /// Processes a batch of the segment at `path`. `bytes` are needed only for a control batch.
    ///
    /// # Errors
    /// [`LogError::Corrupt`] for an abort whose entry is missing, leaves out some of its records, or covers committed ones.
    pub(crate) fn on_batch(&mut self, path: &Path, batch: &BatchHeader, bytes: &[u8]) -> Result<(), LogError> {
        if !batch.is_control() {
            self.open.on_data(batch);
        }
        let marker = read_marker(batch, bytes).map_err(|error| LogError::corrupt(path, error.to_string()))?;
        let Some(marker) = marker else { return Ok(()) };
        let ended = self.open.on_marker(batch);
        let is_covered = self.aborted.get(&ended.marker).is_some_and(|entry| ended.is_covered_by(entry));
        if marker.committed || ended.first.is_none() || is_covered {
            return Ok(());
        }
        let reason = format!(
            "its transaction index has no valid entry for the abort at offset {}; stop the broker and run \
             `logbus dump-log --rebuild-indexes` on the directory",
            ended.marker
        );
        Err(LogError::corrupt(path, reason))
    }
}
