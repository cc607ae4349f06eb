//! The environment of a running statement: its cluster, limits, cancellation and counters.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::Serialize;
use tokio::runtime::Handle;

use crate::{Result, SqlError, WarningSink};
use logbus_client::Cluster;
use logbus_model::{format, plural};
use logbus_records::Decoder;
use logbus_registry::RegistryClient;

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
    /// Whether a query skips unavailable partitions instead of failing. [`Summary::missing`] lists them.
    pub allow_partial: bool,
    /// The limits for statements from other users. With them, a statement also uses no temporary files.
    pub limits: Option<Limits>,
}

/// The resources that a statement may use.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Maximum running time.
    pub time: Duration,
    /// Maximum size of the scanned batches, after decompression.
    pub scanned_bytes: u64,
    /// Maximum size of SQLite's heap. All statements of the process share it, and it cannot be raised again. They
    /// also share a quarter as much for patterns and percentiles.
    pub memory_bytes: u64,
}

/// Lets other threads watch and cancel a statement.
#[derive(Debug, Default)]
pub struct Control {
    is_cancelled: AtomicBool,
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
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Summary {
    /// Number of rows in the result.
    pub rows: u64,
    /// Number of records in the scanned batches.
    pub scanned_records: u64,
    /// Size of the scanned batches, after decompression.
    pub scanned_bytes: u64,
    /// Number of records whose key or value was needed and could not be decoded.
    pub undecodable_records: u64,
    /// Number of records that a continuous query dropped, because of a closed window or an unusable event time.
    pub late_records: u64,
    /// The parts of the cluster that the result lacks, each with the reason.
    pub missing: Vec<String>,
    /// Things that the user should know.
    pub warnings: Vec<String>,
    /// Elapsed time, in milliseconds.
    pub took_ms: u64,
}

/// The things that went wrong without failing the statement.
#[derive(Default)]
pub(crate) struct Tally {
    pub undecodable: u64,
    /// The position of the first undecodable record, and the reason.
    pub first_undecodable: Option<String>,
    /// Number of JSON paths that were applied to other text.
    pub not_json: u64,
    /// Number of offsets that retention deleted before they were read.
    pub deleted: u64,
    pub late: u64,
    /// Number of records that were dropped, because their event time was too far in the future.
    pub future: u64,
    /// The position and event time of the first of them.
    pub first_future: Option<String>,
    pub notes: Vec<String>,
    missing: BTreeMap<String, String>,
}

impl Tally {
    pub fn warnings(&self) -> Vec<String> {
        let count = |count: u64, noun| plural(format::grouped(count), noun);
        let mut warnings = self.notes.clone();
        if let Some(first) = &self.first_undecodable {
            warnings.push(format!(
                "{} could not be decoded and gave NULLs; the first is {first}",
                count(self.undecodable, "record")
            ));
        }
        if self.not_json > 0 {
            warnings.push(format!("{} gave NULL because the data was not JSON", count(self.not_json, "path lookup")));
        }
        if self.deleted > 0 {
            warnings.push(format!(
                "the cluster deleted {} before the query could read them",
                count(self.deleted, "offset")
            ));
        }
        if self.late > 0 {
            warnings.push(format!(
                "dropped {}: the window was closed, or the event time was NULL",
                count(self.late, "late record")
            ));
        }
        if let Some(first) = &self.first_future {
            warnings.push(format!(
                "dropped {} with an event time further in the future than tumble's max_ahead; the first is {first}",
                count(self.future, "record")
            ));
        }
        warnings
    }
}

/// The state of one statement, which its tables and functions share.
pub(crate) struct Execution {
    pub engine: Engine,
    pub control: Arc<Control>,
    /// Set once a continuous query has started.
    pub warning_sink: OnceLock<WarningSink>,
    started: Instant,
    tally: Mutex<Tally>,
    /// The error behind a failed callback, because SQLite passes on only text.
    failure: Mutex<Option<SqlError>>,
}

impl Execution {
    pub fn new(engine: &Engine, control: &Arc<Control>) -> Arc<Execution> {
        let (engine, control) = (engine.clone(), Arc::clone(control));
        // An earlier statement of the same shell may have seen an outage.
        engine.decoder.retry_registry();
        Arc::new(Execution {
            engine,
            control,
            warning_sink: OnceLock::new(),
            started: Instant::now(),
            tally: Mutex::default(),
            failure: Mutex::default(),
        })
    }

    /// Fails if the statement was cancelled or has timed out.
    pub fn check(&self) -> Result<()> {
        match self.engine.limits {
            _ if self.control.is_cancelled.load(Relaxed) => Err(SqlError::Cancelled),
            Some(Limits { time, .. }) if self.started.elapsed() > time => {
                Err(SqlError::LimitExceeded(format!("the query exceeded its time limit of {}", format::duration(time))))
            }
            _ => Ok(()),
        }
    }

    /// Blocks until a future is ready, or until [`Execution::check`] fails.
    pub fn wait<T>(&self, future: impl Future<Output = T>) -> Result<T> {
        let (mut future, mut output) = (pin!(future), None);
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
    pub fn add_batch(&self, records: u64, bytes: u64) -> Result<()> {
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

    pub fn update<T>(&self, change: impl FnOnce(&mut Tally) -> T) -> T {
        change(&mut self.tally.lock())
    }

    /// Marks the result as partial, or fails if that is not allowed.
    pub fn report_missing(&self, subject: &str, reason: &str) -> Result<()> {
        if !self.engine.allow_partial {
            return Err(SqlError::Unavailable(format!("cannot read {subject}: {reason}")));
        }
        self.tally.lock().missing.insert(subject.to_owned(), reason.to_owned());
        Ok(())
    }

    /// Stores the error of a callback, and returns one that makes SQLite stop.
    pub fn abort(&self, error: SqlError) -> rusqlite::Error {
        let message = error.to_string();
        self.failure.lock().get_or_insert(error);
        rusqlite::Error::ModuleError(message)
    }

    /// Returns the cause of an error from SQLite.
    pub fn cause(&self, error: rusqlite::Error) -> SqlError {
        use rusqlite::ErrorCode::{OutOfMemory, TooBig};
        match (self.failure.lock().take(), self.engine.limits, error.sqlite_error_code()) {
            (Some(failure), ..) => failure,
            (None, Some(Limits { memory_bytes, .. }), Some(OutOfMemory)) => SqlError::LimitExceeded(format!(
                "the query exceeded the memory limit of {}",
                format::size(memory_bytes)
            )),
            (None, Some(_), Some(TooBig)) => {
                SqlError::LimitExceeded(format!("a value exceeded the size limit of {}", format::size(MAX_VALUE_BYTES)))
            }
            _ => error.into(),
        }
    }

    pub fn summary(&self, rows: u64) -> Summary {
        let tally = self.tally.lock();
        Summary {
            rows,
            scanned_records: self.control.records.load(Relaxed),
            scanned_bytes: self.control.bytes.load(Relaxed),
            undecodable_records: tally.undecodable,
            late_records: tally.late + tally.future,
            missing: tally.missing.iter().map(|(subject, reason)| format!("{subject}: {reason}")).collect(),
            warnings: tally.warnings(),
            took_ms: u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX),
        }
    }
}
