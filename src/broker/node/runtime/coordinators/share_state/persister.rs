//! The client of the share coordinators. It calls this broker's coordinator in process, and others over the network.
//!
//! A call is retried while the coordinator is moving, loading or unreachable, for [`RETRY_PERIOD`]. A change may take
//! effect although the call fails. Concurrent calls are not ordered.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::{ShareCoordinator, StateRequest};
use crate::runtime::broker::Broker;
use crate::runtime::coordinators::internal_topics;
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, PartitionId, SHARE_STATE_TOPIC, Uuid};
use logbus_state::share_state::SharePartitionKey;
use logbus_wire::messages::read_share_group_state::{self, ReadShareGroupStateRequest};
use logbus_wire::messages::write_share_group_state::{self, WriteShareGroupStateRequest};

/// How long a call is retried. It covers the fencing of a failed broker, and is about the sum of Kafka's backoffs.
const RETRY_PERIOD: Duration = Duration::from_secs(15);
/// How long another broker may take to respond: a little more than the default `share.coordinator.write.timeout.ms`.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(6);
const INITIAL_BACKOFF: Duration = Duration::from_millis(5);
const MAX_BACKOFF: Duration = Duration::from_millis(250);
/// The minimum time between two requests to create the topic.
const CREATION_INTERVAL: Duration = Duration::from_secs(1);

/// Reads the state of a share partition, and fences its leaders of earlier epochs.
pub(crate) async fn read(
    broker: &Arc<Broker>,
    group: &str,
    topic_id: Uuid,
    partition: PartitionId,
    leader_epoch: LeaderEpoch,
) -> Result<read_share_group_state::PartitionResult, ErrorCode> {
    let data = read_share_group_state::PartitionData { partition, leader_epoch: leader_epoch.get() };
    call::<ReadShareGroupStateRequest>(broker, group, topic_id, data).await
}

/// Merges changes into the state of a share partition. Resolves when they are committed.
pub(crate) async fn write(
    broker: &Arc<Broker>,
    group: &str,
    topic_id: Uuid,
    state: write_share_group_state::PartitionData,
) -> Result<(), ErrorCode> {
    call::<WriteShareGroupStateRequest>(broker, group, topic_id, state).await.map(drop)
}

/// Sends a request for one share partition to its coordinator.
pub(crate) async fn call<R: StateRequest>(
    broker: &Arc<Broker>,
    group: &str,
    topic_id: Uuid,
    data: R::Data,
) -> Result<R::Output, ErrorCode> {
    let coordinator = broker.groups.share_coordinator()?;
    let key = SharePartitionKey { group: group.into(), topic_id, partition: R::partition(&data) };
    let deadline = Instant::now() + RETRY_PERIOD;
    let mut backoff = INITIAL_BACKOFF;
    loop {
        match send::<R>(broker, coordinator, &key, &data).await {
            Err(error) if is_retriable(broker, &key, error) && Instant::now() + backoff < deadline => {}
            result => return result,
        }
        sleep(backoff).await;
        backoff = (backoff * 2).min(MAX_BACKOFF);
    }
}

fn is_retriable(broker: &Broker, key: &SharePartitionKey, error: ErrorCode) -> bool {
    match error {
        ErrorCode::CoordinatorNotAvailable | ErrorCode::CoordinatorLoadInProgress | ErrorCode::NotCoordinator => true,
        // The coordinator may not have the metadata of a new partition yet.
        ErrorCode::UnknownTopicOrPartition => broker.leader_of("", key.topic_id, key.partition).is_some(),
        _ => false,
    }
}

async fn send<R: StateRequest>(
    broker: &Arc<Broker>,
    coordinator: &ShareCoordinator,
    key: &SharePartitionKey,
    data: &R::Data,
) -> Result<R::Output, ErrorCode> {
    let shard = coordinator.partition_of(key);
    match broker.leader_of(SHARE_STATE_TOPIC, Uuid::ZERO, shard) {
        None => {
            request_topic(broker, coordinator);
            Err(ErrorCode::CoordinatorNotAvailable)
        }
        Some((BrokerId::NONE, _)) => Err(ErrorCode::CoordinatorNotAvailable),
        Some((leader, _)) if leader == broker.id => {
            coordinator.execute::<R>(shard, key, data).await.map_err(|error| error.code)
        }
        Some((leader, _)) => {
            // Even a read waits for its shard to commit, so requests for different shards must not share a connection.
            let request = R::for_partition(key, data.clone());
            // Boxed, so that local calls do not pay for the size of this future.
            let response = Box::pin(timeout(REQUEST_TIMEOUT, broker.peers.send_keyed(leader, shard, &request))).await;
            R::only_result(response.ok().and_then(Result::ok).ok_or(ErrorCode::CoordinatorNotAvailable)?)
        }
    }
}

fn request_topic(broker: &Arc<Broker>, coordinator: &ShareCoordinator) {
    let mut requested = coordinator.creation_requested.lock();
    if requested.is_none_or(|at| at.elapsed() >= CREATION_INTERVAL) {
        *requested = Some(Instant::now());
        internal_topics::request_creation(broker, SHARE_STATE_TOPIC);
    }
}
