//! A member of a streams group: one stream thread of one process.

use super::super::modern::{GroupError, JOIN_EPOCH};
use super::request::TaskOffsets;
use super::tasks::{Grant, Grants, Role, TaskId, Tasks};
use crate::coordinator::Lease;
use logbus_model::ErrorCode;
use logbus_wire::records::streams_group::StreamsGroupMemberMetadataValue;

#[derive(Debug)]
pub(super) struct Member {
    pub(super) metadata: StreamsGroupMemberMetadataValue,
    pub(super) current: CurrentAssignment,
    pub(super) target: Tasks,
    /// The state that the member's process has on disk. As in Kafka, it is not persisted.
    pub(super) task_offsets: TaskOffsets,
    pub(super) task_end_offsets: TaskOffsets,
    pub(super) session: Lease,
    /// The deadline for revoking tasks.
    pub(super) revocation: Lease,
}

/// A member's progress towards its target assignment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct CurrentAssignment {
    pub(super) epoch: i32,
    pub(super) previous_epoch: i32,
    /// Whether the member has all of the target assignment of its epoch.
    pub(super) is_complete: bool,
    pub(super) assigned: Grants,
    /// The tasks that the member must give up, and may still be running.
    pub(super) revoking: Grants,
}

impl CurrentAssignment {
    /// Returns every task that the member may be running. A task that changes from active to standby appears twice.
    pub(super) fn held(&self) -> impl Iterator<Item = (&TaskId, &Grant)> {
        self.assigned.iter().chain(&self.revoking)
    }

    /// Returns the epoch at which the member got a task, if it may be running it as active.
    pub(super) fn active_since(&self, task: &TaskId) -> Option<i32> {
        let mut grants = self.assigned.get(task).into_iter().chain(self.revoking.get(task));
        grants.find(|grant| grant.role == Role::Active).map(|grant| grant.epoch)
    }

    pub(super) const fn is_reconciled_to(&self, assignment_epoch: i32) -> bool {
        self.is_complete && self.epoch == assignment_epoch
    }

    /// Returns whether these are exactly the assigned tasks.
    pub(super) fn matches(&self, owned: &Tasks) -> bool {
        self.assigned.iter().map(|(task, grant)| (task, &grant.role)).eq(owned)
    }

    /// Validates the epoch of a heartbeat. The previous epoch means that a response was lost, which is harmless if the
    /// member runs nothing that it should not.
    pub(super) fn validate_epoch(&self, epoch: i32, owned: Option<&Tasks>) -> Result<(), GroupError> {
        let is_assigned = |(task, role): (&TaskId, &Role)| {
            self.assigned.get(task).is_some_and(|grant| *role != Role::Active || grant.role == Role::Active)
        };
        let is_retry = || epoch == self.previous_epoch && owned.is_some_and(|owned| owned.iter().all(is_assigned));
        if epoch == JOIN_EPOCH || epoch == self.epoch || (epoch < self.epoch && is_retry()) {
            return Ok(());
        }
        let relation = if epoch > self.epoch { "greater" } else { "smaller" };
        let known = self.epoch;
        Err(GroupError::new(
            ErrorCode::FencedMemberEpoch,
            format!(
                "The streams group member has a {relation} member epoch ({epoch}) than the one known by the group \
                 coordinator ({known}). The member must abandon all its partitions and rejoin."
            ),
        ))
    }
}

impl Default for Member {
    fn default() -> Member {
        Member {
            metadata: StreamsGroupMemberMetadataValue {
                instance_id: None,
                rack_id: None,
                topology_epoch: -1,
                ..StreamsGroupMemberMetadataValue::default()
            },
            current: CurrentAssignment::default(),
            target: Tasks::new(),
            task_offsets: TaskOffsets::new(),
            task_end_offsets: TaskOffsets::new(),
            session: Lease::IDLE,
            revocation: Lease::IDLE,
        }
    }
}
