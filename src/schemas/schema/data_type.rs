//! The types of values, independent of the schema language. SQL derives its columns from them.

/// Maximum nesting of a [`DataType`].
const MAX_DEPTH: usize = 16;
/// Maximum number of nested types to expand. Types that refer to each other can expand exponentially.
const MAX_EXPANSIONS: usize = 10_000;

/// The type of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DataType {
    /// True or false.
    Boolean,
    /// A signed integer of 32 bits.
    Int,
    /// An integer of 64 bits.
    Long,
    /// A floating-point number of 32 bits.
    Float,
    /// A floating-point number of 64 bits.
    Double,
    /// A decimal number, with its precision and scale if the schema fixes them.
    Decimal(Option<(usize, usize)>),
    /// Text, including enum symbols and UUIDs.
    String,
    /// Binary data.
    Bytes,
    /// A calendar date.
    Date,
    /// A time of day.
    Time,
    /// An instant.
    Timestamp,
    /// A date and time without a time zone.
    LocalTimestamp,
    /// A list.
    Array(Box<DataType>),
    /// A map, with the types of its keys and values.
    Map(Box<DataType>, Box<DataType>),
    /// A record, message or object with known fields.
    Record(Vec<Field>),
    /// An Avro union of several types. Only [`crate::Schema::data_type_with_unions`] returns it.
    Union(Vec<Field>),
    /// Any other union, a recursive type, or a type that the schema leaves open.
    Any,
}

/// A field of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    /// The name.
    pub name: String,
    /// The type.
    pub data_type: DataType,
    /// Whether the value can be null or absent.
    pub is_nullable: bool,
}

/// How a reader fills a field that a record lacks, because it was written with an older schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fallback {
    /// The name of the field.
    pub field: String,
    /// Its earlier names.
    pub aliases: Vec<String>,
    /// Its default, as decoded JSON.
    pub default: Option<String>,
}

/// Bounds the expansion of types that refer to each other by index.
#[derive(Default)]
pub(crate) struct Expansion {
    path: Vec<usize>,
    count: usize,
    /// Whether a union of several types becomes a [`DataType::Union`] instead of `Any`.
    pub keeps_unions: bool,
}

impl Expansion {
    /// Expands the type with this index. Returns [`DataType::Any`] if it contains itself or exceeds a limit.
    pub(crate) fn nested(&mut self, index: usize, expand: impl FnOnce(&mut Expansion) -> DataType) -> DataType {
        self.count += 1;
        if self.path.contains(&index) || self.path.len() >= MAX_DEPTH || self.count > MAX_EXPANSIONS {
            return DataType::Any;
        }
        self.path.push(index);
        let expanded = expand(self);
        self.path.pop();
        expanded
    }

    /// Counts the fields of a record toward the limit.
    pub(crate) fn add_fields(&mut self, count: usize) {
        self.count += count;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Schema, SchemaType};

    fn fields(kind: SchemaType, text: &str) -> Vec<(String, DataType, bool)> {
        let DataType::Record(fields) = Schema::parse(kind, text, &[]).unwrap().data_type(&[0]) else {
            panic!("{text}")
        };
        fields.into_iter().map(|field| (field.name, field.data_type, field.is_nullable)).collect()
    }

    #[test]
    fn each_language_gives_the_same_fields_and_stops_at_recursion() {
        let expected = [
            ("id".to_owned(), DataType::Long, false),
            ("next".to_owned(), DataType::Any, true),
            ("note".to_owned(), DataType::String, true),
            ("tags".to_owned(), DataType::Array(Box::new(DataType::Double)), false),
        ];
        let avro = r#"{"type":"record","name":"A","fields":[{"name":"id","type":"long"},
            {"name":"next","type":["null","A"]},{"name":"note","type":["null","string"]},
            {"name":"tags","type":{"type":"array","items":"double"}}]}"#;
        let protobuf = r#"syntax = "proto3";
            message A { int64 id = 1; A next = 2; optional string note = 3; repeated double tags = 4; }"#;
        let json = r##"{"type":"object","required":["id","tags"],"properties":{"id":{"type":"integer"},
            "next":{"$ref":"#"},"note":{"oneOf":[{"type":"null"},{"type":"string"}]},
            "tags":{"type":"array","items":{"type":"number"}}}}"##;
        assert_eq!(fields(SchemaType::Avro, avro), expected);
        assert_eq!(fields(SchemaType::Protobuf, protobuf), expected);
        assert_eq!(fields(SchemaType::Json, json), expected);
    }
}
