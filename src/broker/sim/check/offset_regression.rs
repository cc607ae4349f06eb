//! Offsets never go back: a partition's start and end offsets never decrease, and a record that is acknowledged later
//! has a higher offset.
//!
//! The other checks cover records that still exist. This one covers records that retention has deleted, because
//! committed group offsets still refer to them.

use std::collections::BTreeMap;

use super::super::history::{Client, Event, Part};
use super::history_index::{HistoryIndex, SendOutcome, Sent};
use super::{Anomaly, Finding};
use logbus_model::SortRows as _;

/// The highest start and end offsets reported so far, each with its entry.
type Highest = [Option<(i64, usize)>; 2];

/// With `allow_power_cut_loss`, a power cut of all nodes may lose the end of a partition.
pub(super) fn find(index: &HistoryIndex<'_>, allow_power_cut_loss: bool, found: &mut Vec<Finding>) {
    let mut reported: BTreeMap<(Client, Part), Highest> = BTreeMap::new();
    let mut cuts = Vec::new();
    for (entry, at) in index.history.entries().iter().enumerate() {
        match at.event {
            Event::PowerCut if allow_power_cut_loss => {
                reported.clear();
                cuts.push(entry);
            }
            Event::Bounds { by, part, start, end } => {
                let highest = reported.entry((by, part)).or_default();
                for ((offset, what), before) in [(start, "begins"), (end, "ends")].into_iter().zip(highest) {
                    let Some(offset) = offset else { continue };
                    if let Some((highest, earlier)) = before.filter(|(highest, _)| offset < *highest) {
                        let by = index.history.name_of(by);
                        let what = format!(
                            "{by} reports that the partition {what} at {offset}, but earlier reported {highest}"
                        );
                        found.push(index.finding(Anomaly::OffsetWentBack, part, what, &[earlier, entry]));
                    }
                    *before = (*before).max(Some((offset, entry)));
                }
            }
            _ => {}
        }
    }
    find_reused_offsets(index, &cuts, found);
}

/// Finds a send that started after another was acknowledged but did not get a higher offset, where both records are
/// deleted.
fn find_reused_offsets(index: &HistoryIndex<'_>, cuts: &[usize], found: &mut Vec<Finding>) {
    let mut outcomes: BTreeMap<Part, Vec<(usize, i64, &Sent)>> = BTreeMap::new();
    for sent in index.sends.iter().filter(|sent| sent.status == SendOutcome::Acked) {
        let is_deleted = |offset: &i64| index.finals.get(&sent.part).is_some_and(|read| *offset < read.start);
        if let (Some(outcome), Some(offset)) = (sent.outcome, sent.offset.filter(is_deleted)) {
            outcomes.entry(sent.part).or_default().push((outcome, offset, sent));
        }
    }
    for (part, mut acked) in outcomes {
        let mut started: Vec<_> = acked.clone();
        acked.sort_rows_by_key(|(outcome, ..)| *outcome);
        started.sort_rows_by_key(|(.., sent)| sent.entry);
        let mut earlier = acked.into_iter().peekable();
        let mut highest: Option<(usize, i64, &Sent)> = None;
        for (outcome, offset, sent) in started {
            while let Some(next) = earlier.next_if(|(outcome, ..)| *outcome < sent.entry) {
                highest = highest.filter(|(_, offset, _)| *offset >= next.1).or(Some(next));
            }
            if let Some((before, at, other)) = highest
                && offset <= at
                && !cuts.iter().any(|cut| (before..outcome).contains(cut))
            {
                let what = format!(
                    "{} was acknowledged at offset {offset}, after {} at offset {at}",
                    index.name(sent),
                    index.name(other)
                );
                found.push(index.finding(Anomaly::OffsetWentBack, part, what, &[before, outcome]));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::check_unsynced;
    use super::super::script::Script;
    use super::*;

    fn report_bounds(s: &mut Script, by: &str, start: i64, end: i64) {
        let by = s.history.client(by);
        let part = s.part();
        s.push(Event::Bounds { by, part, start: Some(start), end: Some(end) });
    }

    #[test]
    fn detects_decreasing_start_or_end_offset() {
        let mut s = Script::new();
        for (by, start, end) in [("leader", 0, 5), ("node 1", 0, 7), ("leader", 3, 5), ("leader", 5, 5)] {
            report_bounds(&mut s, by, start, end);
        }
        report_bounds(&mut s, "leader", 0, 0);
        s.assert_anomalies(&[Anomaly::OffsetWentBack, Anomaly::OffsetWentBack]);
    }

    #[test]
    fn detects_reused_offset_even_if_its_records_are_deleted() {
        let mut s = Script::new();
        s.log(3);
        s.send(3, None);
        s.acked(3, 3);
        s.read_at_end(4, &[]);
        s.assert_anomalies(&[]);

        let mut s = Script::new();
        s.log(3);
        s.send(3, None);
        s.acked(3, 0);
        s.read_at_end(4, &[]);
        // Both sends come from one producer, so this is also A8.
        s.assert_anomalies(&[Anomaly::NonMonotonicSend, Anomaly::OffsetWentBack]);
    }

    #[test]
    fn power_cut_of_all_nodes_may_lose_the_end_if_allowed() {
        let mut s = Script::new();
        report_bounds(&mut s, "leader", 0, 5);
        s.power_cut();
        report_bounds(&mut s, "leader", 0, 3);
        s.assert_result(check_unsynced(&s.history, Duration::from_secs(60)), &[]);
        s.assert_anomalies(&[Anomaly::OffsetWentBack]);
    }
}
