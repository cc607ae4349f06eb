//! Compares two servers by their topic IDs, where the cluster ID proves nothing.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::{Connection, Result};
use logbus_model::{CollectRows, Uuid};
use logbus_wire::messages::metadata::MetadataRequest;

/// A broker may not know the first topic of its cluster yet.
const ATTEMPTS: u32 = 5;
const PAUSE: Duration = Duration::from_millis(200);

/// Returns whether two brokers belong to the same cluster, or `None` if neither reports a topic ID.
pub(super) async fn are_same_cluster(first: &Connection, second: &Connection) -> Result<Option<bool>> {
    for attempt in 0..ATTEMPTS {
        tokio::time::sleep(PAUSE * attempt.min(1)).await;
        let first = topic_ids(first).await?;
        let second = topic_ids(second).await?;
        if first.is_empty() && second.is_empty() {
            return Ok(None);
        } else if !first.is_disjoint(&second) {
            return Ok(Some(true));
        }
    }
    Ok(Some(false))
}

async fn topic_ids(connection: &Connection) -> Result<BTreeSet<Uuid>> {
    let request = MetadataRequest { topics: None, allow_auto_topic_creation: false, ..Default::default() };
    let topics = connection.send(&request).await?.topics;
    Ok(topics.into_iter().map(|topic| topic.topic_id).filter(|id| *id != Uuid::ZERO).to_set())
}
