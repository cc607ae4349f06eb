//! The SQLite virtual table for a topic.

// The traits are unsafe because SQLite requires its base struct at the start of each type. `repr(C)` ensures that.
#![allow(unsafe_code)]

use std::borrow::Cow;
use std::cell::RefCell;
use std::ffi::{CStr, CString, c_int};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use rusqlite::fallible_streaming_iterator::FallibleStreamingIterator as _;
use rusqlite::types::ValueRef;
use rusqlite::vtab::{
    Context, Filters, IndexConstraintOp, IndexInfo, Module, VTab, VTabConnection, VTabCursor, sqlite3_vtab,
    sqlite3_vtab_cursor,
};
use rusqlite::{Connection, Result};

use crate::Value;
use crate::bounds::{Bounds, Comparison};
use crate::columns::{Column, ColumnSet};
use crate::cursor::Cursor;
use crate::table::{Scan, TopicTable};

/// Any scan is so costly that the planner prefers a topic as the outer loop of a join.
const SCAN_ROWS: i64 = 100_000_000;

/// Makes a table available under its name. `id` identifies its scans in query plans.
pub(crate) fn register(connection: &Connection, table: &Arc<TopicTable>, id: usize) -> Result<()> {
    const MODULE: Module<VirtualTable> = Module::eponymous_only_module();
    connection.create_module(table.name.as_str(), &MODULE, Some(AssertUnwindSafe((Arc::clone(table), id))))
}

/// Returns the table ID and the scan index that a line of `EXPLAIN QUERY PLAN` refers to.
pub(crate) fn parse_plan_line(line: &str) -> Option<(usize, usize)> {
    let (scan, rest) = line.rsplit_once("VIRTUAL TABLE INDEX ")?.1.split_once(":topic ")?;
    Some((rest.split(' ').next()?.parse().ok()?, scan.parse().ok()?))
}

/// Returns the statement that declares a virtual table's columns.
pub(crate) fn declaration(columns: &[Column]) -> String {
    let define = |column: &Column| column.define(column.is_hidden());
    format!("CREATE TABLE x({})", columns.iter().map(define).collect::<Vec<_>>().join(", "))
}

#[repr(C)]
struct VirtualTable {
    base: sqlite3_vtab,
    table: Arc<TopicTable>,
    id: usize,
}

// SAFETY: SQLite uses `base` only on the thread that has the connection.
unsafe impl Send for VirtualTable {}

// SAFETY: `base` is the first field of a `repr(C)` struct.
unsafe impl VTab for VirtualTable {
    type Aux = AssertUnwindSafe<(Arc<TopicTable>, usize)>;
    type Cursor<'a> = VirtualCursor<'a>;

    fn connect(
        _: &mut VTabConnection,
        aux: Option<&Self::Aux>,
        _: &str,
        _: &str,
        _: &str,
        _: &[&str],
    ) -> Result<(Cow<'static, CStr>, VirtualTable)> {
        let (table, id) = aux.ok_or(rusqlite::Error::InvalidQuery)?.0.clone();
        let declaration = CString::new(declaration(&table.columns))?;
        Ok((declaration.into(), VirtualTable { base: sqlite3_vtab::default(), table, id }))
    }

    fn best_index(&self, info: &mut IndexInfo) -> Result<bool> {
        let used = ColumnSet(info.col_used());
        let mut scan = Scan { used, conditions: Vec::new(), bounds: Bounds::ALL, join_columns: Vec::new() };
        let constraints: Vec<_> =
            info.constraints().map(|c| (c.column(), comparison(&c.operator()), c.is_usable())).collect();
        for (index, constraint) in constraints.into_iter().enumerate() {
            let (column @ 0.., Some(comparison), is_usable) = constraint else { continue };
            let column = column as usize;
            let literal = info.rhs_value(index)?.map(Value::from);
            match literal {
                // Rows that fail an unusable constraint are still needed, as with the left table's in a LEFT JOIN's ON.
                Some(value) if is_usable => scan.bounds.narrow(column, comparison, &[value]),
                None if comparison == Comparison::Equal && !info.is_in_constraint(index)? => {
                    scan.join_columns.push(column)
                }
                _ => {}
            }
            if is_usable && Bounds::applies_to(column) {
                scan.conditions.push((column, comparison, info.set_in_constraint(index, true)?));
                info.constraint_usage(index).set_argv_index(scan.conditions.len() as c_int);
            }
        }
        // Conditions save so little that the planner never splits an OR into several scans.
        info.set_estimated_cost((SCAN_ROWS - scan.conditions.len() as i64) as f64);
        info.set_estimated_rows(SCAN_ROWS);
        let mut scans = self.table.scans.lock();
        info.set_idx_num(scans.len() as c_int);
        scans.push(scan);
        info.set_idx_str(&format!("topic {}", self.id)).map(|()| true)
    }

    fn open(&self) -> Result<VirtualCursor<'_>> {
        Ok(VirtualCursor { base: sqlite3_vtab_cursor::default(), table: &self.table, cursor: RefCell::default() })
    }
}

fn comparison(operator: &IndexConstraintOp) -> Option<Comparison> {
    Some(match operator {
        IndexConstraintOp::SQLITE_INDEX_CONSTRAINT_EQ => Comparison::Equal,
        IndexConstraintOp::SQLITE_INDEX_CONSTRAINT_GT => Comparison::Greater,
        IndexConstraintOp::SQLITE_INDEX_CONSTRAINT_GE => Comparison::GreaterOrEqual,
        IndexConstraintOp::SQLITE_INDEX_CONSTRAINT_LT => Comparison::Less,
        IndexConstraintOp::SQLITE_INDEX_CONSTRAINT_LE => Comparison::LessOrEqual,
        _ => return None,
    })
}

#[repr(C)]
struct VirtualCursor<'a> {
    base: sqlite3_vtab_cursor,
    table: &'a TopicTable,
    cursor: RefCell<Option<Cursor<'a>>>,
}

// SAFETY: `base` is the first field of a `repr(C)` struct.
unsafe impl VTabCursor for VirtualCursor<'_> {
    fn filter(&mut self, index: c_int, _: Option<&CStr>, arguments: &Filters<'_>) -> Result<()> {
        let scan = self.table.scans.lock().get(index as usize).cloned().ok_or(rusqlite::Error::InvalidQuery)?;
        let mut bounds = Bounds::ALL;
        for (index, ((column, comparison, is_list), value)) in
            scan.conditions.into_iter().zip(arguments.iter()).enumerate()
        {
            let values = if is_list { list(arguments, index)? } else { vec![Value::from(value)] };
            bounds.narrow(column, comparison, &values);
        }
        let cursor = Cursor::open(self.table, &bounds, scan.used).map_err(|error| self.table.execution.abort(error))?;
        *self.cursor.get_mut() = Some(cursor);
        self.next()
    }

    fn next(&mut self) -> Result<()> {
        let Some(cursor) = self.cursor.get_mut() else { return Ok(()) };
        cursor.advance().map(drop).map_err(|error| self.table.execution.abort(error))
    }

    fn eof(&self) -> bool {
        self.cursor.borrow().as_ref().is_none_or(Cursor::is_at_end)
    }

    fn column(&self, context: &mut Context, index: c_int) -> Result<()> {
        let mut cursor = self.cursor.borrow_mut();
        let value = cursor.as_mut().map_or(Ok(Value::Null), |cursor| cursor.column(index as usize));
        let value = value.map_err(|error| self.table.execution.abort(error))?;
        context.set_result(ValueRef::from(&value))
    }

    fn rowid(&self) -> Result<i64> {
        let (partition, offset) = self.cursor.borrow().as_ref().and_then(Cursor::position).unwrap_or_default();
        Ok(i64::from(partition) << 48 ^ offset)
    }
}

/// Returns the values of an `IN` list. Those that are not integers become NULL, which narrows nothing.
fn list(arguments: &Filters<'_>, index: usize) -> Result<Vec<Value<'static>>> {
    let mut items = arguments.in_values(index)?;
    let mut values = Vec::new();
    while let Some(item) = items.next()? {
        values.push(ValueRef::from(item).as_i64().map_or(Value::Null, Value::Integer));
    }
    Ok(values)
}
