//! Liveness (`/healthz`), readiness (`/readyz`) and cluster health endpoints.

use std::time::Duration;

use axum::Json;
use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};

use super::cluster::{ClusterPath, cluster_id_of, resolve_cluster};
use super::resource::{Base, Resource};
use crate::Daemon;
use crate::clusters::Caller;
#[cfg(test)]
use crate::error::ErrorBody;
use crate::error::{ApiResult, Problem};
use logbus_client::Topics;
use logbus_findings::{Check, CheckId, LatencyLimit, Reach, Thresholds};
use logbus_ops::evidence::Evidence;
use logbus_ops::health::Level;
use logbus_watch::ClusterSnapshot;
use logbus_watch::diagnosis::{Request, diagnose_from};
use logbus_watch::document::Finding;
use logbus_watch::poller::now_ms;

/// Timeout of the readiness check. Orchestrators probe every few seconds and time out after one to five.
const READY_TIMEOUT: Duration = Duration::from_secs(2);

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The response to a successful probe.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct Health {
    /// Always `ok`. Failures have another HTTP status.
    status: &'static str,
}

const OK: Json<Health> = Json(Health { status: "ok" });

/// Checks that the process is alive.
#[cfg_attr(test, utoipa::path(get, path = "/healthz", tag = "Health", responses((status = 200, body = Health))))]
pub(crate) async fn healthz() -> Json<Health> {
    OK
}

/// Checks that the process is ready. In a broker, this means that its listener responds, its writes complete, it is
/// not demoted, and there is an active controller. `logbus admin` is ready even while its clusters are down.
#[cfg_attr(test, utoipa::path(get, path = "/readyz", tag = "Health", responses(
    (status = 200, body = Health), (status = 503, body = ErrorBody))))]
pub(crate) async fn readyz(State(daemon): State<Daemon>) -> ApiResult<Json<Health>> {
    // A daemon that runs on its own is needed most while a cluster is down.
    let ([managed], Some(node)) = (daemon.clusters(), &daemon.config().node_metrics) else { return Ok(OK) };
    // Probes do not authenticate, and the reason may reveal broker addresses.
    let shows_reason = !daemon.requires_credentials();
    let unready = |reason: &str| {
        let text = if shows_reason { format!("not ready: {reason}") } else { "not ready".to_owned() };
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, 503, text)
    };

    if let Some(reason) = node.unready_reason() {
        return Err(unready(&reason));
    }
    match tokio::time::timeout(READY_TIMEOUT, Evidence::leader_now(&managed.config.client)).await {
        Err(_) => Err(unready(&format!("no active controller responded within {} s", READY_TIMEOUT.as_secs()))),
        Ok(Err(e)) => Err(unready(&e.to_string())),
        Ok(Ok(Err(reason))) => Err(unready(&reason)),
        Ok(Ok(Ok(_))) => Ok(OK),
    }
}

/// The health of a cluster, as reported by `logbus health`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ClusterHealth {
    cluster_id: String,
    /// The overall level: the first that applies of `fail`, `unknown`, `warn` and `ok`.
    level: &'static str,
    /// The checks, worst first.
    checks: Vec<HealthCheck>,
    /// The problems, grouped by cause, worst first.
    findings: Vec<Finding>,
}

/// The result of one health check.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct HealthCheck {
    /// The stable ID of the check, such as `under-replicated`.
    #[cfg_attr(test, schema(value_type = String))]
    id: CheckId,
    /// The name of the check, such as `under-replicated partitions`.
    check: &'static str,
    level: &'static str,
    /// The measured value, or null if the cluster does not report it.
    value: Option<f64>,
    /// The threshold of the check.
    limit: f64,
    /// The affected resources, or the reason why there is no value.
    detail: String,
    /// The next step: a command that starts with `logbus`, or else a sentence of advice.
    next: Option<String>,
}

impl From<Check> for HealthCheck {
    fn from(check: Check) -> HealthCheck {
        HealthCheck {
            id: check.id,
            check: check.title(),
            level: level_name(check.level),
            value: check.value,
            limit: check.limit,
            detail: check.detail,
            next: check.next.map(|next| next.to_string()),
        }
    }
}

const fn level_name(level: Level) -> &'static str {
    match level {
        Level::Fail => "fail",
        Level::Warn => "warn",
        Level::Ok => "ok",
        Level::Unknown => "unknown",
    }
}

/// Overrides for the daemon's thresholds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub(crate) struct LimitsQuery {
    /// Maximum lag of a group on a topic, in records.
    #[cfg_attr(test, param(minimum = 0, example = 100_000))]
    lag: Option<i32>,
    /// Maximum 99th percentile of request latency, in milliseconds. Without it, a few slow responses are tolerated.
    #[cfg_attr(test, param(minimum = 0, example = 100))]
    p99_ms: Option<i32>,
    /// Maximum disk usage, in percent.
    #[cfg_attr(test, param(minimum = 0, example = 85))]
    disk_percent: Option<i32>,
}

impl LimitsQuery {
    fn apply_to(self, mut thresholds: Thresholds) -> ApiResult<Thresholds> {
        let all = [self.lag, self.p99_ms, self.disk_percent];
        if let Some(limit) = all.into_iter().flatten().find(|limit| *limit < 0) {
            return Err(Problem::bad_request(format!("invalid threshold {limit}: must be 0 or greater")));
        }

        if let Some(lag) = self.lag {
            thresholds.limits.lag = u64::from(lag.unsigned_abs());
            thresholds.lag_reach = Reach::All;
        }
        if let Some(p99_ms) = self.p99_ms {
            thresholds.limits.p99_ms = f64::from(p99_ms);
            thresholds.latency_limit = LatencyLimit::Chosen;
        }
        if let Some(percent) = self.disk_percent {
            thresholds.limits.disk_percent = f64::from(percent);
        }
        Ok(thresholds)
    }
}

/// Runs the cluster health checks.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/health", operation_id = "judge",
    tag = "Health", params(ClusterPath, LimitsQuery),
    responses((status = 200, body = Resource<ClusterHealth>), (status = 404, body = ErrorBody))))]
pub(crate) async fn check_health(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<ClusterPath>, PathRejection>,
    limits: Result<Query<LimitsQuery>, QueryRejection>,
) -> ApiResult<Json<Resource<ClusterHealth>>> {
    let (Path(path), Query(limits)) = (path?, limits?);
    let thresholds = limits.apply_to(state.managed.config.thresholds)?;
    let (cluster, _) = resolve_cluster(&state, &base, cluster_id_of(&path), Topics::None).await?;
    let mut polled = state.data.monitor.read(ClusterSnapshot::clone);
    polled.set_connectors(None);
    let connect = state.connect_clusters().await.unwrap_or_else(|why| {
        polled.take_connectors(None, Err(why), now_ms());
        None
    });

    let request = Request {
        thresholds,
        policy: state.managed.config.lag_policy.clone(),
        probing: state.data.monitor.health.probing(),
        connect: connect.map(|clusters| clusters.with_timeout(CONNECT_TIMEOUT)),
        ..Request::default()
    };
    let evaluation = diagnose_from(&state.cluster, &request, polled).await?.evaluation;

    let data = ClusterHealth {
        cluster_id: cluster_id_of(&path).to_owned(),
        level: level_name(evaluation.overall(false).level),
        checks: evaluation.checks.into_iter().map(HealthCheck::from).collect(),
        findings: evaluation.findings.into_iter().map(Finding::of).collect(),
    };
    Ok(Json(Resource::new("KafkaClusterHealth", &cluster.join("health"), data)))
}
