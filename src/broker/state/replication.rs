//! Follower side of replication: what to fetch, how to handle responses, and where to truncate a diverged log
//! (`AbstractFetcherThread.scala`, KIP-101, KIP-279, KIP-320, KIP-595).
//!
//! # Usage
//! A follower has one [`FollowerState`] per partition and leader epoch, created when the controller names a leader.
//! 1. [`FollowerState::wants`] returns the next request: a fetch, or the leader's log end or start offset.
//! 2. Pass the response to [`FollowerState::answered`] or [`FollowerState::located`], which return an [`Action`].
//! 3. If no response arrives, call [`FollowerState::delay`].
//!
//! For [`Action::Append`], append any records and call [`FollowerState::appended`]. Then pass the response's high
//! watermark to `PartitionState::follow`, and its log start offset to the log. For [`Action::Truncate`] and
//! [`Action::StartOver`], truncate the log, then call `PartitionState::clamp` and [`FollowerState::truncated`]. If the
//! append or the truncation fails, call [`FollowerState::append_failed`].
//!
//! A log is never truncated to its high watermark, only to where it diverges from the leader's. [`FetcherSession`] is
//! the follower side of a fetch session (KIP-227). [`AlterQueue`] orders a broker's AlterPartition requests.

mod alter_queue;
mod follower;
mod session;
mod throttle;

pub use alter_queue::AlterQueue;
pub use follower::{Action, AppendFailure, FetchOutcome, FollowerState, Position, ReplicaLog, Want};
pub use session::{FetcherSession, SessionFetch};
pub use throttle::{Throttle, ThrottledReplicas};

use logbus_model::{PartitionId, Uuid};

/// A partition, identified by topic ID and index.
pub type ReplicaKey = (Uuid, PartitionId);
