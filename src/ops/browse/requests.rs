//! The requests to one leader. They are not retried: the next page tries again, with fresh metadata.

use std::collections::HashMap;
use std::time::Duration;

use logbus_client::{ClientError, Cluster, Connection, Isolation, OffsetAt, Target};
use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use logbus_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};

/// The broker's time limit for looking up an offset in tiered storage.
const LOOKUP_TIMEOUT_MS: i32 = 5_000;

/// A leader's response.
pub(super) enum Reply {
    Offsets(Offsets),
    Records(FetchResponse),
}

/// The offsets of one partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct LogOffsets {
    pub(super) start: i64,
    /// The last stable offset.
    pub(super) end: i64,
    /// The first offset at or after the requested time, if there is one.
    pub(super) at_time: Option<i64>,
}

type Lookup = HashMap<i32, Result<i64, ErrorCode>>;

/// The offsets of a leader's partitions.
pub(super) struct Offsets {
    starts: Lookup,
    ends: Lookup,
    at_time: Option<Lookup>,
}

impl Offsets {
    pub(super) fn of(&self, partition: i32) -> Result<LogOffsets, ErrorCode> {
        let get = |lookup: &Lookup| lookup.get(&partition).copied().unwrap_or(Err(ErrorCode::UnknownServerError));
        let at_time = self.at_time.as_ref().map(get).transpose()?.filter(|offset| *offset >= 0);
        Ok(LogOffsets { start: get(&self.starts)?, end: get(&self.ends)?, at_time })
    }
}

/// Looks up the start and end offsets of partitions, and optionally the offsets at a time.
pub(super) async fn offsets(
    cluster: Cluster,
    leader: i32,
    topic: String,
    partitions: Vec<i32>,
    time: Option<TimestampMs>,
) -> Result<Reply, ClientError> {
    let connection = cluster.connection(Target::Broker(leader)).await?;
    let lookup = |at| list_offsets(&connection, &topic, &partitions, at);
    let (starts, ends) = tokio::try_join!(lookup(OffsetAt::Earliest), lookup(OffsetAt::Latest))?;
    // This lookup comes last, so that finding nothing proves that no record before the end offset is late enough.
    let at_time = match time {
        // Negative timestamps have special meanings.
        Some(time) => Some(lookup(OffsetAt::Time(TimestampMs(time.0.max(0)))).await?),
        None => None,
    };
    Ok(Reply::Offsets(Offsets { starts, ends, at_time }))
}

async fn list_offsets(
    connection: &Connection,
    topic: &str,
    partitions: &[i32],
    at: OffsetAt,
) -> Result<Lookup, ClientError> {
    let partition =
        |&partition_index| ListOffsetsPartition { partition_index, timestamp: at.timestamp(), ..Default::default() };
    let request = ListOffsetsRequest {
        replica_id: -1,
        isolation_level: Isolation::ReadCommitted as i8,
        topics: vec![ListOffsetsTopic {
            name: topic.to_owned(),
            partitions: partitions.iter().map(partition).collect(),
        }],
        timeout_ms: LOOKUP_TIMEOUT_MS,
    };
    let found = connection.send(&request).await?.topics.into_iter().flat_map(|topic| topic.partitions);
    let result = |code: ErrorCode, offset| if code.is_ok() { Ok(offset) } else { Err(code) };
    Ok(found.map(|p| (p.partition_index, result(ErrorCode::from_code(p.error_code), p.offset))).collect())
}

/// Fetches committed records without waiting for new ones.
pub(super) async fn records(
    cluster: Cluster,
    leader: i32,
    topic: String,
    partitions: Vec<FetchPartition>,
) -> Result<Reply, ClientError> {
    let request = FetchRequest {
        max_wait_ms: 0,
        min_bytes: 0,
        // The partitions' own limits bound the response.
        max_bytes: i32::MAX,
        isolation_level: Isolation::ReadCommitted as i8,
        topics: vec![FetchTopic { topic, partitions, ..Default::default() }],
        ..Default::default()
    };
    let response = cluster.connection(Target::Broker(leader)).await?.send(&request).await?;
    ClientError::check(response.error_code, None, || "cannot fetch".to_owned())?;
    if response.responses.is_empty() {
        // A client that exceeds its quota gets an empty response, and must wait before the next request (KIP-219).
        tokio::time::sleep(Duration::from_millis(response.throttle_time_ms.max(10).unsigned_abs().into())).await;
    }
    Ok(Reply::Records(response))
}
