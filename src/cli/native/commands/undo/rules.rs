//! The checks and messages that `logbus undo` shares with the undo in `top`.

use crate::error::CliError;
use logbus_actions::journal::{Entry, Journal};
use logbus_actions::undo::Reversal;
use logbus_actions::{ActionError, AnyAction, Context, Dialog};
use logbus_model::Warning;

/// Returns the journal in which a context records its changes.
pub(crate) fn journal(context: &Context) -> Result<Journal, CliError> {
    context.journal.clone().ok_or_else(|| {
        CliError::failed("changes are not recorded without a home directory").with_hint("set HOME or XDG_STATE_HOME")
    })
}

/// Returns the number and the title of a change, as the subject of a sentence.
pub(crate) fn subject(entry: &Entry) -> String {
    format!("change {} ({})", entry.id, entry.title)
}

/// Returns the error for a change that the journal does not have.
pub(crate) fn unknown_change() -> CliError {
    CliError::failed("there is no such change on this cluster").with_hint("`logbus undo` lists the changes")
}

/// Returns the error for a change of which no part can be reverted.
pub(crate) fn irreversible(entry: &Entry) -> CliError {
    CliError::failed(format!("{} cannot be undone", subject(entry))).with_hint("`logbus undo` lists those that can")
}

/// Returns the warnings about the later changes that an undo overwrites.
pub(crate) fn warnings(reversal: &Reversal) -> Vec<Warning> {
    let mut warnings = reversal.overwritten.clone();
    if reversal.is_unchecked {
        warnings.push(Warning::effect("an earlier release made this change, so later ones are overwritten"));
    }
    warnings
}

/// Previews actions. If they `will_run`, it fails unless each one can, so that an obstacle does not stop the undo halfway.
pub(crate) async fn preview(
    context: &Context,
    actions: Vec<Box<dyn AnyAction>>,
    will_run: bool,
) -> Result<Vec<Dialog>, CliError> {
    let mut dialogs = Vec::new();
    for action in actions {
        let dialog = action.dialog(context).await?;
        match obstacle(&dialog) {
            Some(obstacle) if will_run || !dialog.report.has_changes => return Err(obstacle.into()),
            _ => dialogs.push(dialog),
        }
    }
    Ok(dialogs)
}

/// Returns the reason why an action cannot run, unless it has nothing to do.
pub(crate) fn obstacle(dialog: &Dialog) -> Option<ActionError> {
    let is_needed = dialog.report.has_changes || dialog.report.blocked.is_some();
    if is_needed { dialog.obstacles().next().cloned() } else { None }
}
