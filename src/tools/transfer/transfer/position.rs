//! A place in a log. An offset alone does not name one: a topic can be recreated, and a log can be truncated and grow
//! again (KIP-320).

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::fetch;
use logbus_client::{At, Backoff, ClientError, Cluster, Metadata, OffsetAt, Topic, Topics};
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_ops::{OpsError, Result};
use logbus_wire::messages::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};

/// Maximum number of partitions that a message names.
const MAX_LISTED: usize = 3;

/// One topic of one cluster. Old clusters lack the IDs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicIdentity {
    /// The cluster ID.
    pub cluster: Option<String>,
    /// The name.
    pub topic: String,
    /// The topic ID.
    pub id: Option<String>,
}

impl TopicIdentity {
    /// Returns the identity of a topic in `metadata`.
    pub fn of(metadata: &Metadata, topic: &Topic) -> TopicIdentity {
        let id = (!topic.id.is_zero()).then(|| topic.id.to_string());
        TopicIdentity { cluster: metadata.cluster_id.clone(), topic: topic.name.clone(), id }
    }

    /// Returns the identity and the partitions of a topic, as they are now.
    ///
    /// # Errors
    /// Fails if the topic does not exist.
    pub async fn look_up(cluster: &Cluster, name: &str) -> Result<(TopicIdentity, Topic)> {
        let metadata = cluster.metadata(Topics::Named(&[name.to_owned()])).await?;
        let topic = match metadata.topics.get(name).filter(|topic| topic.error.is_ok()) {
            Some(topic) => topic.clone(),
            None => cluster.topic(name, true).await?,
        };
        Ok((TopicIdentity::of(&metadata, &topic), topic))
    }

    /// Returns whether the two are known to be in different clusters.
    pub fn is_in_other_cluster(&self, other: &TopicIdentity) -> bool {
        differ(&self.cluster, &other.cluster)
    }

    /// Returns whether nothing tells the two apart.
    pub fn matches(&self, other: &TopicIdentity) -> bool {
        !self.is_in_other_cluster(other) && self.topic == other.topic && !differ(&self.id, &other.id)
    }
}

fn differ(one: &Option<String>, other: &Option<String>) -> bool {
    one.is_some() && other.is_some() && one != other
}

/// The end of a part of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The offset after the last record.
    pub offset: i64,
    /// A leader epoch in which the log reached that offset, or -1 if none is known.
    pub leader_epoch: i32,
}

impl Position {
    /// Creates a position for which only the end offset can show a truncation.
    pub const fn without_epoch(offset: i64) -> Position {
        Position { offset, leader_epoch: -1 }
    }
}

/// Returns the partitions that have lost records below their positions, each with the first offset that is known to be lost.
///
/// # Errors
/// Fails if a partition has no leader, or its leader does not respond.
pub async fn find_truncations(cluster: &Cluster, positions: &BTreeMap<At, Position>) -> Result<BTreeMap<At, i64>> {
    let ends = fetch::found_offsets(cluster, &positions.keys().cloned().collect::<Vec<_>>(), OffsetAt::Latest).await?;
    let had_election = |(at, position): &(&At, &Position)| {
        position.leader_epoch >= 0 && ends.get(*at).is_some_and(|end| end.leader_epoch != position.leader_epoch)
    };
    let epochs: Vec<(At, i32)> =
        positions.iter().filter(had_election).map(|(at, position)| (at.clone(), position.leader_epoch)).collect();
    let epoch_ends = epoch_ends(cluster, epochs).await?;
    let truncation = |(at, position): (&At, &Position)| {
        let latest = ends.get(at)?;
        // Epochs start again only in a new log.
        let is_replaced = (0..position.leader_epoch).contains(&latest.leader_epoch);
        let end = if is_replaced { 0 } else { epoch_ends.get(at).copied().unwrap_or(latest.offset) };
        (end < position.offset).then(|| (at.clone(), end))
    };
    Ok(positions.iter().filter_map(truncation).to_map())
}

/// Describes the result of [`find_truncations`], as in `orders-0 was truncated to offset 100`.
pub fn describe_truncations(truncations: &BTreeMap<At, i64>) -> String {
    let describe =
        |((topic, partition), end): (&At, &i64)| format!("{topic}-{partition} was truncated to offset {end}");
    let mut listed: Vec<String> = truncations.iter().take(MAX_LISTED).map(describe).collect();
    if truncations.len() > MAX_LISTED {
        listed.push(format!("and so were {} more partitions", truncations.len() - MAX_LISTED));
    }
    listed.join(", ")
}

/// Returns the offset at which each leader epoch ended, for the leaders that know it.
async fn epoch_ends(cluster: &Cluster, mut pending: Vec<(At, i32)>) -> Result<BTreeMap<At, i64>> {
    let mut ends = BTreeMap::new();
    let mut backoff = Backoff::new(cluster.config());
    while !pending.is_empty() {
        let (by_leader, mut retry) = cluster.by_leader(pending, |((topic, partition), _)| (topic, *partition));
        for (leader, epochs) in by_leader {
            let response = match cluster.send_to(leader, &request(&epochs), cluster.config().request_timeout).await {
                Err(error) if error.is_unreachable() => {
                    retry.extend(epochs);
                    continue;
                }
                response => response?,
            };
            let mut unanswered: BTreeMap<At, i32> = epochs.into_iter().to_map();
            for (topic, found) in response.topics.iter().flat_map(|t| t.partitions.iter().map(move |p| (&t.topic, p))) {
                let at = (topic.clone(), found.partition);
                if Cluster::is_leadership_error(ErrorCode::from_code(found.error_code)) {
                    continue;
                }
                let subject = || format!("cannot check the leader epoch of {topic}-{}", at.1);
                ClientError::check(found.error_code, None, subject)?;
                unanswered.remove(&at);
                ends.extend((found.end_offset >= 0).then_some((at, found.end_offset)));
            }
            retry.extend(unanswered);
        }
        if let Some(((topic, partition), _)) = retry.first() {
            if !backoff.pause().await {
                return Err(OpsError::Leaderless { partitions: format!("{topic}-{partition}") });
            }
            let topics: BTreeSet<String> = retry.iter().map(|(at, _)| at.0.clone()).to_set();
            cluster.refresh_leaders(&topics.into_iter().collect::<Vec<_>>()).await?;
        }
        pending = retry;
    }
    Ok(ends)
}

fn request(epochs: &[(At, i32)]) -> OffsetForLeaderEpochRequest {
    let partition = |(at, leader_epoch): &(At, i32)| OffsetForLeaderPartition {
        partition: at.1,
        current_leader_epoch: -1,
        leader_epoch: *leader_epoch,
    };
    let topics = epochs.chunk_by(|one, other| one.0.0 == other.0.0).map(|epochs| OffsetForLeaderTopic {
        topic: epochs[0].0.0.clone(),
        partitions: epochs.iter().map(partition).collect(),
    });
    OffsetForLeaderEpochRequest { replica_id: -1, topics: topics.collect() }
}
