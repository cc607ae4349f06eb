//! ConsumerGroupDescribe.

use std::sync::Arc;

use super::super::modern::{GroupError, ModernGroup};
use super::super::shard::Shard;
use super::group::ConsumerGroup;
use super::member::{Partitions, by_topic};
use logbus_model::CollectRows as _;
use logbus_wire::messages::consumer_group_describe::{Assignment, DescribedGroup, Member, TopicPartitions};

impl Shard {
    /// Describes a consumer group. A member's assignment includes the partitions that it is still revoking.
    ///
    /// # Errors
    /// GROUP_ID_NOT_FOUND if there is no such group, or if it has another type.
    pub fn describe_consumer_group(&self, id: &str) -> Result<DescribedGroup, GroupError> {
        let group: &ConsumerGroup = self.modern_group(id).ok_or_else(|| self.not_a_consumer_group(id))?;
        let assignment = |partitions: &Partitions| {
            let named = by_topic(partitions).into_iter().filter_map(|(topic_id, partitions)| {
                let topic_name = self.environment.image.topic_by_id(topic_id)?.name.as_str().to_owned();
                Some(TopicPartitions { topic_id, topic_name, partitions })
            });
            Assignment { topic_partitions: named.collect() }
        };
        let text = |text: &Option<Arc<str>>| text.as_deref().map(str::to_owned);
        let members = group.members.iter().map(|(id, member)| Member {
            member_id: id.to_string(),
            instance_id: text(&member.metadata.instance_id),
            rack_id: text(&member.metadata.rack),
            member_epoch: member.current.epoch,
            client_id: member.metadata.client_id.to_string(),
            client_host: member.metadata.client_host.to_string(),
            subscribed_topic_names: member.metadata.topics.iter().map(ToString::to_string).collect(),
            subscribed_topic_regex: Some(text(&member.metadata.regex).unwrap_or_default()),
            assignment: assignment(&member.current.held().copied().to_set()),
            target_assignment: assignment(&member.target),
            member_type: i8::from(!member.is_classic()),
        });
        Ok(DescribedGroup {
            group_id: id.to_owned(),
            group_state: group.state_name().to_owned(),
            group_epoch: group.epoch,
            assignment_epoch: group.target.epoch,
            assignor_name: group.assignor(&self.environment.configs.of(id).consumer.assignors).name().to_owned(),
            members: members.collect(),
            ..DescribedGroup::default()
        })
    }
}
