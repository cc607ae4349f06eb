//! The environment of a running statement: its cluster, limits, cancellation and counters.

use std::collections::BTreeMap;
use std::ops::Range;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::Serialize;
use tokio::runtime::Handle;

use crate::conversion::ConversionState;
use crate::seen_schemas::SeenSchemas;
use crate::spill::SpillMeter;
use crate::{Result, SqlError, WarningSink};
use logbus_client::shortfall::{Part, Partial, Shortfall};
use logbus_client::{At, Cluster};
use logbus_model::{format, plural};
use logbus_records::Decoder;
use logbus_registry::RegistryClient;
use logbus_transfer::bounded::{Omission, TRANSACTION_WAIT};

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
    pub shortfalls: Vec<Shortfall>,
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
    /// Number of values that `epoch_ms` could not read.
    pub not_time: u64,
    /// Number of offsets in each partition that retention deleted before they were read.
    pub deleted: BTreeMap<At, u64>,
    held_back: BTreeMap<At, Range<i64>>,
    pub late: u64,
    /// Number of records that were dropped, because their event time was too far in the future.
    pub future: u64,
    /// The position and event time of the first of them.
    pub first_future: Option<String>,
    pub notes: Vec<String>,
    /// What the result lacks, by its subject.
    missing: BTreeMap<String, Shortfall>,
}

impl Tally {
    /// Notes offsets behind an open transaction. `is_partial` means that committed records are among them.
    pub(crate) fn add_held_back(&mut self, at: At, offsets: Range<i64>, is_partial: bool) {
        if is_partial {
            let reason = "they are committed, but follow an open transaction";
            self.add_missing(Part::Records, newest_records(&at.0), reason);
        }
        self.held_back.insert(at, offsets);
    }

    fn add_missing(&mut self, part: Part, subject: String, reason: &str) {
        let shortfall = Shortfall::new(part, format!("{subject}: {reason}"), "");
        self.missing.insert(subject, shortfall);
    }

    /// Returns whether an open transaction is known to hide committed records of a topic.
    pub(crate) fn is_cut_short(&self, topic: &str) -> bool {
        self.missing.contains_key(&newest_records(topic))
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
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
        if self.not_time > 0 {
            warnings.push(format!("epoch_ms gave NULL for {} in no known time format", count(self.not_time, "value")));
        }
        let held_back = Omission::held_back(self.held_back.iter().map(|(at, offsets)| (at, offsets.clone())));
        warnings.extend(held_back.iter().chain(&Omission::deleted(&self.deleted)).map(Omission::to_string));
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

fn newest_records(topic: &str) -> String {
    format!("the newest records of {topic}")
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
    pub(crate) fn note(&self, warning: String) {
        let notes = &mut self.tally.lock().notes;
        if !notes.contains(&warning) {
            notes.push(warning);
        }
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
            self.tally.lock().missing.insert(shortfall.fact.clone(), shortfall);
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
            undecodable_records: tally.undecodable,
            late_records: tally.late + tally.future,
            shortfalls: tally.missing.values().cloned().collect(),
            warnings: tally.warnings(),
            took_ms: u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX),
        }
    }
}
