//! Tests through the crate's interface, and what they share.

mod compatibility;
mod dynamic_message;
mod parsing;
mod payloads;
mod printing;
mod random;

use crate::{Dependency, InvalidSchema, JsonStyle, Schema, SchemaType};

/// Has every kind of proto3 field, and the well-known types.
const PROTO3: &str = include_str!("tests/proto3.proto");
/// Has what only proto2 has, and custom options. It is in canonical form.
const PROTO2: &str = include_str!("tests/proto2.proto");

fn parse_with(text: &str, dependencies: &[(&str, &str)]) -> Result<Schema, InvalidSchema> {
    let dependencies = dependencies.iter().map(|&(name, text)| Dependency { name: name.into(), text: text.into() });
    Schema::parse(SchemaType::Protobuf, text, &dependencies.collect::<Vec<_>>())
}

fn parse(text: &str) -> Schema {
    parse_with(text, &[]).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn proto3(declarations: &str) -> Schema {
    parse(&format!("syntax = 'proto3'; {declarations}"))
}

fn serialized(schema: &Schema) -> String {
    schema.formatted("serialized").unwrap()
}

/// Returns the linked file, in which maps are where `protoc` puts them and all type names are full.
fn linked(schema: &Schema) -> &prost_reflect::FileDescriptor {
    let crate::Parsed::Protobuf(schema) = &schema.0 else { unreachable!() };
    &schema.file
}

fn decode(schema: &Schema, message: &[u32], payload: &[u8], style: JsonStyle) -> Result<String, String> {
    let mut json = Vec::new();
    schema.decode(payload, message, style, &mut json).map_err(|error| error.to_string())?;
    Ok(String::from_utf8(json).unwrap())
}

fn encode(schema: &Schema, message: &[u32], json: &str) -> Result<Vec<u8>, String> {
    let mut payload = Vec::new();
    let value = serde_json::from_str(json).unwrap_or_else(|error| panic!("{error}: {json}"));
    schema.encode(&value, message, JsonStyle::Readable, &mut payload).map_err(|error| error.to_string())?;
    Ok(payload)
}
