//! Limits the memory of statements: SQLite's heap, and what scans and functions keep outside it.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use rusqlite::Connection;

use crate::{Limits, Result, SqlError};
use logbus_model::format;

/// The bytes that all statements with limits have reserved. Like SQLite's heap, they are counted for the process.
static RESERVED: AtomicUsize = AtomicUsize::new(0);

/// Size of each page cache and sort buffer without limits, in KiB. More data goes to temporary files.
const CACHE_KIB: u64 = 32_000;
/// The part of the heap that one such buffer may take with limits. A statement has several, and is not alone.
const CACHES_PER_HEAP: u64 = 12;

/// Sets the sizes of a connection's buffers, and the limit of the heap.
pub(crate) fn configure(connection: &Connection, limits: Option<Limits>) -> rusqlite::Result<()> {
    let mut cache_kib = CACHE_KIB;
    if let Some(Limits { memory_bytes, disk_bytes, .. }) = limits {
        let heap = memory_bytes / 2;
        connection.pragma_update(None, "temp_store", if disk_bytes == 0 { "MEMORY" } else { "FILE" })?;
        connection.query_row(&format!("PRAGMA hard_heap_limit = {heap}"), [], |_| Ok(()))?;
        // Above this, caches stop growing and sorts spill early.
        connection.query_row(&format!("PRAGMA soft_heap_limit = {}", heap / 2), [], |_| Ok(()))?;
        cache_kib = cache_kib.min((heap >> 10) / CACHES_PER_HEAP);
    }
    connection.execute_batch(&format!("PRAGMA cache_size = -{cache_kib}; PRAGMA temp.cache_size = -{cache_kib}"))
}

/// Memory that counts against the limit until it is dropped.
pub(crate) struct Reservation {
    max_total: Option<u64>,
    bytes: usize,
}

impl Reservation {
    pub fn new(limits: Option<Limits>) -> Reservation {
        Reservation { max_total: limits.map(|limits| limits.memory_bytes / 2), bytes: 0 }
    }

    /// Returns the number of bytes that no statement has reserved.
    pub fn available(&self) -> usize {
        let max_total = self.max_total.and_then(|max| usize::try_from(max).ok());
        max_total.map_or(usize::MAX, |max| max.saturating_sub(RESERVED.load(Relaxed)))
    }

    /// Grows to at least `bytes`, and fails if that exceeds the limit.
    pub fn grow_to(&mut self, bytes: usize) -> Result<()> {
        let Some(max_total) = self.max_total.filter(|_| bytes > self.bytes) else { return Ok(()) };
        let added = bytes - std::mem::replace(&mut self.bytes, bytes);
        if (RESERVED.fetch_add(added, Relaxed) + added) as u64 > max_total {
            return Err(SqlError::LimitExceeded(format!(
                "the query exceeded the memory limit of {} for batches, patterns and percentiles",
                format::size(max_total)
            )));
        }
        Ok(())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        RESERVED.fetch_sub(self.bytes, Relaxed);
    }
}
