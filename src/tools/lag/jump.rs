//! Finds the commit with which a consumer has moved past many more records than it processes between two commits.

use serde::{Deserialize, Serialize};

/// A jump is at least this many times the median step.
const MIN_FACTOR: i64 = 4;
/// Fewer steps do not show what is usual.
const MIN_STEPS: usize = 3;
/// Older jumps are not reported.
const MAX_AGE_MS: i64 = 10 * 60_000;

/// An unusually large step of a committed offset. A burst and `auto.offset.reset` both cause one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Jump {
    /// The time since the commit before it.
    pub began_ms: i64,
    /// The offset of that commit.
    pub from: i64,
    /// The distance.
    pub records: i64,
}

impl Jump {
    /// Returns the latest large jump among some commits, which are given as their times and offsets.
    pub(crate) fn find(commits: &[(i64, i64)], now_ms: i64) -> Option<Jump> {
        let step = |pair: &[(i64, i64)]| {
            let (time_ms, from) = pair[0];
            let (_, to) = pair[1];
            Jump { began_ms: now_ms - time_ms, from, records: to.saturating_sub(from) }
        };
        let is_recent_progress = |step: &Jump| step.records > 0 && step.began_ms <= MAX_AGE_MS;
        let steps = Vec::from_iter(commits.windows(2).map(step).filter(is_recent_progress));
        if steps.len() < MIN_STEPS {
            return None;
        }

        let mut sizes = Vec::from_iter(steps.iter().map(|step| step.records));
        sizes.sort_unstable();
        let median = sizes[(sizes.len() - 1) / 2];
        let min_records = median.saturating_mul(MIN_FACTOR).max(sizes.last()? / 2);
        steps.into_iter().rfind(|step| step.records >= min_records)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Finds a jump among commits that are five seconds apart, and end now.
    fn find(offsets: &[i64]) -> Option<Jump> {
        let commits = Vec::from_iter((0..).step_by(5_000).zip(offsets.iter().copied()));
        Jump::find(&commits, commits.last().unwrap().0)
    }

    #[test]
    fn steady_progress_has_no_jump() {
        assert_eq!(find(&[0, 25, 50, 50, 80, 140]), None);
        assert_eq!(find(&[0, 25, 2_000]), None, "two steps do not show what is usual");
    }

    #[test]
    fn the_latest_of_several_jumps_is_found() {
        let jump = find(&[0, 25, 2_000, 2_025, 2_050, 3_900, 3_925]);
        assert_eq!(jump, Some(Jump { began_ms: 10_000, from: 2_050, records: 1_850 }));
    }
}
