//! The share coordinator's APIs, which only brokers use: InitializeShareGroupState (83), ReadShareGroupState (84),
//! WriteShareGroupState (85), DeleteShareGroupState (86) and ReadShareGroupStateSummary (87).

use std::sync::Arc;

use super::call::Call;
use super::refusals::Refusable;
use crate::runtime::broker::Broker;
use crate::runtime::coordinators::share_state::StateRequest;
use crate::runtime::support::join::join_all;
use logbus_state::controller::Refusal;
use logbus_state::groups::GroupError;
use logbus_state::share_state::SharePartitionKey;
use logbus_wire::messages::delete_share_group_state::DeleteShareGroupStateRequest;
use logbus_wire::messages::initialize_share_group_state::InitializeShareGroupStateRequest;
use logbus_wire::messages::read_share_group_state::ReadShareGroupStateRequest;
use logbus_wire::messages::read_share_group_state_summary::ReadShareGroupStateSummaryRequest;
use logbus_wire::messages::write_share_group_state::WriteShareGroupStateRequest;

/// Handles any of the five requests. Its partitions are handled concurrently.
pub(super) async fn serve<R: StateRequest>(broker: Arc<Broker>, _call: Call, request: R) -> R::Response {
    let (group, topics): (Arc<str>, _) = (request.group_id().into(), request.topics());
    let mut pending = Vec::new();
    for &(topic_id, partitions) in &topics {
        for data in partitions {
            let key = SharePartitionKey { group: Arc::clone(&group), topic_id, partition: R::partition(data) };
            pending.push(serve_partition::<R>(&broker, key, data));
        }
    }
    let mut results = join_all(pending).await.into_iter();
    R::response(
        topics.iter().map(|(id, partitions)| (*id, results.by_ref().take(partitions.len()).collect())).collect(),
    )
}

async fn serve_partition<R: StateRequest>(broker: &Broker, key: SharePartitionKey, data: &R::Data) -> R::Output {
    let result = match broker.groups.share_coordinator() {
        Ok(coordinator) => coordinator.execute::<R>(coordinator.partition_of(&key), &key, data).await,
        Err(code) => Err(code.into()),
    };
    result.unwrap_or_else(|error| R::failure(key.partition, error))
}

fn refuse<R: StateRequest>(request: &R, refusal: &Refusal) -> R::Response {
    let fail = |data| R::failure(R::partition(data), GroupError::new(refusal.code, refusal.text()));
    R::response(
        request.topics().into_iter().map(|(id, partitions)| (id, partitions.iter().map(fail).collect())).collect(),
    )
}

macro_rules! refusable {
    ($($request:ty),*) => {$(
        impl Refusable for $request {
            fn refused(&self, refusal: &Refusal) -> Self::Response {
                refuse(self, refusal)
            }
        }
    )*};
}

refusable!(
    InitializeShareGroupStateRequest,
    ReadShareGroupStateRequest,
    WriteShareGroupStateRequest,
    DeleteShareGroupStateRequest,
    ReadShareGroupStateSummaryRequest
);
