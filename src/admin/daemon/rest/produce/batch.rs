//! The endpoint that produces a batch of records, each with an ID and a result of its own.

use std::collections::HashSet;

use axum::extract::Path;
use axum::extract::rejection::{JsonRejection, PathRejection};
use axum::http::StatusCode;
use axum::{Extension, Json};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

#[cfg(test)]
use super::request::ProduceRequest;
use super::request::parse_record;
use super::{MAX_RECORDS, Receipt, audit_outcome, describe_change, send, too_many_records};
use crate::access::Outcome;
use crate::clusters::Caller;
use crate::error::{ApiResult, ErrorBody, Problem};
use crate::rest::resource::Base;
use crate::rest::runner::Runner;
use crate::rest::topics::{TopicPath, fetch_topic};

const MAX_ID_LEN: usize = 80;

/// Records to produce.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ProduceBatchRequest {
    #[cfg_attr(test, schema(value_type = Vec<ProduceBatchEntry>, min_items = 1, max_items = 10000))]
    entries: Vec<Box<RawValue>>,
}

/// A record to produce, with an ID.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ProduceBatchEntry {
    /// An ID that is unique within the request.
    #[cfg_attr(test, schema(min_length = 1, max_length = 80))]
    id: String,
    // Parsed separately, so that an invalid record fails only its own entry.
    #[serde(flatten)]
    #[cfg_attr(test, schema(value_type = ProduceRequest))]
    _record: serde::de::IgnoredAny,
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

fn entry_ids(entries: &[Box<RawValue>]) -> ApiResult<Vec<String>> {
    match entries.len() {
        0 => return Err(Problem::bad_request("the request has no entries")),
        1..=MAX_RECORDS => {}
        _ => return Err(too_many_records()),
    }
    let mut seen = HashSet::new();
    let id = |(index, entry): (usize, &RawValue)| {
        let bad = |text: String| Problem::bad_request(format!("entry {index}: {text}"));
        let ProduceBatchEntry { id, .. } = serde_json::from_str(entry.get()).map_err(|e| bad(e.to_string()))?;
        if !(1..=MAX_ID_LEN).contains(&id.chars().count()) {
            return Err(bad(format!("the id must have 1 to {MAX_ID_LEN} characters")));
        }
        if seen.insert(id.clone()) { Ok(id) } else { Err(bad(format!("an earlier entry also has the id {id}"))) }
    };
    entries.iter().map(Box::as_ref).enumerate().map(id).collect()
}

/// Produces a batch of records. Each succeeds or fails on its own.
#[cfg_attr(test, utoipa::path(post, path = "/v3/clusters/{cluster_id}/topics/{topic_name}/records:batch", tag = "Records",
    params(TopicPath), request_body = ProduceBatchRequest,
    responses((status = 207, body = ProduceBatchData), (status = 400, body = ErrorBody), (status = 404, body = ErrorBody))))]
pub(crate) async fn produce_batch(
    Caller(state): Caller,
    base: Base,
    runner: Runner,
    path: Result<Path<TopicPath>, PathRejection>,
    body: Result<Json<ProduceBatchRequest>, JsonRejection>,
) -> ApiResult<(StatusCode, Extension<Outcome>, Json<ProduceBatchData>)> {
    let (Path(path), Json(body)) = (path?, body?);
    let ids = entry_ids(&body.entries)?;
    let records: Vec<_> = body.entries.iter().map(|entry| parse_record(entry.get().as_bytes())).collect();
    fetch_topic(&state, &base, &path.cluster_id, &path.topic_name).await?;
    let outcomes = send(&state, &path, records).await;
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
