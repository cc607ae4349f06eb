//! Finds hanging transactions: they are open in a partition, but no coordinator will complete them.

use serde::Serialize;

use super::owners::{Owner, owners};
use super::{Producer, describe_producers};
use crate::Result;
use logbus_client::shortfall::{Part, Partial};
use logbus_client::{At, ClientError, Cluster, Topics};
use logbus_model::{SortRows as _, plural};

/// A hanging transaction in a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Hanging {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The producer, and the transaction's start offset.
    #[serde(flatten)]
    pub producer: Producer,
}

/// Returns the partitions of `topics`, or of all topics. With `broker`, returns only those that have a replica on it.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable or a topic does not exist.
pub async fn partitions_to_search(cluster: &Cluster, topics: &[String], broker: Option<i32>) -> Result<Vec<At>> {
    let selection = if topics.is_empty() { Topics::All } else { Topics::Named(topics) };
    let described = cluster.metadata(selection).await?;
    let mut found = Vec::new();
    for topic in described.topics.into_values() {
        ClientError::check(topic.error.code(), None, || topic.name.clone())?;
        let held = topic.partitions.iter().filter(|p| broker.is_none_or(|id| p.replicas.contains(&id)));
        found.extend(held.map(|p| (topic.name.clone(), p.index)));
    }
    Ok(found)
}

/// Finds open transactions in `partitions` that have been idle for longer than `older_than_ms`, and that no coordinator
/// tracks for that partition.
pub async fn find_hanging(
    cluster: &Cluster,
    partitions: &[At],
    broker: Option<i32>,
    older_than_ms: i64,
    now_ms: i64,
) -> Result<Partial<Vec<Hanging>>> {
    let mut open: Vec<(At, Producer)> = Vec::new();
    let mut unchecked = Vec::new();
    for ((topic, partition), producers) in describe_producers(cluster, partitions, broker).await? {
        let producers = producers.unwrap_or_else(|refusal| {
            unchecked.push(((topic.clone(), partition), refusal));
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
            Owner::Unknown(refusal) if unchecked.iter().all(|(other, _)| *other != at) => unchecked.push((at, refusal)),
            Owner::Unknown(_) | Owner::Coordinator(_) | Owner::Ended => {}
        }
    }

    let failed = unchecked.len();
    let shortfall = unchecked.into_iter().next().map(|((topic, partition), refusal)| {
        let searched = plural(partitions.len() - failed, "partition");
        let subject = format!("searched {searched}, but could not search {failed}, including {topic}-{partition}");
        refusal.about(subject).into_shortfall(Part::Partitions)
    });
    Ok(Partial::new(found, Vec::from_iter(shortfall)))
}
