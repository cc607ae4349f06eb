//! One file before linking, read from text or from a binary descriptor.

use logbus_model::base64_decode;
use prost_reflect::prost::Message;
use prost_reflect::prost_types::{DescriptorProto, FileDescriptorProto, SourceCodeInfo};
use prost_reflect::{Kind, MessageDescriptor, ReflectMessage};

use super::{scan, validate, wire};
use crate::MAX_SCHEMA_BYTES;

/// The fields of `FileDescriptorProto` that hold the name, the imports and the comments.
pub(crate) const HEADER_FIELDS: [u32; 5] = [1, 3, SOURCE_CODE_INFO, 10, 11];
const SOURCE_CODE_INFO: u32 = 9;

/// A file that has been validated, but whose names are not resolved yet.
pub(crate) struct Source {
    /// Only the entry messages that the parser made for `map<K, V>` fields have `options.map_entry` set here.
    pub proto: FileDescriptorProto,
    /// The binary descriptor without [`HEADER_FIELDS`]. Unlike `proto`, it has the custom options.
    pub encoded: Option<Vec<u8>>,
    /// Kept apart from `proto`, because the linker would take quadratic time with them.
    positions: SourceCodeInfo,
}

impl Source {
    /// Reads `.proto` text or a descriptor in base64.
    pub fn parse(name: &str, text: &str) -> Result<Source, String> {
        if text.len() > MAX_SCHEMA_BYTES {
            return Err(format!("the file is larger than {} MiB", MAX_SCHEMA_BYTES >> 20));
        }
        // Every declaration has a `;` or a `{`, which base64 lacks.
        match base64_decode(text.trim()).filter(|bytes| !bytes.is_empty()) {
            Some(bytes) => {
                let mut source =
                    Source::from_descriptor(&bytes, "neither .proto text nor a base64 FileDescriptorProto")?;
                source.proto.name = Some(name.to_owned());
                Ok(source)
            }
            None => Source::from_text(name, text),
        }
    }

    pub fn from_text(name: &str, text: &str) -> Result<Source, String> {
        // Like protoc, accept a byte order mark.
        let text = &*logbus_model::text::decode_lossy(text.as_bytes());
        let at = |offset: usize, reason: String| {
            let before = &text[..text.floor_char_boundary(offset)];
            let column = before.chars().rev().take_while(|&character| character != '\n').count();
            positioned(before.matches('\n').count(), column, &reason)
        };
        scan::check(text).map_err(|(offset, reason)| at(offset, reason))?;
        let mut proto = protox_parse::parse(name, text)
            .map_err(|error| at(error.span().map_or(text.len(), |span| span.start), error.to_string()))?;
        let positions = proto.source_code_info.take().unwrap_or_default();
        Source { proto, encoded: None, positions }.validated()
    }

    /// Reads a binary `FileDescriptorProto`. If the bytes are not one, the error says that the input is `not_a`.
    pub fn from_descriptor(bytes: &[u8], not_a: &str) -> Result<Source, String> {
        let malformed = |reason: String| format!("the input is {not_a}: {reason}");
        let mut reader = wire::Reader(bytes);
        while reader.field().map_err(|error| malformed(error.reason))?.is_some() {}
        let select = |keep: fn(u32) -> bool| -> Vec<u8> {
            wire::fields(bytes).filter(|field| keep(field.0)).flat_map(|field| field.2).copied().collect()
        };
        let without_comments = select(|number| number != SOURCE_CODE_INFO);
        count_elements(&FileDescriptorProto::default().descriptor(), &without_comments, 0, &mut 0)?;
        let proto = FileDescriptorProto::decode(&without_comments[..]).map_err(|error| malformed(error.to_string()))?;
        let encoded = Some(select(|number| !HEADER_FIELDS.contains(&number)));
        let mut source = Source { proto, encoded, positions: SourceCodeInfo::default() }.validated()?;
        clear_message_options(&mut source.proto.message_type);
        Ok(source)
    }

    fn validated(self) -> Result<Source, String> {
        match validate::file(&self.proto) {
            Ok(()) => Ok(self),
            Err((path, reason)) => Err(self.error_at(&path, &reason)),
        }
    }

    /// Prefixes a reason with the position of the element at a descriptor path, or of the nearest one around it.
    pub fn error_at(&self, path: &[i32], reason: &str) -> String {
        let around = self.positions.location.iter().filter(|location| path.starts_with(&location.path));
        match around.max_by_key(|location| location.path.len()).map(|location| &location.span[..]) {
            Some(&[line, column, ..]) => positioned(line as usize, column as usize, reason),
            _ => shortened(reason),
        }
    }
}

fn positioned(line: usize, column: usize, reason: &str) -> String {
    format!("line {}, column {}: {}", line + 1, column + 1, shortened(reason))
}

/// Limits a message that quotes the schema.
fn shortened(reason: &str) -> String {
    let end = reason.floor_char_boundary(1000);
    format!("{}{}", &reason[..end], if end < reason.len() { "…" } else { "" })
}

/// Enforces the limits of text on a descriptor before it is decoded, when two bytes can still take hundreds.
fn count_elements(kind: &MessageDescriptor, bytes: &[u8], depth: usize, count: &mut usize) -> Result<(), String> {
    if depth > scan::MAX_NESTING {
        return Err(format!("the schema is nested more than {} levels deep", scan::MAX_NESTING));
    }
    for (number, content, _) in wire::fields(bytes) {
        let Some(field) = kind.get_field(number) else { continue };
        *count += usize::from(field.is_list());
        if *count > scan::MAX_ELEMENTS {
            return Err(scan::too_many_elements());
        }
        if let Kind::Message(inner) = field.kind() {
            count_elements(&inner, content, depth + 1, count)?;
        }
    }
    Ok(())
}

fn clear_message_options(messages: &mut [DescriptorProto]) {
    for message in messages {
        message.options = None;
        clear_message_options(&mut message.nested_type);
    }
}
