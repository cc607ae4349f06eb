//! The endpoints that produce records: in one request, in a batch with IDs, or in a stream.

pub(super) mod batch;
mod body;
mod request;
mod schemas;
mod splitter;
mod stream;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use axum::Extension;
use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::extract::{Path, Query, Request};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use serde::{Deserialize, Serialize};

use self::body::{Received, receive};
#[cfg(test)]
use self::request::ProduceRequest;
use self::request::{DecodedRecord, EncodedPayload, PayloadType};
use super::evidence;
use super::resource::Base;
use super::runner::Runner;
use super::topics::{TopicPath, fetch_topic};
use crate::access::Outcome;
use crate::access::Revocation;
use crate::clusters::{Caller, ClusterContext};
#[cfg(test)]
use crate::error::ErrorBody;
use crate::error::{ApiResult, Problem};
use logbus_client::{Partitioner, Producer, ProducerConfig, ProducerRecord};
use logbus_model::plural;
use logbus_ops::times::rfc3339;

/// Maximum number of records in a request. Each gets a response line a hundred times as long as the shortest record.
const MAX_RECORDS: usize = 10_000;
/// The delivery timeout, including retries.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// Options for producing records.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub(crate) struct ProduceQuery {
    /// Whether to write text and JSON unchanged, even if the topic has a subject in the Schema Registry.
    #[serde(default)]
    raw: bool,
}

/// The result of producing a record.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ProduceData {
    /// Always 200.
    error_code: i32,
    #[serde(flatten)]
    receipt: Receipt,
}

/// The position of a record that was written.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = ProduceReceipt))]
pub(crate) struct Receipt {
    cluster_id: String,
    topic_name: String,
    partition_id: i32,
    offset: i64,
    /// The timestamp in RFC 3339 format.
    timestamp: String,
    key: Option<SentPayload>,
    value: Option<SentPayload>,
}

/// The type and size of a produced key or value.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct SentPayload {
    #[serde(rename = "type")]
    kind: PayloadType,
    /// The size in bytes.
    size: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_id: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_version: Option<i32>,
}

impl Receipt {
    fn new(path: &TopicPath, record: &DecodedRecord, partition_id: i32, offset: i64) -> Receipt {
        let size = |EncodedPayload { kind, bytes, schema, .. }: &EncodedPayload| SentPayload {
            kind: *kind,
            size: bytes.len(),
            subject: schema.as_ref().map(|schema| schema.subject.clone()),
            schema_id: schema.as_ref().map(|schema| schema.id),
            schema_version: schema.as_ref().map(|schema| schema.version),
        };
        Receipt {
            cluster_id: path.cluster_id.clone(),
            topic_name: path.topic_name.clone(),
            partition_id,
            offset,
            timestamp: rfc3339(record.timestamp.0),
            key: record.key.as_ref().map(size),
            value: record.value.as_ref().map(size),
        }
    }
}

fn receipt_line(outcome: ApiResult<Receipt>) -> Vec<u8> {
    let json = match outcome {
        Ok(receipt) => serde_json::to_vec(&ProduceData { error_code: 200, receipt }),
        Err(problem) => serde_json::to_vec(&problem.into_body()),
    };
    let mut line = json.unwrap_or_default();
    line.push(b'\n');
    line
}

fn too_many_records() -> Problem {
    let text = format!("the request has more than {MAX_RECORDS} records: split it into several requests");
    Problem::new(StatusCode::PAYLOAD_TOO_LARGE, 413, text)
}

fn describe_change(path: &TopicPath, outcomes: &[ApiResult<Receipt>]) -> String {
    let acknowledged = outcomes.iter().flatten().count();
    format!("produce {} to topic {} ({acknowledged} acknowledged)", plural(outcomes.len(), "record"), path.topic_name)
}

/// Returns the outcome for the audit log. The status of a response with several results does not show it.
fn audit_outcome(outcomes: &[ApiResult<Receipt>]) -> Extension<Outcome> {
    let of_record = |result: &ApiResult<Receipt>| {
        result.as_ref().map_or_else(|problem| Outcome::of_change(problem.status()), |_| Outcome::Done)
    };
    let occurs = |outcome: &Outcome| outcomes.iter().any(|result| of_record(result) == *outcome);
    Extension([Outcome::Done, Outcome::Unknown, Outcome::Denied].into_iter().find(occurs).unwrap_or(Outcome::Failed))
}

/// Returns the partitioner of the topic's other producers, if a record needs it. If it is unknown, those records fail.
async fn partitioner(
    state: &ClusterContext,
    topic: &str,
    records: &mut [ApiResult<DecodedRecord>],
) -> Option<Partitioner> {
    let is_placed_by_key =
        |record: &ApiResult<DecodedRecord>| matches!(record, Ok(DecodedRecord { partition: None, key: Some(_), .. }));
    if !records.iter().any(is_placed_by_key) {
        return None;
    }

    // The sample reveals no record, so it needs no grant to read.
    let found = state.data.partitioners.partitioner_of(state.unscoped_client(), topic).await;
    if let Err(error) = &found {
        for record in records.iter_mut().filter(|record| is_placed_by_key(record)) {
            *record = Err(error.clone().into());
        }
    }
    found.ok()
}

/// Produces the valid records, and returns the receipt or the error of each record.
async fn send(
    state: &ClusterContext,
    path: &TopicPath,
    query: ProduceQuery,
    mut records: Vec<ApiResult<DecodedRecord>>,
) -> Vec<ApiResult<Receipt>> {
    if !query.raw {
        schemas::choose_topic_schemas(state, &path.topic_name, &mut records).await;
    }
    schemas::encode(state, &path.topic_name, &mut records).await;

    let config = ProducerConfig {
        // A new producer id for each request would stay in the broker's memory for a day.
        idempotent: false,
        // Preserves record order, which is how delivery reports are matched to records.
        max_in_flight: 1,
        linger: Duration::ZERO,
        delivery_timeout: DELIVERY_TIMEOUT,
        goes_on: true,
        creates_topics: false,
        partitioner: partitioner(state, &path.topic_name, &mut records).await,
        report_deliveries: true,
        ..ProducerConfig::default()
    };
    let mut producer = Producer::new(state.cluster.clone(), config);
    let unknown = || {
        Problem::new(
            StatusCode::GATEWAY_TIMEOUT,
            50401,
            "the leader did not acknowledge the record in time; it may have been written",
        )
    };
    let mut outcomes: Vec<ApiResult<Receipt>> =
        records.iter().map(|record| Err(record.as_ref().err().cloned().unwrap_or_else(unknown))).collect();
    let mut waiting: BTreeMap<i32, VecDeque<(usize, &DecodedRecord)>> = BTreeMap::new();
    for (index, record) in records.iter().enumerate() {
        let Ok(record) = record else { continue };
        let headers: Vec<(&[u8], Option<&[u8]>)> =
            record.headers.iter().map(|(name, value)| (name.as_bytes(), value.as_deref())).collect();
        let to_send = ProducerRecord {
            topic: &path.topic_name,
            partition: record.partition,
            timestamp: Some(record.timestamp),
            key: record.key.as_ref().map(|payload| payload.bytes.as_slice()),
            value: record.value.as_ref().map(|payload| payload.bytes.as_slice()),
            headers: &headers,
        };
        match producer.send(&to_send).await {
            Ok(partition) => waiting.entry(partition).or_default().push_back((index, record)),
            Err(e) => outcomes[index] = Err(e.into()),
        }
    }
    // Errors are reported with the deliveries.
    let _ = producer.flush().await;
    for delivery in producer.take_deliveries() {
        let queue = waiting.entry(delivery.partition).or_default();
        for nth in 0..i64::from(delivery.count) {
            let Some((index, record)) = queue.pop_front() else { break };
            let base = delivery.result.clone().map_err(Problem::from);
            outcomes[index] = base.map(|base| Receipt::new(path, record, delivery.partition, base + nth));
        }
    }
    outcomes
}

/// Produces records to a topic, and returns their partitions and offsets.
///
/// A chunked request without an `Idempotency-Key` that stays open is a stream: the status is 200, and each record gets a
/// line with its receipt or its error, in order.
#[cfg_attr(test, utoipa::path(post, path = "/v3/clusters/{cluster_id}/topics/{topic_name}/records", tag = "Records", params(TopicPath, ProduceQuery),
    request_body = ProduceRequest,
    responses((status = 200, body = ProduceData), (status = 400, body = ErrorBody), (status = 404, body = ErrorBody),
        (status = 413, body = ErrorBody))))]
pub(crate) async fn produce(
    Caller(state): Caller,
    base: Base,
    runner: Runner,
    revocation: Revocation,
    path: Result<Path<TopicPath>, PathRejection>,
    query: Result<Query<ProduceQuery>, QueryRejection>,
    request: Request,
) -> ApiResult<Response> {
    let json = [(CONTENT_TYPE, "application/json")];
    let (Path(path), Query(query)) = (path?, query?);
    let body = match receive(request).await? {
        Received::Whole(body) => body,
        Received::Stream(body) => {
            (runner.context.audit)(format!("open a produce stream to topic {}", path.topic_name));
            fetch_topic(&state, &base, &path.cluster_id, &path.topic_name).await?;
            // Asks nginx and similar proxies not to hold back the receipts.
            let unbuffered = [("x-accel-buffering", "no")];
            return Ok((json, unbuffered, stream::start(state, revocation, path, query, body)).into_response());
        }
    };
    let records: Vec<_> = request::parse(&body)?.into_iter().map(Ok).collect();
    fetch_topic(&state, &base, &path.cluster_id, &path.topic_name).await?;
    let outcomes = send(&state, &path, query, records).await;
    (runner.context.audit)(describe_change(&path, &outcomes));

    let status = match outcomes.first() {
        Some(Err(problem)) if outcomes.iter().all(Result::is_err) => problem.status(),
        _ => StatusCode::OK,
    };
    let outcome = audit_outcome(&outcomes);
    let partial = evidence::partial(status.is_success() && outcomes.iter().any(Result::is_err));
    Ok((status, json, partial, outcome, outcomes.into_iter().map(receipt_line).collect::<Vec<_>>().concat())
        .into_response())
}
