//! Exactly-once copying between topics: each record of a source partition has exactly one copy at the end.

use std::collections::{BTreeMap, BTreeSet};

use super::history_index::{HistoryIndex, Observation, Sent};
use super::{Anomaly, Finding};

pub(super) fn find(index: &HistoryIndex<'_>, found: &mut Vec<Finding>) {
    let mut copies: BTreeMap<u64, Vec<(&Sent, &Observation)>> = BTreeMap::new();
    let mut copied_from = BTreeSet::new();
    for sent in &index.sends {
        let Some(original) = sent.copy_of else { continue };
        copied_from.extend(at_end(index, original).map(|sighting| sighting.part));
        if let Some(sighting) = at_end(index, sent.value) {
            copies.entry(original).or_default().push((sent, sighting));
        }
    }
    for part in copied_from {
        for (seen, entry) in index.finals.get(&part).into_iter().flat_map(|read| &read.records) {
            let what = match copies.get(&seen.value).map_or(&[][..], Vec::as_slice) {
                [_] => continue,
                [] => "has no copy".to_owned(),
                [(first, _), (second, _), ..] => {
                    format!("is copied as {} and as {}", index.name(first), index.name(second))
                }
            };
            let what = format!("value {} at offset {} {what}", seen.value, seen.offset);
            let places = copies.get(&seen.value).into_iter().flatten().map(|(_, sighting)| sighting.entry);
            found.push(index.finding(
                Anomaly::Miscopied,
                part,
                what,
                &[*entry].into_iter().chain(places).collect::<Vec<_>>(),
            ));
        }
    }
}

/// Returns a record's observation in the final read.
fn at_end<'a>(index: &'a HistoryIndex<'_>, value: u64) -> Option<&'a Observation> {
    index.observations_of(value).iter().map(|at| &index.observations[*at as usize]).find(|sighting| sighting.at_end)
}
