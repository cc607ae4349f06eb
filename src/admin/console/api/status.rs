//! The verdict on a cluster, which every view shows first.

use axum::Json;
use axum::extract::{RawQuery, State};
use serde::Serialize;
use serde_json::{Value, json};

use crate::access::Identity;
use crate::clusters::health::HealthReport;
use crate::clusters::monitor::ESSENTIAL_PARTS;
use crate::clusters::{Caller, ClusterContext};
use crate::history::Subject;
use crate::{Daemon, Polling};
use logbus_model::{SortRows as _, SuggestedCommand, plural};
use logbus_ops::health::{self, Check, Unit};
use logbus_watch::ClusterSnapshot;
use logbus_watch::document::{Level, Totals};
use logbus_watch::findings::{findings, poll_warnings};
use logbus_watch::format;
use logbus_watch::parts::Part;
use logbus_watch::poller::now_ms;
use logbus_watch::rows::{self, GroupRow, Row as _};

/// Maximum number of groups that are listed as problems one by one.
const MAX_GROUP_PROBLEMS: usize = 3;
/// The health checks whose problems the snapshot also reports, sooner and grouped by cause.
const CHECKS_IN_SNAPSHOT: [&str; 7] = [
    "missing active controller",
    "brokers that do not answer",
    "fenced brokers",
    "offline partitions",
    "under-replicated partitions",
    "partitions under min ISR",
    "offline log directories",
];

/// A problem: its cause, its effects and the command that shows more.
#[derive(Debug, Serialize)]
struct ClusterProblem {
    level: Level,
    cause: String,
    effects: Vec<String>,
    next: String,
    /// The group that the problem is about.
    group: Option<String>,
}

/// The verdict on a cluster.
#[derive(Debug, Serialize)]
pub(super) struct Status {
    /// The worst level of any problem. It is `ok` only if the data is fresh and complete.
    level: Level,
    /// The problems, worst first.
    problems: Vec<ClusterProblem>,
    /// The reasons why the data is incomplete.
    missing: Vec<String>,
    /// The time of the last successful poll of the partitions.
    polled_at: Option<i64>,
    is_stale: bool,
    /// Whether ACLs hide a part of the cluster, so that the level covers only the caller's own topics and groups.
    is_partial: bool,
    cluster_id: String,
    brokers: usize,
    brokers_down: usize,
    topics: usize,
    groups: usize,
    groups_not_known: usize,
    connectors_failed: usize,
    totals: Totals,
}

impl Status {
    fn evaluate(snapshot: &ClusterSnapshot, report: Option<&HealthReport>) -> Status {
        let (topics, groups) = (rows::topics(snapshot), rows::groups(snapshot));
        let totals = rows::totals(snapshot, &topics, &groups);
        let problem = |level, cause, effects, next| ClusterProblem { level, cause, effects, next, group: None };
        let found = findings(snapshot).into_iter();
        let mut problems: Vec<_> = found.map(|f| problem(f.health.into(), f.cause, f.effects, f.next)).collect();
        if totals.tally.under_min_isr > 0 {
            let cause = format!("{} under min ISR", plural(totals.tally.under_min_isr, "partition"));
            let effects = vec!["producers with acks=all fail".to_owned()];
            problems.push(problem(Level::Fail, cause, effects, "logbus topics describe --under-min-isr".to_owned()));
        }
        problems.extend(group_problems(&groups));
        let checks = report.and_then(|report| report.checks.as_deref().ok()).unwrap_or_default();
        let is_confirmed = |check: &&Check| report.is_some_and(|report| report.is_confirmed(check));
        let more: Vec<_> =
            checks.iter().filter(is_confirmed).filter_map(|check| check_problem(check, &problems)).collect();
        problems.extend(more);
        problems.sort_rows_by_key(|problem| std::cmp::Reverse(problem.level));

        let mut missing = poll_warnings(snapshot);
        let is_reachable = snapshot.seen.unreachable_since().is_none();
        let is_late = |part: &Part| is_reachable && !snapshot.is_fresh(*part) && snapshot.seen.failing(*part).is_none();
        missing.extend(ESSENTIAL_PARTS.into_iter().filter(is_late).map(|part| format!("waiting for {}", part.name())));
        missing.extend(snapshot.connectors_missing());
        let base = if missing.is_empty() { Level::Ok } else { Level::NotKnown };
        let levels = problems.iter().map(|problem| problem.level).chain(topics.iter().map(|t| t.health().into()));
        let connectors = snapshot.connectors().map_or(&[][..], |connect| &connect.connectors);
        Status {
            level: levels.fold(base, Level::max),
            problems,
            missing,
            polled_at: snapshot.seen.last(Part::Partitions),
            is_stale: !snapshot.is_fresh(Part::Partitions),
            is_partial: snapshot.is_partial_view(),
            cluster_id: snapshot.snapshot.cluster_id.clone(),
            brokers: snapshot.snapshot.brokers.len(),
            brokers_down: totals.silent + totals.fenced,
            topics: topics.len(),
            groups: groups.len(),
            groups_not_known: totals.groups_not_known,
            connectors_failed: connectors.iter().filter(|connector| connector.has_failed()).count(),
            totals: totals.into(),
        }
    }

    fn of(state: &ClusterContext) -> Status {
        let report = state.data.monitor.health.latest();
        state.data.monitor.read(|snapshot| Status::evaluate(snapshot, report.as_deref()))
    }
}

fn group_problems(groups: &[GroupRow]) -> Vec<ClusterProblem> {
    let behind: Vec<&GroupRow> = groups.iter().filter(|group| group.verdict.is_problem()).collect();
    if behind.len() > MAX_GROUP_PROBLEMS {
        let level = behind.iter().map(|group| group.health().into()).fold(Level::Warn, Level::max);
        let cause = format!("{} need attention", plural(behind.len(), "group"));
        return vec![ClusterProblem { level, cause, effects: Vec::new(), next: "logbus lag".to_owned(), group: None }];
    }
    let problem = |group: &GroupRow| ClusterProblem {
        level: group.health().into(),
        cause: group.verdict.sentence(&group.id),
        effects: Vec::new(),
        next: SuggestedCommand::new("lag").arg(&group.id).to_string(),
        group: Some(group.id.clone()),
    };
    behind.into_iter().map(problem).collect()
}

/// Converts a check that fails or warns to a problem, unless it repeats a known one.
fn check_problem(check: &Check, known: &[ClusterProblem]) -> Option<ClusterProblem> {
    let level = match check.level {
        health::Level::Fail => Level::Fail,
        // During an incident, most warnings are its effects. The overview still lists them with the checks.
        health::Level::Warn if known.is_empty() => Level::Warn,
        health::Level::Warn | health::Level::Ok | health::Level::Unknown => return None,
    };
    let next = check.next.clone().unwrap_or_else(|| "logbus health".to_owned());
    if CHECKS_IN_SNAPSHOT.contains(&check.check) || known.iter().any(|known| known.next == next && known.level >= level)
    {
        return None;
    }
    let effects = Some(check.detail.clone()).filter(|detail| !detail.is_empty()).into_iter().collect();
    let cause = match (check.value, check.unit) {
        (Some(value), Unit::Ms) => format!("{} is {value:.0} ms", check.check),
        (Some(value), Unit::Percent) => format!("{} is at {value:.0}%", check.check),
        (Some(value), Unit::PerMinute) => format!("{value:.0} {} per minute", check.check),
        (Some(value), Unit::Count) => format!("{} ({})", check.check, format::count(value as u64)),
        (None, _) => check.check.to_owned(),
    };
    Some(ClusterProblem { level, cause, effects, next, group: None })
}

/// Returns the verdict on a cluster.
pub(super) async fn get_status(Caller(state): Caller) -> Json<Status> {
    let monitor = &state.data.monitor;
    monitor.watch().await;
    monitor.health.run_on_demand(monitor.subscribe());
    Json(Status::of(&state))
}

/// Lists the clusters with their verdicts. It never waits for one.
///
/// Every view needs this list first. `?brief` omits the verdicts, which take a while on a large cluster.
pub(super) async fn list_clusters(
    State(daemon): State<Daemon>,
    identity: Identity,
    RawQuery(query): RawQuery,
) -> Json<Value> {
    let is_brief = query.as_deref() == Some("brief");
    let describe = |managed| {
        let state = match ClusterContext::new(managed, identity.clone()) {
            Ok(state) => state,
            Err(problem) => return json!({"name": managed.config.name, "error": problem.into_message()}),
        };
        if managed.config.polling != Polling::Continuous || !state.sees_everything() {
            state.data.monitor.keep_watching();
        }
        let history = (state.sees_everything() && !is_brief)
            .then(|| managed.recorder.history().points(&Subject::Cluster, 3_600_000, now_ms()));
        json!({
            "name": managed.config.name,
            "command_options": managed.config.command_options,
            "registry_options": managed.config.registry_options,
            "is_read_only": daemon.config().actions.is_none() || managed.config.is_read_only(),
            "has_connect": managed.own.monitor.read(|snapshot| snapshot.connectors().is_some()),
            "has_registry": managed.registry.is_some() || !matches!(managed.external_registry, Ok(None)),
            "status": (!is_brief).then(|| Status::of(&state)),
            "history": history,
        })
    };
    Json(json!({"clusters": daemon.clusters().iter().map(describe).collect::<Vec<_>>()}))
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_watch::parts::{Brokers, Groups, Node, PartData, PollResult, Sizes};

    #[test]
    fn a_cluster_is_healthy_only_with_fresh_data() {
        let mut snapshot = ClusterSnapshot::default();
        let level = |snapshot: &ClusterSnapshot| Status::evaluate(snapshot, None).level;
        assert_eq!(level(&snapshot), Level::NotKnown, "before the first poll");
        for (part, data) in [
            (Part::Brokers, PartData::Brokers(Brokers { nodes: vec![Node::default()], ..Brokers::default() })),
            (Part::Partitions, PartData::Partitions(Vec::new())),
            (Part::Groups, PartData::Groups(Groups::default())),
            (Part::Sizes, PartData::Sizes(Sizes::default())),
        ] {
            snapshot.take(PollResult { part, begun: 0, at: 1_000, answer: Ok(data) });
        }
        assert_eq!(level(&snapshot), Level::Ok);
        snapshot.now = 60_000;
        assert_eq!(level(&snapshot), Level::NotKnown, "while polls hang");
    }

    #[test]
    fn the_checks_that_the_snapshot_covers_exist() {
        let checks = health::evaluate(&health::Facts::default(), &health::Limits::default());
        for name in CHECKS_IN_SNAPSHOT {
            assert!(checks.iter().any(|check| check.check == name), "{name}");
        }
    }
}
