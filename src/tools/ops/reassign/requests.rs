//! Requests for reassignments: start, cancel and list them, and locate replicas in log directories.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use crate::log_comparison::Obstacle;
use crate::{Refusal, Result, log_dirs};
use logbus_client::{At, ClientError, Cluster, Target};
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use logbus_wire::messages::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use logbus_wire::messages::describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest};
use logbus_wire::messages::describe_recoveries::DescribeRecoveriesRequest;
use logbus_wire::messages::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsTopics, OngoingTopicReassignment,
};

/// The target log directory, by partition and broker.
pub type LogDirs = BTreeMap<(At, i32), String>;

/// A reassignment in progress (KIP-455).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Moving {
    /// All replicas, including those being removed.
    pub replicas: Vec<i32>,
    /// The replicas being added.
    pub adding: Vec<i32>,
    /// The replicas that are removed when the new ones are in sync.
    pub removing: Vec<i32>,
}

/// Lists the reassignments in progress, for all partitions or `only` some.
pub async fn moving(cluster: &Cluster, only: Option<&BTreeSet<At>>) -> Result<BTreeMap<At, Moving>> {
    let topics = only.map(|only| {
        let topics = by_topic(only.iter());
        topics.map(|(name, partition_indexes)| ListPartitionReassignmentsTopics { name, partition_indexes }).collect()
    });
    let request = ListPartitionReassignmentsRequest { timeout_ms: timeout_ms(cluster), topics };
    let response = cluster.request(Target::Controller, &request).await?;
    ClientError::check(response.error_code, response.error_message.as_deref(), || "cannot list reassignments".into())?;
    Ok(moving_by_partition(response.topics))
}

/// Lists all reassignments in progress. The same response shows what keeps the controller from comparing logs.
pub(crate) async fn moving_and_obstacle(cluster: &Cluster) -> Result<(BTreeMap<At, Moving>, Option<Obstacle>)> {
    let request = DescribeRecoveriesRequest { timeout_ms: timeout_ms(cluster), topics: None, include_recoveries: true };
    let response = cluster.request(Target::Controller, &request).await?;
    ClientError::check(response.error_code, response.error_message.as_deref(), || "cannot list reassignments".into())?;

    let obstacle = Obstacle::find(&response);
    Ok((moving_by_partition(response.topics), obstacle))
}

fn moving_by_partition(topics: Vec<OngoingTopicReassignment>) -> BTreeMap<At, Moving> {
    let mut found = BTreeMap::new();
    for topic in topics {
        for p in topic.partitions {
            let moving = Moving { replicas: p.replicas, adding: p.adding_replicas, removing: p.removing_replicas };
            found.insert((topic.name.clone(), p.partition_index), moving);
        }
    }
    found
}

/// Starts reassignments, and cancels those whose target is `None`. Returns the rejected partitions.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable or rejects the whole request.
pub async fn alter(
    cluster: &Cluster,
    wanted: &BTreeMap<At, Option<Vec<i32>>>,
    allow_replication_factor_change: bool,
) -> Result<BTreeMap<At, Refusal>> {
    let topics = by_topic(wanted.keys()).map(|(name, indexes)| {
        let partition = |index: i32| ReassignablePartition {
            partition_index: index,
            replicas: wanted.get(&(name.clone(), index)).cloned().flatten(),
        };
        ReassignableTopic { partitions: indexes.into_iter().map(partition).collect(), name }
    });
    let request = AlterPartitionReassignmentsRequest {
        timeout_ms: timeout_ms(cluster),
        allow_replication_factor_change,
        topics: topics.collect(),
    };
    let response = cluster.request(Target::Controller, &request).await?;
    ClientError::check(response.error_code, response.error_message.as_deref(), || "cannot reassign partitions".into())?;
    let mut refused = BTreeMap::new();
    for topic in response.responses {
        for p in topic.partitions {
            if let Err(refusal) = Refusal::check(p.error_code, p.error_message) {
                refused.insert((topic.name.clone(), p.partition_index), refusal);
            }
        }
    }
    Ok(refused)
}

/// The location of a replica on its broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OnDisk {
    /// The current log directory, if it is online.
    pub current: Option<String>,
    /// The log directory that the replica is being moved to.
    pub future: Option<String>,
    /// Size of the current replica in bytes.
    pub bytes: u64,
}

/// Locates replicas on their brokers. The result has an entry for every requested replica.
///
/// # Errors
/// [`crate::OpsError`] if a broker is unreachable or rejects the request.
pub async fn on_disk(cluster: &Cluster, replicas: &BTreeSet<(At, i32)>) -> Result<BTreeMap<(At, i32), OnDisk>> {
    let mut found: BTreeMap<(At, i32), OnDisk> = replicas.iter().map(|r| (r.clone(), OnDisk::default())).to_map();
    let brokers: BTreeSet<i32> = replicas.iter().map(|(_, id)| *id).to_set();
    for id in brokers {
        let here = by_topic(replicas.iter().filter(|(_, on)| *on == id).map(|(at, _)| at));
        let topics = here.map(|(topic, partitions)| DescribableLogDirTopic { topic, partitions }).collect();
        let request = DescribeLogDirsRequest { topics: Some(topics) };
        let response = log_dirs::request(cluster, id, &request).await?;
        for dir in response.results.iter().filter(|dir| dir.error_code == 0) {
            for topic in &dir.topics {
                for p in &topic.partitions {
                    let Some(replica) = found.get_mut(&((topic.name.clone(), p.partition_index), id)) else { continue };
                    if p.is_future_key {
                        replica.future = Some(dir.log_dir.clone());
                    } else {
                        replica.current = Some(dir.log_dir.clone());
                        replica.bytes = u64::try_from(p.partition_size).unwrap_or(0);
                    }
                }
            }
        }
    }
    Ok(found)
}

/// Moves replicas between the log directories of their brokers. Returns an error code for each, including successes.
pub async fn alter_log_dirs(cluster: &Cluster, wanted: &LogDirs) -> Result<BTreeMap<(At, i32), ErrorCode>> {
    let mut results = BTreeMap::new();
    let brokers: BTreeSet<i32> = wanted.keys().map(|(_, id)| *id).to_set();
    for id in brokers {
        let here = || wanted.iter().filter(move |((_, on), _)| *on == id);
        let paths: BTreeSet<&String> = here().map(|(_, path)| path).to_set();
        let dirs = paths.into_iter().map(|path| {
            let topics = by_topic(here().filter(|(_, wanted)| *wanted == path).map(|((at, _), _)| at));
            let topics = topics.map(|(name, partitions)| AlterReplicaLogDirTopic { name, partitions }).collect();
            AlterReplicaLogDir { path: path.clone(), topics }
        });
        let request = AlterReplicaLogDirsRequest { dirs: dirs.collect() };
        let response = cluster.request(Target::Broker(id), &request).await?;
        for topic in response.results {
            for p in topic.partitions {
                let at = (topic.topic_name.clone(), p.partition_index);
                results.insert((at, id), ErrorCode::from_code(p.error_code));
            }
        }
    }
    Ok(results)
}

/// Predicts the result of [`alter_log_dirs`] from the brokers' log directories, without changing anything.
pub async fn try_log_dirs(cluster: &Cluster, wanted: &LogDirs) -> Result<BTreeMap<(At, i32), ErrorCode>> {
    let brokers: BTreeSet<i32> = wanted.keys().map(|(_, id)| *id).to_set();
    let mut results = BTreeMap::new();
    for (id, dirs) in log_dirs::describe(cluster, &Vec::from_iter(brokers)).await {
        let dirs = dirs?;
        let replicas = dirs.iter().flat_map(|dir| &dir.replicas);
        let hosted: HashSet<(&str, i32)> = replicas.map(|r| (r.topic.as_str(), r.partition)).collect();
        for ((at, _), path) in wanted.iter().filter(|((_, on), _)| *on == id) {
            let code = match dirs.iter().find(|dir| dir.path == *path) {
                None => ErrorCode::LogDirNotFound,
                Some(dir) if !dir.error.is_ok() => dir.error,
                _ if hosted.contains(&(at.0.as_str(), at.1)) => ErrorCode::None,
                _ => ErrorCode::ReplicaNotAvailable,
            };
            results.insert((at.clone(), id), code);
        }
    }
    Ok(results)
}

/// Groups partitions by topic, keeping their order.
fn by_topic<'a>(partitions: impl Iterator<Item = &'a At>) -> impl Iterator<Item = (String, Vec<i32>)> {
    let mut topics: BTreeMap<String, Vec<i32>> = BTreeMap::new();
    for (topic, partition) in partitions {
        topics.entry(topic.clone()).or_default().push(*partition);
    }
    topics.into_iter()
}

fn timeout_ms(cluster: &Cluster) -> i32 {
    i32::try_from(cluster.config().request_timeout.as_millis()).unwrap_or(i32::MAX)
}
