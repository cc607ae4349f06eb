//! The journal of the changes that were made from this machine. Actions add to it, and `undo` reverts its entries.

pub(crate) mod later_changes;
pub(crate) mod step;
pub(crate) mod store;
mod topic_state;

pub use logbus_ops::cluster_identity::ClusterIdentity;
pub use step::Step;
pub use store::{Entry, Journal};
pub use topic_state::TopicState;

use logbus_model::SuggestedCommand;

/// Returns the command that reverts a change.
pub fn undo_command(id: u64) -> SuggestedCommand {
    preview_command(id).flag("--execute")
}

/// Returns the command that shows what reverting a change would do.
pub fn preview_command(id: u64) -> SuggestedCommand {
    SuggestedCommand::new("undo").arg(id)
}
