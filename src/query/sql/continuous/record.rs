//! Turns a row into a record for `INSERT`.

use std::borrow::Cow;

use super::target::TargetEncoding;
use crate::columns::{Column, Source};
use crate::rows::BASE64;
use crate::{ColumnType, Result, ResultColumn, SqlError, Value, json, time, write_json_object};
use logbus_model::base64_decode;
use logbus_ops::times::rfc3339;
use logbus_records::Part;
use logbus_records::framing::header_name;
use logbus_schema::{DataType, Field};

/// A record to produce.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct OutputRecord {
    pub timestamp: Option<i64>,
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    /// Whether a time lost its digits after the milliseconds.
    pub has_rounded_time: bool,
}

/// Assigns the columns of a result to the parts of a record.
pub(crate) struct RecordMapper {
    columns: Vec<ResultColumn>,
    timestamp: Option<usize>,
    key: Option<usize>,
    value: Option<usize>,
    headers: Option<usize>,
    /// The columns that form the value, if none is named `value`.
    fields: Vec<usize>,
    /// The encodings of keys and of values.
    encodings: [TargetEncoding; 2],
    /// The columns that go into timestamp fields of the target's schema, and whether each field is a local time.
    times: Vec<(usize, bool)>,
    /// The columns of type TIMESTAMP.
    source_times: Vec<usize>,
}

impl RecordMapper {
    /// Creates a mapper. `source` are the columns of the queried table.
    pub fn new(columns: &[ResultColumn], source: &[Column], encodings: [TargetEncoding; 2]) -> Result<RecordMapper> {
        let find = |name: &str| columns.iter().position(|column| column.name.eq_ignore_ascii_case(name));
        let parts @ [timestamp, key, value, headers] = ["timestamp", "key", "value", "headers"].map(find);
        let fields: Vec<usize> = (0..columns.len()).filter(|index| !parts.contains(&Some(*index))).collect();
        // `SELECT *` has the value together with its fields, partition and offset.
        let is_star = source.iter().all(|column| find(&column.name).is_some()) && columns.len() == source.len();
        let is_redundant = |index: &usize| {
            is_star
                && source.iter().any(|c| {
                    c.name == columns[*index].name && !matches!(c.source, Source::WindowStart | Source::WindowEnd)
                })
        };
        match (value, fields.iter().find(|index| !is_redundant(index))) {
            (Some(_), Some(lost)) => Err(SqlError::invalid(
                format!(
                    "column {} would be lost, because the column named value is the whole value",
                    columns[*lost].name
                ),
                "rename the value column with AS, or remove the other columns",
            )),
            (None, None) => Err(SqlError::invalid(
                "the result has no column for the value",
                "select value, or NULL AS value for tombstones",
            )),
            _ => Ok(RecordMapper {
                columns: columns.to_vec(),
                timestamp,
                key,
                value,
                headers,
                fields,
                encodings,
                times: Vec::new(),
                source_times: (0..columns.len())
                    .filter(|index| columns[*index].kind == ColumnType::Timestamp)
                    .collect(),
            }),
        }
    }

    /// Converts columns to the types of the fields of the target's schema.
    pub fn adapt_to(&mut self, fields: &[Field]) {
        for (index, column) in self.columns.iter_mut().enumerate().filter(|(index, _)| self.fields.contains(index)) {
            match fields.iter().find(|field| field.name == column.name).map(|field| &field.data_type) {
                Some(DataType::Boolean) => column.kind = ColumnType::Boolean,
                Some(DataType::String) => column.kind = ColumnType::Text,
                Some(DataType::Timestamp) => self.times.push((index, false)),
                Some(DataType::LocalTimestamp) => self.times.push((index, true)),
                _ => {}
            }
        }
    }

    /// Returns the record for a row, or the reason why there is none. A tombstone stays one if the row has its key
    /// and no field.
    pub fn map(&self, row: &[Value<'_>], is_from_tombstone: bool) -> Result<OutputRecord, String> {
        // A time from a schema arrives as text with all its digits, which the target may not have room for.
        let has_exact_times = self.times.iter().any(|(index, _)| matches!(row[*index], Value::Text(_)));
        match self.map_with(row, is_from_tombstone, true) {
            Err(_) if has_exact_times => self.map_with(row, is_from_tombstone, false),
            result => result,
        }
    }

    fn map_with(&self, row: &[Value<'_>], is_from_tombstone: bool, keeps_digits: bool) -> Result<OutputRecord, String> {
        let part = |index: Option<usize>| index.and_then(|index| bytes(&row[index]));
        let mut has_rounded_time = false;
        let mut value = part(self.value);
        let is_tombstone =
            is_from_tombstone && self.key.is_some() && self.fields.iter().all(|index| row[*index] == Value::Null);
        if self.value.is_none() && !is_tombstone {
            let mut row = Cow::Borrowed(row);
            for &index in self.fields.iter().filter(|index| self.source_times.contains(index)) {
                let is_kept = keeps_digits && self.times.iter().any(|(other, _)| *other == index);
                if let (Value::Text(text), false) = (&row[index], is_kept)
                    && let Some(exact) = time::parse(text)
                {
                    has_rounded_time |= exact.subsec_nanosecond() % 1_000_000 != 0;
                    row.to_mut()[index] = Value::Integer(exact.as_millisecond());
                }
            }
            // The encoder would take a number in the field's own unit, which may not be milliseconds.
            for &(index, is_local) in &self.times {
                if let Value::Integer(ms) = row[index] {
                    let text = rfc3339(ms);
                    row.to_mut()[index] = Value::Text(if is_local { text.replace('Z', "") } else { text }.into());
                }
            }
            write_json_object(
                self.fields.iter().map(|index| (&self.columns[*index], &row[*index])),
                value.insert(Vec::new()),
            );
        }
        let encode = |part: Part, data: Option<Vec<u8>>| {
            let encoded = data.map(|data| self.encodings[part as usize].encode(data)).transpose();
            encoded.map_err(|reason| format!("the {} {reason}", part.name()))
        };
        let timestamp = match self.timestamp.map(|index| &row[index]) {
            None | Some(Value::Null | Value::Integer(-1)) => None,
            Some(time) => Some(time.as_time().filter(|ms| *ms >= 0).ok_or("the timestamp is not a time since 1970")?),
        };
        let headers = part(self.headers).map(|text| parse_headers(&text)).transpose();
        let headers = headers.map_err(|json::NotJson| "the headers are not a JSON object")?.unwrap_or_default();
        Ok(OutputRecord {
            timestamp,
            key: encode(Part::Key, part(self.key))?,
            value: encode(Part::Value, value)?,
            headers,
            has_rounded_time,
        })
    }
}

fn bytes(value: &Value<'_>) -> Option<Vec<u8>> {
    match value {
        Value::Null => None,
        Value::Text(text) => Some(text.as_bytes().to_vec()),
        Value::Blob(bytes) => Some(bytes.to_vec()),
        number => {
            let mut text = Vec::new();
            number.write_json(ColumnType::Any, &mut text);
            Some(text)
        }
    }
}

fn parse_headers(text: &[u8]) -> Result<Vec<(Vec<u8>, Option<Vec<u8>>)>, json::NotJson> {
    // The source's schema IDs do not describe the new key and value.
    let is_schema_id = |name: &str| [Part::Key, Part::Value].map(header_name).contains(&name.as_bytes());
    let mut headers = Vec::new();
    json::members(
        json::text(text)?,
        |name| (!is_schema_id(name)).then(|| name.as_bytes().to_vec()),
        |name, value| {
            let encoded = json::extract(value, &[json::Step::Member(BASE64.to_owned())]).ok().flatten();
            let binary = encoded.and_then(|encoded| base64_decode(encoded.trim_matches('"')));
            headers.push((name, binary.or_else(|| bytes(&json::to_value(value)))));
        },
    )?;
    Ok(headers)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mapper(names: &[&str]) -> Result<RecordMapper> {
        let columns: Vec<_> =
            names.iter().map(|name| ResultColumn { name: (*name).into(), kind: ColumnType::Any }).collect();
        RecordMapper::new(&columns, &[], Default::default())
    }

    #[test]
    fn other_columns_form_a_json_value_and_headers_keep_their_bytes() {
        let headers = Value::Text(r#"{"a":"x","a":{"base64":"/w=="},"b":null,"__value_schema_id":"1"}"#.into());
        let row = [Value::Integer(7), Value::Real(1.5), Value::Text("[1]".into()), headers];
        let record = mapper(&["key", "sum", "list", "headers"]).unwrap().map(&row, false).unwrap();
        assert_eq!(
            (record.key.unwrap(), record.value.unwrap()),
            (b"7".to_vec(), br#"{"sum":1.5,"list":[1]}"#.to_vec())
        );
        assert_eq!(
            record.headers,
            [(b"a".to_vec(), Some(b"x".to_vec())), (b"a".to_vec(), Some(vec![255])), (b"b".to_vec(), None)]
        );
    }

    #[test]
    fn no_column_is_dropped_silently() {
        assert!(mapper(&["value", "n"]).is_err() && mapper(&["key"]).is_err() && mapper(&["key", "value"]).is_ok());
    }
}
