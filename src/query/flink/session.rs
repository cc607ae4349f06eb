//! A session on the gateway, and the statements that run in it.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use serde::Deserialize;
use serde_json::json;

use crate::output::Output;
use crate::results::{Page, PageType, Row, is_append_only};
use crate::script::Insert;
use crate::sink::Sink;
use crate::table::quote_name;
use crate::value::Layout;
use crate::{Catalog, FlinkError, Gateway, JobId, Result, Statement};
use logbus_http_client::{Method, Request, percent_encoded};
use logbus_sql::RowSink;

/// The limits of the pause after a poll without rows. The gateway has no long polling.
const MIN_PAUSE: Duration = Duration::from_millis(10);
const MAX_PAUSE: Duration = Duration::from_millis(200);
/// The part of Flink's message for an updating result and an append-only sink.
const UPDATES_REJECTED: &str = "doesn't support consuming";

/// The effect of a statement.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The job that keeps running after the session.
    pub job: Option<JobId>,
    /// Whether the job writes updates by key, and tombstones for deleted rows.
    pub is_upsert: bool,
}

/// A session. Dropping it closes it, which ends its queries but not its `INSERT` jobs.
pub struct Session<'a> {
    gateway: &'a Gateway,
    catalog: &'a Catalog<'a>,
    is_interrupted: &'a AtomicBool,
    path: String,
    /// The topics that have a table.
    defined: BTreeSet<String>,
    /// Number of `INSERT` statements, which keeps the names of their views and tables apart.
    inserts: usize,
}

/// The response that opens a session or an operation.
#[derive(Deserialize)]
struct Opened {
    #[serde(alias = "sessionHandle", alias = "operationHandle")]
    handle: String,
}

impl<'a> Session<'a> {
    /// Opens a session. Its statements fail with [`FlinkError::Interrupted`] once `is_interrupted` is set.
    ///
    /// # Errors
    /// If the gateway is unreachable, or if the catalog's credentials would cross the network unencrypted.
    pub fn open(gateway: &'a Gateway, catalog: &'a Catalog<'a>, is_interrupted: &'a AtomicBool) -> Result<Session<'a>> {
        if catalog.connection.has_secrets() {
            gateway.check_can_send("the cluster's credentials")?;
        }

        let is_batch = catalog.scan.is_batch;
        let properties = json!({
            "execution.runtime-mode": if is_batch { "batch" } else { "streaming" },
            // The next statement of a script may read what an INSERT wrote.
            "table.dml-sync": is_batch.to_string(),
            "table.local-time-zone": "UTC",
        });
        let body = json!({ "sessionName": "logbus", "properties": properties });
        let request = Request::new(Method::POST, "/v2/sessions".to_owned()).with_body(&body);
        let path = format!("/v2/sessions/{}", percent_encoded(&gateway.call::<Opened>(&request)?.handle));
        Ok(Session { gateway, catalog, is_interrupted, path, defined: BTreeSet::new(), inserts: 0 })
    }

    /// Defines the topics that a statement names, runs it, and passes its result to `sink`.
    ///
    /// # Errors
    /// If a topic cannot be read or the statement fails. The sink may already have some rows.
    pub fn run(&mut self, statement: &Statement<'_>, sink: &mut dyn RowSink) -> Result<Outcome> {
        for name in &statement.sources {
            if !self.defined.contains(name)
                && let Some(layout) = self.catalog.layout(name)?
            {
                let (table, warning) = self.catalog.source(name, &layout);
                warning.inspect(|warning| sink.warn(warning));
                self.apply(&table.to_sql(true))?;
                self.defined.insert(name.clone());
            }
        }
        if let Some(insert) = &statement.insert
            && let Some(layout) = self.catalog.layout(&insert.target)?
        {
            return self.insert(insert, &layout, sink);
        }
        // A running query does not report whether its rows will change. An invalid one fails again when it runs.
        let is_changelog = statement.is_query() && !self.is_append_only(statement.text).unwrap_or(false);
        // Flink keeps a streaming job running after it has reached its limit.
        let limit = statement.limit().filter(|_| statement.is_query() && !is_changelog);
        self.print(statement.text, Output::new(sink, is_changelog, limit))
    }

    fn is_append_only(&self, query: &str) -> Result<bool> {
        let plan = self.execute(&format!("EXPLAIN CHANGELOG_MODE {query}"))?;
        Ok(plan.first().is_some_and(|[plan]| is_append_only(plan)))
    }

    /// Runs an `INSERT` into a topic, through a view whose columns define the target table.
    fn insert(&mut self, insert: &Insert<'_>, layout: &Layout, rows: &mut dyn RowSink) -> Result<Outcome> {
        let Insert { target, hints, columns, query, head } = insert;
        self.inserts += 1;
        // No topic has a colon in its name.
        let view = quote_name(&format!("query:{}", self.inserts));
        // The blanks keep the query at its position, for Flink's error messages.
        let blanks: String = head.chars().map(|c| if c.is_ascii_whitespace() { c } else { ' ' }).collect();
        let create = format!("CREATE TEMPORARY VIEW {view} {columns} AS\n{blanks}{query}");
        self.apply(&create).map_err(FlinkError::without_first_line)?;
        let column = |[name, kind]: [String; 2]| {
            (name, kind.trim_end_matches(" *ROWTIME*").trim_end_matches(" *PROCTIME*").to_owned())
        };
        let described = self.execute(&format!("DESCRIBE {view}"))?;
        let sink = Sink::new(target, layout, described.into_iter().map(column).collect())?;
        let mut start = |is_upsert: bool| {
            let name = format!("{target}:{}{}", if is_upsert { "upsert" } else { "sink" }, self.inserts);
            let (table, filled) = sink.define(&name, is_upsert, &self.catalog.connection);
            self.apply(&table.to_sql(true))?;
            let (names, values): (Vec<_>, Vec<_>) = filled.into_iter().unzip();
            let name = quote_name(&name);
            let names = names.join(", ");
            let values = values.join(", ");
            let statement = format!("INSERT INTO {name}{hints}({names}) SELECT {values} FROM {view}");
            Ok(Outcome { is_upsert, ..self.print(&statement, Output::new(rows, false, None))? })
        };
        // Flink rejects the plan before it starts a job.
        match start(false) {
            Err::<_, FlinkError>(error) if error.mentions(UPDATES_REJECTED) && sink.has_key() => start(true),
            Err(error) if error.mentions(UPDATES_REJECTED) => Err(FlinkError::invalid(
                format!("the rows of this result are updated, so the records in topic {target} need a key"),
                "select the column that identifies a row AS `key`",
            )),
            result => result,
        }
    }

    fn print(&self, statement: &str, mut output: Output<'_>) -> Result<Outcome> {
        self.fetch(statement, &mut |page| output.add(page))?;
        Ok(Outcome { job: output.finish()?, is_upsert: false })
    }

    /// Runs a statement and returns the first `N` columns of its result, as text.
    pub(crate) fn execute<const N: usize>(&self, statement: &str) -> Result<Vec<[String; N]>> {
        let mut rows = Vec::new();
        self.fetch(statement, &mut |page| {
            let texts = |row: &Row| std::array::from_fn(|index| row.text(index).unwrap_or_default());
            rows.extend(page.results.data.iter().map(texts));
            ControlFlow::Continue(())
        })?;
        Ok(rows)
    }

    /// Runs a statement that has no result.
    pub(crate) fn apply(&self, statement: &str) -> Result<()> {
        self.fetch(statement, &mut |_| ControlFlow::Continue(()))
    }

    /// Runs a statement as an operation, and closes that in any case.
    fn fetch(&self, statement: &str, receive: &mut dyn FnMut(&Page) -> ControlFlow<()>) -> Result<()> {
        self.check_interrupt()?;
        let request = Request::new(Method::POST, format!("{}/statements", self.path));
        let opened: Opened = self.gateway.call(&request.with_body(&json!({ "statement": statement })))?;
        let operation = format!("{}/operations/{}", self.path, percent_encoded(&opened.handle));
        let result = self.poll(&operation, receive);
        if !matches!(result, Err(FlinkError::Unreachable { .. })) {
            // This cancels a query that is still running. If it fails, closing the session has the same effect.
            let _ = self.gateway.send(&Request::new(Method::DELETE, format!("{operation}/close")));
        }
        result.map_err(|error| error.map_lines(&|line| self.catalog.connection.redact(line)))
    }

    fn poll(&self, operation: &str, receive: &mut dyn FnMut(&Page) -> ControlFlow<()>) -> Result<()> {
        let mut token = 0_u64;
        let mut pause = MIN_PAUSE;
        loop {
            let page: Page = self.gateway.call(&Request::new(Method::GET, format!("{operation}/result/{token}")))?;
            if page.result_type != PageType::NotReady {
                if receive(&page).is_break() || page.result_type == PageType::Eos {
                    return Ok(());
                }
                token += 1;
            }
            self.check_interrupt()?;
            if page.results.data.is_empty() {
                std::thread::sleep(pause);
                pause = MAX_PAUSE.min(pause * 2);
            } else {
                pause = MIN_PAUSE;
            }
        }
    }

    fn check_interrupt(&self) -> Result<()> {
        if self.is_interrupted.load(Relaxed) { Err(FlinkError::Interrupted) } else { Ok(()) }
    }
}

impl Drop for Session<'_> {
    fn drop(&mut self) {
        // If this fails, the gateway closes the session after its idle timeout.
        let _ = self.gateway.send(&Request::new(Method::DELETE, self.path.clone()));
    }
}
