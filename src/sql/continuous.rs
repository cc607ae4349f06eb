//! Continuous queries. There is no streaming engine: a filter runs once for each fetch response, and an aggregate
//! once for each closed window.
//!
//! Open windows are the only state, and they can be read from the topic again. A named query therefore commits only
//! offsets, in the same transaction as its results.

mod checkpoint;
mod job;
mod operator;
mod poller;
mod record;
mod shape;
mod windows;

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use self::job::Job;
use self::operator::Operator;
use self::poller::Poller;
use crate::copies::{literal_bounds, query_plan};
use crate::database::Database;
use crate::execution::Execution;
use crate::statement::Statement;
use crate::{Control, Engine, Result, RowSink, SqlError, Summary, Value};
use logbus_client::ProducerConfig;
use logbus_model::TimestampMs;

/// Time between polls while no records arrive.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Time before the next attempt after an error.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum time between repeated warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// Options for [`Engine::follow`].
#[derive(Clone, Debug)]
pub struct FollowOptions {
    /// The name of an `INSERT`. Its group and transactional ID are `logbus-sql-NAME`.
    pub name: Option<String>,
    /// Whether a `SELECT` starts at the oldest records. An `INSERT` always does, unless it resumes.
    pub from_beginning: bool,
    /// The time after which a partition without new records no longer keeps windows open.
    pub idle_timeout: Duration,
    /// The config of an `INSERT`'s producer.
    pub producer: ProducerConfig,
}

impl Engine {
    /// Runs a `SELECT` or `INSERT` over records as they arrive, until it is cancelled. It waits for an unavailable
    /// cluster or Schema Registry.
    ///
    /// # Errors
    /// [`SqlError`] if the statement cannot run continuously, or a newer instance with the same name has fenced it.
    pub fn follow(
        &self,
        statement: &str,
        options: &FollowOptions,
        control: &Arc<Control>,
        sink: &mut dyn RowSink,
    ) -> Result<Summary> {
        let execution = Execution::new(self, control);
        let (mut query, target) = match (Statement::parse(statement, TimestampMs::now().0)?, &options.name) {
            (Statement::Select(query), None) => (query, None),
            (Statement::Insert { target, query }, Some(name)) => (query, Some((name, target))),
            (Statement::Insert { .. }, None) => {
                return Err(SqlError::invalid(
                    "INSERT needs a name",
                    "add --name NAME; the name lets it resume after a crash",
                ));
            }
            (_, Some(_)) => {
                return Err(SqlError::invalid("only an INSERT can have a name", "use --follow for a SELECT"));
            }
            (_, None) => {
                return Err(SqlError::invalid("only SELECT and INSERT can run continuously", "remove --follow"));
            }
        };
        let limit = if target.is_none() { shape::take_limit(&mut query.sql) } else { None };
        let database = Database::open(&execution, &query, false)?;
        let table = shape::check(&database, &query)?;
        let bounds = literal_bounds(table, 0, &query_plan(&database, &query.sql)?);
        let columns = database.prepare(&query.sql)?.columns();
        let job = target.map(|(name, target)| Job::new(table, name, &target, &columns, options)).transpose()?;
        let is_from_start = job.is_some() || options.from_beginning || bounds.has_start();
        execution.warning_sink.get_or_init(|| sink.warning_sink());
        let mut pipeline = Pipeline {
            execution: &execution,
            poller: Poller::new(table, bounds, is_from_start, options.idle_timeout)?,
            operator: Operator::new(&database, table, &query.sql)?,
            output: Output { job, sink, rows: 0, limit },
            warned: (Vec::new(), None),
        };
        if limit != Some(0) && (pipeline.output.job.is_some() || pipeline.output.sink.start(&columns).is_continue()) {
            let result = pipeline.run();
            if let Some(job) = &mut pipeline.output.job {
                job.abort();
            }
            result?;
        }
        Ok(execution.summary(pipeline.output.job.map_or(pipeline.output.rows, |job| job.committed_rows())))
    }
}

/// The destination of the rows.
struct Output<'a> {
    job: Option<Job<'a>>,
    sink: &'a mut dyn RowSink,
    rows: u64,
    limit: Option<u64>,
}

impl Output<'_> {
    fn row(&mut self, values: &[Value<'_>]) -> Result<ControlFlow<()>> {
        if let Some(job) = &mut self.job {
            return job.write(values).map(ControlFlow::Continue);
        }
        self.rows += 1;
        let flow = self.sink.row(values);
        Ok(if self.limit == Some(self.rows) { ControlFlow::Break(()) } else { flow })
    }
}

struct Pipeline<'a, 'o> {
    execution: &'a Execution,
    poller: Poller<'a>,
    operator: Operator<'a>,
    output: Output<'o>,
    /// The last warnings, and the time at which they were reported.
    warned: (Vec<String>, Option<Instant>),
}

impl Pipeline<'_, '_> {
    fn run(&mut self) -> Result<()> {
        loop {
            let pause = match self.step() {
                Ok(ControlFlow::Continue(pause)) => pause,
                Ok(ControlFlow::Break(())) | Err(SqlError::Cancelled) => return Ok(()),
                Err(SqlError::Cluster(error)) if error.is_retriable() || job::is_recoverable(&error) => {
                    self.poller.reset_idle_times();
                    self.output.job.iter_mut().for_each(Job::rewind);
                    self.warn(Some(format!("{error}; retrying")));
                    RETRY_INTERVAL
                }
                Err(error) => return Err(error),
            };
            if self.execution.wait(async { tokio::time::sleep(pause).await }).is_err() {
                return Ok(());
            }
        }
    }

    /// Processes the records up to the current end offsets, and returns the time to wait before the next step.
    fn step(&mut self) -> Result<ControlFlow<(), Duration>> {
        if let Some(job) = self.output.job.as_mut().filter(|job| !job.is_restored()) {
            let checkpoint = job.restore()?;
            self.poller.seek(&checkpoint);
            self.operator.restore(&checkpoint)?;
        }
        let (mut fetcher, problem) = self.poller.poll()?;
        let mut pause = POLL_INTERVAL;
        loop {
            let chunks = self.execution.wait(fetcher.next())??;
            let is_last = chunks.is_none();
            let chunks = chunks.unwrap_or_default();
            self.poller.advance(&chunks);
            let flow =
                self.operator.process(chunks, &self.poller.active_partitions(), &mut |row| self.output.row(row))?;
            if flow.is_break() || self.output.sink.flush().is_break() {
                return Ok(ControlFlow::Break(()));
            }
            if let Some(job) = &mut self.output.job {
                job.commit_if_due(|| self.operator.checkpoint(self.poller.positions()), is_last)?;
            }
            self.warn(problem.clone());
            if is_last {
                return Ok(ControlFlow::Continue(pause));
            }
            pause = POLL_INTERVAL / 10;
        }
    }

    /// Reports the warnings that have changed, and a current problem.
    fn warn(&mut self, problem: Option<String>) {
        let (reported, reported_at) = &mut self.warned;
        if reported_at.is_some_and(|at| at.elapsed() < WARNING_INTERVAL) {
            return;
        }
        let current = self.execution.update(|tally| tally.warnings());
        for warning in current.iter().filter(|warning| !reported.contains(warning)).chain(&problem) {
            self.output.sink.warn(warning);
            *reported_at = Some(Instant::now());
        }
        *reported = current;
    }
}
