//! Asks the user to confirm a change. Scripts are never asked, unless they run under a terminal.

use std::io::{self, IsTerminal as _, Write as _};
use std::time::{Duration, Instant};

use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};

use crate::actions::print_notes;
use crate::connection::block_on;
use crate::error::CliError;
use crate::progress::with_spinner;
use logbus_actions::{Action, AnyOutcome, BoxedAction, Context, Report, Risk};
use logbus_cli_common::terminal::line_for_err;

const ACTIVITY: &str = "waiting for the cluster";
/// The time for which a question waits, unless records are at stake.
const COUNTDOWN: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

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
            ask("Apply this change?", report.risk)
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

/// Asks a yes-or-no question on the terminal, and fails unless the answer is yes. A script under `ssh -tt` or
/// `docker run -t` never answers, so a change that deletes no records goes ahead after a countdown.
pub fn ask(question: &str, risk: Risk) -> Result<(), CliError> {
    let counts_down = risk != Risk::DeletesRecords;
    let seconds = COUNTDOWN.as_secs();
    let waiting_bytes = input_bytes()?;
    if counts_down && waiting_bytes > 0 {
        // It may be the next line of a script, so it is not read. It is no answer to a question that nobody has seen.
        note!("logbus goes ahead in {seconds} seconds. Press Enter to cancel.");
        return if gets_input(waiting_bytes, Instant::now() + COUNTDOWN)? { Err(cancelled()) } else { Ok(()) };
    } else if counts_down {
        note!("Without an answer, logbus goes ahead in {seconds} seconds.");
    }
    write!(io::stderr(), "{question} [y/N] ")?;
    let answer = if counts_down { answer_before(Instant::now() + COUNTDOWN)? } else { read_answer()? };
    if answer.is_none() {
        note!("");
    }
    if answer.map_or(counts_down, |text| matches!(text.trim().to_ascii_lowercase().as_str(), "y" | "yes")) {
        return Ok(());
    }
    Err(cancelled())
}

fn cancelled() -> CliError {
    CliError::failed("cancelled; this change was not made").with_hint("--yes makes the change without asking")
}

/// Returns `None` at the end of the input.
fn read_answer() -> io::Result<Option<String>> {
    let mut line = String::new();
    Ok((io::stdin().read_line(&mut line)? > 0).then_some(line))
}

/// The end of the input does not count, because `script` sends it at once.
fn input_bytes() -> io::Result<u64> {
    Ok(rustix::io::ioctl_fionread(io::stdin())?)
}

/// Returns whether the input grows beyond `bytes` before the deadline.
fn gets_input(bytes: u64, deadline: Instant) -> io::Result<bool> {
    while Instant::now() < deadline && input_bytes()? <= bytes {
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(input_bytes()? > bytes)
}

/// Waits for an answer until the deadline, or for the rest of one that the user has begun to type.
fn answer_before(deadline: Instant) -> io::Result<Option<String>> {
    while gets_input(0, deadline)? {
        if let Some(answer) = read_answer()? {
            return Ok(Some(answer));
        }
    }
    let begun = take_unfinished_line()?;
    if begun.is_empty() {
        return Ok(None);
    }
    Ok(Some(begun + &read_answer()?.unwrap_or_default()))
}

/// A terminal passes on a line before Enter only while it is not in canonical mode.
fn take_unfinished_line() -> io::Result<String> {
    let (input, mut typed) = (io::stdin(), [0; 256]);
    let usual = tcgetattr(&input)?;
    let mut immediate = usual.clone();
    immediate.local_modes.remove(LocalModes::ICANON);
    tcsetattr(&input, OptionalActions::Now, &immediate)?;
    let length = input_bytes().and_then(|bytes| Ok(if bytes > 0 { rustix::io::read(&input, &mut typed)? } else { 0 }));
    tcsetattr(&input, OptionalActions::Now, &usual)?;
    // The end of the input is left in the buffer as one of these characters.
    Ok(String::from_utf8_lossy(&typed[..length?]).replace(['\0', '\x04'], ""))
}
