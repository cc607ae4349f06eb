//! The SQLite connection of one statement, with the tables that the statement names.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use rusqlite::config::DbConfig;
use rusqlite::hooks::{AuthAction, AuthContext, Authorization};
use rusqlite::limits::Limit;
use rusqlite::{Connection, Statement, params_from_iter};

use crate::cluster_tables::unknown_offsets;
use crate::columns::{Column, Source};
use crate::error::sqlite_message;
use crate::execution::{Execution, MAX_VALUE_BYTES};
use crate::hidden_fields::without_record_prefix;
use crate::snapshot::{Snapshot, find_topic, require_topic};
use crate::statement::Query;
use crate::table::{Input, TopicTable};
use crate::table_ref::{ClusterTable, TableRef, View};
use crate::tokens::{Kind, quote_name, tokenize};
use crate::typing::TypedQuery;
use crate::{
    ColumnType, Result, ResultColumn, SqlError, TopicSchema, Value, functions, hidden_fields, memory, registry_outage,
    slow_functions, typing, value_type, vtab,
};
use logbus_model::CollectRows as _;
use logbus_records::Part;

/// Number of SQLite instructions between checks for cancellation.
const CHECK_INSTRUCTIONS: i32 = 1_000;

/// A connection that lets a statement read its tables, and nothing else.
pub(crate) struct Database {
    connection: Connection,
    pub execution: Arc<Execution>,
    pub tables: Vec<Arc<TopicTable>>,
    /// The query as it was written, except that names such as `record_key` are resolved.
    pub plain_sql: String,
    /// The query with the conversions that its types need.
    pub sql: String,
    /// The columns of its result.
    pub columns: Vec<ResultColumn>,
    /// Whether the running SQL is our own, and not the user's.
    is_trusted: Arc<AtomicBool>,
    is_dry_run: bool,
}

impl Database {
    /// Opens a database with the tables of a query. In a dry run, they are empty.
    pub fn open(execution: &Arc<Execution>, query: &Query, is_dry_run: bool) -> Result<Database> {
        let is_trusted = Arc::new(AtomicBool::new(false));
        let connection = connect(execution, Arc::clone(&is_trusted))?;
        let mut database = Database {
            connection,
            execution: Arc::clone(execution),
            tables: Vec::new(),
            plain_sql: query.sql.clone(),
            sql: String::new(),
            columns: Vec::new(),
            is_trusted,
            is_dry_run,
        };
        for (name, table) in &query.tables {
            match table {
                TableRef::Topic(topic, view) => database.add_topic(name, topic, view.clone(), query)?,
                TableRef::Cluster(table) => database.add_cluster_table(name, *table, &query.sql)?,
            }
        }
        // SQLite finds the other tables, since only it can distinguish them from aliases and common table expressions.
        while let Some(error) = database.connection.prepare(&database.plain_sql).err() {
            let message = sqlite_message(&error);
            let unknown_column = message.strip_prefix("no such column: ");
            if let Some(sql) = unknown_column.and_then(|name| without_record_prefix(&database.plain_sql, name)) {
                database.plain_sql = sql;
                continue;
            }

            match message.strip_prefix("no such table: ") {
                Some(topic) if database.tables.iter().all(|table| table.name != topic) => {
                    check_other_spellings(execution, &query.sql, topic)?;
                    database.add_topic(topic, topic, View::Records, query)?;
                }
                _ => return Err(database.explain_error(&query.sql, error)),
            }
        }

        database.check_columns(&query.sql)?;
        database.add_types(&Query { sql: database.plain_sql.clone(), ..query.clone() })?;
        Ok(database)
    }

    fn add_types(&mut self, query: &Query) -> Result<()> {
        // The names and types of the result are those of the query as it was written.
        let mut columns = self.prepare(&query.sql)?.columns();
        let TypedQuery { sql, path_kinds } = typing::rewrite(query, &self.tables, &self.execution)?;
        for (column, kind) in columns.iter_mut().zip(path_kinds) {
            if query.is_insert && kind == Some(value_type::Kind::Boolean) {
                column.kind = ColumnType::Boolean;
            }
        }
        // It may read other columns, and the tables learn that from its plan.
        self.prepare(&sql)?;
        (self.sql, self.columns) = (sql, columns);
        Ok(())
    }

    /// Fails if a column of a prepared statement may not be what the user means.
    fn check_columns(&self, sql: &str) -> Result<()> {
        let names = hidden_fields::column_names(sql);
        let is_named = |column: &Column| names.iter().any(|name| name.eq_ignore_ascii_case(&column.name));
        for table in &self.tables {
            if let Some(error) = table.schema.registry_error.clone().filter(|_| table.reads(Part::Value)) {
                registry_outage::report(&self.execution, error)?;
            }
            hidden_fields::check(&table.snapshot.topic, &table.columns, table.used(), &names)?;

            let mut fields = table.columns.iter().enumerate().filter(|(_, one)| matches!(one.source, Source::Field(_)));
            let names_field = fields.any(|(index, field)| is_named(field) || index == table.time_column);
            table.checks.lock().has_fields_only_in_star = !names_field;
        }

        // The sample has decoded keys, whether or not the statement needs them.
        if !self.tables.iter().any(|table| table.reads(Part::Key)) {
            self.execution.engine.decoder.withdraw_warnings(Part::Key);
        }
        Ok(())
    }

    fn add_topic(&mut self, name: &str, topic: &str, view: View, query: &Query) -> Result<()> {
        let source = match self.tables.iter().find(|table| table.snapshot.topic == topic) {
            Some(table) => (Arc::clone(&table.snapshot), Arc::clone(&table.schema)),
            None => {
                let snapshot = Snapshot::take(&self.execution, &require_topic(&self.execution, topic)?)?;
                let schema = TopicSchema::sample(&self.execution, &snapshot)?;
                (Arc::new(snapshot), Arc::new(schema))
            }
        };
        let input = if self.is_dry_run { Input::DryRun(Vec::new()) } else { Input::Fetch };
        let table = Arc::new(TopicTable::new(name, view, source, &query.stored, &self.execution, input)?);
        vtab::register(&self.connection, &table, self.tables.len())?;
        self.tables.push(table);
        Ok(())
    }

    fn add_cluster_table(&self, name: &str, table: ClusterTable, sql: &str) -> Result<()> {
        let (name, columns, (rows, hidden)) = (quote_name(name), table.columns(), table.read(&self.execution)?);
        if !self.is_dry_run {
            hidden.iter().for_each(|(what, part)| self.execution.report_hidden(*part, what));

            // With `*`, the error column is next to each NULL.
            let names_offsets =
                || tokenize(sql).iter().any(|token| token.unquoted().to_lowercase().ends_with("_offset"));
            if table == ClusterTable::Partitions
                && let Some(shortfall) = unknown_offsets(&rows).filter(|_| names_offsets())
            {
                self.execution.update(|tally| tally.add_shortfall(shortfall));
            }
        }
        let definitions: Vec<String> = columns.iter().map(|(name, kind)| kind.define(name)).collect();
        self.trusted(|connection| {
            connection.execute_batch(&format!("CREATE TEMP TABLE {name} ({})", definitions.join(", ")))?;
            let mut insert =
                connection.prepare(&format!("INSERT INTO {name} VALUES ({})", vec!["?"; columns.len()].join(", ")))?;
            rows.into_iter().try_for_each(|row| insert.execute(params_from_iter(row)).map(drop))
        })
    }

    /// Adds advice to an error in the user's SQL.
    fn explain_error(&self, sql: &str, error: rusqlite::Error) -> SqlError {
        let message = match self.execution.cause(error) {
            SqlError::Failed { message, .. } => message,
            other => return other,
        };
        let registry_error = self.tables.iter().find_map(|table| table.schema.registry_error.clone());
        if let Some(error) = registry_error.filter(|_| message.starts_with("no such column")) {
            return registry_outage::failure(&self.execution, error);
        }
        let tokens = tokenize(sql);
        let has = |word| tokens.iter().any(|token| token.is(word));
        let hint = if let Some(topic) = message.strip_prefix("no such table: ") {
            Some(format!("put the topic's name in double quotes: {}", quote_name(topic)))
        } else if message.starts_with("near \"-\"") || message.starts_with("unrecognized token") {
            Some("put names with - or a leading digit in double quotes, and text in single quotes".to_owned())
        } else if message.starts_with("no such column") && self.tables.iter().any(|table| table.schema.has_undecodable)
        {
            Some("the records have a schema that is not available; check the Schema Registry's URL".to_owned())
        } else if message.starts_with("no such column") {
            Some("DESCRIBE lists a table's columns, and value ->> '$.name' reads any field".to_owned())
        } else if message == "not authorized" {
            Some("a query can only read topics and cluster state".to_owned())
        } else if has("EMIT") || has("TUMBLING") {
            Some("use --follow for continuous results, and FROM tumble('topic', '1m') for windows".to_owned())
        } else {
            None
        };
        SqlError::Invalid { message, hint }
    }

    /// Runs our own SQL, which may write temporary tables.
    pub fn trusted<T>(&self, run: impl FnOnce(&Connection) -> rusqlite::Result<T>) -> Result<T> {
        self.is_trusted.store(true, Relaxed);
        let result = run(&self.connection);
        self.is_trusted.store(false, Relaxed);
        result.map_err(|error| self.execution.cause(error))
    }

    /// Prepares the user's SQL.
    pub fn prepare(&self, sql: &str) -> Result<Prepared<'_>> {
        let statement = self.connection.prepare(sql).map_err(|error| self.explain_error(sql, error))?;
        if statement.parameter_count() > 0 {
            return Err(SqlError::invalid("the statement has a parameter", "put text and JSON paths in single quotes"));
        }
        Ok(Prepared { statement, execution: &self.execution })
    }
}

fn connect(execution: &Arc<Execution>, is_trusted: Arc<AtomicBool>) -> rusqlite::Result<Connection> {
    let mut connection = Connection::open_in_memory()?;
    // Otherwise a misspelled name in double quotes would be read as text.
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_DQS_DML, false)?;
    connection.set_limit(Limit::SQLITE_LIMIT_ATTACHED, 0)?;
    if execution.engine.limits.is_some() {
        connection.set_limit(Limit::SQLITE_LIMIT_LENGTH, MAX_VALUE_BYTES)?;
        slow_functions::register(&connection, execution)?;
    }
    memory::configure(&connection, execution.engine.limits)?;
    connection.query_row("PRAGMA temp.journal_mode = OFF", [], |_| Ok(()))?;
    // The transaction is never committed, so temporary tables reach the disk only if they exceed the cache.
    connection.execute_batch("BEGIN")?;
    functions::register(&connection, execution)?;
    let execution = Arc::clone(execution);
    connection.progress_handler(
        CHECK_INSTRUCTIONS,
        Some(move || execution.check().map_err(|error| execution.abort(error)).is_err()),
    )?;
    connection.authorizer(Some(move |context: AuthContext<'_>| {
        if is_trusted.load(Relaxed) || is_read_only(&context.action) {
            Authorization::Allow
        } else {
            Authorization::Deny
        }
    }))?;
    Ok(connection)
}

fn is_read_only(action: &AuthAction<'_>) -> bool {
    match action {
        // These exist only if SQLite was built without the flags in .cargo/config.toml.
        AuthAction::Function { function_name } => {
            !["load_extension", "fts", "rtree"].iter().any(|prefix| function_name.starts_with(prefix))
        }
        action => matches!(action, AuthAction::Select | AuthAction::Read { .. } | AuthAction::Recursive),
    }
}

/// Fails if a statement names two topics that differ only in case, which SQLite would take for one table.
fn check_other_spellings(execution: &Execution, sql: &str, topic: &str) -> Result<()> {
    let names = tokenize(sql).into_iter().filter(|token| token.kind != Kind::String).map(|token| token.unquoted());
    let others: BTreeSet<String> = names.filter(|name| name != topic && name.eq_ignore_ascii_case(topic)).to_set();
    for other in others {
        if find_topic(execution, &other)?.is_some() {
            let message = format!("the names of the topics {topic} and {other} differ only in case");
            return Err(SqlError::invalid(message, format!("write topic('{topic}') a and topic('{other}') b")));
        }
    }
    Ok(())
}

/// A prepared query.
pub(crate) struct Prepared<'a> {
    statement: Statement<'a>,
    execution: &'a Execution,
}

impl Prepared<'_> {
    /// Returns the columns of the result. A repeated name gets a number: `key`, `key_2`.
    fn columns(&self) -> Vec<ResultColumn> {
        // For each name that is taken, the last number that was appended to it.
        let mut taken: BTreeMap<String, usize> = BTreeMap::new();
        let unique = |column: rusqlite::Column<'_>| {
            let mut name = column.name().to_owned();
            while taken.contains_key(&name) {
                let number = taken.entry(column.name().to_owned()).and_modify(|number| *number += 1).or_default();
                name = format!("{}_{number}", column.name());
            }
            taken.insert(name.clone(), 1);
            ResultColumn { name, kind: ColumnType::from_declaration(column.decl_type()) }
        };
        self.statement.columns().map(unique).collect()
    }

    /// Runs the query, and passes each row to `visit` until it breaks.
    pub fn for_each_row(
        &mut self,
        visit: &mut dyn FnMut(&[Value<'_>]) -> Result<ControlFlow<()>>,
    ) -> Result<ControlFlow<()>> {
        let count = self.statement.column_count();
        let mut rows = self.statement.raw_query();
        while let Some(row) = rows.next().map_err(|error| self.execution.cause(error))? {
            let values = (0..count).map(|index| row.get_ref(index).map(Value::from)).collect::<Result<Vec<_>, _>>()?;
            if visit(&values)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}
