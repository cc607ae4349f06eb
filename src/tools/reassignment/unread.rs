//! The reasons why a plan may exist that a process cannot read or change.

use logbus_client::{At, PLAN_TOPIC};
use logbus_ops::OpsError;
use logbus_ops::reassign::name;

/// The reason why a plan is not among the open ones.
#[derive(Clone, Debug)]
pub enum Unread {
    /// ACLs hide whether there is one.
    Hidden,
    /// ACLs deny access to it, and no process runs it. It may have finished long ago.
    Idle,
    /// ACLs deny access to it, and a process runs it.
    Running,
    /// The throttles announce a move of this partition, which no readable plan has.
    Announced(At),
    /// The topic is offline, so its plan starts no moves for now.
    Offline(OpsError),
    /// The topic's content is not a plan that this version can read.
    Invalid(OpsError),
}

impl Unread {
    /// Returns whether there is evidence that further moves may start.
    pub(crate) const fn may_start_moves(&self) -> bool {
        !matches!(self, Unread::Hidden | Unread::Idle)
    }

    /// Returns whether the plan's topic is faulty, and not merely out of this principal's reach.
    pub const fn is_fault(&self) -> bool {
        matches!(self, Unread::Offline(_) | Unread::Invalid(_))
    }

    /// Returns the reason as an error.
    pub fn error(&self) -> OpsError {
        let acls = format!("use a principal with Read, Write and Delete on topic {PLAN_TOPIC}");
        match self {
            Unread::Hidden => OpsError::blocked(
                format!(
                    "another machine may be running a plan, which ACLs hide: topic {PLAN_TOPIC} may not be described"
                ),
                acls,
            ),
            Unread::Idle => OpsError::blocked(
                format!("a plan that no process runs may have moves left: ACLs deny access to topic {PLAN_TOPIC}"),
                acls,
            ),
            Unread::Running => OpsError::blocked(
                format!("a reassignment plan is running, but ACLs deny access to topic {PLAN_TOPIC}"),
                format!("wait until it has finished, stop its process, or {acls}"),
            ),
            Unread::Announced(partition) => OpsError::blocked(
                format!(
                    "another machine seems to have an unfinished plan: {} is throttled for a move that has not started",
                    name(partition)
                ),
                "resume or cancel the plan on the machine that started it; if its process has ended for good, run \
                 `logbus brokers throttle --clear`",
            ),
            Unread::Offline(error) => OpsError::blocked(
                format!("a reassignment plan cannot be read, and may go on later: {error}"),
                format!("start a broker that has the topic, or give the plan up: logbus topics delete {PLAN_TOPIC}"),
            ),
            Unread::Invalid(error) => error.clone(),
        }
    }
}
