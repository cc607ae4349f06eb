//! A cluster's alerts and deliveries, test messages and mutes.

use axum::extract::rejection::{JsonRejection, PathRejection};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json, Router};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::access::audit::AuditNote;
use crate::clusters::{Caller, ClusterContext};
use crate::http::routing::{delete, get, post};
use crate::{ApiResult, Daemon, Problem};
use logbus_alerts::{Alerter, FindingPattern, Mute, MutedSubject, Report};
use logbus_findings::{FindingId, Subject};
use logbus_grants::{Privilege, Resource, Role};
use logbus_model::acl::Operation;
use logbus_ops::times::{parse_duration, parse_time, rfc3339};
use logbus_watch::ClusterSnapshot;
use logbus_watch::poller::now_ms;

const OPERATE: Privilege = Privilege::Change(Role::Operator);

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
        state.data.monitor.read(|snapshot| {
            report.retain(|id| is_visible(snapshot, id));
            if state.grants.is_partial() {
                let evaluation = snapshot.evaluate();
                let findings = [evaluation.findings, evaluation.effects].concat();
                report.retain_own(|subject| allows(state, Privilege::See, subject), &findings);
            }
        });
    }
    Ok(Some(report))
}

/// Returns whether the resource of a finding is in the caller's own snapshot.
fn is_visible(seen: &ClusterSnapshot, id: &FindingId) -> bool {
    match &id.subject {
        Subject::Cluster | Subject::Broker(_) => true,
        Subject::Group(name) => seen.snapshot.groups.iter().any(|group| group.id == *name),
        Subject::Topic(name) | Subject::Partition(name, _) => {
            seen.snapshot.topics.iter().any(|topic| topic.name == *name)
        }
        Subject::Connector(_) | Subject::ConnectCluster(_) => seen.connectors().is_some(),
        Subject::Transaction(_) | Subject::Client(_) => false,
    }
}

/// Returns whether the caller's grants allow a privilege on a finding's group, topic or connector.
fn allows(state: &ClusterContext, privilege: Privilege, subject: &Subject) -> bool {
    let resource = match subject {
        Subject::Group(name) => Resource::Group(name),
        Subject::Topic(topic) | Subject::Partition(topic, _) => Resource::Topic(topic),
        Subject::Connector(id) => {
            let has_several = !state.managed.config.all_connect_options().contains_key("");
            let parts = id.split_once('/').filter(|_| has_several);
            parts.map_or(Resource::Connector(None, id), |(cluster, name)| Resource::Connector(Some(cluster), name))
        }
        _ => Resource::Cluster,
    };
    state.grants.allow(privilege, resource)
}

/// Returns the resources that a team's mute is limited to, or none for an operator of the whole cluster.
fn own_subjects(state: &ClusterContext, mute: &Mute) -> ApiResult<Vec<MutedSubject>> {
    if state.grants.allow(OPERATE, Resource::Cluster) {
        return Ok(Vec::new());
    }
    let name = mute.findings.as_ref().and_then(FindingPattern::subject).filter(|name| !name.contains(['*', '?']));
    let partition =
        name.and_then(|name| name.rsplit_once('-')).and_then(|(t, p)| Some((t.to_owned(), p.parse().ok()?)));
    let named =
        name.into_iter().flat_map(|name| [Subject::Group(name.to_owned()), Subject::Connector(name.to_owned())]);
    let clusters = state.managed.config.all_connect_options().into_keys().filter(|cluster| !cluster.is_empty());
    let in_clusters = clusters.filter_map(|cluster| Some(Subject::Connector(format!("{cluster}/{}", name?))));
    let subjects = named.chain(in_clusters).chain(partition.map(|(topic, index)| Subject::Partition(topic, index)));
    let own = Vec::from_iter(subjects.filter(|subject| allows(state, OPERATE, subject)).map(MutedSubject));
    if own.is_empty() {
        return Err(Problem::forbidden(
            "you can mute only the alerts of a group, connector or partition on which you have the operator role; name \
             one, as in *:billing",
        ));
    }
    Ok(own)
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
    let alerter = alerter(&state).await?;
    let now = now_ms();
    let duration = parse_duration(duration.trim()).map_err(Problem::bad_request)?;
    let starts_at = if start.is_empty() { now } else { parse_time(&start, now).map_err(Problem::bad_request)? };
    let mute = Mute::new(findings.trim(), starts_at, duration, reason.trim(), now).map_err(Problem::bad_request)?;
    let user = state.identity.user.clone();
    let only = own_subjects(&state, &mute)?;
    let mute = alerter.mute(Mute { user, only, ..mute }).await.map_err(Problem::bad_request)?;
    Ok(audited(format!("add {}", describe(&mute)), (StatusCode::CREATED, Json(mute))))
}

async fn end_mute(Caller(state): Caller, path: Result<Path<(String, u64)>, PathRejection>) -> ApiResult<Response> {
    let Path((_, id)) = path?;
    let may_end = |mute: &Mute| {
        state.grants.allow(OPERATE, Resource::Cluster)
            || !mute.only.is_empty() && mute.only.iter().all(|only| allows(&state, OPERATE, &only.0))
    };
    let alerter = alerter(&state).await?;
    // Another team's mute looks like one that does not exist.
    let is_own = alerter.report().mutes.iter().any(|mute| mute.id == id && may_end(mute));
    let mute = if is_own { alerter.unmute(id).await } else { None };
    let mute = mute.ok_or_else(|| Problem::not_found(format!("mute {id} does not exist, or has already ended")))?;
    Ok(audited(format!("end {}", describe(&mute)), StatusCode::NO_CONTENT))
}

fn describe(Mute { id, findings, starts_at, ends_at, reason, .. }: &Mute) -> String {
    let alerts = findings.as_ref().map_or_else(|| "all alerts".to_owned(), |pattern| format!("the alerts {pattern}"));
    let colon = if reason.is_empty() { "" } else { ": " };
    format!("mute {id} of {alerts} from {} to {}{colon}{reason}", rfc3339(*starts_at), rfc3339(*ends_at))
}
