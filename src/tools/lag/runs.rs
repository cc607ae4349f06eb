//! Follows the runs of a topic's consumers. One that has run for longer than its limit is a service from then on.
//!
//! A pause within the limit does not end a run, so a crash loop and a frequent job are one long run.

use crate::LastRun;

/// Returns the pause of members that then stayed for `stay_ms`, if that is how a job behaves.
pub(crate) fn job_pause_ms(pause_ms: i64, stay_ms: i64) -> Option<i64> {
    (stay_ms <= pause_ms / 2).then_some(pause_ms)
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Runs {
    /// The first and the last time at which the latest run was seen.
    latest: Option<(i64, i64)>,
    pub(crate) is_service: bool,
}

impl Runs {
    /// Records that there was a consumer from `from` to `to`.
    pub(crate) fn add(&mut self, from: i64, to: i64, limit_ms: i64) {
        let (start, end) = match self.latest {
            Some((start, end)) if start - to > limit_ms => (start, end),
            Some((start, end)) if from - end <= limit_ms => (start.min(from), end.max(to)),
            _ => (from, to),
        };
        self.latest = Some((start, end));
        self.is_service |= end - start > limit_ms;
    }

    /// Adds what the offsets topic shows at time `at`.
    pub(crate) fn add_logged(&mut self, run: LastRun, at: i64, limit_ms: i64) {
        self.add(at - run.started_ms, at - run.seen_ms, limit_ms);
        self.is_service |= run.is_service;
    }

    pub(crate) fn last(&self, at: i64) -> Option<LastRun> {
        let (start, end) = self.latest?;
        Some(LastRun { started_ms: at - start, seen_ms: at - end, is_service: self.is_service })
    }
}
