//! Reads a record from a line that `consume -f json` or the console's export wrote.

use logbus_model::{TimestampMs, base64_decode};
use logbus_records::{Format, Original, Part, parse_hex};
use logbus_registry::SchemaId;
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

/// A record. Unknown fields are errors, so that a line of plain data is not sent as a record without a value.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct JsonLine<'a> {
    pub partition: Option<i32>,
    timestamp: Option<i64>,
    time: Option<String>,
    #[serde(borrow, default, deserialize_with = "present")]
    key: Option<&'a RawValue>,
    key_hex: Option<String>,
    key_encoding: Option<Base64>,
    key_schema: Option<LineSchema>,
    key_error: Option<IgnoredAny>,
    key_crc: Option<u32>,
    key_original: Option<Original>,
    #[serde(borrow, default, deserialize_with = "present")]
    value: Option<&'a RawValue>,
    value_hex: Option<String>,
    value_encoding: Option<Base64>,
    value_schema: Option<LineSchema>,
    value_error: Option<IgnoredAny>,
    value_crc: Option<u32>,
    value_original: Option<Original>,
    #[serde(default)]
    headers: Vec<LineHeader>,
    #[serde(borrow)]
    topic: Option<&'a RawValue>,
    #[serde(rename = "offset")]
    _offset: Option<IgnoredAny>,
}

/// Keeps an explicit null apart from a missing field.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<&'de RawValue>, D::Error> {
    Deserialize::deserialize(deserializer).map(Some)
}

#[derive(Clone, Copy, Deserialize)]
enum Base64 {
    #[serde(rename = "base64")]
    Base64,
}

/// The schema and the format that a key or value was decoded with.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Deserialize)]
pub(crate) struct LineSchema {
    id: Option<i32>,
    guid: Option<String>,
    /// Present only if the data was decoded with a schema.
    #[serde(rename = "type")]
    kind: Option<String>,
    pub message: Option<String>,
    format: Option<String>,
}

impl LineSchema {
    pub fn format(&self) -> Result<Format, String> {
        self.format.as_deref().map_or(Ok(Format::default()), str::parse)
    }

    pub fn id(&self) -> Result<Option<SchemaId>, String> {
        let guid = self.guid.as_deref().map(str::parse).transpose()?;
        Ok(guid.map(SchemaId::Guid).or(self.id.map(SchemaId::Id)))
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LineHeader {
    name: String,
    name_hex: Option<String>,
    value: Option<String>,
    value_hex: Option<String>,
    value_encoding: Option<Base64>,
}

/// A key or a value.
pub(crate) enum Data<'a> {
    Null,
    /// Bytes that are sent as they are.
    Bytes(Vec<u8>),
    /// A string, with its JSON. It is encoded only for a schema that the user names, or that is new to it.
    Text(String, &'a str),
    /// Other JSON that was not decoded.
    Json(&'a str),
    Decoded(Decoded<'a>),
}

/// The JSON of a decoded key or value, and what the line says about its bytes.
pub(crate) struct Decoded<'a> {
    pub json: &'a str,
    pub schema: &'a LineSchema,
    /// The checksum of the bytes.
    pub crc: Option<u32>,
    /// The bytes, if the line has them and its JSON was not edited.
    pub unedited: Option<Vec<u8>>,
}

/// A header's name and value.
pub(crate) type Header = (Vec<u8>, Option<Vec<u8>>);

fn from_hex(field: &str, text: &str) -> Result<Vec<u8>, String> {
    parse_hex(text).ok_or(format!("{field}_hex is not hexadecimal"))
}

fn from_base64(field: &str, text: &str) -> Result<Vec<u8>, String> {
    base64_decode(text).ok_or(format!("{field} is not valid base64"))
}

/// Describes an error in one line of JSON, without the list of all fields.
pub(super) fn describe(error: &serde_json::Error) -> String {
    let text = error.to_string().replace(" at line 1 column", " at column");
    text.split(", expected one of").next().unwrap_or_default().to_owned()
}

impl<'a> JsonLine<'a> {
    pub fn parse(line: &'a [u8]) -> Result<JsonLine<'a>, String> {
        // serde would also accept an array.
        if !line.trim_ascii_start().starts_with(b"{") {
            return Err("expected a JSON object".to_owned());
        }
        let parsed: JsonLine<'_> = serde_json::from_slice(line).map_err(|error| describe(&error))?;
        if parsed.value.is_none() && parsed.value_hex.is_none() {
            return Err("the field `value` is missing; write null for a tombstone".to_owned());
        }
        Ok(parsed)
    }

    /// Returns whether the record was read from a topic of this name.
    pub fn is_from(&self, topic: &str) -> bool {
        self.topic.is_some_and(|json| json.get().trim_matches('"') == topic)
    }

    pub fn timestamp(&self) -> Result<Option<TimestampMs>, String> {
        let ms = match (self.timestamp, &self.time) {
            (None, Some(time)) => Some(logbus_text::display::parse_time(time, TimestampMs::now().0)?),
            (ms, _) => ms,
        };
        Ok(ms.map(TimestampMs))
    }

    pub fn data(&self, part: Part) -> Result<Data<'_>, String> {
        let (json, hex, encoding, schema) = match part {
            Part::Key => (self.key, &self.key_hex, self.key_encoding, &self.key_schema),
            Part::Value => (self.value, &self.value_hex, self.value_encoding, &self.value_schema),
        };
        let name = part.name();
        let json = json.map_or("null", RawValue::get);
        let (error, crc, original) = match part {
            Part::Key => (self.key_error, self.key_crc, &self.key_original),
            Part::Value => (self.value_error, self.value_crc, &self.value_original),
        };
        match (hex, schema) {
            (Some(_), _) if json != "null" => Err(format!("the line has both {name} and {name}_hex")),
            (Some(hex), _) => from_hex(name, hex).map(Data::Bytes),
            (None, Some(schema)) if schema.kind.is_some() || schema.format.is_some() && error.is_none() => {
                let invalid = || format!("{name}_original is not hexadecimal");
                let bytes = original.as_ref().map(|original| original.bytes().ok_or_else(invalid)).transpose()?;
                let crc = crc.or(bytes.as_deref().map(logbus_records::checksum));
                let unedited = bytes.filter(|_| original.as_ref().is_some_and(|original| original.is_source_of(json)));
                Ok(Data::Decoded(Decoded { json, schema, crc, unedited }))
            }
            _ if json == "null" => Ok(Data::Null),
            _ if !json.starts_with('"') => Ok(Data::Json(json)),
            _ => {
                let text: String = serde_json::from_str(json).map_err(|error| format!("invalid {name}: {error}"))?;
                match (encoding, schema) {
                    (Some(Base64::Base64), _) => from_base64(name, &text).map(Data::Bytes),
                    (None, Some(_)) => Ok(Data::Bytes(text.into_bytes())),
                    (None, None) => Ok(Data::Text(text, json)),
                }
            }
        }
    }

    pub fn headers(&self) -> Result<Vec<Header>, String> {
        let header = |header: &LineHeader| {
            let name =
                header.name_hex.as_ref().map_or(Ok(header.name.clone().into_bytes()), |hex| from_hex("name", hex))?;
            let value = match (&header.value_hex, &header.value, header.value_encoding) {
                (Some(hex), ..) => Some(from_hex("value", hex)?),
                (None, Some(text), Some(Base64::Base64)) => Some(from_base64("value", text)?),
                (None, text, _) => text.clone().map(String::into_bytes),
            };
            Ok((name, value))
        };
        let named = |each: &LineHeader| header(each).map_err(|why: String| format!("header {}: {why}", each.name));
        self.headers.iter().map(named).collect()
    }
}
