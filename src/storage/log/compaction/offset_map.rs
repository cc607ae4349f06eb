//! The offset map: the latest offset of each key in the dirty range, built before the log is cleaned.

use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, Hasher, RandomState};

use logbus_model::Offset;

/// Number of shards. Each grows separately, so that a resize needs little extra memory.
const SHARDS: usize = 64;
/// Size of a hash table entry, including its control byte.
const ENTRY_BYTES: usize = size_of::<(Fingerprint, i64)>() + 1;

/// A 128-bit hash of a key. It is randomly seeded, because a collision would lose a record.
type Fingerprint = [u64; 2];
type Shard = HashMap<Fingerprint, i64, BuildHasherDefault<PassThroughHasher>>;

/// A map from each key in a range of a log to its latest offset, with a memory limit.
#[derive(Debug)]
pub struct KeyOffsets {
    seeds: [RandomState; 2],
    shards: Vec<Shard>,
    /// Total number of buckets allocated in all shards.
    buckets: usize,
    max_buckets: usize,
    /// All offsets below this one have been scanned.
    end: Offset,
    /// End offset of the last batch scanned.
    last_batch_end: Offset,
}

impl KeyOffsets {
    /// Creates an empty map that uses at most `bytes` of memory.
    pub fn new(bytes: usize) -> KeyOffsets {
        KeyOffsets {
            seeds: [RandomState::new(), RandomState::new()],
            shards: (0..SHARDS).map(|_| Shard::default()).collect(),
            buckets: 0,
            max_buckets: bytes / ENTRY_BYTES,
            end: Offset::ZERO,
            last_batch_end: Offset::ZERO,
        }
    }

    /// Clears the map, keeping its memory, and restarts at offset `from`.
    pub(super) fn reset(&mut self, from: Offset) {
        self.shards.iter_mut().for_each(HashMap::clear);
        (self.end, self.last_batch_end) = (from, from);
    }

    /// Returns the number of keys.
    pub(crate) fn len(&self) -> usize {
        self.shards.iter().map(HashMap::len).sum()
    }

    /// Returns whether the map is empty.
    #[cfg(test)]
    fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Records the offset of a key. Offsets must increase from call to call. Returns `false` if the map is full.
    pub(super) fn put(&mut self, key: &[u8], offset: Offset) -> bool {
        let fingerprint = self.fingerprint(key);
        let shard = &mut self.shards[(fingerprint[0] >> 58) as usize];
        if shard.len() == shard.capacity() && !shard.contains_key(&fingerprint) {
            let before = buckets(shard.capacity());
            let after = buckets(shard.capacity() + 1);
            // The old and the new table both exist during a resize.
            if self.buckets + after > self.max_buckets {
                return false;
            }
            shard.reserve(1);
            self.buckets = self.buckets + after - before;
        }
        shard.insert(fingerprint, offset.0);
        true
    }

    /// Returns whether the map has no later offset for the key.
    pub(super) fn is_latest(&self, key: &[u8], offset: Offset) -> bool {
        let fingerprint = self.fingerprint(key);
        self.shards[(fingerprint[0] >> 58) as usize].get(&fingerprint).is_none_or(|last| offset.0 >= *last)
    }

    /// Records that all offsets below `end`, the end of a batch, have been scanned.
    pub(super) fn advance_past_batch(&mut self, end: Offset) {
        self.last_batch_end = end;
        self.advance_past_gap(end);
    }

    /// Records that there is no batch up to `end`.
    pub(super) fn advance_past_gap(&mut self, end: Offset) {
        self.end = self.end.max(end);
    }

    /// Returns the end offset of the last batch scanned.
    pub(super) const fn last_batch_end(&self) -> Offset {
        self.last_batch_end
    }

    /// Returns the first offset that has not been scanned.
    pub(crate) const fn end(&self) -> Offset {
        self.end
    }

    fn fingerprint(&self, key: &[u8]) -> Fingerprint {
        let hash = |seed: &RandomState| {
            let mut hasher = seed.build_hasher();
            hasher.write(key);
            hasher.finish()
        };
        [hash(&self.seeds[0]), hash(&self.seeds[1])]
    }
}

/// Returns the number of buckets that a hash table allocates for `capacity` entries (a power of two, load factor 7/8).
const fn buckets(capacity: usize) -> usize {
    match capacity {
        0 => 0,
        1..4 => 4,
        4..8 => 8,
        _ => (capacity * 8 / 7).next_power_of_two(),
    }
}

/// A pass-through hasher, because a fingerprint is already a hash.
#[derive(Debug, Default)]
struct PassThroughHasher(u64);

impl Hasher for PassThroughHasher {
    fn write(&mut self, bytes: &[u8]) {
        if let Some(word) = bytes.last_chunk() {
            self.0 = u64::from_ne_bytes(*word);
        }
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_latest_offset_of_each_key_within_the_memory_limit() {
        let mut keys = KeyOffsets::new(1 << 20);
        let mut offset = Offset::ZERO;
        while keys.put(&offset.0.to_be_bytes(), offset) {
            offset = offset.next();
        }
        let known = keys.len();
        assert!(known > (1 << 20) / ENTRY_BYTES / 3, "{known}");
        assert!(keys.buckets <= keys.max_buckets);
        assert!(keys.put(&0i64.to_be_bytes(), offset), "updating an existing key needs no memory");
        assert!(!keys.is_latest(&0i64.to_be_bytes(), Offset(0)) && keys.is_latest(&0i64.to_be_bytes(), offset));
        assert!(keys.is_latest(b"not seen", Offset(0)));
        keys.reset(Offset(7));
        assert!(keys.is_empty() && keys.end() == Offset(7));
    }
}
