//! The binary descriptor that the registry serves.
//!
//! It is the linked file with its original imports, and with its messages in the order of their indexes. It is edited
//! in encoded form, because `prost-types` drops custom options.

use prost_reflect::FileDescriptor;
use prost_reflect::prost::Message;
use prost_reflect::prost_types::{DescriptorProto, FileDescriptorProto};

use super::indexes::{nested_order, served_order};
use super::lenient::written_name;
use super::source::HEADER_FIELDS;
use super::wire;
use logbus_model::SortRows as _;

/// The field of `FileDescriptorProto` that has the messages.
const MESSAGE_TYPE: u32 = 4;
/// The field of `DescriptorProto` that has the messages.
const NESTED_TYPE: u32 = 3;
/// The field of `DescriptorProto` that has the fields.
const FIELD: u32 = 2;
/// The fields of `FieldDescriptorProto` that have the name and the JSON name.
const NAMES: [u32; 2] = [1, 10];

pub fn serialize(linked: &FileDescriptor, written: &FileDescriptorProto) -> Vec<u8> {
    let header = FileDescriptorProto {
        name: written.name.clone(),
        dependency: written.dependency.clone(),
        public_dependency: written.public_dependency.clone(),
        weak_dependency: written.weak_dependency.clone(),
        ..FileDescriptorProto::default()
    };
    let order = served_order(&written.message_type, written.extension.iter());
    let body = reorder(&linked.encode_to_vec(), MESSAGE_TYPE, &written.message_type, &order);
    let header = header.encode_to_vec();
    let mut fields: Vec<_> = wire::fields(&body).filter(|field| !HEADER_FIELDS.contains(&field.0)).collect();
    fields.extend(wire::fields(&header));
    fields.sort_rows_by_key(|field| field.0);
    fields.into_iter().flat_map(|field| field.2).copied().collect()
}

/// Copies a file or a message, and reorders the messages in its field `number` and in those below.
fn reorder(parent: &[u8], number: u32, written: &[DescriptorProto], order: &[usize]) -> Vec<u8> {
    let messages: Vec<&[u8]> = wire::fields(parent).filter(|field| field.0 == number).map(|field| field.1).collect();
    let mut positions = order.iter();
    let mut out = Vec::with_capacity(parent.len());
    for (found, content, encoded) in wire::fields(parent) {
        if found == number
            && let Some(&position) = positions.next()
        {
            let written = &written[position];
            let message = reorder(messages[position], NESTED_TYPE, &written.nested_type, &nested_order(written));
            wire::put_tag(&mut out, number, wire::LENGTH_DELIMITED);
            wire::put_bytes(&mut out, &message);
        } else if (number, found) == (NESTED_TYPE, FIELD) {
            wire::put_tag(&mut out, FIELD, wire::LENGTH_DELIMITED);
            wire::put_bytes(&mut out, &with_written_names(content));
        } else {
            out.extend_from_slice(encoded);
        }
    }
    out
}

/// Copies a field, and restores its names if it was renamed for the linker.
fn with_written_names(field: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(field.len());
    for (number, content, encoded) in wire::fields(field) {
        if NAMES.contains(&number)
            && let Ok(name) = str::from_utf8(content)
        {
            wire::put_tag(&mut out, number, wire::LENGTH_DELIMITED);
            wire::put_bytes(&mut out, written_name(name).as_bytes());
        } else {
            out.extend_from_slice(encoded);
        }
    }
    out
}
