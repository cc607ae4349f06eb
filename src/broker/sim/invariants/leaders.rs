//! There is one leader per epoch, both for a partition (KIP-101 relies on this) and for the metadata quorum.

use std::collections::BTreeMap;
use std::fmt::Debug;

use super::super::message::PartIndex;
use super::{Violation, Violations};
use logbus_model::LeaderEpoch;

/// The leader of each epoch.
#[derive(Debug, Default)]
pub struct Leaders<T> {
    terms: BTreeMap<T, usize>,
    pub(super) found: Violations,
}

impl<T: Ord + Copy + Debug> Leaders<T> {
    fn record(&mut self, term: T, index: usize) {
        let first = *self.terms.entry(term).or_insert(index);
        if first != index {
            let what = format!("nodes {first} and {index} are both leaders in {term:?}");
            self.found.push(Violation { rule: "one leader per term", what });
        }
    }

    /// Returns the number of epochs seen.
    pub(crate) fn terms(&self) -> usize {
        self.terms.len()
    }
}

impl Leaders<(PartIndex, LeaderEpoch)> {
    /// Records that a broker became the leader of a partition.
    pub(crate) fn record_leader(&mut self, part: PartIndex, epoch: LeaderEpoch, index: usize) {
        self.record((part, epoch), index);
    }
}

impl Leaders<u32> {
    /// Records that a controller became active.
    pub(crate) fn record_active(&mut self, term: u32, index: usize) {
        self.record(term, index);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_leaders_of_one_term_are_found() {
        let mut leaders = Leaders::default();
        leaders.record_leader(0, LeaderEpoch(1), 1);
        leaders.record_leader(0, LeaderEpoch(1), 1);
        leaders.record_leader(1, LeaderEpoch(1), 2);
        leaders.record_leader(0, LeaderEpoch(2), 2);
        assert!(leaders.found.is_empty());
        leaders.record_leader(0, LeaderEpoch(2), 0);
        assert_eq!(leaders.found.len(), 1);
        assert_eq!(leaders.terms(), 3);
    }
}
