//! A copy-on-write hash map whose versions share memory.

use std::borrow::Borrow;
use std::collections::HashMap;
use std::collections::hash_map::DefaultHasher;
use std::hash::{BuildHasherDefault, Hash, Hasher};
use std::sync::Arc;

/// Number of groups, and of shards in each. With two levels, a change copies 32 pointers instead of 256.
const FANOUT: usize = 16;

/// The hasher has fixed keys, so that iteration order is the same in every run.
type Shard<K, V> = HashMap<K, V, BuildHasherDefault<DefaultHasher>>;
type Level<T> = Arc<[Arc<T>; FANOUT]>;

/// A hash map split into 256 reference-counted shards. A clone shares all of them. Modifying a shared map copies one
/// shard and the two arrays above it, and modifying an unshared map copies nothing.
#[derive(Clone, Debug)]
pub(crate) struct Shards<K, V> {
    groups: Level<[Arc<Shard<K, V>>; FANOUT]>,
    len: usize,
}

impl<K, V> Default for Shards<K, V> {
    fn default() -> Self {
        fn level<T>(each: &Arc<T>) -> Level<T> {
            Arc::new(std::array::from_fn(|_| Arc::clone(each)))
        }
        Shards { groups: level(&level(&Arc::default())), len: 0 }
    }
}

impl<K: Hash + Eq + Clone, V: Clone> Shards<K, V> {
    fn shard_index<Q: Hash + ?Sized>(key: &Q) -> (usize, usize) {
        let mut hasher = DefaultHasher::default();
        key.hash(&mut hasher);
        // Use the high bits, because the inner map picks buckets from the low bits of the same hash.
        let bits = (hasher.finish() >> 56) as usize;
        (bits / FANOUT, bits % FANOUT)
    }

    fn shard_mut<Q: Hash + ?Sized>(&mut self, key: &Q) -> &mut Shard<K, V> {
        let (group, shard) = Self::shard_index(key);
        let group = Arc::make_mut(&mut Arc::make_mut(&mut self.groups)[group]);
        Arc::make_mut(&mut group[shard])
    }

    fn shards(&self) -> impl Iterator<Item = &Arc<Shard<K, V>>> {
        self.groups.iter().flat_map(|group| group.iter())
    }

    /// Returns the value for `key`.
    pub fn get<Q: Hash + Eq + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let (group, shard) = Self::shard_index(key);
        self.groups[group][shard].get(key)
    }

    /// Returns whether the map contains `key`.
    pub fn contains_key<Q: Hash + Eq + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.get(key).is_some()
    }

    /// Returns the value for `key` for modification. Other versions of the map are not affected.
    pub fn get_mut<Q: Hash + Eq + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        if !self.contains_key(key) {
            return None; // avoid copying a shard for a missing key
        }
        self.shard_mut(key).get_mut(key)
    }

    /// Inserts a value and returns the previous one.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        let old = self.shard_mut(&key).insert(key, value);
        self.len += usize::from(old.is_none());
        old
    }

    /// Removes `key` and returns its value.
    pub fn remove<Q: Hash + Eq + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        if !self.contains_key(key) {
            return None;
        }
        let old = self.shard_mut(key).remove(key);
        self.len -= usize::from(old.is_some());
        old
    }

    /// Returns the number of entries.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Iterates over all entries, in an order that depends only on the keys.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.shards().flat_map(|shard| shard.iter())
    }

    /// Iterates over all keys.
    pub fn keys(&self) -> impl Iterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    /// Iterates over all values.
    pub fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }

    /// Returns the entries of `self` that are missing or different in `other`. Shared shards are skipped.
    pub fn differences<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = (&'a K, &'a V)>
    where
        V: PartialEq,
    {
        self.shards()
            .zip(other.shards())
            .filter(|(left, right)| !Arc::ptr_eq(left, right))
            .flat_map(|(left, right)| left.iter().filter(move |(key, value)| right.get(*key) != Some(*value)))
    }
}

impl<K: Hash + Eq + Clone, V: Clone + PartialEq> PartialEq for Shards<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.differences(other).next().is_none()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn older_versions_are_unchanged(steps in prop::collection::vec((0u16..64, prop::option::of(any::<u8>())), 1..200)) {
            let mut map: Shards<u16, u8> = Shards::default();
            let mut model = BTreeMap::new();
            let mut versions = Vec::new();
            for (key, value) in steps {
                versions.push((map.clone(), model.clone()));
                match value {
                    Some(value) => prop_assert_eq!(map.insert(key, value), model.insert(key, value)),
                    None => prop_assert_eq!(map.remove(&key), model.remove(&key)),
                }
            }
            for (map, model) in versions {
                prop_assert_eq!(map.len(), model.len());
                let listed: BTreeMap<u16, u8> = map.iter().map(|(k, v)| (*k, *v)).collect();
                prop_assert_eq!(listed, model);
            }
        }
    }

    #[test]
    fn differences_returns_only_changed_keys() {
        let mut old: Shards<u32, u32> = Shards::default();
        for key in 0..10_000 {
            old.insert(key, key);
        }
        let mut new = old.clone();
        new.insert(77, 1);
        assert_eq!(new.differences(&old).collect::<Vec<_>>(), [(&77, &1)]);
        assert_ne!(new, old);
    }
}
