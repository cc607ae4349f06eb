//! Nothing is stalled or blocked while a healthy consumer could look the same.

use super::*;

/// Returns the history of a service that has made no progress for `idle` seconds, with these runs of its members.
fn stuck(interval: i64, idle: i64, runs: &[(i64, i64)]) -> GroupHistory {
    let mut history = regular(interval, idle, 100);
    history.create();
    with_runs(history, runs)
}

fn is_blocked(group: Group, idle: i64, runs: &[(i64, i64)]) -> bool {
    at_once(group, &stuck(5, idle, runs), idle).is_blocked
}

#[test]
fn one_consumer_is_blocked_only_after_the_limit() {
    let after = |idle| is_blocked(Group::Member, idle, &[(3_000, -1)]);
    assert_eq!([after(240), after(LIMIT + 10)], [false, true]);
}

#[test]
fn a_new_consumer_is_blocked_once_it_has_had_time_to_commit() {
    let after = |seconds: i64| is_blocked(Group::Member, 240, &[(3_000, seconds + 1), (seconds, -1)]);
    assert_eq!([after(10), after(40)], [false, true]);
}

#[test]
fn after_an_early_restart_the_new_consumer_gets_longer() {
    let after = |seconds: i64| is_blocked(Group::Member, seconds + 20, &[(3_000, seconds + 1), (seconds, -1)]);
    assert_eq!([after(60), after(130)], [false, true]);
}

#[test]
fn the_repeated_commit_of_a_closing_consumer_does_not_lengthen_its_interval() {
    let commits =
        [(303, COMMITTED - 3), (302, COMMITTED - 2), (301, COMMITTED - 1), (300, COMMITTED), (280, COMMITTED)];
    let mut history = history(commits);
    history.create();
    assert!(at_once(Group::Member, &with_runs(history, &[(3_000, 280), (279, -1)]), 300).is_blocked);
}

#[test]
fn a_crash_loop_beyond_the_limit_fails_between_two_crashes_too() {
    let crashes = Vec::from_iter((1..=40).rev().map(|cycle| (cycle * 30, cycle * 30 - 5)));
    let history = stuck(5, 1_210, &[&[(1_300, 1_209)], &crashes[..]].concat());
    assert_eq!(at_once(Group::Empty, &history, 1_210).status(), Status::Fail);
}

#[test]
fn a_consumer_that_starts_after_a_long_stop_is_not_blocked() {
    assert!(!is_blocked(Group::Member, 2_000, &[(3_000, 2_000), (60, -1)]));
}

#[test]
fn a_group_stays_blocked_when_its_consumers_stop_or_start_again() {
    assert!(is_blocked(Group::Empty, 600, &[(3_000, 500), (490, 400)]));
    assert!(is_blocked(Group::Member, 600, &[(3_000, 500), (490, 400), (2, -1)]));
    assert!(is_blocked(Group::Empty, 1_200, &[(3_000, 100)]));
    assert!(!is_blocked(Group::Empty, 1_200, &[(3_000, 1_100)]), "it left within its limit");
}

#[test]
fn a_member_that_hangs_and_then_leaves_has_deserted_its_partition() {
    let is_deserted = |left| at_once(Group::Empty, &stuck(5, 400, &[(3_000, left)]), 400).is_deserted;
    assert_eq!([is_deserted(100), is_deserted(399)], [true, false]);
}

#[test]
fn a_position_is_known_from_commits_of_single_records_or_from_one_that_is_repeated_while_records_wait() {
    let is_known = |commits: &[(i64, i64)], age| {
        let commits = history(commits.iter().map(|(ago, behind)| (*ago, COMMITTED - behind)));
        at_once(Group::Member, &commits, age).is_position_known
    };

    assert!(is_known(&[(230, 2), (220, 1), (210, 0)], 200));
    assert!(is_known(&[(230, 9), (220, 0), (190, 0)], 200));

    assert!(!is_known(&[(230, 100), (220, 50), (210, 0)], 200), "equal batches");
    assert!(!is_known(&[(230, 63), (220, 1), (210, 0)], 200), "a timer");
    assert!(!is_known(&[(210, 0)], 200), "the first commit");
    assert!(!is_known(&[(230, 9), (220, 0), (210, 0)], 200), "it was idle at its last commit");
}

#[test]
fn a_crash_loop_is_blocked_in_every_phase() {
    let crashes = [(3_000, 99), (90, 85), (60, 55), (30, 25)];
    assert!(is_blocked(Group::Empty, 100, &crashes));
    assert!(is_blocked(Group::Member, 100, &[&crashes[..], &[(1, -1)]].concat()));
    assert!(!is_blocked(Group::Empty, 100, &crashes[..3]));
}

#[test]
fn the_restarts_of_other_members_do_not_count() {
    let mut history = stuck(5, 300, &[]);
    for (ago, other) in [(3_000, "a"), (200, "b"), (150, "c"), (100, "d"), (50, "e")] {
        history.set_members(-ago * 1000, ["hung".to_owned(), other.to_owned()].into());
    }

    let summary = history.summary(0, LIMIT * 1000);
    let is_failing =
        |owner| summary.of_assigned("t", 0, Some(COMMITTED), Some(owner)).commits.unwrap().failing_after_ms;
    assert_eq!([is_failing("hung").is_some(), is_failing("e").is_some()], [false, true]);
}

#[test]
fn a_sink_that_commits_every_five_minutes_is_never_stalled() {
    let deployment = [(3_000, 281), (280, 271), (270, -1)];
    let commits_at_rebalances = [(291, COMMITTED - 20), (281, COMMITTED - 10), (271, COMMITTED)];

    for history in [
        history([(270, COMMITTED)]),
        history([(570, COMMITTED - 10), (270, COMMITTED)]),
        with_runs(history(commits_at_rebalances), &[(290, 281), (280, 271), (270, -1)]),
        with_runs(history([(270, COMMITTED)]), &[(500, 101), (100, -1)]),
        stuck(300, 270, &deployment),
    ] {
        let verdict = at_once(Group::Member, &history, 270);
        assert!(verdict.status() < Status::Warn && !verdict.is_blocked, "{verdict:?}");
    }
}

#[test]
fn a_partition_is_not_stalled_when_its_consumer_has_just_finished_another_backlog() {
    let finished = partition(Group::Member, &regular(5, 2, 100), 0);
    let waiting = PartitionPoll { partition: 1, ..partition(Group::Member, &regular(5, 200, 100), 5 * 24 * HOUR) };
    assert_eq!(GroupState::default().observe(&poll(0, vec![finished, waiting]))[1].condition, Pending);
}

#[test]
fn a_group_is_held_back_from_its_first_missed_commit_and_warns_when_that_is_overdue() {
    let after = |seconds| {
        let seen = PartitionPoll { is_held: true, ..partition(Group::Member, &regular(5, seconds, 100), seconds) };
        let verdict = GroupState::default().observe(&poll(0, vec![seen]))[0];
        (verdict.condition, verdict.status())
    };
    assert_eq!([after(3), after(12), after(40)], [(Ok, Status::Ok), (HeldBack, Status::Ok), (HeldBack, Status::Warn)]);
}

#[test]
fn a_group_without_a_commit_is_held_back_too() {
    let logged = Logged { resumed_ms: Some(240_000), ..Logged::default() };
    let offsets = Result::Ok(Offsets { committed: None, start: 0, end: 20, lag: 20 });
    let seen = PartitionPoll { offsets, logged, is_held: true, ..partition(Group::Member, &history([]), 300) };

    let verdict = GroupState::default().observe(&poll(0, vec![seen]))[0];
    assert_eq!((verdict.condition, verdict.status()), (HeldBack, Status::Warn));
}
