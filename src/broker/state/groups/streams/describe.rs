//! StreamsGroupDescribe.

use std::collections::BTreeMap;

use super::super::modern::{GroupError, ModernGroup};
use super::super::shard::Shard;
use super::assignor::ASSIGNOR_NAME;
use super::group::StreamsGroup;
use super::member::Member;
use super::request::TaskOffsets;
use super::tasks::{self, HasRole, TaskId};
use crate::metadata::MetadataImage;
use logbus_model::SortRows as _;
use logbus_wire::messages::streams_group_describe::{self as wire, DescribedGroup};
use logbus_wire::records::streams_group::{KeyValue, Subtopology, TopicInfo};

impl Shard {
    /// Describes a streams group.
    ///
    /// # Errors
    /// GROUP_ID_NOT_FOUND if the group does not exist or has another type.
    pub fn describe_streams_group(&self, id: &str) -> Result<DescribedGroup, GroupError> {
        let group: &StreamsGroup = self.modern_group(id).ok_or_else(|| self.no_streams_group("Group", id))?;
        // The partition counts of the internal topics are settled only when the topology is ready.
        let image = group.tasks().map(|_| &*self.environment.image);
        let topology = group.topology.as_ref().map(|topology| wire::Topology {
            epoch: topology.epoch(),
            subtopologies: Some(topology.subtopologies().iter().map(|sub| subtopology(sub, image)).collect()),
        });
        Ok(DescribedGroup {
            group_id: id.to_owned(),
            group_state: group.state_name().to_owned(),
            group_epoch: group.metadata.epoch,
            assignment_epoch: group.assignment.assignment_epoch,
            topology,
            members: group.members.iter().map(|(member_id, m)| member(member_id, m)).collect(),
            assignor_name: Some(ASSIGNOR_NAME.to_owned()),
            ..DescribedGroup::default()
        })
    }
}

fn subtopology(sub: &Subtopology, image: Option<&MetadataImage>) -> wire::Subtopology {
    let sorted = |names: &[String]| {
        let mut names = names.to_vec();
        names.sort_rows();
        names
    };
    let topics = |topics: &[TopicInfo]| {
        let mut topics: Vec<wire::TopicInfo> = topics.iter().map(|topic| internal_topic(topic, image)).collect();
        topics.sort_rows_by(|a, b| a.name.cmp(&b.name));
        topics
    };
    wire::Subtopology {
        subtopology_id: sub.subtopology_id.clone(),
        source_topics: sorted(&sub.source_topics),
        repartition_sink_topics: sorted(&sub.repartition_sink_topics),
        state_changelog_topics: topics(&sub.state_changelog_topics),
        repartition_source_topics: topics(&sub.repartition_source_topics),
    }
}

fn internal_topic(topic: &TopicInfo, image: Option<&MetadataImage>) -> wire::TopicInfo {
    let existing = image.and_then(|image| i32::try_from(image.topic(&topic.name)?.partitions.len()).ok());
    wire::TopicInfo {
        name: topic.name.clone(),
        partitions: existing.unwrap_or(topic.partitions),
        replication_factor: topic.replication_factor,
        topic_configs: key_values(&topic.topic_configs),
    }
}

fn member(member_id: &str, member: &Member) -> wire::Member {
    let metadata = member.metadata.clone();
    wire::Member {
        member_id: member_id.to_owned(),
        member_epoch: member.current.epoch,
        instance_id: metadata.instance_id,
        rack_id: metadata.rack_id,
        client_id: metadata.client_id,
        client_host: metadata.client_host,
        topology_epoch: metadata.topology_epoch,
        process_id: metadata.process_id,
        user_endpoint: metadata
            .user_endpoint
            .map(|endpoint| wire::Endpoint { host: endpoint.host, port: endpoint.port }),
        client_tags: key_values(&metadata.client_tags),
        task_offsets: task_offsets(&member.task_offsets),
        task_end_offsets: task_offsets(&member.task_end_offsets),
        assignment: assignment(&member.current.assigned),
        target_assignment: assignment(&member.target),
        is_classic: false,
    }
}

fn assignment(tasks: &BTreeMap<TaskId, impl HasRole>) -> wire::Assignment {
    let [active_tasks, standby_tasks, warmup_tasks] =
        tasks::to_lists(tasks, |subtopology_id, partitions| wire::TaskIds { subtopology_id, partitions });
    wire::Assignment { active_tasks, standby_tasks, warmup_tasks }
}

fn task_offsets(offsets: &TaskOffsets) -> Vec<wire::TaskOffset> {
    let entry = |(task, offset): (&TaskId, &i64)| wire::TaskOffset {
        subtopology_id: task.subtopology.to_string(),
        partition: task.partition,
        offset: *offset,
    };
    offsets.iter().map(entry).collect()
}

fn key_values(pairs: &[KeyValue]) -> Vec<wire::KeyValue> {
    pairs.iter().map(|pair| wire::KeyValue { key: pair.key.clone(), value: pair.value.clone() }).collect()
}
