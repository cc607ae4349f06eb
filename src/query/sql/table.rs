//! A topic's table: its columns, and the scans that SQLite has considered for it.

use std::hash::RandomState;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;

use crate::bounds::{Bounds, Comparison};
use crate::checks::Checks;
use crate::columns::{self, Column, ColumnSet, Source};
use crate::execution::Execution;
use crate::snapshot::Snapshot;
use crate::stored_columns::StoredColumns;
use crate::table_ref::{Tumble, View};
use crate::tokens::quote_name;
use crate::{Result, SqlError, TopicSchema, hidden_fields, registry_outage};
use logbus_client::At;
use logbus_records::Part;
use logbus_transfer::fetch::Chunk;

/// A topic as a table.
pub struct TopicTable {
    /// The name in the statement.
    pub name: String,
    pub view: View,
    pub schema: Arc<TopicSchema>,
    pub snapshot: Arc<Snapshot>,
    pub columns: Vec<Column>,
    /// The index of the column with the event time.
    pub time_column: usize,
    pub execution: Arc<Execution>,
    /// Hashes keys for `latest`. Unlike the keys themselves, the hashes cannot reveal masked fields.
    pub key_hashers: [RandomState; 2],
    /// The candidate scans. SQLite refers to them by index.
    pub scans: Mutex<Vec<Scan>>,
    pub checks: Mutex<Checks>,
    pub input: Mutex<Input>,
    /// Whether the cursor that moved last is at a record without a value.
    pub is_at_tombstone: AtomicBool,
}

/// A way to scan a table.
#[derive(Clone, Debug)]
pub struct Scan {
    pub used: ColumnSet,
    /// The conditions whose values SQLite passes when the scan starts, and whether each is an `IN` list.
    pub conditions: Vec<(usize, Comparison, bool)>,
    /// The bounds from those conditions whose values are literals.
    pub bounds: Bounds,
    /// The columns that must equal a value of another table.
    pub join_columns: Vec<usize>,
}

/// The source of a table's records.
pub enum Input {
    /// The cluster.
    Fetch,
    /// The records that a continuous query has fetched.
    Chunks(Vec<Chunk>),
    /// Nothing. `EXPLAIN` collects the ranges that scans would fetch.
    DryRun(Vec<Vec<(At, Range<i64>)>>),
}

/// Returns the index of the column that `time => 'name'` selects.
fn find_time_column(topic: &str, columns: &[Column], name: &str) -> Result<Option<usize>> {
    let find = |name: &str| {
        columns.iter().position(|column| column.name.eq_ignore_ascii_case(name) && !column.name.starts_with("window_"))
    };
    let Some(index) = find(name) else { return Ok(hidden_fields::record_column(name).and_then(find)) };

    hidden_fields::check(topic, columns, ColumnSet::default().with(index), &[name.to_owned()])?;
    Ok(Some(index))
}

impl TopicTable {
    pub(crate) fn new(
        name: &str,
        view: View,
        (snapshot, schema): (Arc<Snapshot>, Arc<TopicSchema>),
        stored: &StoredColumns,
        execution: &Arc<Execution>,
        input: Input,
    ) -> Result<TopicTable> {
        let columns = stored.apply(columns::of(&schema, &view));
        let time_column = match &view {
            View::Tumble(Tumble { time: Some(time), .. }) => find_time_column(&snapshot.topic, &columns, time)?
                .ok_or_else(|| {
                    if let Some(error) = schema.registry_error.clone() {
                        return registry_outage::failure(execution, error);
                    }
                    let topic = &snapshot.topic;
                    SqlError::invalid(
                        format!("topic {topic} has no column {time}"),
                        format!("DESCRIBE {topic} lists the columns"),
                    )
                })?,
            _ => columns::TIMESTAMP,
        };
        Ok(TopicTable {
            name: name.to_owned(),
            view,
            schema,
            snapshot,
            columns,
            time_column,
            execution: Arc::clone(execution),
            key_hashers: Default::default(),
            scans: Mutex::default(),
            checks: Mutex::default(),
            input: Mutex::new(input),
            is_at_tombstone: AtomicBool::new(false),
        })
    }

    /// Returns the windows, if the table has them.
    pub(crate) fn tumble(&self) -> Option<&Tumble> {
        if let View::Tumble(tumble) = &self.view { Some(tumble) } else { None }
    }

    /// Returns the columns that any scan uses.
    pub(crate) fn used(&self) -> ColumnSet {
        ColumnSet(self.scans.lock().iter().fold(0, |used, scan| used | scan.used.0))
    }

    /// Returns whether any scan decodes the keys or the values.
    pub(crate) fn reads(&self, part: Part) -> bool {
        self.columns_in(self.used()).any(|(_, column)| match part {
            Part::Key => column.source == Source::Key,
            Part::Value => matches!(column.source, Source::Value | Source::Field(_)),
        })
    }

    /// Returns the columns in a set, with their indexes.
    pub(crate) fn columns_in(&self, set: ColumnSet) -> impl Iterator<Item = (usize, &Column)> {
        self.columns.iter().enumerate().filter(move |(index, _)| set.contains(*index))
    }

    /// Returns the names of the columns that `SELECT *` has, as SQL.
    pub(crate) fn visible_columns(&self) -> String {
        let visible = self.columns.iter().filter(|column| !column.is_hidden());
        visible.map(|column| quote_name(&column.name)).collect::<Vec<_>>().join(", ")
    }
}
