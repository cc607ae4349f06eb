//! Shared by all commands that reassign replicas: shows a plan, and executes it with a throttle, an undo file and a
//! progress bar.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};

use super::impact;
use super::limits::LimitArgs;
use crate::actions::{Actions, print_notes};
use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use logbus_actions::partitions::reassign::summary;
use logbus_actions::partitions::throttle::down_broker_lines;
use logbus_actions::partitions::{Goal, Reassign, Reassignment, Running};
use logbus_actions::{Report, Undo};
use logbus_cli_common::terminal;
use logbus_model::{SuggestedCommand, plural};
use logbus_ops::reassign::{Plan, name};
use logbus_planner::schedule::DEFAULT_MOVES_PER_BROKER;
use logbus_reassignment::{Outcome, Update};

pub use logbus_actions::partitions::throttle::parse_rate;

/// The time without progress after which the command warns.
const STALL_WARNING: Duration = Duration::from_secs(60);

/// The number of plans after which a drain gives up.
const MAX_DRAIN_ROUNDS: u32 = 4;

/// Flags that control how a reassignment is executed.
#[derive(Clone, Debug, clap::Args)]
pub struct ExecuteArgs {
    /// Bytes per second that a broker may copy, on top of live traffic; lowered while other replicas lag [default: 50MB,
    /// and none with --no-wait]
    #[arg(long, value_name = "RATE", value_parser = parse_rate, help_heading = "Reassignment")]
    pub throttle: Option<u64>,
    /// Path of the undo file, a plan that `reassign apply` and kafka-reassign-partitions accept
    #[arg(long, value_name = "FILE", help_heading = "Reassignment")]
    undo: Option<PathBuf>,
    /// Start all moves and exit. The throttle stays until `logbus partitions reassign status` sees it finish
    #[arg(long, help_heading = "Reassignment")]
    no_wait: bool,
    /// Wait for the reassignment to finish (the default)
    #[arg(long, conflicts_with = "no_wait", help_heading = "Reassignment")]
    wait: bool,
    /// Number of replicas that a broker sends or receives at a time
    #[arg(long, value_name = "N", default_value_t = DEFAULT_MOVES_PER_BROKER, conflicts_with = "no_wait")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=100_000), help_heading = "Reassignment")]
    moves_per_broker: u32,
    #[command(flatten)]
    limits: LimitArgs,
    /// Whether the command has no flag that confirms it.
    #[arg(skip)]
    asks: bool,
}

/// The result of a run or its preview.
pub struct Ran {
    /// The exit code.
    pub exit: Exit,
    /// The moves.
    pub plan: Plan,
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
        let Some(apply_hint) = apply_hint else { return Ok(self.execute(connect, output, goal)?.exit) };
        let Ran { exit, plan } = self.preview(connect, output, goal)?;
        if !plan.moves.is_empty() && output.is_table() {
            print_out(&format!("Nothing was changed: {apply_hint} to start the reassignment.\n"))?;
        }
        Ok(exit)
    }

    /// Returns the action for a goal.
    pub fn action(&self, goal: Goal) -> Reassign {
        let beside_plan =
            if let Goal::File(plan) = &goal { Some(plan.with_added_extension("undo.json")) } else { None };
        Reassign {
            goal,
            throttle: self.throttle,
            undo_file: self.undo.clone().or(beside_plan),
            constraints: self.limits.constraints(),
            moves_per_broker: self.waits().then_some(self.moves_per_broker),
        }
    }

    /// Shows the plan for a goal.
    pub fn preview(&self, connect: &ConnectionArgs, output: &Output, goal: Goal) -> Result<Ran, CliError> {
        let (report, Reassignment { plan, impact, throttle, is_resumed, .. }) = connect.act(self.action(goal), true)?;
        if is_resumed {
            note!("note: these are the remaining moves of an interrupted reassignment");
        }
        impact::show(&impact, throttle, output)?;
        Ok(Ran { exit: print_notes(&report), plan })
    }

    /// Runs a reassignment, and prints its result.
    pub fn execute(&self, connect: &ConnectionArgs, output: &Output, goal: Goal) -> Result<Ran, CliError> {
        let mut actions = Actions::new(output, "move", "partition", false)?;
        let Ran { exit, plan } = self.move_replicas(connect, goal, &mut actions)?;
        if plan.moves.is_empty() {
            return Ok(Ran { exit: actions.finish_with(&Report::unchanged("No reassignment is needed."), "")?, plan });
        }
        actions.finish("")?;
        Ok(Ran { exit, plan })
    }

    /// Runs a reassignment, and adds its moves to `actions`. A drain goes on until the brokers are empty, because new
    /// partitions may be placed on them meanwhile.
    pub fn move_replicas(
        &self,
        connect: &ConnectionArgs,
        goal: Goal,
        actions: &mut Actions<'_>,
    ) -> Result<Ran, CliError> {
        let Ran { mut exit, mut plan } = self.round(connect, self.action(goal.clone()), actions)?;
        let Goal::Drain(brokers) = &goal else { return Ok(Ran { exit, plan }) };
        for round in 1.. {
            if exit != Exit::Done || !self.waits() || connect.run(async |cluster| are_empty(&cluster, brokers).await)? {
                break;
            } else if round == MAX_DRAIN_ROUNDS {
                return Err(CliError::failed("the drained brokers keep getting new replicas")
                    .with_hint("stop the client that creates partitions, or use `logbus brokers decommission`"));
            }
            let more = self.round(connect, Reassign { undo_file: None, ..self.action(goal.clone()) }, actions)?;
            exit = more.exit;
            plan.moves.extend(more.plan.moves);
        }
        Ok(Ran { exit, plan })
    }

    fn round(&self, connect: &ConnectionArgs, action: Reassign, actions: &mut Actions<'_>) -> Result<Ran, CliError> {
        let (report, started) = connect.act_or_ask(action, false, !self.asks)?;
        self.follow(connect, &report, started, actions)
    }

    /// Reports a reassignment that has started, and waits for its end.
    pub fn follow(
        &self,
        connect: &ConnectionArgs,
        report: &Report,
        mut started: Reassignment,
        actions: &mut Actions<'_>,
    ) -> Result<Ran, CliError> {
        started.impact.notes.iter().for_each(|line| note!("note: {line}"));
        // The user needs the undo command most after a failure, so it is printed before the wait.
        let mut exit = print_notes(report);
        let (Some(undo), Some(mut running)) = (report.undo.as_ref().and_then(Undo::file), started.running.take())
        else {
            return Ok(Ran { exit, plan: started.plan });
        };
        if started.is_resumed {
            note!("resuming an interrupted reassignment");
        }
        started.pace().into_iter().for_each(|line| note!("{line}"));
        let (mut plan, outcome) =
            (started.plan, if self.waits() { wait(connect, &started.impact, &mut running)? } else { None });
        if let Some(Outcome { cleared, obsolete, failure }) = outcome {
            down_broker_lines(&cleared).iter().for_each(|line| note!("{line}"));
            obsolete
                .iter()
                .for_each(|partition| note!("note: {partition} was not moved, because its topic was deleted"));
            failure.map_or(Ok(()), Err)?;
            plan.moves.retain(|m| !obsolete.contains(&name(&m.at())));
            actions.all_succeeded("partition", plan.moves.iter().map(|m| name(&m.at())));
            actions.print(&format!("moved: {}", summary(&plan)))?;
            return Ok(Ran { exit: Exit::Done, plan });
        }
        let not_started = running.not_started();
        plan.moves.retain(|m| !not_started.contains(&m.at()));
        actions.mark_in_progress();
        actions.all_succeeded("partition", plan.moves.iter().map(|m| name(&m.at())));
        actions.print(&format!("moving: {}", summary(&plan)))?;
        if self.waits() {
            exit = Exit::Partly;
            note!("interrupted with {} not started; the same command resumes", plural(not_started.len(), "move"));
        }
        let status = SuggestedCommand::new("partitions reassign status");
        match started.throttle {
            Some(_) => note!(
                "next: {}   shows the progress, and removes the throttle once the reassignment has finished",
                status.arg(undo.display())
            ),
            None => note!("next: {status}   shows the progress"),
        }
        Ok(Ran { exit, plan })
    }
}

/// Brokers learn of the end of a move one after another, so a replica counts only if it is still listed a moment later.
async fn are_empty(cluster: &logbus_client::Cluster, brokers: &[i32]) -> Result<bool, logbus_client::ClientError> {
    for _ in 0..5 {
        let topics = cluster.metadata(logbus_client::Topics::All).await?.topics;
        if !topics
            .values()
            .flat_map(|topic| &topic.partitions)
            .any(|p| p.replicas.iter().any(|id| brokers.contains(id)))
        {
            return Ok(true);
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(false)
}

/// Waits for the end of a reassignment. Returns `None` if the user interrupts the wait.
fn wait(
    connect: &ConnectionArgs,
    plan: &logbus_planner::Plan,
    running: &mut Running,
) -> Result<Option<Outcome>, CliError> {
    let mut bar = Bar::new(plan.bytes());
    let outcome = connect.run(async |cluster| {
        tokio::select! {
            outcome = running.finish(&cluster, |update| bar.update(update)) => outcome.map(Some),
            _ = tokio::signal::ctrl_c() => Ok(None),
        }
    });
    bar.bar.finish_and_clear();
    outcome
}

/// A progress bar that is drawn only on a terminal.
struct Bar {
    bar: ProgressBar,
    /// The first update, from which the rate is measured.
    first: Option<(Instant, u64)>,
    has_warned: bool,
}

impl Bar {
    fn new(total: u64) -> Bar {
        let style = ProgressStyle::with_template("{bar:40} {bytes}/{total_bytes}\n{msg}");
        let bar = if terminal::supports_progress_bar() { ProgressBar::new(total) } else { ProgressBar::hidden() };
        Bar {
            bar: bar.with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar())),
            first: None,
            has_warned: false,
        }
    }

    fn update(&mut self, update: &Update) {
        self.bar.set_position(self.bar.length().unwrap_or(0).saturating_sub(update.bytes_left));
        let (since, left_then) = *self.first.get_or_insert((Instant::now(), update.bytes_left));
        let rate = left_then.saturating_sub(update.bytes_left) as f64 / since.elapsed().as_secs_f64().max(1.0);
        let mut parts = vec![format!("{} moving, {} waiting", update.running, update.pending)];
        parts.push(logbus_model::format::byte_rate(rate));
        parts.extend(update.throttle.map(|rate| format!("throttle {}", logbus_model::format::byte_rate(rate as f64))));
        let time = (rate >= 1.0).then(|| Duration::from_secs((update.bytes_left as f64 / rate).ceil().min(1e9) as u64));
        parts.extend(time.map(|time| format!("{} left", display::duration(time))));
        self.bar.set_message(parts.join(", "));
        let is_stalled = update.stalled_for >= STALL_WARNING;
        if !std::mem::replace(&mut self.has_warned, is_stalled) && is_stalled {
            let reason = update.waiting.as_deref().unwrap_or("check `logbus isr` and `logbus brokers throttle`");
            self.bar.suspend(|| note!("warning: the reassignment has made no progress for a minute: {reason}"));
        }
    }
}
