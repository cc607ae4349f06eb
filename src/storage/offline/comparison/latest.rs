//! Digests the latest record of each key, which compaction never changes.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher as _};

use crate::dump::{Batch, Control, DECOMPRESSED_LIMIT, RecordView, control_record};
use logbus_log::check::{Halt, Item, Replica};
use logbus_model::{Offset, ProducerId};

/// The hash of a key.
type KeyHash = u64;

/// One record of a key.
#[derive(Clone, Copy)]
struct Version {
    offset: Offset,
    /// The hash of the key, the offset and the value. It is 0 for a tombstone, which compaction may remove.
    hash: u64,
}

#[derive(Default)]
struct LatestRecords {
    committed: HashMap<KeyHash, Version>,
    /// The records of the open transactions.
    pending: HashMap<ProducerId, Vec<(KeyHash, Version)>>,
}

/// Returns a digest of the latest committed record of each key, from `start` on. Returns `None` if a batch is damaged.
pub(crate) fn digest(replica: &Replica, start: Offset) -> Option<u64> {
    let mut latest = LatestRecords::default();
    let mut scratch = Vec::new();
    for index in 0..replica.segments.len() {
        let check = replica.read(index, &mut |item| match item {
            Item::Batch(_, bytes) => latest.add_batch(bytes, &mut scratch).map_err(Halt::BadRecords),
            Item::Damage(..) => Ok(()),
        });
        if !check.problems.is_empty() {
            return None;
        }
    }
    let visible = latest.committed.values().filter(|version| version.offset >= start);
    Some(visible.fold(0, |sum, version| sum.wrapping_add(version.hash)))
}

impl LatestRecords {
    fn add_batch(&mut self, bytes: &[u8], scratch: &mut Vec<u8>) -> Result<(), String> {
        let batch = Batch::parse(bytes).map_err(|error| error.to_string())?;
        let transaction = match batch {
            Batch::V2 { header, .. } if header.is_transactional() => Some(header.producer_id),
            _ => None,
        };
        let add_record = |record: RecordView<'_>| {
            match (transaction, batch.is_control()) {
                (None, true) => {}
                (None, false) => self.commit(version_of(&record)),
                (Some(producer), false) => self.pending.entry(producer).or_default().push(version_of(&record)),
                (Some(producer), true) => {
                    if let Control::EndTransaction(marker) = control_record(&record).map_err(|e| e.to_string())? {
                        self.end_transaction(producer, marker.committed);
                    }
                }
            }
            Ok(())
        };
        batch.each_record(scratch, DECOMPRESSED_LIMIT, |error| error.to_string(), add_record)
    }

    fn end_transaction(&mut self, producer: ProducerId, is_committed: bool) {
        let records = self.pending.remove(&producer).unwrap_or_default();
        if is_committed {
            records.into_iter().for_each(|record| self.commit(record));
        }
    }

    fn commit(&mut self, (key, version): (KeyHash, Version)) {
        let latest = self.committed.entry(key).or_insert(version);
        // A transaction may commit after a later record of the same key.
        if latest.offset < version.offset {
            *latest = version;
        }
    }
}

fn version_of(record: &RecordView<'_>) -> (KeyHash, Version) {
    // No record replaces one without a key.
    let key = record.key.map_or_else(|| hash_of(&record.offset.0), |key| hash_of(&key));
    let is_tombstone = record.key.is_some() && record.value.is_none();
    let hash = if is_tombstone { 0 } else { hash_of(&(key, record.offset.0, record.value)) };
    (key, Version { offset: record.offset, hash })
}

fn hash_of(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
