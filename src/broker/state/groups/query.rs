//! Read-only queries for OffsetFetch, ListGroups and DescribeGroups. They see committed offsets, and the latest state
//! of the groups.

use std::sync::Arc;

use bytes::Bytes;

use super::group::{Group, GroupState};
use super::modern::GroupType;
use super::record::CommittedOffset;
use super::shard::Shard;
use logbus_model::{ErrorCode, PartitionId};
use logbus_wire::messages::list_groups::ListedGroup;

/// A group in a ListGroups response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupListing {
    /// Group ID.
    pub group: Arc<str>,
    /// Protocol type, such as `consumer` or `connect`. Empty for a group that only stores offsets.
    pub protocol_type: Arc<str>,
    /// The state.
    pub state: GroupState,
}

/// A group and its members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupDescription {
    /// The state.
    pub state: GroupState,
    /// Protocol type, such as `consumer` or `connect`, or empty.
    pub protocol_type: Arc<str>,
    /// The chosen protocol; empty unless the group is stable.
    pub protocol: Arc<str>,
    /// Members, sorted by ID.
    pub members: Vec<MemberDescription>,
}

/// A member of a described group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberDescription {
    /// Member ID.
    pub member_id: Arc<str>,
    /// `group.instance.id`.
    pub instance_id: Option<Arc<str>>,
    /// Client ID.
    pub client_id: Arc<str>,
    /// Client address.
    pub client_host: Arc<str>,
    /// Member metadata. Empty unless the group is stable.
    pub metadata: Bytes,
    /// Member assignment. Empty unless the group is stable.
    pub assignment: Bytes,
}

impl Shard {
    /// Returns a group's committed offset for one partition.
    pub fn offset(&self, group: &str, topic: &str, partition: PartitionId) -> Option<&CommittedOffset> {
        self.offsets.get(group)?.get(topic, partition)
    }

    /// Returns whether an open transaction has a pending offset for the partition.
    pub fn is_unstable(&self, group: &str, topic: &str, partition: PartitionId) -> bool {
        self.open_txns.is_pending(group, topic, partition)
    }

    /// Returns all committed offsets of a group, sorted by topic and partition.
    pub fn offsets(&self, group: &str) -> impl Iterator<Item = (&Arc<str>, PartitionId, &CommittedOffset)> {
        self.offsets.get(group).into_iter().flat_map(|offsets| offsets.iter())
    }

    /// Validates the member and epoch of an OffsetFetch (version 9 and later). Only modern groups check them.
    ///
    /// # Errors
    /// UNKNOWN_MEMBER_ID or STALE_MEMBER_EPOCH.
    pub fn validate_fetch(&self, group: &str, member_id: Option<&str>, epoch: i32) -> Result<(), ErrorCode> {
        self.modern.get(group).map_or(Ok(()), |group| group.validate_fetch(member_id, epoch))
    }

    /// Returns the type of a group, or `None` if it is a classic group or does not exist.
    pub fn modern_type(&self, group: &str) -> Option<GroupType> {
        self.modern.get(group).map(|group| group.group_type())
    }

    /// Lists the groups of all types.
    pub fn list_all(&self) -> impl Iterator<Item = ListedGroup> {
        let listed = |id: &str, protocol_type: &str, state: &str, group_type: &str| ListedGroup {
            group_id: id.to_owned(),
            protocol_type: protocol_type.to_owned(),
            group_state: state.to_owned(),
            group_type: group_type.to_owned(),
        };
        let classic = self.list().map(move |g| listed(&g.group, &g.protocol_type, g.state.name(), "classic"));
        classic.chain(self.modern.iter().map(move |(id, group)| {
            listed(id, group.group_type().name(), group.state_name(), group.group_type().name())
        }))
    }

    /// Lists the classic groups.
    pub fn list(&self) -> impl Iterator<Item = GroupListing> {
        self.groups.values().map(|group| GroupListing {
            group: group.id.clone(),
            protocol_type: group.protocol_type.clone().unwrap_or_else(|| Arc::from("")),
            state: group.state,
        })
    }

    /// Describes a group and its members, or returns `None` if the group is unknown.
    pub fn describe(&self, group: &str) -> Option<GroupDescription> {
        self.groups.get(group).map(Group::describe)
    }

    /// Returns how many rebalances each group has started since this shard was loaded. Groups that only store offsets are
    /// left out.
    pub fn rebalance_counts(&self) -> impl Iterator<Item = (&Arc<str>, u64)> {
        let classic = self.groups.values().filter(|group| group.protocol_type.is_some());
        let modern = self.modern.iter().map(|(id, group)| (id, group.rebalances()));
        classic.map(|group| (&group.id, group.rebalances)).chain(modern)
    }

    /// Returns the number of groups.
    pub fn group_count(&self) -> usize {
        self.groups.len() + self.modern.len()
    }
}

impl Group {
    fn describe(&self) -> GroupDescription {
        let stable = self.state == GroupState::Stable;
        let protocol = self.protocol.clone().filter(|_| stable).unwrap_or_else(|| Arc::from(""));
        let members = self
            .members
            .values()
            .map(|m| MemberDescription {
                member_id: m.id.clone(),
                instance_id: m.instance_id.clone(),
                client_id: m.client_id.clone(),
                client_host: m.client_host.clone(),
                metadata: if stable { m.metadata(&protocol) } else { Bytes::new() },
                assignment: if stable { m.assignment.clone() } else { Bytes::new() },
            })
            .collect();
        GroupDescription {
            state: self.state,
            protocol_type: self.protocol_type.clone().unwrap_or_else(|| Arc::from("")),
            protocol,
            members,
        }
    }
}
