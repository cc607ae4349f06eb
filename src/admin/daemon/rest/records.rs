//! Endpoints that read the records of a partition.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::extract::{Path, Query};
use axum::http::{HeaderMap, StatusCode};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::evidence;
use super::resource::{Base, Collection, Resource, ResourcePath};
use super::topics::{PartitionPath, fetch_topic, find_partition, partition_place};
use crate::clusters::{Caller, ClusterContext};
#[cfg(test)]
use crate::error::ErrorBody;
use crate::error::{ApiResult, Problem};
use logbus_client::{Isolation, StartAt};
use logbus_model::{ErrorCode, TimestampMs, base64_encode};
use logbus_ops::OpsError;
use logbus_ops::times::{parse_time, rfc3339};
use logbus_records::{Decoder, Encoding, Part, Source, header_number};
use logbus_registry::SchemaId;
use logbus_schema::SchemaType;
use logbus_transfer::read::{self, Bounds, ReadRecord, Selection};
use logbus_transfer::time_range::TimeRange;

/// Default number of records in a response.
const DEFAULT_LIMIT: usize = 100;
/// Maximum number of records in a response.
const MAX_LIMIT: usize = 1_000;
/// Soft limit on the bytes in a response. The record that reaches it is the last one.
pub(crate) const MAX_BYTES: usize = 8 << 20;
/// Maximum time to wait for the leader.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// The range of records to read.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub(crate) struct RecordsQuery {
    /// The start position: `earliest`, `latest`, an offset, `-N` for the last N records, or a time such as
    /// `2026-11-22T14:00:00Z` or `-1h`. A time also sets `since`.
    #[serde(default)]
    #[cfg_attr(test, param(example = "earliest"))]
    from: Option<String>,
    /// Returns only records whose timestamp is at or after this time.
    #[cfg_attr(test, param(example = "-1h"))]
    since: Option<String>,
    /// Returns only records whose timestamp is before this time.
    #[cfg_attr(test, param(example = "now"))]
    until: Option<String>,
    /// Maximum number of records to return.
    #[serde(default)]
    #[cfg_attr(test, param(minimum = 1, maximum = 1000, default = 100))]
    limit: Option<usize>,
}

impl RecordsQuery {
    fn selection(&self, isolation: Isolation, now_ms: i64) -> Result<Selection, String> {
        let time = |text: &Option<String>| text.as_deref().map(|text| parse_time(text, now_ms)).transpose();
        let since = self.since.as_deref().map(|text| logbus_ops::times::parse_cutoff_time(text, now_ms)).transpose()?;
        let from = self.from.as_deref().filter(|from| !from.is_empty());
        let from = match from.map(|text| read::parse_start(text, now_ms)).transpose()? {
            Some(from) => from,
            None => since.map_or(StartAt::Earliest, |ms| StartAt::Time(TimestampMs(ms))),
        };

        let since = if let StartAt::Time(time) = from { since.max(Some(time.0)) } else { since };
        let times = TimeRange::new(since, time(&self.until)?).map_err(|error| error.to_string())?;
        Ok(Selection { from, times, isolation })
    }
}

/// The isolation level of a read.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub(crate) struct IsolationQuery {
    /// Whether to include the records of open and aborted transactions.
    #[serde(default)]
    read_uncommitted: bool,
}

impl IsolationQuery {
    const fn isolation(&self) -> Isolation {
        if self.read_uncommitted { Isolation::ReadUncommitted } else { Isolation::ReadCommitted }
    }
}

/// Returns the parameters with which the next page selects the same records. Its times are absolute.
fn selection_parameters(Selection { times, isolation, .. }: Selection) -> String {
    let time = |name, ms: Option<i64>| ms.map(|ms| format!("&{name}={}", rfc3339(ms)));
    let uncommitted = (isolation == Isolation::ReadUncommitted).then(|| "&read_uncommitted=true".to_owned());
    [time("since", times.since_ms()), time("until", times.until_ms()), uncommitted].into_iter().flatten().collect()
}

/// The formats in which to read keys and values.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub(crate) struct FormatsQuery {
    /// The format of the keys, such as `long`, `msgpack` or `time-windowed:text`. Defaults to the topic's configured
    /// format, or `auto`.
    #[serde(default)]
    #[cfg_attr(test, param(example = "auto"))]
    key_format: Option<String>,
    /// The format of the values.
    #[serde(default)]
    #[cfg_attr(test, param(example = "auto"))]
    value_format: Option<String>,
}

impl FormatsQuery {
    pub(crate) fn decoder(&self, state: &ClusterContext) -> ApiResult<Arc<Decoder>> {
        state.decoder_with([self.key_format.as_deref(), self.value_format.as_deref()])
    }

    /// Returns the parameters to append to a query. Valid formats need no escaping.
    fn parameters(&self) -> String {
        let parameter = |name, format: &Option<String>| format.as_ref().map(|format| format!("&{name}={format}"));
        [parameter("key_format", &self.key_format), parameter("value_format", &self.value_format)]
            .into_iter()
            .flatten()
            .collect()
    }
}

/// Path parameters of a record.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Path))]
pub(crate) struct RecordPath {
    /// The record's offset.
    offset: i64,
}

/// A record.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct RecordData {
    cluster_id: String,
    topic_name: String,
    partition_id: i32,
    offset: i64,
    /// The timestamp in RFC 3339 format.
    timestamp: String,
    key: Option<Content>,
    /// The value, or null for a tombstone.
    value: Option<Content>,
    headers: Vec<RecordHeader>,
}

/// A header of a record.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct RecordHeader {
    name: String,
    value: Option<Content>,
}

/// Bytes, as text if they are valid UTF-8.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct Content {
    /// `STRING` for text, `BINARY` for base64.
    #[serde(rename = "type")]
    kind: &'static str,
    data: String,
    /// The decoded data, if it has a format, or a schema that the daemon's Schema Registry knows.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<serde_json::Value>))]
    decoded: Option<Box<RawValue>>,
    /// The ID of the schema that the data refers to.
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_id: Option<i32>,
    /// The GUID of the schema, if a header has it instead of an ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_guid: Option<String>,
    /// `AVRO`, `PROTOBUF` or `JSON`, if the data was decoded with a schema.
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_type: Option<&'static str>,
    /// The format that the data was read in, unless it is Confluent's.
    #[serde(skip_serializing_if = "Option::is_none")]
    format: Option<String>,
    /// The reason why data with a schema ID or a format was not decoded.
    #[serde(skip_serializing_if = "Option::is_none")]
    decode_error: Option<String>,
}

impl From<Vec<u8>> for Content {
    fn from(bytes: Vec<u8>) -> Content {
        match String::from_utf8(bytes) {
            Ok(data) => Content { kind: "STRING", data, ..Content::default() },
            Err(e) => Content { kind: "BINARY", data: base64_encode(e.as_bytes()), ..Content::default() },
        }
    }
}

impl Content {
    /// Decodes a key or value. With masked fields, `data` is the masked JSON, because the bytes would reveal them.
    fn decode(decoder: &Decoder, topic: &str, part: Part, record: &ReadRecord) -> Option<Content> {
        let data = if part == Part::Key { &record.key } else { &record.value }.as_deref()?;
        let mut source = Source::new(topic, part, data, record.key.as_deref());
        record.headers.iter().for_each(|(name, value)| source.add_header(name, value.as_deref()));
        let mut buffer = Vec::new();
        let shown = decoder.show(&source, &mut buffer);
        let mut content = Content::from(if decoder.mask().is_empty() { data } else { shown.bytes }.to_vec());
        let schema = match shown.encoding {
            Encoding::Plain => return Some(content),
            Encoding::Decoded(schema) => {
                content.decoded = serde_json::from_slice(shown.bytes).ok();
                schema
            }
            Encoding::Undecodable(schema, reason) => {
                content.decode_error = Some(reason);
                schema
            }
        };
        match schema.id {
            Some(SchemaId::Id(id)) => content.schema_id = Some(id),
            guid => content.schema_guid = guid.map(|guid| guid.to_string()),
        }
        let format = schema.format.map(|format| format.to_string());
        Some(Content { schema_type: schema.schema_type().map(SchemaType::name), format, ..content })
    }

    fn of_header(decoder: &Decoder, name: &[u8], value: &[u8]) -> Content {
        let shown = decoder.mask().apply_to_header(name, value);
        let decoded = header_number(name, &shown).and_then(|number| serde_json::value::to_raw_value(&number).ok());
        Content { decoded, ..shown.into_owned().into() }
    }
}

/// Returns the requested number of records, or the default.
pub(crate) fn check_limit(limit: Option<usize>) -> ApiResult<usize> {
    match limit.unwrap_or(DEFAULT_LIMIT) {
        limit @ 1..=MAX_LIMIT => Ok(limit),
        limit => Err(Problem::bad_request(format!("invalid limit {limit}: must be between 1 and {MAX_LIMIT}"))),
    }
}

/// Decodes records on a thread that may block, because the decoder waits for schemas. Stops after the record with
/// which the response reaches [`MAX_BYTES`].
async fn resources(
    decoder: Arc<Decoder>,
    partition: &ResourcePath,
    path: &PartitionPath,
    records: Vec<ReadRecord>,
) -> ApiResult<Vec<Resource<RecordData>>> {
    let partition = partition.clone();
    let path = path.clone();
    let decode = move || {
        let mut list = Vec::new();
        let mut size = ByteCount(0);
        for record in records {
            let resource = resource(&decoder, &partition, &path, record);
            serde_json::to_writer(&mut size, &resource).ok()?;
            list.push(resource);
            if size.0 >= MAX_BYTES {
                break;
            }
        }
        Some(list)
    };
    logbus_tasks::spawn_blocking(decode)
        .await
        .ok()
        .flatten()
        .ok_or_else(|| Problem::internal("internal error: decoding failed"))
}

/// A writer that only counts.
struct ByteCount(usize);

impl std::io::Write for ByteCount {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0 += bytes.len();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

fn resource(
    decoder: &Decoder,
    partition: &ResourcePath,
    path: &PartitionPath,
    record: ReadRecord,
) -> Resource<RecordData> {
    let header = |(name, value): (Vec<u8>, Option<Vec<u8>>)| RecordHeader {
        name: String::from_utf8_lossy(&name).into_owned(),
        value: value.map(|value| Content::of_header(decoder, &name, &value)),
    };
    let data = RecordData {
        cluster_id: path.cluster_id.clone(),
        topic_name: path.topic_name.clone(),
        partition_id: path.partition_id,
        offset: record.offset,
        timestamp: rfc3339(record.timestamp_ms),
        key: Content::decode(decoder, &path.topic_name, Part::Key, &record),
        value: Content::decode(decoder, &path.topic_name, Part::Value, &record),
        headers: record.headers.into_iter().map(header).collect(),
    };
    Resource::new("KafkaRecord", &partition.child("records", "record", &record.offset.to_string()), data)
}

async fn read(
    state: &ClusterContext,
    base: &Base,
    path: &PartitionPath,
    selection: Selection,
    records: usize,
) -> ApiResult<(ResourcePath, Result<read::Read, OpsError>)> {
    let (cluster, topic) = fetch_topic(state, base, &path.cluster_id, &path.topic_name).await?;
    find_partition(&topic, path.partition_id)?;
    let at = (path.topic_name.clone(), path.partition_id);
    let read =
        read::read_within(&state.cluster, &at, selection, Bounds { records, bytes: MAX_BYTES, time: READ_TIMEOUT })
            .await;
    Ok((partition_place(&cluster, &at.0, at.1), read))
}

/// Lists committed records from a start position.
///
/// `metadata.next` links to the next page, even if this one is empty. The last page has the header `x-partial-result` if
/// an open transaction holds back further records.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/topics/{topic_name}/partitions/{partition_id}/records",
    tag = "Records", params(PartitionPath, RecordsQuery, IsolationQuery, FormatsQuery),
    responses((status = 200, body = Collection<RecordData>), (status = 400, body = ErrorBody),
        (status = 404, body = ErrorBody))))]
pub(crate) async fn list_records(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<PartitionPath>, PathRejection>,
    query: Result<Query<RecordsQuery>, QueryRejection>,
    isolation: Result<Query<IsolationQuery>, QueryRejection>,
    formats: Result<Query<FormatsQuery>, QueryRejection>,
) -> ApiResult<(HeaderMap, Json<Collection<RecordData>>)> {
    let (Path(path), Query(query), Query(formats)) = (path?, query?, formats?);
    let decoder = formats.decoder(&state)?;
    let selection = query.selection(isolation?.isolation(), TimestampMs::now().0).map_err(Problem::bad_request)?;
    let limit = check_limit(query.limit)?;

    let (partition, read) = read(&state, &base, &path, selection, limit).await?;
    let read = read?;
    let offsets: Vec<i64> = read.records.iter().map(|record| record.offset).collect();
    let list = resources(decoder, &partition, &path, read.records).await?;
    let next = offsets.get(list.len()).copied().unwrap_or(read.next);
    let records = Collection::new("KafkaRecordList", &partition.join("records"), list);

    if next >= read.end {
        return Ok((evidence::lacking(read.held_back.iter().map(ToString::to_string).collect()), Json(records)));
    }
    let next_page = format!("from={next}&limit={limit}{}{}", selection_parameters(selection), formats.parameters());
    Ok((HeaderMap::new(), Json(records.with_next_page(&next_page))))
}

/// Returns the committed record at an offset.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/topics/{topic_name}/partitions/{partition_id}/records/{offset}",
    tag = "Records", params(PartitionPath, RecordPath, IsolationQuery, FormatsQuery),
    responses((status = 200, body = Resource<RecordData>), (status = 400, body = ErrorBody),
        (status = 404, body = ErrorBody))))]
pub(crate) async fn get_record(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<PartitionPath>, PathRejection>,
    record: Result<Path<RecordPath>, PathRejection>,
    isolation: Result<Query<IsolationQuery>, QueryRejection>,
    formats: Result<Query<FormatsQuery>, QueryRejection>,
) -> ApiResult<Json<Resource<RecordData>>> {
    let (Path(path), Path(RecordPath { offset })) = (path?, record?);
    let decoder = formats?.decoder(&state)?;
    if offset < 0 {
        return Err(Problem::bad_request(format!("invalid offset {offset}: must be 0 or greater")));
    }

    let isolation = isolation?.isolation();
    let selection = Selection { from: StartAt::Offset(offset), times: TimeRange::ALL, isolation };
    let (partition, read) = read(&state, &base, &path, selection, 1).await?;
    let records = match read {
        Err(OpsError::Client(e)) if e.code() == Some(ErrorCode::OffsetOutOfRange) => Vec::new(),
        Ok(read) if read.next == offset && offset < read.end => {
            return Err(Problem::new(
                StatusCode::GATEWAY_TIMEOUT,
                50401,
                "the leader did not return the record in time",
            ));
        }
        read => read?.records,
    };
    let found = records.into_iter().filter(|record| record.offset == offset).collect();
    let missing = || {
        let record = if isolation == Isolation::ReadCommitted { "committed record" } else { "record" };
        Problem::not_found(format!("{}-{} has no {record} at offset {offset}.", path.topic_name, path.partition_id))
    };
    resources(decoder, &partition, &path, found).await?.pop().map(Json).ok_or_else(missing)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encodes_invalid_utf8_as_base64() {
        let json = |bytes: &[u8]| serde_json::to_string(&Content::from(bytes.to_vec())).unwrap();
        assert_eq!(json("zwölf".as_bytes()), r#"{"type":"STRING","data":"zwölf"}"#);
        assert_eq!(json(&[0xff, 0]), r#"{"type":"BINARY","data":"/wA="}"#);
    }
}
