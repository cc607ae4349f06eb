//! Lock-free broker counters. The admin daemon reads them; the hot path only writes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, AtomicUsize, Ordering};

use parking_lot::Mutex;

use super::clients::Clients;
use super::request_times::{RequestTime, RequestTimes, RequestTimesSnapshot};
use crate::runtime::support::memory_pool::MemoryPool;
use logbus_model::{ErrorCode, TopicName};
use logbus_wire::api::ApiKey;

/// Size of the per-API tables. Requests with a larger API key are rejected before they are counted.
const MAX_API_KEY: usize = 96;

/// Number of counter sets that the threads are spread over.
const STRIPES: usize = 16;

/// The kind of client whose Fetch requests are also reported under a name of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FetchSource {
    Consumer,
    Follower,
}

/// The phases of a node's life, with the codes of Kafka's `BrokerState`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    Starting = 1,
    Running = 3,
    PendingControlledShutdown = 6,
    ShuttingDown = 7,
}

/// One set of counters, aligned so that it shares no cache line with another set.
#[derive(Debug)]
#[repr(align(128))]
struct Stripe {
    requests: [AtomicU64; MAX_API_KEY],
    network_in: AtomicU64,
    network_out: AtomicU64,
    bytes_in: AtomicU64,
    bytes_out: AtomicU64,
    replication_bytes_out: AtomicU64,
    records_in: AtomicU64,
    failed_produce: AtomicU64,
    failed_fetch: AtomicU64,
    connections_total: AtomicU64,
    times: RequestTimes<MAX_API_KEY>,
    /// By [`FetchSource`]. These requests are not in `times`, so that each is recorded once.
    fetch_times: RequestTimes<2>,
}

impl Default for Stripe {
    fn default() -> Stripe {
        Stripe {
            requests: [const { AtomicU64::new(0) }; MAX_API_KEY],
            network_in: AtomicU64::new(0),
            network_out: AtomicU64::new(0),
            bytes_in: AtomicU64::new(0),
            bytes_out: AtomicU64::new(0),
            replication_bytes_out: AtomicU64::new(0),
            records_in: AtomicU64::new(0),
            failed_produce: AtomicU64::new(0),
            failed_fetch: AtomicU64::new(0),
            connections_total: AtomicU64::new(0),
            times: RequestTimes::default(),
            fetch_times: RequestTimes::default(),
        }
    }
}

/// Broker counters since startup. To avoid cache contention, each thread writes to its own set of counters. Threads
/// share a set only if there are more threads than sets. A snapshot sums the sets.
#[derive(Debug, Default)]
pub struct Metrics {
    stripes: [Stripe; STRIPES],
    /// Behind a lock, because errors are rare and not latency-critical.
    errors: Mutex<BTreeMap<(i16, ErrorCode), u64>>,
    refused: Mutex<BTreeMap<TopicName, FailedRequests>>,
    /// Open connections by listener.
    connections: Mutex<BTreeMap<Arc<str>, u64>>,
    /// The code of the latest [`Phase`].
    phase: AtomicU8,
    /// The traffic by client.
    pub(crate) clients: Arc<Clients>,
    /// The pools of request memory.
    pub(crate) memory_pools: Mutex<Vec<Arc<MemoryPool>>>,
}

/// Number of failed partition requests of a topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FailedRequests {
    /// Failed produce requests.
    pub produce: u64,
    /// Failed fetch requests.
    pub fetch: u64,
}

/// A snapshot of all counters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MetricsSnapshot {
    /// Request counts by API, for the APIs that have received a request.
    pub requests: Vec<(ApiKey, u64)>,
    /// Request times, in the same order.
    pub times: Vec<(ApiKey, RequestTimesSnapshot)>,
    /// Error counts in responses, by API and error code.
    pub errors: Vec<(ApiKey, ErrorCode, u64)>,
    /// Bytes received on all sockets.
    pub network_in: u64,
    /// Bytes sent on all sockets.
    pub network_out: u64,
    /// Bytes of record batches appended for clients.
    pub bytes_in: u64,
    /// Bytes of record batches sent to clients.
    pub bytes_out: u64,
    /// Records appended for clients.
    pub records_in: u64,
    /// Partitions that failed in produce requests.
    pub failed_produce: u64,
    /// Partitions that failed in fetch requests.
    pub failed_fetch: u64,
    /// Connections open now, by listener.
    pub connections: Vec<(Arc<str>, u64)>,
    /// Connections opened since startup.
    pub connections_total: u64,
}

impl Metrics {
    fn stripe(&self) -> &Stripe {
        static NEXT: AtomicUsize = AtomicUsize::new(0);
        thread_local! {
            static MINE: usize = NEXT.fetch_add(1, Ordering::Relaxed) % STRIPES;
        }
        // Thread-local storage is unavailable while a thread exits.
        &self.stripes[MINE.try_with(|mine| *mine).unwrap_or(0)]
    }

    /// Counts a request.
    pub(crate) fn request(&self, key: ApiKey) {
        if let Some(counter) = self.stripe().requests.get(key.code() as usize) {
            counter.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Records the times of a completed request.
    pub(crate) fn record_response(&self, api: i16, time: RequestTime) {
        self.stripe().times.add(api, time);
    }

    /// Records the times of a completed Fetch request.
    pub(crate) fn record_fetch(&self, source: FetchSource, time: RequestTime) {
        self.stripe().fetch_times.add(source as i16, time);
    }

    /// Advances to a phase, unless a later one has begun.
    pub(crate) fn enter(&self, phase: Phase) {
        self.phase.fetch_max(phase as u8, Ordering::Relaxed);
    }

    pub(super) fn phase_code(&self) -> u8 {
        self.phase.load(Ordering::Relaxed)
    }

    /// Counts the errors in a response.
    pub(crate) fn errors(&self, api: i16, codes: impl IntoIterator<Item = ErrorCode>) {
        let mut errors = self.errors.lock();
        for code in codes {
            *errors.entry((api, code)).or_default() += 1;
        }
    }

    /// Counts bytes received.
    pub(crate) fn network_bytes_in(&self, n: u64) {
        self.stripe().network_in.fetch_add(n, Ordering::Relaxed);
    }

    /// Counts bytes queued for sending.
    pub(crate) fn network_bytes_out(&self, n: u64) {
        self.stripe().network_out.fetch_add(n, Ordering::Relaxed);
    }

    /// Counts an append.
    pub(crate) fn produced(&self, bytes: u64, records: u64) {
        let stripe = self.stripe();
        stripe.bytes_in.fetch_add(bytes, Ordering::Relaxed);
        stripe.records_in.fetch_add(records, Ordering::Relaxed);
    }

    /// Counts a failed partition in a produce request.
    pub(crate) fn produce_failed(&self, code: ErrorCode) {
        self.stripe().failed_produce.fetch_add(1, Ordering::Relaxed);
        self.errors(ApiKey::Produce.code(), [code]);
    }

    /// Updates the failure counts of a topic that has a partition on this broker.
    pub(crate) fn refused_of(&self, topic: &TopicName, update: impl FnOnce(&mut FailedRequests)) {
        update(self.refused.lock().entry(topic.clone()).or_default());
    }

    /// Drops the failure counts of a deleted topic.
    pub(crate) fn forget_topic(&self, topic: &TopicName) {
        self.refused.lock().remove(topic);
    }

    /// Returns the failure counts by topic.
    pub fn refused(&self) -> BTreeMap<TopicName, FailedRequests> {
        self.refused.lock().clone()
    }

    /// Counts the record bytes of a fetch response.
    pub(crate) fn fetched(&self, bytes: u64) {
        self.stripe().bytes_out.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Counts the record bytes of a fetch response to a follower.
    pub(crate) fn replicated(&self, bytes: u64) {
        self.stripe().replication_bytes_out.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Returns the bytes that producers have appended.
    pub(crate) fn produced_bytes(&self) -> u64 {
        self.stripes.iter().map(|stripe| stripe.bytes_in.load(Ordering::Relaxed)).sum()
    }

    pub(super) fn replication_bytes_out(&self) -> u64 {
        self.stripes.iter().map(|stripe| stripe.replication_bytes_out.load(Ordering::Relaxed)).sum()
    }

    /// Counts a failed partition in a fetch request.
    pub(crate) fn fetch_failed(&self, code: ErrorCode) {
        self.stripe().failed_fetch.fetch_add(1, Ordering::Relaxed);
        self.errors(ApiKey::Fetch.code(), [code]);
    }

    /// Counts a new connection.
    pub(crate) fn connection_opened(&self, listener: &Arc<str>) {
        self.stripe().connections_total.fetch_add(1, Ordering::Relaxed);
        *self.connections.lock().entry(Arc::clone(listener)).or_default() += 1;
    }

    /// Counts a closed connection.
    pub(crate) fn connection_closed(&self, listener: &str) {
        if let Some(open) = self.connections.lock().get_mut(listener) {
            *open = open.saturating_sub(1);
        }
    }

    /// Returns the request times of an API.
    pub(crate) fn times(&self, key: ApiKey) -> RequestTimesSnapshot {
        let mut sum = RequestTimesSnapshot::default();
        for stripe in &self.stripes {
            stripe.times.read(key.code(), &mut sum);
            if key == ApiKey::Fetch {
                stripe.fetch_times.read(FetchSource::Consumer as i16, &mut sum);
                stripe.fetch_times.read(FetchSource::Follower as i16, &mut sum);
            }
        }
        sum
    }

    /// Returns the times of the Fetch requests from one kind of client.
    pub(super) fn fetch_times(&self, source: FetchSource) -> RequestTimesSnapshot {
        let mut sum = RequestTimesSnapshot::default();
        self.stripes.iter().for_each(|stripe| stripe.fetch_times.read(source as i16, &mut sum));
        sum
    }

    /// Returns a snapshot of all counters.
    pub fn snapshot(&self) -> MetricsSnapshot {
        let sum =
            |counter: fn(&Stripe) -> &AtomicU64| self.stripes.iter().map(|s| counter(s).load(Ordering::Relaxed)).sum();
        let count = |key: &ApiKey| -> u64 {
            let counter = |s: &Stripe| s.requests.get(key.code() as usize).map_or(0, |c| c.load(Ordering::Relaxed));
            self.stripes.iter().map(counter).sum()
        };
        let requests: Vec<(ApiKey, u64)> =
            ApiKey::ALL.iter().map(|key| (*key, count(key))).filter(|(_, n)| *n > 0).collect();
        let errors = self.errors.lock();
        let named = errors.iter().filter_map(|((api, code), n)| Some((ApiKey::from_code(*api)?, *code, *n)));
        MetricsSnapshot {
            times: requests.iter().map(|(key, _)| (*key, self.times(*key))).collect(),
            errors: named.collect(),
            requests,
            network_in: sum(|s| &s.network_in),
            network_out: sum(|s| &s.network_out),
            bytes_in: sum(|s| &s.bytes_in),
            bytes_out: sum(|s| &s.bytes_out),
            records_in: sum(|s| &s.records_in),
            failed_produce: sum(|s| &s.failed_produce),
            failed_fetch: sum(|s| &s.failed_fetch),
            connections: self.connections.lock().iter().map(|(name, open)| (Arc::clone(name), *open)).collect(),
            connections_total: sum(|s| &s.connections_total),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshot_sums_the_counters_of_all_threads() {
        let metrics = Metrics::default();
        let listener = Arc::from("PLAINTEXT");
        std::thread::scope(|scope| {
            for _ in 0..20 {
                scope.spawn(|| {
                    metrics.connection_opened(&listener);
                    metrics.request(ApiKey::Fetch);
                    metrics.produced(10, 2);
                });
            }
        });
        (0..19).for_each(|_| metrics.connection_closed(&listener));
        let read = metrics.snapshot();
        assert_eq!(read.connections, [(listener, 1)]);
        assert_eq!((read.connections_total, read.bytes_in, read.records_in), (20, 200, 40));
        assert_eq!(read.requests, [(ApiKey::Fetch, 20)]);
    }

    #[test]
    fn forgets_the_failure_counts_of_a_deleted_topic() {
        let metrics = Metrics::default();
        let deleted = TopicName::new("deleted").unwrap();
        let kept = TopicName::new("kept").unwrap();
        metrics.refused_of(&deleted, |failed| failed.produce += 1);
        metrics.refused_of(&kept, |failed| failed.fetch += 1);

        metrics.forget_topic(&deleted);
        assert_eq!(Vec::from_iter(metrics.refused().into_keys()), [kept]);
    }
}
