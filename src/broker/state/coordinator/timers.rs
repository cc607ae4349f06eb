//! Time types, and a deadline queue that heartbeats do not have to update.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use logbus_model::TimestampMs;

/// Monotonic time in milliseconds since an arbitrary origin.
pub type Millis = u64;

/// The current time. Deadlines use the monotonic clock, so that a wall-clock jump expires nothing. Records use the wall
/// clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    /// Monotonic time.
    pub monotonic: Millis,
    /// Wall-clock time.
    pub wall: TimestampMs,
}

impl Now {
    /// Returns the monotonic time `ms` from now. A negative delay counts as zero.
    pub(crate) fn after(self, ms: i64) -> Millis {
        self.monotonic.saturating_add(u64::try_from(ms).unwrap_or(0))
    }
}

/// Queue of deadlines, earliest first. Equal deadlines keep their insertion order.
///
/// Entries are never removed early. The owner of a deadline remembers when its entry is due ([`Lease`]), and an entry
/// that no longer matches is stale.
#[derive(Debug)]
pub(crate) struct Timers<T> {
    heap: BinaryHeap<Reverse<(Millis, u64, T)>>,
    pushed: u64,
}

impl<T: Ord> Default for Timers<T> {
    fn default() -> Timers<T> {
        Timers { heap: BinaryHeap::new(), pushed: 0 }
    }
}

impl<T: Ord> Timers<T> {
    /// Adds a deadline.
    pub fn push(&mut self, at: Millis, timer: T) {
        self.pushed += 1;
        self.heap.push(Reverse((at, self.pushed, timer)));
    }

    /// Returns the time of the earliest entry. It may be stale, which only causes a harmless extra wakeup.
    pub fn next(&self) -> Option<Millis> {
        self.heap.peek().map(|Reverse((at, ..))| *at)
    }

    /// Removes and returns the earliest entry if it is due.
    pub fn pop_due(&mut self, now: Millis) -> Option<(Millis, T)> {
        if self.next()? > now {
            return None;
        }
        self.heap.pop().map(|Reverse((at, _, timer))| (at, timer))
    }
}

/// A deadline that is extended often and rarely reached. Extending it writes one integer, and it is requeued only when
/// the old entry fires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Lease {
    deadline: Millis,
    queued: Option<Millis>,
}

/// Status of a [`Lease`] when one of its queue entries fires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Due {
    /// The entry was superseded.
    Stale,
    /// The lease was extended. Requeue it for this time.
    Later(Millis),
    /// The lease has expired.
    Now,
}

impl Lease {
    /// A lease without a queue entry.
    pub const IDLE: Lease = Lease { deadline: 0, queued: None };

    /// Sets the deadline. Returns `true` if the caller must push a queue entry for it.
    #[must_use]
    pub fn renew(&mut self, deadline: Millis) -> bool {
        self.deadline = deadline;
        let needs_entry = self.queued.is_none_or(|queued| deadline < queued);
        if needs_entry {
            self.queued = Some(deadline);
        }
        needs_entry
    }

    /// Checks the lease when its entry for time `at` fires.
    pub fn check(&mut self, at: Millis, now: Millis) -> Due {
        if self.queued != Some(at) {
            return Due::Stale;
        }
        if self.deadline > now {
            self.queued = Some(self.deadline);
            return Due::Later(self.deadline);
        }
        self.queued = None;
        Due::Now
    }
}
