//! Building Produce requests and classifying their errors.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::ProducerConfig;
use super::partition_queue::{Batch, PartitionQueue};
use crate::ClientError;
use logbus_model::ErrorCode;
use logbus_wire::messages::produce::{
    PartitionProduceData, PartitionProduceResponse, ProduceRequest, ProduceResponse, TopicProduceData,
};

pub(super) fn is_out_of_order(error: &ClientError) -> bool {
    error.code() == Some(ErrorCode::OutOfOrderSequenceNumber)
}

pub(super) fn can_retry(error: &ClientError, batch: &Batch, queue: &PartitionQueue) -> bool {
    match error {
        error if is_out_of_order(error) => !queue.is_oldest(batch),
        // The brokers have not completed the previous transaction yet.
        ClientError::Refused { code: ErrorCode::ConcurrentTransactions, .. } => true,
        ClientError::Refused { code, .. } => code.is_retriable(),
        other => other.is_outage(),
    }
}

pub(super) fn find<'a>(
    response: &'a ProduceResponse,
    topic: &str,
    partition: i32,
) -> Option<&'a PartitionProduceResponse> {
    let topic = response.responses.iter().find(|t| t.name == topic)?;
    topic.partition_responses.iter().find(|p| p.index == partition)
}

pub(super) fn request(batches: &[(String, i32, Batch)], config: &ProducerConfig) -> ProduceRequest {
    let mut topics: BTreeMap<&str, Vec<PartitionProduceData>> = BTreeMap::new();
    for (topic, index, batch) in batches {
        let records: Bytes = batch.bytes.clone();
        topics.entry(topic).or_default().push(PartitionProduceData { index: *index, records: Some(records) });
    }
    let topic = |(name, partition_data): (&str, _)| TopicProduceData {
        name: name.to_owned(),
        partition_data,
        ..Default::default()
    };
    ProduceRequest {
        transactional_id: config.transactional_id.clone(),
        acks: config.acks,
        timeout_ms: config.request_timeout_ms,
        topic_data: topics.into_iter().map(topic).collect(),
    }
}
