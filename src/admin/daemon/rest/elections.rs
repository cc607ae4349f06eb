//! Leader election endpoints.

use axum::Json;
use axum::extract::Path;
use axum::extract::rejection::PathRejection;
use serde::{Deserialize, Serialize};

use super::cluster::{ClusterPath, cluster_id_of, resolve_cluster};
use super::resource::{Base, Body, Collection, Resource, ResourcePath};
use super::runner::Runner;
use super::topics::{PartitionPath, partition_place};
use crate::clusters::Caller;
#[cfg(test)]
use crate::error::ErrorBody;
use crate::error::{ApiResult, Problem};
use logbus_actions::partitions::{ElectLeaders, Partitions};
use logbus_client::Topics;
use logbus_ops::elections::{Election, ElectionOutcome, ElectionType};

/// A request to elect the leader of a partition.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct ElectLeaderRequest {
    /// The type of election.
    #[serde(default)]
    election_type: Candidates,
    /// If `true`, reports the expected outcome without running the election.
    #[serde(default)]
    validate_only: bool,
}

/// A request to elect the preferred leader of every partition.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct ElectLeadersRequest {
    /// If `true`, reports the expected outcome without running the elections.
    #[serde(default)]
    validate_only: bool,
}

/// The type of election, which determines the replicas that may become leader.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum Candidates {
    /// The first assigned replica, if it is in the ISR.
    #[default]
    Preferred,
    /// Any live replica, if no in-sync replica is available. Records may be lost.
    Unclean,
}

/// The result of a leader election.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ElectionData {
    cluster_id: String,
    topic_name: String,
    partition_id: i32,
    /// `ELECTED`, `WOULD_ELECT` (with `validate_only`), `NOT_NEEDED` or `REFUSED`.
    outcome: &'static str,
    /// The reason, if the election was refused.
    message: Option<String>,
}

fn resource(cluster: &ResourcePath, cluster_id: &str, election: Election) -> Resource<ElectionData> {
    let (outcome, message) = match election.outcome {
        ElectionOutcome::Elected => ("ELECTED", None),
        ElectionOutcome::WouldElect => ("WOULD_ELECT", None),
        ElectionOutcome::NotNeeded => ("NOT_NEEDED", None),
        ElectionOutcome::Refused(refusal) => ("REFUSED", Some(refusal.text().to_owned())),
    };
    let place = partition_place(cluster, &election.topic, election.partition);
    let cluster_id = cluster_id.to_owned();
    let data =
        ElectionData { cluster_id, topic_name: election.topic, partition_id: election.partition, outcome, message };
    Resource::new("KafkaElection", &place, data)
}

/// Elects the leader of a partition.
#[cfg_attr(test, utoipa::path(post, path = "/v3/clusters/{cluster_id}/topics/{topic_name}/partitions/{partition_id}:elect",
    tag = "Partition", params(PartitionPath), request_body = Option<ElectLeaderRequest>,
    responses((status = 200, body = Resource<ElectionData>), (status = 400, body = ErrorBody),
        (status = 404, body = ErrorBody), (status = 409, body = ErrorBody))))]
pub(crate) async fn elect_leader(
    Caller(state): Caller,
    base: Base,
    runner: Runner,
    path: Result<Path<PartitionPath>, PathRejection>,
    Body(body): Body<ElectLeaderRequest>,
) -> ApiResult<Json<Resource<ElectionData>>> {
    let Path(PartitionPath { cluster_id, topic_name: topic, partition_id: index }) = path?;
    let kind = match body.election_type {
        Candidates::Preferred => ElectionType::Preferred,
        Candidates::Unclean => ElectionType::Unclean,
    };
    let (cluster, _) = resolve_cluster(&state, &base, &cluster_id, Topics::None).await?;
    let (_, mut elections) =
        runner.run(ElectLeaders(kind, Partitions::of([(topic, index)])), body.validate_only).await?;
    let election = elections.pop().ok_or_else(|| Problem::bad_request("the controller returned no result"))?.election;
    Ok(Json(resource(&cluster, &cluster_id, election)))
}

/// Elects the preferred leader of every partition.
///
/// The response lists only the partitions that were not already led by their preferred leader.
#[cfg_attr(test, utoipa::path(post, path = "/v3/clusters/{cluster_id}:elect", tag = "Partition", params(ClusterPath),
    request_body = Option<ElectLeadersRequest>,
    responses((status = 200, body = Collection<ElectionData>), (status = 400, body = ErrorBody),
        (status = 404, body = ErrorBody))))]
pub(crate) async fn elect_leaders(
    Caller(state): Caller,
    base: Base,
    runner: Runner,
    path: Result<Path<ClusterPath>, PathRejection>,
    Body(body): Body<ElectLeadersRequest>,
) -> ApiResult<Json<Collection<ElectionData>>> {
    let Path(path) = path?;
    let (cluster, _) = resolve_cluster(&state, &base, cluster_id_of(&path), Topics::None).await?;
    let (_, elections) =
        runner.run_each(ElectLeaders(ElectionType::Preferred, Partitions(None)), body.validate_only).await?;
    let elections = elections.into_iter().map(|row| row.election);
    let needed = elections.filter(|election| election.outcome != ElectionOutcome::NotNeeded);
    let list = needed.map(|election| resource(&cluster, cluster_id_of(&path), election)).collect();
    Ok(Json(Collection::new("KafkaElectionList", &cluster, list)))
}
