//! The rules of tiered storage (KIP-405), without I/O, clocks or randomness.
//!
//! Leaders write an [`Event`] to `__remote_log_metadata` before and after each copy and deletion. A [`Catalog`] replays
//! them into one [`RemoteLog`] per partition. [`plan`] compares that with a replica's [`LocalLog`] and returns what the
//! replica does next. The broker and the simulator both execute these plans.
//!
//! Three rules keep records safe:
//! - A local segment is deleted only if finished copies cover it, agree with the replica's leader epochs, and are not
//!   missing from the bucket. Otherwise it is uploaded again.
//! - A finished copy is deleted only below the log start offset, after tiered storage was switched off, once it has
//!   expired if an unclean election discarded it, or if it is missing and has been replaced.
//! - Nothing that depends on remote segments is decided before the catalog has loaded.

mod catalog;
mod event;
mod loss;
mod missing;
mod plan;
mod remote_log;
mod rules;
mod segment;
mod snapshot;

#[cfg(test)]
mod tests;

pub use catalog::Catalog;
pub use event::{Event, EventError, METADATA_TOPIC, metadata_partition};
pub use loss::{LostRange, Resumption};
pub use plan::{LocalLog, LocalSegment, Plan, plan};
pub use remote_log::{History, Piece, RemoteLog};
pub use rules::{Limits, Rules};
pub use segment::{RemotePartition, RemoteSegment, SegmentState};
pub use snapshot::{SNAPSHOT_FILE, Snapshot};
