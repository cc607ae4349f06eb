//! Fetch (1) and FetchSnapshot (59) on the controller listener, which observers use to replicate the metadata log
//! (KIP-595, KIP-630).

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, timeout_at};

use super::call::Call;
use super::vote::{Replica, catch_up_with_epoch};
use crate::runtime::broker::Broker;
use crate::runtime::cluster::quorum::{FollowerFetch, MetadataFetchResult};
use logbus_log::LogError;
use logbus_log::storage::{CheckpointName, METADATA_DIR};
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, Offset, Uuid};
use logbus_wire::messages::fetch::{
    EpochEndOffset, FetchPartition, FetchRequest, FetchResponse, FetchTopic, FetchableTopicResponse, LeaderIdAndEpoch,
    NodeEndpoint, PartitionData, SnapshotId,
};
use logbus_wire::messages::fetch_snapshot::{
    self, FetchSnapshotRequest, FetchSnapshotRequestPartitionSnapshot, FetchSnapshotResponse,
    FetchSnapshotResponsePartitionSnapshot, FetchSnapshotResponseSnapshotId, FetchSnapshotResponseTopicSnapshot,
};

/// The only topic that controllers serve.
const METADATA_TOPIC: &str = "__cluster_metadata";
/// Maximum number of bytes in one response.
const MAX_RESPONSE_BYTES: usize = 8 << 20;

/// Returns the quorum leader, and its host and port on the listener of the request.
pub(super) fn leader_endpoint(broker: &Broker, call: &Call) -> Option<(BrokerId, String, i32)> {
    let (id, address) = broker.controller.quorum().leader_endpoint(&call.origin.listener)?;
    let (host, port) = address.rsplit_once(':')?;
    Some((id, host.to_owned(), port.parse().ok()?))
}

fn leader(broker: &Broker) -> LeaderIdAndEpoch {
    let now = *broker.controller.leadership().borrow();
    LeaderIdAndEpoch { leader_id: now.leader.unwrap_or(BrokerId::NONE).get(), leader_epoch: now.epoch.get() }
}

/// Handles Fetch, waiting up to `max_wait_ms` for new records.
pub(crate) async fn fetch(broker: Arc<Broker>, call: Call, request: FetchRequest) -> FetchResponse {
    let refuse = |code: ErrorCode| FetchResponse { error_code: code.code(), ..FetchResponse::default() };
    if request.cluster_id.as_deref().is_some_and(|id| id != broker.cluster_id) {
        return refuse(ErrorCode::InconsistentClusterId);
    }
    let is_metadata = |topic: &FetchTopic| topic.topic == METADATA_TOPIC || topic.topic_id == Uuid::METADATA_TOPIC;
    let [topic] = &request.topics[..] else { return refuse(ErrorCode::InvalidRequest) };
    let [partition] = &topic.partitions[..] else { return refuse(ErrorCode::InvalidRequest) };
    let mut data = PartitionData {
        partition_index: partition.partition,
        high_watermark: -1,
        current_leader: leader(&broker),
        ..PartitionData::default()
    };
    if !is_metadata(topic) || partition.partition != 0 {
        data.error_code = ErrorCode::UnknownTopicOrPartition.code();
    } else if let Err(code) = check_epoch(partition, &data.current_leader) {
        data.error_code = code.code();
        let replica = Replica {
            id: replica_id(&request),
            directory_id: partition.replica_directory_id,
            epoch: partition.current_leader_epoch,
        };
        catch_up_with_epoch(&broker, replica).await;
    } else {
        read(&broker, &request, partition, &mut data).await;
    }
    let endpoint = leader_endpoint(&broker, &call);
    let endpoint = endpoint.map(|(id, host, port)| NodeEndpoint { node_id: id.get(), host, port, rack: None });
    let result =
        FetchableTopicResponse { topic: topic.topic.clone(), topic_id: topic.topic_id, partitions: vec![data] };
    FetchResponse {
        responses: vec![result],
        node_endpoints: endpoint.into_iter().collect(),
        ..FetchResponse::default()
    }
}

/// Checks the request's leader epoch. A newer epoch is one that this node has not learned of yet.
fn check_epoch(partition: &FetchPartition, leader: &LeaderIdAndEpoch) -> Result<(), ErrorCode> {
    let requested = partition.current_leader_epoch;
    if requested >= 0 && requested < leader.leader_epoch {
        return Err(ErrorCode::FencedLeaderEpoch);
    }
    if requested > leader.leader_epoch {
        return Err(ErrorCode::UnknownLeaderEpoch);
    }
    Ok(())
}

fn replica_id(request: &FetchRequest) -> BrokerId {
    BrokerId(if request.replica_state.replica_id >= 0 { request.replica_state.replica_id } else { request.replica_id })
}

async fn read(broker: &Broker, request: &FetchRequest, partition: &FetchPartition, data: &mut PartitionData) {
    let fetch = FollowerFetch {
        id: replica_id(request),
        directory_id: partition.replica_directory_id,
        from: Offset(partition.fetch_offset.max(0)),
        last_epoch: LeaderEpoch(partition.last_fetched_epoch),
        most: usize::try_from(partition.partition_max_bytes.min(request.max_bytes))
            .unwrap_or(0)
            .clamp(1, MAX_RESPONSE_BYTES),
    };
    let wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
    let deadline = Instant::now() + wait;
    let mut leadership = broker.controller.leadership();
    let quorum = broker.controller.quorum();
    loop {
        leadership.borrow_and_update();
        let stretch = match quorum.read_committed(&fetch) {
            Ok(stretch) => stretch,
            Err(error) => return set_storage_error(data, &error),
        };
        match stretch {
            MetadataFetchResult::Batches { bytes, high_watermark, log_start } => {
                if bytes.is_empty() && Instant::now() < deadline {
                    // Applied records are published, so the image's offset signals that more are available.
                    let more = broker.metadata.wait_published(fetch.from.max(high_watermark));
                    let _ = tokio::select! {
                        waited = timeout_at(deadline, more) => waited,
                        _ = leadership.changed() => Ok(()),
                    };
                    // An image is published slightly before the engine marks its records as applied.
                    tokio::time::sleep(Duration::from_millis(1)).await;
                    continue;
                }
                data.records = Some(bytes);
                data.high_watermark = high_watermark.get();
                data.log_start_offset = log_start.get();
            }
            MetadataFetchResult::Diverging { epoch, end } => {
                data.diverging_epoch = EpochEndOffset { epoch: epoch.get(), end_offset: end.get() };
                data.high_watermark = 0;
            }
            MetadataFetchResult::Snapshot(name) => {
                data.snapshot_id = SnapshotId { end_offset: name.end.get(), epoch: name.epoch.get() };
                data.high_watermark = 0;
            }
            MetadataFetchResult::NotHere => {
                // A voter that runs Apache Kafka repeats its fetch at once, until it learns of another leader. That would
                // take CPU time from the election that it needs.
                let is_voter = quorum.voters().borrow().iter().flatten().any(|voter| voter.id == fetch.id);
                let has_leader = leadership.borrow().working_leader(broker.id).is_some();
                if is_voter && !has_leader && matches!(timeout_at(deadline, leadership.changed()).await, Ok(Ok(()))) {
                    continue;
                }
                data.error_code = ErrorCode::NotLeaderOrFollower.code();
            }
        }
        data.current_leader = leader(broker);
        return;
    }
}

fn set_storage_error(data: &mut PartitionData, error: &LogError) {
    tracing::error!("cannot read the metadata log: {error}");
    data.error_code = ErrorCode::KafkaStorageError.code();
}

/// Handles FetchSnapshot, which returns a chunk of a snapshot file.
pub(crate) async fn fetch_snapshot(
    broker: Arc<Broker>,
    _: Call,
    request: FetchSnapshotRequest,
) -> FetchSnapshotResponse {
    let refuse =
        |code: ErrorCode| FetchSnapshotResponse { error_code: code.code(), ..FetchSnapshotResponse::default() };
    if request.cluster_id.as_deref().is_some_and(|id| id != broker.cluster_id) {
        return refuse(ErrorCode::InconsistentClusterId);
    }
    let [topic] = &request.topics[..] else { return refuse(ErrorCode::InvalidRequest) };
    let [partition] = &topic.partitions[..] else { return refuse(ErrorCode::InvalidRequest) };
    let now = leader(&broker);
    let mut result = FetchSnapshotResponsePartitionSnapshot {
        index: partition.partition,
        snapshot_id: FetchSnapshotResponseSnapshotId {
            end_offset: partition.snapshot_id.end_offset,
            epoch: partition.snapshot_id.epoch,
        },
        current_leader: fetch_snapshot::LeaderIdAndEpoch { leader_id: now.leader_id, leader_epoch: now.leader_epoch },
        position: partition.position,
        ..FetchSnapshotResponsePartitionSnapshot::default()
    };
    let limit = usize::try_from(request.max_bytes).unwrap_or(0).clamp(1, MAX_RESPONSE_BYTES);
    let outcome = if topic.name != METADATA_TOPIC || partition.partition != 0 {
        Err(ErrorCode::UnknownTopicOrPartition)
    } else if !broker.controller.leadership().borrow().active {
        Err(ErrorCode::NotLeaderOrFollower)
    } else {
        read_snapshot_chunk(&broker, partition, limit)
    };
    match outcome {
        Ok((size, bytes)) => (result.size, result.unaligned_records) = (size, bytes),
        Err(code) => result.error_code = code.code(),
    }
    let topics = vec![FetchSnapshotResponseTopicSnapshot { name: topic.name.clone(), partitions: vec![result] }];
    FetchSnapshotResponse { topics, ..FetchSnapshotResponse::default() }
}

fn read_snapshot_chunk(
    broker: &Broker,
    requested: &FetchSnapshotRequestPartitionSnapshot,
    max_bytes: usize,
) -> Result<(i64, Bytes), ErrorCode> {
    let name = CheckpointName {
        end: Offset(requested.snapshot_id.end_offset),
        epoch: LeaderEpoch(requested.snapshot_id.epoch),
    };
    let path = broker.config.metadata_log_dir().join(METADATA_DIR).join(name.file_name());
    // The snapshot may have been replaced by a newer one. The observer then starts over with a Fetch.
    let file = File::open(&path).map_err(|_| ErrorCode::SnapshotNotFound)?;
    let size = file.metadata().map_err(|_| ErrorCode::KafkaStorageError)?.len();
    let position =
        u64::try_from(requested.position).ok().filter(|at| *at < size).ok_or(ErrorCode::PositionOutOfRange)?;
    let mut bytes = vec![0; usize::try_from(size - position).unwrap_or(usize::MAX).min(max_bytes)];
    file.read_exact_at(&mut bytes, position).map_err(|_| ErrorCode::KafkaStorageError)?;
    Ok((i64::try_from(size).unwrap_or(i64::MAX), bytes.into()))
}
