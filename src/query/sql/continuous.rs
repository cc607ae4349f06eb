//! Continuous queries. There is no streaming engine: a filter runs once for each fetch response, and an aggregate
//! once for each closed window.
//!
//! Open windows are the only state, and they can be read from the topic again. A named query therefore commits only
//! offsets, in the same transaction as its results. Their metadata has the query's `definition`.

mod checkpoint;
mod definition;
mod group;
mod job;
mod operator;
mod partial_rows;
mod poller;
mod record;
mod shape;
mod start;
mod target;
mod windows;

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use self::group::Group;
use self::job::Job;
use self::operator::Operator;
use self::poller::Poller;
use self::start::NamedQuery;
use crate::copies::{literal_bounds, query_plan};
use crate::database::Database;
use crate::execution::Execution;
use crate::statement::{Query, Statement};
use crate::{Control, Engine, Result, RowSink, SqlError, Summary, Value};
use logbus_client::ProducerConfig;
use logbus_client::shortfall::Shortfall;
use logbus_model::{TimestampMs, Warning};
use logbus_ops::OpsError;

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
    /// Whether an `INSERT` without progress may write to a topic that has records.
    pub appends: bool,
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
        match (Statement::parse(statement, TimestampMs::now().0)?, &options.name) {
            (Statement::Select(mut query), None) => {
                let execution = Execution::new(self, control);
                let limit = shape::take_limit(&mut query.sql);
                let rows = run(&execution, &query, None, limit, options, sink)?.rows;
                Ok(execution.summary(rows))
            }
            (Statement::Insert { target, .. }, Some(name)) => {
                let named =
                    NamedQuery { statement, group: Group::of(name), target, stored: None, has_connected: false };
                self.run_named(named, options, control, sink)
            }
            (Statement::Insert { .. }, None) => {
                Err(SqlError::invalid("INSERT needs a name", "add --name NAME; the name lets it resume after a crash"))
            }
            (_, Some(_)) => Err(SqlError::invalid("only an INSERT can have a name", "use --follow for a SELECT")),
            (_, None) => Err(SqlError::invalid("only SELECT and INSERT can run continuously", "remove --follow")),
        }
    }

    /// Runs a named query, and prepares it again as long as it cannot start.
    fn run_named(
        &self,
        mut named: NamedQuery<'_>,
        options: &FollowOptions,
        control: &Arc<Control>,
        sink: &mut dyn RowSink,
    ) -> Result<Summary> {
        let mut warned_at: Option<Instant> = None;
        loop {
            let execution = Execution::new(self, control);
            match named.load(&execution).and_then(|query| run(&execution, &query, Some(&named), None, options, sink)) {
                Ok(Outcome { is_outdated: true, .. }) => {}
                Ok(Outcome { rows, .. }) => return Ok(execution.summary(rows)),
                Err(SqlError::Cancelled) => return Ok(execution.summary(0)),
                // Once it has started, the query waits by itself, and its errors are final.
                Err(error) if execution.warning_sink.get().is_none() && named.waits_after(&error) => {
                    if warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
                        sink.warn(&Warning::retry(format!("{error}; retrying")));
                        warned_at = Some(Instant::now());
                    }
                    if execution.wait(async { tokio::time::sleep(RETRY_INTERVAL).await }).is_err() {
                        return Ok(execution.summary(0));
                    }
                }
                Err(error) => return Err(error),
            }
        }
    }
}

/// The end of a run.
struct Outcome {
    rows: u64,
    /// Whether it ended before its first record, because another instance had just stored another definition.
    is_outdated: bool,
}

fn run(
    execution: &Arc<Execution>,
    query: &Query,
    named: Option<&NamedQuery<'_>>,
    limit: Option<u64>,
    options: &FollowOptions,
    sink: &mut dyn RowSink,
) -> Result<Outcome> {
    let database = Database::open(execution, query, false)?;
    let table = shape::check(&database, query)?;
    let bounds = literal_bounds(table, 0, &query_plan(&database, &database.sql)?);
    let columns = database.columns.clone();
    let job = named.map(|named| named.job(table, query, &columns, options)).transpose()?;
    let is_from_start = job.is_some() || options.from_beginning || bounds.has_start();
    let poller = Poller::new(table, bounds, is_from_start, options.idle_timeout)?;
    execution.warning_sink.get_or_init(|| sink.warning_sink());
    let mut pipeline = Pipeline {
        execution,
        poller,
        operator: Operator::new(&database, table, &database.sql)?,
        output: Output { job, sink, rows: 0, limit },
        reported: Reported::default(),
    };
    if limit != Some(0) && (pipeline.output.job.is_some() || pipeline.output.sink.start(&columns).is_continue()) {
        let result = pipeline.run();
        if let Some(job) = &mut pipeline.output.job {
            job.abort();
        }
        result?;
    }
    Ok(match &pipeline.output.job {
        Some(job) => Outcome { rows: job.committed_rows(), is_outdated: job.is_outdated() },
        None => Outcome { rows: pipeline.output.rows, is_outdated: false },
    })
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
    reported: Reported,
}

/// What a running query has passed to its sink.
#[derive(Default)]
struct Reported {
    warnings: Vec<Warning>,
    shortfalls: Vec<Shortfall>,
    at: Option<Instant>,
}

impl Pipeline<'_, '_> {
    fn run(&mut self) -> Result<()> {
        loop {
            let pause = match self.step() {
                Ok(ControlFlow::Continue(pause)) => pause,
                Ok(ControlFlow::Break(())) | Err(SqlError::Cancelled) => return Ok(()),
                Err(SqlError::Cluster(error)) if self.can_retry(&error) => {
                    self.poller.reset_idle_times();
                    self.output.job.iter_mut().for_each(Job::rewind);
                    self.report(Some(format!("{error}; retrying")));
                    RETRY_INTERVAL
                }
                Err(error) => return Err(error),
            };
            if self.execution.wait(async { tokio::time::sleep(pause).await }).is_err() {
                return Ok(());
            }
        }
    }

    fn can_retry(&self, error: &OpsError) -> bool {
        error.is_retriable()
            || job::is_recoverable(error)
            || self.output.job.as_ref().is_some_and(|job| job.is_commit_in_doubt(error))
    }

    /// Processes the records up to the current end offsets, and returns the time to wait before the next step.
    fn step(&mut self) -> Result<ControlFlow<(), Duration>> {
        if let Some(job) = self.output.job.as_mut().filter(|job| !job.is_restored()) {
            let checkpoint = job.restore()?;
            if job.is_outdated() {
                return Ok(ControlFlow::Break(()));
            }
            self.poller.seek(&checkpoint);
            self.operator.restore(&checkpoint)?;
        }
        let (mut reader, problem) = self.poller.poll()?;
        let mut pause = POLL_INTERVAL;
        loop {
            let chunks = self.execution.wait(reader.next())??;
            let is_last = chunks.is_none();
            let chunks = chunks.unwrap_or_default();
            self.poller.advance(&chunks);
            let flow =
                self.operator.process(chunks, &self.poller.active_partitions(), &mut |row| self.output.row(row))?;
            if flow.is_break() || self.output.sink.flush().is_break() {
                return Ok(ControlFlow::Break(()));
            }
            if let Some(job) = &mut self.output.job {
                job.commit_if_due(|| self.operator.checkpoint(&self.poller), is_last)?;
            }
            self.report(problem.clone());
            if is_last {
                return Ok(ControlFlow::Continue(pause));
            }
            pause = POLL_INTERVAL / 10;
        }
    }

    /// Reports the warnings and shortfalls that have changed, and the problem that the query waits for.
    fn report(&mut self, problem: Option<String>) {
        let reported = &mut self.reported;
        if reported.at.is_some_and(|at| at.elapsed() < WARNING_INTERVAL) {
            return;
        }

        let (warnings, shortfalls) = self.execution.update(|tally| (tally.warnings(), tally.shortfalls()));
        let problem = problem.map(Warning::retry);
        for warning in warnings.iter().filter(|warning| !reported.warnings.contains(warning)).chain(&problem) {
            self.output.sink.warn(warning);
            reported.at = Some(Instant::now());
        }
        for shortfall in shortfalls.iter().filter(|shortfall| !reported.shortfalls.contains(shortfall)) {
            self.output.sink.lack(shortfall);
            reported.at = Some(Instant::now());
        }
        reported.warnings = warnings;
        reported.shortfalls = shortfalls;
    }
}
