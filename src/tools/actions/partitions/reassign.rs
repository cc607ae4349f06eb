//! Starts a reassignment.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::describe;
use super::placement::{self, Placement};
use super::throttle::rate_argument;
use crate::command::Optional as _;
use crate::configs::impact::min_isr_warning;
use crate::groups::Selection;
use crate::{
    Action, ActionError, Context, Purpose, Report, Resources, Result, Risk, Role, Undo, list, with_connection_options,
};
use logbus_client::{At, Cluster, read_text};
use logbus_model::{ErrorCode, SuggestedCommand, plural};
use logbus_ops::configs::impact::min_isr_above;
use logbus_ops::reassign::apply::{self, StartOptions, Throttle};
use logbus_ops::reassign::plan::{self, PlanError};
use logbus_ops::reassign::prior_throttles::PriorThrottles;
use logbus_ops::reassign::{Move, Plan, file, gather, name};
use logbus_ops::workflows::drain::{self, DrainError};
use logbus_ops::{OpsError, undo};
use logbus_text::{display, style::Style, table::Table};

/// Plan size from which a missing throttle causes a warning. Smaller copies finish before a throttle would matter.
const UNTHROTTLED_WARNING_BYTES: u64 = 50_000_000;

/// Starts a reassignment. A caller without a watcher then calls [`apply::finish`], which waits, removes the throttle
/// and verifies the final assignment.
pub struct Reassign {
    /// The assignment to reach.
    pub goal: Goal,
    /// The replication throttle, in bytes per second.
    pub throttle: Option<u64>,
    /// The undo file. The default is a new file in the undo directory.
    pub undo_file: Option<PathBuf>,
}

/// The assignment that a reassignment reaches.
pub enum Goal {
    /// This broker has no replicas.
    Drain(i32),
    /// The one in a plan or undo file.
    File(PathBuf),
    /// These partitions of a topic are on other brokers.
    Partitions(Selection, Placement),
    /// This topic has this replication factor.
    ReplicationFactor(String, usize),
    /// One that the caller computed to balance the brokers.
    Rebalance(Plan),
}

/// A planned or started reassignment.
pub struct Reassignment {
    /// The partitions to move.
    pub plan: Plan,
    /// The throttle that was set.
    pub throttle: Option<Throttle>,
}

impl Action for Reassign {
    type Plan = Plan;
    type Output = Reassignment;

    fn title(&self) -> String {
        match &self.goal {
            Goal::Drain(broker) => format!("drain broker {broker}"),
            Goal::File(_) => "move the replicas".to_owned(),
            Goal::Partitions((topic, _), _) => format!("reassign partitions of topic {topic}"),
            Goal::ReplicationFactor(topic, _) => format!("change the replication factor of topic {topic}"),
            Goal::Rebalance(_) => "balance the brokers".to_owned(),
        }
    }

    fn role(&self) -> Role {
        Role::Operator
    }

    fn commands(&self, _: Option<&Plan>) -> Vec<SuggestedCommand> {
        let command = match &self.goal {
            Goal::Drain(broker) => SuggestedCommand::new("brokers drain").arg(broker),
            Goal::File(file) => SuggestedCommand::new("partitions reassign apply").arg(file.display()),
            Goal::Partitions(partitions, to) => to.command(partitions),
            Goal::ReplicationFactor(topic, n) => SuggestedCommand::new("topics alter").arg(topic).option("-r", n),
            Goal::Rebalance(_) => SuggestedCommand::new("brokers rebalance"),
        };
        let command = command.options("--throttle", self.throttle.map(rate_argument));
        vec![
            command
                .flag_if(matches!(self.goal, Goal::Drain(_) | Goal::Partitions(..) | Goal::Rebalance(_)), "--execute"),
        ]
    }

    async fn plan(&self, Context { cluster, .. }: &Context, _: Purpose) -> Result<Plan> {
        Ok(match &self.goal {
            Goal::Drain(broker) => drain::plan(cluster, *broker).await.map_err(|error| {
                let is_unknown = matches!(error, DrainError::Plan(PlanError::NoSuchBroker(_)));
                let error = ActionError::from(OpsError::from(error));
                if is_unknown { error.with_code(ErrorCode::BrokerIdNotRegistered) } else { error }
            })?,
            Goal::File(file) => {
                let target = read(file)?;
                check_not_recreated(cluster, file).await?;
                apply::plan_of(cluster, &target).await?
            }
            Goal::Partitions(partitions, to) => to.plan(cluster, partitions).await?,
            Goal::ReplicationFactor(topic, factor) => {
                apply::nothing_moves(cluster).await?;
                let layout = gather(cluster, Some(std::slice::from_ref(topic))).await?;
                plan::replication_factor(&layout, *factor).map_err(OpsError::from)?
            }
            Goal::Rebalance(plan) => apply::plan_of(cluster, &plan.target()).await?,
        })
    }

    fn resources(&self, plan: &Plan) -> Resources {
        Resources::topics(plan.moves.iter().map(|m| &m.topic))
    }

    fn audit_details(&self, plan: &Plan) -> Option<String> {
        Some(list(plan.moves.iter().map(|m| format!("{} from {:?} to {:?}", name(&m.at()), m.from, m.to))))
    }

    async fn preview(&self, context: &Context, plan: &Plan) -> Result<(Report, Reassignment)> {
        let mut report =
            Report { table: Some(table(plan, Style::Human)), ..self.report(&context.cluster, plan, "").await? };
        report.blocked = apply::nothing_moves(&context.cluster).await.err().map(ActionError::from);
        if report.has_changes {
            report.warnings.extend(placement::warnings(&context.cluster, plan).await?);
        }
        if plan.moves.iter().any(|m| m.to.len() < m.from.len()) {
            report.risk = Risk::Destructive;
        }
        let rate = self.throttle.filter(|_| report.has_changes).map(rate_argument);
        report.lines.extend(rate.map(|rate| format!("replication is throttled to {rate}/s per broker")));
        Ok((report, Reassignment { plan: plan.clone(), throttle: None }))
    }

    fn difference(&self, previewed: &Plan, current: &Plan) -> Option<String> {
        // A replica that was added since would stay on a broker that the user takes for empty.
        (previewed.undo() != current.undo()).then(|| match self.goal {
            Goal::Drain(broker) => format!("the replicas of broker {broker} changed"),
            _ => "the replica assignment changed".to_owned(),
        })
    }

    async fn run(&self, context: &Context, plan: &Plan) -> Result<(Report, Reassignment)> {
        let (cluster, mut started) = (&context.cluster, Reassignment { plan: plan.clone(), throttle: None });
        let (activity, label) = match &self.goal {
            Goal::Drain(broker) => (format!("draining broker {broker}: "), "drain"),
            Goal::ReplicationFactor(topic, _) | Goal::Partitions((topic, _), _) => {
                ("moving: ".to_owned(), topic.as_str())
            }
            Goal::File(_) | Goal::Rebalance(_) => ("moving: ".to_owned(), "rebalance"),
        };
        let mut report = self.report(cluster, plan, &activity).await?;
        if !report.has_changes {
            return Ok((report, started));
        }
        if let Some(watcher) = &context.watcher {
            // This fails if a target broker has gone down since the preview.
            apply::plan_of(cluster, &plan.target()).await?;
            watcher.finish(cluster).await?;
        }
        let file = self.undo_file.clone().unwrap_or_else(|| undo::file(label));
        let is_new = !file.exists();
        let result = apply::start(cluster, plan, StartOptions { throttle: self.throttle, undo: &file }).await;
        let undo = || (is_new && file.exists()).then(|| Undo::Replicas(file.clone()));
        started.throttle = result.map_err(|error| ActionError::from(error).with_undo(undo()))?;
        if let (Some(watcher), Some(throttle)) = (&context.watcher, &started.throttle) {
            let status = SuggestedCommand::new("partitions reassign status").arg(file.display());
            let status = with_connection_options(&status, &context.command_options);
            report.lines.push(match watcher.watch(cluster, plan.clone(), throttle.clone(), file.clone()) {
                Ok(()) => {
                    format!("logbus removes the throttle at the end; if it stops earlier, run on its host: {status}")
                }
                Err(_) => format!("to remove the throttle at the end, run: {status}"),
            });
        }
        if let (Goal::File(applied), Some(journal)) = (&self.goal, &context.journal) {
            journal.mark_applied(applied, &mut report);
        }
        Ok((Report { undo: Some(Undo::Replicas(file)), ..report }, started))
    }

    async fn verify(&self, context: &Context, plan: &Plan, _: &Reassignment) -> Result<bool> {
        // While a partition moves, it has both its old and its new replicas.
        let now = describe(&context.cluster, plan.moves.iter().map(Move::at).collect()).await?;
        Ok(plan
            .moves
            .iter()
            .zip(now)
            .all(|(m, now)| now.is_some_and(|p| m.to.iter().all(|id| p.replicas.contains(id)))))
    }
}

impl Reassign {
    async fn report(&self, cluster: &Cluster, plan: &Plan, activity: &str) -> Result<Report> {
        if plan.moves.is_empty() {
            return Ok(Report::unchanged("No reassignment is needed."));
        }
        let mut warnings = Vec::from_iter(shrink_warning(cluster, plan).await?);
        if plan.moves.iter().any(|m| m.to.len() < m.from.len()) {
            warnings.push("this reduces the number of replicas of some partitions".to_owned());
        }
        if self.throttle.is_none() && plan.bytes() >= UNTHROTTLED_WARNING_BYTES {
            warnings.push("copying without a throttle can slow down clients".to_owned());
        }
        Ok(Report { warnings, ..Report::new(format!("{activity}{}", summary(plan))) })
    }
}

/// Fails if an undo file is for an earlier topic of the same name.
async fn check_not_recreated(cluster: &Cluster, path: &Path) -> Result<()> {
    let saved = file::topic_ids(&read_text(path).map_err(|e| ActionError::file("read", path, &e))?);
    if saved.is_empty() {
        return Ok(());
    }
    let current = apply::topic_ids(cluster, saved.keys()).await?;
    let Some((topic, _)) = current.iter().find(|(topic, id)| saved.get(*topic) != Some(id)) else { return Ok(()) };
    let message = format!("topic {topic} was deleted and created again after this undo file was written");
    Err(ActionError::blocked(message, "to apply its replicas to the new topic, remove `topic_ids` from the file"))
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
