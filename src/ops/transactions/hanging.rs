//! Transactions that a partition still waits for, and that no coordinator will end.

use serde::Serialize;

use super::owners::{Owner, owners};
use super::{Producer, describe_producers};
use crate::{Refusal, Result};
use logbus_client::{At, ClientError, Cluster, Topics};
use logbus_model::SortRows as _;

/// A transaction that hangs in a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Hanging {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// Who began it, and where.
    #[serde(flatten)]
    pub producer: Producer,
}

/// What hangs, and what does not tell.
#[derive(Clone, Debug, Default)]
pub struct Search {
    /// Transactions that hang.
    pub found: Vec<Hanging>,
    /// Partitions that do not tell their producers, and why.
    pub untold: Vec<(At, Refusal)>,
}

/// The partitions of some topics, or of all, that `broker` has a replica of where one is named.
///
/// # Errors
/// [`crate::OpsError`] when the cluster cannot be asked, or one of the topics is not there.
pub async fn partitions_to_search(cluster: &Cluster, topics: &[String], broker: Option<i32>) -> Result<Vec<At>> {
    let asked = if topics.is_empty() { Topics::All } else { Topics::Named(topics) };
    let described = cluster.metadata(asked).await?;
    let mut found = Vec::new();
    for topic in described.topics.into_values() {
        ClientError::check(topic.error.code(), None, || topic.name.clone())?;
        let held = topic.partitions.iter().filter(|p| broker.is_none_or(|id| p.replicas.contains(&id)));
        found.extend(held.map(|p| (topic.name.clone(), p.index)));
    }
    Ok(found)
}

/// Those of `partitions` in which a transaction is open for longer than `older_than_ms`, though the coordinator of its
/// transactional id does not know the partition as part of it, or nobody knows the producer.
pub async fn find_hanging(
    cluster: &Cluster,
    partitions: &[At],
    broker: Option<i32>,
    older_than_ms: i64,
    now_ms: i64,
) -> Result<Search> {
    let mut open: Vec<(At, Producer)> = Vec::new();
    let mut untold = Vec::new();
    for ((topic, partition), producers) in describe_producers(cluster, partitions, broker).await? {
        let producers = producers.unwrap_or_else(|refusal| {
            untold.push(((topic.clone(), partition), refusal));
            Vec::new()
        });
        for producer in producers {
            let is_old = now_ms.saturating_sub(producer.last_timestamp_ms) > older_than_ms;
            if producer.transaction_start.is_some() && is_old {
                open.push(((topic.clone(), partition), producer));
            }
        }
    }
    open.sort_rows_by_key(|(_, producer)| producer.producer_id);
    let owners = owners(cluster, &open, broker, older_than_ms).await?;
    let mut found = Vec::new();
    for ((at, producer), owner) in open.into_iter().zip(owners) {
        match owner {
            Owner::Hanging => found.push(Hanging { topic: at.0, partition: at.1, producer }),
            Owner::Unknown(refusal) if untold.iter().all(|(other, _)| *other != at) => untold.push((at, refusal)),
            Owner::Unknown(_) | Owner::Coordinator(_) | Owner::Ended => {}
        }
    }
    Ok(Search { found, untold })
}
