//! The layout of a copy's rows, and the SQL that reads them as they were in the records.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use rusqlite::Connection;
use rusqlite::types::{Value as SqliteValue, ValueRef};

use crate::columns::{Column, ColumnSet};
use crate::functions::math::number;
use crate::tokens::quote_name;
use crate::{ColumnType, Value, time};

/// The name of [`lookup_key`] in SQL.
pub(crate) const LOOKUP_KEY: &str = "logbus_lookup_key";

/// Returns a key that two values share if they can be equal, whether SQLite compares them as text, numbers or times.
pub(crate) fn lookup_key(value: ValueRef<'_>) -> SqliteValue {
    match number(value) {
        // Longer IDs would share a rounded key with thousands of others.
        SqliteValue::Real(real) if real.abs() < i64::MAX as f64 => SqliteValue::Real(real),
        integer @ SqliteValue::Integer(_) => integer,
        _ => match value.as_str().ok().and_then(time::parse) {
            Some(time) => SqliteValue::Text(time::canonical(time)),
            None => Value::from(value).into(),
        },
    }
}

/// Returns whether SQLite may convert a value when it stores it in a column of this type.
pub(crate) fn is_converted(value: &Value<'_>, kind: ColumnType) -> bool {
    match (value, kind) {
        (Value::Null | Value::Blob(_) | Value::Exact(_), _)
        | (_, ColumnType::Any)
        | (Value::Real(_), ColumnType::Real) => false,
        (Value::Text(_), _) => kind.is_numeric() && number(value.into()) != SqliteValue::Null,
        (Value::Integer(_), _) => !kind.is_numeric() || kind == ColumnType::Real,
        (Value::Real(real), _) => !kind.is_numeric() || real.fract() == 0.0,
    }
}

/// A column to look up, with its operator: `=`, or `IS` if NULL also matches.
pub(crate) type Key = (usize, &'static str);

/// The temporary table of a copy.
pub struct Layout {
    /// The quoted name of the table with the rows.
    pub rows: String,
    pub columns: Vec<Column>,
    /// The condition for the rows that the statement sees.
    pub filter: String,
    /// The columns that have a second, untyped column for the values that SQLite has converted.
    pub with_originals: Mutex<BTreeSet<usize>>,
}

impl Layout {
    /// Adds the original of a converted value to the row that was inserted last.
    pub(crate) fn keep_original(
        &self,
        connection: &Connection,
        column: usize,
        value: &Value<'_>,
    ) -> rusqlite::Result<()> {
        let rows = &self.rows;
        let original = self.original(column);
        if self.with_originals.lock().insert(column) {
            connection.execute_batch(&format!("ALTER TABLE {rows} ADD COLUMN {original}"))?;
        }
        let sql = format!("UPDATE {rows} SET {original} = ? WHERE {} = last_insert_rowid()", self.row_id());
        connection.prepare_cached(&sql)?.execute([ValueRef::from(value)]).map(drop)
    }

    /// Returns a query for the `used` columns and the row ID. Its parameters are a lookup key for each of the `keys`,
    /// and the row ID after which to start.
    pub(crate) fn select(&self, used: ColumnSet, keys: &[Key]) -> String {
        let value = |column| if used.contains(column) { self.value(column) } else { "NULL".to_owned() };
        let values: Vec<String> = (0..self.columns.len()).map(value).collect();
        let lookups: String =
            keys.iter().map(|(column, operator)| format!("{} {operator} ? AND ", self.key(*column))).collect();
        let (Layout { rows, filter, .. }, id) = (self, self.row_id());
        format!("SELECT {}, {id} FROM {rows} WHERE {lookups}{filter} AND {id} > ? ORDER BY {id}", values.join(", "))
    }

    /// Returns the statement that creates the index for [`Layout::select`].
    pub(crate) fn create_index(&self, keys: &[Key]) -> String {
        let name = quote_name(&format!("{} by {keys:?}", self.rows));
        let keys: Vec<String> = keys.iter().map(|(column, _)| self.key(*column)).collect();
        format!("CREATE INDEX IF NOT EXISTS {name} ON {} ({})", self.rows, keys.join(", "))
    }

    pub(crate) fn row_id(&self) -> String {
        self.unused_name("row id".to_owned())
    }

    fn original(&self, column: usize) -> String {
        self.unused_name(format!("original {column}"))
    }

    /// Returns a quoted name that no field has.
    fn unused_name(&self, mut name: String) -> String {
        while self.columns.iter().any(|column| column.name.eq_ignore_ascii_case(&name)) {
            name.push('_');
        }
        quote_name(&name)
    }

    fn key(&self, column: usize) -> String {
        format!("{LOOKUP_KEY}({})", self.value(column))
    }

    fn value(&self, column: usize) -> String {
        let name = quote_name(&self.columns[column].name);
        if self.with_originals.lock().contains(&column) {
            format!("coalesce({}, {name})", self.original(column))
        } else {
            name
        }
    }
}
