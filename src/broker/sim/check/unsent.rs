//! A record was read that no producer sent, so the data is fabricated or corrupt.

use super::history_index::HistoryIndex;
use super::{Anomaly, Finding};

pub(super) fn find(index: &HistoryIndex<'_>, found: &mut Vec<Finding>) {
    let mut last = None;
    for at in &index.observations_by_value {
        let sighting = &index.observations[*at as usize];
        let value = sighting.seen.value;
        if index.by_value.contains_key(&value) || last.replace(value) == Some(value) {
            continue;
        }
        let reader = index.reader(sighting);
        let offset = sighting.seen.offset;
        let what = format!("{reader} read value {value} at offset {offset}, which no producer sent");
        found.push(index.finding(Anomaly::Unsent, sighting.part, what, &[sighting.entry]));
    }
}
