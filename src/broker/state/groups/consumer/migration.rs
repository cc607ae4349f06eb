//! Converts a group that has members from the classic protocol to the consumer protocol, and back. The records of a
//! conversion are appended as one batch.

use std::sync::Arc;

use bytes::Bytes;

use super::super::command::Outcome;
use super::super::events::Cause;
use super::super::group::{Group, GroupContext, GroupState};
use super::super::member::Member as ClassicMember;
use super::super::modern::{Context, GroupError, ModernGroup};
use super::super::record::{MemberMetadata, classic_group_record};
use super::super::shard::Shard;
use super::super::subscription::{self, CONSUMER};
use super::group::ConsumerGroup;
use super::member::{
    ClassicMetadata, CurrentAssignment, Member, MemberState, Metadata, Owned, Partitions, by_topic, topic_names,
};
use super::records;
use super::target::TargetEpoch;
use crate::coordinator::{Lease, Now};
use crate::metadata::MetadataImage;
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_wire::messages::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;

const MALFORMED: &str = "the embedded consumer protocol is malformed";

impl Shard {
    /// Converts the classic group that a heartbeat wants to join. Parked requests of its members fail, so that they
    /// rejoin.
    pub(super) fn upgrade(&mut self, request: &ConsumerGroupHeartbeatRequest, now: Now) -> Result<(), GroupError> {
        let Some((id, mut classic)) = self.groups.remove_entry(request.group_id.as_str()) else { return Ok(()) };
        let start = self.journal.start_batch();
        let cx = &mut self.context(Arc::clone(&id), now);
        let converted = ConsumerGroup::from_classic(&classic, cx)
            .and_then(|group| {
                let too_large = "its records exceed max.message.bytes of __consumer_offsets";
                if cx.fit_in_batch(&cx.journal.records[start..]) { Ok(group) } else { Err(too_large) }
            })
            .map_err(|cause| {
                let message = format!("Cannot upgrade classic group {id} to consumer group because {cause}.");
                cx.log(classic.generation, None, &message);
                GroupError::new(ErrorCode::GroupIdNotFound, message)
            })
            .and_then(|group| {
                let max_size = cx.config.consumer.max_size;
                group.check_capacity(&request.member_id, request.instance_id.as_deref(), max_size).map(|()| group)
            });
        match converted {
            Ok(group) => {
                cx.log(group.epoch, None, "Converted the classic group to a consumer group.");
                classic.fail_parked_requests(ErrorCode::RebalanceInProgress, &mut self.journal.replies);
                self.modern.insert(id, Box::new(group));
                Ok(())
            }
            Err(error) => {
                self.journal.records.truncate(start);
                self.groups.insert(id, classic);
                Err(error)
            }
        }
    }

    /// Converts a consumer group to a classic group if a member has just left and only classic members remain.
    pub(in crate::groups) fn downgrade_after_departure(&mut self, id: &str, now: Now) {
        let max_size = self.config.max_size;
        let converted = self.with_modern_group(id, now, |group: &mut ConsumerGroup, cx| {
            let departed = group.departed.take()?;
            let is_allowed = cx.config.consumer.allows_downgrade && group.members.len() <= max_size;
            if is_allowed && group.has_only_classic_members() { group.to_classic(departed, cx) } else { None }
        });
        let Some((mut classic, needs_rebalance)) = converted.flatten() else { return };
        self.modern.remove(id);
        let Shard { config, timers, events, groups, .. } = self;
        // The members have no parked requests, so starting a rebalance has no outcome.
        let cx = &mut GroupContext { config, timers, events, now, out: &mut Outcome::default() };
        for member_id in classic.members.keys().cloned().collect::<Vec<_>>() {
            classic.keep_alive(&member_id, now, cx.timers);
        }
        if needs_rebalance {
            let reason = format!("Downgrade group {id} from consumer to classic");
            classic.prepare_rebalance(&Cause { member: None, reason }, cx);
        }
        groups.insert(Arc::clone(&classic.id), classic);
    }
}

impl ConsumerGroup {
    /// Builds the consumer group and writes the conversion. The error completes "cannot upgrade because".
    fn from_classic(classic: &Group, cx: &mut Context<'_>) -> Result<ConsumerGroup, &'static str> {
        if !cx.config.consumer.allows_upgrade {
            return Err("online upgrade is disabled");
        }
        if !classic.is_consumer_group() {
            return Err("the group does not use the consumer embedded protocol");
        }
        if classic.members.len() > cx.config.consumer.max_size {
            return Err("the group size exceeds the consumer group maximum size");
        }
        let converted = classic.members.values().map(|member| convert_member(member, classic, cx.image));
        let members: Vec<(Box<Member>, Partitions)> = converted.collect::<Result<_, _>>()?;
        let mut taken: Partitions = members.iter().flat_map(|(member, _)| &member.target).copied().to_set();
        let mut group = ConsumerGroup::new(Arc::clone(&classic.id));
        (group.epoch, group.target) = (classic.generation, TargetEpoch::at(classic.generation));
        cx.journal.records.push(classic_group_record(&classic.id, None));
        for (id, (mut member, reported)) in classic.members.keys().zip(members) {
            // A cooperative member keeps reading during a rebalance, so it can own more than its last assignment.
            let unlisted: Owned = reported.into_iter().filter(|p| taken.insert(*p)).map(|p| (p, group.epoch)).to_map();
            if classic.state != GroupState::Stable {
                member.target.extend(unlisted.keys());
                member.current.assigned.extend(unlisted);
            } else if !unlisted.is_empty() {
                (member.current.state, member.current.revoking) = (MemberState::UnrevokedPartitions, unlisted);
            }
            records::write_member(id, &member, cx);
            group.insert(Arc::clone(id), member);
            group.keep_alive(id, cx);
        }
        // A rebalance that was in progress continues as a new epoch.
        group.epoch = group.epoch.saturating_add(i32::from(classic.state != GroupState::Stable));
        group.metadata_hash = cx.metadata_hash(group.subscribed_topics());
        records::write_epoch(&group, cx);
        records::write_target_epoch(&group.target, cx);
        Ok(group)
    }

    /// Builds the classic group and writes the conversion. Also returns whether it must rebalance.
    fn to_classic(&self, departed: Arc<str>, cx: &mut Context<'_>) -> Option<(Group, bool)> {
        let mut classic = Group::new(Arc::clone(&cx.group_id), cx.now.wall);
        for (id, member) in &self.members {
            let metadata = &member.metadata;
            let joined = member.metadata.classic.as_ref()?;
            classic.insert(ClassicMember {
                id: Arc::clone(id),
                instance_id: metadata.instance_id.clone(),
                client_id: Arc::clone(&metadata.client_id),
                client_host: Arc::clone(&metadata.client_host),
                rebalance_timeout_ms: metadata.rebalance_timeout_ms,
                session_timeout_ms: joined.session_timeout_ms,
                protocols: joined.protocols.clone(),
                assignment: subscription::encode_assignment(
                    by_topic(member.current.assigned.keys()),
                    joined.protocols.first()?,
                    cx.image,
                ),
                joining: None,
                syncing: None,
                is_new: false,
                session: Lease::IDLE,
            });
        }
        (classic.state, classic.protocol_type) = (GroupState::Stable, Some(CONSUMER.into()));
        // The newest generation that a member can have, so that it can still commit before it rejoins.
        classic.generation = self.target.epoch;
        classic.protocol = Some(classic.select_protocol()?);
        classic.subscribed_topics = classic.read_subscriptions();

        let needs_rebalance = self.state_name() != "Stable";
        let mut stored = classic.metadata_with(|member| member.assignment.clone());
        // A classic record cannot say that a rebalance is due. As in any classic group, the member that left stays in
        // the record until the next generation, so that a new coordinator expires it and rebalances.
        if let Some(other) = stored.members.first().filter(|_| needs_rebalance && !self.members.contains_key(&departed))
        {
            let placeholder =
                MemberMetadata { member_id: departed, instance_id: None, assignment: Bytes::new(), ..other.clone() };
            stored.members.push(placeholder);
        }
        let start = cx.journal.records.len();
        self.write_tombstones(cx);
        cx.journal.records.push(classic_group_record(&classic.id, Some(&stored)));
        let conversion = cx.journal.records.split_off(start);
        if !cx.fit_in_batch(&conversion) {
            cx.log(
                self.epoch,
                None,
                "Cannot downgrade the consumer group, because its records exceed max.message.bytes.",
            );
            return None;
        }
        cx.journal.start_batch();
        cx.journal.records.extend(conversion);
        cx.log(self.epoch, None, "Converted the consumer group to a classic group.");
        Some((classic, needs_rebalance))
    }
}

/// Converts a member. Also returns the partitions that it reported in its last JoinGroup.
fn convert_member(
    member: &ClassicMember,
    group: &Group,
    image: &MetadataImage,
) -> Result<(Box<Member>, Partitions), &'static str> {
    let chosen = member.protocols.iter().find(|protocol| Some(&protocol.name) == group.protocol.as_ref());
    let protocol = chosen.or(member.protocols.first()).ok_or(MALFORMED)?;
    let subscription = subscription::parse(&protocol.metadata).ok_or(MALFORMED)?;
    let assignment = subscription::parse_assignment(&member.assignment).ok_or(MALFORMED)?;
    if assignment.user_data.as_ref().is_some_and(|data| !data.is_empty()) {
        return Err("an unsupported custom assignor is in use. Switch to a default assignor before the upgrade");
    }
    let target: Partitions = subscription::assigned_partitions(&assignment, image).to_set();
    let reported = subscription::owned_partitions(&subscription, image).to_set();
    let metadata = Metadata {
        instance_id: member.instance_id.clone(),
        rack: subscription.rack_id.filter(|rack| !rack.is_empty()).map(Arc::from),
        client_id: Arc::clone(&member.client_id),
        client_host: Arc::clone(&member.client_host),
        topics: topic_names(subscription.topics),
        rebalance_timeout_ms: member.rebalance_timeout_ms,
        classic: Some(ClassicMetadata {
            session_timeout_ms: member.session_timeout_ms,
            protocols: member.protocols.clone(),
        }),
        ..Metadata::default()
    };
    let current = CurrentAssignment {
        epoch: group.generation,
        previous_epoch: group.generation,
        assigned: target.iter().map(|partition| (*partition, group.generation)).to_map(),
        ..CurrentAssignment::default()
    };
    Ok((Box::new(Member { metadata, current, target, ..Member::default() }), reported))
}
