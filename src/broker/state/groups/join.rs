//! JoinGroup.

use std::sync::Arc;

use bytes::Bytes;

use super::command::{GroupResponse, Join, JoinResult, SyncResult};
use super::events::{Cause, ClientReason};
use super::group::{Group, GroupContext, GroupState};
use super::member::Member;
use super::replacement::Replacement;
use super::timer::Timer;
use crate::coordinator::{Lease, Token};
use logbus_model::ErrorCode;

impl Group {
    /// Handles a JoinGroup. The response is sent immediately or when the join phase ends.
    pub(super) fn join(&mut self, to: Token, join: Join, client_reason: ClientReason<'_>, cx: &mut GroupContext<'_>) {
        if !self.has_capacity_for(&join.member_id, cx.config.max_size) {
            self.remove(&join.member_id);
            reject(to, ErrorCode::GroupMaxSizeReached, "", cx);
        } else if !self.supports(&join.protocol_type, &join.protocols) {
            reject(to, ErrorCode::InconsistentGroupProtocol, &join.member_id, cx);
        } else if join.member_id.is_empty() {
            self.join_new(to, join, client_reason, cx);
        } else {
            self.join_existing(to, join, client_reason, cx);
        }
    }

    /// Returns whether the group has capacity for the member. During a rebalance the first members to rejoin are
    /// accepted, which is how a group shrinks after the limit is lowered.
    fn has_capacity_for(&self, member_id: &str, max_size: usize) -> bool {
        let member = self.members.get(member_id);
        match self.state {
            GroupState::Empty => true,
            GroupState::PreparingRebalance => member.is_some_and(|m| m.joining.is_some()) || self.joining() < max_size,
            GroupState::CompletingRebalance | GroupState::Stable => member.is_some() || self.members.len() < max_size,
        }
    }

    fn join_new(&mut self, to: Token, join: Join, client_reason: ClientReason<'_>, cx: &mut GroupContext<'_>) {
        let prefix = join.instance_id.as_deref().unwrap_or(&join.client_id);
        let member_id: Arc<str> = format!("{prefix}-{}", join.fresh_id).into();
        if let Some(instance_id) = &join.instance_id {
            match self.static_members.get(instance_id.as_str()).cloned() {
                Some(old_id) => self.replace_static(to, join, &old_id, member_id, client_reason, cx),
                None => self.add_member(to, join, member_id, client_reason, cx),
            }
        } else if join.requires_known_member_id {
            let mut lease = Lease::IDLE;
            let deadline = cx.now.after(i64::from(join.session_timeout_ms));
            if lease.renew(deadline) {
                cx.timers.push(deadline, Timer::Session(self.id.clone(), member_id.clone()));
            }
            self.pending_joins.insert(member_id.clone(), lease);
            reject(to, ErrorCode::MemberIdRequired, &member_id, cx);
        } else {
            self.add_member(to, join, member_id, client_reason, cx);
        }
    }

    fn add_member(
        &mut self,
        to: Token,
        join: Join,
        member_id: Arc<str>,
        client_reason: ClientReason<'_>,
        cx: &mut GroupContext<'_>,
    ) {
        if self.members.is_empty() {
            self.protocol_type = Some(join.protocol_type.into());
        }
        if self.state == GroupState::PreparingRebalance && self.previous_state == GroupState::Empty {
            self.new_member_added = true;
        }
        let instance_id = join.instance_id.as_deref().unwrap_or("null");
        let reason = format!("Adding new member {member_id} with group instance id {instance_id}; {client_reason}");
        self.insert(Member {
            id: member_id.clone(),
            instance_id: join.instance_id.map(Arc::from),
            client_id: join.client_id.into(),
            client_host: join.client_host.into(),
            rebalance_timeout_ms: join.rebalance_timeout_ms,
            session_timeout_ms: join.session_timeout_ms,
            protocols: join.protocols,
            assignment: Bytes::new(),
            joining: Some(to),
            syncing: None,
            is_new: true,
            session: Lease::IDLE,
        });
        // A new member cannot send heartbeats while its JoinGroup is parked, and a client that times out and retries
        // would leave a dead member behind each time. So limit the wait itself.
        self.renew_session(&member_id, cx.config.new_member_join_timeout_ms, cx.now, cx.timers);
        self.rebalance_or_complete(&Cause::member(&member_id, reason), cx);
    }

    fn join_existing(&mut self, to: Token, join: Join, client_reason: ClientReason<'_>, cx: &mut GroupContext<'_>) {
        if self.pending_joins.contains_key(join.member_id.as_str()) {
            // Only dynamic members get pending IDs.
            if join.instance_id.is_some() {
                reject(to, ErrorCode::UnknownMemberId, &join.member_id, cx);
            } else {
                let member_id: Arc<str> = join.member_id.as_str().into();
                self.add_member(to, join, member_id, client_reason, cx);
            }
            return;
        }
        if let Err(error) = self.validate_member(&join.member_id, join.instance_id.as_deref()) {
            reject(to, error, &join.member_id, cx);
            return;
        }
        let Some(member) = self.members.get(join.member_id.as_str()) else { return };
        let member_id = member.id.clone();
        let unchanged = member.protocols == join.protocols;
        let is_leader = self.is_leader(&member_id);
        match self.state {
            // The member lost the response to its last JoinGroup.
            GroupState::CompletingRebalance if unchanged => {
                let members = if is_leader { self.joined_members() } else { Vec::new() };
                let response = self.join_response(&member_id, members);
                cx.out.reply(to, GroupResponse::Join(response));
            }
            // A follower with unchanged metadata keeps its generation. A leader rejoins to trigger a rebalance, because
            // something outside the group changed, such as a topic's partition count.
            GroupState::Stable if unchanged && !is_leader => {
                let response = self.join_response(&member_id, Vec::new());
                cx.out.reply(to, GroupResponse::Join(response));
            }
            GroupState::PreparingRebalance | GroupState::CompletingRebalance | GroupState::Stable => {
                let reason = if is_leader && self.state == GroupState::Stable {
                    format!("Leader {member_id} re-joining group during {}; {client_reason}", self.state)
                } else {
                    format!("Updating metadata for member {member_id} during {}; {client_reason}", self.state)
                };
                self.rejoin(to, join, cx);
                self.rebalance_or_complete(&Cause::member(&member_id, reason), cx);
            }
            GroupState::Empty => reject(to, ErrorCode::UnknownMemberId, &member_id, cx),
        }
    }

    /// Updates a member from its JoinGroup, and parks the request.
    fn rejoin(&mut self, to: Token, join: Join, cx: &mut GroupContext<'_>) {
        self.set_protocols(&join.member_id, join.protocols);
        if let Some(member) = self.members.get_mut(join.member_id.as_str()) {
            member.rebalance_timeout_ms = join.rebalance_timeout_ms;
            member.session_timeout_ms = join.session_timeout_ms;
        }
        self.park_join(&join.member_id, to, cx.out);
    }

    /// Handles a static member that rejoins without a member ID (KIP-345). It replaces the old member under a new ID,
    /// and the old ID is fenced. A stable group does not rebalance unless its protocol changes.
    fn replace_static(
        &mut self,
        to: Token,
        mut join: Join,
        old_id: &Arc<str>,
        new_id: Arc<str>,
        client_reason: ClientReason<'_>,
        cx: &mut GroupContext<'_>,
    ) {
        let old_leader = self.leader.clone();
        let Some(mut member) = self.remove_for_replacement(old_id, cx) else { return };
        let replacement = Replacement::new(&member, new_id.clone());
        member.id = new_id.clone();
        if old_leader.as_ref() == Some(old_id) {
            self.leader = Some(new_id.clone());
        }
        self.insert(member);
        join.member_id = new_id.to_string();
        let description =
            format!("static member {new_id} with instance id {}", join.instance_id.as_deref().unwrap_or("null"));
        let supports_skip = join.supports_skip_assignment;
        match self.state {
            GroupState::Stable => {
                self.set_protocols(&new_id, std::mem::take(&mut join.protocols));
                if let Some(member) = self.members.get_mut(&new_id) {
                    member.rebalance_timeout_ms = join.rebalance_timeout_ms;
                    member.session_timeout_ms = join.session_timeout_ms;
                }
                self.keep_alive(&new_id, cx.now, cx.timers);
                if self.select_protocol() != self.protocol {
                    self.park_join(&new_id, to, cx.out);
                    let reason = format!(
                        "Group's selectedProtocol will change because {description} joined with change of protocol; {client_reason}"
                    );
                    self.rebalance_or_complete(&Cause::member(&new_id, reason), cx);
                    return;
                }
                self.pending_replacements.push(replacement);
                cx.out.records.push(self.record());
                let is_leader = self.is_leader(&new_id);
                let members = if is_leader && supports_skip { self.joined_members() } else { Vec::new() };
                let mut response = self.join_response(&new_id, members);
                if supports_skip {
                    response.skip_assignment = is_leader;
                } else if let Some(old_leader) = old_leader {
                    // A client that cannot skip the assignment must not see itself as the leader, or it would compute a
                    // new one.
                    response.leader = old_leader;
                }
                cx.out.reply(to, GroupResponse::Join(response));
            }
            GroupState::CompletingRebalance => {
                // The leader may already be assigning to the old ID, so only another rebalance can reach the new one.
                self.keep_alive(&new_id, cx.now, cx.timers);
                self.rejoin(to, join, cx);
                self.prepare_rebalance(
                    &Cause::member(&new_id, format!("Updating metadata for {description}; {client_reason}")),
                    cx,
                );
            }
            GroupState::PreparingRebalance | GroupState::Empty => {
                self.keep_alive(&new_id, cx.now, cx.timers);
                self.rejoin(to, join, cx);
                self.maybe_complete_join(cx);
            }
        }
    }

    /// Removes a static member so that it can be added under a new ID, and fences its parked requests.
    fn remove_for_replacement(&mut self, old_id: &Arc<str>, cx: &mut GroupContext<'_>) -> Option<Member> {
        self.respond_to_join(old_id, JoinResult::error(ErrorCode::FencedInstanceId, old_id.clone()), cx.out);
        let mut member = self.remove(old_id)?;
        if let Some(to) = member.syncing.take() {
            cx.out.reply(to, GroupResponse::Sync(SyncResult::error(ErrorCode::FencedInstanceId)));
        }
        // A returning member uses its session timeout, not the new-member timeout, so its parked request must keep it
        // alive.
        member.is_new = false;
        member.session = Lease::IDLE;
        Some(member)
    }
}

fn reject(to: Token, error: ErrorCode, member_id: &str, cx: &mut GroupContext<'_>) {
    cx.out.reply(to, GroupResponse::Join(JoinResult::error(error, member_id.into())));
}
