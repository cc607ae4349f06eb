//! Timer types of the group coordinator.

use std::sync::Arc;

use super::modern::GroupTimer;
use crate::coordinator;

/// The deadlines of one shard.
pub(super) type Timers = coordinator::Timers<Timer>;

/// The event that a deadline triggers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Timer {
    /// Session timeout of a member or pending member.
    Session(Arc<str>, Arc<str>),
    /// The end of a group's join phase.
    Join(Arc<str>),
    /// The end of the wait for SyncGroup.
    Sync(Arc<str>),
    /// A deadline of a consumer, share or streams group.
    Modern(Arc<str>, GroupTimer),
    /// The next check for expired offsets.
    Expiry,
}
