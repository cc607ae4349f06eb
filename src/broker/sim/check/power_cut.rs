//! Losses that are allowed after a power cut of all nodes, if acknowledgements do not wait for a sync. Only recent
//! records at the end of a partition may be lost: every record before a surviving one must also survive.
//!
//! Allowed losses are removed from the index before the other checks run. The acknowledgement then counts as unknown,
//! and reads of the record are ignored.
//!
//! A producer whose acknowledged records were lost starts a new epoch and resends its unacknowledged batches (KIP-360),
//! which brokers cannot recognize as duplicates. A send that was in flight during a power cut may therefore appear
//! twice.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::super::history::{Event, Part};
use super::history_index::{HistoryIndex, SendOutcome};
use logbus_model::CollectRows as _;

/// An acknowledgement or a read that places a record at an offset.
struct Witness {
    part: Part,
    /// `None` for an acknowledgement without an offset.
    offset: Option<i64>,
    value: u64,
    entry: usize,
}

/// Removes the records that power cuts were allowed to lose from the index, and returns their number.
pub(super) fn remove_allowed_losses(index: &mut HistoryIndex<'_>, window: Duration) -> usize {
    let entries = index.history.entries();
    let cuts: Vec<usize> = (0..entries.len()).filter(|entry| entries[*entry].event == Event::PowerCut).collect();
    if cuts.is_empty() {
        return 0;
    }
    let window = u64::try_from(window.as_micros()).unwrap_or(u64::MAX);
    let (kept, gone): (Vec<Witness>, Vec<Witness>) = witnesses(index).partition(|witness| is_kept(index, witness));
    // For each partition and power cut, the highest surviving offset among those known before the cut.
    let mut left: BTreeMap<(Part, usize), i64> = BTreeMap::new();
    for witness in &kept {
        for cut in cuts.iter().filter(|cut| witness.entry < **cut) {
            let highest = left.entry((witness.part, *cut)).or_insert(-1);
            *highest = (*highest).max(witness.offset.unwrap_or(-1));
        }
    }
    let may_be_gone = |witness: &Witness| {
        let is_at_the_end = |cut| {
            let highest = left.get(&(witness.part, cut));
            witness.offset.is_none_or(|offset| highest.is_none_or(|highest| offset > *highest))
        };
        let mut later = cuts.iter().copied().filter(|cut| witness.entry < *cut);
        later.any(|cut| entries[cut].at.saturating_sub(entries[witness.entry].at) <= window && is_at_the_end(cut))
            && !leaves_gap(index, witness)
    };
    let gone: BTreeSet<(u64, usize)> =
        gone.iter().filter(|witness| may_be_gone(witness)).map(|witness| (witness.value, witness.entry)).to_set();
    for sent in &mut index.sends {
        if sent.outcome.is_some_and(|outcome| gone.contains(&(sent.value, outcome))) {
            (sent.status, sent.offset) = (SendOutcome::Unknown, None);
        }
    }
    index.observations.retain(|sighting| !gone.contains(&(sighting.seen.value, sighting.entry)));
    index.sort();
    remove_allowed_duplicates(index, &cuts);
    gone.iter().map(|(value, _)| value).to_set().len()
}

/// Keeps only the first copy of each send that was in flight during a power cut.
fn remove_allowed_duplicates(index: &mut HistoryIndex<'_>, cuts: &[usize]) {
    let mut first = BTreeMap::new();
    for at in 0..index.sends.len() {
        let sent = &index.sends[at];
        let is_open = |cut: &usize| sent.entry < *cut && sent.outcome.is_none_or(|outcome| *cut < outcome);
        let places = index.observations_of(sent.value).iter().map(|at| &index.observations[*at as usize]);
        let mut places = places.filter(|s| s.part == sent.part).map(|s| s.seen.offset);
        let Some(lowest) = places.next().filter(|lowest| places.any(|other| other != *lowest)) else { continue };
        if cuts.iter().any(is_open) {
            first.insert(sent.value, lowest);
            index.sends[at].offset = None;
        }
    }
    index.observations.retain(|s| first.get(&s.seen.value).is_none_or(|lowest| *lowest == s.seen.offset));
    index.sort();
}

/// Returns every acknowledgement and every polled record.
fn witnesses(index: &HistoryIndex<'_>) -> impl Iterator<Item = Witness> {
    let acked = index.sends.iter().filter(|sent| sent.status == SendOutcome::Acked).filter_map(|sent| {
        Some(Witness { part: sent.part, offset: sent.offset, value: sent.value, entry: sent.outcome? })
    });
    let polled = index.observations.iter().filter(|sighting| !sighting.at_end).map(|sighting| Witness {
        part: sighting.part,
        offset: Some(sighting.seen.offset),
        value: sighting.seen.value,
        entry: sighting.entry,
    });
    acked.chain(polled)
}

/// Returns whether the final read has the record at the witnessed offset.
fn is_kept(index: &HistoryIndex<'_>, witness: &Witness) -> bool {
    let mut at_end = index.observations_of(witness.value).iter().map(|at| &index.observations[*at as usize]);
    at_end.any(|s| s.at_end && s.part == witness.part && witness.offset.is_none_or(|offset| offset == s.seen.offset))
}

/// Returns whether a lost record leaves a gap that is followed by other records. With transactions, a gap is allowed,
/// because it can be a control record, which consumers never see.
fn leaves_gap(index: &HistoryIndex<'_>, witness: &Witness) -> bool {
    let (Some(offset), true) = (witness.offset, index.txns.is_empty()) else { return false };
    let records = index.observations_in(witness.part);
    let behind = &records[records.partition_point(|s| s.seen.offset < offset)..];
    let mut at_end = behind.iter().filter(|s| s.at_end);
    at_end.next().is_some_and(|next| next.seen.offset > offset)
}

#[cfg(test)]
mod tests {
    use super::super::script::{C, Script};
    use super::super::{Anomaly, check_unsynced};
    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    #[test]
    fn end_of_a_partition_may_be_lost_and_overwritten() {
        let mut s = Script::new();
        let v = s.log(4);
        s.poll(C, &[(0, v[0]), (1, v[1]), (2, v[2])]);
        s.power_cut();
        s.assigned(C);
        let after = s.send(4, None);
        s.acked(4, 2);
        s.poll(C, &[(0, v[0]), (1, v[1]), (2, after)]);
        s.read_at_end(0, &[(0, v[0]), (1, v[1]), (2, after)]);
        let report = s.assert_result(check_unsynced(&s.history, LONG), &[]);
        assert_eq!((report.allowed_losses, report.acked, report.unknown), (2, 3, 2));
        // If acknowledgements wait for a sync, this history has anomalies.
        let strict = super::super::check(&s.history).unwrap();
        assert!(strict.count(Anomaly::InconsistentOffset) > 0 && strict.count(Anomaly::Unseen) == 1, "{strict:#?}");
    }

    #[test]
    fn records_acknowledged_before_the_window_must_survive() {
        let mut s = Script::new();
        let v = s.log(3);
        s.power_cut();
        s.read_at_end(0, &[(0, v[0])]);
        // Each event takes one microsecond, and the last acknowledgement is the event before the power cut.
        s.assert_result(check_unsynced(&s.history, Duration::from_micros(1)), &[Anomaly::Unseen]);
        s.assert_result(check_unsynced(&s.history, Duration::from_micros(3)), &[]);
    }

    #[test]
    fn gap_before_a_surviving_record_is_a_loss() {
        let mut s = Script::new();
        let v = s.log(3);
        s.power_cut();
        s.read_at_end(0, &[(0, v[0]), (2, v[2])]);
        s.assert_result(check_unsynced(&s.history, LONG), &[Anomaly::LostWrite]);
    }

    #[test]
    fn gap_before_an_unacknowledged_record_is_a_loss() {
        let mut s = Script::new();
        let v = s.log(2);
        let unknown = s.send(2, None);
        s.power_cut();
        s.read_at_end(0, &[(0, v[0]), (2, unknown)]);
        s.assert_result(check_unsynced(&s.history, LONG), &[Anomaly::LostWrite]);
    }

    #[test]
    fn loss_after_the_power_cut_is_not_allowed() {
        let mut s = Script::new();
        let v = s.log(1);
        s.power_cut();
        s.send(1, None);
        s.acked(1, 1);
        s.read_at_end(0, &[(0, v[0])]);
        s.assert_result(check_unsynced(&s.history, LONG), &[Anomaly::Unseen]);
    }

    #[test]
    fn a_record_that_was_read_and_lost_may_be_sent_again() {
        let mut s = Script::new();
        let v = s.log(1);
        let again = s.send(1, None);
        let other = s.send(2, None);
        s.poll(C, &[(0, v[0]), (1, other), (2, again)]);
        s.power_cut();
        s.acked(1, 1);
        s.acked(2, 2);
        s.read_at_end(0, &[(0, v[0]), (1, again), (2, other)]);
        s.assert_result(check_unsynced(&s.history, LONG), &[]);
    }

    #[test]
    fn send_in_flight_during_the_power_cut_may_appear_twice() {
        let mut s = Script::new();
        let v = s.log(1);
        let again = s.send(1, None);
        s.power_cut();
        s.acked(1, 2);
        s.read_at_end(0, &[(0, v[0]), (1, again), (2, again)]);
        s.assert_result(check_unsynced(&s.history, LONG), &[]);
    }

    #[test]
    fn power_cut_does_not_allow_duplicates_of_acknowledged_records() {
        let mut s = Script::new();
        let v = s.log(2);
        s.power_cut();
        s.read_at_end(0, &[(0, v[0]), (1, v[1]), (2, v[1])]);
        s.assert_result(check_unsynced(&s.history, LONG), &[Anomaly::Duplicate]);
    }
}
