//! What has been loaded from the bucket, and the loads in progress, within one limit on memory.

use std::any::Any;
use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

use crate::loading::{Loading, Stall};
use logbus_model::{SortRows as _, Uuid};
use logbus_segment_objects::ObjectError;

/// What an entry costs besides its data.
const ENTRY_BYTES: usize = 1024;
/// How long an entry that a consumer has not read to its end is safe from eviction. Without this, many consumers would
/// evict each other's windows before any is read.
const RESERVED_FOR: Duration = Duration::from_secs(2);
/// Number of entries that stay after they were read to their end, for a retry or another consumer close behind.
const MAX_FINISHED: usize = 2;
/// How long an unused entry stays if its memory is not needed.
const IDLE_FOR: Duration = Duration::from_secs(30);
/// How long a failure waits before it is reported. Clients retry at once, and would flood the bucket.
const FAILURE_DELAY: Duration = Duration::from_millis(250);
/// How long a failure stays after it was first reported, so that every read that waited for the load gets it.
const FAILURE_SHARED_FOR: Duration = Duration::from_millis(100);
/// How soon a read that found the cache full tries again at the latest.
const FULL_RETRY: Duration = Duration::from_millis(200);

/// What an entry holds, for the segment with this ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Key {
    Segment(Uuid),
    Transactions(Uuid),
    /// The window at this position.
    Window(Uuid, u64),
}

/// Whether a consumer is waiting for an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Priority {
    Demand,
    Ahead,
}

/// A value that the cache can hold.
pub(crate) trait Cached: Any + Send + Sync {
    fn bytes(&self) -> usize;
}

#[derive(Debug)]
enum Slot {
    Loading(Loading),
    Ready(Arc<dyn Any + Send + Sync>),
    /// The error, and until when it is returned.
    Failed(ObjectError, Instant),
}

#[derive(Debug)]
struct Entry {
    slot: Slot,
    bytes: usize,
    used: Instant,
    /// Whether a consumer has read it to its end.
    is_finished: bool,
}

#[derive(Debug, Default)]
struct Entries {
    by_key: HashMap<Key, Entry>,
    bytes: usize,
    /// What the reads that found the cache full wait for, and when the last one did.
    full: Option<(Loading, Instant)>,
}

#[derive(Debug)]
pub(crate) struct Cache {
    runtime: Handle,
    max_bytes: usize,
    requests: Semaphore,
    entries: Mutex<Entries>,
}

impl Entries {
    fn remove(&mut self, key: Key) {
        self.bytes -= self.by_key.remove(&key).map_or(0, |entry| entry.bytes);
    }

    /// Evicts entries until at most `max_bytes` remain. Returns whether that was possible.
    fn shrink_to(&mut self, max_bytes: usize, now: Instant) -> bool {
        if self.bytes <= max_bytes {
            return true;
        }
        let evictable = self.by_key.iter().filter(|(_, entry)| {
            !matches!(entry.slot, Slot::Loading(_)) && (entry.is_finished || now - entry.used >= RESERVED_FOR)
        });
        let mut evictable: Vec<_> = evictable.map(|(key, entry)| (!entry.is_finished, entry.used, *key)).collect();
        evictable.sort_rows_by_key(|(is_unfinished, used, _)| (*is_unfinished, *used));
        for (_, _, key) in evictable {
            self.remove(key);
            if self.bytes <= max_bytes {
                return true;
            }
        }
        false
    }
}

impl Cache {
    pub(crate) fn new(runtime: Handle, max_bytes: usize, requests: usize) -> Arc<Cache> {
        Arc::new(Cache { runtime, max_bytes, requests: Semaphore::new(requests.max(1)), entries: Mutex::default() })
    }

    pub(crate) fn bytes(&self) -> usize {
        self.entries.lock().bytes
    }

    pub(crate) fn timer(&self, delay: Duration) -> Loading {
        let loading = Loading::new();
        let timer = loading.clone();
        logbus_tasks::spawn_on(&self.runtime, async move {
            tokio::time::sleep(delay).await;
            timer.complete();
        });
        loading
    }

    /// Returns an entry, or starts to load it with about `expected` bytes. After a failure, a later call loads it again.
    pub(crate) fn get<T: Cached, F: Future<Output = Result<T, ObjectError>> + Send + 'static>(
        self: &Arc<Self>,
        key: Key,
        expected: usize,
        priority: Priority,
        load: impl FnOnce() -> F,
    ) -> Result<Arc<T>, Stall> {
        let (mut entries, now) = (self.entries.lock(), Instant::now());
        if let Some(entry) = entries.by_key.get_mut(&key) {
            match &mut entry.slot {
                Slot::Loading(loading) => return Err(Stall::Loading(loading.clone())),
                Slot::Ready(value) => {
                    entry.used = now;
                    return Ok(Arc::clone(value).downcast().expect("each kind of key has one type of value"));
                }
                Slot::Failed(error, _) if priority == Priority::Ahead => return Err(error.clone().into()),
                Slot::Failed(error, until) if now < *until => {
                    *until = (*until).min(now + FAILURE_SHARED_FOR);
                    return Err(error.clone().into());
                }
                Slot::Failed(..) => entries.remove(key),
            }
        }
        let bytes = expected + ENTRY_BYTES;
        self.reserve(&mut entries, bytes, priority, now)?;
        let loading = Loading::new();
        entries
            .by_key
            .insert(key, Entry { slot: Slot::Loading(loading.clone()), bytes, used: now, is_finished: false });
        drop(entries);
        let cache = Arc::clone(self);
        let load = load();
        let done = loading.clone();
        logbus_tasks::spawn_on(&self.runtime, async move {
            let permit = cache.requests.acquire().await;
            let loaded = load.await;
            drop(permit);
            match loaded {
                Ok(value) => cache.fill(key, value.bytes(), Slot::Ready(Arc::new(value))),
                Err(error) => {
                    tokio::time::sleep(FAILURE_DELAY).await;
                    cache.fill(key, 0, Slot::Failed(error, Instant::now() + RESERVED_FOR));
                }
            }
            done.complete();
        });
        Err(Stall::Loading(loading))
    }

    fn reserve(&self, entries: &mut Entries, bytes: usize, priority: Priority, now: Instant) -> Result<(), Stall> {
        let was_full = entries.full.as_ref().is_some_and(|(_, at)| now - *at < RESERVED_FOR);
        let fits = match priority {
            // A consumer that has its window must be able to get the small entries that it needs to finish it.
            Priority::Demand => entries.shrink_to(self.max_bytes.saturating_sub(bytes), now) || bytes == ENTRY_BYTES,
            Priority::Ahead => !was_full && entries.shrink_to((self.max_bytes / 4 * 3).saturating_sub(bytes), now),
        };
        if fits {
            entries.bytes += bytes;
            return Ok(());
        }
        if priority == Priority::Ahead {
            return Err(Stall::Loading(Loading::new()));
        }
        let waiting = entries.full.take().map(|(loading, _)| loading).filter(|loading| !loading.is_done());
        let (loading, _) = entries.full.insert((waiting.unwrap_or_else(|| self.timer(FULL_RETRY)), now));
        Err(Stall::Loading(loading.clone()))
    }

    fn fill(&self, key: Key, bytes: usize, slot: Slot) {
        let mut entries = self.entries.lock();
        entries.remove(key);
        let bytes = bytes + ENTRY_BYTES;
        entries.bytes += bytes;
        entries.by_key.insert(key, Entry { slot, bytes, used: Instant::now(), is_finished: false });
    }

    /// Allows the eviction of an entry, and wakes the reads that wait for memory.
    pub(crate) fn finish(&self, key: Key) {
        let mut entries = self.entries.lock();
        let Some(entry) = entries.by_key.get_mut(&key).filter(|entry| !entry.is_finished) else { return };
        entry.is_finished = true;
        let finished = entries.by_key.iter().filter(|(_, entry)| entry.is_finished);
        let mut finished: Vec<_> = finished.map(|(key, entry)| (Reverse(entry.used), *key)).collect();
        finished.sort_rows_by_key(|(used, _)| *used);
        finished.into_iter().skip(MAX_FINISHED).for_each(|(_, key)| entries.remove(key));
        let waiting = entries.full.as_ref().map(|(loading, _)| loading.clone()).filter(|loading| !loading.is_done());
        drop(entries);
        if let Some(loading) = waiting {
            // The caller may hold locks that the callbacks need.
            logbus_tasks::spawn_on(&self.runtime, async move { loading.complete() });
        }
    }

    pub(crate) fn release_idle(&self) {
        let entries = &mut *self.entries.lock();
        entries.by_key.retain(|_, entry| matches!(entry.slot, Slot::Loading(_)) || entry.used.elapsed() < IDLE_FOR);
        entries.bytes = entries.by_key.values().map(|entry| entry.bytes).sum();
    }
}
