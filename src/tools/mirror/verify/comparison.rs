//! Compares the records of a partition with those of its copy. It does no I/O.

use std::collections::{BTreeMap, HashMap};

use crate::entries::Entry;
use logbus_model::{format, plural};
use logbus_transfer::transfer::Fingerprint;

/// Counts the records that remain from each of some offsets, which tells where a group stands in either log.
#[derive(Clone, Debug, Default)]
pub(super) struct Remaining(BTreeMap<i64, u64>);

impl Remaining {
    pub(super) fn new(offsets: impl Iterator<Item = i64>) -> Remaining {
        Remaining(offsets.map(|offset| (offset, 0)).collect())
    }

    fn add(&mut self, offset: i64) {
        if let Some((_, count)) = self.0.range_mut(..=offset).next_back() {
            *count += 1;
        }
    }

    pub(super) fn from(&self, offset: i64) -> u64 {
        self.0.range(offset..).map(|(_, count)| count).sum()
    }
}

/// The result for a partition. Each pair has the source first.
#[derive(Clone, Debug, Default)]
pub(super) struct Comparison {
    pub(super) records: [u64; 2],
    /// The records of the copy that are older than anything the source still has.
    pub(super) older: u64,
    pub(super) remaining: [Remaining; 2],
    /// The same for the copy's older records.
    pub(super) remaining_older: Remaining,
    /// The timestamp of the source's first record.
    pub(super) first_timestamp: Option<i64>,
    min_older_timestamp: Option<i64>,
    /// Whether the source's first record was found.
    pub(super) has_common_start: bool,
    /// The offsets of the first records that differ, or that one side lacks.
    first_difference: Option<[Option<i64>; 2]>,
    /// The number of keys that the copy lacks, that have another value there, and that only it has.
    keys: [u64; 3],
}

impl Comparison {
    pub(super) fn new(remaining: [Remaining; 2]) -> Comparison {
        Comparison { remaining_older: remaining[1].clone(), remaining, ..Comparison::default() }
    }

    /// Compares the next record of both sides.
    pub(super) fn add(&mut self, pair: [Option<Entry>; 2]) {
        if pair[0].map(|entry| entry.content) != pair[1].map(|entry| entry.content) {
            self.first_difference.get_or_insert(pair.map(|entry| entry.map(|entry| entry.offset)));
        }
        self.has_common_start |= self.first_difference.is_none();
        for (side, entry) in pair.iter().enumerate().filter_map(|(side, entry)| Some((side, (*entry)?))) {
            self.records[side] += 1;
            self.remaining[side].add(entry.offset);
        }
    }

    pub(super) fn add_older(&mut self, entry: Entry) {
        self.records[1] += 1;
        self.count_as_older(entry);
    }

    fn count_as_older(&mut self, entry: Entry) {
        self.older += 1;
        self.remaining_older.add(entry.offset);
        self.min_older_timestamp =
            Some(self.min_older_timestamp.map_or(entry.timestamp, |min| min.min(entry.timestamp)));
    }

    /// Returns whether the timestamps contradict that the source has deleted the older records.
    pub(super) fn are_older_records_newer(&self) -> bool {
        self.first_timestamp.is_some_and(|first| first >= 0 && self.min_older_timestamp > Some(first))
    }

    /// Compares the last record of each key, because the two sides are compacted at different times. With
    /// `may_have_older`, keys that precede all of the source's are no difference.
    pub(super) fn add_keys(&mut self, [source, mut copy]: [HashMap<Fingerprint, Entry>; 2], may_have_older: bool) {
        let mut first_shared = i64::MAX;
        for entry in source.values() {
            let copied = copy.remove(&entry.key);
            first_shared = first_shared.min(copied.map_or(i64::MAX, |copied| copied.offset));
            match (entry.is_tombstone, copied.filter(|copied| !copied.is_tombstone)) {
                // Either side may have removed its tombstone.
                (true, None) => copied.into_iter().for_each(|copied| self.add_remaining(entry, &copied)),
                (true, Some(_)) => self.keys[2] += 1,
                (false, None) => self.keys[0] += 1,
                (false, Some(copied)) if copied.content != entry.content => self.keys[1] += 1,
                (false, Some(copied)) => self.add_remaining(entry, &copied),
            }
        }
        for entry in copy.values().filter(|entry| !entry.is_tombstone) {
            if may_have_older && entry.offset < first_shared { self.count_as_older(*entry) } else { self.keys[2] += 1 }
        }
    }

    fn add_remaining(&mut self, source: &Entry, copy: &Entry) {
        self.remaining[0].add(source.offset);
        self.remaining[1].add(copy.offset);
    }

    /// Describes how the copy differs.
    pub(super) fn difference(&self) -> Option<String> {
        let count = |count: u64, noun| plural(format::grouped(count), noun);
        let source = self.records[0];
        let copy = self.records[1].saturating_sub(self.older);
        let [lacking, changed, extra] = self.keys.map(|keys| count(keys, "key"));
        Some(match self.first_difference {
            Some([Some(offset), None]) => {
                format!("the copy lacks {}, from offset {offset} on", count(source - copy, "record"))
            }
            Some([None, Some(offset)]) => {
                format!("the copy has {} too many, from its offset {offset} on", count(copy - source, "record"))
            }
            Some([Some(one), Some(other)]) => format!(
                "offset {one} differs from offset {other} of the copy, which has {} for the source's {}",
                count(copy, "record"),
                format::grouped(source)
            ),
            _ if self.keys == [0; 3] => return None,
            _ => format!("the copy lacks {lacking}, has another value for {changed}, and has {extra} too many"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses records such as `a1`, a key and a value. A key alone is a tombstone.
    fn entries(text: &str) -> Vec<Entry> {
        let entry = |(offset, word): (i64, &str)| {
            let hash = |bytes: &[u8]| std::array::from_fn(|index| bytes.get(index).copied().unwrap_or(0));
            Entry {
                offset,
                timestamp: 0,
                content: hash(word.as_bytes()),
                key: hash(&word.as_bytes()[..1]),
                is_tombstone: word.len() == 1,
            }
        };
        (0..).zip(text.split_whitespace()).map(entry).collect()
    }

    #[test]
    fn records_must_be_equal_and_in_order() {
        for (copy, expected) in [
            ("a1 b1 c1", None),
            ("a1", Some("the copy lacks 2 records, from offset 1 on")),
            ("a1 b1 c1 c1", Some("the copy has 1 record too many, from its offset 3 on")),
            ("a1 c1 b1", Some("offset 1 differs from offset 1 of the copy, which has 3 records for the source's 3")),
        ] {
            let sides = [entries("a1 b1 c1"), entries(copy)];
            let mut comparison = Comparison::default();
            (0..4).for_each(|index| comparison.add(sides.each_ref().map(|side| side.get(index).copied())));
            assert_eq!(comparison.difference().as_deref(), expected);
        }
    }

    #[test]
    fn compacted_topics_must_have_the_same_last_values() {
        for (copy, may_have_older, expected) in [
            ("a1 c1 b1 a2 c", false, [0, 0, 0]),
            ("b1 a2", false, [0, 0, 0]),
            ("a1 c1", false, [1, 1, 1]),
            ("z1 b1 a2", false, [0, 0, 1]),
            ("z1 b1 a2 y1", true, [0, 0, 1]),
        ] {
            let last = |text| entries(text).into_iter().map(|entry| (entry.key, entry)).collect();
            let mut comparison = Comparison::default();
            comparison.add_keys([last("b1 a2 c"), last(copy)], may_have_older);
            assert_eq!(comparison.keys, expected, "{copy}");
        }
    }
}
