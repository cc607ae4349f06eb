use super::super::history::GroupHistory;
use super::super::tests::{group, partition_lag};
use super::super::{GroupPosition, Watched, evaluate_with};
use super::*;
use crate::groups::DescribedGroup;

const HOUR: i64 = 3_600;

fn standalone() -> DescribedGroup {
    DescribedGroup { protocol_type: String::new(), ..empty() }
}

fn empty() -> DescribedGroup {
    DescribedGroup { state: "Empty".into(), members: Vec::new(), ..group(1) }
}

/// Returns a history with commits given as (seconds ago, offset). The time is 0 now.
fn history(commits: impl IntoIterator<Item = (i64, i64)>) -> GroupHistory {
    let mut history = GroupHistory::default().covering(Some(-HOUR * 1000));
    commits.into_iter().for_each(|(ago, offset)| history.commit(("t".into(), 0), -ago * 1000, offset));
    history
}

/// Returns four commits at `rate` records per second that end at offset 100,000, `ago` seconds ago.
fn regular(interval: i64, ago: i64, rate: i64) -> GroupHistory {
    history((0..4).rev().map(|n| (ago + n * interval, 100_000 - n * interval * rate)))
}

/// Evaluates a one-second sample without a commit. 100 records arrive per second, and the first unread one is `age`
/// seconds old.
fn verdict(group: &DescribedGroup, history: &GroupHistory, age: i64) -> Verdict {
    verdict_at_average(group, history, age, Some(100.0))
}

fn verdict_at_average(group: &DescribedGroup, history: &GroupHistory, age: i64, in_rate: Option<f64>) -> Verdict {
    let lag = age * 100;
    let facts = Facts {
        standing: Some(GroupPosition { committed: Some(100_000), start: 0, end: 100_000 + lag }),
        counted: None,
        is_read: !group.members.is_empty(),
        waits_ms: Some(age * 1000),
        in_rate,
        watched: Some(Watched { seconds: 1.0, moved: 0, lag_before: lag - 100 }),
    };
    let activity = history.activities(group, &[partition_lag(0, 100_000)], 0)[0];
    let mut reader = Reader::default();
    reader.add_with(&facts, &activity);
    evaluate_with(&facts, &reader, &activity).0
}

const UNKNOWN: Verdict = Verdict::NoCommitSeen { seconds: 1 };

#[test]
fn a_consumer_that_commits_rarely_is_ok_between_its_commits() {
    for interval in [5, 30, 60, 300] {
        for ago in [1, interval / 2, interval] {
            for group in [standalone(), group(1)] {
                assert_eq!(verdict(&group, &regular(interval, ago, 100), ago + 1), Verdict::Ok, "{interval} {ago}");
            }
        }
    }
}

#[test]
fn a_backlog_is_evaluated_by_the_commit_rate() {
    assert_eq!(verdict(&standalone(), &regular(30, 20, 500), HOUR), Verdict::Ok);
    assert_eq!(verdict(&standalone(), &regular(30, 20, 40), HOUR), Verdict::FallingBehind { percent: 40 });
}

#[test]
fn a_low_or_missing_average_arrival_rate_does_not_make_a_slow_consumer_ok() {
    let slow = |in_rate| verdict_at_average(&group(1), &regular(5, 1, 40), 15, in_rate);
    assert_eq!(slow(Some(25.0)), Verdict::FallingBehind { percent: 40 });
    assert_eq!(slow(None), Verdict::NotKnownYet);
}

#[test]
fn a_late_commit_is_unknown_until_it_is_overdue() {
    assert_eq!(verdict(&standalone(), &regular(30, 60, 100), 60), UNKNOWN);
    assert_eq!(verdict(&standalone(), &regular(30, 91, 100), 91), Verdict::Stopped);
    assert_eq!(verdict(&group(1), &regular(30, 91, 100), 91), Verdict::Stalled);
    assert_eq!(verdict(&standalone(), &history([]), 400), Verdict::Stopped);
}

#[test]
fn a_new_record_for_a_group_without_a_known_consumer_is_neither_ok_nor_stopped() {
    assert_eq!(verdict(&standalone(), &history([]), 2), UNKNOWN);
    assert_eq!(verdict(&standalone(), &history([(3, 100_000)]), 2), UNKNOWN, "an offset reset");
    assert_eq!(verdict(&standalone(), &history([(9, 200_000), (3, 100_000)]), 2), UNKNOWN, "two of them");
}

#[test]
fn without_the_offsets_topic_a_consumer_that_uses_assign_is_never_called_stopped_by_a_short_sample() {
    let unreadable = GroupHistory::default();
    for age in [2, 40, HOUR] {
        assert_eq!(verdict(&standalone(), &unreadable, age), UNKNOWN, "{age}");
    }
    assert_eq!(verdict(&empty(), &unreadable, HOUR), Verdict::Stopped);
}

#[test]
fn a_group_is_stopped_as_soon_as_its_last_member_has_left() {
    let mut history = regular(5, 3, 100);
    history.leave(-2_000, "m");
    assert_eq!(verdict(&empty(), &history, 3), Verdict::Stopped);
    history.commit(("t".into(), 0), -1_500, 100_000);
    assert_eq!(verdict(&empty(), &history, 3), Verdict::Stopped, "one commit is an offset reset");
    history.commit(("t".into(), 0), -1_000, 100_000);
    assert_eq!(verdict(&empty(), &history, 3), Verdict::Ok, "a consumer with assign() has taken over");
}

#[test]
fn a_consumer_that_repeats_its_offset_is_stalled_and_not_stopped() {
    assert_eq!(verdict(&standalone(), &history((0..20).rev().map(|n| (n * 5, 100_000))), 100), Verdict::Stalled);
}

#[test]
fn a_group_whose_members_left_long_ago_stays_stopped_after_a_reset() {
    assert_eq!(verdict(&empty(), &history([(3, 100_000)]), HOUR), Verdict::Stopped);
}

#[test]
fn a_burst_does_not_make_a_stalled_group_ok() {
    assert_eq!(verdict_at_average(&group(1), &regular(5, 60, 100), 60, Some(5_000.0)), Verdict::Stalled);
}

fn with_rejoins(mut history: GroupHistory, seconds_ago: &[i64]) -> GroupHistory {
    for ago in seconds_ago {
        history.set_members(-ago * 1000 - 500, [].into());
        history.set_members(-ago * 1000, [format!("member-{ago}")].into());
    }
    history
}

#[test]
fn a_rebalance_loop_is_named_whatever_state_the_group_is_in() {
    let looping = Verdict::Rebalancing { rejoins: 3, seconds: 25 };
    for commits in [history([]), regular(10, 5, 1)] {
        let mut history = with_rejoins(commits, &[25, 15, 5]);
        assert_eq!(verdict(&group(1), &history, 200), looping);
        history.set_members(-1_000, [].into());
        assert_eq!(verdict(&empty(), &history, 200), looping);
    }
    let slow = with_rejoins(history([]), &[900, 540, 180]);
    assert_eq!(verdict(&group(1), &slow, HOUR), Verdict::Rebalancing { rejoins: 3, seconds: 900 });
}

#[test]
fn scaling_out_a_restart_and_a_scheduled_job_are_no_rebalance_loop() {
    let mut scaled = history([]);
    (0..9).for_each(|n| scaled.join(n * 1000 - 9_000, n.to_string()));
    assert_eq!(scaled.rebalance_loop(0), None);
    assert_eq!(with_rejoins(history([]), &[5]).rebalance_loop(0), None);
    assert_eq!(with_rejoins(history([]), &[320, 310, 300]).rebalance_loop(0), None, "it has ended");
    let mut job = with_rejoins(regular(60, 30, 100), &[155, 95, 35]);
    job.set_members(-30_000, [].into());
    assert_eq!(verdict(&empty(), &job, 30), Verdict::Stopped);
}

#[test]
fn polling_the_members_shows_a_loop_without_the_offsets_topic() {
    let mut history = GroupHistory::default();
    for (second, id) in (0..).zip(["a", "a", "b", "b", "c"]) {
        let mut polled = group(1);
        polled.members[0].id = id.into();
        history.observe((second - 4) * 1000, &polled);
    }
    assert_eq!(verdict(&group(1), &history, 200), Verdict::Rebalancing { rejoins: 2, seconds: 2 });
}
