//! Starts or resumes a reassignment.

mod describe;
mod files;
mod launch;
mod start;

use std::path::PathBuf;

pub(super) use self::describe::lower_rate_warning;
pub use self::describe::{by_name, left_out_errors, named, shrink_warning, summary, table};
pub(super) use self::files::read_applicable;
pub use self::files::{read, read_prior_throttles};

use self::start::Start;
use super::throttle::{down_broker_lines, rate_argument};
use super::{Constraints, Goal, Placement};
use crate::command::Optional as _;
use crate::journal::Step;
use crate::journal::later_changes::overwritten_by;
use crate::{Action, ActionError, Context, Purpose, Report, Resources, Result, Risk, Role, Undo, list};
use logbus_client::{At, Cluster};
use logbus_model::{SuggestedCommand, Warning};
use logbus_ops::OpsError;
use logbus_ops::reassign::apply;
use logbus_planner::schedule::{DEFAULT_MOVES_PER_BROKER, next_batch};
use logbus_planner::{DEFAULT_DISK_LIMIT, Move, Plan, Snapshot, Status};
use logbus_reassignment::{Execution, Pace, Session, Unread, vacate_brokers};
use logbus_text::{display, style::Style};

/// The throttle of a large plan that runs in batches, in bytes per second.
pub const DEFAULT_THROTTLE: u64 = 50_000_000;
/// The size from which a plan needs a throttle. Smaller copies finish before one would matter.
const LARGE_PLAN_BYTES: u64 = 50_000_000;

/// Starts a reassignment. A caller without a watcher then finishes or leaves its execution.
pub struct Reassign {
    /// The assignment to reach.
    pub goal: Goal,
    /// The bytes per second that each broker may copy.
    pub throttle: Option<u64>,
    /// The undo file. The default is a new file in the undo directory.
    pub undo_file: Option<PathBuf>,
    /// The limits of the plan.
    pub constraints: Constraints,
    /// How many moves run at a time.
    pub pace: Pace,
    /// The drain that this action continues with another round.
    pub continues: Option<Session>,
}

/// A plan, and the state of the cluster that it starts from.
pub struct Planned {
    plan: Plan,
    snapshot: Snapshot,
    start: Start,
    /// The reason why the plan cannot be stored in the cluster, if that is known already.
    unusable_topic: Option<OpsError>,
}

/// A planned or started reassignment.
pub struct Reassignment {
    /// The moves, and their effect.
    pub plan: Plan,
    /// The partitions whose preferred leader is elected at the end.
    pub elections: Vec<At>,
    /// The throttle, which may be the default one.
    pub throttle: Option<u64>,
    /// A broker's own rate that applies instead, because it is lower.
    lower_rate: Option<u64>,
    /// Whether it continues an interrupted reassignment.
    pub is_resumed: bool,
    /// The execution, unless a watcher has taken it.
    pub execution: Option<Execution>,
}

impl Action for Reassign {
    type Plan = Planned;
    type Output = Reassignment;

    fn title(&self) -> String {
        self.goal.title()
    }

    fn role(&self) -> Role {
        Role::Operator
    }

    fn commands(&self, _: Option<&Planned>) -> Vec<SuggestedCommand> {
        vec![self.command(self.throttle)]
    }

    async fn plan(&self, context: &Context, _: Purpose) -> Result<Planned> {
        let mut unusable_topic = None;
        let mut remaining = None;
        let start = if let Some(session) = &self.continues {
            Start::NextRound(session.clone())
        } else {
            let plans = start::stopped_plans(&context.cluster, &self.goal).await?;
            if let Some(Unread::Offline(error)) = plans.unread {
                unusable_topic = Some(error);
            }
            let chosen = self.choose_start(context, plans.open).await?;
            remaining = chosen.1;
            chosen.0
        };
        let (snapshot, plan) = match remaining {
            Some(plan) => (Snapshot::default(), plan),
            None => Box::pin(self.goal.plan(&context.cluster, &self.constraints)).await?,
        };
        Ok(Planned { plan, snapshot, start, unusable_topic })
    }

    fn resources(&self, planned: &Planned) -> Resources {
        Resources::topics(planned.plan.changes().map(|m| &m.topic))
    }

    fn audit_details(&self, planned: &Planned) -> Option<String> {
        Some(list(
            by_name(&planned.plan).into_iter().map(|(m, _)| format!("{} from {:?} to {:?}", m.name(), m.from, m.to)),
        ))
    }

    fn needs_assessment(&self) -> bool {
        !matches!(self.goal, Goal::Drain(_) | Goal::Demote(_) | Goal::Rebalance { .. } | Goal::Resume)
    }

    async fn preview(&self, context: &Context, planned: &Planned) -> Result<(Report, Reassignment)> {
        let plan = &planned.plan;
        let mut output = self.output(planned);
        let mut report = self.report(context, planned, &mut output, "").await?;
        report.table = Some(table(plan, Style::Human));
        report.blocked = self.check_start(&context.cluster, planned).await.err();
        if plan.changes().any(|m| m.to.len() < m.from.len()) {
            report.risk = Risk::Destructive;
        }
        if let Goal::File(file) = &self.goal {
            report.warnings.extend(overwritten_by(&context.cluster, context.journal.as_ref(), file).await?);
        }
        if report.has_changes {
            report.lines.extend(output.pace());
            report.brokers.clone_from(&plan.brokers);
        }
        report.lines.extend(plan.notes.iter().cloned());
        Ok((report, output))
    }

    /// Traffic changes a new plan, so this compares only what the previewed one relies on.
    fn difference(&self, previewed: &Planned, current: &Planned) -> Option<String> {
        if previewed.start.resumed_id() != current.start.resumed_id() {
            return Some("an interrupted reassignment was started or ended".to_owned());
        } else if previewed.start.resumed_id().is_some() {
            return None;
        }
        let is_up = |id: &i32| current.snapshot.broker(*id).is_some_and(|broker| broker.status == Status::Up);
        if let Some(id) = previewed.plan.changes().flat_map(Move::adding).find(|id| !is_up(id)) {
            return Some(format!("broker {id} became unavailable"));
        }
        let on_drained = |planned: &Planned| {
            let held = planned
                .snapshot
                .partitions
                .iter()
                .filter(|p| p.brokers().iter().any(|id| self.goal.drained().contains(id)));
            Vec::from_iter(held.map(|partition| (partition.name(), partition.brokers())))
        };
        // A replica that was added since would stay on a broker that the user takes for empty.
        if on_drained(previewed) != on_drained(current) {
            return Some(format!("the replicas of {} changed", named(self.goal.drained())));
        }
        let replicas = |planned: &Planned, m: &Move| {
            planned.snapshot.partition(&m.topic, m.partition).map(|p| (p.brokers(), p.leader.is_some()))
        };
        let moved = |planned: &Planned| Vec::from_iter(by_name(&planned.plan).into_iter().map(|(m, _)| m.at()));
        let is_exact =
            !matches!(self.goal, Goal::Drain(_) | Goal::Rebalance { .. } | Goal::Partitions(_, Placement::Onto(_)));
        let has_changed = previewed.plan.changes().any(|m| replicas(previewed, m) != replicas(current, m))
            || previewed.snapshot.partitions.len() != current.snapshot.partitions.len()
                && matches!(self.goal, Goal::Partitions(..))
            || is_exact && moved(previewed) != moved(current);
        has_changed.then(|| "the replica assignment changed".to_owned())
    }

    async fn run(&self, context: &Context, planned: &Planned) -> Result<(Report, Reassignment)> {
        let cluster = &context.cluster;
        let mut output = self.output(planned);
        let activity = match &self.goal {
            _ if output.is_resumed => "resuming: ".to_owned(),
            Goal::Drain(brokers) => format!("draining {}: ", named(brokers)),
            _ => "moving: ".to_owned(),
        };
        let mut report = self.report(context, planned, &mut output, &activity).await?;
        if report.has_changes {
            self.check_start(cluster, planned).await?;
        }
        let execution = match &planned.start {
            Start::Resume(plan) => self.resume(context, plan).await?,
            Start::NextRound(session) if !report.has_changes => {
                return Ok(session.end(cluster).await.map(|_| (report, output))?);
            }
            start => {
                for plan in if let Start::Replace(plans) = start { &plans[..] } else { &[] } {
                    report
                        .warnings
                        .extend(down_broker_lines(&plan.give_up(cluster).await?).into_iter().map(Warning::observation));
                }
                if !matches!(start, Start::NextRound(_)) {
                    vacate_brokers(cluster, self.goal.drained(), &self.brokers_for_plan(planned)).await?;
                }
                if !report.has_changes {
                    return Ok((report, output));
                }
                Box::pin(self.launch(context, planned, &mut output, &mut report)).await?
            }
        };
        // The undo file of a resumed plan may be on another machine.
        report.undo =
            Some(execution.session().job().undo_file.clone()).filter(|file| file.is_file()).map(Undo::Replicas);
        report.is_resumed = output.is_resumed;
        let step = |m: &Move| Step::Assignment {
            topic: m.topic.clone(),
            partition: m.partition,
            old: m.from.clone(),
            new: m.to.clone(),
        };
        report.steps.extend(by_name(&planned.plan).into_iter().map(|(m, _)| step(m)));
        if let Goal::File(applied) = &self.goal {
            report.applied_file = Some(applied.clone());
        }
        match &context.watcher {
            Some(watcher) => report.lines.push(watcher.watch(cluster, execution).await),
            None => output.execution = Some(execution),
        }
        Ok((report, output))
    }

    async fn verify(&self, context: &Context, planned: &Planned, output: &Reassignment) -> Result<bool> {
        if output.is_resumed {
            return Ok(true);
        }
        // While a partition moves, it has both its old and its new replicas.
        let now = crate::metadata::partitions(&context.cluster, planned.plan.changes().map(Move::at).collect()).await?;
        let has_started = |(m, now): (&Move, Option<logbus_client::Partition>)| {
            now.is_none_or(|p| m.to.iter().all(|id| p.replicas.contains(id)))
        };
        let mut started = planned.plan.changes().zip(now).map(has_started);
        Ok(if self.pace == Pace::AllAtOnce { started.all(|is| is) } else { started.any(|is| is) })
    }
}

impl Reassignment {
    /// Returns the bytes per second that each broker will copy, if that is limited.
    pub fn rate(&self) -> Option<u64> {
        self.throttle.map(|rate| self.lower_rate.unwrap_or(rate))
    }

    /// Returns the sentence about the throttle and the duration.
    pub fn pace(&self) -> Option<String> {
        let rate = self.rate().filter(|_| !self.is_resumed)?;
        let (rate, time) = (rate_argument(rate), display::duration(self.plan.duration(rate)));
        Some(format!("replication is throttled to {rate}/s per broker, so copying takes about {time}"))
    }
}

impl Reassign {
    /// Creates a reassignment that starts all of its moves.
    pub fn at_once(goal: Goal, throttle: Option<u64>) -> Reassign {
        Reassign {
            goal,
            throttle,
            undo_file: None,
            constraints: Constraints::default(),
            pace: Pace::AllAtOnce,
            continues: None,
        }
    }

    /// Creates a reassignment that starts a few moves at a time.
    pub fn in_batches(goal: Goal, throttle: Option<u64>) -> Reassign {
        Reassign { pace: Pace::PerBroker(DEFAULT_MOVES_PER_BROKER), ..Reassign::at_once(goal, throttle) }
    }

    fn command(&self, throttle: Option<u64>) -> SuggestedCommand {
        let needs_flag =
            matches!(self.goal, Goal::Drain(_) | Goal::Demote(_) | Goal::Partitions(..) | Goal::Rebalance { .. });
        let Constraints { limits, disk_size } = &self.constraints;
        let disk_limit = Some(limits.disk_percent).filter(|percent| *percent != DEFAULT_DISK_LIMIT);
        let command = self.goal.command().options("--disk-limit", disk_limit).options("--disk-size", *disk_size);
        let command = command.options("--exclude-broker", &limits.excluded);
        command.options("--throttle", throttle.map(rate_argument)).flag_if(needs_flag, "--execute")
    }

    fn output(&self, Planned { plan, snapshot, start, .. }: &Planned) -> Reassignment {
        let is_large = self.pace != Pace::AllAtOnce && plan.bytes() >= LARGE_PLAN_BYTES;
        let throttle = match start {
            Start::Resume(resumed) => {
                self.throttle.or(resumed.record.state.throttle.as_ref().map(|throttle| throttle.rate))
            }
            _ => self.throttle.or(is_large.then_some(DEFAULT_THROTTLE)).filter(|_| plan.replicas() > 0),
        };
        Reassignment {
            plan: plan.clone(),
            elections: match start {
                Start::Resume(resumed) => resumed.record.job.elections.clone(),
                _ => self.goal.elections(snapshot, plan, &self.constraints.limits),
            },
            throttle,
            lower_rate: None,
            is_resumed: start.resumed_id().is_some(),
            execution: None,
        }
    }

    async fn report(
        &self,
        context: &Context,
        planned: &Planned,
        output: &mut Reassignment,
        activity: &str,
    ) -> Result<Report> {
        let mut report = describe::report(&context.cluster, output, activity).await?;
        if let Start::Replace(plans) = &planned.start {
            let dropped = plans.iter().map(|plan| &plan.record);
            let dropped =
                dropped.filter(|record| record.not_started().next().is_some() && !self.is_same_as(&record.job));
            report.warnings.extend(
                dropped
                    .map(|record| format!("this gives up the interrupted plan to {}", record.job.title))
                    .map(Warning::effect),
            );
        }
        if matches!(self.goal, Goal::Resume) && !report.has_changes {
            report.lines = vec!["No reassignment is waiting to be resumed.".to_owned()];
        }
        Ok(report)
    }

    /// Fails if the plan cannot start now.
    async fn check_start(&self, cluster: &Cluster, planned: &Planned) -> Result<()> {
        if planned.start.resumed_id().is_some() {
            return Ok(());
        }
        apply::nothing_moves(cluster).await?;
        let moves = Vec::from_iter(planned.plan.changes().cloned());
        let batch = next_batch(&planned.snapshot, &[], &moves, self.constraints.limits.disk_percent, None);
        match batch.lack_of_space.filter(|_| self.pace == Pace::AllAtOnce) {
            Some(error) => Err(ActionError::blocked(
                format!("the moves cannot all start at once: {error}"),
                format!("`{}` waits until earlier moves have freed the space", self.command(self.throttle)),
            )),
            None => Ok(()),
        }
    }
}
