//! Commits, deletion and expiry of offsets, and deletion of groups, for all group types.

use std::collections::HashMap;
use std::sync::Arc;

use super::command::{Commit, DeleteOffsets, Outcome};
use super::group::{GroupContext, GroupState};
use super::modern::GroupType;
use super::offsets;
use super::record::{CommittedOffset, Record};
use super::shard::Shard;
use crate::coordinator::Now;
use logbus_model::{ErrorCode, TopicName, Uuid};

impl Shard {
    pub(super) fn commit(
        &mut self,
        commit: Commit,
        is_transactional: bool,
        now: Now,
        out: &mut Outcome,
    ) -> Vec<ErrorCode> {
        let Shard { config, groups, modern, timers, events, offsets, .. } = self;
        let cx = &mut GroupContext { config, timers, events, now, out };
        let id = if let Some(group) = groups.get_mut(commit.group.as_str()) {
            group.validate_commit(&commit, is_transactional).map(|()| {
                if !is_transactional {
                    group.on_commit(&commit.member_id, cx);
                }
                group.id.clone()
            })
        } else if let Some((id, group)) = modern.get_key_value(commit.group.as_str()) {
            group.validate_commit(&commit, is_transactional).map(|()| id.clone())
        } else if commit.generation >= 0 {
            Err(commit.unknown_group)
        } else {
            Ok(commit.group.as_str().into())
        };
        let id = match id {
            Ok(id) => id,
            Err(ErrorCode::StaleMemberEpoch) if is_transactional && !commit.has_member_epochs() => {
                return vec![ErrorCode::IllegalGeneration; commit.offsets.len()];
            }
            Err(error) => return vec![error; commit.offsets.len()],
        };
        let codes = offsets::commit(&id, commit, cx);
        offsets.begin_writes(&id, cx.out.records.len());
        codes
    }

    pub(super) fn delete_offsets(&self, delete: DeleteOffsets, out: &mut Outcome) -> Result<Vec<ErrorCode>, ErrorCode> {
        let id: Arc<str> = delete.group.as_str().into();
        match (self.groups.get(&id), self.modern.get(&id)) {
            (Some(group), _) => group.validate_offset_delete()?,
            (None, Some(group)) if group.group_type() != GroupType::Share => {}
            (None, _) => return Err(ErrorCode::GroupIdNotFound),
        }
        let subscribes_to = |topic: &str| self.subscribes_to(&id, topic);
        Ok(offsets::delete(&id, subscribes_to, self.offsets.get(&id), &self.open_txns, delete, out))
    }

    fn subscribes_to(&self, group: &str, topic: &str) -> bool {
        self.groups.get(group).is_some_and(|group| group.subscribes_to(topic))
            || self.modern.get(group).is_some_and(|group| group.subscribes_to(topic))
    }

    pub(super) fn delete_group(&mut self, id: &str, now: Now, out: &mut Outcome) -> ErrorCode {
        let is_empty = match (self.groups.get(id), self.modern.get(id)) {
            (Some(group), _) => group.state == GroupState::Empty,
            (None, Some(group)) => group.is_empty(),
            (None, None) => return ErrorCode::GroupIdNotFound,
        };
        let offsets = self.offsets.get(id);
        // A commit in flight would outlive the group, and shows that the group is in use.
        if !is_empty || offsets.is_some_and(|o| o.has_pending_writes()) {
            return ErrorCode::NonEmptyGroup;
        }
        let id: Arc<str> = id.into();
        for (topic, partition, _) in offsets.into_iter().flat_map(|o| o.iter()) {
            out.records.push(offsets::tombstone(&id, topic, partition));
        }
        for (topic, partition) in self.open_txns.pending_partitions(&id) {
            out.records.push(offsets::tombstone(&id, topic, partition));
        }
        self.write_group_tombstone(id, now, out);
        ErrorCode::None
    }

    fn write_group_tombstone(&mut self, id: Arc<str>, now: Now, out: &mut Outcome) {
        if self.groups.contains_key(&id) {
            out.records.push(Record::Group { group: id, value: None });
        } else {
            self.remove_group(&id, now);
        }
    }

    pub(super) fn on_topics_deleted(&self, topics: &HashMap<TopicName, Uuid>, out: &mut Outcome) {
        for group in self.offsets.groups() {
            for (topic, partition, offset) in self.offsets.get(group).into_iter().flat_map(|o| o.iter()) {
                if topics.get(&**topic).is_some_and(|deleted_id| offset.is_of(*deleted_id)) {
                    out.records.push(offsets::tombstone(group, topic, partition));
                }
            }
        }
        for pending in self.open_txns.iter() {
            let is_of = |deleted_id: &Uuid| pending.value.as_ref().is_none_or(|offset| offset.is_of(*deleted_id));
            if topics.get(&*pending.topic).is_some_and(is_of) {
                out.records.push(offsets::tombstone(&pending.group, &pending.topic, pending.partition));
            }
        }
    }

    /// Writes tombstones for expired offsets, and for groups with no members and no offsets left. Share groups have no
    /// offsets here and do not expire.
    pub(super) fn expire_offsets(&mut self, now: Now, out: &mut Outcome) {
        let retention_ms = self.config.offsets_retention_ms;
        let mut has_no_offsets = |id: &Arc<str>| match self.offsets.get(id) {
            None => !self.open_txns.has_pending(id),
            Some(stored) if stored.has_pending_writes() => false,
            Some(stored) => {
                let retained_since = |topic: &str, offset: &CommittedOffset| match self.groups.get(id) {
                    _ if self.subscribes_to(id, topic) => None,
                    Some(group) => group.retention_base(offset),
                    None => Some(offset.committed_at),
                };
                offsets::expire(id, retained_since, stored, &self.open_txns, retention_ms, now.wall, out)
            }
        };
        let classic = self.groups.iter().map(|(id, group)| (id, group.is_abandoned()));
        let modern =
            self.modern.iter().map(|(id, group)| (id, group.is_empty() && group.group_type() != GroupType::Share));
        let without_group = self.offsets.groups().filter(|id| !self.has_group(id)).map(|id| (id, false));
        let groups = classic.chain(modern).chain(without_group);
        let expired: Vec<Arc<str>> =
            groups.filter(|(id, is_abandoned)| has_no_offsets(id) && *is_abandoned).map(|(id, _)| id.clone()).collect();
        for id in expired {
            self.write_group_tombstone(id, now, out);
        }
    }
}
