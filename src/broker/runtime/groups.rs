//! The group coordinator: the machine of `state::groups` on the partitions of `__consumer_offsets`.
//!
//! The whole way: gate → `api/offsets` → `runtime/groups` puts it in the words of `state/groups` →
//! `runtime/coordinator` hands it to the machine that leads the group's partition of `__consumer_offsets`: what it
//! decides is written together with what others wait for, comes back through `apply` once it is committed, and only
//! then is answered. Whatever keeps its state in an internal topic is a `Machine` (`state/coordinator`) on that engine,
//! which loads it, keeps its time and ends it with the leadership.

mod codec;
mod coordinator;

#[cfg(test)]
mod tests;

pub use coordinator::{CoordinatorSettings, FetchedOffset, GroupCoordinator};
