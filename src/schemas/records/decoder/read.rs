//! Reads a key or value in a named format.

use std::borrow::Cow;
use std::sync::Arc;

use logbus_model::format::size;
use logbus_registry::SchemaId;
use logbus_schema::{Fidelity, Schema, SchemaType, Tags};

use super::{Decoder, LocalSchema, Topic};
use crate::format::scalar::{Scalar, write_json};
use crate::format::window::{self, Window};
use crate::format::{Base, internal, msgpack};
use crate::framing::Frame;
use crate::framing::apicurio::ApicurioFrame;
use crate::framing::glue::{self, GlueFrame};
use crate::json::is_binary;
use crate::schemas::{Budget, Known};
use crate::{Format, Part, Source};

pub(crate) const NO_REGISTRY: &str = "it looks registry-encoded, but no Schema Registry is configured";
const UNINSPECTABLE: &str = "fields are masked, and this format would show data that the mask cannot inspect";

/// Data that was decoded to JSON.
pub(crate) struct Parsed {
    pub id: Option<SchemaId>,
    pub kind: SchemaType,
    pub message: Option<String>,
    pub format: Option<Format>,
    pub fidelity: Fidelity,
}

/// Data that could not be decoded.
pub(crate) struct Failure {
    pub id: Option<SchemaId>,
    pub format: Option<Format>,
    pub reason: String,
    /// The text that failures with the same warning share, if it is not the reason.
    pub cause: Option<Cow<'static, str>>,
    /// Whether there is a schema, and the data does not fit it.
    pub is_mismatch: bool,
}

pub(crate) type Attempt<T = Parsed> = Result<T, Box<Failure>>;

/// The result of reading. `None` means that the bytes are shown as they are.
pub(crate) type Outcome = Attempt<Option<Parsed>>;

pub(crate) fn failure(id: Option<SchemaId>, reason: impl Into<String>) -> Box<Failure> {
    Box::new(Failure { id, format: None, reason: reason.into(), cause: None, is_mismatch: false })
}

/// A failure whose reason differs from record to record.
pub(crate) fn failure_of(cause: impl Into<Cow<'static, str>>, id: Option<SchemaId>, reason: String) -> Box<Failure> {
    Box::new(Failure { cause: Some(cause.into()), ..*failure(id, reason) })
}

/// Records the format that was used.
pub(crate) fn labeled(format: Format, attempt: Attempt) -> Attempt {
    match attempt {
        Ok(parsed) => Ok(Parsed { format: Some(format), ..parsed }),
        Err(failure) => Err(Box::new(Failure { format: Some(format), ..*failure })),
    }
}

/// Appends the JSON of one key or value to a buffer.
pub(crate) struct Reader<'a> {
    pub decoder: &'a Decoder,
    pub topic: &'a Topic,
    pub json: &'a mut Vec<u8>,
    pub tags: &'a mut Tags,
}

impl<'a> Reader<'a> {
    pub fn read(&mut self, format: Format, source: &Source<'_>) -> Outcome {
        if let Some(window) = format.window {
            return self.windowed(window, format.base, source).map(Some);
        }
        let attempt = match format.base {
            Base::Auto => return self.guess(source),
            Base::Text if self.hides_frame(source) => Err(failure(None, UNINSPECTABLE)),
            Base::Text => return Ok(None),
            Base::Confluent => match Frame::find(source.data, source.confluent_id) {
                Some(frame) => return self.confluent(source, frame).map(Some),
                None => Err(failure(None, "it has no schema ID")),
            },
            Base::Scalar(scalar) => self.scalar(scalar, source),
            Base::MessagePack => self.converted(source, |reader| {
                let max_length = reader.json.len() + reader.decoder.output.max_bytes;
                Ok(msgpack::to_json(source.data, max_length, reader.json, reader.tags)?)
            }),
            Base::Avro => self.bare(SchemaType::Avro, source),
            Base::Protobuf => self.bare(SchemaType::Protobuf, source),
            Base::Apicurio => match ApicurioFrame::find(source) {
                Some(frame) => self.apicurio(source, &frame),
                None => Err(failure(None, "it has no schema ID")),
            },
            Base::Glue => match GlueFrame::find(source.data) {
                Some(frame) => self.glue(source, &frame),
                None => Err(failure(None, "it has no schema version ID")),
            },
            Base::ConsumerOffsets | Base::TransactionState | Base::ShareGroupState => {
                self.internal(format.base, source)
            }
        };
        labeled(format, attempt).map(Some)
    }

    /// Reads in the format that a viewer chose while fields are masked. Any bytes can be read as some number or text,
    /// so the choice applies only to data that the configured format shows in full.
    pub fn read_chosen(&mut self, chosen: Format, configured: Format, source: &Source<'_>) -> Outcome {
        let is_allowed = match self.read(configured, source) {
            // The mask sees the names in a map, as it does in JSON.
            Ok(None) if chosen == Base::MessagePack.alone() && msgpack::is_map(source.data) => true,
            Ok(None) => self.decoder.mask.apply_to_plain(source.part, source.data).is_none(),
            Ok(Some(parsed)) => matches!(parsed.format, Some(Format { window: None, base: Base::Scalar(_) })),
            Err(_) => false,
        };
        self.rewind(0);
        if is_allowed {
            self.read(chosen, source)
        } else {
            labeled(chosen, Err(failure(None, UNINSPECTABLE))).map(Some)
        }
    }

    /// Discards the JSON from a position on.
    pub fn rewind(&mut self, position: usize) {
        self.json.truncate(position);
        self.tags.truncate(position);
    }

    pub fn file(&self, part: Part) -> Option<&'a LocalSchema> {
        self.decoder.files[part as usize].as_ref()
    }

    /// Returns whether fields are masked and the data names a schema, whose fields only that schema can find.
    fn hides_frame(&self, source: &Source<'_>) -> bool {
        !self.decoder.mask.is_empty() && Frame::find(source.data, source.confluent_id).is_some()
    }

    fn scalar(&mut self, scalar: Scalar, source: &Source<'_>) -> Attempt {
        let mask = &self.decoder.mask;
        let data = source.data;
        let is_masked = || mask.apply_to_plain(source.part, data).is_some();
        let is_hidden = !mask.is_empty()
            && if scalar == Scalar::Hex {
                self.hides_frame(source) || is_masked()
            } else {
                !is_binary(data) && is_masked()
            };
        if is_hidden {
            return Err(failure(None, UNINSPECTABLE));
        }
        self.converted(source, |reader| scalar.decode(data, reader.json))
    }

    fn internal(&mut self, base: Base, source: &Source<'_>) -> Attempt {
        self.converted(source, |reader| {
            let topic = base.coordinator().ok_or("it is not the format of an internal topic")?;
            let value = match source.part {
                Part::Key => internal::key(topic, source.data)?,
                Part::Value => internal::value(topic, source.key, source.data)?,
            };
            write_json(&value, reader.json);
            Ok(())
        })
    }

    /// Runs the conversion of a format that has no schema, within the maximum size.
    fn converted(&mut self, source: &Source<'_>, convert: impl FnOnce(&mut Self) -> Result<(), String>) -> Attempt {
        let start = self.json.len();
        let max_bytes = self.decoder.output.max_bytes;
        let converted = if source.data.len() > max_bytes { Ok(()) } else { convert(self) };
        let failure = match converted {
            Ok(()) if source.data.len().max(self.json.len() - start) > max_bytes => self.too_large(None),
            Ok(()) => {
                let fidelity = Fidelity::Complete;
                return Ok(Parsed { id: None, kind: SchemaType::Json, message: None, format: None, fidelity });
            }
            Err(reason) => failure_of(source.part.name(), None, reason),
        };
        self.rewind(start);
        Err(failure)
    }

    fn too_large(&self, id: Option<SchemaId>) -> Box<Failure> {
        let max = size(self.decoder.output.max_bytes as u64);
        failure(id, format!("it is too large: the limit for a decoded key or value is {max}"))
    }

    pub fn windowed(&mut self, window: Window, base: Base, source: &Source<'_>) -> Attempt {
        let named = Format { window: Some(window), base };
        let Some((data, bounds)) = window.split(source.data) else {
            return labeled(named, Err(failure(None, "it does not end with the times of a window")));
        };
        let start = self.json.len();
        let inner = Source { data, ..*source };
        self.json.extend_from_slice(window::OPENING.as_bytes());
        let attempt = match self.read(base.alone(), &inner).transpose() {
            Some(attempt) => attempt,
            None => labeled(Base::Text.alone(), self.inner_text(base, &inner)),
        };
        let parsed = attempt.map_err(|failure| {
            self.rewind(start);
            Box::new(Failure { format: Some(named), ..*failure })
        })?;
        bounds.close(self.json, self.tags);
        let base = match (parsed.format, parsed.id) {
            (Some(format), _) if format.window.is_none() => format.base,
            (None, Some(_)) => Base::Confluent,
            _ => Base::Auto,
        };
        Ok(Parsed { kind: SchemaType::Json, format: Some(Format { base, ..named }), ..parsed })
    }

    fn inner_text(&mut self, base: Base, inner: &Source<'_>) -> Attempt {
        let allows_control_characters = base == Base::Text && self.decoder.mask.is_empty();
        let text = str::from_utf8(inner.data).ok().filter(|_| allows_control_characters || !is_binary(inner.data));
        self.converted(inner, |reader| {
            write_json(
                text.ok_or("the key in it is not text: name its format, as in time-windowed:long")?,
                reader.json,
            );
            Ok(())
        })
    }

    /// Returns a schema from the registry.
    pub fn lookup(&self, source: &Source<'_>, id: SchemaId, budget: Budget) -> Attempt<Cow<'a, Arc<Known>>> {
        let Some(schemas) = &self.decoder.schemas else { return Err(failure(Some(id), NO_REGISTRY)) };
        schemas.get(&self.topic.schemas, (source.topic, source.part), id, budget).map_err(|why| failure(Some(id), why))
    }

    fn bare(&mut self, kind: SchemaType, source: &Source<'_>) -> Attempt {
        let known;
        let (schema, id, message) = match (self.file(source.part), &self.decoder.schemas) {
            (Some(file), _) => (&file.schema, None, file.message.as_deref()),
            (None, Some(schemas)) => {
                let id = schemas
                    .latest(&self.topic.schemas, (source.topic, source.part))
                    .map_err(|why| failure(None, why))?;
                known = self.lookup(source, id, source.part.into())?;
                (&known.schema, Some(id), None)
            }
            (None, None) => return Err(failure(None, "there is no schema file, and no Schema Registry is configured")),
        };
        if schema.kind() != kind {
            return Err(failure(id, format!("the schema is {}, not {kind}", schema.kind())));
        }
        self.payload(source.part, schema, id, source.data, message.unwrap_or(&[0]))
    }

    pub fn confluent(&mut self, source: &Source<'_>, frame: Frame<'_>) -> Attempt {
        match self.file(source.part) {
            Some(file) => self.frame(source.part, &file.schema, file.message.as_deref(), frame),
            None => {
                let known = self.lookup(source, frame.id, source.part.into())?;
                self.frame(source.part, &known.schema, None, frame)
            }
        }
    }

    pub fn frame(&mut self, part: Part, schema: &Schema, message: Option<&[u32]>, frame: Frame<'_>) -> Attempt {
        let id = Some(frame.id);
        if schema.kind() != SchemaType::Protobuf {
            return self.payload(part, schema, id, frame.body(), &[]);
        }
        match frame.payload(true) {
            Ok((payload, path)) if path == [0] || schema.name(&path).is_some() => {
                self.payload(part, schema, id, payload, message.unwrap_or(&path))
            }
            // The registry client of kafkajs writes no message indexes.
            _ => match self.payload(part, schema, id, frame.body(), message.unwrap_or(&[0])) {
                Ok(parsed) => Ok(Parsed { fidelity: Fidelity::Lossy, ..parsed }),
                Err(failure) if !failure.is_mismatch => Err(failure),
                Err(failure) => {
                    Err(Box::new(Failure { reason: "the Protobuf message indexes are invalid".into(), ..*failure }))
                }
            },
        }
    }

    pub fn apicurio(&mut self, source: &Source<'_>, frame: &ApicurioFrame<'_>) -> Attempt {
        let id = SchemaId::Id(frame.id);
        let known;
        let (schema, message) = match self.file(source.part) {
            Some(file) => (&file.schema, file.message.as_deref()),
            None => {
                known = self.lookup(source, id, source.part.into())?;
                (&known.schema, None)
            }
        };
        let (payload, path) = frame.payload(schema);
        self.payload(source.part, schema, Some(id), payload, message.unwrap_or(&path))
    }

    pub fn glue(&mut self, source: &Source<'_>, frame: &GlueFrame<'_>) -> Attempt {
        let id = Some(frame.id);
        let max_bytes = self.decoder.output.max_bytes;
        let file = self.file(source.part).ok_or_else(|| failure(id, "data from AWS Glue needs a schema file"))?;
        let body = frame.body(max_bytes).map_err(|reason| failure(id, reason))?;
        if body.len() > max_bytes {
            return Err(self.too_large(id));
        }
        let (payload, message) = glue::payload(&body, file).map_err(|reason| failure(id, reason))?;
        // The JSON does not have the compression or the message index.
        Ok(Parsed { fidelity: Fidelity::Lossy, ..self.payload(source.part, &file.schema, id, payload, message)? })
    }

    pub fn payload(
        &mut self,
        part: Part,
        schema: &Schema,
        id: Option<SchemaId>,
        payload: &[u8],
        message: &[u32],
    ) -> Attempt {
        let kind = schema.kind();
        let error = match schema.decode_to(payload, message, self.decoder.output, self.json, self.tags) {
            Ok(fidelity) => {
                let message = if kind == SchemaType::Protobuf { schema.name(message) } else { None };
                return Ok(Parsed { id, kind, message, format: None, fidelity });
            }
            Err(error) if error.is_too_large() => return Err(self.too_large(id)),
            Err(error) => error,
        };
        // The error may quote a value.
        let detail = if self.decoder.mask.is_empty() { format!(": {error}") } else { String::new() };
        let cause =
            id.filter(|_| self.file(part).is_none()).map_or(part.name().into(), |id| Cow::from(format!("schema {id}")));
        Err(Box::new(Failure { is_mismatch: true, ..*failure_of(cause, id, format!("invalid {kind} data{detail}")) }))
    }
}
