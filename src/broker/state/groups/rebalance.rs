//! Rebalances: the join phase, the start of a new generation, and member expiry.

use std::sync::Arc;

use bytes::Bytes;

use super::command::{GroupResponse, JoinResult, SyncResult};
use super::events::Cause;
use super::group::{Group, GroupContext, GroupState, JoinPhase};
use super::timer::Timer;
use crate::coordinator::Millis;
use logbus_model::ErrorCode;

/// Minimum delay before retrying a join phase in which no member rejoined. Without it, a rebalance timeout of zero
/// would spin until the sessions expire.
const MIN_JOIN_RETRY_MS: i64 = 1_000;

impl Group {
    /// Starts a rebalance, or tries to complete the join phase of the current one.
    pub(super) fn rebalance_or_complete(&mut self, cause: &Cause, cx: &mut GroupContext<'_>) {
        if self.state == GroupState::PreparingRebalance {
            self.maybe_complete_join(cx);
        } else {
            self.prepare_rebalance(cause, cx);
        }
    }

    /// Starts a join phase.
    pub(super) fn prepare_rebalance(&mut self, cause: &Cause, cx: &mut GroupContext<'_>) {
        self.rebalances += 1;
        let message = format!(
            "Preparing to rebalance group {} in state {} with old generation {} (reason: {}).",
            self.id, self.state, self.generation, cause.reason
        );
        self.log(cause.member.as_deref(), &message, cx);
        if self.state == GroupState::CompletingRebalance {
            self.fail_syncs(ErrorCode::RebalanceInProgress, cx);
        }
        self.assignment_in_flight = false;
        self.pending_syncs.clear();
        self.sync_deadline = None;
        if self.state == GroupState::Empty {
            let delay_ms = i64::from(cx.config.initial_rebalance_delay_ms).max(0);
            let remaining_ms = (self.rebalance_timeout_ms() - delay_ms).max(0);
            self.schedule_join(JoinPhase::Initial { at: cx.now.after(delay_ms), delay_ms, remaining_ms }, cx);
            self.transition_to(GroupState::PreparingRebalance, cx.now);
        } else {
            self.transition_to(GroupState::PreparingRebalance, cx.now);
            if self.all_members_joined() {
                self.complete_join(cx);
            } else {
                let at = cx.now.after(self.rebalance_timeout_ms());
                self.schedule_join(JoinPhase::Rebalance { at }, cx);
            }
        }
    }

    fn schedule_join(&mut self, phase: JoinPhase, cx: &mut GroupContext<'_>) {
        self.join_phase = Some(phase);
        cx.timers.push(phase.at(), Timer::Join(self.id.clone()));
    }

    /// Completes the join phase if all members have joined. An initial join phase always runs to its deadline.
    pub(super) fn maybe_complete_join(&mut self, cx: &mut GroupContext<'_>) {
        if self.state == GroupState::PreparingRebalance
            && self.previous_state != GroupState::Empty
            && self.all_members_joined()
        {
            self.complete_join(cx);
        }
    }

    /// Handles the join phase timer.
    pub(super) fn on_join_timeout(&mut self, at: Millis, cx: &mut GroupContext<'_>) {
        match self.join_phase {
            Some(JoinPhase::Initial { at: due, delay_ms, remaining_ms }) if due == at => {
                if self.new_member_added && remaining_ms != 0 {
                    self.new_member_added = false;
                    let next = i64::from(cx.config.initial_rebalance_delay_ms).min(remaining_ms);
                    let phase = JoinPhase::Initial {
                        at: cx.now.after(next),
                        delay_ms: next,
                        remaining_ms: (remaining_ms - delay_ms).max(0),
                    };
                    self.schedule_join(phase, cx);
                } else {
                    self.complete_join(cx);
                }
            }
            Some(JoinPhase::Rebalance { at: due }) if due == at => self.complete_join(cx),
            _ => {}
        }
    }

    /// Completes the join phase and starts the next generation. Dynamic members that did not rejoin are removed, and
    /// static members stay. An empty group is persisted. Otherwise the group waits for the leader's assignment.
    pub(super) fn complete_join(&mut self, cx: &mut GroupContext<'_>) {
        self.join_phase = None;
        self.new_member_added = false;
        let absent: Vec<Arc<str>> =
            self.members.values().filter(|m| m.joining.is_none() && !m.is_static()).map(|m| m.id.clone()).collect();
        for member_id in absent {
            let message = format!("Group {} removed dynamic members who haven't joined: [{member_id}]", self.id);
            self.log(Some(&member_id), &message, cx);
            self.remove(&member_id);
        }
        if !self.members.is_empty() && !self.elect_joined_leader() {
            let at = cx.now.after(self.rebalance_timeout_ms().max(MIN_JOIN_RETRY_MS));
            self.schedule_join(JoinPhase::Rebalance { at }, cx);
            return;
        }
        self.next_generation(cx.now);
        if self.state == GroupState::Empty {
            self.log(None, &format!("Group {} with generation {} is now empty.", self.id, self.generation), cx);
            cx.out.records.push(self.record());
            return;
        }
        let size = self.members.len();
        self.log(
            None,
            &format!("Stabilized group {} generation {} with {size} members.", self.id, self.generation),
            cx,
        );
        let ids: Vec<Arc<str>> = self.members.keys().cloned().collect();
        for id in ids {
            let members = if self.is_leader(&id) { self.joined_members() } else { Vec::new() };
            let response = self.join_response(&id, members);
            self.respond_to_join(&id, response, cx.out);
            self.keep_alive(&id, cx.now, cx.timers);
            if let Some(member) = self.members.get_mut(&id) {
                member.is_new = false;
                // The previous generation's assignment is no longer valid.
                member.assignment = Bytes::new();
            }
            self.pending_syncs.insert(id);
        }
        let at = cx.now.after(self.rebalance_timeout_ms());
        self.sync_deadline = Some(at);
        cx.timers.push(at, Timer::Sync(self.id.clone()));
    }

    /// Ensures that the leader is a member that rejoined. Returns `false` if no member did.
    fn elect_joined_leader(&mut self) -> bool {
        let leader_joined =
            self.leader.as_ref().and_then(|id| self.members.get(id)).is_some_and(|leader| leader.joining.is_some());
        if leader_joined {
            return true;
        }
        match self.members.values().find(|m| m.joining.is_some()) {
            Some(member) => {
                self.leader = Some(member.id.clone());
                true
            }
            None => false,
        }
    }

    /// Handles the SyncGroup timer by removing the members that never sent SyncGroup.
    pub(super) fn on_sync_timeout(&mut self, at: Millis, cx: &mut GroupContext<'_>) {
        if self.sync_deadline != Some(at) {
            return;
        }
        self.sync_deadline = None;
        let waits = matches!(self.state, GroupState::CompletingRebalance | GroupState::Stable);
        if waits && !self.pending_syncs.is_empty() {
            let expired: Vec<Arc<str>> = std::mem::take(&mut self.pending_syncs).into_iter().collect();
            for member_id in &expired {
                self.remove(member_id);
            }
            let reason = format!("Removing [{}] on pending sync request expiration", expired.join(", "));
            self.prepare_rebalance(&Cause { member: expired.first().cloned(), reason }, cx);
        }
    }

    /// Handles a session timer. A member with a parked request is alive, and its session restarts with the response.
    pub(super) fn on_session_timeout(&mut self, member_id: &str, cx: &mut GroupContext<'_>) {
        if self.pending_joins.contains_key(member_id) {
            self.remove(member_id);
            if self.state == GroupState::PreparingRebalance && self.all_members_joined() {
                self.complete_join_unless_initial(cx);
            }
            return;
        }
        if self.members.get(member_id).is_none_or(super::member::Member::is_waiting) {
            return;
        }
        let message = format!("Member {member_id} in group {} has failed, removing it from the group.", self.id);
        self.log(Some(member_id), &message, cx);
        self.evict(member_id, cx);
        match self.state {
            GroupState::Stable | GroupState::CompletingRebalance => {
                let reason = format!("removing member {member_id} on heartbeat expiration");
                self.prepare_rebalance(&Cause::member(member_id, reason), cx);
            }
            GroupState::PreparingRebalance if self.all_members_joined() => self.complete_join_unless_initial(cx),
            GroupState::PreparingRebalance | GroupState::Empty => {}
        }
    }

    /// Kafka completes even an initial join phase when an expiry leaves only members that have joined. Here the initial
    /// delay is honored while members remain. If none remain, there is nothing to wait for.
    fn complete_join_unless_initial(&mut self, cx: &mut GroupContext<'_>) {
        if self.previous_state != GroupState::Empty || self.members.is_empty() {
            self.complete_join(cx);
        }
    }

    /// Removes a member and fails its parked requests with UNKNOWN_MEMBER_ID, so that a live client rejoins.
    pub(super) fn evict(&mut self, member_id: &str, cx: &mut GroupContext<'_>) {
        self.respond_to_join(member_id, JoinResult::error(ErrorCode::UnknownMemberId, Arc::from("")), cx.out);
        if let Some(to) = self.members.get_mut(member_id).and_then(|m| m.syncing.take()) {
            cx.out.reply(to, GroupResponse::Sync(SyncResult::error(ErrorCode::UnknownMemberId)));
        }
        self.remove(member_id);
    }

    /// Fails every parked SyncGroup with `error` and clears the assignments.
    pub(super) fn fail_syncs(&mut self, error: ErrorCode, cx: &mut GroupContext<'_>) {
        let ids: Vec<Arc<str>> = self.members.keys().cloned().collect();
        for id in ids {
            let Some(member) = self.members.get_mut(&id) else { continue };
            member.assignment = Bytes::new();
            if let Some(to) = member.syncing.take() {
                cx.out.reply(to, GroupResponse::Sync(SyncResult::error(error)));
                self.keep_alive(&id, cx.now, cx.timers);
            }
        }
    }
}
