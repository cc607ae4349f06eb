//! Learns how long a group takes to commit. That decides when a standstill is shown, and never when it fails.
//!
//! Healthy consumers commit rarely: Kafka Streams every 30 s, Connect every minute, and Flink at each checkpoint.

use std::collections::VecDeque;

/// The commit interval of a group that has not shown its own.
pub(crate) const ASSUMED_INTERVAL_MS: i64 = 60_000;
/// A longer pause between two commits is idle time or an incident, not a commit interval.
pub(crate) const MAX_INTERVAL_MS: i64 = 15 * 60_000;
/// Records may always stay uncommitted for this time: several times the default `auto.commit.interval.ms`.
pub const PROMPT_MS: i64 = 30_000;
/// A commit is overdue after this many commit intervals.
const MISSED_COMMITS: i64 = 3;
/// The number of waits that are kept.
const WAITS: usize = 12;

/// How long records waited for the latest commits.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rhythm(VecDeque<i64>);

impl Rhythm {
    pub(crate) fn add(&mut self, wait_ms: i64) {
        if (0..=MAX_INTERVAL_MS).contains(&wait_ms) {
            self.0.push_back(wait_ms);
            self.0.drain(..self.0.len().saturating_sub(WAITS));
        }
    }

    fn sorted(&self) -> Vec<i64> {
        let mut waits = Vec::from(self.0.clone());
        waits.sort_unstable();
        waits
    }

    /// Returns the commit interval. It is the longest wait but one, because that may have been an incident.
    pub(crate) fn interval_ms(&self) -> Option<i64> {
        match self.sorted()[..] {
            [.., _, interval_ms, _] => Some(interval_ms),
            _ => None,
        }
    }

    /// Returns the median wait, if the group commits rarely.
    pub(crate) fn usual_wait_ms(&self) -> Option<i64> {
        let waits = self.sorted();
        waits.get(waits.len() / 2).copied().filter(|ms| waits.len() > 1 && is_rare(*ms))
    }

    /// Returns the waits that are worth keeping across a restart.
    pub(crate) fn saved(&self) -> Vec<i64> {
        if self.0.iter().copied().any(is_rare) { self.0.iter().copied().collect() } else { Vec::new() }
    }
}

/// Returns the time without progress after which a commit is overdue.
pub(crate) fn overdue_ms(interval_ms: Option<i64>) -> i64 {
    (MISSED_COMMITS * interval_ms.unwrap_or(ASSUMED_INTERVAL_MS)).max(PROMPT_MS)
}

const fn is_rare(wait_ms: i64) -> bool {
    wait_ms >= PROMPT_MS / 2
}
