//! There is one leader per epoch, both for a partition (KIP-101 relies on this) and for the metadata quorum.

use std::collections::BTreeMap;
use std::fmt::Debug;

use super::super::message::PartIndex;
use super::{Broken, Found};
use logbus_model::LeaderEpoch;

/// The leader of each epoch.
#[derive(Debug, Default)]
pub struct Leaders<T> {
    terms: BTreeMap<T, usize>,
    pub(super) found: Found,
}

impl<T: Ord + Copy + Debug> Leaders<T> {
    fn note(&mut self, term: T, place: usize) {
        let first = *self.terms.entry(term).or_insert(place);
        if first != place {
            let what = format!("nodes {first} and {place} are both leaders in {term:?}");
            self.found.push(Broken { rule: "one leader per term", what });
        }
    }

    /// Returns the number of epochs seen.
    pub fn terms(&self) -> usize {
        self.terms.len()
    }
}

impl Leaders<(PartIndex, LeaderEpoch)> {
    /// Records that a broker became the leader of a partition.
    pub fn leads(&mut self, part: PartIndex, epoch: LeaderEpoch, place: usize) {
        self.note((part, epoch), place);
    }
}

impl Leaders<u32> {
    /// Records that a controller became active.
    pub fn decides(&mut self, term: u32, place: usize) {
        self.note(term, place);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_leaders_of_one_term_are_found() {
        let mut leaders = Leaders::default();
        leaders.leads(0, LeaderEpoch(1), 1);
        leaders.leads(0, LeaderEpoch(1), 1);
        leaders.leads(1, LeaderEpoch(1), 2);
        leaders.leads(0, LeaderEpoch(2), 2);
        assert!(leaders.found.is_empty());
        leaders.leads(0, LeaderEpoch(2), 0);
        assert_eq!(leaders.found.len(), 1);
        assert_eq!(leaders.terms(), 3);
    }
}
