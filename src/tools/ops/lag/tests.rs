use super::*;
use crate::groups::Member;
use crate::transactions::Producer;

/// Returns a partition with 1000 records and the given committed offset.
pub(super) fn partition_lag(partition: i32, committed: i64) -> PartitionLag {
    PartitionLag {
        topic: "t".into(),
        partition,
        committed: Some(committed),
        leader_epoch: None,
        start: Some(0),
        end: Some(1_000),
        lag: Some(1_000 - committed),
        member: Some(0),
        error: None,
    }
}

pub(super) fn group(partitions: i32) -> DescribedGroup {
    let member = Member {
        id: "m".into(),
        instance_id: None,
        client_id: String::new(),
        host: String::new(),
        subscribed: Vec::new(),
        assignment: (0..partitions).map(|p| ("t".to_owned(), p)).collect(),
        target: Vec::new(),
        epoch: None,
        upgraded: None,
    };
    DescribedGroup {
        group: "g".into(),
        kind: "Classic",
        state: "Stable".into(),
        protocol_type: "consumer".into(),
        assignor: String::new(),
        coordinator: 1,
        coordinator_address: String::new(),
        group_epoch: None,
        assignment_epoch: None,
        members: vec![member],
    }
}

fn evaluate(before: &[PartitionLag], after: &[PartitionLag]) -> TopicLag {
    evaluate_with_transactions(&BTreeMap::new(), before, after)
}

fn evaluate_with_transactions(
    held: &BTreeMap<At, HeldBack>,
    before: &[PartitionLag],
    after: &[PartitionLag],
) -> TopicLag {
    let unread = |p: &PartitionLag| {
        Some(((p.topic.clone(), p.partition), Unread { offset: p.committed?, next: Some(Next::Written(0)) }))
    };
    let (waiting, arrival) = (after.iter().filter_map(unread).collect(), BTreeMap::new());
    let activities = vec![Activity::default(); after.len()];
    let now = Snapshot { waiting: &waiting, activities: &activities, arrival: &arrival, held, time_ms: 600_000 };
    by_topic(&group(24), after, Some((before, 10.0)), &now).remove(0)
}

#[test]
fn names_the_one_stalled_partition() {
    let mut before: Vec<_> = (0..24).map(|p| partition_lag(p, 1_000)).collect();
    let mut after = before.clone();
    (before[7], after[7]) = (partition_lag(7, 100), partition_lag(7, 100));
    let row = evaluate(&before, &after);
    assert_eq!(row.reason(), "stalled: no commits for t-7");
    assert_eq!((row.drains_in_s, row.worst.as_slice()), (None, &[7][..]));
    after[9] = partition_lag(9, 40);
    assert_eq!(evaluate(&before, &after).reason(), "rewound: offset moved back by 960 records (t-9)");
}

#[test]
fn a_consumer_that_drains_partitions_in_turn_is_not_stalled() {
    let before: Vec<_> = (0..24).map(|p| partition_lag(p, 100)).collect();
    let mut after = before.clone();
    after[3] = partition_lag(3, 900);
    let row = evaluate(&before, &after);
    assert_eq!((row.out_rate, &row.verdict), (Some(80.0), &Verdict::OthersFirst { seconds: 10 }));
}

#[test]
fn a_consumer_blocked_by_a_transaction_is_not_stalled() {
    let held = HeldBack {
        topic: "t".into(),
        partition: 3,
        stable_offset: 400,
        end_offset: 1_000,
        producer: Some(Producer {
            producer_id: 7,
            producer_epoch: 0,
            coordinator_epoch: 0,
            last_sequence: 0,
            last_timestamp_ms: 0,
            transaction_start: Some(400),
        }),
        transaction: None,
    };
    let beside = |committed| {
        let same: Vec<_> = (0..4).map(|p| partition_lag(p, if p == 3 { committed } else { 1_000 })).collect();
        evaluate_with_transactions(&BTreeMap::from([(("t".to_owned(), 3), held.clone())]), &same, &same).reason()
    };
    assert_eq!(beside(400), "held back: waiting for a hanging transaction of producer 7 (t-3)");
    assert_eq!(beside(399), "stalled: no commits for t-3", "one more record is readable");
}

#[test]
fn reports_missing_commits_and_deleted_records() {
    let mut now =
        vec![partition_lag(0, 1_000), PartitionLag { committed: None, lag: Some(1_000), ..partition_lag(1, 0) }];
    let row = evaluate(&now, &now);
    assert_eq!((row.lag, row.reason().as_str()), (Some(1_000), "no offset committed (t-1)"));
    now[1] = PartitionLag { committed: Some(10), start: Some(1_000), lag: Some(0), ..partition_lag(1, 10) };
    let row = evaluate(&now, &now);
    assert_eq!((row.lag, row.reason().as_str()), (Some(0), "ok; 990 records deleted unread"));
    now[1] = PartitionLag { committed: Some(5_000), lag: Some(1_000), ..partition_lag(1, 0) };
    let row = evaluate(&now, &now);
    assert_eq!((row.is_past_end(), row.verdict.is_ok()), (true, false), "{}", row.reason());
}

#[test]
fn a_verdict_for_all_partitions_names_none() {
    let same: Vec<_> = (0..24).map(|p| partition_lag(p, 100)).collect();
    assert_eq!(evaluate(&same, &same).reason(), "stalled: has members but no commits");
    let mut offline = same.clone();
    offline[3] = PartitionLag {
        end: None,
        lag: None,
        error: Some(logbus_model::ErrorCode::LeaderNotAvailable),
        ..partition_lag(3, 5)
    };
    let done: Vec<_> = offline.iter().map(|p| PartitionLag { lag: p.lag.map(|_| 0), ..p.clone() }).collect();
    assert_eq!(evaluate(&same, &done).reason(), "unknown: no leader (t-3)");
}

#[test]
fn a_sum_that_lacks_a_partition_is_not_reported_as_the_lag() {
    let error = Some(logbus_model::ErrorCode::BrokerNotAvailable);
    let rows = [partition_lag(0, 982), PartitionLag { end: None, lag: None, error, ..partition_lag(1, 5) }];
    let row = evaluate(&rows, &rows);
    assert_eq!((row.lag, row.lag_ms, row.out_rate), (None, None, None));
    assert_eq!((row.min_unread(), row.unknown_partitions()), (18, 1));
    assert!(row.reason().ends_with("; lag unknown in 1 of 2 partitions"), "{}", row.reason());
}

#[test]
fn the_arrival_rate_comes_from_offsets_however_old_the_records_are() {
    let after = PartitionLag { end: Some(1_600), lag: Some(1_100), ..partition_lag(0, 500) };
    let row = evaluate(&[partition_lag(0, 100)], &[after]);
    assert_eq!((row.in_rate, row.out_rate, row.drains_in_s), (Some(60.0), Some(40.0), None));
    assert_eq!(row.verdict, Verdict::FallingBehind { percent: 66 });
}
