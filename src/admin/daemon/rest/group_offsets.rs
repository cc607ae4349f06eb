//! Endpoints that preview, apply and undo a reset of a consumer group's offsets.

use std::time::Duration;

use axum::Json;
use axum::extract::Path;
use axum::extract::rejection::{JsonRejection, PathRejection};
use serde::{Deserialize, Serialize};

use super::cluster::resolve_cluster;
use super::groups::{GroupPath, group_path};
use super::resource::{Base, Body, Relationship, Resource, ResourcePath, yes};
use super::runner::Runner;
use crate::clusters::{Caller, ClusterContext};
#[cfg(test)]
use crate::error::ErrorBody;
use crate::error::{ApiResult, Problem};
use logbus_actions::Report;
use logbus_actions::groups::{OffsetChanges, OffsetsSource, ResetOffsets, RestoreOffsets};
use logbus_client::{Cluster, Topics};
use logbus_model::TimestampMs;
use logbus_ops::groups::reset::{self, ClampReason, OffsetReset, ResetTo, Scope};
use logbus_ops::times;

/// Maximum wait for leaders. It is below the request timeout, so that the response names the leaderless partitions.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// A request to reset a consumer group's offsets. Specify the partitions and exactly one target.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct ResetOffsetsRequest {
    /// The topic to reset. Required unless `all_topics` is `true`.
    #[serde(default)]
    topic: Option<String>,
    /// The partitions of `topic` to reset. Defaults to all partitions.
    #[serde(default)]
    partitions: Option<Vec<i32>>,
    /// Resets every partition for which the group has a committed offset.
    #[serde(default)]
    all_topics: bool,
    /// Resets to the log start offset.
    #[serde(default)]
    to_earliest: bool,
    /// Resets to the log end offset.
    #[serde(default)]
    to_latest: bool,
    /// Resets every partition to this offset.
    #[serde(default)]
    to_offset: Option<i64>,
    /// Shifts the committed offsets by this many records. A negative value shifts them back.
    #[serde(default)]
    shift_by: Option<i64>,
    /// Resets to the first record at or after this time, such as `2026-11-22T14:00:00Z`, `yesterday 14:00Z` or `-1h`.
    #[serde(default)]
    to_datetime: Option<String>,
    /// Resets to the first record at or after this duration before now, such as `2h` or `P1DT2H`.
    #[serde(default)]
    by_duration: Option<String>,
    /// Creates the group if it does not exist.
    #[serde(default)]
    create: bool,
    /// Resets the offsets although a consumer that is not a member still seems to commit them.
    #[serde(default)]
    force: bool,
    /// If `true` (the default), only previews the changes. Set to `false` to reset the offsets.
    #[serde(default = "yes")]
    validate_only: bool,
}

/// A request to undo the last offset reset.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct UndoResetRequest {
    /// If `true` (the default), only previews the changes. Set to `false` to restore the offsets.
    #[serde(default = "yes")]
    validate_only: bool,
}

impl Default for UndoResetRequest {
    fn default() -> UndoResetRequest {
        UndoResetRequest { validate_only: true }
    }
}

/// The changes that an offset reset made or would make.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct OffsetsResetData {
    cluster_id: String,
    consumer_group_id: String,
    /// Whether this was only a preview.
    validate_only: bool,
    /// The reason why the reset cannot be applied now: the group has active members.
    blocked_by: Option<String>,
    /// The URL to POST to in order to undo the reset. Null if nothing changed.
    undo: Option<Relationship>,
    /// The path of the undo file on the admin daemon's host.
    undo_file: Option<String>,
    offsets: Vec<OffsetChange>,
}

/// The offset change for one partition.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct OffsetChange {
    topic_name: String,
    partition_id: i32,
    /// The committed offset. Null if the group has none for this partition.
    current_offset: Option<i64>,
    /// The offset after the reset. Null if the committed offset is deleted.
    new_offset: Option<i64>,
    /// The number of records skipped or, if negative, consumed again.
    change: Option<i64>,
    /// The timestamp of the record at the new offset, in RFC 3339 format. Set only for a reset by time.
    timestamp: Option<String>,
    /// `past-end`, `before-start` or `nothing-that-late` if the new offset differs from the requested target.
    #[cfg_attr(test, schema(value_type = Option<String>))]
    note: Option<ClampReason>,
}

impl ResetOffsetsRequest {
    fn scope(&self) -> ApiResult<Scope> {
        match (&self.topic, self.all_topics, &self.partitions) {
            (Some(topic), false, partitions) => Ok(Scope::Topics(vec![(topic.clone(), partitions.clone())])),
            (None, true, None) => Ok(Scope::Committed),
            _ => Err(Problem::bad_request("specify either topic (optionally with partitions) or all_topics")),
        }
    }

    fn target(&self) -> ApiResult<ResetTo> {
        let now = TimestampMs::now().0;
        let time = |ms: i64| ResetTo::Time(TimestampMs(ms));
        let before = |text: &String| {
            let duration = times::parse_lookback(text)?;
            Ok(time(now.saturating_sub(i64::try_from(duration.as_millis()).unwrap_or(i64::MAX))))
        };
        let targets: [Option<Result<ResetTo, String>>; 6] = [
            self.to_earliest.then_some(Ok(ResetTo::Earliest)),
            self.to_latest.then_some(Ok(ResetTo::Latest)),
            self.to_offset.map(|offset| Ok(ResetTo::Offset(offset))),
            self.shift_by.map(|n| Ok(ResetTo::ShiftBy(n))),
            self.to_datetime.as_ref().map(|text| times::parse_cutoff_time(text, now).map(time)),
            self.by_duration.as_ref().map(before),
        ];
        let mut targets = targets.into_iter().flatten();
        match (targets.next(), targets.next()) {
            (Some(target), None) => target.map_err(Problem::bad_request),
            _ => Err(Problem::bad_request(
                "specify exactly one of to_earliest, to_latest, to_offset, shift_by, to_datetime and by_duration",
            )),
        }
    }
}

/// Builds the response. `planned` has the details of a reset, and is empty for an undo.
async fn respond(
    state: &ClusterContext,
    cluster: &ResourcePath,
    (path, validate_only): (GroupPath, bool),
    (report, changes): (Report, OffsetChanges),
    planned: &[OffsetReset],
) -> ApiResult<Json<Resource<OffsetsResetData>>> {
    let group = &path.consumer_group_id;
    // This API rejects the reset of an active group even if it would change nothing.
    if !validate_only && !report.has_changes {
        reset::check_inactive(&state.cluster, group).await?;
    }
    let offsets = changes.partitions.into_iter().enumerate().map(|(row, change)| OffsetChange {
        change: change.records(),
        topic_name: change.offsets.topic,
        partition_id: change.offsets.partition,
        current_offset: change.offsets.committed,
        new_offset: change.offsets.new,
        timestamp: planned.get(row).and_then(|reset| reset.time_ms).map(times::rfc3339),
        note: planned.get(row).and_then(|reset| reset.note),
    });
    let undo_file = report.undo.as_ref().and_then(|undo| undo.file());
    let place = group_path(cluster, group);
    let data = OffsetsResetData {
        validate_only,
        blocked_by: report.blocked.map(|error| Problem::from(error).into_message()),
        undo: undo_file.is_some().then(|| place.link_to("offsets:undo-reset")),
        undo_file: undo_file.map(|file| file.display().to_string()),
        offsets: offsets.collect(),
        cluster_id: path.cluster_id,
        consumer_group_id: path.consumer_group_id,
    };
    Ok(Json(Resource::new("KafkaConsumerGroupOffsetsReset", &place, data)))
}

/// Resets a consumer group's offsets.
///
/// Only previews the changes unless `validate_only` is `false`. The group must have no active members.
#[cfg_attr(test, utoipa::path(post, path = "/v3/clusters/{cluster_id}/consumer-groups/{consumer_group_id}/offsets:reset",
    tag = "Consumer Group", params(GroupPath), request_body = ResetOffsetsRequest,
    responses((status = 200, body = Resource<OffsetsResetData>), (status = 400, body = ErrorBody),
        (status = 404, body = ErrorBody), (status = 409, body = ErrorBody))))]
pub(crate) async fn reset_offsets(
    Caller(state): Caller,
    base: Base,
    mut runner: Runner,
    path: Result<Path<GroupPath>, PathRejection>,
    body: Result<Json<ResetOffsetsRequest>, JsonRejection>,
) -> ApiResult<Json<Resource<OffsetsResetData>>> {
    let (Path(path), Json(body)) = (path?, body?);
    let scope = body.scope()?;
    let to = body.target()?;
    let (cluster, _) = resolve_cluster(&state, &base, &path.cluster_id, Topics::None).await?;
    let mut config = state.cluster.config().clone();
    config.set_timeout(ELECTION_TIMEOUT);
    runner.context.cluster = Cluster::new(config);
    let action = ResetOffsets::new(path.consumer_group_id.clone(), scope, to);
    let action = ResetOffsets { creates: body.create, is_forced: body.force, ..action };
    let (report, reset) = runner.run(action, body.validate_only).await?;
    respond(&state, &cluster, (path, body.validate_only), (report, reset.changes), &reset.plan.moves).await
}

/// Undoes the last offset reset of a consumer group.
///
/// Restores the offsets from before the last reset made on the admin daemon's host. Undoing again reapplies the reset.
/// Only previews the changes unless `validate_only` is `false`.
#[cfg_attr(test, utoipa::path(post, path = "/v3/clusters/{cluster_id}/consumer-groups/{consumer_group_id}/offsets:undo-reset",
    tag = "Consumer Group", params(GroupPath), request_body = Option<UndoResetRequest>,
    responses((status = 200, body = Resource<OffsetsResetData>), (status = 400, body = ErrorBody),
        (status = 404, body = ErrorBody), (status = 409, body = ErrorBody))))]
pub(crate) async fn undo_reset(
    Caller(state): Caller,
    base: Base,
    runner: Runner,
    path: Result<Path<GroupPath>, PathRejection>,
    Body(body): Body<UndoResetRequest>,
) -> ApiResult<Json<Resource<OffsetsResetData>>> {
    let Path(path) = path?;
    let (cluster, _) = resolve_cluster(&state, &base, &path.cluster_id, Topics::None).await?;
    let source = OffsetsSource::LastUndoFile(path.consumer_group_id.clone());
    let result = runner.run(RestoreOffsets { source, undo_file: None, is_forced: false }, body.validate_only).await?;
    respond(&state, &cluster, (path, body.validate_only), result, &[]).await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_request(json: &str) -> ApiResult<(Scope, ResetTo)> {
        let body: ResetOffsetsRequest = serde_json::from_str(json).unwrap();
        assert!(body.validate_only);
        Ok((body.scope()?, body.target()?))
    }

    #[test]
    fn reset_requires_partitions_and_exactly_one_target() {
        let topic = Scope::Topics(vec![("t".to_owned(), Some(vec![1]))]);
        assert_eq!(parse_request(r#"{"topic":"t","partitions":[1],"shift_by":-5}"#), Ok((topic, ResetTo::ShiftBy(-5))));
        assert_eq!(parse_request(r#"{"all_topics":true,"to_latest":true}"#), Ok((Scope::Committed, ResetTo::Latest)));
        for bad in [
            r#"{"to_latest":true}"#,
            r#"{"topic":"t"}"#,
            r#"{"topic":"t","to_latest":true,"to_offset":1}"#,
            r#"{"topic":"t","all_topics":true,"to_latest":true}"#,
            r#"{"topic":"t","to_datetime":"tomorrow"}"#,
            r#"{"topic":"t","by_duration":"P"}"#,
        ] {
            assert!(parse_request(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn rejects_unknown_fields() {
        assert!(serde_json::from_str::<ResetOffsetsRequest>(r#"{"topic":"t","to_latset":true}"#).is_err());
    }
}
