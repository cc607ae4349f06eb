//! Applies retention and DeleteRecords to the records that are set aside, so that none outlives a deletion by order.

mod confirmation;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;
use tracing::debug;

use self::confirmation::confirm_with_leader;
use super::pending_maintenance::PartitionKey;
use crate::runtime::broker::Broker;
use crate::runtime::support::join::join_all;
use logbus_model::{BrokerId, SortRows as _, TimestampMs};
use logbus_removal::{DeleteCause, SetAsideCause};
use logbus_set_aside::{Entry, follow_log_start, rules};
use logbus_state::metadata::MetadataImage;
use logbus_wire::messages::describe_load::{DescribeLoadRequest, StorageNotice};
use logbus_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};

/// `ListOffsetsRequest.EARLIEST_TIMESTAMP`.
const EARLIEST: i64 = -2;
/// `ListOffsetsRequest.CONSUMER_REPLICA_ID`.
const CONSUMER: i32 = -1;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const STOP_POLL: Duration = Duration::from_millis(50);

/// Runs one retention check. It waits for other brokers, so it needs a thread of its own.
pub(in crate::runtime) fn apply_orders(broker: &Broker, runtime: &Handle) {
    let image = broker.metadata.image();
    let replicas = &broker.replicas;
    let mut by_partition: BTreeMap<PartitionKey, Vec<Arc<Entry>>> = BTreeMap::new();
    for entry in replicas.set_aside_entries().into_iter().filter(|entry| entry.manifest.is_some()) {
        // A topic that is merely absent has no retention.
        if let Some(topic) = entry.topic_id.and_then(|id| image.topic_by_id(id)) {
            by_partition.entry((topic.id, entry.partition.partition)).or_default().push(entry);
        }
    }
    let keys = Vec::from_iter(by_partition.keys().copied());
    let stopping = async {
        while !replicas.maintenance().is_stopping() {
            tokio::time::sleep(STOP_POLL).await;
        }
    };
    let starts = runtime.block_on(async {
        tokio::select! {
            starts = async {
                join_all(by_partition.values().flatten().map(|entry| confirm_with_leader(broker, &image, entry))).await;
                log_starts(broker, &image, &keys).await
            } => starts,
            () = stopping => HashMap::new(),
        }
    });
    for (key, entries) in by_partition.iter().take_while(|_| !replicas.maintenance().is_stopping()) {
        let Some(topic) = image.topic_by_id(key.0) else { continue };
        let config = broker.topic_config(&image, topic.name.as_str());
        let retention_ms = Some(config.retention_ms).filter(|ms| *ms >= 0 && config.cleanup_policy.delete);
        for entry in entries {
            if let Some((start, lost_ends)) = starts.get(key) {
                replicas.change_set_aside(&entry.path, |entry| follow_log_start(entry, *start, lost_ends));
            }
            let outdated =
                |entry: &Entry| retention_ms.map_or(0, |ms| rules::past_retention(entry, ms, TimestampMs::now()));
            if outdated(entry) > 0 {
                replicas.change_set_aside(&entry.path, |entry| {
                    entry.delete_oldest(outdated(entry), DeleteCause::Retention).map(drop)
                });
            }
        }
    }
}

/// Returns the log start offset of each partition whose leader reports it, with the end offsets of its known losses.
async fn log_starts(
    broker: &Broker,
    image: &MetadataImage,
    keys: &[PartitionKey],
) -> HashMap<PartitionKey, (i64, Vec<i64>)> {
    let state_of = |key: &PartitionKey| image.topic_by_id(key.0)?.partition(key.1);
    let mut by_leader: BTreeMap<BrokerId, Vec<PartitionKey>> = BTreeMap::new();
    for (key, state) in keys.iter().filter_map(|key| Some((key, state_of(key)?))) {
        if state.leader != BrokerId::NONE {
            by_leader.entry(state.leader).or_default().push(*key);
        }
    }
    let requests = by_leader.iter().map(|(leader, keys)| starts_at(broker, image, *leader, keys));
    let mut starts: Vec<(PartitionKey, i64)> = join_all(requests).await.concat();
    starts.retain(|(_, start)| *start > 0);

    // The losses are read after the offsets, so that they include the one that moved an offset.
    // A former replica may hold the record of a loss.
    let mut brokers = Vec::from_iter(image.brokers().map(|other| other.id).filter(|id| image.is_active(*id)));
    brokers.push(broker.id);
    brokers.sort_rows();
    brokers.dedup();
    brokers.retain(|_| !starts.is_empty());
    let responses = join_all(brokers.iter().map(|id| notices_of(broker, *id))).await;
    let silent = Vec::from_iter(brokers.iter().zip(&responses).filter(|(_, sent)| sent.is_none()).map(|(id, _)| *id));
    let losses = Vec::from_iter(
        responses.into_iter().flatten().flatten().filter(|notice| notice.reason == SetAsideCause::Emptied.name()),
    );
    let with_losses = |(key, start): (PartitionKey, i64)| {
        let name = image.topic_by_id(key.0)?.name.as_str();
        let own = losses.iter().filter(|loss| loss.topic == name && loss.partition == key.1);
        silent.is_empty().then(|| (key, (start, own.map(|loss| loss.end_offset).collect())))
    };
    starts.into_iter().filter_map(with_losses).collect()
}

async fn starts_at(
    broker: &Broker,
    image: &MetadataImage,
    leader: BrokerId,
    keys: &[PartitionKey],
) -> Vec<(PartitionKey, i64)> {
    if leader == broker.id {
        let local = |key: &PartitionKey| {
            let partition = broker.replicas.by_id(key.0, key.1).ok().filter(|p| !p.is_unopened() && !p.is_offline())?;
            Some((*key, partition.log_start().0))
        };
        return keys.iter().filter_map(local).collect();
    }
    let topic = |keys: &[PartitionKey]| {
        let topic = image.topic_by_id(keys.first()?.0)?;
        let partition = |key: &PartitionKey| {
            let current_leader_epoch = topic.partition(key.1)?.leader_epoch.0;
            Some(ListOffsetsPartition { partition_index: key.1, current_leader_epoch, timestamp: EARLIEST })
        };
        Some(ListOffsetsTopic { name: topic.name.to_string(), partitions: keys.iter().filter_map(partition).collect() })
    };
    let topics = keys.chunk_by(|a, b| a.0 == b.0).filter_map(topic).collect();
    let request = ListOffsetsRequest { replica_id: CONSUMER, topics, ..Default::default() };
    let Ok(Ok(response)) = tokio::time::timeout(REQUEST_TIMEOUT, broker.peers.send(leader, &request)).await else {
        debug!(%leader, "cannot get the log start offsets for records that are set aside; retrying at the next check");
        return Vec::new();
    };
    let topics = response.topics.iter().filter_map(|sent| Some((image.topic(&sent.name)?.id, &sent.partitions)));
    let partitions = topics.flat_map(|(id, partitions)| partitions.iter().map(move |sent| (id, sent)));
    partitions
        .filter(|(_, sent)| sent.error_code == 0)
        .map(|(id, sent)| ((id, sent.partition_index), sent.offset))
        .collect()
}

/// Returns a broker's storage notices, or `None` if it does not respond.
async fn notices_of(broker: &Broker, id: BrokerId) -> Option<Vec<StorageNotice>> {
    if id == broker.id {
        return Some(broker.storage_notices());
    }
    let request = DescribeLoadRequest { include_storage_notices: true, ..Default::default() };
    let response = tokio::time::timeout(REQUEST_TIMEOUT, broker.peers.send(id, &request)).await.ok()?.ok()?;
    Some(response.storage_notices.unwrap_or_default())
}
