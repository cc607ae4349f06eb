//! Vote (52), which only voters that run Apache Kafka send, during a migration (decision 0014).
//!
//! No vote is ever granted. The response names the leader, which the voter then follows. Without a response it would
//! stop using pre-votes, and increase its epoch for ever. Kafka 3.9 has no pre-votes, so the leader has to catch up with it.

use std::sync::Arc;
use std::time::Duration;

use super::call::Call;
use super::metadata_log::leader_endpoint;
use crate::runtime::broker::Broker;
use crate::runtime::cluster::quorum::is_voter;
use logbus_model::{BrokerId, ErrorCode, Uuid};
use logbus_wire::messages::vote::{
    NodeEndpoint, VoteRequest, VoteRequestPartitionData, VoteRequestTopicData, VoteResponse, VoteResponsePartitionData,
    VoteResponseTopicData,
};

/// A candidate gains about one epoch a second, so this allows for an hour without a leader.
const MAX_EPOCHS_AHEAD: i32 = 3_600;
/// How long a candidate's request waits for elections. Kafka gives up on a request after two seconds.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The sender of a Vote or Fetch request, and its epoch.
#[derive(Clone, Copy)]
pub(super) struct Replica {
    pub(super) id: BrokerId,
    pub(super) directory_id: Uuid,
    pub(super) epoch: i32,
}

impl Replica {
    /// Returns whether the quorum holds elections to reach this replica's epoch. It does so only for a voter.
    fn may_cause_elections(self, broker: &Broker) -> bool {
        let epochs_ahead = self.epoch.saturating_sub(broker.controller.leadership().borrow().epoch.get());
        let voters = broker.controller.quorum().voters();
        let is_known = is_voter(voters.borrow().as_deref().unwrap_or_default(), self.id, self.directory_id);
        is_known && epochs_ahead <= MAX_EPOCHS_AHEAD
    }
}

/// Causes an election if this node is the leader and a voter has a higher epoch.
///
/// A voter that runs Apache Kafka increases its epoch when it resigns. From then on it ignores leaders of lower epochs.
pub(super) async fn catch_up_with_epoch(broker: &Broker, replica: Replica) {
    let now = *broker.controller.leadership().borrow();
    if now.active && replica.epoch > now.epoch.get() && replica.may_cause_elections(broker) {
        broker.controller.quorum().hand_over().await;
    }
}

/// Passes the leadership on until the quorum has a leader in the candidate's epoch. One election per request would never
/// get there, because the candidate increases its epoch after each rejection. The other voters get the same request, so
/// whichever of them is elected continues.
async fn catch_up_with_candidate(broker: &Broker, candidate: Replica) {
    let mut leadership = broker.controller.leadership();
    let first = *leadership.borrow();
    if !(candidate.may_cause_elections(broker) && first.leader.is_some() && broker.controller.quorum().votes()) {
        return;
    }
    let elections = async {
        loop {
            let now = *leadership.borrow_and_update();
            if now.epoch.get() >= candidate.epoch && now.working_leader(broker.id).is_some() {
                return;
            }
            if now.active {
                broker.controller.quorum().hand_over().await;
            }
            if leadership.changed().await.is_err() {
                return;
            }
        }
    };
    // After a timeout, the candidate's next request continues.
    let _ = tokio::time::timeout(CATCH_UP_TIMEOUT, elections).await;
}

/// Handles Vote.
pub(crate) async fn reject(broker: Arc<Broker>, call: Call, request: VoteRequest) -> VoteResponse {
    let refuse = |code: ErrorCode| VoteResponse { error_code: code.code(), ..VoteResponse::default() };
    if request.cluster_id.as_deref().is_some_and(|id| id != broker.cluster_id) {
        return refuse(ErrorCode::InconsistentClusterId);
    }
    let [VoteRequestTopicData { topic_name, partitions }] = &request.topics[..] else {
        return refuse(ErrorCode::InvalidRequest);
    };
    let [VoteRequestPartitionData { partition_index, replica_epoch, replica_id, replica_directory_id, pre_vote, .. }] =
        partitions[..]
    else {
        return refuse(ErrorCode::InvalidRequest);
    };
    let replica = Replica { id: BrokerId(replica_id), directory_id: replica_directory_id, epoch: replica_epoch };
    if pre_vote {
        catch_up_with_epoch(&broker, replica).await;
    } else {
        catch_up_with_candidate(&broker, replica).await;
    }
    let now = *broker.controller.leadership().borrow();
    // A node that follows Kafka's leader may name one that has stopped, and must not hold up the election of the next.
    let is_known = broker.controller.quorum().votes() && now.epoch.get() >= replica_epoch;
    let endpoint =
        leader_endpoint(&broker, &call).filter(|(id, ..)| is_known && now.working_leader(broker.id) == Some(*id));
    let endpoint = endpoint
        .and_then(|(id, host, port)| Some(NodeEndpoint { node_id: id.get(), host, port: port.try_into().ok()? }));
    let partition = VoteResponsePartitionData {
        partition_index,
        error_code: ErrorCode::None.code(),
        leader_id: endpoint.as_ref().map_or(BrokerId::NONE.get(), |leader| leader.node_id),
        leader_epoch: if endpoint.is_some() { now.epoch.get() } else { replica_epoch },
        vote_granted: false,
    };
    let topics = vec![VoteResponseTopicData { topic_name: topic_name.clone(), partitions: vec![partition] }];
    VoteResponse { error_code: ErrorCode::None.code(), topics, node_endpoints: endpoint.into_iter().collect() }
}
