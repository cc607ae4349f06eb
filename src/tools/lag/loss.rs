//! Adds up the records that a group has lost in one partition.
//!
//! When deletion overtakes a consumer, `auto.offset.reset` decides where it resumes. With the default, `latest`, it also
//! skips all records that are still in the log.

/// How long a loss is reported after the group has moved on.
const REPORTED_MS: i64 = 10 * 60_000;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Loss {
    /// The last time at which the group was losing records.
    at: i64,
    /// The lost records that the group has committed past.
    pub(crate) passed: i64,
    /// The deleted records that are still ahead of its committed offset.
    pub(crate) ahead: i64,
    /// The offset to which the group jumped, unless it has been reset since.
    jumped_to: Option<i64>,
}

impl Loss {
    pub(crate) const fn is_recent(self, at: i64) -> bool {
        at - self.at < REPORTED_MS
    }

    /// Records that this many records ahead of the committed offset are gone.
    pub(crate) fn add_deleted(&mut self, records: i64, at: i64) {
        self.ahead = self.ahead.max(records);
        self.at = at;
    }

    /// Records that the group has resumed at the log start.
    pub(crate) const fn resume(&mut self) {
        self.passed = self.passed.saturating_add(self.ahead);
        self.ahead = 0;
    }

    /// Records that the group has skipped all records between two offsets.
    pub(crate) const fn jump(&mut self, from: i64, to: i64) {
        self.ahead = to.saturating_sub(from);
        self.jumped_to = Some(to);
        self.resume();
    }

    /// Records a reset to an earlier offset. The group reads the skipped records from there on after all.
    pub(crate) fn rewind(&mut self, to: i64) {
        self.passed -= self.recoverable(to).min(self.passed);
        self.jumped_to = None;
    }

    /// Returns the number of skipped records that a reset to this offset recovers.
    pub(crate) fn recoverable(self, from: i64) -> i64 {
        self.jumped_to.map_or(0, |to| to.saturating_sub(from).max(0))
    }
}
