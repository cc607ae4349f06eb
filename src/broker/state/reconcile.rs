//! Decides what a broker that has caught up does with each log that it finds in its directories.

use std::collections::HashMap;

use crate::metadata::{MetadataImage, PartitionImage};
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
