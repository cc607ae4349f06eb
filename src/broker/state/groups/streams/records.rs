//! The records of a streams group in `__consumer_offsets`.

use std::sync::Arc;

use super::super::modern::{Context, StoredRecord};
use super::group::{INITIAL_ASSIGNMENT, StreamsGroup};
use super::member::{CurrentAssignment, Member};
use super::tasks::{self, Grant, Grants, Role, TaskId, Tasks};
use super::topology::Topology;
use logbus_wire::codec::DecodeError;
use logbus_wire::records::streams_group::{
    CurrentTaskIds, StreamsGroupCurrentMemberAssignmentValue, StreamsGroupTargetAssignmentMemberValue, TaskIds,
};

// The key types.
pub(super) const GROUP_METADATA: i16 = 17;
pub(super) const MEMBER_METADATA: i16 = 19;
pub(super) const TARGET_METADATA: i16 = 20;
const MEMBER_TARGET: i16 = 21;
const CURRENT_ASSIGNMENT: i16 = 22;
pub(super) const TOPOLOGY: i16 = 23;

// The member states.
const STABLE: i8 = 1;
const UNREVOKED_TASKS: i8 = 2;
const UNRELEASED_TASKS: i8 = 3;

pub(super) fn write_target(member_id: &str, target: &Tasks, cx: &mut Context<'_>) {
    let [active_tasks, standby_tasks, warmup_tasks] =
        tasks::to_lists(target, |subtopology_id, partitions| TaskIds { subtopology_id, partitions });
    let value = StreamsGroupTargetAssignmentMemberValue { active_tasks, standby_tasks, warmup_tasks };
    cx.write_member(MEMBER_TARGET, member_id, &value);
}

pub(super) fn write_current(member_id: &str, current: &CurrentAssignment, cx: &mut Context<'_>) {
    let [active_tasks, standby_tasks, warmup_tasks] = encode_grants(&current.assigned);
    let [active_tasks_pending_revocation, standby_tasks_pending_revocation, warmup_tasks_pending_revocation] =
        encode_grants(&current.revoking);
    let state = match (current.is_complete, current.revoking.is_empty()) {
        (true, _) => STABLE,
        (false, false) => UNREVOKED_TASKS,
        (false, true) => UNRELEASED_TASKS,
    };
    let value = StreamsGroupCurrentMemberAssignmentValue {
        member_epoch: current.epoch,
        previous_member_epoch: current.previous_epoch,
        state,
        active_tasks,
        standby_tasks,
        warmup_tasks,
        active_tasks_pending_revocation,
        standby_tasks_pending_revocation,
        warmup_tasks_pending_revocation,
    };
    cx.write_member(CURRENT_ASSIGNMENT, member_id, &value);
}

/// Writes the tombstones of a member, in the order that Kafka requires.
pub(super) fn delete_member(member_id: &str, cx: &mut Context<'_>) {
    for key_type in [CURRENT_ASSIGNMENT, MEMBER_TARGET, MEMBER_METADATA] {
        cx.delete_member(key_type, member_id);
    }
}

fn encode_grants(grants: &Grants) -> [Vec<CurrentTaskIds>; 3] {
    let entry = |subtopology_id, partitions| CurrentTaskIds { subtopology_id, partitions, ..Default::default() };
    let mut lists = tasks::to_lists(grants, entry);
    let mut epochs = grants.values().filter(|grant| grant.role == Role::Active).map(|grant| grant.epoch);
    for active in &mut lists[0] {
        active.assignment_epochs = Some(epochs.by_ref().take(active.partitions.len()).collect());
    }
    lists
}

/// Reads the lists of active, standby and warm-up tasks. Early Kafka releases wrote no assignment epochs.
fn decode_grants(lists: [Vec<CurrentTaskIds>; 3], member_epoch: i32) -> Grants {
    let mut grants = Grants::new();
    for (role, list) in Role::ALL.into_iter().zip(lists).rev() {
        for CurrentTaskIds { subtopology_id, partitions, assignment_epochs } in list {
            let epochs = assignment_epochs.into_iter().flatten().chain(std::iter::repeat(member_epoch));
            grants.extend(TaskId::all(&subtopology_id, partitions).zip(epochs.map(|epoch| Grant::new(role, epoch))));
        }
    }
    grants
}

fn decode_current(value: StreamsGroupCurrentMemberAssignmentValue) -> CurrentAssignment {
    let revoking = [
        value.active_tasks_pending_revocation,
        value.standby_tasks_pending_revocation,
        value.warmup_tasks_pending_revocation,
    ];
    CurrentAssignment {
        epoch: value.member_epoch,
        previous_epoch: value.previous_member_epoch,
        is_complete: value.state == STABLE,
        assigned: decode_grants([value.active_tasks, value.standby_tasks, value.warmup_tasks], value.member_epoch),
        revoking: decode_grants(revoking, value.member_epoch),
    }
}

fn decode_target(value: StreamsGroupTargetAssignmentMemberValue) -> Tasks {
    let lists = [&value.active_tasks[..], &value.standby_tasks, &value.warmup_tasks];
    tasks::from_lists(lists, |ids| (&ids.subtopology_id, &ids.partitions))
}

impl StreamsGroup {
    /// Applies a record during loading.
    pub(super) fn apply(&mut self, record: &StoredRecord) -> Result<(), DecodeError> {
        let name = &record.name;
        match record.key_type {
            GROUP_METADATA => self.metadata = record.value()?.unwrap_or_default(),
            TOPOLOGY => self.topology = record.value()?.map(Topology::from_record),
            TARGET_METADATA => self.assignment = record.value()?.unwrap_or(INITIAL_ASSIGNMENT),
            MEMBER_METADATA => match record.value()? {
                Some(metadata) => self.members.entry(Arc::clone(name)).or_default().metadata = metadata,
                None => drop(self.members.remove(name)),
            },
            MEMBER_TARGET => self.apply_to_member(name, record.value()?.map(decode_target), |m| &mut m.target),
            CURRENT_ASSIGNMENT => self.apply_to_member(name, record.value()?.map(decode_current), |m| &mut m.current),
            _ => {}
        }
        Ok(())
    }

    /// Sets or clears a part of a member. After compaction, it can precede the member's metadata.
    fn apply_to_member<T: Default>(&mut self, id: &Arc<str>, value: Option<T>, part: fn(&mut Member) -> &mut T) {
        if value.is_some() || self.members.contains_key(id) {
            *part(self.members.entry(Arc::clone(id)).or_default()) = value.unwrap_or_default();
        }
    }
}
