//! The binary descriptor that the registry serves.
//!
//! It has the types and options of the linked file, and the names and imports as they were written, so that registering
//! it again gives the same text. It is edited in encoded form, because `prost-types` drops custom options.

use prost_reflect::FileDescriptor;
use prost_reflect::prost::Message;
use prost_reflect::prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorProto, ServiceDescriptorProto};

use super::indexes::{nested_order, served_order};
use super::print::custom_json_name;
use super::source::HEADER_FIELDS;
use super::wire;

pub fn serialize(linked: &FileDescriptor, written: &FileDescriptorProto) -> Vec<u8> {
    let header = FileDescriptorProto {
        name: written.name.clone(),
        dependency: written.dependency.clone(),
        public_dependency: written.public_dependency.clone(),
        weak_dependency: written.weak_dependency.clone(),
        ..FileDescriptorProto::default()
    };
    let mut file = Editor::new(&linked.encode_to_vec());
    file.fields.retain(|(number, _)| !HEADER_FIELDS.contains(number));
    file.fields.extend(Editor::new(&header.encode_to_vec()).fields);
    file.edit(4, &written.message_type, message);
    file.reorder(4, &served_order(&written.message_type, written.extension.iter()));
    file.edit(6, &written.service, service);
    file.edit(7, &written.extension, field);
    file.finish()
}

fn message(editor: &mut Editor, written: &DescriptorProto) {
    editor.edit(2, &written.field, field);
    editor.edit(3, &written.nested_type, message);
    editor.reorder(3, &nested_order(written));
    editor.edit(6, &written.extension, field);
}

fn field(editor: &mut Editor, written: &FieldDescriptorProto) {
    editor.set(2, written.extendee.as_deref());
    editor.set(6, written.type_name.as_deref());
    editor.set(10, custom_json_name(written));
}

fn service(editor: &mut Editor, written: &ServiceDescriptorProto) {
    editor.edit(2, &written.method, |editor, method| {
        editor.set(2, method.input_type.as_deref());
        editor.set(3, method.output_type.as_deref());
    });
}

/// The encoded fields of a message, each with its number.
struct Editor {
    fields: Vec<(u32, Vec<u8>)>,
}

impl Editor {
    fn new(message: &[u8]) -> Editor {
        Editor { fields: wire::fields(message).map(|(number, _, encoded)| (number, encoded.to_vec())).collect() }
    }

    fn items(&mut self, number: u32) -> impl Iterator<Item = &mut Vec<u8>> {
        self.fields.iter_mut().filter(move |field| field.0 == number).map(|field| &mut field.1)
    }

    /// Edits each item of a repeated message field, together with its written counterpart.
    fn edit<T>(&mut self, number: u32, written: &[T], edit: impl Fn(&mut Editor, &T)) {
        for (encoded, written) in self.items(number).zip(written) {
            let mut item = Editor::new(wire::fields(encoded).next().map_or(&[], |(_, content, _)| content));
            edit(&mut item, written);
            *encoded = length_delimited(number, &item.finish());
        }
    }

    fn reorder(&mut self, number: u32, order: &[usize]) {
        let mut items: Vec<Vec<u8>> = self.items(number).map(std::mem::take).collect();
        for (slot, &position) in self.items(number).zip(order) {
            *slot = std::mem::take(&mut items[position]);
        }
    }

    fn set(&mut self, number: u32, text: Option<&str>) {
        self.fields.retain(|field| field.0 != number);
        self.fields.extend(text.map(|text| (number, length_delimited(number, text.as_bytes()))));
    }

    fn finish(mut self) -> Vec<u8> {
        self.fields.sort_by_key(|field| field.0);
        self.fields.into_iter().flat_map(|field| field.1).collect()
    }
}

fn length_delimited(number: u32, content: &[u8]) -> Vec<u8> {
    let mut encoded = Vec::new();
    wire::put_tag(&mut encoded, number, wire::LENGTH_DELIMITED);
    wire::put_bytes(&mut encoded, content);
    encoded
}
