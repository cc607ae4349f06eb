//! SyncGroup and Heartbeat.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;

use super::command::{GroupResponse, Heartbeat, Sync, SyncResult};
use super::events::Cause;
use super::group::{Group, GroupContext, GroupState};
use super::record::GroupMetadata;
use crate::coordinator::Token;
use logbus_model::ErrorCode;

impl Group {
    /// Handles a SyncGroup. The request is parked until the leader's assignment is committed.
    pub(super) fn sync(&mut self, to: Token, sync: Sync, cx: &mut GroupContext<'_>) {
        if let Err(error) = self.validate_sync(&sync) {
            cx.out.reply(to, GroupResponse::Sync(SyncResult::error(error)));
            return;
        }
        let Some(member) = self.members.get_mut(sync.member_id.as_str()) else { return };
        match self.state {
            GroupState::PreparingRebalance | GroupState::Empty => {
                cx.out.reply(to, GroupResponse::Sync(SyncResult::error(ErrorCode::RebalanceInProgress)));
            }
            GroupState::CompletingRebalance => {
                if let Some(old) = member.syncing.replace(to) {
                    cx.out.reply(old, GroupResponse::Sync(SyncResult::error(ErrorCode::RebalanceInProgress)));
                }
                self.remove_pending_sync(&sync.member_id);
                // A repeated SyncGroup from the leader must not write a second assignment.
                if self.is_leader(&sync.member_id) && !self.assignment_in_flight {
                    self.assignment_in_flight = true;
                    let assignments: HashMap<String, Bytes> = sync.assignments.into_iter().collect();
                    let record = self.record_with(|member| assignments.get(&*member.id).cloned().unwrap_or_default());
                    cx.out.records.push(record);
                }
            }
            GroupState::Stable => {
                let assignment = member.assignment.clone();
                self.remove_pending_sync(&sync.member_id);
                cx.out.reply(to, GroupResponse::Sync(self.sync_response(assignment)));
            }
        }
    }

    fn validate_sync(&self, sync: &Sync) -> Result<(), ErrorCode> {
        if self.state == GroupState::Empty {
            return Err(ErrorCode::UnknownMemberId);
        }
        self.validate_member(&sync.member_id, sync.instance_id.as_deref())?;
        if sync.generation != self.generation {
            return Err(ErrorCode::IllegalGeneration);
        }
        let differs = |requested: &Option<String>, actual: &Option<Arc<str>>| match (requested, actual) {
            (Some(requested), Some(actual)) => **actual != **requested,
            _ => false,
        };
        if differs(&sync.protocol_type, &self.protocol_type) || differs(&sync.protocol, &self.protocol) {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        Ok(())
    }

    fn remove_pending_sync(&mut self, member_id: &str) {
        self.pending_syncs.remove(member_id);
        if self.pending_syncs.is_empty() {
            self.sync_deadline = None;
        }
    }

    /// Sends the committed assignment to the members, unless the group has moved on.
    pub(super) fn assignment_committed(&mut self, saved: &GroupMetadata, cx: &mut GroupContext<'_>) {
        let still_awaited = self.state == GroupState::CompletingRebalance
            && self.assignment_in_flight
            && self.generation == saved.generation;
        if !still_awaited {
            return;
        }
        self.assignment_in_flight = false;
        self.transition_to(GroupState::Stable, cx.now);
        for saved in &saved.members {
            let Some(member) = self.members.get_mut(&saved.member_id) else { continue };
            member.assignment = saved.assignment.clone();
            if let Some(to) = member.syncing.take() {
                let response = self.sync_response(saved.assignment.clone());
                cx.out.reply(to, GroupResponse::Sync(response));
                // The session timer was ignored while the request was parked, so restart it.
                self.keep_alive(&saved.member_id, cx.now, cx.timers);
            }
        }
    }

    /// Starts a new rebalance after the assignment could not be written.
    pub(super) fn assignment_failed(&mut self, saved: &GroupMetadata, error: ErrorCode, cx: &mut GroupContext<'_>) {
        let still_awaited = self.state == GroupState::CompletingRebalance
            && self.assignment_in_flight
            && self.generation == saved.generation;
        if still_awaited {
            self.assignment_in_flight = false;
            self.fail_syncs(error, cx);
            let reason = format!("Error {} when storing group assignment during SyncGroup", error.name());
            self.prepare_rebalance(&Cause { member: self.leader.clone(), reason }, cx);
        }
    }

    /// Handles a Heartbeat.
    pub(super) fn heartbeat(&mut self, request: &Heartbeat, cx: &mut GroupContext<'_>) -> ErrorCode {
        if let Err(error) = self.validate_member(&request.member_id, request.instance_id.as_deref()) {
            return error;
        }
        if request.generation != self.generation {
            return ErrorCode::IllegalGeneration;
        }
        match self.state {
            GroupState::Empty => ErrorCode::UnknownMemberId,
            GroupState::PreparingRebalance => {
                self.keep_alive(&request.member_id, cx.now, cx.timers);
                ErrorCode::RebalanceInProgress
            }
            // A member may send heartbeats after its JoinGroup response, before it has its assignment.
            GroupState::CompletingRebalance | GroupState::Stable => {
                self.keep_alive(&request.member_id, cx.now, cx.timers);
                ErrorCode::None
            }
        }
    }
}
