//! Shared by all commands that reassign replicas: shows a plan, and executes it with a throttle, an undo file and a
//! progress bar.

use std::path::PathBuf;

use super::impact;
use super::limits::LimitArgs;
use super::progress_bar::Bar;
use crate::actions::{Actions, print_notes};
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use logbus_actions::partitions::reassign::{by_name, left_out_errors, summary};
use logbus_actions::partitions::throttle::down_broker_lines;
use logbus_actions::partitions::{Goal, Reassign, Reassignment};
use logbus_actions::{Consent, Mode, Report, Undo};
use logbus_cli_common::interrupt::Interrupt;
use logbus_client::At;
use logbus_model::{SuggestedCommand, plural};
use logbus_planner::schedule::DEFAULT_MOVES_PER_BROKER;
use logbus_planner::{Move, Plan};
use logbus_reassignment::{AtEnd, Execution, Outcome, Pace, Session};

pub use logbus_actions::partitions::throttle::parse_rate;

/// The number of plans after which a drain gives up.
const MAX_DRAIN_ROUNDS: u32 = 4;

/// Flags that control how a reassignment is executed.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ExecuteArgs {
    /// Bytes per second that a broker may copy, on top of live traffic; lowered while other replicas lag [default: 50MB,
    /// and none with --no-wait]
    #[arg(long, value_name = "RATE", value_parser = parse_rate, help_heading = "Reassignment")]
    pub throttle: Option<u64>,
    /// Path of the undo file, a plan that `reassign apply` and kafka-reassign-partitions accept
    #[arg(long, value_name = "FILE", help_heading = "Reassignment")]
    undo: Option<PathBuf>,
    /// Start all moves and exit. The throttle stays until `partitions reassign status` or `wait --until no-moves` sees them finish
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
pub(crate) struct Ran {
    /// The exit code.
    pub exit: Exit,
    /// The moves.
    pub plan: Plan,
    /// The partitions that get their preferred leader.
    pub elections: Vec<At>,
    /// The plan of a drain that needs another round.
    unfinished_drain: Option<Session>,
}

impl ExecuteArgs {
    /// Returns the defaults, for a command that has only some of the flags.
    pub fn new(throttle: Option<u64>, limits: LimitArgs) -> ExecuteArgs {
        let moves_per_broker = DEFAULT_MOVES_PER_BROKER;
        ExecuteArgs { throttle, undo: None, no_wait: false, wait: true, moves_per_broker, limits, asks: false }
    }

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
        let Ran { exit, plan, .. } = self.preview(connect, output, goal)?;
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
            pace: if self.waits() { Pace::PerBroker(self.moves_per_broker) } else { Pace::AllAtOnce },
            continues: None,
        }
    }

    /// Shows the plan for a goal.
    pub fn preview(&self, connect: &ConnectionArgs, output: &Output, goal: Goal) -> Result<Ran, CliError> {
        let is_resume = matches!(goal, Goal::Resume);
        let (report, planned) = connect.act(self.action(goal), Mode::Preview)?;
        ExecuteArgs::show_preview(&report, planned, is_resume, output)
    }

    /// Shows the plan of a drain, together with the moves that restart its lost partitions beforehand.
    pub fn preview_after(
        &self,
        connect: &ConnectionArgs,
        output: &Output,
        goal: Goal,
        restarts: Vec<Move>,
    ) -> Result<Ran, CliError> {
        let (mut report, mut planned) = connect.act(self.action(goal), Mode::Preview)?;
        planned.plan.add_restarts(restarts);
        report.problems = left_out_errors(&planned.plan);
        ExecuteArgs::show_preview(&report, planned, false, output)
    }

    fn show_preview(report: &Report, planned: Reassignment, is_resume: bool, output: &Output) -> Result<Ran, CliError> {
        if planned.is_resumed {
            note!("note: these are the remaining moves of an interrupted reassignment");
        }
        match is_resume && !report.has_changes && output.is_table() {
            true => crate::actions::print_lines(report, None)?,
            false => impact::show(&planned.plan, planned.rate(), output)?,
        }
        Ok(Ran::of(print_notes(report), planned))
    }

    /// Runs a reassignment, and prints its result.
    pub fn execute(&self, connect: &ConnectionArgs, output: &Output, goal: Goal) -> Result<Ran, CliError> {
        let mut actions = Actions::new(output, "move", "partition", false)?;
        let ran = self.move_replicas(connect, goal, &mut actions)?;
        actions.finish("")?;
        Ok(ran)
    }

    /// Runs a reassignment, and adds its moves to `actions`. A drain goes on until the brokers are empty, because new
    /// partitions may be placed on them meanwhile.
    pub fn move_replicas(
        &self,
        connect: &ConnectionArgs,
        goal: Goal,
        actions: &mut Actions<'_>,
    ) -> Result<Ran, CliError> {
        let mut ran = self.round(connect, self.action(goal.clone()), 1, actions)?;
        for round in 2.. {
            let Some(session) = ran.unfinished_drain.take() else { break };
            let action = Reassign { undo_file: None, continues: Some(session.clone()), ..self.action(goal.clone()) };
            let more = self.round(connect, action, round, actions).inspect_err(|_| {
                // The first error matters more. `status` reports a plan that remains.
                let _ = connect.run(async |cluster| session.release(&cluster).await);
            })?;
            let moves = [ran.plan.moves, more.plan.moves.clone()].concat();
            ran = Ran { plan: Plan { moves, ..more.plan }, ..more };
        }
        for left_out in &ran.plan.left_out {
            actions.all_failed(left_out.partitions.iter().cloned(), left_out.reason);
        }
        Ok(ran)
    }

    fn round(
        &self,
        connect: &ConnectionArgs,
        action: Reassign,
        round: u32,
        actions: &mut Actions<'_>,
    ) -> Result<Ran, CliError> {
        let may_plan_again = matches!(action.goal, Goal::Drain(_)) && round < MAX_DRAIN_ROUNDS;
        let (report, started) = connect.act(action, Mode::Run(Consent::from_flag(!self.asks)))?;
        if !report.has_changes && round == 1 {
            report.lines.iter().try_for_each(|line| actions.print(line))?;
        }
        self.follow(connect, &report, started, if may_plan_again { AtEnd::PlanAgain } else { AtEnd::Close }, actions)
    }

    /// Reports a reassignment that has started, and waits for its end.
    pub fn follow(
        &self,
        connect: &ConnectionArgs,
        report: &Report,
        mut started: Reassignment,
        at_end: AtEnd,
        actions: &mut Actions<'_>,
    ) -> Result<Ran, CliError> {
        started.plan.notes.iter().for_each(|line| note!("note: {line}"));
        // The user needs the undo command most after a failure, so it is printed before the wait.
        let mut exit = print_notes(report);
        let Some(mut execution) = started.execution.take() else { return Ok(Ran::of(exit, started)) };
        let job = execution.session().job().clone();
        if started.is_resumed {
            note!("resuming the plan to {}", job.title);
        }
        started.pace().into_iter().for_each(|line| note!("{line}"));
        let outcome = if self.waits() { wait(connect, &started.plan, at_end, &mut execution)? } else { None };
        let plan = &mut started.plan;
        let Some(Outcome { cleared, obsolete, failure, has_new_replicas }) = outcome else {
            connect.run(async |cluster| execution.leave(&cluster).await)?;
            let not_started = execution.not_started();
            plan.moves.retain(|(m, _)| !not_started.contains(&m.at()));
            actions.mark_in_progress();
            report_moves(plan, "moving", actions)?;
            if self.waits() || !not_started.is_empty() {
                exit = Exit::Partly;
                let moves = plural(not_started.len(), "move");
                note!("interrupted with {moves} not started; to resume: logbus partitions reassign resume");
            }
            let status = SuggestedCommand::new("partitions reassign status");
            match report.undo.as_ref().and_then(Undo::file).filter(|_| started.throttle.is_some()) {
                Some(undo) => note!(
                    "next: {}   shows the progress, and removes the throttle once the reassignment has finished",
                    status.arg(undo.display())
                ),
                None => note!("next: {}   shows the progress", status.flag("--keep-throttle")),
            }
            return Ok(Ran::of(exit, started));
        };
        down_broker_lines(&cleared).iter().for_each(|line| note!("{line}"));
        obsolete.iter().for_each(|partition| note!("note: {partition} was not moved, because its topic was deleted"));
        failure.map_or(Ok(()), Err)?;
        plan.moves.retain(|(m, _)| !obsolete.contains(&m.name()));
        report_moves(plan, "moved", actions)?;
        if has_new_replicas && at_end == AtEnd::Close {
            let hint = format!("run `{}` again; `logbus brokers decommission` keeps new partitions away", job.command);
            CliError::failed("the drained brokers still have replicas that were not in the plan")
                .with_hint(hint)
                .print();
            exit = Exit::Partly;
        }
        let unfinished_drain = (has_new_replicas && at_end == AtEnd::PlanAgain).then(|| execution.session().clone());
        Ok(Ran { unfinished_drain, ..Ran::of(exit, started) })
    }
}

impl Ran {
    fn of(exit: Exit, Reassignment { plan, elections, .. }: Reassignment) -> Ran {
        Ran { exit, plan, elections, unfinished_drain: None }
    }
}

fn report_moves(plan: &Plan, verb: &str, actions: &mut Actions<'_>) -> Result<(), CliError> {
    actions.all_succeeded("partition", by_name(plan).into_iter().map(|(m, _)| m.name()));
    actions.print(&format!("{verb}: {}", summary(plan)))
}

/// Waits for the end of a reassignment. Returns `None` if the user interrupts the wait.
fn wait(
    connect: &ConnectionArgs,
    plan: &Plan,
    at_end: AtEnd,
    execution: &mut Execution,
) -> Result<Option<Outcome>, CliError> {
    let mut bar = Bar::new(plan.bytes());
    let mut show = |update: &_| bar.update(update);
    let interrupt = Interrupt::listen()?;
    connect.run(async |cluster| {
        tokio::select! {
            outcome = execution.finish(&cluster, at_end, &mut show) => outcome.map(Some),
            _ = interrupt.wait() => Ok(None),
        }
    })
}
