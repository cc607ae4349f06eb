//! Detects producers on a topic before it is deleted, and whether they caused it to be auto-created again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::Result;
use crate::configs::{self, Resource};
use crate::transactions::describe_producers;
use logbus_client::{At, Cluster, FoundOffset, Isolation, Metadata, OffsetAt, Topics};
use logbus_model::{ErrorCode, TimestampMs, Uuid};

/// A producer that wrote within this time counts as active.
const LATELY_MS: i64 = 10_000;
/// Time to wait for auto-creation. A producer usually refreshes its metadata 100 ms after it learns of the deletion,
/// but some take longer.
const COMES_BACK_WITHIN: Duration = Duration::from_millis(1_500);
/// Interval between metadata polls.
const BETWEEN_LOOKS: Duration = Duration::from_millis(100);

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
pub struct Back {
    /// The deleted topic.
    pub before: BusyTopic,
    /// Number of partitions of the new topic.
    pub partitions: usize,
    /// The replication factor of its first partition.
    pub replication_factor: usize,
}

/// Returns the named topics that are receiving records. Failures of single partitions are ignored, so that they do not
/// block a deletion.
pub async fn busy(cluster: &Cluster, names: &[String]) -> Result<Vec<BusyTopic>> {
    let metadata = cluster.metadata(Topics::Named(names)).await?;
    let led =
        metadata.topics.values().flat_map(|t| t.partitions.iter().map(move |p| (t, p))).filter(|(_, p)| p.leader >= 0);
    let all: Vec<At> = led.map(|(t, p)| (t.name.clone(), p.index)).collect();
    if all.is_empty() {
        return Ok(Vec::new());
    }
    let now = TimestampMs::now();
    let ask = |at: OffsetAt| {
        cluster.list_offsets(all.iter().map(|p| (p.clone(), at)).collect::<Vec<_>>(), Isolation::ReadUncommitted)
    };
    let (before, lately, producers, is_made_anew) = tokio::join!(
        ask(OffsetAt::Latest),
        ask(OffsetAt::Time(now + -LATELY_MS)),
        describe_producers(cluster, &all, None),
        makes_topics(cluster, &metadata)
    );
    // Producers set record timestamps, so also check whether the log end offset advances.
    let after = ask(OffsetAt::Latest).await.unwrap_or_default();
    let topics = arrivals(&before.unwrap_or_default(), &after, &lately.unwrap_or_default());
    let at_work = |topic: &str| {
        let of_topic = producers.iter().flatten().filter(|((name, _), _)| name == topic);
        let lately = of_topic.filter_map(|(_, told)| told.as_ref().ok()).flatten();
        let lately = lately.filter(|producer| producer.last_timestamp_ms >= now.0 - LATELY_MS);
        lately.map(|producer| producer.producer_id).collect::<BTreeSet<i64>>().len()
    };
    let busy = metadata.topics.values().filter(|topic| topics.contains(&topic.name));
    let busy = busy
        .map(|topic| BusyTopic {
            topic: topic.name.clone(),
            id: topic.id,
            partitions: topic.partitions.len(),
            replication_factor: topic.partitions.first().map_or(0, |p| p.replicas.len()),
            producers: at_work(&topic.name),
            is_made_anew,
        })
        .collect();
    Ok(busy)
}

type Offsets = BTreeMap<At, Result<FoundOffset, ErrorCode>>;

/// Returns the topics whose log end offsets advanced between two polls, or that have a recent record.
fn arrivals(before: &Offsets, after: &Offsets, lately: &Offsets) -> BTreeSet<String> {
    let offset = |told: &Offsets, at: &At| told.get(at).and_then(|found| found.as_ref().ok()).map(|found| found.offset);
    let has_moved = |at: &&At| offset(before, at).zip(offset(after, at)).is_some_and(|(before, after)| after > before);
    let has_fresh = |at: &&At| offset(lately, at).is_some_and(|first| first >= 0);
    after.keys().filter(|at| has_moved(at) || has_fresh(at)).map(|(topic, _)| topic.clone()).collect()
}

/// Returns `auto.create.topics.enable`.
async fn makes_topics(cluster: &Cluster, metadata: &Metadata) -> Option<bool> {
    let broker = Resource::broker(metadata.brokers.keys().next().copied());
    let described = configs::describe(cluster, &[broker], false).await.ok()?;
    let entries = described.into_iter().next()?.result.ok()?;
    entries.iter().find(|entry| entry.name == "auto.create.topics.enable")?.value.as_deref()?.parse().ok()
}

/// Waits briefly, and returns the deleted topics that were recreated.
pub async fn come_back(cluster: &Cluster, deleted: &[BusyTopic]) -> Vec<Back> {
    let begun = Instant::now();
    let may_come: Vec<&BusyTopic> = deleted.iter().filter(|topic| topic.is_made_anew != Some(false)).collect();
    let names: Vec<String> = may_come.iter().map(|topic| topic.topic.clone()).collect();
    let mut found = Vec::new();
    while found.len() < may_come.len() && begun.elapsed() < COMES_BACK_WITHIN {
        tokio::time::sleep(BETWEEN_LOOKS).await;
        let Ok(metadata) = cluster.metadata(Topics::Named(&names)).await else { continue };
        found = may_come.iter().filter_map(|before| again(before, &metadata)).collect();
    }
    found
}

/// Returns the topic if it is a new one with the same name, and not the old one that is still being deleted.
fn again(before: &BusyTopic, metadata: &Metadata) -> Option<Back> {
    let now = metadata.topics.get(&before.topic)?;
    let is_another = now.error.is_ok() && now.id != before.id && !now.partitions.is_empty();
    is_another.then(|| Back {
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
        let told = |rows: &[(&str, i64)]| -> Offsets {
            let found = |offset| Ok(FoundOffset { offset, timestamp: -1, leader_epoch: -1 });
            rows.iter().map(|(topic, offset)| (((*topic).to_owned(), 0), found(*offset))).collect()
        };
        let before = told(&[("still", 5), ("copied", 5), ("fresh", 5)]);
        let after = told(&[("still", 5), ("copied", 6), ("fresh", 5), ("dark", 5)]);
        let lately = told(&[("still", -1), ("copied", -1), ("fresh", 4)]);
        assert_eq!(arrivals(&before, &after, &lately), ["copied", "fresh"].map(str::to_owned).into());
    }
}
