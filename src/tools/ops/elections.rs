//! Preferred and unclean leader elections.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::{Refusal, Result};
use logbus_client::{ClientError, Cluster, Partition, Target, Topics};
use logbus_model::ErrorCode;
use logbus_wire::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions};

pub use crate::compat::elections::*;

/// The type of leader election (Kafka's `ElectionType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ElectionType {
    /// Elects the first assigned replica, if it is in the ISR.
    Preferred = 0,
    /// Elects any live replica if no in-sync replica is available. Records may be lost.
    Unclean = 1,
}

/// The election result for one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Election {
    /// Topic name.
    pub topic: String,
    /// Partition index.
    pub partition: i32,
    /// Outcome of the election.
    #[serde(flatten)]
    pub outcome: ElectionOutcome,
}

/// The outcome of a leader election.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case", tag = "outcome", content = "refusal")]
pub enum ElectionOutcome {
    /// A new leader was elected.
    Elected,
    /// A new leader would be elected. No election was requested.
    WouldElect,
    /// The partition already has the right leader.
    NotNeeded,
    /// The election failed.
    Refused(Refusal),
}

/// Elects leaders for `partitions`, or for all partitions that need an election.
///
/// # Errors
/// Returns [`crate::OpsError`] if the cluster is unreachable or rejects the whole request.
pub async fn elect(
    cluster: &Cluster,
    kind: ElectionType,
    partitions: Option<&[(String, i32)]>,
) -> Result<Vec<Election>> {
    let by_topic = partitions.map(|list| {
        let mut topics: BTreeMap<&String, Vec<i32>> = BTreeMap::new();
        for (topic, partition) in list {
            topics.entry(topic).or_default().push(*partition);
        }
        let topic = |(topic, partitions): (&String, Vec<i32>)| TopicPartitions { topic: topic.clone(), partitions };
        topics.into_iter().map(topic).collect()
    });
    let request = ElectLeadersRequest {
        election_type: kind as i8,
        topic_partitions: by_topic,
        timeout_ms: i32::try_from(cluster.config().request_timeout.as_millis()).unwrap_or(i32::MAX),
    };
    let response = cluster.request(Target::Controller, &request).await?;
    ClientError::check(response.error_code, None, || "cannot elect leaders".to_owned())?;
    let results = response.replica_election_results.into_iter().flat_map(|topic| {
        let name = topic.topic;
        topic.partition_result.into_iter().map(move |p| (name.clone(), p))
    });
    let election = |(topic, p): (String, logbus_wire::messages::elect_leaders::PartitionResult)| Election {
        topic,
        partition: p.partition_id,
        outcome: match Refusal::check(p.error_code, p.error_message) {
            Ok(()) => ElectionOutcome::Elected,
            Err(refusal) if refusal.code == ErrorCode::ElectionNotNeeded => ElectionOutcome::NotNeeded,
            Err(refusal) => ElectionOutcome::Refused(refusal),
        },
    };
    Ok(results.map(election).collect())
}

/// Predicts the result of [`elect`] from the current metadata, without requesting an election.
pub async fn preview(
    cluster: &Cluster,
    kind: ElectionType,
    partitions: Option<&[(String, i32)]>,
) -> Result<Vec<Election>> {
    let topics = cluster.metadata(Topics::All).await?.topics;
    let Some(requested) = partitions else {
        cluster.visibility().await?.ignoring_cluster().ignoring_groups().require("cannot preview all elections")?;
        let all = topics.iter().flat_map(|(name, topic)| topic.partitions.iter().map(move |p| (name, p)));
        let all = all.map(|(name, p)| Election {
            topic: name.clone(),
            partition: p.index,
            outcome: predict_outcome(kind, p),
        });
        return Ok(all.filter(|election| election.outcome != ElectionOutcome::NotNeeded).collect());
    };
    let unlisted = requested.iter().map(|(name, _)| name.clone()).filter(|name| !topics.contains_key(name));
    cluster.check_not_hidden(&unlisted.collect::<Vec<_>>()).await?;
    let election = |(name, index): &(String, i32)| {
        let found = topics.get(name).and_then(|topic| topic.partitions.iter().find(|p| p.index == *index));
        let missing = || refused(ErrorCode::UnknownTopicOrPartition);
        let outcome = found.map_or_else(missing, |partition| predict_outcome(kind, partition));
        Election { topic: name.clone(), partition: *index, outcome }
    };
    Ok(requested.iter().map(election).collect())
}

const fn refused(code: ErrorCode) -> ElectionOutcome {
    ElectionOutcome::Refused(Refusal { code, message: None })
}

/// Applies the controller's election rules, as far as the metadata allows.
fn predict_outcome(kind: ElectionType, partition: &Partition) -> ElectionOutcome {
    let is_alive = |id: &i32| !partition.offline.contains(id);
    match (kind, partition.replicas.first()) {
        (ElectionType::Preferred, Some(first)) if *first == partition.leader => ElectionOutcome::NotNeeded,
        // The last in-sync replica stays in the ISR when its broker fails.
        (ElectionType::Preferred, Some(first)) if partition.isr.contains(first) && is_alive(first) => {
            ElectionOutcome::WouldElect
        }
        (ElectionType::Preferred, _) => refused(ErrorCode::PreferredLeaderNotAvailable),
        (ElectionType::Unclean, _) if partition.leader >= 0 => ElectionOutcome::NotNeeded,
        (ElectionType::Unclean, _) if partition.replicas.iter().any(is_alive) => ElectionOutcome::WouldElect,
        (ElectionType::Unclean, _) => refused(ErrorCode::EligibleLeadersNotAvailable),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partition(leader: i32, isr: &[i32], offline: &[i32]) -> Partition {
        Partition {
            index: 0,
            leader,
            leader_epoch: 0,
            replicas: vec![2, 1],
            isr: isr.to_vec(),
            offline: offline.to_vec(),
            error: ErrorCode::None,
        }
    }

    #[test]
    fn preferred_replica_must_be_in_sync_and_alive() {
        let predicted = |partition| predict_outcome(ElectionType::Preferred, &partition);
        assert_eq!(predicted(partition(2, &[2, 1], &[])), ElectionOutcome::NotNeeded);
        assert_eq!(predicted(partition(1, &[2, 1], &[])), ElectionOutcome::WouldElect);
        let not_available = refused(ErrorCode::PreferredLeaderNotAvailable);
        assert_eq!(predicted(partition(1, &[1], &[])), not_available);
        assert_eq!(predicted(partition(-1, &[2], &[2, 1])), not_available);
    }

    #[test]
    fn unclean_election_needs_a_leaderless_partition_and_a_live_replica() {
        let predicted = |partition| predict_outcome(ElectionType::Unclean, &partition);
        assert_eq!(predicted(partition(1, &[1], &[2])), ElectionOutcome::NotNeeded);
        assert_eq!(predicted(partition(-1, &[2], &[2])), ElectionOutcome::WouldElect);
        assert_eq!(predicted(partition(-1, &[2], &[2, 1])), refused(ErrorCode::EligibleLeadersNotAvailable));
    }
}
