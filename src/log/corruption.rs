//! Distinguishes a torn write at the end of a log from corruption of data that was written completely.
//!
//! A crash leaves no valid batch after a torn write, unless pages reached the disk out of order. In that case the
//! missing pages read as zeros. A flipped bit fits neither pattern.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::error::{IoContext, LogError};
use super::scan::{LOOKUP_CHUNK, LogEntry, Scanner, Step};
use logbus_model::Offset;
use logbus_wire::batch::MAGIC_OFFSET;

/// The unit that a disk writes atomically.
const SECTOR: usize = 512;
/// How far past an invalid batch to search for a valid one. This exceeds the default maximum batch size.
const MAX_SEARCH_BYTES: u64 = 4 << 20;

/// The data that follows an invalid batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tail {
    /// No data that was ever acknowledged, as far as can be determined.
    Torn {
        /// Whether the invalid batch ends at the end of the file and has no unwritten sector.
        whole: bool,
    },
    /// A valid batch at this position, so the invalid batch was valid once.
    ValidBatch(u64),
}

/// Classifies the data between the invalid batch at `from` and `end`. `next` is the offset expected at `from`.
///
/// # Errors
/// [`LogError`] if the file cannot be read.
pub(crate) fn classify_tail(file: &File, path: &Path, from: u64, end: u64, next: Offset) -> Result<Tail, LogError> {
    let mut bytes = vec![0; MAX_SEARCH_BYTES.min(end - from) as usize];
    file.read_exact_at(&mut bytes, from).at("read", path)?;
    for at in 1..bytes.len() {
        // After a sector that a crash left unwritten, even a valid batch may be unacknowledged.
        if is_unwritten(&bytes[..at], from) {
            return Ok(Tail::Torn { whole: false });
        }
        if bytes.get(at + MAGIC_OFFSET) != Some(&2) {
            continue;
        }
        let position = from + at as u64;
        let mut scanner = Scanner::new(file, path, position, end, LOOKUP_CHUNK);
        if let Step::Entry(entry) = scanner.next()?
            && can_follow(&entry, next)
            && scanner.checksum_matches(&entry)?
        {
            return Ok(Tail::ValidBatch(position));
        }
    }
    let invalid_batch = Scanner::new(file, path, from, end, LOOKUP_CHUNK).next()?;
    Ok(Tail::Torn { whole: matches!(invalid_batch, Step::Entry(entry) if entry.end() == end) })
}

/// Returns whether an entry can plausibly follow a batch that starts at offset `next`.
fn can_follow(entry: &LogEntry, next: Offset) -> bool {
    entry.header.is_some() && entry.base_offset > next && entry.base_offset - next < 1 << 24
}

/// Returns whether `bytes`, which start at position `from`, end with a whole sector of zeros.
fn is_unwritten(bytes: &[u8], from: u64) -> bool {
    let end = from + bytes.len() as u64;
    end.is_multiple_of(SECTOR as u64)
        && bytes.len() >= SECTOR
        && bytes[bytes.len() - SECTOR..].iter().all(|byte| *byte == 0)
}
