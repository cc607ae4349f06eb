//! The checks that must come before linking, because the linker and the printer rely on them.

use std::collections::HashSet;

use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::{DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto};

use super::scan::NO_EDITIONS;
use logbus_model::SortRows as _;

/// Maximum length of a full name. The linker stores one for each declaration.
const MAX_NAME_BYTES: usize = 512;
/// Maximum number of ranges in a message or an enum. The linker compares each with each field.
const MAX_RANGES: usize = 1000;

/// The path to an element, as in `SourceCodeInfo`, and what is wrong with it.
type Problem = (Vec<i32>, String);

pub(crate) fn file(file: &FileDescriptorProto) -> Result<(), Problem> {
    match file.syntax.as_deref() {
        None | Some("proto2" | "proto3") => {}
        Some("editions") => return fail(NO_EDITIONS.into()),
        Some(other) => return fail(format!("unknown syntax {other:?}; expected \"proto2\" or \"proto3\"")),
    }
    let mut scope = String::new();
    for part in file.package().split('.').filter(|_| !file.package().is_empty()) {
        scope = full_name(&scope, part).map_err(|(_, reason)| (vec![2], reason))?;
    }
    let mut imported = HashSet::new();
    each(3, &file.dependency, |path| match imported.insert(path) {
        true => Ok(()),
        false => fail(format!("{path:?} is imported twice")),
    })?;
    let mut import_indexes = file.public_dependency.iter().chain(&file.weak_dependency);
    if let Some(index) = import_indexes.find(|&&index| index as usize >= file.dependency.len()) {
        return fail(format!("the public or weak import {index} does not exist"));
    }
    each(4, &file.message_type, |inner| message(&scope, inner))?;
    each(5, &file.enum_type, |inner| enumeration(&scope, inner))?;
    each(6, &file.service, |service| {
        let name = full_name(&scope, service.name())?;
        each(2, &service.method, |method| full_name(&name, method.name()).map(drop))
    })?;
    fields(7, &scope, &file.extension, &file.message_type)
}

fn message(scope: &str, proto: &DescriptorProto) -> Result<(), Problem> {
    let name = full_name(scope, proto.name())?;
    if is_map_entry(proto) && !has_map_entry_shape(proto) {
        return fail(format!(
            "the map entry {name} must have exactly two fields: key = 1 (an integer, bool or string) and value = 2"
        ));
    }
    let reserved = proto.reserved_range.iter().map(|range| (range.start(), range.end()));
    let extensions = proto.extension_range.iter().map(|range| (range.start(), range.end()));
    ranges(&name, reserved.chain(extensions).map(|(start, end)| (start.into(), i64::from(end) - 1)).collect())?;
    fields(2, &name, &proto.field, &proto.nested_type)?;
    each(3, &proto.nested_type, |inner| message(&name, inner))?;
    each(4, &proto.enum_type, |inner| enumeration(&name, inner))?;
    fields(6, &name, &proto.extension, &proto.nested_type)?;
    each(8, &proto.oneof_decl, |oneof| full_name(&name, oneof.name()).map(drop))
}

fn fields(tag: i32, scope: &str, all: &[FieldDescriptorProto], siblings: &[DescriptorProto]) -> Result<(), Problem> {
    let siblings: HashSet<&str> = siblings.iter().map(DescriptorProto::name).collect();
    each(tag, all, |field| {
        let name = full_name(scope, field.name())?;
        if let Some(group) = group_name(field)
            && !(siblings.contains(group) && group.to_ascii_lowercase() == field.name())
        {
            return fail(format!("the group {name} must have a message of the same name in the same scope"));
        }
        if field.label() == Label::Repeated && field.oneof_index.is_some() {
            return fail(format!("the repeated field {name} cannot be in a oneof"));
        }
        Ok(())
    })
}

fn enumeration(scope: &str, proto: &EnumDescriptorProto) -> Result<(), Problem> {
    let name = full_name(scope, proto.name())?;
    ranges(&name, proto.reserved_range.iter().map(|range| (range.start().into(), range.end().into())).collect())?;
    each(2, &proto.value, |value| full_name(scope, value.name()).map(drop))
}

/// Checks inclusive ranges.
fn ranges(name: &str, mut ranges: Vec<(i64, i64)>) -> Result<(), Problem> {
    if ranges.len() > MAX_RANGES {
        return fail(format!("{name} has more than {MAX_RANGES} reserved and extension ranges"));
    }
    if let Some((start, end)) = ranges.iter().find(|(start, end)| start > end) {
        return fail(format!("the range {start} to {end} of {name} ends before it starts"));
    }
    ranges.sort_rows();
    match ranges.windows(2).find(|pair| pair[1].0 <= pair[0].1) {
        Some(pair) => fail(format!("two reserved or extension ranges of {name} contain {}", pair[1].0)),
        None => Ok(()),
    }
}

/// Returns the simple name of a group field's message.
pub(crate) fn group_name(field: &FieldDescriptorProto) -> Option<&str> {
    field.type_name().rsplit('.').next().filter(|_| field.r#type() == Type::Group)
}

/// Also recognizes `option map_entry = true`, with which Confluent's registry prints the maps of a descriptor.
fn is_map_entry(message: &DescriptorProto) -> bool {
    message.options.as_ref().is_some_and(|options| {
        options.map_entry()
            || options.uninterpreted_option.iter().any(|option| {
                matches!(&option.name[..], [name] if name.name_part == "map_entry" && !name.is_extension)
                    && option.identifier_value() == "true"
            })
    })
}

fn has_map_entry_shape(entry: &DescriptorProto) -> bool {
    let field = |number| entry.field.iter().find(|field| field.number() == number && field.label() != Label::Repeated);
    let is_key = |key: &FieldDescriptorProto| {
        key.type_name().is_empty() && !matches!(key.r#type(), Type::Double | Type::Float | Type::Bytes)
    };
    entry.field.len() == 2 && field(1).is_some_and(is_key) && field(2).is_some()
}

fn full_name(scope: &str, name: &str) -> Result<String, Problem> {
    let is_identifier = name.starts_with(|first: char| !first.is_ascii_digit())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    let full_name = if scope.is_empty() { name.to_owned() } else { format!("{scope}.{name}") };
    if full_name.len() > MAX_NAME_BYTES {
        fail(format!("a full name is longer than {MAX_NAME_BYTES} bytes: {full_name}"))
    } else if !is_identifier {
        fail(format!("{full_name:?} is not a valid name"))
    } else {
        Ok(full_name)
    }
}

/// Checks the items of the descriptor field with the number `tag`.
fn each<'a, T>(tag: i32, items: &'a [T], mut check: impl FnMut(&'a T) -> Result<(), Problem>) -> Result<(), Problem> {
    items.iter().zip(0..).try_for_each(|(item, index)| {
        check(item).map_err(|(path, reason)| ([&[tag, index], &path[..]].concat(), reason))
    })
}

fn fail<T>(reason: String) -> Result<T, Problem> {
    Err((Vec::new(), reason))
}
