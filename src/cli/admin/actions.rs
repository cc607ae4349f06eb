//! Runs the console's actions with the same checks, messages and undo files as the equivalent commands.

use logbus_admin::actions::ActionRunner;

/// Previews and runs the actions that a user selects in the console.
#[derive(Default)]
pub(crate) struct ConsoleActions {}

impl ActionRunner for ConsoleActions {}
