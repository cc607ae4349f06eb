//! JSON Schema, drafts 4, 6, 7, 2019-09 and 2020-12.
//!
//! A schema and its dependencies compile to one graph of rules, which validation and the compatibility check share.
//! The `jsonschema` crate is not used, because it has no limit on its work: with 40 definitions that each have an
//! `anyOf` of two references to the next one, it takes exponential time to report an error.

mod budget;
mod canonical;
mod compatibility;
mod compile;
mod data_type;
mod example;
mod graph;
mod pattern;
mod resolve;
#[cfg(test)]
mod tests;
mod text;
mod uri;
mod validate;
mod values;

use serde_json::Value;

use self::canonical::{KeyOrder, Tree};
use self::graph::Graph;
use self::resolve::Document;
use crate::{DataError, Dependency, Incompatibility, InvalidSchema, MAX_DEPTH, MAX_JSON_BYTES, MAX_SCHEMA_BYTES};

/// Maximum size of all dependencies of a schema together.
const MAX_DEPENDENCY_BYTES: usize = 4 * MAX_SCHEMA_BYTES;

/// A parsed JSON schema.
#[derive(Debug)]
pub(crate) struct Schema {
    tree: Tree,
    title: Option<String>,
    graph: Graph,
}

impl Schema {
    /// Parses a schema. A `$ref` resolves within the schema or to one of `dependencies`, and is never fetched.
    pub fn parse(text: &str, dependencies: &[Dependency]) -> Result<Schema, InvalidSchema> {
        if dependencies.iter().map(|dependency| dependency.text.len()).sum::<usize>() > MAX_DEPENDENCY_BYTES {
            let limit = MAX_DEPENDENCY_BYTES >> 20;
            return Err(InvalidSchema(format!("the referenced schemas are larger than {limit} MiB in total")));
        }
        let tree = Tree::parse(text).map_err(|reason| InvalidSchema(format!("the schema {reason}")))?;
        let mut documents = vec![Document { name: "", root: tree.to_value() }];
        for Dependency { name, text } in dependencies {
            let tree = Tree::parse(text);
            let tree = tree.map_err(|reason| InvalidSchema(format!("the referenced schema {name} {reason}")))?;
            documents.push(Document { name, root: tree.to_value() });
        }
        let title = documents[0].root.get("title").and_then(Value::as_str).map(str::to_owned);
        Ok(Schema { tree, title, graph: compile::compile(&documents)? })
    }

    /// Returns compact JSON with the keys in their original order.
    pub fn canonical(&self) -> String {
        self.tree.print(KeyOrder::Original)
    }

    /// Returns compact JSON with sorted keys.
    pub fn normalized(&self) -> String {
        self.tree.print(KeyOrder::Sorted)
    }

    /// Returns the reasons why this schema cannot read what `writer` wrote.
    pub fn incompatibilities(&self, writer: &Schema) -> Vec<Incompatibility> {
        if self.graph == writer.graph { Vec::new() } else { compatibility::check(&writer.graph, &self.graph) }
    }

    /// Returns the title.
    pub fn name(&self) -> Option<String> {
        self.title.clone()
    }

    /// Appends the payload without whitespace. It is not validated, so that a record that breaks its schema is visible.
    pub fn decode(&self, payload: &[u8], max_bytes: usize, json: &mut Vec<u8>) -> Result<(), DataError> {
        if payload.len() > max_bytes {
            return Err(DataError::too_large("payload", max_bytes));
        }
        text::compact(payload, MAX_DEPTH, json).map_err(|reason| DataError::new(format!("the payload {reason}")))
    }

    /// Validates a value and appends it as compact JSON.
    pub fn encode(&self, value: &Value, payload: &mut Vec<u8>) -> Result<(), DataError> {
        validate::validate(&self.graph, value)?;
        let start = payload.len();
        serde_json::to_writer(&mut *payload, value).map_err(|error| DataError::new(error.to_string()))?;
        if payload.len() - start > MAX_JSON_BYTES {
            return Err(DataError::new(format!("the value is larger than {} MiB", MAX_JSON_BYTES >> 20)));
        }
        Ok(())
    }
}
