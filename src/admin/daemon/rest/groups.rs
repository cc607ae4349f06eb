//! Endpoints for consumer groups and their lag.

use axum::Json;
use axum::extract::Path;
use axum::extract::rejection::PathRejection;
use serde::{Deserialize, Serialize};

use super::cluster::{ClusterPath, broker_path, cluster_id_of, resolve_cluster};
use super::resource::{Base, Collection, Relationship, Resource, ResourcePath};
use super::topics::partition_place;
use crate::clusters::{Caller, ClusterContext};
#[cfg(test)]
use crate::error::ErrorBody;
use crate::error::{ApiResult, Problem};
use logbus_client::{ClientError, Topics};
use logbus_model::ErrorCode;
use logbus_ops::groups::{self, DescribedGroup, Member, PartitionLag};
use logbus_ops::lag::GroupPosition;

/// Path parameters of a consumer group.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Path))]
pub(crate) struct GroupPath {
    /// The cluster id.
    pub cluster_id: String,
    /// The `group.id`.
    pub consumer_group_id: String,
}

/// Path parameters of a partition below a consumer group.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Path))]
pub(crate) struct PartitionOfGroup {
    /// The topic name.
    pub topic_name: String,
    /// The partition index.
    pub partition_id: i32,
}

/// A consumer group.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ConsumerGroupData {
    cluster_id: String,
    consumer_group_id: String,
    /// Whether the group only stores offsets, for consumers that assign partitions manually.
    is_simple: bool,
    partition_assignor: String,
    /// `STABLE`, `EMPTY`, `PREPARING_REBALANCE`, …
    state: String,
    /// `CLASSIC`, `CONSUMER` (KIP-848), …
    #[serde(rename = "type")]
    kind: String,
    /// Whether a group of type `CONSUMER` still has members that use the classic protocol.
    is_mixed_consumer_group: bool,
    coordinator: Relationship,
    consumers: Relationship,
    lag_summary: Relationship,
}

/// A group's lag on one partition.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ConsumerLagData {
    cluster_id: String,
    consumer_group_id: String,
    topic_name: String,
    partition_id: i32,
    /// The committed offset, or -1 if there is none. It can exceed `log_end_offset` after the topic was recreated.
    current_offset: i64,
    log_end_offset: i64,
    /// Number of records that are available and not yet consumed.
    lag: i64,
    /// Number of records that were deleted before the group consumed them.
    deleted_unread: i64,
    /// The member that the partition is assigned to, or empty if it is unassigned.
    consumer_id: String,
    instance_id: Option<String>,
    client_id: String,
}

/// A summary of a group's lag.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct LagSummaryData {
    cluster_id: String,
    consumer_group_id: String,
    /// The member assigned to the partition with the highest lag, or empty if that partition is unassigned.
    max_lag_consumer_id: String,
    max_lag_instance_id: Option<String>,
    max_lag_client_id: String,
    max_lag_topic_name: String,
    max_lag_partition_id: i32,
    /// The highest lag of any partition.
    max_lag: i64,
    /// The sum of the lag of all partitions.
    total_lag: i64,
    /// Number of partitions whose lag is unknown, such as those without a leader. `total_lag` excludes them.
    unknown_partitions: usize,
    /// Number of partitions whose committed offset is past the log end offset. `auto.offset.reset` decides where the
    /// group resumes on them.
    partitions_past_end: usize,
    /// The member in `max_lag_consumer_id`, or the list of members if the partition is unassigned.
    max_lag_consumer: Relationship,
    max_lag_partition: Relationship,
}

/// Returns the resource path of a group.
pub(crate) fn group_path(cluster: &ResourcePath, group: &str) -> ResourcePath {
    cluster.child("consumer-groups", "consumer-group", group)
}

fn group_resource(cluster: &ResourcePath, cluster_id: &str, group: &DescribedGroup) -> Resource<ConsumerGroupData> {
    let place = group_path(cluster, &group.group);
    let data = ConsumerGroupData {
        cluster_id: cluster_id.to_owned(),
        consumer_group_id: group.group.clone(),
        is_simple: group.protocol_type.is_empty(),
        partition_assignor: group.assignor.clone(),
        state: constant_case(&group.state),
        kind: constant_case(group.kind),
        is_mixed_consumer_group: group.members.iter().any(|member| member.upgraded == Some(false)),
        coordinator: broker_path(cluster, group.coordinator).related(),
        consumers: place.link_to("consumers"),
        lag_summary: place.link_to("lag-summary"),
    };
    Resource::new("KafkaConsumerGroup", &place, data)
}

/// Converts `PreparingRebalance` to the API's form, `PREPARING_REBALANCE`.
fn constant_case(name: &str) -> String {
    let mut out = String::with_capacity(name.len() + 2);
    for (i, c) in name.chars().enumerate() {
        if i > 0 && c.is_ascii_uppercase() {
            out.push('_');
        }
        out.push(c.to_ascii_uppercase());
    }
    out
}

/// Returns the cluster's resource path and the description of the group.
pub(crate) async fn resolve_group(
    state: &ClusterContext,
    base: &Base,
    path: &GroupPath,
) -> ApiResult<(ResourcePath, DescribedGroup)> {
    let (cluster, _) = resolve_cluster(state, base, &path.cluster_id, Topics::None).await?;
    let group = groups::describe_one(&state.cluster, &path.consumer_group_id).await?;
    // Brokers before KIP-1043 describe an unknown group as dead.
    if group.state == "Dead" {
        let message = format!("Consumer group {} cannot be found.", path.consumer_group_id);
        return Err(Problem::new(axum::http::StatusCode::NOT_FOUND, 40405, message));
    }
    Ok((cluster, group))
}

/// Returns the partitions with known lag that have a committed offset or unconsumed records.
fn lags(positions: &[PartitionLag]) -> impl Iterator<Item = (&PartitionLag, GroupPosition, i64)> {
    let known = positions.iter().filter_map(|p| Some((p, p.position()?, p.lag?)));
    known.filter(|(_, position, lag)| position.committed.is_some() || *lag > 0)
}

/// Returns the resource path of a group's lag on a partition.
pub(crate) fn lag_path(group: &ResourcePath, topic: &str, partition: i32) -> ResourcePath {
    group.child("lags", "lag", topic).child("partitions", "partition", &partition.to_string())
}

fn lag_resource(
    cluster: &ResourcePath,
    cluster_id: &str,
    group: &DescribedGroup,
    (p, position, lag): (&PartitionLag, GroupPosition, i64),
) -> Resource<ConsumerLagData> {
    let member = member(group, p);
    let data = ConsumerLagData {
        cluster_id: cluster_id.to_owned(),
        consumer_group_id: group.group.clone(),
        topic_name: p.topic.clone(),
        partition_id: p.partition,
        current_offset: position.committed.unwrap_or(-1),
        log_end_offset: position.end,
        lag,
        deleted_unread: position.deleted_unread(),
        consumer_id: member.map(|m| m.id.clone()).unwrap_or_default(),
        instance_id: member.and_then(|m| m.instance_id.clone()),
        client_id: member.map(|m| m.client_id.clone()).unwrap_or_default(),
    };
    Resource::new("KafkaConsumerLag", &lag_path(&group_path(cluster, &group.group), &p.topic, p.partition), data)
}

fn member<'a>(group: &'a DescribedGroup, position: &PartitionLag) -> Option<&'a Member> {
    group.members.get(position.member?)
}

/// Lists consumer groups.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/consumer-groups", tag = "Consumer Group", params(ClusterPath),
    responses((status = 200, body = Collection<ConsumerGroupData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn list_groups(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<ClusterPath>, PathRejection>,
) -> ApiResult<Json<Collection<ConsumerGroupData>>> {
    let Path(path) = path?;
    let (cluster, _) = resolve_cluster(&state, &base, cluster_id_of(&path), Topics::None).await?;
    // The response cannot mark a broker's groups as missing, so a partial list would look complete.
    let listed = groups::list_consuming(&state.cluster).await?.whole()?;
    let is_consumer_group = |kind: &str| matches!(kind, "consumer" | "");
    let listed: Vec<_> = listed.into_iter().filter(|g| is_consumer_group(&g.protocol_type)).collect();
    let mut list = Vec::with_capacity(listed.len());
    for (_, described) in groups::describe_listed(&state.cluster, &listed).await? {
        list.push(group_resource(&cluster, cluster_id_of(&path), &described?));
    }
    Ok(Json(Collection::new("KafkaConsumerGroupList", &cluster.join("consumer-groups"), list)))
}

/// Returns a consumer group.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/consumer-groups/{consumer_group_id}", tag = "Consumer Group",
    params(GroupPath),
    responses((status = 200, body = Resource<ConsumerGroupData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn get_group(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<GroupPath>, PathRejection>,
) -> ApiResult<Json<Resource<ConsumerGroupData>>> {
    let Path(path) = path?;
    let (cluster, group) = resolve_group(&state, &base, &path).await?;
    Ok(Json(group_resource(&cluster, &path.cluster_id, &group)))
}

/// Lists a group's lag by partition. Partitions whose lag is unknown are omitted.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/consumer-groups/{consumer_group_id}/lags",
    tag = "Consumer Group", params(GroupPath),
    responses((status = 200, body = Collection<ConsumerLagData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn list_lags(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<GroupPath>, PathRejection>,
) -> ApiResult<Json<Collection<ConsumerLagData>>> {
    let Path(path) = path?;
    let (cluster, group) = resolve_group(&state, &base, &path).await?;
    let place = group_path(&cluster, &group.group);
    let positions = groups::all_partition_offsets(&state.cluster, &group).await?;
    let list = lags(&positions).map(|lag| lag_resource(&cluster, &path.cluster_id, &group, lag));
    Ok(Json(Collection::new("KafkaConsumerLagList", &place.join("lags"), list.collect())))
}

/// Returns a group's lag on one partition.
#[cfg_attr(test, utoipa::path(get,
    path = "/v3/clusters/{cluster_id}/consumer-groups/{consumer_group_id}/lags/{topic_name}/partitions/{partition_id}",
    tag = "Consumer Group", params(GroupPath, PartitionOfGroup),
    responses((status = 200, body = Resource<ConsumerLagData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn get_lag(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<GroupPath>, PathRejection>,
    partition: Result<Path<PartitionOfGroup>, PathRejection>,
) -> ApiResult<Json<Resource<ConsumerLagData>>> {
    let (Path(path), Path(at)) = (path?, partition?);
    let (cluster, group) = resolve_group(&state, &base, &path).await?;
    let positions = groups::all_partition_offsets(&state.cluster, &group).await?;
    let wanted = positions.iter().find(|p| p.topic == at.topic_name && p.partition == at.partition_id);
    if let Some((p, code)) = wanted.filter(|p| p.is_unknown()).and_then(|p| Some((p, p.error?))) {
        let subject = format!("cannot determine the lag of group {} on {}-{}", group.group, p.topic, p.partition);
        return Err(ClientError::refused(subject, code, p.reason()).into());
    }
    // A member's assignment links here even if the group has committed nothing and has no lag.
    let known = wanted.and_then(|p| Some((p, p.position()?, p.lag?)));
    let found = known.filter(|(p, position, lag)| p.member.is_some() || position.committed.is_some() || *lag > 0);
    let missing = || {
        Problem::not_found(format!(
            "Consumer group {} has no lag on {}-{}.",
            group.group, at.topic_name, at.partition_id
        ))
    };
    Ok(Json(lag_resource(&cluster, &path.cluster_id, &group, found.ok_or_else(missing)?)))
}

/// Returns a group's total lag and the partition with the highest lag.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/consumer-groups/{consumer_group_id}/lag-summary",
    tag = "Consumer Group", params(GroupPath),
    responses((status = 200, body = Resource<LagSummaryData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn lag_summary(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<GroupPath>, PathRejection>,
) -> ApiResult<Json<Resource<LagSummaryData>>> {
    let Path(path) = path?;
    let (cluster, group) = resolve_group(&state, &base, &path).await?;
    let positions = groups::all_partition_offsets(&state.cluster, &group).await?;
    let total_lag = lags(&positions).map(|(.., lag)| lag).sum();
    let unknown = |p: &&PartitionLag| p.lag.is_none() && p.error != Some(ErrorCode::UnknownTopicOrPartition);
    let (worst, .., max_lag) = lags(&positions).max_by_key(|(.., lag)| *lag).ok_or_else(|| {
        let failure = positions.iter().filter(unknown).find_map(|p| Some((p, p.error?, p.reason()?)));
        match failure {
            Some((p, code, cause)) => {
                let subject =
                    format!("cannot determine the lag of group {} on {}-{}", group.group, p.topic, p.partition);
                ClientError::refused(subject, code, Some(cause)).into()
            }
            None => Problem::not_found(format!("Consumer group {} has committed no offsets.", group.group)),
        }
    })?;
    let member = member(&group, worst);
    let place = group_path(&cluster, &group.group);
    let consumer = member.map_or_else(|| place.join("consumers"), |m| place.child("consumers", "consumer", &m.id));
    let data = LagSummaryData {
        cluster_id: path.cluster_id.clone(),
        consumer_group_id: group.group.clone(),
        max_lag_consumer_id: member.map(|m| m.id.clone()).unwrap_or_default(),
        max_lag_instance_id: member.and_then(|m| m.instance_id.clone()),
        max_lag_client_id: member.map(|m| m.client_id.clone()).unwrap_or_default(),
        max_lag_topic_name: worst.topic.clone(),
        max_lag_partition_id: worst.partition,
        max_lag,
        total_lag,
        unknown_partitions: positions.iter().filter(unknown).count(),
        partitions_past_end: lags(&positions).filter(|(_, position, _)| position.is_past_end()).count(),
        max_lag_consumer: consumer.related(),
        max_lag_partition: partition_place(&cluster, &worst.topic, worst.partition).related(),
    };
    Ok(Json(Resource::new("KafkaConsumerGroupLagSummary", &place.join("lag-summary"), data)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converts_states_to_constant_case() {
        assert_eq!(constant_case("PreparingRebalance"), "PREPARING_REBALANCE");
        assert_eq!(constant_case("Stable"), "STABLE");
        assert_eq!(constant_case(""), "");
    }
}
