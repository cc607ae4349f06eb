//! The parts that consumer, share and streams groups have in common. Kafka calls these groups modern: the coordinator
//! computes their assignments, and members learn them through heartbeats.
//!
//! They apply each change at once and write it to the [`Journal`](crate::coordinator::Journal). Committed offsets are
//! shared with classic groups.

mod context;
mod replay;

use std::any::Any;
use std::fmt::Debug;
use std::sync::Arc;

pub(super) use context::{Context, TopicHashes};
pub(super) use replay::StoredRecord;

use super::command::Commit;
use super::shard::Shard;
use crate::coordinator::{Millis, Now};
use logbus_model::ErrorCode;
use logbus_wire::codec::DecodeError;

/// The member epoch of a heartbeat that joins a group.
pub const JOIN_EPOCH: i32 = 0;
/// The member epoch of a heartbeat that leaves a group.
pub(crate) const LEAVE_EPOCH: i32 = -1;
/// The member epoch of a static member that leaves and intends to return.
pub(crate) const STATIC_LEAVE_EPOCH: i32 = -2;

/// The type of a modern group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupType {
    /// A consumer group (KIP-848).
    Consumer,
    /// A share group (KIP-932).
    Share,
    /// A streams group (KIP-1071).
    Streams,
}

impl GroupType {
    /// Returns the name that ListGroups uses for both the group type and the protocol type.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            GroupType::Consumer => "consumer",
            GroupType::Share => "share",
            GroupType::Streams => "streams",
        }
    }
}

/// The error code and message of a rejected request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupError {
    /// The error code.
    pub code: ErrorCode,
    /// The message, or `None` if the code says it all.
    pub message: Option<String>,
}

impl GroupError {
    /// Creates an error with a message.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> GroupError {
        GroupError { code, message: Some(message.into()) }
    }

    /// Creates an INVALID_REQUEST error.
    pub fn invalid_request(message: impl Into<String>) -> GroupError {
        GroupError::new(ErrorCode::InvalidRequest, message)
    }
}

impl From<ErrorCode> for GroupError {
    fn from(code: ErrorCode) -> GroupError {
        GroupError { code, message: None }
    }
}

/// A deadline of a modern group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum GroupTimer {
    /// The session timeout of a member.
    Session(Arc<str>),
    /// The time by which a member must have revoked its partitions or tasks, or have rejoined.
    Rebalance(Arc<str>),
    /// The time at which the next target assignment may be computed.
    Assignment,
}

/// A consumer, share or streams group, as the shard sees it.
pub(super) trait ModernGroup: Any + Debug + Send {
    /// Creates a group without members. It writes no record.
    fn new(id: Arc<str>) -> Self
    where
        Self: Sized;

    fn group_type(&self) -> GroupType;

    /// Returns the state as ListGroups names it.
    fn state_name(&self) -> &'static str;

    fn is_empty(&self) -> bool;

    /// Returns how often the group epoch was bumped since the group was loaded.
    fn rebalances(&self) -> u64;

    /// Returns whether a member subscribes to the topic, whose offsets must then be kept.
    fn subscribes_to(&self, topic: &str) -> bool;

    /// Validates the member and epoch of an OffsetCommit or TxnOffsetCommit.
    fn validate_commit(&self, commit: &Commit, is_transactional: bool) -> Result<(), ErrorCode>;

    /// Validates the member and epoch of an OffsetFetch.
    fn validate_fetch(&self, member_id: Option<&str>, epoch: i32) -> Result<(), ErrorCode>;

    /// Writes a tombstone for each of the group's records.
    fn write_tombstones(&self, cx: &mut Context<'_>);

    /// Applies a record during loading. Compaction can leave the records of a group in any order.
    fn replay(&mut self, record: StoredRecord) -> Result<(), DecodeError>;

    /// Completes loading and starts the timers.
    fn loaded(&mut self, cx: &mut Context<'_>);

    /// Handles the timer entry that was queued for time `at`.
    fn on_timer(&mut self, at: Millis, timer: GroupTimer, cx: &mut Context<'_>);
}

impl Shard {
    /// Returns the group with this ID, if it is a `G`.
    pub(super) fn modern_group<G: ModernGroup>(&self, id: &str) -> Option<&G> {
        (&**self.modern.get(id)? as &dyn Any).downcast_ref()
    }

    /// Runs `act` on the group with this ID, if it is a `G`.
    pub(super) fn with_modern_group<G: ModernGroup, T>(
        &mut self,
        id: &str,
        now: Now,
        act: impl FnOnce(&mut G, &mut Context<'_>) -> T,
    ) -> Option<T> {
        self.with_any_modern_group(id, now, |group, cx| Some(act((group as &mut dyn Any).downcast_mut()?, cx)))?
    }

    /// Runs `act` on the modern group with this ID.
    pub(super) fn with_any_modern_group<T>(
        &mut self,
        id: &str,
        now: Now,
        act: impl FnOnce(&mut dyn ModernGroup, &mut Context<'_>) -> T,
    ) -> Option<T> {
        let Shard { modern, environment, topic_hashes, timers, events, journal, .. } = self;
        let (id, _) = modern.get_key_value(id)?;
        let group_id = Arc::clone(id);
        let group = modern.get_mut(&group_id)?;
        journal.holds_replies = true;
        let image = &environment.image;
        let config = environment.configs.of(&group_id);
        Some(act(&mut **group, &mut Context { group_id, image, config, now, topic_hashes, timers, events, journal }))
    }

    /// Runs `act` on a new group, which replaces an empty group of another type and keeps its offsets. If `act` fails,
    /// it must not have written anything, and the shard is left unchanged.
    pub(super) fn create_modern_group<G: ModernGroup, T>(
        &mut self,
        id: &str,
        now: Now,
        act: impl FnOnce(&mut G, &mut Context<'_>) -> Result<T, GroupError>,
    ) -> Result<T, GroupError> {
        let group_id: Arc<str> = id.into();
        let mut group = G::new(Arc::clone(&group_id));
        let start = self.journal.records.len();
        let result = act(&mut group, &mut self.context(Arc::clone(&group_id), now))?;
        let created = self.journal.records.split_off(start);
        self.remove_group(id, now);
        self.journal.records.extend(created);
        self.modern.insert(group_id, Box::new(group));
        Ok(result)
    }

    /// Returns the context for a group that is not in the shard yet.
    pub(super) fn context(&mut self, group_id: Arc<str>, now: Now) -> Context<'_> {
        let Shard { environment, topic_hashes, timers, events, journal, .. } = self;
        journal.holds_replies = true;
        let image = &environment.image;
        let config = environment.configs.of(&group_id);
        Context { group_id, image, config, now, topic_hashes, timers, events, journal }
    }

    /// Removes a group of any type and writes its tombstones. Its offsets stay.
    pub(super) fn remove_group(&mut self, id: &str, now: Now) {
        if self.groups.remove(id).is_some() {
            self.journal.records.push(super::record::classic_group_record(id, None));
        }
        self.remove_modern_group(id, now);
    }

    /// Removes a modern group, if there is one, and writes its tombstones.
    pub(super) fn remove_modern_group(&mut self, id: &str, now: Now) {
        self.with_any_modern_group(id, now, |group, cx| group.write_tombstones(cx));
        self.remember_share_epoch(id);
        self.modern.remove(id);
    }

    /// Returns whether a group of any type has this ID.
    pub(super) fn has_group(&self, id: &str) -> bool {
        self.groups.contains_key(id) || self.modern.contains_key(id)
    }

    /// Returns whether the ID is free for a consumer or streams group: it is unused, or that of an empty classic group.
    pub(super) fn is_vacant(&self, id: &str) -> bool {
        !self.modern.contains_key(id) && self.groups.get(id).is_none_or(|group| group.members.is_empty())
    }
}
