//! A snapshot of a node's state, and of its part in replication and in the metadata quorum.

use super::metrics::FetchSource;
use super::request_times::RequestTimesSnapshot;
use crate::runtime::broker::Broker;
use logbus_model::BrokerId;

/// The state and the counters of a node. Counters start at zero with the process.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct NodeActivity {
    /// The code of Kafka's `BrokerState`, such as 3 for a running broker.
    pub broker_state: u8,
    /// Bytes of record batches that this broker has copied from leaders.
    pub replication_bytes_in: u64,
    /// Bytes of record batches sent to followers.
    pub replication_bytes_out: u64,
    /// The largest distance in offsets between a followed partition and its leader's high watermark.
    pub max_follower_lag: u64,
    /// The times of Fetch requests from consumers.
    pub consumer_fetches: RequestTimesSnapshot,
    /// The times of Fetch requests from followers.
    pub follower_fetches: RequestTimesSnapshot,
    /// The node's part in the metadata quorum.
    pub quorum: QuorumActivity,
}

/// The vote and the traffic of a node in the metadata quorum.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct QuorumActivity {
    /// The candidate that the node voted for in the current epoch.
    pub vote: Option<BrokerId>,
    /// Records that the node appended as the leader.
    pub appended_records: u64,
    /// Records that the node received from a leader.
    pub replicated_records: u64,
    /// Requests that the node sent to other voters.
    pub requests: u64,
    /// The size of their bodies.
    pub request_bytes: u64,
    /// Responses to those requests.
    pub responses: u64,
    /// The size of their bodies.
    pub response_bytes: u64,
}

impl NodeActivity {
    /// Reads the current values.
    pub fn of(broker: &Broker) -> NodeActivity {
        let leadership = *broker.controller.leadership().borrow();
        let fetchers = broker.replication.stats();
        NodeActivity {
            broker_state: broker.metrics.phase_code(),
            replication_bytes_in: fetchers.appended_bytes(),
            replication_bytes_out: broker.metrics.replication_bytes_out(),
            max_follower_lag: fetchers.max_lag(),
            consumer_fetches: broker.metrics.fetch_times(FetchSource::Consumer),
            follower_fetches: broker.metrics.fetch_times(FetchSource::Follower),
            quorum: broker.controller.quorum_stats().read(broker.id, leadership),
        }
    }
}
