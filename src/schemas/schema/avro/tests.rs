//! Tests of Avro through the crate's public interface.

mod compatibility;
mod generate;
mod java;
mod properties;
mod schemas;
mod values;

use serde_json::Value;

use crate::{Dependency, InvalidSchema, JsonStyle, Parsed, Schema, SchemaType};

fn parse_with(text: &str, references: &[&str]) -> Result<Schema, InvalidSchema> {
    let dependency = |text: &&str| Dependency { name: "other".to_owned(), text: (*text).to_owned() };
    Schema::parse(SchemaType::Avro, text, &references.iter().map(dependency).collect::<Vec<_>>())
}

/// Converts single quotes to double quotes, which keeps the tables short.
fn quotes(text: &str) -> String {
    text.replace('\'', "\"")
}

fn schema(text: &str) -> Schema {
    parse_with(&quotes(text), &[]).unwrap_or_else(|error| panic!("{text}: {error}"))
}

fn record(name: &str, fields: &str) -> String {
    format!("{{'type':'record','name':'{name}','fields':[{fields}]}}")
}

fn avro(schema: &Schema) -> &super::Schema {
    let Parsed::Avro(avro) = &schema.0 else { panic!("not an Avro schema") };
    avro
}

fn decode(schema: &Schema, payload: &[u8], style: JsonStyle) -> Result<String, String> {
    let mut json = Vec::new();
    schema.decode(payload, &[], style, &mut json).map_err(|error| error.to_string())?;
    Ok(String::from_utf8(json).unwrap())
}

fn encode(schema: &Schema, json: &str, style: JsonStyle) -> Result<Vec<u8>, String> {
    let value: Value = serde_json::from_str(json).unwrap_or_else(|error| panic!("{json}: {error}"));
    let mut payload = Vec::new();
    schema.encode(&value, &[], style, &mut payload).map_err(|error| error.to_string())?;
    Ok(payload)
}

#[track_caller]
fn assert_error<T: std::fmt::Debug, E: ToString>(result: Result<T, E>, expected: &str) {
    match result.map_err(|error| error.to_string()) {
        Err(error) => assert!(error.contains(expected), "{error:?} lacks {expected:?}"),
        Ok(value) => panic!("expected the error {expected:?}, got {value:?}"),
    }
}
