//! The JSON of a record to produce, and its conversion to bytes.

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::schemas::{SchemaChoice, UsedSchema};
use super::{MAX_RECORDS, too_many_records};
use crate::error::{ApiResult, Problem};
use crate::rest::input::present;
use logbus_model::{TimestampMs, base64_decode};
use logbus_ops::times::parse_time;
use logbus_schema::SchemaType;

/// A record to produce. A request body may contain several in sequence, and each gets its own result.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct ProduceRequest {
    /// The partition. If omitted, it is chosen by the key, or arbitrarily without one.
    #[serde(default)]
    pub(super) partition_id: Option<i32>,
    #[serde(default)]
    pub(super) headers: Option<Vec<ProduceHeader>>,
    #[serde(default)]
    pub(super) key: Option<Payload>,
    /// The value. Null produces a tombstone, and so does a key without a value.
    #[serde(default, deserialize_with = "present")]
    #[cfg_attr(test, schema(value_type = Option<Payload>))]
    pub(super) value: Option<Option<Payload>>,
    /// The timestamp in RFC 3339 format. Defaults to the current time.
    #[serde(default)]
    pub(super) timestamp: Option<String>,
}

/// A header of a record to produce.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct ProduceHeader {
    name: String,
    /// The base64-encoded value.
    #[serde(default)]
    value: Option<String>,
}

/// A key or a value.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct Payload {
    /// The encoding of `data`. Defaults to the topic's latest schema. Without one, it is `STRING` for a string, and
    /// `JSON` for anything else.
    #[serde(default, rename = "type")]
    kind: Option<PayloadType>,
    /// Text for `STRING`, base64 for `BINARY`, or else any JSON value. Null produces a null key or value. A value
    /// must have this field.
    #[serde(default, deserialize_with = "present")]
    #[cfg_attr(test, schema(value_type = serde_json::Value))]
    data: Option<Box<RawValue>>,
    /// The subject of the schema. Defaults to `TOPIC-key` or `TOPIC-value`.
    subject: Option<String>,
    /// `TOPIC_NAME`, `RECORD_NAME` or `TOPIC_RECORD_NAME`.
    subject_name_strategy: Option<String>,
    /// A schema of the given `type`, which is registered if it is new.
    schema: Option<String>,
    /// The ID of the schema.
    schema_id: Option<i32>,
    /// The version of the subject. Defaults to the latest.
    schema_version: Option<i32>,
}

/// The encoding of a key or a value.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum PayloadType {
    String,
    Json,
    Binary,
    Avro,
    Protobuf,
    Jsonschema,
}

impl PayloadType {
    const fn schema_type(self) -> Option<SchemaType> {
        match self {
            PayloadType::Avro => Some(SchemaType::Avro),
            PayloadType::Protobuf => Some(SchemaType::Protobuf),
            PayloadType::Jsonschema => Some(SchemaType::Json),
            PayloadType::String | PayloadType::Json | PayloadType::Binary => None,
        }
    }
}

impl From<SchemaType> for PayloadType {
    fn from(kind: SchemaType) -> PayloadType {
        match kind {
            SchemaType::Avro => PayloadType::Avro,
            SchemaType::Protobuf => PayloadType::Protobuf,
            SchemaType::Json => PayloadType::Jsonschema,
        }
    }
}

/// The bytes of a key or a value.
pub(super) struct EncodedPayload {
    pub(super) kind: PayloadType,
    pub(super) bytes: Vec<u8>,
    /// Whether the request has named the type.
    pub(super) has_type: bool,
    /// The schema that the bytes, which are still JSON, must be encoded with.
    pub(super) choice: Option<SchemaChoice>,
    pub(super) schema: Option<UsedSchema>,
}

/// A decoded record, ready to send.
pub(super) struct DecodedRecord {
    pub(super) partition: Option<i32>,
    pub(super) timestamp: TimestampMs,
    pub(super) key: Option<EncodedPayload>,
    pub(super) value: Option<EncodedPayload>,
    pub(super) headers: Vec<(String, Option<Vec<u8>>)>,
}

fn from_base64(what: &str, text: &str) -> ApiResult<Vec<u8>> {
    base64_decode(text).ok_or_else(|| Problem::bad_request(format!("{what} is not valid base64")))
}

impl Payload {
    fn into_bytes(self, what: &str) -> ApiResult<Option<EncodedPayload>> {
        let Some(data) = self.data.filter(|data| data.get() != "null") else { return Ok(None) };
        let json = data.get();
        let text = || {
            serde_json::from_str::<String>(json)
                .map_err(|_| Problem::bad_request(format!("the data of the {what} must be a string for this type")))
        };
        let schema_type = self.kind.and_then(PayloadType::schema_type);
        if self.schema.is_some() && self.kind.is_none() {
            return Err(Problem::bad_request(format!(
                "the {what} has a schema, so it needs the type AVRO, PROTOBUF or JSONSCHEMA"
            )));
        }
        let sources = [self.schema.is_some(), self.schema_id.is_some(), self.schema_version.is_some()];
        if sources.into_iter().filter(|is_given| *is_given).count() > 1 {
            return Err(Problem::bad_request(format!(
                "the {what} may have only one of `schema`, `schema_id` and `schema_version`"
            )));
        }

        let choice = SchemaChoice {
            subject: self.subject,
            strategy: self.subject_name_strategy,
            id: self.schema_id,
            version: self.schema_version,
            text: schema_type.zip(self.schema),
        };
        let has_schema = schema_type.is_some() || sources.contains(&true) || choice != SchemaChoice::default();
        if has_schema && self.kind.is_some() && schema_type.is_none() {
            return Err(Problem::bad_request(format!(
                "the {what} refers to a schema, which the types STRING, JSON and BINARY do not use: omit `type`"
            )));
        }

        let kind = self.kind.unwrap_or(if json.starts_with('"') && !has_schema {
            PayloadType::String
        } else {
            PayloadType::Json
        });
        let bytes = match kind {
            // Keep the original text, because parsing numbers could lose digits.
            PayloadType::Json | PayloadType::Avro | PayloadType::Protobuf | PayloadType::Jsonschema => {
                json.as_bytes().to_vec()
            }
            PayloadType::String => text()?.into_bytes(),
            PayloadType::Binary => from_base64(&format!("the data of the {what}"), &text()?)?,
        };
        let has_type = self.kind.is_some();
        Ok(Some(EncodedPayload { kind, bytes, has_type, choice: has_schema.then_some(choice), schema: None }))
    }
}

impl ProduceRequest {
    fn from_json(text: &[u8]) -> Result<ProduceRequest, String> {
        // serde would accept an empty array as a record with all fields omitted.
        if !text.starts_with(b"{") {
            return Err("expected a JSON object".to_owned());
        }
        serde_json::from_slice(text).map_err(|e| e.to_string())
    }

    pub(super) fn decode(self) -> ApiResult<DecodedRecord> {
        let key = self.key.map(|key| key.into_bytes("key")).transpose()?.flatten();
        let value = match self.value {
            None if key.is_none() => {
                return Err(Problem::bad_request("the record has no key and no value: add `\"value\": {\"data\": …}`"));
            }
            Some(Some(Payload { data: None, .. })) => {
                return Err(Problem::bad_request("the value has no `data`: for a tombstone, send `\"value\": null`"));
            }
            Some(Some(value)) => value.into_bytes("value")?,
            None | Some(None) => None,
        };

        let now = TimestampMs::now();
        let time = self.timestamp.map(|text| parse_time(&text, now.0)).transpose().map_err(Problem::bad_request)?;
        let header = |h: ProduceHeader| {
            let value = h.value.map(|text| from_base64(&format!("header {}", h.name), &text)).transpose()?;
            Ok((h.name, value))
        };
        Ok(DecodedRecord {
            partition: self.partition_id,
            timestamp: time.map_or(now, TimestampMs),
            key,
            value,
            headers: self.headers.into_iter().flatten().map(header).collect::<ApiResult<_>>()?,
        })
    }
}

/// Parses one record.
pub(super) fn parse_record(text: &[u8]) -> ApiResult<DecodedRecord> {
    ProduceRequest::from_json(text).map_err(Problem::bad_request)?.decode()
}

/// Parses all records in a body. If any record is invalid, none is sent.
pub(super) fn parse(body: &[u8]) -> ApiResult<Vec<DecodedRecord>> {
    let mut records = Vec::new();
    for record in serde_json::Deserializer::from_slice(body).into_iter::<&RawValue>() {
        if records.len() == MAX_RECORDS {
            return Err(too_many_records());
        }
        let bad = |e: String| Problem::bad_request(format!("record {}: {e}", records.len()));
        let text = record.map_err(|e| bad(e.to_string()))?.get();
        records.push(ProduceRequest::from_json(text.as_bytes()).map_err(bad)?.decode()?);
    }
    if records.is_empty() { Err(Problem::bad_request("the request body contains no records")) } else { Ok(records) }
}

#[cfg(test)]
mod tests {
    use axum::http::StatusCode;

    use super::*;

    fn value(json: &str) -> ApiResult<Option<Vec<u8>>> {
        let mut records = parse(json.as_bytes())?;
        Ok(records.remove(0).value.map(|payload| payload.bytes))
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
    fn data_without_a_type_is_text_or_json_unless_it_refers_to_a_schema() {
        let sent = |json: &str| value(json).unwrap().unwrap();
        assert_eq!(sent(r#"{"headers":null,"key":null,"value":{"data": "aGk="}}"#), b"aGk=");
        assert_eq!(sent(r#"{"value":{"type":null,"schema_id":null,"data":{"a":1.0}}}"#), br#"{"a":1.0}"#);
        let with_schema = parse_record(br#"{"value":{"schema_id":1,"data":"a"}}"#).unwrap().value.unwrap();
        assert_eq!((with_schema.choice.unwrap().id, &with_schema.bytes[..]), (Some(1), &b"\"a\""[..]));
    }

    #[test]
    fn a_value_is_null_only_on_request() {
        for body in [r#"{"value":null}"#, r#"{"key":{"schema_id":1},"value":{"data":null}}"#, r#"{"key":{"data":1}}"#] {
            assert_eq!(value(body), Ok(None), "{body}");
        }
        for (body, cause) in [
            (r#"{"key":{"data":"k"},"value":{"balance":120}}"#, "unknown field `balance`"),
            (r#"{"records":[{"value":1}]}"#, "unknown field `records`"),
            (r#"{"key":{"data":"k"},"value":{"type":"JSON"}}"#, "no `data`"),
            (r#"{"key":null,"partition_id":0}"#, "no key and no value"),
            ("{}", "no key and no value"),
        ] {
            assert!(value(body).unwrap_err().into_message().contains(cause), "{body}");
        }
    }

    #[test]
    fn one_invalid_record_rejects_the_whole_request() {
        let bad = [
            "",
            "[]",
            r#"{"value":{"type":"STRING","data":1}}"#,
            r#"{"value":{"type":"BINARY","data":"?"}}"#,
            r#"{"value":{"type":"THRIFT","data":"x"}}"#,
            r#"{"value":{"type":"JSON","schema_id":1,"data":1}}"#,
            r#"{"value":{"schema_version":2,"schema_id":1,"data":1}}"#,
            r#"{"value":null,"headers":[{"name":"h","value":"?"}]}"#,
            r#"{"value":null,"timestamp":"soon"}"#,
            r#"{"value":null} {"value":3}"#,
        ];
        for body in bad {
            assert_eq!(value(body).unwrap_err().status(), StatusCode::BAD_REQUEST, "{body}");
        }
        let record = r#"{"value":null}"#;
        assert_eq!(parse(record.repeat(MAX_RECORDS).as_bytes()).unwrap().len(), MAX_RECORDS);
        let more = parse(record.repeat(MAX_RECORDS + 1).as_bytes());
        assert_eq!(more.err().map(|problem| problem.status()), Some(StatusCode::PAYLOAD_TOO_LARGE));
    }
}
