//! Resets and restores a group's committed offsets.
//!
//! The order is fixed: check that the group has no members, write the undo file, then commit. A rejected change must
//! not leave an undo file, because that file would hide the one from the last real change.

use std::path::Path;

use crate::groups::reset::{self, OffsetReset, ResetPlan, ResetTo, Scope};
use crate::groups::undoable::outcome;
pub use crate::groups::undoable::{OffsetsChanged, OffsetsError, restore};
use crate::groups::{Moved, execute_evicting, share, undo_file};
use crate::{OpsError, Result};
use logbus_client::{At, Cluster};

/// How a reset treats a group that has members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ActiveMembers {
    /// Fail without changing anything.
    Reject,
    /// Remove them from the group first.
    Evict,
    /// Remove them first, but fail if they have moved an offset of the plan by then.
    EvictUnlessMoved,
}

/// Computes the new offsets without changing anything. Waits out leader elections until the client's API timeout.
///
/// # Errors
/// Fails for unknown or leaderless partitions, and for share groups.
pub async fn plan(cluster: &Cluster, group: &str, scope: &Scope, to: &ResetTo) -> Result<reset::PlanWithLogs> {
    let planned = reset::plan_with_retries(cluster, group, scope, to).await?;
    share::reject_share_group(cluster, &planned.plan).await?;
    Ok(planned)
}

/// Commits the planned offsets. The undo file is written to `undo_file`, or to a new file in the undo directory.
///
/// # Errors
/// See [`OffsetsError`].
pub async fn apply(
    cluster: &Cluster,
    plan: &ResetPlan,
    members: ActiveMembers,
    undo_file: Option<&Path>,
) -> Result<OffsetsChanged, OffsetsError> {
    if members == ActiveMembers::Reject {
        reset::check_inactive(cluster, &plan.group).await?;
    }

    let partitions: Vec<At> = plan.moves.iter().map(OffsetReset::at).collect();
    let undo_file = undo_file::write(cluster, &plan.group, &partitions, undo_file).await?;

    let evicted = match members {
        ActiveMembers::Reject => reset::execute(cluster, plan).await.map(|()| Vec::new()),
        ActiveMembers::Evict => execute_evicting(cluster, plan, Moved::Overwrite).await,
        ActiveMembers::EvictUnlessMoved => execute_evicting(cluster, plan, Moved::Refuse).await,
    };

    // The offsets may differ from the undo file because a consumer has moved them, which is nothing to undo.
    if let Err(cause @ OpsError::Blocked { .. }) = evicted {
        return Err(OffsetsError { cause, undo_file: undo_file::discard(undo_file) });
    }
    outcome(cluster, evicted, undo_file).await
}
