//! Reports the log directory of each replica to the controller when the controller's assignment is missing or different
//! (KIP-858). The controller needs this to know which replicas a failed directory held.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::controller_link::ControllerLink;
use super::metadata::MetadataCache;
use logbus_model::{BrokerId, ErrorCode, Uuid};
use logbus_state::replication::ReplicaKey;
use logbus_wire::messages::assign_replicas_to_dirs::{
    AssignReplicasToDirsRequest, AssignReplicasToDirsRequestDirectoryData, AssignReplicasToDirsRequestPartitionData,
    AssignReplicasToDirsRequestTopicData,
};

/// Maximum number of replicas per request (`AssignmentsManager.MAX_ASSIGNMENTS_PER_REQUEST`).
const MOST: usize = 2_250;
/// Backoff after a failed request.
const PAUSE: Duration = Duration::from_millis(500);

/// Directory assignments that have not been sent to the controller yet.
#[derive(Debug, Default)]
pub struct DirectoryReports {
    waiting: Mutex<BTreeMap<ReplicaKey, Uuid>>,
    wake: Notify,
}

impl DirectoryReports {
    /// Queues the assignment of a replica to a directory.
    pub fn submit(&self, replica: ReplicaKey, directory: Uuid) {
        self.waiting.lock().insert(replica, directory);
        self.wake.notify_one();
    }

    /// Drops the pending assignment of a removed replica.
    pub fn forget(&self, replica: ReplicaKey) {
        self.waiting.lock().remove(&replica);
    }

    fn next(&self) -> Vec<(ReplicaKey, Uuid)> {
        self.waiting.lock().iter().take(MOST).map(|(replica, directory)| (*replica, *directory)).collect()
    }

    /// Removes the assignments that were sent, unless they have changed since.
    fn told(&self, news: &[(ReplicaKey, Uuid)]) {
        let mut waiting = self.waiting.lock();
        for (replica, directory) in news {
            if waiting.get(replica) == Some(directory) {
                waiting.remove(replica);
            }
        }
    }
}

/// Sends pending assignments to the controller until the task is cancelled.
pub async fn run(news: Arc<DirectoryReports>, me: BrokerId, metadata: Arc<MetadataCache>, controller: ControllerLink) {
    loop {
        let batch = news.next();
        if batch.is_empty() {
            news.wake.notified().await;
            continue;
        }
        let epoch = metadata.peek().broker(me).map(|broker| broker.epoch);
        let asked = match epoch {
            Some(epoch) => controller.assign_replicas_to_dirs(request(me, epoch, &batch)).await,
            None => Err(ErrorCode::BrokerIdNotRegistered.into()),
        };
        match asked {
            // A partition-level error means that the partition was reassigned in the meantime, which the metadata will
            // show.
            Ok(_) => news.told(&batch),
            Err(refusal) => {
                tracing::debug!("AssignReplicasToDirs request failed: {}", refusal.text());
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}

fn request(me: BrokerId, broker_epoch: i64, news: &[(ReplicaKey, Uuid)]) -> AssignReplicasToDirsRequest {
    let mut directories: BTreeMap<Uuid, BTreeMap<Uuid, Vec<i32>>> = BTreeMap::new();
    for ((topic, partition), directory) in news {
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
        broker_id: me.get(),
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
        let batch = news.next();
        news.submit((Uuid(1000), 1), Uuid(8));
        news.told(&batch);
        assert_eq!(news.next(), [((Uuid(1000), 1), Uuid(8))]);
        news.forget((Uuid(1000), 1));
        assert!(news.next().is_empty());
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
