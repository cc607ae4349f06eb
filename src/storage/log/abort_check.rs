//! Compares a transaction index with the batches that it describes. The index has no checksum, and neither a fetch, the
//! cleaner nor the uploader may rely on a damaged one.

use std::collections::{BTreeMap, BTreeSet, HashMap};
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
        let producer = batch.producer_id;
        let marker = batch.base_offset;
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
#[derive(Debug, Default)]
pub(crate) struct AbortCheck {
    /// The entries of the index, by their producer and the offset of their marker.
    aborted: BTreeMap<(ProducerId, Offset), AbortedTxn>,
    open: OpenTransactions,
}

impl AbortCheck {
    pub(crate) fn new(aborted: &[AbortedTxn]) -> AbortCheck {
        let mut check = AbortCheck::default();
        check.add_entries(aborted);
        check
    }

    pub(crate) fn add_entries(&mut self, aborted: &[AbortedTxn]) {
        self.aborted.extend(aborted.iter().map(|txn| ((txn.producer_id, txn.last_offset), *txn)));
    }

    /// Returns the first offset of the oldest transaction whose outcome is still unverified.
    pub(crate) fn first_open(&self) -> Option<Offset> {
        self.open.iter().next().map(|(first, _)| first)
    }

    /// Returns whether the outcome of some transaction is still unverified.
    pub(crate) fn has_open(&self) -> bool {
        self.first_open().is_some()
    }

    /// Processes a batch of the segment at `path`. `bytes` are needed only for a control batch.
    ///
    /// # Errors
    /// [`LogError::Corrupt`] for an abort that no entry covers exactly, or a commit that an entry covers.
    pub(crate) fn on_batch(&mut self, path: &Path, batch: &BatchHeader, bytes: &[u8]) -> Result<(), LogError> {
        if !batch.is_control() {
            self.open.on_data(batch);
        }
        let marker = read_marker(batch, bytes).map_err(|error| LogError::corrupt(path, error.to_string()))?;
        let Some(marker) = marker else { return Ok(()) };
        let ended = self.open.on_marker(batch);
        let later = (ended.producer, ended.marker)..=(ended.producer, Offset(i64::MAX));
        let entry = self.aborted.range(later).next().map(|(_, entry)| entry);
        let (is_right, outcome) = if marker.committed {
            (entry.is_none_or(|entry| entry.first_offset > ended.marker), "commit")
        } else {
            (entry.is_some_and(|entry| ended.is_covered_by(entry)), "abort")
        };
        if is_right || ended.first.is_none() {
            return Ok(());
        }
        let reason = format!(
            "its transaction index does not match the {outcome} at offset {}; if no other replica is in sync, stop the \
             broker and run `logbus dump-log --rebuild-indexes` on the directory",
            ended.marker
        );
        Err(LogError::corrupt(path, reason))
    }
}
