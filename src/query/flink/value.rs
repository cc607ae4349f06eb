//! Chooses the Flink format and the columns for the values of a topic.

use crate::Connection;
use crate::avro::{self, AvroRecord};
use crate::table::{Table, quote_name};
use logbus_schema::{DataType, Field, SchemaType};
use logbus_sql::{Format, TopicSchema};

/// The type of a JSON number that is whole in the sample. As a BIGINT, Flink would truncate a later fraction, and as a
/// DOUBLE it would round a long integer.
pub(crate) const WIDE_NUMBER: &str = "DECIMAL(38, 18)";

/// The formats of a topic, in Flink's terms.
#[derive(Clone, Debug)]
pub(crate) struct Layout {
    /// Whether the keys have a schema, so that they are not text.
    pub has_binary_keys: bool,
    pub value: ValueFormat,
}

/// The way in which Flink reads or writes values. A column is a name and a type.
#[derive(Clone, Debug)]
pub(crate) enum ValueFormat {
    Text,
    /// Undecoded values, with the reason.
    Bytes(String),
    Json(Vec<(String, String)>),
    Avro(AvroRecord),
}

impl Layout {
    pub fn of(topic: &TopicSchema) -> Layout {
        let bytes = |why: &str| ValueFormat::Bytes(why.to_owned());
        let json = || Some(json_columns(&topic.fields)).filter(|columns| !columns.is_empty());
        let json = || json().map_or(ValueFormat::Text, ValueFormat::Json);
        let value = match &topic.value {
            Format::Plain | Format::Json if topic.has_undecodable => {
                bytes("their schema is unknown; add --schema-registry URL")
            }
            Format::Plain => ValueFormat::Text,
            Format::Json => json(),
            Format::Schema { schema, has_id, .. } => match (schema.kind(), has_id) {
                (SchemaType::Json, false) => json(),
                (SchemaType::Json, true) => bytes("Flink has no format for JSON with a schema ID"),
                (SchemaType::Avro, true) => {
                    let schema = schema.formatted("resolved").unwrap_or_default();
                    avro::convert(schema).map_or_else(ValueFormat::Bytes, ValueFormat::Avro)
                }
                (SchemaType::Avro, false) => bytes("Avro without a schema ID needs a table definition of your own"),
                (SchemaType::Protobuf, _) => bytes("Flink reads Protobuf only with generated classes and no schema ID"),
            },
        };
        Layout { has_binary_keys: matches!(topic.key, Format::Schema { .. }), value }
    }
}

impl ValueFormat {
    /// Returns whether the values have a top-level field with this name.
    pub fn has_field(&self, name: &str) -> bool {
        matches!(self, ValueFormat::Json(columns) | ValueFormat::Avro(AvroRecord { columns, .. })
            if columns.iter().any(|(field, _)| field == name))
    }

    /// Adds the columns and the options of the format to a table.
    pub fn add_to(&self, table: &mut Table, connection: &Connection) {
        match self {
            ValueFormat::Text | ValueFormat::Bytes(_) => {
                table.add_column("value", if matches!(self, ValueFormat::Text) { "STRING" } else { "BYTES" });
                table.set("value.format", "raw");
            }
            ValueFormat::Json(columns) => {
                columns.iter().for_each(|(name, kind)| table.add_column(name, kind));
                table.set("value.format", "json");
            }
            ValueFormat::Avro(AvroRecord { schema, columns, .. }) => {
                columns.iter().for_each(|(name, kind)| table.add_column(name, kind));
                table.set("value.format", "avro-confluent");
                // A schema that Flink derives from the columns cannot read enums, and would be registered on INSERT.
                table.set("value.avro-confluent.schema", schema);
                table.options.extend_from_slice(&connection.registry);
            }
        }
    }
}

/// Returns the fields whose names Flink's parser accepts.
fn json_columns(fields: &[Field]) -> Vec<(String, String)> {
    let is_valid = |field: &&Field| !field.name.trim().is_empty() && !field.name.contains(char::is_control);
    fields.iter().filter(is_valid).map(|field| (field.name.clone(), field_type(field))).collect()
}

/// An ID has no fraction, and is often cast to a string for a join with a key, where decimal places would not match.
fn field_type(Field { name, data_type, .. }: &Field) -> String {
    let is_id = name == "id" || ["_id", "Id", "ID"].iter().any(|suffix| name.ends_with(suffix));
    if is_id && matches!(data_type, DataType::Int | DataType::Long) {
        "BIGINT".to_owned()
    } else {
        json_type(data_type)
    }
}

fn json_type(data_type: &DataType) -> String {
    match data_type {
        DataType::Boolean => "BOOLEAN".to_owned(),
        DataType::Int | DataType::Long => WIDE_NUMBER.to_owned(),
        DataType::Float | DataType::Double | DataType::Decimal(_) => "DOUBLE".to_owned(),
        DataType::Array(items) => format!("ARRAY<{}>", json_type(items)),
        DataType::Record(fields) if !json_columns(fields).is_empty() => {
            let field = |(name, kind): (String, String)| format!("{} {kind}", quote_name(&name));
            format!("ROW<{}>", json_columns(fields).into_iter().map(field).collect::<Vec<_>>().join(", "))
        }
        // Flink reads any JSON value into a string.
        _ => "STRING".to_owned(),
    }
}
