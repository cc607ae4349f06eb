//! Turns JSON into keys and values.

use std::sync::Arc;

use logbus_registry::{Definition, RegistryClient, RegistryError, SchemaId};
use logbus_schema::{DataError, JsonStyle, Schema, SchemaType};
use serde_json::Value;

use crate::format::{Base, msgpack};
use crate::framing::{self, Frame, apicurio};
use crate::json::clamp_numbers;
use crate::{Format, LocalSchema};

/// Encodes JSON with one schema.
#[derive(Clone, Debug)]
pub struct Encoder {
    schema: Arc<Schema>,
    message: Vec<u32>,
    /// The schema ID in front of each payload. Empty for bare payloads.
    prefix: Vec<u8>,
    style: JsonStyle,
}

pub(crate) fn find_message(schema: &Schema, name: &str) -> Result<Vec<u32>, RegistryError> {
    schema.find_message(name).ok_or_else(|| {
        RegistryError::Invalid(match schema.kind() {
            SchemaType::Protobuf => format!("the schema has no message {name}"),
            other => format!("a message can be selected only in a PROTOBUF schema, and this one is {other}"),
        })
    })
}

impl Encoder {
    /// Creates an encoder for the schema and the Protobuf message of `frame`, whose schema has this ID and definition.
    pub async fn like(
        registry: &RegistryClient,
        definition: &Definition,
        id: i32,
        frame: &Frame<'_>,
    ) -> Result<Encoder, RegistryError> {
        let encoder = Encoder::registered(registry, definition, Some(id), None).await?;
        if encoder.schema.kind() != SchemaType::Protobuf {
            return Ok(encoder);
        }
        let (_, message) = frame.payload(true).map_err(|reason| RegistryError::Invalid(reason.to_owned()))?;
        Ok(Encoder { prefix: framing::prefix(id, Some(&message)), message, ..encoder })
    }

    /// Creates an encoder for a schema in the registry. Payloads start with `id`, or are bare without one. `message`
    /// defaults to the first Protobuf message.
    pub async fn registered(
        registry: &RegistryClient,
        definition: &Definition,
        id: Option<i32>,
        message: Option<&str>,
    ) -> Result<Encoder, RegistryError> {
        let schema = registry.parse(definition).await?;
        let message = message.map_or(Ok(vec![0]), |name| find_message(&schema, name))?;
        let path = (schema.kind() == SchemaType::Protobuf).then_some(&message[..]);
        let prefix = id.map(|id| framing::prefix(id, path)).unwrap_or_default();
        Ok(Encoder { schema: Arc::new(schema), message, prefix, style: JsonStyle::default() })
    }

    /// Creates an encoder for payloads without a schema ID.
    pub fn bare(LocalSchema { schema, message }: LocalSchema) -> Encoder {
        Encoder { schema, message: message.unwrap_or(vec![0]), prefix: Vec::new(), style: JsonStyle::default() }
    }

    /// Sets the JSON style of the input.
    #[must_use]
    pub fn with_style(self, style: JsonStyle) -> Encoder {
        Encoder { style, ..self }
    }

    /// Changes the framing to that of a format.
    pub fn framed_as(self, format: Format) -> Result<Encoder, String> {
        let kind = self.schema.kind();
        let prefix = match (format.base, Frame::find(&self.prefix, None).map(|frame| frame.id)) {
            (Base::Avro, _) if kind == SchemaType::Avro => Vec::new(),
            (Base::Protobuf, _) if kind == SchemaType::Protobuf => Vec::new(),
            (Base::Avro | Base::Protobuf, _) => {
                return Err(format!("the format is {format}, but the schema is {kind}"));
            }
            (Base::Apicurio, Some(SchemaId::Id(id))) => apicurio::prefix(
                id,
                self.schema.name(&self.message).filter(|_| kind == SchemaType::Protobuf).as_deref(),
            ),
            _ => return Ok(self),
        };
        Ok(Encoder { prefix, ..self })
    }

    /// Returns the type of the documents that it encodes.
    pub fn data_type(&self) -> logbus_schema::DataType {
        self.schema.data_type(&self.message)
    }

    /// Encodes one JSON document.
    pub fn encode(&self, json: &[u8]) -> Result<Vec<u8>, DataError> {
        let parsed = match serde_json::from_slice(json) {
            // The payload is the text itself, so the parsed value is only validated.
            Err(_) if self.schema.kind() == SchemaType::Json => serde_json::from_slice(&clamp_numbers(json)),
            parsed => parsed,
        };
        let value: Value = parsed.map_err(|error| {
            DataError::new(format!("invalid JSON: {}", error.to_string().replace(" at line 1 column", " at column")))
        })?;
        let mut payload = self.prefix.clone();
        self.schema.encode_parsed(json, &value, &self.message, self.style, &mut payload)?;
        if self.schema.kind() == SchemaType::Json {
            // The parsed value has lost the digits of long numbers.
            payload.truncate(self.prefix.len());
            payload.extend_from_slice(json.trim_ascii());
        }
        Ok(payload)
    }

    /// Encodes a key, which may also be a string without quotes.
    pub fn encode_key(&self, text: &[u8]) -> Result<Vec<u8>, DataError> {
        self.encode(text).or_else(|error| {
            let Some(text) = str::from_utf8(text).ok().filter(|text| !text.starts_with(['{', '['])) else {
                return Err(error);
            };
            self.encode(Value::from(text).to_string().as_bytes()).map_err(|_| error)
        })
    }
}

impl Format {
    /// Encodes JSON as the decoder writes it. `schema` must have this format's framing.
    pub fn encode(self, json: &[u8], schema: Option<&Encoder>) -> Result<Vec<u8>, String> {
        if let Some(window) = self.window {
            let (key, suffix) = window.parse(json)?;
            return Ok([self.base.alone().encode(key.as_bytes(), schema)?, suffix].concat());
        }
        let unquoted =
            || serde_json::from_slice(json).unwrap_or_else(|_| String::from_utf8_lossy(json).trim().to_owned());
        match (self.base, schema) {
            (Base::Text, _) | (Base::Auto, None) => Ok(unquoted().into_bytes()),
            (Base::Scalar(scalar), _) => Ok(scalar.encode(&unquoted())?),
            (Base::MessagePack, _) => msgpack::from_json(json),
            (Base::Glue | Base::ConsumerOffsets | Base::TransactionState | Base::ShareGroupState, _) => {
                Err("this format can be read, but not written".to_owned())
            }
            (_, Some(schema)) => schema.encode(json).map_err(|error| error.to_string()),
            (_, None) => Err("this format needs a schema".to_owned()),
        }
    }
}
