//! A snapshot of a node's state, and of its part in replication and in the metadata quorum.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::metrics::FetchSource;
use super::request_times::RequestTimesSnapshot;
use crate::runtime::broker::Broker;
use crate::runtime::storage::log_dirs::LogDir;
use crate::runtime::storage::write_times::SlowWrites;
use crate::runtime::support::memory_pool::MemoryPool;
use logbus_model::BrokerId;

/// The state and the counters of a node. Counters start at zero with the process.
#[derive(Clone, Debug)]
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
    /// The pools of request memory.
    pub request_memory: Vec<PoolActivity>,
    /// The slow writes of each log directory.
    pub slow_writes: Vec<DirectoryActivity>,
    /// The age of the oldest waiting write of each log directory, and of the metadata directory.
    pub oldest_writes: Vec<(PathBuf, Duration)>,
}

/// The use of one pool of request memory.
#[derive(Clone, Copy, Debug)]
pub struct PoolActivity {
    /// The traffic that the pool is for.
    pub name: &'static str,
    /// Its size in bytes.
    pub limit: usize,
    /// The bytes that requests hold.
    pub used: usize,
    /// The number of requests that had to wait for memory.
    pub waits: u64,
}

/// The slow writes to one log directory.
#[derive(Clone, Debug)]
pub struct DirectoryActivity {
    /// The directory.
    pub dir: PathBuf,
    /// The number of slow writes.
    pub count: u64,
    /// The time that they took.
    pub time: Duration,
}

/// The vote and the traffic of a node in the metadata quorum.
#[derive(Clone, Copy, Debug, Default)]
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

        let pool_activity = |pool: &Arc<MemoryPool>| PoolActivity {
            name: pool.name(),
            limit: pool.limit(),
            used: pool.used(),
            waits: pool.waits(),
        };
        let directory_activity = |dir: &LogDir| {
            let SlowWrites { count, time } = broker.replicas.slow_writes(dir);
            DirectoryActivity { dir: dir.path().to_owned(), count, time }
        };

        NodeActivity {
            broker_state: broker.metrics.phase_code(),
            replication_bytes_in: fetchers.appended_bytes(),
            replication_bytes_out: broker.metrics.replication_bytes_out(),
            max_follower_lag: fetchers.max_lag(),
            consumer_fetches: broker.metrics.fetch_times(FetchSource::Consumer),
            follower_fetches: broker.metrics.fetch_times(FetchSource::Follower),
            quorum: broker.controller.quorum_stats().read(broker.id, leadership),
            request_memory: broker.metrics.memory_pools.lock().iter().map(pool_activity).collect(),
            slow_writes: broker.replicas.dirs().iter().map(directory_activity).collect(),
            oldest_writes: broker.replicas.waiting_writes().into_iter().map(|(dir, all)| (dir, all.oldest())).collect(),
        }
    }
}
