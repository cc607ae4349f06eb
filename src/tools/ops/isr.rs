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
use super::topics::{self, DescribedPartition, DescribedTopic};
use crate::Result;
use logbus_client::shortfall::{NOT_OFFERED, OptionalRead as _, Part, Partial, Shortfall};
use logbus_client::{Cluster, OffsetAt, Topics};
use logbus_model::CollectRows as _;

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
    /// The broker fetches, but stays out because it was far slower than its peers. Only a diagnosis finds that.
    Demoted,
}

/// The state of the cluster's brokers.
struct Brokers {
    live: BTreeSet<i32>,
    fenced: BTreeSet<i32>,
    /// Milliseconds since each node last fetched from the quorum.
    silent_ms: BTreeMap<i32, i64>,
    quorum: Option<Quorum>,
}

/// Returns every out-of-sync replica of the named topics, or of all topics.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable or a named topic cannot be described.
pub async fn out_of_sync(cluster: &Cluster, names: Option<&[String]>) -> Result<Partial<Vec<OutOfSync>>> {
    let mut shortfalls = Vec::new();
    let topics = describe_topics(cluster, names).await?;
    let brokers = brokers(cluster, &mut shortfalls).await?;

    // A replica that a reassignment is adding is expected to be out of sync.
    let mut partitions = topics.iter().flat_map(|topic| &topic.partitions);
    let is_under_replicated = partitions.any(|partition| partition.isr.len() < partition.replicas.len());
    let moving = if is_under_replicated { moving(cluster, None).await } else { Ok(BTreeMap::new()) };
    let moving = moving
        .or_partial(NOT_OFFERED, Part::Reassignments, "replicas that a reassignment is adding may be listed too")
        .report_to(&mut shortfalls);

    let mut rows = Vec::new();
    for topic in &topics {
        for partition in &topic.partitions {
            let reassignment = moving.get(&(topic.name.clone(), partition.partition));
            let adding = reassignment.map_or(&[][..], |reassignment| &reassignment.adding);
            for replica in in_sync::out_of_sync(&partition.replicas, &partition.isr, partition.leader, adding) {
                rows.push(unmeasured_row(topic, partition, replica, &brokers));
            }
        }
    }

    if rows.is_empty() {
        return Ok(Partial::new(rows, Vec::new()));
    }

    shortfalls.extend(measure_lag(cluster, &brokers.live, &mut rows).await);
    if let Some(quorum) = &brokers.quorum {
        let topic_ids = topics.into_iter().map(|topic| (topic.name, topic.id)).to_map();
        since::fill(cluster, quorum, &topic_ids, &mut rows).await;
    }
    Ok(Partial::new(rows, shortfalls))
}

async fn describe_topics(cluster: &Cluster, names: Option<&[String]>) -> Result<Vec<DescribedTopic>> {
    let mut described = Vec::new();
    for (name, topic) in topics::describe(cluster, names, PARTITIONS_PER_REQUEST).await? {
        match topic {
            Ok(topic) => described.push(topic),
            Err(refusal) if names.is_some() => return Err(refusal.about(format!("cannot describe {name}"))),
            // A topic may be deleted while all topics are described.
            Err(_) => {}
        }
    }
    Ok(described)
}

/// Describes a replica without the fields that need further requests.
fn unmeasured_row(
    topic: &DescribedTopic,
    partition: &DescribedPartition,
    replica: i32,
    brokers: &Brokers,
) -> OutOfSync {
    let silent_ms = if brokers.live.contains(&replica) { None } else { brokers.silent_ms.get(&replica).copied() };

    OutOfSync {
        topic: topic.name.clone(),
        partition: partition.partition,
        leader: partition.leader,
        isr: partition.isr.clone(),
        min_isr: topic.known_min_isr().unwrap_or(0),
        replica,
        why: classify(&brokers.live, &brokers.fenced, &partition.offline, replica),
        silent_ms,
        behind_records: None,
        behind_bytes: None,
        since_ms: None,
        full_disk: None,
    }
}

fn classify(live: &BTreeSet<i32>, fenced: &BTreeSet<i32>, offline: &[i32], replica: i32) -> OutOfSyncReason {
    match (live.contains(&replica), fenced.contains(&replica)) {
        (true, _) if offline.contains(&replica) => OutOfSyncReason::OfflineDir,
        (true, _) => OutOfSyncReason::Lagging,
        (false, true) => OutOfSyncReason::Fenced,
        (false, false) => OutOfSyncReason::NotRegistered,
    }
}

async fn brokers(cluster: &Cluster, shortfalls: &mut Vec<Shortfall>) -> Result<Brokers> {
    let live: BTreeSet<i32> = cluster.metadata(Topics::None).await?.brokers.into_keys().to_set();

    // Neither the fenced brokers nor the quorum are needed to find out-of-sync replicas.
    let nodes = cluster::listed_brokers(cluster)
        .await
        .map(|listed| listed.nodes)
        .or_partial(NOT_OFFERED, Part::Nodes, "a fenced broker may be shown as not registered")
        .report_to(shortfalls);
    let fenced = nodes.into_iter().filter(|node| node.fenced).map(|node| node.id).collect();

    // Without an active controller, there is no response.
    let limit = cluster.extend_for_latency(QUORUM_TIMEOUT);
    let quorum = timeout(limit, quorum::describe(cluster, Side::Brokers)).await.ok().and_then(Result::ok);

    // The leader's own last fetch is the current time on its clock.
    let mut silent_ms = BTreeMap::new();
    if let Some(quorum) = &quorum
        && let Some(now) = quorum.leader().and_then(|leader| leader.last_fetch)
    {
        for replica in quorum.voters.iter().chain(&quorum.observers) {
            if let Some(last_fetch) = replica.last_fetch {
                silent_ms.insert(replica.id, (now - last_fetch).max(0));
            }
        }
    }

    Ok(Brokers { live, fenced, silent_ms, quorum })
}

/// Fills in how far each replica is behind, from log end offsets and from sizes on disk. Returns a missing ACL.
async fn measure_lag(cluster: &Cluster, live: &BTreeSet<i32>, rows: &mut [OutOfSync]) -> Option<Shortfall> {
    // Each replica is compared with its leader, and only live brokers can respond.
    let mut replicas = Vec::new();
    for row in &*rows {
        let brokers = row.leader.into_iter().chain([row.replica]).filter(|id| live.contains(id));
        replicas.extend(brokers.map(|id| (id, (row.topic.clone(), row.partition))));
    }
    let brokers = Vec::from_iter(replicas.iter().map(|(id, _)| *id).to_set());

    let log_dirs = log_dirs::describe(cluster, &brokers).await;
    let end_offsets = ReplicaOffsets::read(cluster, replicas, OffsetAt::Latest).await;

    let dirs_of = |broker: i32| log_dirs.get(&broker)?.as_ref().ok();
    for row in rows {
        let Some(leader) = row.leader else { continue };

        let at = (row.topic.clone(), row.partition);
        row.behind_records = distance(end_offsets.get(leader, &at), end_offsets.get(row.replica, &at));

        let size_on = |broker: i32| replica_size(dirs_of(broker)?, &row.topic, row.partition);
        row.behind_bytes = distance(size_on(leader), size_on(row.replica));

        if let Some(dirs) = dirs_of(row.replica) {
            let own_dirs = dirs.iter().filter(|dir| contains_replica(dir, &row.topic, row.partition));
            row.full_disk = log_dirs::full_disk(own_dirs);
        }
    }

    let fact = format!("the lag in records is unknown, because {}", end_offsets.denial()?);
    Some(Shortfall::new(Part::Partitions, fact, "`logbus acls add` can allow it"))
}

/// Returns how far a follower is behind, if both values are known. They are not read at the same instant, so the
/// follower may appear to be ahead.
fn distance(leader: Option<i64>, follower: Option<i64>) -> Option<i64> {
    Some((leader? - follower?).max(0))
}

fn contains_replica(dir: &LogDirDescription, topic: &str, partition: i32) -> bool {
    dir.replicas.iter().any(|replica| replica.partition == partition && replica.topic == topic)
}

fn replica_size(dirs: &[LogDirDescription], topic: &str, partition: i32) -> Option<i64> {
    let mut current = dirs.iter().flat_map(|dir| &dir.replicas).filter(|replica| !replica.is_future);
    current.find(|replica| replica.partition == partition && replica.topic == topic).map(|replica| replica.size)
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

        assert!(brokers(&distant, &mut Vec::new()).await.unwrap().quorum.is_some());
    }
}
