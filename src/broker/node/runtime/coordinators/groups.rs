//! The group coordinator: the `state::groups` state machine, running on the partitions of `__consumer_offsets`.
//!
//! A request passes from the request pipeline to `api/offsets`, and `runtime/groups` converts it to a `state/groups`
//! command. `runtime/coordinator` submits that to the state machine of the group's `__consumer_offsets` partition. The
//! resulting records are batched with other pending writes and applied through `apply` once committed; only then is the
//! response sent.
//!
//! Every component that stores its state in an internal topic is a `Machine` (`state/coordinator`) on that engine,
//! which loads it, runs its timers and unloads it when leadership is lost.

mod codec;
mod configs;
mod coordinator;
mod topic_creations;

#[cfg(test)]
mod journal_tests;
#[cfg(test)]
mod tests;

pub use coordinator::GroupCoordinator;
pub(crate) use coordinator::MAX_STRING_BYTES;
pub(crate) use coordinator::{CoordinatorSettings, FetchedOffset};
