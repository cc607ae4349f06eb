//! The requests to one leader. They are not retried: the next page tries again, with fresh metadata.
//!
//! They all carry the leader epochs of the page's metadata, so the offsets of a page belong to one version of each log.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::bounded::{Extent, Extents, Leaders, Lookup};
use logbus_client::{
    At, ClientError, Cluster, FetchOptions, Isolation, LastRecords, LastRecordsStart, OffsetAt, PartitionFetch,
    PositionCheck, Target, Validation,
};
use logbus_model::{CollectRows as _, ErrorCode, TimestampMs};
use logbus_wire::messages::fetch::FetchResponse;

/// The part of a page's time in which the last records of the partitions are counted.
const COUNT_TIMEOUT: Duration = Duration::from_secs(3);

/// A leader's response.
pub(super) enum Reply {
    Offsets(Offsets),
    /// The same offsets, with the start of the last records.
    Counted(Offsets),
    Records(FetchResponse),
}

/// The offsets of one partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct LogOffsets {
    pub(super) start: i64,
    /// The last stable offset, or the high watermark for uncommitted records.
    pub(super) end: i64,
    /// The first offset at or after the requested time, or that of the last records, if there is one.
    pub(super) found: Option<i64>,
}

/// The offsets of a leader's partitions.
pub(super) struct Offsets {
    extents: Extents,
    at_time: Option<Lookup>,
    last_records: BTreeMap<At, LastRecordsStart>,
    validations: BTreeMap<At, Validation>,
}

impl Offsets {
    pub(super) fn of(&self, at: &At) -> Result<(Extent, LogOffsets), ErrorCode> {
        if let Some(Validation::Failed(code)) = self.validations.get(at) {
            return Err(*code);
        }

        let extent = self.extents.of(at)?;
        let at_time = self.at_time.as_ref().map(|found| found.of(at)).transpose()?.filter(|offset| *offset >= 0);
        let found = at_time.or(self.last_records.get(at).map(|start| start.offset));
        Ok((extent, LogOffsets { start: extent.start, end: extent.end, found }))
    }

    /// Returns the offset at which a log diverges, if it was truncated below the position of the cursor.
    pub(super) fn divergence(&self, at: &At) -> Option<i64> {
        match self.validations.get(at)? {
            Validation::Truncated(divergence) => Some(divergence.offset),
            Validation::Valid(_) | Validation::Failed(_) => None,
        }
    }

    /// Returns whether the count of a partition's last records did not finish.
    pub(super) fn is_estimate(&self, at: &At) -> bool {
        self.last_records.get(at).is_some_and(|start| !start.is_exact)
    }
}

/// Validates the positions of partitions. Looks up their start and end offsets, and optionally the offsets at a time.
pub(super) async fn offsets(
    cluster: Cluster,
    leader: i32,
    positions: Vec<PositionCheck>,
    time: Option<TimestampMs>,
    isolation: Isolation,
) -> Result<Reply, ClientError> {
    let partitions: Vec<At> = positions.iter().map(|check| check.at.clone()).collect();
    let validations = cluster.validate_positions(leader, &positions).await?;
    let validations = partitions.iter().cloned().zip(validations).to_map();

    let connection = cluster.connection(Target::Broker(leader)).await?;
    let epochs = positions.into_iter().map(|check| (check.at, check.current_epoch)).to_map();
    let leader = Leaders::One { connection: &connection, epochs: &epochs };
    // The page waits for transactions afterwards, so that this leader does not look unresponsive.
    let extents = Extents::take(leader, &partitions, isolation, Duration::ZERO).await?;

    // This lookup comes last, so that finding nothing proves that no record before the end offset is late enough.
    let at_time = match time {
        // Negative timestamps have special meanings.
        Some(time) => Some(leader.look_up(&partitions, OffsetAt::Time(TimestampMs(time.0.max(0))), isolation).await?),
        None => None,
    };
    Ok(Reply::Offsets(Offsets { extents, at_time, last_records: BTreeMap::new(), validations }))
}

/// Adds the start of the last `count` records of `partitions`.
pub(super) async fn count(
    cluster: Cluster,
    mut offsets: Offsets,
    partitions: Vec<At>,
    count: i64,
    isolation: Isolation,
) -> Reply {
    let wanted = partitions.into_iter().filter_map(|at| {
        let log = offsets.extents.of(&at).ok()?.readable();
        Some(LastRecords { at, log, count })
    });
    offsets.last_records = cluster.find_last_records(wanted.collect(), isolation, COUNT_TIMEOUT).await;
    Reply::Counted(offsets)
}

/// Fetches records without waiting for new ones.
pub(super) async fn records(
    cluster: Cluster,
    leader: i32,
    wanted: Vec<PartitionFetch>,
    isolation: Isolation,
) -> Result<Reply, ClientError> {
    let options = FetchOptions { isolation, ..FetchOptions::default() };
    let response = cluster.fetch_once(leader, &wanted, options).await?;
    if response.responses.is_empty() {
        // A client that exceeds its quota gets an empty response, and must wait before the next request (KIP-219).
        tokio::time::sleep(Duration::from_millis(response.throttle_time_ms.max(10).unsigned_abs().into())).await;
    }
    Ok(Reply::Records(response))
}
