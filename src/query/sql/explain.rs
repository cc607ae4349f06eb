//! `EXPLAIN` and `DESCRIBE`.

use std::ops::ControlFlow;

use crate::columns::Source;
use crate::copies::{copy_tables, literal_bounds, query_plan};
use crate::database::Database;
use crate::table::Input;
use crate::{ColumnType, Format, Result, ResultColumn, Value};

/// A result that does not come from SQLite.
pub(crate) struct Listing {
    pub columns: Vec<ResultColumn>,
    pub rows: Vec<Vec<Value<'static>>>,
}

impl Listing {
    fn new(columns: &[(&str, ColumnType)]) -> Listing {
        let columns = columns.iter().map(|&(name, kind)| ResultColumn { name: name.to_owned(), kind });
        Listing { columns: columns.collect(), rows: Vec::new() }
    }
}

fn text(text: impl Into<String>) -> Value<'static> {
    Value::Text(text.into().into())
}

/// Lists the ranges that a query would fetch. The database must be a dry run.
pub(crate) fn explain(database: &Database) -> Result<Listing> {
    use ColumnType::{Integer, Text};
    let sql = &database.sql;
    let copied = copy_tables(database, sql)?;
    // Only a run evaluates conditions that are not literals.
    let _ = database.prepare(sql)?.for_each_row(&mut |_| Ok(ControlFlow::Break(())))?;
    let plan = query_plan(database, sql)?;
    let mut listing = Listing::new(&[
        ("topic", Text),
        ("partition", Integer),
        ("start_offset", Integer),
        ("end_offset", Integer),
        ("access", Text),
        ("decodes", Text),
    ]);
    for (id, table) in database.tables.iter().enumerate() {
        let Input::DryRun(mut scans) = std::mem::replace(&mut *table.input.lock(), Input::Fetch) else { continue };
        if scans.is_empty() {
            // The run did not reach this table, because the others had no rows.
            scans.push(table.snapshot.ranges(&database.execution, &literal_bounds(table, id, &plan))?);
        }
        let decoded = table.columns_in(table.used().with(table.time_column));
        let decoded =
            decoded.filter(|(_, column)| matches!(column.source, Source::Key | Source::Value | Source::Field(_)));
        let decoded = decoded.map(|(_, column)| column.name.as_str()).collect::<Vec<_>>().join(", ");
        let access = if copied.contains(&id) { "copy" } else { "stream" };
        for ((topic, partition), offsets) in scans.into_iter().flatten() {
            let numbers = [partition.into(), offsets.start, offsets.end].map(Value::Integer);
            let decoded = if decoded.is_empty() { Value::Null } else { text(&decoded) };
            listing.rows.push([text(topic)].into_iter().chain(numbers).chain([text(access), decoded]).collect());
        }
    }
    Ok(listing)
}

/// Lists the columns of a query that selects everything from one table.
pub(crate) fn describe(database: &Database) -> Listing {
    let mut listing = Listing::new(&["column", "type", "source"].map(|name| (name, ColumnType::Text)));
    for snapshot in database.tables.iter().map(|table| &table.snapshot) {
        if let Some((partition, reason)) = snapshot.unavailable().next() {
            let note =
                format!("fields may be missing, because {}-{partition} was not sampled: {reason}", snapshot.topic);
            database.execution.warn(logbus_model::Warning::observation(note));
        }
    }
    for ResultColumn { name, kind } in database.columns.clone() {
        let source = database.tables.first().and_then(|table| {
            Some(match &table.columns.iter().find(|column| column.name == name)?.source {
                Source::Key => format_name(&table.schema.key),
                Source::Value => format_name(&table.schema.value),
                Source::Field(field) => format!("field {field}"),
                Source::WindowStart | Source::WindowEnd => "window".to_owned(),
                _ => "record".to_owned(),
            })
        });
        listing.rows.push(vec![text(name), text(kind.name()), text(source.unwrap_or_else(|| "cluster".to_owned()))]);
    }
    listing
}

fn format_name(format: &Format) -> String {
    match format {
        Format::Plain => "text or bytes".to_owned(),
        Format::Json => "JSON, sampled".to_owned(),
        Format::Schema { schema, message, .. } => {
            format!("{} schema {}", schema.kind(), schema.name(message).unwrap_or_default()).trim_end().to_owned()
        }
    }
}
