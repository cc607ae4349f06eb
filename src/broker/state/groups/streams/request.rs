//! Validates a StreamsGroupHeartbeat request, without looking at the group.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::super::modern::{GroupError, JOIN_EPOCH, STATIC_LEAVE_EPOCH};
use super::layout::MAX_TASKS;
use super::tasks::{self, TaskId, Tasks};
use super::topology::{self, MAX_SUBTOPOLOGY_ID_BYTES, Topology};
use logbus_model::CollectRows as _;
use logbus_wire::messages::streams_group_heartbeat::{StreamsGroupHeartbeatRequest, TaskOffset};
use logbus_wire::records::streams_group::{Endpoint, KeyValue, StreamsGroupMemberMetadataValue};

/// The maximum size of an ID, and of all client tags together. Record keys have int16 lengths.
pub(super) const MAX_TEXT_BYTES: usize = 32_000;

/// The sum of the changelog offsets of each task.
pub(super) type TaskOffsets = BTreeMap<TaskId, i64>;

/// A valid StreamsGroupHeartbeat request. A field that is `None` has not changed since the member's last heartbeat.
#[derive(Clone, Debug)]
pub struct Heartbeat {
    pub(super) group_id: Arc<str>,
    pub(super) member_id: Arc<str>,
    pub(super) member_epoch: i32,
    pub(super) instance_id: Option<String>,
    /// Present exactly if the member joins.
    pub(super) topology: Option<Topology>,
    /// The tasks that the member runs.
    pub(super) owned: Option<Tasks>,
    pub(super) task_offsets: Option<TaskOffsets>,
    pub(super) task_end_offsets: Option<TaskOffsets>,
    pub(super) endpoint_information_epoch: i32,
    pub(super) shutdown_application: bool,
    pub(super) api_version: i16,
    client_id: String,
    client_host: String,
    rack_id: Option<String>,
    rebalance_timeout_ms: Option<i32>,
    process_id: Option<String>,
    user_endpoint: Option<Endpoint>,
    client_tags: Option<Vec<KeyValue>>,
}

/// Returns the topics in the request's topology. The client must be authorized to describe them.
///
/// # Errors
/// STREAMS_INVALID_TOPOLOGY if a name is illegal, or is that of one of Kafka's internal topics.
pub fn topics_of(request: &StreamsGroupHeartbeatRequest) -> Result<BTreeSet<&str>, GroupError> {
    let mut topics = BTreeSet::new();
    for sub in request.topology.iter().flat_map(|topology| &topology.subtopologies) {
        let internal = sub.repartition_source_topics.iter().chain(&sub.state_changelog_topics).map(|topic| &topic.name);
        topics.extend(sub.source_topics.iter().chain(&sub.repartition_sink_topics).chain(internal).map(String::as_str));
    }
    topology::validate_topic_names(&topics).map(|()| topics)
}

impl Heartbeat {
    /// Validates a request of the given version.
    ///
    /// # Errors
    /// INVALID_REQUEST or STREAMS_INVALID_TOPOLOGY, with the rule that the request violates.
    pub fn new(
        request: StreamsGroupHeartbeatRequest,
        api_version: i16,
        client_id: String,
        client_host: String,
    ) -> Result<Heartbeat, GroupError> {
        validate_texts(&request, &client_id)?;
        validate_fields_for_epoch(&request)?;
        let owned = match (&request.active_tasks, &request.standby_tasks, &request.warmup_tasks) {
            (None, None, None) => None,
            (Some(active), Some(standby), Some(warmup)) => {
                let lists = [&active[..], standby, warmup];
                validate_task_count(lists.into_iter().flatten().map(|ids| ids.partitions.len()).sum())?;
                Some(tasks::from_lists(lists, |ids| (&ids.subtopology_id, &ids.partitions)))
            }
            _ => return Err(GroupError::invalid_request("If one task-type is non-null, all must be non-null.")),
        };
        let client_tags = request.client_tags.map(|tags| {
            let sorted: BTreeMap<String, String> = tags.into_iter().map(|tag| (tag.key, tag.value)).to_map();
            sorted.into_iter().map(|(key, value)| KeyValue { key, value }).collect()
        });
        Ok(Heartbeat {
            group_id: request.group_id.into(),
            member_id: request.member_id.into(),
            member_epoch: request.member_epoch,
            instance_id: request.instance_id,
            topology: request.topology.map(Topology::from_request).transpose()?,
            owned,
            task_offsets: request.task_offsets.map(task_offsets).transpose()?,
            task_end_offsets: request.task_end_offsets.map(task_offsets).transpose()?,
            endpoint_information_epoch: request.endpoint_information_epoch,
            shutdown_application: request.shutdown_application,
            api_version,
            client_id,
            client_host,
            rack_id: request.rack_id,
            rebalance_timeout_ms: Some(request.rebalance_timeout_ms).filter(|ms| *ms != -1),
            process_id: request.process_id,
            user_endpoint: request.user_endpoint.map(|endpoint| Endpoint { host: endpoint.host, port: endpoint.port }),
            client_tags,
        })
    }

    /// Returns the group ID.
    pub fn group_id(&self) -> Arc<str> {
        Arc::clone(&self.group_id)
    }

    pub(super) const fn is_join(&self) -> bool {
        self.member_epoch == JOIN_EPOCH
    }

    /// Returns a member's metadata with the changes in this request.
    pub(super) fn updated(&self, old: &StreamsGroupMemberMetadataValue) -> StreamsGroupMemberMetadataValue {
        let kept_endpoint = old.user_endpoint.as_ref().filter(|_| !self.is_join());
        StreamsGroupMemberMetadataValue {
            instance_id: self.instance_id.as_ref().or(old.instance_id.as_ref()).cloned(),
            rack_id: self.rack_id.as_ref().or(old.rack_id.as_ref()).cloned(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            rebalance_timeout_ms: self.rebalance_timeout_ms.unwrap_or(old.rebalance_timeout_ms),
            topology_epoch: self.topology.as_ref().map_or(old.topology_epoch, Topology::epoch),
            process_id: self.process_id.as_ref().unwrap_or(&old.process_id).clone(),
            user_endpoint: self.user_endpoint.as_ref().or(kept_endpoint).cloned(),
            client_tags: self.client_tags.as_ref().unwrap_or(&old.client_tags).clone(),
        }
    }
}

fn require(condition: bool, message: &str) -> Result<(), GroupError> {
    if condition { Ok(()) } else { Err(GroupError::invalid_request(message)) }
}

fn validate_texts(request: &StreamsGroupHeartbeatRequest, client_id: &str) -> Result<(), GroupError> {
    let ids = [
        ("MemberId", Some(request.member_id.as_str())),
        ("GroupId", Some(request.group_id.as_str())),
        ("InstanceId", request.instance_id.as_deref()),
        ("RackId", request.rack_id.as_deref()),
    ];
    if let Some((name, _)) = ids.iter().find(|(_, id)| id.is_some_and(|id| id.trim().is_empty())) {
        return Err(GroupError::invalid_request(format!("{name} can't be empty.")));
    }
    let others = [
        ("ClientId", client_id.len()),
        ("ProcessId", request.process_id.as_ref().map_or(0, String::len)),
        ("UserEndpoint", request.user_endpoint.as_ref().map_or(0, |endpoint| endpoint.host.len())),
        ("ClientTags", request.client_tags.iter().flatten().map(|tag| tag.key.len() + tag.value.len() + 3).sum()),
    ];
    let mut sizes = ids.into_iter().map(|(name, id)| (name, id.map_or(0, str::len))).chain(others);
    match sizes.find(|(_, size)| *size > MAX_TEXT_BYTES) {
        Some((name, _)) => Err(GroupError::invalid_request(format!("{name} can't exceed {MAX_TEXT_BYTES} bytes."))),
        None => Ok(()),
    }
}

fn validate_fields_for_epoch(request: &StreamsGroupHeartbeatRequest) -> Result<(), GroupError> {
    match request.member_epoch {
        JOIN_EPOCH => {
            let is_empty = |tasks: &Option<Vec<_>>| tasks.as_ref().is_some_and(Vec::is_empty);
            require(request.rebalance_timeout_ms != -1, "RebalanceTimeoutMs must be provided in first request.")?;
            require(is_empty(&request.active_tasks), "ActiveTasks must be empty when (re-)joining.")?;
            require(is_empty(&request.standby_tasks), "StandbyTasks must be empty when (re-)joining.")?;
            require(is_empty(&request.warmup_tasks), "WarmupTasks must be empty when (re-)joining.")?;
            require(request.topology.is_some(), "Topology must be non-null when (re-)joining.")
        }
        epoch if epoch < STATIC_LEAVE_EPOCH => Err(GroupError::invalid_request(format!(
            "MemberEpoch is {epoch}, but must be greater than or equal to -2."
        ))),
        epoch => {
            require(epoch != STATIC_LEAVE_EPOCH || request.instance_id.is_some(), "InstanceId can't be null.")?;
            require(request.topology.is_none(), "Topology can only be provided when (re-)joining.")
        }
    }
}

fn validate_task_count(count: usize) -> Result<(), GroupError> {
    if count > MAX_TASKS {
        return Err(GroupError::invalid_request(format!("The request lists {count} tasks; the limit is {MAX_TASKS}.")));
    }
    Ok(())
}

fn task_offsets(reported: Vec<TaskOffset>) -> Result<TaskOffsets, GroupError> {
    validate_task_count(reported.len())?;
    let mut offsets = TaskOffsets::new();
    for TaskOffset { subtopology_id, partition, offset } in reported {
        if subtopology_id.len() > MAX_SUBTOPOLOGY_ID_BYTES {
            return Err(GroupError::invalid_request(topology::subtopology_id_too_long()));
        }
        if offsets.insert(TaskId { subtopology: subtopology_id.as_str().into(), partition }, offset).is_some() {
            return Err(GroupError::invalid_request(format!(
                "Task offsets contain a duplicate entry for subtopology {subtopology_id} and partition {partition}."
            )));
        }
    }
    Ok(offsets)
}
