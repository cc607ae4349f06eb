//! A virtual table over a copy. It is slower than the copy's view, but returns values unconverted, and finds text by a
//! number through an index. A lookup returns candidates, and SQLite applies the statement's own comparison to them.

// See `vtab`.
#![allow(unsafe_code)]

use std::borrow::Cow;
use std::collections::VecDeque;
use std::ffi::{CStr, CString, c_int};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use parking_lot::Mutex;
use rusqlite::types::{Value as SqliteValue, ValueRef};
use rusqlite::vtab::IndexConstraintOp::{SQLITE_INDEX_CONSTRAINT_EQ, SQLITE_INDEX_CONSTRAINT_IS};
use rusqlite::vtab::{
    Context, Filters, IndexInfo, Module, VTab, VTabConnection, VTabCursor, sqlite3_vtab, sqlite3_vtab_cursor,
};
use rusqlite::{CachedStatement, Connection, Error, Result};

use super::layout::{Key, Layout, lookup_key};
use crate::Value;
use crate::columns::ColumnSet;

/// The planner's estimates, which are those that SQLite has for a table without statistics.
const SCAN_ROWS: i64 = 1 << 20;
const LOOKUP_ROWS: i64 = 10;
/// Size of the rows that a cursor reads ahead.
const PAGE_BYTES: usize = 4 << 10;

/// The state that a copy shares with its virtual table.
pub struct Reader {
    pub layout: Layout,
    /// The used columns and the lookup columns of each candidate scan. SQLite refers to them by index.
    scans: Mutex<Vec<(ColumnSet, Vec<Key>)>>,
}

impl Reader {
    pub(crate) fn new(layout: Layout) -> Arc<Reader> {
        Arc::new(Reader { layout, scans: Mutex::default() })
    }

    /// Replaces the virtual table of this name.
    pub(crate) fn register(self: &Arc<Reader>, connection: &Connection, name: &str) -> Result<()> {
        const MODULE: Module<VirtualTable> = Module::eponymous_only_module();
        connection.create_module(name, &MODULE, Some(AssertUnwindSafe(Arc::clone(self))))
    }

    /// Returns the statement that creates the index for a line of `EXPLAIN QUERY PLAN`, if that is a lookup in this copy.
    pub(crate) fn index_for(&self, line: &str) -> Option<String> {
        let (scan, rest) = line.rsplit_once("VIRTUAL TABLE INDEX ")?.1.split_once(':')?;
        let (_, keys) = self.scans.lock().get(scan.parse::<usize>().ok()?)?.clone();
        (rest.starts_with(&self.layout.rows) && !keys.is_empty()).then(|| self.layout.create_index(&keys))
    }
}

#[repr(C)]
struct VirtualTable {
    base: sqlite3_vtab,
    reader: Arc<Reader>,
    connection: Connection,
}

// SAFETY: SQLite uses `base` only on the thread that has the connection.
unsafe impl Send for VirtualTable {}

// SAFETY: `base` is the first field of a `repr(C)` struct.
unsafe impl VTab for VirtualTable {
    type Aux = AssertUnwindSafe<Arc<Reader>>;
    type Cursor<'a> = VirtualCursor<'a>;

    fn connect(
        owner: &mut VTabConnection,
        aux: Option<&Self::Aux>,
        _: &str,
        _: &str,
        _: &str,
        _: &[&str],
    ) -> Result<(Cow<'static, CStr>, VirtualTable)> {
        let reader = Arc::clone(&aux.ok_or(Error::InvalidQuery)?.0);
        // SAFETY: SQLite disconnects its virtual tables before it closes, and this wrapper does not close the handle.
        let connection = unsafe { Connection::from_handle(owner.handle()) }?;
        let declaration = CString::new(crate::vtab::declaration(&reader.layout.columns))?;
        Ok((declaration.into(), VirtualTable { base: sqlite3_vtab::default(), reader, connection }))
    }

    fn best_index(&self, info: &mut IndexInfo) -> Result<bool> {
        let constraints: Vec<_> = info.constraints().map(|c| (c.column(), c.operator(), c.is_usable())).collect();
        let mut keys = Vec::new();
        let mut rows = SCAN_ROWS;
        for (index, constraint) in constraints.into_iter().enumerate() {
            let key = match constraint {
                (column @ 0.., SQLITE_INDEX_CONSTRAINT_EQ, true) => (column as usize, "="),
                (column @ 0.., SQLITE_INDEX_CONSTRAINT_IS, true) => (column as usize, "IS"),
                _ => continue,
            };
            let is_join = info.rhs_value(index)?.is_none() && !info.is_in_constraint(index)?;
            let collation = info.collation(index)?;
            if is_join && ["BINARY", crate::time::COLLATION].iter().any(|known| collation.eq_ignore_ascii_case(known)) {
                keys.push(key);
                info.constraint_usage(index).set_argv_index(keys.len() as c_int);
                rows = (rows - 1).clamp(1, LOOKUP_ROWS);
            }
        }
        info.set_estimated_cost(rows as f64);
        info.set_estimated_rows(rows);
        let mut scans = self.reader.scans.lock();
        info.set_idx_num(scans.len() as c_int);
        scans.push((ColumnSet(info.col_used()), keys));
        info.set_idx_str(&self.reader.layout.rows).map(|()| true)
    }

    fn open(&self) -> Result<VirtualCursor<'_>> {
        Ok(VirtualCursor {
            base: sqlite3_vtab_cursor::default(),
            table: self,
            selects: Vec::new(),
            current: 0,
            page: VecDeque::new(),
            has_more: false,
        })
    }
}

#[repr(C)]
struct VirtualCursor<'a> {
    base: sqlite3_vtab_cursor,
    table: &'a VirtualTable,
    /// The statement of each scan so far. With `OR`, one cursor alternates between several.
    selects: Vec<(c_int, CachedStatement<'a>)>,
    current: usize,
    /// The current row and those after it, each with its ID.
    page: VecDeque<(i64, Vec<SqliteValue>)>,
    has_more: bool,
}

impl VirtualCursor<'_> {
    fn read_page(&mut self, after: i64) -> Result<()> {
        let select = &mut self.selects[self.current].1;
        let count = self.table.reader.layout.columns.len();
        let last = select.parameter_count();
        select.raw_bind_parameter::<usize, _>(last, after)?;
        let mut rows = select.raw_query();
        let mut bytes = 0;
        self.page.clear();
        while bytes < PAGE_BYTES
            && let Some(row) = rows.next()?
        {
            let mut values = Vec::with_capacity(count);
            for column in 0..count {
                let value = row.get_ref(column)?;
                bytes += size_of::<SqliteValue>() + value.as_bytes().map_or(0, <[u8]>::len);
                values.push(Value::from(value).into());
            }
            self.page.push_back((row.get(count)?, values));
        }
        self.has_more = bytes >= PAGE_BYTES;
        Ok(())
    }
}

// SAFETY: `base` is the first field of a `repr(C)` struct.
unsafe impl VTabCursor for VirtualCursor<'_> {
    fn filter(&mut self, scan: c_int, _: Option<&CStr>, arguments: &Filters<'_>) -> Result<()> {
        self.current = self.selects.iter().position(|(other, _)| *other == scan).unwrap_or(self.selects.len());
        if self.current == self.selects.len() {
            let VirtualTable { reader, connection, .. } = self.table;
            let (used, keys) = reader.scans.lock().get(scan as usize).cloned().ok_or(Error::InvalidQuery)?;
            // A correlated subquery opens a cursor for each outer row.
            self.selects.push((scan, connection.prepare_cached(&reader.layout.select(used, &keys))?));
        }
        for (parameter, value) in (1..).zip(arguments.iter()) {
            self.selects[self.current].1.raw_bind_parameter::<usize, _>(parameter, lookup_key(value))?;
        }
        self.read_page(i64::MIN)
    }

    fn next(&mut self) -> Result<()> {
        match self.page.pop_front() {
            Some((id, _)) if self.page.is_empty() && self.has_more => self.read_page(id),
            _ => Ok(()),
        }
    }

    fn eof(&self) -> bool {
        self.page.is_empty()
    }

    fn column(&self, context: &mut Context, index: c_int) -> Result<()> {
        let value = self.page.front().and_then(|(_, values)| values.get(index as usize));
        context.set_result(value.map_or(ValueRef::Null, ValueRef::from))
    }

    fn rowid(&self) -> Result<i64> {
        Ok(self.page.front().map_or(0, |(id, _)| *id))
    }
}
