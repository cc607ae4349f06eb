//! The classic protocol for members of a consumer group.
//!
//! JoinGroup takes the place of a heartbeat that reconciles, SyncGroup delivers the assignment, and Heartbeat tells the
//! member when to rejoin. The generation is the member epoch. No member is the leader, so none runs its own assignor.

use std::sync::Arc;

use super::super::command::{Heartbeat, Join, JoinResult, Leave, LeaveResult, Protocol, Sync, SyncResult};
use super::super::modern::{Context, ModernGroup};
use super::super::shard::Shard;
use super::super::subscription::{self, CONSUMER};
use super::group::ConsumerGroup;
use super::member::{ClassicMetadata, Member, MemberState, Metadata, Step, by_topic, topic_names};
use super::records;
use crate::coordinator::{MAX_STORED_STRING_BYTES, Now, write_error};
use logbus_model::{CollectRows as _, ErrorCode};

impl Shard {
    /// Handles a JoinGroup for a modern group that cannot become a classic group. Only a consumer group accepts it.
    pub(in crate::groups) fn join_consumer_group(&mut self, join: Join, now: Now) -> JoinResult {
        let group_id = join.group.clone();
        let member_id = Arc::from(join.member_id.as_str());
        let joined = self.with_modern_group(&group_id, now, |group: &mut ConsumerGroup, cx| group.join(join, cx));
        self.downgrade_after_departure(&group_id, now);
        joined.unwrap_or(Err(ErrorCode::InconsistentGroupProtocol)).unwrap_or_else(|e| JoinResult::error(e, member_id))
    }

    /// Handles a SyncGroup. Returns `None` if the group is not a consumer group.
    pub(in crate::groups) fn sync_consumer_group(&mut self, sync: &Sync, now: Now) -> Option<SyncResult> {
        self.with_modern_group(&sync.group, now, |group: &mut ConsumerGroup, cx| {
            group.sync(sync, cx).unwrap_or_else(SyncResult::error)
        })
    }

    /// Handles a Heartbeat. Returns `None` if the group is not a consumer group.
    pub(in crate::groups) fn classic_heartbeat_to_consumer_group(
        &mut self,
        request: &Heartbeat,
        now: Now,
    ) -> Option<ErrorCode> {
        self.with_modern_group(&request.group, now, |group: &mut ConsumerGroup, cx| {
            group.classic_heartbeat(request, cx).err().unwrap_or(ErrorCode::None)
        })
    }

    /// Handles a LeaveGroup, which an admin client also uses to remove members of either protocol. Returns `None` if
    /// the group is not a consumer group.
    pub(in crate::groups) fn leave_consumer_group(&mut self, leave: &Leave, now: Now) -> Option<LeaveResult> {
        let members = self.with_modern_group(&leave.group, now, |group: &mut ConsumerGroup, cx| {
            let mut codes = Vec::new();
            let mut leaving = Vec::new();
            for member in &leave.members {
                let instance_id = member.instance_id.as_deref();
                let holder =
                    instance_id.filter(|_| member.member_id.is_empty()).and_then(|id| group.static_members.get(id));
                let found = group.identify(holder.map_or(&member.member_id, |id| &**id), instance_id);
                codes.push(found.as_ref().map_or_else(|error| error.code, |_| ErrorCode::None));
                leaving.extend(found.ok());
            }
            group.fence(&leaving, "left through a LeaveGroup request", cx);
            codes
        })?;
        self.downgrade_after_departure(&leave.group, now);
        Some(LeaveResult { error: ErrorCode::None, members })
    }
}

impl ConsumerGroup {
    fn join(&mut self, join: Join, cx: &mut Context<'_>) -> Result<JoinResult, ErrorCode> {
        let config = &cx.config.consumer;
        let instance_id = join.instance_id.as_deref();
        let is_new = join.member_id.is_empty();
        let id: Arc<str> = if is_new { join.fresh_id.as_str() } else { join.member_id.as_str() }.into();
        // Unlike a classic group, a consumer group accepts a member ID that the client has chosen.
        if id.len() > MAX_STORED_STRING_BYTES {
            return Err(ErrorCode::InvalidRequest);
        }
        let preferred = join.protocols.first().filter(|_| config.allows_upgrade || config.allows_downgrade);
        let preferred = preferred.ok_or(ErrorCode::InconsistentGroupProtocol)?.clone();
        self.check_capacity(&id, instance_id, config.max_size).map_err(|error| error.code)?;
        let subscription = subscription::parse(&preferred.metadata)
            .filter(|_| join.protocol_type == CONSUMER && self.shares_a_protocol(&join.protocols))
            .ok_or(ErrorCode::InconsistentGroupProtocol)?;
        match instance_id {
            None if is_new && join.requires_known_member_id => {
                return Ok(JoinResult::error(ErrorCode::MemberIdRequired, id));
            }
            Some(_) if !is_new => drop(self.identify(&id, instance_id).map_err(|error| error.code)?),
            _ => {}
        }
        let reported = subscription::owned_partitions(&subscription, cx.image).to_set();
        let old = self.members.get(&id).map(|member| &member.metadata);
        let metadata = Metadata {
            instance_id: instance_id.map(Arc::from).or_else(|| old?.instance_id.clone()),
            rack: subscription.rack_id.filter(|rack| !rack.is_empty()).map(Arc::from),
            client_id: join.client_id.into(),
            client_host: join.client_host.into(),
            topics: topic_names(subscription.topics),
            regex: None,
            rebalance_timeout_ms: join.rebalance_timeout_ms,
            assignor: None,
            classic: Some(ClassicMetadata { session_timeout_ms: join.session_timeout_ms, protocols: join.protocols }),
        };
        if let Err(error) = cx.check_size(&id, &records::encode_metadata(&metadata)) {
            // A JoinGroup response has no error message.
            cx.log(self.epoch, Some(&id), &format!("Member {id} cannot join. {}", error.message.unwrap_or_default()));
            return Err(write_error(ErrorCode::MessageTooLarge));
        }
        if let Some(old_id) = instance_id.filter(|_| is_new).and_then(|id| self.static_members.get(id)).cloned() {
            self.replace_static(&old_id, &id, cx);
            self.departed = Some(old_id);
        }
        let is_resubscribed = self.set_metadata(&id, metadata, cx);
        self.check_topics(cx);
        self.update_target(cx);
        self.reconcile(&id, Some(&reported), is_resubscribed, cx);
        self.keep_alive(&id, cx);
        self.await_step(&id, Some(Step::Sync), cx);
        Ok(JoinResult {
            generation: self.members.get(&id).map_or(-1, |member| member.current.epoch),
            protocol_type: Some(CONSUMER.into()),
            protocol: Some(preferred.name),
            ..JoinResult::error(ErrorCode::None, id)
        })
    }

    /// Returns whether all classic members support one of these protocols, so that the group can be downgraded.
    fn shares_a_protocol(&self, protocols: &[Protocol]) -> bool {
        let classic = || self.members.values().filter_map(|member| member.metadata.classic.as_ref());
        protocols.iter().any(|wanted| classic().all(|member| member.protocols.iter().any(|p| p.name == wanted.name)))
    }

    /// Finds the classic member that a request comes from, and checks its generation.
    fn classic_member(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
        generation: i32,
    ) -> Result<(Arc<str>, &Member), ErrorCode> {
        let id = self.identify(member_id, instance_id).map_err(|error| error.code)?;
        let member = self.members.get(&id).filter(|member| member.is_classic()).ok_or(ErrorCode::UnknownMemberId)?;
        if member.current.epoch == generation { Ok((id, member)) } else { Err(ErrorCode::IllegalGeneration) }
    }

    fn sync(&mut self, sync: &Sync, cx: &mut Context<'_>) -> Result<SyncResult, ErrorCode> {
        let (id, member) = self.classic_member(&sync.member_id, sync.instance_id.as_deref(), sync.generation)?;
        let protocol = member.metadata.classic.as_ref().and_then(|classic| classic.protocols.first());
        let protocol = protocol
            .filter(|protocol| sync.protocol.as_deref().is_none_or(|name| *name == *protocol.name))
            .filter(|_| sync.protocol_type.as_deref().is_none_or(|name| name == CONSUMER))
            .ok_or(ErrorCode::InconsistentGroupProtocol)?;
        if member.current.epoch < self.target.epoch && member.current.state != MemberState::UnrevokedPartitions {
            self.await_step(&id, Some(Step::Join), cx);
            return Err(ErrorCode::RebalanceInProgress);
        }
        let response = SyncResult {
            error: ErrorCode::None,
            protocol_type: Some(CONSUMER.into()),
            protocol: Some(Arc::clone(&protocol.name)),
            assignment: subscription::encode_assignment(by_topic(member.current.assigned.keys()), protocol, cx.image),
        };
        self.await_step(&id, None, cx);
        self.keep_alive(&id, cx);
        Ok(response)
    }

    fn classic_heartbeat(&mut self, request: &Heartbeat, cx: &mut Context<'_>) -> Result<(), ErrorCode> {
        let (id, _) = self.classic_member(&request.member_id, request.instance_id.as_deref(), request.generation)?;
        self.keep_alive(&id, cx);
        // The group may have only classic members, so their heartbeats must drive the assignment too.
        self.check_topics(cx);
        self.update_target(cx);
        let Member { current, target, .. } = &**self.members.get(&id).ok_or(ErrorCode::UnknownMemberId)?;
        let must_rejoin = current.epoch < self.target.epoch
            || match current.state {
                MemberState::Stable => false,
                MemberState::UnrevokedPartitions => true,
                MemberState::UnreleasedPartitions => {
                    target.iter().all(|partition| current.assigned.contains_key(partition) || !self.is_held(partition))
                }
            };
        if must_rejoin {
            self.await_step(&id, Some(Step::Join), cx);
            return Err(ErrorCode::RebalanceInProgress);
        }
        Ok(())
    }

    /// Returns whether the group has members, all of which use the classic protocol.
    pub(super) fn has_only_classic_members(&self) -> bool {
        !self.is_empty() && self.members.values().all(|member| member.is_classic())
    }
}
