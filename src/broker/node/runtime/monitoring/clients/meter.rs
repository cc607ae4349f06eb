//! The counters of one connection. Only that connection and the sampler use them, so they are not contended.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use super::Clients;
use super::table::{ClientKey, Counts, MAX_TOPICS, Sample, TopicBytes, TopicSamples};
use logbus_model::TopicName;

/// The traffic of a connection since the last sample. It reaches the client table once the meter is registered.
#[derive(Debug, Default)]
pub(crate) struct Meter {
    bytes_in: AtomicU64,
    bytes_out: AtomicU64,
    requests: AtomicU64,
    errors: AtomicU64,
    connects: AtomicU64,
    throttle_ms: AtomicU64,
    max_throttle_ms: AtomicU32,
    is_replication: AtomicBool,
    has_other_topics: AtomicBool,
    topics: Mutex<TopicSamples>,
    registration: OnceLock<Registration>,
}

#[derive(Debug)]
struct Registration {
    clients: Arc<Clients>,
    id: u64,
    key: Arc<ClientKey>,
}

impl Meter {
    /// Creates the first meter of a connection. It gets another one if its client ID changes.
    pub(crate) fn of_new_connection() -> Meter {
        let meter = Meter::default();
        meter.connects.store(1, Relaxed);
        meter
    }

    /// Counts a request of this size.
    #[inline]
    pub(crate) fn count_request(&self, bytes: usize) {
        self.requests.fetch_add(1, Relaxed);
        self.bytes_in.fetch_add(bytes as u64, Relaxed);
    }

    /// Counts a response of this size.
    #[inline]
    pub(crate) fn count_response(&self, bytes: usize) {
        self.bytes_out.fetch_add(bytes as u64, Relaxed);
    }

    /// Counts a request that failed, in whole or in part.
    pub(crate) fn count_error(&self) {
        self.errors.fetch_add(1, Relaxed);
    }

    /// Counts the throttle time of a response.
    pub(crate) fn count_throttle(&self, ms: u32) {
        self.throttle_ms.fetch_add(ms.into(), Relaxed);
        self.max_throttle_ms.fetch_max(ms, Relaxed);
    }

    /// Marks the connection as one that carries another broker's replication or forwarded requests.
    #[inline]
    pub(crate) fn mark_replication(&self) {
        self.is_replication.store(true, Relaxed);
    }

    #[inline]
    pub(crate) fn is_replication(&self) -> bool {
        self.is_replication.load(Relaxed)
    }

    /// Counts the record bytes that the client sent to a topic, and received from it.
    #[inline]
    pub(crate) fn count_topic(&self, topic: &TopicName, bytes_in: usize, bytes_out: usize) {
        let bytes = TopicBytes { bytes_in: bytes_in as u64, bytes_out: bytes_out as u64 };
        let mut topics = self.topics.lock();
        match topics.iter_mut().find(|(name, _)| name == topic) {
            Some((_, sum)) => *sum += bytes,
            None => self.add_topic(&mut topics, topic, bytes),
        }
    }

    /// Adds a topic. If the list is full, it replaces one with fewer bytes.
    #[cold]
    fn add_topic(&self, topics: &mut TopicSamples, topic: &TopicName, bytes: TopicBytes) {
        if topics.len() < MAX_TOPICS {
            return topics.push((topic.clone(), bytes));
        }
        self.has_other_topics.store(true, Relaxed);
        let smallest = topics.iter_mut().min_by_key(|(_, sum)| sum.both());
        if let Some(smallest) = smallest.filter(|(_, sum)| sum.both() < bytes.both()) {
            *smallest = (topic.clone(), bytes);
        }
    }

    /// Returns whether a request was counted since the last sample.
    pub(crate) fn has_requests(&self) -> bool {
        self.requests.load(Relaxed) > 0
    }

    /// Sets the client. Returns `false` if the meter already has one.
    pub(super) fn attach(&self, clients: Arc<Clients>, id: u64, key: ClientKey) -> bool {
        self.registration.set(Registration { clients, id, key: Arc::new(key) }).is_ok()
    }

    pub(super) fn key(&self) -> Option<&Arc<ClientKey>> {
        self.registration.get().map(|registration| &registration.key)
    }

    /// Returns the counts, and resets them.
    pub(super) fn take_sample(&self, is_open: bool) -> Sample {
        Sample {
            counts: Counts {
                bytes_in: self.bytes_in.swap(0, Relaxed),
                bytes_out: self.bytes_out.swap(0, Relaxed),
                requests: self.requests.swap(0, Relaxed),
                errors: self.errors.swap(0, Relaxed),
                connects: self.connects.swap(0, Relaxed),
                throttle_ms: self.throttle_ms.swap(0, Relaxed),
            },
            max_throttle_ms: self.max_throttle_ms.swap(0, Relaxed),
            // Draining keeps the capacity, so that the connection does not allocate again.
            topics: self.topics.lock().drain(..).collect(),
            has_other_topics: self.has_other_topics.swap(false, Relaxed),
            is_replication: self.is_replication.load(Relaxed),
            is_open,
        }
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        if let Some(Registration { clients, id, key }) = self.registration.get() {
            clients.open.lock().remove(id);
            let sample = self.take_sample(false);
            clients.table.lock().record(key, sample);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_topic_replaces_a_quiet_one_when_the_list_is_full() {
        let meter = Meter::default();
        let topic = |n: usize| TopicName::new(&format!("t{n}")).unwrap();
        (0..100).for_each(|n| meter.count_topic(&topic(n), if n == 70 { 5_000 } else { 10 }, 0));
        let sample = meter.take_sample(true);
        assert_eq!((sample.topics.len(), sample.has_other_topics), (MAX_TOPICS, true));
        assert!(sample.topics.iter().any(|(name, bytes)| *name == topic(70) && bytes.bytes_in == 5_000));
        assert!(meter.take_sample(true).topics.is_empty());
    }
}
