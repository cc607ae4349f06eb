//! The state of a streams group, its epoch, and its timers.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use super::super::command::{Commit, PartitionCommit};
use super::super::modern::{Context, GroupError, GroupTimer, GroupType, ModernGroup, StoredRecord};
use super::endpoints::Endpoints;
use super::layout::{Layout, TaskRanges};
use super::member::Member;
use super::reconcile::Holders;
use super::records::{self, GROUP_METADATA, TARGET_METADATA, TOPOLOGY};
use super::tasks::TaskId;
use super::topology::Topology;
use crate::coordinator::{Lease, Millis};
use crate::metadata::MetadataImage;
use logbus_model::ErrorCode;
use logbus_wire::codec::DecodeError;
use logbus_wire::records::consumer_group::TargetAssignmentMetadataValue;
use logbus_wire::records::streams_group::StreamsGroupMetadataValue;

/// A new group has an empty assignment at epoch 1, so that members can get a positive epoch before the first real one.
pub(super) const INITIAL_ASSIGNMENT: TargetAssignmentMetadataValue =
    TargetAssignmentMetadataValue { assignment_epoch: 1, assignment_timestamp: 0 };

#[derive(Debug)]
pub(in crate::groups) struct StreamsGroup {
    pub(super) id: Arc<str>,
    /// The group epoch, and the inputs of the assignment when it was last bumped.
    pub(super) metadata: StreamsGroupMetadataValue,
    /// The epoch and time of the target assignment.
    pub(super) assignment: TargetAssignmentMetadataValue,
    pub(super) topology: Option<Topology>,
    pub(super) members: BTreeMap<Arc<str>, Member>,

    // The remaining fields are not persisted.
    /// `None` until the first heartbeat after loading.
    pub(super) configured: Option<Configured>,
    pub(super) holders: Holders,
    pub(super) endpoints: Endpoints,
    /// The end of the initial rebalance delay, while it lasts.
    pub(super) initial_delay: Option<Lease>,
    /// Identifies the background assignment that is running. Dropping it discards the result.
    pub(super) running_job: Option<Arc<()>>,
    /// The member that requested the shutdown of the application. The request ends when the group is empty.
    pub(super) shutdown_requester: Option<Arc<str>>,
    rebalances: u64,
}

/// The layout of the topology in one metadata image.
#[derive(Debug)]
pub(super) struct Configured {
    pub(super) image: Weak<MetadataImage>,
    pub(super) metadata_hash: i64,
    pub(super) layout: Result<Layout, GroupError>,
}

impl StreamsGroup {
    pub(super) fn layout(&self) -> Option<&Layout> {
        self.configured.as_ref()?.layout.as_ref().ok()
    }

    /// Returns the tasks if the topology is ready.
    pub(super) fn tasks(&self) -> Option<&TaskRanges> {
        self.layout()?.tasks()
    }

    /// Bumps the group epoch, which makes the target assignment stale.
    pub(super) fn bump_epoch(&mut self, member_id: &str, reason: &str, cx: &mut Context<'_>) {
        self.metadata.epoch = self.metadata.epoch.saturating_add(1);
        self.rebalances += 1;
        cx.write(GROUP_METADATA, &self.metadata);
        let StreamsGroupMetadataValue { epoch, metadata_hash, validated_topology_epoch, .. } = self.metadata;
        let message = format!(
            "Bumped streams group epoch to {epoch} with metadata hash {metadata_hash} and validated topic epoch \
             {validated_topology_epoch} (reason: {reason})."
        );
        cx.log(epoch, Some(member_id), &message);
    }

    /// Removes a member and writes its tombstones. Its tasks are free at once.
    pub(super) fn take_member(&mut self, member_id: &str, cx: &mut Context<'_>) -> Option<Member> {
        let member = self.members.remove(member_id)?;
        self.holders.remove(member_id, &member.current);
        if member.metadata.user_endpoint.is_some() {
            self.endpoints.invalidate();
        }
        records::delete_member(member_id, cx);
        Some(member)
    }

    /// Removes a member and starts a rebalance. `what` completes the sentence "member M ...".
    pub(super) fn remove_member(&mut self, member_id: &str, what: &str, cx: &mut Context<'_>) {
        self.take_member(member_id, cx);
        self.bump_epoch(member_id, &format!("member {member_id} {what}"), cx);
        if self.members.is_empty() {
            self.assignment =
                TargetAssignmentMetadataValue { assignment_epoch: self.metadata.epoch, ..INITIAL_ASSIGNMENT };
            cx.write(TARGET_METADATA, &self.assignment);
            self.running_job = None;
            self.shutdown_requester = None;
        }
    }

    pub(super) fn unknown_member(&self, member_id: &str) -> GroupError {
        GroupError::new(ErrorCode::UnknownMemberId, format!("Member {member_id} is not a member of group {}.", self.id))
    }
}

impl Member {
    pub(super) fn renew_session(&mut self, member_id: &Arc<str>, cx: &mut Context<'_>) {
        let timeout = cx.config.streams.session_timeout_ms.into();
        cx.schedule(&mut self.session, timeout, || GroupTimer::Session(Arc::clone(member_id)));
    }
}

impl ModernGroup for StreamsGroup {
    fn new(id: Arc<str>) -> StreamsGroup {
        StreamsGroup {
            id,
            metadata: StreamsGroupMetadataValue { epoch: INITIAL_ASSIGNMENT.assignment_epoch, ..Default::default() },
            assignment: INITIAL_ASSIGNMENT,
            topology: None,
            members: BTreeMap::new(),
            configured: None,
            holders: Holders::default(),
            endpoints: Endpoints::default(),
            initial_delay: None,
            running_job: None,
            shutdown_requester: None,
            rebalances: 0,
        }
    }

    fn group_type(&self) -> GroupType {
        GroupType::Streams
    }

    fn state_name(&self) -> &'static str {
        let assignment_epoch = self.assignment.assignment_epoch;
        if self.members.is_empty() {
            "Empty"
        } else if self.topology.as_ref().map(Topology::epoch) != Some(self.metadata.validated_topology_epoch) {
            "NotReady"
        } else if self.metadata.epoch > assignment_epoch {
            "Assigning"
        } else if self.members.values().all(|member| member.current.is_reconciled_to(assignment_epoch)) {
            "Stable"
        } else {
            "Reconciling"
        }
    }

    fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    fn rebalances(&self) -> u64 {
        self.rebalances
    }

    fn subscribes_to(&self, topic: &str) -> bool {
        !self.members.is_empty() && self.topology.as_ref().is_some_and(|topology| topology.reader_of(topic).is_some())
    }

    fn validate_commit(&self, commit: &Commit, is_transactional: bool) -> Result<(), ErrorCode> {
        let epoch = commit.generation;
        let is_anonymous = epoch == -1 && commit.member_id.is_empty() && commit.instance_id.is_none();
        if (epoch < 0 && self.members.is_empty()) || (is_transactional && is_anonymous) {
            return Ok(());
        }
        let current = &self.members.get(commit.member_id.as_str()).ok_or(ErrorCode::UnknownMemberId)?.current;
        if !is_transactional && !commit.has_member_epochs() {
            return Err(ErrorCode::UnsupportedVersion);
        }
        // A commit can race with the heartbeat that bumps the epoch. It is safe if the task has not moved since.
        let has_kept_task = |offset: &PartitionCommit| {
            let reader = self.topology.as_ref().and_then(|topology| topology.reader_of(&offset.topic));
            let task = reader
                .map(|sub| TaskId { subtopology: sub.subtopology_id.as_str().into(), partition: offset.partition });
            task.and_then(|task| current.active_since(&task)).is_some_and(|since| since <= epoch)
        };
        if epoch == current.epoch || (epoch < current.epoch && commit.offsets.iter().all(has_kept_task)) {
            Ok(())
        } else {
            Err(ErrorCode::StaleMemberEpoch)
        }
    }

    fn validate_fetch(&self, member_id: Option<&str>, epoch: i32) -> Result<(), ErrorCode> {
        if member_id.is_none() && epoch < 0 {
            return Ok(());
        }
        let member = member_id.and_then(|id| self.members.get(id)).ok_or(ErrorCode::UnknownMemberId)?;
        if epoch == member.current.epoch { Ok(()) } else { Err(ErrorCode::StaleMemberEpoch) }
    }

    fn write_tombstones(&self, cx: &mut Context<'_>) {
        self.members.keys().for_each(|member_id| records::delete_member(member_id, cx));
        for key_type in [TARGET_METADATA, GROUP_METADATA, TOPOLOGY] {
            cx.delete(key_type);
        }
    }

    fn replay(&mut self, record: StoredRecord) -> Result<(), DecodeError> {
        self.apply(&record)
    }

    fn loaded(&mut self, cx: &mut Context<'_>) {
        self.endpoints = Endpoints::loaded_at(cx.now.wall);
        for (member_id, member) in &mut self.members {
            self.holders.add(member_id, &member.current);
            member.renew_session(member_id, cx);
            member.watch_revocation(member_id, cx);
        }
    }

    fn on_timer(&mut self, at: Millis, timer: GroupTimer, cx: &mut Context<'_>) {
        match &timer {
            GroupTimer::Session(id) => {
                if self.members.get_mut(id).is_some_and(|member| cx.has_expired(&mut member.session, at, &timer)) {
                    self.remove_member(id, "was fenced because the member session expired", cx);
                }
            }
            GroupTimer::Rebalance(id) => {
                let Some(member) = self.members.get_mut(id) else { return };
                if cx.has_expired(&mut member.revocation, at, &timer) {
                    let epoch = member.current.epoch;
                    let ms = member.metadata.rebalance_timeout_ms;
                    let what = format!("was fenced because it failed to transition from epoch {epoch} within {ms}ms");
                    self.remove_member(id, &what, cx);
                }
            }
            GroupTimer::Assignment => {
                if self.initial_delay.as_mut().is_some_and(|delay| cx.has_expired(delay, at, &timer)) {
                    self.initial_delay = None;
                    self.update_target(cx);
                }
            }
        }
    }
}
