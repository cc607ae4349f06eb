//! Decides whether a new cleanup policy removes records that the old one keeps, and how many. No I/O.

use serde::Serialize;

use super::layers::items;

/// The configs that decide which records a partition keeps. Negative limits mean no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Retention {
    delete: bool,
    compact: bool,
    ms: i64,
    bytes: i64,
    tombstone_ms: i64,
    compaction_lag_ms: i64,
}

/// Why a config change removes records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case", tag = "cause", content = "limit")]
pub enum Cause {
    /// Records older than this many milliseconds are deleted.
    RetentionMs(i64),
    /// The oldest records of partitions larger than this many bytes are deleted.
    RetentionBytes(i64),
    /// Compaction is enabled, and keeps only the latest record of each key.
    Compaction,
    /// Compaction removes superseded records sooner: after this many milliseconds.
    MinCompactionLagMs(i64),
    /// Compaction removes tombstones sooner: after this many milliseconds.
    DeleteRetentionMs(i64),
    /// Tiered storage is switched off, which deletes the records that are not on the leader's disk.
    RemoteStorageDisabled,
}

impl Retention {
    /// Reads the topic configs through `value`. Returns the name of the first one that is unknown or not a number.
    pub(crate) fn read(value: impl Fn(&'static str) -> Option<String>) -> Result<Retention, &'static str> {
        let policy = value("cleanup.policy").ok_or("cleanup.policy")?;
        let delete = items(&policy).any(|p| p == "delete");
        let compact = items(&policy).any(|p| p == "compact");
        let number = |key, applies: bool| match applies {
            true => value(key).and_then(|text| text.trim().parse::<i64>().ok()).ok_or(key),
            false => Ok(-1),
        };
        Ok(Retention {
            delete,
            compact,
            ms: number("retention.ms", delete)?,
            bytes: number("retention.bytes", delete)?,
            tombstone_ms: number("delete.retention.ms", compact)?,
            compaction_lag_ms: number("min.compaction.lag.ms", compact)?,
        })
    }

    /// Returns whether the latest record of a key was kept for ever `before`, and now expires.
    pub(crate) const fn expires_keys_of(&self, before: &Retention) -> bool {
        before.compact && before.ms < 0 && before.bytes < 0 && (self.ms >= 0 || self.bytes >= 0)
    }

    /// Returns the ways in which `self` removes more than `before`.
    pub(crate) fn stricter_than(&self, before: &Retention) -> Vec<Cause> {
        let is_lower = |new: i64, old: i64| new >= 0 && (old < 0 || new < old);
        let stays_compacted = self.compact && before.compact;
        let causes = [
            (is_lower(self.ms, before.ms), Cause::RetentionMs(self.ms)),
            (is_lower(self.bytes, before.bytes), Cause::RetentionBytes(self.bytes)),
            (self.compact && !before.compact, Cause::Compaction),
            (
                stays_compacted && self.compaction_lag_ms < before.compaction_lag_ms,
                Cause::MinCompactionLagMs(self.compaction_lag_ms),
            ),
            (stays_compacted && self.tombstone_ms < before.tombstone_ms, Cause::DeleteRetentionMs(self.tombstone_ms)),
        ];
        causes.into_iter().filter_map(|(applies, cause)| applies.then_some(cause)).collect()
    }
}

/// Estimates how many of a partition's records lie beyond a size limit, assuming that they are of equal size.
pub(super) fn records_over_limit(records: i64, size: i64, limit: i64) -> i64 {
    if size <= limit || records <= 0 {
        return 0;
    }
    let excess = (size - limit) as u128 * records as u128;
    i64::try_from(excess.div_ceil(size as u128)).unwrap_or(records)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn retention(overrides: &str) -> Retention {
        let defaults = "cleanup.policy=delete retention.ms=1000 retention.bytes=-1 delete.retention.ms=50 min.compaction.lag.ms=50";
        let pairs = || overrides.split(' ').chain(defaults.split(' ')).filter_map(|pair| pair.split_once('='));
        Retention::read(|key| pairs().find(|(name, _)| *name == key).map(|(_, value)| value.to_owned())).unwrap()
    }

    #[test]
    fn only_a_stricter_policy_removes_records() {
        let compact = "cleanup.policy=compact";
        let cases: [(&str, &str, &[Cause]); 11] = [
            ("", "retention.ms=999", &[Cause::RetentionMs(999)]),
            ("", "retention.ms=1001", &[]),
            ("", "retention.ms=-1", &[]),
            ("retention.ms=-1", "", &[Cause::RetentionMs(1000)]),
            ("", "retention.bytes=0", &[Cause::RetentionBytes(0)]),
            ("", compact, &[Cause::Compaction]),
            ("", "cleanup.policy=", &[]),
            (compact, "cleanup.policy=compact retention.ms=1", &[]),
            (compact, "cleanup.policy=compact,delete", &[Cause::RetentionMs(1000)]),
            (compact, "cleanup.policy=compact delete.retention.ms=1", &[Cause::DeleteRetentionMs(1)]),
            (compact, "cleanup.policy=compact min.compaction.lag.ms=0", &[Cause::MinCompactionLagMs(0)]),
        ];
        for (before, after, causes) in cases {
            assert_eq!(retention(after).stricter_than(&retention(before)), causes, "{before} -> {after}");
        }
    }

    #[test]
    fn a_size_limit_removes_its_share_of_the_records() {
        assert_eq!(records_over_limit(100, 1000, 250), 75);
        assert_eq!(records_over_limit(100, 1000, 999), 1);
        assert_eq!(records_over_limit(100, 1000, 1000), 0);
        assert_eq!(records_over_limit(i64::MAX, i64::MAX, 0), i64::MAX);
    }
}
