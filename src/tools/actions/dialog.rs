//! Actions for frontends that show any of them in the same dialog: `top` and the console.

use crate::{Action, ActionError, BoxedAction, Consent, Context, Report, Result, with_connection_options};
use logbus_client::BoxFuture;
use logbus_model::SuggestedCommand;

/// Runs a previewed action with the access that the caller has by then.
pub type Confirm = Box<dyn FnOnce(Context, Consent) -> BoxFuture<'static, Result<Report>> + Send>;

/// A preview that waits for the user's confirmation.
pub struct Dialog {
    /// The effect.
    pub report: Report,
    /// The equivalent command line.
    pub command: String,
    /// The run, unless the action is blocked, denied or has nothing to do.
    pub confirm: Option<Confirm>,
}

/// An [`Action`] of any type.
pub trait AnyAction: Send {
    /// Returns [`Action::title`].
    fn describe(&self) -> String;

    /// Previews the action.
    fn dialog(self: Box<Self>, context: &Context) -> BoxFuture<'_, Result<Dialog>>;
}

impl<A: Action> AnyAction for A {
    fn describe(&self) -> String {
        self.title()
    }

    fn dialog(self: Box<Self>, context: &Context) -> BoxFuture<'_, Result<Dialog>> {
        Dialog::open(context, BoxedAction::new(*self))
    }
}

impl Dialog {
    fn open(context: &Context, action: BoxedAction) -> BoxFuture<'_, Result<Dialog>> {
        Box::pin(async move {
            let commands = action.0.commands(None);
            let ((report, _), change) = match action.preview(context).await {
                Err(error) if error.is_conflict() => {
                    return Dialog::new(context, Report { blocked: Some(error), ..Report::default() }, &commands, None);
                }
                preview => preview?,
            };
            let commands = change.action.commands(Some(&change.plan));
            let confirm: Confirm = Box::new(|context, consent| {
                Box::pin(async move {
                    let (report, _) = change.run(&context, consent).await?;
                    report.failure().cloned().map_or(Ok(report), Err)
                })
            });
            Dialog::new(context, report, &commands, Some(confirm))
        })
    }

    fn new(
        context: &Context,
        report: Report,
        commands: &[SuggestedCommand],
        confirm: Option<Confirm>,
    ) -> Result<Dialog> {
        if let Some(error) = report.failure().filter(|error| !error.is_conflict()) {
            return Err(error.clone());
        }
        let lines: Vec<_> =
            commands.iter().map(|each| with_connection_options(each, &context.command_options)).collect();
        let can_run = report.has_changes && report.blocked.is_none() && report.denied.is_none();
        Ok(Dialog { report, command: lines.join(" && "), confirm: confirm.filter(|_| can_run) })
    }

    /// Returns the reasons why the action, or a part of it, cannot run. The table shows the rest of a long list.
    pub fn obstacles(&self) -> impl Iterator<Item = &ActionError> {
        self.report.blocked.iter().chain(&self.report.denied).chain(self.report.errors().take(3))
    }
}
