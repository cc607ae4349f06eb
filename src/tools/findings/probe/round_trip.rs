//! Produces one record and consumes it.
//!
//! The fetch starts at the offset in the acknowledgement. The probe therefore needs no group, and ignores the records
//! of other daemons. A produce request is never retried, because a retry would hide the failure.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use logbus_client::{
    self as client, AbortedTransactions, ClientError, Cluster, ErrorKind, FetchOptions, PartitionFetch, for_each_record,
};
use logbus_model::TimestampMs;
use logbus_ops::Refusal;
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use logbus_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

/// The time that the leader waits for its followers.
const REPLICATION_TIMEOUT_MS: i32 = 5_000;
/// The time that the probe waits for a response.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(6);
const FETCH_WAIT: Duration = Duration::from_millis(500);
const FETCH_BYTES: i32 = 1 << 10;
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// A partition, and the broker that a record for it was sent to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Target {
    /// The ID of the broker.
    pub broker: i32,
    /// The index of the partition.
    pub partition: i32,
}

/// The reason why a record failed or was lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeError {
    /// The description.
    pub text: String,
    /// Whether the probe's principal lacks an ACL, which says nothing about the broker.
    pub is_denied: bool,
}

impl ProbeError {
    /// Creates the error for a partition that is offline.
    pub fn no_leader(topic: &str, target: Target) -> ProbeError {
        ProbeError::other(format!("{topic}-{} has no leader", target.partition))
    }

    fn other(text: impl Into<String>) -> ProbeError {
        ProbeError { text: text.into(), is_denied: false }
    }

    fn about(self, action: &str) -> ProbeError {
        ProbeError { text: format!("{action}: {}", self.text), ..self }
    }
}

impl From<ClientError> for ProbeError {
    fn from(error: ClientError) -> ProbeError {
        ProbeError { text: error.to_string(), is_denied: error.kind() == ErrorKind::Denied }
    }
}

impl From<Refusal> for ProbeError {
    fn from(refusal: Refusal) -> ProbeError {
        ProbeError { text: refusal.text().to_owned(), is_denied: refusal.kind() == ErrorKind::Denied }
    }
}

/// Produces a record with `acks=all`. Returns when it was sent, which excludes connecting, and its offset.
///
/// # Errors
/// [`ProbeError`] if the record was not acknowledged.
pub async fn produce(client: &Cluster, topic: &str, target: Target, value: &str) -> Result<(Instant, i64), ProbeError> {
    let result = send(client, topic, target, value).await;
    result.map_err(|error| error.about(&format!("cannot produce to {topic}-{}", target.partition)))
}

async fn send(client: &Cluster, topic: &str, target: Target, value: &str) -> Result<(Instant, i64), ProbeError> {
    let mut batch = BatchBuilder::new(BuilderOptions::default());
    batch.append(&RecordToWrite { timestamp: TimestampMs::now(), value: Some(value.as_bytes()), ..Default::default() });
    let records = Some(batch.build().map_err(|error| ProbeError::other(error.to_string()))?.into());
    let partition_data = vec![PartitionProduceData { index: target.partition, records }];
    let request = ProduceRequest {
        transactional_id: None,
        acks: -1,
        timeout_ms: REPLICATION_TIMEOUT_MS,
        topic_data: vec![TopicProduceData { name: topic.to_owned(), partition_data, ..Default::default() }],
    };

    let connection = client.connection(client::Target::Broker(target.broker)).await?;
    let sent = Instant::now();
    let response = connection.send_within(&request, REQUEST_TIMEOUT).await?;

    let result = response.responses.into_iter().flat_map(|topic| topic.partition_responses).next();
    let result = result.ok_or_else(|| ProbeError::other("the response lacks the partition"))?;
    Refusal::check(result.error_code, result.error_message)?;
    Ok((sent, result.base_offset))
}

/// Fetches until the record with this offset and value arrives, from whichever broker leads the partition by then.
///
/// # Errors
/// [`ProbeError`] if it has not arrived after `lost_after`.
pub async fn consume(
    client: &Cluster,
    topic: &str,
    target: Target,
    offset: i64,
    value: &str,
    lost_after: Duration,
) -> Result<(), ProbeError> {
    let mut cause = ProbeError::other("the leader did not return it");
    let attempts = async {
        let mut from = target;
        loop {
            match fetch(client, topic, from, offset, value).await {
                Ok(Some(is_same)) => return is_same,
                Ok(None) => {}
                Err(error) => cause = error,
            }
            sleep(RETRY_DELAY).await;
            // If this fails, the next fetch fails too, and reports the cause.
            let _ = client.refresh_leaders(&[topic.to_owned()]).await;
            from.broker = client.leader(topic, from.partition).unwrap_or(from.broker);
        }
    };

    match timeout(lost_after, attempts).await {
        Ok(true) => return Ok(()),
        Ok(false) => cause = ProbeError::other("the log has another record at its offset"),
        Err(_) => {}
    }
    Err(cause.about(&format!("cannot consume an acknowledged record from {topic}-{}", target.partition)))
}

/// Returns whether the record at an offset has this value, or `None` if there is none yet.
async fn fetch(
    client: &Cluster,
    topic: &str,
    from: Target,
    offset: i64,
    value: &str,
) -> Result<Option<bool>, ProbeError> {
    let wanted = [PartitionFetch::new((topic.to_owned(), from.partition), offset, FETCH_BYTES)];
    let options =
        FetchOptions { max_wait: FETCH_WAIT, min_bytes: 1, timeout: Some(REQUEST_TIMEOUT), ..Default::default() };
    let response = client.fetch_once(from.broker, &wanted, options).await?;
    let Some(data) = response.responses.into_iter().flat_map(|topic| topic.partitions).next() else { return Ok(None) };
    Refusal::check(data.error_code, None)?;

    let mut is_same = None;
    let records = data.records.unwrap_or_default();
    for_each_record(topic, &records, offset, &AbortedTransactions::default(), |record| {
        is_same = Some(record.value == Some(value.as_bytes()));
        false
    })
    .map_err(|error| ProbeError::other(error.to_string()))?;
    Ok(is_same)
}
