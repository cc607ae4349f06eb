//! ISR changes that a leader proposes to the controller, and their results (AlterPartition, KIP-497).

use smallvec::SmallVec;

use crate::metadata::Replicas;
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch};

/// An ISR proposed by a leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsrProposal {
    /// Leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// Partition epoch that the proposal is based on.
    pub partition_epoch: i32,
    /// ISR members with the broker epochs from their fetches. The epoch is -1 if unknown, and for the leader, whose
    /// epoch the sender fills in.
    pub isr: SmallVec<(BrokerId, i64), 4>,
}

/// The controller's response for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AlterOutcome {
    /// The change was applied, or was already in effect.
    Accepted {
        /// Leader epoch.
        leader_epoch: LeaderEpoch,
        /// Partition epoch.
        partition_epoch: i32,
        /// The resulting ISR.
        isr: Replicas,
    },
    /// An error. Depending on the code, the change may still have been applied.
    Refused(ErrorCode),
}

/// Effect of an AlterPartition response on the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Altered {
    /// The response is stale and was ignored.
    Late,
    /// The proposed ISR is committed. The high watermark may advance.
    Committed,
    /// The proposal was definitely rejected. The high watermark may advance.
    Withdrawn,
    /// The outcome is unknown until the next metadata update.
    GivenUp,
    /// The proposal must be sent again.
    Retry,
}
