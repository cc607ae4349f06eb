//! Distinguishes a torn write at the end of a log from corruption of data that was written completely.
//!
//! A crash leaves no valid batch after a torn write, unless pages reached the disk out of order. In that case the
//! missing pages read as zeros. A flipped bit fits neither pattern.

use std::fs::File;
use std::ops::Range;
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

/// Classifies the data in `range`, which starts with an invalid batch where offset `next` was expected. If that batch
/// `was_durable`, no crash has torn it, so its zeros are data.
///
/// # Errors
/// [`LogError`] if the file cannot be read.
pub(crate) fn classify_tail(
    file: &File,
    path: &Path,
    Range { start: from, end }: Range<u64>,
    next: Offset,
    was_durable: bool,
) -> Result<Tail, LogError> {
    let mut bytes = vec![0; MAX_SEARCH_BYTES.min(end - from) as usize];
    file.read_exact_at(&mut bytes, from).at("read", path)?;
    let follows_at = |position: u64| {
        let mut scanner = Scanner::new(file, path, position, end, LOOKUP_CHUNK);
        Ok::<_, LogError>(
            matches!(scanner.next()?, Step::Entry(entry) if can_follow(&entry, next) && scanner.checksum_matches(&entry)?),
        )
    };
    let invalid_end = match Scanner::new(file, path, from, end, LOOKUP_CHUNK).next()? {
        Step::Entry(invalid) => Some(invalid.end()),
        Step::End | Step::Torn(_) => None,
    };
    let has_magic = |at: &usize| bytes.get(at + MAGIC_OFFSET) == Some(&2);
    let mut valid = None;
    // The invalid batch may be longer than the search.
    for position in (1..bytes.len()).filter(has_magic).map(|at| from + at as u64).chain(invalid_end) {
        if follows_at(position)? {
            valid = Some(position);
            break;
        }
    }
    // After a sector that a crash left unwritten, even a valid batch may be unacknowledged.
    if !was_durable && has_unwritten_sector(&bytes, from..valid.unwrap_or(end), next) {
        return Ok(Tail::Torn { whole: false });
    }
    Ok(valid.map_or(Tail::Torn { whole: invalid_end == Some(end) }, Tail::ValidBatch))
}

/// Returns whether an entry can plausibly follow a batch that starts at offset `next`.
fn can_follow(entry: &LogEntry, next: Offset) -> bool {
    // Of a compressed legacy message, only the last offset is known.
    let offset = if entry.header.is_some() { entry.base_offset } else { entry.last_offset };
    offset > next && offset - next < 1 << 24
}

/// Returns whether a sector that overlaps `range` has only zeros. `bytes` start with the range, where the batch with offset
/// `next` should be; the first sector may have been written before that batch was.
fn has_unwritten_sector(bytes: &[u8], range: Range<u64>, next: Offset) -> bool {
    let is_zero = |bytes: &[u8]| bytes.iter().all(|byte| *byte == 0);
    let (first, rest) = bytes.split_at(bytes.len().min(SECTOR - range.start as usize % SECTOR));
    let later = ((range.end - range.start) as usize).saturating_sub(first.len()).div_ceil(SECTOR);
    // An intact batch also starts with the zeros of its offset.
    let offset_zeros = next.0.leading_zeros() as usize / 8;
    (first.len() > offset_zeros && is_zero(first)) || rest.chunks(SECTOR).take(later).any(is_zero)
}
