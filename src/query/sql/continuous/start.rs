//! Prepares the statement of a named query with the columns and times of its earlier runs.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::FollowOptions;
use super::definition::Definition;
use super::group::Group;
use super::job::{Job, require_target};
use crate::execution::Execution;
use crate::statement::{Query, Statement};
use crate::stored_columns::StoredColumn;
use crate::table::TopicTable;
use crate::{Result, ResultColumn, SqlError};
use logbus_model::TimestampMs;
use logbus_records::{Format, Part};
use logbus_registry::RegistryError;

/// An `INSERT` with a name.
pub(crate) struct NamedQuery<'a> {
    pub statement: &'a str,
    pub group: Group,
    pub target: String,
    /// The stored definition, which is `None` until it is read and for a query without offsets.
    pub stored: Option<Definition>,
    /// Whether the cluster has responded.
    pub has_connected: bool,
}

impl NamedQuery<'_> {
    /// Reads the stored definition, and returns the query as that defines it.
    pub fn load(&mut self, execution: &Arc<Execution>) -> Result<Query> {
        require_target(execution, &self.target)?;
        self.has_connected = true;
        self.stored = self.group.read_definition(execution)?;
        let stored = self.stored.clone().unwrap_or_default();
        let (Statement::Insert { mut query, .. }
        | Statement::Select(mut query)
        | Statement::Explain(mut query)
        | Statement::Describe(mut query)) =
            Statement::parse_with_times(self.statement, TimestampMs::now().0, &stored.times)?;
        query.stored = stored.stored_columns(self.statement);
        Ok(query)
    }

    /// Returns whether to wait after an error at the start. A new query does not wait for the registry, and no query
    /// for a cluster that never responded, because the address may be wrong.
    pub fn waits_after(&self, error: &SqlError) -> bool {
        match error {
            SqlError::Cluster(error) => self.has_connected && error.is_retriable(),
            SqlError::Registry(
                RegistryError::Unreachable(_) | RegistryError::Refused { status: 408 | 429 | 500.., .. },
            ) => self.stored.is_some(),
            _ => false,
        }
    }

    /// Creates the job for the prepared query.
    pub fn job<'a>(
        &self,
        table: &'a TopicTable,
        query: &Query,
        columns: &[ResultColumn],
        options: &FollowOptions,
    ) -> Result<Job<'a>> {
        let stored = self.stored.clone().unwrap_or_default();
        let time_column = table.tumble().map(|_| table.columns[table.time_column].name.as_str());
        if stored.has_other_time_column(time_column) {
            return Err(self.group.changed("took its event time from another column"));
        }
        let mut formats = BTreeMap::new();
        for (side, topic) in [("source", &table.snapshot.topic), ("target", &self.target)] {
            for part in [Part::Key, Part::Value] {
                let format = table.execution.engine.decoder.format(topic, part);
                formats.extend(
                    (format != Format::default()).then(|| (format!("{side} {}", part.name()), format.to_string())),
                );
            }
        }
        let with_formats = stored.with_formats(formats).map_err(|change| self.group.changed(&change))?;
        let definition =
            with_formats.updated(self.statement, &table.columns, time_column, &query.times).ok_or_else(|| {
                let hint = "write some of them as fixed times: epoch_ms('2026-11-22 14:00')";
                SqlError::invalid("the statement has too many relative times to store them with its offsets", hint)
            })?;
        if !definition.is_for(self.statement) {
            let message = "the statement has too many columns to store their types with its offsets";
            return Err(SqlError::invalid(message, "write each name as DESCRIBE shows it, which takes less space"));
        }

        for StoredColumn { name, source, type_name } in &query.stored.columns {
            if table.columns.iter().any(|column| column.source == *source && column.type_name() != type_name) {
                return Err(self.group.changed(&format!("gave column {name} the type {type_name} of a later release")));
            }
        }
        Job::new(table, &self.group, &self.target, columns, [stored, definition], options)
    }
}
