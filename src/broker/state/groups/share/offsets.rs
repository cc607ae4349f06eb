//! The group's part in the share offset APIs and in DeleteGroups. The offsets themselves are in the share coordinator.

use std::collections::BTreeMap;

use super::super::modern::{Context, GroupError};
use super::super::shard::Shard;
use super::group::ShareGroup;
use super::topics::{StateAction, StateChange, TopicChange};
use crate::coordinator::Now;
use logbus_model::{ErrorCode, PartitionId, Uuid};

impl Shard {
    /// Returns the initialized partitions of a share group by topic, or nothing if there is no such group.
    pub fn share_partitions(&self, id: &str) -> Vec<(Uuid, Vec<PartitionId>)> {
        let Some(group) = self.modern_group::<ShareGroup>(id) else { return Vec::new() };
        let topics = group.topics.ids().map(|topic| (topic, group.topics.initialized(topic).collect::<Vec<_>>()));
        topics.filter(|(_, partitions)| !partitions.is_empty()).collect()
    }

    /// Starts AlterShareGroupOffsets, and creates the group if needed. Topics and partitions that do not exist are left
    /// out of the change.
    ///
    /// # Errors
    /// GROUP_ID_NOT_FOUND, NON_EMPTY_GROUP, or COORDINATOR_LOAD_IN_PROGRESS during another change to one of the topics.
    pub fn alter_share_offsets(
        &mut self,
        id: &str,
        start_offsets: BTreeMap<Uuid, BTreeMap<PartitionId, i64>>,
        now: Now,
    ) -> Result<Option<StateChange>, GroupError> {
        let existing = |(topic_id, mut offsets): (Uuid, BTreeMap<PartitionId, i64>)| {
            let topic = self.environment.image.topic_by_id(topic_id)?;
            offsets.retain(|index, _| topic.partition(*index).is_some());
            (!offsets.is_empty()).then(|| TopicChange::new(topic, offsets))
        };
        let topics: Vec<TopicChange> = start_offsets.into_iter().filter_map(existing).collect();
        let is_empty = topics.is_empty();
        let begin = |group: &mut ShareGroup, cx: &mut Context<'_>| {
            group.check_idle(&topics, cx)?;
            if !is_empty {
                // The new state epoch fences the leaders that still have the old offsets (KIP-932).
                group.bump_epoch(None, "its offsets are reset", cx);
            }
            Ok(group.topics.begin(StateAction::Initialize { state_epoch: group.epoch }, topics, cx))
        };
        if self.has_group(id) {
            return self.with_modern_group(id, now, begin).unwrap_or_else(|| Err(self.no_share_group(id)));
        }
        if is_empty {
            return Ok(None);
        }
        self.create_share_group(id, now, begin)
    }

    /// Starts to delete the share state of some topics, or of all. Topics without state are left out of the change.
    ///
    /// # Errors
    /// See [`Shard::alter_share_offsets`].
    pub fn delete_share_offsets(
        &mut self,
        id: &str,
        only: Option<&[Uuid]>,
        now: Now,
    ) -> Result<Option<StateChange>, GroupError> {
        let begin = |group: &mut ShareGroup, cx: &mut Context<'_>| {
            let selected = group.topics.ids().filter(|topic| only.is_none_or(|only| only.contains(topic)));
            let topics =
                selected.filter_map(|topic| cx.image.topic_by_id(topic)).map(|topic| TopicChange::whole(topic));
            let topics: Vec<_> = topics.collect();
            group.check_idle(&topics, cx)?;
            Ok(group.topics.begin(StateAction::Delete, topics, cx))
        };
        self.with_modern_group(id, now, begin).unwrap_or_else(|| Err(self.no_share_group(id)))
    }

    /// Records the result of a change for each of its topics, and returns the results to report.
    pub fn finish_share_state_change(
        &mut self,
        change: &StateChange,
        mut results: Vec<ErrorCode>,
        now: Now,
    ) -> Vec<ErrorCode> {
        let finished = self.with_modern_group(&change.group, now, |group: &mut ShareGroup, cx| {
            group.topics.finish(change, &mut results, cx);
            group.may_have_new_partitions = true;
        });
        if finished.is_none() {
            results.fill(ErrorCode::GroupIdNotFound);
        }
        results
    }

    /// Returns whether a share group has this ID.
    pub fn is_share_group(&self, id: &str) -> bool {
        self.modern_group::<ShareGroup>(id).is_some()
    }
}

impl ShareGroup {
    /// Checks that the group has no members, and no change in progress for these topics.
    fn check_idle(&self, topics: &[TopicChange], cx: &Context<'_>) -> Result<(), GroupError> {
        if !self.members.is_empty() {
            return Err(ErrorCode::NonEmptyGroup.into());
        }
        // Admin clients retry after this error.
        if let Some(busy) = topics.iter().find(|topic| self.topics.is_busy(topic.topic_id, cx.now.monotonic)) {
            let message = format!("Another change to the share state of topic {} is in progress.", busy.name);
            return Err(GroupError::new(ErrorCode::CoordinatorLoadInProgress, message));
        }
        Ok(())
    }
}
