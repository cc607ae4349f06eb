//! The fence of a failover, which keeps every standby from writing to a topic again.
//!
//! It is the topic's note, with the time of the failover. A group's offsets expire, so the note is also kept in a
//! `topic`, for as long as the fenced topic exists. This is a stored format.

mod topic;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub(crate) use self::topic::check_retention;
use crate::notes::{self, Note, Notes};
use crate::plan::was_written_to;
use crate::{Result, blocked};
use logbus_client::{Cluster, ErrorKind, Isolation, Producer, ProducerConfig, ProducerRecord, Topics};
use logbus_model::{CollectRows as _, ErrorCode, TimestampMs, Warning, format};
use logbus_ops::groups::translated::STANDBY_GROUP;
use logbus_ops::topic_patterns::FENCE_TOPIC;
use logbus_transfer::bounded::{Extents, Leaders};
use logbus_transfer::copy::TopicPair;
use logbus_transfer::fetch::{Fetcher, batch_error};
use logbus_transfer::transfer::TopicIdentity;

/// The value of a record in [`FENCE_TOPIC`]. Its key is the name of the fenced topic.
#[derive(Debug, Serialize, Deserialize)]
struct Fence {
    topic: TopicIdentity,
    note: Note,
}

/// Returns the notes of the fenced topics that still exist. A principal that may not describe the fences sees none.
pub(crate) async fn read(cluster: &Cluster) -> logbus_ops::Result<Notes> {
    let metadata = cluster.metadata(Topics::Named(&[FENCE_TOPIC.to_owned()])).await?;
    let is_absent = |code| matches!(code, ErrorCode::UnknownTopicOrPartition | ErrorCode::TopicAuthorizationFailed);
    if metadata.topics.values().all(|topic| is_absent(topic.error)) {
        return Ok(Notes::new());
    }
    let at = (FENCE_TOPIC.to_owned(), 0);
    let extents =
        Extents::take(Leaders::All(cluster), std::slice::from_ref(&at), Isolation::ReadUncommitted, Default::default());
    let ranges = extents.await?.require_all()?.known().map(|(at, extent)| (at.clone(), extent.readable())).collect();
    let mut fetcher = Fetcher::new(cluster, ranges);
    let mut fences = BTreeMap::new();
    while let Some(chunks) = fetcher.next().await? {
        for batch in chunks.iter().flat_map(|chunk| &chunk.batches) {
            let invalid = |error| batch_error(&at, batch.header.base_offset.0, error);
            let mut scratch = Vec::new();
            for record in batch.records(&mut scratch).map_err(invalid)? {
                let value = record.map_err(invalid)?.value.unwrap_or_default();
                fences.extend(
                    serde_json::from_slice::<Fence>(value).ok().map(|fence| (fence.topic.topic.clone(), fence)),
                );
            }
        }
    }
    let existing = identities(cluster, &Vec::from_iter(fences.keys().cloned())).await?;
    fences.retain(|name, fence| existing.get(name).is_some_and(|topic| topic.matches(&fence.topic)));
    Ok(fences.into_iter().map(|(name, fence)| (name, fence.note)).to_map())
}

/// Returns whether the topic of the fences has no leader.
pub(crate) async fn is_offline(cluster: &Cluster) -> Result<bool> {
    let metadata = cluster.metadata(Topics::Named(&[FENCE_TOPIC.to_owned()])).await?;
    Ok(metadata.topics.values().flat_map(|topic| &topic.partitions).any(|partition| partition.leader < 0))
}

/// Returns a warning if a standby may not read the topic of the fences. It then relies on the notes, which have the
/// fences too. So it fails if a destination has records but no note, which may have been a fence that has expired.
pub(crate) async fn check_access(destination: &Cluster, pairs: &[TopicPair]) -> Result<Option<Warning>> {
    match read(destination).await {
        Err(error) if error.kind() == ErrorKind::Denied => {}
        fences => return Ok(fences.map(|_| None)?),
    }
    let notes = match notes::committed(destination).await {
        // The standby warns of this when it writes its notes, and so does a failover.
        Err(error) if error.kind() == ErrorKind::Denied => return Ok(None),
        notes => notes?,
    };
    for pair in pairs.iter().filter(|pair| !notes.contains_key(&pair.to)) {
        if was_written_to(destination, pair).await? {
            return Err(blocked(
                format!("it is unknown whether topic {} has failed over to the destination", pair.to),
                format!("give the standby Read on topic {FENCE_TOPIC} there"),
            ));
        }
    }
    Ok(Some(Warning::observation(format!(
        "the standby may not read topic {FENCE_TOPIC} in the destination, so it sees a fence only until the offsets \
         of group {STANDBY_GROUP} expire"
    ))))
}

/// Stores the notes of fenced topics for good.
pub(crate) async fn write(cluster: &Cluster, notes: &Notes) -> logbus_ops::Result<()> {
    let names = Vec::from_iter(notes.keys().cloned());
    topic::create(cluster, &names).await?;
    let config = ProducerConfig { delivery_timeout: cluster.config().api_timeout, ..ProducerConfig::default() };
    let mut producer = Producer::new(cluster.clone(), config);
    for (name, topic) in identities(cluster, &names).await? {
        let Some(note) = notes.get(&name).cloned() else { continue };
        let json = serde_json::to_vec(&Fence { topic, note }).unwrap_or_default();
        let key = Some(name.as_bytes());
        let value = Some(json.as_slice());
        producer
            .send(&ProducerRecord { topic: FENCE_TOPIC, partition: Some(0), key, value, ..Default::default() })
            .await?;
    }
    Ok(producer.flush().await?)
}

/// Returns the identities of those topics that exist.
pub(crate) async fn identities(
    cluster: &Cluster,
    names: &[String],
) -> logbus_ops::Result<BTreeMap<String, TopicIdentity>> {
    if names.is_empty() {
        return Ok(BTreeMap::new());
    }
    let metadata = cluster.metadata(Topics::Named(names)).await?;
    let existing = metadata.topics.values().filter(|topic| topic.error.is_ok());
    Ok(existing.map(|topic| (topic.name.clone(), TopicIdentity::of(&metadata, topic))).to_map())
}

/// Returns the destinations among `pairs` that are fenced against a copy, each with the time of its failover.
pub(crate) fn fenced(pairs: &[(String, String)], notes: &Notes, is_same_cluster: bool) -> Vec<(String, i64)> {
    let fence = |(from, to): &(String, String)| {
        let Note { failed_over_ms, origins, .. } = notes.get(to)?;
        // A copy within the new cluster is one of its applications.
        let is_origin = origins.first().is_some_and(|origin| origin.topic == *from && from != to);
        failed_over_ms.filter(|_| is_origin || !is_same_cluster).map(|time| (to.clone(), time))
    };
    pairs.iter().filter_map(fence).collect()
}

/// Fails if one of the destinations is fenced against a copy. It needs nothing from the source, which may be lost.
pub(crate) async fn check(destination: &Cluster, pairs: &[(String, String)], is_same_cluster: bool) -> Result<()> {
    let notes = notes::read_if_allowed(destination).await?;
    let Some((topic, time)) = fenced(pairs, &notes, is_same_cluster).into_iter().next() else { return Ok(()) };
    let age = format::millis((TimestampMs::now().0 - time).max(0) / 1_000 * 1_000);
    Err(blocked(
        format!("the copy is fenced: topic {topic} failed over to the destination {age} ago"),
        "`logbus recover` appends the missing records; if the failover was a mistake, the failover runbook shows how to undo it",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_fence_opens() {
        let stored = r#"{"topic":{"cluster":"dr","topic":"t","id":"j"},"note":{"origins":[{"cluster":"prod","topic":"t","id":"i"}],"complete_until_ms":7,"failed_over_ms":9,"source_offsets":12}}"#;
        let fence: Fence = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::to_string(&fence).unwrap(), stored);
        let pairs = [("t".to_owned(), "t".to_owned())];
        let notes = Notes::from([("t".to_owned(), fence.note)]);
        assert_eq!(fenced(&pairs, &notes, false), [("t".to_owned(), 9)]);
    }
}
