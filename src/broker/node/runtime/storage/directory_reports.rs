//! Reports the log directory of each replica to the controller when the controller's assignment is missing or different
//! (KIP-858). The controller needs this to know which replicas a failed directory held.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tokio::sync::Notify;

use crate::runtime::cluster::controller_link::ControllerLink;
use crate::runtime::cluster::metadata::MetadataCache;
use logbus_model::{BrokerId, ErrorCode, Uuid};
use logbus_state::replication::ReplicaKey;
use logbus_wire::messages::assign_replicas_to_dirs::{
    AssignReplicasToDirsRequest, AssignReplicasToDirsRequestDirectoryData, AssignReplicasToDirsRequestPartitionData,
    AssignReplicasToDirsRequestTopicData,
};

/// Maximum number of replicas per request (`AssignmentsManager.MAX_ASSIGNMENTS_PER_REQUEST`).
const MAX_ASSIGNMENTS_PER_REQUEST: usize = 2_250;
/// Backoff after a failed request.
const RETRY_BACKOFF: Duration = Duration::from_millis(500);

/// Directory assignments that have not been sent to the controller yet.
#[derive(Debug, Default)]
pub struct DirectoryReports {
    pending: Mutex<BTreeMap<ReplicaKey, Uuid>>,
    wake: Notify,
    sent: Condvar,
}

impl DirectoryReports {
    /// Queues the assignment of a replica to a directory.
    pub(crate) fn submit(&self, replica: ReplicaKey, directory: Uuid) {
        self.pending.lock().insert(replica, directory);
        self.wake.notify_one();
    }

    /// Drops the pending assignment of a removed replica.
    pub(crate) fn forget(&self, replica: ReplicaKey) {
        self.pending.lock().remove(&replica);
    }

    /// Blocks until the controller has all assignments, or for `timeout`.
    pub(crate) fn wait_until_sent(&self, timeout: Duration) {
        self.sent.wait_while_for(&mut self.pending.lock(), |pending| !pending.is_empty(), timeout);
    }

    fn next_batch(&self) -> Vec<(ReplicaKey, Uuid)> {
        self.pending
            .lock()
            .iter()
            .take(MAX_ASSIGNMENTS_PER_REQUEST)
            .map(|(replica, directory)| (*replica, *directory))
            .collect()
    }

    /// Removes the assignments that were sent, unless they have changed since.
    fn mark_sent(&self, sent: &[(ReplicaKey, Uuid)]) {
        let mut pending = self.pending.lock();
        for (replica, directory) in sent {
            if pending.get(replica) == Some(directory) {
                pending.remove(replica);
            }
        }
        self.sent.notify_all();
    }
}

/// Sends pending assignments to the controller until the task is cancelled.
pub(crate) async fn run(
    reports: Arc<DirectoryReports>,
    broker_id: BrokerId,
    metadata: Arc<MetadataCache>,
    controller: ControllerLink,
) {
    loop {
        let batch = reports.next_batch();
        if batch.is_empty() {
            reports.wake.notified().await;
            continue;
        }
        if !metadata.peek().features().assigns_directories() {
            // The assignments wait for an upgrade of metadata.version.
            tokio::time::sleep(RETRY_BACKOFF).await;
            continue;
        }
        let epoch = metadata.peek().broker(broker_id).map(|broker| broker.epoch);
        let result = match epoch {
            Some(epoch) => controller.assign_replicas_to_dirs(request(broker_id, epoch, &batch)).await,
            None => Err(ErrorCode::BrokerIdNotRegistered.into()),
        };
        match result {
            // A partition-level error means that the partition was reassigned in the meantime, which the metadata will
            // show.
            Ok(_) => reports.mark_sent(&batch),
            Err(refusal) => {
                tracing::debug!("AssignReplicasToDirs request failed: {}", refusal.text());
                tokio::time::sleep(RETRY_BACKOFF).await;
            }
        }
    }
}

fn request(broker_id: BrokerId, broker_epoch: i64, assignments: &[(ReplicaKey, Uuid)]) -> AssignReplicasToDirsRequest {
    let mut directories: BTreeMap<Uuid, BTreeMap<Uuid, Vec<i32>>> = BTreeMap::new();
    for ((topic, partition), directory) in assignments {
        directories.entry(*directory).or_default().entry(*topic).or_default().push(*partition);
    }
    let topic = |(topic_id, partitions): (Uuid, Vec<i32>)| AssignReplicasToDirsRequestTopicData {
        topic_id,
        partitions: partitions
            .into_iter()
            .map(|partition_index| AssignReplicasToDirsRequestPartitionData { partition_index })
            .collect(),
    };
    AssignReplicasToDirsRequest {
        broker_id: broker_id.get(),
        broker_epoch,
        directories: directories
            .into_iter()
            .map(|(id, topics)| AssignReplicasToDirsRequestDirectoryData {
                id,
                topics: topics.into_iter().map(topic).collect(),
            })
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resends_only_assignments_that_changed() {
        let news = DirectoryReports::default();
        news.submit((Uuid(1000), 0), Uuid(7));
        news.submit((Uuid(1000), 1), Uuid(7));
        let batch = news.next_batch();
        news.submit((Uuid(1000), 1), Uuid(8));
        news.mark_sent(&batch);
        assert_eq!(news.next_batch(), [((Uuid(1000), 1), Uuid(8))]);
        news.forget((Uuid(1000), 1));
        assert!(news.next_batch().is_empty());
    }

    #[test]
    fn a_request_groups_replicas_by_directory_and_topic() {
        let news = [((Uuid(1000), 0), Uuid(7)), ((Uuid(1000), 3), Uuid(7)), ((Uuid(1001), 0), Uuid(8))];
        let request = request(BrokerId(1), 5, &news);
        let counts: Vec<_> =
            request.directories.iter().map(|d| (d.id, d.topics.iter().map(|t| t.partitions.len()).sum())).collect();
        assert_eq!(counts, [(Uuid(7), 2), (Uuid(8), 1usize)]);
    }
}
