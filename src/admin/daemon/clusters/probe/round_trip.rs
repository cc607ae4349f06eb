//! Produces one record and consumes it.
//!
//! The fetch starts at the offset in the acknowledgement. The probe therefore needs no group, and ignores the records
//! of other daemons. A produce request is never retried, because a retry would hide the failure.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::Target;
use logbus_client::{self as client, AbortedTransactions, Cluster, FetchOptions, PartitionFetch, for_each_record};
use logbus_model::TimestampMs;
use logbus_ops::Refusal;
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use logbus_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

/// The time that the leader waits for its followers.
const REPLICATION_TIMEOUT_MS: i32 = 5_000;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(6);
/// The time after which an acknowledged record counts as lost. It covers a failover of the leader.
const LOST_AFTER: Duration = Duration::from_secs(30);
const FETCH_WAIT: Duration = Duration::from_millis(500);
const FETCH_BYTES: i32 = 1 << 10;
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Produces a record with `acks=all`. Returns when it was sent, which excludes connecting, and its offset.
pub(super) async fn produce(
    client: &Cluster,
    topic: &str,
    target: Target,
    value: &str,
) -> Result<(Instant, i64), String> {
    let failed = |cause: &dyn std::fmt::Display| format!("cannot produce to {topic}-{}: {cause}", target.partition);
    let mut batch = BatchBuilder::new(BuilderOptions::default());
    batch.append(&RecordToWrite { timestamp: TimestampMs::now(), value: Some(value.as_bytes()), ..Default::default() });
    let records = Some(batch.build().map_err(|error| failed(&error))?.into());
    let partition_data = vec![PartitionProduceData { index: target.partition, records }];
    let request = ProduceRequest {
        transactional_id: None,
        acks: -1,
        timeout_ms: REPLICATION_TIMEOUT_MS,
        topic_data: vec![TopicProduceData { name: topic.to_owned(), partition_data, ..Default::default() }],
    };
    let connection = client.connection(client::Target::Broker(target.broker)).await.map_err(|error| failed(&error))?;
    let sent = Instant::now();
    let response = connection.send_within(&request, REQUEST_TIMEOUT).await.map_err(|error| failed(&error))?;
    let result = response.responses.into_iter().flat_map(|topic| topic.partition_responses).next();
    let result = result.ok_or_else(|| failed(&"the response lacks the partition"))?;
    Refusal::check(result.error_code, result.error_message).map_err(|refusal| failed(&refusal.text()))?;
    Ok((sent, result.base_offset))
}

/// Fetches until the record with this offset and value arrives, from whichever broker leads the partition by then.
pub(super) async fn consume(
    client: &Cluster,
    topic: &str,
    target: Target,
    offset: i64,
    value: &str,
) -> Result<(), String> {
    let mut cause = "the leader did not return it".to_owned();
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
    match timeout(LOST_AFTER, attempts).await {
        Ok(true) => return Ok(()),
        Ok(false) => cause = "the log has another record at its offset".to_owned(),
        Err(_) => {}
    }
    Err(format!("cannot consume an acknowledged record from {topic}-{}: {cause}", target.partition))
}

/// Returns whether the record at an offset has this value, or `None` if there is none yet.
async fn fetch(client: &Cluster, topic: &str, from: Target, offset: i64, value: &str) -> Result<Option<bool>, String> {
    let wanted = [PartitionFetch::new((topic.to_owned(), from.partition), offset, FETCH_BYTES)];
    let options =
        FetchOptions { max_wait: FETCH_WAIT, min_bytes: 1, timeout: Some(REQUEST_TIMEOUT), ..Default::default() };
    let response = client.fetch_once(from.broker, &wanted, options).await.map_err(|error| error.to_string())?;
    let Some(data) = response.responses.into_iter().flat_map(|topic| topic.partitions).next() else { return Ok(None) };
    Refusal::check(data.error_code, None).map_err(|refusal| refusal.text().to_owned())?;

    let mut is_same = None;
    let records = data.records.unwrap_or_default();
    for_each_record(topic, &records, offset, &AbortedTransactions::default(), |record| {
        is_same = Some(record.value == Some(value.as_bytes()));
        false
    })
    .map_err(|error| error.to_string())?;
    Ok(is_same)
}
