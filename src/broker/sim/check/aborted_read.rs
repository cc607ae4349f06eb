//! A5 (G1a): a record was read although its send failed, or a read_committed consumer read a record of an aborted
//! transaction.

use super::super::history::Isolation;
use super::history_index::{HistoryIndex, SendOutcome};
use super::{Anomaly, Finding};

pub(super) fn find(index: &HistoryIndex<'_>, found: &mut Vec<Finding>) {
    let read_committed = index.history.setup.isolation == Isolation::ReadCommitted;
    for sent in index.sends.iter().filter(|sent| sent.status == SendOutcome::Failed) {
        let aborted = sent.txn.filter(|txn| index.txns.get(txn).is_some_and(|txn| txn.committed == Some(false)));
        if aborted.is_some() && !read_committed {
            continue;
        }
        let Some(at) = index.observations_of(sent.value).first() else { continue };
        let sighting = &index.observations[*at as usize];
        let why = aborted.map_or_else(|| "failed".to_owned(), |txn| format!("belongs to aborted transaction {txn}"));
        let name = index.name(sent);
        let reader = index.reader(sighting);
        let what = format!("{name} {why}, but {reader} read it at offset {}", sighting.seen.offset);
        let entries: Vec<usize> = [sent.outcome, Some(sighting.entry)].into_iter().flatten().collect();
        found.push(index.finding(Anomaly::AbortedRead, sighting.part, what, &entries));
    }
}
