//! Measures how far a copy is behind. The time comes from our own clock, because records can have any timestamp.

use std::collections::BTreeMap;

type Offsets = BTreeMap<i32, i64>;

#[derive(Default)]
pub(super) struct Lag {
    /// The high watermarks of the last poll and its time, unless it has failed.
    latest: Option<(Offsets, i64)>,
    /// The oldest poll that the copy has not reached.
    goal: Option<(Offsets, i64)>,
    pub(super) complete_until_ms: Option<i64>,
    /// The timestamp of the last copied record of each partition.
    pub(super) timestamps: BTreeMap<i32, i64>,
}

fn missing<'a>(ends: &'a Offsets, copied: &'a Offsets) -> impl Iterator<Item = (i32, u64)> + 'a {
    let lacks = |(index, end): (&i32, &i64)| Some((*index, u64::try_from(end - copied.get(index).unwrap_or(&0)).ok()?));
    ends.iter().filter_map(lacks).filter(|(_, count)| *count > 0)
}

impl Lag {
    pub(super) fn observe(&mut self, poll: Option<(Offsets, i64)>) {
        self.latest = poll;
    }

    /// Returns the offsets that a copy lacks, and the time before which it is complete. Until it has caught up with
    /// a poll, the timestamps of its records stand in for that time.
    pub(super) fn measure(&mut self, copied: Option<&Offsets>) -> (Option<u64>, Option<i64>) {
        let Some(copied) = copied else { return (None, self.complete_until_ms) };
        for (ends, time) in [self.goal.take(), self.latest.clone()].into_iter().flatten() {
            if missing(&ends, copied).next().is_none() {
                (self.complete_until_ms, self.goal) = (Some(time), None);
            } else {
                self.goal.get_or_insert((ends, time));
            }
        }
        let records = self.latest.as_ref().map(|(ends, _)| missing(ends, copied).map(|(_, count)| count).sum());
        let estimate = || {
            let (ends, time) = self.goal.as_ref()?;
            missing(ends, copied).map(|(index, _)| self.timestamps.get(&index).map(|ms| *ms.min(time))).min()?
        };
        (records, self.complete_until_ms.or_else(estimate))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_is_complete_until_the_last_poll_that_it_has_reached() {
        let mut lag = Lag { timestamps: Offsets::from([(0, 3)]), ..Lag::default() };
        let mut step = |poll: Option<(i64, i64)>, copied| {
            lag.observe(poll.map(|(end, time)| (Offsets::from([(0, end)]), time)));
            lag.measure(Some(&Offsets::from([(0, copied)])))
        };
        assert_eq!(step(Some((10, 100)), 4), (Some(6), Some(3)));
        assert_eq!(step(Some((20, 200)), 12), (Some(8), Some(100)));
        assert_eq!(step(Some((20, 300)), 20), (Some(0), Some(300)));
        assert_eq!(step(None, 20), (None, Some(300)), "a source that is down may have more");
    }
}
