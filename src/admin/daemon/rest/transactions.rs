//! Endpoints for transactions and last stable offsets.

use axum::Json;
use axum::extract::Path;
use axum::extract::rejection::PathRejection;
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};

use super::cluster::{ClusterPath, broker_path, cluster_id_of, resolve_cluster};
use super::resource::{Base, Collection, Relationship, Resource, ResourcePath};
use super::runner::Runner;
use super::topics::{PartitionPath, fetch_topic, find_partition, partition_place};
use crate::clusters::Caller;
use crate::error::ApiResult;
#[cfg(test)]
use crate::error::ErrorBody;
use logbus_actions::transactions::AbortTransaction;
use logbus_client::{At, Topics};
use logbus_ops::times::rfc3339;
use logbus_ops::transactions::{self, Described, HeldBack, ListFilter, Listed};

/// Path parameters of a transaction.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Path))]
pub(crate) struct TransactionPath {
    /// The cluster id.
    cluster_id: String,
    /// The `transactional.id`.
    transactional_id: String,
}

/// A transactional id in a list.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ListedTransactionData {
    cluster_id: String,
    transactional_id: String,
    producer_id: i64,
    /// `Ongoing`, `CompleteCommit`, …
    state: String,
    coordinator: Relationship,
}

/// A transactional id as described by its coordinator.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct TransactionData {
    cluster_id: String,
    transactional_id: String,
    producer_id: i64,
    producer_epoch: i16,
    /// `Ongoing`, `CompleteCommit`, …
    state: String,
    /// The producer's `transaction.timeout.ms`.
    timeout_ms: i32,
    /// The start time of the open transaction, in RFC 3339 format.
    started: Option<String>,
    coordinator: Relationship,
    /// The partitions in the open transaction.
    partitions: Vec<Relationship>,
}

/// The transaction, if any, that holds back a partition's last stable offset.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct LastStableOffsetData {
    cluster_id: String,
    topic_name: String,
    partition_id: i32,
    /// The oldest open transaction on the partition, or null if the last stable offset equals the high watermark.
    held_back: Option<HeldBackData>,
}

/// An open transaction that blocks `read_committed` consumers.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct HeldBackData {
    /// The offset up to which `read_committed` consumers can read.
    last_stable_offset: i64,
    /// The offset up to which `read_uncommitted` consumers can read.
    high_watermark: i64,
    /// The producer id, or null if the transaction has just ended.
    producer_id: Option<i64>,
    /// The transactional id, or null if no coordinator knows the transaction. It is then hanging, and will not end by
    /// itself.
    transactional_id: Option<String>,
    /// The start time of the transaction, in RFC 3339 format.
    started: Option<String>,
    transaction: Option<Relationship>,
}

fn transaction_path(cluster: &ResourcePath, id: &str) -> ResourcePath {
    cluster.child("transactions", "transaction", id)
}

fn resource(cluster: &ResourcePath, cluster_id: String, described: Described) -> Resource<TransactionData> {
    let partition = |(topic, index): &At| partition_place(cluster, topic, *index).related();
    let place = transaction_path(cluster, &described.transactional_id);
    let data = TransactionData {
        cluster_id,
        producer_id: described.producer_id,
        producer_epoch: described.producer_epoch,
        timeout_ms: described.timeout_ms,
        started: described.started_ms.map(rfc3339),
        coordinator: broker_path(cluster, described.coordinator).related(),
        partitions: described.partitions.iter().map(partition).collect(),
        state: described.state,
        transactional_id: described.transactional_id,
    };
    Resource::new("KafkaTransaction", &place, data)
}

/// Lists transactional ids, with the state of the latest transaction of each.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/transactions", tag = "Transactions", params(ClusterPath),
    responses((status = 200, body = Collection<ListedTransactionData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn list_transactions(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<ClusterPath>, PathRejection>,
) -> ApiResult<Json<Collection<ListedTransactionData>>> {
    let Path(path) = path?;
    let (cluster, _) = resolve_cluster(&state, &base, cluster_id_of(&path), Topics::None).await?;
    let listed = transactions::list(&state.cluster, &ListFilter::default()).await?.whole()?;
    let resource = |listed: Listed| {
        let place = transaction_path(&cluster, &listed.transactional_id);
        let data = ListedTransactionData {
            cluster_id: cluster_id_of(&path).to_owned(),
            transactional_id: listed.transactional_id,
            producer_id: listed.producer_id,
            state: listed.state,
            coordinator: broker_path(&cluster, listed.coordinator).related(),
        };
        Resource::new("KafkaTransaction", &place, data)
    };
    let list = listed.into_iter().map(resource).collect();
    Ok(Json(Collection::new("KafkaTransactionList", &cluster.join("transactions"), list)))
}

/// Returns a transactional id and the partitions in its open transaction.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/transactions/{transactional_id}", tag = "Transactions",
    params(TransactionPath),
    responses((status = 200, body = Resource<TransactionData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn get_transaction(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<TransactionPath>, PathRejection>,
) -> ApiResult<Json<Resource<TransactionData>>> {
    let Path(path) = path?;
    let (cluster, _) = resolve_cluster(&state, &base, &path.cluster_id, Topics::None).await?;
    let described = transactions::describe(&state.cluster, &path.transactional_id).await?;
    Ok(Json(resource(&cluster, path.cluster_id, described)))
}

/// Aborts the open transaction of a transactional id, and fences its producer.
#[cfg_attr(test, utoipa::path(post, path = "/v3/clusters/{cluster_id}/transactions/{transactional_id}:abort", tag = "Transactions",
    params(TransactionPath),
    responses((status = 204, description = "The transaction was aborted."), (status = 404, body = ErrorBody))))]
pub(crate) async fn abort_transaction(
    Caller(state): Caller,
    base: Base,
    runner: Runner,
    path: Result<Path<TransactionPath>, PathRejection>,
) -> ApiResult<StatusCode> {
    let Path(path) = path?;
    resolve_cluster(&state, &base, &path.cluster_id, Topics::None).await?;
    runner.run(AbortTransaction::Id(path.transactional_id), false).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Returns the open transaction, if any, that holds back a partition's last stable offset.
#[cfg_attr(test, utoipa::path(get,
    path = "/v3/clusters/{cluster_id}/topics/{topic_name}/partitions/{partition_id}/last-stable-offset",
    tag = "Transactions", params(PartitionPath),
    responses((status = 200, body = Resource<LastStableOffsetData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn last_stable_offset(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<PartitionPath>, PathRejection>,
) -> ApiResult<Json<Resource<LastStableOffsetData>>> {
    let Path(path) = path?;
    let (cluster, topic) = fetch_topic(&state, &base, &path.cluster_id, &path.topic_name).await?;
    find_partition(&topic, path.partition_id)?;
    let at = (path.topic_name.clone(), path.partition_id);
    let held_back = transactions::held_back(&state.cluster, std::slice::from_ref(&at)).await?.whole()?;
    let held = |held: HeldBack| HeldBackData {
        last_stable_offset: held.stable_offset,
        high_watermark: held.end_offset,
        producer_id: held.producer.as_ref().map(|producer| producer.producer_id),
        started: held.began_ms().map(rfc3339),
        transaction: held.transaction.as_ref().map(|t| transaction_path(&cluster, &t.transactional_id).related()),
        transactional_id: held.transaction.map(|t| t.transactional_id),
    };
    let data = LastStableOffsetData {
        cluster_id: path.cluster_id,
        topic_name: path.topic_name,
        partition_id: path.partition_id,
        held_back: held_back.into_iter().next().map(held),
    };
    let place = partition_place(&cluster, &at.0, at.1).join("last-stable-offset");
    Ok(Json(Resource::new("KafkaLastStableOffset", &place, data)))
}
