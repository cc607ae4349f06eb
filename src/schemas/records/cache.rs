//! A map for lookups on every record. Its first entries are read without a lock, and most maps have no others.

use std::borrow::{Borrow, Cow};
use std::hash::Hash;
use std::sync::{Arc, OnceLock};

use foldhash::HashMap;
use parking_lot::RwLock;

const UNLOCKED_ENTRIES: usize = 16;
/// Maximum number of further entries. They are all dropped when it is reached.
const MAX_ENTRIES: usize = 10_000;

pub(crate) struct Cache<K, V> {
    first: [OnceLock<(K, Arc<V>)>; UNLOCKED_ENTRIES],
    rest: RwLock<HashMap<K, Arc<V>>>,
}

impl<K, V> Default for Cache<K, V> {
    fn default() -> Self {
        Cache { first: [const { OnceLock::new() }; UNLOCKED_ENTRIES], rest: RwLock::default() }
    }
}

impl<K: Hash + Eq + Clone, V> Cache<K, V> {
    pub fn get<Q: Hash + Eq + ?Sized>(&self, key: &Q) -> Option<Cow<'_, Arc<V>>>
    where
        K: Borrow<Q>,
    {
        for slot in &self.first {
            let (known, value) = slot.get()?;
            if known.borrow() == key {
                return Some(Cow::Borrowed(value));
            }
        }
        self.rest.read().get(key).cloned().map(Cow::Owned)
    }

    /// Returns the entry for the key, which is `value` unless another thread has added one.
    pub fn insert(&self, key: K, value: V) -> Cow<'_, Arc<V>> {
        let value = Arc::new(value);
        for slot in &self.first {
            let (known, entry) = slot.get_or_init(|| (key.clone(), Arc::clone(&value)));
            if *known == key {
                return Cow::Borrowed(entry);
            }
        }
        let mut rest = self.rest.write();
        if rest.len() >= MAX_ENTRIES {
            rest.clear();
        }
        Cow::Owned(Arc::clone(rest.entry(key).or_insert(value)))
    }
}
