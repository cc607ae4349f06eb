//! The SQL functions that logbus adds to SQLite, or replaces.

pub(crate) mod math;
mod percentile;
mod regexp;
pub mod typed;

use std::sync::Arc;

use rusqlite::Connection;
use rusqlite::functions::{Context, FunctionFlags};
use rusqlite::types::{Value as SqliteValue, ValueRef};

use crate::conversion::{describe_value, may_be_time};
use crate::copies::layout::{LOOKUP_KEY, lookup_key};
use crate::execution::Execution;
use crate::json::{self, NotJson, Step};
use crate::{Value, number, time};
use logbus_ops::times::rfc3339;

/// The subtype by which SQLite's JSON functions recognize JSON text.
const JSON_SUBTYPE: u32 = b'J' as u32;

pub(crate) fn register(connection: &Connection, execution: &Arc<Execution>) -> rusqlite::Result<()> {
    let flags = FunctionFlags::SQLITE_UTF8 | FunctionFlags::SQLITE_DETERMINISTIC;
    // SQLite's own versions fail the query at the first record that is not JSON.
    for name in ["->", "->>", "json_extract"] {
        let execution = Arc::clone(execution);
        let flags = flags | FunctionFlags::SQLITE_RESULT_SUBTYPE;
        connection.create_scalar_function(name, 2, flags, move |context| {
            let Some(found) = extract(context, &execution)? else { return Ok((SqliteValue::Null, None)) };
            let found = if name == "->" { found } else { execution.schemas.unwrap_scalar(found) };
            let is_json = name == "->" || (name == "json_extract" && found.starts_with(['{', '[']));
            let value = if is_json { Value::Text(found.into()) } else { json::to_value(found) };
            Ok((value.into(), is_json.then_some(JSON_SUBTYPE)))
        })?;
    }
    regexp::register(connection, flags, Arc::clone(execution))?;
    // SQLite has these only with build flags, which `cargo install --git` and dependent crates do not set.
    math::register(connection, flags)?;
    let for_errors = Arc::clone(execution);
    percentile::register(
        connection,
        flags,
        execution.engine.limits,
        &(Arc::new(move |error| for_errors.abort(error)) as _),
    )?;
    connection.create_scalar_function(LOOKUP_KEY, 1, flags, |context| Ok(lookup_key(context.get_raw(0))))?;
    typed::register(connection, flags, execution)?;
    connection.create_collation(time::COLLATION, time::compare)?;
    connection.create_scalar_function("to_number", 1, flags, |context| {
        Ok(SqliteValue::from(match Value::from(context.get_raw(0)) {
            Value::Text(text) => number::parse(&text).unwrap_or(Value::Null),
            Value::Blob(_) => Value::Null,
            number => number,
        }))
    })?;
    let for_tally = Arc::clone(execution);
    connection.create_scalar_function("epoch_ms", 1, flags, move |context| {
        let value = Value::from(context.get_raw(0));
        let time = value.as_time();
        if time.is_none() && may_be_time(&value) {
            for_tally.update(|tally| tally.not_time.add(|| describe_value(&value)));
        }
        Ok(time)
    })?;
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
        Value::Integer(index) => Ok((vec![Step::Item(index)], None)),
        Value::Text(path) => {
            let steps =
                json::parse_path(&path).ok_or_else(|| format!("`{path}` is not a JSON path such as $.a[0].b"))?;
            Ok((steps, json::parse_short_path(&path)))
        }
        _ => Err("a JSON path must be text or an integer".to_owned()),
    })?;
    let at = |text, steps| json::extract_through(text, steps, &|object| execution.schemas.wrapped(object));
    let found = json::text(bytes).and_then(|text| match (at(text, &path.0)?, &path.1) {
        (None, Some(nested)) => at(text, nested),
        (found, _) => Ok(found),
    });
    Ok(found.unwrap_or_else(|NotJson| {
        execution.update(|tally| tally.not_json.add(|| describe_value(&Value::from_bytes(bytes))));
        None
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks that our functions and SQLite's give the same rows, or that both fail. Returns the number of rows.
    fn compare(statements: &[String]) -> usize {
        let [ours, sqlites] = [(); 2].map(|()| Connection::open_in_memory().unwrap());
        let abort: percentile::Abort = Arc::new(|error| rusqlite::Error::ModuleError(error.to_string()));
        math::register(&ours, FunctionFlags::default()).unwrap();
        percentile::register(&ours, FunctionFlags::default(), None, &abort).unwrap();
        let run = |connection: &Connection, sql: &str| {
            let mut statement = connection.prepare(sql).unwrap();
            let rows = statement.query_map([], |row| {
                Ok(match row.get_ref(0)? {
                    ValueRef::Real(number) => format!("{number:.12e}"),
                    other => format!("{other:?}"),
                })
            });
            rows.unwrap().collect::<Result<Vec<_>, _>>().ok()
        };
        let check = |sql: &String| {
            let rows = run(&ours, sql);
            assert_eq!(rows, run(&sqlites, sql), "{sql}");
            rows.map_or(0, |rows| rows.len())
        };
        statements.iter().map(check).sum()
    }

    #[test]
    fn math_functions_agree_with_sqlites() {
        let inputs = [
            "NULL",
            "0",
            "1",
            "-1",
            "0.5",
            "-2.5",
            "100",
            "9007199254740993",
            "1e999",
            "' 7 '",
            "'2.5'",
            "'inf'",
            "'3x'",
            "x'31'",
        ];
        let mut statements = vec!["SELECT pi()".to_owned()];
        for x in inputs {
            statements.extend(math::ROUNDING.iter().chain(math::UNARY).map(|(name, _)| format!("SELECT {name}({x})")));
            for (name, _) in math::BINARY {
                statements.extend(inputs.map(|y| format!("SELECT {name}({x}, {y})")));
            }
        }
        assert_eq!(compare(&statements), statements.len());
    }

    #[test]
    fn percentiles_agree_with_sqlites_as_aggregates_and_over_windows() {
        let mut statements = Vec::new();
        for call in [
            "median(x)",
            "percentile(x, 95)",
            "percentile(x, 101)",
            "percentile(x, x)",
            "percentile_cont(x, 0.3)",
            "percentile_cont(x, 1)",
            "percentile_disc(x, 0.6)",
        ] {
            for rows in ["(5), (NULL), (1.5), (9), (5), (-3), (2)", "(NULL)", "(1), ('2')", "(1e999)"] {
                for window in
                    ["", "OVER ()", "OVER (ROWS 2 PRECEDING)", "OVER (ROWS BETWEEN 1 FOLLOWING AND 3 FOLLOWING)"]
                {
                    statements.push(format!("WITH t(x) AS (VALUES {rows}) SELECT {call} {window} FROM t"));
                }
            }
        }
        assert!(compare(&statements) > 100, "the valid calls return rows");
    }
}
