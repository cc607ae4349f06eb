//! Endpoints that list and cancel partition reassignments and drain brokers.

use std::collections::BTreeSet;

use axum::Json;
use axum::extract::Path;
use axum::extract::rejection::PathRejection;
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};

use super::cluster::{ALL_REASSIGNMENTS, BrokerPath, ClusterPath, broker_path, cluster_id_of, resolve_cluster};
use super::resource::{Base, Body, Collection, Relationship, Resource, ResourcePath, yes};
use super::runner::Runner;
use super::topics::{PartitionPath, TopicPath, fetch_topic, partition_place, topic_place};
use crate::clusters::Caller;
#[cfg(test)]
use crate::error::ErrorBody;
use crate::error::{ApiResult, Problem};
use logbus_actions::partitions::reassign::by_name;
use logbus_actions::partitions::{CancelReassignments, Goal, Partitions, Reassign, Reassignment};
use logbus_client::{At, Topics};
use logbus_model::ErrorCode;
use logbus_ops::reassign::progress::{self, PartitionProgress};
use logbus_planner::Move;

/// A partition reassignment in progress.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ReassignmentData {
    cluster_id: String,
    topic_name: String,
    partition_id: i32,
    /// The brokers that are receiving a replica.
    adding_replicas: Vec<i32>,
    /// The brokers whose replica is removed when the reassignment completes.
    removing_replicas: Vec<i32>,
    /// The number of bytes copied to the new replicas so far.
    done_bytes: u64,
    /// The total number of bytes to copy to the new replicas.
    total_bytes: u64,
    replicas: Relationship,
}

/// A request to move all replicas off a broker.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct DrainBrokerRequest {
    /// If `true` (the default), only returns the plan. Set to `false` to start the reassignment.
    #[serde(default = "yes")]
    validate_only: bool,
    /// The replication throttle in bytes per second. It is lowered while other replicas fall behind, and removed when
    /// the reassignment completes.
    #[serde(default)]
    #[cfg_attr(test, schema(minimum = 1))]
    throttle: Option<u64>,
}

impl Default for DrainBrokerRequest {
    fn default() -> DrainBrokerRequest {
        DrainBrokerRequest { validate_only: true, throttle: None }
    }
}

/// The reassignment plan that drains a broker.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct DrainData {
    cluster_id: String,
    broker_id: i32,
    /// Whether this was only a preview.
    validate_only: bool,
    /// The number of replicas to copy.
    replicas_count: usize,
    /// The number of bytes to copy.
    total_bytes: u64,
    /// The path of the undo file on the admin daemon's host. To undo the drain, run `logbus partitions reassign apply
    /// FILE`.
    undo_file: Option<String>,
    /// A link to the progress of the reassignments.
    reassignment: Relationship,
    partitions: Vec<PlannedMove>,
    /// The partitions that stay on the broker, because they have no leader. Repeat the drain when they have one.
    left_out_partitions: Vec<String>,
}

/// The planned reassignment of one partition.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct PlannedMove {
    topic_name: String,
    partition_id: i32,
    current_replicas: Vec<i32>,
    /// The target replicas, with the preferred leader first.
    new_replicas: Vec<i32>,
    total_bytes: u64,
}

impl From<&(Move, u64)> for PlannedMove {
    fn from((m, bytes): &(Move, u64)) -> PlannedMove {
        PlannedMove {
            topic_name: m.topic.clone(),
            partition_id: m.partition,
            current_replicas: m.from.clone(),
            new_replicas: m.to.clone(),
            total_bytes: *bytes,
        }
    }
}

fn resource(cluster: &ResourcePath, cluster_id: &str, p: PartitionProgress) -> Resource<ReassignmentData> {
    let place = partition_place(cluster, &p.topic, p.partition);
    let data = ReassignmentData {
        cluster_id: cluster_id.to_owned(),
        partition_id: p.partition,
        adding_replicas: p.adding,
        removing_replicas: p.removing,
        done_bytes: p.done_bytes,
        total_bytes: p.total_bytes,
        replicas: place.link_to("replicas"),
        topic_name: p.topic,
    };
    Resource::new("KafkaReassignment", &place.join("reassignment"), data)
}

/// Lists all partition reassignments in progress.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/topics/-/partitions/-/reassignment", tag = "Partition",
    params(ClusterPath),
    responses((status = 200, body = Collection<ReassignmentData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn list_reassignments(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<ClusterPath>, PathRejection>,
) -> ApiResult<Json<Collection<ReassignmentData>>> {
    let Path(path) = path?;
    let (cluster, _) = resolve_cluster(&state, &base, cluster_id_of(&path), Topics::None).await?;
    let in_progress = progress::poll(&state.cluster, None).await?.partitions;
    let list = in_progress.into_iter().map(|p| resource(&cluster, cluster_id_of(&path), p)).collect();
    let place = cluster.join(ALL_REASSIGNMENTS);
    Ok(Json(Collection::new("KafkaReassignmentList", &place, list)))
}

/// Lists the partition reassignments in progress for a topic.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/topics/{topic_name}/partitions/-/reassignment",
    tag = "Partition", params(TopicPath),
    responses((status = 200, body = Collection<ReassignmentData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn list_topic_reassignments(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<TopicPath>, PathRejection>,
) -> ApiResult<Json<Collection<ReassignmentData>>> {
    let Path(path) = path?;
    let (cluster, topic) = fetch_topic(&state, &base, &path.cluster_id, &path.topic_name).await?;
    let all: BTreeSet<At> = topic.partitions.iter().map(|p| (topic.name.clone(), p.index)).collect();
    let in_progress = progress::poll(&state.cluster, Some(&all)).await?.partitions;
    let list = in_progress.into_iter().map(|p| resource(&cluster, &path.cluster_id, p)).collect();
    let place = topic_place(&cluster, &topic.name).join("partitions/-/reassignment");
    Ok(Json(Collection::new("KafkaReassignmentList", &place, list)))
}

fn no_reassignment(path: &PartitionPath) -> Problem {
    Problem::not_found(format!(
        "No reassignment is in progress for partition {}-{}.",
        path.topic_name, path.partition_id
    ))
}

/// Returns the progress of a partition's reassignment, or 404 if none is in progress.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/topics/{topic_name}/partitions/{partition_id}/reassignment",
    tag = "Partition", params(PartitionPath),
    responses((status = 200, body = Resource<ReassignmentData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn get_reassignment(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<PartitionPath>, PathRejection>,
) -> ApiResult<Json<Resource<ReassignmentData>>> {
    let Path(path) = path?;
    let (cluster, _) = resolve_cluster(&state, &base, &path.cluster_id, Topics::None).await?;
    let only = BTreeSet::from([(path.topic_name.clone(), path.partition_id)]);
    let in_progress = progress::poll(&state.cluster, Some(&only)).await?.partitions;
    let found = in_progress.into_iter().next().ok_or_else(|| no_reassignment(&path))?;
    Ok(Json(resource(&cluster, &path.cluster_id, found)))
}

/// Cancels a partition's reassignment. The partition keeps its original replicas.
#[cfg_attr(test, utoipa::path(delete, path = "/v3/clusters/{cluster_id}/topics/{topic_name}/partitions/{partition_id}/reassignment",
    tag = "Partition", params(PartitionPath),
    responses((status = 204, description = "The reassignment was cancelled."), (status = 404, body = ErrorBody))))]
pub(crate) async fn cancel_reassignment(
    Caller(state): Caller,
    base: Base,
    runner: Runner,
    path: Result<Path<PartitionPath>, PathRejection>,
) -> ApiResult<StatusCode> {
    let Path(path) = path?;
    resolve_cluster(&state, &base, &path.cluster_id, Topics::None).await?;
    let partitions = Partitions::of([(path.topic_name.clone(), path.partition_id)]);
    let (_, cancelled) = runner.run(CancelReassignments { partitions, prior_throttles: None }, false).await?;
    if cancelled.started.is_empty() && cancelled.not_started.is_empty() {
        Err(no_reassignment(&path))
    } else {
        Ok(StatusCode::NO_CONTENT)
    }
}

/// Moves all replicas off a broker so that it can be decommissioned.
///
/// The broker may already be down. Only returns the plan unless `validate_only` is `false`.
#[cfg_attr(test, utoipa::path(post, path = "/v3/clusters/{cluster_id}/brokers/{broker_id}:drain", tag = "Broker", params(BrokerPath),
    request_body = Option<DrainBrokerRequest>,
    responses((status = 200, body = Resource<DrainData>), (status = 202, body = Resource<DrainData>),
        (status = 400, body = ErrorBody), (status = 404, body = ErrorBody), (status = 409, body = ErrorBody))))]
pub(crate) async fn drain_broker(
    Caller(state): Caller,
    base: Base,
    runner: Runner,
    path: Result<Path<BrokerPath>, PathRejection>,
    Body(body): Body<DrainBrokerRequest>,
) -> ApiResult<(StatusCode, Json<Resource<DrainData>>)> {
    let Path(BrokerPath { cluster_id, broker_id: id }) = path?;
    if body.throttle == Some(0) {
        return Err(Problem::bad_request("throttle must be at least 1: a throttle of 0 would stall the reassignment"));
    }
    let (cluster, _) = resolve_cluster(&state, &base, &cluster_id, Topics::None).await?;
    // A client takes an empty list of reassignments for the end of the drain, so all moves must start now.
    let action = Reassign::at_once(Goal::Drain(vec![id]), body.throttle);
    let (report, Reassignment { plan, .. }) = match runner.run_each(action, body.validate_only).await {
        Err(error) if error.code == Some(ErrorCode::BrokerIdNotRegistered) => {
            return Err(Problem::not_found(format!("Broker {id} cannot be found.")));
        }
        result => result?,
    };
    let place = broker_path(&cluster, id);
    let data = DrainData {
        cluster_id,
        broker_id: id,
        validate_only: body.validate_only,
        replicas_count: plan.replicas(),
        total_bytes: plan.bytes(),
        undo_file: report.undo.and_then(|undo| Some(undo.file()?.display().to_string())),
        reassignment: cluster.link_to(ALL_REASSIGNMENTS),
        partitions: by_name(&plan).into_iter().map(PlannedMove::from).collect(),
        left_out_partitions: plan.left_out.iter().flat_map(|left| left.partitions.clone()).collect(),
    };
    let status = if data.undo_file.is_some() { StatusCode::ACCEPTED } else { StatusCode::OK };
    Ok((status, Json(Resource::new("KafkaBrokerDrain", &place, data))))
}
