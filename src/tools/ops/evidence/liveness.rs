//! Decides whether a broker that does not respond is down. The kind of connection error plays no part: a crash, a
//! firewall and a full listener can all cause the same one.
//!
//! The cluster's metadata decides, because an active controller fences a dead broker. Until it has done so, the metadata
//! is wrong. A broker that has stopped fetching the metadata log therefore counts as down at once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::{Missing, RESPONSE_TIMEOUT, RETRY_DELAY};
use logbus_client::{Cluster, Liveness, Target, Topics};

/// Number of times to check again whether an unreachable broker is still listed as live.
const LISTING_RECHECKS: usize = 3;
/// Maximum time for which the controller holds a fetch. Kafka records a fetch again when it completes, even if the
/// broker has died meanwhile.
const FETCH_WAIT_MS: i64 = 500;
/// A broker whose last fetch is older than this has stopped fetching.
const MAX_FETCH_AGE_MS: i64 = 3 * FETCH_WAIT_MS;
/// Limits the wait for a fetch if the controller's clock does not advance.
const NEXT_FETCH_TIMEOUT: Duration = Duration::from_secs(2);
const FETCH_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Returns the brokers that the cluster still lists, and adds a [`Liveness`] to those that are not down. The cluster
/// must have an active controller.
pub(super) async fn check(cluster: &Cluster, mut silent: Vec<Missing>) -> Vec<Missing> {
    let first = LastFetches::read(cluster).await;

    // logbus fences a crashed broker within a fraction of a second. A failure that the cluster knows about does not make
    // its metadata stale.
    for _ in 0..LISTING_RECHECKS {
        sleep(RETRY_DELAY).await;
        let Ok(metadata) = cluster.metadata(Topics::None).await else { return silent };
        silent.retain(|missing| missing.broker().is_some_and(|id| metadata.brokers.contains_key(&id)));
        if silent.is_empty() {
            return silent;
        }
    }

    // The client has already recognized an address that leads elsewhere.
    let undecided = silent.iter().filter(|missing| missing.liveness().is_none()).filter_map(Missing::broker).collect();
    let (liveness, alive) = match first {
        Some(first) => (Liveness::Running, still_fetching(cluster, &first, undecided).await),
        None => (Liveness::Listed, undecided),
    };
    for missing in &mut silent {
        if let Missing::Broker { id, why, .. } = missing
            && alive.contains(id)
        {
            why.liveness = Some(liveness);
        }
    }
    silent
}

/// Counts a broker as down if only the metadata, which has turned out to be stale, showed it to be live.
pub(super) fn distrust_listing(missing: &mut Missing) {
    if let Missing::Broker { why, .. } = missing {
        why.liveness.take_if(|liveness| *liveness == Liveness::Listed);
    }
}

/// Returns those of `brokers` that send a new fetch after `first`.
async fn still_fetching(cluster: &Cluster, first: &LastFetches, mut brokers: BTreeSet<i32>) -> BTreeSet<i32> {
    let deadline = Instant::now() + NEXT_FETCH_TIMEOUT;
    let mut fetching = BTreeSet::new();
    while !brokers.is_empty() {
        // Another controller has another clock.
        let Some(last) = LastFetches::read(cluster).await.filter(|last| last.leader == first.leader) else { break };
        fetching.extend(brokers.iter().filter(|id| last.has_fetch_after(**id, first.now_ms + FETCH_WAIT_MS)));
        brokers.retain(|id| !fetching.contains(id) && last.has_fetch_after(*id, last.now_ms - MAX_FETCH_AGE_MS));

        if brokers.is_empty() || Instant::now() >= deadline {
            break;
        }
        sleep(FETCH_POLL_INTERVAL).await;
    }
    fetching
}

/// The time of each node's last fetch of the metadata log, on the active controller's clock.
struct LastFetches {
    leader: i32,
    now_ms: i64,
    by_node: BTreeMap<i32, i64>,
}

impl LastFetches {
    /// Returns `None` if the cluster does not report the times: it uses ZooKeeper, is a service, or denies the request.
    async fn read(cluster: &Cluster) -> Option<LastFetches> {
        let limit = cluster.extend_for_latency(RESPONSE_TIMEOUT);
        let response = timeout(limit, cluster.describe_quorum(Target::Any)).await.ok()?.ok()?;
        let quorum = response.topics.into_iter().next()?.partitions.into_iter().next()?;

        // A node can be listed twice, with an old and a new directory.
        let mut by_node = BTreeMap::new();
        for replica in quorum.current_voters.iter().chain(&quorum.observers) {
            let latest = by_node.entry(replica.replica_id).or_insert(replica.last_fetch_timestamp);
            *latest = replica.last_fetch_timestamp.max(*latest);
        }

        // The leader's own last fetch is the current time.
        let now_ms = by_node.get(&quorum.leader_id).copied().filter(|at| *at > 0)?;
        Some(LastFetches { leader: quorum.leader_id, now_ms, by_node })
    }

    fn has_fetch_after(&self, node: i32, time_ms: i64) -> bool {
        self.by_node.get(&node).is_some_and(|at| *at > time_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_client::scripted;
    use logbus_wire::api::ApiKey;
    use logbus_wire::messages::describe_cluster::DescribeClusterResponse;
    use logbus_wire::messages::describe_quorum::{
        DescribeQuorumResponse, DescribeQuorumResponsePartitionData, DescribeQuorumResponseTopicData, ReplicaState,
    };

    const CONTROLLER: i32 = 100;
    const START_MS: i64 = 1_000_000;

    fn silent_broker() -> Vec<Missing> {
        let why = logbus_client::FailureReason::new("no response for 2s");
        vec![Missing::Broker { id: scripted::NODE, address: String::new(), why, is_displaced: false }]
    }

    /// Checks a broker whose last fetch is this function of the controller's clock, which advances with each request.
    async fn liveness_with(last_fetch: fn(i64) -> i64) -> Option<Liveness> {
        let mut now_ms = START_MS;
        let cluster = scripted::cluster(move |request| match request.key {
            ApiKey::DescribeCluster => request.answer(&DescribeClusterResponse::default()),
            ApiKey::DescribeQuorum => {
                let state = |replica_id, last_fetch_timestamp| ReplicaState {
                    replica_id,
                    last_fetch_timestamp,
                    ..Default::default()
                };
                let partitions = vec![DescribeQuorumResponsePartitionData {
                    leader_id: CONTROLLER,
                    current_voters: vec![state(CONTROLLER, now_ms)],
                    observers: vec![state(scripted::NODE, last_fetch(now_ms))],
                    ..Default::default()
                }];
                now_ms += 700;
                let topics = vec![DescribeQuorumResponseTopicData { partitions, ..Default::default() }];
                request.answer(&DescribeQuorumResponse { topics, ..Default::default() })
            }
            _ => None,
        });
        check(&cluster.await, silent_broker()).await[0].liveness()
    }

    #[tokio::test]
    async fn only_a_new_fetch_shows_that_a_listed_broker_is_running() {
        let (running, crashed, crashed_during_a_fetch) = tokio::join!(
            liveness_with(|now_ms| now_ms - 400),
            liveness_with(|_| START_MS - 100),
            liveness_with(|now_ms| now_ms.min(START_MS + 400)),
        );
        assert_eq!((running, crashed, crashed_during_a_fetch), (Some(Liveness::Running), None, None));
    }

    #[tokio::test]
    async fn without_fetch_times_a_broker_is_only_listed_until_the_metadata_is_stale() {
        let cluster = scripted::cluster(|request| match request.key {
            ApiKey::DescribeCluster => request.answer(&DescribeClusterResponse::default()),
            ApiKey::DescribeQuorum => request.answer(&DescribeQuorumResponse::default()),
            _ => None,
        });
        let mut silent = check(&cluster.await, silent_broker()).await;
        assert_eq!(silent[0].liveness(), Some(Liveness::Listed));

        distrust_listing(&mut silent[0]);
        assert_eq!(silent, silent_broker());
    }
}
