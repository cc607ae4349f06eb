//! A fetcher's requests to the leader, and what their responses mean.

use std::sync::Arc;
use std::time::Duration;

use crate::runtime::partitions::partition::{LeaderResponse, Partition};
use crate::runtime::partitions::replicas::Replicas;
use crate::runtime::support::log_limit::limited;
use logbus_client::{ClientError, Connection, api_versions_request};
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, Offset};
use logbus_state::replication::FetchOutcome;
use logbus_wire::messages::fetch::{EpochEndOffset, FetchRequest, FetchResponse, PartitionData};
use logbus_wire::messages::list_offsets::ListOffsetsRequest;

/// The first Fetch version with topic ids.
const MIN_FETCH_VERSION: i16 = 13;

/// The reason why a request failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum FetchFailure {
    #[error("the leader is not registered with listener {0}")]
    NoEndpoint(String),
    #[error("the leader does not support Fetch version 13 or later (topic ids)")]
    TooOld,
    #[error(transparent)]
    Client(#[from] ClientError),
}

pub(super) async fn send_fetch(
    connection: &Connection,
    request: &FetchRequest,
    timeout: Duration,
) -> Result<FetchResponse, FetchFailure> {
    Ok(connection.send_in(request, fetch_version(connection)?, timeout).await?)
}

/// Sends a sync report behind the fetch that is waiting on this connection.
pub(super) fn send_sync_report(connection: &Connection, report: &FetchRequest) {
    // If the connection fails, the fetch reports that.
    if let Ok(version) = fetch_version(connection) {
        let _ = connection.queue_unanswered(report, version);
    }
}

fn fetch_version(connection: &Connection) -> Result<i16, FetchFailure> {
    let version = connection.versions().pick::<FetchRequest>(i16::MAX);
    version.filter(|version| *version >= MIN_FETCH_VERSION).ok_or(FetchFailure::TooOld)
}

/// Asks the leader to respond to the fetch that is waiting on this connection. Apache Kafka lets it wait.
pub(super) fn end_wait(connection: &Connection, timeout: Duration) {
    let connection = connection.clone();
    // If the connection fails, the fetch reports that.
    logbus_tasks::spawn(async move { drop(connection.send_within(&api_versions_request(), timeout).await) });
}

/// Sends a ListOffsets request and returns the offset or the partition's error code.
pub(super) async fn list_offset(
    connection: &Connection,
    request: &ListOffsetsRequest,
    timeout: Duration,
) -> Result<Result<Offset, ErrorCode>, FetchFailure> {
    let response = connection.send_within(request, timeout).await?;
    let found = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
    Ok(match found.map(|found| (ErrorCode::from_code(found.error_code), found.offset)) {
        Some((ErrorCode::None, offset)) if offset >= 0 => Ok(Offset(offset)),
        Some((ErrorCode::None, _)) | None => Err(ErrorCode::UnknownServerError),
        Some((code, _)) => Err(code),
    })
}

pub(super) fn leader_response(data: PartitionData) -> LeaderResponse {
    let EpochEndOffset { epoch, end_offset } = data.diverging_epoch;
    let diverging = (end_offset >= 0).then_some((LeaderEpoch(epoch), Offset(end_offset)));
    LeaderResponse {
        outcome: FetchOutcome { error: ErrorCode::from_code(data.error_code), diverging },
        high_watermark: Offset(data.high_watermark),
        log_start: Offset(data.log_start_offset),
        records: data.records.unwrap_or_default(),
    }
}

/// Handles OFFSET_MOVED_TO_TIERED_STORAGE. Returns whether tiered storage has taken over the partition for now.
#[cold]
pub(super) fn start_from_tiered_storage(
    replicas: &Replicas,
    partition: &Arc<Partition>,
    leader: BrokerId,
    epoch: LeaderEpoch,
) -> bool {
    let Some(tiering) = replicas.tiering() else {
        limited!(error, partition = %partition.name(), "the replica cannot catch up, because its next records are in tiered storage. Give this broker the leader's remote.log.storage.system.enable and logbus.remote.storage.url");
        return false;
    };
    tiering.start_follower(Arc::clone(partition), leader, epoch);
    true
}
