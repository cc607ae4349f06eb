//! Recognizes the replicas whose log has vanished, or is older than the one that the metadata relies on.

use super::Broker;
use crate::runtime::log_dirs::LogDir;
use logbus_model::{Offset, TopicPartition, Uuid};
use logbus_state::metadata::{DirectoryId, MetadataImage, MetadataUpdate, PartitionImage};
use logbus_state::reconcile::waits_for_other_replica;
use logbus_state::replication::ReplicaKey;

impl Broker {
    /// Keeps a replica offline if its log has vanished and no other replica leads. As the leader, it would make the
    /// others truncate their logs. Returns whether it does.
    pub(super) fn waits_for_missing_log(&self, name: &TopicPartition, topic_id: Uuid, state: &PartitionImage) -> bool {
        let Some(dir) = self.replicas.dirs().missing_log(name).filter(|_| waits_for_other_replica(state, self.id))
        else {
            return false;
        };
        if state.directory_of(self.id) != Some(DirectoryId::LOST) {
            let TopicPartition { topic, partition } = name;
            tracing::error!(partition = %name, dir = %dir.partition_path(name).display(), "the replica is offline until another one leads, because its directory is missing. Restore it and restart \
                 the broker, or start another replica and, if needed, run `logbus partitions elect {topic}:{partition} \
                 --unclean`");
            self.directories.submit((topic_id, name.partition), DirectoryId::LOST);
        }
        true
    }

    /// Returns whether an unclean election has given up the records that only this broker's replica had.
    ///
    /// An election that a user requested while this broker was down does not count. That is how a cluster continues
    /// without a machine after a crash of all nodes, and it covers every partition, although the others were in sync.
    pub(super) fn is_passed_over(&self, update: &MetadataUpdate, topic: &str, (topic_id, index): ReplicaKey) -> bool {
        let was_running = update.old.offset() >= Offset::ZERO;
        update.changes.is_passed_over(topic_id, index, self.id)
            && (was_running || self.topic_config(&update.new, topic).unclean_leader_election)
    }

    /// Returns whether a replica has no log, and until this update was in a directory that this broker lacks.
    pub(super) fn has_left_lost_disk(&self, update: &MetadataUpdate, (topic_id, index): ReplicaKey) -> bool {
        let topic = update.old.topic_by_id(topic_id).or_else(|| update.new.topic_by_id(topic_id));
        let state = topic.and_then(|topic| topic.partition(index));
        let directory = state.filter(|state| state.leader != self.id).and_then(|state| state.directory_of(self.id));
        directory.is_some_and(|id| self.lacks_directory(id))
            && self.replicas.by_id(topic_id, index).is_ok_and(|replica| !replica.has_log())
    }

    /// Returns whether the only replica of a partition is in a directory that was restored from an older copy. Other
    /// replicas would report what they have to truncate.
    pub(super) fn is_on_older_disk(&self, state: &PartitionImage) -> bool {
        let dir = state.directory_of(self.id).and_then(|id| self.replicas.dirs().by_id(id));
        state.replicas.len() == 1 && dir.is_some_and(LogDir::has_missed_a_run)
    }

    /// Returns whether the only replica of a partition is about to continue from a future log that had not caught up. The
    /// controller learns of the new directory shortly before that, and the high watermark is checkpointed there only at the swap.
    pub(super) fn has_only_unfinished_move(&self, name: &TopicPartition, state: &PartitionImage) -> bool {
        let dirs = self.replicas.dirs();
        let is_unfinished = |dir: &LogDir| dir.future(name).is_some() && dir.checkpointed(name).1 == Offset::ZERO;
        state.replicas.len() == 1
            && state.directory_of(self.id).and_then(|id| dirs.by_id(id)).is_some_and(is_unfinished)
            && dirs.copies_of(name).next().is_none()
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
