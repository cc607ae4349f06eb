//! Charts and events. The history was recorded with the daemon's own principal, so a caller whom ACLs or grants
//! restrict gets only the parts about what they can describe.

use axum::Json;
use axum::extract::Query;
use axum::extract::rejection::QueryRejection;
use serde::Deserialize;
use serde_json::{Value, json};

use super::view;
use crate::clusters::{Caller, ClusterContext};
use crate::history::{MAX_SERIES, RETENTION_MS, Subject};
use crate::{ApiResult, Problem};
use logbus_grants::{Privilege, Resource};
use logbus_model::Warning;
use logbus_model::acl::Operation;
use logbus_watch::events::Incident;
use logbus_watch::poller::now_ms;

/// The subject of a chart, which defaults to the cluster.
#[derive(Debug, Deserialize)]
pub(super) struct HistoryQuery {
    span_ms: i64,
    broker: Option<i32>,
    topic: Option<String>,
    group: Option<String>,
}

pub(super) async fn get_history(
    Caller(state): Caller,
    query: Result<Query<HistoryQuery>, QueryRejection>,
) -> ApiResult<Json<Value>> {
    let Query(HistoryQuery { span_ms, broker, topic, group }) = query?;
    if !(1..=RETENTION_MS).contains(&span_ms) {
        return Err(Problem::bad_request(format!("invalid span_ms {span_ms}: must be between 1 and {RETENTION_MS}")));
    }
    let subject = broker.map(Subject::Broker).or(topic.map(Subject::Topic)).or(group.map(Subject::Group));
    let subject = subject.unwrap_or(Subject::Cluster);
    authorize(&state, &subject).await?;
    let recorder = &state.managed.recorder;
    let now = now_ms();
    if reads_hidden_topic(&state, &subject) {
        let missing =
            "The history of this group is not shown, because it includes topics that your grants do not cover.";
        return Ok(Json(json!({"now": now, "series": {}, "missing": missing})));
    }
    let history = recorder.history();
    let series = history.points(&subject, span_ms, now);
    let missing = (series.is_empty() && history.is_full())
        .then(|| format!("There is no history for this, because the limit of {MAX_SERIES} series is reached."));
    let warning = recorder.save_error().map(|error| {
        Warning::convenience(format!("A restart would lose this history, because it cannot be saved: {error}"))
    });
    Ok(Json(json!({"now": now, "series": series, "missing": missing, "warning": warning})))
}

/// Returns whether a group's recorded totals would differ from those that the caller sees.
fn reads_hidden_topic(state: &ClusterContext, subject: &Subject) -> bool {
    let Subject::Group(id) = subject else { return false };
    state.managed.own.monitor.read(|all| {
        let mut offsets = all.snapshot.groups.iter().filter(|group| group.id == *id).flat_map(|group| &group.offsets);
        offsets.any(|offset| !state.grants.show(Resource::Topic(&offset.topic)))
    })
}

async fn authorize(state: &ClusterContext, subject: &Subject) -> ApiResult<()> {
    let resource = match subject {
        Subject::Cluster | Subject::Broker(_) => Resource::Cluster,
        Subject::Topic(name) => Resource::Topic(name),
        Subject::Group(id) => Resource::Group(id),
    };
    state.check(Privilege::See, resource)?;
    let is_visible = match subject {
        _ if state.sees_everything() => true,
        Subject::Cluster | Subject::Broker(_) => return state.authorize_cluster(Operation::Describe).await,
        Subject::Topic(name) => view(state, |seen| seen.snapshot.topics.iter().any(|topic| topic.name == *name)).await,
        Subject::Group(id) => view(state, |seen| seen.snapshot.groups.iter().any(|group| group.id == *id)).await,
    };
    if is_visible { Ok(()) } else { Err(Problem::forbidden("you are not authorized to describe this resource")) }
}

/// Returns the latest events, newest first.
pub(super) async fn recent_events(state: &ClusterContext, limit: usize) -> Vec<Incident> {
    if state.sees_everything() {
        state.data.monitor.keep_watching();
        return state.managed.recorder.history().events().take(limit).cloned().collect();
    }
    // Events name topics and groups, so this caller gets only those of their own snapshot.
    view(state, |snapshot| snapshot.incidents.iter().rev().take(limit).cloned().collect()).await
}

pub(super) async fn list_events(Caller(state): Caller) -> Json<Vec<Incident>> {
    Json(recent_events(&state, usize::MAX).await)
}
