//! Finds out-of-sync replicas, how far behind they are, and why.

mod since;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;
use tokio::time::timeout;

use super::cluster::{self, Side};
use super::in_sync;
use super::log_dirs::{self, LogDirDescription};
use super::quorum::{self, Quorum};
use super::reassign::requests::moving;
use super::replica_offsets::ReplicaOffsets;
use super::topics::{self, DescribedTopic};
use crate::Result;
use logbus_client::{Cluster, OffsetAt, Topics};
use logbus_model::CollectRows as _;

pub use crate::compat::isr::*;

/// Maximum number of partitions per request.
const PARTITIONS_PER_REQUEST: i32 = 2_000;
/// Timeout for DescribeQuorum, which gives the time of each broker's last fetch.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(1);

/// A replica that is not in sync.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct OutOfSync {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The leader, if there is one.
    pub leader: Option<i32>,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
    /// `min.insync.replicas` of the topic. 0 if the topic's configs cannot be read, which is `null` in JSON.
    #[serde(serialize_with = "crate::in_sync::serialize_min_isr")]
    pub min_isr: usize,
    /// The replica.
    pub replica: i32,
    /// Number of records that the replica is behind the leader. `None` if either does not report its log end offset.
    pub behind_records: Option<i64>,
    /// Number of bytes on disk that the replica is behind the leader.
    pub behind_bytes: Option<i64>,
    /// The reason.
    pub why: OutOfSyncReason,
    /// Time at which it left the ISR, in milliseconds. `None` if the active controller's log cannot be read from here
    /// or does not go back that far.
    pub since_ms: Option<i64>,
    /// Milliseconds since its broker last fetched from the quorum, if the broker is down and the quorum still knows it.
    pub silent_ms: Option<i64>,
    /// Disk usage in percent, if the replica's disk is full.
    pub full_disk: Option<u8>,
}

/// The reason why a replica is out of sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum OutOfSyncReason {
    /// No broker with this ID is registered.
    NotRegistered,
    /// The broker is registered, but sends no heartbeats, or is starting or stopping.
    Fenced,
    /// The broker is live, but the replica's log directory is offline.
    OfflineDir,
    /// The broker is live and should be fetching.
    Lagging,
}

/// The state of the cluster's brokers.
struct Brokers {
    live: BTreeSet<i32>,
    fenced: BTreeSet<i32>,
    silent: BTreeMap<i32, i64>,
    quorum: Option<Quorum>,
}

/// Returns every out-of-sync replica of the named topics, or of all topics.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable or a named topic cannot be described.
pub async fn out_of_sync(cluster: &Cluster, names: Option<&[String]>) -> Result<Vec<OutOfSync>> {
    let mut described: Vec<DescribedTopic> = Vec::new();
    for (name, topic) in topics::describe(cluster, names, PARTITIONS_PER_REQUEST).await? {
        match topic {
            Ok(topic) => described.push(topic),
            Err(refusal) if names.is_some() => return Err(refusal.about(format!("cannot describe {name}"))),
            // A topic may be deleted while all topics are described.
            Err(_) => {}
        }
    }
    let brokers = brokers(cluster).await?;
    let is_short = described.iter().flat_map(|topic| &topic.partitions).any(|p| p.isr.len() < p.replicas.len());
    let moving = if is_short { moving(cluster, None).await.unwrap_or_default() } else { BTreeMap::new() };
    let mut found = Vec::new();
    for topic in &described {
        for p in &topic.partitions {
            let adding = moving.get(&(topic.name.clone(), p.partition)).map_or(&[][..], |moving| &moving.adding);
            for replica in in_sync::out_of_sync(&p.replicas, &p.isr, p.leader, adding) {
                found.push(OutOfSync {
                    topic: topic.name.clone(),
                    partition: p.partition,
                    leader: p.leader,
                    isr: p.isr.clone(),
                    min_isr: topic.known_min_isr().unwrap_or(0),
                    replica,
                    behind_records: None,
                    behind_bytes: None,
                    since_ms: None,
                    why: classify(&brokers.live, &brokers.fenced, &p.offline, replica),
                    full_disk: None,
                    silent_ms: brokers.silent.get(&replica).copied().filter(|_| !brokers.live.contains(&replica)),
                });
            }
        }
    }
    measure_lag(cluster, &brokers.live, &mut found).await;
    if let Some(quorum) = brokers.quorum.filter(|_| !found.is_empty()) {
        let topics = described.into_iter().map(|topic| (topic.name, topic.id)).to_map();
        since::fill(cluster, &quorum, &topics, &mut found).await;
    }
    Ok(found)
}

fn classify(live: &BTreeSet<i32>, fenced: &BTreeSet<i32>, offline: &[i32], replica: i32) -> OutOfSyncReason {
    match (live.contains(&replica), fenced.contains(&replica)) {
        (true, _) if offline.contains(&replica) => OutOfSyncReason::OfflineDir,
        (true, _) => OutOfSyncReason::Lagging,
        (false, true) => OutOfSyncReason::Fenced,
        (false, false) => OutOfSyncReason::NotRegistered,
    }
}

async fn brokers(cluster: &Cluster) -> Result<Brokers> {
    let live: BTreeSet<i32> = cluster.metadata(Topics::None).await?.brokers.into_keys().to_set();
    // Neither the fenced brokers nor the quorum are needed to find out-of-sync replicas.
    let fenced = match cluster::listed_brokers(cluster).await {
        Ok(nodes) => nodes.nodes.into_iter().filter(|node| node.fenced).map(|node| node.id).collect(),
        Err(_) => BTreeSet::new(),
    };
    let mut silent = BTreeMap::new();
    // Without an active controller, there is no response.
    let limit = cluster.extend_for_latency(QUORUM_TIMEOUT);
    let quorum = timeout(limit, quorum::describe(cluster, Side::Brokers)).await.ok().and_then(Result::ok);
    if let Some(quorum) = &quorum
        && let Some(now) = quorum.leader().and_then(|leader| leader.last_fetch)
    {
        for replica in quorum.voters.iter().chain(&quorum.observers) {
            silent.extend(replica.last_fetch.map(|then| (replica.id, (now - then).max(0))));
        }
    }
    Ok(Brokers { live, fenced, silent, quorum })
}

/// Fills in how far each replica is behind, from log end offsets and from sizes on disk.
async fn measure_lag(cluster: &Cluster, live: &BTreeSet<i32>, found: &mut [OutOfSync]) {
    let involved: BTreeSet<i32> =
        found.iter().flat_map(|f| f.leader.into_iter().chain([f.replica])).filter(|id| live.contains(id)).to_set();
    let involved: Vec<i32> = involved.into_iter().collect();
    let sizes = log_dirs::describe(cluster, &involved).await;
    let replicas = found.iter().flat_map(|f| {
        let brokers = f.leader.into_iter().chain([f.replica]).filter(|id| live.contains(id));
        brokers.map(|id| (id, (f.topic.clone(), f.partition)))
    });
    let ends = ReplicaOffsets::read(cluster, replicas.collect(), OffsetAt::Latest).await;
    for f in found {
        let Some(leader) = f.leader else { continue };
        let at = (f.topic.clone(), f.partition);
        let end = |broker: i32| ends.get(broker, &at);
        f.behind_records = end(leader).zip(end(f.replica)).map(|(ahead, behind)| (ahead - behind).max(0));
        let size = |broker: i32| {
            let dirs = sizes.get(&broker)?.as_ref().ok()?;
            replica_size(dirs, &f.topic, f.partition)
        };
        f.full_disk = sizes.get(&f.replica).and_then(|dirs| dirs.as_ref().ok()).and_then(|dirs| {
            log_dirs::full_disk(dirs.iter().filter(|dir| contains_replica(dir, &f.topic, f.partition)))
        });
        f.behind_bytes = size(leader).zip(size(f.replica)).map(|(ahead, behind)| (ahead - behind).max(0));
    }
}

fn contains_replica(dir: &LogDirDescription, topic: &str, partition: i32) -> bool {
    dir.replicas.iter().any(|r| r.partition == partition && r.topic == topic)
}

fn replica_size(dirs: &[LogDirDescription], topic: &str, partition: i32) -> Option<i64> {
    let mut replicas = dirs.iter().flat_map(|dir| &dir.replicas);
    replicas.find(|r| !r.is_future && r.partition == partition && r.topic == topic).map(|r| r.size)
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_client::scripted;
    use logbus_wire::api::ApiKey;
    use logbus_wire::messages::describe_cluster::DescribeClusterResponse;
    use logbus_wire::messages::describe_quorum::{
        DescribeQuorumResponse, DescribeQuorumResponsePartitionData, DescribeQuorumResponseTopicData,
    };

    #[test]
    fn reports_the_most_specific_reason() {
        let live = BTreeSet::from([1, 2]);
        let fenced = BTreeSet::from([3]);
        assert_eq!(classify(&live, &fenced, &[], 2), OutOfSyncReason::Lagging);
        assert_eq!(classify(&live, &fenced, &[2], 2), OutOfSyncReason::OfflineDir);
        assert_eq!(classify(&live, &fenced, &[3], 3), OutOfSyncReason::Fenced);
        assert_eq!(classify(&live, &fenced, &[4], 4), OutOfSyncReason::NotRegistered);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn waits_longer_for_the_quorum_of_a_distant_cluster() {
        let delay = |time: Duration| tokio::task::block_in_place(|| std::thread::sleep(time));
        let distant = scripted::cluster(move |requested| {
            delay(Duration::from_millis(200));
            match requested.key {
                ApiKey::DescribeCluster => requested.answer(&DescribeClusterResponse::default()),
                ApiKey::DescribeQuorum => {
                    delay(QUORUM_TIMEOUT);
                    let partitions = vec![DescribeQuorumResponsePartitionData::default()];
                    let topics = vec![DescribeQuorumResponseTopicData { partitions, ..Default::default() }];
                    requested.answer(&DescribeQuorumResponse { topics, ..Default::default() })
                }
                _ => None,
            }
        })
        .await;

        assert!(brokers(&distant).await.unwrap().quorum.is_some());
    }
}
