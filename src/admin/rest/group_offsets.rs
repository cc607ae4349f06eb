//! Endpoints that preview, apply and undo a reset of a consumer group's offsets.

use std::future::Future;
use std::time::Duration;

use axum::Json;
use axum::extract::Path;
use axum::extract::rejection::{JsonRejection, PathRejection};
use serde::{Deserialize, Serialize};

use super::audit::{self, Audit};
use super::cluster::resolve_cluster;
use super::groups::{GroupPath, group_path};
use super::resource::{Base, Body, Relationship, Resource, ResourcePath, yes};
use crate::clusters::{Caller, ClusterContext};
#[cfg(test)]
use crate::error::ErrorBody;
use crate::error::{ApiResult, Problem};
use logbus_client::{Cluster, Topics};
use logbus_model::TimestampMs;
use logbus_model::acl::ResourceType;
use logbus_ops::groups::reset::{self, ClampReason, OffsetReset, ResetTo, Scope};
use logbus_ops::groups::saved::{self, Restored};
use logbus_ops::groups::undo_file;
use logbus_ops::workflows::offset_reset::{self, ActiveMembers, OffsetsChanged, OffsetsError};
use logbus_ops::{OpsError, times};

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

impl From<&OffsetReset> for OffsetChange {
    fn from(m: &OffsetReset) -> OffsetChange {
        OffsetChange {
            topic_name: m.topic.clone(),
            partition_id: m.partition,
            current_offset: m.committed,
            new_offset: Some(m.new),
            change: m.change(),
            timestamp: m.time_ms.map(times::rfc3339),
            note: m.note,
        }
    }
}

impl From<Restored> for OffsetChange {
    fn from(r: Restored) -> OffsetChange {
        OffsetChange {
            topic_name: r.topic,
            partition_id: r.partition,
            current_offset: r.committed,
            new_offset: r.new,
            change: r.committed.zip(r.new).map(|(committed, new)| new - committed),
            timestamp: None,
            note: None,
        }
    }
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
            self.to_datetime.as_ref().map(|text| times::parse_time(text, now).map(time)),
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

/// Lists the old and new offsets of the partitions that change.
fn summarize(offsets: &[OffsetChange]) -> String {
    let text = |offset: Option<i64>| offset.map_or_else(|| "none".to_owned(), |offset| offset.to_string());
    let changed = offsets.iter().filter(|o| o.current_offset != o.new_offset);
    audit::list(changed.map(|o| {
        format!("{}-{} from {} to {}", o.topic_name, o.partition_id, text(o.current_offset), text(o.new_offset))
    }))
}

/// Awaits `apply`, which writes the undo file and commits the offsets, unless this is a preview or nothing would
/// change.
async fn preview_or_apply(
    state: &ClusterContext,
    cluster: &ResourcePath,
    path: GroupPath,
    validate_only: bool,
    offsets: Vec<OffsetChange>,
    apply: impl Future<Output = Result<OffsetsChanged, OffsetsError>> + Send,
) -> ApiResult<Json<Resource<OffsetsResetData>>> {
    let group = &path.consumer_group_id;
    let changes = offsets.iter().any(|offset| offset.current_offset != offset.new_offset);
    let (mut blocked_by, mut undo_file) = (None, None);
    if changes && !validate_only {
        undo_file = Some(apply.await.map_err(|error| error.cause)?.undo_file);
    } else {
        match reset::check_inactive(&state.cluster, group).await {
            Err(e @ OpsError::Blocked { .. }) if validate_only => blocked_by = Some(Problem::from(e).into_message()),
            other => other?,
        }
    }
    let place = group_path(cluster, group);
    let data = OffsetsResetData {
        validate_only,
        blocked_by,
        undo: undo_file.is_some().then(|| place.link_to("offsets:undo-reset")),
        undo_file: undo_file.map(|file| file.display().to_string()),
        offsets,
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
    audit: Audit,
    path: Result<Path<GroupPath>, PathRejection>,
    body: Result<Json<ResetOffsetsRequest>, JsonRejection>,
) -> ApiResult<Json<Resource<OffsetsResetData>>> {
    let (Path(path), Json(body)) = (path?, body?);
    let change = format!("reset the offsets of group {}", path.consumer_group_id);
    audit.change_unless(body.validate_only, change.clone());
    let (scope, to) = (body.scope()?, body.target()?);
    let (cluster, _) = resolve_cluster(&state, &base, &path.cluster_id, Topics::None).await?;
    let mut config = state.cluster.config().clone();
    config.set_timeout(ELECTION_TIMEOUT);
    let plan = offset_reset::plan(&Cluster::new(config), &path.consumer_group_id, &scope, &to).await?;
    let offsets: Vec<_> = plan.moves.iter().map(OffsetChange::from).collect();
    audit.change_unless(body.validate_only, format!("{change}: {}", summarize(&offsets)));
    let apply = offset_reset::apply(&state.cluster, &plan, ActiveMembers::Reject, None);
    preview_or_apply(&state, &cluster, path, body.validate_only, offsets, apply).await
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
    audit: Audit,
    path: Result<Path<GroupPath>, PathRejection>,
    Body(body): Body<UndoResetRequest>,
) -> ApiResult<Json<Resource<OffsetsResetData>>> {
    let Path(path) = path?;
    let change = format!("undo the last offset reset of group {}", path.consumer_group_id);
    audit.change_unless(body.validate_only, change.clone());
    let (cluster, _) = resolve_cluster(&state, &base, &path.cluster_id, Topics::None).await?;
    let group = &path.consumer_group_id;
    // The undo file is shared by all callers, and no broker authorizes reading it.
    state.authorize_describe(ResourceType::Group, group).await?;
    let saved = undo_file::last(&state.cluster, group).await?.ok_or_else(|| {
        Problem::not_found(format!("No offset reset of group {group} is recorded on the admin daemon's host."))
    })?;
    for offsets in saved.offsets.chunk_by(|a, b| a.topic == b.topic).collect::<Vec<_>>() {
        state.authorize_describe(ResourceType::Topic, &offsets[0].topic).await?;
    }
    let offsets: Vec<_> = saved::diff(&state.cluster, &saved).await?.into_iter().map(OffsetChange::from).collect();
    audit.change_unless(body.validate_only, format!("{change}: {}", summarize(&offsets)));
    let apply = offset_reset::restore(&state.cluster, &saved, None);
    preview_or_apply(&state, &cluster, path, body.validate_only, offsets, apply).await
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
