//! Single polls and short samples, as `logbus lag` makes them. `logbus-alerts` simulates days of polls.

mod attempts;
mod limits;
mod losses;
mod unavailable;

use super::*;
use Condition::*;

const HOUR: i64 = 3_600;
const LIMIT: i64 = 900;
const COMMITTED: i64 = 1_000_000;

/// Returns a history with commits given as (seconds ago, offset). The time is 0 now.
fn history(commits: impl IntoIterator<Item = (i64, i64)>) -> GroupHistory {
    let mut history = GroupHistory::default().covering(Some(-HOUR * 1000));
    commits.into_iter().for_each(|(ago, offset)| history.commit("t", 0, -ago * 1000, offset));
    history
}

/// Returns the commits of a run of `length` seconds at `rate` records per second, the last of them `ago` seconds ago.
fn run(length: i64, interval: i64, ago: i64, rate: i64) -> GroupHistory {
    history((0..=length / interval).rev().map(|n| (ago + n * interval, COMMITTED - n * interval * rate)))
}

/// Like [`run`], for a service.
fn regular(interval: i64, ago: i64, rate: i64) -> GroupHistory {
    run(2 * LIMIT, interval, ago, rate)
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
    let logged = history.summary(0, LIMIT * 1000).of_partition("t", 0, Some(COMMITTED));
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
    let state = if members > 0 { "Stable" } else { "Empty" };
    GroupPoll { at, members, state, is_share: false, expectation: Expectation::default(), partitions }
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
fn a_standstill_warns_after_three_commit_intervals_and_fails_after_the_limit() {
    for (group, condition) in [(Group::Member, Stalled), (Group::Standalone, Stopped)] {
        let after = |seconds| at_once(group, &regular(30, seconds, 100), seconds);
        assert!(is_final(after(60), Ok) && is_final(after(91), condition) && is_final(after(LIMIT + 1), condition));
        assert_eq!([after(91).status(), after(LIMIT - 1).status()], [Status::Warn; 2]);
        assert_eq!(after(LIMIT + 1).failure, Some(Failure::Stuck));
    }
}

#[test]
fn only_a_group_that_ran_for_longer_than_the_limit_should_be_running() {
    let after_run = |length: i64, role| {
        let history = with_runs(run(length, 5, 1_000, 100), &[(1_000 + length, 1_000)]);
        let expectation = Expectation { role, ..Expectation::default() };
        let poll = GroupPoll { expectation, ..poll(0, vec![partition(Group::Empty, &history, 1_000)]) };
        let verdict = GroupState::default().observe(&poll)[0];
        (verdict.condition, verdict.status())
    };
    assert_eq!(after_run(LIMIT - 10, None), (Inactive, Status::Warn));
    assert_eq!(after_run(LIMIT + 10, None), (Stopped, Status::Fail));
    assert_eq!(after_run(LIMIT + 10, Some(Role::Job)), (BetweenRuns, Status::Ok));
    assert_eq!(after_run(10, Some(Role::Service)), (Stopped, Status::Fail));
}

#[test]
fn a_job_that_runs_every_minute_is_stopped_only_when_it_misses_two_runs() {
    let job = |ago: i64| {
        let runs = Vec::from_iter((0..50).rev().map(|n| (ago + 60 * n + 19, ago + 60 * n)));
        at_once(Group::Empty, &with_runs(run(2_940, 60, ago, 100), &runs), ago)
    };
    assert_eq!([job(30).condition, job(200).condition], [BetweenRuns, Stopped]);
    assert_eq!(job(LIMIT + 1).failure, Some(Failure::Stuck));
}

#[test]
fn a_few_short_runs_do_not_make_a_service() {
    let runs = [2_400, 1_800, 1_200].map(|ago| (ago + 15, ago));
    let history = with_runs(history(runs.map(|(_, left)| (left, COMMITTED - left + 1_200))), &runs);
    assert_eq!(at_once(Group::Empty, &history, 1_200).condition, Inactive);
}

#[test]
fn traffic_in_a_partition_that_a_consumer_with_assign_never_commits_is_a_warning() {
    let verdict = |estimated_in_rate| {
        let read = partition(Group::Standalone, &regular(5, 1, 100), 1);
        let offsets = Result::Ok(Offsets { committed: None, start: 0, end: 20, lag: 20 });
        let logged = Logged { commits: None, ..read.logged };
        let unread = PartitionPoll { partition: 1, offsets, estimated_in_rate, logged, ..read };
        GroupState::default().observe(&poll(0, vec![read, unread]))[1].condition
    };
    assert_eq!([verdict(Some(0.0)), verdict(Some(2.0))], [Idle, NoCommits]);
}

#[test]
fn two_offset_resets_show_no_consumer_and_do_not_make_a_service() {
    let mut history = with_runs(run(600, 5, 500, 100), &[(1_100, 500)]);
    history.commit("t", 0, -70_000, COMMITTED + 1);
    history.commit("t", 0, -10_000, COMMITTED + 2);

    let logged = history.summary(0, LIMIT * 1000).of_partition("t", 0, Some(COMMITTED + 2));
    let skipped = PartitionPoll { logged, ..partition(Group::Empty, &history, 500) };
    let other = PartitionPoll { topic: "u", ..partition(Group::Empty, &history, 500) };
    let verdicts = GroupState::default().observe(&poll(0, vec![skipped, other]));
    assert_eq!([verdicts[0].condition, verdicts[1].condition], [Inactive; 2]);
}

#[test]
fn a_job_that_has_just_joined_is_not_stuck_on_the_records_of_last_night() {
    let verdict = at_once(Group::Member, &with_runs(history([]), &[(2, -1)]), 24 * HOUR);
    assert_eq!((verdict.condition, verdict.failure), (Pending, None));
}

#[test]
fn a_backlog_is_late_only_if_it_is_older_than_the_limit_and_does_not_shrink() {
    let verdict = |rate, age| {
        let verdict = at_once(Group::Member, &regular(30, 20, rate), age);
        assert!(!verdict.needs_sample);
        (verdict.condition, verdict.failure)
    };
    assert_eq!(verdict(500, HOUR), (CatchingUp, None));
    assert_eq!([verdict(97, HOUR), verdict(100, HOUR)], [(FallingBehind, Some(Failure::Late)); 2]);
    assert_eq!([verdict(40, 240), verdict(100, 600)], [(FallingBehind, None), (Ok, None)]);
}

#[test]
fn a_history_that_is_cut_short_does_not_hide_a_failure() {
    let silent = history([]).covering(Some(-400_000));
    assert_eq!(at_once(Group::Member, &silent, HOUR).failure, Some(Failure::Stuck));
    let clipped = run(120, 5, 1, 97).covering(Some(-125_000));
    assert_eq!(at_once(Group::Member, &clipped, HOUR).failure, Some(Failure::Late));
}

#[test]
fn a_backfill_needs_a_sample_because_its_timestamps_show_no_traffic() {
    let backfill =
        PartitionPoll { estimated_in_rate: Some(0.0), ..partition(Group::Member, &regular(30, 20, 40), HOUR) };
    assert!(sampled(backfill, 250, 25).needs_sample);
    assert!(is_final(sampled(backfill, 1_000, 100), FallingBehind));
    assert_eq!(sampled(backfill, 1_000, 0).drains_in_s, Some(9_000.0));
}

#[test]
fn the_event_time_of_a_group_that_keeps_up_is_not_its_lag_time() {
    let seen =
        PartitionPoll { next: NextRecord::Age(48 * HOUR * 1000), ..partition(Group::Member, &regular(5, 2, 100), 3) };
    let verdict = GroupState::default().observe(&poll(0, vec![seen]))[0];
    assert!(is_final(verdict, Ok));
    assert_eq!(verdict.age, Some(Age { ms: 3_000, source: AgeSource::Rate }));
}

#[test]
fn offset_resets_do_not_show_a_consumer() {
    for resets in [history([]), history([(3, COMMITTED)])] {
        assert!(is_final(at_once(Group::Standalone, &resets, 2), Inactive));
    }
}

/// Returns the last verdict after polls that cannot read the offsets topic, given as (second, group, committed offset).
fn without_history(polls: impl IntoIterator<Item = (i64, Group, i64)>) -> Assessment {
    let mut state = GroupState::default();
    let observe = |(second, group, committed): (i64, Group, i64)| {
        let offsets = Offsets { committed: Some(committed), start: 0, end: COMMITTED, lag: COMMITTED - committed };
        let seen = partition(group, &history([]), 1);
        let seen = PartitionPoll { offsets: Result::Ok(offsets), logged: Logged::default(), ..seen };
        state.observe(&poll(second * 1000, vec![seen]))[0]
    };
    polls.into_iter().map(observe).collect::<Vec<_>>().pop().unwrap()
}

#[test]
fn the_last_commit_of_a_member_and_two_resets_do_not_show_a_consumer_with_assign() {
    let polls = (0..5).map(|n| (5 * n, if n == 0 { Group::Member } else { Group::Empty }, 100 * (n + 1)));
    assert!(!without_history(polls.clone().take(4)).should_run);
    assert!(without_history(polls).should_run);
}

#[test]
fn the_pause_before_a_run_that_falls_between_two_polls_does_not_count_as_running() {
    let two_runs = |n: i64| {
        let (start, offset) = (n * 50, n * 100);
        [(start, Group::Member, offset), (start + 5, Group::Empty, offset), (start + 30, Group::Empty, offset + 100)]
    };
    assert_eq!(without_history((0..40).flat_map(two_runs)).condition, Inactive);
}

#[test]
fn timestamps_that_are_ahead_do_not_prove_that_a_stuck_group_has_recovered() {
    let service = |ago| at_once(Group::Member, &regular(30, ago, 100), 1);
    assert_eq!([service(1).is_recovered, service(LIMIT + 1).is_recovered], [true, false]);
    let job = |ago: i64| {
        let runs = Vec::from_iter((0..50).rev().map(|n| (ago + 60 * n + 19, ago + 60 * n)));
        at_once(Group::Empty, &with_runs(run(2_940, 60, ago, 100), &runs), 1)
    };
    assert_eq!([job(1).is_recovered, job(LIMIT + 1).is_recovered], [true, false]);
}

#[test]
fn missing_evidence_is_named_and_never_healthy() {
    let unreadable = GroupHistory::default();
    for group in [Group::Standalone, Group::Empty] {
        let verdict = at_once(group, &unreadable, HOUR);
        assert_eq!((verdict.condition, verdict.gap), (Pending, Some(Gap::History)));
    }
    let blind = PartitionPoll { next: NextRecord::Unknown, ..partition(Group::Member, &unreadable, HOUR) };
    assert_eq!((sampled(blind, 6_000, 600).condition, sampled(blind, 6_000, 600).gap), (Pending, Some(Gap::Record)));
}

#[test]
fn without_the_offsets_topic_a_stall_is_presumed_from_an_old_record() {
    let unreadable = GroupHistory::default();
    assert!(at_once(Group::Member, &unreadable, HOUR).needs_sample);
    let verdict = sampled(partition(Group::Member, &unreadable, HOUR), 6_000, 0);
    assert!(is_final(verdict, Stalled) && verdict.is_presumed && verdict.failure == Some(Failure::Stuck));
    assert!(is_final(at_once(Group::Member, &unreadable, 3), Ok));
}

#[test]
fn one_offset_that_cannot_be_read_may_be_a_marker() {
    let offsets = Result::Ok(Offsets { committed: Some(COMMITTED), start: 0, end: COMMITTED + 1, lag: 1 });
    let seen = PartitionPoll { offsets, next: NextRecord::Unknown, ..partition(Group::Member, &history([]), 0) };
    let verdict = sampled(seen, HOUR * 1000, 0);
    assert_eq!((verdict.condition, verdict.failure, verdict.gap), (Pending, None, Some(Gap::Record)));
    assert_eq!(verdict.age, None);
}

#[test]
fn a_group_is_stopped_as_soon_as_its_last_member_has_left() {
    let mut history = regular(5, 3, 100);
    history.leave(-2_000, "m");
    assert_eq!(at_once(Group::Empty, &history, 3).condition, Stopped);
    history.commit("t", 0, -1_500, COMMITTED);
    history.commit("t", 0, -1_000, COMMITTED);
    assert_eq!(at_once(Group::Empty, &history, 3).condition, Stopped, "two commits are offset resets");
    history.commit("t", 0, -500, COMMITTED);
    assert_eq!(at_once(Group::Empty, &history, 3).condition, Ok, "a consumer with assign() has taken over");
}

#[test]
fn a_consumer_that_repeats_its_offset_is_stalled() {
    let repeats = history((0..20).rev().map(|n| (n * 5, COMMITTED)));
    assert_eq!(at_once(Group::Standalone, &repeats, 100).condition, Stalled);
}

#[test]
fn a_restart_does_not_restart_the_clock_of_a_service() {
    let joined = at_once(Group::Member, &with_runs(regular(5, 1_000, 100), &[(2, -1)]), 1_000);
    assert!(joined.failure == Some(Failure::Stuck) && joined.needs_sample);
}

#[test]
fn old_records_on_an_idle_partition_may_have_just_arrived() {
    assert!(at_once(Group::Member, &regular(5, 600, 100), 24 * HOUR).needs_sample);
}

#[test]
fn a_rebalance_loop_explains_a_problem_but_is_none_by_itself() {
    let in_loop =
        |group, commits, left| at_once(group, &with_runs(commits, &[(35, 26), (25, 16), (15, 6), (5, left)]), 200);
    for commits in [regular(5, 200, 100), regular(10, 5, 1)] {
        for (group, left) in [(Group::Member, -1), (Group::Empty, 1)] {
            let verdict = in_loop(group, commits.clone(), left);
            assert_eq!((verdict.condition, verdict.rebalance_loop.unwrap().rejoins), (Rebalancing, 3));
        }
    }
    assert_eq!(in_loop(Group::Member, regular(10, 5, 500), -1).condition, CatchingUp);
}

#[test]
fn scaling_out_and_a_restart_are_no_rebalance_loop() {
    let mut scaled = history([]);
    (0..9).for_each(|n| scaled.join(n * 1000 - 9_000, n.to_string()));
    assert_eq!(scaled.rebalance_loop(0), None);
    assert_eq!(with_runs(history([]), &[(90, 6), (5, -1)]).rebalance_loop(0), None);
}

#[test]
fn a_partition_without_a_commit_is_stalled_only_at_its_limit() {
    let verdict = |new_record_ms, has_commits: bool| {
        let other = partition(Group::Member, &regular(5, 1, 100), 1);
        let logged = Logged { resumed_ms: Some(600_000), new_record_ms, ..other.logged };
        let logged = Logged { commits: None, ..logged };
        let offsets = Result::Ok(Offsets { committed: None, start: 0, end: 20, lag: 20 });
        let seen = PartitionPoll { partition: 1, offsets, next: NextRecord::Age(HOUR * 1000), logged, ..other };
        let partitions = has_commits.then_some(other).into_iter().chain([seen]).collect();
        GroupState::default().observe(&poll(0, partitions)).pop().unwrap().condition
    };
    assert_eq!([verdict(None, true), verdict(None, false)], [Idle, NoCommits]);
    assert_eq!([verdict(Some(200_000), true), verdict(Some(200_000), false)], [Pending, NoCommits]);
    assert_eq!([verdict(Some(1_000_000), true), verdict(Some(1_000_000), false)], [Stalled, NoCommits]);
}

#[test]
fn a_share_group_is_presumed_stalled_by_an_old_record() {
    let verdict = |age| {
        let seen = partition(Group::Member, &GroupHistory::default(), age);
        let mut state = GroupState::default();
        state.observe(&GroupPoll { is_share: true, ..poll(0, vec![seen]) });
        state.observe(&GroupPoll { is_share: true, ..poll(6_000, vec![seen]) })[0].condition
    };
    assert_eq!([verdict(40), verdict(200)], [Ok, Stalled]);
}

#[test]
fn a_topic_without_a_member_was_left_unless_its_member_is_missing() {
    let read = partition(Group::Member, &history([]), 1);
    let unread = partition(Group::Empty, &history([]), 900);
    let expectation = Expectation { role: Some(Role::Service), ..Expectation::default() };
    let with = |members, owner| GroupPoll {
        members,
        expectation,
        ..poll(0, vec![read, PartitionPoll { topic: "u", owner, ..unread }])
    };
    assert_eq!(GroupState::default().observe(&with(1, None))[1].condition, Unsubscribed);
    let mut state = GroupState::default();
    state.observe(&with(2, Some(1)));
    assert_eq!(state.observe(&with(1, None))[1].condition, Stopped);
    assert_eq!(state.observe(&with(2, None))[1].condition, Unsubscribed);
}

#[test]
fn only_the_first_scan_of_the_offsets_topic_shows_why_a_topic_has_no_member() {
    let after = |first: Logged| {
        let read = partition(Group::Member, &history([]), 1);
        let unread = PartitionPoll { topic: "u", ..partition(Group::Empty, &regular(5, 900, 100), 900) };
        let abandoned = Logged { subscription: Subscription::Abandoned, ..unread.logged };
        let mut state = GroupState::default();
        state.observe(&poll(0, vec![read, PartitionPoll { logged: first, ..unread }]));
        state.observe(&poll(5_000, vec![read, PartitionPoll { logged: abandoned, ..unread }]))[1].condition
    };
    assert_eq!(after(Logged::default()), Stopped);
    assert_eq!(after(Logged { covered_ms: Some(HOUR * 1000), ..Logged::default() }), Unsubscribed);
}

#[test]
fn deleted_records_are_a_loss_unless_they_were_a_marker_or_the_group_keeps_up() {
    let deleted = |history: &GroupHistory, records: i64| {
        let start = COMMITTED + records;
        let seen = partition(Group::Member, history, 0);
        let offsets = Result::Ok(Offsets { committed: Some(COMMITTED), start, end: start, lag: 0 });
        let verdict = GroupState::default().observe(&poll(0, vec![PartitionPoll { offsets, ..seen }]))[0];
        (verdict.condition, verdict.lost)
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
    let old = ("old", "t,u");
    let new = ("new", "u");
    let own = ("own", "t");
    assert_eq!(after_generations(false, &[(58, &[new])]), Stopped, "no member has joined");
    assert_eq!(after_generations(true, &[(300, &[old, new]), (58, &[new])]), Stopped, "they started together");
    assert_eq!(after_generations(true, &[(300, &[own]), (90, &[own, new]), (58, &[new])]), Unsubscribed);
    assert_eq!(after_generations(false, &[(90, &[old, new]), (58, &[new])]), Condition::Unsubscribed);
    assert_eq!(after_generations(false, &[(58, &[])]), Condition::Unsubscribed, "read while the group restarted");
    assert_eq!(after_generations(false, &[(58, &[]), (40, &[new])]), Condition::Unsubscribed);
    assert_eq!(after_generations(true, &[(300, &[old]), (58, &[("old", "u")])]), Condition::Unsubscribed);
}

#[test]
fn a_consumer_that_keeps_replaying_the_same_records_is_stuck() {
    let commits = (0..=300).rev().map(|n| (5 * n, COMMITTED - 20 * (n % 6)));
    assert_eq!(at_once(Group::Member, &history(commits), 1_500).failure, Some(Failure::Stuck));
}

/// Cases that linkedin/Burrow wrongly reported as stopped, stalled or in error, by its issue numbers.
#[test]
fn avoids_burrows_known_false_alarms() {
    let idle = |group| PartitionPoll { estimated_in_rate: Some(0.0), ..partition(group, &history([]), 0) };
    let ending = |seen: PartitionPoll<'static>, beyond_commit: i64, lag: i64| PartitionPoll {
        offsets: seen.offsets.map(|offsets| Offsets { end: COMMITTED + beyond_commit, lag, ..offsets }),
        ..seen
    };
    for (issue, seen, arrived) in [
        ("38, 128, 140: no lag, and no records for hours", idle(Group::Member), 0),
        ("195: the same, with no active consumer", idle(Group::Empty), 0),
        ("303: the first record after a long idle period", idle(Group::Member), 1),
        ("96, 101: the log end offset equals a newer commit", partition(Group::Member, &regular(5, 0, 90), 0), 0),
        ("570: only a transaction marker is left", ending(idle(Group::Member), 1, 0), 0),
        ("570: the same, with no active consumer", ending(idle(Group::Empty), 1, 0), 0),
    ] {
        assert_eq!(sampled(seen, 10_000, arrived).condition, Ok, "{issue}");
    }
}
