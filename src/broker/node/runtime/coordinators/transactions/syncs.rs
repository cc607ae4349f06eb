//! Syncs the other partitions of a transaction whose producer writes to a topic with `flush.messages=1`, such as that of its
//! offsets.
//!
//! Only the coordinator knows all partitions of a transaction, so it requests the syncs from their in-sync replicas:
//!
//! - When the transaction commits offsets or adds a synced topic, because its producer may outlive a power cut and commit.
//! - Before it decides to commit.
//! - Before it completes the transaction, for the markers.
//!
//! A new coordinator also has its own log synced before it acts on a decision of the previous one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::markers::topics_of;
use crate::runtime::broker::Broker;
use crate::runtime::support::join::join_all;
use logbus_model::{BrokerId, ErrorCode, PartitionId, ProducerId, TRANSACTIONS_TOPIC, Uuid};
use logbus_state::transactions::{Partition, Status, Transaction};
use logbus_wire::messages::sync_partitions::MarkersWithSyncRequest;
use logbus_wire::messages::write_txn_markers::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopic, WritableTxnMarkerTopicResult,
};

/// The time after which an attempt ends, so that the next one skips a replica that has left the ISR meanwhile.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Makes what an ongoing transaction has written so far durable, if its producer needs that.
///
/// # Errors
/// CONCURRENT_TRANSACTIONS if a replica has not synced it, or an error if this broker is not the coordinator. Clients retry
/// after each of these.
pub(crate) async fn sync_if_ongoing(broker: &Arc<Broker>, transactional_id: &str) -> Result<(), ErrorCode> {
    if broker.replicas.synced_topics().is_empty() {
        return Ok(());
    }

    let transaction = match broker.transactions.describe(transactional_id) {
        Ok(transaction) if transaction.status == Status::Ongoing => transaction,
        Ok(_) | Err(ErrorCode::TransactionalIdNotFound) => return Ok(()),
        Err(code) => return Err(code),
    };
    let is_synced = sync_transaction(broker, transactional_id, &transaction).await;
    if is_synced { Ok(()) } else { Err(ErrorCode::ConcurrentTransactions) }
}

/// Has a transaction's coordinator run [`sync_if_ongoing`], and returns whether that succeeded.
pub(crate) async fn request_transaction_sync(broker: &Arc<Broker>, transactional_id: &str) -> bool {
    if broker.replicas.synced_topics().is_empty() {
        return true;
    }

    let index = broker.transactions.engine().partition_of(transactional_id);
    let Some((coordinator, _)) = broker.leader_of(TRANSACTIONS_TOPIC, Uuid::ZERO, index) else { return false };
    if coordinator == broker.id {
        return sync_if_ongoing(broker, transactional_id).await.is_ok();
    }

    let request =
        MarkersWithSyncRequest { transaction_to_sync: Some(transactional_id.to_owned()), ..Default::default() };
    let response = broker.peers.send_keyed(coordinator, transactional_id, &request).await;
    response.is_ok_and(|response| has_no_error(&response.markers))
}

/// Handles another broker's [`request_transaction_sync`].
pub(crate) async fn sync_for_peer(broker: &Arc<Broker>, transactional_id: &str) -> WritableTxnMarkerResult {
    let error = sync_if_ongoing(broker, transactional_id).await.err().unwrap_or(ErrorCode::None);

    let partition_index = broker.transactions.engine().partition_of(transactional_id);
    let partitions = vec![WritableTxnMarkerPartitionResult { partition_index, error_code: error.code() }];
    let topics = vec![WritableTxnMarkerTopicResult { name: TRANSACTIONS_TOPIC.to_owned(), partitions }];
    WritableTxnMarkerResult { producer_id: ProducerId::NONE.get(), topics }
}

/// Makes one attempt to sync what a transaction has written. Returns whether every replica that needs a sync has it.
pub(super) async fn sync_transaction(broker: &Arc<Broker>, transactional_id: &str, transaction: &Transaction) -> bool {
    let topics = broker.replicas.synced_topics();
    if topics.is_empty() {
        return true;
    }

    let producers = broker.replicas.synced_producers();
    let partitions = producers.lock().partitions_to_sync(transactional_id, &transaction.partitions, &topics);
    partitions.is_empty() || sync_in_sync_replicas(broker, partitions).await
}

/// Makes one attempt to sync a transaction's partition of `__transaction_state`. Returns whether it succeeded or is not needed.
pub(super) async fn sync_state(broker: &Arc<Broker>, transactional_id: &str) -> bool {
    let flush_messages = broker.topic_config(&broker.metadata.image(), TRANSACTIONS_TOPIC).flush_messages;
    if flush_messages != 1 && broker.replicas.synced_topics().is_empty() {
        return true;
    }

    let index = broker.transactions.engine().partition_of(transactional_id);
    sync_in_sync_replicas(broker, vec![(TRANSACTIONS_TOPIC.into(), index)]).await
}

async fn sync_in_sync_replicas(broker: &Arc<Broker>, partitions: Vec<Partition>) -> bool {
    let image = broker.metadata.image();
    let mut by_broker: BTreeMap<BrokerId, Vec<Partition>> = BTreeMap::new();
    for (topic, index) in partitions {
        let Some(state) = image.partition(&topic, index) else { continue };
        // Without ELR, the ISR of an offline partition keeps a fenced broker.
        for id in state.isr.iter().filter(|id| image.broker(**id).is_some_and(|member| !member.fenced)) {
            by_broker.entry(*id).or_default().push((Arc::clone(&topic), index));
        }
    }

    let syncs = join_all(by_broker.into_iter().map(|(id, partitions)| request_replica_sync(broker, id, partitions)));
    tokio::time::timeout(TIMEOUT, syncs).await.is_ok_and(|results| results.into_iter().all(|is_synced| is_synced))
}

/// Returns whether a broker has synced its replicas.
async fn request_replica_sync(broker: &Arc<Broker>, id: BrokerId, partitions: Vec<Partition>) -> bool {
    let topics_to_sync = topics_of(&partitions);
    if id == broker.id {
        return has_no_error(&[sync_replicas(broker, topics_to_sync).await]);
    }

    let request = MarkersWithSyncRequest { topics_to_sync, ..Default::default() };
    let response = broker.peers.send_keyed(id, &partitions, &request).await;
    response.is_ok_and(|response| has_no_error(&response.markers))
}

/// A broker that cannot sync on request, such as Apache Kafka, returns no results. Transactions continue without its sync.
fn has_no_error(results: &[WritableTxnMarkerResult]) -> bool {
    let mut partitions = results.iter().flat_map(|result| &result.topics).flat_map(|topic| &topic.partitions);
    partitions.all(|partition| partition.error_code == ErrorCode::None.code())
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
