//! Bounds the time of SQLite's functions whose work grows with the product of their arguments' sizes. SQLite cannot
//! interrupt a call, so one of them could otherwise outlast a statement's time limit by minutes.

use std::sync::Arc;

use parking_lot::Mutex;
use rusqlite::functions::FunctionFlags;
use rusqlite::limits::Limit;
use rusqlite::types::{Value, ValueRef};
use rusqlite::{Connection, params_from_iter};

use crate::SqlError;
use crate::execution::Execution;

/// Maximum product of the sizes of the first two arguments.
pub(crate) const MAX_WORK: usize = 100_000_000;
/// The functions, with their numbers of arguments.
const FUNCTIONS: &[(&str, usize)] = &[
    ("glob", 2),
    ("instr", 2),
    ("json_patch", 2),
    ("jsonb_patch", 2),
    ("like", 2),
    ("like", 3),
    ("ltrim", 2),
    ("replace", 3),
    ("rtrim", 2),
    ("trim", 2),
    ("unhex", 2),
];

/// Replaces each function with one that checks the limits, and then calls the original on another connection.
pub(crate) fn register(connection: &Connection, execution: &Arc<Execution>) -> rusqlite::Result<()> {
    let originals = Connection::open_in_memory()?;
    originals.set_limit(Limit::SQLITE_LIMIT_LENGTH, connection.limit(Limit::SQLITE_LIMIT_LENGTH)?)?;
    let originals = Arc::new(Mutex::new(originals));
    let flags = FunctionFlags::SQLITE_UTF8 | FunctionFlags::SQLITE_DETERMINISTIC;
    for &(name, count) in FUNCTIONS {
        let originals = Arc::clone(&originals);
        let execution = Arc::clone(execution);
        let sql = format!("SELECT \"{name}\"({})", vec!["?"; count].join(", "));
        connection.create_scalar_function(name, count as i32, flags, move |context| -> rusqlite::Result<Value> {
            execution.check().map_err(|error| execution.abort(error))?;
            if size(context.get_raw(0)).saturating_mul(size(context.get_raw(1))) > MAX_WORK {
                return Err(execution.abort(SqlError::LimitExceeded(format!("the arguments of {name} are too large"))));
            }
            let arguments = params_from_iter((0..count).map(|index| context.get_raw(index)));
            originals.lock().prepare_cached(&sql)?.query_row(arguments, |row| row.get(0))
        })?;
    }
    Ok(())
}

fn size(value: ValueRef<'_>) -> usize {
    if let ValueRef::Text(bytes) | ValueRef::Blob(bytes) = value { bytes.len() } else { 1 }
}
