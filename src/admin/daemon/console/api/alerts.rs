//! A cluster's alerts and deliveries, test messages and mutes.

use axum::extract::rejection::{JsonRejection, PathRejection};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get, post};
use axum::{Extension, Json, Router};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::access::audit::AuditNote;
use crate::clusters::{Caller, ClusterContext};
use crate::{ApiResult, Daemon, Problem};
use logbus_alerts::{Alerter, Mute, Report};
use logbus_findings::{FindingId, Subject};
use logbus_model::acl::Operation;
use logbus_ops::times::{parse_duration, parse_time, rfc3339};
use logbus_watch::ClusterSnapshot;
use logbus_watch::poller::now_ms;

pub(super) fn router() -> Router<Daemon> {
    Router::new()
        .route("/clusters/{name}/alerts", get(list_alerts))
        .route("/clusters/{name}/alerts/test", post(send_test))
        .route("/clusters/{name}/alerts/mutes", post(add_mute))
        .route("/clusters/{name}/alerts/mutes/{id}", delete(end_mute))
}

async fn list_alerts(State(daemon): State<Daemon>, Caller(state): Caller) -> ApiResult<Json<Value>> {
    let is_in_broker = daemon.config().node_metrics.is_some();
    Ok(Json(json!({"report": visible_report(&state).await?, "is_in_broker": is_in_broker})))
}

/// Returns what the caller may see of the alerts, which were found with the daemon's own principal. This is the only
/// way in which alerts and deliveries reach a response.
async fn visible_report(state: &ClusterContext) -> ApiResult<Option<Report>> {
    let Some(alerter) = &state.managed.alerter else { return Ok(None) };
    let mut report = alerter.report();
    if !state.sees_everything() {
        state.authorize_cluster(Operation::Describe).await?;
        state.watch().await;
        state.data.monitor.read(|snapshot| report.retain(|id| is_visible(snapshot, id)));
    }
    Ok(Some(report))
}

/// Returns whether the resource of a finding is in the caller's own snapshot.
fn is_visible(seen: &ClusterSnapshot, id: &FindingId) -> bool {
    match &id.subject {
        Subject::Cluster | Subject::Broker(_) => true,
        Subject::Group(name) => seen.snapshot.groups.iter().any(|group| group.id == *name),
        Subject::Partition(name, _) => seen.snapshot.topics.iter().any(|topic| topic.name == *name),
        Subject::Connector(_) => seen.connectors().is_some(),
        Subject::Transaction(_) => false,
    }
}

/// Returns the alerter for a change. No broker sees such a change, so the ACL that it stands for is checked here.
async fn alerter(state: &ClusterContext) -> ApiResult<&Alerter> {
    state.authorize_cluster(Operation::Alter).await?;
    let missing = || Problem::not_found("this cluster has no alert receiver: start logbus admin with --alert-webhook");
    state.managed.alerter.as_deref().ok_or_else(missing)
}

fn audited(change: String, response: impl IntoResponse) -> Response {
    (Extension(AuditNote::Change(change)), response).into_response()
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TestRequest {
    receiver: String,
}

async fn send_test(Caller(state): Caller, body: Result<Json<TestRequest>, JsonRejection>) -> ApiResult<Response> {
    let Json(TestRequest { receiver }) = body?;
    let result = alerter(&state).await?.test(&receiver).await;
    let result = result.ok_or_else(|| Problem::not_found("this cluster has no alert receiver with that name"))?;
    let response = result.map(|()| Json(json!({"receiver": receiver}))).map_err(|error| {
        Problem::new(StatusCode::BAD_GATEWAY, 502, format!("cannot send a test to receiver {receiver}: {error}"))
    });
    Ok(audited(format!("send a test alert to receiver {receiver}"), response))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct MuteRequest {
    duration: String,
    #[serde(default)]
    start: String,
    #[serde(default)]
    findings: String,
    #[serde(default)]
    reason: String,
}

async fn add_mute(Caller(state): Caller, body: Result<Json<MuteRequest>, JsonRejection>) -> ApiResult<Response> {
    let Json(MuteRequest { duration, start, findings, reason }) = body?;
    let (alerter, now) = (alerter(&state).await?, now_ms());
    let duration = parse_duration(duration.trim()).map_err(Problem::bad_request)?;
    let starts_at = if start.is_empty() { now } else { parse_time(&start, now).map_err(Problem::bad_request)? };
    let mute = Mute::new(findings.trim(), starts_at, duration, reason.trim(), now).map_err(Problem::bad_request)?;
    let mute = alerter.mute(Mute { user: state.identity.user.clone(), ..mute }).await.map_err(Problem::bad_request)?;
    Ok(audited(format!("add {}", describe(&mute)), (StatusCode::CREATED, Json(mute))))
}

async fn end_mute(Caller(state): Caller, path: Result<Path<(String, u64)>, PathRejection>) -> ApiResult<Response> {
    let Path((_, id)) = path?;
    let mute = alerter(&state).await?.unmute(id).await;
    let mute = mute.ok_or_else(|| Problem::not_found(format!("mute {id} does not exist, or has already ended")))?;
    Ok(audited(format!("end {}", describe(&mute)), StatusCode::NO_CONTENT))
}

fn describe(Mute { id, findings, starts_at, ends_at, reason, .. }: &Mute) -> String {
    let alerts = findings.as_ref().map_or_else(|| "all alerts".to_owned(), |pattern| format!("the alerts {pattern}"));
    let colon = if reason.is_empty() { "" } else { ": " };
    format!("mute {id} of {alerts} from {} to {}{colon}{reason}", rfc3339(*starts_at), rfc3339(*ends_at))
}
