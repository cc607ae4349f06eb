//! The rules of a share partition, one at a time.

use std::ops::Range;

use super::AcknowledgeType::{Accept, Gap, Reject, Release, Renew};
use super::*;
use logbus_model::LeaderEpoch;
use logbus_wire::messages::read_share_group_state::{PartitionResult, StateBatch};

/// First offset, last offset and delivery count.
type Acquired = (i64, i64, i16);
/// Start offset, delivery complete count, and the batches as first offset, last offset, state and delivery count.
type Written = (i64, i32, Vec<(i64, i64, i8, i16)>);

struct Fixture {
    share: SharePartition,
    rules: DeliveryRules,
    log: Vec<LogBatch>,
    mode: AcquireMode,
    now: TimestampMs,
}

fn stored(start_offset: i64, batches: &[(i64, i64, i8, i16)]) -> PartitionResult {
    let batch = |&(first_offset, last_offset, delivery_state, delivery_count)| StateBatch {
        first_offset,
        last_offset,
        delivery_state,
        delivery_count,
    };
    PartitionResult { start_offset, state_batches: batches.iter().map(batch).collect(), ..Default::default() }
}

impl Fixture {
    /// Creates a share partition at offset 0 of a log with ten batches of ten records.
    fn new() -> Fixture {
        Fixture::loaded(0, &[])
    }

    fn loaded(start_offset: i64, batches: &[(i64, i64, i8, i16)]) -> Fixture {
        let rules = DeliveryRules::default();
        let share = SharePartition::load(&stored(start_offset, batches), &rules).unwrap();
        let log = (0..10).map(|n| LogBatch { offsets: n * 10..n * 10 + 10, is_deliverable: true }).collect();
        Fixture { share, rules, log, mode: AcquireMode::BatchOptimized, now: TimestampMs(0) }
    }

    fn fetch_in(&mut self, member: &str, max_records: i64, batch_size: i64) -> Vec<Acquired> {
        let Some(offsets) = self.share.next_fetch(max_records, &self.rules) else { return Vec::new() };
        let request = AcquireRequest { member: member.into(), mode: self.mode, max_records, batch_size };
        let acquired = self.share.acquire(&request, offsets.start, &self.log, &self.rules, self.now);
        acquired.iter().map(|range| (range.first_offset, range.last_offset, range.delivery_count)).collect()
    }

    fn fetch(&mut self, member: &str, max_records: i64) -> Vec<Acquired> {
        self.fetch_in(member, max_records, 500)
    }

    fn send(&mut self, member: &str, runs: &[(Range<i64>, AcknowledgeType)]) -> Result<(), ErrorCode> {
        let types: Vec<[i8; 1]> = runs.iter().map(|(_, kind)| [*kind as i8]).collect();
        let batches = runs.iter().zip(&types).map(|((offsets, _), types)| (offsets.start, offsets.end - 1, &types[..]));
        let acknowledgements = Acknowledgements::parse(batches, true).unwrap();
        self.share.acknowledge(member, &acknowledgements, &self.rules, self.now).map_err(|error| error.code)
    }

    fn begin_write(&mut self) -> Option<Written> {
        let data = self.share.begin_write(0, LeaderEpoch(0))?;
        let batches =
            data.state_batches.iter().map(|b| (b.first_offset, b.last_offset, b.delivery_state, b.delivery_count));
        Some((data.start_offset, data.delivery_complete_count, batches.collect()))
    }

    fn write(&mut self) -> Written {
        let written = self.begin_write().unwrap();
        self.share.write_succeeded();
        written
    }

    fn acknowledge(&mut self, member: &str, runs: &[(Range<i64>, AcknowledgeType)]) -> Written {
        self.send(member, runs).unwrap();
        self.write()
    }
}

#[test]
fn batch_optimized_mode_acquires_whole_batches_and_record_limit_mode_does_not() {
    let mut f = Fixture::new();
    assert_eq!(f.fetch("a", 15), [(0, 19, 1)]);
    assert_eq!(f.fetch_in("a", 40, 15), [(20, 39, 1), (40, 59, 1)]);
    f.mode = AcquireMode::RecordLimit;
    assert_eq!(f.fetch_in("b", 15, 5), [(60, 74, 1)]);
    assert_eq!(f.fetch("c", 1), [(75, 75, 1)]);
}

#[test]
fn the_lock_limit_stops_new_records_but_not_redeliveries() {
    let mut f = Fixture::new();
    f.rules.max_record_locks = 15;
    assert_eq!(f.fetch("a", 100), [(0, 19, 1)]);
    f.acknowledge("a", &[(1..3, Release), (3..20, Accept)]);
    assert_eq!(f.fetch("b", 100), [(1, 2, 2)]);
    assert_eq!(f.share.next_fetch(100, &f.rules), None);
    f.acknowledge("a", &[(0..1, Accept)]);
    f.acknowledge("b", &[(1..3, Accept)]);
    f.mode = AcquireMode::RecordLimit;
    assert_eq!(f.fetch("b", 100), [(20, 34, 1)]);
}

#[test]
fn a_write_has_the_resulting_start_offset_and_only_the_changes_above_it() {
    let mut f = Fixture::new();
    f.fetch("a", 10);
    let runs = [(0..2, Accept), (2..3, Gap), (3..5, Release), (5..6, Reject), (6..8, Accept)];
    assert_eq!(f.acknowledge("a", &runs), (3, 3, vec![(3, 4, 0, 1), (5, 5, 4, 1), (6, 7, 2, 1)]));
    assert_eq!(f.acknowledge("a", &[(8..10, Accept)]), (3, 5, vec![(8, 9, 2, 1)]));
    assert_eq!(f.fetch("a", 2), [(3, 4, 2)]);
    assert_eq!(f.acknowledge("a", &[(3..5, Accept)]), (10, 0, vec![]));
    assert!(f.share.is_idle());
}

#[test]
fn an_acknowledgement_takes_effect_only_if_its_write_succeeds() {
    let mut f = Fixture::new();
    f.log.truncate(1);
    f.fetch("a", 10);
    f.send("a", &[(0..10, Release)]).unwrap();
    f.begin_write().unwrap();
    assert_eq!(f.share.expire_locks(&f.rules, TimestampMs(60_000)), 0);
    assert_eq!((f.fetch("b", 10), f.send("a", &[(0..10, Accept)])), (vec![], Err(ErrorCode::InvalidRecordState)));
    f.share.write_failed();
    assert_eq!(f.acknowledge("a", &[(0..10, Accept)]), (10, 0, vec![]));
}

#[test]
fn an_invalid_acknowledgement_changes_nothing() {
    let mut f = Fixture::new();
    assert_eq!(f.send("a", &[(0..1, Accept)]), Err(ErrorCode::InvalidRecordState));
    f.fetch("a", 10);
    f.fetch("b", 10);
    assert_eq!(f.send("a", &[(0..5, Accept), (9..11, Accept)]), Err(ErrorCode::InvalidRecordState));
    assert_eq!(f.send("b", &[(10..i64::MAX, Accept)]), Err(ErrorCode::InvalidRequest));
    f.rules.allows_renewal = false;
    assert_eq!(f.send("a", &[(0..5, Accept), (5..6, Renew)]), Err(ErrorCode::InvalidRecordState));
    assert_eq!((f.share.needs_write(), f.share.acquired_count()), (false, 20));
}

#[test]
fn rejects_malformed_acknowledgement_batches() {
    let malformed: [&[(i64, i64, &[i8])]; 9] = [
        &[(-1, 0, &[1])],
        &[(2, 1, &[1])],
        &[(0, i64::MAX, &[1])],
        &[(0, 1, &[])],
        &[(0, 2, &[1, 1])],
        &[(0, 0, &[5])],
        &[(0, 0, &[-1])],
        &[(0, 0, &[4])],
        &[(0, 1, &[1]), (1, 2, &[1])],
    ];
    for batches in malformed {
        let parsed = Acknowledgements::parse(batches.iter().copied(), false);
        assert_eq!(parsed.unwrap_err().code, ErrorCode::InvalidRequest, "{batches:?}");
    }
    let parsed = Acknowledgements::parse([(3, 6, &[1, 1, 0, 3][..])], false).unwrap();
    assert_eq!(parsed.runs().collect::<Vec<_>>(), [(3..5, Accept), (5..6, Gap), (6..7, Reject)]);
}

#[test]
fn a_lock_expires_unless_it_is_renewed() {
    let mut f = Fixture::new();
    f.fetch("a", 10);
    f.now = TimestampMs(20_000);
    f.send("a", &[(0..4, Renew)]).unwrap();
    assert_eq!((f.share.needs_write(), f.share.next_lock_deadline()), (false, Some(TimestampMs(30_000))));
    assert_eq!(f.share.expire_locks(&f.rules, TimestampMs(30_000)), 6);
    assert_eq!(f.share.next_lock_deadline(), Some(TimestampMs(50_000)));
    assert_eq!(f.fetch("b", 6), [(4, 9, 2)]);
    assert_eq!(f.write(), (0, 0, vec![(4, 9, 0, 1)]));
    assert_eq!(f.share.release_member("a", &f.rules), 4);
}

#[test]
fn records_that_keep_failing_are_delivered_in_smaller_groups_and_then_archived() {
    let mut f = Fixture::new();
    f.log.truncate(1);
    let mut deliveries = Vec::new();
    while let [first, ..] = f.fetch("a", 100)[..] {
        deliveries.push(first);
        f.share.release_member("a", &f.rules);
    }
    assert_eq!(deliveries[..6], [(0, 9, 1), (0, 9, 2), (0, 9, 3), (0, 4, 4), (0, 0, 5), (1, 1, 5)]);
    assert_eq!((deliveries.len(), f.write()), (15, (10, 0, vec![])));
}

#[test]
fn a_throttled_record_is_not_delivered_with_others() {
    let mut f = Fixture::loaded(0, &[(2, 3, 0, 3)]);
    assert_eq!([(); 4].map(|()| f.fetch("a", 5)), [[(0, 1, 1)], [(2, 2, 4)], [(3, 3, 4)], [(4, 9, 1)]]);
}

#[test]
fn gaps_and_undeliverable_batches_are_archived_without_delivery() {
    let mut f = Fixture::loaded(0, &[(0, 4, 0, 1)]);
    f.log.remove(0);
    f.log[1].is_deliverable = false;
    assert_eq!(f.fetch("a", 20), [(10, 19, 1), (30, 39, 1)]);
    assert_eq!(f.write(), (10, 10, vec![(20, 29, 4, 0)]));
}

#[test]
fn the_log_start_offset_overtakes_locked_records() {
    let mut f = Fixture::new();
    f.fetch("a", 10);
    f.share.advance_to_log_start(Offset(5));
    assert_eq!(f.acknowledge("a", &[(0..7, Accept)]), (7, 0, vec![]));
    f.share.advance_to_log_start(Offset(42));
    assert_eq!(f.acknowledge("a", &[(7..10, Release)]), (42, 0, vec![]));
    assert_eq!(f.fetch("a", 1), [(42, 49, 1)]);
}

#[test]
fn loads_stored_state_and_delivers_the_offsets_between_its_batches() {
    let mut f = Fixture::loaded(3, &[(0, 4, 2, 1), (7, 8, 4, 2), (8, 9, 0, 1)]);
    assert_eq!(f.fetch("a", 3), [(5, 6, 1), (9, 9, 2)]);
    for malformed in [stored(-1, &[]), stored(0, &[(0, 1, 9, 1)]), stored(0, &[(0, i64::MAX, 0, 1)])] {
        assert!(SharePartition::load(&malformed, &f.rules).is_err());
    }
}

#[test]
fn stored_state_that_no_own_write_explains_supersedes_the_loaded_one() {
    let mut f = Fixture::loaded(10, &[]);
    f.fetch("a", 10);
    let is_superseded = [-1, 9, 10, 20, 21].map(|start| f.share.is_superseded_by(&stored(start, &[])));
    assert_eq!(is_superseded, [true, true, false, false, true]);
    assert!(f.share.is_superseded_by(&PartitionResult { state_epoch: 1, ..stored(10, &[]) }));
}

#[test]
fn a_record_is_dead_lettered_between_two_writes() {
    let mut f = Fixture::loaded(0, &[(0, 0, 0, 4)]);
    f.rules.has_dead_letter_topic = true;
    assert_eq!([f.fetch("a", 1), f.fetch("a", 1)], [[(0, 0, 5)], [(1, 9, 1)]]);
    f.send("a", &[(0..1, Release), (1..10, Reject)]).unwrap();
    assert_eq!(f.share.dead_letters(3), []);
    assert_eq!(f.write(), (0, 0, vec![(0, 0, 3, 5), (1, 9, 3, 1)]));
    let letters = f.share.dead_letters(3);
    let exceeded = DeadLetters { offsets: 0..1, delivery_count: 5, cause: DeadLetterCause::DeliveryCountExceeded };
    assert_eq!(letters, [exceeded, DeadLetters { offsets: 1..3, delivery_count: 1, cause: DeadLetterCause::Rejected }]);
    assert_eq!(Fixture::loaded(0, &[(0, 0, 3, 5), (1, 9, 3, 1)]).share.dead_letters(3), letters);
    f.share.archive(&letters);
    assert_eq!(f.write(), (3, 0, vec![]));
}

#[test]
fn only_a_topic_that_is_meant_for_dead_letters_may_be_written() {
    let config = |topic: &str, prefix: &str, creates_topic| DeadLetterConfig {
        topic: topic.to_owned(),
        copies_records: false,
        required_prefix: prefix.to_owned(),
        creates_topic,
    };
    let allowed =
        |config: DeadLetterConfig| [Some(true), Some(false), None].map(|topic| config.validate(topic).is_ok());
    assert_eq!(allowed(config("dlq.g", "dlq.", false)), [true, false, false]);
    assert_eq!(allowed(config("orders", "", true)), [true, false, true]);
    assert_eq!(allowed(config("orders", "dlq.", true)), [false; 3]);
    assert_eq!(allowed(config("__consumer_offsets", "", true)), [false; 3]);
}
