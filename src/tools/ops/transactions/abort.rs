//! Aborts transactions that their producers do not complete.

use crate::Result;
use logbus_client::{ClientError, Cluster, Target};
use logbus_model::ErrorCode;
use logbus_wire::messages::init_producer_id::InitProducerIdRequest;
use logbus_wire::messages::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest};

/// The open transaction to abort in a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AbortSpec {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The producer ID.
    pub producer_id: i64,
    /// The producer epoch.
    pub producer_epoch: i16,
    /// The coordinator epoch for the marker. It must not be lower than that of the last marker.
    pub coordinator_epoch: i32,
}

/// Writes an abort marker to the partition's leader, as a coordinator would. Requires permissions on the cluster
/// resource.
///
/// # Errors
/// [`crate::OpsError`] if the leader is unreachable or rejects the request.
pub async fn abort(cluster: &Cluster, spec: &AbortSpec) -> Result<()> {
    let topic = cluster.topic(&spec.topic, true).await?;
    let about = || format!("cannot abort the transaction in {}-{}", spec.topic, spec.partition);
    let Some(partition) = topic.partitions.iter().find(|p| p.index == spec.partition) else {
        return Err(ClientError::refused(about(), ErrorCode::UnknownTopicOrPartition, None).into());
    };
    if partition.leader < 0 {
        return Err(ClientError::refused(about(), ErrorCode::LeaderNotAvailable, None).into());
    }
    let marker = WritableTxnMarker {
        producer_id: spec.producer_id,
        producer_epoch: spec.producer_epoch,
        transaction_result: false,
        topics: vec![WritableTxnMarkerTopic { name: spec.topic.clone(), partition_indexes: vec![spec.partition] }],
        coordinator_epoch: spec.coordinator_epoch,
        ..Default::default()
    };
    let request = WriteTxnMarkersRequest { markers: vec![marker] };
    let response = cluster.request(Target::Broker(partition.leader), &request).await?;
    let codes: Vec<i16> = response
        .markers
        .iter()
        .flat_map(|m| m.topics.iter().flat_map(|t| t.partitions.iter().map(|p| p.error_code)))
        .collect();
    let [code] = codes[..] else {
        return Err(ClientError::refused(about(), ErrorCode::UnknownServerError, None).into());
    };
    Ok(ClientError::check(code, None, about)?)
}

/// Ends the open transaction of a transactional ID by initializing a new producer with that ID. This fences the current
/// producer.
pub async fn terminate(cluster: &Cluster, transactional_id: &str) -> Result<()> {
    let timeout = cluster.config().request_timeout.as_millis();
    let request = InitProducerIdRequest {
        transactional_id: Some(transactional_id.to_owned()),
        transaction_timeout_ms: i32::try_from(timeout).unwrap_or(i32::MAX),
        ..Default::default()
    };
    let mut backoff = logbus_client::Backoff::new(cluster.config());
    loop {
        let response = cluster.request(Target::Transaction(transactional_id), &request).await?;
        // The coordinator is still completing the transaction.
        let busy = ErrorCode::from_code(response.error_code) == ErrorCode::ConcurrentTransactions;
        if busy && backoff.pause().await {
            continue;
        }
        let about = || format!("cannot end the transaction of {transactional_id}");
        return Ok(ClientError::check(response.error_code, None, about)?);
    }
}
