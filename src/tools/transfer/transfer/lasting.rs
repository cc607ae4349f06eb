//! Keeps a copy of a group's progress in a compacted topic, for a job whose destination cannot show whether it has run.
//!
//! Without it, the job would send everything again once its group is deleted. The group's own offsets come first, so
//! that a reset or a translation still counts. The copy holds only for the topic that it was made with. This is a stored
//! format.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{TopicIdentity, keyed_topic};
use crate::fetch;
use logbus_client::{
    At, Cluster, CommittedOffset, ErrorKind, OffsetAt, PROGRESS_TOPIC, Producer, ProducerConfig, ProducerRecord, Topics,
};
use logbus_model::{CollectRows as _, ErrorCode, OFFSETS_TOPIC};
use logbus_ops::Result;

/// The value of a record in [`PROGRESS_TOPIC`].
#[derive(Debug, Serialize, Deserialize)]
struct Stored {
    topic: TopicIdentity,
    /// The offset and the metadata of each partition.
    offsets: BTreeMap<i32, (i64, String)>,
}

/// A topic's name has no space, so no two pairs share a key.
fn key(topic: &str, group: &str) -> String {
    format!("{topic} {group}")
}

/// Returns the offsets that were last saved for a group, by partition. A principal that may not read them sees none.
///
/// # Errors
/// Fails if the cluster does not respond.
pub async fn load(cluster: &Cluster, group: &str, topic: &str) -> Result<BTreeMap<i32, CommittedOffset>> {
    let value = match last_value(cluster, &key(topic, group)).await {
        Err(error) if error.kind() == ErrorKind::Denied => None,
        value => value?,
    };
    let Some(stored) = value.and_then(|json| serde_json::from_slice::<Stored>(&json).ok()) else {
        return Ok(BTreeMap::new());
    };

    if !TopicIdentity::look_up(cluster, topic).await?.0.matches(&stored.topic) {
        return Ok(BTreeMap::new());
    }
    let committed = |(index, (offset, metadata))| (index, CommittedOffset { offset, leader_epoch: -1, metadata });
    Ok(stored.offsets.into_iter().map(committed).to_map())
}

async fn last_value(cluster: &Cluster, key: &str) -> Result<Option<Vec<u8>>> {
    let metadata = cluster.metadata(Topics::Named(&[PROGRESS_TOPIC.to_owned()])).await?;
    let is_absent = |code| matches!(code, ErrorCode::UnknownTopicOrPartition | ErrorCode::TopicAuthorizationFailed);
    if metadata.topics.values().all(|topic| is_absent(topic.error)) {
        return Ok(None);
    }

    let at = (PROGRESS_TOPIC.to_owned(), 0);
    let start = fetch::log_offset(cluster, &at, OffsetAt::Earliest).await?;
    let end = fetch::log_offset(cluster, &at, OffsetAt::Latest).await?;
    let mut value = None;
    fetch::scan(cluster, &at, start..end, &mut |_, record| {
        if record.key == Some(key.as_bytes()) {
            value = record.value.map(<[u8]>::to_vec);
        }
        true
    })
    .await?;
    Ok(value)
}

/// Saves all offsets that a group has for a topic. It creates [`PROGRESS_TOPIC`] if that is missing.
///
/// # Errors
/// Fails if the cluster does not respond, or refuses the topic or the record.
pub async fn save(cluster: &Cluster, group: &str, topic: &str, offsets: &[(At, CommittedOffset)]) -> Result<()> {
    let (identity, source) = TopicIdentity::look_up(cluster, topic).await?;
    let metadata = cluster.metadata(Topics::Named(&[PROGRESS_TOPIC.to_owned()])).await?;
    if !metadata.topics.get(PROGRESS_TOPIC).is_some_and(|own| own.error.is_ok()) {
        // All jobs share it, so it is as safe as the groups' offsets, and not only as the first job's topic.
        let of_offsets = cluster.metadata(Topics::Named(&[OFFSETS_TOPIC.to_owned()])).await?;
        let partitions = of_offsets.topics.values().chain([&source]).filter_map(|topic| topic.partitions.first());
        let replicas = partitions.map(|partition| partition.replicas.len()).max().unwrap_or(1);
        keyed_topic::create(cluster, PROGRESS_TOPIC, i16::try_from(replicas.min(metadata.brokers.len())).ok()).await?;
        // This waits until the partition has a leader.
        fetch::log_offset(cluster, &(PROGRESS_TOPIC.to_owned(), 0), OffsetAt::Latest).await?;
    }

    let offsets = offsets.iter().map(|((_, index), each)| (*index, (each.offset, each.metadata.clone()))).to_map();
    let value = serde_json::to_vec(&Stored { topic: identity, offsets }).unwrap_or_default();
    let key = key(topic, group);
    let record = ProducerRecord {
        topic: PROGRESS_TOPIC,
        partition: Some(0),
        key: Some(key.as_bytes()),
        value: Some(&value),
        ..Default::default()
    };

    // A repeated record does no harm, and an idempotent producer would leave an ID behind with each checkpoint.
    let delivery_timeout = cluster.config().api_timeout;
    let config = ProducerConfig { idempotent: false, delivery_timeout, ..ProducerConfig::default() };
    let mut producer = Producer::new(cluster.clone(), config);
    producer.send(&record).await?;
    Ok(producer.flush().await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_progress_opens() {
        let stored = r#"{"topic":{"cluster":"c","topic":"dead","id":"i"},"offsets":{"0":[7,"{\"id\":\"i\"}"]}}"#;
        let progress: Stored = serde_json::from_str(stored).unwrap();
        assert_eq!(progress.offsets[&0], (7, r#"{"id":"i"}"#.to_owned()));
        assert_eq!(serde_json::to_string(&progress).unwrap(), stored);
        assert_eq!(key("dead", "a group"), "dead a group");
    }
}
