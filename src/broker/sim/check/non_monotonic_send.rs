//! A8: a later send of an idempotent producer has a lower offset than an earlier one in the same partition.

use std::collections::BTreeMap;

use super::super::history::{Client, Part};
use super::history_index::{HistoryIndex, Sent};
use super::{Anomaly, Finding};
use logbus_model::SortRows as _;

pub(super) fn find(index: &HistoryIndex<'_>, found: &mut Vec<Finding>) {
    if !index.history.setup.idempotent {
        return;
    }
    let mut by_producer: BTreeMap<(Client, Part), Vec<(&Sent, i64)>> = BTreeMap::new();
    for sent in &index.sends {
        let seen = index.observations_of(sent.value).iter().map(|at| &index.observations[*at as usize]);
        let seen = seen.filter(|sighting| sighting.part == sent.part).map(|sighting| sighting.seen.offset).min();
        if let Some(offset) = seen.or(sent.offset) {
            by_producer.entry((sent.client, sent.part)).or_default().push((sent, offset));
        }
    }
    for ((_, part), mut sends) in by_producer {
        sends.sort_rows_by_key(|(sent, _)| sent.seq);
        let mut highest: Option<(&Sent, i64)> = None;
        for (sent, offset) in sends {
            match highest {
                Some((earlier, at)) if offset < at => {
                    let what = format!(
                        "{} is at offset {offset}, before {} at offset {at}, which was sent earlier",
                        index.name(sent),
                        index.name(earlier)
                    );
                    found.push(index.finding(Anomaly::NonMonotonicSend, part, what, &[earlier.entry, sent.entry]));
                }
                _ => highest = Some((sent, offset)),
            }
        }
    }
}
