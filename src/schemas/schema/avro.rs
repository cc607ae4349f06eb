//! Apache Avro. Where the specification is ambiguous, this module behaves like Avro's Java library, which Confluent's
//! registry and most producers use.
//!
//! The `apache-avro` crate does not fit a registry: it rejects schemas that existing registries hold, and its
//! compatibility verdicts differ from Java's.

mod compatibility;
mod data_type;
mod decimal;
mod decode;
mod defaults;
mod encode;
mod example;
mod fallbacks;
mod logical;
mod parse;
mod print;
#[cfg(test)]
mod tests;
mod text;
mod time;
mod types;
mod unions;

use serde_json::Value;

use self::print::Form;
use self::types::{Type, TypeId};
use crate::{DataError, Dependency, Incompatibility, InvalidSchema, JsonStyle, Literals, Strictness, Tags};

/// An Avro schema, together with the types of its references.
#[derive(Debug)]
pub(crate) struct Schema {
    types: Vec<Type>,
    root: TypeId,
    /// The types before this one come from references.
    first_own_type: TypeId,
}

impl Schema {
    pub fn parse(text: &str, dependencies: &[Dependency]) -> Result<Schema, InvalidSchema> {
        Schema::parse_with(text, dependencies, Strictness::Strict)
    }

    pub(crate) fn parse_with(
        text: &str,
        dependencies: &[Dependency],
        strictness: Strictness,
    ) -> Result<Schema, InvalidSchema> {
        parse::parse(text, dependencies, strictness)
    }

    pub fn validate_defaults(&self) -> Result<(), InvalidSchema> {
        defaults::validate(self)
    }

    pub fn canonical(&self) -> String {
        print::print(self, Form::Canonical)
    }

    pub fn normalized(&self) -> String {
        print::print(self, Form::Normalized)
    }

    pub fn resolved(&self) -> String {
        print::print(self, Form::Resolved)
    }

    pub fn resolved_normalized(&self) -> String {
        print::print(self, Form::ResolvedNormalized)
    }

    pub fn name(&self) -> Option<String> {
        self.types[self.root].name.as_ref().map(|name| name.full.clone())
    }

    pub fn decode(
        &self,
        payload: &[u8],
        output: crate::Output,
        json: &mut Vec<u8>,
        tags: &mut Tags,
    ) -> Result<(), DataError> {
        decode::decode(self, self.root, payload, output, json, tags)
    }

    pub fn encode(
        &self,
        value: &Value,
        literals: &Literals<'_>,
        style: JsonStyle,
        payload: &mut Vec<u8>,
    ) -> Result<(), DataError> {
        encode::encode(self, value, literals, style, payload)
    }

    pub fn incompatibilities(&self, writer: &Schema) -> Vec<Incompatibility> {
        compatibility::check(self, writer)
    }
}
