//! Cluster and broker endpoints under `/v3/clusters`.

use std::collections::HashSet;
use std::time::Duration;

use axum::Json;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::evidence::lacking;
use super::resource::{Base, Collection, Relationship, Resource, ResourcePath};
use crate::Daemon;
use crate::access::Identity;
use crate::clusters::{Caller, ClusterContext};
#[cfg(test)]
use crate::error::ErrorBody;
use crate::error::{ApiResult, Problem};
use logbus_client::{Broker, Metadata, Topics};

/// The path of all reassignments, below a cluster.
pub(super) const ALL_REASSIGNMENTS: &str = "topics/-/partitions/-/reassignment";
/// Maximum time that the list of several clusters waits for one of them.
const LIST_TIMEOUT: Duration = Duration::from_secs(1);

/// Path parameters of a cluster.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Path))]
pub(crate) struct ClusterPath {
    /// The cluster id.
    cluster_id: String,
}

/// Path parameters of a broker.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Path))]
pub(crate) struct BrokerPath {
    /// The cluster id.
    pub cluster_id: String,
    /// The broker's `node.id`.
    pub broker_id: i32,
}

/// A cluster.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ClusterData {
    /// The cluster id.
    cluster_id: String,
    /// The broker that is reported to clients as the controller, or null if there is none.
    controller: Option<Relationship>,
    acls: Relationship,
    brokers: Relationship,
    consumer_groups: Relationship,
    topics: Relationship,
    broker_configs: Relationship,
    partition_reassignments: Relationship,
}

/// A broker.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct BrokerData {
    cluster_id: String,
    /// The broker's `node.id`.
    broker_id: i32,
    /// The advertised host.
    host: String,
    /// The advertised port.
    port: i32,
    /// The broker's `broker.rack`.
    rack: Option<String>,
    configs: Relationship,
    partition_replicas: Relationship,
}

/// Fetches metadata and checks the cluster id in the path against it. Every handler below a cluster calls this first.
pub(crate) async fn resolve_cluster(
    state: &ClusterContext,
    base: &Base,
    cluster_id: &str,
    topics: Topics<'_>,
) -> ApiResult<(ResourcePath, Metadata)> {
    let metadata = state.cluster.metadata(topics).await?;
    let actual_id = metadata.cluster_id.as_deref().unwrap_or_default();
    if actual_id != cluster_id {
        return Err(Problem::not_found(format!(
            "Cluster {cluster_id} cannot be found. The brokers report the cluster ID {actual_id}."
        )));
    }
    Ok((ResourcePath::cluster(base, cluster_id), metadata))
}

fn cluster_resource(base: &Base, metadata: &Metadata) -> Resource<ClusterData> {
    let id = metadata.cluster_id.clone().unwrap_or_default();
    let place = ResourcePath::cluster(base, &id);
    let controller = (metadata.controller >= 0).then(|| broker_path(&place, metadata.controller).related());
    let data = ClusterData {
        controller,
        acls: place.link_to("acls"),
        brokers: place.link_to("brokers"),
        consumer_groups: place.link_to("consumer-groups"),
        topics: place.link_to("topics"),
        broker_configs: place.link_to("broker-configs"),
        partition_reassignments: place.link_to(ALL_REASSIGNMENTS),
        cluster_id: id,
    };
    Resource::new("KafkaCluster", &place, data)
}

/// Returns the resource path of a broker.
pub(crate) fn broker_path(cluster: &ResourcePath, id: i32) -> ResourcePath {
    cluster.child("brokers", "broker", &id.to_string())
}

fn broker_resource(cluster: &ResourcePath, cluster_id: &str, broker: &Broker) -> Resource<BrokerData> {
    let place = broker_path(cluster, broker.id);
    let data = BrokerData {
        cluster_id: cluster_id.to_owned(),
        broker_id: broker.id,
        host: broker.host.clone(),
        port: broker.port,
        rack: broker.rack.clone(),
        configs: place.link_to("configs"),
        partition_replicas: place.link_to("partition-replicas"),
    };
    Resource::new("KafkaBroker", &place, data)
}

/// Lists clusters. If the daemon manages several, one that does not respond is left out and named in a `Warning` header.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters", tag = "Cluster",
    responses((status = 200, body = Collection<ClusterData>), (status = 503, body = ErrorBody))))]
pub(crate) async fn list_clusters(
    State(daemon): State<Daemon>,
    identity: Identity,
    base: Base,
) -> ApiResult<(HeaderMap, Json<Collection<ClusterData>>)> {
    let list = |clusters| Json(Collection::new("KafkaClusterList", &base.clusters(), clusters));
    let visible = daemon.clusters_of(&identity);
    if let [only] = visible[..] {
        let state = ClusterContext::new(only, identity)?;
        let (metadata, missing) =
            tokio::join!(state.cluster.metadata(Topics::None), state.data.evidence.missing(&state.cluster));
        return Ok((
            lacking(logbus_client::shortfall::facts(&missing)),
            list(vec![cluster_resource(&base, &metadata?)]),
        ));
    }
    let fetch = async |managed| -> ApiResult<Metadata> {
        let state = ClusterContext::new(managed, identity.clone())?;
        let timed_out = |_| Problem::internal(format!("no response within {} s", LIST_TIMEOUT.as_secs()));
        Ok(timeout(LIST_TIMEOUT, state.cluster.metadata(Topics::None)).await.map_err(timed_out)??)
    };
    let mut clusters = Vec::new();
    let mut missing = Vec::new();
    let mut ids = HashSet::new();
    let mut fetches = Vec::new();
    for managed in visible.iter().copied() {
        fetches.push(fetch(managed));
    }
    for (managed, metadata) in visible.iter().zip(join_all(fetches).await) {
        match metadata {
            // Two profiles may reach the same cluster.
            Ok(metadata) if !ids.insert(metadata.cluster_id.clone()) => {}
            Ok(metadata) => clusters.push(cluster_resource(&base, &metadata)),
            Err(problem) => missing.push(format!("cluster {}: {}", managed.config.name, problem.into_message())),
        }
    }
    Ok((lacking(missing), list(clusters)))
}

/// Returns a cluster.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}", tag = "Cluster", params(ClusterPath),
    responses((status = 200, body = Resource<ClusterData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn get_cluster(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<ClusterPath>, PathRejection>,
) -> ApiResult<Json<Resource<ClusterData>>> {
    let Path(path) = path?;
    let (_, metadata) = resolve_cluster(&state, &base, &path.cluster_id, Topics::None).await?;
    Ok(Json(cluster_resource(&base, &metadata)))
}

/// Lists the registered brokers that are not fenced.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/brokers", tag = "Broker", params(ClusterPath),
    responses((status = 200, body = Collection<BrokerData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn list_brokers(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<ClusterPath>, PathRejection>,
) -> ApiResult<Json<Collection<BrokerData>>> {
    let Path(path) = path?;
    let (place, metadata) = resolve_cluster(&state, &base, &path.cluster_id, Topics::None).await?;
    let brokers = metadata.brokers.values().map(|b| broker_resource(&place, &path.cluster_id, b)).collect();
    Ok(Json(Collection::new("KafkaBrokerList", &place.join("brokers"), brokers)))
}

/// Returns a broker.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/brokers/{broker_id}", tag = "Broker", params(BrokerPath),
    responses((status = 200, body = Resource<BrokerData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn get_broker(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<BrokerPath>, PathRejection>,
) -> ApiResult<Json<Resource<BrokerData>>> {
    let Path(path) = path?;
    let (place, metadata) = resolve_cluster(&state, &base, &path.cluster_id, Topics::None).await?;
    let broker = metadata.brokers.get(&path.broker_id);
    let broker = broker.ok_or_else(|| Problem::not_found(format!("Broker {} cannot be found.", path.broker_id)))?;
    Ok(Json(broker_resource(&place, &path.cluster_id, broker)))
}

/// Returns the cluster id in a path.
pub(crate) fn cluster_id_of(path: &ClusterPath) -> &str {
    &path.cluster_id
}
