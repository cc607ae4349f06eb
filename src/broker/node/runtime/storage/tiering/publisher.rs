//! Writes events to `__remote_log_metadata`.

use std::time::Duration;

use super::{StepError, Tiering, check};
use crate::runtime::broker::Broker;
use logbus_model::{ErrorCode, Offset, PartitionId, TimestampMs};
use logbus_tiering::{Event, METADATA_TOPIC};
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use logbus_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

/// How long an event may take to be committed and to arrive in the catalog.
const TIMEOUT: Duration = Duration::from_secs(30);
const PRODUCE_TIMEOUT_MS: i32 = 10_000;
const BACKOFF: Duration = Duration::from_millis(200);

impl Tiering {
    /// Commits events of one partition as one batch, and waits until the catalog has them. After an error they may still
    /// be committed later.
    pub(super) async fn publish(&self, broker: &Broker, events: &[Event]) -> Result<(), StepError> {
        let Some(first) = events.first() else { return Ok(()) };
        let index = self.metadata.read().index_of(first.partition().key()).ok_or(StepError::Superseded)?;
        let mut last_error = None;
        let commit = async {
            let offset = loop {
                match self.produce(broker, index, events).await {
                    Ok(offset) => break offset,
                    Err(StepError::Code(code)) if !code.is_retriable() => return Err(code.to_string()),
                    Err(error) => last_error = Some(error.to_string()),
                }
                tokio::time::sleep(BACKOFF).await;
            };
            self.reach(index, offset.next()).await;
            Ok(())
        };
        let outcome = tokio::time::timeout(TIMEOUT, commit).await;
        let outcome = outcome.unwrap_or_else(|_| Err(last_error.unwrap_or_else(|| "timed out".to_owned())));
        outcome.map_err(|reason| StepError::Other(format!("cannot write to {METADATA_TOPIC}-{index}: {reason}")))
    }

    async fn produce(&self, broker: &Broker, index: PartitionId, events: &[Event]) -> Result<Offset, StepError> {
        let topic_id = self.metadata.read().topic_id;
        let (leader, _) =
            broker.leader_hint("", topic_id, index).ok_or(StepError::Code(ErrorCode::LeaderNotAvailable))?;
        let mut batch = BatchBuilder::new(BuilderOptions::default());
        for event in events {
            batch.append(&RecordToWrite {
                timestamp: TimestampMs::now(),
                value: Some(&event.encode()),
                ..Default::default()
            });
        }
        let records = Some(batch.build().map_err(|error| StepError::Other(error.to_string()))?.into());
        let partition_data = vec![PartitionProduceData { index, records }];
        let topic_data = vec![TopicProduceData { name: METADATA_TOPIC.to_owned(), topic_id, partition_data }];
        let request = ProduceRequest { transactional_id: None, acks: -1, timeout_ms: PRODUCE_TIMEOUT_MS, topic_data };
        let response = broker.peers.send_keyed(leader, (METADATA_TOPIC, index), &request).await?;
        let result = response.responses.into_iter().flat_map(|topic| topic.partition_responses).next();
        let result = result.ok_or(StepError::Code(ErrorCode::UnknownServerError))?;
        check(result.error_code).map(|()| Offset(result.base_offset))
    }
}
