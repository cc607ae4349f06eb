//! Tests through the interface of the module.

mod compatibility;
mod limits;
mod official;
mod parsing;
mod random;
mod records;

use serde_json::Value;

use super::Schema;
use crate::Dependency;

/// Expands the short form that the tables use: single quotes, and `@4`, `@2019` or `@2020` for a `$schema` keyword.
fn expand(text: &str) -> String {
    text.replace("@4", "'$schema':'http://json-schema.org/draft-04/schema#'")
        .replace("@2019", "'$schema':'https://json-schema.org/draft/2019-09/schema'")
        .replace("@2020", "'$schema':'https://json-schema.org/draft/2020-12/schema'")
        .replace('\'', "\"")
}

fn parse_with(text: &str, dependencies: &[(&str, &str)]) -> Result<Schema, String> {
    let dependency = |&(name, text): &(&str, &str)| Dependency { name: name.to_owned(), text: expand(text) };
    Schema::parse(&expand(text), &dependencies.iter().map(dependency).collect::<Vec<_>>()).map_err(|error| error.0)
}

fn schema(text: &str) -> Schema {
    parse_with(text, &[]).unwrap_or_else(|error| panic!("{text}: {error}"))
}

fn encode(schema: &Schema, value: &str) -> Result<(), String> {
    let value: Value = serde_json::from_str(&expand(value)).unwrap();
    schema.encode(&value, &mut Vec::new()).map_err(|error| error.to_string())
}

fn kinds(writer: &Schema, reader: &Schema) -> String {
    reader.incompatibilities(writer).iter().map(|found| found.kind).collect::<Vec<_>>().join(" ")
}
