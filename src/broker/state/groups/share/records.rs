//! The records of a share group in `__consumer_offsets`.

use super::super::modern::{Context, StoredRecord};
use super::assignor::Partition;
use super::group::{Member, MemberMetadata, ShareGroup, by_topic};
use super::topics::StateTopics;
use logbus_model::{PartitionId, Uuid};
use logbus_wire::codec::DecodeError;
use logbus_wire::records::consumer_group::{
    TargetAssignmentMemberValue, TargetAssignmentMetadataValue, TargetPartitions,
};
use logbus_wire::records::share_group::{
    AssignedPartitions, ShareGroupCurrentMemberAssignmentValue, ShareGroupMemberMetadataValue, ShareGroupMetadataValue,
};

const MEMBER_METADATA: i16 = 10;
const GROUP_METADATA: i16 = 11;
const TARGET_METADATA: i16 = 12;
const TARGET_MEMBER: i16 = 13;
const CURRENT_ASSIGNMENT: i16 = 14;
pub(super) const STATE_PARTITIONS: i16 = 15;

/// The state of every member, because a share group has no revocation.
const STABLE: i8 = 0;

pub(super) fn write_metadata(id: &str, metadata: &MemberMetadata, cx: &mut Context<'_>) {
    cx.write_member(MEMBER_METADATA, id, &encode_metadata(metadata));
}

pub(super) fn encode_metadata(metadata: &MemberMetadata) -> ShareGroupMemberMetadataValue {
    let MemberMetadata { rack_id, client_id, client_host, topics } = metadata.clone();
    ShareGroupMemberMetadataValue { rack_id, client_id, client_host, subscribed_topic_names: topics }
}

pub(super) fn write_target(id: &str, target: &[Partition], cx: &mut Context<'_>) {
    let topics = by_topic(target).map(|(topic_id, partitions)| TargetPartitions { topic_id, partitions });
    cx.write_member(TARGET_MEMBER, id, &TargetAssignmentMemberValue { topic_partitions: topics.collect() });
}

pub(super) fn write_assignment(id: &str, member: &Member, cx: &mut Context<'_>) {
    let topics = by_topic(&member.assigned).map(|(topic_id, partitions)| AssignedPartitions { topic_id, partitions });
    let value = ShareGroupCurrentMemberAssignmentValue {
        member_epoch: member.epoch,
        previous_member_epoch: member.previous_epoch,
        state: STABLE,
        assigned_partitions: topics.collect(),
    };
    cx.write_member(CURRENT_ASSIGNMENT, id, &value);
}

/// Writes the tombstones of a member, in the order that Kafka requires.
pub(super) fn delete_member(id: &str, cx: &mut Context<'_>) {
    for key_type in [CURRENT_ASSIGNMENT, TARGET_MEMBER, MEMBER_METADATA] {
        cx.delete_member(key_type, id);
    }
}

/// Writes the tombstones of a group without members, in the order that Kafka requires.
pub(super) fn delete_group(cx: &mut Context<'_>) {
    for key_type in [TARGET_METADATA, STATE_PARTITIONS, GROUP_METADATA] {
        cx.delete(key_type);
    }
}

fn flatten(topics: impl Iterator<Item = (Uuid, Vec<PartitionId>)>) -> Vec<Partition> {
    sorted(topics.flat_map(|(id, partitions)| partitions.into_iter().map(move |index| (id, index))).collect())
}

/// Sorts a list and removes its duplicates.
pub(super) fn sorted<T: Ord>(mut items: Vec<T>) -> Vec<T> {
    items.sort_unstable();
    items.dedup();
    items
}

impl ShareGroup {
    pub(super) fn write_epoch(&self, cx: &mut Context<'_>) {
        cx.write(GROUP_METADATA, &ShareGroupMetadataValue { epoch: self.epoch, metadata_hash: self.metadata_hash });
    }

    pub(super) fn write_assignment_epoch(&self, cx: &mut Context<'_>) {
        let assignment_epoch = self.assignment_epoch;
        let assignment_timestamp = self.assigned_at;
        cx.write(TARGET_METADATA, &TargetAssignmentMetadataValue { assignment_epoch, assignment_timestamp });
    }

    /// Applies a record during loading.
    pub(super) fn apply(&mut self, record: StoredRecord) -> Result<(), DecodeError> {
        match record.key_type {
            GROUP_METADATA => {
                if let Some(ShareGroupMetadataValue { epoch, metadata_hash }) = record.value()? {
                    (self.epoch, self.metadata_hash) = (epoch, metadata_hash);
                }
            }
            TARGET_METADATA => {
                let value: TargetAssignmentMetadataValue = record.value()?.unwrap_or_default();
                (self.assignment_epoch, self.assigned_at) = (value.assignment_epoch, value.assignment_timestamp);
            }
            STATE_PARTITIONS => self.topics = StateTopics::from_record(record.value()?.unwrap_or_default()),
            MEMBER_METADATA => match record.value()? {
                Some(ShareGroupMemberMetadataValue { rack_id, client_id, client_host, subscribed_topic_names }) => {
                    let metadata =
                        MemberMetadata { rack_id, client_id, client_host, topics: sorted(subscribed_topic_names) };
                    self.members.entry(record.name).or_default().metadata = metadata;
                }
                None => drop(self.members.remove(&record.name)),
            },
            TARGET_MEMBER => match record.value::<TargetAssignmentMemberValue>()? {
                Some(value) => {
                    let target = flatten(value.topic_partitions.into_iter().map(|t| (t.topic_id, t.partitions)));
                    self.members.entry(record.name).or_default().target = Some(target);
                }
                None => self.members.get_mut(&record.name).into_iter().for_each(|member| member.target = None),
            },
            // The tombstone of an assignment is followed by that of its member.
            CURRENT_ASSIGNMENT => {
                if let Some(value) = record.value::<ShareGroupCurrentMemberAssignmentValue>()? {
                    let member = self.members.entry(record.name).or_default();
                    (member.epoch, member.previous_epoch) = (value.member_epoch, value.previous_member_epoch);
                    member.assigned =
                        flatten(value.assigned_partitions.into_iter().map(|t| (t.topic_id, t.partitions)));
                }
            }
            _ => {}
        }
        Ok(())
    }
}
