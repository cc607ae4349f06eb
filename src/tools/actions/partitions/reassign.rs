//! Starts a reassignment.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::throttle::rate_argument;
use super::unfinished::{Claim, Unfinished};
use super::{Constraints, Goal, describe, placement};
use crate::command::Optional as _;
use crate::configs::impact::min_isr_warning;
use crate::undo::{Step, overwritten_by};
use crate::{
    Action, ActionError, Context, Purpose, Report, Resources, Result, Risk, Role, Undo, list, with_connection_options,
};
use logbus_client::{At, Cluster, read_text};
use logbus_model::{SortRows as _, SuggestedCommand, plural};
use logbus_ops::configs::impact::min_isr_above;
use logbus_ops::reassign::prior_throttles::PriorThrottles;
use logbus_ops::reassign::{Move, Plan, apply, file, name, throttle};
use logbus_ops::undo;
use logbus_planner::schedule::{DEFAULT_MOVES_PER_BROKER, next_batch};
use logbus_planner::{self as planner, Snapshot};
use logbus_reassignment::{self as reassignment, Execution, Job, MoveState, Outcome, Survey, Update};
use logbus_text::{display, style::Style, table::Table};

/// The throttle of a large plan that runs in batches, in bytes per second.
pub const DEFAULT_THROTTLE: u64 = 50_000_000;
/// The size from which a plan needs a throttle. Smaller copies finish before one would matter.
const LARGE_PLAN_BYTES: u64 = 50_000_000;

/// Starts a reassignment. A caller without a watcher then calls [`Running::finish`].
pub struct Reassign {
    /// The assignment to reach.
    pub goal: Goal,
    /// The bytes per second that each broker may copy.
    pub throttle: Option<u64>,
    /// The undo file. The default is a new file in the undo directory.
    pub undo_file: Option<PathBuf>,
    /// The limits of the plan.
    pub constraints: Constraints,
    /// The number of replicas that a broker sends or receives at a time. A caller who does not wait needs `None`, which
    /// starts all moves at once.
    pub moves_per_broker: Option<u32>,
}

/// A plan, and the state of the cluster that it starts from.
pub struct Planned {
    plan: Plan,
    impact: planner::Plan,
    snapshot: Snapshot,
    /// An earlier reassignment whose command has ended, and whether this one resumes it.
    earlier: Option<(Unfinished, bool)>,
}

/// A planned or started reassignment.
pub struct Reassignment {
    /// The partitions to move.
    pub plan: Plan,
    /// The effect on the brokers, and the goals that are out of reach.
    pub impact: planner::Plan,
    /// The throttle, which may be the default one.
    pub throttle: Option<u64>,
    /// Whether it continues an interrupted reassignment.
    pub is_resumed: bool,
    /// The execution, unless a watcher has taken it.
    pub running: Option<Running>,
}

/// A reassignment whose first moves have started.
pub struct Running {
    pub(super) execution: Execution,
    claim: Option<Claim>,
}

impl Running {
    /// Returns the partitions whose move has not started.
    pub fn not_started(&self) -> std::collections::BTreeSet<At> {
        self.execution.pending().iter().map(|m| (m.topic.clone(), m.partition)).collect()
    }

    /// Runs the other moves, and removes the throttle. If the future is dropped, the same command resumes them.
    pub async fn finish(&mut self, cluster: &Cluster, watch: impl FnMut(&Update)) -> Result<Outcome> {
        let outcome = Box::pin(self.execution.finish(cluster, watch)).await?;
        self.claim.take().into_iter().for_each(Claim::remove);
        Ok(outcome)
    }
}

impl Action for Reassign {
    type Plan = Planned;
    type Output = Reassignment;

    fn title(&self) -> String {
        match &self.goal {
            Goal::Drain(brokers) => format!("drain {}", named(brokers)),
            Goal::File(_) | Goal::Undo(..) => "move the replicas".to_owned(),
            Goal::Partitions((topic, _), _) => format!("reassign partitions of topic {topic}"),
            Goal::ReplicationFactor(topic, _) => format!("change the replication factor of topic {topic}"),
            Goal::Rebalance { .. } => "balance the brokers".to_owned(),
        }
    }

    fn role(&self) -> Role {
        Role::Operator
    }

    fn commands(&self, _: Option<&Planned>) -> Vec<SuggestedCommand> {
        vec![self.command(self.throttle)]
    }

    async fn plan(&self, context: &Context, _: Purpose) -> Result<Planned> {
        let (cluster, earlier) = (&context.cluster, Unfinished::find(context).await?);
        // The watcher's own reassignment may have ended a moment ago, which `run` waits for.
        let earlier = earlier.filter(|earlier| !earlier.is_running || context.watcher.is_none());
        let resumed = match &earlier {
            Some(earlier) if earlier.is_running => return Err(earlier.is_taken()),
            Some(earlier) => self.remaining(cluster, earlier).await?,
            None => None,
        };
        let earlier = earlier.map(|earlier| (earlier, resumed.is_some()));
        let (snapshot, impact) = match resumed {
            Some(resumed) => resumed,
            None => Box::pin(self.goal.plan(cluster, &self.constraints)).await?,
        };
        Ok(Planned { plan: by_name(&impact), impact, snapshot, earlier })
    }

    fn resources(&self, planned: &Planned) -> Resources {
        Resources::topics(planned.plan.moves.iter().map(|m| &m.topic))
    }

    fn audit_details(&self, planned: &Planned) -> Option<String> {
        Some(list(planned.plan.moves.iter().map(|m| format!("{} from {:?} to {:?}", name(&m.at()), m.from, m.to))))
    }

    fn needs_assessment(&self) -> bool {
        !matches!(self.goal, Goal::Drain(_) | Goal::Rebalance { .. })
    }

    async fn preview(&self, context: &Context, planned: &Planned) -> Result<(Report, Reassignment)> {
        let (plan, output) = (&planned.plan, self.output(planned));
        let mut report = self.report(&context.cluster, &output, "").await?;
        report.table = Some(table(plan, Style::Human));
        report.blocked = self.check_start(&context.cluster, planned).await.err();
        if plan.moves.iter().any(|m| m.to.len() < m.from.len()) {
            report.risk = Risk::Destructive;
        }
        if let Goal::File(file) = &self.goal {
            report.warnings.extend(overwritten_by(context, file).await?);
        }
        if report.has_changes {
            report.lines.extend(output.pace());
            report.brokers.clone_from(&planned.impact.brokers);
        }
        report.lines.extend(planned.impact.notes.iter().cloned());
        Ok((report, output))
    }

    /// Traffic changes a new plan, so this compares only what the previewed one relies on.
    fn difference(&self, previewed: &Planned, current: &Planned) -> Option<String> {
        let on_brokers = |planned: &Planned, brokers: &[i32]| {
            let held = planned.snapshot.partitions.iter().filter(|p| p.brokers().iter().any(|id| brokers.contains(id)));
            Vec::from_iter(held.map(|partition| (partition.name(), partition.brokers())))
        };
        let replicas =
            |planned: &Planned, m: &Move| planned.snapshot.partition(&m.topic, m.partition).map(|p| p.brokers());
        let is_exact = !matches!(
            self.goal,
            Goal::Drain(_) | Goal::Rebalance { .. } | Goal::Partitions(_, super::Placement::Onto(_))
        );
        match &self.goal {
            // A replica that was added since would stay on a broker that the user takes for empty.
            Goal::Drain(brokers) if on_brokers(previewed, brokers) != on_brokers(current, brokers) => {
                Some(format!("the replicas of {} changed", named(brokers)))
            }
            _ => (previewed.plan.moves.iter().any(|m| replicas(previewed, m) != replicas(current, m))
                || previewed.snapshot.partitions.len() != current.snapshot.partitions.len()
                    && matches!(self.goal, Goal::Partitions(..))
                || is_exact && previewed.plan.undo() != current.plan.undo())
            .then(|| "the replica assignment changed".to_owned()),
        }
    }

    async fn run(&self, context: &Context, planned: &Planned) -> Result<(Report, Reassignment)> {
        let (cluster, mut output) = (&context.cluster, self.output(planned));
        let activity = match &self.goal {
            _ if output.is_resumed => "resuming: ".to_owned(),
            Goal::Drain(brokers) => format!("draining {}: ", named(brokers)),
            _ => "moving: ".to_owned(),
        };
        let mut report = self.report(cluster, &output, &activity).await?;
        if let Some(watcher) = context.watcher.as_ref().filter(|_| report.has_changes) {
            // This fails if a target broker has gone down since the preview.
            apply::plan_of(cluster, &planned.plan.target()).await?;
            watcher.wait_until_idle(cluster).await?;
        }
        if report.has_changes {
            self.check_start(cluster, planned).await?;
        }
        if let Some((earlier, false)) = &planned.earlier {
            earlier.discard(cluster).await?;
        }
        if !report.has_changes {
            return Ok((report, output));
        }
        let (running, file) = match &planned.earlier {
            Some((earlier, true)) => (self.resume(context, earlier).await?, earlier.record.undo_file.clone()),
            _ => Box::pin(self.start(context, &mut output, &mut report)).await?,
        };
        report.is_resumed = output.is_resumed;
        report.steps.extend(
            planned.plan.moves.iter().cloned().map(|Move { topic, partition, from, to, .. }| Step::Assignment {
                topic,
                partition,
                old: from,
                new: to,
            }),
        );
        match &context.watcher {
            Some(watcher) => {
                let again = with_connection_options(&self.command(self.throttle), &context.command_options);
                let status = SuggestedCommand::new("partitions reassign status").arg(file.display());
                let status = with_connection_options(&status, &context.command_options);
                let elects = matches!(self.goal, Goal::Rebalance { leaders: true, .. });
                report.lines.push(match watcher.watch(cluster, running, elects, file.clone()) {
                    Ok(()) => format!(
                        "logbus starts a few moves at a time, and removes the throttle at the end; if it stops earlier, \
                         repeat the action and run on its host: {status}"
                    ),
                    Err(_) => format!("to start the other moves and remove the throttle, run: {again}"),
                });
            }
            None => output.running = Some(running),
        }
        if let Goal::File(applied) = &self.goal {
            report.applied_file = Some(applied.clone());
        }
        Ok((Report { undo: Some(Undo::Replicas(file)), ..report }, output))
    }

    async fn verify(&self, context: &Context, planned: &Planned, _: &Reassignment) -> Result<bool> {
        // While a partition moves, it has both its old and its new replicas.
        let now = describe(&context.cluster, planned.plan.moves.iter().map(Move::at).collect()).await?;
        let has_started = |(m, now): (&Move, Option<logbus_client::Partition>)| {
            now.is_some_and(|p| m.to.iter().all(|id| p.replicas.contains(id)))
        };
        let mut started = planned.plan.moves.iter().zip(now).map(has_started);
        Ok(if self.moves_per_broker.is_some() {
            planned.is_resumed() || started.any(|is| is)
        } else {
            started.all(|is| is)
        })
    }
}

impl Planned {
    fn is_resumed(&self) -> bool {
        matches!(self.earlier, Some((_, true)))
    }
}

impl Reassignment {
    /// Returns the sentence about the throttle and the duration.
    pub fn pace(&self) -> Option<String> {
        let (rate, time) =
            self.throttle.filter(|_| !self.is_resumed).map(|rate| (rate_argument(rate), self.impact.duration(rate)))?;
        Some(format!(
            "replication is throttled to {rate}/s per broker, so copying takes about {}",
            display::duration(time)
        ))
    }
}

impl Reassign {
    /// Creates a reassignment that starts all of its moves.
    pub fn at_once(goal: Goal, throttle: Option<u64>) -> Reassign {
        Reassign { goal, throttle, undo_file: None, constraints: Constraints::default(), moves_per_broker: None }
    }

    /// Creates a reassignment that starts a few moves at a time.
    pub fn in_batches(goal: Goal, throttle: Option<u64>) -> Reassign {
        Reassign { moves_per_broker: Some(DEFAULT_MOVES_PER_BROKER), ..Reassign::at_once(goal, throttle) }
    }

    fn command(&self, throttle: Option<u64>) -> SuggestedCommand {
        let needs_flag = matches!(self.goal, Goal::Drain(_) | Goal::Partitions(..) | Goal::Rebalance { .. });
        let Constraints { limits, disk_size } = &self.constraints;
        let disk_limit = Some(limits.disk_percent).filter(|percent| *percent != planner::DEFAULT_DISK_LIMIT);
        let command = self.goal.command().options("--disk-limit", disk_limit).options("--disk-size", *disk_size);
        let command = command.options("--exclude-broker", &limits.excluded);
        command.options("--throttle", throttle.map(rate_argument)).flag_if(needs_flag, "--execute")
    }

    fn output(&self, planned: &Planned) -> Reassignment {
        let is_large = self.moves_per_broker.is_some() && planned.plan.bytes() >= LARGE_PLAN_BYTES;
        let throttle = match &planned.earlier {
            Some((earlier, true)) => self.throttle.or(earlier.record.job.throttle.as_ref().map(|(rate, _)| *rate)),
            _ => self.throttle.or(is_large.then_some(DEFAULT_THROTTLE)).filter(|_| planned.plan.replicas() > 0),
        };
        let (plan, impact) = (planned.plan.clone(), planned.impact.clone());
        Reassignment { plan, impact, throttle, is_resumed: planned.is_resumed(), running: None }
    }

    /// Returns the unfinished moves of an earlier run of the same command, if the cluster is as that run has left it.
    async fn remaining(&self, cluster: &Cluster, earlier: &Unfinished) -> Result<Option<(Snapshot, planner::Plan)>> {
        let job = &earlier.record.job;
        let assignment = self.goal.assignment();
        let is_same = match &assignment {
            Some(wanted) => {
                let Constraints { limits, disk_size } = &self.constraints;
                let excludes = job.moves.iter().flat_map(|m| m.adding()).any(|id| limits.excluded.contains(&id));
                let has_moves = job.moves.iter().all(|m| wanted.get(&(m.topic.clone(), m.partition)) == Some(&m.to));
                has_moves && !excludes && (job.disk_limit, job.disk_size) == (limits.disk_percent, *disk_size)
            }
            None => earlier.record.command == self.command(None).to_string(),
        };
        let mut states = earlier.states(cluster).await?;
        let is_moving = states.iter().any(|(_, state)| *state == MoveState::Running);
        if is_moving && !is_same {
            let hint = format!(
                "resume it with `{}`, or stop it with `logbus partitions reassign cancel`",
                earlier.record.command
            );
            return Err(ActionError::blocked(
                "a reassignment is already in progress, and its command was interrupted".into(),
                hint,
            ));
        }
        states.retain(|(_, state)| matches!(state, MoveState::Running | MoveState::NotStarted));
        // If nothing moves, a new plan is better than an old one. A file stays the same, and keeps its undo file.
        if states.is_empty() || !is_same || !is_moving && assignment.is_none() {
            return Ok(None);
        }
        let moves = Vec::from_iter(states.into_iter().map(|(m, _)| m));
        let topics = Some(Resources::topics(moves.iter().map(|m| &m.topic)).topics);
        let snapshot = Survey { topics, disk_size: job.disk_size, ..Survey::default() }.read(cluster).await?;
        let plan = planner::Plan { brokers: Vec::new(), ..planner::Plan::of(&snapshot, moves) };
        Ok(Some((snapshot, plan)))
    }

    /// Fails if the plan cannot start now.
    async fn check_start(&self, cluster: &Cluster, planned: &Planned) -> Result<()> {
        if planned.is_resumed() {
            return Ok(());
        }
        apply::nothing_moves(cluster).await?;
        let moves = Vec::from_iter(planned.impact.moves.iter().map(|(m, _)| m.clone()));
        let batch = next_batch(&planned.snapshot, &[], &moves, self.constraints.limits.disk_percent, None);
        match batch.lack_of_space.filter(|_| self.moves_per_broker.is_none()) {
            Some(error) => Err(ActionError::blocked(
                format!("the moves cannot all start at once: {error}"),
                format!("`{}` waits until earlier moves have freed the space", self.command(self.throttle)),
            )),
            None => Ok(()),
        }
    }

    /// Writes the undo file, sets the throttle and starts the first moves. Returns them with the file.
    async fn start(
        &self,
        context: &Context,
        output: &mut Reassignment,
        report: &mut Report,
    ) -> Result<(Running, PathBuf)> {
        let (cluster, moves) = (&context.cluster, Vec::from_iter(output.impact.moves.iter().map(|(m, _)| m.clone())));
        let mut throttle = None;
        if let Some(rate) = output.throttle {
            // What an earlier reassignment has left must not be restored afterwards. If it stays, `status` removes it.
            let _ = apply::settle(cluster, None).await;
            let prior = reassignment::read_prior_throttles(cluster, &moves).await;
            let refusal = match &prior {
                _ if self.throttle.is_some() => None,
                Ok(prior) => reassignment::validate_throttle(cluster, prior).await.err().map(|error| error.to_string()),
                Err(error) => Some(error.to_string()),
            };
            match refusal {
                // A principal may reassign partitions without being allowed to change configs.
                Some(reason) => report.warnings.push(format!("copying without the default throttle: {reason}")),
                None => throttle = Some((rate, prior?)),
            }
        }
        output.throttle = throttle.as_ref().map(|(rate, _)| *rate);
        let topics = Resources::topics(moves.iter().map(|m| &m.topic)).topics;
        let topic_ids = apply::topic_ids(cluster, topics.iter()).await?;
        let (disk_limit, disk_size) = (self.constraints.limits.disk_percent, self.constraints.disk_size);
        let job = Job { moves, topic_ids, throttle, moves_per_broker: self.moves_per_broker, disk_limit, disk_size };
        let file = self.write_undo_file(&output.plan, &job)?;
        let mut running = Running { execution: Execution::new(job.clone()), claim: None };
        let started = async {
            if self.moves_per_broker.is_some() {
                running.claim = Claim::create(context, self.command(None).to_string(), &file, &job).await?;
            }
            Ok::<_, ActionError>(running.execution.start(cluster).await?)
        };
        match started.await {
            Ok(()) => Ok((running, file)),
            Err(error) if running.execution.has_started() => Err(error.with_undo(Some(Undo::Replicas(file)))),
            Err(error) => {
                running.claim.into_iter().for_each(Claim::remove);
                let _ = std::fs::remove_file(file);
                Err(error)
            }
        }
    }

    async fn resume(&self, context: &Context, earlier: &Unfinished) -> Result<Running> {
        let (cluster, old_claim, mut job) = (&context.cluster, earlier.claim()?, earlier.record.job.clone());
        job.moves_per_broker = self.moves_per_broker;
        job.throttle = match (job.throttle, self.throttle) {
            (None, Some(rate)) => Some((rate, reassignment::read_prior_throttles(cluster, &job.moves).await?)),
            (throttle, rate) => throttle.map(|(old, prior)| (rate.unwrap_or(old), prior)),
        };
        // After another interruption, the new throttle must be known.
        let claim = Claim::create(context, earlier.record.command.clone(), &earlier.record.undo_file, &job).await?;
        old_claim.remove();
        let mut execution = Execution::resume(job);
        execution.start(cluster).await?;
        Ok(Running { execution, claim })
    }

    fn write_undo_file(&self, plan: &Plan, job: &Job) -> Result<PathBuf> {
        let label = match &self.goal {
            Goal::Drain(_) => "drain",
            Goal::ReplicationFactor(topic, _) | Goal::Partitions((topic, _), _) => topic,
            Goal::File(_) | Goal::Undo(..) | Goal::Rebalance { .. } => "rebalance",
        };
        let path = self.undo_file.clone().unwrap_or_else(|| undo::file(label));
        let prior = job.throttle.as_ref().map(|(_, prior)| prior);
        let Err(error) = file::save_with_ids(&path, &plan.undo(), prior, &job.topic_ids) else { return Ok(path) };
        let hint = match error.kind() {
            std::io::ErrorKind::AlreadyExists => {
                "it may be the undo file of an earlier reassignment: keep it, and choose another path with --undo"
            }
            _ => "choose a writable path with --undo; no reassignment starts without an undo file",
        };
        Err(ActionError::blocked(format!("cannot write {}: {error}", path.display()), hint))
    }

    async fn report(&self, cluster: &Cluster, output: &Reassignment, activity: &str) -> Result<Report> {
        let plan = &output.plan;
        if plan.moves.is_empty() {
            return Ok(Report::unchanged("No reassignment is needed."));
        }
        let mut warnings = Vec::from_iter(shrink_warning(cluster, plan).await?);
        if plan.moves.iter().any(|m| m.to.len() < m.from.len()) {
            warnings.push("this reduces the number of replicas of some partitions".to_owned());
        }
        if output.throttle.is_none() && plan.bytes() >= LARGE_PLAN_BYTES {
            warnings.push("copying without a throttle can slow down clients".to_owned());
        }
        if output.throttle.is_some()
            && !output.is_resumed
            && let Ok((limits, _)) = throttle::available_limits(cluster).await
            && !limits.moved_topics.is_empty()
        {
            let topics = list(limits.moved_topics);
            warnings
                .push(format!("this removes the throttled replicas of {topics}, as left by an earlier reassignment"));
        }
        warnings.extend(placement::warnings(cluster, plan).await?.into_iter().chain(output.impact.warnings.clone()));
        Ok(Report { warnings, ..Report::new(format!("{activity}{}", summary(plan))) })
    }
}

/// Returns `broker 1` or `brokers 1,2`.
pub fn named(brokers: &[i32]) -> String {
    format!("{} {}", if brokers.len() == 1 { "broker" } else { "brokers" }, display::ids(brokers))
}

/// Returns the moves of a plan, sorted by topic and partition.
pub fn by_name(plan: &planner::Plan) -> Plan {
    let convert = |(m, bytes): (planner::Move, u64)| Move {
        topic: m.topic,
        partition: m.partition,
        from: m.from,
        to: m.to,
        bytes,
    };
    let mut moves = Vec::from_iter(plan.moves.iter().cloned().map(convert));
    moves.sort_rows_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
    Plan { moves }
}

/// Returns a warning if the plan leaves a topic with fewer replicas than its `min.insync.replicas`.
pub async fn shrink_warning(cluster: &Cluster, plan: &Plan) -> Result<Option<String>> {
    let mut factors: BTreeMap<String, usize> = BTreeMap::new();
    for shrinking in plan.moves.iter().filter(|m| m.to.len() < m.from.len()) {
        let factor = factors.entry(shrinking.topic.clone()).or_insert(usize::MAX);
        *factor = shrinking.to.len().min(*factor);
    }
    Ok(if factors.is_empty() { None } else { min_isr_warning(&min_isr_above(cluster, &factors).await?) })
}

/// Builds the table of a plan, with one row per partition.
pub fn table(plan: &Plan, style: Style) -> Table {
    let mut table = Table::new(&["TOPIC", ">P", "FROM", "TO", ">COPIES", ">SIZE"]);
    for m in &plan.moves {
        table.row([
            m.topic.clone(),
            m.partition.to_string(),
            display::ids(&m.from),
            display::ids(&m.to),
            m.adding().count().to_string(),
            style.size(i64::try_from(m.bytes).unwrap_or(i64::MAX)),
        ]);
    }
    table
}

/// Summarizes a plan in one line.
pub fn summary(plan: &Plan) -> String {
    let bytes = display::size(i64::try_from(plan.bytes()).unwrap_or(i64::MAX));
    format!("{}, {} to copy, {bytes}", plural(plan.moves.len(), "partition"), plural(plan.replicas(), "replica"))
}

/// Reads the throttles that an undo file recorded before its reassignment. Returns `None` for any other plan.
pub fn read_prior_throttles(path: &Path) -> Result<Option<PriorThrottles>> {
    read(path)?;
    let text = read_text(path).map_err(|e| ActionError::file("read", path, &e))?;
    Ok(file::prior_throttles(&text))
}

/// Reads a plan from a file.
pub fn read(path: &Path) -> Result<BTreeMap<At, Vec<i32>>> {
    let text = read_text(path).map_err(|e| ActionError::file("read", path, &e))?;
    // `plan --out` writes an empty list if nothing has to move.
    let is_empty_plan = |entries: &[_]| entries.is_empty() && text.contains("\"partitions\"");
    let check =
        |entries: Vec<_>| if is_empty_plan(&entries) { Ok(entries) } else { file::check(&entries).map(|()| entries) };
    let entries = file::parse(&text).and_then(check).map_err(|e| {
        ActionError::failed(format!("{} is not a valid reassignment plan: {e}", path.display()))
            .with_hint("`logbus partitions reassign plan --out FILE` generates one")
    })?;
    if let Some(((at, id), dir)) = file::log_dirs(&entries).into_iter().next() {
        let message = format!("{}: the plan moves {} on broker {id} to log directory {dir}", path.display(), name(&at));
        return Err(ActionError::failed(message)
            .with_hint("use `logbus partitions move-dir` to move replicas between log directories"));
    }
    Ok(file::replicas(&entries))
}
