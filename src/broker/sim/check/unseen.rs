//! A3: a record that was acknowledged or consumed is missing after the faults ended, and its offset is unknown or
//! beyond the end of the final read.

use super::history_index::{HistoryIndex, SendOutcome};
use super::{Anomaly, Finding};

pub(super) fn find(index: &HistoryIndex<'_>, found: &mut Vec<Finding>) {
    for sent in &index.sends {
        let Some(read) = index.finals.get(&sent.part) else { continue };
        let sightings = index.observations_of(sent.value);
        let at_end = sightings.iter().any(|at| index.observations[*at as usize].at_end);
        let polled = sightings.first().map(|at| &index.observations[*at as usize]);
        if at_end || !(sent.status == SendOutcome::Acked || (sent.status == SendOutcome::Unknown && polled.is_some())) {
            continue;
        }
        let highest = read.highest();
        let what = match sent.offset.or(polled.map(|sighting| sighting.seen.offset)) {
            Some(offset) if highest.is_none_or(|highest| offset > highest) && offset >= read.start => {
                let end = highest.map_or_else(|| "is empty".to_owned(), |highest| format!("ends at {highest}"));
                format!("{} is at offset {offset}, but the final read {end}", index.name(sent))
            }
            Some(_) => continue,
            // Without an offset it may have been deleted with the records before the partition's start.
            None if read.start > 0 => continue,
            None => {
                format!("{} was acknowledged without an offset and is missing from the final read", index.name(sent))
            }
        };
        let entries: Vec<usize> = [Some(sent.entry), sent.outcome].into_iter().flatten().collect();
        found.push(index.finding(Anomaly::Unseen, sent.part, what, &entries));
    }
}
