//! Streams groups (KIP-1071): topology, task assignments and internal topics.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::{DescribedGroup, Member, PartitionLag};
use crate::{OpsError, Result};
use logbus_client::{At, Broker, ClientError, Cluster, Isolation, OffsetAt, Target};
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_wire::messages::streams_group_describe::{self as wire, StreamsGroupDescribeRequest, TopologyDescription};

/// A streams group.
#[derive(Clone, Debug, Serialize)]
pub struct StreamsGroup {
    /// `application.id`.
    pub group: String,
    /// `Stable`, `Empty`, `NotReady`, …
    pub state: String,
    /// Name of the task assignor. Empty if the broker does not report it.
    pub assignor: String,
    /// Broker ID of the coordinator.
    pub coordinator: i32,
    /// The coordinator's `host:port`.
    pub coordinator_address: String,
    /// Epoch of the group.
    pub group_epoch: i32,
    /// Epoch of the target assignment.
    pub assignment_epoch: i32,
    /// Epoch of the topology, or -1 if there is none.
    pub topology_epoch: i32,
    /// Subtopologies of the topology.
    pub subtopologies: Vec<Subtopology>,
    /// Members, in the order that the coordinator returned them.
    pub members: Vec<StreamsMember>,
}

/// A subtopology. It has one task for each partition of its source topics.
#[derive(Clone, Debug, Serialize)]
pub struct Subtopology {
    /// Subtopology ID.
    pub id: String,
    /// Source topics.
    pub source_topics: Vec<String>,
    /// Internal repartition topics that the subtopology reads.
    pub repartition_source_topics: Vec<String>,
    /// Internal changelog topics of the subtopology's state stores.
    pub state_changelog_topics: Vec<String>,
}

/// A member of a streams group.
#[derive(Clone, Debug, Serialize)]
pub struct StreamsMember {
    /// Member ID.
    pub id: String,
    /// Member epoch.
    pub epoch: i32,
    /// `group.instance.id`.
    pub instance_id: Option<String>,
    /// `client.id`.
    pub client_id: String,
    /// Client host, with Kafka's leading slash.
    pub host: String,
    /// ID of the process in which this member's thread runs.
    pub process_id: String,
    /// Whether the member still uses the classic protocol.
    pub is_classic: bool,
    /// Current task assignment.
    pub assignment: Tasks,
    /// Target task assignment.
    pub target: Tasks,
}

/// Tasks, grouped by role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Tasks {
    /// Active tasks, which process records.
    pub active: Vec<TaskIds>,
    /// Standby tasks, which maintain a copy of the state.
    pub standby: Vec<TaskIds>,
    /// Warm-up tasks, which are catching up on the state.
    pub warmup: Vec<TaskIds>,
}

/// The tasks of one subtopology.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TaskIds {
    /// Subtopology ID.
    pub subtopology: String,
    /// Partition of each task.
    pub partitions: Vec<i32>,
}

/// Describes a streams group.
///
/// # Errors
/// Returns [`ClientError::Refused`] with GROUP_ID_NOT_FOUND if the group does not exist or has another type, and
/// [`ClientError::Unsupported`] if the cluster does not support streams groups.
pub async fn describe(cluster: &Cluster, group: &str) -> Result<StreamsGroup, ClientError> {
    let id = cluster.coordinator(group).await?;
    let brokers = cluster.recent_metadata(&[]).await?.brokers;
    let found = send_describe_request(cluster, group, false).await?;
    let address = brokers.get(&id).map(Broker::address).unwrap_or_default();
    Ok(from_response(found, id, address))
}

/// The full topology description that an application's clients sent to the broker (KIP-1331).
#[derive(Clone, Debug, PartialEq)]
pub enum Topology {
    /// The description is available.
    Known(TopologyDescription),
    /// No description is stored, because no plugin is configured or no client has sent one.
    NotStored,
    /// The plugin that stores descriptions failed.
    Failed,
    /// The broker does not support topology descriptions.
    NotAsked,
}

/// Returns the full topology description of a streams group.
///
/// # Errors
/// See [`describe`].
pub async fn topology(cluster: &Cluster, group: &str) -> Result<Topology, ClientError> {
    let found = send_describe_request(cluster, group, true).await?;
    Ok(match (found.topology_description_status, found.topology_description) {
        (3, Some(topology)) => Topology::Known(topology),
        (1, _) => Topology::NotStored,
        (0, _) => Topology::NotAsked,
        _ => Topology::Failed,
    })
}

async fn send_describe_request(
    cluster: &Cluster,
    group: &str,
    include_topology: bool,
) -> Result<wire::DescribedGroup, ClientError> {
    let request = StreamsGroupDescribeRequest {
        group_ids: vec![group.to_owned()],
        include_topology_description: include_topology,
        ..StreamsGroupDescribeRequest::default()
    };
    let response = cluster.request(Target::Group(group), &request).await?;
    let Some(found) = response.groups.into_iter().next() else {
        return Err(ClientError::refused(format!("group {group}"), ErrorCode::GroupIdNotFound, None));
    };
    ClientError::check(found.error_code, found.error_message.as_deref(), || format!("cannot describe group {group}"))?;
    Ok(found)
}

fn from_response(found: wire::DescribedGroup, coordinator: i32, coordinator_address: String) -> StreamsGroup {
    let names = |topics: Vec<wire::TopicInfo>| topics.into_iter().map(|topic| topic.name).collect();
    let subtopology = |s: wire::Subtopology| Subtopology {
        id: s.subtopology_id,
        source_topics: s.source_topics,
        repartition_source_topics: names(s.repartition_source_topics),
        state_changelog_topics: names(s.state_changelog_topics),
    };
    let member = |m: wire::Member| StreamsMember {
        id: m.member_id,
        epoch: m.member_epoch,
        instance_id: m.instance_id,
        client_id: m.client_id,
        host: m.client_host,
        process_id: m.process_id,
        is_classic: m.is_classic,
        assignment: Tasks::from_assignment(m.assignment),
        target: Tasks::from_assignment(m.target_assignment),
    };
    let (topology_epoch, subtopologies) = match found.topology {
        Some(topology) => (topology.epoch, topology.subtopologies.unwrap_or_default()),
        None => (-1, Vec::new()),
    };
    StreamsGroup {
        group: found.group_id,
        state: found.group_state,
        assignor: found.assignor_name.unwrap_or_default(),
        coordinator,
        coordinator_address,
        group_epoch: found.group_epoch,
        assignment_epoch: found.assignment_epoch,
        topology_epoch,
        subtopologies: subtopologies.into_iter().map(subtopology).collect(),
        members: found.members.into_iter().map(member).collect(),
    }
}

impl Tasks {
    fn from_assignment(assignment: wire::Assignment) -> Tasks {
        let ids = |tasks: Vec<wire::TaskIds>| {
            tasks.into_iter().map(|t| TaskIds { subtopology: t.subtopology_id, partitions: t.partitions }).collect()
        };
        Tasks {
            active: ids(assignment.active_tasks),
            standby: ids(assignment.standby_tasks),
            warmup: ids(assignment.warmup_tasks),
        }
    }
}

impl StreamsGroup {
    /// Returns the partitions that `tasks` read.
    ///
    /// # Errors
    /// Returns [`OpsError::Invalid`] if a task refers to an unknown subtopology.
    fn partitions_of(&self, tasks: &[TaskIds]) -> Result<BTreeSet<At>> {
        let mut found = BTreeSet::new();
        for task in tasks {
            let part = self.subtopologies.iter().find(|part| part.id == task.subtopology).ok_or_else(|| {
                OpsError::Invalid(format!("Subtopology {} not found in group description!", task.subtopology))
            })?;
            for topic in part.source_topics.iter().chain(&part.repartition_source_topics) {
                found.extend(task.partitions.iter().map(|partition| (topic.clone(), *partition)));
            }
        }
        Ok(found)
    }

    /// Returns the application's input topics.
    fn source_topics(&self) -> BTreeSet<&str> {
        self.subtopologies.iter().flat_map(|part| &part.source_topics).map(String::as_str).to_set()
    }

    /// Returns all source, repartition and changelog topics.
    fn topics(&self) -> BTreeSet<&str> {
        let parts = self.subtopologies.iter();
        let read = parts.clone().flat_map(|part| part.source_topics.iter().chain(&part.repartition_source_topics));
        read.chain(parts.flat_map(|part| &part.state_changelog_topics)).map(String::as_str).to_set()
    }

    /// Returns the topology's internal topics in two lists, with each subtopology's repartition topics before its
    /// changelogs. The second list has the topics that do not follow the Kafka Streams naming convention, which should
    /// not be deleted.
    pub fn internal_topics(&self) -> (Vec<String>, Vec<String>) {
        let sources = self.source_topics();
        let internal = self
            .subtopologies
            .iter()
            .flat_map(|part| part.repartition_source_topics.iter().chain(&part.state_changelog_topics));
        let internal = internal.filter(|topic| !sources.contains(topic.as_str())).cloned();
        internal.partition(|topic| is_internal_topic(topic, &self.group))
    }

    /// Converts to the description that is common to all group types.
    pub fn into_described(self) -> DescribedGroup {
        let active_partitions = |tasks: &Tasks| {
            let partitions = self.partitions_of(&tasks.active).unwrap_or_default();
            partitions.into_iter().collect::<Vec<At>>()
        };
        let subscribed: Vec<String> = self.topics().into_iter().map(str::to_owned).collect();
        let members = self.members.iter().map(|m| Member {
            id: m.id.clone(),
            instance_id: m.instance_id.clone(),
            client_id: m.client_id.clone(),
            host: m.host.clone(),
            subscribed: subscribed.clone(),
            assignment: active_partitions(&m.assignment),
            target: active_partitions(&m.target),
            epoch: Some(m.epoch),
            upgraded: None,
        });
        let members = members.collect();
        DescribedGroup {
            group: self.group,
            kind: "Streams",
            state: self.state,
            protocol_type: "streams".into(),
            assignor: self.assignor,
            coordinator: self.coordinator,
            coordinator_address: self.coordinator_address,
            group_epoch: Some(self.group_epoch),
            assignment_epoch: Some(self.assignment_epoch),
            members,
        }
    }
}

/// Returns whether a topic follows the Kafka Streams naming convention for the internal topics of `application`.
pub fn is_internal_topic(topic: &str, application: &str) -> bool {
    const SUFFIXES: [&str; 4] =
        ["-changelog", "-repartition", "-subscription-registration-topic", "-subscription-response-topic"];
    const JOINS: [&str; 2] = ["-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-", "-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-"];
    let is_join_topic = |join: &str| {
        let numbered = topic.strip_suffix("-topic").and_then(|rest| rest.rsplit_once(join));
        numbered.is_some_and(|(before, number)| {
            !before.is_empty() && !number.is_empty() && number.bytes().all(|digit| digit.is_ascii_digit())
        })
    };
    let has_prefix = topic.strip_prefix(application).is_some_and(|rest| rest.starts_with('-'));
    has_prefix && (SUFFIXES.iter().any(|end| topic.ends_with(end)) || JOINS.into_iter().any(is_join_topic))
}

/// Returns the committed offsets and leader epochs for the topics that the topology reads. With `input_only`, omits
/// repartition topics.
pub async fn committed(cluster: &Cluster, group: &StreamsGroup, input_only: bool) -> Result<BTreeMap<At, (i64, i32)>> {
    let mut topics = group.source_topics();
    if !input_only {
        let repartition = group.subtopologies.iter().flat_map(|part| &part.repartition_source_topics);
        topics.extend(repartition.map(String::as_str));
    }
    let all = cluster.committed(&group.group, None).await?;
    let read = all.into_iter().filter(|(at, _)| topics.contains(at.0.as_str()));
    let known = read.filter_map(|(at, found)| Some((at, found.ok().filter(|found| found.offset >= 0)?)));
    Ok(known.map(|(at, found)| (at, (found.offset, found.leader_epoch))).to_map())
}

/// Returns the lag of the partitions that the active tasks read.
///
/// # Errors
/// Returns [`OpsError`] if a request fails or a partition's start or end offset is unavailable.
pub async fn offsets(cluster: &Cluster, group: &StreamsGroup) -> Result<Vec<PartitionLag>> {
    let mut owners: BTreeMap<At, usize> = BTreeMap::new();
    for (index, member) in group.members.iter().enumerate() {
        owners.extend(group.partitions_of(&member.assignment.active)?.into_iter().map(|at| (at, index)));
    }
    let list_offsets = |at: OffsetAt| {
        cluster.list_offsets(owners.keys().map(|p| (p.clone(), at)).collect::<Vec<_>>(), Isolation::ReadUncommitted)
    };
    let (starts, ends) = tokio::join!(list_offsets(OffsetAt::Earliest), list_offsets(OffsetAt::Latest));
    let starts = starts?;
    let ends = ends?;
    let committed = committed(cluster, group, false).await?;
    let mut rows = Vec::with_capacity(owners.len());
    for (at, member) in owners {
        let known = |map: &BTreeMap<At, Result<logbus_client::FoundOffset, ErrorCode>>| match map.get(&at) {
            Some(Ok(found)) => Ok(found.offset),
            Some(Err(code)) => Err(ClientError::refused(format!("{}-{}", at.0, at.1), *code, None)),
            None => Err(ClientError::refused(format!("{}-{}", at.0, at.1), ErrorCode::UnknownServerError, None)),
        };
        let start = known(&starts)?;
        let end = known(&ends)?;
        let commit = committed.get(&at);
        rows.push(PartitionLag {
            committed: commit.map(|commit| commit.0),
            leader_epoch: commit.map(|commit| commit.1).filter(|epoch| *epoch >= 0),
            start: Some(start),
            end: Some(end),
            // Without a committed offset, the whole log counts as lag.
            lag: Some(end - commit.map_or(start, |commit| commit.0)),
            member: Some(member),
            error: None,
            topic: at.0,
            partition: at.1,
        });
    }
    Ok(rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group() -> StreamsGroup {
        let text = |names: &[&str]| names.iter().map(|&name| name.to_owned()).collect::<Vec<String>>();
        let part = |id: &str, sources: &[&str], repartition: &[&str], changelog: &[&str]| Subtopology {
            id: id.into(),
            source_topics: text(sources),
            repartition_source_topics: text(repartition),
            state_changelog_topics: text(changelog),
        };
        StreamsGroup {
            group: "app".into(),
            state: "Stable".into(),
            assignor: String::new(),
            coordinator: 1,
            coordinator_address: "h:1".into(),
            group_epoch: 3,
            assignment_epoch: 3,
            topology_epoch: 0,
            subtopologies: vec![
                part("0", &["in"], &[], &["app-store-changelog"]),
                part("1", &[], &["app-x-repartition", "in"], &["custom-changelog"]),
            ],
            members: vec![],
        }
    }

    #[test]
    fn tasks_read_every_source_topic_of_their_subtopology() {
        let tasks = |id: &str| [TaskIds { subtopology: id.into(), partitions: vec![0, 2] }];
        let found = group().partitions_of(&tasks("1")).unwrap();
        let names: Vec<String> = found.iter().map(|(topic, partition)| format!("{topic}-{partition}")).collect();
        assert_eq!(names, ["app-x-repartition-0", "app-x-repartition-2", "in-0", "in-2"]);
        assert!(group().partitions_of(&tasks("7")).unwrap_err().to_string().contains("Subtopology 7 not found"));
    }

    #[test]
    fn internal_topics_follow_the_naming_convention_and_exclude_sources() {
        let (own, other) = group().internal_topics();
        assert_eq!(own, ["app-store-changelog", "app-x-repartition"]);
        assert_eq!(other, ["custom-changelog"]);
        for (topic, internal) in [
            ("app-a-changelog", true),
            ("apple-a-changelog", false),
            ("app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000012-topic", true),
            ("app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-x-topic", false),
            ("app-b-subscription-response-topic", true),
            ("app-plain", false),
        ] {
            assert_eq!(is_internal_topic(topic, "app"), internal, "{topic}");
        }
    }
}
