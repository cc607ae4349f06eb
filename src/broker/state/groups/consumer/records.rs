//! The `__consumer_offsets` records of a consumer group, in the layout and order that Kafka writes.

use std::sync::Arc;

use super::super::command::Protocol;
use super::super::modern::{Context, StoredRecord};
use super::group::ConsumerGroup;
use super::member::{
    ClassicMetadata, CurrentAssignment, Member, MemberState, Metadata, Owned, Partitions, by_topic, topic_names,
};
use super::target::TargetEpoch;
use logbus_model::{CollectRows as _, TimestampMs};
use logbus_wire::codec::DecodeError;
use logbus_wire::records::consumer_group::{
    ClassicMemberMetadata, ClassicProtocol, ConsumerGroupCurrentMemberAssignmentValue,
    ConsumerGroupMemberMetadataValue, ConsumerGroupMetadataValue, ConsumerGroupPartitionMetadataValue,
    CurrentPartitions, TargetAssignmentMemberValue, TargetAssignmentMetadataValue, TargetPartitions,
};

const GROUP_EPOCH: i16 = 3;
const LEGACY_PARTITION_METADATA: i16 = 4;
const MEMBER_METADATA: i16 = 5;
const TARGET_EPOCH: i16 = 6;
const MEMBER_TARGET: i16 = 7;
const MEMBER_CURRENT: i16 = 8;
pub(super) const RESOLVED_REGEX: i16 = 16;

pub(super) fn write_epoch(group: &ConsumerGroup, cx: &mut Context<'_>) {
    cx.write(GROUP_EPOCH, &ConsumerGroupMetadataValue { epoch: group.epoch, metadata_hash: group.metadata_hash });
}

pub(super) fn write_target_epoch(target: &TargetEpoch, cx: &mut Context<'_>) {
    let value = TargetAssignmentMetadataValue {
        assignment_epoch: target.epoch,
        assignment_timestamp: target.computed_at.get(),
    };
    cx.write(TARGET_EPOCH, &value);
}

/// Writes all three records of a member.
pub(super) fn write_member(id: &str, member: &Member, cx: &mut Context<'_>) {
    write_metadata(id, &member.metadata, cx);
    write_target(id, &member.target, cx);
    write_current(id, &member.current, cx);
}

pub(super) fn write_metadata(id: &str, metadata: &Metadata, cx: &mut Context<'_>) {
    cx.write_member(MEMBER_METADATA, id, &encode_metadata(metadata));
}

pub(super) fn encode_metadata(metadata: &Metadata) -> ConsumerGroupMemberMetadataValue {
    let text = |text: &Option<Arc<str>>| text.as_deref().map(str::to_owned);
    let protocol = |p: &Protocol| ClassicProtocol { name: p.name.to_string(), metadata: p.metadata.clone() };
    ConsumerGroupMemberMetadataValue {
        instance_id: text(&metadata.instance_id),
        rack_id: text(&metadata.rack),
        client_id: metadata.client_id.to_string(),
        client_host: metadata.client_host.to_string(),
        subscribed_topic_names: metadata.topics.iter().map(ToString::to_string).collect(),
        subscribed_topic_regex: Some(text(&metadata.regex).unwrap_or_default()),
        rebalance_timeout_ms: metadata.rebalance_timeout_ms,
        server_assignor: text(&metadata.assignor),
        classic_member_metadata: metadata.classic.as_ref().map(|classic| ClassicMemberMetadata {
            session_timeout_ms: classic.session_timeout_ms,
            supported_protocols: classic.protocols.iter().map(protocol).collect(),
        }),
    }
}

pub(super) fn write_target(id: &str, target: &Partitions, cx: &mut Context<'_>) {
    let topics = by_topic(target).into_iter().map(|(topic_id, partitions)| TargetPartitions { topic_id, partitions });
    cx.write_member(MEMBER_TARGET, id, &TargetAssignmentMemberValue { topic_partitions: topics.collect() });
}

pub(super) fn write_current(id: &str, current: &CurrentAssignment, cx: &mut Context<'_>) {
    let encode = |owned: &Owned| {
        let mut epochs = owned.values().copied();
        let topic = |(topic_id, partitions): (_, Vec<i32>)| {
            let assignment_epochs = Some(epochs.by_ref().take(partitions.len()).collect());
            CurrentPartitions { topic_id, partitions, assignment_epochs }
        };
        by_topic(owned.keys()).into_iter().map(topic).collect()
    };
    let value = ConsumerGroupCurrentMemberAssignmentValue {
        member_epoch: current.epoch,
        previous_member_epoch: current.previous_epoch,
        state: current.state as i8,
        assigned_partitions: encode(&current.assigned),
        partitions_pending_revocation: encode(&current.revoking),
    };
    cx.write_member(MEMBER_CURRENT, id, &value);
}

pub(super) fn delete_member(id: &str, cx: &mut Context<'_>) {
    for key_type in [MEMBER_CURRENT, MEMBER_TARGET, MEMBER_METADATA] {
        cx.delete_member(key_type, id);
    }
}

pub(super) fn delete_group(group: &ConsumerGroup, cx: &mut Context<'_>) {
    group.members.keys().for_each(|id| delete_member(id, cx));
    cx.delete(TARGET_EPOCH);
    group.regexes.write_tombstones(cx);
    if group.has_legacy_record {
        cx.delete(LEGACY_PARTITION_METADATA);
    }
    cx.delete(GROUP_EPOCH);
}

/// Applies a record. The group builds its indexes when loading ends.
pub(super) fn replay(group: &mut ConsumerGroup, record: StoredRecord) -> Result<(), DecodeError> {
    let id = Arc::clone(&record.name);
    match record.key_type {
        GROUP_EPOCH => {
            if let Some(ConsumerGroupMetadataValue { epoch, metadata_hash }) = record.value()? {
                (group.epoch, group.metadata_hash) = (epoch, metadata_hash);
            }
        }
        LEGACY_PARTITION_METADATA => {
            group.has_legacy_record = record.value::<ConsumerGroupPartitionMetadataValue>()?.is_some();
        }
        TARGET_EPOCH => {
            let value: TargetAssignmentMetadataValue = record.value()?.unwrap_or_default();
            group.target = TargetEpoch::at(value.assignment_epoch);
            group.target.computed_at = TimestampMs(value.assignment_timestamp);
        }
        MEMBER_METADATA => match record.value()? {
            Some(value) => group.members.entry(id).or_default().metadata = decode_metadata(value),
            None => drop(group.members.remove(&id)),
        },
        MEMBER_TARGET => match record.value::<TargetAssignmentMemberValue>()? {
            Some(value) => {
                let topics = value.topic_partitions.iter();
                let target = topics.flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic_id, *index)));
                group.members.entry(id).or_default().target = target.to_set();
            }
            None => group.members.get_mut(&id).into_iter().for_each(|member| member.target.clear()),
        },
        MEMBER_CURRENT => match record.value()? {
            Some(value) => group.members.entry(id).or_default().current = decode_current(&value),
            None => group.members.get_mut(&id).into_iter().for_each(|m| m.current = CurrentAssignment::default()),
        },
        _ => group.regexes.replay(id, record.value()?),
    }
    Ok(())
}

fn decode_metadata(value: ConsumerGroupMemberMetadataValue) -> Metadata {
    let text = |text: Option<String>| text.filter(|text| !text.is_empty()).map(Arc::from);
    let protocol = |p: ClassicProtocol| Protocol { name: p.name.into(), metadata: p.metadata };
    // Kafka omits the tagged field if it has the default value, which has no protocols.
    let classic = value.classic_member_metadata.filter(|classic| !classic.supported_protocols.is_empty());
    Metadata {
        instance_id: text(value.instance_id),
        rack: text(value.rack_id),
        client_id: value.client_id.into(),
        client_host: value.client_host.into(),
        topics: topic_names(value.subscribed_topic_names),
        regex: text(value.subscribed_topic_regex),
        rebalance_timeout_ms: value.rebalance_timeout_ms,
        assignor: text(value.server_assignor),
        classic: classic.map(|classic| ClassicMetadata {
            session_timeout_ms: classic.session_timeout_ms,
            protocols: classic.supported_protocols.into_iter().map(protocol).collect(),
        }),
    }
}

fn decode_current(value: &ConsumerGroupCurrentMemberAssignmentValue) -> CurrentAssignment {
    // Kafka stored no assignment epochs before KIP-1251.
    let default_epoch = value.member_epoch.max(0);
    let decode = |topics: &[CurrentPartitions]| {
        let mut owned = Owned::new();
        for topic in topics {
            let epochs = topic.assignment_epochs.iter().flatten().copied().chain(std::iter::repeat(default_epoch));
            owned.extend(topic.partitions.iter().map(|index| (topic.topic_id, *index)).zip(epochs));
        }
        owned
    };
    CurrentAssignment {
        epoch: value.member_epoch,
        previous_epoch: value.previous_member_epoch,
        state: match value.state {
            0 => MemberState::Stable,
            2 => MemberState::UnreleasedPartitions,
            // For a state from a later release, the safe choice is to wait until the member reports its partitions.
            _ => MemberState::UnrevokedPartitions,
        },
        assigned: decode(&value.assigned_partitions),
        revoking: decode(&value.partitions_pending_revocation),
    }
}
