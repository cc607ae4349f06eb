//! The records that the conditions of a scan can match. SQLite checks every condition again, so bounds may be too
//! wide, but never too narrow.

use std::collections::BTreeSet;
use std::ops::{Range, RangeInclusive};

use crate::Value;
use crate::columns::{OFFSET, PARTITION, TIMESTAMP};

/// A comparison of a column with a value, or with a list in the case of `IN`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    Equal,
    Greater,
    GreaterOrEqual,
    Less,
    LessOrEqual,
}

/// Limits on partition, offset and timestamp.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bounds {
    partitions: RangeInclusive<i64>,
    /// The partitions of `=` and `IN`.
    listed: Option<BTreeSet<i64>>,
    offsets: RangeInclusive<i64>,
    /// The lowest timestamp. There is no highest, because producers' timestamps are not in order.
    since: i64,
}

impl Bounds {
    pub(crate) const ALL: Bounds =
        Bounds { partitions: 0..=i64::MAX, listed: None, offsets: i64::MIN..=i64::MAX, since: i64::MIN };

    /// Returns whether a condition on this column can narrow the bounds.
    pub(crate) fn applies_to(column: usize) -> bool {
        matches!(column, PARTITION | OFFSET | TIMESTAMP)
    }

    /// Applies a condition that holds if the comparison is true for any of `values`. Values that are not numbers
    /// narrow nothing.
    pub(crate) fn narrow(&mut self, column: usize, comparison: Comparison, values: &[Value<'_>]) {
        let Some(matching) = values.iter().map(|value| matching(comparison, value)).collect::<Option<Vec<_>>>() else {
            return;
        };
        let low = matching.iter().map(|range| *range.start()).min().unwrap_or(i64::MAX);
        let high = matching.iter().map(|range| *range.end()).max().unwrap_or(i64::MIN);
        let intersection = |range: &RangeInclusive<i64>| low.max(*range.start())..=high.min(*range.end());
        match column {
            PARTITION if comparison == Comparison::Equal => {
                let listed = matching.iter().map(|range| *range.start());
                self.listed = Some(listed.filter(|partition| self.has_partition(*partition)).collect());
            }
            PARTITION => self.partitions = intersection(&self.partitions),
            OFFSET => self.offsets = intersection(&self.offsets),
            TIMESTAMP => self.since = self.since.max(low),
            _ => {}
        }
    }

    /// Returns bounds that include both.
    #[must_use]
    pub(crate) fn union(self, other: Bounds) -> Bounds {
        let hull = |a: RangeInclusive<i64>, b: RangeInclusive<i64>| *a.start().min(b.start())..=*a.end().max(b.end());
        Bounds {
            partitions: hull(self.partitions, other.partitions),
            listed: self.listed.zip(other.listed).map(|(ours, theirs)| &ours | &theirs),
            offsets: hull(self.offsets, other.offsets),
            since: self.since.min(other.since),
        }
    }

    pub(crate) fn has_partition(&self, partition: i64) -> bool {
        self.partitions.contains(&partition) && self.listed.as_ref().is_none_or(|listed| listed.contains(&partition))
    }

    /// Returns the timestamp to look up with ListOffsets, where negative ones have other meanings.
    pub(crate) fn since(&self) -> Option<i64> {
        Some(self.since).filter(|since| *since > 0)
    }

    /// Returns whether a condition says where to start, even if that is at the oldest record.
    pub(crate) fn has_start(&self) -> bool {
        self.since > i64::MIN || *self.offsets.start() > i64::MIN
    }

    /// Returns the part of a partition's offsets that is within the bounds.
    pub(crate) fn clamp(&self, offsets: &Range<i64>) -> Range<i64> {
        let start = offsets.start.max(*self.offsets.start()).min(offsets.end);
        start..offsets.end.min(self.offsets.end().saturating_add(1)).max(start)
    }
}

/// Returns a range with all integers for which a comparison is true.
fn matching(comparison: Comparison, value: &Value<'_>) -> Option<RangeInclusive<i64>> {
    let (floor, ceiling) = match *value {
        Value::Integer(number) => (number, number),
        Value::Real(number) => (number.floor() as i64, number.ceil() as i64),
        _ => return None,
    };
    Some(match comparison {
        Comparison::Equal => floor..=ceiling,
        Comparison::Greater => floor.saturating_add(1)..=i64::MAX,
        Comparison::GreaterOrEqual => ceiling..=i64::MAX,
        Comparison::Less => i64::MIN..=ceiling.saturating_sub(1),
        Comparison::LessOrEqual => i64::MIN..=floor,
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::Comparison::*;
    use super::*;

    fn holds(left: i64, comparison: Comparison, right: f64) -> bool {
        let left = left as f64;
        match comparison {
            Equal => left == right,
            Greater => left > right,
            GreaterOrEqual => left >= right,
            Less => left < right,
            LessOrEqual => left <= right,
        }
    }

    #[test]
    fn conditions_become_the_exact_range() {
        let mut bounds = Bounds::ALL;
        bounds.narrow(OFFSET, Greater, &[Value::Integer(4)]);
        bounds.narrow(OFFSET, LessOrEqual, &[Value::Real(7.5)]);
        bounds.narrow(PARTITION, Equal, &[Value::Integer(1), Value::Integer(3)]);
        bounds.narrow(TIMESTAMP, Less, &[Value::Integer(99)]);
        assert_eq!((bounds.clamp(&(0..100)), bounds.clamp(&(0..2)), bounds.since()), (5..8, 2..2, None));
        assert_eq!((0..5).filter(|partition| bounds.has_partition(*partition)).collect::<Vec<_>>(), [1, 3]);
    }

    #[test]
    fn a_lower_bound_of_zero_is_a_start_and_an_upper_bound_is_none() {
        for (comparison, has_start) in [(GreaterOrEqual, true), (Equal, true), (LessOrEqual, false)] {
            let mut bounds = Bounds::ALL;
            bounds.narrow(OFFSET, comparison, &[Value::Integer(0)]);
            assert_eq!((bounds.has_start(), bounds.clamp(&(0..1))), (has_start, 0..1), "{comparison:?}");
        }
    }

    proptest! {
        #[test]
        fn bounds_include_every_matching_record(
            conditions in prop::collection::vec(
                (0..3_usize, prop::sample::select(&[Equal, Greater, GreaterOrEqual, Less, LessOrEqual][..]), -2..12),
                0..4,
            ),
            record in [0..5_i64, 0..5_i64, -1..5_i64],
        ) {
            let mut bounds = Bounds::ALL;
            for (column, comparison, halves) in conditions {
                let value = f64::from(halves) / 2.0;
                if holds(record[column], comparison, value) {
                    bounds.narrow(column, comparison, &[Value::Real(value)]);
                }
            }
            prop_assert!(bounds.has_partition(record[PARTITION]) && bounds.clamp(&(0..5)).contains(&record[OFFSET]));
            prop_assert!(bounds.since().is_none_or(|since| since <= record[TIMESTAMP]));
        }
    }
}
