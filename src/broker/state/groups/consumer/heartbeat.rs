//! ConsumerGroupHeartbeat.

use std::sync::Arc;

use super::super::modern::{Context, GroupError, JOIN_EPOCH, LEAVE_EPOCH, STATIC_LEAVE_EPOCH};
use super::super::shard::Shard;
use super::ConsumerGroupConfig;
use super::group::ConsumerGroup;
use super::member::{CurrentAssignment, Member, MemberState, Metadata, Owned, Partitions, by_topic, topic_names};
use super::records;
use super::regex::{self, TopicFilter};
use crate::coordinator::Now;
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_wire::messages::consumer_group_heartbeat::{
    Assignment, ConsumerGroupHeartbeatRequest as Request, ConsumerGroupHeartbeatResponse as Response,
    ConsumerGroupHeartbeatResponseTopicPartitions as TopicPartitions,
};

/// Maximum heartbeat interval of a member that waits for partitions. Kafka always uses the configured interval, so
/// partitions that are free stay unread for up to that long.
const WAITING_INTERVAL_MS: i32 = 1_000;

/// The sender of a heartbeat.
pub struct Client {
    /// The `client.id`.
    pub id: String,
    /// The address, such as `/127.0.0.1`.
    pub host: String,
    /// Returns whether the client may describe a topic.
    pub may_describe: TopicFilter,
}

/// Checks the fields of a heartbeat, before it reaches its group. In version 0, the caller has already given a new
/// member its ID.
///
/// # Errors
/// INVALID_REQUEST, UNSUPPORTED_ASSIGNOR or INVALID_REGULAR_EXPRESSION, with Kafka's message.
pub fn validate_heartbeat(request: &Request, config: &ConsumerGroupConfig) -> Result<(), GroupError> {
    let is_blank = |text: Option<&str>| text.is_some_and(|text| text.trim().is_empty());
    let is_joining = request.member_epoch == JOIN_EPOCH;
    let problems = [
        (is_blank(Some(&request.member_id)), "MemberId can't be empty."),
        (is_blank(Some(&request.group_id)), "GroupId can't be empty."),
        (is_blank(request.instance_id.as_deref()), "InstanceId can't be empty."),
        (is_blank(request.rack_id.as_deref()), "RackId can't be empty."),
        (is_joining && request.rebalance_timeout_ms == -1, "RebalanceTimeoutMs must be provided in first request."),
        (
            is_joining && request.topic_partitions.as_ref().is_none_or(|owned| !owned.is_empty()),
            "TopicPartitions must be empty when (re-)joining.",
        ),
        (
            is_joining && request.subscribed_topic_names.is_none() && request.subscribed_topic_regex.is_none(),
            "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.",
        ),
        (request.member_epoch == STATIC_LEAVE_EPOCH && request.instance_id.is_none(), "InstanceId can't be null."),
        (request.member_epoch < STATIC_LEAVE_EPOCH, "MemberEpoch is invalid."),
    ];
    if let Some((_, message)) = problems.into_iter().find(|(applies, _)| *applies) {
        return Err(GroupError::invalid_request(message));
    }
    if let Some(name) = request.server_assignor.as_deref()
        && !config.assignors.iter().any(|assignor| assignor.name() == name)
    {
        let supported = config.assignors.iter().map(|assignor| assignor.name()).collect::<Vec<_>>().join(", ");
        let message = format!("ServerAssignor {name} is not supported. Supported assignors: {supported}.");
        return Err(GroupError::new(ErrorCode::UnsupportedAssignor, message));
    }
    let pattern = request.subscribed_topic_regex.as_deref().filter(|pattern| !pattern.is_empty());
    pattern.map_or(Ok(()), |pattern| regex::compile(pattern).map(drop))
}

impl Shard {
    /// Handles a heartbeat that has passed [`validate_heartbeat`].
    ///
    /// # Errors
    /// The error for the response.
    pub fn consumer_heartbeat(&mut self, request: Request, client: Client, now: Now) -> Result<Response, GroupError> {
        let id = request.group_id.clone();
        let is_joining = request.member_epoch == JOIN_EPOCH;
        if is_joining && self.is_vacant(&id) {
            return self
                .create_modern_group(&id, now, |group: &mut ConsumerGroup, cx| group.heartbeat(request, client, cx));
        }
        if is_joining && self.groups.contains_key(&*id) {
            self.upgrade(&request, now)?;
        }
        let response =
            self.with_modern_group(&id, now, |group: &mut ConsumerGroup, cx| group.heartbeat(request, client, cx));
        self.downgrade_after_departure(&id, now);
        response.unwrap_or_else(|| Err(self.not_a_consumer_group(&id)))
    }

    pub(super) fn not_a_consumer_group(&self, id: &str) -> GroupError {
        let problem = if self.has_group(id) { "is not a consumer group" } else { "not found" };
        GroupError::new(ErrorCode::GroupIdNotFound, format!("Group {id} {problem}."))
    }
}

impl ConsumerGroup {
    fn heartbeat(
        &mut self,
        mut request: Request,
        client: Client,
        cx: &mut Context<'_>,
    ) -> Result<Response, GroupError> {
        let reported: Option<Partitions> = request.topic_partitions.as_ref().map(|topics| {
            topics.iter().flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic_id, *index))).to_set()
        });
        let (id, replaced) = match request.member_epoch {
            LEAVE_EPOCH | STATIC_LEAVE_EPOCH => return self.leave(request, cx),
            JOIN_EPOCH => (request.member_id.as_str().into(), self.admit(&request, cx)?),
            epoch => {
                let id = self.identify(&request.member_id, request.instance_id.as_deref())?;
                self.check_epoch(&id, epoch, reported.as_ref())?;
                (id, None)
            }
        };
        // A client sends all fields after an error, when it may have missed an assignment.
        let is_full_request = request.rebalance_timeout_ms != -1
            && (request.subscribed_topic_names.is_some() || request.subscribed_topic_regex.is_some())
            && reported.is_some();
        // librdkafka may repeat only an acknowledgement, and then take an assignment that the lost response had withdrawn.
        let has_lost_response =
            self.members.get(&id).is_some_and(|member| member.current.epoch != request.member_epoch);
        let old = self.members.get(replaced.as_ref().unwrap_or(&id)).map(|member| &member.metadata);
        let metadata = updated(old.cloned().unwrap_or_default(), &mut request, &client);
        if replaced.is_some() || old != Some(&metadata) {
            cx.check_size(&id, &records::encode_metadata(&metadata))?;
        }
        if let Some(old_id) = replaced {
            self.replace_static(&old_id, &id, cx);
        }
        let is_resubscribed = self.set_metadata(&id, metadata, cx);
        self.regexes.refresh(client.may_describe, cx);
        self.check_topics(cx);
        self.update_target(cx);
        let has_changed = self.reconcile(&id, reported.as_ref(), is_resubscribed, cx);
        self.keep_alive(&id, cx);

        let member = self.members.get_mut(&id).ok_or(ErrorCode::UnknownMemberId)?;
        let current = &member.current;
        member.has_acknowledged = match &reported {
            Some(owned) => owned.iter().eq(current.assigned.keys()),
            None => member.has_acknowledged && !has_changed,
        };
        let is_waiting = current.state == MemberState::UnreleasedPartitions
            || self.target.epoch < self.epoch
            || self.regexes.has_unresolved();
        let interval_ms = cx.config.consumer.heartbeat_interval_ms;
        // After a timeout, librdkafka repeats a short request. Kafka then never sends the lost assignment again.
        let assignment = (has_changed || is_full_request || has_lost_response || !member.has_acknowledged).then(|| {
            let topics = by_topic(current.assigned.keys()).into_iter();
            let topics = topics.map(|(topic_id, partitions)| TopicPartitions { topic_id, partitions });
            Assignment { topic_partitions: topics.collect() }
        });
        Ok(Response {
            member_id: Some(request.member_id),
            member_epoch: current.epoch,
            heartbeat_interval_ms: if is_waiting { interval_ms.min(WAITING_INTERVAL_MS) } else { interval_ms },
            assignment,
            ..Response::default()
        })
    }

    /// Checks that a member may join. Returns the ID of the static member whose place it takes.
    fn admit(&self, request: &Request, cx: &Context<'_>) -> Result<Option<Arc<str>>, GroupError> {
        let id = request.member_id.as_str();
        let instance_id = request.instance_id.as_deref();
        self.check_capacity(id, instance_id, cx.config.consumer.max_size)?;
        let Some(old_id) = instance_id.and_then(|instance_id| self.static_members.get(instance_id)).cloned() else {
            return Ok(None);
        };
        let is_released = |member: &Member| member.is_classic() || member.current.epoch == STATIC_LEAVE_EPOCH;
        // The same member ID is a member that was fenced, or that did not get the response to its join.
        if *old_id != *id && !self.members.get(&old_id).is_some_and(|old| is_released(old)) {
            let message = format!(
                "Static member {id} with instance id {} cannot join the group because the instance id is owned by \
                 {old_id} member.",
                instance_id.unwrap_or_default()
            );
            return Err(GroupError::new(ErrorCode::UnreleasedInstanceId, message));
        }
        Ok(Some(old_id))
    }

    /// Accepts the member's epoch, or its previous one if the member only missed the last response.
    fn check_epoch(&self, id: &str, epoch: i32, reported: Option<&Partitions>) -> Result<(), GroupError> {
        let current = &self.members.get(id).ok_or(ErrorCode::UnknownMemberId)?.current;
        let owns_no_more = || reported.is_some_and(|owned| owned.iter().all(|p| current.assigned.contains_key(p)));
        if epoch == current.epoch || (epoch < current.epoch && epoch == current.previous_epoch && owns_no_more()) {
            return Ok(());
        }
        let message = format!(
            "The consumer group member has a {} member epoch ({epoch}) than the one known by the group coordinator \
             ({}). The member must abandon all its partitions and rejoin.",
            if epoch > current.epoch { "greater" } else { "smaller" },
            current.epoch
        );
        Err(GroupError::new(ErrorCode::FencedMemberEpoch, message))
    }

    fn leave(&mut self, request: Request, cx: &mut Context<'_>) -> Result<Response, GroupError> {
        let id = self.identify(&request.member_id, request.instance_id.as_deref())?;
        match self.members.get(&id).filter(|_| request.member_epoch == STATIC_LEAVE_EPOCH) {
            None => self.fence(&[id], "left the group", cx),
            // The partitions stay assigned until the instance returns or its session expires.
            Some(member) => {
                let assigned = member.current.assigned.keys().map(|partition| (*partition, 0)).to_map();
                let current =
                    CurrentAssignment { epoch: STATIC_LEAVE_EPOCH, assigned, revoking: Owned::new(), ..member.current };
                self.set_current(&id, current, cx);
                self.await_step(&id, None, cx);
                cx.log(self.epoch, Some(&id), &format!("Static member {id} temporarily left the consumer group."));
            }
        }
        Ok(Response { member_id: Some(request.member_id), member_epoch: request.member_epoch, ..Response::default() })
    }
}

/// Applies the fields that a heartbeat has. A client omits those that did not change.
fn updated(mut metadata: Metadata, request: &mut Request, client: &Client) -> Metadata {
    let text = |field: &mut Option<String>| field.take().map(Arc::from);
    metadata.instance_id = text(&mut request.instance_id).or(metadata.instance_id);
    metadata.rack = text(&mut request.rack_id).or(metadata.rack);
    metadata.assignor = text(&mut request.server_assignor).or(metadata.assignor);
    metadata.regex = text(&mut request.subscribed_topic_regex).or(metadata.regex).filter(|regex| !regex.is_empty());
    metadata.topics = request.subscribed_topic_names.take().map_or(metadata.topics, topic_names);
    if request.rebalance_timeout_ms != -1 {
        metadata.rebalance_timeout_ms = request.rebalance_timeout_ms;
    }
    if *metadata.client_id != client.id || *metadata.client_host != client.host {
        (metadata.client_id, metadata.client_host) = (client.id.as_str().into(), client.host.as_str().into());
    }
    metadata.classic = None;
    metadata
}
