//! Decides whether a consumer group keeps up. Every frontend gets its verdicts here. This crate has no I/O and no clock.
//!
//! A group fails only for a measured symptom: it is stuck or late for longer than its limit, or it has lost records. Its
//! [`Condition`] explains the symptom, and warns earlier.
//!
//! A [`GroupState`] is fed with polls, and returns an [`Assessment`] of each partition. `logbus lag` feeds it once, and
//! again only if that was inconclusive. `top` and the admin daemon keep feeding it.
//!
//! | Module | Job |
//! |---|---|
//! | `poll` | The input: offsets and members at one time |
//! | `history`, `logged` | What `__consumer_offsets` shows of the time before and between polls |
//! | `policy`, `supervision` | The operator's limits, services, jobs and ignored groups, and the role that applies |
//! | `group`, `topic`, `partition` | The state, and how a poll changes it |
//! | `runs` | When a topic had a consumer, and whether that is a service |
//! | `readers` | Whether the group has left a topic, or its consumer has stopped |
//! | `arrivals` | When the unread records arrived |
//! | `progress` | Whether a commit is progress, a rewind or a repetition |
//! | `attempts` | Whether consumers have tried a record and failed |
//! | `loss`, `jump` | How many records the group has lost or skipped |
//! | `rhythm` | How long the group takes to commit |
//! | `trend` | Whether a backlog grows |
//! | `evidence` | The measurements that follow from the state |
//! | `rules`, `assessment`, `condition` | The verdict that follows from the measurements |

mod arrivals;
mod assessment;
mod attempts;
mod condition;
mod evidence;
mod group;
mod history;
mod jump;
mod logged;
mod loss;
mod partition;
mod policy;
mod poll;
mod progress;
mod readers;
mod rhythm;
mod rules;
mod runs;
mod supervision;
mod topic;
mod trend;

pub use assessment::{Age, AgeSource, Assessment, Doubt, Excuse, Failure, Gap, ReadError};
pub use condition::{Condition, Status};
pub use evidence::ABANDONED_MS;
pub use group::{GroupState, SavedGroup};
pub use history::{CommitSchedule, GroupHistory, HISTORY_MS, Summary};
pub use jump::Jump;
pub use logged::{Commits, LastRun, Logged, RebalanceLoop};
pub use policy::{Declaration, DeclaredRole, Expectation, Origin, Policy, Role};
pub use poll::{GroupPoll, NextRecord, Offsets, Outage, PartitionPoll, is_rebalancing};
pub use readers::Subscription;
use rhythm::ASSUMED_INTERVAL_MS;
pub use rhythm::PROMPT_MS;
pub use supervision::{RoleSource, Supervision};

#[cfg(test)]
mod tests;
