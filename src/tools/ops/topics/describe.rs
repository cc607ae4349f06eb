//! Describes topics and their partitions, and finds partitions with problems.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::configs::{self, ConfigEntry, Resource};
use crate::{Refusal, Result};
use logbus_client::{Cluster, ErrorKind, Target, Topics};
use logbus_model::{CollectRows as _, ErrorCode, SortRows as _, Uuid};
use logbus_wire::messages::describe_topic_partitions::{
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsRequestCursor, TopicRequest,
};

/// A topic with its partitions and configuration.
#[derive(Clone, Debug, Serialize)]
pub struct DescribedTopic {
    /// The name.
    pub name: String,
    /// The topic ID, or zero from brokers older than 2.8.
    #[serde(serialize_with = "as_text")]
    pub id: Uuid,
    /// Whether it is an internal topic.
    pub internal: bool,
    /// The partitions, sorted by index.
    pub partitions: Vec<DescribedPartition>,
    /// All configs, in response order. Empty if the caller may not read them.
    pub configs: Vec<ConfigEntry>,
}

fn as_text<S: serde::Serializer>(id: &Uuid, out: S) -> std::result::Result<S::Ok, S::Error> {
    out.collect_str(id)
}

/// One partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct DescribedPartition {
    /// Its index.
    pub partition: i32,
    /// The leader's id, if there is a leader.
    pub leader: Option<i32>,
    /// The leader epoch.
    pub leader_epoch: i32,
    /// Replicas, the preferred leader first.
    pub replicas: Vec<i32>,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
    /// The eligible leader replicas (KIP-966), or `None` if the broker does not report them.
    pub elr: Option<Vec<i32>>,
    /// The last known eligible leader replicas, used when no others remain (KIP-966).
    pub last_known_elr: Option<Vec<i32>>,
    /// Replicas whose broker or log directory is offline.
    pub offline: Vec<i32>,
}

/// A partition problem, matching the filters of `kafka-topics --describe`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum PartitionProblem {
    /// The ISR is smaller than the replica set.
    UnderReplicated,
    /// No leader, or a leader that is not a live broker.
    Unavailable,
    /// The ISR is below `min.insync.replicas`, so writes with `acks=all` are rejected.
    UnderMinIsr,
    /// The ISR is exactly `min.insync.replicas`, so one more failure stops writes with `acks=all`.
    AtMinIsr,
}

/// A partition that has one of the requested problems.
#[derive(Clone, Debug, Serialize)]
pub struct Problem {
    /// The topic.
    pub topic: String,
    /// The partition.
    #[serde(flatten)]
    pub partition: DescribedPartition,
    /// `min.insync.replicas` of the topic. 0 if the topic's configs cannot be read, which is `null` in JSON.
    #[serde(serialize_with = "crate::in_sync::serialize_min_isr")]
    pub min_isr: usize,
}

impl DescribedPartition {
    /// Returns whether the partition has `problem`, given the topic's `min.insync.replicas` and the live brokers.
    pub fn has(&self, problem: PartitionProblem, min_isr: usize, live: &BTreeSet<i32>) -> bool {
        // A service that lists no replicas has no ISR to check.
        let has_isr = !self.replicas.is_empty();
        match problem {
            PartitionProblem::UnderReplicated => self.isr.len() < self.replicas.len(),
            PartitionProblem::Unavailable => self.leader.is_none_or(|leader| !live.contains(&leader)),
            PartitionProblem::UnderMinIsr => self.leader.is_none() || has_isr && self.isr.len() < min_isr,
            PartitionProblem::AtMinIsr => has_isr && self.isr.len() == min_isr,
        }
    }
}

impl DescribedTopic {
    /// Returns `min.insync.replicas`, or 1 if it is unknown.
    pub fn min_isr(&self) -> usize {
        self.known_min_isr().unwrap_or(1)
    }

    /// Returns `min.insync.replicas`, if the config could be read.
    pub fn known_min_isr(&self) -> Option<usize> {
        let entry = self.configs.iter().find(|c| c.name == "min.insync.replicas");
        entry.and_then(|c| c.value.as_deref()?.parse().ok())
    }

    /// Returns the replica count of the first partition.
    pub fn replication_factor(&self) -> usize {
        self.partitions.first().map_or(0, |p| p.replicas.len())
    }

    /// Returns the configs that are set on the topic itself.
    pub fn overrides(&self) -> impl Iterator<Item = &ConfigEntry> {
        self.configs.iter().filter(|c| c.source == configs::Source::Topic)
    }

    /// Returns the overrides that also make sense for a copy of the topic. Replication throttles name this cluster's
    /// brokers.
    pub fn portable_overrides(&self) -> BTreeMap<String, String> {
        let portable = self.overrides().filter(|c| !c.name.ends_with(".replication.throttled.replicas"));
        portable.filter_map(|c| Some((c.name.clone(), c.value.clone()?))).to_map()
    }

    /// Returns the effective value of a config.
    pub fn config(&self, name: &str) -> Option<&str> {
        self.configs.iter().find(|c| c.name == name)?.value.as_deref()
    }
}

/// Describes the named topics, or all topics, with a result for each. `page` is the number of partitions per request
/// (`response.partition.limit`, KIP-966).
pub async fn describe(
    cluster: &Cluster,
    names: Option<&[String]>,
    page: i32,
) -> Result<Vec<(String, Result<DescribedTopic, Refusal>)>> {
    let all;
    let names = match names {
        Some(names) => names,
        None => {
            all = cluster.metadata(Topics::All).await?.topics.into_keys().collect::<Vec<_>>();
            &all
        }
    };
    if names.is_empty() {
        return Ok(Vec::new());
    }
    // With ZooKeeper, some releases advertise DescribeTopicPartitions but reject it for each topic.
    let is_disabled =
        |found: &Found| found.values().any(|t| t.as_ref().is_err_and(|e| e.kind() == ErrorKind::Unsupported));
    let mut topics = match by_pages(cluster, names, page).await {
        Ok(found) if !is_disabled(&found) => found,
        Err(error) if error.kind() != ErrorKind::Unsupported => return Err(error),
        _ => by_metadata(cluster, names).await?,
    };
    let found: Vec<Resource> = topics.iter().filter(|(_, t)| t.is_ok()).map(|(n, _)| Resource::topic(n)).collect();
    // The partitions are needed during an outage too, and without DescribeConfigs. Every topic has configs, so callers
    // take an empty list for unknown.
    for described in configs::describe(cluster, &found, false).await.unwrap_or_default() {
        if let Some(Ok(topic)) = topics.get_mut(&described.resource.name) {
            topic.configs = described.result.unwrap_or_default();
        }
    }
    Ok(topics.into_iter().collect())
}

type Found = BTreeMap<String, Result<DescribedTopic, Refusal>>;

async fn by_pages(cluster: &Cluster, names: &[String], page: i32) -> Result<Found> {
    let mut found = Found::new();
    let mut sorted: Vec<&String> = names.iter().collect();
    sorted.sort_rows();
    let mut cursor: Option<DescribeTopicPartitionsRequestCursor> = None;
    loop {
        let from = cursor.as_ref().map(|c| c.topic_name.clone());
        let rest = sorted.iter().filter(|name| from.as_ref().is_none_or(|from| *name >= &from));
        let request = DescribeTopicPartitionsRequest {
            topics: rest.map(|name| TopicRequest { name: (*name).clone() }).collect(),
            response_partition_limit: page,
            cursor: cursor.clone(),
        };
        let response = cluster.request(Target::Any, &request).await?;
        for t in response.topics {
            let name = t.name.unwrap_or_default();
            if let Err(refusal) = Refusal::check(t.error_code, None) {
                found.insert(name, Err(refusal));
                continue;
            }
            let partitions = t.partitions.into_iter().map(|p| DescribedPartition {
                partition: p.partition_index,
                leader: (p.leader_id >= 0).then_some(p.leader_id),
                leader_epoch: p.leader_epoch,
                replicas: p.replica_nodes,
                isr: p.isr_nodes,
                elr: p.eligible_leader_replicas,
                last_known_elr: p.last_known_elr,
                offline: p.offline_replicas,
            });
            // A topic may continue from the previous page.
            let topic = found.entry(name.clone()).or_insert_with(|| {
                Ok(DescribedTopic {
                    internal: logbus_client::is_internal_topic(&name, t.is_internal),
                    name,
                    id: t.topic_id,
                    partitions: Vec::new(),
                    configs: Vec::new(),
                })
            });
            if let Ok(topic) = topic {
                topic.partitions.extend(partitions);
                topic.partitions.sort_rows_by_key(|p| p.partition);
                topic.partitions.dedup_by_key(|p| p.partition);
            }
        }
        let next = response.next_cursor.map(|c| DescribeTopicPartitionsRequestCursor {
            topic_name: c.topic_name,
            partition_index: c.partition_index,
        });
        if next.is_none() || next == cursor {
            return Ok(found);
        }
        cursor = next;
    }
}

async fn by_metadata(cluster: &Cluster, names: &[String]) -> Result<Found> {
    let metadata = cluster.metadata(Topics::Named(names)).await?;
    let topics = metadata.topics.into_iter().map(|(name, t)| {
        if t.error != ErrorCode::None {
            return (name, Err(Refusal { code: t.error, message: None }));
        }
        let partitions = t.partitions.into_iter().map(|p| DescribedPartition {
            partition: p.index,
            leader: (p.leader >= 0).then_some(p.leader),
            leader_epoch: p.leader_epoch,
            replicas: p.replicas,
            isr: p.isr,
            elr: None,
            last_known_elr: None,
            offline: p.offline,
        });
        let topic = DescribedTopic {
            name: t.name,
            id: t.id,
            internal: t.internal,
            partitions: partitions.collect(),
            configs: Vec::new(),
        };
        (name, Ok(topic))
    });
    Ok(topics.to_map())
}

/// Returns the partitions of `topics` that have any of the `wanted` problems.
pub async fn problems(
    cluster: &Cluster,
    topics: &[DescribedTopic],
    wanted: &[PartitionProblem],
) -> Result<Vec<Problem>> {
    let live: BTreeSet<i32> = cluster.recent_metadata(&[]).await?.brokers.into_keys().to_set();
    let needs_min_isr = wanted.iter().any(|p| matches!(p, PartitionProblem::UnderMinIsr | PartitionProblem::AtMinIsr));
    let mut found = Vec::new();
    for topic in topics {
        if needs_min_isr && topic.configs.is_empty() {
            let message = format!("cannot read min.insync.replicas of topic {}", topic.name);
            return Err(crate::OpsError::blocked(message, "this needs the DescribeConfigs ACL on the topic"));
        }
        let min_isr = topic.known_min_isr().unwrap_or(0);
        let bad = topic.partitions.iter().filter(|p| wanted.iter().any(|&problem| p.has(problem, min_isr, &live)));
        found.extend(bad.map(|p| Problem { topic: topic.name.clone(), partition: p.clone(), min_isr }));
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partition(leader: Option<i32>, replicas: &[i32], isr: &[i32]) -> DescribedPartition {
        DescribedPartition { leader, replicas: replicas.into(), isr: isr.into(), ..Default::default() }
    }

    #[test]
    fn problems_follow_kafkas_four_filters() {
        let live = BTreeSet::from([1, 2]);
        let healthy = partition(Some(1), &[1, 2, 3], &[1, 2, 3]);
        let shrunk = partition(Some(1), &[1, 2, 3], &[1, 2]);
        let low = partition(Some(1), &[1, 2, 3], &[1]);
        let leaderless = partition(None, &[1, 2, 3], &[]);
        let dead_leader = partition(Some(9), &[9], &[9]);
        let has = |p: &DescribedPartition, problem| p.has(problem, 2, &live);
        use PartitionProblem::{AtMinIsr, Unavailable, UnderMinIsr, UnderReplicated};
        assert!([UnderReplicated, Unavailable, UnderMinIsr, AtMinIsr].iter().all(|&p| !has(&healthy, p)));
        assert!(has(&shrunk, UnderReplicated) && has(&shrunk, AtMinIsr) && !has(&shrunk, UnderMinIsr));
        assert!(has(&low, UnderMinIsr) && !has(&low, AtMinIsr));
        assert!(has(&leaderless, Unavailable) && has(&leaderless, UnderMinIsr));
        assert!(has(&dead_leader, Unavailable));
    }
}
