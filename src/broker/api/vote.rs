//! Vote (52), which only voters that run Apache Kafka send, during a migration (decision 0014).
//!
//! No vote is ever granted. The response names the leader, which the voter then follows. Without a response it would
//! stop using pre-votes, and increase its epoch for ever.

use std::sync::Arc;

use super::call::Call;
use super::metadata_log::{catch_up_with_epoch, leader_endpoint};
use crate::runtime::broker::Broker;
use logbus_model::{BrokerId, ErrorCode};
use logbus_wire::messages::vote::{
    NodeEndpoint, VoteRequest, VoteRequestPartitionData, VoteRequestTopicData, VoteResponse, VoteResponsePartitionData,
    VoteResponseTopicData,
};

/// Handles Vote.
pub async fn reject(broker: Arc<Broker>, call: Call, request: VoteRequest) -> VoteResponse {
    let refuse = |code: ErrorCode| VoteResponse { error_code: code.code(), ..VoteResponse::default() };
    if request.cluster_id.as_deref().is_some_and(|id| id != broker.cluster_id) {
        return refuse(ErrorCode::InconsistentClusterId);
    }
    let [VoteRequestTopicData { topic_name, partitions }] = &request.topics[..] else {
        return refuse(ErrorCode::InvalidRequest);
    };
    let [VoteRequestPartitionData { partition_index, replica_epoch, .. }] = partitions[..] else {
        return refuse(ErrorCode::InvalidRequest);
    };
    catch_up_with_epoch(&broker, replica_epoch).await;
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
