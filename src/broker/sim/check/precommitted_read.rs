//! A9: a read_committed consumer saw a record before its transaction's commit was requested. This includes reads within
//! the same transaction.

use super::super::history::{Event, Isolation};
use super::history_index::HistoryIndex;
use super::{Anomaly, Finding};

pub(super) fn find(index: &HistoryIndex<'_>, found: &mut Vec<Finding>) {
    if index.history.setup.isolation != Isolation::ReadCommitted {
        return;
    }
    for sent in &index.sends {
        let Some((id, txn)) = sent.txn.and_then(|id| Some((id, index.txns.get(&id)?))) else { continue };
        let early =
            index.observations_of(sent.value).iter().map(|at| &index.observations[*at as usize]).find(|sighting| {
                let own = matches!(&index.history.entries()[sighting.entry].event,
                Event::Poll { txn: Some(reading), .. } if *reading == id);
                own || txn.commit_requested.is_none_or(|requested| sighting.entry < requested)
            });
        // For an aborted transaction, A5 already reports this.
        let Some(sighting) = early.filter(|_| txn.committed != Some(false)) else { continue };
        let reader = index.reader(sighting);
        let what = format!("{} was read by {reader} before the commit of transaction {id}", index.name(sent));
        found.push(index.finding(Anomaly::PrecommittedRead, sighting.part, what, &[sent.entry, sighting.entry]));
    }
}
