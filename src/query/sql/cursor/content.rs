//! Turns the key, value and headers of a record into SQL values. A value is decoded at most once.

use std::ops::Range;

use foldhash::HashMap;

use crate::checks::{Checks, unexpected_field};
use crate::columns::{ColumnSet, Source};
use crate::table::TopicTable;
use crate::{ColumnType, Result, Value, json, number, registry_outage};
use logbus_records::{Decoder, Encoding, Mask, Part, SchemaInfo};
use logbus_schema::{Fallback, SchemaType};
use logbus_wire::batch::{Headers, Record};

/// Maximum number of schemas that a cursor remembers having passed to `SeenSchemas`.
const MAX_KNOWN_SCHEMAS: usize = 64;

/// The decoded contents of the current record.
pub(crate) struct Contents<'a> {
    table: &'a TopicTable,
    checks: Checks,
    /// The slot in `fields` of each field that the scan uses.
    wanted: HashMap<&'a str, usize>,
    columns: Vec<FieldColumn<'a>>,
    key: Decoded,
    value: Decoded,
    /// The position of each wanted field in the value. It is valid if `is_split` is set.
    fields: Vec<Range<usize>>,
    known_schemas: Vec<SchemaInfo>,
    /// For keys and values, whether plain text can skip the decoder.
    decodes_only_frames: [bool; 2],
    is_split: bool,
    is_counted: bool,
}

/// Where to find the value of a column.
#[derive(Clone, Default)]
struct FieldColumn<'a> {
    /// The slot of the field, followed by those of its aliases.
    slots: Vec<usize>,
    default: Option<&'a str>,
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
    /// The buffer has decoded JSON.
    Json { is_avro: bool },
}

impl<'a> Contents<'a> {
    pub fn new(table: &'a TopicTable, used: ColumnSet) -> Contents<'a> {
        let (mut wanted, mut columns) = (HashMap::default(), vec![FieldColumn::default(); table.columns.len()]);
        for (index, column) in table.columns_in(used) {
            let Source::Field(field) = &column.source else { continue };
            let fallback = table.schema.fallbacks.iter().find(|fallback| fallback.field == *field);
            for name in std::iter::once(field).chain(fallback.iter().flat_map(|Fallback { aliases, .. }| aliases)) {
                let next = wanted.len();
                columns[index].slots.push(*wanted.entry(name.as_str()).or_insert(next));
            }
            columns[index].default = fallback.and_then(|fallback| fallback.default.as_deref());
        }
        Contents {
            table,
            checks: table.checks.lock().clone(),
            fields: vec![0..0; wanted.len()],
            wanted,
            columns,
            key: Decoded::default(),
            value: Decoded::default(),
            known_schemas: Vec::new(),
            decodes_only_frames: [Part::Key, Part::Value]
                .map(|part| table.execution.engine.decoder.decodes_only_frames(&table.snapshot.topic, part)),
            is_split: false,
            is_counted: false,
        }
    }

    /// Forgets the current record.
    pub fn reset(&mut self) {
        (self.key.state, self.value.state, self.is_split, self.is_counted) = (None, None, false, false);
    }

    /// Fails if the record has a field that the query takes to be absent.
    #[inline]
    pub fn check_absent_fields(&mut self, partition: i32, record: &Record<'_>) -> Result<()> {
        let Some(data) = record.value.filter(|_| !self.checks.absent_fields.is_empty()) else { return Ok(()) };
        self.decode(Part::Value, partition, record)?;
        let absent = &self.checks.absent_fields;
        let mut found = None;
        let select = |name: &str| absent.iter().any(|other| other.eq_ignore_ascii_case(name)).then(|| name.to_owned());
        // A value that is not an object has no fields.
        let _ = self.object(data).and_then(|object| json::members(object, select, |name, _| found = Some(name)));
        found.map_or(Ok(()), |name| Err(unexpected_field(&name, &self.position(partition, record))))
    }

    /// Returns the key, the value or a field.
    pub fn column<'r>(&'r mut self, partition: i32, record: &Record<'r>, index: usize) -> Result<Value<'r>> {
        let column = &self.table.columns[index];
        let mut value = match column.source {
            Source::Key => {
                self.decode(Part::Key, partition, record)?;
                self.whole(&self.key, record.key, column.kind)
            }
            Source::Value => {
                self.decode(Part::Value, partition, record)?;
                self.whole(&self.value, record.value, column.kind)
            }
            _ => {
                let Some(data) = record.value else { return Ok(Value::Null) };
                self.split(partition, record, data)?;
                self.typed(self.field(data, index), column.kind)
            }
        };
        for (_, conversion) in self.checks.conversions.iter().filter(|(other, _)| *other == index) {
            value = conversion.apply(&value, &|| column.name.as_str().into(), &self.table.execution)?.unwrap_or(value);
        }
        Ok(value)
    }

    fn whole<'r>(&self, decoded: &'r Decoded, data: Option<&'r [u8]>, kind: ColumnType) -> Value<'r> {
        let Some(bytes) = data.map(|data| decoded.bytes(data)) else { return Value::Null };
        // A key with the schema "string" must equal 'abc', and not '"abc"'.
        if matches!(decoded.state, Some(State::Json { .. })) && (kind.is_numeric() || bytes.starts_with(b"\"")) {
            return json::text(bytes).map_or(Value::Null, |text| self.typed(text, kind));
        }
        Value::from_bytes(bytes)
    }

    /// Returns the JSON of a column's field, or of what an Avro reader would take in its place.
    fn field<'r>(&'r self, data: &'r [u8], column: usize) -> &'r str {
        let FieldColumn { slots, default } = &self.columns[column];
        let is_avro = self.value.state == Some(State::Json { is_avro: true });
        let mut ranges = slots.iter().take(if is_avro { slots.len() } else { 1 }).map(|slot| &self.fields[*slot]);
        match ranges.find(|range| !range.is_empty()) {
            Some(range) => str::from_utf8(&self.value.bytes(data)[range.clone()]).unwrap_or_default(),
            None => default.filter(|_| is_avro).unwrap_or_default(),
        }
    }

    /// Converts JSON to a column's type, where that loses nothing.
    fn typed<'r>(&self, json: &'r str, kind: ColumnType) -> Value<'r> {
        match (kind, json::to_value(self.table.execution.schemas.unwrap_scalar(json))) {
            (ColumnType::Real, Value::Integer(integer)) => number::in_real_column(integer),
            // Decimals and infinities are decoded to strings. NaN stays one, because SQLite would make it NULL.
            (ColumnType::Real, Value::Text(text)) => match number::parse(&text) {
                Some(Value::Integer(integer)) => number::in_real_column(integer),
                Some(number) => number,
                None => text.parse().ok().filter(|real: &f64| !real.is_nan()).map_or(Value::Text(text), Value::Real),
            },
            (ColumnType::Timestamp, value @ Value::Text(_)) => value.as_time().map_or(value, Value::Integer),
            (_, value) => value,
        }
    }

    /// Returns the JSON with the fields of the value, which is inside the wrapper if the schema is a union.
    fn object<'r>(&'r self, data: &'r [u8]) -> Result<&'r str, json::NotJson> {
        let text = json::text(self.value.bytes(data))?;
        let is_avro = self.value.state == Some(State::Json { is_avro: true });
        let inner = is_avro.then(|| self.table.execution.schemas.wrapped(text)).flatten();
        Ok(inner.filter(|inner| inner.starts_with('{')).unwrap_or(text))
    }

    /// Finds the wanted fields in the value.
    fn split(&mut self, partition: i32, record: &Record<'_>, data: &[u8]) -> Result<()> {
        if std::mem::replace(&mut self.is_split, true) {
            return Ok(());
        }
        self.decode(Part::Value, partition, record)?;
        let mut fields = std::mem::take(&mut self.fields);
        let base = self.value.bytes(data).as_ptr().addr();
        fields.fill(0..0);
        let found = self.object(data).and_then(|object| {
            json::members(
                object,
                |name| self.wanted.get(name).copied(),
                |slot, field| fields[slot] = field.as_ptr().addr() - base..field.as_ptr().addr() - base + field.len(),
            )
        });
        self.fields = fields;
        if found.is_err() {
            self.fields.fill(0..0);
            if !self.checks.has_fields_only_in_star {
                self.count_undecodable(partition, record, "the value is not a JSON object");
            }
        }
        Ok(())
    }

    fn decode(&mut self, part: Part, partition: i32, record: &Record<'_>) -> Result<()> {
        let (decoded, data) =
            if part == Part::Key { (&mut self.key, record.key) } else { (&mut self.value, record.value) };
        let (None, Some(data)) = (decoded.state, data) else { return Ok(()) };
        if self.decodes_only_frames[part as usize] && !Decoder::may_be_framed(data, &record.headers) {
            decoded.state = Some(State::Unchanged);
            return Ok(());
        }
        let decoder = &self.table.execution.engine.decoder;
        let topic = &self.table.snapshot.topic;
        for attempt in 0.. {
            let content = decoder.decode(topic, part, data, record.headers, &mut decoded.buffer);
            decoded.state = Some(match &content.encoding {
                Encoding::Decoded(info) => State::Json { is_avro: info.kind == Some(SchemaType::Avro) },
                _ if std::ptr::eq(content.bytes, data) => State::Unchanged,
                _ => State::Masked,
            });
            match content.encoding {
                Encoding::Decoded(info) if !self.known_schemas.contains(&info) => self.add_schema(part, info),
                Encoding::Undecodable(..) if registry_outage::wait_for_retry(&self.table.execution, attempt)? => {
                    continue;
                }
                Encoding::Undecodable(_, reason) => self.count_undecodable(partition, record, &reason),
                _ => {}
            }
            break;
        }
        Ok(())
    }

    fn add_schema(&mut self, part: Part, info: SchemaInfo) {
        let execution = &self.table.execution;
        if let Some((schema, message)) = execution.engine.decoder.schema(&self.table.snapshot.topic, part, &info) {
            execution.schemas.add(&schema.data_type_with_unions(&message));
        }
        self.known_schemas.truncate(MAX_KNOWN_SCHEMAS - 1);
        self.known_schemas.insert(0, info);
    }

    fn count_undecodable(&mut self, partition: i32, record: &Record<'_>, reason: &str) {
        if std::mem::replace(&mut self.is_counted, true) {
            return;
        }
        let describe = || format!("{}: {reason}", self.position(partition, record));
        self.table.execution.update(|tally| tally.undecodable.add(describe));
    }

    fn position(&self, partition: i32, record: &Record<'_>) -> String {
        format!("{}-{partition} at offset {}", self.table.snapshot.topic, record.offset.0)
    }
}

impl Decoded {
    fn bytes<'r>(&'r self, data: &'r [u8]) -> &'r [u8] {
        if self.state == Some(State::Unchanged) { data } else { &self.buffer }
    }
}

/// Writes headers as a JSON object, in order and with any duplicates.
pub(crate) fn headers_json(headers: Headers<'_>, mask: &Mask, out: &mut Vec<u8>) {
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
