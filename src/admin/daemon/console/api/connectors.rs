//! The connectors of a cluster's Kafka Connect. The client has already masked their secrets.

use axum::extract::Query;
use axum::extract::rejection::{JsonRejection, QueryRejection};
use axum::response::{IntoResponse as _, Response};
use axum::{Extension, Json};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::access::audit::AuditNote;
use crate::actions::limits;
use crate::actions::request::Request;
use crate::clusters::{Caller, ClusterContext};
use crate::{ApiResult, Problem};
use logbus_actions::ActionError;
use logbus_connect::{ConnectError, ConnectorRef, Plugin, PluginKey};
use logbus_findings::connectors::health;
use logbus_grants::Resource;
use logbus_model::acl::Operation;
use logbus_records::Mask;

pub(super) async fn list_connectors(Caller(state): Caller) -> ApiResult<Json<Value>> {
    state.authorize_connectors().await?;
    state.share_connectors().await;
    let monitor = &state.data.monitor;
    monitor.keep_watching();
    let describe = |connector: ConnectorRef<'_>| {
        let problem = health::problem(connector).map(|found| json!({"level": found.level, "text": found.text}));
        json!({"connector": connector, "group": connector.group(), "problem": problem})
    };
    monitor.read(|snapshot| {
        let connect = snapshot.connectors().ok_or_else(|| Problem::not_found("this cluster has no Connect URL"))?;
        let outages = snapshot.connect_outages();
        let is_known = |name: &str| outages.iter().all(|outage| outage.connect_cluster.as_deref() != Some(name));
        let clusters = connect.by_cluster().filter_map(|(name, _)| name);
        Ok(Json(json!({
            "rows": Vec::from_iter(snapshot.all_connectors().map(describe)),
            "is_known": outages.is_empty(),
            "missing": Vec::from_iter(outages.iter().map(health::Outage::text)),
            "connect_clusters": Vec::from_iter(clusters.map(|name| json!({"name": name, "is_known": is_known(name)}))),
        })))
    })
}

#[derive(Deserialize)]
pub(super) struct NameQuery {
    /// The connector, or the plugin's class.
    name: String,
    connect_cluster: Option<String>,
}

/// Fetches the stack traces of a connector. They can quote records of any topic, and no mask can be applied to them.
pub(super) async fn get_traces(
    Caller(state): Caller,
    query: Result<Query<NameQuery>, QueryRejection>,
) -> ApiResult<Json<Value>> {
    let Query(NameQuery { name, connect_cluster }) = query?;
    let denial = |reason: &str| Problem::forbidden(format!("a stack trace can quote records, {reason}"));
    if !state.grants.show_traces(None) {
        return Err(denial("so it needs `read_records` on the whole cluster, or `read_traces` on the connector"));
    }
    if !Mask::from_properties(&state.managed.config.properties).is_empty() {
        return Err(denial("and this cluster hides some of their fields; see the worker's log"));
    }
    state.authorize_connectors().await?;
    // The topics of a connector are not always known. With Alter, a principal can give itself Read on all.
    state.authorize_cluster(Operation::Alter).await.map_err(|problem| match problem.status().as_u16() {
        403 => denial("so it needs an ACL that allows Alter on the cluster"),
        _ => problem,
    })?;
    let client = state.connect_client(connect_cluster.as_deref())?;
    if !state.grants.show_traces(Some(Resource::Connector(client.cluster(), &name))) {
        return Err(denial("and no grant of yours has `read_traces` on this connector"));
    }
    let connector = client.connector_with_traces(&name).await.map_err(ActionError::from)?;
    let of_tasks = connector.tasks.iter().map(|task| (Some(task.id), &task.trace));
    let traces = [(None, &connector.trace)].into_iter().chain(of_tasks);
    let traces = traces.filter_map(|(task, trace)| Some(json!({"task": task, "trace": trace.as_ref()?})));
    Ok(Json(json!({"cause": connector.cause, "traces": Vec::from_iter(traces)})))
}

#[derive(Deserialize)]
pub(super) struct ClusterQuery {
    connect_cluster: Option<String>,
}

pub(super) async fn list_plugins(
    Caller(state): Caller,
    query: Result<Query<ClusterQuery>, QueryRejection>,
) -> ApiResult<Json<Vec<Plugin>>> {
    state.authorize_connectors().await?;
    let client = state.connect_client(query?.connect_cluster.as_deref())?;
    Ok(Json(client.plugins(false).await.map_err(ActionError::from)?))
}

pub(super) async fn list_plugin_keys(
    Caller(state): Caller,
    query: Result<Query<NameQuery>, QueryRejection>,
) -> ApiResult<Json<Vec<PluginKey>>> {
    let Query(NameQuery { name, connect_cluster }) = query?;
    state.authorize_connectors().await?;
    let client = state.connect_client(connect_cluster.as_deref())?;
    Ok(Json(client.plugin_keys(&name).await.map_err(ActionError::from)?))
}

/// Returns the invalid keys of the action `create_connector` or `update_connector`.
pub(super) async fn validate(caller: ApiResult<Caller>, body: Result<Json<Request>, JsonRejection>) -> Response {
    let validated = async { invalid_keys(&caller?.0, &body?.0).await };
    (Extension(AuditNote::Preview), validated.await.map(Json)).into_response()
}

async fn invalid_keys(state: &ClusterContext, action: &Request) -> ApiResult<Value> {
    // A plugin may validate a config by sending its secrets to the address in it, so this needs what the change needs.
    // The rule of the route requires the admin role.
    state.cluster.config().guard.check_change("validating a connector's config")?;
    state.authorize_cluster(Operation::Alter).await?;
    limits::check(action).map_err(Problem::bad_request)?;
    let client = state.connect_client(action.connect_cluster())?;
    let result = match action {
        Request::CreateConnector(edit) => edit.creation().validate(&client).await.map(drop),
        Request::UpdateConnector(edit) => edit.update().validate(&client).await.map(drop),
        _ => return Err(Problem::bad_request("expected the action create_connector or update_connector")),
    };
    match result {
        Ok(()) => Ok(json!({"invalid_keys": []})),
        Err(ConnectError::InvalidConfig { keys, .. }) => Ok(json!({"invalid_keys": keys})),
        Err(error) => Err(ActionError::from(error).into()),
    }
}
