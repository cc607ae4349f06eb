//! Limits the temporary files of statements with limits.
//!
//! SQLite has no limit for them, and they have no names in a directory. They are therefore measured
//! through the descriptors of the process, and counted for all statements together.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::{Result, SqlError};
use logbus_model::format;

const DESCRIPTORS: &str = "/proc/self/fd";
/// How Linux names a file that was opened with `O_TMPFILE`, and how SQLite names its files where that fails.
const PREFIXES: [&[u8]; 2] = [b"#", b"etilqs_"];
const MIN_INTERVAL: Duration = Duration::from_millis(50);
/// A broker can have many files open, so measuring gets at most one part in this many of a statement's time.
const INTERVAL_FACTOR: u32 = 10;

/// Measures the temporary files from time to time.
pub struct SpillMeter {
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
        let used = used_bytes().map_err(|error| SqlError::Failed {
            message: format!("cannot measure the temporary files in {DESCRIPTORS}: {error}"),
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

fn used_bytes() -> io::Result<u64> {
    // A descriptor may be closed at any time.
    let size = |entry: fs::DirEntry| {
        let target = fs::read_link(entry.path()).ok()?;
        target.file_name().filter(|name| PREFIXES.iter().any(|prefix| name.as_encoded_bytes().starts_with(prefix)))?;
        fs::metadata(entry.path()).ok().filter(|file| file.nlink() == 0).map(|file| file.len())
    };
    Ok(fs::read_dir(DESCRIPTORS)?.flatten().filter_map(size).sum())
}

/// Returns whether this system lets temporary files be measured.
pub fn can_limit_temporary_files() -> bool {
    fs::read_dir(DESCRIPTORS).is_ok()
}
