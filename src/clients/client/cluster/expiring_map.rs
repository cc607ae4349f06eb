//! A cache that forgets unused entries, because a client is not notified when a topic or a group is deleted.

use std::borrow::Borrow;
use std::cell::Cell;
use std::collections::HashMap;
use std::hash::Hash;
use std::time::{Duration, Instant};

/// Minimum time for which an unused entry is kept. It is the default of Kafka's `metadata.max.idle.ms`.
const MAX_IDLE: Duration = Duration::from_secs(300);

struct Entry<V> {
    value: V,
    /// Whether the entry was used since the last sweep. A flag saves reading the clock for each partition.
    is_used: Cell<bool>,
}

/// A map that drops its unused entries when it gets a new key. A client with a fixed set of keys never loses one.
pub(super) struct ExpiringMap<K, V> {
    entries: HashMap<K, Entry<V>>,
    swept_at: Instant,
}

impl<K, V> Default for ExpiringMap<K, V> {
    fn default() -> Self {
        ExpiringMap { entries: HashMap::new(), swept_at: Instant::now() }
    }
}

impl<K: Eq + Hash, V> ExpiringMap<K, V> {
    /// Returns a value, and marks it as used.
    pub(super) fn get<Q>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
        Q: Eq + Hash + ?Sized,
    {
        let entry = self.entries.get(key)?;
        entry.is_used.set(true);
        Some(&entry.value)
    }

    pub(super) fn insert(&mut self, key: K, value: V) {
        self.insert_at(key, value, Instant::now());
    }

    fn insert_at(&mut self, key: K, value: V, now: Instant) {
        if now.duration_since(self.swept_at) >= MAX_IDLE && !self.entries.contains_key(&key) {
            self.entries.retain(|_, entry| entry.is_used.replace(false));
            self.swept_at = now;
        }
        self.entries.insert(key, Entry { value, is_used: Cell::new(true) });
    }

    pub(super) fn remove(&mut self, key: &K) -> Option<V> {
        self.entries.remove(key).map(|entry| entry.value)
    }

    pub(super) fn retain(&mut self, is_kept: impl Fn(&K) -> bool) {
        self.entries.retain(|key, _| is_kept(key));
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &V> {
        self.entries.values().map(|entry| &entry.value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_keys_replace_the_unused_ones() {
        let mut map = ExpiringMap::<u32, ()>::default();
        let start = Instant::now();
        for key in 0..100 {
            map.insert_at(key, (), start + MAX_IDLE * key);
            assert!(map.get(&0).is_some());
        }

        let mut keys: Vec<u32> = map.entries.into_keys().collect();
        keys.sort_unstable();
        assert_eq!(keys, [0, 98, 99]);
    }

    #[test]
    fn a_fixed_set_of_keys_never_expires() {
        let mut map = ExpiringMap::<u32, ()>::default();
        let start = Instant::now();
        map.insert_at(0, (), start);
        for round in 0..10 {
            map.insert_at(1, (), start + MAX_IDLE * round);
        }
        assert!(map.get(&0).is_some());
    }
}
