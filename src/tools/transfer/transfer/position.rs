//! A place in a log. An offset alone does not name one: a topic can be recreated, and a log can be truncated and grow
//! again (KIP-320).

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::fetch;
use logbus_client::{
    At, Backoff, ClientError, Cluster, FetchPosition, Metadata, OffsetAt, PositionCheck, Topic, Topics, Validation,
};
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_ops::{OpsError, Result};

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
    pub(crate) fn is_in_other_cluster(&self, other: &TopicIdentity) -> bool {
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
    let mut truncations = BTreeMap::new();
    let mut pending: Vec<At> = positions.keys().cloned().collect();
    let mut backoff = Backoff::new(cluster.config());

    loop {
        pending = check_positions(cluster, positions, &pending, &mut truncations).await?;
        let Some((topic, partition)) = pending.first() else { return Ok(truncations) };
        if !backoff.pause().await {
            return Err(OpsError::Leaderless { partitions: format!("{topic}-{partition}") });
        }

        let topics: BTreeSet<String> = pending.iter().map(|at| at.0.clone()).to_set();
        cluster.refresh_leaders(&Vec::from_iter(topics)).await?;
    }
}

/// Adds the truncations of `partitions` to `truncations`. Returns the partitions whose leader has changed meanwhile.
async fn check_positions(
    cluster: &Cluster,
    positions: &BTreeMap<At, Position>,
    partitions: &[At],
    truncations: &mut BTreeMap<At, i64>,
) -> Result<Vec<At>> {
    let ends = fetch::found_offsets(cluster, partitions, OffsetAt::Latest).await?;
    let checks = ends.iter().filter_map(|(at, end)| {
        let Position { offset, leader_epoch } = *positions.get(at)?;
        let position = FetchPosition::after_batch(offset, leader_epoch);
        Some(PositionCheck { at: at.clone(), position, current_epoch: end.leader_epoch })
    });
    let (by_leader, mut retry) = cluster.by_leader(checks, |check| (&check.at.0, check.at.1));

    for (leader, checks) in by_leader {
        let validations = match cluster.validate_positions(leader, &checks).await {
            Err(error) if error.is_unreachable() => {
                vec![Validation::Failed(ErrorCode::BrokerNotAvailable); checks.len()]
            }
            validations => validations?,
        };
        for (check, validation) in checks.into_iter().zip(validations) {
            let end = match validation {
                // Epochs start again only in a new log.
                _ if (0..check.position.batch_epoch).contains(&check.current_epoch) => 0,
                Validation::Truncated(divergence) => divergence.offset,
                Validation::Valid(_) => ends[&check.at].offset,
                Validation::Failed(code) if Cluster::is_leadership_error(code) => {
                    retry.push(check);
                    continue;
                }
                Validation::Failed(code) => {
                    let subject = format!("cannot check the leader epoch of {}-{}", check.at.0, check.at.1);
                    return Err(ClientError::refused(subject, code, None).into());
                }
            };
            if end < check.position.offset {
                truncations.insert(check.at, end);
            }
        }
    }
    Ok(retry.into_iter().map(|check| check.at).collect())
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
