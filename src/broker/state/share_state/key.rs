//! The key of a share partition.

use std::fmt;
use std::sync::Arc;

use logbus_model::{PartitionId, Uuid};
use logbus_wire::records::share_group::ShareStateKey;

/// A topic partition as one share group consumes it.
///
/// It is displayed as `GROUP:TOPIC_ID:PARTITION`, the key that determines its coordinator.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SharePartitionKey {
    /// The group ID.
    pub group: Arc<str>,
    /// The topic ID.
    pub topic_id: Uuid,
    /// The partition.
    pub partition: PartitionId,
}

impl SharePartitionKey {
    /// Parses the key of a FindCoordinator request. The group ID may contain colons.
    pub fn parse(text: &str) -> Option<SharePartitionKey> {
        let mut parts = text.rsplitn(3, ':');
        let partition = parts.next()?.parse().ok()?;
        let topic_id = parts.next()?.parse().ok()?;
        let group = parts.next().filter(|group| !group.trim().is_empty())?;
        Some(SharePartitionKey { group: group.into(), topic_id, partition })
    }

    pub(super) fn to_record(&self) -> ShareStateKey {
        ShareStateKey { group_id: (*self.group).to_owned(), topic_id: self.topic_id, partition: self.partition }
    }
}

impl fmt::Display for SharePartitionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.group, self.topic_id, self.partition)
    }
}
