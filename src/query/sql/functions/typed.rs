//! The functions that `typing` adds to a statement. The arguments of the first three are a value, the number of a
//! [`Conversion`], and a label for messages.

use std::sync::Arc;

use rusqlite::Connection;
use rusqlite::functions::{Context, FunctionFlags, SqlFnArg};
use rusqlite::types::{Assign, ToSql, Value as SqliteValue, ValueRef};

use super::JSON_SUBTYPE;
use crate::conversion::Conversion;
use crate::execution::Execution;
use crate::{Value, number};

/// Returns the converted value.
pub(crate) const CONVERT: &str = "logbus_convert";
/// Returns a blob that sorts like the converted value.
pub(crate) const SORT_KEY: &str = "logbus_sort_key";
/// Returns that blob followed by the value itself, for `min` and `max`.
pub(crate) const WITH_SORT_KEY: &str = "logbus_with_sort_key";
/// Returns the value from a result of [`WITH_SORT_KEY`].
pub(crate) const WITHOUT_SORT_KEY: &str = "logbus_without_sort_key";
/// Returns its argument, but a [`Value::Exact`] as JSON.
pub(crate) const JSON_ARGUMENT: &str = "logbus_json_argument";

/// The result of a function that usually returns its argument, which needs no copy.
enum Output {
    Unchanged(SqlFnArg),
    Changed(SqliteValue),
}

impl ToSql for Output {
    fn to_sql(&self, assign: Assign<'_>) -> rusqlite::Result<()> {
        match self {
            Output::Unchanged(argument) => argument.to_sql(assign),
            Output::Changed(value) => value.to_sql(assign),
        }
    }
}

pub(crate) fn register(
    connection: &Connection,
    flags: FunctionFlags,
    execution: &Arc<Execution>,
) -> rusqlite::Result<()> {
    let shared = Arc::clone(execution);
    connection.create_scalar_function(CONVERT, 3, flags, move |context| {
        let converted = convert(context, &Value::from(context.get_raw(0)), &shared)?;
        Ok(converted.map_or(Output::Unchanged(context.get_arg(0)), |value| Output::Changed(value.into())))
    })?;
    for (name, keeps_value) in [(SORT_KEY, false), (WITH_SORT_KEY, true)] {
        let execution = Arc::clone(execution);
        connection.create_scalar_function(name, 3, flags, move |context| {
            let value = Value::from(context.get_raw(0));
            let mut key = sort_key(convert(context, &value, &execution)?.as_ref().unwrap_or(&value));
            if let Some(key) = key.as_mut().filter(|_| keeps_value) {
                append_value(context.get_raw(0), key);
            }
            Ok(key)
        })?;
    }
    connection.create_scalar_function(WITHOUT_SORT_KEY, 1, flags, |context| {
        let ValueRef::Blob(keyed) = context.get_raw(0) else { return Ok(SqliteValue::Null) };
        Ok(appended_value(keyed).unwrap_or(Value::Null).into())
    })?;
    let with_subtypes = flags | FunctionFlags::SQLITE_SUBTYPE | FunctionFlags::SQLITE_RESULT_SUBTYPE;
    connection.create_scalar_function(JSON_ARGUMENT, 1, with_subtypes, |context| {
        Ok(match Value::from(context.get_raw(0)) {
            Value::Exact(digits) => (Output::Changed(SqliteValue::Text(digits.into_owned())), Some(JSON_SUBTYPE)),
            _ => (Output::Unchanged(context.get_arg(0)), Some(context.get_subtype(0))),
        })
    })
}

fn convert(
    context: &Context<'_>,
    value: &Value<'_>,
    execution: &Execution,
) -> rusqlite::Result<Option<Value<'static>>> {
    let conversion = usize::try_from(context.get_raw(1).as_i64()?).ok().and_then(|index| Conversion::ALL.get(index));
    let label = || context.get_raw(2).as_str().unwrap_or_default().into();
    conversion
        .ok_or(rusqlite::Error::InvalidQuery)?
        .apply(value, &label, execution)
        .map_err(|error| execution.abort(error))
}

fn sort_key(value: &Value<'_>) -> Option<Vec<u8>> {
    let mut key = Vec::with_capacity(32);
    let bytes = match value {
        Value::Null => return None,
        Value::Real(real) if real.is_nan() => return None,
        Value::Text(text) => text.as_bytes(),
        Value::Blob(bytes) => bytes,
        number => {
            key.push(0);
            number::write_sort_key(number, &mut key);
            return Some(key);
        }
    };
    key.push(1);
    key.extend_from_slice(bytes);
    key.extend([0, 0]);
    Some(key)
}

/// Appends a value, its type and the position at which it starts.
fn append_value(value: ValueRef<'_>, key: &mut Vec<u8>) {
    let start = key.len() as u64;
    match value {
        ValueRef::Null => {}
        ValueRef::Integer(integer) => key.extend(integer.to_be_bytes().into_iter().chain(*b"i")),
        ValueRef::Real(real) => key.extend(real.to_be_bytes().into_iter().chain(*b"r")),
        ValueRef::Text(bytes) => key.extend(bytes.iter().chain(b"t")),
        ValueRef::Blob(bytes) => key.extend(bytes.iter().chain(b"b")),
    }
    key.extend(start.to_be_bytes());
}

fn appended_value(keyed: &[u8]) -> Option<Value<'_>> {
    let (rest, start) = keyed.split_last_chunk()?;
    let (kind, bytes) = rest.get(usize::try_from(u64::from_be_bytes(*start)).ok()?..)?.split_last()?;
    Some(Value::from(match kind {
        b'i' => ValueRef::Integer(i64::from_be_bytes(bytes.try_into().ok()?)),
        b'r' => ValueRef::Real(f64::from_be_bytes(bytes.try_into().ok()?)),
        b't' => ValueRef::Text(bytes),
        _ => ValueRef::Blob(bytes),
    }))
}
