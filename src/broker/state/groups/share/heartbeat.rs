//! ShareGroupHeartbeat.

use std::mem;

use super::super::modern::{Context, GroupError, JOIN_EPOCH, LEAVE_EPOCH};
use super::super::shard::Shard;
use super::group::{Member, MemberMetadata, ShareGroup, by_topic};
use super::records;
use super::topics::{StateAction, StateChange};
use crate::coordinator::{MAX_STORED_STRING_BYTES, Now};
use logbus_model::ErrorCode;
use logbus_wire::messages::share_group_heartbeat::{
    Assignment, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse, TopicPartitions,
};

/// Kafka's limit: the length of a UUID with hyphens.
const MAX_MEMBER_ID_CHARS: usize = 36;

/// Keeps the record of a member within the default `max.message.bytes`.
const MAX_METADATA_BYTES: usize = 512 * 1024;

/// The heartbeat interval while an assignment is about to change, so that a new member gets records without delay.
const PENDING_HEARTBEAT_INTERVAL_MS: i32 = 500;

/// The response, and the share partitions to initialize in the background.
type HeartbeatResult = Result<(ShareGroupHeartbeatResponse, Option<StateChange>), GroupError>;

impl Shard {
    /// Handles ShareGroupHeartbeat. The caller has validated the group ID.
    ///
    /// # Errors
    /// The error for the member.
    pub fn share_group_heartbeat(
        &mut self,
        request: &ShareGroupHeartbeatRequest,
        client_id: &str,
        client_host: &str,
        now: Now,
    ) -> HeartbeatResult {
        validate(request)?;
        let id = &request.group_id;
        let handle = |group: &mut ShareGroup, cx: &mut Context<'_>| match request.member_epoch {
            LEAVE_EPOCH => group.leave(&request.member_id, cx),
            _ => group.heartbeat(request, client_id, client_host, cx),
        };
        match self.with_modern_group(id, now, handle) {
            Some(result) => result,
            None if self.has_group(id) || request.member_epoch == LEAVE_EPOCH => Err(self.no_share_group(id)),
            None if request.member_epoch == JOIN_EPOCH => self.create_share_group(id, now, handle),
            None => Err(GroupError::new(ErrorCode::GroupIdNotFound, format!("Share group {id} not found."))),
        }
    }
}

fn validate(request: &ShareGroupHeartbeatRequest) -> Result<(), GroupError> {
    let topics = request.subscribed_topic_names.as_deref().unwrap_or(&[]);
    let size: usize = topics.iter().chain(&request.rack_id).map(|name| name.len() + 1).sum();
    let problem = if request.member_id.trim().is_empty() || request.member_id.chars().count() > MAX_MEMBER_ID_CHARS {
        "Invalid member id in the request."
    } else if request.group_id.trim().is_empty() {
        "GroupId can't be empty."
    } else if request.rack_id.as_ref().is_some_and(|rack| rack.trim().is_empty()) {
        "RackId can't be empty."
    } else if request.member_epoch == JOIN_EPOCH && topics.is_empty() {
        "SubscribedTopicNames must be set in first request."
    } else if request.member_epoch < LEAVE_EPOCH {
        "MemberEpoch is invalid."
    } else if size > MAX_METADATA_BYTES {
        "SubscribedTopicNames and RackId can't be larger than 512 KiB."
    } else if topics.iter().chain(&request.rack_id).any(|text| text.len() > MAX_STORED_STRING_BYTES) {
        "A topic name or RackId can't be longer than 32767 bytes."
    } else {
        return Ok(());
    };
    Err(GroupError::invalid_request(problem))
}

fn unknown_member(id: &str, cx: &Context<'_>) -> GroupError {
    GroupError::new(ErrorCode::UnknownMemberId, format!("Member {id} is not a member of group {}.", cx.group_id))
}

impl ShareGroup {
    fn leave(&mut self, id: &str, cx: &mut Context<'_>) -> HeartbeatResult {
        if !self.members.contains_key(id) {
            return Err(unknown_member(id, cx));
        }
        cx.log(self.epoch, Some(id), &format!("Member {id} left the share group."));
        self.remove_member(id, cx);
        let member_id = Some(id.to_owned());
        Ok((ShareGroupHeartbeatResponse { member_id, member_epoch: LEAVE_EPOCH, ..Default::default() }, None))
    }

    fn heartbeat(
        &mut self,
        request: &ShareGroupHeartbeatRequest,
        client_id: &str,
        client_host: &str,
        cx: &mut Context<'_>,
    ) -> HeartbeatResult {
        let id = request.member_id.as_str();
        let changed = self.changed_metadata(request, client_id, client_host);
        if let Some(metadata) = &changed {
            cx.check_size(id, &records::encode_metadata(metadata))?;
        }
        self.admit(id, request.member_epoch, cx)?;
        let has_resubscribed = changed.is_some_and(|metadata| self.set_metadata(id, metadata, cx));
        let change = self.refresh(id, has_resubscribed, cx);
        self.update_target(cx);

        let mut subscribed = self.subscriptions.keys().filter_map(|name| cx.image.topic_id(name));
        let is_pending =
            self.assignment_epoch < self.epoch || subscribed.any(|id| self.topics.is_busy(id, cx.now.monotonic));
        let max_interval_ms = if is_pending { PENDING_HEARTBEAT_INTERVAL_MS } else { i32::MAX };

        let member = self.members.get_mut(id).ok_or_else(|| unknown_member(id, cx))?;
        member.keep_alive(id, cx);
        let may_lack_assignment = request.member_epoch != member.epoch || request.subscribed_topic_names.is_some();
        let has_changed = (has_resubscribed || member.epoch != self.assignment_epoch)
            && member.reconcile(id, self.assignment_epoch, cx);
        let assignment = (has_changed || may_lack_assignment).then(|| {
            let topics =
                by_topic(&member.assigned).map(|(topic_id, partitions)| TopicPartitions { topic_id, partitions });
            Assignment { topic_partitions: topics.collect() }
        });
        let response = ShareGroupHeartbeatResponse {
            member_id: Some(id.to_owned()),
            member_epoch: member.epoch,
            heartbeat_interval_ms: cx.config.share.heartbeat_interval_ms.min(max_interval_ms),
            assignment,
            ..Default::default()
        };
        Ok((response, change))
    }

    /// Validates the epoch of a member, or adds one that joins.
    fn admit(&mut self, id: &str, epoch: i32, cx: &mut Context<'_>) -> Result<(), GroupError> {
        let max_size = cx.config.share.max_size;
        match self.members.get(id) {
            Some(member) if epoch != JOIN_EPOCH => return member.validate_epoch(epoch),
            Some(_) => {}
            None if epoch != JOIN_EPOCH => return Err(unknown_member(id, cx)),
            None if self.members.len() >= max_size => {
                let message = format!("The share group has reached its maximum capacity of {max_size} members.");
                return Err(GroupError::new(ErrorCode::GroupMaxSizeReached, message));
            }
            None => drop(self.members.insert(id.into(), Member::default())),
        }
        cx.log(self.epoch, Some(id), &format!("Member {id} joins the share group using the share protocol."));
        Ok(())
    }

    /// Returns a member's metadata if the request changes it.
    fn changed_metadata(
        &self,
        request: &ShareGroupHeartbeatRequest,
        client_id: &str,
        client_host: &str,
    ) -> Option<MemberMetadata> {
        let none = MemberMetadata::default();
        let old = self.members.get(request.member_id.as_str()).map_or(&none, |member| &member.metadata);
        let topics = request.subscribed_topic_names.clone().map(records::sorted).filter(|new| *new != old.topics);
        let rack_id = request.rack_id.as_ref().or(old.rack_id.as_ref());
        if topics.is_none()
            && (rack_id, client_id, client_host) == (old.rack_id.as_ref(), &old.client_id, &old.client_host)
        {
            return None;
        }
        Some(MemberMetadata {
            rack_id: rack_id.cloned(),
            client_id: client_id.to_owned(),
            client_host: client_host.to_owned(),
            topics: topics.unwrap_or_else(|| old.topics.clone()),
        })
    }

    /// Stores what a member reports. Returns whether its subscription has changed.
    fn set_metadata(&mut self, id: &str, metadata: MemberMetadata, cx: &mut Context<'_>) -> bool {
        let Some(member) = self.members.get_mut(id) else { return false };
        records::write_metadata(id, &metadata, cx);
        let topics = metadata.topics.clone();
        let old = mem::replace(&mut member.metadata, metadata);
        self.subscribe(&topics);
        self.unsubscribe(&old.topics);
        topics != old.topics
    }

    /// Bumps the group epoch if the input of the assignor has changed, and starts to initialize new share partitions.
    fn refresh(&mut self, member_id: &str, has_resubscribed: bool, cx: &mut Context<'_>) -> Option<StateChange> {
        self.topics.forget_deleted(cx);
        let subscribed = self.subscriptions.keys().filter_map(|name| cx.image.topic(name));
        let missing: Vec<_> =
            subscribed.filter_map(|topic| self.topics.uninitialized(topic, cx.now.monotonic)).collect();
        let must_check = mem::take(&mut self.may_have_new_partitions) && self.assignment_epoch >= self.epoch;
        let reason = if has_resubscribed {
            Some("a member joined or changed its subscription")
        } else if self.current_metadata_hash(cx) != self.metadata_hash {
            Some("the metadata of a subscribed topic changed")
        } else if must_check && self.has_unassigned_partitions(cx.image) {
            Some("share partitions were initialized")
        } else if missing.iter().any(|topic| self.topics.is_initializing(topic.topic_id)) {
            // The new epoch fences the earlier attempt, which would reset the partition if it arrived late.
            Some("the initialization of share partitions is retried")
        } else {
            None
        };
        if let Some(reason) = reason {
            self.bump_epoch(Some(member_id), reason, cx);
        }
        self.topics.begin(StateAction::Initialize { state_epoch: self.epoch }, missing, cx)
    }
}

impl Member {
    fn validate_epoch(&self, epoch: i32) -> Result<(), GroupError> {
        let known = self.epoch;
        let previous = self.previous_epoch;
        let (relation, detail) = match epoch {
            _ if epoch > known => ("greater", String::new()),
            _ if epoch == known || epoch == previous => return Ok(()),
            _ => ("smaller", format!(", and it does not match the previous member epoch ({previous})")),
        };
        let message = format!(
            "The share group member has a {relation} member epoch ({epoch}) than the one known by the group coordinator \
             ({known}){detail}. The member must abandon all its partitions and rejoin."
        );
        Err(GroupError::new(ErrorCode::FencedMemberEpoch, message))
    }

    /// Moves to the target assignment, without the topics that the member has since unsubscribed from. Returns whether
    /// its partitions have changed.
    fn reconcile(&mut self, id: &str, epoch: i32, cx: &mut Context<'_>) -> bool {
        let is_wanted =
            |topic| cx.image.topic_by_id(topic).is_some_and(|topic| self.subscribes_to(topic.name.as_str()));
        let assigned: Vec<_> = self.target.iter().flatten().copied().filter(|(topic, _)| is_wanted(*topic)).collect();
        let has_changed = assigned != self.assigned;
        self.assigned = assigned;
        if self.epoch != epoch {
            self.previous_epoch = mem::replace(&mut self.epoch, epoch);
        }
        records::write_assignment(id, self, cx);
        has_changed
    }
}
