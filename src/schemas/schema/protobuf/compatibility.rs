//! The compatibility rules of Confluent's registry. Messages are matched by name, and fields by number.

use std::collections::{BTreeSet, HashSet};

use prost_reflect::{Cardinality, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, OneofDescriptor, Syntax};

use super::lenient::written_name;
use crate::Incompatibility;
use logbus_model::CollectRows as _;

pub(crate) fn compare(reader: &FileDescriptor, writer: &FileDescriptor) -> Vec<Incompatibility> {
    let mut comparison = Comparison { reader, writer, imported: Vec::new(), seen: HashSet::new(), found: Vec::new() };
    if reader.package_name() != writer.package_name() {
        let reader = reader.package_name();
        let writer = writer.package_name();
        let message = format!("the reader's package is {reader:?}, but the writer's is {writer:?}");
        comparison.report("PACKAGE_CHANGED", message);
    }
    writer.messages().for_each(|message| comparison.declared_message(&message));
    while let Some((reader, writer)) = comparison.imported.pop() {
        comparison.message(&reader, &writer);
    }
    comparison.found
}

struct Comparison<'a> {
    reader: &'a FileDescriptor,
    writer: &'a FileDescriptor,
    /// The reader's and the writer's version of imported field types, which can come from different references.
    imported: Vec<(MessageDescriptor, MessageDescriptor)>,
    seen: HashSet<String>,
    found: Vec<Incompatibility>,
}

impl Comparison<'_> {
    fn report(&mut self, kind: &'static str, message: String) {
        self.found.push(Incompatibility { kind, message });
    }

    /// Returns the name that a message of the writer has for the reader. A changed package is reported only once.
    fn reader_name(&self, message: &MessageDescriptor) -> String {
        if message.parent_file() != *self.writer {
            return message.full_name().to_owned();
        }
        let relative = message.full_name()[message.package_name().len()..].trim_start_matches('.');
        format!("{}.{relative}", self.reader.package_name()).trim_start_matches('.').to_owned()
    }

    fn declared_message(&mut self, writer: &MessageDescriptor) {
        if writer.is_map_entry() {
            return;
        }
        let reader = self.reader.parent_pool().get_message_by_name(&self.reader_name(writer));
        // Message indexes cannot refer to a message that has moved to another file.
        match reader.filter(|reader| reader.parent_file() == *self.reader) {
            Some(reader) => {
                self.message(&reader, writer);
                writer.child_messages().for_each(|child| self.declared_message(&child));
            }
            None => {
                self.report("MESSAGE_REMOVED", format!("the reader lacks the writer's message {}", writer.full_name()))
            }
        }
    }

    fn message(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) {
        for field in reader.fields() {
            match writer.get_field(field.number()) {
                Some(written) => self.field(&field, &written),
                None if field.is_required() => {
                    let message = format!("the reader requires {}, but the writer lacks it", describe(&field));
                    self.report("REQUIRED_FIELD_ADDED", message);
                }
                None => {}
            }
        }
        for field in writer.fields().filter(|field| field.is_required() && reader.get_field(field.number()).is_none()) {
            let message = format!("the writer requires {}, but the reader lacks it", describe(&field));
            self.report("REQUIRED_FIELD_REMOVED", message);
        }
        self.oneofs(reader, writer);
    }

    fn field(&mut self, reader: &FieldDescriptor, writer: &FieldDescriptor) {
        let name = describe(reader);
        if let Some(kind) = self.type_change(reader, writer) {
            let reader = type_name(reader);
            let writer = type_name(writer);
            self.report(kind, format!("{name} has type {reader} in the reader, but {writer} in the writer"));
        }
        // Confluent's registry lets a proto3 field without a label become repeated and back, even if it is a number.
        let is_number =
            |field: &FieldDescriptor| !matches!(field.kind(), Kind::String | Kind::Bytes | Kind::Message(_));
        let kind = match (label(reader), label(writer)) {
            (reader, writer) if reader == writer => return,
            (Some("required"), _) => "REQUIRED_FIELD_ADDED",
            (_, Some("required")) => "REQUIRED_FIELD_REMOVED",
            (Some(_), Some(_)) if is_number(reader) && is_number(writer) => "FIELD_NUMERIC_LABEL_CHANGED",
            _ => return,
        };
        let reader = label(reader).unwrap_or("optional");
        let writer = label(writer).unwrap_or("optional");
        self.report(kind, format!("{name} is {reader} in the reader, but {writer} in the writer"));
    }

    fn type_change(&mut self, reader: &FieldDescriptor, writer: &FieldDescriptor) -> Option<&'static str> {
        let mut fields = (reader.clone(), writer.clone());
        if let (Some(reader), Some(writer)) = (map_entry(reader), map_entry(writer)) {
            let keys = (reader.map_entry_key_field().kind(), writer.map_entry_key_field().kind());
            if interchangeable(&keys.0) != interchangeable(&keys.1) {
                return Some("FIELD_SCALAR_KIND_CHANGED");
            }
            fields = (reader.map_entry_value_field(), writer.map_entry_value_field());
        }
        let (reader, writer) = fields;
        if reader.is_map() != writer.is_map() || reader.is_group() != writer.is_group() {
            return Some("FIELD_KIND_CHANGED");
        }
        match (reader.kind(), writer.kind()) {
            (Kind::Message(reader), Kind::Message(writer)) => {
                if reader.full_name() != self.reader_name(&writer) {
                    return Some("FIELD_NAMED_TYPE_CHANGED");
                }
                if writer.parent_file() != *self.writer && self.seen.insert(writer.full_name().to_owned()) {
                    self.imported.push((reader, writer));
                }
                None
            }
            (Kind::Message(_), _) | (_, Kind::Message(_)) => Some("FIELD_KIND_CHANGED"),
            (reader, writer) => {
                (interchangeable(&reader) != interchangeable(&writer)).then_some("FIELD_SCALAR_KIND_CHANGED")
            }
        }
    }

    fn oneofs(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) {
        let reader_oneofs: HashSet<String> = real_oneofs(reader).map(|oneof| oneof.name().to_owned()).collect();
        for oneof in real_oneofs(writer).filter(|oneof| reader_oneofs.contains(oneof.name())) {
            for field in oneof.fields() {
                if reader.get_field(field.number()).and_then(|field| oneof_name(&field)).as_deref()
                    != Some(oneof.name())
                {
                    let message =
                        format!("the reader's oneof {} lacks the writer's {}", oneof.name(), describe(&field));
                    self.report("ONEOF_FIELD_REMOVED", message);
                }
            }
        }
        for oneof in real_oneofs(reader) {
            // The reader loses data if the writer can set several of these fields at once.
            let written: Vec<_> = oneof.fields().filter_map(|field| writer.get_field(field.number())).collect();
            let origins: BTreeSet<_> = written.iter().map(|field| oneof_name(field).ok_or(field.number())).to_set();
            if origins.len() < 2 {
                continue;
            }
            let moved = written.iter().filter(|field| oneof_name(field).as_deref() != Some(oneof.name()));
            let moved: Vec<String> =
                moved.map(|field| format!("{} = {}", written_name(field.name()), field.number())).collect();
            let kind = if moved.len() > 1 { "MULTIPLE_FIELDS_MOVED_TO_ONEOF" } else { "FIELD_MOVED_TO_EXISTING_ONEOF" };
            let name = oneof.full_name();
            let moved = moved.join(", ");
            let message =
                format!("the reader's oneof {name} includes {moved}, which the writer can set with other members");
            self.report(kind, message);
        }
    }
}

/// Returns one type for all that can replace each other.
fn interchangeable(kind: &Kind) -> Kind {
    match kind {
        Kind::Int64 | Kind::Uint32 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => Kind::Int32,
        Kind::Sint64 => Kind::Sint32,
        Kind::Sfixed32 => Kind::Fixed32,
        Kind::Sfixed64 => Kind::Fixed64,
        Kind::Bytes => Kind::String,
        other => other.clone(),
    }
}

/// Returns the label that a field has in `.proto` text.
fn label(field: &FieldDescriptor) -> Option<&'static str> {
    let is_proto2 = field.parent_file().syntax() == Syntax::Proto2;
    match field.cardinality() {
        Cardinality::Required => Some("required"),
        Cardinality::Repeated => Some("repeated"),
        Cardinality::Optional if oneof_name(field).is_some() => None,
        Cardinality::Optional => (is_proto2 || field.field_descriptor_proto().proto3_optional()).then_some("optional"),
    }
}

fn real_oneofs(message: &MessageDescriptor) -> impl Iterator<Item = OneofDescriptor> {
    message.oneofs().filter(|oneof| !oneof.is_synthetic())
}

fn oneof_name(field: &FieldDescriptor) -> Option<String> {
    field.containing_oneof().filter(|oneof| !oneof.is_synthetic()).map(|oneof| oneof.name().to_owned())
}

fn map_entry(field: &FieldDescriptor) -> Option<MessageDescriptor> {
    field.kind().as_message().filter(|_| field.is_map()).cloned()
}

fn describe(field: &FieldDescriptor) -> String {
    format!("field {} (number {})", written_name(field.full_name()), field.number())
}

fn type_name(field: &FieldDescriptor) -> String {
    match map_entry(field) {
        Some(entry) => {
            format!("map<{:?}, {:?}>", entry.map_entry_key_field().kind(), entry.map_entry_value_field().kind())
        }
        None if field.is_group() => format!("group {:?}", field.kind()),
        None => format!("{:?}", field.kind()),
    }
}
