//! The round-trip time to the cluster, by which short timeouts are extended.

use std::time::Duration;

use super::Cluster;

/// Number of round trips that a timeout allows for. Connecting with DNS, TLS and SASL takes about half of them.
const ROUND_TRIPS: u32 = 20;
/// Upper limit for the extension, because the only sample may come from an overloaded broker.
const MAX_EXTENSION: Duration = Duration::from_secs(4);

impl Cluster {
    /// Extends a timeout that suits a nearby cluster by the time that the network needs for a new connection and a few
    /// requests. It adds nothing until this handle has received a Metadata or DescribeCluster response.
    pub fn extend_for_latency(&self, timeout: Duration) -> Duration {
        let round_trip = self.inner.cache.lock().min_round_trip.unwrap_or_default();
        timeout + (round_trip * ROUND_TRIPS).min(MAX_EXTENSION)
    }

    /// Records the time of a request that the broker does not delay.
    pub(super) fn record_round_trip(&self, time: Duration) {
        let mut cache = self.inner.cache.lock();
        if cache.min_round_trip.is_none_or(|min| time < min) {
            cache.min_round_trip = Some(time);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ClientConfig;

    #[test]
    fn timeouts_grow_with_the_shortest_round_trip() {
        let cluster = Cluster::new(ClientConfig::new(vec![]));
        let second = Duration::from_secs(1);
        assert_eq!(cluster.extend_for_latency(second), second);

        for (round_trip_ms, timeout_ms) in [(9_000, 5_000), (150, 4_000), (900, 4_000), (1, 1_020)] {
            cluster.record_round_trip(Duration::from_millis(round_trip_ms));
            assert_eq!(cluster.extend_for_latency(second), Duration::from_millis(timeout_ms));
        }
    }
}
