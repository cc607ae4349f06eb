//! A map that knows when each of its entries was last used.

use std::collections::HashMap;
use std::hash::Hash;
use std::time::{Duration, Instant};

pub(super) struct RecentlyUsed<K, V>(HashMap<K, Entry<V>>);

struct Entry<V> {
    value: V,
    last_used: Instant,
}

impl<K, V> Default for RecentlyUsed<K, V> {
    fn default() -> Self {
        RecentlyUsed(HashMap::new())
    }
}

impl<K: Clone + Eq + Hash, V> RecentlyUsed<K, V> {
    /// Returns a value, which counts as a use of it.
    pub(super) fn get(&mut self, key: &K) -> Option<&V> {
        let entry = self.0.get_mut(key)?;
        entry.last_used = Instant::now();
        Some(&entry.value)
    }

    pub(super) fn insert(&mut self, key: K, value: V) {
        self.0.insert(key, Entry { value, last_used: Instant::now() });
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &V> {
        self.0.values().map(|entry| &entry.value)
    }

    pub(super) fn remove_idle(&mut self, timeout: Duration) {
        self.0.retain(|_, entry| entry.last_used.elapsed() < timeout);
    }

    /// Removes and returns the least recently used value, if the map has reached `capacity`.
    pub(super) fn evict_if_full(&mut self, capacity: usize) -> Option<V> {
        if self.0.len() < capacity {
            return None;
        }
        let (oldest, _) = self.0.iter().min_by_key(|(_, entry)| entry.last_used)?;
        self.0.remove(&oldest.clone()).map(|entry| entry.value)
    }
}
