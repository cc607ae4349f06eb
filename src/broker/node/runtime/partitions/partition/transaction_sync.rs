//! Recognizes the batches of `__transaction_state` that need a sync whatever `flush.messages` says. The leader and its
//! followers each decide from the batch itself; [`SyncedTopics`] has the rules.

use bytes::Bytes;

use super::Partition;
use logbus_log::BatchToAppend;
use logbus_model::TRANSACTIONS_TOPIC;
use logbus_state::transactions::SyncedTopics;
use logbus_wire::batch::{BatchError, RecordsIter};
use logbus_wire::codec::{DecodeError, Reader};
use logbus_wire::records::transaction::TransactionLogValue;
use logbus_wire::schema::Message as _;

/// Coordinators do not compress these batches unless the topic's config was changed.
const DECOMPRESSED_LIMIT: usize = 16 << 20;

impl Partition {
    /// Returns whether one of the batches belongs to a transaction that must survive a power cut.
    pub(super) fn has_synced_transaction(&self, batches: &[BatchToAppend<'_>]) -> bool {
        if self.name.topic.as_str() != TRANSACTIONS_TOPIC {
            return false;
        }
        let Some(owner) = self.background.maintenance.owner() else { return false };

        let topics = owner.synced_topics();
        // A needless sync is harmless, so a batch that cannot be read gets one.
        !topics.is_empty() && batches.iter().any(|batch| has_synced_state(batch, &topics).unwrap_or(true))
    }
}

fn has_synced_state(batch: &BatchToAppend<'_>, topics: &SyncedTopics) -> Result<bool, BatchError> {
    let mut scratch = Vec::new();
    for record in RecordsIter::of(&batch.header, batch.bytes, &mut scratch, DECOMPRESSED_LIMIT)? {
        let Some(value) = record?.value else { continue };
        if decode_state(value).ok().is_none_or(|state| topics.needs_sync(&state)) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn decode_state(value: &[u8]) -> Result<TransactionLogValue, DecodeError> {
    let mut input = Reader::new(Bytes::copy_from_slice(value));
    let version = input.i16()?;
    TransactionLogValue::read(&mut input, version)
}
