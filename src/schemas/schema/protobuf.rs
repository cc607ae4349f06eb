//! Protocol Buffers. `protox-parse` parses `.proto` text, and `prost-reflect` links it. Payloads are converted directly
//! between the wire format and JSON, so that the output is ordered and bounded, and errors name their field.

mod builtin;
mod compatibility;
mod data_type;
mod decode;
mod encode;
mod example;
mod indexes;
mod lenient;
mod link;
mod names;
mod options;
mod print;
mod scan;
mod serialize;
mod source;
#[cfg(test)]
mod tests;
mod types;
mod validate;
mod wire;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::OnceLock;

use logbus_model::base64_encode;
use prost_reflect::FileDescriptor;
use prost_reflect::prost_types::FileDescriptorProto;
use serde_json::Value;

use crate::{
    DataError, Dependency, Fidelity, Incompatibility, InvalidSchema, Literals, MAX_SCHEMA_BYTES, Output, Strictness,
};
use link::{Linked, Linker};
use source::Source;
use types::Types;

/// A `.proto` file, linked with its imports.
#[derive(Debug)]
pub(crate) struct Schema {
    file: FileDescriptor,
    /// The file before linking, which has the imports as they were written, and distinguishes `map<K, V>` from an entry.
    written: Box<FileDescriptorProto>,
    is_descriptor_set: bool,
    /// A comment line for each option that was not linked. It is printed, so that such options still distinguish schemas.
    ignored_options: Vec<String>,
    /// Built on first use, because a registry never converts a payload.
    types: OnceLock<Types>,
}

/// Returns the import paths of a `.proto` text that are not built in.
pub(crate) fn imports(text: &str) -> Vec<String> {
    scan::imports(text).into_iter().filter(|path| !builtin::exists(path)).collect()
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
        if text.trim().is_empty() {
            return Err(InvalidSchema("the schema is empty".into()));
        }
        // Confluent's registry also calls the file "default".
        let mut name = String::from("default");
        while dependencies.iter().any(|dependency| dependency.name == name) {
            name.push('_');
        }
        let link = |source| Schema::new(Linker::with_dependencies(dependencies).link(source, strictness)?, false);
        catch_library_panic(|| {
            let source = Source::parse(&name, text).map_err(InvalidSchema)?;
            if source.encoded.is_none() {
                return link(source);
            }
            // A descriptor can express more than text. The registry stores text, so that is what must be valid.
            let printed = link(source)?.canonical();
            Source::from_text(&name, &printed).map_err(InvalidSchema).and_then(link).map_err(|error| {
                InvalidSchema(format!("the descriptor does not convert to valid .proto text: {error}"))
            })
        })
    }

    pub fn from_descriptor_set(bytes: &[u8]) -> Result<Schema, InvalidSchema> {
        catch_library_panic(|| Schema::new(Linker::link_descriptor_set(bytes)?, true))
    }

    fn new(
        Linked { file, written, ignored_options }: Linked,
        is_descriptor_set: bool,
    ) -> Result<Schema, InvalidSchema> {
        let schema =
            Schema { file, written: Box::new(written), is_descriptor_set, ignored_options, types: OnceLock::new() };
        // Printing can make a schema larger or deeper, and a registry must be able to load what it has stored.
        let normalized = schema.normalized();
        if normalized.len() > MAX_SCHEMA_BYTES {
            return Err(InvalidSchema(format!("the formatted schema is larger than {} MiB", MAX_SCHEMA_BYTES >> 20)));
        }
        scan::check(&normalized).map_err(|(_, reason)| InvalidSchema(format!("after formatting, {reason}")))?;
        Ok(schema)
    }

    pub fn canonical(&self) -> String {
        print::print(&self.file, &self.written, false) + &self.ignored_options.concat()
    }

    pub fn normalized(&self) -> String {
        print::print(&self.file, &self.written, true) + &self.ignored_options.concat()
    }

    pub fn serialized(&self) -> String {
        base64_encode(&serialize::serialize(&self.file, &self.written))
    }

    pub fn incompatibilities(&self, writer: &Schema) -> Vec<Incompatibility> {
        compatibility::compare(&self.file, &writer.file)
    }

    pub fn name(&self, message: &[u32]) -> Option<String> {
        self.messages_at(message).next().map(|message| message.full_name().to_owned())
    }

    pub fn decode(
        &self,
        payload: &[u8],
        message: &[u32],
        output: Output,
        json: &mut Vec<u8>,
        tags: &mut crate::Tags,
    ) -> Result<Fidelity, DataError> {
        let types = self.types();
        let mut candidates = self.messages_at(message).filter_map(|message| types.find(message.full_name()));
        let first = candidates.next().ok_or_else(|| no_such_message(message))?;
        let start = json.len();
        let decoded = decode::decode(types, first, payload, output, json, tags);
        if let Ok((decode::Fit::Exact, fidelity)) = decoded {
            return Ok(fidelity);
        }
        // The producer may have counted nested messages in another way.
        for other in candidates.filter(|other| other.name != first.name) {
            let mut other_json = Vec::new();
            let mut other_tags = tags.empty_like();
            if let Ok((decode::Fit::Exact, fidelity)) =
                decode::decode(types, other, payload, output, &mut other_json, &mut other_tags)
            {
                json.truncate(start);
                json.append(&mut other_json);
                tags.truncate(start);
                tags.append(start, other_tags);
                return Ok(fidelity);
            }
        }
        decoded.map(|_| Fidelity::Lossy)
    }

    pub fn encode(
        &self,
        value: &Value,
        literals: &Literals<'_>,
        message: &[u32],
        payload: &mut Vec<u8>,
    ) -> Result<(), DataError> {
        let types = self.types();
        let found = self.messages_at(message).find_map(|message| types.find(message.full_name()));
        encode::encode(types, found.ok_or_else(|| no_such_message(message))?, value, literals, payload)
    }

    fn types(&self) -> &Types {
        self.types.get_or_init(|| Types::new(self.file.parent_pool()))
    }
}

fn no_such_message(indexes: &[u32]) -> DataError {
    DataError::new(match indexes {
        [] | [0] => "the schema defines no message".to_owned(),
        _ => format!("the schema has no message with the indexes {:?}", &indexes[..indexes.len().min(32)]),
    })
}

/// Turns a panic into an error. `prost-reflect` trusts its input in places, for example a file that redefines
/// `google.protobuf.FileOptions` with other types.
fn catch_library_panic(parse: impl FnOnce() -> Result<Schema, InvalidSchema>) -> Result<Schema, InvalidSchema> {
    catch_unwind(AssertUnwindSafe(parse)).unwrap_or_else(|_| {
        Err(InvalidSchema("the Protobuf library failed on this schema; check it with protoc".into()))
    })
}
