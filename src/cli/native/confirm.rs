//! Asks the user to confirm a change. Scripts are never asked.

use std::io::{self, IsTerminal as _, Write as _};

use crate::actions::print_notes;
use crate::connection::block_on;
use crate::error::CliError;
use crate::progress::with_spinner;
use logbus_actions::{Action, AnyOutcome, BoxedAction, Context, Report, Risk};
use logbus_cli_common::terminal::line_for_err;

const ACTIVITY: &str = "waiting for the cluster";

/// Runs or previews an action. Unless `yes`, a user at a terminal has to confirm one that is risky or has no undo.
pub fn act<A: Action>(context: &Context, action: A, dry_run: bool, yes: bool) -> Result<(Report, A::Output), CliError> {
    let (report, output) = act_boxed(context, BoxedAction::new(action), dry_run, yes)?;
    Ok((report, output.into_inner()))
}

fn act_boxed(context: &Context, action: BoxedAction, dry_run: bool, yes: bool) -> Result<AnyOutcome, CliError> {
    if dry_run || yes || !is_interactive() {
        return Ok(block_on(with_spinner(ACTIVITY, action.preview_or_run(context, dry_run)))??);
    }
    block_on(async {
        let pending = with_spinner(ACTIVITY, action.prepare(context)).await?;
        let report = &pending.report;
        if !report.has_changes || report.blocked.is_some() || report.risk == Risk::None && report.confirm_with.is_none()
        {
            return Ok(with_spinner(ACTIVITY, pending.run(context)).await?);
        }
        let show_and_ask = |report: &Report| {
            report.lines.iter().for_each(|line| note!("{}", line_for_err(line)));
            print_notes(report);
            ask("Apply this change?")
        };
        pending.run_if(context, show_and_ask).await
    })?
}

/// The flag of a command that acts at once.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Confirmation {
    /// Do not ask before a risky change; logbus asks only on a terminal
    #[arg(short, long, alias = "execute", conflicts_with = "dry_run")]
    pub yes: bool,
}

/// Whether a user can see a question and answer it.
pub fn is_interactive() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Asks a yes-or-no question on the terminal, and fails unless the answer is yes.
pub fn ask(question: &str) -> Result<(), CliError> {
    write!(io::stderr(), "{question} [y/N] ")?;
    let mut response = String::new();
    if io::stdin().read_line(&mut response)? == 0 {
        note!("");
    }
    if matches!(response.trim().to_ascii_lowercase().as_str(), "y" | "yes") {
        return Ok(());
    }
    Err(CliError::failed("cancelled; nothing was changed").with_hint("--yes makes the change without asking"))
}
