//! Remembers where a destination partition has records that the copy did not write. No group has read those in the
//! source, so none may be moved across them.

use std::ops::Range;

use serde::{Deserialize, Serialize};

/// The records of other producers in a destination partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForeignRecords {
    /// The end offset before the first record was copied.
    before: i64,
    /// A range that covers all later ones. One range fits into the metadata of a group's offset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    later: Option<(i64, i64)>,
}

impl ForeignRecords {
    pub(super) const fn before(end: i64) -> ForeignRecords {
        ForeignRecords { before: end, later: None }
    }

    /// Adds offsets, and returns whether they are the first between copied records.
    pub(super) fn add(&mut self, offsets: Range<i64>) -> bool {
        let (start, end) = self.later.unwrap_or((offsets.start, offsets.end));
        self.later.replace((start.min(offsets.start), end.max(offsets.end))).is_none()
    }

    /// Returns the first one that a group would skip if it moved from `current` to `new`, in a log that begins at
    /// `start`. A group without an offset has no claim to the records from before the copy.
    pub(super) fn first_skipped(self, current: Option<i64>, start: i64, new: i64) -> Option<i64> {
        let from = current.unwrap_or(self.before).max(start);
        let mut ranges = [(0, self.before)].into_iter().chain(self.later);
        ranges.find_map(|(first, end)| Some(first.max(from)).filter(|first| *first < end.min(new)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_moves_only_across_copied_records() {
        let mut foreign = ForeignRecords::before(10);
        assert!(foreign.add(100..600));
        assert_eq!(serde_json::from_str(r#"{"before":10,"later":[100,600]}"#).ok(), Some(foreign), "the stored form");
        for (current, start, new, expected) in [
            (None, 0, 100, None),
            (None, 0, 610, Some(100)),
            (Some(5), 0, 50, Some(5)),
            (Some(5), 10, 50, None),
            (Some(300), 0, 610, Some(300)),
            (Some(300), 0, 50, None),
            (Some(600), 0, 610, None),
            (None, 600, 610, None),
        ] {
            assert_eq!(foreign.first_skipped(current, start, new), expected, "{current:?} {start} {new}");
        }
    }
}
