//! Inspects the disks for the decisions of [`logbus_state::lost_data`].

use super::Broker;
use crate::runtime::storage::log_dirs::LogDir;
use logbus_model::{Offset, TopicPartition, Uuid};
use logbus_state::lost_data::{AssignedReplica, Decision, Disks, LocalLog};
use logbus_state::metadata::{DirectoryId, MetadataImage};
use logbus_state::replication::ReplicaKey;

impl Broker {
    /// Returns the placement and the loss of a replica. Call it before the replica is placed, which claims its log.
    pub(super) fn decide_placement(&self, name: &TopicPartition, replica: AssignedReplica<'_>) -> Decision {
        let dirs = self.replicas.dirs();
        let directories: Vec<Uuid> = dirs.iter().map(LogDir::id).collect();
        let assigned = replica.state.directory_of(self.id).and_then(|id| dirs.by_id(id));

        // The controller learns of the new directory shortly before a move ends, and the high watermark is checkpointed
        // there only at the swap.
        let is_unfinished = |dir: &LogDir| dir.future(name).is_some() && dir.checkpointed(name).1 == Offset::ZERO;
        let disks = Disks {
            directories: &directories,
            are_all_online: dirs.all_online(),
            log: self.local_log(name, replica.key),
            is_older_copy: assigned.is_some_and(LogDir::has_missed_a_run),
            has_only_unfinished_move: assigned.is_some_and(is_unfinished) && dirs.copies_of(name).next().is_none(),
        };

        let allows_unclean = || self.topic_config(&replica.update.new, name.topic.as_str()).unclean_leader_election;
        replica.decide(&disks, &allows_unclean)
    }

    fn local_log(&self, name: &TopicPartition, (topic_id, index): ReplicaKey) -> LocalLog {
        let dirs = self.replicas.dirs();
        if dirs.missing_log(name).is_some() {
            return LocalLog::Missing;
        }

        let unclaimed_copies = dirs.copies_of(name).count();
        if unclaimed_copies > 1 {
            return LocalLog::Ambiguous;
        }

        let has_log = match self.replicas.by_id(topic_id, index) {
            // A thread that waits for a failed disk may hold the lock of an offline replica.
            Ok(replica) => replica.is_offline() || replica.has_log(),
            Err(_) => unclaimed_copies == 1,
        };
        if has_log { LocalLog::Present } else { LocalLog::Absent }
    }

    /// Reports to the controller that a replica has no log that it could serve.
    pub(super) fn report_lost_directory(&self, name: &TopicPartition, key: ReplicaKey) {
        if let Some(dir) = self.replicas.dirs().missing_log(name) {
            let TopicPartition { topic, partition } = name;
            tracing::error!(partition = %name, dir = %dir.partition_path(name).display(), "the replica is offline until another one leads, because its directory is missing. Restore it and restart \
                 the broker, or start another replica and, if needed, run `logbus partitions elect {topic}:{partition} \
                 --unclean`");
        }

        self.directories.submit(key, DirectoryId::LOST);
    }

    /// Returns whether the controller has a replica of this broker in a directory that is lost, or that the broker lacks.
    pub(crate) fn has_lost_replica(&self, image: &MetadataImage) -> bool {
        let states = image.topics().flat_map(|topic| topic.iter());
        let mut directories = states.filter_map(|(_, state)| state.directory_of(self.id));
        directories.any(|id| id == DirectoryId::LOST || self.lacks_directory(id))
    }

    fn lacks_directory(&self, id: Uuid) -> bool {
        !DirectoryId::is_reserved(id) && self.replicas.dirs().by_id(id).is_none()
    }
}
