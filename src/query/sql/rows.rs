//! The rows of a result.

use std::borrow::Cow;
use std::ops::ControlFlow;

use rusqlite::types::{Value as SqliteValue, ValueRef};

use crate::{ColumnType, json, number, time};
use logbus_client::shortfall::Shortfall;
use logbus_model::{Warning, base64_encode};

/// The name of the only member of the JSON object that holds binary data.
pub(crate) const BASE64: &str = "base64";

/// A value in a row.
#[derive(Clone, Debug, PartialEq)]
pub enum Value<'a> {
    /// NULL.
    Null,
    /// An integer, a boolean, or a time in milliseconds since the Unix epoch.
    Integer(i64),
    /// A floating-point number.
    Real(f64),
    /// The digits of a number that neither of those can hold. In SQLite it is a blob, which no column converts.
    Exact(Cow<'a, str>),
    /// Text.
    Text(Cow<'a, str>),
    /// Bytes that are not valid UTF-8.
    Blob(&'a [u8]),
}

/// A column of a result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResultColumn {
    /// The name, which is unique in the result.
    pub name: String,
    /// The type. It is [`ColumnType::Any`] for an expression.
    pub kind: ColumnType,
}

/// The receiver of a result.
pub trait RowSink {
    /// Receives the columns, before any row.
    fn start(&mut self, columns: &[ResultColumn]) -> ControlFlow<()>;

    /// Receives a row. Returning `Break` ends the statement early.
    fn row(&mut self, values: &[Value<'_>]) -> ControlFlow<()>;

    /// Signals that a continuous query has no more rows for now.
    fn flush(&mut self) -> ControlFlow<()> {
        ControlFlow::Continue(())
    }

    /// Receives a warning from a continuous query. Other statements return theirs at the end.
    fn warn(&mut self, _warning: &Warning) {}

    /// Receives what the result of a continuous query lacks so far. Its summary has that again.
    fn lack(&mut self, _shortfall: &Shortfall) {}

    /// Returns the receiver of the warnings that a continuous query has while it computes a row.
    fn warning_sink(&self) -> WarningSink {
        Box::new(|_| ())
    }
}

/// A receiver of warnings.
pub type WarningSink = Box<dyn Fn(&Warning) + Send + Sync>;

impl<'a> Value<'a> {
    /// Returns text if the bytes are UTF-8, and a blob otherwise.
    pub(crate) fn from_bytes(bytes: &'a [u8]) -> Value<'a> {
        str::from_utf8(bytes).map_or(Value::Blob(bytes), |text| Value::Text(text.into()))
    }

    /// Returns milliseconds since the Unix epoch. Text must be in ISO 8601, and is in UTC unless it has an offset.
    pub(crate) fn as_time(&self) -> Option<i64> {
        match self {
            Value::Integer(ms) => Some(*ms),
            Value::Real(ms) => Some(*ms as i64),
            Value::Text(text) => {
                let time = time::parse(text).or_else(|| time::parse_any(text));
                time.map(jiff::Timestamp::as_millisecond).or_else(|| number::parse(text)?.as_time())
            }
            Value::Exact(ms) => ms.parse::<f64>().ok().map(|ms| ms as i64),
            Value::Null | Value::Blob(_) => None,
        }
    }

    /// Appends the value as JSON. Text that is a JSON object or array is embedded, unless its column is of type TEXT.
    pub fn write_json(&self, kind: ColumnType, out: &mut Vec<u8>) {
        // Writing to memory cannot fail.
        let _ = match self {
            Value::Null => serde_json::to_writer(out, &()),
            Value::Integer(number @ (0 | 1)) if kind == ColumnType::Boolean => {
                serde_json::to_writer(out, &(*number == 1))
            }
            Value::Integer(number) => serde_json::to_writer(out, number),
            Value::Real(f64::INFINITY) => serde_json::to_writer(out, "Infinity"),
            Value::Real(f64::NEG_INFINITY) => serde_json::to_writer(out, "-Infinity"),
            Value::Real(number) => serde_json::to_writer(out, number),
            Value::Exact(digits) => return out.extend(digits.bytes()),
            Value::Text(text) if kind != ColumnType::Text && json::is_container(text) => {
                // Valid JSON has line breaks only between tokens, and a row must stay on one line.
                return out.extend(text.bytes().filter(|byte| !matches!(byte, b'\n' | b'\r')));
            }
            Value::Text(text) => serde_json::to_writer(out, text),
            Value::Blob(bytes) => serde_json::to_writer(out, &serde_json::json!({ BASE64: base64_encode(bytes) })),
        };
    }
}

/// Appends a JSON object with one member for each column.
pub fn write_json_object<'a, 'v: 'a>(
    members: impl Iterator<Item = (&'a ResultColumn, &'a Value<'v>)>,
    out: &mut Vec<u8>,
) {
    out.push(b'{');
    for (index, (column, value)) in members.enumerate() {
        out.extend((index > 0).then_some(b','));
        Value::Text(column.name.as_str().into()).write_json(ColumnType::Text, out);
        out.push(b':');
        value.write_json(column.kind, out);
    }
    out.push(b'}');
}

impl<'a> From<ValueRef<'a>> for Value<'a> {
    fn from(value: ValueRef<'a>) -> Value<'a> {
        match value {
            ValueRef::Null => Value::Null,
            ValueRef::Integer(number) => Value::Integer(number),
            ValueRef::Real(number) => Value::Real(number),
            ValueRef::Text(bytes) => Value::from_bytes(bytes),
            ValueRef::Blob(bytes) => {
                number::exact_digits(bytes).map_or(Value::Blob(bytes), |digits| Value::Exact(digits.into()))
            }
        }
    }
}

impl<'a> From<&'a Value<'_>> for ValueRef<'a> {
    fn from(value: &'a Value<'_>) -> ValueRef<'a> {
        match value {
            Value::Null => ValueRef::Null,
            Value::Integer(number) => ValueRef::Integer(*number),
            Value::Real(number) => ValueRef::Real(*number),
            Value::Exact(digits) => ValueRef::Blob(digits.as_bytes()),
            Value::Text(text) => ValueRef::Text(text.as_bytes()),
            Value::Blob(bytes) => ValueRef::Blob(bytes),
        }
    }
}

impl From<Value<'_>> for SqliteValue {
    fn from(value: Value<'_>) -> SqliteValue {
        match value {
            Value::Null => SqliteValue::Null,
            Value::Integer(number) => SqliteValue::Integer(number),
            Value::Real(number) => SqliteValue::Real(number),
            Value::Exact(digits) => SqliteValue::Blob(digits.into_owned().into_bytes()),
            Value::Text(text) => SqliteValue::Text(text.into_owned()),
            Value::Blob(bytes) => SqliteValue::Blob(bytes.to_vec()),
        }
    }
}
