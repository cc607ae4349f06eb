//! The requests to one leader. They are not retried: the next page tries again, with fresh metadata.

use std::time::Duration;

use crate::bounded::{Extent, Extents, Leaders, Lookup};
use logbus_client::{At, ClientError, Cluster, Isolation, OffsetAt, Target};
use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};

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

/// The offsets of a leader's partitions.
pub(super) struct Offsets {
    extents: Extents,
    at_time: Option<Lookup>,
}

impl Offsets {
    pub(super) fn of(&self, at: &At) -> Result<(Extent, LogOffsets), ErrorCode> {
        let extent = self.extents.of(at)?;
        let at_time = self.at_time.as_ref().map(|found| found.of(at)).transpose()?.filter(|offset| *offset >= 0);
        Ok((extent, LogOffsets { start: extent.start, end: extent.end, at_time }))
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
    let leader = Leaders::One(&connection);
    let isolation = Isolation::ReadCommitted;
    let partitions: Vec<At> = partitions.into_iter().map(|index| (topic.clone(), index)).collect();
    // The page waits for transactions afterwards, so that this leader does not look unresponsive.
    let extents = Extents::take(leader, &partitions, isolation, Duration::ZERO).await?;
    // This lookup comes last, so that finding nothing proves that no record before the end offset is late enough.
    let at_time = match time {
        // Negative timestamps have special meanings.
        Some(time) => Some(leader.look_up(&partitions, OffsetAt::Time(TimestampMs(time.0.max(0))), isolation).await?),
        None => None,
    };
    Ok(Reply::Offsets(Offsets { extents, at_time }))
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
