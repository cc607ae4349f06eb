//! Leaves repeated record reads out of the audit log. A console that follows a topic reads it every second.

use std::collections::HashSet;
use std::hash::BuildHasher as _;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::AuditEvent;

/// The time after which a read is recorded again, as in the broker's audit trail.
const INTERVAL: Duration = Duration::from_secs(3600);
/// Maximum number of remembered reads. Beyond it, some are recorded again early.
const MAX_READS: usize = 100_000;

/// The start of the current interval, and the hashes of the reads that were recorded in it.
#[derive(Default)]
pub(crate) struct RecentReads(Mutex<(Option<Instant>, HashSet<u64>)>);

impl RecentReads {
    /// Returns whether this is the interval's first read of its path by its caller, with its status.
    pub(super) fn is_new(&self, event: &AuditEvent, now: Instant) -> bool {
        let (start, seen) = &mut *self.0.lock();
        if seen.len() >= MAX_READS || start.is_none_or(|start| now - start >= INTERVAL) {
            *start = Some(now);
            seen.clear();
        }
        let caller = (&event.user, event.address.map(|address| address.ip()), &event.forwarded_for);
        let hash = seen.hasher().hash_one((caller, &event.cluster, &event.request, event.status));
        seen.insert(hash)
    }
}
