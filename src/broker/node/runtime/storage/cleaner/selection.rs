//! Selects the next log to compact (`LogCleanerManager.grabFilthiestCompactedLog`).

use logbus_log::{Compactable, CompactionRules};
use logbus_model::TimestampMs;

/// A log that may be compacted.
#[derive(Debug)]
pub(super) struct Candidate<T> {
    pub(super) log: T,
    pub(super) range: Compactable,
    pub(super) rules: CompactionRules,
}

/// Returns the log with the highest dirty ratio among those that exceed the minimum ratio or the maximum compaction
/// lag.
pub(super) fn dirtiest<T>(candidates: impl Iterator<Item = Candidate<T>>, now: TimestampMs) -> Option<Candidate<T>> {
    let due = candidates.filter(|Candidate { range: what, rules, .. }| {
        let is_overdue = || what.oldest_dirty.is_some_and(|oldest| oldest.0 < now.0.saturating_sub(rules.max_lag_ms));
        what.dirty_bytes > 0 && (what.dirty_ratio() > rules.min_dirty_ratio || is_overdue())
    });
    due.max_by(|a, b| a.range.dirty_ratio().total_cmp(&b.range.dirty_ratio()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::Offset;

    const NOW: TimestampMs = TimestampMs(1_000_000);

    fn log(clean_bytes: u64, dirty_bytes: u64, age_ms: i64) -> Candidate<u64> {
        let oldest_dirty = Some(TimestampMs(NOW.0 - age_ms));
        Candidate {
            log: dirty_bytes,
            range: Compactable { first_dirty: Offset(5), end: Offset(9), clean_bytes, dirty_bytes, oldest_dirty },
            rules: CompactionRules { min_dirty_ratio: 0.5, min_lag_ms: 0, max_lag_ms: 60_000, delete_retention_ms: 0 },
        }
    }

    fn select(logs: impl IntoIterator<Item = Candidate<u64>>) -> Option<u64> {
        dirtiest(logs.into_iter(), NOW).map(|candidate| candidate.log)
    }

    #[test]
    fn picks_the_dirtiest_eligible_or_overdue_log() {
        assert_eq!(select([log(100, 100, 0), log(100, 20, 0), log(0, 0, 90_000)]), None);
        assert_eq!(select([log(100, 101, 0), log(10, 90, 0)]), Some(90));
        assert_eq!(select([log(100, 20, 60_001), log(100, 30, 0)]), Some(20));
    }
}
