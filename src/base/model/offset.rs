//! Offsets, leader epochs and timestamps.

use std::fmt;
use std::ops::{Add, AddAssign, Sub};

/// The offset of a record in a partition. It is never negative once assigned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Offset(pub i64);

impl Offset {
    /// The first offset of any log.
    pub const ZERO: Offset = Offset(0);
    /// The protocol's value for "no offset".
    pub const NONE: Offset = Offset(-1);

    /// Returns the raw value.
    pub const fn get(self) -> i64 {
        self.0
    }

    /// Returns the next record's offset.
    #[must_use]
    pub const fn next(self) -> Offset {
        Offset(self.0 + 1)
    }
}

impl Add<i64> for Offset {
    type Output = Offset;
    fn add(self, n: i64) -> Offset {
        Offset(self.0 + n)
    }
}

impl AddAssign<i64> for Offset {
    fn add_assign(&mut self, n: i64) {
        self.0 += n;
    }
}

impl Sub for Offset {
    type Output = i64;
    fn sub(self, other: Offset) -> i64 {
        self.0 - other.0
    }
}

impl fmt::Display for Offset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A partition's leader epoch (KIP-101). The controller increments it at every election.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct LeaderEpoch(pub i32);

impl LeaderEpoch {
    /// The protocol's value for an unknown epoch.
    pub const NONE: LeaderEpoch = LeaderEpoch(-1);

    /// Returns the raw value.
    pub const fn get(self) -> i32 {
        self.0
    }

    /// Returns the next epoch.
    #[must_use]
    pub const fn next(self) -> LeaderEpoch {
        LeaderEpoch(self.0 + 1)
    }
}

impl fmt::Display for LeaderEpoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Milliseconds since the Unix epoch; -1 is Kafka's "no timestamp".
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct TimestampMs(pub i64);

impl TimestampMs {
    /// The value for "no timestamp" in records and responses.
    pub const NONE: TimestampMs = TimestampMs(-1);

    /// Returns the raw value in milliseconds.
    pub const fn get(self) -> i64 {
        self.0
    }

    /// Returns the system time. This is for the I/O layers: state machines take the time as an argument.
    pub fn now() -> TimestampMs {
        let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
        TimestampMs(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
    }

    /// Returns a monotonic time for backoffs, deadlines and sessions: the system time at the first call, plus the time
    /// elapsed since. It does not jump when an operator or NTP changes the system clock.
    pub fn steady() -> TimestampMs {
        static START: std::sync::LazyLock<(std::time::Instant, TimestampMs)> =
            std::sync::LazyLock::new(|| (std::time::Instant::now(), TimestampMs::now()));
        let (instant, wall_time) = *START;
        wall_time + i64::try_from(instant.elapsed().as_millis()).unwrap_or(i64::MAX)
    }
}

impl Add<i64> for TimestampMs {
    type Output = TimestampMs;
    fn add(self, ms: i64) -> TimestampMs {
        TimestampMs(self.0.saturating_add(ms))
    }
}

impl Sub for TimestampMs {
    type Output = i64;
    fn sub(self, other: TimestampMs) -> i64 {
        self.0 - other.0
    }
}

impl fmt::Display for TimestampMs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
