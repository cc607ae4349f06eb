//! Rebalance events for the broker's log. The messages use Kafka's wording, so that searches for it find them.

use std::fmt;
use std::sync::Arc;

use super::group::{Group, GroupContext};

/// Kafka truncates the reason of a client to this many characters (KIP-800).
const MAX_REASON_CHARS: usize = 255;

/// Bounds the memory of a shard whose events are never taken.
const MAX_PENDING_EVENTS: usize = 10_000;

/// A step of a rebalance, or a change of membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupEvent {
    /// The group id.
    pub group: Arc<str>,
    /// The generation or epoch of the group at the time of the event.
    pub generation: i32,
    /// The member that caused the event, if there is one.
    pub member: Option<Arc<str>>,
    /// The log message. It is one line: control characters in ids and reasons are escaped.
    pub message: String,
}

/// The reason that a client sent with JoinGroup or LeaveGroup (KIP-800).
#[derive(Clone, Copy, Debug)]
pub(super) struct ClientReason<'a>(pub(super) Option<&'a str>);

impl fmt::Display for ClientReason<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reason = self.0.filter(|reason| !reason.is_empty()).unwrap_or("not provided");
        write!(f, "client reason: {reason:.MAX_REASON_CHARS$}")
    }
}

/// The cause of a rebalance.
#[derive(Debug)]
pub(super) struct Cause {
    pub(super) member: Option<Arc<str>>,
    pub(super) reason: String,
}

impl Cause {
    pub(super) fn member(member: &str, reason: String) -> Cause {
        Cause { member: Some(member.into()), reason }
    }
}

impl Group {
    /// Records an event of this group.
    pub(super) fn log(&self, member: Option<&str>, message: &str, cx: &mut GroupContext<'_>) {
        record(cx.events, &self.id, self.generation, member, message);
    }
}

/// Adds an event to `events`.
pub(super) fn record(
    events: &mut Vec<GroupEvent>,
    group: &Arc<str>,
    generation: i32,
    member: Option<&str>,
    text: &str,
) {
    if events.len() >= MAX_PENDING_EVENTS {
        return;
    }
    let mut message = String::with_capacity(text.len());
    for c in text.chars() {
        if c.is_control() {
            message.extend(c.escape_default());
        } else {
            message.push(c);
        }
    }
    events.push(GroupEvent { group: Arc::clone(group), generation, member: member.map(Arc::from), message });
}
