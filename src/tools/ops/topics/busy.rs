//! Detects producers on a topic before it is deleted, and whether they caused it to be auto-created again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::Result;
use crate::configs::{self, Resource};
use crate::transactions::describe_producers;
use logbus_client::shortfall::{NOT_OFFERED, OptionalRead as _, Part, Partial, Shortfall};
use logbus_client::{At, Cluster, FoundOffset, Isolation, Metadata, OffsetAt, Topics};
use logbus_model::{CollectRows as _, ErrorCode, TimestampMs, Uuid};

/// A producer that wrote within this time counts as active.
const RECENT_MS: i64 = 10_000;
/// Time to wait for auto-creation. A producer usually refreshes its metadata 100 ms after it learns of the deletion,
/// but some take longer.
const RECREATE_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Interval between metadata polls.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The warning for a search in which a leader did not respond.
pub const NO_RESPONSE: &str = "the producers are unknown, because a leader did not respond";

/// A topic that clients write to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BusyTopic {
    /// The topic.
    pub topic: String,
    /// The topic ID.
    pub id: Uuid,
    /// Number of partitions.
    pub partitions: usize,
    /// The replication factor of the first partition.
    pub replication_factor: usize,
    /// Number of recently active producers in the partitions' producer state. Only idempotent producers appear there.
    pub producers: usize,
    /// Whether brokers auto-create topics, or `None` if unknown.
    pub is_made_anew: Option<bool>,
}

/// A topic that was recreated after its deletion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecreatedTopic {
    /// The deleted topic.
    pub before: BusyTopic,
    /// Number of partitions of the new topic.
    pub partitions: usize,
    /// The replication factor of its first partition.
    pub replication_factor: usize,
}

/// Returns the named topics that are receiving records, with a shortfall if a failure may hide a producer.
pub async fn find_busy(cluster: &Cluster, names: &[String]) -> Result<Partial<Vec<BusyTopic>>> {
    let metadata = cluster.metadata(Topics::Named(names)).await?;
    let led =
        metadata.topics.values().flat_map(|t| t.partitions.iter().map(move |p| (t, p))).filter(|(_, p)| p.leader >= 0);
    let all: Vec<At> = led.map(|(t, p)| (t.name.clone(), p.index)).collect();
    if all.is_empty() {
        return Ok(Partial::new(Vec::new(), Vec::new()));
    }

    let now = TimestampMs::now();
    let list_offsets = |at: OffsetAt| {
        cluster.list_offsets(all.iter().map(|p| (p.clone(), at)).collect::<Vec<_>>(), Isolation::ReadUncommitted)
    };
    let (before, recent, producers, is_made_anew) = tokio::join!(
        list_offsets(OffsetAt::Latest),
        list_offsets(OffsetAt::Time(now + -RECENT_MS)),
        describe_producers(cluster, &all, None),
        auto_creates_topics(cluster, &metadata)
    );
    // Producers set record timestamps, so also check whether the log end offset advances.
    let after = list_offsets(OffsetAt::Latest).await;

    let mut shortfalls = Vec::new();
    let [before, after, recent] = [before, after, recent].map(|lookup| {
        lookup.or_partial(NOT_OFFERED, Part::Partitions, "the producers are unknown").report_to(&mut shortfalls)
    });
    if after.values().any(|end| matches!(end, Err(ErrorCode::BrokerNotAvailable))) {
        shortfalls.push(Shortfall::new(Part::Partitions, NO_RESPONSE, ""));
    }
    // The lookups usually fail for the same reason.
    shortfalls.truncate(1);

    let topics = arrivals(&before, &after, &recent);
    let active_producers = |topic: &str| {
        let of_topic = producers.iter().flatten().filter(|((name, _), _)| name == topic);
        let recent = of_topic.filter_map(|(_, results)| results.as_ref().ok()).flatten();
        let recent = recent.filter(|producer| producer.last_timestamp_ms >= now.0 - RECENT_MS);
        recent.map(|producer| producer.producer_id).to_set().len()
    };
    let busy = metadata.topics.values().filter(|topic| topics.contains(&topic.name));
    let busy = busy
        .map(|topic| BusyTopic {
            topic: topic.name.clone(),
            id: topic.id,
            partitions: topic.partitions.len(),
            replication_factor: topic.partitions.first().map_or(0, |p| p.replicas.len()),
            producers: active_producers(&topic.name),
            is_made_anew,
        })
        .collect();
    Ok(Partial::new(busy, shortfalls))
}

type Offsets = BTreeMap<At, Result<FoundOffset, ErrorCode>>;

/// Returns the topics whose log end offsets advanced between two polls, or that have a recent record.
fn arrivals(before: &Offsets, after: &Offsets, recent: &Offsets) -> BTreeSet<String> {
    let offset =
        |results: &Offsets, at: &At| results.get(at).and_then(|found| found.as_ref().ok()).map(|found| found.offset);
    let has_moved = |at: &&At| offset(before, at).zip(offset(after, at)).is_some_and(|(before, after)| after > before);
    let has_fresh = |at: &&At| offset(recent, at).is_some_and(|first| first >= 0);
    after.keys().filter(|at| has_moved(at) || has_fresh(at)).map(|(topic, _)| topic.clone()).collect()
}

/// Returns `auto.create.topics.enable`.
async fn auto_creates_topics(cluster: &Cluster, metadata: &Metadata) -> Option<bool> {
    let broker = Resource::broker(metadata.brokers.keys().next().copied());
    let described = configs::describe(cluster, &[broker], false).await.ok()?;
    let entries = described.into_iter().next()?.result.ok()?;
    entries.iter().find(|entry| entry.name == "auto.create.topics.enable")?.value.as_deref()?.parse().ok()
}

/// Waits briefly, and returns the deleted topics that were recreated.
pub(crate) async fn come_back(cluster: &Cluster, deleted: &[BusyTopic]) -> Vec<RecreatedTopic> {
    let started = Instant::now();
    let candidates: Vec<&BusyTopic> = deleted.iter().filter(|topic| topic.is_made_anew != Some(false)).collect();
    let names: Vec<String> = candidates.iter().map(|topic| topic.topic.clone()).collect();
    let mut found = Vec::new();
    while found.len() < candidates.len() && started.elapsed() < RECREATE_TIMEOUT {
        tokio::time::sleep(POLL_INTERVAL).await;
        let Ok(metadata) = cluster.metadata(Topics::Named(&names)).await else { continue };
        found = candidates.iter().filter_map(|before| find_recreated(before, &metadata)).collect();
    }
    found
}

/// Returns the topic if it is a new one with the same name, and not the old one that is still being deleted.
fn find_recreated(before: &BusyTopic, metadata: &Metadata) -> Option<RecreatedTopic> {
    let now = metadata.topics.get(&before.topic)?;
    let is_another = now.error.is_ok() && now.id != before.id && !now.partitions.is_empty();
    is_another.then(|| RecreatedTopic {
        before: before.clone(),
        partitions: now.partitions.len(),
        replication_factor: now.partitions.first().map_or(0, |p| p.replicas.len()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_new_records_regardless_of_their_timestamps() {
        let results = |rows: &[(&str, i64)]| -> Offsets {
            let found = |offset| Ok(FoundOffset { offset, timestamp: -1, leader_epoch: -1 });
            rows.iter().map(|(topic, offset)| (((*topic).to_owned(), 0), found(*offset))).collect()
        };
        let before = results(&[("still", 5), ("copied", 5), ("fresh", 5)]);
        let after = results(&[("still", 5), ("copied", 6), ("fresh", 5), ("dark", 5)]);
        let recent = results(&[("still", -1), ("copied", -1), ("fresh", 4)]);
        assert_eq!(arrivals(&before, &after, &recent), ["copied", "fresh"].map(str::to_owned).into());
    }
}
