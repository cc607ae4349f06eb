//! Topic, partition and replica endpoints.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::rejection::{JsonRejection, PathRejection, QueryRejection};
use axum::extract::{Path, Query};
use axum::http::StatusCode;
use axum::http::header::LOCATION;
use axum::response::IntoResponse;
use serde::{Deserialize, Serialize};

use super::cluster::{ClusterPath, cluster_id_of, resolve_cluster};
use super::input::null_as_default;
use super::resource::{Base, Collection, Relationship, Resource, ResourcePath};
use super::runner::Runner;
use crate::actions::Scalar;
use crate::clusters::{Caller, ClusterContext};
#[cfg(test)]
use crate::error::ErrorBody;
use crate::error::{ApiResult, Problem};
use logbus_actions::authorized_operations;
use logbus_actions::topics::{AddPartitions, CreateTopics, DeleteTopics};
use logbus_client::{ClientError, Metadata, Partition, Topic, Topics};
use logbus_model::acl::Operation;
use logbus_ops::topics::NewTopic;
use logbus_text::units::without_unit;

/// Path parameters that identify a topic.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Path))]
pub(crate) struct TopicPath {
    /// The cluster ID.
    pub cluster_id: String,
    /// The topic name.
    pub topic_name: String,
}

/// Path parameters that identify a partition.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Path))]
pub(crate) struct PartitionPath {
    /// The cluster ID.
    pub cluster_id: String,
    /// The topic name.
    pub topic_name: String,
    /// The partition index.
    pub partition_id: i32,
}

/// A topic.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct TopicData {
    cluster_id: String,
    topic_name: String,
    /// Whether this is an internal topic, such as `__consumer_offsets`.
    is_internal: bool,
    replication_factor: usize,
    partitions_count: usize,
    partitions: Relationship,
    configs: Relationship,
    partition_reassignments: Relationship,
    /// The operations that Kafka allows the caller on this topic. Present only if they were requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<Vec<String>>))]
    authorized_operations: Option<Vec<Operation>>,
}

/// Options for describing a topic.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub(crate) struct TopicQuery {
    /// Whether to return `authorized_operations`.
    include_authorized_operations: Option<bool>,
}

/// Options for listing topics.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Query))]
#[serde(rename_all = "camelCase")]
pub(crate) struct TopicsQuery {
    /// Whether to return `authorized_operations`. Confluent's proxy spells it like this only here.
    include_authorized_operations: Option<bool>,
}

/// A request to create a topic.
#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct CreateTopicRequest {
    #[cfg_attr(test, schema(pattern = "^[a-zA-Z0-9._-]{1,249}$"))]
    topic_name: String,
    /// The number of partitions. Defaults to the cluster's `num.partitions`.
    #[serde(default)]
    #[cfg_attr(test, schema(minimum = 1))]
    partitions_count: Option<i32>,
    /// The replication factor. Defaults to `default.replication.factor` if it is set, and else to the number of brokers, up to 3.
    #[serde(default)]
    #[cfg_attr(test, schema(minimum = 1))]
    replication_factor: Option<i16>,
    /// The broker IDs for each partition, keyed by partition index. Cannot be combined with `partitions_count` or
    /// `replication_factor`.
    #[serde(default, deserialize_with = "null_as_default")]
    #[cfg_attr(test, schema(value_type = Option<BTreeMap<String, Vec<i32>>>))]
    replicas_assignments: BTreeMap<i32, Vec<i32>>,
    /// The topic configs.
    #[serde(default, deserialize_with = "null_as_default")]
    #[cfg_attr(test, schema(nullable))]
    configs: Vec<CreateTopicConfig>,
    /// If `true`, validates the request without creating the topic.
    #[serde(default, deserialize_with = "null_as_default")]
    #[cfg_attr(test, schema(nullable))]
    validate_only: bool,
}

/// A request to add partitions to a topic.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct UpdateTopicRequest {
    /// The new total number of partitions. Must be greater than the current number.
    #[cfg_attr(test, schema(minimum = 1))]
    partitions_count: i32,
    /// If `true`, validates the request without adding partitions.
    #[serde(default)]
    validate_only: bool,
}

/// A config entry for a new topic.
#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct CreateTopicConfig {
    name: String,
    /// The value, which may have a unit such as `7d`. Null keeps the default.
    #[serde(default)]
    value: Option<Scalar>,
}

/// Returns the resource location of a topic.
pub(crate) fn topic_place(cluster: &ResourcePath, name: &str) -> ResourcePath {
    cluster.child("topics", "topic", name)
}

/// Returns the resource location of a partition.
pub(crate) fn partition_place(cluster: &ResourcePath, topic: &str, index: i32) -> ResourcePath {
    topic_place(cluster, topic).child("partitions", "partition", &index.to_string())
}

fn topic_resource(cluster: &ResourcePath, cluster_id: &str, topic: &Topic) -> Resource<TopicData> {
    let replication_factor = topic.partitions.first().map_or(0, |p| p.replicas.len());
    new_topic_resource(cluster, cluster_id, &topic.name, topic.internal, topic.partitions.len(), replication_factor)
}

fn new_topic_resource(
    cluster: &ResourcePath,
    cluster_id: &str,
    name: &str,
    is_internal: bool,
    partitions_count: usize,
    replication_factor: usize,
) -> Resource<TopicData> {
    let place = topic_place(cluster, name);
    let data = TopicData {
        cluster_id: cluster_id.to_owned(),
        topic_name: name.to_owned(),
        is_internal,
        replication_factor,
        partitions_count,
        partitions: place.link_to("partitions"),
        configs: place.link_to("configs"),
        partition_reassignments: place.link_to("partitions/-/reassignment"),
        authorized_operations: None,
    };
    Resource::new("KafkaTopic", &place, data)
}

/// Extracts the topic from a Metadata response that was requested for that topic only.
fn find_topic(metadata: Metadata, name: &str) -> ApiResult<Topic> {
    let missing = || Problem::new(StatusCode::NOT_FOUND, 40403, format!("Topic {name} cannot be found."));
    match metadata.topics.into_values().find(|t| t.name == name) {
        Some(topic) if topic.error.is_ok() => Ok(topic),
        Some(topic) if topic.error == logbus_model::ErrorCode::UnknownTopicOrPartition => Err(missing()),
        Some(topic) => Err(ClientError::refused(name, topic.error, None).into()),
        None => Err(missing()),
    }
}

/// Returns a partition of the topic, or a 404 error.
pub(crate) fn find_partition(topic: &Topic, index: i32) -> ApiResult<&Partition> {
    let found = topic.partitions.iter().find(|p| p.index == index);
    let message = || format!("Partition {index} of topic {} cannot be found.", topic.name);
    found.ok_or_else(|| Problem::new(StatusCode::NOT_FOUND, 40402, message()))
}

/// Returns the cluster's resource location and the topic's current metadata.
pub(crate) async fn fetch_topic(
    state: &ClusterContext,
    base: &Base,
    cluster_id: &str,
    name: &str,
) -> ApiResult<(ResourcePath, Topic)> {
    let names = [name.to_owned()];
    let (cluster, metadata) = resolve_cluster(state, base, cluster_id, Topics::Named(&names)).await?;
    Ok((cluster, find_topic(metadata, name)?))
}

async fn add_authorized_operations(state: &ClusterContext, topics: &mut [Resource<TopicData>]) -> ApiResult<()> {
    let names: Vec<String> = topics.iter().map(|topic| topic.data.topic_name.clone()).collect();
    let mut found = authorized_operations(&state.cluster, &names).await?;
    if found.is_empty() && !names.is_empty() {
        return Err(Problem::bad_request("the cluster does not report authorized operations"));
    }

    for topic in topics {
        topic.data.authorized_operations = found.remove(&topic.data.topic_name);
    }
    Ok(())
}

/// Lists all topics, including internal topics.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/topics", tag = "Topic", params(ClusterPath, TopicsQuery),
    responses((status = 200, body = Collection<TopicData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn list_topics(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<ClusterPath>, PathRejection>,
    query: Result<Query<TopicsQuery>, QueryRejection>,
) -> ApiResult<Json<Collection<TopicData>>> {
    let (Path(path), Query(query)) = (path?, query?);
    let (cluster, metadata) = resolve_cluster(&state, &base, cluster_id_of(&path), Topics::All).await?;
    let mut topics: Vec<_> =
        metadata.topics.values().map(|t| topic_resource(&cluster, cluster_id_of(&path), t)).collect();

    if query.include_authorized_operations == Some(true) {
        add_authorized_operations(&state, &mut topics).await?;
    }
    Ok(Json(Collection::new("KafkaTopicList", &cluster.join("topics"), topics)))
}

/// Creates a topic, or only validates the request if `validate_only` is `true`.
#[cfg_attr(test, utoipa::path(post, path = "/v3/clusters/{cluster_id}/topics", tag = "Topic", params(ClusterPath),
    request_body = CreateTopicRequest,
    responses((status = 201, body = Resource<TopicData>), (status = 200, body = Resource<TopicData>),
        (status = 400, body = ErrorBody), (status = 404, body = ErrorBody))))]
pub(crate) async fn create_topic(
    Caller(state): Caller,
    base: Base,
    runner: Runner,
    path: Result<Path<ClusterPath>, PathRejection>,
    body: Result<Json<CreateTopicRequest>, JsonRejection>,
) -> ApiResult<impl IntoResponse> {
    let (Path(path), Json(body)) = (path?, body?);
    let validate_only = body.validate_only;
    let new_topic = body.into_topic()?;
    let (cluster, _) = resolve_cluster(&state, &base, cluster_id_of(&path), Topics::None).await?;
    let action = CreateTopics { topics: vec![new_topic.clone()], if_not_exists: false };
    let created = runner.run(action, validate_only).await?.1.into_iter().find_map(|outcome| outcome.result.ok());
    let created = created.ok_or_else(|| Problem::bad_request("the controller returned no result for the topic"))?;
    let count = |reported: i64, requested: Option<usize>| usize::try_from(reported).ok().or(requested).unwrap_or(0);
    let partitions = count(created.partitions.into(), Some(new_topic.assignment.len()));
    let replicas = count(created.replication_factor.into(), new_topic.assignment.first().map(Vec::len));
    let topic = new_topic_resource(&cluster, cluster_id_of(&path), &new_topic.name, false, partitions, replicas);
    let status = if validate_only { StatusCode::OK } else { StatusCode::CREATED };
    Ok((status, [(LOCATION, topic.link().to_owned())], Json(topic)))
}

impl CreateTopicConfig {
    fn into_entry(self) -> Option<(String, String)> {
        let value = without_unit(&self.name, self.value?.0);
        Some((self.name, value))
    }
}

impl CreateTopicRequest {
    fn into_topic(self) -> ApiResult<NewTopic> {
        let has_counts = self.partitions_count.is_some() || self.replication_factor.is_some();
        if has_counts && !self.replicas_assignments.is_empty() {
            let message =
                "specify either partitions_count and replication_factor, or replicas_assignments, but not both";
            return Err(Problem::bad_request(message));
        }
        if let Some(gap) = (0..).zip(self.replicas_assignments.keys()).find(|(i, index)| i != *index) {
            return Err(Problem::bad_request(format!("replicas_assignments has no partition {}", gap.0)));
        }
        Ok(NewTopic {
            name: self.topic_name,
            partitions: self.partitions_count,
            replication_factor: self.replication_factor,
            assignment: self.replicas_assignments.into_values().collect(),
            configs: self.configs.into_iter().filter_map(CreateTopicConfig::into_entry).collect(),
        })
    }
}

/// Returns a topic.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/topics/{topic_name}", tag = "Topic", params(TopicPath, TopicQuery),
    responses((status = 200, body = Resource<TopicData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn get_topic(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<TopicPath>, PathRejection>,
    query: Result<Query<TopicQuery>, QueryRejection>,
) -> ApiResult<Json<Resource<TopicData>>> {
    let (Path(path), Query(query)) = (path?, query?);
    let (cluster, topic) = fetch_topic(&state, &base, &path.cluster_id, &path.topic_name).await?;
    let mut resource = topic_resource(&cluster, &path.cluster_id, &topic);
    if query.include_authorized_operations == Some(true) {
        add_authorized_operations(&state, std::slice::from_mut(&mut resource)).await?;
    }
    Ok(Json(resource))
}

/// Adds partitions to a topic. This changes the mapping of keys to partitions.
#[cfg_attr(test, utoipa::path(patch, path = "/v3/clusters/{cluster_id}/topics/{topic_name}", tag = "Topic", params(TopicPath),
    request_body = UpdateTopicRequest,
    responses((status = 200, body = Resource<TopicData>), (status = 400, body = ErrorBody),
        (status = 404, body = ErrorBody))))]
pub(crate) async fn update_topic(
    Caller(state): Caller,
    base: Base,
    runner: Runner,
    path: Result<Path<TopicPath>, PathRejection>,
    body: Result<Json<UpdateTopicRequest>, JsonRejection>,
) -> ApiResult<Json<Resource<TopicData>>> {
    let (Path(path), Json(body)) = (path?, body?);
    let (cluster, topic) = fetch_topic(&state, &base, &path.cluster_id, &path.topic_name).await?;
    runner.run(AddPartitions { topic: topic.name.clone(), count: body.partitions_count }, body.validate_only).await?;
    let replicas = topic.partitions.first().map_or(0, |p| p.replicas.len());
    let partitions = usize::try_from(body.partitions_count).unwrap_or(topic.partitions.len());
    Ok(Json(new_topic_resource(&cluster, &path.cluster_id, &topic.name, topic.internal, partitions, replicas)))
}

/// Deletes a topic and its records.
#[cfg_attr(test, utoipa::path(delete, path = "/v3/clusters/{cluster_id}/topics/{topic_name}", tag = "Topic", params(TopicPath),
    responses((status = 204, description = "The topic was deleted."), (status = 404, body = ErrorBody))))]
pub(crate) async fn delete_topic(
    Caller(state): Caller,
    base: Base,
    runner: Runner,
    path: Result<Path<TopicPath>, PathRejection>,
) -> ApiResult<StatusCode> {
    let Path(path) = path?;
    resolve_cluster(&state, &base, &path.cluster_id, Topics::None).await?;
    runner.run(DeleteTopics { names: vec![path.topic_name], if_exists: false }, false).await?;
    Ok(StatusCode::NO_CONTENT)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wanted(json: &str) -> ApiResult<NewTopic> {
        serde_json::from_str::<CreateTopicRequest>(json).unwrap().into_topic()
    }

    #[test]
    fn omitted_counts_use_the_cluster_defaults() {
        let topic =
            wanted(r#"{"topic_name":"t","configs":[{"name":"retention.ms","value":"1"},{"name":"x"}]}"#).unwrap();
        assert_eq!((topic.partitions, topic.replication_factor), (None, None));
        assert_eq!(topic.configs, [("retention.ms".to_owned(), "1".to_owned())]);
    }

    #[test]
    fn configs_may_be_null_and_their_values_numbers_or_amounts_with_a_unit() {
        assert!(wanted(r#"{"topic_name":"t","configs":null,"replicas_assignments":null}"#).unwrap().configs.is_empty());

        let json = r#"{"topic_name":"t","configs":[{"name":"retention.ms","value":"7d"},{"name":"a","value":-1}]}"#;
        let values: Vec<String> = wanted(json).unwrap().configs.into_iter().map(|(_, value)| value).collect();
        assert_eq!(values, ["604800000", "-1"]);
    }

    #[test]
    fn assignments_must_be_contiguous_and_exclude_counts() {
        let topic = wanted(r#"{"topic_name":"t","replicas_assignments":{"1":[2,1],"0":[1,2]}}"#).unwrap();
        assert_eq!(topic.assignment, [[1, 2], [2, 1]]);
        let gap = wanted(r#"{"topic_name":"t","replicas_assignments":{"0":[1],"2":[1]}}"#).unwrap_err();
        assert_eq!(gap, Problem::bad_request("replicas_assignments has no partition 1"));
        let both = wanted(r#"{"topic_name":"t","partitions_count":1,"replicas_assignments":{"0":[1]}}"#);
        assert_eq!(both.unwrap_err().status(), StatusCode::BAD_REQUEST);
    }
}
