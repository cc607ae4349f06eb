//! Decides whether a consumer group keeps up. Every frontend gets its verdicts here. This crate has no I/O and no clock.
//!
//! A [`GroupState`] is fed with polls, and returns an [`Assessment`] of each partition. `logbus lag` feeds it once, and
//! again only if that was inconclusive. `top` and the admin daemon keep feeding it.
//!
//! | Module | Job |
//! |---|---|
//! | `poll` | The input: offsets and members at one time |
//! | `history`, `logged` | What `__consumer_offsets` shows of the time before and between polls |
//! | `group`, `partition` | The state, and how a poll changes it |
//! | `readers` | Whether the group has left a topic, or its consumer has stopped |
//! | `rhythm` | How long the group takes to commit, and how often a job runs |
//! | `trend` | Whether a backlog grows |
//! | `rules`, `condition` | The verdict that follows from the state |
//! | `policy` | The groups that an operator ignores, and the limits of the others |

mod condition;
mod group;
mod history;
mod logged;
mod partition;
mod policy;
mod poll;
mod readers;
mod rhythm;
mod rules;
mod trend;

pub use condition::{Assessment, Condition, Loss, Status};
pub use group::GroupState;
pub use history::{CommitSchedule, GroupHistory, Summary};
pub use logged::{Commits, Logged, RebalanceLoop};
pub use policy::Policy;
pub use poll::{GroupPoll, NextRecord, Offsets, Outage, PartitionPoll, is_rebalancing};
pub use readers::Subscription;
pub use rhythm::SavedRhythm;
pub use rules::FIRST_COMMIT_MS;

#[cfg(test)]
mod tests;
