//! Builds a follower's Fetch and ListOffsets requests.

use super::ReplicationSettings;
use logbus_model::{LeaderEpoch, Offset, PartitionId, TopicPartition, Uuid};
use logbus_state::fetch_session::PartitionFetchParams;
use logbus_state::partition::FollowerFetch;
use logbus_state::replication::{Position, ReplicaKey, SessionFetch};
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, ForgottenTopic, ReplicaState};
use logbus_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};

/// Returns the fetch parameters for one partition. `synced_offset` is set if the log has records that it may not acknowledge.
pub(super) fn want(
    position: &Position,
    synced_offset: Option<Offset>,
    log_start: Offset,
    settings: &ReplicationSettings,
) -> PartitionFetchParams {
    PartitionFetchParams {
        current_leader_epoch: position.leader_epoch.get(),
        fetch_offset: position.offset.get(),
        synced_offset: synced_offset.unwrap_or(Offset::NONE).get(),
        last_fetched_epoch: position.last_epoch.get(),
        log_start_offset: log_start.get(),
        max_bytes: settings.partition_max_bytes,
    }
}

/// Returns the fetch parameters that report a full disk, and ask for as few records as possible.
pub(super) const fn without_space(want: PartitionFetchParams) -> PartitionFetchParams {
    PartitionFetchParams { log_start_offset: FollowerFetch::OUT_OF_SPACE.0, max_bytes: 0, ..want }
}

/// Returns the position that was sent in a request.
pub(super) const fn position(want: &PartitionFetchParams) -> Position {
    Position {
        leader_epoch: LeaderEpoch(want.current_leader_epoch),
        offset: Offset(want.fetch_offset),
        last_epoch: LeaderEpoch(want.last_fetched_epoch),
    }
}

/// Groups items by topic. Each topic's partitions must be adjacent.
fn by_topic<T, P>(
    items: impl IntoIterator<Item = (Uuid, P)>,
    topic: impl Fn(Uuid) -> T,
    add: impl Fn(&mut T, P),
) -> Vec<T> {
    let mut topics: Vec<(Uuid, T)> = Vec::new();
    for (id, item) in items {
        if topics.last().is_none_or(|(last, _)| *last != id) {
            topics.push((id, topic(id)));
        }
        if let Some((_, topic)) = topics.last_mut() {
            add(topic, item);
        }
    }
    topics.into_iter().map(|(_, topic)| topic).collect()
}

/// Builds a follower's Fetch request.
pub(super) fn fetch(session: &SessionFetch, broker_epoch: i64, settings: &ReplicationSettings) -> FetchRequest {
    let wanted = session.wants.iter().map(|((topic, partition), want)| (*topic, fetch_partition(*partition, want)));
    let mut forgotten: Vec<ReplicaKey> = session.forgotten.clone();
    forgotten.sort_unstable();
    let replica_id = settings.me.get();
    FetchRequest {
        replica_id,
        replica_state: ReplicaState { replica_id, replica_epoch: broker_epoch },
        max_wait_ms: settings.wait_max_ms,
        min_bytes: settings.min_bytes,
        max_bytes: settings.response_max_bytes,
        session_id: session.id,
        session_epoch: session.epoch,
        topics: by_topic(
            wanted,
            |topic_id| FetchTopic { topic_id, ..FetchTopic::default() },
            |topic: &mut FetchTopic, partition| topic.partitions.push(partition),
        ),
        forgotten_topics_data: by_topic(
            forgotten,
            |topic_id| ForgottenTopic { topic_id, ..ForgottenTopic::default() },
            |topic: &mut ForgottenTopic, partition| topic.partitions.push(partition),
        ),
        ..FetchRequest::default()
    }
}

/// Builds a request that repeats the positions of a waiting fetch with new synced offsets. It gets no response.
pub(super) fn sync_report(
    wants: Vec<(ReplicaKey, PartitionFetchParams)>,
    broker_epoch: i64,
    settings: &ReplicationSettings,
) -> FetchRequest {
    let without_session = SessionFetch { id: 0, epoch: -1, wants, forgotten: Vec::new() };
    FetchRequest { is_sync_report: true, ..fetch(&without_session, broker_epoch, settings) }
}

fn fetch_partition(partition: PartitionId, want: &PartitionFetchParams) -> FetchPartition {
    FetchPartition {
        partition,
        current_leader_epoch: want.current_leader_epoch,
        fetch_offset: want.fetch_offset,
        synced_offset: want.synced_offset,
        last_fetched_epoch: want.last_fetched_epoch,
        log_start_offset: want.log_start_offset,
        partition_max_bytes: want.max_bytes,
        ..FetchPartition::default()
    }
}

/// Builds a ListOffsets request for the leader's log end offset (-1) or log start offset (-2).
pub(super) fn list_offset(
    name: &TopicPartition,
    epoch: LeaderEpoch,
    timestamp: i64,
    settings: &ReplicationSettings,
) -> ListOffsetsRequest {
    let partition =
        ListOffsetsPartition { partition_index: name.partition, current_leader_epoch: epoch.get(), timestamp };
    let topic = ListOffsetsTopic { name: name.topic.as_str().to_owned(), partitions: vec![partition] };
    ListOffsetsRequest { replica_id: settings.me.get(), topics: vec![topic], ..ListOffsetsRequest::default() }
}
