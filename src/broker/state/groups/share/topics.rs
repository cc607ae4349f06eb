//! Tracks which share partitions of a group have state in the share coordinator.
//!
//! A change is recorded before it starts and again when it succeeds, so that a new coordinator can repeat it. A topic has
//! at most one change in progress, because the share coordinator could apply two in either order.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::super::modern::Context;
use super::records::STATE_PARTITIONS;
use crate::coordinator::Millis;
use crate::metadata::TopicImage;
use logbus_model::{CollectRows as _, ErrorCode, PartitionId, Uuid};
use logbus_wire::records::share_group::{ShareGroupStatePartitionMetadataValue, TopicInfo, TopicPartitionsInfo};

/// The start offset that leaves the choice to `share.auto.offset.reset`.
pub(super) const UNSET_OFFSET: i64 = -1;

/// Requests for the share coordinators, to send once the journal is committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateChange {
    /// The group ID.
    pub group: Arc<str>,
    /// What to do with each partition.
    pub action: StateAction,
    /// The partitions, by topic.
    pub topics: Vec<TopicChange>,
    attempt: Attempt,
}

/// The request that a [`StateChange`] needs for each partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StateAction {
    /// InitializeShareGroupState.
    Initialize {
        /// The group epoch, which fences earlier attempts.
        state_epoch: i32,
    },
    /// DeleteShareGroupState.
    Delete,
}

/// The partitions of one topic in a [`StateChange`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicChange {
    /// The topic ID.
    pub topic_id: Uuid,
    /// The topic name.
    pub name: String,
    /// The partitions, each with the start offset to initialize it with.
    pub partitions: BTreeMap<PartitionId, i64>,
}

impl TopicChange {
    pub(super) fn new(topic: &TopicImage, partitions: BTreeMap<PartitionId, i64>) -> TopicChange {
        TopicChange { topic_id: topic.id, name: topic.name.as_str().to_owned(), partitions }
    }

    /// Covers every partition, including any that a failed change has left behind.
    pub(super) fn whole(topic: &TopicImage) -> TopicChange {
        TopicChange::new(topic, topic.iter().map(|(index, _)| (index, UNSET_OFFSET)).to_map())
    }
}

/// Identifies a change in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Attempt {
    number: u32,
    /// The time at which its result counts as lost.
    deadline: Millis,
}

#[derive(Debug, Default)]
struct Topic {
    name: String,
    initialized: BTreeSet<PartitionId>,
    initializing: BTreeSet<PartitionId>,
    is_deleting: bool,
    attempt: Option<Attempt>,
}

/// The topics for which a group has share state, or may have.
#[derive(Debug, Default)]
pub(super) struct StateTopics {
    topics: BTreeMap<Uuid, Topic>,
    attempts: u32,
}

impl StateTopics {
    pub(super) fn ids(&self) -> impl Iterator<Item = Uuid> {
        self.topics.keys().copied()
    }

    /// Returns the partitions of a topic that can be assigned, in order.
    pub(super) fn initialized(&self, id: Uuid) -> impl Iterator<Item = PartitionId> {
        self.topics.get(&id).into_iter().flat_map(|topic| topic.initialized.iter().copied())
    }

    /// Returns whether a change to the topic is in progress.
    pub(super) fn is_busy(&self, id: Uuid, now: Millis) -> bool {
        self.topics.get(&id).and_then(|topic| topic.attempt).is_some_and(|attempt| now < attempt.deadline)
    }

    /// Returns whether an initialization of the topic was started and has not succeeded.
    pub(super) fn is_initializing(&self, id: Uuid) -> bool {
        self.topics.get(&id).is_some_and(|topic| !topic.initializing.is_empty())
    }

    /// Returns the partitions of a subscribed topic to initialize now. Those that were added to a topic which the group
    /// already reads start at offset 0, so that none of their records is skipped.
    pub(super) fn uninitialized(&self, topic: &TopicImage, now: Millis) -> Option<TopicChange> {
        let none = BTreeSet::new();
        let initialized = self.topics.get(&topic.id).map_or(&none, |known| &known.initialized);
        if initialized.len() >= topic.partitions.len() || self.is_busy(topic.id, now) {
            return None;
        }
        let start_offset = if initialized.is_empty() { UNSET_OFFSET } else { 0 };
        let missing = topic.iter().filter(|(index, _)| !initialized.contains(index));
        Some(TopicChange::new(topic, missing.map(|(index, _)| (index, start_offset)).to_map()))
    }

    /// Records the start of a change. Returns `None` if it has no topics.
    pub(super) fn begin(
        &mut self,
        action: StateAction,
        topics: Vec<TopicChange>,
        cx: &mut Context<'_>,
    ) -> Option<StateChange> {
        if topics.is_empty() {
            return None;
        }
        self.attempts = self.attempts.wrapping_add(1);
        let deadline = cx.now.after(cx.config.share.initialize_retry_interval_ms.into());
        let attempt = Attempt { number: self.attempts, deadline };
        for change in &topics {
            let topic = self.entry(change.topic_id, &change.name);
            topic.attempt = Some(attempt);
            topic.is_deleting = action == StateAction::Delete;
            if topic.is_deleting {
                topic.initialized.clear();
                topic.initializing.clear();
            } else {
                topic.initializing.extend(change.partitions.keys().filter(|index| !topic.initialized.contains(index)));
            }
        }
        self.write(cx);
        Some(StateChange { group: Arc::clone(&cx.group_id), action, topics, attempt })
    }

    /// Records the results of a change, one per topic. A success that a later attempt has overtaken becomes an error.
    pub(super) fn finish(&mut self, change: &StateChange, results: &mut [ErrorCode], cx: &mut Context<'_>) {
        for (changed, result) in change.topics.iter().zip(results.iter_mut()) {
            let topic = self.topics.get_mut(&changed.topic_id).filter(|topic| topic.attempt == Some(change.attempt));
            let Some(topic) = topic else {
                *result = ErrorCode::CoordinatorNotAvailable;
                continue;
            };
            topic.attempt = None;
            match (*result, change.action) {
                (ErrorCode::None, StateAction::Delete) => drop(self.topics.remove(&changed.topic_id)),
                (ErrorCode::None, StateAction::Initialize { .. }) => {
                    topic.initializing.retain(|index| !changed.partitions.contains_key(index));
                    topic.initialized.extend(changed.partitions.keys());
                }
                _ => {}
            }
        }
        if results.contains(&ErrorCode::None) {
            self.write(cx);
        }
    }

    /// Forgets deleted topics. The share coordinators delete their state by themselves.
    pub(super) fn forget_deleted(&mut self, cx: &mut Context<'_>) {
        let count = self.topics.len();
        self.topics.retain(|id, _| cx.image.topic_by_id(*id).is_some());
        if self.topics.len() < count {
            self.write(cx);
        }
    }

    fn entry(&mut self, id: Uuid, name: &str) -> &mut Topic {
        self.topics.entry(id).or_insert_with(|| Topic { name: name.to_owned(), ..Topic::default() })
    }

    pub(super) fn from_record(record: ShareGroupStatePartitionMetadataValue) -> StateTopics {
        let mut topics = StateTopics::default();
        for info in record.initialized_topics {
            topics.entry(info.topic_id, &info.topic_name).initialized.extend(info.partitions);
        }
        // While it resets offsets, Kafka lists a partition as both.
        for info in record.initializing_topics {
            let Topic { initialized, initializing, .. } = topics.entry(info.topic_id, &info.topic_name);
            initializing.extend(info.partitions.iter().filter(|index| !initialized.contains(index)));
        }
        for info in record.deleting_topics {
            topics.entry(info.topic_id, &info.topic_name).is_deleting = true;
        }
        topics
    }

    fn write(&self, cx: &mut Context<'_>) {
        let list = |of: fn(&Topic) -> &BTreeSet<PartitionId>| {
            let topics = self.topics.iter().filter(|(_, topic)| !of(topic).is_empty());
            let info = |(id, topic): (&Uuid, &Topic)| TopicPartitionsInfo {
                topic_id: *id,
                topic_name: topic.name.clone(),
                partitions: of(topic).iter().copied().collect(),
            };
            topics.map(info).collect()
        };
        let deleting = self.topics.iter().filter(|(_, topic)| topic.is_deleting);
        let record = ShareGroupStatePartitionMetadataValue {
            initializing_topics: list(|topic| &topic.initializing),
            initialized_topics: list(|topic| &topic.initialized),
            deleting_topics: deleting.map(|(id, t)| TopicInfo { topic_id: *id, topic_name: t.name.clone() }).collect(),
        };
        cx.write(STATE_PARTITIONS, &record);
    }
}
