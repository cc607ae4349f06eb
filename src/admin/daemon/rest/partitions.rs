//! Partition and replica endpoints.

use axum::Json;
use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::extract::{Path, Query};
use serde::{Deserialize, Serialize};

use super::cluster::{BrokerPath, broker_path, resolve_cluster};
use super::resource::{Base, Collection, Relationship, Resource, ResourcePath};
use super::topics::{PartitionPath, TopicPath, fetch_topic, find_partition, partition_place, topic_place};
use crate::clusters::Caller;
#[cfg(test)]
use crate::error::ErrorBody;
use crate::error::{ApiResult, Problem};
use logbus_client::{Isolation, OffsetAt, Partition, Topic, Topics, lookup_error};
use logbus_model::ErrorCode;

/// Path parameters of a replica below a partition.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Path))]
pub(crate) struct ReplicaPath {
    /// The `node.id` of the broker that has the replica.
    broker_id: i32,
}

/// The offsets to return.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub(crate) struct OffsetsQuery {
    #[cfg_attr(test, param(inline))]
    offset_type: Option<OffsetType>,
}

/// The offsets to return. Confluent's API defines only this choice.
#[derive(Clone, Copy, Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub(crate) enum OffsetType {
    EarliestAndLatest,
}

/// The range of offsets in a partition.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct PartitionOffsetsData {
    cluster_id: String,
    topic_name: String,
    partition_id: i32,
    /// The log start offset.
    earliest_offset: i64,
    /// The high watermark.
    latest_offset: i64,
}

/// A partition.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct PartitionData {
    cluster_id: String,
    topic_name: String,
    partition_id: i32,
    /// The leader replica. Null if the partition has no leader.
    leader: Option<Relationship>,
    replicas: Relationship,
    /// The reassignment in progress. The link returns 404 while there is none.
    reassignment: Relationship,
}

/// A replica.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ReplicaData {
    cluster_id: String,
    topic_name: String,
    partition_id: i32,
    broker_id: i32,
    is_leader: bool,
    is_in_sync: bool,
    broker: Relationship,
}

fn replica_place(partition: &ResourcePath, broker: i32) -> ResourcePath {
    partition.child("replicas", "replica", &broker.to_string())
}

fn partition_resource(
    cluster: &ResourcePath,
    cluster_id: &str,
    topic: &Topic,
    p: &Partition,
) -> Resource<PartitionData> {
    let place = partition_place(cluster, &topic.name, p.index);
    let data = PartitionData {
        cluster_id: cluster_id.to_owned(),
        topic_name: topic.name.clone(),
        partition_id: p.index,
        leader: (p.leader >= 0).then(|| replica_place(&place, p.leader).related()),
        replicas: place.link_to("replicas"),
        reassignment: place.link_to("reassignment"),
    };
    Resource::new("KafkaPartition", &place, data)
}

fn replica_resource(
    cluster: &ResourcePath,
    cluster_id: &str,
    topic: &Topic,
    partition: &Partition,
    broker_id: i32,
) -> Resource<ReplicaData> {
    let data = ReplicaData {
        cluster_id: cluster_id.to_owned(),
        topic_name: topic.name.clone(),
        partition_id: partition.index,
        broker_id,
        is_leader: broker_id == partition.leader,
        is_in_sync: partition.isr.contains(&broker_id),
        broker: broker_path(cluster, broker_id).related(),
    };
    let place = replica_place(&partition_place(cluster, &topic.name, partition.index), broker_id);
    Resource::new("KafkaReplica", &place, data)
}

/// Lists the partitions of a topic.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/topics/{topic_name}/partitions", tag = "Partition",
    params(TopicPath),
    responses((status = 200, body = Collection<PartitionData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn list_partitions(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<TopicPath>, PathRejection>,
) -> ApiResult<Json<Collection<PartitionData>>> {
    let Path(path) = path?;
    let (cluster, topic) = fetch_topic(&state, &base, &path.cluster_id, &path.topic_name).await?;
    let partitions = topic.partitions.iter().map(|p| partition_resource(&cluster, &path.cluster_id, &topic, p));
    let place = topic_place(&cluster, &topic.name).join("partitions");
    Ok(Json(Collection::new("KafkaPartitionList", &place, partitions.collect())))
}

/// Returns a partition.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/topics/{topic_name}/partitions/{partition_id}",
    tag = "Partition", params(PartitionPath),
    responses((status = 200, body = Resource<PartitionData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn get_partition(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<PartitionPath>, PathRejection>,
) -> ApiResult<Json<Resource<PartitionData>>> {
    let Path(path) = path?;
    let (cluster, topic) = fetch_topic(&state, &base, &path.cluster_id, &path.topic_name).await?;
    let partition = find_partition(&topic, path.partition_id)?;
    Ok(Json(partition_resource(&cluster, &path.cluster_id, &topic, partition)))
}

/// Lists the replicas of a partition, with the preferred leader first.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/topics/{topic_name}/partitions/{partition_id}/replicas",
    tag = "Partition", params(PartitionPath),
    responses((status = 200, body = Collection<ReplicaData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn list_replicas(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<PartitionPath>, PathRejection>,
) -> ApiResult<Json<Collection<ReplicaData>>> {
    let Path(path) = path?;
    let (cluster, topic) = fetch_topic(&state, &base, &path.cluster_id, &path.topic_name).await?;
    let partition = find_partition(&topic, path.partition_id)?;
    let place = partition_place(&cluster, &topic.name, partition.index);
    let replica = |id: &i32| replica_resource(&cluster, &path.cluster_id, &topic, partition, *id);
    let replicas = partition.replicas.iter().map(replica).collect();
    Ok(Json(Collection::new("KafkaReplicaList", &place.join("replicas"), replicas)))
}

/// Returns the replica of a partition on one broker.
#[cfg_attr(test, utoipa::path(get,
    path = "/v3/clusters/{cluster_id}/topics/{topic_name}/partitions/{partition_id}/replicas/{broker_id}",
    tag = "Partition", params(PartitionPath, ReplicaPath),
    responses((status = 200, body = Resource<ReplicaData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn get_replica(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<PartitionPath>, PathRejection>,
    replica: Result<Path<ReplicaPath>, PathRejection>,
) -> ApiResult<Json<Resource<ReplicaData>>> {
    let (Path(path), Path(ReplicaPath { broker_id })) = (path?, replica?);
    let (cluster, topic) = fetch_topic(&state, &base, &path.cluster_id, &path.topic_name).await?;
    let partition = find_partition(&topic, path.partition_id)?;
    if !partition.replicas.contains(&broker_id) {
        let text = format!("{}-{} has no replica on broker {broker_id}.", topic.name, partition.index);
        return Err(Problem::not_found(text));
    }
    Ok(Json(replica_resource(&cluster, &path.cluster_id, &topic, partition, broker_id)))
}

/// Lists the replicas that are assigned to a broker, even if it is down.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/brokers/{broker_id}/partition-replicas", tag = "Broker",
    params(BrokerPath),
    responses((status = 200, body = Collection<ReplicaData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn list_broker_replicas(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<BrokerPath>, PathRejection>,
) -> ApiResult<Json<Collection<ReplicaData>>> {
    let Path(BrokerPath { cluster_id, broker_id }) = path?;
    let (cluster, metadata) = resolve_cluster(&state, &base, &cluster_id, Topics::All).await?;
    let mut replicas = Vec::new();
    for topic in metadata.topics.values() {
        let assigned = topic.partitions.iter().filter(|partition| partition.replicas.contains(&broker_id));
        replicas.extend(assigned.map(|partition| replica_resource(&cluster, &cluster_id, topic, partition, broker_id)));
    }
    if replicas.is_empty() && !metadata.brokers.contains_key(&broker_id) {
        return Err(Problem::not_found(format!("Broker {broker_id} cannot be found.")));
    }
    let place = broker_path(&cluster, broker_id).join("partition-replicas");
    Ok(Json(Collection::new("KafkaReplicaList", &place, replicas)))
}

/// Returns the earliest and latest offsets of a partition.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/topics/{topic_name}/partitions/{partition_id}/offset",
    tag = "Partition", params(PartitionPath, OffsetsQuery),
    responses((status = 200, body = Resource<PartitionOffsetsData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn get_partition_offsets(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<PartitionPath>, PathRejection>,
    query: Result<Query<OffsetsQuery>, QueryRejection>,
) -> ApiResult<Json<Resource<PartitionOffsetsData>>> {
    let (Path(path), Query(OffsetsQuery { offset_type: None | Some(OffsetType::EarliestAndLatest) })) = (path?, query?);
    let (cluster, topic) = fetch_topic(&state, &base, &path.cluster_id, &path.topic_name).await?;
    let at = (topic.name.clone(), find_partition(&topic, path.partition_id)?.index);
    let mut offsets = [0; 2];
    for (offset, wanted) in offsets.iter_mut().zip([OffsetAt::Earliest, OffsetAt::Latest]) {
        let mut found = state.cluster.list_offsets([(at.clone(), wanted)], Isolation::ReadUncommitted).await?;
        let failed = |code| lookup_error(&format!("{}-{}", at.0, at.1), code);
        *offset = found.remove(&at).unwrap_or(Err(ErrorCode::UnknownTopicOrPartition)).map_err(failed)?.offset;
    }
    let data = PartitionOffsetsData {
        cluster_id: path.cluster_id,
        topic_name: path.topic_name,
        partition_id: path.partition_id,
        earliest_offset: offsets[0],
        latest_offset: offsets[1],
    };
    let place = partition_place(&cluster, &at.0, at.1).join("offset");
    Ok(Json(Resource::new("KafkaPartitionWithOffsets", &place, data)))
}
