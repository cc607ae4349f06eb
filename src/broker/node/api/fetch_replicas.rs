//! Follower fetches, and redirecting consumers to the closest replica (KIP-392).

use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout_at};

use crate::runtime::broker::Broker;
use crate::runtime::partitions::partition::{FollowerRead, Partition};
use crate::runtime::partitions::waiters::FetchWaiter;
use logbus_model::{BrokerId, Offset, TimestampMs};
use logbus_state::fetch_session::PartitionFetchParams;
use logbus_state::metadata::MetadataImage;
use logbus_state::partition::ReplicaEligibility;
use logbus_wire::messages::fetch::FetchRequest;

/// How long a new high watermark waits for records to be sent with. A busy partition sends it with the next records,
/// and followers of an idle partition still get it promptly.
pub(super) const HIGH_WATERMARK_DELAY: Duration = Duration::from_millis(5);

/// The first version in which consumers support fetching from followers.
const FETCH_FROM_FOLLOWER_VERSION: i16 = 11;

/// The follower that sent a fetch.
#[derive(Clone, Copy, Debug)]
pub(super) struct FetchingFollower {
    id: BrokerId,
    broker_epoch: i64,
    now: TimestampMs,
}

impl FetchingFollower {
    /// Returns the follower that sent a request, or `None` for a consumer.
    pub(super) fn from_request(version: i16, request: &FetchRequest) -> Option<FetchingFollower> {
        let (id, broker_epoch) = match version {
            15.. => (request.replica_state.replica_id, request.replica_state.replica_epoch),
            _ => (request.replica_id, -1),
        };
        let id = BrokerId(id);
        (id.get() >= 0).then(|| FetchingFollower { id, broker_epoch, now: TimestampMs::steady() })
    }

    /// Returns the follower's broker id.
    pub(super) const fn id(&self) -> BrokerId {
        self.id
    }

    /// Describes the follower's fetch of one partition.
    pub(super) fn read(&self, broker: &Broker, partition: &Partition, params: &PartitionFetchParams) -> FollowerRead {
        FollowerRead {
            id: self.id,
            broker_epoch: self.broker_epoch,
            synced_offset: (params.synced_offset >= 0).then_some(Offset(params.synced_offset)),
            log_start: Offset(params.log_start_offset),
            standing: ReplicaEligibility::of_replica(&broker.metadata.peek(), self.id, partition.key()),
            now: self.now,
        }
    }
}

/// Returns whether only the leader may serve the fetch.
pub(super) const fn leader_only(version: i16, is_follower: bool) -> bool {
    is_follower || version < FETCH_FROM_FOLLOWER_VERSION
}

/// Waits for records or a new high watermark. Returns `true` if the response must be sent even without enough data.
pub(super) async fn wait_as_follower(waiter: &FetchWaiter, deadline: Instant) -> bool {
    tokio::select! {
        biased;
        () = waiter.wait() => return false,
        () = waiter.wait_for_news() => {}
        () = sleep_until(deadline) => return true,
    }
    timeout_at(deadline.min(Instant::now() + HIGH_WATERMARK_DELAY), waiter.wait()).await.is_err()
}

/// Returns the most caught-up replica in the client's rack that has the offset, or `None` if this broker should serve
/// the fetch (`RackAwareReplicaSelector`).
pub(super) fn preferred_replica(
    image: &MetadataImage,
    partition: &Partition,
    offset: Offset,
    rack: &str,
) -> Option<BrokerId> {
    let in_rack = |id: BrokerId| image.broker(id).is_some_and(|b| b.rack.as_deref() == Some(rack));
    let inner = partition.inspect();
    if !inner.state.is_leader() || in_rack(inner.state.assignment().leader) {
        return None;
    }
    let near = inner.state.readable_at(offset).filter(|follower| in_rack(follower.id) && image.is_active(follower.id));
    near.max_by_key(|follower| (follower.log_end, follower.caught_up)).map(|follower| follower.id)
}
