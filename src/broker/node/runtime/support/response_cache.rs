//! Cache of encoded responses to requests that many clients send identically. An entry is valid until the metadata
//! changes.
//!
//! A thousand clients that refresh ten thousand partitions then share one encoding. The key is the raw request, so a
//! hit does not even decode it.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use foldhash::fast::RandomState;
use parking_lot::Mutex;

use logbus_model::BrokerId;
use logbus_state::metadata::LogPosition;
use logbus_wire::api::ApiKey;

/// Maximum total size of the cached responses and their keys, in bytes.
const MAX_BYTES: usize = 16 << 20;

/// The metadata that a response was built from. A new image or a new quorum leader invalidates the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub(crate) struct Stamp {
    /// The position of the metadata image.
    pub image: LogPosition,
    /// The quorum leader, which is not part of the image.
    pub controller: Option<BrokerId>,
}

/// The parts of a request that determine its response.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct CacheKey {
    /// The API.
    pub api: ApiKey,
    /// The API version.
    pub version: i16,
    /// The listener that received the request.
    pub listener: Arc<str>,
    /// The undecoded request body.
    pub body: Bytes,
}

#[derive(Debug, Default)]
struct Entries {
    stamp: Stamp,
    responses: HashMap<CacheKey, Bytes, RandomState>,
    bytes: usize,
}

/// The cached responses, which all have the same [`Stamp`].
#[derive(Debug, Default)]
pub struct ResponseCache {
    entries: Mutex<Entries>,
}

impl ResponseCache {
    /// Returns the cached response body for this request and stamp, if there is one.
    pub(crate) fn get(&self, stamp: Stamp, key: &CacheKey) -> Option<Bytes> {
        let entries = self.entries.lock();
        if entries.stamp == stamp { entries.responses.get(key).cloned() } else { None }
    }

    /// Caches a response that was built from `stamp`. A new stamp clears the cache. A response from an older image is
    /// not cached.
    pub(crate) fn put(&self, stamp: Stamp, key: &CacheKey, response: Bytes) {
        let size = key.body.len() + response.len();
        let mut entries = self.entries.lock();
        if entries.stamp != stamp {
            if stamp.image < entries.stamp.image {
                return;
            }
            *entries = Entries { stamp, ..Entries::default() };
        }
        if size > MAX_BYTES {
            return;
        }
        if entries.bytes + size > MAX_BYTES {
            // Clear everything instead of tracking usage. Popular requests are cached again quickly.
            *entries = Entries { stamp, ..Entries::default() };
        }
        // Copy the body, so that the key does not keep a receive buffer alive.
        let key = CacheKey { body: Bytes::copy_from_slice(&key.body), ..key.clone() };
        if entries.responses.insert(key, response).is_none() {
            entries.bytes += size;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::{LeaderEpoch, Offset};

    fn stamp(offset: i64, epoch: i32, controller: i32) -> Stamp {
        let image = LogPosition { offset: Offset(offset), epoch: LeaderEpoch(epoch) };
        Stamp { image, controller: Some(BrokerId(controller)) }
    }

    fn cache_key(version: i16, listener: &str, body: &'static [u8]) -> CacheKey {
        CacheKey { api: ApiKey::Metadata, version, listener: Arc::from(listener), body: Bytes::from_static(body) }
    }

    #[test]
    fn hits_only_for_the_same_request_and_image() {
        let cache = ResponseCache::default();
        let key = cache_key(12, "A", b"all");
        cache.put(stamp(5, 1, 1), &key, Bytes::from_static(b"answer"));
        assert_eq!(cache.get(stamp(5, 1, 1), &key).as_deref(), Some(&b"answer"[..]));
        for other in [cache_key(11, "A", b"all"), cache_key(12, "B", b"all"), cache_key(12, "A", b"one")] {
            assert_eq!(cache.get(stamp(5, 1, 1), &other), None);
        }
        for other in [stamp(6, 1, 1), stamp(4, 1, 1), stamp(5, 2, 1), stamp(5, 1, 2)] {
            assert_eq!(cache.get(other, &key), None);
        }
    }

    #[test]
    fn does_not_cache_a_response_from_an_older_image() {
        let cache = ResponseCache::default();
        let key = cache_key(12, "A", b"all");
        cache.put(stamp(5, 1, 1), &key, Bytes::from_static(b"new"));
        cache.put(stamp(4, 1, 1), &key, Bytes::from_static(b"old"));
        assert_eq!(cache.get(stamp(4, 1, 1), &key), None);
        assert_eq!(cache.get(stamp(5, 1, 1), &key).as_deref(), Some(&b"new"[..]));
        cache.put(stamp(6, 1, 1), &cache_key(12, "A", b"one"), Bytes::new());
        assert_eq!(cache.get(stamp(5, 1, 1), &key), None, "a newer image clears the cache");
    }

    #[test]
    fn memory_is_bounded() {
        let cache = ResponseCache::default();
        let large = Bytes::from(vec![0; MAX_BYTES / 2 + 1]);
        for version in 0..4 {
            cache.put(stamp(5, 1, 1), &cache_key(version, "A", b""), large.clone());
        }
        assert_eq!(cache.entries.lock().responses.len(), 1);
        cache.put(stamp(5, 1, 1), &cache_key(9, "A", b""), Bytes::from(vec![0; MAX_BYTES + 1]));
        assert_eq!(cache.get(stamp(5, 1, 1), &cache_key(9, "A", b"")), None);
    }
}
