//! Replica moves between the log directories of one broker (KIP-113, KIP-858; `ReplicaManager.alterReplicaLogDirs`,
//! `ReplicaAlterLogDirsThread`, `Partition.maybeReplaceCurrentWithFutureReplica`).
//!
//! # Usage
//! [`validate_move`] evaluates a request. Its [`Verdict`] gives the error code, and whether to cancel or start a move.
//! A move consists of a [`Move`] and a copy of the log in the destination, the *future* log. The caller repeats:
//! 1. Build a [`MoveStatus`] from both logs (see [`divergence_offset`]), the metadata and the throttle.
//! 2. Call [`Move::next`] and perform the returned [`Step`].
//!
//! [`Step::Swap`] ends the move if the future log is still nearly caught up. The caller checks again under the
//! partition lock and copies the remainder, or continues the move if too much has arrived. Until the swap the current
//! log is authoritative, and the future log is truncated or restarted whenever it is.

mod request;
#[cfg(test)]
mod tests;

pub use request::{Destination, Hosted, Verdict, validate_move};

use crate::replication::ReplicaLog;
use logbus_model::{LeaderEpoch, Offset, TimestampMs};

/// Delay before the directory assignment is sent to the controller again, in case it was lost or rejected.
const ASSIGNMENT_RETRY_MS: i64 = 5_000;
/// Poll interval while there is nothing to copy.
const IDLE_MS: i64 = 20;
/// Maximum wait for the throttle, because its rate may change in the meantime.
const MAX_THROTTLE_WAIT_MS: i64 = 1_000;

/// Offset range of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// Log start offset.
    pub start: Offset,
    /// Log end offset.
    pub end: Offset,
}

/// Whether the controller has assigned the replica to the destination directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirAssignmentState {
    /// It has, so the replica stays online if the source directory fails.
    Yes,
    /// It has another directory, or none.
    No,
    /// The cluster's `metadata.version` does not support directory assignment.
    NeedNot,
}

/// The inputs for choosing the next step of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MoveStatus {
    /// The current log, which serves requests.
    pub current: Span,
    /// The future log.
    pub copy: Span,
    /// Offset from which the future log may diverge from the current log, if it does.
    pub parted: Option<Offset>,
    /// Whether the remainder fits in one copy step, which the swap performs under the partition lock.
    pub near: bool,
    /// State of the directory assignment on the controller.
    pub told: DirAssignmentState,
    /// Delay required by the throttle.
    pub throttled_ms: i64,
}

/// The next step of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Truncate the future log to this offset, where it diverges from the current log.
    Cut(Offset),
    /// Empty the future log and restart it at this offset.
    StartOver(Offset),
    /// Advance the future log's start offset to that of the current log.
    RaiseStart(Offset),
    /// Copy the next chunk from the current log to the end of the future log.
    Copy,
    /// Send the new directory assignment to the controller.
    Tell,
    /// Replace the current log with the future log.
    Swap,
    /// Poll again after this many milliseconds.
    Wait(i64),
}

/// State of a replica that is moving to another log directory.
#[derive(Clone, Debug, Default)]
pub struct Move {
    assignment_sent_at: Option<TimestampMs>,
}

impl Move {
    /// Returns the next step.
    pub fn next(&mut self, status: &MoveStatus, now: TimestampMs) -> Step {
        let MoveStatus { current, copy, .. } = *status;
        if let Some(step) = repair(status) {
            return step;
        }
        let is_caught_up = copy.end >= current.end;
        if is_caught_up || status.near {
            match status.told {
                DirAssignmentState::Yes | DirAssignmentState::NeedNot => return Step::Swap,
                DirAssignmentState::No if self.assignment_sent_at.is_none_or(|at| now - at >= ASSIGNMENT_RETRY_MS) => {
                    self.assignment_sent_at = Some(now);
                    return Step::Tell;
                }
                DirAssignmentState::No => {}
            }
        }
        if is_caught_up {
            Step::Wait(IDLE_MS)
        } else if status.throttled_ms > 0 {
            Step::Wait(status.throttled_ms.min(MAX_THROTTLE_WAIT_MS))
        } else {
            Step::Copy
        }
    }

    /// Returns whether the controller may have assigned the replica to the destination. If so, the assignment must be
    /// reverted when the move ends without a swap.
    pub fn may_be_assigned(&self, assignment: DirAssignmentState) -> bool {
        self.assignment_sent_at.is_some() || assignment == DirAssignmentState::Yes
    }
}

/// Returns the step that makes the future log consistent with the current log, if one is needed.
fn repair(status: &MoveStatus) -> Option<Step> {
    let MoveStatus { current, copy, parted, .. } = *status;
    // Below its start, the current log has no leader epochs to compare with. The future log may have diverged there, and
    // miss the end of a transaction.
    let has_nothing_in_common = copy.start < copy.end && parted.unwrap_or(copy.end) <= current.start;
    if has_nothing_in_common || copy.end < current.start || copy.start > current.start {
        return Some(Step::StartOver(current.start));
    }
    if parted.is_some() {
        return parted.map(Step::Cut);
    }
    (copy.start < current.start).then_some(Step::RaiseStart(current.start))
}

/// Returns the offset to truncate the future log to, or `None` if it matches the current log. Call it again after
/// truncating, because the logs may also diverge earlier (`AbstractFetcherThread.getOffsetTruncationState`, with the
/// current log as the leader).
pub fn divergence_offset(copy: &impl ReplicaLog, current: &impl ReplicaLog) -> Option<Offset> {
    let latest = copy.latest_epoch();
    let shorter = (copy.end() > current.end()).then(|| current.end());
    if latest == LeaderEpoch::NONE {
        return shorter;
    }
    let (common_epoch, current_end) = match current.end_offset_for_epoch(latest) {
        // The future log has a leader epoch that the current log no longer has.
        (LeaderEpoch::NONE, _) if current.latest_epoch() == LeaderEpoch::NONE => return shorter,
        (LeaderEpoch::NONE, _) => (current.latest_epoch(), current.end()),
        common_epoch => common_epoch,
    };
    if common_epoch == latest {
        return (copy.end() > current_end).then_some(current_end);
    }
    let (_, copy_end) = copy.end_offset_for_epoch(common_epoch);
    let copy_end = if copy_end == Offset::NONE { copy.end() } else { copy_end };
    Some(copy_end.min(current_end).min(copy.end()))
}
