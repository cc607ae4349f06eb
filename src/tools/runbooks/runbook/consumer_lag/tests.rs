use super::*;
use logbus_model::ErrorCode;
use logbus_ops::groups::PartitionLag;
use logbus_ops::lag::PartitionVerdict;

/// Returns the row of a group with one member, from each partition's lag and condition.
fn row(group: &str, partitions: &[(i64, Condition)]) -> TopicLag {
    let assess = |&(_, condition): &(i64, Condition)| logbus_lag::Assessment { condition, ..Default::default() };
    let partition = |(partition, (lag, condition)): (i32, &(i64, Condition))| PartitionVerdict {
        standing: PartitionLag {
            topic: "t".into(),
            partition,
            committed: Some(40),
            leader_epoch: None,
            start: Some(0),
            end: Some(40 + lag),
            lag: Some(*lag),
            member: Some(0),
            error: None,
        },
        lag_ms: None,
        waiting_since_ms: None,
        deleted_unread: 0,
        condition: *condition,
        description: String::new(),
    };

    TopicLag {
        group: group.into(),
        topic: "t".into(),
        state: "Stable".into(),
        members: 1,
        lag: Some(partitions.iter().map(|(lag, _)| lag).sum()),
        lag_ms: None,
        deleted_unread: 0,
        records_in_per_second: None,
        records_out_per_second: None,
        drains_in_ms: None,
        condition: partitions[0].1,
        worst: Vec::new(),
        example: 0,
        partitions: (0..).zip(partitions).map(partition).collect(),
        assessments: partitions.iter().map(assess).collect(),
        is_share: false,
    }
}

#[test]
fn consumers_are_started_only_if_too_few_are_the_cause() {
    let cause = |reason| Cause { reason, sentence: None, caution: None, next: Next::default(), record: None };
    let behind = row("g", &[(5_000, Condition::FallingBehind), (5_000, Condition::FallingBehind)]);

    assert_eq!(remedy(&behind, Some(&cause(Some(Reason::TooFewConsumers)))), Remedy::Start);
    for reason in [Some(Reason::HotPartition), Some(Reason::Quota), None] {
        assert_eq!(remedy(&behind, Some(&cause(reason))), Remedy::Manual);
    }
    assert_eq!(remedy(&row("g", &[(5_000, Condition::Ok)]), None), Remedy::Wait);
}

#[test]
fn the_lag_limit_does_not_hide_a_failing_verdict() {
    let runbook = ConsumerLag {
        groups: Vec::new(),
        max: 1_000,
        sample: Duration::ZERO,
        policy: PolicyConfig::default(),
        start_with: None,
    };
    assert!(runbook.is_problem(&row("g", &[(223, Condition::Stalled)])));
    assert!(!runbook.is_problem(&row("g", &[(223, Condition::Ok)])));
}

#[test]
fn a_lag_that_was_not_measured_is_unknown() {
    let mut lags = Measurement { rows: vec![row("g", &[(18, Condition::Ok)])], ..Measurement::default() };
    assert_eq!(unmeasured(&lags, &["g".into()]), None);
    assert!(unmeasured(&lags, &["other".into()]).is_some());
    let partition = &mut lags.rows[0].partitions[0].standing;
    (partition.lag, partition.end, partition.error) = (None, None, Some(ErrorCode::LeaderNotAvailable));
    assert!(unmeasured(&lags, &[]).is_some());
}
