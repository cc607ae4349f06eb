//! A share group and its members: epochs, the target assignment, and ShareGroupDescribe.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::super::command::Commit;
use super::super::modern::{Context, GroupError, GroupTimer, GroupType, ModernGroup, StoredRecord};
use super::super::shard::Shard;
use super::assignor::{self, Partition, Pools};
use super::records;
use super::topics::StateTopics;
use crate::coordinator::{Lease, Millis};
use crate::metadata::MetadataImage;
use logbus_model::{ErrorCode, PartitionId, Uuid};
use logbus_wire::codec::DecodeError;
use logbus_wire::messages::share_group_describe::{self as describe, DescribedGroup};

/// The group epoch and assignment epoch of a new group, as in Kafka.
const INITIAL_EPOCH: i32 = 1;

/// A member of a share group.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) metadata: MemberMetadata,
    pub(super) epoch: i32,
    /// Accepted too, because the response with the current epoch may have been lost.
    pub(super) previous_epoch: i32,
    /// Sorted, like `target`.
    pub(super) assigned: Vec<Partition>,
    /// `None` until an assignment includes this member.
    pub(super) target: Option<Vec<Partition>>,
    pub(super) session: Lease,
}

/// What a member reports about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct MemberMetadata {
    pub(super) rack_id: Option<String>,
    pub(super) client_id: String,
    pub(super) client_host: String,
    /// Sorted, without duplicates.
    pub(super) topics: Vec<String>,
}

impl Default for Member {
    fn default() -> Member {
        let metadata = MemberMetadata::default();
        Member { metadata, epoch: 0, previous_epoch: -1, assigned: Vec::new(), target: None, session: Lease::IDLE }
    }
}

impl Member {
    pub(super) fn subscribes_to(&self, topic: &str) -> bool {
        self.metadata.topics.binary_search_by(|name| name.as_str().cmp(topic)).is_ok()
    }

    pub(super) fn keep_alive(&mut self, id: &str, cx: &mut Context<'_>) {
        cx.schedule(&mut self.session, cx.config.share.session_timeout_ms.into(), || GroupTimer::Session(id.into()));
    }
}

/// A share group.
#[derive(Debug)]
pub(in crate::groups) struct ShareGroup {
    pub(super) epoch: i32,
    pub(super) metadata_hash: i64,
    pub(super) assignment_epoch: i32,
    /// The wall-clock time of the last assignment, or 0 if the next one need not wait.
    pub(super) assigned_at: i64,
    pub(super) members: BTreeMap<Arc<str>, Member>,
    /// The number of members that subscribe to each topic.
    pub(super) subscriptions: BTreeMap<String, usize>,
    pub(super) topics: StateTopics,
    /// Whether partitions may have been initialized since the target assignment was computed.
    pub(super) may_have_new_partitions: bool,
    rebalances: u64,
}

impl ShareGroup {
    pub(super) fn subscribe(&mut self, topics: &[String]) {
        for topic in topics {
            *self.subscriptions.entry(topic.clone()).or_default() += 1;
        }
    }

    pub(super) fn unsubscribe(&mut self, topics: &[String]) {
        for topic in topics {
            match self.subscriptions.get_mut(topic) {
                Some(count) if *count > 1 => *count -= 1,
                _ => drop(self.subscriptions.remove(topic)),
            }
        }
    }

    pub(super) fn current_metadata_hash(&self, cx: &mut Context<'_>) -> i64 {
        cx.metadata_hash(self.subscriptions.keys().map(String::as_str))
    }

    pub(super) fn bump_epoch(&mut self, member_id: Option<&str>, reason: &str, cx: &mut Context<'_>) {
        self.epoch = self.epoch.saturating_add(1);
        self.metadata_hash = self.current_metadata_hash(cx);
        self.rebalances += 1;
        self.write_epoch(cx);
        cx.log(self.epoch, member_id, &format!("Bumped group epoch to {} (reason: {reason}).", self.epoch));
        if self.members.is_empty() {
            (self.assignment_epoch, self.assigned_at) = (self.epoch, 0);
            self.write_assignment_epoch(cx);
        }
    }

    pub(super) fn remove_member(&mut self, id: &str, cx: &mut Context<'_>) {
        let Some(member) = self.members.remove(id) else { return };
        self.unsubscribe(&member.metadata.topics);
        records::delete_member(id, cx);
        self.bump_epoch(Some(id), "a member left", cx);
    }

    /// Returns whether a subscribed topic has an initialized partition that is in no member's target.
    pub(super) fn has_unassigned_partitions(&self, image: &MetadataImage) -> bool {
        let assigned: BTreeSet<&Partition> = self.members.values().flat_map(|m| m.target.iter().flatten()).collect();
        let mut ids = self.subscriptions.keys().filter_map(|name| image.topic_id(name));
        ids.any(|id| self.topics.initialized(id).any(|index| !assigned.contains(&(id, index))))
    }

    /// Computes the target assignment for the group epoch, unless it exists or the assignment interval has not passed.
    pub(super) fn update_target(&mut self, cx: &mut Context<'_>) {
        let interval = 0..i64::from(cx.config.share.assignment_interval_ms);
        let is_too_soon =
            self.assigned_at != 0 && interval.contains(&cx.now.wall.get().saturating_sub(self.assigned_at));
        if self.assignment_epoch >= self.epoch || is_too_soon {
            return;
        }
        let previous: Vec<&[Partition]> = self.members.values().map(|m| m.target.as_deref().unwrap_or(&[])).collect();
        let targets = assignor::assign(&self.pools(cx.image), &previous);
        // An assignment of nothing must not delay the one that follows the initialization.
        self.assigned_at = if targets.iter().all(Vec::is_empty) { 0 } else { cx.now.wall.get() };
        self.assignment_epoch = self.epoch;
        for ((id, member), target) in self.members.iter_mut().zip(targets) {
            if member.target.as_ref() != Some(&target) {
                records::write_target(id, &target, cx);
                member.target = Some(target);
            }
        }
        self.write_assignment_epoch(cx);
        let epoch = self.epoch;
        let name = assignor::NAME;
        cx.log(epoch, None, &format!("Computed a new target assignment for epoch {epoch} with '{name}' assignor."));
    }

    fn pools(&self, image: &MetadataImage) -> Pools {
        let mut subscribers: BTreeMap<Uuid, Vec<usize>> = BTreeMap::new();
        for (index, member) in self.members.values().enumerate() {
            for id in member.metadata.topics.iter().filter_map(|name| image.topic_id(name)) {
                subscribers.entry(id).or_default().push(index);
            }
        }
        let mut pools = Pools::new();
        for (id, members) in subscribers {
            pools.entry(members).or_default().extend(self.topics.initialized(id).map(|index| (id, index)));
        }
        pools
    }
}

/// Groups sorted partitions by topic.
pub(super) fn by_topic(partitions: &[Partition]) -> impl Iterator<Item = (Uuid, Vec<PartitionId>)> {
    partitions.chunk_by(|a, b| a.0 == b.0).map(|run| (run[0].0, run.iter().map(|(_, index)| *index).collect()))
}

impl ModernGroup for ShareGroup {
    fn new(_id: Arc<str>) -> ShareGroup {
        ShareGroup {
            epoch: INITIAL_EPOCH,
            metadata_hash: 0,
            assignment_epoch: INITIAL_EPOCH,
            assigned_at: 0,
            members: BTreeMap::new(),
            subscriptions: BTreeMap::new(),
            topics: StateTopics::default(),
            may_have_new_partitions: true,
            rebalances: 0,
        }
    }

    fn group_type(&self) -> GroupType {
        GroupType::Share
    }

    fn state_name(&self) -> &'static str {
        if self.members.is_empty() { "Empty" } else { "Stable" }
    }

    fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    fn rebalances(&self) -> u64 {
        self.rebalances
    }

    fn subscribes_to(&self, topic: &str) -> bool {
        self.subscriptions.contains_key(topic)
    }

    fn validate_commit(&self, _commit: &Commit, _is_transactional: bool) -> Result<(), ErrorCode> {
        Err(ErrorCode::GroupIdNotFound)
    }

    fn validate_fetch(&self, _member_id: Option<&str>, _epoch: i32) -> Result<(), ErrorCode> {
        Err(ErrorCode::GroupIdNotFound)
    }

    fn write_tombstones(&self, cx: &mut Context<'_>) {
        self.members.keys().for_each(|id| records::delete_member(id, cx));
        records::delete_group(cx);
    }

    fn replay(&mut self, record: StoredRecord) -> Result<(), DecodeError> {
        self.apply(record)
    }

    fn loaded(&mut self, cx: &mut Context<'_>) {
        let mut members = std::mem::take(&mut self.members);
        for (id, member) in &mut members {
            self.subscribe(&member.metadata.topics);
            member.keep_alive(id, cx);
        }
        self.members = members;
    }

    fn on_timer(&mut self, at: Millis, timer: GroupTimer, cx: &mut Context<'_>) {
        if let GroupTimer::Session(id) = &timer
            && self.members.get_mut(id).is_some_and(|member| cx.has_expired(&mut member.session, at, &timer))
        {
            cx.log(
                self.epoch,
                Some(id),
                &format!("Member {id} fenced from the group because the member session expired."),
            );
            self.remove_member(id, cx);
        }
    }
}

impl Shard {
    /// Handles ShareGroupDescribe for one group.
    ///
    /// # Errors
    /// GROUP_ID_NOT_FOUND if there is no share group with this ID.
    pub fn describe_share_group(&self, id: &str) -> Result<DescribedGroup, GroupError> {
        let group = self.modern_group::<ShareGroup>(id).ok_or_else(|| self.no_share_group(id))?;
        let topic = |(topic_id, partitions)| {
            let topic_name = self.environment.image.topic_by_id(topic_id)?.name.as_str().to_owned();
            Some(describe::TopicPartitions { topic_id, topic_name, partitions })
        };
        let members = group.members.iter().map(|(id, member)| describe::Member {
            member_id: id.to_string(),
            rack_id: member.metadata.rack_id.clone(),
            member_epoch: member.epoch,
            client_id: member.metadata.client_id.clone(),
            client_host: member.metadata.client_host.clone(),
            subscribed_topic_names: member.metadata.topics.clone(),
            assignment: describe::Assignment {
                topic_partitions: by_topic(&member.assigned).filter_map(topic).collect(),
            },
        });
        Ok(DescribedGroup {
            group_id: id.to_owned(),
            group_state: group.state_name().to_owned(),
            group_epoch: group.epoch,
            assignment_epoch: group.assignment_epoch,
            assignor_name: assignor::NAME.to_owned(),
            members: members.collect(),
            ..DescribedGroup::default()
        })
    }

    pub(super) fn no_share_group(&self, id: &str) -> GroupError {
        let problem = if self.has_group(id) { "is not a share group" } else { "not found" };
        GroupError::new(ErrorCode::GroupIdNotFound, format!("Group {id} {problem}."))
    }
}
