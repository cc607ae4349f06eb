//! Keeps `__share_group_state` short. Each round writes a snapshot of every share partition, including those that are
//! idle, and then deletes the records before the snapshots.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::sleep;

use crate::runtime::broker::Broker;
use crate::runtime::support::join::join_all;
use logbus_model::{ErrorCode, LeaderEpoch, Offset, PartitionId, SHARE_STATE_TOPIC};

/// Time for the operating system to write the snapshots to disk. If the old records were deleted before that, a power
/// failure could lose all state instead of the latest changes.
const WRITEBACK_DELAY: Duration = Duration::from_secs(60);

/// A point before which the records of a partition are redundant.
struct Checkpoint {
    partition: PartitionId,
    leader_epoch: LeaderEpoch,
    offset: Offset,
}

/// Prunes the partitions that the broker leads every `interval`, until the broker stops.
pub(super) async fn run(broker: Weak<Broker>, interval: Duration) {
    let delay = WRITEBACK_DELAY.min(interval / 2);
    loop {
        sleep(interval - delay).await;
        let checkpoints = match broker.upgrade() {
            Some(broker) if broker.replicas.has_started() => checkpoint_all(&broker).await,
            Some(_) => continue,
            None => return,
        };
        sleep(delay).await;
        let Some(broker) = broker.upgrade() else { return };
        for checkpoint in &checkpoints {
            match prune(&broker, checkpoint) {
                Ok(()) | Err(ErrorCode::NotCoordinator | ErrorCode::NotLeaderOrFollower) => {}
                Err(error) => {
                    tracing::warn!(partition = checkpoint.partition, %error, "cannot prune {SHARE_STATE_TOPIC}");
                }
            }
        }
    }
}

async fn checkpoint_all(broker: &Arc<Broker>) -> Vec<Checkpoint> {
    let replicas = broker.replicas.of_topic(SHARE_STATE_TOPIC);
    let checkpoints = replicas.iter().map(|replica| checkpoint(broker, replica.name().partition));
    join_all(checkpoints).await.into_iter().flatten().collect()
}

/// Returns `None` if there is little to prune, or if the shard is elsewhere or cannot commit.
async fn checkpoint(broker: &Broker, partition: PartitionId) -> Option<Checkpoint> {
    let shard = broker.groups.share_coordinator().ok()?.engine.shard_at(partition).ok()?;
    let offset = broker.replicas.by_name(SHARE_STATE_TOPIC, partition).ok()?.lock().state.high_watermark();
    let is_written = shard.execute(|shard, now| {
        shard.remove_deleted_topics();
        shard.checkpoint(now)
    });
    is_written.await.ok()?.then(|| Checkpoint { partition, leader_epoch: shard.epoch(), offset })
}

fn prune(broker: &Broker, checkpoint: &Checkpoint) -> Result<(), ErrorCode> {
    // An unclean election may have dropped the snapshots.
    if broker.groups.share_coordinator()?.engine.shard_at(checkpoint.partition)?.epoch() != checkpoint.leader_epoch {
        return Err(ErrorCode::NotCoordinator);
    }
    let replica = broker.replicas.by_name(SHARE_STATE_TOPIC, checkpoint.partition)?;
    replica.delete_records(checkpoint.offset.get())?;
    broker.replicas.note_log_starts([&*replica]);
    Ok(())
}
