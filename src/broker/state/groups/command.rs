//! Request and response types of the group coordinator.

use std::collections::HashMap;
use std::sync::Arc;

use super::record::Record;
use crate::coordinator::{self, write_error};
use bytes::Bytes;
use logbus_model::{ErrorCode, LeaderEpoch, Offset, PartitionId, TopicName, Uuid};

/// A request that may change the shard.
#[derive(Clone, Debug)]
pub enum Command {
    /// JoinGroup.
    Join(Join),
    /// SyncGroup.
    Sync(Sync),
    /// Heartbeat.
    Heartbeat(Heartbeat),
    /// LeaveGroup.
    Leave(Leave),
    /// OffsetCommit.
    Commit(Commit),
    /// TxnOffsetCommit.
    CommitInTransaction(Commit),
    /// OffsetDelete.
    DeleteOffsets(DeleteOffsets),
    /// DeleteGroups.
    DeleteGroups(Vec<String>),
    /// Deletes the offsets of deleted topics. A new topic may already have the same name and its own offsets, which are
    /// kept.
    ForgetTopics(Arc<HashMap<TopicName, Uuid>>),
}

/// JoinGroup.
#[derive(Clone, Debug)]
pub struct Join {
    /// Group ID.
    pub group: String,
    /// Member ID, empty on the first join.
    pub member_id: String,
    /// `group.instance.id` (KIP-345).
    pub instance_id: Option<String>,
    /// Client ID.
    pub client_id: String,
    /// Client address.
    pub client_host: String,
    /// Session timeout.
    pub session_timeout_ms: i32,
    /// Maximum time that a rebalance waits for the member.
    pub rebalance_timeout_ms: i32,
    /// Protocol type, such as `consumer` or `connect`.
    pub protocol_type: String,
    /// Supported protocols, in order of preference.
    pub protocols: Vec<Protocol>,
    /// UUID suffix for a new member's ID. The caller supplies it, because the state machine has no source of
    /// randomness.
    pub fresh_id: String,
    /// Whether a dynamic member must first get its ID and then rejoin with it (version 4 and later, KIP-394).
    pub requires_known_member_id: bool,
    /// Whether a returning static leader can skip the assignment (version 9 and later, KIP-814).
    pub supports_skip_assignment: bool,
}

/// A protocol that a member supports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Protocol {
    /// Protocol name, such as `range` or `cooperative-sticky`.
    pub name: Arc<str>,
    /// The member's metadata for this protocol.
    pub metadata: Bytes,
}

/// SyncGroup.
#[derive(Clone, Debug)]
pub struct Sync {
    /// Group ID.
    pub group: String,
    /// The generation that the member joined.
    pub generation: i32,
    /// Member ID.
    pub member_id: String,
    /// `group.instance.id`.
    pub instance_id: Option<String>,
    /// Protocol type that the member expects (version 5).
    pub protocol_type: Option<String>,
    /// Protocol name that the member expects (version 5).
    pub protocol: Option<String>,
    /// The leader's assignments by member id.
    pub assignments: Vec<(String, Bytes)>,
}

/// Heartbeat.
#[derive(Clone, Debug)]
pub struct Heartbeat {
    /// Group ID.
    pub group: String,
    /// The member's generation.
    pub generation: i32,
    /// Member ID.
    pub member_id: String,
    /// `group.instance.id`.
    pub instance_id: Option<String>,
}

/// LeaveGroup.
#[derive(Clone, Debug)]
pub struct Leave {
    /// Group ID.
    pub group: String,
    /// Members that leave.
    pub members: Vec<Leaving>,
}

/// A leaving member. An instance ID with an empty member ID is an admin's removal of a static member.
#[derive(Clone, Debug)]
pub struct Leaving {
    /// Member ID, or empty.
    pub member_id: String,
    /// `group.instance.id`.
    pub instance_id: Option<String>,
}

/// OffsetCommit.
#[derive(Clone, Debug)]
pub struct Commit {
    /// Group ID.
    pub group: String,
    /// The member's generation, or -1 from admin clients and consumers with manual assignment.
    pub generation: i32,
    /// Member ID, or empty.
    pub member_id: String,
    /// `group.instance.id`.
    pub instance_id: Option<String>,
    /// Retention time requested by the client, in milliseconds (versions 2 to 4).
    pub retention_ms: Option<i64>,
    /// Error for a commit with a generation to an unknown group: GROUP_ID_NOT_FOUND from version 9, ILLEGAL_GENERATION
    /// before.
    pub unknown_group: ErrorCode,
    /// Offsets to commit.
    pub offsets: Vec<PartitionCommit>,
}

impl Commit {
    /// Returns whether the request's version has member epochs: OffsetCommit from 9, and TxnOffsetCommit from 6.
    pub(super) fn has_member_epochs(&self) -> bool {
        self.unknown_group == ErrorCode::GroupIdNotFound
    }
}

/// One partition's offset in a [`Commit`].
#[derive(Clone, Debug)]
pub struct PartitionCommit {
    /// Topic name, shared by the topic's partitions.
    pub topic: Arc<str>,
    /// Topic ID.
    pub topic_id: Uuid,
    /// Partition index.
    pub partition: PartitionId,
    /// Offset to commit.
    pub offset: Offset,
    /// The leader epoch, or none.
    pub leader_epoch: LeaderEpoch,
    /// Client-supplied metadata. Null on the wire becomes an empty string.
    pub metadata: Arc<str>,
}

/// OffsetDelete.
#[derive(Clone, Debug)]
pub struct DeleteOffsets {
    /// Group ID.
    pub group: String,
    /// Partitions whose offsets are deleted.
    pub partitions: Vec<(Arc<str>, PartitionId)>,
}

/// Result of a command or a tick.
pub type Outcome = coordinator::Outcome<Record, GroupResponse>;

/// The response to one waiting request.
pub(crate) type Reply = coordinator::Reply<GroupResponse>;

/// A response, by request type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupResponse {
    /// JoinGroup.
    Join(JoinResult),
    /// SyncGroup.
    Sync(SyncResult),
    /// Heartbeat.
    Heartbeat(ErrorCode),
    /// LeaveGroup.
    Leave(LeaveResult),
    /// OffsetCommit: one error code per partition, in request order.
    Commit(Vec<ErrorCode>),
    /// OffsetDelete: one error code per partition in request order, or a top-level error.
    DeleteOffsets(Result<Vec<ErrorCode>, ErrorCode>),
    /// DeleteGroups: one error code per group, in request order.
    DeleteGroups(Vec<ErrorCode>),
    /// ForgetTopics.
    Forgotten,
}

impl GroupResponse {
    /// Converts the response into an error after its records could not be written. `error` is the append error.
    #[must_use]
    pub(crate) fn failed(self, error: ErrorCode) -> GroupResponse {
        let code = write_error(error);
        let fail = |codes: Vec<ErrorCode>, code: ErrorCode| {
            codes.into_iter().map(|c| if c == ErrorCode::None { code } else { c }).collect()
        };
        match self {
            GroupResponse::Join(_) => GroupResponse::Join(JoinResult::error(code, Arc::from(""))),
            GroupResponse::Sync(_) => GroupResponse::Sync(SyncResult::error(code)),
            GroupResponse::Heartbeat(_) => GroupResponse::Heartbeat(code),
            GroupResponse::Leave(_) => GroupResponse::Leave(LeaveResult { error: code, members: Vec::new() }),
            GroupResponse::Commit(codes) => {
                let code =
                    if code == ErrorCode::UnknownServerError { ErrorCode::InvalidCommitOffsetSize } else { code };
                GroupResponse::Commit(fail(codes, code))
            }
            GroupResponse::DeleteOffsets(_) => GroupResponse::DeleteOffsets(Err(code)),
            GroupResponse::DeleteGroups(codes) => GroupResponse::DeleteGroups(fail(codes, code)),
            GroupResponse::Forgotten => GroupResponse::Forgotten,
        }
    }
}

/// JoinGroup response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinResult {
    /// Error code. On error, all other fields except `member_id` have Kafka's defaults.
    pub error: ErrorCode,
    /// The generation joined.
    pub generation: i32,
    /// The group's protocol type.
    pub protocol_type: Option<Arc<str>>,
    /// The chosen protocol.
    pub protocol: Option<Arc<str>>,
    /// The leader's member id.
    pub leader: Arc<str>,
    /// Whether the leader must keep the current assignment (KIP-814).
    pub skip_assignment: bool,
    /// The member's own id.
    pub member_id: Arc<str>,
    /// All members with their metadata. Empty unless the member is the leader.
    pub members: Vec<JoinedMember>,
}

impl JoinResult {
    /// Creates an error response.
    pub fn error(error: ErrorCode, member_id: Arc<str>) -> JoinResult {
        JoinResult {
            error,
            generation: -1,
            protocol_type: None,
            protocol: None,
            leader: Arc::from(""),
            skip_assignment: false,
            member_id,
            members: Vec::new(),
        }
    }
}

/// A member in the leader's JoinGroup response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinedMember {
    /// Member ID.
    pub member_id: Arc<str>,
    /// `group.instance.id`.
    pub instance_id: Option<Arc<str>>,
    /// The member's metadata for the chosen protocol.
    pub metadata: Bytes,
}

/// SyncGroup response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyncResult {
    /// Error code.
    pub error: ErrorCode,
    /// The group's protocol type.
    pub protocol_type: Option<Arc<str>>,
    /// The chosen protocol.
    pub protocol: Option<Arc<str>>,
    /// The member's assignment.
    pub assignment: Bytes,
}

impl SyncResult {
    /// Creates an error response.
    pub fn error(error: ErrorCode) -> SyncResult {
        SyncResult { error, protocol_type: None, protocol: None, assignment: Bytes::new() }
    }
}

/// LeaveGroup response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaveResult {
    /// Top-level error code.
    pub error: ErrorCode,
    /// One error code per member, in request order. Empty if there is a top-level error.
    pub members: Vec<ErrorCode>,
}
