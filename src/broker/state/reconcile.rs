//! Decides what a broker that has caught up does with each log that it finds in its directories.

use std::collections::HashMap;

use crate::metadata::{DirectoryId, MetadataImage, MetadataUpdate, PartitionImage, RecoveryState};
use crate::replication::ReplicaKey;
use logbus_model::{BrokerId, TopicName, TopicPartition, Uuid};

/// What happens to a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It is a copy of a replica that this broker hosts.
    Hosted,
    /// The broker has seen the record that deletes its topic.
    TopicDeleted,
    /// Its partition exists, but this broker has no replica of it.
    NotAssigned,
    /// The metadata does not have its partition. That is no proof of a deletion: the metadata may be an older copy.
    UnknownTopic,
}

/// The metadata that logs are compared with.
#[derive(Clone, Copy, Debug)]
pub struct Reconciliation<'a> {
    /// This broker.
    pub me: BrokerId,
    /// An image that has this broker's current registration.
    pub image: &'a MetadataImage,
    /// The topics whose deletion the broker has replayed.
    pub deleted: &'a HashMap<Uuid, TopicName>,
}

impl<'a> Reconciliation<'a> {
    /// Returns the topic ID and the state of the partition with this name, if this broker hosts a replica of it.
    pub fn assigned(&self, name: &TopicPartition) -> Option<(Uuid, &'a PartitionImage)> {
        let topic = self.image.topic(name.topic.as_str())?;
        let state = topic.partition(name.partition).filter(|state| state.has_replica(self.me))?;
        Some((topic.id, &**state))
    }

    /// Classifies the log of a partition, whose files have `topic_id`.
    pub fn verdict(&self, name: &TopicPartition, topic_id: Uuid) -> Verdict {
        // A directory with another topic's name is a copy that an operator made.
        if self.deleted.get(&topic_id) == Some(&name.topic) {
            Verdict::TopicDeleted
        } else if self.assigned(name).is_some_and(|(id, _)| id == topic_id) {
            Verdict::Hosted
        } else if self.image.topic_by_id(topic_id).is_some_and(|topic| topic.partition(name.partition).is_some()) {
            Verdict::NotAssigned
        } else {
            Verdict::UnknownTopic
        }
    }

    /// Returns whether the checkpoints of a partition without a directory may describe a deleted topic with the same name.
    /// They have no topic ID.
    pub fn may_be_recreated(&self, name: &TopicPartition) -> bool {
        self.deleted.values().any(|deleted| *deleted == name.topic)
            && self.assigned(name).is_none_or(|(_, state)| !state.relies_on(self.me))
    }
}

/// Returns whether an operator has elected this broker although its replica was offline, and so accepts an empty log.
/// The controller never does that by itself.
pub fn is_elected_without_log(update: &MetadataUpdate, (topic_id, index): ReplicaKey, me: BrokerId) -> bool {
    let is_elected = |state: &PartitionImage| state.leader == me && state.recovery == RecoveryState::Recovering;
    let was_offline = |state: &PartitionImage| state.has_replica(me) && !update.old.is_replica_online(state, me);
    let holds = |image: &MetadataImage, condition: &dyn Fn(&PartitionImage) -> bool| {
        image.topic_by_id(topic_id).and_then(|topic| topic.partition(index)).is_some_and(|state| condition(state))
    };
    holds(&update.new, &is_elected) && holds(&update.old, &was_offline)
}

/// Returns whether a replica whose log is missing must stay offline, so that a replica with records leads. If the logs of
/// all others are lost too, there is nothing to wait for.
pub fn waits_for_other_replica(state: &PartitionImage, me: BrokerId) -> bool {
    let is_led_elsewhere = state.leader != BrokerId::NONE && state.leader != me;
    let may_have_log = |id: &BrokerId| *id != me && state.directory_of(*id) != Some(DirectoryId::LOST);
    !is_led_elsewhere && state.replicas.iter().any(may_have_log)
}
