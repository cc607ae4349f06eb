//! The messages and enums of a schema, arranged for converting payloads.

use std::collections::HashMap;

use prost_reflect::{Cardinality, DescriptorPool, EnumDescriptor, Kind, MessageDescriptor};

use super::lenient::written_name;
use super::wire;
use logbus_model::SortRows as _;

#[derive(Debug)]
pub(crate) struct Types {
    pub messages: Vec<Message>,
    pub enums: Vec<Enum>,
    message_indexes: HashMap<String, usize>,
}

#[derive(Debug)]
pub(crate) struct Message {
    pub name: String,
    /// The fields and extensions, in the order of their numbers.
    pub fields: Vec<Field>,
    /// The indexes of the fields, by name and by JSON name.
    pub by_name: HashMap<String, usize>,
    /// The indexes of the fields that are printed even if they are absent.
    pub always_printed: Vec<usize>,
    pub required: Vec<usize>,
    pub well_known: Option<WellKnown>,
}

#[derive(Debug)]
pub(crate) struct Field {
    pub name: String,
    /// The name as a JSON key, with quotes and colon.
    pub readable_key: String,
    /// The JSON name as a JSON key.
    pub standard_key: String,
    pub number: u32,
    pub kind: Type,
    pub shape: Shape,
    pub oneof: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    /// A single value whose default cannot be distinguished from its absence.
    Implicit,
    Optional,
    Required,
    List,
    PackedList,
    /// A list of entry messages.
    Map,
}

/// A field's type. The indexes refer to [`Types`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Type {
    Double,
    Float,
    Integer(Integer),
    Bool,
    String,
    Bytes,
    Enum(usize),
    Message(usize),
    Group(usize),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Integer {
    Int32,
    Int64,
    Uint32,
    Uint64,
    Sint32,
    Sint64,
    Fixed32,
    Fixed64,
    Sfixed32,
    Sfixed64,
}

#[derive(Debug)]
pub(crate) struct Enum {
    pub name: String,
    /// The first name of each number.
    pub names: HashMap<i32, String>,
    pub numbers: HashMap<String, i32>,
    /// The first value, which is the default.
    pub default: i32,
    /// Whether this is `google.protobuf.NullValue`.
    pub is_null: bool,
}

/// A message that has its own form in JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WellKnown {
    Any,
    Timestamp,
    Duration,
    FieldMask,
    Value,
    /// A message that is written as its only field: a wrapper such as `Int32Value`, `Struct` or `ListValue`.
    Wrapper,
    /// `confluent.type.Decimal`, which has its own form only in the readable style.
    Decimal,
}

impl Types {
    pub fn new(pool: &DescriptorPool) -> Types {
        let mut messages: Vec<MessageDescriptor> = pool.all_messages().collect();
        let mut enums: Vec<EnumDescriptor> = pool.all_enums().collect();
        // An `Any` can hold a well-known type that the schema does not import.
        if pool.get_message_by_name("google.protobuf.Any").is_some() {
            let global = DescriptorPool::global();
            for name in ["duration", "empty", "field_mask", "struct", "timestamp", "wrappers"] {
                let Some(file) = global.get_file_by_name(&format!("google/protobuf/{name}.proto")) else { continue };
                let in_file = global.all_messages().filter(|message| message.parent_file() == file);
                messages.extend(in_file.filter(|message| pool.get_message_by_name(message.full_name()).is_none()));
                enums.extend(file.enums().filter(|inner| pool.get_enum_by_name(inner.full_name()).is_none()));
            }
        }
        let message_indexes = messages.iter().map(|message| message.full_name().to_owned()).zip(0..).collect();
        let enum_indexes = enums.iter().map(|enumeration| enumeration.full_name().to_owned()).zip(0..).collect();
        let indexes = Indexes { messages: message_indexes, enums: enum_indexes };
        Types {
            messages: messages.iter().map(|message| indexes.message(message)).collect(),
            enums: enums.iter().map(Enum::new).collect(),
            message_indexes: indexes.messages,
        }
    }

    pub fn find(&self, full_name: &str) -> Option<&Message> {
        self.message_indexes.get(full_name).map(|&index| &self.messages[index])
    }

    /// Returns the message that the type URL of an `Any` names.
    pub fn find_by_url(&self, url: &str) -> Option<&Message> {
        self.find(url.rsplit('/').next()?)
    }

    /// Returns the key and the value field of a map field.
    pub fn map_entry(&self, field: &Field) -> Option<(&Field, &Field)> {
        let (Shape::Map, Type::Message(entry)) = (field.shape, field.kind) else { return None };
        match &self.messages[entry].fields[..] {
            [key, value, ..] => Some((key, value)),
            _ => None,
        }
    }
}

impl Message {
    pub fn index_of(&self, number: u32) -> Option<usize> {
        // Most messages number their fields from 1, without gaps.
        let guess = number as usize - 1;
        if self.fields.get(guess).is_some_and(|field| field.number == number) {
            return Some(guess);
        }
        self.fields.binary_search_by_key(&number, |field| field.number).ok()
    }
}

impl Type {
    pub fn wire_type(self) -> u8 {
        match self {
            Type::Double | Type::Integer(Integer::Fixed64 | Integer::Sfixed64) => wire::FIXED64,
            Type::Float | Type::Integer(Integer::Fixed32 | Integer::Sfixed32) => wire::FIXED32,
            Type::Integer(_) | Type::Bool | Type::Enum(_) => wire::VARINT,
            Type::String | Type::Bytes | Type::Message(_) => wire::LENGTH_DELIMITED,
            Type::Group(_) => wire::START_GROUP,
        }
    }

    pub fn can_be_packed(self) -> bool {
        matches!(self.wire_type(), wire::VARINT | wire::FIXED32 | wire::FIXED64)
    }
}

impl Integer {
    pub fn is_64_bit(self) -> bool {
        matches!(self, Integer::Int64 | Integer::Uint64 | Integer::Sint64 | Integer::Fixed64 | Integer::Sfixed64)
    }

    pub fn is_signed(self) -> bool {
        !matches!(self, Integer::Uint32 | Integer::Uint64 | Integer::Fixed32 | Integer::Fixed64)
    }

    /// Returns the value of the bits on the wire.
    pub fn decode(self, bits: u64) -> i128 {
        let bits = if self.is_64_bit() { bits } else { bits & 0xffff_ffff };
        match self {
            Integer::Sint32 | Integer::Sint64 => ((bits >> 1) as i64 ^ -((bits & 1) as i64)).into(),
            Integer::Int32 | Integer::Sfixed32 => (bits as i32).into(),
            Integer::Int64 | Integer::Sfixed64 => (bits as i64).into(),
            _ => bits.into(),
        }
    }

    /// Returns the bits on the wire, or `None` if the value is out of range.
    pub fn encode(self, value: i128) -> Option<u64> {
        let bits = match self {
            Integer::Sint32 | Integer::Sint64 => (value << 1 ^ value >> 127) as u64,
            _ => value as u64,
        };
        (self.decode(bits) == value).then_some(bits)
    }
}

impl Enum {
    fn new(linked: &EnumDescriptor) -> Enum {
        let values = linked.enum_descriptor_proto().value.iter();
        Enum {
            name: linked.full_name().to_owned(),
            names: values.clone().rev().map(|value| (value.number(), value.name().to_owned())).collect(),
            numbers: values.map(|value| (value.name().to_owned(), value.number())).collect(),
            default: linked.default_value().number(),
            is_null: linked.full_name() == "google.protobuf.NullValue",
        }
    }
}

/// The positions in [`Types`], by full name.
struct Indexes {
    messages: HashMap<String, usize>,
    enums: HashMap<String, usize>,
}

impl Indexes {
    fn message(&self, linked: &MessageDescriptor) -> Message {
        let declared = linked.fields().map(|field| {
            let shape = match field.cardinality() {
                _ if field.is_map() && !field.is_group() => Shape::Map,
                _ if field.is_packed() => Shape::PackedList,
                Cardinality::Repeated => Shape::List,
                Cardinality::Required => Shape::Required,
                Cardinality::Optional if field.supports_presence() => Shape::Optional,
                Cardinality::Optional => Shape::Implicit,
            };
            let proto = field.field_descriptor_proto();
            let oneof = proto.oneof_index.filter(|_| !proto.proto3_optional()).map(|index| index as usize);
            let kind = self.kind(&field.kind(), field.is_group());
            let json_name = written_name(field.json_name());
            (
                Field { oneof, ..Field::new(written_name(field.name()), json_name, field.number(), kind, shape) },
                json_name.to_owned(),
            )
        });
        let extensions = linked.extensions().map(|field| {
            let shape = match field.cardinality() {
                _ if field.is_packed() => Shape::PackedList,
                Cardinality::Repeated => Shape::List,
                _ => Shape::Optional,
            };
            let name = field.json_name();
            let kind = self.kind(&field.kind(), field.is_group());
            (Field::new(name, name, field.number(), kind, shape), name.to_owned())
        });
        let mut all: Vec<(Field, String)> = declared.chain(extensions).collect();
        all.sort_rows_by_key(|(field, _)| field.number);
        all.dedup_by_key(|(field, _)| field.number);
        let (fields, json_names): (Vec<Field>, Vec<String>) = all.into_iter().unzip();
        let names = fields.iter().map(|field| field.name.clone()).zip(0..);
        let select = |keep: fn(&Field) -> bool| (0..fields.len()).filter(|&index| keep(&fields[index])).collect();
        Message {
            name: linked.full_name().to_owned(),
            by_name: json_names.into_iter().zip(0..).chain(names).collect(),
            always_printed: select(|field| {
                !matches!(field.shape, Shape::Optional | Shape::Required) && !field.name.starts_with('[')
            }),
            required: select(|field| field.shape == Shape::Required),
            well_known: well_known(linked),
            fields,
        }
    }

    fn kind(&self, kind: &Kind, is_group: bool) -> Type {
        match kind {
            Kind::Double => Type::Double,
            Kind::Float => Type::Float,
            Kind::Int32 => Type::Integer(Integer::Int32),
            Kind::Int64 => Type::Integer(Integer::Int64),
            Kind::Uint32 => Type::Integer(Integer::Uint32),
            Kind::Uint64 => Type::Integer(Integer::Uint64),
            Kind::Sint32 => Type::Integer(Integer::Sint32),
            Kind::Sint64 => Type::Integer(Integer::Sint64),
            Kind::Fixed32 => Type::Integer(Integer::Fixed32),
            Kind::Fixed64 => Type::Integer(Integer::Fixed64),
            Kind::Sfixed32 => Type::Integer(Integer::Sfixed32),
            Kind::Sfixed64 => Type::Integer(Integer::Sfixed64),
            Kind::Bool => Type::Bool,
            Kind::String => Type::String,
            Kind::Bytes => Type::Bytes,
            Kind::Enum(enumeration) => Type::Enum(self.enums[enumeration.full_name()]),
            Kind::Message(group) if is_group => Type::Group(self.messages[group.full_name()]),
            Kind::Message(message) => Type::Message(self.messages[message.full_name()]),
        }
    }
}

impl Field {
    fn new(name: &str, json_name: &str, number: u32, kind: Type, shape: Shape) -> Field {
        let key = |name: &str| format!("{}:", serde_json::Value::from(name));
        let readable_key = key(name);
        let standard_key = key(json_name);
        Field { name: name.to_owned(), readable_key, standard_key, number, kind, shape, oneof: None }
    }
}

/// Recognizes a type by its name and its fields, because a schema can bring its own definition.
fn well_known(message: &MessageDescriptor) -> Option<WellKnown> {
    let signature = |message: &MessageDescriptor| -> String {
        let fields = message.fields().map(|field| {
            let repeated = if field.is_map() {
                "map "
            } else if field.is_list() {
                "repeated "
            } else {
                ""
            };
            format!("{repeated}{:?} {};", field.kind(), field.number())
        });
        fields.collect()
    };
    if message.extension_ranges().len() > 0 || message.fields().any(|field| field.is_group()) {
        return None;
    } else if message.full_name() == "confluent.type.Decimal" {
        return (signature(message) == "bytes 1;uint32 2;int32 3;").then_some(WellKnown::Decimal);
    }
    let kind = match message.full_name().strip_prefix("google.protobuf.")? {
        "Any" => WellKnown::Any,
        "Timestamp" => WellKnown::Timestamp,
        "Duration" => WellKnown::Duration,
        "FieldMask" => WellKnown::FieldMask,
        "Value" => WellKnown::Value,
        "Struct" | "ListValue" | "DoubleValue" | "FloatValue" | "Int64Value" | "UInt64Value" | "Int32Value"
        | "UInt32Value" | "BoolValue" | "StringValue" | "BytesValue" => WellKnown::Wrapper,
        _ => return None,
    };
    let original = DescriptorPool::global().get_message_by_name(message.full_name())?;
    (signature(message) == signature(&original)).then_some(kind)
}
