//! Carries out the changes that share groups decide: it initializes and deletes their share partitions.

use std::sync::Arc;

use super::persister;
use crate::runtime::broker::Broker;
use crate::runtime::coordinators::coordinator::LiveShard;
use crate::runtime::coordinators::groups::GroupCoordinator;
use crate::runtime::support::join::join_all;
use crate::runtime::support::log_limit::limited;
use logbus_model::{ErrorCode, PartitionId, SHARE_STATE_TOPIC, Uuid};
use logbus_state::groups::Shard;
use logbus_state::groups::share::{StateAction, StateChange, TopicChange};
use logbus_wire::messages::delete_share_group_state::{self, DeleteShareGroupStateRequest};
use logbus_wire::messages::initialize_share_group_state::{self, InitializeShareGroupStateRequest};

/// Starts a change that `shard` has decided. It continues if the future is dropped, which resolves with the result for
/// each topic.
pub(crate) fn start_change(
    broker: &Arc<Broker>,
    shard: Arc<LiveShard<Shard>>,
    change: StateChange,
) -> impl Future<Output = Result<Vec<(Uuid, ErrorCode)>, ErrorCode>> + use<> {
    let broker = Arc::clone(broker);
    let task = logbus_tasks::spawn(async move {
        let results = join_all(change.topics.iter().map(|topic| change_topic(&broker, &change, topic))).await;
        let results = shard.execute(|shard, now| shard.finish_share_state_change(&change, results, now)).await?;
        Ok(change.topics.iter().map(|topic| topic.topic_id).zip(results).collect())
    });
    async { task.await.unwrap_or(Err(ErrorCode::UnknownServerError)) }
}

/// Returns the first error among the partitions of a topic.
async fn change_topic(broker: &Arc<Broker>, change: &StateChange, topic: &TopicChange) -> ErrorCode {
    let partitions = topic.partitions.iter();
    let calls = partitions.map(|(index, offset)| change_partition(broker, change, topic.topic_id, *index, *offset));
    let Some(error) = join_all(calls).await.into_iter().find_map(Result::err) else { return ErrorCode::None };
    let verb = if change.action == StateAction::Delete { "delete" } else { "initialize" };
    limited!(
        warn,
        group = ?change.group,
        topic = topic.name,
        %error,
        "cannot {verb} the state of a share group; check that {SHARE_STATE_TOPIC} exists and is available"
    );
    error
}

async fn change_partition(
    broker: &Arc<Broker>,
    change: &StateChange,
    topic_id: Uuid,
    partition: PartitionId,
    start_offset: i64,
) -> Result<(), ErrorCode> {
    match change.action {
        StateAction::Initialize { state_epoch } => {
            let data = initialize_share_group_state::PartitionData { partition, state_epoch, start_offset };
            persister::call::<InitializeShareGroupStateRequest>(broker, &change.group, topic_id, data).await.map(drop)
        }
        StateAction::Delete => {
            let data = delete_share_group_state::PartitionData { partition };
            persister::call::<DeleteShareGroupStateRequest>(broker, &change.group, topic_id, data).await.map(drop)
        }
    }
}

/// Deletes all share state of a group, before the group itself is deleted. Does nothing for other types of group.
pub(crate) async fn delete_all(coordinator: &GroupCoordinator, group: &str) -> Result<(), ErrorCode> {
    let shard = coordinator.engine().shard(group)?;
    if !shard.read(|shard| shard.is_share_group(group))? {
        return Ok(());
    }
    let broker = coordinator.share_coordinator()?.broker().ok_or(ErrorCode::NotCoordinator)?;
    let change = shard.execute(|shard, now| shard.delete_share_offsets(group, None, now)).await?;
    let Some(change) = change.map_err(|error| error.code)? else { return Ok(()) };
    start_change(&broker, shard, change).await?.into_iter().try_for_each(|(_, code)| code.check())
}
