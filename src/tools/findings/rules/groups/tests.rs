use std::sync::Arc;

use super::*;
use crate::cluster::UnhealthyPartition;
use crate::followed::{FollowedGroup, FollowedPartition};
use crate::group::PartitionState;
use crate::group::details::Details;
use crate::{CheckId, Condition, Evidence, FindingId, Reach, Snapshot};
use logbus_lag::{Assessment, Policy};

fn running(condition: Condition) -> Assessment {
    Assessment { condition, should_run: true, has_members: true, ..Assessment::default() }
}

/// Returns a cluster in which the group `g` lags by 120,000 records in `t-0`. Broker 1 leads that, and 2 coordinates.
fn cluster(assessment: Assessment) -> Snapshot {
    let states = [PartitionState::for_test(0, 120_000, assessment)];
    let partition = FollowedPartition { topic: "t".into(), leader: Some(1), assessment, ..Default::default() };
    let group = FollowedGroup {
        is_described: true,
        has_members: true,
        coordinator: Some(2),
        offsets_partition: 7,
        partitions: vec![partition],
    };

    let mut snapshot = Snapshot::default();
    snapshot.groups.verdicts = vec![GroupVerdict::of("g", &states, Details::default(), Policy::DEFAULT)];
    snapshot.groups.is_complete = true;
    snapshot.groups.followed.is_listing_complete = true;
    snapshot.groups.followed.groups.insert("g".into(), group);
    snapshot
}

fn stall(group: &str) -> Finding {
    let evidence = Evidence::Group {
        lag: 1,
        topic: "t".into(),
        partition: 0,
        partitions: 1,
        is_presumed: false,
        is_uncommitted: false,
        reason: None,
    };
    let subject = Subject::Group(group.into());
    Finding { evidence, ..Finding::new(Kind::GroupStalled, subject, Severity::Fail, String::new(), "") }
}

/// Returns the level of the check of the lags, by default and with an explicit limit.
fn lag_levels(assessment: Assessment) -> [Level; 2] {
    [Reach::Default, Reach::All].map(|reach| {
        let mut snapshot = cluster(assessment);
        snapshot.thresholds.lag_reach = reach;
        snapshot.evaluate().check(CheckId::Lag).unwrap().level
    })
}

#[test]
fn the_default_limit_applies_only_to_a_group_that_should_be_running_and_does_not_keep_up() {
    assert_eq!(lag_levels(running(Condition::Stopped)), [Level::Fail; 2]);
    assert_eq!(lag_levels(running(Condition::CatchingUp)), [Level::Ok, Level::Fail]);
    let inactive = Assessment { condition: Condition::Inactive, ..Assessment::default() };
    assert_eq!(lag_levels(inactive), [Level::Ok, Level::Fail]);
}

#[test]
fn records_without_a_commit_count_unless_the_consumer_may_have_skipped_them() {
    let uncommitted = |condition| lag_levels(Assessment { is_uncommitted: true, ..running(condition) });
    assert_eq!(uncommitted(Condition::Stalled), [Level::Fail; 2]);
    assert_eq!(uncommitted(Condition::Idle), [Level::Ok; 2]);
    assert_eq!(uncommitted(Condition::NoCommits), [Level::Ok, Level::Fail]);
}

#[test]
fn a_forecast_of_lost_records_counts_toward_the_level() {
    let mut snapshot = cluster(running(Condition::Ok));
    let subject = Subject::Group("g".into());
    snapshot.forecasts.push(Finding::new(Kind::UnreadExpiring, subject, Severity::Warn, "soon".into(), ""));

    let evaluation = snapshot.evaluate();
    let check = evaluation.check(CheckId::Groups).unwrap();
    assert_eq!((check.level, check.value, &*check.detail), (Level::Warn, Some(1.0), "soon"));
    assert_eq!([false, true].map(|is_strict| evaluation.overall(is_strict).level), [Level::Warn, Level::Fail]);
}

#[test]
fn a_running_group_without_a_verdict_is_unknown_only_to_a_strict_run() {
    let mut snapshot = cluster(running(Condition::Pending));
    snapshot.thresholds.limits.lag = u64::MAX;
    let evaluation = snapshot.evaluate();
    assert_eq!([false, true].map(|is_strict| evaluation.overall(is_strict).level), [Level::Ok, Level::Unknown]);
}

#[test]
fn a_broker_explains_only_the_groups_that_it_can_delay() {
    let is_effect = |condition, broker| {
        let earlier = [Finding::new(Kind::SlowBroker, Subject::Broker(broker), Severity::Warn, String::new(), "")];
        let outcome = evaluate(&Input { snapshot: &cluster(running(condition)), earlier: &earlier });
        assert_eq!(outcome.findings.len() + outcome.effects.len(), 1);
        outcome.findings.is_empty()
    };

    assert_eq!([1, 2, 3].map(|broker| is_effect(Condition::Stalled, broker)), [true, true, false]);
    assert!(!is_effect(Condition::Stopped, 1));
}

#[test]
fn a_failure_that_only_a_warning_explains_is_listed_and_names_the_broker() {
    let mut snapshot = cluster(running(Condition::Stalled));
    snapshot.groups.verdicts[0].findings = vec![stall("g")];
    let earlier = [Finding::new(Kind::SlowBroker, Subject::Broker(1), Severity::Warn, String::new(), "")];

    let outcome = evaluate(&Input { snapshot: &snapshot, earlier: &earlier });
    assert!(outcome.findings[0].cause.ends_with("broker 1, which it needs, is slow or stalled"));
}

#[test]
fn a_group_that_cannot_commit_is_an_effect_without_a_fix() {
    let outcome = |index| {
        let mut snapshot = cluster(running(Condition::Stalled));
        let at = ("__consumer_offsets".to_owned(), index);
        snapshot.nodes.partitions.push(UnhealthyPartition { at, is_under_min_isr: true, ..Default::default() });
        evaluate(&Input { snapshot: &snapshot, earlier: &[] })
    };

    assert!(outcome(7).findings.is_empty() && outcome(7).effects[0].next.fix().is_none());
    assert!(outcome(8).effects.is_empty());
}

#[test]
fn a_stall_ends_only_when_its_partition_has_recovered() {
    let is_over = |assessment| {
        let snapshot = Snapshot { open: Arc::new(vec![stall("g")]), ..cluster(assessment) };
        snapshot.evaluate().clears(&stall("g").id)
    };

    assert!(is_over(Assessment { is_recovered: true, ..running(Condition::Ok) }));
    for condition in [Condition::Ok, Condition::Pending, Condition::Unknown] {
        assert!(!is_over(running(condition)), "{condition:?}");
    }
}

#[test]
fn a_group_counts_as_deleted_only_if_nothing_can_hide_it() {
    let gone = FindingId { kind: Kind::GroupStalled, subject: Subject::Group("gone".into()) };
    let is_deleted = |is_listing_complete, is_partial_view, check| {
        let mut snapshot = cluster(running(Condition::Ok));
        snapshot.open = Arc::new(vec![Finding { check, ..stall("gone") }]);
        snapshot.groups.followed.is_listing_complete = is_listing_complete;
        snapshot.groups.followed.is_partial_view = is_partial_view;
        snapshot.evaluate().clears(&gone)
    };

    assert!(is_deleted(true, false, None) && is_deleted(true, true, Some(CheckId::Groups)));
    assert!(!is_deleted(false, false, None) && !is_deleted(true, true, None));
}
