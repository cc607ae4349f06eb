//! Asks the user to confirm a change. Scripts are never asked, unless they run under a terminal.

mod countdown;

use std::io::{self, IsTerminal as _, Write as _};

use self::countdown::End;
use crate::actions::{print_notes, print_warnings};
use crate::connection::block_on;
use crate::error::CliError;
use crate::progress::with_spinner;
use logbus_actions::{Action, AnyOutcome, BoxedAction, Context, Report, Risk};
use logbus_cli_common::terminal::{for_err, line_for_err};

const ACTIVITY: &str = "waiting for the cluster";

/// Runs or previews an action. Unless `yes`, a user at a terminal has to confirm one that is risky or has no undo.
/// The warnings of one that deletes records are printed before it runs, and are left out of the result.
pub(crate) fn act<A: Action>(
    context: &Context,
    action: A,
    dry_run: bool,
    yes: bool,
) -> Result<(Report, A::Output), CliError> {
    let (report, output) = act_boxed(context, BoxedAction::new(action), dry_run, yes)?;
    Ok((report, output.into_inner()))
}

fn act_boxed(context: &Context, action: BoxedAction, dry_run: bool, yes: bool) -> Result<AnyOutcome, CliError> {
    crate::change::note_run(dry_run);
    if dry_run {
        return Ok(block_on(with_spinner(ACTIVITY, action.preview_or_run(context, true)))??);
    }
    block_on(async {
        let pending = with_spinner(ACTIVITY, action.prepare(context)).await?;
        let report = &pending.report;
        let is_risky = report.risk != Risk::None || report.confirm_with.is_some();
        if is_risky && report.has_changes && report.blocked.is_none() && !yes && is_interactive() {
            let show_and_ask = |report: &Report| {
                show(report);
                ask("Apply this change?", report.risk)
            };
            pending.run_if(context, show_and_ask).await
        } else if report.deletes_records() {
            pending.authorize(context).await?;
            print_warnings(report);
            Ok(with_spinner(ACTIVITY, pending.run_without_warnings(context)).await?)
        } else {
            Ok(with_spinner(ACTIVITY, pending.run(context)).await?)
        }
    })?
}

/// The flag of a command that acts at once.
#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct Confirmation {
    /// Do not ask before a risky change; logbus asks only on a terminal
    #[arg(short, long, alias = "execute", conflicts_with = "dry_run")]
    pub yes: bool,
}

/// Whether a user can see a question and answer it.
pub(crate) fn is_interactive() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Shows what a change is about to do, before the question about it.
pub(crate) fn show(report: &Report) {
    for line in &report.lines {
        // The words of a preview would suggest that nothing happens without an answer.
        match line.strip_prefix("would ") {
            Some(effect) => note!("about to {}", line_for_err(effect)),
            None => note!("{}", line_for_err(line)),
        }
    }
    print_notes(report);
}

/// Asks a yes-or-no question on the terminal, and fails unless the answer is yes. A script under `ssh -tt` or
/// `docker run -t` never answers, so a change that deletes no records shows a countdown first, and goes ahead at its end.
pub(crate) fn ask(question: &str, risk: Risk) -> Result<(), CliError> {
    let mut answer = String::new();
    if risk != Risk::DeletesRecords {
        match countdown::run(question)? {
            End::Expired => return Ok(()),
            End::Cancelled => return Err(cancelled()),
            // Users type their answer without waiting for the question.
            End::Stopped(keys) if keys.starts_with(['y', 'Y', 'n', 'N']) => answer = keys,
            End::Stopped(_) => {}
        }
    }

    write!(io::stderr(), "{question} [y/N] {}", for_err(&answer))?;
    if !answer.ends_with('\n') && io::stdin().read_line(&mut answer)? == 0 {
        note!("");
        return Err(cancelled());
    }
    if matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes") { Ok(()) } else { Err(cancelled()) }
}

fn cancelled() -> CliError {
    CliError::failed("cancelled; this change was not made").with_hint("--yes makes the change without asking")
}
