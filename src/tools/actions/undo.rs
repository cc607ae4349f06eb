//! `logbus undo`: the journal of the changes that were made from this machine, and the actions that revert them.

mod journal;
mod record;
mod revert;
mod step;
mod topic_state;

pub use journal::{Entry, Journal};
pub use logbus_ops::cluster_identity::ClusterIdentity;
pub use record::{record, record_undo_files};
pub use revert::{LaterChanges, Reversal, plan};
pub use step::Step;
pub use topic_state::TopicState;

use std::collections::BTreeSet;
use std::path::Path;

use crate::{Context, Result};
use logbus_client::At;
use logbus_model::SuggestedCommand;

/// Returns the command that reverts a change.
pub fn command(id: u64) -> SuggestedCommand {
    preview_command(id).flag("--execute")
}

/// Returns the command that shows what reverting a change would do.
pub fn preview_command(id: u64) -> SuggestedCommand {
    SuggestedCommand::new("undo").arg(id)
}

/// Returns a warning for each later change that applying an undo file overwrites.
pub(crate) async fn overwritten_by(context: &Context, file: &Path) -> Result<Vec<String>> {
    let Some(entry) = context.journal.as_ref().and_then(|journal| journal.entry_of(file)) else {
        return Ok(Vec::new());
    };
    Ok(Box::pin(plan(context, &entry, LaterChanges::Overwrite)).await?.overwritten)
}

/// Returns whether recorded changes have left a group at all of these offsets, which explains their commits.
pub(crate) async fn has_committed(context: &Context, group: &str, offsets: &[(At, Option<i64>)]) -> bool {
    let Some(journal) = &context.journal else { return false };
    let Ok(cluster) = ClusterIdentity::of(&context.cluster).await else { return false };
    let (entries, _) = journal.of_cluster(&cluster).unwrap_or_default();
    let of_group = |step| match step {
        Step::Offset(offset) if offset.group == group => Some((offset.at(), offset.new)),
        _ => None,
    };
    let committed = BTreeSet::from_iter(entries.into_iter().flat_map(|entry| entry.steps).filter_map(of_group));
    offsets.iter().all(|offset| committed.contains(offset))
}
