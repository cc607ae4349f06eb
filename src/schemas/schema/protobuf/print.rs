//! Prints a file as `.proto` text, in the layout of Confluent's registry and without comments.

use std::collections::{HashMap, HashSet};

use prost_reflect::prost_types::field_descriptor_proto::Label;
use prost_reflect::prost_types::{DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto};
use prost_reflect::{
    DynamicMessage, EnumDescriptor, ExtensionDescriptor, FileDescriptor, Kind, MessageDescriptor, MethodDescriptor,
    ServiceDescriptor, Syntax, Value,
};

use super::names::Names;
use super::options::{OptionPrinter, block, constant, quoted};
use super::validate::group_name;
use super::wire::MAX_FIELD_NUMBER;
use crate::MAX_SCHEMA_BYTES;
use logbus_model::SortRows as _;

/// Prints a file. The text is incomplete if it is longer than [`MAX_SCHEMA_BYTES`].
pub(crate) fn print(file: &FileDescriptor, written: &FileDescriptorProto, normalize: bool) -> String {
    let mut printer = Printer {
        out: String::new(),
        depth: 0,
        normalize,
        syntax: file.syntax(),
        names: Names::new(file),
        scope: file.package_name().to_owned(),
        options: OptionPrinter::new(file, normalize),
    };
    printer.line(if file.syntax() == Syntax::Proto3 { "syntax = \"proto3\";" } else { "syntax = \"proto2\";" });
    if !file.package_name().is_empty() {
        printer.line(&format!("package {};", file.package_name()));
    }
    printer.imports(written);
    printer.option_section(&file.options());
    let extensions = extension_fields(&written.extension, file.extensions());
    let scope = Scope::new(&written.message_type, file.messages(), &[], &extensions, normalize);
    printer.types(&scope, written.enum_type.iter().zip(file.enums()));
    printer.extends(&scope, extensions);
    printer.section(file.services(), Printer::service);
    printer.out
}

/// Returns a field's JSON name if it is not the default.
fn custom_json_name(field: &FieldDescriptorProto) -> Option<&str> {
    field.json_name.as_deref().filter(|&name| name != camel_case(field.name(), false))
}

/// Removes underscores, and capitalizes the letters after them.
pub(crate) fn camel_case(name: &str, mut capitalize: bool) -> String {
    let mut result = String::with_capacity(name.len());
    for character in name.chars() {
        if character != '_' {
            result.push(if capitalize { character.to_ascii_uppercase() } else { character });
        }
        capitalize = character == '_';
    }
    result
}

/// A field or an extension.
struct Field<'a> {
    proto: &'a FieldDescriptorProto,
    kind: Kind,
    options: DynamicMessage,
    default: Option<Value>,
    /// The message that the field belongs to, or that it extends.
    owner: MessageDescriptor,
}

fn extension_fields(
    protos: &[FieldDescriptorProto],
    linked: impl Iterator<Item = ExtensionDescriptor>,
) -> Vec<Field<'_>> {
    let fields = protos.iter().zip(linked).map(|(proto, linked)| {
        let default = proto.default_value.as_ref().map(|_| Value::default_value_for_extension(&linked));
        Field { proto, kind: linked.kind(), options: linked.options(), default, owner: linked.containing_message() }
    });
    fields.collect()
}

type Message<'a> = (&'a DescriptorProto, MessageDescriptor);

/// The messages that a file or a message contains.
struct Scope<'a> {
    /// The messages that are printed as declarations.
    declared: Vec<Message<'a>>,
    /// The messages that are printed as part of a group or a map field, by the name of the field.
    inline: HashMap<&'a str, Message<'a>>,
}

impl<'a> Scope<'a> {
    fn new(
        protos: &'a [DescriptorProto],
        linked: impl Iterator<Item = MessageDescriptor>,
        fields: &[Field<'a>],
        extensions: &[Field<'a>],
        normalize: bool,
    ) -> Scope<'a> {
        let mut owners: HashMap<String, &Field<'a>> = HashMap::new();
        for field in fields.iter().filter(|field| field.proto.label() == Label::Repeated) {
            if let Kind::Message(entry) = &field.kind
                && entry.is_map_entry()
                && entry.name() == camel_case(field.proto.name(), true) + "Entry"
            {
                owners.insert(entry.full_name().to_owned(), field);
            }
        }
        let groups: HashMap<&str, &Field<'a>> =
            fields.iter().chain(extensions).filter_map(|field| Some((group_name(field.proto)?, field))).collect();
        let mut scope = Scope { declared: Vec::new(), inline: HashMap::new() };
        let mut precedes_message = false;
        for (proto, message) in protos.iter().zip(linked).collect::<Vec<_>>().into_iter().rev() {
            // `map<K, V>` moves an entry to the end, which would change the indexes of the messages that follow it.
            let can_move =
                normalize || !precedes_message || proto.options.as_ref().is_some_and(|options| options.map_entry());
            let map = owners.get(message.full_name()).filter(|_| can_move && is_plain_entry(&message));
            match groups.get(proto.name()).or(map) {
                Some(field) => _ = scope.inline.insert(field.proto.name(), (proto, message)),
                None => {
                    precedes_message |= !message.is_map_entry();
                    scope.declared.push((proto, message));
                }
            }
        }
        scope.declared.reverse();
        scope
    }
}

/// Returns whether `map<K, V>` expresses everything about an entry message.
fn is_plain_entry(entry: &MessageDescriptor) -> bool {
    let proto = entry.descriptor_proto();
    entry.fields().zip(["key", "value"]).all(|(field, name)| field.name() == name)
        && proto.nested_type.is_empty()
        && proto.enum_type.is_empty()
        && proto.extension.is_empty()
        && proto.extension_range.is_empty()
}

/// Prints an inclusive range.
fn range(start: i32, end: i32, max: i32) -> String {
    if start == end {
        start.to_string()
    } else if end == max {
        format!("{start} to max")
    } else {
        format!("{start} to {end}")
    }
}

fn bracketed(assignments: &[String]) -> String {
    match assignments {
        [] => String::new(),
        [only] => format!(" [{only}]"),
        _ => format!(" {}", block('[', assignments, ']')),
    }
}

struct Printer {
    out: String,
    depth: usize,
    normalize: bool,
    syntax: Syntax,
    names: Names,
    /// The full name of the package, message or service that is being printed.
    scope: String,
    options: OptionPrinter,
}

impl Printer {
    fn line(&mut self, text: &str) {
        if self.out.len() > MAX_SCHEMA_BYTES {
            return;
        }
        for line in text.split('\n') {
            self.out.extend(std::iter::repeat_n("  ", self.depth));
            self.out.push_str(line);
            self.out.push('\n');
        }
    }

    /// Prints items after a blank line, unless there are none or they start a block.
    fn section<T>(&mut self, items: impl IntoIterator<Item = T>, mut print: impl FnMut(&mut Printer, T)) {
        for (index, item) in items.into_iter().enumerate() {
            if index == 0 && !self.out.ends_with("{\n") {
                self.out.push('\n');
            }
            print(self, item);
        }
    }

    fn braces(&mut self, header: &str, end: &str, body: impl FnOnce(&mut Printer)) {
        self.line(&format!("{header} {{"));
        self.depth += 1;
        body(self);
        self.depth -= 1;
        if self.out.ends_with("{\n") {
            self.out.pop();
            self.out.extend([end, "\n"]);
        } else {
            self.line(end);
        }
    }

    fn type_name(&self, kind: &Kind) -> String {
        let (full_name, package) = match kind {
            Kind::Message(message) => (message.full_name(), message.package_name()),
            Kind::Enum(enumeration) => (enumeration.full_name(), enumeration.package_name()),
            scalar => return format!("{scalar:?}"),
        };
        if self.normalize { format!(".{full_name}") } else { self.names.relative(full_name, package, &self.scope) }
    }

    fn assignments(&self, options: &DynamicMessage) -> Vec<String> {
        self.options.assignments(options, &self.names, &self.scope)
    }

    fn in_scope(&mut self, full_name: &str, body: impl FnOnce(&mut Printer)) {
        let outer = std::mem::replace(&mut self.scope, full_name.to_owned());
        body(self);
        self.scope = outer;
    }

    fn imports(&mut self, file: &FileDescriptorProto) {
        let public: HashSet<&i32> = file.public_dependency.iter().collect();
        let weak: HashSet<&i32> = file.weak_dependency.iter().collect();
        let modifier = |index| match (public.contains(&index), weak.contains(&index)) {
            (true, _) => "public ",
            (_, true) => "weak ",
            _ => "",
        };
        let mut imports: Vec<_> = (0..).map(modifier).zip(&file.dependency).collect();
        imports.sort_rows_by_key(|&(modifier, path)| (modifier, self.normalize.then_some(path)));
        self.section(imports, |printer, (modifier, path)| {
            printer.line(&format!("import {modifier}{};", quoted(path.as_bytes())));
        });
    }

    fn option_section(&mut self, options: &DynamicMessage) {
        self.section(self.assignments(options), |printer, option| printer.line(&format!("option {option};")));
    }

    fn reserved(&mut self, mut ranges: Vec<(i32, i32)>, max: i32, names: &[String]) {
        let mut names: Vec<String> = names.iter().map(|name| quoted(name.as_bytes())).collect();
        if self.normalize {
            names.sort_rows();
            ranges.sort_rows();
            ranges.dedup_by(|next, previous| {
                let is_adjacent = previous.1.checked_add(1) == Some(next.0);
                if is_adjacent {
                    previous.1 = next.1;
                }
                is_adjacent
            });
        }
        let ranges: Vec<String> = ranges.into_iter().map(|(start, end)| range(start, end, max)).collect();
        self.section([ranges, names].into_iter().filter(|items| !items.is_empty()), |printer, items| {
            printer.line(&format!("reserved {};", items.join(", ")));
        });
    }

    fn types<'a>(&mut self, scope: &Scope<'_>, enums: impl Iterator<Item = (&'a EnumDescriptorProto, EnumDescriptor)>) {
        self.section(&scope.declared, |printer, (proto, message)| {
            printer.message(&format!("message {}", proto.name()), proto, message);
        });
        if scope.declared.is_empty() {
            self.section(enums, Printer::enumeration);
        } else {
            enums.for_each(|enumeration| self.enumeration(enumeration));
        }
    }

    fn message(&mut self, header: &str, proto: &DescriptorProto, message: &MessageDescriptor) {
        self.in_scope(message.full_name(), |printer| {
            printer.braces(header, "}", |printer| printer.message_body(proto, message));
        });
    }

    fn message_body(&mut self, proto: &DescriptorProto, message: &MessageDescriptor) {
        let reserved = proto.reserved_range.iter().map(|range| (range.start(), range.end() - 1)).collect();
        self.reserved(reserved, MAX_FIELD_NUMBER, &proto.reserved_name);
        self.option_section(&message.options());

        let fields = proto.field.iter().filter_map(|proto| {
            let linked = message.get_field(proto.number() as u32)?;
            let default = proto.default_value.as_ref().map(|_| Value::default_value_for_field(&linked));
            Some(Field { proto, kind: linked.kind(), options: linked.options(), default, owner: message.clone() })
        });
        let mut fields: Vec<Field<'_>> = fields.collect();
        if self.normalize {
            fields.sort_rows_by_key(|field| field.proto.number());
        }
        let extensions = extension_fields(&proto.extension, message.child_extensions());
        let scope = Scope::new(&proto.nested_type, message.child_messages(), &fields, &extensions, self.normalize);

        let mut plain = Vec::new();
        let mut oneofs: Vec<_> = message.oneofs().map(|oneof| (oneof, Vec::new())).collect();
        for field in &fields {
            match field.proto.oneof_index.filter(|_| !field.proto.proto3_optional()) {
                Some(index) => oneofs[index as usize].1.push(field),
                None => plain.push(field),
            }
        }
        oneofs.retain(|(_, members)| !members.is_empty());
        if self.normalize {
            oneofs.sort_rows_by_key(|(_, members)| members[0].proto.number());
        }
        self.section(plain, |printer, field| printer.field(&scope, field));
        self.section(oneofs, |printer, (oneof, members)| {
            printer.braces(&format!("oneof {}", oneof.name()), "}", |printer| {
                printer.option_section(&oneof.options());
                printer.section(members, |printer, field| printer.field(&scope, field));
            });
        });
        self.extension_ranges(proto, message);
        self.types(&scope, proto.enum_type.iter().zip(message.child_enums()));
        self.extends(&scope, extensions);
    }

    fn extension_ranges(&mut self, proto: &DescriptorProto, message: &MessageDescriptor) {
        let mut ranges: Vec<_> = proto.extension_range.iter().zip(self.options.of_extension_ranges(message)).collect();
        if self.normalize {
            ranges.sort_rows_by_key(|(range, _)| range.start());
        }
        self.section(ranges, |printer, (numbers, options)| {
            let options = printer.assignments(&options);
            let start = numbers.start();
            let end = numbers.end() - 1;
            // The parser takes options only after a range with `to`.
            let numbers = match start == end && !options.is_empty() {
                true => format!("{start} to {end}"),
                false => range(start, end, MAX_FIELD_NUMBER),
            };
            printer.line(&format!("extensions {numbers}{};", bracketed(&options)));
        });
    }

    fn field(&mut self, scope: &Scope<'_>, field: &Field<'_>) {
        let proto = field.proto;
        let label = match proto.label() {
            Label::Repeated => "repeated ",
            Label::Required => "required ",
            Label::Optional if proto.proto3_optional() => "optional ",
            Label::Optional if self.syntax == Syntax::Proto2 && proto.oneof_index.is_none() => "optional ",
            Label::Optional => "",
        };
        let mut options = self.assignments(&field.options);
        match (&field.default, &field.kind) {
            // The name, because several can have the same number.
            (Some(_), Kind::Enum(_)) => options.push(format!("default = {}", proto.default_value())),
            (Some(value), kind) => options.push(format!("default = {}", constant(value, kind))),
            (None, _) => {}
        }
        options.extend(custom_json_name(proto).map(|name| format!("json_name = {}", quoted(name.as_bytes()))));
        let name = proto.name();
        let rest = format!("= {}{}", proto.number(), bracketed(&options));
        match scope.inline.get(name) {
            Some((group, message)) if group_name(proto).is_some() => {
                let header = format!("{label}group {} {rest}", group.name());
                self.message(&header, group, message);
            }
            Some((_, entry)) => {
                let key = self.type_name(&entry.map_entry_key_field().kind());
                let value = self.type_name(&entry.map_entry_value_field().kind());
                self.line(&format!("map<{key}, {value}> {name} {rest};"));
            }
            None => self.line(&format!("{label}{} {name} {rest};", self.type_name(&field.kind))),
        }
    }

    fn extends(&mut self, scope: &Scope<'_>, mut fields: Vec<Field<'_>>) {
        if self.normalize {
            fields.sort_rows_by(|a, b| {
                (a.owner.full_name(), a.proto.number()).cmp(&(b.owner.full_name(), b.proto.number()))
            });
        }
        self.section(fields.chunk_by(|a, b| a.owner == b.owner), |printer, fields| {
            let extendee = printer.type_name(&Kind::Message(fields[0].owner.clone()));
            printer.braces(&format!("extend {extendee}"), "}", |printer| {
                fields.iter().for_each(|field| printer.field(scope, field));
            });
        });
    }

    fn enumeration(&mut self, (proto, linked): (&EnumDescriptorProto, EnumDescriptor)) {
        self.braces(&format!("enum {}", proto.name()), "}", |printer| {
            let reserved = proto.reserved_range.iter().map(|range| (range.start(), range.end())).collect();
            printer.reserved(reserved, i32::MAX, &proto.reserved_name);
            let options = printer.assignments(&linked.options());
            let mut lines: Vec<String> = options.iter().map(|option| format!("option {option};")).collect();
            let mut values: Vec<_> = proto.value.iter().filter_map(|v| linked.get_value_by_name(v.name())).collect();
            if printer.normalize {
                // The first value stays, because it is the default.
                values[1..].sort_rows_by_key(|value| value.number());
            }
            lines.extend(values.iter().map(|value| {
                let options = bracketed(&printer.assignments(&value.options()));
                format!("{} = {}{options};", value.name(), value.number())
            }));
            printer.section(lines, |printer, line| printer.line(&line));
        });
    }

    fn service(&mut self, service: ServiceDescriptor) {
        self.in_scope(service.full_name(), |printer| {
            printer.braces(&format!("service {}", service.name()), "}", |printer| {
                printer.option_section(&service.options());
                printer.section(service.methods(), Printer::method);
            });
        });
    }

    fn method(&mut self, method: MethodDescriptor) {
        let side = |is_streaming, message| {
            format!("{}{}", if is_streaming { "stream " } else { "" }, self.type_name(&Kind::Message(message)))
        };
        let input = side(method.is_client_streaming(), method.input());
        let output = side(method.is_server_streaming(), method.output());
        let header = format!("rpc {} ({input}) returns ({output})", method.name());
        let options = method.options();
        if self.assignments(&options).is_empty() {
            self.line(&format!("{header};"));
        } else {
            self.braces(&header, "};", |printer| printer.option_section(&options));
        }
    }
}
