//! Checks that the active cluster has the records of an old topic now, and will keep them.
//!
//! It reads both, because no offset or config shows what compaction or an unclean election has removed.

use std::collections::{HashMap, HashSet};

use super::{FailedOver, partitions};
use crate::Result;
use crate::entries::{Entries, Entry, Side};
use logbus_client::{At, Cluster, Isolation, Topics};
use logbus_model::TimestampMs;
use logbus_ops::topics::{DescribedTopic, log_size};
use logbus_transfer::bounded::{Extents, Leaders, TRANSACTION_WAIT};
use logbus_transfer::copy::Filter;
use logbus_transfer::transfer::Fingerprint;
use logbus_transfer::transfer::preflight::{self, Configs, Contents};

/// Maximum number of records to search for in one pass, if their order is unknown.
const MAX_WANTED: usize = 2_000_000;

/// One of the two topics.
struct Log<'a> {
    side: Side<'a>,
    topic: &'a DescribedTopic,
    extents: Extents,
    /// The time before which records are left out, because their own retention is about to delete them.
    expired_before_ms: Option<i64>,
}

/// Returns a message if deleting the old topic would lose records.
pub(super) async fn find_loss(old: &Cluster, active: &Cluster, topic: &FailedOver) -> Result<Option<String>> {
    let old_configs = preflight::effective(&topic.old);
    let copy_configs = preflight::effective(&topic.copy);
    // Kafka Streams deletes the records that it has processed.
    if preflight::is_purged(&topic.old.name, &old_configs) {
        return Ok(None);
    }

    let is_compacted = preflight::has_policy(&old_configs, "compact");
    let side = Side {
        cluster: old,
        filter: &Filter::default(),
        schemas: None,
        with_time: !preflight::replaces_timestamps(&copy_configs),
        with_keys: is_compacted,
        // A recovery may have rewritten them.
        with_schema_ids: false,
    };
    let expired_before_ms = preflight::retention_ms(&old_configs).map(|ms| TimestampMs::now().0 - ms);
    let original = Log::open(side, &topic.old, expired_before_ms).await?;
    let Some(oldest_ms) = original.oldest_timestamp().await? else { return Ok(None) };
    let copy = Log::open(Side { cluster: active, ..side }, &topic.copy, None).await?;

    let name = &topic.old.name;
    let has_all = if is_compacted {
        has_latest_values(&original, &copy).await?
    } else {
        has_records_in_order(&original, &copy).await? || has_records_in_any_order(&original, &copy).await?
    };
    if !has_all {
        return Ok(Some(format!("{name} has records that the other cluster no longer has")));
    }

    let config = deleting_config(&copy, &old_configs, &copy_configs, oldest_ms).await?;
    Ok(config.map(|config| format!("{name} has records that {config} deletes in the other cluster")))
}

impl<'a> Log<'a> {
    async fn open(side: Side<'a>, topic: &'a DescribedTopic, expired_before_ms: Option<i64>) -> Result<Log<'a>> {
        let partitions = partitions(topic);
        let extents =
            Extents::take(Leaders::All(side.cluster), &partitions, Isolation::ReadCommitted, TRANSACTION_WAIT);
        Ok(Log { side, topic, extents: extents.await?.require_all()?, expired_before_ms })
    }

    /// Reads one partition, or all of them.
    fn read(&self, partition: Option<i32>) -> Entries<'a> {
        let is_selected = |at: &At| partition.is_none_or(|index| at.1 == index);
        let selected = self.extents.known().filter(|(at, _)| is_selected(at));
        Entries::new(self.side, selected.map(|(at, extent)| (at.clone(), extent.readable())).collect())
    }

    async fn next_unexpired(&self, entries: &mut Entries<'_>) -> Result<Option<Entry>> {
        while let Some(entry) = entries.next().await? {
            // A negative timestamp is none.
            if self.expired_before_ms.is_none_or(|ms| !(0..ms).contains(&entry.timestamp)) {
                return Ok(Some(entry));
            }
        }
        Ok(None)
    }

    /// Returns the earliest timestamp with which a partition starts, or `None` if there is no record.
    async fn oldest_timestamp(&self) -> Result<Option<i64>> {
        let mut timestamps = Vec::new();
        for partition in &self.topic.partitions {
            let first = self.next_unexpired(&mut self.read(Some(partition.partition))).await?;
            timestamps.extend(first.map(|entry| entry.timestamp));
        }
        Ok(timestamps.into_iter().min())
    }

    /// Returns whether the topic has a record with each of these contents.
    async fn has_all(&self, mut wanted: HashSet<Fingerprint>) -> Result<bool> {
        let mut entries = self.read(None);
        while !wanted.is_empty() {
            let Some(entry) = entries.next().await? else { return Ok(false) };
            wanted.remove(&entry.content);
        }
        Ok(true)
    }
}

/// Returns whether each partition of the copy has the original's records in their order, with any others between them.
async fn has_records_in_order(original: &Log<'_>, copy: &Log<'_>) -> Result<bool> {
    for partition in &original.topic.partitions {
        let mut originals = original.read(Some(partition.partition));
        let mut copies = copy.read(Some(partition.partition));
        let mut wanted = original.next_unexpired(&mut originals).await?;
        while let Some(record) = wanted {
            let Some(entry) = copies.next().await? else { return Ok(false) };
            if entry.content == record.content {
                wanted = original.next_unexpired(&mut originals).await?;
            }
        }
    }
    Ok(true)
}

/// Returns whether the copy has the original's records in any partition, as after `--by-key`.
async fn has_records_in_any_order(original: &Log<'_>, copy: &Log<'_>) -> Result<bool> {
    let mut originals = original.read(None);
    loop {
        let mut wanted = HashSet::new();
        while wanted.len() < MAX_WANTED
            && let Some(entry) = original.next_unexpired(&mut originals).await?
        {
            wanted.insert(entry.content);
        }
        if wanted.is_empty() {
            return Ok(true);
        }
        if !copy.has_all(wanted).await? {
            return Ok(false);
        }
    }
}

/// Returns whether the copy has the latest record of each of the original's keys, or a newer one. A key whose latest
/// record is a tombstone may also be absent.
async fn has_latest_values(original: &Log<'_>, copy: &Log<'_>) -> Result<bool> {
    let mut wanted = HashMap::new();
    let mut originals = original.read(None);
    while let Some(entry) = original.next_unexpired(&mut originals).await? {
        wanted.insert(entry.key, entry);
    }

    let mut outdated_keys = HashSet::new();
    let mut copies = copy.read(None);
    while !wanted.is_empty()
        && let Some(entry) = copies.next().await?
    {
        let Some(latest) = wanted.get(&entry.key) else { continue };
        if entry.content == latest.content || entry.timestamp > latest.timestamp {
            wanted.remove(&entry.key);
        } else {
            outdated_keys.insert(entry.key);
        }
    }
    Ok(wanted.iter().all(|(key, latest)| latest.is_tombstone && !outdated_keys.contains(key)))
}

/// Returns the config of the copy, as `NAME=VALUE`, that will soon delete records which the old topic keeps.
async fn deleting_config(
    copy: &Log<'_>,
    old_configs: &Configs,
    copy_configs: &Configs,
    oldest_ms: i64,
) -> Result<Option<String>> {
    let age_ms = (oldest_ms >= 0).then(|| TimestampMs::now().0 - oldest_ms);
    let find = |partition_bytes| {
        let contents = Contents { age_ms, partition_bytes, is_live: true };
        let risks = preflight::risks(&copy.topic.name, old_configs, copy_configs, contents);
        let (name, _) = risks.into_iter().find(|risk| risk.loses_records)?.remedy;
        Some(format!("{name}={}", copy_configs.get(name)?))
    };
    // The size takes a request to each broker, so it is measured only if it can matter.
    if find(Some(i64::MAX)) == find(None) {
        return Ok(find(None));
    }
    let cluster = copy.side.cluster;
    let brokers = Vec::from_iter(cluster.metadata(Topics::None).await?.brokers.into_keys());
    let logs = log_size::measure(cluster, &partitions(copy.topic), &brokers).await?;
    Ok(find(logs.partitions.values().filter_map(|log| log.size.bytes()).max()))
}
