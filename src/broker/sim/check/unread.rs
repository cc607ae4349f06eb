//! A partition with acknowledged sends was not read to its end after the faults ended. Either the cluster did not
//! recover or the harness did not read it, and losses cannot be checked.

use std::collections::BTreeMap;

use super::history_index::{HistoryIndex, SendOutcome};
use super::{Anomaly, Finding};
use logbus_model::plural;

pub(super) fn find(index: &HistoryIndex<'_>, found: &mut Vec<Finding>) {
    let mut unread: BTreeMap<_, (usize, usize)> = BTreeMap::new();
    for sent in
        index.sends.iter().filter(|sent| sent.status == SendOutcome::Acked && !index.finals.contains_key(&sent.part))
    {
        unread.entry(sent.part).or_insert((0, sent.entry)).0 += 1;
    }
    for (part, (acked, entry)) in unread {
        let highest = index.highest_read(part).map_or_else(|| "nothing".to_owned(), |at| format!("up to offset {at}"));
        let sends = plural(acked, "acknowledged send");
        let what = format!("the partition has {sends} but no final read, and consumers read {highest}");
        found.push(index.finding(Anomaly::Unread, part, what, &[entry]));
    }
}
