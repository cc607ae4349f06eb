//! Turns the key, value and headers of a record into SQL values. A value is decoded at most once.

use std::ops::Range;

use foldhash::HashMap;

use crate::columns::{ColumnSet, Source};
use crate::table::TopicTable;
use crate::{ColumnType, Result, Value, json, registry_outage};
use logbus_records::{Encoding, Mask, Part};
use logbus_wire::batch::{Headers, Record};

/// The decoded contents of the current record.
pub struct Contents<'a> {
    table: &'a TopicTable,
    /// The column index of each field that the scan uses.
    wanted: HashMap<&'a str, usize>,
    key: Decoded,
    value: Decoded,
    /// The position of each column's field in the value. It is valid if `is_split` is set.
    fields: Vec<Range<usize>>,
    is_split: bool,
    is_counted: bool,
}

/// A key or value after decoding and masking.
#[derive(Default)]
struct Decoded {
    state: Option<State>,
    buffer: Vec<u8>,
}

#[derive(Clone, Copy, PartialEq)]
enum State {
    /// The record's own bytes are the result.
    Unchanged,
    /// The buffer has the masked bytes.
    Masked,
    /// The buffer has JSON that was decoded with a schema.
    Json,
}

impl<'a> Contents<'a> {
    pub fn new(table: &'a TopicTable, used: ColumnSet) -> Contents<'a> {
        let wanted = table.columns_in(used).filter_map(|(index, column)| match &column.source {
            Source::Field(name) => Some((name.as_str(), index)),
            _ => None,
        });
        Contents {
            table,
            wanted: wanted.collect(),
            key: Decoded::default(),
            value: Decoded::default(),
            fields: vec![0..0; table.columns.len()],
            is_split: false,
            is_counted: false,
        }
    }

    /// Forgets the current record.
    pub fn reset(&mut self) {
        (self.key.state, self.value.state, self.is_split, self.is_counted) = (None, None, false, false);
    }

    pub fn key<'r>(&'r mut self, partition: i32, record: &Record<'r>) -> Result<Value<'r>> {
        self.decode(Part::Key, partition, record)?;
        Ok(self.key.to_value(record.key))
    }

    pub fn value<'r>(&'r mut self, partition: i32, record: &Record<'r>) -> Result<Value<'r>> {
        self.decode(Part::Value, partition, record)?;
        Ok(self.value.to_value(record.value))
    }

    pub fn field<'r>(&'r mut self, partition: i32, record: &Record<'r>, column: usize) -> Result<Value<'r>> {
        let Some(data) = record.value else { return Ok(Value::Null) };
        if !self.is_split {
            self.decode(Part::Value, partition, record)?;
            if self.split(data).is_err() {
                self.fields.fill(0..0);
                self.count_undecodable(partition, record, "the value is not a JSON object");
            }
        }
        let text = str::from_utf8(&self.value.bytes(data)[self.fields[column].clone()]).unwrap_or_default();
        Ok(match (self.table.columns[column].kind, json::to_value(text)) {
            (ColumnType::Real, Value::Integer(number)) => Value::Real(number as f64),
            // Decimals and infinities are decoded to strings.
            (ColumnType::Real, Value::Text(text)) => text.parse().map_or(Value::Text(text), Value::Real),
            (ColumnType::Timestamp, value @ Value::Text(_)) => value.as_time().map_or(value, Value::Integer),
            (_, value) => value,
        })
    }

    /// Finds the wanted fields in the value.
    fn split(&mut self, data: &[u8]) -> Result<(), json::NotJson> {
        self.is_split = true;
        self.fields.fill(0..0);
        let bytes = self.value.bytes(data);
        json::members(
            json::text(bytes)?,
            |name| self.wanted.get(name).copied(),
            |column, field| {
                let start = field.as_ptr().addr() - bytes.as_ptr().addr();
                self.fields[column] = start..start + field.len();
            },
        )
    }

    fn decode(&mut self, part: Part, partition: i32, record: &Record<'_>) -> Result<()> {
        let (decoded, data) =
            if part == Part::Key { (&mut self.key, record.key) } else { (&mut self.value, record.value) };
        let (None, Some(data)) = (decoded.state, data) else { return Ok(()) };
        let (decoder, topic) = (&self.table.execution.engine.decoder, &self.table.snapshot.topic);
        for attempt in 0.. {
            let content = decoder.decode(topic, part, data, record.headers, &mut decoded.buffer);
            decoded.state = Some(match content.encoding {
                Encoding::Decoded(_) => State::Json,
                _ if std::ptr::eq(content.bytes, data) => State::Unchanged,
                _ => State::Masked,
            });
            let Encoding::Undecodable(_, reason) = content.encoding else { break };
            if !registry_outage::wait_for_retry(&self.table.execution, attempt)? {
                self.count_undecodable(partition, record, &reason);
                break;
            }
        }
        Ok(())
    }

    fn count_undecodable(&mut self, partition: i32, record: &Record<'_>, reason: &str) {
        if std::mem::replace(&mut self.is_counted, true) {
            return;
        }
        self.table.execution.update(|tally| {
            tally.undecodable += 1;
            let (topic, offset) = (&self.table.snapshot.topic, record.offset.0);
            tally.first_undecodable.get_or_insert_with(|| format!("{topic}-{partition} at offset {offset}: {reason}"));
        });
    }
}

impl Decoded {
    fn bytes<'r>(&'r self, data: &'r [u8]) -> &'r [u8] {
        if self.state == Some(State::Unchanged) { data } else { &self.buffer }
    }

    fn to_value<'r>(&'r self, data: Option<&'r [u8]>) -> Value<'r> {
        match data.map(|data| self.bytes(data)) {
            None => Value::Null,
            // A key with the schema "string" must equal 'abc', and not '"abc"'.
            Some(bytes @ [b'"', ..]) if self.state == Some(State::Json) => {
                json::text(bytes).map_or(Value::Null, json::to_value)
            }
            Some(bytes) => Value::from_bytes(bytes),
        }
    }
}

/// Writes headers as a JSON object, in order and with any duplicates.
pub fn headers_json(headers: Headers<'_>, mask: &Mask, out: &mut Vec<u8>) {
    out.clear();
    out.push(b'{');
    for (index, header) in headers.enumerate() {
        out.extend((index > 0).then_some(b','));
        Value::Text(String::from_utf8_lossy(header.key)).write_json(ColumnType::Text, out);
        out.push(b':');
        let shown = header.value.map(|value| mask.apply_to_header(header.key, value));
        let value = shown.as_deref().map_or(Value::Null, Value::from_bytes);
        value.write_json(ColumnType::Text, out);
    }
    out.push(b'}');
}
