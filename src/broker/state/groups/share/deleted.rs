//! The last epochs of deleted share groups.
//!
//! A partition's leader is not notified of a deletion, and may still write its old state. The share coordinator fences
//! that write only if a new group with the same ID has higher epochs. Loading restores the epochs that compaction has left.

use std::collections::VecDeque;
use std::sync::Arc;

use super::super::modern::{Context, GroupError};
use super::super::shard::Shard;
use super::group::ShareGroup;
use crate::coordinator::Now;
use logbus_model::ErrorCode;

/// Only recent deletions matter, because a leader's locks expire.
const MAX_DELETED_GROUPS: usize = 256;

/// The IDs and last epochs of recently deleted share groups, newest first.
pub(in crate::groups) type DeletedShareGroups = VecDeque<(Arc<str>, i32)>;

impl Shard {
    /// Remembers the epoch of a group that is about to be deleted, if it is a share group.
    pub(in crate::groups) fn remember_share_epoch(&mut self, id: &str) {
        if let Some(epoch) = self.modern_group::<ShareGroup>(id).map(|group| group.epoch) {
            self.deleted_share_groups.truncate(MAX_DELETED_GROUPS - 1);
            self.deleted_share_groups.push_front((id.into(), epoch));
        }
    }

    /// Runs `act` on a new share group, whose epochs follow those of a deleted group with its ID.
    pub(super) fn create_share_group<T>(
        &mut self,
        id: &str,
        now: Now,
        act: impl FnOnce(&mut ShareGroup, &mut Context<'_>) -> Result<T, GroupError>,
    ) -> Result<T, GroupError> {
        // The commit creates a simple group, and Kafka cannot load the records of a share group after it.
        if self.offsets.get(id).is_some_and(|offsets| offsets.has_pending_writes()) {
            return Err(GroupError::new(ErrorCode::GroupIdNotFound, format!("Group {id} is not a share group.")));
        }
        let deleted = self.deleted_share_groups.iter().find(|(deleted, _)| **deleted == *id);
        let last_epoch = deleted.map(|(_, epoch)| *epoch);
        self.create_modern_group(id, now, |group: &mut ShareGroup, cx| {
            group.epoch = last_epoch.unwrap_or(group.epoch);
            act(group, cx)
        })
    }
}
