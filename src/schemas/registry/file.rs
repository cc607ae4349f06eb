//! Schemas in local files.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use logbus_model::text;
use logbus_schema::{Dependency, MAX_SCHEMA_BYTES, Schema, SchemaType};
use serde_json::Value;

use crate::client::RegistryClient;
use crate::error::{RegistryError, Result};
use crate::types::{Definition, Reference};

/// Maximum number of files that a `.proto` file imports, directly and indirectly.
const MAX_IMPORTS: usize = 1_000;
const DESCRIPTOR_SET_EXTENSIONS: [&str; 5] = ["desc", "pb", "binpb", "protoset", "dsc"];

/// The text of a schema, and its language.
#[derive(Clone, Debug)]
pub struct SchemaFile {
    path: PathBuf,
    kind: SchemaType,
    text: String,
}

fn invalid(path: &Path, why: impl std::fmt::Display) -> RegistryError {
    RegistryError::Invalid(format!("{}: {why}", path.display()))
}

fn read_bytes(path: &Path) -> Result<Vec<u8>> {
    let unreadable = |error: std::io::Error| RegistryError::Unreadable(path.display().to_string(), error.to_string());
    let input: Box<dyn std::io::Read> = if path == Path::new("-") {
        Box::new(std::io::stdin())
    } else {
        Box::new(File::open(path).map_err(unreadable)?)
    };
    let mut bytes = Vec::new();
    input.take(MAX_SCHEMA_BYTES as u64 + 1).read_to_end(&mut bytes).map_err(unreadable)?;
    if bytes.len() > MAX_SCHEMA_BYTES {
        return Err(invalid(path, format!("a schema must not be larger than {} MiB", MAX_SCHEMA_BYTES >> 20)));
    }
    Ok(bytes)
}

fn to_text(path: &Path, bytes: &[u8]) -> Result<String> {
    let decoded = text::decode(bytes).map_err(|error| invalid(path, format!("{error}; {}", text::NotText::HINT)))?;
    Ok(decoded.replace("\r\n", "\n").replace('\r', "\n"))
}

/// Keywords that JSON Schema has, and Avro does not.
const JSON_SCHEMA_KEYWORDS: [&str; 20] = [
    "$schema",
    "$id",
    "$ref",
    "$defs",
    "definitions",
    "properties",
    "additionalProperties",
    "required",
    "oneOf",
    "anyOf",
    "allOf",
    "enum",
    "const",
    "pattern",
    "format",
    "minLength",
    "maxLength",
    "minItems",
    "maxItems",
    "uniqueItems",
];
/// Types that JSON Schema has, and Avro does not.
const JSON_SCHEMA_TYPES: [&str; 3] = ["object", "integer", "number"];

/// Guesses the language of a schema from its text.
fn guess_type(text: &str) -> SchemaType {
    let is_json_schema = match serde_json::from_str::<Value>(text) {
        Ok(value) => is_json_schema(&value),
        Err(_) if !skip_comments(text).starts_with(['{', '[', '"']) => return SchemaType::Protobuf,
        // The language's parser reports the syntax error.
        Err(_) => {
            let has = |word: &&str| text.contains(&format!("\"{word}\""));
            !["fields", "symbols"].iter().any(has) && JSON_SCHEMA_KEYWORDS.iter().chain(&JSON_SCHEMA_TYPES).any(has)
        }
    };
    if is_json_schema { SchemaType::Json } else { SchemaType::Avro }
}

fn is_json_schema(value: &Value) -> bool {
    let Value::Object(fields) = value else { return value.is_boolean() };
    match fields.get("type").and_then(Value::as_str) {
        // Both languages have these types.
        Some("null" | "boolean" | "string" | "array") => {
            JSON_SCHEMA_KEYWORDS.iter().any(|key| fields.contains_key(*key))
                || fields.get("items").is_some_and(is_json_schema)
        }
        Some(name) => JSON_SCHEMA_TYPES.contains(&name) || fields.contains_key("$schema"),
        None => true,
    }
}

fn skip_comments(mut text: &str) -> &str {
    loop {
        text = text.trim_start();
        let skip = |(start, end)| Some(text.strip_prefix(start)?.split_once(end)?.1);
        let Some(rest) = [("//", "\n"), ("/*", "*/")].into_iter().find_map(skip) else { return text };
        text = rest;
    }
}

impl SchemaFile {
    /// Reads a file, or stdin for `-`. Without `kind`, the extension or else the text decides the language.
    pub fn read(path: &Path, kind: Option<SchemaType>) -> Result<SchemaFile> {
        Ok(SchemaFile::new(path, kind, to_text(path, &read_bytes(path)?)?))
    }

    /// Creates a schema from text. `path` names it in errors.
    pub fn new(path: &Path, kind: Option<SchemaType>, text: String) -> SchemaFile {
        let kind = kind.unwrap_or_else(|| match path.extension().and_then(|extension| extension.to_str()) {
            Some("avsc") => SchemaType::Avro,
            Some("proto") => SchemaType::Protobuf,
            _ => guess_type(&text),
        });
        SchemaFile { path: path.to_owned(), kind, text }
    }

    /// Reads and parses a schema without a registry. The file may also be a Protobuf descriptor set.
    pub fn load(path: &Path) -> Result<Schema> {
        let bytes = read_bytes(path)?;
        let extension = path.extension().and_then(|extension| extension.to_str()).unwrap_or_default();
        if DESCRIPTOR_SET_EXTENSIONS.contains(&extension) {
            return Schema::from_descriptor_set(&bytes).map_err(|error| invalid(path, error));
        }
        let file = SchemaFile::new(path, None, to_text(path, &bytes)?);
        let mut dependencies = Vec::new();
        file.read_imports(&file, &mut Vec::new(), &mut dependencies)?;
        Schema::parse(file.kind, &file.text, &dependencies).map_err(|error| invalid(path, error))
    }

    fn imports(&self) -> Vec<String> {
        if self.kind == SchemaType::Protobuf { Schema::protobuf_imports(&self.text) } else { Vec::new() }
    }

    /// Reads the imports of `importer`. An import path starts at this file's directory or at one above it.
    fn read_imports(&self, importer: &SchemaFile, seen: &mut Vec<String>, found: &mut Vec<Dependency>) -> Result<()> {
        for name in importer.imports() {
            if seen.contains(&name) {
                continue;
            }
            if seen.len() == MAX_IMPORTS {
                return Err(invalid(&self.path, format!("it imports more than {MAX_IMPORTS} files")));
            }
            seen.push(name.clone());
            let absolute = std::path::absolute(&self.path).map_err(|error| invalid(&self.path, error))?;
            let path = absolute.ancestors().skip(1).map(|root| root.join(&name)).find(|path| path.is_file());
            let missing = || invalid(&importer.path, format!("import {name} is not in its directory or in one above"));
            let imported = SchemaFile::read(&path.ok_or_else(missing)?, Some(SchemaType::Protobuf))?;
            self.read_imports(&imported, seen, found)?;
            found.push(Dependency { name, text: imported.text });
        }
        Ok(())
    }

    /// Returns the schema with these references. A Protobuf import that they do not name refers to the latest version
    /// of the subject that is named like its path, as in Confluent's serializers.
    pub fn into_definition(self, mut references: Vec<Reference>) -> Definition {
        for name in self.imports() {
            if references.iter().all(|reference| reference.name != name) {
                references.push(Reference { subject: name.clone(), name, version: -1 });
            }
        }
        Definition { schema_type: self.kind, schema: self.text, references, metadata: None, rule_set: None }
    }
}

impl Definition {
    /// Replaces "latest" in the references with a version number, which not every registry does itself.
    pub async fn pin_references(&mut self, registry: &RegistryClient) -> Result<()> {
        for Reference { name, subject, version } in self.references.iter_mut().filter(|each| each.version < 1) {
            let missing =
                || format!("reference {name} needs subject {subject}, which does not exist: register it first");
            *version = registry.latest(subject).await?.ok_or_else(|| RegistryError::Invalid(missing()))?.version;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_language_is_recognized_without_an_extension() {
        for (text, kind) in [
            (r#""string""#, SchemaType::Avro),
            (r#"{"type":"record","name":"A","fields":[]}"#, SchemaType::Avro),
            (r#"{"type":"record","#, SchemaType::Avro),
            (r#"{"type":"object"}"#, SchemaType::Json),
            (r#"{"$schema":"x","type":"string"}"#, SchemaType::Json),
            (r#"{"oneOf":[]}"#, SchemaType::Json),
            (r#"{"type":"string","maxLength":3}"#, SchemaType::Json),
            (r#"{"type":"array","items":{"type":"integer"}}"#, SchemaType::Json),
            (r#"{"type":"array","items":"int"}"#, SchemaType::Avro),
            (r#"{"type":"object",}"#, SchemaType::Json),
            ("// a\n/* b */ {\"type\":\"object\"}", SchemaType::Json),
            ("// orders\nmessage A {}", SchemaType::Protobuf),
        ] {
            assert_eq!(guess_type(text), kind, "{text}");
        }
    }

    #[test]
    fn imports_are_found_from_the_root_of_the_tree() {
        let root = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = root.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(&path, format!("\u{feff}syntax = \"proto3\";\r\n{text}")).unwrap();
            path
        };
        write("common/money.proto", "message Money { int64 cents = 1; }");
        let order = write("shop/order.proto", "import \"common/money.proto\"; message Order { Money total = 1; }");
        assert_eq!(SchemaFile::load(&order).unwrap().name(&[0]).as_deref(), Some("Order"));
        let cycle = write("a.proto", "import \"a.proto\"; message A {}");
        assert!(SchemaFile::load(&cycle).is_err());
    }
}
