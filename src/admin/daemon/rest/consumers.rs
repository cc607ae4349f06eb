//! Endpoints for the members of a consumer group and their assignments.

use axum::Json;
use axum::extract::Path;
use axum::extract::rejection::PathRejection;
use serde::{Deserialize, Serialize};

use super::groups::{GroupPath, PartitionOfGroup, group_path, lag_path, resolve_group};
use super::resource::{Base, Collection, Relationship, Resource, ResourcePath};
use super::topics::partition_place;
use crate::clusters::Caller;
#[cfg(test)]
use crate::error::ErrorBody;
use crate::error::{ApiResult, Problem};
use logbus_client::At;
use logbus_ops::groups::{DescribedGroup, Member};

/// Path parameters of a group member.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Path))]
pub(crate) struct ConsumerPath {
    /// The member id assigned by the coordinator.
    consumer_id: String,
}

/// A member of a group.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ConsumerData {
    cluster_id: String,
    consumer_group_id: String,
    consumer_id: String,
    /// The member's `group.instance.id`.
    instance_id: Option<String>,
    client_id: String,
    assignments: Relationship,
}

/// A partition assigned to a member.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ConsumerAssignmentData {
    cluster_id: String,
    consumer_group_id: String,
    consumer_id: String,
    topic_name: String,
    partition_id: i32,
    partition: Relationship,
    lag: Relationship,
}

fn consumer_path(cluster: &ResourcePath, group: &str, consumer: &str) -> ResourcePath {
    group_path(cluster, group).child("consumers", "consumer", consumer)
}

fn consumer(cluster: &ResourcePath, path: &GroupPath, member: &Member) -> Resource<ConsumerData> {
    let place = consumer_path(cluster, &path.consumer_group_id, &member.id);
    let data = ConsumerData {
        cluster_id: path.cluster_id.clone(),
        consumer_group_id: path.consumer_group_id.clone(),
        consumer_id: member.id.clone(),
        instance_id: member.instance_id.clone(),
        client_id: member.client_id.clone(),
        assignments: place.link_to("assignments"),
    };
    Resource::new("KafkaConsumer", &place, data)
}

fn assignment(cluster: &ResourcePath, path: &GroupPath, member: &Member, at: &At) -> Resource<ConsumerAssignmentData> {
    let (topic, partition) = at;
    let place = consumer_path(cluster, &path.consumer_group_id, &member.id).child("assignments", "assignment", topic);
    let data = ConsumerAssignmentData {
        cluster_id: path.cluster_id.clone(),
        consumer_group_id: path.consumer_group_id.clone(),
        consumer_id: member.id.clone(),
        topic_name: topic.clone(),
        partition_id: *partition,
        partition: partition_place(cluster, topic, *partition).related(),
        lag: lag_path(&group_path(cluster, &path.consumer_group_id), topic, *partition).related(),
    };
    let place = place.child("partitions", "partition", &partition.to_string());
    Resource::new("KafkaConsumerAssignment", &place, data)
}

fn member<'a>(group: &'a DescribedGroup, id: &str) -> ApiResult<&'a Member> {
    let missing = || Problem::not_found(format!("Group {} has no consumer {id}.", group.group));
    group.members.iter().find(|member| member.id == id).ok_or_else(missing)
}

/// Lists the members of a group.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/consumer-groups/{consumer_group_id}/consumers",
    tag = "Consumer Group", params(GroupPath),
    responses((status = 200, body = Collection<ConsumerData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn list_consumers(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<GroupPath>, PathRejection>,
) -> ApiResult<Json<Collection<ConsumerData>>> {
    let Path(path) = path?;
    let (cluster, group) = resolve_group(&state, &base, &path).await?;
    let list = group.members.iter().map(|member| consumer(&cluster, &path, member)).collect();
    let place = group_path(&cluster, &group.group).join("consumers");
    Ok(Json(Collection::new("KafkaConsumerList", &place, list)))
}

/// Returns a member of a group.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/consumer-groups/{consumer_group_id}/consumers/{consumer_id}",
    tag = "Consumer Group", params(GroupPath, ConsumerPath),
    responses((status = 200, body = Resource<ConsumerData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn get_consumer(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<GroupPath>, PathRejection>,
    id: Result<Path<ConsumerPath>, PathRejection>,
) -> ApiResult<Json<Resource<ConsumerData>>> {
    let (Path(path), Path(ConsumerPath { consumer_id })) = (path?, id?);
    let (cluster, group) = resolve_group(&state, &base, &path).await?;
    Ok(Json(consumer(&cluster, &path, member(&group, &consumer_id)?)))
}

/// Lists the partitions assigned to a member.
#[cfg_attr(test, utoipa::path(get,
    path = "/v3/clusters/{cluster_id}/consumer-groups/{consumer_group_id}/consumers/{consumer_id}/assignments",
    tag = "Consumer Group", params(GroupPath, ConsumerPath),
    responses((status = 200, body = Collection<ConsumerAssignmentData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn list_assignments(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<GroupPath>, PathRejection>,
    id: Result<Path<ConsumerPath>, PathRejection>,
) -> ApiResult<Json<Collection<ConsumerAssignmentData>>> {
    let (Path(path), Path(ConsumerPath { consumer_id })) = (path?, id?);
    let (cluster, group) = resolve_group(&state, &base, &path).await?;
    let member = member(&group, &consumer_id)?;
    let list = member.assignment.iter().map(|at| assignment(&cluster, &path, member, at)).collect();
    let place = consumer_path(&cluster, &group.group, &consumer_id).join("assignments");
    Ok(Json(Collection::new("KafkaConsumerAssignmentList", &place, list)))
}

/// Returns a partition assignment of a member.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/consumer-groups/{consumer_group_id}/consumers/{consumer_id}\
        /assignments/{topic_name}/partitions/{partition_id}",
    tag = "Consumer Group", params(GroupPath, ConsumerPath, PartitionOfGroup),
    responses((status = 200, body = Resource<ConsumerAssignmentData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn get_assignment(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<GroupPath>, PathRejection>,
    id: Result<Path<ConsumerPath>, PathRejection>,
    partition: Result<Path<PartitionOfGroup>, PathRejection>,
) -> ApiResult<Json<Resource<ConsumerAssignmentData>>> {
    let (Path(path), Path(ConsumerPath { consumer_id }), Path(wanted)) = (path?, id?, partition?);
    let (cluster, group) = resolve_group(&state, &base, &path).await?;
    let member = member(&group, &consumer_id)?;
    let topic = wanted.topic_name;
    let partition = wanted.partition_id;
    let missing = || Problem::not_found(format!("{topic}-{partition} is not assigned to consumer {consumer_id}."));
    let at = member.assignment.iter().find(|at| at.0 == topic && at.1 == partition).ok_or_else(missing)?;
    Ok(Json(assignment(&cluster, &path, member, at)))
}
