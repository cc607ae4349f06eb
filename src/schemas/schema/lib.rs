//! Avro, Protobuf and JSON Schema: parsing, decoding to JSON, encoding from JSON, and compatibility. No I/O.
//!
//! Schemas and payloads are untrusted. Every function is bounded by the limits below, and returns an error past them.

mod avro;
mod data_type;
mod error;
mod example;
mod json;
mod literals;
mod protobuf;
mod tags;

use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use data_type::{DataType, Fallback, Field};
pub use error::{DataError, InvalidSchema};
use literals::Literals;
pub use tags::{Tag, Tags};

/// Maximum size of a schema's text, without its references.
pub const MAX_SCHEMA_BYTES: usize = 4 << 20;
/// Maximum nesting of a value.
pub const MAX_DEPTH: usize = 100;
/// Maximum size of the JSON that one payload decodes to.
const MAX_JSON_BYTES: usize = 64 << 20;

/// A schema language. Serialized as in the registry's `schemaType`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum SchemaType {
    /// Apache Avro.
    #[default]
    Avro,
    /// Protocol Buffers.
    Protobuf,
    /// JSON Schema.
    Json,
}

impl SchemaType {
    /// Returns the name that the registry uses.
    pub const fn name(self) -> &'static str {
        match self {
            SchemaType::Avro => "AVRO",
            SchemaType::Protobuf => "PROTOBUF",
            SchemaType::Json => "JSON",
        }
    }

    /// Parses the name that the registry uses, in any case.
    pub fn from_name(name: &str) -> Option<SchemaType> {
        let all = [SchemaType::Avro, SchemaType::Protobuf, SchemaType::Json];
        all.into_iter().find(|kind| kind.name().eq_ignore_ascii_case(name))
    }
}

impl std::fmt::Display for SchemaType {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

/// A schema that another one refers to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dependency {
    /// The name of the reference: an Avro type, a Protobuf import path, or the URL in a `$ref`.
    pub name: String,
    /// The schema.
    pub text: String,
}

/// The way in which values are written as JSON.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum JsonStyle {
    /// For people and `jq`: bare union values, readable logical types, and field names as in the schema.
    #[default]
    Readable,
    /// The format's own JSON encoding, as Confluent's console tools read and write it.
    Standard,
}

/// The style and the maximum size of the JSON that a payload is decoded to.
#[derive(Clone, Copy, Debug)]
pub struct Output {
    pub style: JsonStyle,
    pub max_bytes: usize,
}

impl Default for Output {
    fn default() -> Output {
        Output { style: JsonStyle::default(), max_bytes: MAX_JSON_BYTES }
    }
}

/// Whether decoded JSON has all the information of its payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fidelity {
    Complete,
    /// It lacks something, such as unknown Protobuf fields.
    Lossy,
}

/// A parsed schema, with its references resolved.
#[derive(Debug)]
pub struct Schema(Parsed, Option<InvalidSchema>);

/// The rules that a schema's text must follow. Its references already exist, so they are always parsed leniently.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Strictness {
    /// All rules of the language.
    #[default]
    Strict,
    /// Only the rules that determine the encoding of records.
    Lenient,
}

#[derive(Debug)]
enum Parsed {
    Avro(avro::Schema),
    Protobuf(protobuf::Schema),
    Json(json::Schema),
}

impl Schema {
    /// Parses a schema. `dependencies` has all direct and indirect references, each after those that it needs. A
    /// Protobuf schema is either `.proto` text or a `FileDescriptorProto` in base64.
    pub fn parse(kind: SchemaType, text: &str, dependencies: &[Dependency]) -> Result<Schema, InvalidSchema> {
        if text.len() > MAX_SCHEMA_BYTES {
            return Err(InvalidSchema(format!("the schema is larger than {} MiB", MAX_SCHEMA_BYTES >> 20)));
        }
        let parsed = match kind {
            SchemaType::Avro => Parsed::Avro(avro::Schema::parse(text, dependencies)?),
            SchemaType::Protobuf => Parsed::Protobuf(protobuf::Schema::parse(text, dependencies)?),
            SchemaType::Json => Parsed::Json(json::Schema::parse(text, dependencies)?),
        };
        Ok(Schema(parsed, None))
    }

    /// Parses a schema that a registry has already accepted. Unlike [`Schema::parse`], it tolerates errors that do not
    /// affect the encoding of records, because other registries do not check for them.
    pub fn parse_stored(kind: SchemaType, text: &str, dependencies: &[Dependency]) -> Result<Schema, InvalidSchema> {
        Schema::parse(kind, text, dependencies).or_else(|violation| {
            let parsed = match kind {
                _ if text.len() > MAX_SCHEMA_BYTES => return Err(violation),
                SchemaType::Avro => Parsed::Avro(avro::Schema::parse_with(text, dependencies, Strictness::Lenient)?),
                SchemaType::Protobuf => {
                    Parsed::Protobuf(protobuf::Schema::parse_with(text, dependencies, Strictness::Lenient)?)
                }
                SchemaType::Json => return Err(violation),
            };
            Ok(Schema(parsed, Some(violation)))
        })
    }

    /// Returns the error that [`Schema::parse_stored`] tolerated, which a new schema must not have.
    pub const fn violation(&self) -> Option<&InvalidSchema> {
        self.1.as_ref()
    }

    /// Reads a binary `FileDescriptorSet`. Its last file is the schema, and the others are dependencies.
    pub fn from_descriptor_set(bytes: &[u8]) -> Result<Schema, InvalidSchema> {
        protobuf::Schema::from_descriptor_set(bytes).map(|schema| Schema(Parsed::Protobuf(schema), None))
    }

    /// Returns the import paths of a `.proto` text, except those that are built in, such as `google/protobuf/any.proto`.
    pub fn protobuf_imports(text: &str) -> Vec<String> {
        protobuf::imports(text)
    }

    /// Checks that the default of each Avro field has the field's type. Schemas in other languages always pass.
    ///
    /// Parsing accepts invalid defaults, because existing registries hold many. A registry rejects them only in a
    /// new schema.
    pub fn validate_defaults(&self) -> Result<(), InvalidSchema> {
        match &self.0 {
            Parsed::Avro(schema) => schema.validate_defaults(),
            Parsed::Protobuf(_) | Parsed::Json(_) => Ok(()),
        }
    }

    /// Returns the schema's language.
    pub const fn kind(&self) -> SchemaType {
        match self.0 {
            Parsed::Avro(_) => SchemaType::Avro,
            Parsed::Protobuf(_) => SchemaType::Protobuf,
            Parsed::Json(_) => SchemaType::Json,
        }
    }

    /// Returns the text that a registry stores. Two schemas are the same if these texts are equal.
    pub fn canonical(&self) -> String {
        match &self.0 {
            Parsed::Avro(schema) => schema.canonical(),
            Parsed::Protobuf(schema) => schema.canonical(),
            Parsed::Json(schema) => schema.canonical(),
        }
    }

    /// Like [`Schema::canonical`], but also sorts everything whose order has no meaning.
    pub fn normalized(&self) -> String {
        match &self.0 {
            Parsed::Avro(schema) => schema.normalized(),
            Parsed::Protobuf(schema) => schema.normalized(),
            Parsed::Json(schema) => schema.normalized(),
        }
    }

    /// Returns the canonical or normalized text of an Avro schema, with the types of its references defined in place.
    pub fn inlined(&self, normalize: bool) -> Option<String> {
        let Parsed::Avro(schema) = &self.0 else { return None };
        Some(if normalize { schema.resolved_normalized() } else { schema.resolved() })
    }

    /// Returns the text for the registry's `format` parameter: `serialized` for Protobuf, or `resolved` for Avro.
    pub fn formatted(&self, format: &str) -> Option<String> {
        match (&self.0, format) {
            (Parsed::Avro(schema), "resolved") => Some(schema.resolved()),
            (Parsed::Protobuf(schema), "serialized") => Some(schema.serialized()),
            _ => None,
        }
    }

    /// Returns the full name of the Avro type or the Protobuf message, or the JSON schema's title.
    ///
    /// Here and below, `message` is the path of indexes to a Protobuf message. The other languages ignore it.
    pub fn name(&self, message: &[u32]) -> Option<String> {
        match &self.0 {
            Parsed::Avro(schema) => schema.name(),
            Parsed::Protobuf(schema) => schema.name(message),
            Parsed::Json(schema) => schema.name(),
        }
    }

    /// Returns the path to the Protobuf message with this full or simple name.
    pub fn find_message(&self, name: &str) -> Option<Vec<u32>> {
        match &self.0 {
            Parsed::Protobuf(schema) => schema.find_message(name),
            Parsed::Avro(_) | Parsed::Json(_) => None,
        }
    }

    /// Returns the type of the values, in terms that all schema languages share.
    pub fn data_type(&self, message: &[u32]) -> DataType {
        match &self.0 {
            Parsed::Avro(schema) => schema.data_type(false),
            Parsed::Protobuf(schema) => schema.data_type(message),
            Parsed::Json(schema) => schema.data_type(),
        }
    }

    /// Like [`Schema::data_type`], with the branches of Avro's unions.
    pub fn data_type_with_unions(&self, message: &[u32]) -> DataType {
        if let Parsed::Avro(schema) = &self.0 { schema.data_type(true) } else { self.data_type(message) }
    }

    /// Returns the aliases and defaults of the top-level fields. Only Avro has them.
    pub fn fallbacks(&self) -> Vec<Fallback> {
        if let Parsed::Avro(schema) = &self.0 { schema.fallbacks() } else { Vec::new() }
    }

    /// Returns a value in the readable style that [`Schema::encode`] accepts. Its size is bounded, so a recursive schema
    /// gets only a few levels.
    pub fn example(&self, message: &[u32]) -> Result<Value, DataError> {
        let example = match &self.0 {
            Parsed::Avro(schema) => schema.example(),
            Parsed::Protobuf(schema) => schema.example(message),
            Parsed::Json(schema) => schema.example(),
        };
        let example = example.ok_or_else(|| DataError::new("no small value was found that fits the schema"))?;
        self.encode(&example, message, JsonStyle::Readable, &mut Vec::new())?;
        Ok(example)
    }

    /// Appends a payload to `json` as one line of JSON. After an error, `json` is unchanged.
    pub fn decode(
        &self,
        payload: &[u8],
        message: &[u32],
        style: JsonStyle,
        json: &mut Vec<u8>,
    ) -> Result<(), DataError> {
        self.decode_tagged(payload, message, style, json, &mut Tags::default())
    }

    /// Like [`Schema::decode`], and adds the types that JSON cannot express to `tags`.
    fn decode_tagged(
        &self,
        payload: &[u8],
        message: &[u32],
        style: JsonStyle,
        json: &mut Vec<u8>,
        tags: &mut Tags,
    ) -> Result<(), DataError> {
        self.decode_to(payload, message, Output { style, ..Output::default() }, json, tags).map(drop)
    }

    /// Like [`Schema::decode_tagged`], with a limit of its own.
    pub fn decode_to(
        &self,
        payload: &[u8],
        message: &[u32],
        output: Output,
        json: &mut Vec<u8>,
        tags: &mut Tags,
    ) -> Result<Fidelity, DataError> {
        let length = json.len();
        let decoded = match &self.0 {
            Parsed::Avro(schema) => schema.decode(payload, output, json, tags).map(|()| Fidelity::Complete),
            Parsed::Protobuf(schema) => schema.decode(payload, message, output, json, tags),
            Parsed::Json(schema) => schema.decode(payload, output.max_bytes, json).map(|()| Fidelity::Complete),
        };
        decoded.inspect_err(|_| {
            json.truncate(length);
            tags.truncate(length);
        })
    }

    /// Appends the encoding of a value to `payload`. After an error, `payload` is unchanged.
    fn encode(&self, value: &Value, message: &[u32], style: JsonStyle, payload: &mut Vec<u8>) -> Result<(), DataError> {
        self.encode_with(value, &Literals::default(), message, style, payload)
    }

    /// Like [`Schema::encode`], for a value that was parsed from `json`. Decimals get the digits of that text, which
    /// the value may have rounded to a double.
    pub fn encode_parsed(
        &self,
        json: &[u8],
        value: &Value,
        message: &[u32],
        style: JsonStyle,
        payload: &mut Vec<u8>,
    ) -> Result<(), DataError> {
        self.encode_with(value, &Literals::new(json, value), message, style, payload)
    }

    fn encode_with(
        &self,
        value: &Value,
        literals: &Literals<'_>,
        message: &[u32],
        style: JsonStyle,
        payload: &mut Vec<u8>,
    ) -> Result<(), DataError> {
        let length = payload.len();
        let encoded = match &self.0 {
            Parsed::Avro(schema) => schema.encode(value, literals, style, payload),
            Parsed::Protobuf(schema) => schema.encode(value, literals, message, payload),
            Parsed::Json(schema) => schema.encode(value, payload),
        };
        encoded.inspect_err(|_| payload.truncate(length))
    }

    /// Returns the reasons why this schema cannot read what `writer` wrote. Each names its field.
    pub fn incompatibilities(&self, writer: &Schema) -> Vec<Incompatibility> {
        match (&self.0, &writer.0) {
            (Parsed::Avro(reader), Parsed::Avro(writer)) => reader.incompatibilities(writer),
            (Parsed::Protobuf(reader), Parsed::Protobuf(writer)) => reader.incompatibilities(writer),
            (Parsed::Json(reader), Parsed::Json(writer)) => reader.incompatibilities(writer),
            _ => vec![Incompatibility {
                kind: "SCHEMA_TYPE_CHANGED",
                message: format!("the reader's schema type is {}, but the writer's is {}", self.kind(), writer.kind()),
            }],
        }
    }
}

/// A reason why a reader's schema cannot read a writer's data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incompatibility {
    /// The name that Avro or Confluent's registry has for this kind of difference, such as `TYPE_MISMATCH`.
    pub kind: &'static str,
    /// A sentence that names the field, in terms of "the reader" and "the writer".
    pub message: String,
}
