//! Records of the group coordinator, in decoded form.

use std::sync::Arc;

use bytes::Bytes;

use crate::coordinator::EncodedRecord;
use logbus_model::{LeaderEpoch, Offset, PartitionId, TimestampMs, Uuid};
use logbus_wire::records::offsets::{GroupMetadataKey, GroupMetadataValue, MemberMetadata as MemberRecord};

/// A `__consumer_offsets` record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// A committed offset, or its tombstone.
    Offset {
        /// Group ID.
        group: Arc<str>,
        /// Topic name.
        topic: Arc<str>,
        /// Partition index.
        partition: PartitionId,
        /// The offset, or `None` for a tombstone.
        value: Option<CommittedOffset>,
    },
    /// A classic group's metadata, or its tombstone.
    Group {
        /// Group ID.
        group: Arc<str>,
        /// The metadata, or `None` for a tombstone.
        value: Option<GroupMetadata>,
    },
}

/// A committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The next offset to read.
    pub offset: Offset,
    /// The leader epoch of the last record consumed, or [`LeaderEpoch::NONE`].
    pub leader_epoch: LeaderEpoch,
    /// Client-supplied metadata.
    pub metadata: Arc<str>,
    /// Commit timestamp.
    pub committed_at: TimestampMs,
    /// Expiry time, if the client requested its own retention (OffsetCommit versions 2 to 4).
    pub expires_at: Option<TimestampMs>,
    /// Topic ID, or zero in records written by older versions.
    pub topic_id: Uuid,
}

impl CommittedOffset {
    /// Returns whether the offset belongs to the topic with this ID. A zero ID on either side matches any topic
    /// (`OffsetMetadataManager.isMismatchedTopicId`).
    pub fn is_of(&self, topic_id: Uuid) -> bool {
        self.topic_id.is_zero() || topic_id.is_zero() || self.topic_id == topic_id
    }
}

/// A group's state after its last completed rebalance, or after it became empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMetadata {
    /// Protocol type, such as `consumer` or `connect`. Empty if unknown.
    pub protocol_type: Arc<str>,
    /// The generation.
    pub generation: i32,
    /// The chosen protocol (the assignor's name).
    pub protocol: Option<Arc<str>>,
    /// The leader's member id.
    pub leader: Option<Arc<str>>,
    /// Time of the last state change.
    pub state_since: TimestampMs,
    /// The members and their assignments.
    pub members: Vec<MemberMetadata>,
}

/// One member in [`GroupMetadata`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberMetadata {
    /// Member ID assigned by the coordinator.
    pub member_id: Arc<str>,
    /// `group.instance.id` of a static member.
    pub instance_id: Option<Arc<str>>,
    /// Client ID.
    pub client_id: Arc<str>,
    /// Client address, such as `/127.0.0.1`.
    pub client_host: Arc<str>,
    /// Maximum time that a rebalance waits for the member.
    pub rebalance_timeout_ms: i32,
    /// Session timeout.
    pub session_timeout_ms: i32,
    /// The member's metadata for the chosen protocol.
    pub subscription: Bytes,
    /// The member's assignment.
    pub assignment: Bytes,
}

/// Encodes the metadata record of a classic group at version 3, as Kafka does, or its tombstone.
pub fn classic_group_record(id: &str, group: Option<&GroupMetadata>) -> EncodedRecord {
    const KEY_TYPE: i16 = 2;
    let key = GroupMetadataKey { group: id.to_owned() };
    let Some(group) = group else { return EncodedRecord::tombstone(KEY_TYPE, &key) };
    let text = |t: &Arc<str>| t.to_string();
    let value = GroupMetadataValue {
        protocol_type: text(&group.protocol_type),
        generation: group.generation,
        protocol: group.protocol.as_ref().map(text),
        leader: group.leader.as_ref().map(text),
        current_state_timestamp: group.state_since.get(),
        members: group
            .members
            .iter()
            .map(|m| MemberRecord {
                member_id: text(&m.member_id),
                group_instance_id: m.instance_id.as_ref().map(text),
                client_id: text(&m.client_id),
                client_host: text(&m.client_host),
                rebalance_timeout: m.rebalance_timeout_ms,
                session_timeout: m.session_timeout_ms,
                subscription: m.subscription.clone(),
                assignment: m.assignment.clone(),
            })
            .collect(),
    };
    EncodedRecord::versioned(KEY_TYPE, &key, &value, 3)
}
