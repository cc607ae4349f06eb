//! Describes a plan: its summary, its table and its risks.

use std::collections::BTreeMap;

use super::{LARGE_PLAN_BYTES, Reassignment};
use crate::configs::impact::min_isr_warning;
use crate::partitions::placement;
use crate::partitions::throttle::rate_argument;
use crate::{ActionError, Report, Result, list};
use logbus_client::Cluster;
use logbus_model::{SortRows as _, Warning, plural};
use logbus_ops::configs::impact::min_isr_above;
use logbus_ops::reassign::throttle;
use logbus_planner::{LeftOut, Move, Plan};
use logbus_text::{display, style::Style, table::Table};

/// Returns the report of a plan, and finds the rate that will apply to it.
pub(super) async fn report(cluster: &Cluster, output: &mut Reassignment, activity: &str) -> Result<Report> {
    let plan = &output.plan;
    let problems = left_out_errors(plan);
    if plan.moves.is_empty() {
        let line =
            if problems.is_empty() { "No reassignment is needed." } else { "No partition can be reassigned now." };
        return Ok(Report { problems, ..Report::unchanged(line) });
    }
    let mut warnings = Vec::from_iter(shrink_warning(cluster, plan).await?);
    if plan.changes().any(|m| m.to.len() < m.from.len()) {
        warnings.push(Warning::effect("this reduces the number of replicas of some partitions"));
    }
    if output.throttle.is_none() && plan.bytes() >= LARGE_PLAN_BYTES {
        warnings.push(Warning::effect("copying without a throttle can slow down clients"));
    }
    if let Some(rate) = output.throttle.filter(|_| !output.is_resumed)
        && let Ok(limits) = throttle::limits(cluster).await
    {
        let mut limits = limits.best_effort();
        if !limits.moved_topics.is_empty() {
            // Their rates go with them, unless other topics need those.
            limits.brokers.retain(|_, _| !limits.whole_topics.is_empty());
            let topics = list(limits.moved_topics);
            warnings.push(Warning::effect(format!(
                "this removes the throttled replicas of {topics}, as left by an earlier reassignment"
            )));
        }
        let takes_part =
            |id: &i32| plan.brokers.iter().any(|b| b.broker_id == *id && b.sends_bytes + b.receives_bytes > 0);
        limits.brokers.retain(|id, own| *own < rate && takes_part(id));
        output.lower_rate = limits.brokers.values().min().copied();
        warnings.extend(lower_rate_warning(&limits.brokers));
    }
    warnings.extend(placement::warnings(cluster, plan).await?.into_iter().chain(plan.warnings.clone()));
    Ok(Report { warnings, problems, ..Report::new(format!("{activity}{}", summary(plan))) })
}

/// Warns of brokers whose own rate is lower than a plan's.
pub(crate) fn lower_rate_warning(rates: &BTreeMap<i32, u64>) -> Option<Warning> {
    let rate = rate_argument(*rates.values().min()?);
    let brokers = named(&Vec::from_iter(rates.keys().copied()));
    Some(Warning::observation(format!(
        "a lower rate of {rate}/s is set on {brokers}, and applies instead; `logbus brokers throttle --clear` removes it"
    )))
}

/// Returns an error for each reason why partitions are left out of a plan.
pub fn left_out_errors(plan: &Plan) -> Vec<ActionError> {
    let error = |LeftOut { partitions, reason }: &LeftOut| {
        let message = format!(
            "{} left out, because {reason}: {}",
            plural(partitions.len(), "partition"),
            list(partitions.clone())
        );
        ActionError::blocked(
            message,
            "`logbus isr` shows which replicas are missing; run the command again when they are back, or \
             `logbus brokers decommission` for a broker that is gone for good",
        )
    };
    plan.left_out.iter().map(error).collect()
}

/// Returns `broker 1` or `brokers 1,2`.
pub fn named(brokers: &[i32]) -> String {
    format!("{} {}", if brokers.len() == 1 { "broker" } else { "brokers" }, display::ids(brokers))
}

/// Returns the moves of a plan, sorted by topic and partition.
pub fn by_name(plan: &Plan) -> Vec<&(Move, u64)> {
    let mut moves = Vec::from_iter(&plan.moves);
    moves.sort_rows_by(|(a, _), (b, _)| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
    moves
}

/// Returns a warning if the plan leaves a topic with fewer replicas than its `min.insync.replicas`.
pub async fn shrink_warning(cluster: &Cluster, plan: &Plan) -> Result<Option<Warning>> {
    let mut factors: BTreeMap<String, usize> = BTreeMap::new();
    for shrinking in plan.changes().filter(|m| m.to.len() < m.from.len()) {
        let factor = factors.entry(shrinking.topic.clone()).or_insert(usize::MAX);
        *factor = shrinking.to.len().min(*factor);
    }
    Ok(if factors.is_empty() { None } else { min_isr_warning(&min_isr_above(cluster, &factors).await?) })
}

/// Builds the table of a plan, with one row per partition.
pub fn table(plan: &Plan, style: Style) -> Table {
    let mut table = Table::new(&["TOPIC", ">P", "FROM", "TO", ">COPIES", ">SIZE"]);
    for (m, bytes) in by_name(plan) {
        table.row([
            m.topic.clone(),
            m.partition.to_string(),
            display::ids(&m.from),
            display::ids(&m.to),
            m.adding().count().to_string(),
            style.size(i64::try_from(*bytes).unwrap_or(i64::MAX)),
        ]);
    }
    table
}

/// Summarizes a plan in one line.
pub fn summary(plan: &Plan) -> String {
    let bytes = display::size(i64::try_from(plan.bytes()).unwrap_or(i64::MAX));
    format!("{}, {} to copy, {bytes}", plural(plan.moves.len(), "partition"), plural(plan.replicas(), "replica"))
}
