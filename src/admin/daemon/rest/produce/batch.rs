//! The endpoint that produces a batch of records, each with an ID and a result of its own.

use std::collections::HashSet;

use axum::extract::rejection::{JsonRejection, PathRejection, QueryRejection};
use axum::extract::{Path, Query};
use axum::http::StatusCode;
use axum::{Extension, Json};
use serde::{Deserialize, Serialize};

use super::request::{Payload, ProduceHeader, ProduceRequest};
use super::{MAX_RECORDS, ProduceQuery, Receipt, audit_outcome, describe_change, send, too_many_records};
use crate::access::Outcome;
use crate::clusters::Caller;
use crate::error::{ApiResult, ErrorBody, Problem};
use crate::rest::input::present;
use crate::rest::resource::Base;
use crate::rest::runner::Runner;
use crate::rest::topics::{TopicPath, fetch_topic};

const MAX_ID_LEN: usize = 80;

/// Records to produce.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct ProduceBatchRequest {
    #[cfg_attr(test, schema(min_items = 1, max_items = 10000))]
    entries: Vec<ProduceBatchEntry>,
}

/// A record to produce, with an ID.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct ProduceBatchEntry {
    /// An ID that is unique within the request.
    #[cfg_attr(test, schema(min_length = 1, max_length = 80))]
    id: String,
    partition_id: Option<i32>,
    headers: Option<Vec<ProduceHeader>>,
    key: Option<Payload>,
    #[serde(default, deserialize_with = "present")]
    #[cfg_attr(test, schema(value_type = Option<Payload>))]
    value: Option<Option<Payload>>,
    timestamp: Option<String>,
}

impl From<ProduceBatchEntry> for ProduceRequest {
    fn from(
        ProduceBatchEntry { partition_id, headers, key, value, timestamp, .. }: ProduceBatchEntry,
    ) -> ProduceRequest {
        ProduceRequest { partition_id, headers, key, value, timestamp }
    }
}

/// The results of a batch, each list in the order of the request.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ProduceBatchData {
    successes: Vec<ProduceBatchSuccess>,
    failures: Vec<ProduceBatchFailure>,
}

/// A record that was written.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ProduceBatchSuccess {
    id: String,
    #[serde(flatten)]
    receipt: Receipt,
}

/// A record that was rejected or not acknowledged.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ProduceBatchFailure {
    id: String,
    #[serde(flatten)]
    error: ErrorBody,
}

fn entry_ids(entries: &[ProduceBatchEntry]) -> ApiResult<Vec<String>> {
    match entries.len() {
        0 => return Err(Problem::bad_request("the request has no entries")),
        1..=MAX_RECORDS => {}
        _ => return Err(too_many_records()),
    }
    let mut seen = HashSet::new();
    let id = |(index, ProduceBatchEntry { id, .. }): (usize, &ProduceBatchEntry)| {
        let bad = |text: String| Problem::bad_request(format!("entry {index}: {text}"));
        if !(1..=MAX_ID_LEN).contains(&id.chars().count()) {
            return Err(bad(format!("the id must have 1 to {MAX_ID_LEN} characters")));
        }
        if seen.insert(id.clone()) {
            Ok(id.clone())
        } else {
            Err(bad(format!("an earlier entry also has the id {id}")))
        }
    };
    entries.iter().enumerate().map(id).collect()
}

/// Produces a batch of records. Each succeeds or fails on its own.
#[cfg_attr(test, utoipa::path(post, path = "/v3/clusters/{cluster_id}/topics/{topic_name}/records:batch", tag = "Records",
    params(TopicPath, ProduceQuery), request_body = ProduceBatchRequest,
    responses((status = 207, body = ProduceBatchData), (status = 400, body = ErrorBody), (status = 404, body = ErrorBody))))]
pub(crate) async fn produce_batch(
    Caller(state): Caller,
    base: Base,
    runner: Runner,
    path: Result<Path<TopicPath>, PathRejection>,
    query: Result<Query<ProduceQuery>, QueryRejection>,
    body: Result<Json<ProduceBatchRequest>, JsonRejection>,
) -> ApiResult<(StatusCode, Extension<Outcome>, Json<ProduceBatchData>)> {
    let (Path(path), Query(query), Json(body)) = (path?, query?, body?);
    let ids = entry_ids(&body.entries)?;
    let records: Vec<_> = body.entries.into_iter().map(|entry| ProduceRequest::from(entry).decode()).collect();
    fetch_topic(&state, &base, &path.cluster_id, &path.topic_name).await?;
    let outcomes = send(&state, &path, query, records).await;
    (runner.context.audit)(describe_change(&path, &outcomes));
    let audited = audit_outcome(&outcomes);
    let mut data = ProduceBatchData::default();
    for (id, outcome) in ids.into_iter().zip(outcomes) {
        match outcome {
            Ok(receipt) => data.successes.push(ProduceBatchSuccess { id, receipt }),
            Err(problem) => data.failures.push(ProduceBatchFailure { id, error: problem.into_body() }),
        }
    }
    Ok((StatusCode::MULTI_STATUS, audited, Json(data)))
}
