//! Writes transaction markers to the partitions that this broker leads (WriteTxnMarkers).

use std::sync::Arc;
use std::time::Duration;

use crate::runtime::broker::Broker;
use crate::runtime::coordinators::coordinator::Transaction;
use crate::runtime::support::join::join_all;
use logbus_model::{
    ErrorCode, LeaderEpoch, OFFSETS_TOPIC, Offset, PartitionId, ProducerEpoch, ProducerId, TimestampMs,
};
use logbus_state::produce::TransactionTerms;
use logbus_wire::batch::{EndTxnMarker, end_txn_batch};
use logbus_wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
    WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};

/// Writes all markers concurrently, and resolves when each is committed or rejected.
pub(crate) async fn write_markers(broker: &Arc<Broker>, request: WriteTxnMarkersRequest) -> WriteTxnMarkersResponse {
    let markers = join_all(request.markers.into_iter().map(|marker| write(broker, marker))).await;
    WriteTxnMarkersResponse { markers }
}

async fn write(broker: &Arc<Broker>, marker: WritableTxnMarker) -> WritableTxnMarkerResult {
    let transaction = Transaction {
        producer: ProducerId(marker.producer_id),
        epoch: ProducerEpoch(marker.producer_epoch),
        terms: TransactionTerms { ends_epochs: marker.transaction_version >= 2, ticket: None },
    };
    let end = EndTxnMarker { committed: marker.transaction_result, coordinator_epoch: marker.coordinator_epoch };
    let topics = marker.topics.into_iter().map(|topic| async move {
        let partitions = topic.partition_indexes.into_iter().map(|partition_index| {
            let name = &topic.name;
            async move {
                let written = write_to_partition(broker, name, partition_index, transaction, end).await;
                let error_code = written.err().unwrap_or(ErrorCode::None).code();
                WritableTxnMarkerPartitionResult { partition_index, error_code }
            }
        });
        let partitions = join_all(partitions).await;
        WritableTxnMarkerTopicResult { name: topic.name, partitions }
    });
    WritableTxnMarkerResult { producer_id: marker.producer_id, topics: join_all(topics).await }
}

async fn write_to_partition(
    broker: &Arc<Broker>,
    topic: &str,
    index: PartitionId,
    transaction: Transaction,
    end: EndTxnMarker,
) -> Result<(), ErrorCode> {
    if topic == OFFSETS_TOPIC {
        // Go through the group coordinator, which must apply or discard the transaction's offsets.
        return broker.groups.end_transaction(index, transaction, end).await.map_err(|code| match code {
            ErrorCode::NotCoordinator | ErrorCode::CoordinatorLoadInProgress | ErrorCode::CoordinatorNotAvailable => {
                ErrorCode::NotLeaderOrFollower
            }
            other => other,
        });
    }
    let partition = broker.replicas.by_name(topic, index).map_err(|_| ErrorCode::UnknownTopicOrPartition)?;
    let (Transaction { producer, epoch, terms }, now) = (transaction, TimestampMs::now());
    let batch = end_txn_batch(producer, epoch, end, now, Offset::ZERO, LeaderEpoch::NONE);
    let appended = partition.append_under(batch.into(), terms, now)?;
    let Some(commit) = appended.commit else { return Ok(()) };
    let timeout = Duration::from_millis(u64::try_from(broker.config.request_timeout_ms()).unwrap_or(0));
    match tokio::time::timeout(timeout, commit).await {
        Ok(result) => result.unwrap_or(Err(ErrorCode::NotLeaderOrFollower)),
        Err(_) => Err(ErrorCode::RequestTimedOut),
    }
}
