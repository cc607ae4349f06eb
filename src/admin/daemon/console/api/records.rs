//! The record browser: pages of a topic's records, with all partitions merged.

use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::extract::{Path, Query};
use axum::{Json, Router};
use serde::{Deserialize, Serialize};

use crate::clusters::Caller;
use crate::http::routing::get;
use crate::rest::records::{FormatsQuery, MAX_BYTES, check_limit};
use crate::{ApiResult, Daemon, Problem};
use logbus_client::StartAt;
use logbus_model::{TimestampMs, Warning, base64_encode};
use logbus_records::{Encoding, SchemaInfo, header_number};
use logbus_transfer::browse::{self, Cursor, Field, Limits, PageRecord, Position, Start, View};
use logbus_transfer::copy::Origin;
use logbus_transfer::read::parse_start;
use logbus_wire::batch;

/// The size to which a key or value is truncated.
const MAX_FIELD_BYTES: usize = 256 << 10;

pub(super) fn router() -> Router<Daemon> {
    Router::new().route("/clusters/{name}/topics/{topic}/records", get(list_records))
}

#[derive(Debug, Deserialize)]
struct TopicPath {
    topic: String,
}

#[derive(Debug, Deserialize)]
struct RecordsQuery {
    /// The partition to read. Defaults to all.
    partition: Option<i32>,
    /// `newest` (the default), `earliest`, `live`, an offset or a time.
    from: Option<String>,
    /// The cursor of the previous page. It replaces `from`.
    cursor: Option<String>,
    limit: Option<usize>,
    /// The conditions that records must meet, as the user typed them.
    search: Option<String>,
}

#[derive(Debug, Serialize)]
struct RecordsPage {
    records: Vec<Record>,
    /// Null only after the last page of a backward read.
    cursor: Option<String>,
    has_more: bool,
    /// The partitions whose records may be missing from this page, and why.
    missing: Vec<String>,
    /// The reasons why records are shown undecoded, or why there are none.
    warnings: Vec<Warning>,
    /// The number of offsets that this page has advanced by.
    scanned: u64,
    /// The number of offsets that are left.
    remaining: u64,
}

#[derive(Debug, Serialize)]
struct Record {
    partition: i32,
    offset: i64,
    /// Milliseconds since the Unix epoch.
    timestamp: i64,
    key: Option<Content>,
    value: Option<Content>,
    headers: Vec<Header>,
    /// The topic that a dead letter came from.
    #[serde(skip_serializing_if = "Option::is_none")]
    origin: Option<String>,
}

#[derive(Debug, Serialize)]
struct Header {
    name: String,
    value: Option<Content>,
}

/// Decoded JSON, or else bytes, as text if they are valid UTF-8.
#[derive(Debug, Serialize)]
struct Content {
    /// `STRING` for text, `BINARY` for base64.
    #[serde(rename = "type")]
    kind: &'static str,
    data: String,
    /// The size in bytes, before truncation.
    size: usize,
    is_truncated: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema: Option<SchemaInfo>,
    /// The reason why data with a schema or a format was not decoded.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    /// The number in a binary header. It is text, because JavaScript would round it.
    #[serde(skip_serializing_if = "Option::is_none")]
    number: Option<String>,
}

/// Returns the bytes as text, without a last character that truncation has split.
fn as_text(bytes: &[u8], is_truncated: bool) -> Option<&str> {
    match str::from_utf8(bytes) {
        Err(e) if is_truncated && e.error_len().is_none() => str::from_utf8(&bytes[..e.valid_up_to()]).ok(),
        text => text.ok(),
    }
}

/// Estimates the size of bytes in the response.
fn json_size(bytes: &[u8]) -> usize {
    let escaped_size = |byte: &u8| match byte {
        b'"' | b'\\' | b'\n' | b'\r' | b'\t' => 2,
        ..b' ' => 6,
        _ => 1,
    };
    if as_text(bytes, true).is_some() { bytes.iter().map(escaped_size).sum() } else { bytes.len().div_ceil(3) * 4 }
}

impl From<Field> for Content {
    fn from(Field { bytes, size, is_truncated, encoding }: Field) -> Content {
        let (schema, error) = match encoding {
            Encoding::Plain => (None, None),
            Encoding::Decoded(schema) => (Some(schema), None),
            Encoding::Undecodable(schema, reason) => (Some(schema), Some(reason)),
        };
        let (kind, data) = match as_text(&bytes, is_truncated) {
            Some(text) => ("STRING", text.to_owned()),
            None => ("BINARY", base64_encode(&bytes)),
        };
        Content { kind, data, size, is_truncated, schema, error, number: None }
    }
}

/// Returns the origin that the headers name as they are shown, so that it reveals no masked header.
fn origin_of(record: &PageRecord) -> Option<String> {
    let headers = record.headers.iter().map(|(name, value)| {
        let whole = value.as_ref().filter(|field| !field.is_truncated);
        batch::Header { key: name.as_bytes(), value: whole.map(|field| &field.bytes[..]) }
    });
    Origin::of(&Vec::from_iter(headers)).map(|origin| origin.topic)
}

impl From<PageRecord> for Record {
    fn from(record: PageRecord) -> Record {
        let header = |(name, value): (String, Option<Field>)| {
            let whole = value.as_ref().filter(|field| !field.is_truncated);
            let number = whole.and_then(|field| header_number(name.as_bytes(), &field.bytes)).map(|n| n.to_string());
            Header { name, value: value.map(|field| Content { number, ..field.into() }) }
        };
        Record {
            origin: origin_of(&record),
            partition: record.partition,
            offset: record.offset,
            timestamp: record.timestamp_ms,
            key: record.key.map(Content::from),
            value: record.value.map(Content::from),
            headers: record.headers.into_iter().map(header).collect(),
        }
    }
}

fn parse_from(from: &str) -> Result<Start, String> {
    match from {
        "" | "newest" => Ok(Start::Newest),
        "live" => Ok(Start::At(StartAt::Latest)),
        other => parse_start(other, TimestampMs::now().0).map(Start::At),
    }
}

async fn list_records(
    Caller(state): Caller,
    path: Result<Path<TopicPath>, PathRejection>,
    query: Result<Query<RecordsQuery>, QueryRejection>,
    formats: Result<Query<FormatsQuery>, QueryRejection>,
) -> ApiResult<Json<RecordsPage>> {
    let (Path(TopicPath { topic }), Query(query)) = (path?, query?);
    let records = check_limit(query.limit)?;
    let limits = Limits { records, bytes: MAX_BYTES, field_bytes: MAX_FIELD_BYTES, weigh: json_size };
    let view = View::new(formats?.decoder(&state)?, query.search.as_deref().unwrap_or_default(), TimestampMs::now().0)
        .map_err(Problem::bad_request)?;
    let position = if let Some(cursor) = query.cursor.filter(|cursor| !cursor.is_empty()) {
        let cursor: Cursor = cursor.parse().map_err(Problem::bad_request)?;
        if query.partition.is_some() && query.partition != cursor.partition() {
            return Err(Problem::bad_request("the cursor belongs to other partitions: start again without a cursor"));
        }
        Position::After(cursor)
    } else {
        let start = parse_from(query.from.as_deref().unwrap_or_default()).map_err(Problem::bad_request)?;
        Position::First { partition: query.partition, start }
    };
    let page = browse::page(&state.cluster, &topic, position, limits, &view).await?;
    Ok(Json(RecordsPage {
        records: page.records.into_iter().map(Record::from).collect(),
        cursor: page.cursor.map(|cursor| cursor.to_string()),
        has_more: page.has_more,
        missing: page.missing,
        warnings: page.beyond_end.into_iter().chain(page.warnings).collect(),
        scanned: page.scanned,
        remaining: page.remaining,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_that_is_truncated_within_a_character_stays_text() {
        let content = |size| {
            Content::from(Field {
                bytes: "zwölf".as_bytes()[..3].to_vec(),
                size,
                is_truncated: size > 3,
                encoding: Encoding::Plain,
            })
        };
        assert_eq!((content(6).kind, content(6).data.as_str(), content(6).is_truncated), ("STRING", "zw", true));
        assert_eq!((content(3).kind, content(3).is_truncated), ("BINARY", false));
    }
}
