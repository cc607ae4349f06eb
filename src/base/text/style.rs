//! The two ways to write a table cell: for a person, or exactly, for CSV and sorting.

use std::time::Duration;

use super::display;

/// How a table's values are formatted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// With separators and units: `12,400`, `1.2 GiB`, `4m ago`.
    Human,
    /// As plain numbers, bytes, seconds and RFC 3339 times.
    Exact,
}

impl Style {
    /// Whether this is [`Style::Exact`].
    pub fn is_exact(self) -> bool {
        self == Style::Exact
    }

    /// Formats a count, which may be abbreviated.
    pub fn count(self, n: i64) -> String {
        if self.is_exact() { n.to_string() } else { display::count(n) }
    }

    /// Formats a number in full.
    pub fn grouped(self, n: i64) -> String {
        if self.is_exact() { n.to_string() } else { display::grouped(n) }
    }

    /// Formats a number of bytes.
    pub fn size(self, bytes: i64) -> String {
        if self.is_exact() { bytes.to_string() } else { display::size(bytes) }
    }

    /// Formats a size that may be unknown or an estimate. For a person, `~` marks an estimate.
    pub fn estimated_size(self, bytes: Option<i64>, is_estimate: bool) -> String {
        let mark = if is_estimate && !self.is_exact() { "~" } else { "" };
        display::or_empty(bytes, |bytes| format!("{mark}{}", self.size(bytes)))
    }

    /// Formats a duration.
    pub fn duration(self, time: Duration) -> String {
        if self.is_exact() { format!("{:.3}", time.as_secs_f64()) } else { display::duration(time) }
    }

    /// Formats a timestamp.
    pub fn time(self, ms: i64) -> String {
        if self.is_exact() { display::rfc3339(ms) } else { display::time(ms) }
    }

    /// Formats a timestamp with milliseconds.
    pub fn time_millis(self, ms: i64) -> String {
        if self.is_exact() { display::rfc3339(ms) } else { display::time_millis(ms) }
    }

    /// Formats a rate per second.
    pub fn rate(self, per_second: f64) -> String {
        if self.is_exact() && per_second.is_finite() { format!("{per_second:.3}") } else { display::rate(per_second) }
    }

    /// Formats a duration in milliseconds.
    pub fn millis(self, ms: i64) -> String {
        self.duration(Duration::from_millis(ms.max(0).unsigned_abs()))
    }

    /// Formats a timestamp relative to `now`.
    pub fn ago(self, ms: i64, now: i64) -> String {
        if self.is_exact() { display::rfc3339(ms) } else { display::ago(ms, now) }
    }

    /// Formats the time from `ms` to `now`.
    pub fn since(self, ms: i64, now: i64) -> String {
        match now.saturating_sub(ms) {
            _ if !self.is_exact() => display::since(ms, now),
            elapsed @ -10_000.. => self.millis(elapsed),
            negative => format!("{:.3}", negative as f64 / 1e3),
        }
    }
}
