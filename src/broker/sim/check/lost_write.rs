//! A2: a record that was acknowledged or consumed is below the end of the final read, but missing from it.

use super::history_index::{HistoryIndex, SendOutcome};
use super::{Anomaly, Finding};

pub(super) fn find(index: &HistoryIndex<'_>, found: &mut Vec<Finding>) {
    for sent in &index.sends {
        let Some(read) = index.finals.get(&sent.part) else { continue };
        let sightings = index.observations_of(sent.value);
        let at_end = sightings.iter().any(|at| index.observations[*at as usize].at_end);
        let polled = sightings.first().map(|at| &index.observations[*at as usize]);
        let required = sent.status == SendOutcome::Acked || (sent.status == SendOutcome::Unknown && polled.is_some());
        let offset = sent.offset.or(polled.map(|sighting| sighting.seen.offset));
        let Some(offset) = offset.filter(|_| required && !at_end) else { continue };
        if offset < read.start || read.highest().is_none_or(|highest| offset > highest) {
            // Deleted on purpose, or a case of A3.
            continue;
        }
        let claim = if sent.status == SendOutcome::Acked { "acknowledged" } else { "read" };
        let what = format!("{} was {claim} at offset {offset}, but is missing from the final read", index.name(sent));
        let seen = polled.map(|sighting| sighting.entry);
        let entries: Vec<usize> = [Some(sent.entry), sent.outcome, seen].into_iter().flatten().collect();
        found.push(index.finding(Anomaly::LostWrite, sent.part, what, &entries));
    }
}
