//! Passes the pages of a result to a [`RowSink`].

use std::ops::ControlFlow;

use crate::results::{Change, Page};
use crate::{FlinkError, JobId, Result};
use logbus_sql::{RowSink, Value};

/// The output of one statement.
pub(crate) struct Output<'a> {
    sink: &'a mut dyn RowSink,
    /// Whether each row starts with the kind of its change.
    is_changelog: bool,
    /// Number of rows after which the result is complete.
    remaining: u64,
    is_started: bool,
    has_unexpected_change: bool,
    job: Option<JobId>,
}

impl<'a> Output<'a> {
    pub fn new(sink: &'a mut dyn RowSink, is_changelog: bool, limit: Option<u64>) -> Output<'a> {
        let remaining = limit.unwrap_or(u64::MAX);
        Output { sink, is_changelog, remaining, is_started: false, has_unexpected_change: false, job: None }
    }

    /// Passes on the rows of a page. Returns `Break` if no more pages are needed.
    pub fn add(&mut self, page: &Page) -> ControlFlow<()> {
        let rows = &page.results;
        if page.result_kind.as_deref() == Some("SUCCESS") {
            return ControlFlow::Continue(());
        }
        if !std::mem::replace(&mut self.is_started, true) {
            let mut columns = rows.result_columns(self.is_changelog);
            if !page.is_query_result {
                self.job = page.job_id.as_deref().and_then(|id| id.parse().ok());
                // The names of Flink's own columns, such as `job id`, have spaces.
                columns.iter_mut().for_each(|column| column.name = column.name.replace(' ', "_"));
            }
            self.sink.start(&columns)?;
        }
        // EXPLAIN and SHOW CREATE return one text of many lines.
        if let ([_], [row], false) = (&rows.columns[..], &rows.data[..], page.is_query_result)
            && let Some(text) = row.text(0)
        {
            let mut lines = text.lines().filter(|line| !line.is_empty());
            return lines.try_for_each(|line| self.sink.row(&[Value::Text(line.into())]));
        }
        for row in &rows.data {
            if !self.is_changelog && row.kind != Change::Insert {
                self.has_unexpected_change = true;
                return ControlFlow::Break(());
            }
            rows.with_values(row, self.is_changelog.then(|| row.kind.symbol()), |values| self.sink.row(values))?;
            self.remaining = self.remaining.saturating_sub(1);
        }
        if page.is_query_result {
            self.sink.flush()?;
        }
        if self.remaining == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    /// Returns the job that the statement has submitted, unless it is a query.
    pub fn finish(self) -> Result<Option<JobId>> {
        if self.has_unexpected_change {
            let message = "Flink changed a row of a result that it had planned as append-only";
            return Err(FlinkError::invalid(message, "run the query with --flink-batch"));
        }
        Ok(self.job)
    }
}
