//! Turns keys and values into what the user sees.

mod guess;
mod read;
mod warnings;

use std::borrow::Cow;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU8;

use logbus_model::Warning;
use logbus_registry::{RegistryClient, RegistryError, SchemaFile};
use logbus_schema::{Fidelity, JsonStyle, Output, Schema, Tags};
use logbus_wire::batch::Headers;
use parking_lot::Mutex;

use self::read::{Failure, Parsed, Reader};
use self::warnings::Warnings;
use crate::cache::Cache;
use crate::schemas::{Schemas, TopicSchemas};
use crate::{Encoder, Format, FormatRules, Mask, Part, SchemaInfo, Source};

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

/// The way in which a key or value was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// It has no schema or format, and its bytes are shown.
    Plain,
    /// It was decoded to JSON.
    Decoded(SchemaInfo),
    /// It has a schema or a format, but could not be decoded for this reason. Its bytes are shown, unless fields are masked.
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
    formats: [FormatRules; 2],
    /// The formats that a viewer chose. Unlike `formats`, they are not trusted while fields are masked.
    chosen: [Option<Format>; 2],
    mask: Mask,
    output: Output,
    is_raw: bool,
    topics: Cache<String, Topic>,
    warnings: Mutex<Warnings>,
}

/// What a decoder knows about a topic. Each array is for keys and for values.
struct Topic {
    formats: [Format; 2],
    schemas: TopicSchemas,
    /// The framings that the data has had with a schema file.
    framings: [AtomicU8; 2],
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
        Decoder { output: Output { style, ..self.output }, ..self }
    }

    /// Sets the formats of keys and of values.
    #[must_use]
    pub fn with_formats(self, formats: [FormatRules; 2]) -> Decoder {
        Decoder { formats, topics: Cache::default(), ..self }
    }

    /// Sets the formats that a viewer chose for keys and for values. They cannot reveal what a mask hides.
    #[must_use]
    pub fn with_chosen_formats(self, chosen: [Option<Format>; 2]) -> Decoder {
        Decoder { chosen, ..self }
    }

    /// Sets the maximum size of the JSON that one key or value is decoded to.
    #[must_use]
    pub fn with_max_decoded_bytes(self, max_bytes: usize) -> Decoder {
        Decoder { output: Output { max_bytes, ..self.output }, ..self }
    }

    /// Returns whether a format is configured for any topic.
    pub fn has_formats(&self) -> bool {
        self.formats.iter().any(|rules| !rules.is_empty())
    }

    /// Returns the format that was chosen or configured for a topic, which is `auto` if there is none.
    pub fn format(&self, topic: &str, part: Part) -> Format {
        self.chosen[part as usize].unwrap_or_else(|| self.formats[part as usize].of(topic))
    }

    /// Returns an encoder for the schema from a file, if there is one.
    pub fn file_encoder(&self, part: Part) -> Option<Encoder> {
        self.files[part as usize].clone().map(Encoder::bare)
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
        if info.format.is_some_and(|format| !format.has_type_of_schema()) {
            return None;
        }
        let schema = match &self.files[part as usize] {
            Some(file) => Arc::clone(&file.schema),
            None => {
                let of_topic = self.topic(topic);
                let known = self.schemas.as_ref()?.get(&of_topic.schemas, (topic, part), info.id?, part.into());
                Arc::clone(&known.ok()?.schema)
            }
        };
        let message = info.message.as_deref().and_then(|name| schema.find_message(name));
        Some((schema, message.unwrap_or(vec![0])))
    }

    /// Returns the schema from a file, if there is one, and the path to its Protobuf message.
    pub fn file_schema(&self, part: Part) -> Option<(Arc<Schema>, Vec<u32>)> {
        let LocalSchema { schema, message } = self.files[part as usize].clone()?;
        Some((schema, message.unwrap_or(vec![0])))
    }

    /// Returns the error with which schema lookups fail or are skipped. While there is one, undecodable data may be valid.
    pub fn registry_error(&self) -> Option<RegistryError> {
        self.schemas.as_ref()?.error()
    }

    /// Forgets that error and its warning, so that the next lookup goes to the registry.
    pub fn retry_registry(&self) {
        if let Some(error) = self.schemas.as_ref().and_then(Schemas::take_error) {
            self.warnings.lock().forget(&error.to_string());
        }
    }

    /// Returns how often decoding has failed.
    pub fn failures(&self) -> u64 {
        self.warnings.lock().failures
    }

    /// Takes the causes of failures that have occurred for the first time since the last call. They only explain:
    /// a result that lacks something because of them reports [`Decoder::failures`] as a shortfall.
    pub fn take_warnings(&self) -> Vec<Warning> {
        self.warnings.lock().take()
    }

    /// Withdraws the warnings about keys or values that have not been taken.
    pub fn withdraw_warnings(&self, part: Part) {
        self.warnings.lock().withdraw(part);
    }

    /// Returns whether a topic's keys or values stay as they are, unless [`Decoder::may_be_framed`].
    pub fn decodes_only_frames(&self, topic: &str, part: Part) -> bool {
        self.is_unconfigured(part, self.topic(topic).formats[part as usize])
    }

    #[inline]
    fn is_unconfigured(&self, part: Part, configured: Format) -> bool {
        let has_format = self.chosen[part as usize].is_some() || configured != Format::default();
        !has_format && self.mask.is_empty() && self.files[part as usize].is_none()
    }

    /// Returns whether data may name a schema, judging only by its first byte.
    #[inline]
    pub const fn may_be_framed(data: &[u8], headers: &Headers<'_>) -> bool {
        guess::starts_like_frame(data) || !headers.is_empty()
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
    fn decode_tagged<'a>(
        &self,
        topic: &str,
        part: Part,
        data: &'a [u8],
        headers: Headers<'_>,
        buffer: &'a mut Vec<u8>,
        tags: &mut Tags,
    ) -> Content<'a> {
        let source = Source::new(topic, part, data, None).with_headers(headers);
        self.decode_data(&source, data, buffer, tags).0
    }

    /// Like [`Decoder::decode_tagged`], with the record's key, which the values of internal topics need. Also returns
    /// whether the result has all the information of the data.
    pub fn decode_source<'a>(
        &self,
        source: &Source<'a>,
        buffer: &'a mut Vec<u8>,
        tags: &mut Tags,
    ) -> (Content<'a>, Fidelity) {
        self.decode_data(source, source.data, buffer, tags)
    }

    /// Like [`Decoder::decode_source`], for callers that only show the result.
    pub fn show<'a>(&self, source: &Source<'a>, buffer: &'a mut Vec<u8>) -> Content<'a> {
        self.decode_data(source, source.data, buffer, &mut Tags::default()).0
    }

    /// Decodes and masks. `data` is that of `source`, with a lifetime of its own.
    fn decode_data<'a>(
        &self,
        source: &Source<'_>,
        data: &'a [u8],
        buffer: &'a mut Vec<u8>,
        tags: &mut Tags,
    ) -> (Content<'a>, Fidelity) {
        let part = source.part;
        let is_masked = !self.mask.is_empty();
        buffer.clear();
        tags.reset(is_masked);
        let topic = self.topic(source.topic);
        let configured = topic.formats[part as usize];
        let has_id = guess::starts_like_frame(data) || source.confluent_id.is_some() || source.apicurio_id.is_some();
        if !has_id && self.is_unconfigured(part, configured) {
            return (Content { bytes: data, encoding: Encoding::Plain }, Fidelity::Complete);
        }
        let (encoding, fidelity) = self.read(&topic, source, buffer, tags);
        if is_masked && let Some(masked) = self.masked(source, &encoding, buffer, tags) {
            *buffer = masked.into_bytes();
            return (Content { bytes: buffer, encoding }, Fidelity::Lossy);
        }
        (Content { bytes: if matches!(encoding, Encoding::Decoded(_)) { buffer } else { data }, encoding }, fidelity)
    }

    /// Returns whether the mask hides any part of a key or value.
    pub fn hides(&self, source: &Source<'_>) -> bool {
        if self.mask.is_empty() {
            return false;
        }

        let mut json = Vec::new();
        let mut tags = Tags::default();
        tags.reset(true);
        let (encoding, _) = self.read(&self.topic(source.topic), source, &mut json, &mut tags);
        self.masked(source, &encoding, &json, &mut tags).is_some()
    }

    /// Decodes a key or value into `json`, without the mask.
    #[inline]
    fn read(&self, topic: &Topic, source: &Source<'_>, json: &mut Vec<u8>, tags: &mut Tags) -> (Encoding, Fidelity) {
        let part = source.part;
        let configured = topic.formats[part as usize];
        let mut reader = Reader { decoder: self, topic, json, tags };
        let outcome = match self.chosen[part as usize] {
            Some(chosen) if !self.mask.is_empty() && chosen != configured => {
                reader.read_chosen(chosen, configured, source)
            }
            Some(chosen) => reader.read(chosen, source),
            None => reader.read(configured, source),
        };

        match outcome {
            Ok(None) => (Encoding::Plain, Fidelity::Complete),
            Ok(Some(Parsed { id, kind, message, format, fidelity })) => {
                (Encoding::Decoded(SchemaInfo { id, kind: Some(kind), message, format }), fidelity)
            }
            Err(failure) => (self.fail(part, *failure), Fidelity::Complete),
        }
    }

    /// Returns the text to show instead of a key or value that was read, if the mask hides any part of it.
    fn masked(&self, source: &Source<'_>, encoding: &Encoding, json: &[u8], tags: &mut Tags) -> Option<String> {
        match encoding {
            Encoding::Plain => self.mask.apply_to_plain(source.part, source.data),
            Encoding::Decoded(_) => self.mask.apply_to_decoded(json, tags),
            Encoding::Undecodable(..) => Some(Mask::WITHHELD.into()),
        }
    }

    fn topic(&self, name: &str) -> Cow<'_, Arc<Topic>> {
        if let Some(topic) = self.topics.get(name) {
            return topic;
        }
        let internal = Format::of_internal_topic(name).filter(|_| !self.is_raw);
        let formats = self.formats.each_ref().map(|rules| match rules.of(name) {
            format if format == Format::default() => internal.unwrap_or(format),
            format => format,
        });
        self.topics
            .insert(name.to_owned(), Topic { formats, schemas: TopicSchemas::default(), framings: Default::default() })
    }

    /// Reports a failure, with one warning for each cause.
    fn fail(&self, part: Part, Failure { id, format, reason, cause, .. }: Failure) -> Encoding {
        let info = SchemaInfo { id, kind: None, message: None, format };
        let message = || format!("cannot decode a {} ({info}): {reason}", part.name());
        self.warn(part, cause.as_deref().unwrap_or(&reason), message);
        Encoding::Undecodable(info, reason)
    }

    /// Counts a key or value that a search could not compare as a failure.
    pub(crate) fn report_unsearchable(&self, part: Part, cause: &str) {
        let what = if part == Part::Key { "compare a key" } else { "search a value by field" };
        self.warn(part, cause, || format!("cannot {what}: {cause}"));
    }

    fn warn(&self, part: Part, cause: &str, message: impl FnOnce() -> String) {
        let mut warnings = self.warnings.lock();
        warnings.failures += 1;
        warnings.add(part, cause, message);
    }

    /// Reports a doubt about data that is shown nevertheless.
    fn note(&self, part: Part, cause: &str, message: impl FnOnce() -> String) {
        self.warnings.lock().add(part, cause, message);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::read::NO_REGISTRY;
    use super::*;
    use logbus_client::Properties;
    use logbus_schema::SchemaType;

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
        let warning = Warning::observation(format!("cannot decode a value (schema 7): {NO_REGISTRY}"));
        assert_eq!(decoder.take_warnings(), [warning]);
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
