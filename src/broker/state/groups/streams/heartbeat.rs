//! StreamsGroupHeartbeat: a member joins, stays or leaves.
//!
//! Every check comes before the first change, so a rejected heartbeat writes nothing.

use std::sync::Arc;

use super::super::modern::{Context, GroupError, GroupTimer, JOIN_EPOCH, STATIC_LEAVE_EPOCH};
use super::super::shard::Shard;
use super::group::{Configured, StreamsGroup};
use super::layout::Layout;
use super::member::{CurrentAssignment, Member};
use super::records::{self, MEMBER_METADATA, TOPOLOGY};
use super::request::Heartbeat;
use super::tasks::{self, Grant, Grants, TaskId};
use super::topology::Topology;
use super::{StatusCode, StreamsGroupConfig};
use crate::coordinator::{Lease, Now};
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_wire::messages::create_topics::CreatableTopic;
use logbus_wire::messages::streams_group_heartbeat::{Status, StreamsGroupHeartbeatResponse, TaskIds};
use logbus_wire::records::streams_group::KeyValue;

/// The result of a successful heartbeat.
#[derive(Clone, Debug)]
pub struct HeartbeatResult {
    /// The response.
    pub response: StreamsGroupHeartbeatResponse,
    /// The missing internal topics, which the broker should create for the client.
    pub topics_to_create: Vec<CreatableTopic>,
}

impl Shard {
    /// Handles StreamsGroupHeartbeat.
    ///
    /// # Errors
    /// The error of the response. The group is unchanged.
    pub fn streams_heartbeat(&mut self, request: Heartbeat, now: Now) -> Result<HeartbeatResult, GroupError> {
        let id = request.group_id();
        let is_join = request.is_join();
        let is_leave = request.member_epoch < JOIN_EPOCH;
        let handle = |group: &mut StreamsGroup, cx: &mut Context<'_>| {
            if is_leave { group.leave(&request, cx) } else { group.heartbeat(request, cx) }
        };
        if is_join && self.is_vacant(&id) {
            return self.create_modern_group(&id, now, handle);
        }
        let missing = if is_leave { "Group" } else { "Streams group" };
        self.with_modern_group(&id, now, handle).unwrap_or_else(|| Err(self.no_streams_group(missing, &id)))
    }

    /// Returns the error for an ID that is not that of a streams group. Kafka's `noun` depends on the request.
    pub(super) fn no_streams_group(&self, noun: &str, id: &str) -> GroupError {
        let message = if self.has_group(id) {
            format!("Group {id} is not a streams group.")
        } else {
            format!("{noun} {id} not found.")
        };
        GroupError::new(ErrorCode::GroupIdNotFound, message)
    }
}

impl StreamsGroup {
    fn heartbeat(&mut self, mut request: Heartbeat, cx: &mut Context<'_>) -> Result<HeartbeatResult, GroupError> {
        let replaced = if request.is_join() {
            self.validate_join(&request, &cx.config.streams)?
        } else {
            self.find_member(&request)?.current.validate_epoch(request.member_epoch, request.owned.as_ref())?;
            None
        };
        self.check_size(&request, replaced.as_ref(), cx)?;
        self.configure(&request, cx)?;
        self.validate_owned_tasks(&request)?;

        if let (None, Some(topology)) = (&self.topology, &request.topology) {
            cx.write(TOPOLOGY, topology.record());
            self.topology = Some(topology.clone());
        }
        let delay = cx.config.streams.initial_rebalance_delay_ms;
        if self.members.is_empty() && self.initial_delay.is_none() && delay > 0 {
            cx.schedule(self.initial_delay.insert(Lease::IDLE), delay.into(), || GroupTimer::Assignment);
        }
        let member_id = Arc::clone(&request.member_id);
        if let Some(old_id) = replaced {
            self.replace_static_member(&old_id, &member_id, cx);
        }
        let reasons = [self.update_member(&mut request, cx), self.update_inputs(&cx.config.streams)];
        if let Some(reason) = reasons.into_iter().flatten().next() {
            self.bump_epoch(&member_id, &reason, cx);
        }
        let delayed = self.update_target(cx);
        let has_changed = self.reconcile(&member_id, request.owned.as_ref(), cx);
        self.note_shutdown_request(&request, cx);
        self.respond(&request, has_changed, delayed, cx)
    }

    fn leave(&mut self, request: &Heartbeat, cx: &mut Context<'_>) -> Result<HeartbeatResult, GroupError> {
        let member_id = &request.member_id;
        let current = self.find_member(request)?.current.clone();
        self.note_shutdown_request(request, cx);
        if request.member_epoch == STATIC_LEAVE_EPOCH {
            // The member keeps its tasks until its session expires. Its successor starts again from epoch 0.
            let assigned = current.assigned.into_iter().map(|(task, grant)| (task, Grant::new(grant.role, 0))).to_map();
            let away = CurrentAssignment { epoch: STATIC_LEAVE_EPOCH, assigned, revoking: Grants::new(), ..current };
            self.set_current(member_id, away, cx);
            let message = format!("Static member {member_id} temporarily left the streams group.");
            cx.log(self.metadata.epoch, Some(member_id), &message);
        } else {
            self.remove_member(member_id, "left the group", cx);
        }
        let response = StreamsGroupHeartbeatResponse {
            member_id: member_id.to_string(),
            member_epoch: request.member_epoch,
            ..StreamsGroupHeartbeatResponse::default()
        };
        Ok(HeartbeatResult { response, topics_to_create: Vec::new() })
    }

    fn static_member(&self, instance_id: &str) -> Option<(&Arc<str>, &Member)> {
        self.members.iter().find(|(_, member)| member.metadata.instance_id.as_deref() == Some(instance_id))
    }

    /// Returns the existing member that sent the request.
    fn find_member(&self, request: &Heartbeat) -> Result<&Member, GroupError> {
        let member_id = &request.member_id;
        match (self.members.get(member_id), &request.instance_id) {
            (Some(member), None) => Ok(member),
            (Some(member), instance_id) if member.metadata.instance_id == *instance_id => Ok(member),
            (_, None) => Err(self.unknown_member(member_id)),
            (_, Some(instance_id)) => Err(match self.static_member(instance_id) {
                None => GroupError::new(ErrorCode::UnknownMemberId, format!("Instance id {instance_id} is unknown.")),
                Some((owner, _)) => GroupError::new(
                    ErrorCode::FencedInstanceId,
                    format!("Static member {member_id} with instance id {instance_id} was fenced by member {owner}."),
                ),
            }),
        }
    }

    /// Validates a join. Returns the ID of the static member whose place the new one takes.
    fn validate_join(&self, request: &Heartbeat, config: &StreamsGroupConfig) -> Result<Option<Arc<str>>, GroupError> {
        let member_id = &request.member_id;
        let max_size = config.max_size;
        let is_member = self.members.contains_key(member_id);
        let owner = request.instance_id.as_deref().and_then(|id| Some((id, self.static_member(id)?)));
        let replaced = match owner {
            // A member may repeat its join, for example after it lost the response.
            Some((_, (owner_id, _))) if owner_id == member_id => None,
            Some((_, (owner_id, owner))) if owner.current.epoch == STATIC_LEAVE_EPOCH && !is_member => {
                Some(Arc::clone(owner_id))
            }
            Some((instance_id, (owner_id, _))) => {
                let message = format!(
                    "Static member {member_id} with instance id {instance_id} cannot join the group because the \
                     instance id is owned by {owner_id} member."
                );
                return Err(GroupError::new(ErrorCode::UnreleasedInstanceId, message));
            }
            None if !is_member && self.members.len() >= max_size => {
                let message = format!("The streams group has reached its maximum capacity of {max_size} members.");
                return Err(GroupError::new(ErrorCode::GroupMaxSizeReached, message));
            }
            None => None,
        };
        match (&self.topology, &request.topology) {
            (Some(ours), Some(theirs)) if theirs.epoch() >= ours.epoch() && theirs != ours => {
                Err(GroupError::invalid_request("Topology updates are not supported yet."))
            }
            _ => Ok(replaced),
        }
    }

    /// Checks that what the request adds to the group can be stored.
    fn check_size(&self, request: &Heartbeat, replaced: Option<&Arc<str>>, cx: &Context<'_>) -> Result<(), GroupError> {
        if let (None, Some(topology)) = (&self.topology, &request.topology) {
            cx.check_size("", topology.record())?;
        }
        let old = self.members.get(replaced.unwrap_or(&request.member_id)).map(|member| &member.metadata);
        let new = request.updated(old.unwrap_or(&Default::default()));
        if replaced.is_none() && old == Some(&new) { Ok(()) } else { cx.check_size(&request.member_id, &new) }
    }

    /// Brings the layout of the topology up to date with the metadata image.
    fn configure(&mut self, request: &Heartbeat, cx: &mut Context<'_>) -> Result<(), GroupError> {
        let topology = self.topology.as_ref().or(request.topology.as_ref());
        let topology = topology.ok_or_else(|| self.unknown_member(&request.member_id))?;
        let configured = match self.configured.take() {
            Some(configured) if configured.image.as_ptr() == Arc::as_ptr(cx.image) => configured,
            previous => {
                let metadata_hash = cx.metadata_hash(topology.required_topics());
                let layout = previous.filter(|old| old.metadata_hash == metadata_hash).map(|old| old.layout);
                let layout = layout.unwrap_or_else(|| {
                    self.endpoints.invalidate();
                    new_layout(topology, self.metadata.epoch, cx)
                });
                Configured { image: Arc::downgrade(cx.image), metadata_hash, layout }
            }
        };
        self.configured.insert(configured).layout.as_ref().map(drop).map_err(GroupError::clone)
    }

    fn validate_owned_tasks(&self, request: &Heartbeat) -> Result<(), GroupError> {
        let (Some(tasks), Some(owned)) = (self.tasks(), &request.owned) else { return Ok(()) };
        // A member can hold tasks that no longer exist, if a topic was recreated with fewer partitions.
        let current = self.members.get(&request.member_id).map(|member| &member.current);
        let is_held =
            |task: &TaskId| current.is_some_and(|c| c.assigned.contains_key(task) || c.revoking.contains_key(task));
        for TaskId { subtopology, partition } in owned.keys().filter(|task| !is_held(task)) {
            let message = match tasks.get(subtopology).map(|range| range.count) {
                None => format!("Subtopology {subtopology:.255} does not exist in the topology."),
                Some(count) if (0..count).contains(partition) => continue,
                Some(count) => format!(
                    "Task {partition} for subtopology {subtopology} is invalid. Number of tasks for this subtopology: \
                     {count}"
                ),
            };
            return Err(GroupError::invalid_request(message));
        }
        Ok(())
    }

    /// Gives the place and the tasks of a static member to its successor, without a rebalance.
    fn replace_static_member(&mut self, old_id: &str, new_id: &Arc<str>, cx: &mut Context<'_>) {
        let Some(old) = self.take_member(old_id, cx) else { return };
        cx.write_member(MEMBER_METADATA, new_id, &old.metadata);
        records::write_target(new_id, &old.target, cx);
        self.members
            .insert(Arc::clone(new_id), Member { metadata: old.metadata, target: old.target, ..Member::default() });
        self.set_current(
            new_id,
            CurrentAssignment { epoch: JOIN_EPOCH, previous_epoch: JOIN_EPOCH, ..old.current },
            cx,
        );
        // A running assignment refers to the old member ID.
        self.running_job = None;
        let message = format!("Static member {new_id} re-joins the streams group and replaces member {old_id}.");
        cx.log(self.metadata.epoch, Some(new_id), &message);
    }

    /// Adds or updates the member. Returns the reason if that requires a rebalance.
    fn update_member(&mut self, request: &mut Heartbeat, cx: &mut Context<'_>) -> Option<String> {
        let member_id = &Arc::clone(&request.member_id);
        let is_new = !self.members.contains_key(member_id);
        let member = self.members.entry(Arc::clone(member_id)).or_default();
        member.renew_session(member_id, cx);
        if let Some(offsets) = request.task_offsets.take() {
            member.task_offsets = offsets;
        }
        if let Some(offsets) = request.task_end_offsets.take() {
            member.task_end_offsets = offsets;
        }
        let new = request.updated(&member.metadata);
        if new == member.metadata && !is_new {
            return None;
        }
        let old = std::mem::replace(&mut member.metadata, new);
        let new = &member.metadata;
        cx.write_member(MEMBER_METADATA, member_id, new);
        if new.user_endpoint != old.user_endpoint {
            self.endpoints.invalidate();
        }
        if is_new {
            return Some(format!("member {member_id} joined the group from {}", new.client_host));
        }
        let has_moved = new.process_id != old.process_id;
        let changes = [
            (has_moved, "process ID"),
            (new.topology_epoch != old.topology_epoch, "topology epoch"),
            (new.rack_id != old.rack_id, "rack"),
            (new.client_tags != old.client_tags, "client tags"),
            (request.instance_id.is_none(), "metadata"),
        ];
        if has_moved && request.is_join() {
            // The new process may already run copies of the member's tasks, so they must be granted again.
            let epoch = member.current.epoch;
            self.set_current(member_id, CurrentAssignment { epoch, ..CurrentAssignment::default() }, cx);
        }
        changes.iter().find(|(differs, _)| *differs).map(|(_, what)| format!("member {member_id} changed its {what}"))
    }

    /// Records the topics and configs that the assignment depends on. Returns the reason if they have changed, and the
    /// caller must then bump the epoch.
    fn update_inputs(&mut self, config: &StreamsGroupConfig) -> Option<String> {
        let hash = self.configured.as_ref()?.metadata_hash;
        let validated = self.tasks().and(self.topology.as_ref()).map_or(-1, Topology::epoch);
        let configs = assignment_configs(config);
        let stored = &mut self.metadata;
        let stored_configs = stored.last_assignment_configs.as_deref().unwrap_or_default();
        let reason = if validated != stored.validated_topology_epoch {
            if validated == -1 { "the topology is no longer ready" } else { "the topology is ready" }
        } else if hash != stored.metadata_hash {
            "the metadata of the topology's topics changed"
        } else if configs != stored_configs {
            "the assignment configs changed"
        } else {
            return None;
        };
        stored.metadata_hash = hash;
        stored.validated_topology_epoch = validated;
        stored.last_assignment_configs = Some(configs);
        Some(reason.to_owned())
    }

    fn note_shutdown_request(&mut self, request: &Heartbeat, cx: &mut Context<'_>) {
        if request.shutdown_application && self.shutdown_requester.is_none() {
            let member_id = self.shutdown_requester.insert(Arc::clone(&request.member_id));
            let message = format!("Shutdown requested for the streams application by member {member_id}.");
            cx.log(self.metadata.epoch, Some(member_id), &message);
        }
    }

    fn respond(
        &mut self,
        request: &Heartbeat,
        has_changed: bool,
        delayed: Option<Status>,
        cx: &Context<'_>,
    ) -> Result<HeartbeatResult, GroupError> {
        let config = &cx.config.streams;
        let needs_endpoints = request.is_join() || request.endpoint_information_epoch != self.endpoints.epoch();
        let partitions_by_user_endpoint = needs_endpoints.then(|| self.partitions_by_endpoint(cx.image));
        let member = self.find_member(request)?;
        let current = &member.current;
        // Repeat the assignment if the member may have missed the response that had it.
        let is_behind = request.owned.as_ref().is_some_and(|owned| !current.matches(owned));
        let [active_tasks, standby_tasks, warmup_tasks] = if request.is_join() || has_changed || is_behind {
            tasks::to_lists(&current.assigned, |subtopology_id, partitions| TaskIds { subtopology_id, partitions })
                .map(Some)
        } else {
            [None, None, None]
        };
        let response = StreamsGroupHeartbeatResponse {
            member_id: request.member_id.to_string(),
            member_epoch: current.epoch,
            heartbeat_interval_ms: config.heartbeat_interval_ms,
            task_offset_interval_ms: config.task_offset_interval_ms,
            acceptable_recovery_lag: config.acceptable_recovery_lag,
            status: Some(self.statuses(member, delayed, request.api_version, config)),
            active_tasks,
            standby_tasks,
            warmup_tasks,
            endpoint_information_epoch: self.endpoints.epoch(),
            partitions_by_user_endpoint,
            ..StreamsGroupHeartbeatResponse::default()
        };
        let topics_to_create = match self.layout() {
            Some(Layout::NotReady { topics_to_create, .. }) => topics_to_create.clone(),
            _ => Vec::new(),
        };
        Ok(HeartbeatResult { response, topics_to_create })
    }

    fn statuses(
        &self,
        member: &Member,
        delayed: Option<Status>,
        version: i16,
        config: &StreamsGroupConfig,
    ) -> Vec<Status> {
        let mut statuses = Vec::new();
        let theirs = member.metadata.topology_epoch;
        if let Some(ours) = self.topology.as_ref().map(Topology::epoch).filter(|ours| theirs < *ours) {
            let detail = format!("The member's topology epoch {theirs} is behind the group's topology epoch {ours}.");
            statuses.push(StatusCode::StaleTopology.with(detail));
        }
        statuses.extend(delayed);
        if let Some(Layout::NotReady { status, .. }) = self.layout() {
            statuses.push(status.clone());
        }
        if let Some(id) = &self.shutdown_requester {
            statuses.push(StatusCode::ShutdownApplication.with(format!(
                "Streams group member {id} encountered a fatal error and requested a shutdown for the entire \
                 application."
            )));
        }
        let required = config.rack_aware_assignment_tags.iter().map(String::as_str);
        let missing: Vec<&str> =
            required.filter(|key| member.metadata.client_tags.iter().all(|t| t.key != *key)).collect();
        if version >= 1 && !missing.is_empty() {
            statuses.push(StatusCode::MissingClientTags.with(format!(
                "Missing required client tags for rack-aware standby assignment: [{}]. Configure them via \
                 'client.tag.<tagKey>' in your Streams config.",
                missing.join(", ")
            )));
        }
        statuses
    }
}

/// Configures a topology, and logs why it is not ready.
fn new_layout(topology: &Topology, group_epoch: i32, cx: &mut Context<'_>) -> Result<Layout, GroupError> {
    let layout = Layout::new(topology, |name| i32::try_from(cx.image.topic(name)?.partitions.len()).ok());
    let problem = match &layout {
        Ok(Layout::Ready(_)) => None,
        Ok(Layout::NotReady { status, .. }) => Some(&status.status_detail),
        Err(error) => error.message.as_ref(),
    };
    if let Some(problem) = problem {
        cx.log(group_epoch, None, &format!("Topology epoch {} is not ready: {problem}", topology.epoch()));
    }
    layout
}

/// Returns the configs that affect the assignment, as Kafka stores them.
fn assignment_configs(config: &StreamsGroupConfig) -> Vec<KeyValue> {
    let all = [
        ("num.standby.replicas", config.num_standby_replicas.to_string()),
        ("rack.aware.assignment.tags", config.rack_aware_assignment_tags.join(",")),
    ];
    all.into_iter()
        .filter(|(_, value)| !value.is_empty())
        .map(|(key, value)| KeyValue { key: key.into(), value })
        .collect()
}
