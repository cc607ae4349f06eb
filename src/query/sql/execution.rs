//! The environment of a running statement: its cluster, limits, cancellation and counters.

use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::runtime::Handle;

use crate::conversion::ConversionState;
use crate::seen_schemas::SeenSchemas;
use crate::spill::SpillMeter;
use crate::tally::Tally;
use crate::{Result, SqlError, WarningSink};
use logbus_client::Cluster;
use logbus_client::shortfall::{Part, Partial, Shortfall};
use logbus_model::{Warning, format};
use logbus_records::Decoder;
use logbus_registry::RegistryClient;
use logbus_transfer::bounded::TRANSACTION_WAIT;

/// Interval at which a wait for the cluster checks for cancellation.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Maximum size of one value or row, for statements with limits.
pub(crate) const MAX_VALUE_BYTES: i32 = 4 << 20;

/// Runs statements against a cluster.
#[derive(Clone)]
pub struct Engine {
    /// The cluster. Its credentials decide what a statement can read.
    pub cluster: Cluster,
    /// Decodes and masks keys, values and headers.
    pub decoder: Arc<Decoder>,
    /// The registry with the schemas of empty topics and of the targets of `INSERT`.
    pub registry: Option<RegistryClient>,
    /// The runtime for requests. Other threads must drive it.
    pub runtime: Handle,
    /// Whether a query skips unavailable partitions instead of failing. [`Summary::shortfalls`] lists them.
    pub allow_partial: bool,
    /// The zone of a time that a query spells without one, and uses as a TIMESTAMP. `None` is UTC.
    pub time_zone: Option<String>,
    /// The limits for statements from other users.
    pub limits: Option<Limits>,
}

/// The resources that a statement may use.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Maximum running time.
    pub time: Duration,
    /// Maximum size of the scanned batches, after decompression.
    pub scanned_bytes: u64,
    /// The memory that all statements of the process share. Half is SQLite's heap, whose limit cannot be raised again.
    /// The other half is for batches, patterns and percentiles.
    pub memory_bytes: u64,
    /// Maximum size of the temporary files of all statements. With 0, sorts and joins must fit in memory.
    pub disk_bytes: u64,
}

/// Lets other threads watch and cancel a statement.
#[derive(Debug, Default)]
pub struct Control {
    is_cancelled: Arc<AtomicBool>,
    records: AtomicU64,
    bytes: AtomicU64,
    planned_offsets: AtomicU64,
    fetched_offsets: AtomicU64,
}

/// The progress of a statement.
#[derive(Clone, Copy, Debug, Default)]
pub struct Progress {
    /// Number of scanned records.
    pub records: u64,
    /// Number of fetched offsets.
    pub fetched_offsets: u64,
    /// Number of offsets in the scans that have started.
    pub planned_offsets: u64,
}

impl Control {
    /// Creates the control of a statement that is cancelled once this flag is set.
    pub fn cancelled_by(flag: &Arc<AtomicBool>) -> Control {
        Control { is_cancelled: Arc::clone(flag), ..Control::default() }
    }

    /// Makes the statement fail with [`SqlError::Cancelled`]. A continuous query ends without an error.
    pub fn cancel(&self) {
        self.is_cancelled.store(true, Relaxed);
    }

    /// Returns the progress.
    pub fn progress(&self) -> Progress {
        Progress {
            records: self.records.load(Relaxed),
            fetched_offsets: self.fetched_offsets.load(Relaxed),
            planned_offsets: self.planned_offsets.load(Relaxed),
        }
    }

    pub(crate) fn add_offsets(&self, planned: u64, fetched: u64) {
        self.planned_offsets.fetch_add(planned, Relaxed);
        self.fetched_offsets.fetch_add(fetched, Relaxed);
    }
}

/// The figures of a finished statement.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    /// Number of rows in the result.
    pub rows: u64,
    /// Number of records in the scanned batches.
    pub scanned_records: u64,
    /// Size of the scanned batches, after decompression.
    pub scanned_bytes: u64,
    /// Number of records whose key or value was needed and could not be decoded.
    pub undecodable_records: u64,
    /// What the result lacks or may have wrong, each with the reason.
    pub shortfalls: Vec<Shortfall>,
    pub warnings: Vec<Warning>,
    /// Elapsed time, in milliseconds.
    pub took_ms: u64,
}

/// The state of one statement, which its tables and functions share.
pub(crate) struct Execution {
    pub engine: Engine,
    pub control: Arc<Control>,
    /// Set once a continuous query has started.
    pub warning_sink: OnceLock<WarningSink>,
    pub schemas: SeenSchemas,
    pub conversions: ConversionState,
    started: Instant,
    waits_for_transactions: AtomicBool,
    spill: SpillMeter,
    tally: Mutex<Tally>,
    /// The error behind a failed callback, because SQLite passes on only text.
    failure: Mutex<Option<SqlError>>,
}

impl Execution {
    pub(crate) fn new(engine: &Engine, control: &Arc<Control>) -> Arc<Execution> {
        let engine = engine.clone();
        let control = Arc::clone(control);
        // An earlier statement of the same shell may have seen an outage.
        engine.decoder.retry_registry();
        Arc::new(Execution {
            engine,
            control,
            warning_sink: OnceLock::new(),
            schemas: SeenSchemas::default(),
            conversions: ConversionState::default(),
            started: Instant::now(),
            waits_for_transactions: AtomicBool::new(false),
            spill: SpillMeter::new(),
            tally: Mutex::default(),
            failure: Mutex::default(),
        })
    }

    /// Makes snapshots wait for open transactions, for a statement whose result ends at them.
    pub(crate) fn wait_for_transactions(&self) {
        self.waits_for_transactions.store(true, Relaxed);
    }

    /// Returns the time that a snapshot may wait for them. Most of a time limit is left for the scan.
    pub(crate) fn transaction_wait(&self) -> Duration {
        match self.engine.limits {
            _ if !self.waits_for_transactions.load(Relaxed) => Duration::ZERO,
            Some(limits) => TRANSACTION_WAIT.min(limits.time.saturating_sub(self.started.elapsed()) / 4),
            None => TRANSACTION_WAIT,
        }
    }

    /// Fails if the statement was cancelled, has timed out, or has written too much to temporary files.
    pub(crate) fn check(&self) -> Result<()> {
        if self.control.is_cancelled.load(Relaxed) {
            return Err(SqlError::Cancelled);
        }
        let Some(Limits { time, disk_bytes, .. }) = self.engine.limits else { return Ok(()) };
        let now = Instant::now();
        if now - self.started > time {
            let limit = format::duration(time);
            return Err(SqlError::LimitExceeded(format!("the query exceeded its time limit of {limit}")));
        }
        self.spill.check(now, disk_bytes)
    }

    /// Blocks until a future is ready, or until [`Execution::check`] fails.
    pub(crate) fn wait<T>(&self, future: impl Future<Output = T>) -> Result<T> {
        let mut future = pin!(future);
        let mut output = None;
        self.wait_dyn(pin!(async { output = Some(future.as_mut().await) }))?;
        output.ok_or(SqlError::Cancelled)
    }

    /// The non-generic part of `wait`, compiled once.
    fn wait_dyn(&self, mut future: std::pin::Pin<&mut dyn Future<Output = ()>>) -> Result<()> {
        self.engine.runtime.block_on(async {
            loop {
                self.check()?;
                if tokio::time::timeout(CHECK_INTERVAL, &mut future).await.is_ok() {
                    return Ok(());
                }
            }
        })
    }

    /// Counts a scanned batch.
    pub(crate) fn add_batch(&self, records: u64, bytes: u64) -> Result<()> {
        self.control.records.fetch_add(records, Relaxed);
        let total = self.control.bytes.fetch_add(bytes, Relaxed) + bytes;
        match self.engine.limits {
            Some(Limits { scanned_bytes, .. }) if total > scanned_bytes => Err(SqlError::LimitExceeded(format!(
                "the query exceeded its scan limit of {}",
                format::size(scanned_bytes)
            ))),
            _ => Ok(()),
        }
    }

    pub(crate) fn update<T>(&self, change: impl FnOnce(&mut Tally) -> T) -> T {
        change(&mut self.tally.lock())
    }

    /// Adds a warning, unless the statement already has it.
    pub(crate) fn warn(&self, warning: Warning) {
        self.tally.lock().add_warning(warning);
    }

    /// Marks the result as partial, because the statement may have read some records wrongly.
    pub(crate) fn report_doubt(&self, fact: String, hint: impl Into<String>) {
        self.tally.lock().add_shortfall(Shortfall::new(Part::Records, fact, hint));
    }

    /// Marks the result as partial because of ACLs. That is no failure, since a retry would give the same rows.
    pub(crate) fn report_hidden(&self, part: Part, what: &str) {
        self.tally.lock().add_missing(part, format!("some {what}"), "this principal may not describe them all");
    }

    /// Marks the result as partial, or fails if that is not allowed.
    pub(crate) fn report_missing(&self, part: Part, subject: &str, reason: &str) -> Result<()> {
        if !self.engine.allow_partial {
            return Err(SqlError::Unavailable(format!("cannot read {subject}: {reason}")));
        }
        self.tally.lock().add_missing(part, subject.to_owned(), reason);
        Ok(())
    }

    /// Returns the value of a read and notes what it lacks, or fails unless a partial result is allowed.
    pub(crate) fn take<T>(&self, read: Partial<T>) -> Result<T> {
        let (value, shortfalls) = read.into_parts();
        for shortfall in shortfalls {
            if !self.engine.allow_partial {
                return Err(SqlError::Unavailable(shortfall.fact));
            }
            self.tally.lock().add_shortfall(shortfall);
        }
        Ok(value)
    }

    /// Stores the error of a callback, and returns one that makes SQLite stop.
    pub(crate) fn abort(&self, error: SqlError) -> rusqlite::Error {
        let message = error.to_string();
        self.failure.lock().get_or_insert(error);
        rusqlite::Error::ModuleError(message)
    }

    /// Returns the cause of an error from SQLite.
    pub(crate) fn cause(&self, error: rusqlite::Error) -> SqlError {
        use rusqlite::ErrorCode::{OutOfMemory, TooBig};
        match (self.failure.lock().take(), self.engine.limits, error.sqlite_error_code()) {
            (Some(failure), ..) => failure,
            (None, Some(Limits { memory_bytes, .. }), Some(OutOfMemory)) => SqlError::LimitExceeded(format!(
                "the query exceeded the memory limit of {} for sorts, joins and values",
                format::size(memory_bytes / 2)
            )),
            (None, Some(_), Some(TooBig)) => {
                SqlError::LimitExceeded(format!("a value exceeded the size limit of {}", format::size(MAX_VALUE_BYTES)))
            }
            _ => error.into(),
        }
    }

    pub(crate) fn summary(&self, rows: u64) -> Summary {
        let tally = self.tally.lock();
        Summary {
            rows,
            scanned_records: self.control.records.load(Relaxed),
            scanned_bytes: self.control.bytes.load(Relaxed),
            undecodable_records: tally.undecodable.count,
            shortfalls: tally.shortfalls(),
            warnings: tally.warnings(),
            took_ms: u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX),
        }
    }
}
