//! Limits the temporary files of statements with limits.
//!
//! SQLite has no limit for them, and they have no names in a directory. They are therefore measured
//! through the descriptors of the process, and counted for all statements together.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::{Result, SqlError};
use logbus_model::format;
use logbus_platform::process::temporary_file_bytes;

/// How SQLite names a temporary file if it cannot open one without a name.
const PREFIX: &str = "etilqs_";
const MIN_INTERVAL: Duration = Duration::from_millis(50);
/// A broker can have many files open, so measuring gets at most one part in this many of a statement's time.
const INTERVAL_FACTOR: u32 = 10;

/// Measures the temporary files from time to time.
pub(crate) struct SpillMeter {
    due: Mutex<Instant>,
}

impl SpillMeter {
    pub fn new() -> SpillMeter {
        SpillMeter { due: Mutex::new(Instant::now() + MIN_INTERVAL) }
    }

    /// Fails if a measurement is due and finds more than `max_bytes`.
    pub fn check(&self, now: Instant, max_bytes: u64) -> Result<()> {
        let mut due = self.due.lock();
        if max_bytes == 0 || now < *due {
            return Ok(());
        }
        let used = temporary_file_bytes(PREFIX).map_err(|error| SqlError::Failed {
            message: format!("cannot measure the temporary files: {error}"),
            hint: None,
        })?;
        *due = now + MIN_INTERVAL.max(now.elapsed() * INTERVAL_FACTOR);
        if used > max_bytes {
            let limit = format::size(max_bytes);
            return Err(SqlError::LimitExceeded(format!(
                "the query exceeded the limit of {limit} for temporary files"
            )));
        }
        Ok(())
    }
}

/// Returns whether this system lets temporary files be measured.
pub fn can_limit_temporary_files() -> bool {
    temporary_file_bytes(PREFIX).is_ok()
}
