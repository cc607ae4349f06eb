//! Keeps the newest record of each key in memory, undecoded. It does no I/O.

use std::collections::hash_map::Entry;

use foldhash::HashMap;

use logbus_wire::batch::BatchHeader;

/// The hash that stands for a key.
pub(crate) type KeyHash = [u8; 16];

/// The memory that a key takes besides its record, including the spare capacity of the map and the list.
const KEY_BYTES: usize = 2 * (size_of::<(KeyHash, i32, usize)>() + size_of::<RawRecord>());

/// A record as it is in its batch.
pub(crate) struct RawRecord {
    /// The position in the order of reading.
    sequence: u64,
    pub partition: i32,
    pub header: BatchHeader,
    pub bytes: Vec<u8>,
}

/// The last record that was added for each key and partition.
#[derive(Default)]
pub(crate) struct Newest {
    indexes: HashMap<(KeyHash, i32), usize>,
    records: Vec<RawRecord>,
    added: u64,
    bytes: usize,
}

impl Newest {
    pub fn add(&mut self, key: KeyHash, partition: i32, header: &BatchHeader, bytes: &[u8]) {
        self.added += 1;
        match self.indexes.entry((key, partition)) {
            Entry::Occupied(entry) => {
                let record = &mut self.records[*entry.get()];
                self.bytes -= record.bytes.capacity();
                (record.sequence, record.header) = (self.added, *header);
                record.bytes.clear();
                record.bytes.reserve_exact(bytes.len());
                record.bytes.extend_from_slice(bytes);
                self.bytes += record.bytes.capacity();
            }
            Entry::Vacant(entry) => {
                entry.insert(self.records.len());
                self.records.push(RawRecord { sequence: self.added, partition, header: *header, bytes: bytes.into() });
                self.bytes += KEY_BYTES + bytes.len();
            }
        }
    }

    /// Returns the size in memory.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Removes the records, and returns them in the order in which they were added.
    pub fn drain(&mut self) -> impl Iterator<Item = RawRecord> {
        self.indexes.clear();
        self.bytes = 0;
        self.records.sort_unstable_by_key(|record| record.sequence);
        self.records.drain(..)
    }
}
