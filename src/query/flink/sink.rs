//! Defines the table that writes the result of a query to a topic.
//!
//! A target is usually empty, so its columns come from the query. As in the embedded engine, they are assigned by name.

use crate::source::{HEADERS_TYPE, RECORD_PREFIX, TIMESTAMP_TYPE, record_column};
use crate::table::{Table, quote_name};
use crate::value::{Layout, ValueFormat, WIDE_NUMBER};
use crate::{Connection, FlinkError, Result};

/// A column of a query: its name and its Flink type.
type Column = (String, String);

/// The assignment of a query's columns to the parts of a record.
pub(crate) struct Sink {
    topic: String,
    key: Option<Column>,
    timestamp: Option<Column>,
    headers: Option<Column>,
    fields: Vec<Column>,
    value: ValueFormat,
}

fn is_text(kind: &str) -> bool {
    ["STRING", "VARCHAR", "CHAR"].iter().any(|name| kind.starts_with(name))
}

fn is_binary(kind: &str) -> bool {
    ["BYTES", "VARBINARY", "BINARY"].iter().any(|name| kind.starts_with(name))
}

impl Sink {
    pub fn new(topic: &str, target: &Layout, mut fields: Vec<Column>) -> Result<Sink> {
        let is_avro = matches!(target.value, ValueFormat::Avro(_));
        let take = |fields: &mut Vec<Column>, name: &str, kind: &str| {
            let find = |name: &str| {
                let position = fields.iter().position(|column| column.0 == name && column.1.starts_with(kind));
                position.filter(|_| !(is_avro && target.value.has_field(name)))
            };
            find(&format!("{RECORD_PREFIX}{name}")).or_else(|| find(name)).map(|index| fields.remove(index))
        };
        let [key, timestamp, headers] = [("key", ""), ("timestamp", "TIMESTAMP"), ("headers", HEADERS_TYPE)]
            .map(|(name, kind)| take(&mut fields, name, kind));
        // `SELECT *` also has the position of the source record, which is not part of its value.
        let mut rest = fields.clone();
        let position = [take(&mut rest, "partition", "INT"), take(&mut rest, "offset", "BIGINT")];
        if position.iter().chain([&key, &timestamp, &headers]).all(Option::is_some) {
            fields = rest;
        }
        if target.has_binary_keys && key.as_ref().is_some_and(|(_, kind)| !is_binary(kind)) {
            let message = format!("the keys of topic {topic} have a schema, so the column key must be BYTES");
            return Err(FlinkError::invalid(message, "define the table yourself; --flink-ddl prints a start"));
        }
        let value = value_format(topic, &target.value, &fields)?;
        Ok(Sink { topic: topic.to_owned(), key, timestamp, headers, fields, value })
    }

    pub fn has_key(&self) -> bool {
        self.key.is_some()
    }

    /// Returns the table, and for each of its columns that the query fills, the name and the expression.
    pub fn define(&self, name: &str, is_upsert: bool, connection: &Connection) -> (Table, Vec<(String, String)>) {
        let mut table = Table::new(name, if is_upsert { "upsert-kafka" } else { "kafka" }, &self.topic);
        table.options.extend_from_slice(&connection.kafka);
        let mut filled: Vec<_> = self.fields.iter().map(|(name, _)| (quote_name(name), quote_name(name))).collect();
        let mut add = |table: &mut Table, part: &str, (source, source_kind): &Column, kind: &str, suffix: &str| {
            let column = record_column(part, &self.value);
            table.add_column(&column, &format!("{kind}{suffix}"));

            let mut value = format!("CAST({} AS {kind})", quote_name(source));
            if source_kind == WIDE_NUMBER {
                // The key of the number 42 is `42`, without decimal places.
                value = format!("REGEXP_REPLACE({value}, '[.]?0+$', '')");
            }
            filled.push((quote_name(&column), value));
        };
        for (part, column, kind) in
            [("timestamp", &self.timestamp, TIMESTAMP_TYPE), ("headers", &self.headers, HEADERS_TYPE)]
        {
            if let Some(column) = column {
                add(&mut table, part, column, kind, &format!(" METADATA FROM '{part}'"));
            }
        }
        if let Some(key) = &self.key {
            let kind = if is_binary(&key.1) { "BYTES" } else { "STRING" };
            add(&mut table, "key", key, kind, if is_upsert { " PRIMARY KEY NOT ENFORCED" } else { "" });
            table.set_raw_key(&record_column("key", &self.value));
            // The primary key takes the place of this option.
            table.options.retain(|option| !is_upsert || option.key != "key.fields");
        }
        self.value.add_to(&mut table, connection);
        if matches!(self.value, ValueFormat::Json(_)) {
            table.set("value.json.timestamp-format.standard", "ISO-8601");
            table.set("value.json.encode.decimal-as-plain-number", "true");
        }
        (table, filled)
    }
}

fn value_format(topic: &str, target: &ValueFormat, fields: &[Column]) -> Result<ValueFormat> {
    if let Some((name, _)) = fields.iter().find(|(name, _)| name.starts_with("EXPR$")) {
        let hint = "name each expression with AS, or list the columns after the topic";
        return Err(FlinkError::invalid(format!("column {name} of the result has no name"), hint));
    }
    match (target, fields) {
        (_, []) => Err(FlinkError::invalid("the result has no column for the value", "select `value`, or its fields")),
        (ValueFormat::Avro(record), _) if record.has_enum => Err(FlinkError::invalid(
            format!("the schema of topic {topic} has an enum, which Flink cannot write"),
            "insert into a topic whose schema has a string in its place",
        )),
        (ValueFormat::Avro(_), _) => match fields.iter().find(|(name, _)| !target.has_field(name)) {
            Some((name, _)) => Err(FlinkError::invalid(
                format!("the schema of topic {topic} has no field {name}"),
                "columns are assigned to fields by name; rename the column with AS",
            )),
            None => Ok(target.clone()),
        },
        (_, [(name, kind)]) if name == "value" && is_binary(kind) => Ok(ValueFormat::Bytes(String::new())),
        (ValueFormat::Bytes(why), _) => Err(FlinkError::invalid(
            format!("cannot encode values for topic {topic}: {why}"),
            "insert into a topic with JSON or Avro values",
        )),
        (_, [(name, kind)]) if name == "value" && is_text(kind) => Ok(ValueFormat::Text),
        _ => Ok(ValueFormat::Json(fields.to_vec())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sink(target: ValueFormat, columns: &[(&str, &str)]) -> Result<Sink> {
        let columns = columns.iter().map(|(name, kind)| ((*name).to_owned(), (*kind).to_owned())).collect();
        Sink::new("t", &Layout { has_binary_keys: false, value: target }, columns)
    }

    #[test]
    fn select_star_copies_the_record_without_its_position() {
        let record = [("partition", "INT"), ("offset", "BIGINT"), ("headers", HEADERS_TYPE), ("key", "STRING")];
        let times = [("record_timestamp", TIMESTAMP_TYPE), ("timestamp", "BIGINT")];
        let copy = sink(ValueFormat::Text, &[&record[..], &times].concat()).unwrap();
        assert_eq!(copy.fields, [("timestamp".to_owned(), "BIGINT".to_owned())]);
        assert_eq!(sink(ValueFormat::Text, &record[..2]).unwrap().fields.len(), 2);
    }

    #[test]
    fn json_is_never_written_to_a_topic_with_a_schema() {
        let protobuf = || ValueFormat::Bytes("Protobuf".to_owned());
        assert!(sink(protobuf(), &[("n", "INT")]).is_err() && sink(protobuf(), &[("value", "STRING")]).is_err());
        assert!(sink(protobuf(), &[("value", "BYTES")]).is_ok());
    }
}
