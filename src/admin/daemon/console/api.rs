//! The console's API. It is shaped for the views and changes with them; scripts should use the REST API.
//!
//! Views are served from the monitor's snapshot, so they load at once even while the cluster does not respond. Times are
//! in milliseconds since the epoch.

mod actions;
mod alerts;
mod brokers;
mod connectors;
mod explanation;
mod groups;
mod history;
mod load;
mod next;
mod operations;
mod overview;
mod records;
mod schemas;
mod status;
mod topic_access;
mod topics;

use std::time::Duration;

use axum::Router;
use axum::http::StatusCode;

use crate::clusters::ClusterContext;
use crate::http::routing::{get, post};
use crate::{Daemon, Problem};
use logbus_client::{ClientError, ErrorKind};
use logbus_watch::ClusterSnapshot;
use logbus_watch::parts::Part;
use logbus_watch::status::{Status, Surveys};

/// Maximum time that a view waits for data that the snapshot does not have.
const DETAILS_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the routes below `/api`.
pub(crate) fn router() -> Router<Daemon> {
    Router::new()
        .route("/clusters", get(status::list_clusters))
        .route("/clusters/{name}/status", get(status::get_status))
        .route("/clusters/{name}/overview", get(overview::get_overview))
        .route("/clusters/{name}/brokers", get(brokers::list_brokers))
        .route("/clusters/{name}/brokers/{id}/log-dirs", get(brokers::list_log_dirs))
        .route("/clusters/{name}/broker-load", get(load::list_broker_loads))
        .route("/clusters/{name}/clients", get(load::list_clients))
        .route("/clusters/{name}/quorum", get(brokers::get_quorum))
        .route("/clusters/{name}/topics", get(topics::list_topics))
        .route("/clusters/{name}/topics/{topic}", get(topics::get_topic))
        .route("/clusters/{name}/topics/{topic}/producers", get(topic_access::list_producers))
        .route("/clusters/{name}/topics/{topic}/acls", get(topic_access::list_acls))
        .route("/clusters/{name}/topics/{topic}/example", get(schemas::get_example))
        .route("/clusters/{name}/partitions", get(topics::list_partitions))
        .route("/clusters/{name}/groups", get(groups::list_groups))
        .route("/clusters/{name}/group", get(groups::get_group))
        .route("/clusters/{name}/group/members", get(groups::list_members))
        .route("/clusters/{name}/group/explanation", get(explanation::explain_group))
        .route("/clusters/{name}/reassignments", get(operations::list_reassignments))
        .route("/clusters/{name}/transactions", get(operations::list_transactions))
        .route("/clusters/{name}/connectors", get(connectors::list_connectors))
        .route("/clusters/{name}/connector/traces", get(connectors::get_traces))
        .route("/clusters/{name}/connector/validate", post(connectors::validate))
        .route("/clusters/{name}/connector-plugins", get(connectors::list_plugins))
        .route("/clusters/{name}/connector-plugin", get(connectors::list_plugin_keys))
        .route("/clusters/{name}/subjects", get(schemas::list_subjects))
        .route("/clusters/{name}/subject-names", get(schemas::list_subject_names))
        .route("/clusters/{name}/subject", get(schemas::get_subject))
        .route("/clusters/{name}/subject/check", post(schemas::check_schema))
        .route("/clusters/{name}/deleted-subjects", get(schemas::list_deleted_subjects))
        .route("/clusters/{name}/history", get(history::get_history))
        .route("/clusters/{name}/events", get(history::list_events))
        .merge(actions::router())
        .merge(alerts::router())
        .merge(records::router())
}

/// Builds a view from the caller's snapshot, which is kept fresh for as long as views are requested.
async fn view<T>(state: &ClusterContext, build: impl FnOnce(&ClusterSnapshot) -> T) -> T {
    state.data.monitor.watch().await;
    state.data.monitor.read(build)
}

/// Fetches details directly from the cluster, with a short timeout.
async fn details<T>(what: &str, fetch: impl Future<Output = Result<T, ClientError>>) -> Result<T, Problem> {
    match tokio::time::timeout(DETAILS_TIMEOUT, fetch).await {
        Ok(Ok(found)) => Ok(found),
        Ok(Err(error)) if matches!(error.kind(), ErrorKind::Denied | ErrorKind::Unsupported | ErrorKind::Absent) => {
            Err(error.into())
        }
        Ok(Err(error)) => Err(unavailable(format!("cannot fetch {what}: {error}"))),
        Err(_) => Err(unavailable(format!("cannot fetch {what}: no response within {} s", DETAILS_TIMEOUT.as_secs()))),
    }
}

/// Replaces the error for a resource that is not in a partial view with 403, if `check` shows that ACLs hide it.
async fn unless_denied<T>(
    state: &ClusterContext,
    found: Result<T, Problem>,
    check: impl Future<Output = Result<(), ClientError>>,
) -> Result<T, Problem> {
    if found.is_err()
        && state.data.monitor.read(ClusterSnapshot::is_partial_view)
        && let Ok(Err(error)) = tokio::time::timeout(DETAILS_TIMEOUT, check).await
        && error.kind() == ErrorKind::Denied
    {
        return Err(error.into());
    }
    found
}

/// Returns the error for something that is not in the snapshot. Only fresh data proves that it does not exist.
fn not_in_snapshot(snapshot: &ClusterSnapshot, part: Part, what: &str) -> Problem {
    if snapshot.is_fresh(part) && Status::of(snapshot, Surveys::Optional).missing_data().next().is_none() {
        return Problem::not_found(format!("{what} does not exist, or you are not authorized to describe it"));
    }
    unavailable(format!("{what} is not in the last known state, which is incomplete"))
}

fn unavailable(message: String) -> Problem {
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, 50301, message)
}
