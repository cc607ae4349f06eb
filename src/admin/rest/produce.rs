//! The endpoint that produces records.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::Path;
use axum::extract::rejection::{BytesRejection, JsonRejection, PathRejection};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

use super::resource::Base;
use super::topics::{TopicPath, fetch_topic};
use crate::clusters::{Caller, ClusterContext};
use crate::error::{ApiResult, ErrorBody, Problem};
use logbus_client::{Producer, ProducerConfig, ProducerRecord};
use logbus_model::{TimestampMs, base64_decode};
use logbus_ops::times::{parse_time, rfc3339};

/// Maximum number of records in a request. Each gets a response line a hundred times as long as the shortest record.
const MAX_RECORDS: usize = 10_000;
/// The delivery timeout, including retries.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// A record to produce. A request body may contain several in sequence, and each gets its own result.
#[derive(Debug, Deserialize, ToSchema)]
pub(crate) struct ProduceRequest {
    /// The partition. If omitted, it is chosen by the key, or arbitrarily without one.
    #[serde(default)]
    partition_id: Option<i32>,
    #[serde(default)]
    headers: Vec<ProduceHeader>,
    #[serde(default)]
    key: Option<Payload>,
    #[serde(default)]
    value: Option<Payload>,
    /// The timestamp in RFC 3339 format. Defaults to the current time.
    #[serde(default)]
    timestamp: Option<String>,
}

/// A header of a record to produce.
#[derive(Debug, Deserialize, ToSchema)]
pub(crate) struct ProduceHeader {
    name: String,
    /// The base64-encoded value.
    #[serde(default)]
    value: Option<String>,
}

/// A key or a value.
#[derive(Debug, Deserialize, ToSchema)]
pub(crate) struct Payload {
    #[serde(rename = "type")]
    kind: PayloadType,
    /// Text for `STRING`, base64 for `BINARY`, or any JSON value for `JSON`. Null produces a null key or value.
    #[serde(default)]
    #[schema(value_type = serde_json::Value)]
    data: Option<Box<RawValue>>,
}

/// The encoding of a key or a value.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum PayloadType {
    String,
    Json,
    Binary,
}

/// The result of producing a record.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ProduceData {
    /// Always 200.
    error_code: i32,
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
#[derive(Clone, Debug, Serialize, ToSchema)]
pub(crate) struct SentPayload {
    #[serde(rename = "type")]
    kind: PayloadType,
    /// The size in bytes.
    size: usize,
}

/// A decoded record, ready to send.
struct DecodedRecord {
    partition: Option<i32>,
    timestamp: TimestampMs,
    key: Option<(PayloadType, Vec<u8>)>,
    value: Option<(PayloadType, Vec<u8>)>,
    headers: Vec<(String, Option<Vec<u8>>)>,
}

fn from_base64(what: &str, text: &str) -> ApiResult<Vec<u8>> {
    base64_decode(text).ok_or_else(|| Problem::bad_request(format!("{what} is not valid base64")))
}

impl Payload {
    fn into_bytes(self, what: &str) -> ApiResult<Option<(PayloadType, Vec<u8>)>> {
        let Some(data) = self.data else { return Ok(None) };
        let json = data.get();
        let text = || {
            serde_json::from_str::<String>(json)
                .map_err(|_| Problem::bad_request(format!("the data of the {what} must be a string for this type")))
        };
        let bytes = match self.kind {
            // Keep the original text, because parsing numbers could lose digits.
            PayloadType::Json => json.as_bytes().to_vec(),
            PayloadType::String => text()?.into_bytes(),
            PayloadType::Binary => from_base64(&format!("the data of the {what}"), &text()?)?,
        };
        Ok(Some((self.kind, bytes)))
    }
}

impl ProduceRequest {
    fn decode(self) -> ApiResult<DecodedRecord> {
        let now = TimestampMs::now();
        let time = self.timestamp.map(|text| parse_time(&text, now.0)).transpose().map_err(Problem::bad_request)?;
        let header = |h: ProduceHeader| {
            let value = h.value.map(|text| from_base64(&format!("header {}", h.name), &text)).transpose()?;
            Ok((h.name, value))
        };
        Ok(DecodedRecord {
            partition: self.partition_id,
            timestamp: time.map_or(now, TimestampMs),
            key: self.key.map(|key| key.into_bytes("key")).transpose()?.flatten(),
            value: self.value.map(|value| value.into_bytes("value")).transpose()?.flatten(),
            headers: self.headers.into_iter().map(header).collect::<ApiResult<_>>()?,
        })
    }
}

/// Parses all records in a body. If any record is invalid, none is sent.
fn parse(body: &[u8]) -> ApiResult<Vec<DecodedRecord>> {
    let mut records = Vec::new();
    for record in serde_json::Deserializer::from_slice(body).into_iter::<&RawValue>() {
        if records.len() == MAX_RECORDS {
            let text = format!("the request has more than {MAX_RECORDS} records: split it into several requests");
            return Err(Problem::new(StatusCode::PAYLOAD_TOO_LARGE, 413, text));
        }
        let bad = |e: String| Problem::bad_request(format!("record {}: {e}", records.len()));
        let text = record.map_err(|e| bad(e.to_string()))?.get();
        // serde would accept an empty array as a record with all fields omitted.
        if !text.starts_with('{') {
            return Err(bad("expected a JSON object".to_owned()));
        }
        let record: ProduceRequest = serde_json::from_str(text).map_err(|e| bad(e.to_string()))?;
        records.push(record.decode()?);
    }
    if records.is_empty() { Err(Problem::bad_request("the request body contains no records")) } else { Ok(records) }
}

/// Produces the records, and returns the partition and offset or the error of each.
async fn send(state: &ClusterContext, topic: &str, records: &[DecodedRecord]) -> Vec<ApiResult<(i32, i64)>> {
    let config = ProducerConfig {
        // A new producer id for each request would stay in the broker's memory for a day.
        idempotent: false,
        // Preserves record order, which is how delivery reports are matched to records.
        max_in_flight: 1,
        linger: Duration::ZERO,
        delivery_timeout: DELIVERY_TIMEOUT,
        goes_on: true,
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
    let mut outcomes: Vec<ApiResult<(i32, i64)>> = records.iter().map(|_| Err(unknown())).collect();
    let mut waiting: BTreeMap<i32, VecDeque<usize>> = BTreeMap::new();
    for (index, record) in records.iter().enumerate() {
        let headers: Vec<(&[u8], Option<&[u8]>)> =
            record.headers.iter().map(|(name, value)| (name.as_bytes(), value.as_deref())).collect();
        let record = ProducerRecord {
            topic,
            partition: record.partition,
            timestamp: Some(record.timestamp),
            key: record.key.as_ref().map(|(_, bytes)| bytes.as_slice()),
            value: record.value.as_ref().map(|(_, bytes)| bytes.as_slice()),
            headers: &headers,
        };
        match producer.send(&record).await {
            Ok(partition) => waiting.entry(partition).or_default().push_back(index),
            Err(e) => outcomes[index] = Err(e.into()),
        }
    }
    // Errors are reported with the deliveries.
    let _ = producer.flush().await;
    for delivery in producer.take_deliveries() {
        let queue = waiting.entry(delivery.partition).or_default();
        for nth in 0..i64::from(delivery.count) {
            let Some(index) = queue.pop_front() else { break };
            let base = delivery.result.clone().map_err(Problem::from);
            outcomes[index] = base.map(|base| (delivery.partition, base + nth));
        }
    }
    outcomes
}

/// Produces records to a topic, and returns their partitions and offsets.
#[utoipa::path(post, path = "/v3/clusters/{cluster_id}/topics/{topic_name}/records", tag = "Records", params(TopicPath),
    request_body = ProduceRequest,
    responses((status = 200, body = ProduceData), (status = 400, body = ErrorBody), (status = 404, body = ErrorBody),
        (status = 413, body = ErrorBody)))]
pub(crate) async fn produce(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<TopicPath>, PathRejection>,
    body: Result<Bytes, BytesRejection>,
) -> ApiResult<Response> {
    let (Path(path), body) = (path?, body.map_err(JsonRejection::from)?);
    let records = parse(&body)?;
    fetch_topic(&state, &base, &path.cluster_id, &path.topic_name).await?;
    let is_single = records.len() == 1;
    let mut text = Vec::new();
    for (outcome, record) in send(&state, &path.topic_name, &records).await.into_iter().zip(records) {
        let size = |(kind, bytes): (PayloadType, Vec<u8>)| SentPayload { kind, size: bytes.len() };
        let line = match outcome {
            Ok((partition_id, offset)) => serde_json::to_vec(&ProduceData {
                error_code: 200,
                cluster_id: path.cluster_id.clone(),
                topic_name: path.topic_name.clone(),
                partition_id,
                offset,
                timestamp: rfc3339(record.timestamp.0),
                key: record.key.map(size),
                value: record.value.map(size),
            }),
            Err(problem) if is_single => return Err(problem),
            Err(problem) => serde_json::to_vec(&problem.into_body()),
        };
        text.extend(line.unwrap_or_default());
        text.push(b'\n');
    }
    Ok(([(CONTENT_TYPE, "application/json")], text).into_response())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(json: &str) -> ApiResult<Option<Vec<u8>>> {
        let mut records = parse(json.as_bytes())?;
        Ok(records.remove(0).value.map(|(_, bytes)| bytes))
    }

    #[test]
    fn decodes_string_verbatim_json_and_base64_values() {
        let sent = |json: &str| value(json).unwrap().unwrap();
        assert_eq!(sent(r#"{"value":{"type":"STRING","data":"a\"b"}}"#), b"a\"b");
        assert_eq!(
            sent(r#"{"value":{"type":"JSON","data":{"b":1.10,"a":12345678901234567890123}}}"#),
            br#"{"b":1.10,"a":12345678901234567890123}"#
        );
        assert_eq!(sent(r#"{"value":{"type":"BINARY","data":"/wA="}}"#), [0xff, 0]);
        assert_eq!(value(r#"{"value":{"type":"JSON","data":null}}"#), Ok(None));
    }

    #[test]
    fn one_invalid_record_rejects_the_whole_request() {
        let bad = [
            "",
            "[]",
            r#"{"value":{"type":"STRING","data":1}}"#,
            r#"{"value":{"type":"BINARY","data":"?"}}"#,
            r#"{"value":{"type":"AVRO","data":"x"}}"#,
            r#"{"headers":[{"name":"h","value":"?"}]}"#,
            r#"{"timestamp":"soon"}"#,
            r#"{} {"value":3}"#,
        ];
        for body in bad {
            assert_eq!(value(body).unwrap_err().status(), StatusCode::BAD_REQUEST, "{body}");
        }
        assert_eq!(parse(b"{}{}").unwrap().len(), 2);
        assert_eq!(parse("{}".repeat(MAX_RECORDS).as_bytes()).unwrap().len(), MAX_RECORDS);
        let more = parse("{}".repeat(MAX_RECORDS + 1).as_bytes());
        assert_eq!(more.err().map(|problem| problem.status()), Some(StatusCode::PAYLOAD_TOO_LARGE));
    }
}
