//! Compares a transaction index with the batches that it describes. The index has no checksum, and the cleaner and the
//! uploader must not rely on a damaged one, because they destroy the evidence.

use std::collections::HashMap;
use std::path::Path;

use crate::append::read_marker;
use crate::error::LogError;
use crate::txn_index::AbortedTxn;
use logbus_model::{Offset, ProducerId};
use logbus_wire::batch::BatchHeader;

/// Follows the batches of a log in order, from any offset.
#[derive(Debug)]
pub(crate) struct AbortCheck {
    /// The entries of the index, by the offset of their marker.
    aborted: HashMap<Offset, AbortedTxn>,
    /// The first offset of each transaction that has records and no marker so far.
    open: HashMap<ProducerId, Offset>,
    last_commit: HashMap<ProducerId, Offset>,
}

impl AbortCheck {
    pub(crate) fn new(aborted: &[AbortedTxn]) -> AbortCheck {
        let aborted = aborted.iter().map(|txn| (txn.last_offset, *txn)).collect();
        AbortCheck { aborted, open: HashMap::new(), last_commit: HashMap::new() }
    }

    /// Returns whether the outcome of some transaction is still unverified.
    pub(crate) fn has_open(&self) -> bool {
        !self.open.is_empty()
    }

    /// Processes a batch of the segment at `path`. `bytes` are needed only for a control batch.
    ///
    /// # Errors
    /// [`LogError::Corrupt`] for an abort whose entry is missing, leaves out some of its records, or covers committed ones.
    pub(crate) fn on_batch(&mut self, path: &Path, batch: &BatchHeader, bytes: &[u8]) -> Result<(), LogError> {
        if !batch.is_control() && batch.is_transactional() && batch.record_count > 0 {
            self.open.entry(batch.producer_id).or_insert(batch.base_offset);
        }
        let marker = read_marker(batch, bytes).map_err(|error| LogError::corrupt(path, error.to_string()))?;
        let checked = marker.map_or(Ok(()), |marker| self.on_marker(batch, marker.committed));
        checked.map_err(|reason| LogError::corrupt(path, reason))
    }

    fn on_marker(&mut self, batch: &BatchHeader, is_commit: bool) -> Result<(), String> {
        let (producer, offset) = (batch.producer_id, batch.base_offset);
        let Some(first) = self.open.remove(&producer) else { return Ok(()) };
        if is_commit {
            self.last_commit.insert(producer, offset);
            return Ok(());
        }
        let is_right = |txn: &AbortedTxn| {
            txn.producer_id == producer
                && txn.first_offset <= first
                && self.last_commit.get(&producer).is_none_or(|commit| *commit < txn.first_offset)
        };
        if self.aborted.get(&offset).is_some_and(is_right) {
            return Ok(());
        }
        Err(format!(
            "its transaction index has no valid entry for the abort at offset {offset}; stop the broker and run \
             `logbus dump-log --rebuild-indexes` on the directory"
        ))
    }
}
