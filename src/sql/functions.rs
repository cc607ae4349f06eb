//! The SQL functions that logbus adds to SQLite, or replaces.

use std::sync::Arc;

use regex::bytes::Regex;
use rusqlite::Connection;
use rusqlite::functions::{Context, FunctionFlags};
use rusqlite::types::{Value as SqliteValue, ValueRef};

use crate::Value;
use crate::execution::Execution;
use crate::json::{self, NotJson, Step};
use logbus_ops::times::rfc3339;

/// The subtype by which SQLite's JSON functions recognize JSON text.
const JSON_SUBTYPE: u32 = b'J' as u32;

pub fn register(connection: &Connection, execution: &Arc<Execution>) -> rusqlite::Result<()> {
    let flags = FunctionFlags::SQLITE_UTF8 | FunctionFlags::SQLITE_DETERMINISTIC;
    // SQLite's own versions fail the query at the first record that is not JSON.
    for name in ["->", "->>", "json_extract"] {
        let (execution, flags) = (Arc::clone(execution), flags | FunctionFlags::SQLITE_RESULT_SUBTYPE);
        connection.create_scalar_function(name, 2, flags, move |context| {
            let Some(found) = extract(context, &execution)? else { return Ok((SqliteValue::Null, None)) };
            let is_json = name == "->" || (name == "json_extract" && found.starts_with(['{', '[']));
            let value = if is_json { Value::Text(found.into()) } else { json::to_value(found) };
            Ok((value.into(), is_json.then_some(JSON_SUBTYPE)))
        })?;
    }
    connection.create_scalar_function("regexp", 2, flags, |context| {
        let (ValueRef::Text(text) | ValueRef::Blob(text)) = context.get_raw(1) else { return Ok(None) };
        let compile =
            |pattern: ValueRef<'_>| Regex::new(pattern.as_str().map_err(|e| e.to_string())?).map_err(|e| e.to_string());
        Ok(Some(context.get_or_create_aux(0, compile)?.is_match(text)))
    })?;
    connection.create_scalar_function("epoch_ms", 1, flags, |context| Ok(Value::from(context.get_raw(0)).as_time()))?;
    connection.create_scalar_function("iso_time", 1, flags, |context| {
        Ok(Value::from(context.get_raw(0)).as_time().map(rfc3339))
    })
}

/// Applies the path in the second argument to the first.
fn extract<'a>(context: &'a Context<'_>, execution: &Execution) -> rusqlite::Result<Option<&'a str>> {
    let (ValueRef::Text(bytes) | ValueRef::Blob(bytes)) = context.get_raw(0) else { return Ok(None) };
    if context.get_raw(1) == ValueRef::Null {
        return Ok(None);
    }
    let path = context.get_or_create_aux(1, |path| match Value::from(path) {
        Value::Integer(index) => Ok(vec![Step::Item(index)]),
        Value::Text(path) => {
            json::parse_path(&path).ok_or_else(|| format!("`{path}` is not a JSON path such as $.a[0].b"))
        }
        _ => Err("a JSON path must be text or an integer".to_owned()),
    })?;
    Ok(json::text(bytes).and_then(|text| json::extract(text, &path)).unwrap_or_else(|NotJson| {
        execution.update(|tally| tally.not_json += 1);
        None
    }))
}
