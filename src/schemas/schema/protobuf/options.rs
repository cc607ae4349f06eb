//! Prints options and default values.

use std::collections::HashMap;
use std::fmt::Write;

use prost_reflect::prost_types::ExtensionRangeOptions;
use prost_reflect::{DynamicMessage, FileDescriptor, Kind, MessageDescriptor, ReflectMessage, Value};

use super::names::Names;
use super::{builtin, wire};
use logbus_model::SortRows as _;

pub(crate) struct OptionPrinter {
    /// The encoded options of extension ranges, by the path of their message. `prost-reflect` has no accessor for them.
    range_options: HashMap<Vec<i32>, Vec<Vec<u8>>>,
    normalize: bool,
}

impl OptionPrinter {
    pub fn new(file: &FileDescriptor, normalize: bool) -> OptionPrinter {
        let mut range_options = HashMap::new();
        collect_range_options(&file.encode_to_vec(), 4, &[], &mut range_options);
        OptionPrinter { range_options, normalize }
    }

    /// Returns the options of each extension range of a message.
    pub fn of_extension_ranges(&self, message: &MessageDescriptor) -> Vec<DynamicMessage> {
        let all = self.range_options.get(message.path()).into_iter().flatten().map(|encoded| {
            let kind = message.parent_pool().get_message_by_name("google.protobuf.ExtensionRangeOptions");
            let kind = kind.unwrap_or_else(|| ExtensionRangeOptions::default().descriptor());
            DynamicMessage::decode(kind, &encoded[..]).expect("the linker has encoded the options")
        });
        all.collect()
    }

    /// Returns `name = value` for each option, by number or, when normalizing, by name. A value can have several lines.
    pub fn assignments(&self, options: &DynamicMessage, names: &Names, scope: &str) -> Vec<String> {
        let extension_name = |full_name: &str| {
            let is_hidden = names.is_hidden(full_name, scope, "") && !builtin::is_meta_option(full_name);
            format!("({}{full_name})", if is_hidden { "." } else { "" })
        };
        let standard = options.fields().map(|(field, value)| (field.name().to_owned(), field.kind(), value));
        let custom = (options.extensions())
            .map(|(extension, value)| (extension_name(extension.full_name()), extension.kind(), value));
        let mut all: Vec<_> = standard.chain(custom).collect();
        if self.normalize {
            all.sort_rows_by(|a, b| a.0.trim_start_matches(['(', '.']).cmp(b.0.trim_start_matches(['(', '.'])));
        }
        let mut assignments = Vec::new();
        for (name, kind, value) in all {
            for item in items(value, &kind).unwrap_or_else(|| vec![constant(value, &kind)]) {
                // Outside of braces, the parser knows infinity only as a number that is too large.
                let item = match (&kind, &item[..]) {
                    (Kind::Float | Kind::Double, "inf" | "-inf") => item.replace("inf", "1e999"),
                    _ => item,
                };
                assignments.push(format!("{name} = {item}"));
            }
        }
        assignments
    }
}

/// Visits the messages in the field `number` of an encoded file or message.
fn collect_range_options(parent: &[u8], number: u32, path: &[i32], found: &mut HashMap<Vec<i32>, Vec<Vec<u8>>>) {
    fn select(message: &[u8], number: u32) -> impl Iterator<Item = &[u8]> {
        wire::fields(message).filter(move |field| field.0 == number).map(|field| field.1)
    }
    for (message, index) in select(parent, number).zip(0..) {
        let path = [path, &[number as i32, index]].concat();
        collect_range_options(message, 3, &path, found);
        found.insert(path, select(message, 5).map(|range| select(range, 3).flatten().copied().collect()).collect());
    }
}

/// Prints a value as in the text format.
pub(crate) fn constant(value: &Value, kind: &Kind) -> String {
    match value {
        Value::Bool(value) => value.to_string(),
        Value::I32(value) => value.to_string(),
        Value::I64(value) => value.to_string(),
        Value::U32(value) => value.to_string(),
        Value::U64(value) => value.to_string(),
        Value::F32(value) => float(format!("{value:?}")),
        Value::F64(value) => float(format!("{value:?}")),
        Value::String(text) => quoted(text.as_bytes()),
        Value::Bytes(bytes) => quoted(bytes),
        Value::EnumNumber(number) => match kind.as_enum().and_then(|enumeration| enumeration.get_value(*number)) {
            Some(value) => value.name().to_owned(),
            None => number.to_string(),
        },
        Value::Message(message) => {
            let fields = message.fields().map(|(field, value)| {
                let kind = field.kind();
                let group = kind.as_message().filter(|_| field.is_group());
                format!("{}: {}", group.map_or(field.name(), |group| group.name()), constant(value, &kind))
            });
            let extensions = (message.extensions()).map(|(extension, value)| {
                format!("[{}]: {}", extension.full_name(), constant(value, &extension.kind()))
            });
            block('{', &fields.chain(extensions).collect::<Vec<_>>(), '}')
        }
        Value::List(_) | Value::Map(_) => block('[', &items(value, kind).unwrap_or_default(), ']'),
    }
}

/// Prints the items of a list, or the entries of a map in the order of their keys.
fn items(value: &Value, kind: &Kind) -> Option<Vec<String>> {
    match (value, kind) {
        (Value::List(items), _) => Some(items.iter().map(|item| constant(item, kind)).collect()),
        (Value::Map(map), Kind::Message(entry)) => {
            let value_kind = entry.map_entry_value_field().kind();
            let mut entries: Vec<_> = map.iter().collect();
            entries.sort_rows_by_key(|(key, _)| *key);
            let printed = entries.into_iter().map(|(key, value)| {
                let key = format!("{}: {}", entry.map_entry_key_field().name(), constant(&key.clone().into(), kind));
                let value = format!("{}: {}", entry.map_entry_value_field().name(), constant(value, &value_kind));
                block('{', &[key, value], '}')
            });
            Some(printed.collect())
        }
        _ => None,
    }
}

/// Puts each item on its own line, between brackets.
pub(crate) fn block(open: char, items: &[String], close: char) -> String {
    match items {
        [] => format!("{open}{close}"),
        _ => format!("{open}\n  {}\n{close}", items.join(",\n").replace('\n', "\n  ")),
    }
}

fn float(text: String) -> String {
    text.strip_suffix(".0").filter(|&whole| whole != "-0").unwrap_or(&text).to_ascii_lowercase()
}

pub(crate) fn quoted(bytes: &[u8]) -> String {
    let mut text = String::from('"');
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                '"' | '\\' | '\n' | '\r' | '\t' => text.extend(character.escape_default()),
                '\0'..='\x1f' | '\x7f' => _ = write!(text, "\\{:03o}", u32::from(character)),
                _ => text.push(character),
            }
        }
        chunk.invalid().iter().for_each(|byte| _ = write!(text, "\\{byte:03o}"));
    }
    text + "\""
}
