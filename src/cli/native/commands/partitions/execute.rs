//! Shared by all commands that reassign replicas: shows a plan, and executes it with a throttle, an undo file and a
//! progress bar.

use std::path::PathBuf;

use indicatif::{ProgressBar, ProgressStyle};
use serde::Serialize;

use crate::actions::{Actions, print_notes};
use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use logbus_actions::Undo;
use logbus_actions::partitions::reassign::{Goal, Reassign, Reassignment, summary, table};
use logbus_actions::partitions::throttle::down_broker_lines;
use logbus_cli_common::terminal;
use logbus_model::{SuggestedCommand, plural};
use logbus_ops::reassign::apply::{self, ProgressUpdate};
use logbus_ops::reassign::{Plan, name};

pub use logbus_actions::partitions::throttle::parse_rate;

/// Flags that control how a reassignment is executed.
#[derive(Clone, Debug, clap::Args)]
pub struct ExecuteArgs {
    /// Limit replication to this many bytes per second, such as 50MB; lowered while other replicas lag
    #[arg(long, value_name = "RATE", value_parser = parse_rate, help_heading = "Reassignment")]
    pub throttle: Option<u64>,
    /// Path of the undo file, a plan that `reassign apply` and kafka-reassign-partitions accept
    #[arg(long, value_name = "FILE", help_heading = "Reassignment")]
    undo: Option<PathBuf>,
    /// Start the reassignment and exit. The throttle stays until `logbus partitions reassign status` sees it finish
    #[arg(long, help_heading = "Reassignment")]
    no_wait: bool,
    /// Wait for the reassignment to finish (the default)
    #[arg(long, conflicts_with = "no_wait", help_heading = "Reassignment")]
    wait: bool,
    /// Whether the command has no flag that confirms it.
    #[arg(skip)]
    asks: bool,
}

#[derive(Serialize)]
struct PlanOutput<'a> {
    moves: &'a [logbus_ops::reassign::Move],
    replicas: usize,
    bytes: u64,
}

/// Prints a plan.
pub fn show(plan: &Plan, output: &Output) -> Result<(), CliError> {
    let shown = PlanOutput { moves: &plan.moves, replicas: plan.replicas(), bytes: plan.bytes() };
    let names = || plan.moves.iter().map(|m| name(&m.at())).collect();
    if plan.moves.is_empty() && output.is_table() {
        return print_out("No reassignment is needed.\n");
    }
    output.show("reassignment-plan", &shown, names, |_, style| table(plan, style))?;
    if output.is_table() { print_out(&format!("{}\n", summary(plan))) } else { Ok(()) }
}

impl ExecuteArgs {
    /// Returns whether [`ExecuteArgs::run`] waits for the reassignment to finish.
    pub fn waits(&self) -> bool {
        !self.no_wait
    }

    /// Makes a command that acts at once ask on a terminal before it removes replicas.
    pub fn asking_unless(self, yes: bool) -> ExecuteArgs {
        ExecuteArgs { asks: !yes, ..self }
    }

    /// Runs a reassignment. With `apply_hint`, which says how to run it, only shows its plan.
    pub fn run(
        &self,
        connect: &ConnectionArgs,
        output: &Output,
        goal: Goal,
        apply_hint: Option<&str>,
    ) -> Result<Exit, CliError> {
        let beside_plan =
            if let Goal::File(plan) = &goal { Some(plan.with_added_extension("undo.json")) } else { None };
        let action = Reassign { goal, throttle: self.throttle, undo_file: self.undo.clone().or(beside_plan) };
        let Some(apply_hint) = apply_hint else { return self.execute(connect, output, action) };
        let (report, Reassignment { plan, .. }) = connect.act(action, true)?;
        show(&plan, output)?;
        if report.has_changes && output.is_table() {
            print_out(&format!("Nothing was changed: {apply_hint} to start the reassignment.\n"))?;
        }
        Ok(print_notes(&report))
    }

    fn execute(&self, connect: &ConnectionArgs, output: &Output, action: Reassign) -> Result<Exit, CliError> {
        let mut actions = Actions::new(output, "move", "partition", false)?;
        let (report, Reassignment { plan, throttle }) = &connect.act_or_ask(action, false, !self.asks)?;
        let Some(undo) = report.undo.as_ref().and_then(Undo::file) else { return actions.finish_with(report, "") };
        // The user needs the undo command most after a failure, so it is printed before the wait.
        let started = print_notes(report);
        let interrupted = !self.no_wait && wait(connect, plan, throttle.as_ref())?;
        let in_progress = self.no_wait || interrupted;
        if in_progress {
            actions.mark_in_progress();
        }
        let verb = if in_progress { "moving" } else { "moved" };
        actions.all_succeeded("partition", plan.moves.iter().map(|m| name(&m.at())));
        actions.print(&format!("{verb}: {}", summary(plan)))?;
        actions.finish("")?;
        if in_progress {
            let status = SuggestedCommand::new("partitions reassign status");
            match self.throttle {
                Some(_) => note!(
                    "next: {}   shows the progress, and removes the throttle once the reassignment has finished",
                    status.arg(undo.display())
                ),
                None => note!("next: {status}   shows the progress"),
            }
        }
        Ok(if interrupted {
            Exit::Partly
        } else if self.no_wait {
            started
        } else {
            Exit::Done
        })
    }
}

/// Waits for the end of a reassignment, and verifies it. Returns whether the user interrupted the wait.
fn wait(connect: &ConnectionArgs, plan: &Plan, throttle: Option<&apply::Throttle>) -> Result<bool, CliError> {
    let bar = Bar::new(plan.bytes());
    let cleared = connect.run(async |cluster| {
        tokio::select! {
            cleared = apply::finish(&cluster, plan, throttle, |seen| bar.update(seen)) => cleared.map(Some),
            _ = tokio::signal::ctrl_c() => Ok(None),
        }
    });
    bar.finish();
    Ok(cleared?.inspect(|cleared| down_broker_lines(cleared).iter().for_each(|line| note!("{line}"))).is_none())
}

/// A progress bar that is drawn only on a terminal.
struct Bar {
    bar: Option<ProgressBar>,
    total: u64,
}

impl Bar {
    fn new(total: u64) -> Bar {
        let bar = terminal::supports_progress_bar().then(|| {
            let style = ProgressStyle::with_template("{bar:40} {bytes}/{total_bytes}  {msg}");
            ProgressBar::new(total).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
        });
        Bar { bar, total }
    }

    fn update(&self, update: &ProgressUpdate) {
        let Some(bar) = &self.bar else { return };
        // Finished partitions drop out of the progress report, so subtract the remaining bytes from the total.
        let left = update.progress.total_bytes().saturating_sub(update.progress.done_bytes());
        bar.set_position(self.total.saturating_sub(left));
        let bytes = |n: f64| display::size(n as i64);
        let time = update
            .progress
            .time_left(update.rate)
            .map_or_else(String::new, |t| format!("  {} left", display::duration(t)));
        let limit = update
            .throttle
            .map_or_else(String::new, |rate| format!(", throttled to {}/s per broker", bytes(rate as f64)));
        let partitions = plural(update.progress.partitions.len(), "partition");
        bar.set_message(format!("{}/s{limit}{time}  {partitions}", bytes(update.rate)));
    }

    fn finish(&self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}
