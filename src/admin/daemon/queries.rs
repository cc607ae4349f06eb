//! Runs the SQL statements of callers, within limits that keep the daemon, and the broker around it, responsive.

mod rows;
mod temporary_files;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::http::StatusCode;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot, watch};

pub(crate) use self::rows::JsonRows;

use crate::clusters::ClusterContext;
use crate::{ApiResult, Problem};
use logbus_client::shortfall::Part;
use logbus_model::format;
use logbus_sql::{Control, Engine, Limits, SqlError, Summary};

/// Maximum running time. Even with the waits below, it ends before the request timeout, so the error names the cause.
pub(crate) const MAX_TIME: Duration = Duration::from_secs(25);
/// Maximum time that a statement waits for another one to end.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(3);
/// Extra time that a statement gets to notice its time limit. SQLite cannot interrupt a function call.
const GRACE_PERIOD: Duration = Duration::from_secs(1);
/// Maximum size of a statement, which bounds the work of compiling it.
const MAX_STATEMENT_BYTES: usize = 32 << 10;
/// SQLite compiles nested queries by recursion, and a stack overflow would end the process.
const STACK_BYTES: usize = 16 << 20;

/// The limits of a daemon's SQL queries.
#[derive(Clone, Copy, Debug)]
pub struct QueryLimits {
    /// Whether the daemon runs queries at all.
    pub is_enabled: bool,
    /// Maximum running time. The default is also the highest value that has an effect.
    pub timeout: Duration,
    /// Maximum size of the batches that a statement scans, after decompression.
    pub max_scanned_bytes: u64,
    /// The memory that all statements share.
    pub max_memory_bytes: u64,
    /// Maximum size of the temporary files of all statements. With 0, there are none.
    pub max_disk_bytes: u64,
    /// Maximum number of running statements. Each can keep a core busy.
    pub max_running: u16,
}

impl Default for QueryLimits {
    fn default() -> QueryLimits {
        QueryLimits {
            is_enabled: true,
            timeout: MAX_TIME,
            max_scanned_bytes: 1 << 30,
            max_memory_bytes: 64 << 20,
            max_disk_bytes: 1 << 30,
            max_running: 4,
        }
    }
}

/// A statement, with the options of its caller.
pub(crate) struct Query {
    pub(crate) statement: String,
    pub(crate) allow_partial: bool,
    pub(crate) time_zone: Option<String>,
    pub(crate) max_rows: usize,
    pub(crate) timeout: Duration,
}

/// Runs the statements of one daemon.
pub(crate) struct QueryRunner {
    limits: QueryLimits,
    /// The limit for temporary files on this system, which the first statement finds out.
    disk_bytes: OnceLock<u64>,
    slots: Arc<Semaphore>,
    is_stopping: watch::Sender<bool>,
}

/// Cancels a statement when its request is dropped, which happens when the client disconnects.
#[derive(Default)]
struct CancelOnDrop(Arc<Control>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

impl QueryRunner {
    pub(crate) fn new(limits: QueryLimits) -> QueryRunner {
        QueryRunner {
            limits,
            disk_bytes: OnceLock::new(),
            slots: Arc::new(Semaphore::new(limits.max_running.into())),
            is_stopping: watch::Sender::new(false),
        }
    }

    /// Cancels all statements, so that they do not delay a shutdown.
    pub(crate) fn stop(&self) {
        self.is_stopping.send_replace(true);
    }

    /// Runs a statement with the caller's Kafka client and field masks.
    pub(crate) async fn run(&self, caller: &ClusterContext, query: Query) -> ApiResult<(JsonRows, Summary)> {
        if !self.limits.is_enabled {
            return Err(Problem::forbidden("SQL queries are turned off on this daemon").with_hint("use `logbus sql`"));
        }
        if query.statement.len() > MAX_STATEMENT_BYTES {
            let message = format!("the statement is longer than {} KiB", MAX_STATEMENT_BYTES >> 10);
            return Err(Problem::bad_request(message).with_hint("run it with `logbus sql -f FILE`"));
        }
        let limits = Limits {
            time: query.timeout.min(self.limits.timeout),
            scanned_bytes: self.limits.max_scanned_bytes,
            memory_bytes: self.limits.max_memory_bytes,
            disk_bytes: *self.disk_bytes.get_or_init(|| temporary_files::usable_bytes(self.limits.max_disk_bytes)),
        };
        let engine = Engine {
            cluster: caller.cluster.clone(),
            decoder: caller.decoder()?,
            registry: caller.registry()?,
            runtime: Handle::current(),
            allow_partial: query.allow_partial,
            time_zone: query.time_zone.clone(),
            limits: Some(limits),
        };
        let allows_partial = query.allow_partial;
        let slot = self.acquire_slot().await?;
        let cancel = CancelOnDrop::default();
        let (control, (sender, receiver)) = (Arc::clone(&cancel.0), oneshot::channel());
        // The thread owns the slot, because a cancelled statement still runs until its next check.
        let execute = move || {
            let mut rows = JsonRows::new(query.max_rows);
            let result = engine.run(&query.statement, &control, &mut rows);
            drop(slot);
            let _ = sender.send(result.map(|summary| (rows, summary)));
        };
        let thread = std::thread::Builder::new().name("sql".to_owned()).stack_size(STACK_BYTES);
        thread.spawn(execute).map_err(|error| unavailable(format!("cannot start a thread for the query: {error}")))?;
        let mut is_stopping = self.is_stopping.subscribe();
        tokio::select! {
            result = receiver => {
                let (rows, summary) = result.map_err(|_| Problem::internal("internal error: the query failed"))??;
                if !allows_partial {
                    check_whole(&summary)?;
                }
                Ok((rows, summary))
            }
            () = tokio::time::sleep(limits.time + GRACE_PERIOD) => {
                let message = format!("the query exceeded its time limit of {}", format::duration(limits.time));
                Err(SqlError::LimitExceeded(message).into())
            }
            _ = is_stopping.wait_for(|is_stopping| *is_stopping) => Err(unavailable("the daemon is shutting down")),
        }
    }

    async fn acquire_slot(&self) -> ApiResult<OwnedSemaphorePermit> {
        let acquired = tokio::time::timeout(QUEUE_TIMEOUT, Arc::clone(&self.slots).acquire_owned()).await;
        acquired.ok().and_then(Result::ok).ok_or_else(|| {
            let message =
                format!("the daemon is already running as many queries as it allows ({})", self.limits.max_running);
            Problem::new(StatusCode::TOO_MANY_REQUESTS, 429, message).with_hint("retry later, or use `logbus sql`")
        })
    }
}

/// Fails if a result lacks records or may have read some wrongly. A caller must not have to look for that.
fn check_whole(summary: &Summary) -> ApiResult<()> {
    let of_records = summary.shortfalls.iter().filter(|shortfall| shortfall.part == Part::Records);
    let facts = Vec::from_iter(of_records.map(|shortfall| shortfall.fact.as_str()));
    if facts.is_empty() {
        return Ok(());
    }

    let message = format!("the result is partial: {}", facts.join("; "));
    Err(Problem::new(StatusCode::UNPROCESSABLE_ENTITY, 422, message)
        .with_hint("allow a partial result to get its rows"))
}

fn unavailable(message: impl Into<String>) -> Problem {
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, 50301, message)
}

impl From<SqlError> for Problem {
    fn from(error: SqlError) -> Problem {
        let message = error.to_string();
        let hint = error.hint();
        let problem = match error {
            // Their hints name options of the commands, which a caller of the daemon cannot set.
            SqlError::Cluster(error) => return error.into(),
            SqlError::Registry(error) => return error.into(),
            SqlError::Unavailable(_) => unavailable(message).with_hint("allow a partial result to query the rest"),
            SqlError::Cancelled => unavailable(message),
            SqlError::LimitExceeded(_) => Problem::new(StatusCode::UNPROCESSABLE_ENTITY, 422, message),
            _ => Problem::bad_request(message),
        };
        hint.into_iter().fold(problem, Problem::with_hint)
    }
}
