//! Single polls and short samples, as `logbus lag` makes them. `logbus-alerts` simulates days of polls.

use super::*;
use Condition::*;

const HOUR: i64 = 3_600;
const COMMITTED: i64 = 1_000_000;

/// Returns a history with commits given as (seconds ago, offset). The time is 0 now.
fn history(commits: impl IntoIterator<Item = (i64, i64)>) -> GroupHistory {
    let mut history = GroupHistory::default().covering(Some(-HOUR * 1000));
    commits.into_iter().for_each(|(ago, offset)| history.commit("t", 0, -ago * 1000, offset));
    history
}

/// Returns four commits at `rate` records per second, the last of them `ago` seconds ago.
fn regular(interval: i64, ago: i64, rate: i64) -> GroupHistory {
    history((0..4).rev().map(|n| (ago + n * interval, COMMITTED - n * interval * rate)))
}

fn with_runs(mut history: GroupHistory, runs: &[(i64, i64)]) -> GroupHistory {
    for &(joined, left) in runs {
        history.set_members(-joined * 1000, [format!("member-{joined}")].into());
        if left >= 0 {
            history.set_members(-left * 1000, [].into());
        }
    }
    history
}

#[derive(Clone, Copy, PartialEq)]
enum Group {
    Member,
    Empty,
    Standalone,
}

/// Returns a partition that gets 100 records per second, whose first unread one is `age` seconds old.
fn partition(group: Group, history: &GroupHistory, age: i64) -> PartitionPoll<'static> {
    let logged = history.summary(0).of_partition("t", 0, Some(COMMITTED));
    PartitionPoll {
        topic: "t",
        partition: 0,
        offsets: Result::Ok(Offsets {
            committed: Some(COMMITTED),
            start: 0,
            end: COMMITTED + age * 100,
            lag: age * 100,
        }),
        owner: (group == Group::Member).then_some(0),
        next: NextRecord::Age(age * 1000),
        is_held: false,
        estimated_in_rate: Some(100.0),
        logged: Logged { is_standalone: group == Group::Standalone, ..logged },
    }
}

fn poll(at: i64, partitions: Vec<PartitionPoll<'static>>) -> GroupPoll<'static> {
    let members = usize::from(partitions.iter().any(|p| p.owner.is_some()));
    GroupPoll { at, members, state: if members > 0 { "Stable" } else { "Empty" }, is_share: false, partitions }
}

fn at_once(group: Group, history: &GroupHistory, age: i64) -> Assessment {
    GroupState::default().observe(&poll(0, vec![partition(group, history, age)]))[0]
}

/// Returns the verdict after a second poll, before which `arrived` records were produced.
fn sampled(mut seen: PartitionPoll<'static>, ms: i64, arrived: i64) -> Assessment {
    let mut state = GroupState::default();
    state.observe(&poll(0, vec![seen]));
    seen.offsets = seen.offsets.map(|o| Offsets { end: o.end + arrived, lag: o.lag + arrived, ..o });
    state.observe(&poll(ms, vec![seen]))[0]
}

fn is_final(verdict: Assessment, condition: Condition) -> bool {
    verdict.condition == condition && !verdict.needs_sample
}

#[test]
fn a_consumer_that_commits_rarely_is_ok_at_once_between_its_commits() {
    for interval in [5, 30, 60, 300] {
        for ago in [1, interval / 2, interval] {
            for group in [Group::Standalone, Group::Member] {
                assert!(is_final(at_once(group, &regular(interval, ago, 100), ago + 1), Ok), "{interval} {ago}");
            }
        }
    }
}

#[test]
fn a_late_commit_is_unknown_until_it_is_overdue() {
    assert!(is_final(at_once(Group::Member, &regular(30, 60, 100), 60), Pending));
    assert!(is_final(at_once(Group::Standalone, &regular(30, 91, 100), 91), Stopped));
    assert!(is_final(at_once(Group::Member, &regular(30, 91, 100), 91), Stalled));
    assert!(is_final(at_once(Group::Standalone, &history([]), 400), Stopped));
}

#[test]
fn a_backlog_needs_a_short_sample_that_agrees_with_the_timestamps() {
    let backlog = |rate| partition(Group::Member, &regular(30, 20, rate), HOUR);
    assert!(at_once(Group::Member, &regular(30, 20, 500), HOUR).needs_sample);
    assert!(is_final(sampled(backlog(500), 250, 25), CatchingUp));
    assert_eq!(sampled(backlog(40), 250, 25).rates, Some((100.0, 40.0)));
    assert!(is_final(sampled(backlog(40), 250, 25), FallingBehind));
    assert!(sampled(backlog(500), 250, 900).needs_sample, "a burst");
    let backfill = PartitionPoll { estimated_in_rate: Some(0.0), ..backlog(40) };
    assert!(sampled(backfill, 1_000, 100).needs_sample && is_final(sampled(backfill, 5_000, 500), FallingBehind));
}

#[test]
fn a_new_record_for_a_group_without_a_known_consumer_is_neither_ok_nor_stopped() {
    for resets in [history([]), history([(3, COMMITTED)]), history([(9, 2 * COMMITTED), (3, COMMITTED)])] {
        assert!(is_final(at_once(Group::Standalone, &resets, 2), Pending));
    }
}

#[test]
fn without_the_offsets_topic_old_records_count_only_for_groups_with_members() {
    let unreadable = GroupHistory::default();
    assert_eq!(sampled(partition(Group::Standalone, &unreadable, HOUR), 6_000, 0).condition, Pending);
    assert_eq!(at_once(Group::Empty, &unreadable, HOUR).condition, Stopped);
    assert!(at_once(Group::Member, &unreadable, HOUR).needs_sample);
    assert_eq!(sampled(partition(Group::Member, &unreadable, HOUR), 6_000, 0).condition, Stalled);
    assert!(is_final(at_once(Group::Member, &unreadable, 3), Ok));
}

#[test]
fn a_group_is_stopped_as_soon_as_its_last_member_has_left() {
    let mut history = regular(5, 3, 100);
    history.leave(-2_000, "m");
    assert_eq!(at_once(Group::Empty, &history, 3).condition, Stopped);
    history.commit("t", 0, -1_500, COMMITTED);
    assert_eq!(at_once(Group::Empty, &history, 3).condition, Stopped, "one commit is an offset reset");
    history.commit("t", 0, -1_000, COMMITTED);
    assert_eq!(at_once(Group::Empty, &history, 3).condition, Ok, "a consumer with assign() has taken over");
}

#[test]
fn a_consumer_that_repeats_its_offset_is_stalled_and_one_that_has_just_joined_is_not() {
    let repeats = history((0..20).rev().map(|n| (n * 5, COMMITTED)));
    assert_eq!(at_once(Group::Standalone, &repeats, 100).condition, Stalled);
    let joined = at_once(Group::Member, &with_runs(regular(5, 900, 100), &[(2, -1)]), 900);
    assert!(joined.condition == Pending && joined.needs_sample);
}

#[test]
fn old_records_on_an_idle_partition_may_have_just_arrived() {
    assert!(at_once(Group::Member, &regular(5, 600, 100), 24 * HOUR).needs_sample);
}

#[test]
fn a_rebalance_loop_is_named_whatever_state_the_group_is_in() {
    for commits in [history([]), regular(10, 5, 1)] {
        for (group, left) in [(Group::Member, -1), (Group::Empty, 1)] {
            let history = with_runs(commits.clone(), &[(35, 26), (25, 16), (15, 6), (5, left)]);
            let verdict = at_once(group, &history, 200);
            assert_eq!((verdict.condition, verdict.rebalance_loop.unwrap().rejoins), (Rebalancing, 3));
        }
    }
}

#[test]
fn scaling_out_a_restart_and_a_job_are_no_rebalance_loop() {
    let mut scaled = history([]);
    (0..9).for_each(|n| scaled.join(n * 1000 - 9_000, n.to_string()));
    assert_eq!(scaled.rebalance_loop(0), None);
    assert_eq!(with_runs(history([]), &[(90, 6), (5, -1)]).rebalance_loop(0), None);
    let job = |ago: i64| with_runs(regular(60, ago, 100), &[125, 65, 5].map(|joined| (ago + joined, ago + joined - 5)));
    assert_eq!(at_once(Group::Empty, &job(30), 30).condition, BetweenRuns);
    assert_eq!(at_once(Group::Empty, &job(200), 200).condition, Stopped);
}

#[test]
fn a_partition_without_a_commit_is_stalled_only_by_records_that_came_after_its_consumer() {
    let verdict = |new_record_ms, has_commits: bool| {
        let other = partition(Group::Member, &regular(5, 1, 100), 1);
        let logged = Logged { resumed_ms: Some(600_000), new_record_ms, ..Logged::default() };
        let offsets = Result::Ok(Offsets { committed: None, start: 0, end: 20, lag: 20 });
        let seen = PartitionPoll { partition: 1, offsets, next: NextRecord::Age(HOUR * 1000), logged, ..other };
        let partitions = has_commits.then_some(other).into_iter().chain([seen]).collect();
        GroupState::default().observe(&poll(0, partitions)).pop().unwrap().condition
    };
    assert_eq!([verdict(None, true), verdict(None, false)], [Idle, NoCommits]);
    assert_eq!([verdict(Some(90_000), true), verdict(Some(90_000), false)], [Stalled, Stalled]);
}

#[test]
fn a_group_that_never_committed_does_not_become_healthy_when_its_members_leave() {
    let offsets = Result::Ok(Offsets { committed: None, start: 0, end: 20, lag: 20 });
    let seen = |group, left| {
        let history = with_runs(history([]), &[(90, left)]);
        let logged = history.summary(0).of_partition("t", 0, None);
        poll(0, vec![PartitionPoll { offsets, logged, ..partition(group, &history, HOUR) }])
    };
    let mut state = GroupState::default();
    assert_eq!(state.observe(&seen(Group::Member, -1))[0].condition, NoCommits);
    assert_eq!(state.observe(&seen(Group::Empty, 5))[0].condition, NoCommits);
    assert_eq!(GroupState::default().observe(&seen(Group::Empty, 5))[0].condition, NoCommits);
}

#[test]
fn a_share_group_is_presumed_stalled_by_a_record_that_outlasts_its_lock() {
    let verdict = |age| {
        let (seen, mut state) = (partition(Group::Member, &GroupHistory::default(), age), GroupState::default());
        state.observe(&GroupPoll { is_share: true, ..poll(0, vec![seen]) });
        state.observe(&GroupPoll { is_share: true, ..poll(6_000, vec![seen]) })[0].condition
    };
    assert_eq!([verdict(40), verdict(70)], [Pending, Stalled]);
}

#[test]
fn a_topic_without_a_member_was_left_unless_its_member_is_missing() {
    let (read, unread) = (partition(Group::Member, &history([]), 1), partition(Group::Empty, &history([]), 900));
    let with =
        |members, owner| GroupPoll { members, ..poll(0, vec![read, PartitionPoll { topic: "u", owner, ..unread }]) };
    assert_eq!(GroupState::default().observe(&with(1, None))[1].condition, Unsubscribed);
    let mut state = GroupState::default();
    state.observe(&with(2, Some(1)));
    assert_eq!(state.observe(&with(1, None))[1].condition, Stopped);
    assert_eq!(state.observe(&with(2, None))[1].condition, Unsubscribed);
}

#[test]
fn deleted_records_are_a_loss_unless_they_were_a_marker_or_the_group_keeps_up() {
    let deleted = |history: &GroupHistory, records: i64| {
        let (start, seen) = (COMMITTED + records, partition(Group::Member, history, 0));
        let offsets = Result::Ok(Offsets { committed: Some(COMMITTED), start, end: start, lag: 0 });
        let verdict = GroupState::default().observe(&poll(0, vec![PartitionPoll { offsets, ..seen }]))[0];
        (verdict.condition, verdict.loss.map(|loss| loss.records))
    };
    assert_eq!(deleted(&regular(5, 200, 100), 65), (Stalled, Some(65)));
    assert_eq!(deleted(&regular(5, 200, 100), 1), (Ok, None));
    assert_eq!(deleted(&regular(300, 200, 100), 65), (Ok, None));
}

/// Returns the condition of topic `t`, which no member reads, after generations with these members and their topics.
fn after_generations(is_complete: bool, generations: &[(i64, &[(&str, &str)])]) -> Condition {
    let mut history = regular(5, 60, 100);
    if is_complete {
        history.create();
    }
    for (ago, members) in generations {
        history.set_members(-ago * 1000, members.iter().map(|(id, _)| (*id).to_owned()).collect());
        let topics = |(id, topics): &(&str, &str)| ((*id).to_owned(), topics.split(',').map(str::to_owned).collect());
        history.subscribe(-ago * 1000, members.iter().map(topics));
    }
    let other = PartitionPoll { topic: "u", ..partition(Group::Member, &history, 0) };
    GroupState::default().observe(&poll(0, vec![partition(Group::Empty, &history, 60), other]))[0].condition
}

#[test]
fn a_topic_that_lost_its_member_is_stopped_unless_a_deployment_replaced_it() {
    let (old, new, own) = (("old", "t,u"), ("new", "u"), ("own", "t"));
    assert_eq!(after_generations(false, &[(58, &[new])]), Stopped, "no member has joined");
    assert_eq!(after_generations(true, &[(300, &[old, new]), (58, &[new])]), Stopped, "they started together");
    assert_eq!(after_generations(true, &[(300, &[own]), (90, &[own, new]), (58, &[new])]), Stopped);
    assert_eq!(after_generations(false, &[(90, &[old, new]), (58, &[new])]), Condition::Unsubscribed);
    assert_eq!(after_generations(false, &[(58, &[])]), Condition::Unsubscribed, "read while the group restarted");
    assert_eq!(after_generations(false, &[(58, &[]), (40, &[new])]), Condition::Unsubscribed);
    assert_eq!(after_generations(true, &[(300, &[old]), (58, &[("old", "u")])]), Condition::Unsubscribed);
}
