//! Moves a member towards its target assignment.
//!
//! A member first revokes the tasks that it loses, and keeps its epoch until it reports that they are closed. Then it
//! gets the assignment epoch and those of its new tasks that are free. So a task never has two active copies, or two
//! copies in one process, where they would share a state directory.

use std::collections::HashMap;
use std::sync::Arc;

use smallvec::SmallVec;

use super::super::modern::{Context, GroupTimer};
use super::group::StreamsGroup;
use super::member::{CurrentAssignment, Member};
use super::records;
use super::tasks::{Grant, Grants, Role, TaskId, Tasks};
use crate::coordinator::Lease;

/// The members that may be running each task.
#[derive(Debug, Default)]
pub(super) struct Holders(HashMap<TaskId, SmallVec<(Arc<str>, Role), 2>>);

impl Holders {
    pub(super) fn add(&mut self, member_id: &Arc<str>, current: &CurrentAssignment) {
        for (task, grant) in current.held() {
            self.0.entry(task.clone()).or_default().push((Arc::clone(member_id), grant.role));
        }
    }

    pub(super) fn remove(&mut self, member_id: &str, current: &CurrentAssignment) {
        for (task, _) in current.held() {
            let Some(holders) = self.0.get_mut(task) else { continue };
            holders.retain(|(holder, _)| **holder != *member_id);
            if holders.is_empty() {
                self.0.remove(task);
            }
        }
    }

    fn of(&self, task: &TaskId) -> &[(Arc<str>, Role)] {
        self.0.get(task).map_or(&[], |holders| holders)
    }
}

impl StreamsGroup {
    /// Takes the next step for a member that reports the tasks `owned`. Returns whether its assigned tasks changed.
    pub(super) fn reconcile(&mut self, member_id: &Arc<str>, owned: Option<&Tasks>, cx: &mut Context<'_>) -> bool {
        let Some(member) = self.members.get(member_id) else { return false };
        let current = &member.current;
        if current.is_reconciled_to(self.assignment.assignment_epoch)
            || is_unrevoked(owned, &current.revoking, &current.assigned)
        {
            return false;
        }
        let next = self.next_assignment(member_id, member, owned);
        let has_changed = next.assigned != current.assigned;
        if next != *current {
            self.set_current(member_id, next, cx);
        }
        has_changed
    }

    fn next_assignment(&self, member_id: &str, member: &Member, owned: Option<&Tasks>) -> CurrentAssignment {
        let current = &member.current;
        let target_epoch = self.assignment.assignment_epoch;
        let mut assigned = Grants::new();
        let mut revoking = Grants::new();
        for (task, grant) in &current.assigned {
            let target = member.target.get(task).copied();
            if target.is_none() || (grant.role == Role::Active && target != Some(Role::Active)) {
                revoking.insert(task.clone(), *grant);
            }
            // A task that changes its role stays with the member, so that its state stores remain open.
            match target {
                Some(Role::Active) => assigned.insert(task.clone(), *grant),
                Some(role) => assigned.insert(task.clone(), Grant::new(role, 0)),
                None => None,
            };
        }
        let at_epoch = |epoch, is_complete, assigned, revoking| {
            let previous_epoch = if epoch == current.epoch { current.previous_epoch } else { current.epoch };
            CurrentAssignment { epoch, previous_epoch, is_complete, assigned, revoking }
        };
        if is_unrevoked(owned, &revoking, &assigned) {
            // A revocation that directly follows another gets its own epoch, as in Kafka.
            let epoch = target_epoch.min(current.epoch + i32::from(!current.revoking.is_empty()));
            return at_epoch(epoch, false, assigned, revoking);
        }
        let mut is_complete = true;
        for (task, role) in &member.target {
            if assigned.get(task).is_some_and(|grant| grant.role == *role) {
                continue;
            }
            if self.is_free(task, *role, member_id, member) {
                assigned.insert(task.clone(), Grant::new(*role, target_epoch));
            } else {
                is_complete = false;
            }
        }
        at_epoch(target_epoch, is_complete, assigned, Grants::new())
    }

    /// Returns whether no other member holds a copy of the task that conflicts with this one.
    fn is_free(&self, task: &TaskId, role: Role, member_id: &str, member: &Member) -> bool {
        let process = &member.metadata.process_id;
        self.holders.of(task).iter().filter(|(holder, _)| **holder != *member_id).all(|(holder, held_as)| {
            let is_in_process = self.members.get(holder).is_some_and(|other| other.metadata.process_id == *process);
            !is_in_process && (role, *held_as) != (Role::Active, Role::Active)
        })
    }

    /// Replaces and writes a member's current assignment.
    pub(super) fn set_current(&mut self, member_id: &Arc<str>, next: CurrentAssignment, cx: &mut Context<'_>) {
        let Some(member) = self.members.get_mut(member_id) else { return };
        self.holders.remove(member_id, &member.current);
        self.holders.add(member_id, &next);
        if member.metadata.user_endpoint.is_some() && next.assigned != member.current.assigned {
            self.endpoints.invalidate();
        }
        member.current = next;
        records::write_current(member_id, &member.current, cx);
        member.watch_revocation(member_id, cx);
    }
}

impl Member {
    /// Starts the rebalance timeout if the member has tasks to revoke, and cancels it otherwise.
    pub(super) fn watch_revocation(&mut self, member_id: &Arc<str>, cx: &mut Context<'_>) {
        if self.current.revoking.is_empty() {
            self.revocation = Lease::IDLE;
        } else {
            let timeout = self.metadata.rebalance_timeout_ms.into();
            cx.schedule(&mut self.revocation, timeout, || GroupTimer::Rebalance(Arc::clone(member_id)));
        }
    }
}

/// Returns whether a member may still be running a task that it must revoke. It may unless it has reported otherwise.
fn is_unrevoked(owned: Option<&Tasks>, revoking: &Grants, assigned: &Grants) -> bool {
    // The role does not matter, except for an active task that stays with the member as a standby.
    let is_running =
        |owned: &Tasks, task| owned.get(task).is_some_and(|role| *role == Role::Active || !assigned.contains_key(task));
    revoking.keys().any(|task| owned.is_none_or(|owned| is_running(owned, task)))
}
