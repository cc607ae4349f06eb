//! Copies topics into temporary tables, so that a query reads each of them once.
//!
//! SQLite builds no index over a virtual table, and would scan the inner topic of a join again for every outer row. A
//! copy has the columns and ranges that the query needs, and hides the virtual table behind a view of the same name.
//! If the view would change a value or miss an index, `reader` takes its place.

mod latest;
pub mod layout;
mod newest;
mod reader;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use rusqlite::types::ValueRef;

use self::latest::copy_latest;
use self::layout::{Layout, is_converted};
use self::reader::Reader;
use crate::bounds::Bounds;
use crate::columns::{self, ColumnSet};
use crate::cursor::Cursor;
use crate::database::Database;
use crate::table::TopicTable;
use crate::table_ref::View;
use crate::tokens::quote_name;
use crate::{Result, Value, vtab};
use logbus_model::CollectRows as _;

/// A line of `EXPLAIN QUERY PLAN`.
#[derive(Debug)]
pub(crate) struct PlanNode {
    id: i64,
    parent: i64,
    detail: String,
}

impl PlanNode {
    /// Returns the table ID and the scan index, if the node scans a topic.
    pub fn scan(&self) -> Option<(usize, usize)> {
        vtab::parse_plan_line(&self.detail)
    }

    fn is_loop(&self) -> bool {
        ["SCAN ", "SEARCH ", "MULTI-INDEX OR"].iter().any(|prefix| self.detail.starts_with(prefix))
    }

    fn repeats_children(&self) -> bool {
        ["CORRELATED ", "RECURSIVE STEP", "MULTI-INDEX OR"].iter().any(|prefix| self.detail.starts_with(prefix))
    }
}

pub(crate) fn query_plan(database: &Database, sql: &str) -> Result<Vec<PlanNode>> {
    let mut nodes = Vec::new();
    let _ = database.prepare(&format!("EXPLAIN QUERY PLAN {sql}"))?.for_each_row(&mut |row| {
        if let [Value::Integer(id), Value::Integer(parent), _, Value::Text(detail)] = row {
            nodes.push(PlanNode { id: *id, parent: *parent, detail: detail.to_string() });
        }
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(nodes)
}

/// Returns the tables that a plan scans more than once, and the tables that are joined with them.
fn tables_to_copy(plan: &[PlanNode]) -> BTreeSet<usize> {
    let by_id: BTreeMap<i64, &PlanNode> = plan.iter().map(|node| (node.id, node)).to_map();
    let mut seen = BTreeSet::new();
    let mut tables = BTreeSet::new();
    for (position, node) in plan.iter().enumerate() {
        let Some((table, _)) = node.scan() else { continue };
        let outer: Vec<&PlanNode> =
            plan[..position].iter().filter(|other| other.parent == node.parent && other.is_loop()).collect();
        let mut ancestors = std::iter::successors(by_id.get(&node.parent), |node| by_id.get(&node.parent));
        if !seen.insert(table) || !outer.is_empty() || ancestors.any(|node| node.repeats_children()) {
            tables.insert(table);
            tables.extend(outer.iter().filter_map(|node| node.scan()).map(|(table, _)| table));
        }
    }
    tables
}

/// Returns whether a plan reads a copy's view for each outer row without an index on a column that it joins on.
/// SQLite does that if the types of the two sides differ, or if it prefers an index on a filter.
fn misses_index(table: &TopicTable, plan: &[PlanNode]) -> bool {
    let scans = table.scans.lock();
    let joined = scans.iter().flat_map(|scan| &scan.join_columns).filter_map(|index| table.columns.get(*index));
    let lookups: BTreeSet<String> = joined.map(|column| format!("{}=?", column.name)).to_set();
    // The loop over a materialized view has only its alias, so any loop may be the one.
    let is_materialized = plan.iter().any(|node| node.detail.strip_prefix("MATERIALIZE ") == Some(&table.name));
    let rows = format!("rows of {} ", table.name);
    let parent = |node: &PlanNode| plan.iter().find(|other| other.id == node.parent);
    let is_repeated = |position: usize, node: &PlanNode| {
        plan[..position].iter().any(|other| other.parent == node.parent && other.is_loop())
            || std::iter::successors(parent(node), |node| parent(node)).any(PlanNode::repeats_children)
    };
    !lookups.is_empty()
        && plan.iter().enumerate().any(|(position, node)| {
            node.is_loop()
                && (is_materialized || format!("{} ", node.detail).contains(&rows))
                && !lookups.iter().any(|lookup| node.detail.contains(lookup))
                && is_repeated(position, node)
        })
}

/// Returns whether each row of the result comes from a single record, as far as joins and subqueries go.
pub(crate) fn has_only_outer_scans(plan: &[PlanNode]) -> bool {
    let is_subquery = |id: i64| plan.iter().any(|node| node.id == id && node.detail.contains("SUBQUERY"));
    let is_inner =
        |node: &PlanNode| node.detail.starts_with("RIGHT-JOIN") || node.scan().is_some() && is_subquery(node.parent);
    tables_to_copy(plan).is_empty() && !plan.iter().any(is_inner)
}

/// Copies tables until the query scans no topic twice, and returns their IDs.
pub(crate) fn copy_tables(database: &Database, sql: &str) -> Result<BTreeSet<usize>> {
    let mut copied: BTreeMap<usize, Copy<'_>> = BTreeMap::new();
    loop {
        let plan = query_plan(database, sql)?;
        if let Some(copy) = copied.values_mut().find(|copy| copy.has_view && misses_index(copy.table, &plan)) {
            copy.replace_view()?;
            continue;
        }
        let latest = (0..database.tables.len()).filter(|id| database.tables[*id].view == View::Latest);
        let candidates = latest.chain(tables_to_copy(&plan)).filter(|id| !copied.contains_key(id));
        // With the smaller side of a join copied, the planner usually makes the larger one the outer loop.
        let smallest = candidates
            .filter_map(|id| Some((database.tables.get(id)?, id)))
            .min_by_key(|(table, _)| table.snapshot.size());
        let Some((table, id)) = smallest else {
            for copy in copied.values() {
                let mut indexes = plan.iter().filter_map(|node| copy.reader.index_for(&node.detail));
                database.trusted(|connection| indexes.try_for_each(|sql| connection.execute_batch(&sql)))?;
            }
            return Ok(copied.into_keys().to_set());
        };
        let copy = if table.view == View::Latest {
            copy_latest(database, table)?
        } else {
            let mut copy = Copy::create(database, table, table.used(), "1")?;
            copy.load_if(&literal_bounds(table, id, &plan), &mut |_| Ok(true))?;
            copy
        };
        if copy.has_view {
            index_join_columns(database, table)?;
        }
        copied.insert(id, copy);
    }
}

/// Returns bounds that cover all scans of a table in a plan.
pub(crate) fn literal_bounds(table: &TopicTable, id: usize, plan: &[PlanNode]) -> Bounds {
    let scans = table.scans.lock();
    let chosen = plan.iter().filter_map(PlanNode::scan).filter(|(table, _)| *table == id);
    chosen.filter_map(|(_, scan)| Some(scans.get(scan)?.bounds.clone())).reduce(Bounds::union).unwrap_or(Bounds::ALL)
}

fn index_join_columns(database: &Database, table: &TopicTable) -> Result<()> {
    // SQLite creates indexes by itself for joins, but not for every correlated subquery.
    let keys: BTreeSet<Vec<usize>> = table.scans.lock().iter().map(|scan| scan.join_columns.clone()).to_set();
    for (number, key) in keys.iter().filter(|key| !key.is_empty()).enumerate() {
        let columns: Vec<String> =
            key.iter().filter_map(|index| Some(quote_name(&table.columns.get(*index)?.name))).collect();
        let index = quote_name(&format!("{} index {number}", table.name));
        let sql = format!("CREATE INDEX {index} ON {} ({})", rows_table(table), columns.join(", "));
        database.trusted(|connection| connection.execute_batch(&sql))?;
    }
    Ok(())
}

/// Returns the quoted name of the table that holds a copy's rows.
pub(crate) fn rows_table(table: &TopicTable) -> String {
    quote_name(&format!("rows of {}", table.name))
}

/// A temporary table with some columns of a topic.
pub(crate) struct Copy<'a> {
    database: &'a Database,
    table: &'a TopicTable,
    used: ColumnSet,
    insert: String,
    reader: Arc<Reader>,
    /// Whether the statement reads the view, and not the reader.
    has_view: bool,
}

impl<'a> Copy<'a> {
    /// Creates the table, and the view that takes the topic's place. `filter` is the view's condition.
    pub fn create(database: &'a Database, table: &'a TopicTable, used: ColumnSet, filter: &str) -> Result<Copy<'a>> {
        let definitions: Vec<String> = table.columns.iter().map(|column| column.define(false)).collect();
        let rows = rows_table(table);
        let view = quote_name(&table.name);
        let visible = table.visible_columns();
        let layout = Layout {
            rows: rows.clone(),
            columns: table.columns.clone(),
            filter: filter.to_owned(),
            with_originals: Default::default(),
        };
        let id = layout.row_id();
        database.trusted(|connection| {
            connection.execute_batch(&format!(
                "CREATE TEMP TABLE {rows} ({}, {id} INTEGER PRIMARY KEY);
                 CREATE TEMP VIEW {view} AS SELECT {visible} FROM {rows} WHERE {filter}",
                definitions.join(", ")
            ))
        })?;
        // An INSERT needs at least one column.
        let used = used.with(columns::PARTITION);
        let names: Vec<String> = table.columns_in(used).map(|(_, column)| quote_name(&column.name)).collect();
        let insert =
            format!("INSERT INTO {rows} ({}) VALUES ({})", names.join(", "), vec!["?"; names.len()].join(", "));
        Ok(Copy { database, table, used, insert, reader: Reader::new(layout), has_view: true })
    }

    /// Puts the reader in the view's place.
    fn replace_view(&mut self) -> Result<()> {
        self.has_view = false;
        self.database.trusted(|connection| {
            connection.execute_batch(&format!("DROP VIEW {}", quote_name(&self.table.name)))?;
            self.reader.register(connection, &self.table.name)
        })
    }

    /// Inserts the records for which `keep` returns true.
    pub fn load_if(&mut self, bounds: &Bounds, keep: &mut dyn FnMut(&mut Cursor<'_>) -> Result<bool>) -> Result<()> {
        self.insert_each(&mut Cursor::open(self.table, bounds, self.used)?, &mut |cursor| {
            while cursor.advance()? {
                if keep(cursor)? {
                    return Ok(true);
                }
            }
            Ok(false)
        })?;
        self.finish_loading()
    }

    /// Inserts the cursor's record each time that `advance` has moved it to one.
    fn insert_each(
        &self,
        cursor: &mut Cursor<'_>,
        advance: &mut dyn FnMut(&mut Cursor<'_>) -> Result<bool>,
    ) -> Result<()> {
        let indexes: Vec<usize> = self.table.columns_in(self.used).map(|(index, _)| index).collect();
        self.database.trusted(|connection| {
            let mut insert = connection.prepare(&self.insert)?;
            let abort = |error| self.table.execution.abort(error);
            while advance(cursor).map_err(abort)? {
                let mut converted = Vec::new();
                for (parameter, index) in (1..).zip(&indexes) {
                    let value = cursor.column(*index).map_err(abort)?;
                    if is_converted(&value, self.table.columns[*index].kind) {
                        converted.push(*index);
                    }
                    insert.raw_bind_parameter::<usize, _>(parameter, ValueRef::from(&value))?;
                }
                insert.raw_execute()?;
                for index in converted {
                    self.reader.layout.keep_original(connection, index, &cursor.column(index).map_err(abort)?)?;
                }
            }
            Ok(())
        })
    }

    /// Replaces the view if it would change a value.
    fn finish_loading(&mut self) -> Result<()> {
        if self.has_view && !self.reader.layout.with_originals.lock().is_empty() {
            self.replace_view()?;
        }
        Ok(())
    }
}
