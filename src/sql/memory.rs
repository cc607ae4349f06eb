//! Limits the memory that SQL functions keep outside SQLite's heap.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use crate::{Limits, Result, SqlError};
use logbus_model::format;

/// The bytes that all statements with limits have reserved. Like SQLite's heap, they are counted for the process.
static RESERVED: AtomicUsize = AtomicUsize::new(0);

/// Memory that counts against the limit until it is dropped.
pub struct Reservation {
    max_total: Option<u64>,
    bytes: usize,
}

impl Reservation {
    pub fn new(limits: Option<Limits>) -> Reservation {
        Reservation { max_total: limits.map(|limits| limits.memory_bytes / 4), bytes: 0 }
    }

    /// Grows to at least `bytes`, and fails if that exceeds the limit.
    pub fn grow_to(&mut self, bytes: usize) -> Result<()> {
        let Some(max_total) = self.max_total.filter(|_| bytes > self.bytes) else { return Ok(()) };
        let added = bytes - std::mem::replace(&mut self.bytes, bytes);
        if (RESERVED.fetch_add(added, Relaxed) + added) as u64 > max_total {
            return Err(SqlError::LimitExceeded(format!(
                "the query exceeded the memory limit of {} for patterns and percentiles",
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
