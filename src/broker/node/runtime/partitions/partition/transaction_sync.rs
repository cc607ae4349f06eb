//! Recognizes the batches of `__transaction_state` that need a sync whatever `flush.messages` says. The leader and its
//! followers each decide from the batches themselves; [`SyncedProducers`] has the rules.

use bytes::Bytes;

use super::Partition;
use logbus_log::BatchToAppend;
use logbus_model::TRANSACTIONS_TOPIC;
use logbus_state::transactions::{SyncedProducers, SyncedTopics};
use logbus_wire::batch::RecordsIter;
use logbus_wire::codec::{DecodeError, Reader};
use logbus_wire::records::transaction::{TransactionLogKey, TransactionLogValue};
use logbus_wire::schema::Message;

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
        if topics.is_empty() {
            return false;
        }

        let mut producers = owner.synced_producers().lock();
        let mut needs_sync = false;
        for batch in batches {
            // A needless sync is harmless, so a batch that cannot be read gets one.
            needs_sync |= observe_batch(batch, &mut producers, &topics).unwrap_or(true);
        }
        needs_sync
    }
}

/// Returns whether a record of the batch needs a sync, or `None` if one cannot be read.
fn observe_batch(batch: &BatchToAppend<'_>, producers: &mut SyncedProducers, topics: &SyncedTopics) -> Option<bool> {
    let mut scratch = Vec::new();
    let mut needs_sync = false;
    for record in RecordsIter::of(&batch.header, batch.bytes, &mut scratch, DECOMPRESSED_LIMIT).ok()? {
        let record = record.ok()?;
        let key: TransactionLogKey = decode(record.key?).ok()?;
        let state: Option<TransactionLogValue> = record.value.map(decode).transpose().ok()?;
        needs_sync |= producers.observe(key.transactional_id, state.as_ref(), topics);
    }
    Some(needs_sync)
}

/// Decodes a key or a value, which both start with their version.
fn decode<M: Message>(bytes: &[u8]) -> Result<M, DecodeError> {
    let mut input = Reader::new(Bytes::copy_from_slice(bytes));
    let version = input.i16()?;
    M::read(&mut input, version)
}
