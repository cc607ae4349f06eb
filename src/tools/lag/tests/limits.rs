//! Beyond its limit, a group is healthy only with evidence.

use super::*;

const DAY: i64 = 24 * HOUR;

fn assess(expectation: Expectation, partitions: Vec<PartitionPoll<'static>>) -> Vec<Assessment> {
    GroupState::default().observe(&GroupPoll { expectation, ..poll(0, partitions) })
}

#[test]
fn an_undeclared_group_without_a_consumer_warns_beyond_its_limit_whatever_its_history() {
    let clipped = history([]).covering(Some(-400_000));
    for history in [GroupHistory::default(), clipped, history([])] {
        assert_eq!(at_once(Group::Empty, &history, LIMIT - 1).doubt, None);

        let verdict = at_once(Group::Empty, &history, LIMIT + 1);
        assert_eq!((verdict.doubt, verdict.status()), (Some(Doubt::Undeclared), Status::Warn));
    }
}

#[test]
fn a_declared_role_ends_the_doubt() {
    let status = |role| {
        let expectation = Expectation { role: Some(role), ..Expectation::default() };
        let verdict = assess(expectation, vec![partition(Group::Empty, &history([]), HOUR)])[0];
        (verdict.doubt.is_some(), verdict.status())
    };
    assert_eq!([status(Role::Job), status(Role::Service)], [(false, Status::Ok), (false, Status::Fail)]);
}

#[test]
fn old_records_show_an_abandoned_group_unless_it_has_had_a_consumer_since() {
    for history in [GroupHistory::default(), history([(60, COMMITTED)])] {
        let verdict = at_once(Group::Empty, &history, 2 * DAY);
        assert_eq!((verdict.condition, verdict.status()), (Inactive, Status::Ok));
    }
    assert!(at_once(Group::Empty, &run(60, 5, 1_000, 100), 2 * DAY).doubt.is_some());
}

#[test]
fn a_group_is_abandoned_although_retention_keeps_only_an_hour() {
    let warns = |deleted_hours: i64| {
        let start = COMMITTED + deleted_hours * HOUR * 100;
        let lag = HOUR * 100;
        let offsets = Result::Ok(Offsets { committed: Some(COMMITTED), start, end: start + lag, lag });
        let seen = PartitionPoll { offsets, ..partition(Group::Empty, &GroupHistory::default(), HOUR) };
        assess(Expectation::default(), vec![seen])[0].doubt.is_some()
    };
    assert_eq!([warns(2), warns(48)], [true, false]);
}

#[test]
fn only_a_backlog_that_drains_within_a_few_default_limits_is_excused() {
    let failure = |rate, is_explicit| {
        let expectation = Expectation { is_explicit, ..Expectation::default() };
        assess(expectation, vec![partition(Group::Member, &regular(30, 20, rate), HOUR)])[0].failure
    };
    assert_eq!(failure(500, false), None);
    assert_eq!(failure(110, false), Some(Failure::Late));
    assert_eq!(failure(500, true), Some(Failure::Late));
}

/// Returns the verdicts on a partition that is read at `rate`, and on one that waits for the same consumer.
fn in_turn(rate: i64, estimated_in_rate: Option<f64>) -> Vec<Assessment> {
    let read = PartitionPoll { estimated_in_rate, ..partition(Group::Member, &regular(5, 1, rate), HOUR) };
    let waiting = partition(Group::Member, &regular(5, 2 * LIMIT, 100), HOUR);
    assess(Expectation::default(), vec![read, PartitionPoll { partition: 1, estimated_in_rate, ..waiting }])
}

#[test]
fn a_partition_may_wait_for_its_consumer_only_if_that_drains_both_in_time() {
    let fast = in_turn(1_000, Some(100.0));
    assert_eq!([fast[0].condition, fast[1].condition], [CatchingUp; 2]);
    assert_eq!(fast[0].drains_in_s, Some(900.0));

    assert_eq!(in_turn(250, Some(100.0))[1].failure, Some(Failure::Late));
}

#[test]
fn a_short_sample_of_all_partitions_of_a_consumer_shows_that_it_falls_behind() {
    let sampled = |count: i32| {
        let history = regular(1, 0, 2);
        let at = |ms: i64, consumed: i64, arrived: i64| {
            let seen = partition(Group::Member, &history, 100);
            let offsets = seen.offsets.map(|offsets| Offsets {
                committed: Some(COMMITTED + consumed),
                end: COMMITTED + 400 + arrived,
                lag: 400 + arrived - consumed,
                ..offsets
            });
            let seen = PartitionPoll { offsets, estimated_in_rate: Some(3.6), ..seen };
            poll(ms, (0..count).map(|partition| PartitionPoll { partition, ..seen }).collect())
        };

        let mut state = GroupState::default();
        state.observe(&at(0, 0, 0));
        state.observe(&at(5_000, 10, 18))[0].condition
    };
    assert_eq!([sampled(1), sampled(3)], [Ok, FallingBehind]);
}

#[test]
fn a_waiting_partition_does_not_fail_without_a_measured_rate() {
    let verdict = in_turn(1_000, None)[1];
    assert_eq!((verdict.condition, verdict.failure, verdict.doubt), (Pending, None, Some(Doubt::Unproven)));
}

#[test]
fn a_group_that_catches_up_has_recovered_when_it_has_not_failed_for_a_third_of_its_limit() {
    let mut state = GroupState::default();
    // One record arrives each second. After 1,000 seconds, the consumer starts to read two.
    let mut run = |seconds: std::ops::RangeInclusive<i64>| {
        let verdicts = seconds.step_by(5).map(|second| {
            let committed = 2 * (second - 1_000).max(0);
            let lag = second - committed;
            let offsets = Result::Ok(Offsets { committed: Some(committed), start: 0, end: second, lag });
            let seen = PartitionPoll { offsets, ..partition(Group::Member, &GroupHistory::default(), lag) };
            state.observe(&poll(second * 1_000, vec![seen]))[0]
        });
        let last = Vec::from_iter(verdicts).pop().unwrap();
        (last.condition, last.is_recovered)
    };
    assert_eq!(run(0..=1_060), (CatchingUp, false));
    assert_eq!(run(1_065..=1_400), (CatchingUp, true));
}

#[test]
fn an_offset_past_the_end_fails_for_a_group_without_a_consumer() {
    let offsets = Result::Ok(Offsets { committed: Some(300), start: 0, end: 100, lag: 0 });
    let seen = PartitionPoll { offsets, ..partition(Group::Empty, &history([]), 0) };
    let verdict = assess(Expectation::default(), vec![seen])[0];
    assert_eq!((verdict.condition, verdict.status()), (PastEnd, Status::Fail));
}

#[test]
fn a_role_is_declared_or_learned_from_a_long_run() {
    let role = |role, length| {
        let expectation = Expectation { role, ..Expectation::default() };
        let verdicts = assess(expectation, vec![partition(Group::Member, &run(length, 5, 1, 100), 1)]);
        Supervision::of(expectation, &verdicts).role_text()
    };
    assert_eq!(role(None, 60), "none yet");
    assert_eq!(role(None, 2 * LIMIT), "service (learned)");
    assert_eq!(role(Some(Role::Job), 2 * LIMIT), "job");
}

#[test]
fn a_long_run_makes_a_service_only_of_a_group_that_commits() {
    let after_its_exit = |committed: Option<i64>| {
        let offsets = Result::Ok(Offsets { committed, start: 0, end: COMMITTED + 100, lag: 100 });
        let seen = |group| PartitionPoll { offsets, logged: Logged::default(), ..partition(group, &history([]), 1) };
        let mut state = GroupState::default();
        for seconds in (0..=2 * LIMIT).step_by(60) {
            state.observe(&poll(seconds * 1000, vec![seen(Group::Member)]));
        }
        let verdict = state.observe(&poll((2 * LIMIT + 60) * 1000, vec![seen(Group::Empty)]))[0];
        (verdict.is_learned_service, verdict.should_run)
    };
    assert_eq!(after_its_exit(Some(COMMITTED)), (true, true));
    assert_eq!(after_its_exit(None), (false, false));
}

#[test]
fn an_abandoned_group_stays_so_when_a_later_scan_covers_only_an_hour() {
    let day = history([]).covering(Some(-DAY * 1000));
    let mut state = GroupState::default();
    assert_eq!(state.observe(&poll(0, vec![partition(Group::Empty, &day, HOUR)]))[0].doubt, None);
    assert_eq!(state.observe(&poll(5_000, vec![partition(Group::Empty, &history([]), HOUR)]))[0].doubt, None);
}

#[test]
fn a_reset_that_two_scans_date_differently_is_no_run() {
    let reset = history([(60, COMMITTED)]);
    let mut state = GroupState::default();
    state.observe(&poll(0, vec![partition(Group::Empty, &reset, 2 * DAY)]));
    let verdict = state.observe(&poll(1_000, vec![partition(Group::Empty, &reset, 2 * DAY)]))[0];
    assert_eq!((verdict.doubt, verdict.should_run), (None, false));
}

#[test]
fn a_job_with_a_deadline_fails_when_it_misses_a_run() {
    let expectation = Expectation {
        role: Some(Role::Job),
        limit_ms: 26 * HOUR * 1000,
        is_explicit: true,
        has_deadline: true,
        ..Expectation::default()
    };
    let after = |expectation, hours| {
        let verdict = assess(expectation, vec![partition(Group::Empty, &history([]), hours * HOUR)])[0];
        (verdict.condition, verdict.status())
    };
    assert_eq!(after(expectation, 25), (BetweenRuns, Status::Ok));
    assert_eq!(after(expectation, 27), (Stopped, Status::Fail));
    assert_eq!(after(Expectation { has_deadline: false, ..expectation }, 27), (BetweenRuns, Status::Ok));
}

#[test]
fn nothing_warns_within_a_limit_that_the_operator_has_set() {
    let status = |is_explicit, group, history: GroupHistory| {
        let expectation = Expectation { is_explicit, ..Expectation::default() };
        assess(expectation, vec![partition(group, &history, 240)])[0].status()
    };
    for (is_explicit, expected) in [(false, Status::Warn), (true, Status::Ok)] {
        assert_eq!(status(is_explicit, Group::Member, regular(30, 20, 40)), expected, "falling behind");
        assert_eq!(status(is_explicit, Group::Member, regular(5, 240, 100)), expected, "stalled");
        assert_eq!(status(is_explicit, Group::Standalone, regular(5, 240, 100)), expected, "stopped");
    }
}

#[test]
fn the_group_of_a_paused_connector_is_inactive_but_can_lose_records() {
    let expectation = Expectation { role: Some(Role::Service), is_paused: true, ..Expectation::default() };
    let seen = partition(Group::Member, &regular(5, 2_000, 100), 2_000);
    let verdict = assess(expectation, vec![seen])[0];
    assert_eq!((verdict.condition, verdict.status(), verdict.lost), (Inactive, Status::Ok, None));

    let offsets = seen.offsets.map(|offsets| Offsets { start: COMMITTED + 65, ..offsets });
    assert_eq!(assess(expectation, vec![PartitionPoll { offsets, ..seen }])[0].lost, Some(65));
}

/// Returns a partition of topic `u` without a commit, whose records have been arriving for an hour.
fn uncommitted(history: &GroupHistory) -> PartitionPoll<'static> {
    let logged = history.summary(0, LIMIT * 1000).of_partition("u", 0, None);
    let offsets = Result::Ok(Offsets { committed: None, start: 0, end: 100, lag: 100 });
    let logged = Logged { new_record_ms: logged.resumed_ms, ..logged };
    PartitionPoll { topic: "u", offsets, logged, ..partition(Group::Member, history, HOUR) }
}

#[test]
fn a_topic_that_was_never_committed_counts_only_if_the_group_commits_no_other_that_it_reads() {
    let history = with_runs(regular(5, 1, 100), &[(2_000, -1)]);
    let beside = |group| {
        let verdict = assess(Expectation::default(), vec![partition(group, &history, 1), uncommitted(&history)])[1];
        (verdict.condition, verdict.status())
    };
    assert_eq!(beside(Group::Member), (NoCommits, Status::Ok));
    assert_eq!(beside(Group::Empty), (NoCommits, Status::Warn));
}

#[test]
fn members_without_a_commit_and_with_old_records_are_unknown_if_the_history_is_too_short() {
    let doubt = |history: GroupHistory| {
        let expectation = Expectation { is_explicit: true, ..Expectation::default() };
        let verdict = assess(expectation, vec![uncommitted(&history)])[0];
        assert_ne!(verdict.status(), Status::Ok);
        verdict.doubt
    };
    assert_eq!(doubt(GroupHistory::default()), Some(Doubt::Unproven));
    assert_eq!(doubt(history([]).covering(Some(-60_000))), Some(Doubt::Unproven));
    assert_eq!(doubt(with_runs(history([]), &[(60, -1)])), None, "they have joined a minute ago");
}

#[test]
fn a_waiting_partition_has_the_rates_and_the_estimate_of_its_consumer() {
    let waiting = in_turn(250, Some(100.0))[1];
    assert_eq!((waiting.consumer_rates, waiting.drains_in_s), (Some((200.0, 250.0)), Some(14_400.0)));
}

#[test]
fn a_group_has_recovered_as_soon_as_a_declaration_ends_its_failure() {
    let job = Expectation { role: Some(Role::Job), ..Expectation::default() };
    let delayed = Expectation { limit_ms: 2 * HOUR * 1000, is_explicit: true, ..Expectation::default() };

    for (history, expectation) in [(regular(30, 20, 110), job), (regular(5, HOUR, 100), delayed)] {
        let failing = poll(0, vec![partition(Group::Member, &history, HOUR)]);
        let mut state = GroupState::default();
        assert_eq!(state.observe(&failing)[0].status(), Status::Fail);

        let verdict = state.observe(&GroupPoll { expectation, ..failing })[0];
        assert_eq!((verdict.status(), verdict.is_recovered), (Status::Ok, true));
    }
}

#[test]
fn a_frequent_job_that_has_just_joined_is_not_stalled() {
    let after_joining = |seconds| {
        let runs = [(900, 880), (600, 580), (300, 280), (seconds, -1)];
        at_once(Group::Member, &with_runs(run(15, 5, 282, 100), &runs), 280).status()
    };
    assert_eq!([after_joining(3), after_joining(60)], [Status::Unknown, Status::Warn]);

    let read_before_the_join = with_runs(run(15, 5, 282, 100), &[(300, 280)]);
    assert_eq!(at_once(Group::Member, &read_before_the_join, 280).condition, Pending);
}

#[test]
fn a_service_that_rejoins_without_a_known_rhythm_is_stalled_at_its_limit() {
    let expectation = Expectation { role: Some(Role::Service), ..Expectation::default() };
    let mut state = GroupState::default();
    let mut observe = |second: i64, group| {
        let seen = partition(group, &GroupHistory::default(), 280 + second);
        state.observe(&GroupPoll { expectation, ..poll(second * 1000, vec![seen]) })[0].condition
    };

    observe(0, Group::Empty);
    assert_eq!(observe(10, Group::Member), Pending);
    observe(20, Group::Empty);
    assert_eq!(observe(60, Group::Member), Pending, "it may commit rarely");
    assert_eq!(observe(700, Group::Member), Stalled);
}

#[test]
fn a_few_records_in_a_short_sample_do_not_show_that_a_backlog_grows() {
    let commits = history((0..100).rev().map(|n| (15 * n + 1, COMMITTED - n)));
    let offsets = Result::Ok(Offsets { committed: Some(COMMITTED), start: 0, end: COMMITTED + 3, lag: 3 });
    let seen = PartitionPoll { offsets, estimated_in_rate: None, ..partition(Group::Member, &commits, 40) };
    assert_eq!([sampled(seen, 5_000, 1).condition, sampled(seen, 5_000, 100).condition], [Ok, FallingBehind]);
    assert_eq!(sampled(seen, 3_000, 1).condition, Ok);
}

#[test]
fn a_declared_service_is_unknown_without_a_first_commit_or_without_members_and_timestamps() {
    let service = Expectation { role: Some(Role::Service), ..Expectation::default() };
    let status = |seen| assess(service, vec![seen])[0].doubt;

    let never_committed = uncommitted(&with_runs(history([]), &[(2_000, -1)]));
    let logged = Logged { new_record_ms: None, ..never_committed.logged };
    assert_eq!(status(PartitionPoll { logged, ..never_committed }), Some(Doubt::Unproven));

    let unreadable =
        |group| PartitionPoll { next: NextRecord::Unknown, ..partition(group, &GroupHistory::default(), 1) };
    assert_eq!(status(unreadable(Group::Empty)), Some(Doubt::Unproven));
    assert_eq!(status(unreadable(Group::Standalone)), Some(Doubt::Unproven));

    let offsets = Result::Ok(Offsets { committed: Some(COMMITTED), start: 0, end: COMMITTED + 1, lag: 1 });
    assert_eq!(status(PartitionPoll { offsets, ..unreadable(Group::Empty) }), Some(Doubt::Unproven));
    assert_eq!(status(PartitionPoll { offsets, ..unreadable(Group::Standalone) }), None, "it may be a marker");
}

#[test]
fn a_declared_share_group_without_members_and_without_a_start_offset_is_unknown() {
    let expectation = Expectation { role: Some(Role::Service), ..Expectation::default() };
    let offsets = Result::Ok(Offsets { committed: None, start: 0, end: 10, lag: 0 });
    let seen = PartitionPoll { offsets, ..partition(Group::Empty, &GroupHistory::default(), 0) };

    let verdict = GroupState::default().observe(&GroupPoll { is_share: true, expectation, ..poll(0, vec![seen]) })[0];
    assert_eq!((verdict.condition, verdict.status()), (Idle, Status::Unknown));
}

#[test]
fn a_topic_that_a_group_left_long_ago_does_not_count_during_a_rebalance() {
    let history = regular(5, 20, 100);
    let read = partition(Group::Empty, &history, 20);
    let logged = history.summary(0, LIMIT * 1000).of_partition("u", 0, Some(COMMITTED));
    let left = PartitionPoll { topic: "u", logged, ..partition(Group::Empty, &history, 2 * HOUR) };

    let expectation = Expectation { role: Some(Role::Service), ..Expectation::default() };
    let rebalancing = GroupPoll { members: 2, state: "PreparingRebalance", expectation, ..poll(0, vec![read, left]) };
    let verdicts = GroupState::default().observe(&rebalancing);
    assert_eq!([verdicts[0].status(), verdicts[1].status()], [Status::Ok; 2]);
}
