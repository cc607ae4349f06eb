//! Exactly-once copying between topics: each record of a source partition has exactly one copy at the end.

use std::collections::{BTreeMap, BTreeSet};

use super::book::{Book, Sent, Sighting};
use super::{Anomaly, Finding};

pub(super) fn find(book: &Book<'_>, found: &mut Vec<Finding>) {
    let mut copies: BTreeMap<u64, Vec<(&Sent, &Sighting)>> = BTreeMap::new();
    let mut copied_from = BTreeSet::new();
    for sent in &book.sends {
        let Some(original) = sent.copy_of else { continue };
        copied_from.extend(at_end(book, original).map(|sighting| sighting.part));
        if let Some(sighting) = at_end(book, sent.value) {
            copies.entry(original).or_default().push((sent, sighting));
        }
    }
    for part in copied_from {
        for (seen, entry) in book.finals.get(&part).into_iter().flat_map(|read| &read.records) {
            let what = match copies.get(&seen.value).map_or(&[][..], Vec::as_slice) {
                [_] => continue,
                [] => "has no copy".to_owned(),
                [(first, _), (second, _), ..] => {
                    format!("is copied as {} and as {}", book.name(first), book.name(second))
                }
            };
            let what = format!("value {} at offset {} {what}", seen.value, seen.offset);
            let places = copies.get(&seen.value).into_iter().flatten().map(|(_, sighting)| sighting.entry);
            found.push(book.finding(
                Anomaly::Miscopied,
                part,
                what,
                &[*entry].into_iter().chain(places).collect::<Vec<_>>(),
            ));
        }
    }
}

/// Returns a record's observation in the final read.
fn at_end<'a>(book: &'a Book<'_>, value: u64) -> Option<&'a Sighting> {
    book.sightings_of(value).iter().map(|at| &book.sightings[*at as usize]).find(|sighting| sighting.at_end)
}
