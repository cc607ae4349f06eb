//! Turns keys and values into what the user sees.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use logbus_registry::{RegistryClient, RegistryError, SchemaFile, SchemaId};
use logbus_schema::{JsonStyle, Schema, SchemaType, Tags};
use logbus_wire::batch::Headers;
use parking_lot::Mutex;
use serde::Serialize;

use crate::framing::{Frame, header_name};
use crate::schemas::Schemas;
use crate::{Mask, Part};

/// Maximum number of different warnings of one decoder. Keys can take only half, so that those of values are seen.
const MAX_WARNINGS: usize = 10;
const NO_REGISTRY: &str = "it looks registry-encoded, but no Schema Registry is configured";

/// A schema from a file, and the Protobuf message in it.
#[derive(Clone, Debug)]
pub struct LocalSchema {
    pub(crate) schema: Arc<Schema>,
    /// The message that the user selected.
    pub(crate) message: Option<Vec<u32>>,
}

impl LocalSchema {
    /// Reads a schema file.
    pub fn load(path: &Path, message: Option<&str>) -> Result<LocalSchema, RegistryError> {
        let schema = SchemaFile::load(path)?;
        let message = message.map(|name| crate::encoder::find_message(&schema, name)).transpose()?;
        Ok(LocalSchema { schema: Arc::new(schema), message })
    }
}

/// The schema of a key or value, as output formats show it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SchemaInfo {
    /// The ID in the record. A bare payload has none.
    #[serde(flatten)]
    pub id: Option<SchemaId>,
    /// The language, if the payload was decoded.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub kind: Option<SchemaType>,
    /// The name of the Protobuf message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

impl std::fmt::Display for SchemaInfo {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (self.kind, self.id) {
            (Some(kind), Some(id)) => write!(f, "{kind} schema {id}"),
            (Some(kind), None) => write!(f, "{kind} schema"),
            (None, Some(id)) => write!(f, "schema {id}"),
            (None, None) => f.write_str("schema file"),
        }
    }
}

/// The way in which a key or value was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// It has no schema, and its bytes are shown.
    Plain,
    /// It was decoded to JSON.
    Decoded(SchemaInfo),
    /// It has a schema, but could not be decoded for this reason. Its bytes are shown, unless fields are masked.
    Undecodable(SchemaInfo, String),
}

/// A key or value as the user sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Content<'a> {
    /// JSON if it was decoded, and otherwise the record's bytes.
    pub bytes: &'a [u8],
    /// How it was read.
    pub encoding: Encoding,
}

/// Decodes keys and values. It never fails: what it cannot decode stays bytes.
///
/// The first record with each schema blocks the thread while the schema is fetched.
#[derive(Default)]
pub struct Decoder {
    schemas: Option<Schemas>,
    files: [Option<LocalSchema>; 2],
    mask: Mask,
    style: JsonStyle,
    is_raw: bool,
    warnings: Mutex<Warnings>,
}

#[derive(Default)]
struct Warnings {
    causes: BTreeSet<String>,
    unread: Vec<String>,
    count: u64,
}

impl std::fmt::Debug for Decoder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Decoder").finish_non_exhaustive()
    }
}

impl Decoder {
    /// Creates a decoder. Without a registry, it only recognizes the records that would need one.
    pub fn new(registry: Option<RegistryClient>) -> Decoder {
        Decoder { schemas: registry.map(Schemas::new), ..Decoder::default() }
    }

    /// Creates a decoder that treats everything as plain bytes.
    pub fn raw() -> Decoder {
        Decoder { is_raw: true, ..Decoder::default() }
    }

    /// Decodes keys or values with this schema, whether or not they have a schema ID.
    #[must_use]
    pub fn with_file(mut self, part: Part, schema: Option<LocalSchema>) -> Decoder {
        self.files[part as usize] = schema;
        self
    }

    /// Hides fields.
    #[must_use]
    pub fn with_mask(self, mask: Mask) -> Decoder {
        Decoder { mask, ..self }
    }

    /// Sets the JSON style.
    #[must_use]
    pub fn with_style(self, style: JsonStyle) -> Decoder {
        Decoder { style, ..self }
    }

    /// Returns the fields that are hidden.
    pub const fn mask(&self) -> &Mask {
        &self.mask
    }

    /// Returns whether a registry or a schema file is configured.
    pub fn has_schemas(&self) -> bool {
        self.schemas.is_some() || self.files.iter().any(Option::is_some)
    }

    /// Returns the schema that `decode` reported as `info`, and the path to its Protobuf message.
    pub fn schema(&self, topic: &str, part: Part, info: &SchemaInfo) -> Option<(Arc<Schema>, Vec<u32>)> {
        let schema = match &self.files[part as usize] {
            Some(file) => Arc::clone(&file.schema),
            None => self.schemas.as_ref()?.get(topic, part, info.id?).ok()?,
        };
        let message = info.message.as_ref().and_then(|name| schema.find_message(name));
        Some((schema, message.unwrap_or(vec![0])))
    }

    /// Returns the schema from a file, if there is one, and the path to its Protobuf message.
    pub fn file_schema(&self, part: Part) -> Option<(Arc<Schema>, Vec<u32>)> {
        let LocalSchema { schema, message } = self.files[part as usize].clone()?;
        Some((schema, message.unwrap_or(vec![0])))
    }

    /// Returns the error with which schema lookups currently fail. While there is one, undecodable data may be valid.
    #[doc(hidden)]
    pub fn registry_error(&self) -> Option<RegistryError> {
        self.schemas.as_ref()?.outage()
    }

    /// Forgets that error and its warning, so that the next lookup goes to the registry.
    #[doc(hidden)]
    pub fn retry_registry(&self) {
        if let Some(error) = self.schemas.as_ref().and_then(Schemas::take_outage) {
            let (reason, mut warnings) = (error.to_string(), self.warnings.lock());
            warnings.causes.remove(&reason);
            warnings.unread.retain(|warning| !warning.ends_with(&reason));
        }
    }

    /// Returns how often decoding has failed.
    pub fn failures(&self) -> u64 {
        self.warnings.lock().count
    }

    /// Takes the causes of failures that have occurred for the first time since the last call.
    pub fn take_warnings(&self) -> Vec<String> {
        std::mem::take(&mut self.warnings.lock().unread)
    }

    /// Decodes a key or a value. The result borrows from `data` or from `buffer`.
    pub fn decode<'a>(
        &self,
        topic: &str,
        part: Part,
        data: &'a [u8],
        headers: Headers<'_>,
        buffer: &'a mut Vec<u8>,
    ) -> Content<'a> {
        self.decode_tagged(topic, part, data, headers, buffer, &mut Tags::default())
    }

    /// Like [`Decoder::decode`], and replaces `tags` with those of the result, for a [`crate::TypedValue`].
    #[doc(hidden)]
    pub fn decode_tagged<'a>(
        &self,
        topic: &str,
        part: Part,
        data: &'a [u8],
        headers: Headers<'_>,
        buffer: &'a mut Vec<u8>,
        tags: &mut Tags,
    ) -> Content<'a> {
        let header = headers.filter(|header| header.key == header_name(part)).last().and_then(|header| header.value);
        self.decode_and_mask(topic, part, data, header, buffer, tags)
    }

    /// Like [`Decoder::decode`], given the value of the header with the schema ID.
    pub fn decode_with_header<'a>(
        &self,
        topic: &str,
        part: Part,
        data: &'a [u8],
        header: Option<&[u8]>,
        buffer: &'a mut Vec<u8>,
    ) -> Content<'a> {
        self.decode_and_mask(topic, part, data, header, buffer, &mut Tags::default())
    }

    fn decode_and_mask<'a>(
        &self,
        topic: &str,
        part: Part,
        data: &'a [u8],
        header: Option<&[u8]>,
        buffer: &'a mut Vec<u8>,
        tags: &mut Tags,
    ) -> Content<'a> {
        buffer.clear();
        if self.mask.is_empty() {
            tags.truncate(0);
        } else {
            *tags = Tags::recording();
        }
        let encoding = match (&self.files[part as usize], Frame::find(data, header).filter(|_| !self.is_raw)) {
            (None, None) => Encoding::Plain,
            (None, Some(frame)) => self.decode_registered(topic, part, frame, buffer, tags),
            (Some(file), frame) => self.decode_local(part, file, data, frame, buffer, tags),
        };
        if !self.mask.is_empty() {
            let masked = match encoding {
                Encoding::Plain => self.mask.apply_to_plain(part, data),
                Encoding::Decoded(_) => self.mask.apply_to_decoded(buffer, tags),
                Encoding::Undecodable(..) => Some(Mask::WITHHELD.into()),
            };
            if let Some(masked) = masked {
                *buffer = masked.into_bytes();
                return Content { bytes: buffer, encoding };
            }
        }
        Content { bytes: if matches!(encoding, Encoding::Decoded(_)) { buffer } else { data }, encoding }
    }

    fn decode_registered(
        &self,
        topic: &str,
        part: Part,
        frame: Frame<'_>,
        json: &mut Vec<u8>,
        tags: &mut Tags,
    ) -> Encoding {
        let schema = self.schemas.as_ref().map_or(Err(NO_REGISTRY.to_owned()), |all| all.get(topic, part, frame.id));
        match schema {
            Ok(schema) => self
                .decode_frame(&schema, None, frame, json, tags)
                .unwrap_or_else(|reason| self.fail(part, Some(frame.id), &format!("schema {}", frame.id), reason)),
            Err(reason) => self.fail(part, Some(frame.id), &reason.clone(), reason),
        }
    }

    fn decode_local(
        &self,
        part: Part,
        file: &LocalSchema,
        data: &[u8],
        frame: Option<Frame<'_>>,
        json: &mut Vec<u8>,
        tags: &mut Tags,
    ) -> Encoding {
        let framed = frame.map(|frame| self.decode_frame(&file.schema, file.message.as_deref(), frame, json, tags));
        if let Some(Ok(encoding)) = framed {
            return encoding;
        }
        // A bare payload may begin like a frame.
        let bare = self.decode_payload(&file.schema, None, data, file.message.as_deref().unwrap_or(&[0]), json, tags);
        bare.unwrap_or_else(|reason| {
            self.fail(part, frame.map(|frame| frame.id), part.name(), framed.and_then(Result::err).unwrap_or(reason))
        })
    }

    fn decode_frame(
        &self,
        schema: &Schema,
        message: Option<&[u32]>,
        frame: Frame<'_>,
        json: &mut Vec<u8>,
        tags: &mut Tags,
    ) -> Result<Encoding, String> {
        let mut decode = |payload, path: &[u32]| {
            self.decode_payload(schema, Some(frame.id), payload, message.unwrap_or(path), json, tags)
        };
        let is_protobuf = schema.kind() == SchemaType::Protobuf;
        match frame.payload(is_protobuf) {
            Ok((payload, path)) if !is_protobuf || path == [0] || schema.name(&path).is_some() => {
                decode(payload, &path)
            }
            // The registry client of kafkajs writes no message indexes.
            _ => {
                decode(frame.payload(false)?.0, &[0]).map_err(|_| "the Protobuf message indexes are invalid".to_owned())
            }
        }
    }

    fn decode_payload(
        &self,
        schema: &Schema,
        id: Option<SchemaId>,
        payload: &[u8],
        message: &[u32],
        json: &mut Vec<u8>,
        tags: &mut Tags,
    ) -> Result<Encoding, String> {
        let kind = schema.kind();
        schema.decode_tagged(payload, message, self.style, json, tags).map_err(|error| {
            // The error may quote a value.
            if self.mask.is_empty() { format!("invalid {kind} data: {error}") } else { format!("invalid {kind} data") }
        })?;
        let message = if kind == SchemaType::Protobuf { schema.name(message) } else { None };
        Ok(Encoding::Decoded(SchemaInfo { id, kind: Some(kind), message }))
    }

    /// Reports a failure, with one warning for each `cause`.
    fn fail(&self, part: Part, id: Option<SchemaId>, cause: &str, reason: String) -> Encoding {
        let info = SchemaInfo { id, kind: None, message: None };
        self.warn(part, cause, || format!("cannot decode a {} ({info}): {reason}", part.name()));
        Encoding::Undecodable(info, reason)
    }

    /// Counts a value that a search could not compare as a failure.
    pub(crate) fn report_unsearchable(&self, cause: &str) {
        self.warn(Part::Value, cause, || format!("cannot search a value by field: {cause}"));
    }

    fn warn(&self, part: Part, cause: &str, message: impl FnOnce() -> String) {
        let mut warnings = self.warnings.lock();
        warnings.count += 1;
        let max = if part == Part::Key { MAX_WARNINGS / 2 } else { MAX_WARNINGS };
        if warnings.causes.len() < max && !warnings.causes.contains(cause) {
            warnings.causes.insert(cause.to_owned());
            warnings.unread.push(message());
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use logbus_client::Properties;

    const AVRO: &str =
        r#"{"type":"record","name":"A","fields":[{"name":"n","type":"int"},{"name":"pin","type":"string"}]}"#;
    const PROTO: &str =
        "syntax = \"proto3\"; message A { int32 n = 1; repeated A more = 2; } message B { string s = 1; }";

    fn with_schema(kind: SchemaType, text: &str) -> Decoder {
        let schema = Arc::new(Schema::parse(kind, text, &[]).unwrap());
        Decoder::default().with_file(Part::Value, Some(LocalSchema { schema, message: None }))
    }

    fn show(decoder: &Decoder, data: &[u8]) -> String {
        let mut buffer = Vec::new();
        String::from_utf8_lossy(decoder.decode("t", Part::Value, data, Headers::default(), &mut buffer).bytes).into()
    }

    #[test]
    fn a_schema_file_decodes_framed_and_bare_payloads() {
        let avro = with_schema(SchemaType::Avro, AVRO);
        assert_eq!(show(&avro, b"\0\0\0\0\x07\x02\x02x"), r#"{"n":1,"pin":"x"}"#);
        assert_eq!(show(&avro, b"\0\x08abcd"), r#"{"n":0,"pin":"abcd"}"#);
        assert_eq!(show(&with_schema(SchemaType::Protobuf, PROTO), b"\0\0\0\0\x07\x02\x02\x0a\x01x"), r#"{"s":"x"}"#);
    }

    #[test]
    fn protobuf_without_message_indexes_is_the_first_message() {
        assert_eq!(show(&with_schema(SchemaType::Protobuf, PROTO), b"\0\0\0\0\x07\x08\x05"), r#"{"n":5,"more":[]}"#);
    }

    #[test]
    fn a_missing_registry_is_reported_once_with_the_schema_id() {
        let decoder = Decoder::new(None);
        assert_eq!(
            (show(&decoder, b"\0\0\0\0\x07a"), show(&decoder, b"\0\0\0\0\x08b").len()),
            ("\0\0\0\0\x07a".into(), 6)
        );
        assert_eq!(decoder.take_warnings(), [format!("cannot decode a value (schema 7): {NO_REGISTRY}")]);
    }

    #[test]
    fn bytes_that_cannot_be_masked_are_withheld() {
        let mask = Mask::from_properties(&Properties::parse(b"logbus.mask.fields=pin").unwrap());
        let avro = with_schema(SchemaType::Avro, AVRO).with_mask(mask);
        assert_eq!(show(&avro, b"\x02\x081234"), r#"{"n":1,"pin":"[hidden]"}"#);
        assert_eq!(show(&avro, b"\x02\x081234 and more"), Mask::WITHHELD);
    }

    proptest! {
        #[test]
        fn any_frame_gives_valid_json_or_its_bytes(tail in prop::collection::vec(prop_oneof![0..20_u8, any::<u8>()], 0..24)) {
            let data = [&[0, 0, 0, 0, 1], &tail[..]].concat();
            for (kind, text) in [(SchemaType::Avro, AVRO), (SchemaType::Protobuf, PROTO), (SchemaType::Json, "{}")] {
                let mut buffer = Vec::new();
                let content = with_schema(kind, text).decode("t", Part::Value, &data, Headers::default(), &mut buffer);
                match content.encoding {
                    Encoding::Decoded(_) => prop_assert!(serde_json::from_slice::<serde_json::Value>(content.bytes).is_ok()),
                    _ => prop_assert_eq!(content.bytes, &data[..]),
                }
            }
        }
    }
}
