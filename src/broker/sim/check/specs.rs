//! Tests that each anomaly is detected in a short history, with no other findings.

use super::super::history::{HistoryError, Isolation, Setup};
use super::script::{C, Script};
use super::{Anomaly, check};

#[test]
fn a_clean_run_passes_and_is_counted() {
    let mut s = Script::new();
    let v = s.log(4);
    s.failed_send(4);
    s.send(5, None);
    s.assigned(C);
    s.poll(C, &[(0, v[0]), (1, v[1])]);
    s.poll(C, &[(2, v[2])]);
    s.assigned(C);
    s.poll(C, &[(1, v[1]), (2, v[2]), (3, v[3])]);
    s.read_at_end(0, &[(0, v[0]), (1, v[1])]);
    s.read_at_end(0, &[(2, v[2]), (3, v[3])]);
    let report = s.assert_anomalies(&[]);
    assert!(report.holds());
    assert_eq!((report.sends, report.acked, report.failed, report.unknown), (6, 4, 1, 1));
    assert_eq!((report.polled, report.final_records), (6, 4));
}

#[test]
fn unknown_send_may_be_present_or_absent() {
    for there in [true, false] {
        let mut s = Script::new();
        let v = s.log(1);
        let maybe = s.send(1, None);
        let both = [(0, v[0]), (1, maybe)];
        s.read_at_end(0, &both[..if there { 2 } else { 1 }]);
        s.assert_anomalies(&[]);
    }
}

#[test]
fn offsets_may_have_gaps() {
    let mut s = Script::new();
    let a = s.send(0, None);
    s.acked(0, 0);
    let b = s.send(1, None);
    s.acked(1, 2);
    s.poll(C, &[(0, a), (2, b)]);
    s.read_at_end(0, &[(0, a), (2, b)]);
    s.assert_anomalies(&[]);
}

#[test]
fn a1_one_offset_with_two_records() {
    let mut s = Script::new();
    let v = s.log(1);
    let maybe = s.send(1, None);
    let other = s.send(2, None);
    s.poll(C, &[(0, v[0]), (1, other)]);
    s.read_at_end(0, &[(0, v[0]), (1, maybe), (2, other)]);
    // The record that moved is at two offsets as well.
    s.assert_anomalies(&[Anomaly::InconsistentOffset, Anomaly::Duplicate]);
}

#[test]
fn a1_wrong_offset_in_the_acknowledgement() {
    let mut s = Script::new();
    let v = s.log(1);
    let late = s.send(1, None);
    s.acked(1, 0);
    s.read_at_end(0, &[(0, v[0]), (1, late)]);
    s.assert_anomalies(&[Anomaly::InconsistentOffset]);
}

#[test]
fn a2_an_acknowledged_record_missing_between_others() {
    let mut s = Script::new();
    let v = s.log(3);
    s.read_at_end(0, &[(0, v[0]), (2, v[2])]);
    s.assert_anomalies(&[Anomaly::LostWrite]);
}

#[test]
fn a2_consumed_record_that_disappeared() {
    let mut s = Script::new();
    let v = s.log(1);
    let maybe = s.send(1, None);
    s.poll(C, &[(0, v[0]), (1, maybe)]);
    let after = s.send(2, None);
    s.acked(2, 2);
    s.read_at_end(0, &[(0, v[0]), (2, after)]);
    s.assert_anomalies(&[Anomaly::LostWrite]);
}

#[test]
fn deleted_records_are_not_lost() {
    let mut s = Script::new();
    let v = s.log(3);
    s.read_at_end(2, &[(2, v[2])]);
    s.assert_anomalies(&[]);
}

#[test]
fn a3_an_acknowledged_record_beyond_the_end() {
    let mut s = Script::new();
    let v = s.log(3);
    s.read_at_end(0, &[(0, v[0]), (1, v[1])]);
    s.assert_anomalies(&[Anomaly::Unseen]);
}

#[test]
fn a3_an_acknowledged_record_of_which_no_offset_is_known() {
    let mut s = Script::new();
    let v = s.log(2);
    s.send(2, None);
    s.acked_somewhere(2);
    s.read_at_end(0, &[(0, v[0]), (1, v[1])]);
    s.assert_anomalies(&[Anomaly::Unseen]);
}

#[test]
fn a3_a_partition_that_came_back_empty() {
    let mut s = Script::new();
    s.log(2);
    s.read_at_end(0, &[]);
    s.assert_anomalies(&[Anomaly::Unseen, Anomaly::Unseen]);
}

#[test]
fn a4_one_send_at_two_offsets() {
    let records = |v: &[u64]| vec![(0, v[0]), (1, v[1]), (2, v[1])];
    let mut s = Script::new();
    let v = s.log(2);
    s.read_at_end(0, &records(&v));
    s.assert_anomalies(&[Anomaly::Duplicate]);

    let mut s = Script::with(Setup { idempotent: false, ..Setup::default() });
    let v = s.log(2);
    s.read_at_end(0, &records(&v));
    assert_eq!(s.assert_anomalies(&[]).allowed_duplicates, 1);
}

#[test]
fn a5_failed_send_that_was_read() {
    let mut s = Script::new();
    let v = s.log(1);
    let failed = s.failed_send(1);
    s.read_at_end(0, &[(0, v[0]), (1, failed)]);
    s.assert_anomalies(&[Anomaly::AbortedRead]);
}

#[test]
fn a5_a_record_of_an_aborted_transaction() {
    let planted = |isolation| {
        let mut s = Script::with(Setup { isolation, ..Setup::default() });
        let aborted = s.send(0, Some(7));
        s.acked(0, 0);
        s.end(7, false);
        s.ended(7, false);
        s.read_at_end(0, &[(0, aborted)]);
        s
    };
    planted(Isolation::ReadCommitted).assert_anomalies(&[Anomaly::AbortedRead]);
    planted(Isolation::ReadUncommitted).assert_anomalies(&[]);
}

#[test]
fn a6_consumer_that_skips_records() {
    let mut s = Script::new();
    let v = s.log(4);
    s.poll(C, &[(0, v[0]), (2, v[2])]);
    s.poll("c2", &[(0, v[0])]);
    s.poll("c2", &[(3, v[3])]);
    s.poll("c3", &[(0, v[0])]);
    s.assigned("c3");
    s.poll("c3", &[(3, v[3])]);
    s.read_at_end(0, &[(0, v[0]), (1, v[1]), (2, v[2]), (3, v[3])]);
    let report = s.assert_anomalies(&[Anomaly::PollSkip, Anomaly::PollSkip]);
    assert!(report.findings[0].what.contains("inside a poll") && report.findings[1].what.contains("between two polls"));
}

#[test]
fn a7_a_consumer_that_goes_back() {
    let mut s = Script::new();
    let v = s.log(3);
    s.poll(C, &[(0, v[0]), (1, v[1]), (0, v[0])]);
    s.poll("c2", &[(0, v[0]), (1, v[1])]);
    s.poll("c2", &[(1, v[1]), (2, v[2])]);
    s.poll("c3", &[(0, v[0]), (1, v[1])]);
    s.assigned("c3");
    s.poll("c3", &[(0, v[0])]);
    s.read_at_end(0, &[(0, v[0]), (1, v[1]), (2, v[2])]);
    let report = s.assert_anomalies(&[Anomaly::NonMonotonicPoll, Anomaly::NonMonotonicPoll]);
    assert!(report.findings[0].what.contains("inside a poll") && report.findings[1].what.contains("between two polls"));
}

#[test]
fn a8_a_later_send_before_an_earlier_one() {
    let planted = |idempotent| {
        let mut s = Script::with(Setup { idempotent, ..Setup::default() });
        let first = s.send(0, None);
        let second = s.send(1, None);
        s.acked(1, 0);
        s.acked(0, 1);
        s.read_at_end(0, &[(0, second), (1, first)]);
        s
    };
    planted(true).assert_anomalies(&[Anomaly::NonMonotonicSend]);
    planted(false).assert_anomalies(&[]);
}

#[test]
fn a9_record_read_before_the_commit_request() {
    let mut s = Script::new();
    let own = s.send(0, Some(7));
    s.acked(0, 0);
    s.poll(C, &[(0, own)]);
    s.end(7, true);
    s.ended(7, true);
    s.read_at_end(0, &[(0, own)]);
    s.assert_anomalies(&[Anomaly::PrecommittedRead]);
}

#[test]
fn a9_a_transaction_that_reads_its_own_writes() {
    let mut s = Script::new();
    let own = s.send(0, Some(7));
    s.acked(0, 0);
    s.end(7, true);
    s.poll_in(C, &[(0, own)], Some(7));
    s.ended(7, true);
    s.read_at_end(0, &[(0, own)]);
    s.assert_anomalies(&[Anomaly::PrecommittedRead]);
}

#[test]
fn a10_transactions_that_read_each_other() {
    let mut s = Script::new();
    let one = s.send(0, Some(7));
    s.acked(0, 0);
    let two = s.send(1, Some(8));
    s.acked(1, 1);
    s.end(7, true);
    s.end(8, true);
    s.poll_in("c7", &[(1, two)], Some(7));
    s.poll_in("c8", &[(0, one)], Some(8));
    s.read_at_end(0, &[(0, one), (1, two)]);
    let report = s.assert_anomalies(&[Anomaly::WriteCycle]);
    assert!(report.findings[0].what.contains("7 → 8"), "{}", report.findings[0].what);
    assert_eq!(report.findings[0].lines.len(), 2);
}

#[test]
fn interleaved_writes_of_two_transactions_are_counted_and_legal() {
    let mut s = Script::new();
    let v: Vec<u64> = (0..3).map(|seq| s.send(seq, Some(7 + seq % 2))).collect();
    for txn in [7, 8] {
        s.end(txn, true);
        s.ended(txn, true);
    }
    s.read_at_end(0, &[(0, v[0]), (1, v[1]), (2, v[2])]);
    assert_eq!(s.assert_anomalies(&[]).interleaved, 1);
}

#[test]
fn partly_read_transaction_must_be_complete() {
    let mut s = Script::new();
    let one = s.send(0, Some(7));
    s.acked(0, 0);
    s.send(1, Some(7));
    s.acked(1, 1);
    let after = s.send(2, None);
    s.acked(2, 2);
    s.end(7, true);
    s.read_at_end(0, &[(0, one), (2, after)]);
    s.assert_anomalies(&[Anomaly::LostWrite]);
}

#[test]
fn transaction_with_unknown_outcome_may_be_absent() {
    let mut s = Script::new();
    s.send(0, Some(7));
    s.acked(0, 0);
    s.end(7, true);
    s.read_at_end(0, &[]);
    s.assert_anomalies(&[]);
}

#[test]
fn unsent_record_is_reported_once() {
    let mut s = Script::new();
    let v = s.log(1);
    s.poll(C, &[(0, v[0]), (1, 9)]);
    s.read_at_end(0, &[(0, v[0]), (1, 9)]);
    s.assert_anomalies(&[Anomaly::Unsent]);
}

#[test]
fn a_partition_without_a_final_read_is_a_failure() {
    let mut s = Script::new();
    let v = s.log(2);
    s.poll(C, &[(0, v[0])]);
    let report = s.assert_anomalies(&[Anomaly::Unread]);
    assert!(report.findings[0].what.contains("2 acknowledged sends"));
}

#[test]
fn rejects_a_self_contradictory_history() {
    let refused = |plant: &dyn Fn(&mut Script)| {
        let mut s = Script::new();
        s.log(1);
        plant(&mut s);
        match check(&s.history) {
            Err(HistoryError::Contradiction { line, what }) => (line, what),
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(refused(&|s| s.acked(0, 0)).0, 4);
    assert!(refused(&|s| s.acked(9, 0)).1.contains("did not make"));
    assert!(
        refused(&|s| {
            s.send(0, None);
        })
        .1
        .contains("two sends with sequence number 0")
    );
    assert!(
        refused(&|s| {
            s.next_value = 100;
            s.send(1, None);
        })
        .1
        .contains("value 100 is sent")
    );
    assert!(
        refused(&|s| {
            s.ended(7, true);
            s.ended(7, false);
        })
        .1
        .contains("transaction 7")
    );
}

#[test]
fn a_record_that_is_copied_twice_or_not_at_all() {
    let copied = |first_is_committed: bool, second: bool| {
        let mut s = Script::new();
        let v = s.log(2);
        let once = s.copy(2, 1, v[0]);
        s.end(1, first_is_committed);
        s.ended(1, first_is_committed);
        let again = s.copy(3, 2, v[0]);
        let other = s.copy(4, 2, v[1]);
        s.end(2, true);
        s.ended(2, true);
        s.read_at_end(0, &[(0, v[0]), (1, v[1])]);
        let copies = [(0, once), (2, again), (3, other)];
        let there = copies.iter().skip(usize::from(!first_is_committed)).take(if second { 3 } else { 2 });
        s.copies_at_end(&there.copied().collect::<Vec<_>>());
        s
    };
    copied(false, true).assert_anomalies(&[]);
    copied(true, true).assert_anomalies(&[Anomaly::Miscopied]);
    // The second original has no copy, and the first has two.
    copied(true, false).assert_anomalies(&[Anomaly::Miscopied, Anomaly::Miscopied]);
}
