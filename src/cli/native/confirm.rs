//! Asks the user to confirm a change. Without a terminal, the runner refuses one that needs an answer.

use std::io::{self, IsTerminal as _, Write as _};

use rustix::process::getpgrp;
use rustix::termios::tcgetpgrp;

use crate::actions::{print_notes, print_warnings};
use crate::connection::block_on;
use crate::error::CliError;
use crate::progress::with_spinner;
use logbus_actions::{Action, AnyOutcome, BoxedAction, Consent, Context, Mode, Report};
use logbus_cli_common::terminal::line_for_err;

const ACTIVITY: &str = "waiting for the cluster";

/// Runs or previews an action. Without consent, a user at a terminal is asked about one that is risky.
/// The warnings of one that deletes records are printed before it runs, and are left out of the result.
pub(crate) fn act<A: Action>(context: &Context, action: A, mode: Mode) -> Result<(Report, A::Output), CliError> {
    let (report, output) = act_boxed(context, BoxedAction::new(action), mode)?;
    Ok((report, output.into_inner()))
}

fn act_boxed(context: &Context, action: BoxedAction, mode: Mode) -> Result<AnyOutcome, CliError> {
    crate::change::note_run(mode == Mode::Preview);
    let Mode::Run(consent) = mode else {
        return Ok(block_on(with_spinner(ACTIVITY, action.preview_or_run(context, mode)))??);
    };

    block_on(async {
        let pending = with_spinner(ACTIVITY, action.prepare(context)).await?;
        if consent == Consent::Absent && pending.report.is_risky() && is_interactive() {
            let show_and_ask = |report: &Report| {
                show(report);
                ask("Apply this change?")
            };
            pending.run_if(context, show_and_ask).await
        } else if consent == Consent::Given && pending.report.deletes_records() {
            pending.authorize(context).await?;
            print_warnings(&pending.report);
            Ok(with_spinner(ACTIVITY, pending.run_without_warnings(context, consent)).await?)
        } else {
            Ok(with_spinner(ACTIVITY, pending.run(context, consent)).await?)
        }
    })?
}

/// Gets one consent for the previews of several actions, so that the answer is about all of their risks.
pub(crate) fn together(previews: &[Report]) -> Result<Consent, CliError> {
    if is_interactive() {
        previews.iter().for_each(show);
        return ask("Apply these changes?");
    }
    if !previews.iter().any(Report::is_permanent) {
        return Ok(Consent::Absent);
    }

    let harm = if previews.iter().any(Report::deletes_records) { "can delete records" } else { "cannot be undone" };
    let effects = previews.iter().flat_map(|preview| &preview.warnings).flat_map(|warning| warning.text.lines());
    Err(CliError::failed(format!("refusing to make these changes without confirmation, because they {harm}"))
        .with_details(effects.map(str::to_owned).collect())
        .with_hint("nothing was changed; add --execute to confirm them, or --dry-run to preview them"))
}

/// The flag of a command that acts at once.
#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct Confirmation {
    /// Confirm a risky change. A script needs this for one that deletes records or cannot be undone
    #[arg(short, long, visible_alias = "execute", conflicts_with = "dry_run")]
    pub yes: bool,
}

impl Confirmation {
    pub(crate) const fn mode(self, dry_run: bool) -> Mode {
        Mode::new(dry_run, Consent::from_flag(self.yes))
    }
}

/// Whether a user can see a question and answer it. Reading the terminal would stop a background process.
pub(crate) fn is_interactive() -> bool {
    let is_in_background = || tcgetpgrp(io::stdin()).is_ok_and(|foreground| foreground != getpgrp());
    io::stdin().is_terminal() && io::stderr().is_terminal() && !is_in_background()
}

/// Shows what a change is about to do, before the question about it.
pub(crate) fn show(report: &Report) {
    for line in &report.lines {
        // The words of a preview would suggest that nothing happens after a yes.
        match line.strip_prefix("would ") {
            Some(effect) => note!("about to {}", line_for_err(effect)),
            None => note!("{}", line_for_err(line)),
        }
    }
    print_notes(report);
}

/// Asks a yes-or-no question on the terminal, and fails unless the answer is yes.
pub(crate) fn ask(question: &str) -> Result<Consent, CliError> {
    write!(io::stderr(), "{question} [y/N] ")?;
    let mut answer = String::new();
    if io::stdin().read_line(&mut answer)? == 0 {
        note!("");
    }

    if matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes") {
        return Ok(Consent::Given);
    }
    Err(CliError::failed("cancelled; this change was not made").with_hint("--yes makes the change without asking"))
}
