//! The verdict on a cluster, and its problems with their evidence.

use std::cmp::Reverse;

use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, RawQuery, State};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::next::{self, Piece};
use crate::access::Identity;
use crate::clusters::{Caller, ClusterContext};
use crate::history::Subject;
use crate::{ApiResult, Daemon, Polling, Problem};
use logbus_findings::{Evidence, Finding, FindingId, Fix, Kind, Next, UnknownKind};
use logbus_grants::{Grants, Privilege, Resource, Role};
use logbus_model::{SortRows as _, SuggestedCommand, plural};
use logbus_records::Mask;
use logbus_settings::Color;
use logbus_watch::ClusterSnapshot;
use logbus_watch::document::{Level, Totals};
use logbus_watch::findings::health_of;
use logbus_watch::parts::Part;
use logbus_watch::poller::now_ms;
use logbus_watch::rows;
use logbus_watch::status::{self, Surveys};

/// Maximum number of problems of groups that are listed one by one.
const MAX_GROUP_PROBLEMS: usize = 20;
/// The length of the history that the list of clusters shows.
const SPARKLINE_MS: i64 = 3_600_000;

/// A problem: its cause, its effects and the next step.
#[derive(Debug, Serialize)]
struct ClusterProblem {
    /// The ID of the finding, unless this line sums up several.
    id: Option<FindingId>,
    level: Level,
    cause: String,
    effects: Vec<String>,
    next: Next,
    /// The same step for the page, with each fix as a value.
    next_pieces: Vec<Piece>,
    /// The first of those fixes.
    fix: Option<Fix>,
    since: Option<i64>,
    /// Whether it may have begun before `since`.
    since_or_earlier: bool,
    /// Whether current evidence shows it. Otherwise it is the last known state.
    is_current: bool,
    /// The group that the problem is about.
    group: Option<String>,
    /// The number of findings that this line represents.
    count: usize,
    /// The resource that the finding is about.
    subject: Option<logbus_findings::Subject>,
    evidence: Evidence,
    /// Whether it makes other data unavailable, and so concerns every view.
    is_outage: bool,
}

impl From<Finding> for ClusterProblem {
    fn from(finding: Finding) -> ClusterProblem {
        let is_outage = finding.hides_data();
        let Finding { id, severity, cause, effects, next, evidence, since, is_current, .. } = finding;
        let group = if let logbus_findings::Subject::Group(group) = &id.subject { Some(group.clone()) } else { None };

        ClusterProblem {
            subject: Some(id.subject.clone()),
            id: Some(id),
            level: health_of(severity).into(),
            cause,
            effects,
            fix: next.fix().cloned(),
            next,
            next_pieces: Vec::new(),
            since: since.map(|since| since.ms),
            since_or_earlier: since.is_none_or(|since| since.or_earlier),
            is_current,
            group,
            count: 1,
            evidence,
            is_outage,
        }
    }
}

#[derive(Deserialize)]
pub(super) struct StatusQuery {
    /// A group whose problems are listed even if many others have more lag.
    group: Option<String>,
    /// The kind of a problem that the page has seen, and no longer finds.
    kind: Option<String>,
    /// Its subject, as JSON.
    subject: Option<String>,
}

impl StatusQuery {
    fn finding(&self) -> ApiResult<Option<FindingId>> {
        let Some((kind, subject)) = self.kind.as_ref().zip(self.subject.as_ref()) else { return Ok(None) };
        let kind = Kind::ALL.iter().copied().find(|each| each.name() == kind);
        let id = kind.zip(serde_json::from_str(subject).ok()).map(|(kind, subject)| FindingId { kind, subject });
        id.map(Some).ok_or_else(|| Problem::bad_request("`kind` and `subject` do not name a problem"))
    }
}

/// The verdict on a cluster.
#[derive(Debug, Serialize)]
pub(super) struct Status {
    /// The overall level. It is `ok` only if the data is fresh and complete.
    level: Level,
    /// The problems, worst first.
    problems: Vec<ClusterProblem>,
    /// The reasons why the data is incomplete.
    missing: Vec<String>,
    /// Whether an error is among those reasons.
    has_errors: bool,
    /// The client's error, while no broker can be polled.
    connection_error: Option<String>,
    /// Whether current evidence shows that the problem in the query does not exist.
    #[serde(skip_serializing_if = "Option::is_none")]
    is_cleared: Option<bool>,
    /// The time of the last successful poll of the partitions.
    polled_at: Option<i64>,
    is_stale: bool,
    /// Whether ACLs or grants hide a part of the cluster, so that the level covers only the caller's own topics and groups.
    is_partial: bool,
    cluster_id: String,
    brokers: usize,
    brokers_down: usize,
    topics: usize,
    groups: usize,
    groups_not_known: usize,
    groups_ignored: usize,
    groups_inactive: usize,
    connectors_failed: usize,
    totals: Totals,
}

impl Status {
    fn evaluate(snapshot: &ClusterSnapshot, listed_group: Option<&str>) -> Status {
        let topics = rows::topics(snapshot);
        let (status, groups) = status::Status::with_group_rows(snapshot, Surveys::Required);
        let totals = rows::totals(snapshot, &topics, &groups);

        // An outage is among the problems, and a partial view has its own field.
        let pending = status.overall.unknown_of(UnknownKind::Pending);
        let missing = status.errors().chain(pending).map(|reason| reason.text.clone()).collect();
        let status::Status { findings, overall, .. } = status;

        Status {
            level: Level::of(&overall),
            problems: problems(findings, listed_group),
            missing,
            has_errors: overall.unknown_of(UnknownKind::Error).next().is_some(),
            connection_error: snapshot.seen.failing(Part::Brokers).map(|failing| failing.why.clone()),
            is_cleared: None,
            polled_at: snapshot.seen.last(Part::Partitions),
            is_stale: !snapshot.is_fresh(Part::Partitions),
            is_partial: snapshot.is_partial_view() || overall.unknown_of(UnknownKind::Hidden).next().is_some(),
            cluster_id: snapshot.snapshot.cluster_id.clone(),
            brokers: snapshot.snapshot.brokers.len(),
            brokers_down: totals.silent + totals.fenced,
            topics: topics.len(),
            groups: groups.len(),
            groups_not_known: totals.groups_not_known,
            groups_ignored: snapshot.ignored_groups(),
            groups_inactive: snapshot.inactive_groups().len(),
            connectors_failed: snapshot.all_connectors().filter(|connector| connector.has_failed()).count(),
            totals: totals.into(),
        }
    }

    fn of(state: &ClusterContext, listed_group: Option<&str>) -> Status {
        let mut status = state.data.monitor.read(|snapshot| Status::evaluate(snapshot, listed_group));
        for problem in &mut status.problems {
            problem.next_pieces = next::pieces_about(state, &problem.next, problem.subject.as_ref());
        }
        Status { is_partial: status.is_partial || state.hides_connectors(), ..status }
    }
}

/// Converts findings for display. Of those about groups, it lists the ones with the most lag and those of
/// `listed_group`, and counts the others.
fn problems(mut found: Vec<Finding>, listed_group: Option<&str>) -> Vec<ClusterProblem> {
    let lag = |finding: &Finding| match finding.evidence {
        Evidence::Group { lag, .. } | Evidence::Late { lag, .. } => lag,
        _ => u64::MAX,
    };
    found.sort_rows_by_key(|finding| (finding.urgency(), Reverse(lag(finding))));

    let mut problems: Vec<ClusterProblem> = found.into_iter().map(ClusterProblem::from).collect();

    let mut of_groups = 0;
    let is_folded = |problem: &mut ClusterProblem| {
        of_groups += usize::from(problem.group.is_some());
        problem.group.is_some() && of_groups > MAX_GROUP_PROBLEMS && problem.group.as_deref() != listed_group
    };
    let folded = Vec::from_iter(problems.extract_if(.., is_folded));
    if let Some(worst) = folded.first() {
        problems.push(ClusterProblem {
            id: None,
            level: worst.level,
            cause: format!("{} of groups", plural(folded.len(), "more problem")),
            effects: Vec::new(),
            next: SuggestedCommand::new("lag").into(),
            next_pieces: Vec::new(),
            fix: None,
            since: None,
            since_or_earlier: true,
            is_current: true,
            group: None,
            count: folded.len(),
            subject: None,
            evidence: Evidence::None,
            is_outage: false,
        });
    }
    problems
}

/// Returns the verdict on a cluster.
pub(super) async fn get_status(
    Caller(state): Caller,
    query: Result<Query<StatusQuery>, QueryRejection>,
) -> ApiResult<Json<Status>> {
    let Query(query) = query?;
    let finding = query.finding()?;

    let monitor = &state.data.monitor;
    state.watch().await;
    monitor.keep_checking();

    let is_cleared = finding.map(|id| monitor.read(|snapshot| snapshot.evaluate().clears(&id)));
    Ok(Json(Status { is_cleared, ..Status::of(&state, query.group.as_deref()) }))
}

/// Lists the clusters with their verdicts. It never waits for a poll.
///
/// Every view needs this list first. `?brief` omits the verdicts, which take a while on a large cluster.
pub(super) async fn list_clusters(
    State(daemon): State<Daemon>,
    identity: Identity,
    RawQuery(query): RawQuery,
) -> Json<Value> {
    let is_brief = query.as_deref() == Some("brief");
    let visible = daemon.clusters_of(&identity);
    if !is_brief {
        let callers = visible.iter().filter_map(|managed| ClusterContext::new(managed, identity.clone()).ok());
        let callers: Vec<ClusterContext> = callers.collect();
        futures_util::future::join_all(callers.iter().map(ClusterContext::share_connectors)).await;
    }

    let describe = |managed| {
        let state = match ClusterContext::new(managed, identity.clone()) {
            Ok(state) => state,
            Err(problem) => return json!({"name": managed.config.name, "error": problem.into_message()}),
        };
        if managed.config.polling != Polling::Continuous || identity.kafka_user.is_some() && !state.sees_everything() {
            state.data.monitor.keep_watching();
        }
        if !is_brief {
            // A cluster is not known to be healthy before its first survey.
            state.data.monitor.keep_checking();
        }

        let history = (state.sees_everything() && !is_brief)
            .then(|| managed.recorder.history().points(&Subject::Cluster, SPARKLINE_MS, now_ms()));
        json!({
            "name": managed.config.name,
            "command_options": managed.config.command_options,
            "registry_options": managed.config.registry_options,
            "is_read_only": managed.config.is_read_only(),
            "color": Color::from_properties(&managed.config.properties).ok().flatten().map(Color::name),
            "has_mask": !Mask::from_properties(&managed.config.properties).is_empty(),
            "has_read_only_profile": managed.config.is_read_only(),
            "access": access(&state.grants),
            "connect_options": state.connect_options(),
            "has_connect": state.visible_connect().is_some(),
            "has_registry": managed.registry.is_some() || !matches!(*managed.external_registry.read(), Ok(None)),
            "status": (!is_brief).then(|| Status::of(&state, None)),
            "history": history,
        })
    };
    Json(json!({"clusters": visible.into_iter().map(describe).collect::<Vec<_>>()}))
}

/// Returns what the caller may do with at least one resource, and their role on the whole cluster, so that the console offers only that.
fn access(grants: &Grants) -> Value {
    let on_cluster = |role: &Role| grants.allow(Privilege::Change(*role), Resource::Cluster);
    let cluster_role = [Role::Admin, Role::Operator, Role::Viewer].into_iter().find(on_cluster);
    json!({
        "role": grants.highest_role(),
        "cluster_role": cluster_role,
        "can_read_records": grants.allow_somewhere(Privilege::ReadRecords),
        "can_read_traces": grants.show_traces(None),
        "can_produce": grants.allow_somewhere(Privilege::Produce),
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use logbus_watch::inventory::survey::{self, SurveyResult};
    use logbus_watch::parts::{Brokers, Groups, Node, PartData, Poll, Sizes};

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
            snapshot.apply(Poll::new(part, 0, 1_000, Ok(data)));
        }
        assert_eq!(level(&snapshot), Level::NotKnown, "before the first survey");
        survey::apply(&mut snapshot, SurveyResult { expires_ms: i64::MAX, survey: Some(Arc::default()), error: None });
        assert_eq!(level(&snapshot), Level::Ok);
        snapshot.now = 60_000;
        assert_eq!(level(&snapshot), Level::NotKnown, "while polls hang");
    }
}
