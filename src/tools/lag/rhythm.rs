//! Learns from polls how long a group takes to commit, and how often a job runs.
//!
//! Healthy consumers commit rarely: Kafka Streams every 30 s, Connect every minute, and Flink at each checkpoint.

use std::collections::VecDeque;

/// The number of waits from which the longest one is the commit interval. Fewer may all be short by chance.
const WAITS: usize = 12;
/// A longer pause between two commits is idle time or an incident, not a commit interval.
pub(crate) const MAX_INTERVAL_MS: i64 = 15 * 60_000;
/// The longest commit interval that is allowed for without evidence.
pub(crate) const RARE_INTERVAL_MS: i64 = 5 * 60_000;
/// The default timeouts already suit a group that commits more often than this.
const MIN_NOTABLE_MS: i64 = 15_000;
/// A job runs at least daily.
const MAX_PERIOD_MS: i64 = 25 * 3_600_000;

/// What is worth keeping across a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SavedRhythm {
    /// How long records waited for the latest commits. Empty unless the group commits rarely.
    pub waits_ms: Vec<i64>,
    /// The time between the runs of a job.
    pub job_period_ms: Option<i64>,
    /// The topics whose consumers have stopped, while the group reads others.
    pub abandoned_topics: Vec<String>,
}

/// One commit that polls have seen.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SeenCommit {
    /// How long records waited for it. `None` if that was an incident or was not observed.
    pub(crate) wait_ms: Option<i64>,
    /// The time since the previous commit for its partition.
    pub(crate) gap_ms: Option<i64>,
    /// Whether it happened at some time during an outage.
    pub(crate) is_undated: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Rhythm {
    waits_ms: VecDeque<i64>,
    /// No commit timer is longer than this.
    shortest_gap_ms: Option<i64>,
    /// The last two times without a consumer, or 0.
    absences_ms: [i64; 2],
    /// The first and the last poll of the latest run that saw members or a commit.
    run: Option<(i64, i64)>,
    /// Whether the group has been stopped since then.
    is_absent: bool,
    was_active: bool,
}

/// Returns whether a consumer that runs and pauses for these times is a job, and not a service with outages.
pub(crate) const fn is_job(run_ms: i64, absence_ms: i64) -> bool {
    run_ms <= absence_ms / 2 && absence_ms <= MAX_PERIOD_MS
}

impl Rhythm {
    /// Adds the commits of one poll.
    pub(crate) fn add_commits(&mut self, commits: &[SeenCommit]) {
        self.waits_ms
            .extend(commits.iter().filter_map(|commit| commit.wait_ms).max().map(|ms| ms.min(MAX_INTERVAL_MS)));
        self.was_active |= !commits.is_empty();
        self.waits_ms.drain(..self.waits_ms.len().saturating_sub(WAITS));
        let gaps = commits.iter().filter_map(|commit| commit.gap_ms).chain(self.shortest_gap_ms);
        self.shortest_gap_ms = gaps.min().map(|ms| ms.min(RARE_INTERVAL_MS));
    }

    /// Records a poll that saw members or a commit.
    pub(crate) fn add_activity(&mut self, at: i64) {
        let started = match self.run {
            Some((_, ended)) if self.is_absent => {
                self.absences_ms = [self.absences_ms[1], at - ended];
                at
            }
            run => run.map_or(at, |(started, _)| started),
        };
        (self.run, self.is_absent, self.was_active) = (Some((started, at)), false, true);
        if !is_job(at - started, self.absences_ms[1]) {
            self.absences_ms = [0; 2];
        }
    }

    /// Records a poll that saw the group stopped.
    pub(crate) const fn add_absence(&mut self) {
        self.is_absent = true;
    }

    pub(crate) const fn was_active(&self) -> bool {
        self.was_active
    }

    /// Forgets the latest run, because others may follow unseen.
    pub(crate) const fn interrupt(&mut self) {
        self.run = None;
    }

    pub(crate) fn job_period_ms(&self) -> Option<i64> {
        Some(self.absences_ms[0].min(self.absences_ms[1])).filter(|ms| *ms > 0)
    }

    pub(crate) fn longest_wait_ms(&self) -> i64 {
        self.waits_ms.iter().copied().max().unwrap_or(0)
    }

    pub(crate) const fn shortest_gap_ms(&self) -> Option<i64> {
        self.shortest_gap_ms
    }

    /// Returns the commit interval. `logged_ms` is the one in the offsets topic, which includes time without records.
    pub(crate) fn interval_ms(&self, logged_ms: Option<i64>) -> Option<i64> {
        let bound = if self.waits_ms.len() == WAITS { Some(0) } else { logged_ms.or(self.shortest_gap_ms) };
        bound.map(|ms| ms.max(self.longest_wait_ms()))
    }

    /// Returns the median wait, if the group commits rarely.
    pub(crate) fn usual_wait_ms(&self) -> Option<i64> {
        let mut waits = Vec::from(self.waits_ms.clone());
        waits.sort_unstable();
        waits.get(waits.len() / 2).copied().filter(|ms| waits.len() > 1 && *ms >= MIN_NOTABLE_MS)
    }

    pub(crate) fn saved(&self) -> SavedRhythm {
        let waits_ms = self.waits_ms.iter().copied().filter(|_| self.longest_wait_ms() >= MIN_NOTABLE_MS).collect();
        SavedRhythm { waits_ms, job_period_ms: self.job_period_ms(), abandoned_topics: Vec::new() }
    }

    pub(crate) fn restore(&mut self, saved: &SavedRhythm) {
        if !saved.waits_ms.is_empty() {
            self.waits_ms = saved.waits_ms.iter().take(WAITS).map(|ms| (*ms).clamp(0, MAX_INTERVAL_MS)).collect();
            self.shortest_gap_ms.get_or_insert(RARE_INTERVAL_MS);
        }
        if let Some(period_ms) = saved.job_period_ms {
            self.absences_ms = [period_ms.clamp(0, MAX_PERIOD_MS); 2];
        }
    }
}
