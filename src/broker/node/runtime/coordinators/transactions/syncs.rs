//! Syncs the other partitions of a transaction that touches a topic with `flush.messages=1`, such as that of its offsets.
//!
//! Only the coordinator knows all partitions of a transaction, so it requests the syncs from their in-sync replicas: before
//! it decides to commit, and again before it completes the transaction, for the markers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::markers::topics_of;
use crate::runtime::broker::Broker;
use crate::runtime::join::join_all;
use logbus_model::{BrokerId, ErrorCode, PartitionId, ProducerId};
use logbus_state::transactions::{Partition, Status, Transaction};
use logbus_wire::messages::sync_partitions::MarkersWithSyncRequest;
use logbus_wire::messages::write_txn_markers::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopic, WritableTxnMarkerTopicResult,
};

/// The time after which an attempt ends, so that the next one skips a replica that has left the ISR meanwhile.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Makes the records and offsets of an ongoing transaction durable, if it touches a synced topic.
///
/// # Errors
/// CONCURRENT_TRANSACTIONS if a replica has not synced them. Clients retry EndTxn after that error.
pub(crate) async fn sync_before_commit(broker: &Arc<Broker>, transactional_id: &str) -> Result<(), ErrorCode> {
    if broker.replicas.synced_topics().is_empty() {
        return Ok(());
    }

    // The state machine responds to a request in any other state.
    let Ok(transaction) = broker.transactions.describe(transactional_id) else { return Ok(()) };
    if transaction.status != Status::Ongoing || sync_transaction(broker, &transaction).await {
        return Ok(());
    }
    Err(ErrorCode::ConcurrentTransactions)
}

/// Makes one attempt to sync what a transaction has written. Returns whether every replica that needs a sync has it.
pub(super) async fn sync_transaction(broker: &Arc<Broker>, transaction: &Transaction) -> bool {
    let partitions = broker.replicas.synced_topics().partitions_to_sync(&transaction.partitions);
    if partitions.is_empty() {
        return true;
    }

    let image = broker.metadata.image();
    let mut by_broker: BTreeMap<BrokerId, Vec<Partition>> = BTreeMap::new();
    for (topic, index) in partitions {
        let Some(state) = image.partition(&topic, index) else { continue };
        // Without ELR, the ISR of an offline partition keeps a fenced broker.
        for id in state.isr.iter().filter(|id| image.broker(**id).is_some_and(|member| !member.fenced)) {
            by_broker.entry(*id).or_default().push((Arc::clone(&topic), index));
        }
    }

    let syncs = join_all(by_broker.into_iter().map(|(id, partitions)| request_sync(broker, id, partitions)));
    tokio::time::timeout(TIMEOUT, syncs).await.is_ok_and(|results| results.into_iter().all(|is_synced| is_synced))
}

/// Returns whether a broker has synced its replicas. One that cannot do that, such as Apache Kafka, counts as done.
async fn request_sync(broker: &Arc<Broker>, id: BrokerId, partitions: Vec<Partition>) -> bool {
    let topics_to_sync = topics_of(&partitions);
    let results = if id == broker.id {
        vec![sync_replicas(broker, topics_to_sync).await]
    } else {
        let request = MarkersWithSyncRequest { markers: Vec::new(), topics_to_sync };
        let Ok(response) = broker.peers.send_keyed(id, &partitions, &request).await else { return false };
        response.markers
    };

    let mut results = results.iter().flat_map(|result| &result.topics).flat_map(|topic| &topic.partitions);
    results.all(|result| result.error_code == ErrorCode::None.code())
}

/// Syncs this broker's replicas concurrently, and returns an error code for each.
pub(crate) async fn sync_replicas(
    broker: &Arc<Broker>,
    topics: Vec<WritableTxnMarkerTopic>,
) -> WritableTxnMarkerResult {
    let topics = topics.into_iter().map(|topic| async move {
        let syncs = topic.partition_indexes.iter().map(|index| sync_replica(broker, &topic.name, *index));
        let partitions = join_all(syncs).await;
        WritableTxnMarkerTopicResult { name: topic.name, partitions }
    });
    WritableTxnMarkerResult { producer_id: ProducerId::NONE.get(), topics: join_all(topics).await }
}

async fn sync_replica(broker: &Broker, topic: &str, partition_index: PartitionId) -> WritableTxnMarkerPartitionResult {
    let error = match broker.replicas.by_name(topic, partition_index) {
        Ok(partition) => {
            let replicas = Arc::clone(&broker.replicas);
            let synced = logbus_tasks::spawn_blocking(move || replicas.sync_log(&partition)).await;
            if matches!(synced, Ok(true)) { ErrorCode::None } else { ErrorCode::KafkaStorageError }
        }
        Err(_) => ErrorCode::UnknownTopicOrPartition,
    };
    WritableTxnMarkerPartitionResult { partition_index, error_code: error.code() }
}
