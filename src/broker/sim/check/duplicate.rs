//! A4: one send at two offsets. Without idempotence, this is allowed and only counted.

use super::history_index::HistoryIndex;
use super::{Anomaly, Finding};

/// Adds findings and returns the number of allowed duplicates.
pub(super) fn find(index: &HistoryIndex<'_>, found: &mut Vec<Finding>) -> usize {
    let mut allowed = 0;
    for sent in &index.sends {
        let mut places = index.observations_of(sent.value).iter().map(|at| &index.observations[*at as usize]);
        let Some(first) = places.next() else { continue };
        let place = |s: &super::history_index::Observation| (s.part, s.seen.offset);
        let Some(other) = places.find(|other| place(other) != place(first)) else { continue };
        if !index.history.setup.idempotent {
            allowed += 1;
            continue;
        }
        let what = format!(
            "{} was read at offset {} of {} by {} and at offset {} of {} by {}",
            index.name(sent),
            first.seen.offset,
            index.history.part_name(first.part),
            index.reader(first),
            other.seen.offset,
            index.history.part_name(other.part),
            index.reader(other)
        );
        found.push(index.finding(Anomaly::Duplicate, sent.part, what, &[sent.entry, first.entry, other.entry]));
    }
    allowed
}
