//! Runs a statement once, up to the end offsets at its start.

use std::ops::ControlFlow;
use std::sync::Arc;

use crate::copies::copy_tables;
use crate::database::Database;
use crate::execution::Execution;
use crate::explain::{Listing, describe, explain};
use crate::snapshot::{Snapshot, require_topic};
use crate::statement::Statement;
use crate::zone;
use crate::{Control, Engine, Result, RowSink, SqlError, Summary, TopicSchema};
use logbus_model::TimestampMs;

impl Engine {
    /// Runs one statement and passes its result to `sink`. It only reads.
    ///
    /// # Errors
    /// [`SqlError`] if the statement is invalid or cannot be completed. The sink may already have some rows.
    pub fn run(&self, statement: &str, control: &Arc<Control>, sink: &mut dyn RowSink) -> Result<Summary> {
        let execution = Execution::new(self, control);
        let now_ms = TimestampMs::now().0;
        let resolved = self.time_zone.as_ref().map(|name| zone::resolve_conversions(statement, name, now_ms));

        let rows = match Statement::parse(resolved.transpose()?.as_deref().unwrap_or(statement), now_ms)? {
            Statement::Select(query) => {
                execution.wait_for_transactions();
                select(&Database::open(&execution, &query, false)?, sink)?
            }
            Statement::Explain(query) => list(&explain(&Database::open(&execution, &query, true)?)?, sink),
            Statement::Describe(query) => list(&describe(&Database::open(&execution, &query, true)?), sink),
            Statement::Insert { .. } => {
                let hint = "run it with `logbus sql --name NAME`; the name lets it resume after a crash";
                return Err(SqlError::invalid("INSERT runs only as a named continuous query", hint));
            }
        };
        Ok(execution.summary(rows))
    }

    /// Returns the formats and fields of a topic.
    ///
    /// # Errors
    /// [`SqlError`] if the topic does not exist or cannot be read.
    pub fn topic_schema(&self, topic: &str) -> Result<TopicSchema> {
        let execution = Execution::new(self, &Arc::default());
        TopicSchema::sample(&execution, &Snapshot::take(&execution, &require_topic(&execution, topic)?)?)
    }
}

fn select(database: &Database, sink: &mut dyn RowSink) -> Result<u64> {
    let sql = &database.sql;
    let mut rows = 0;
    if sink.start(&database.columns).is_continue() {
        copy_tables(database, sql)?;
        let _ = database.prepare(sql)?.for_each_row(&mut |row| {
            rows += 1;
            Ok(sink.row(row))
        })?;
    }
    Ok(rows)
}

fn list(listing: &Listing, sink: &mut dyn RowSink) -> u64 {
    if sink.start(&listing.columns).is_continue() {
        let _: ControlFlow<()> = listing.rows.iter().try_for_each(|row| sink.row(row));
    }
    listing.rows.len() as u64
}
