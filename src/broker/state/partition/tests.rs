//! Scenario and property tests for partition leadership.

mod properties;

use proptest::prelude::*;

use super::*;

const NOW: TimestampMs = TimestampMs(1_000_000);
const LAG: i64 = 30_000;
const ACTIVE: ReplicaEligibility = ReplicaEligibility { epoch: Some(9), active: true, demoted: false };

fn ids(list: &[i32]) -> Replicas {
    list.iter().map(|&id| BrokerId(id)).collect()
}

const fn rules(min_insync: usize) -> IsrRules {
    IsrRules { min_insync, max_lag_ms: LAG }
}

const fn ends(end: i64) -> LogEnds {
    LogEnds { end: Offset(end), counted: Offset(end) }
}

/// Returns broker 1 leading brokers 2 and 3 in leader epoch 4, which starts at `log_end`.
fn leader_at(isr: &[i32], log_end: i64) -> PartitionState {
    let assignment = Assignment {
        leader: BrokerId(1),
        leader_epoch: LeaderEpoch(4),
        partition_epoch: 7,
        replicas: ids(&[1, 2, 3]),
        isr: ids(isr),
    };
    let mut state = PartitionState::new(BrokerId(1), assignment, Offset::ZERO);
    state.begin(Offset(log_end), NOW);
    state
}

fn leader(isr: &[i32]) -> PartitionState {
    leader_at(isr, 0)
}

fn fetch(follower: i32, offset: i64) -> FollowerFetch {
    FollowerFetch {
        follower: BrokerId(follower),
        broker_epoch: 9,
        offset: Offset(offset),
        synced_offset: None,
        log_start: Offset::ZERO,
        knows_epoch: true,
    }
}

/// Sends a fetch from an active broker, with `min.insync.replicas` of 1.
fn fetched(state: &mut PartitionState, follower: i32, offset: i64, log_end: i64, after_ms: i64) -> Fetched {
    state.follower_fetched(&fetch(follower, offset), ACTIVE, ends(log_end), rules(1), NOW + after_ms).unwrap()
}

fn accepted(partition_epoch: i32, isr: &[i32]) -> AlterOutcome {
    AlterOutcome::Accepted { leader_epoch: LeaderEpoch(4), partition_epoch, isr: ids(isr) }
}

fn isr(state: &PartitionState) -> Vec<i32> {
    state.assignment().isr.iter().map(|id| id.get()).collect()
}

fn fetched_without_space(state: &mut PartitionState, follower: i32, offset: i64, log_end: i64) -> Fetched {
    let fetch = FollowerFetch { log_start: FollowerFetch::OUT_OF_SPACE, ..fetch(follower, offset) };
    state.follower_fetched(&fetch, ACTIVE, ends(log_end), rules(1), NOW).unwrap()
}

#[test]
fn a_follower_with_a_full_disk_leaves_the_isr_at_once_and_holds_nothing_back() {
    let mut state = leader(&[1, 2, 3]);
    fetched(&mut state, 3, 5, 5, 0);
    fetched(&mut state, 2, 6, 6, 0);
    let proposal = fetched_without_space(&mut state, 3, 5, 6).proposal.unwrap();
    assert_eq!(proposal.isr.iter().map(|(id, _)| id.get()).collect::<Vec<_>>(), [1, 2]);
    assert_eq!(state.altered(&proposal, &accepted(8, &[1, 2])), Altered::Committed);
    assert!(state.advance(Offset(6), rules(1), NOW));
    // With free space again, it first has a backlog to copy.
    fetched(&mut state, 2, 20, 20, 0);
    fetched(&mut state, 3, 5, 20, 0);
    assert!(fetched(&mut state, 2, 30, 30, 0).advanced);
}

#[test]
fn a_follower_whose_disk_fills_before_it_rejoins_the_isr_holds_nothing_back() {
    let mut state = leader(&[1, 2]);
    fetched(&mut state, 2, 5, 5, 0);
    assert_eq!(fetched_without_space(&mut state, 3, 5, 5).proposal, None);
    fetched(&mut state, 3, 4, 5, 0);
    fetched(&mut state, 2, 8, 8, 0);
    fetched(&mut state, 3, 5, 8, 0);
    assert!(!fetched(&mut state, 2, 9, 9, 0).advanced, "the follower is about to rejoin");
    assert!(fetched_without_space(&mut state, 3, 5, 9).advanced);
}

#[test]
fn the_high_watermark_is_the_slowest_in_sync_replica() {
    let mut state = leader(&[1, 2]);
    assert!(!state.advance(Offset(10), rules(1), NOW), "the follower has not fetched yet");
    assert!(fetched(&mut state, 2, 6, 10, 0).advanced);
    assert_eq!(state.high_watermark(), Offset(6));
    assert!(!fetched(&mut state, 2, 5, 10, 0).advanced, "the high watermark never decreases");
    assert_eq!(state.high_watermark(), Offset(6));
}

#[test]
fn unsynced_leader_appends_do_not_count() {
    let mut state = leader(&[1, 2]);
    let log = LogEnds { end: Offset(10), counted: Offset(4) };
    assert!(state.follower_fetched(&fetch(2, 10), ACTIVE, log, rules(1), NOW).unwrap().advanced);
    assert_eq!(state.high_watermark(), Offset(4));
}

#[test]
fn too_few_in_sync_replicas_stop_acks_all_and_the_high_watermark() {
    let mut state = leader(&[1]);
    assert_eq!(state.validate_append(Acks::All, 2), Err(ErrorCode::NotEnoughReplicas));
    assert_eq!(state.validate_append(Acks::Leader, 2), Ok(LeaderEpoch(4)));
    assert_eq!(state.check_enough_replicas(2), Err(ErrorCode::NotEnoughReplicasAfterAppend));
    assert!(!state.advance(Offset(3), rules(2), NOW));
    assert!(state.advance(Offset(3), rules(1), NOW));
    assert_eq!(
        state.validate_append(Acks::All, 9),
        Err(ErrorCode::NotEnoughReplicas),
        "the minimum is capped at three replicas"
    );
}

#[test]
fn an_isr_at_its_minimum_needs_every_member() {
    assert!(leader(&[1, 2]).needs_every_isr_member(2));
    assert!(leader(&[1, 2, 3]).needs_every_isr_member(9), "the minimum is capped at three replicas");
    assert!(!leader(&[1, 2, 3]).needs_every_isr_member(2));
    assert!(!leader(&[1, 2]).needs_every_isr_member(1));
}

#[test]
fn reports_fenced_or_unknown_leader_epoch() {
    let state = leader(&[1]);
    assert_eq!(state.check_leader(LeaderEpoch(3)), Err(ErrorCode::FencedLeaderEpoch));
    assert_eq!(state.check_leader(LeaderEpoch(5)), Err(ErrorCode::UnknownLeaderEpoch));
    assert_eq!(state.check_leader(LeaderEpoch::NONE), Ok(()));
}

#[test]
fn an_older_assignment_changes_nothing() {
    let mut state = leader(&[1, 2, 3]);
    let old = Assignment { partition_epoch: 6, leader: BrokerId(9), ..state.assignment().clone() };
    assert_eq!(state.assign(old, Offset(0), NOW), Assigned::Stale);
    assert!(state.is_leader());
}

#[test]
fn caught_up_follower_joins_and_counts_immediately() {
    let mut state = leader(&[1]);
    assert!(state.advance(Offset(10), rules(1), NOW));
    assert_eq!(fetched(&mut state, 2, 9, 10, 0).proposal, None, "it lacks a committed record");
    let proposal = fetched(&mut state, 2, 10, 10, 1).proposal.expect("it has all of them");
    assert_eq!((proposal.leader_epoch, proposal.partition_epoch), (LeaderEpoch(4), 7));
    assert_eq!(proposal.isr.to_vec(), [(BrokerId(1), -1), (BrokerId(2), 9)]);
    assert!(!state.advance(Offset(12), rules(1), NOW + 2), "a joining follower holds back the high watermark");
    assert_eq!(state.check_enough_replicas(2), Ok(()), "a joining follower counts after the append");
    assert_eq!(
        state.validate_append(Acks::All, 2),
        Err(ErrorCode::NotEnoughReplicas),
        "a joining follower does not count before the append"
    );
    assert_eq!(fetched(&mut state, 3, 12, 12, 2).proposal, None, "one change at a time");
    assert_eq!(state.altered(&proposal, &accepted(8, &[1, 2])), Altered::Committed);
    assert_eq!((isr(&state), state.assignment().partition_epoch), (vec![1, 2], 8));
    let next = fetched(&mut state, 3, 12, 12, 3).proposal.expect("no proposal is pending");
    assert_eq!(next.partition_epoch, 8);
}

#[test]
fn follower_must_reach_the_epoch_start_offset() {
    let mut state = leader_at(&[1], 10);
    assert_eq!(state.high_watermark(), Offset(0), "the committed offset is not known yet");
    assert_eq!(fetched(&mut state, 2, 9, 10, 0).proposal, None);
    assert!(fetched(&mut state, 2, 10, 10, 0).proposal.is_some());
}

#[test]
fn ineligible_brokers_do_not_join_the_isr() {
    let eligibilities = [
        ReplicaEligibility { epoch: Some(9), active: false, demoted: false },
        ReplicaEligibility { epoch: Some(8), active: true, demoted: false },
        ReplicaEligibility { epoch: None, active: true, demoted: false },
    ];
    for eligibility in eligibilities {
        let mut state = leader(&[1]);
        let fetched = state.follower_fetched(&fetch(2, 0), eligibility, ends(0), rules(1), NOW).unwrap();
        assert_eq!(fetched.proposal, None, "{eligibility:?}");
    }
    let mut state = leader(&[1]);
    let unnamed = FollowerFetch { broker_epoch: -1, ..fetch(2, 0) };
    assert!(state.follower_fetched(&unnamed, ACTIVE, ends(0), rules(1), NOW).unwrap().proposal.is_some());
}

#[test]
fn rejects_fetch_with_stale_broker_epoch_or_from_non_replica() {
    let mut state = leader(&[1, 2]);
    let restarted = ReplicaEligibility { epoch: Some(10), active: true, demoted: false };
    let refused = |state: &mut PartitionState, fetch: FollowerFetch, eligibility| {
        state.follower_fetched(&fetch, eligibility, ends(5), rules(1), NOW).unwrap_err()
    };
    assert_eq!(refused(&mut state, fetch(2, 5), restarted), ErrorCode::NotLeaderOrFollower);
    assert_eq!(state.followers()[0].log_end, Offset::NONE);
    assert_eq!(refused(&mut state, fetch(7, 5), ACTIVE), ErrorCode::UnknownLeaderEpoch);
    let old = FollowerFetch { knows_epoch: false, ..fetch(7, 5) };
    assert_eq!(refused(&mut state, old, ACTIVE), ErrorCode::NotLeaderOrFollower);
}

#[test]
fn lagging_follower_counts_until_the_shrink_commits() {
    let mut state = leader(&[1, 2, 3]);
    fetched(&mut state, 2, 10, 10, 0);
    fetched(&mut state, 3, 4, 10, 0);
    assert_eq!(state.shrink(Offset(10), rules(1), NOW + LAG), None, "not yet");
    let proposal = state.shrink(Offset(10), rules(1), NOW + LAG + 1).expect("broker 3 lags");
    assert_eq!(proposal.isr.iter().map(|(id, _)| id.get()).collect::<Vec<_>>(), [1, 2], "broker 2 is at the log end");
    assert_eq!(state.shrink(Offset(10), rules(1), NOW + 2 * LAG), None, "one change at a time");
    assert!(!state.advance(Offset(10), rules(1), NOW + LAG + 1));
    assert_eq!(state.high_watermark(), Offset(4));
    assert_eq!(state.altered(&proposal, &accepted(8, &[1, 2])), Altered::Committed);
    assert!(state.advance(Offset(10), rules(1), NOW + LAG + 1));
    assert_eq!(state.high_watermark(), Offset(10));
}

#[test]
fn follower_of_an_idle_partition_lags_from_its_last_scan_once_records_arrive() {
    let mut state = leader(&[1, 2]);
    fetched(&mut state, 2, 10, 10, 0);
    assert_eq!(state.shrink(Offset(10), rules(1), NOW + 10 * LAG), None, "the follower has every record");

    // A record arrives just before the next scan of the fetch session, and the follower then stops.
    fetched(&mut state, 2, 10, 11, 3_999);
    assert_eq!(state.shrink(Offset(11), rules(1), NOW + LAG), None);
    assert!(state.shrink(Offset(11), rules(1), NOW + LAG + 1).is_some());
}

/// Sends a fetch of broker 2 that has every record, but has synced only those below `synced`.
fn fetched_ahead(state: &mut PartitionState, synced: i64, log_end: i64, after_ms: i64) -> Fetched {
    let fetch = FollowerFetch { synced_offset: Some(Offset(synced)), ..fetch(2, log_end) };
    state.follower_fetched(&fetch, ACTIVE, ends(log_end), rules(1), NOW + after_ms).unwrap()
}

#[test]
fn a_follower_that_fetches_ahead_acknowledges_only_what_it_has_synced() {
    let mut state = leader(&[1, 2]);
    fetched_ahead(&mut state, 4, 10, 0);
    assert_eq!(state.high_watermark(), Offset(4));
    fetched(&mut state, 2, 10, 10, 1);
    assert_eq!(state.high_watermark(), Offset(10));

    let mut state = leader(&[1]);
    state.advance(Offset(10), rules(1), NOW);
    assert_eq!(fetched_ahead(&mut state, 9, 10, 0).proposal, None, "a committed record is not on its disk");
}

#[test]
fn a_follower_that_fetches_ahead_stays_in_sync_only_while_its_syncs_end() {
    let mut state = leader(&[1, 2]);
    for round in 3..100 {
        fetched_ahead(&mut state, 10 * (round - 3), 10 * round, 1000 * round);
        assert_eq!(state.shrink(Offset(10 * round), rules(1), NOW + 1000 * round), None);
    }

    // Its disk hangs, and it keeps fetching.
    for round in 100..200 {
        fetched_ahead(&mut state, 960, 10 * round, 1000 * round);
    }
    assert!(state.shrink(Offset(1990), rules(1), NOW + 199_000).is_some());
}

#[test]
fn follower_of_a_busy_leader_stays_in_sync() {
    let mut state = leader(&[1, 2]);
    for round in 0..100 {
        // Each fetch starts at the log end offset of the previous fetch.
        fetched(&mut state, 2, 10 * round, 10 * (round + 1), 1000 * round);
    }
    assert_eq!(state.shrink(Offset(2000), rules(1), NOW + (98_000 + LAG)), None);
    assert!(
        state.shrink(Offset(2000), rules(1), NOW + (99_000 + LAG + 1)).is_some(),
        "the follower has stopped fetching"
    );
}

#[test]
fn caught_up_follower_outside_isr_counts_until_fenced() {
    let mut state = leader(&[1]);
    let low = rules(1);
    let proposal = fetched(&mut state, 2, 0, 0, 0).proposal.unwrap();
    assert_eq!(state.altered(&proposal, &AlterOutcome::Refused(ErrorCode::IneligibleReplica)), Altered::Withdrawn);
    assert!(!state.advance(Offset(5), low, NOW + 1), "the follower was caught up recently");
    assert!(state.broker_changed(BrokerId(2), ReplicaEligibility { epoch: Some(9), active: false, demoted: false }));
    assert!(state.advance(Offset(5), low, NOW + 2));
    assert!(!state.broker_changed(BrokerId(7), ACTIVE), "not a replica");
}

#[test]
fn follower_removed_by_the_controller_does_not_count() {
    let mut state = leader(&[1, 2, 3]);
    fetched(&mut state, 2, 10, 10, 0);
    fetched(&mut state, 3, 10, 10, 0);
    let fenced = Assignment { isr: ids(&[1, 2]), partition_epoch: 8, ..state.assignment().clone() };
    assert_eq!(state.assign(fenced, Offset(10), NOW + 1), Assigned::Updated);
    fetched(&mut state, 2, 20, 20, 2);
    assert_eq!(state.high_watermark(), Offset(20), "broker 3 was caught up recently, but was removed");
}

#[test]
fn error_code_decides_between_retry_wait_and_withdraw() {
    let outcome = |code| {
        let mut state = leader(&[1]);
        let proposal = fetched(&mut state, 2, 0, 0, 0).proposal.unwrap();
        let altered = state.altered(&proposal, &AlterOutcome::Refused(code));
        let proposes_again = fetched(&mut state, 2, 0, 0, 1).proposal.is_some();
        (altered, proposes_again)
    };
    assert_eq!(outcome(ErrorCode::IneligibleReplica), (Altered::Withdrawn, true));
    assert_eq!(outcome(ErrorCode::OperationNotAttempted), (Altered::Withdrawn, true));
    for code in [
        ErrorCode::UnknownTopicOrPartition,
        ErrorCode::UnknownTopicId,
        ErrorCode::FencedLeaderEpoch,
        ErrorCode::InvalidUpdateVersion,
        ErrorCode::InvalidRequest,
        ErrorCode::NewLeaderElected,
    ] {
        assert_eq!(outcome(code), (Altered::GivenUp, false), "{code:?}");
    }
    assert_eq!(outcome(ErrorCode::UnknownServerError), (Altered::Retry, false));
    assert_eq!(outcome(ErrorCode::RequestTimedOut), (Altered::Retry, false));
}

#[test]
fn ignores_response_to_an_earlier_proposal() {
    let mut state = leader(&[1]);
    let proposal = fetched(&mut state, 2, 0, 0, 0).proposal.unwrap();
    let newer = Assignment { partition_epoch: 8, isr: ids(&[1, 3]), ..state.assignment().clone() };
    state.assign(newer, Offset(0), NOW);
    assert_eq!(state.altered(&proposal, &accepted(9, &[1, 2])), Altered::Late);
    assert_eq!(isr(&state), [1, 3]);
    let again = fetched(&mut state, 2, 0, 0, 0).proposal.unwrap();
    assert_eq!(state.altered(&proposal, &AlterOutcome::Refused(ErrorCode::IneligibleReplica)), Altered::Late);
    assert_eq!(state.altered(&again, &accepted(9, &[1, 3, 2])), Altered::Committed);
}

/// KAFKA-12686: the metadata update for a change can arrive after its response, while the next proposal is pending.
#[test]
fn late_metadata_keeps_the_next_proposal_pending() {
    let mut state = leader(&[1]);
    let first = fetched(&mut state, 2, 0, 0, 0).proposal.unwrap();
    assert_eq!(state.altered(&first, &accepted(8, &[1, 2])), Altered::Committed);
    let second = fetched(&mut state, 3, 0, 0, 0).proposal.unwrap();
    let metadata = Assignment { partition_epoch: 8, isr: ids(&[1, 2]), ..state.assignment().clone() };
    assert_eq!(state.assign(metadata, Offset(0), NOW), Assigned::Updated);
    fetched(&mut state, 2, 5, 5, 0);
    assert_eq!(state.high_watermark(), Offset(0), "broker 3 may be in sync by now");
    assert_eq!(state.altered(&second, &accepted(9, &[1, 2, 3])), Altered::Committed);
}

#[test]
fn reelected_leader_keeps_follower_offsets_and_resets_lag() {
    let mut state = leader(&[1, 2]);
    fetched(&mut state, 2, 5, 5, 0);
    let again = Assignment { leader_epoch: LeaderEpoch(5), partition_epoch: 8, ..state.assignment().clone() };
    assert_eq!(state.assign(again, Offset(5), NOW + 2 * LAG), Assigned::Leads);
    assert_eq!(state.followers()[0].log_end, Offset(5));
    assert_eq!(state.shrink(Offset(9), rules(1), NOW + 3 * LAG), None);
    assert!(state.shrink(Offset(9), rules(1), NOW + 3 * LAG + 1).is_some());
}

#[test]
fn new_leader_waits_for_a_fetch_from_every_isr_member() {
    let mut state = leader(&[2, 1]);
    let follows = Assignment {
        leader: BrokerId(2),
        leader_epoch: LeaderEpoch(5),
        partition_epoch: 8,
        ..state.assignment().clone()
    };
    fetched(&mut state, 2, 3, 3, 0);
    assert_eq!(state.assign(follows.clone(), Offset(3), NOW), Assigned::Follows);
    assert!(!state.advance(Offset(9), rules(1), NOW));
    assert_eq!(state.validate_append(Acks::Leader, 1), Err(ErrorCode::NotLeaderOrFollower));
    let leads = Assignment { leader: BrokerId(1), leader_epoch: LeaderEpoch(6), partition_epoch: 9, ..follows };
    assert_eq!(state.assign(leads, Offset(7), NOW), Assigned::Leads);
    assert!(!state.advance(Offset(7), rules(1), NOW), "offsets from an earlier leadership do not count");
    assert!(fetched(&mut state, 2, 7, 7, 0).advanced);
}

#[test]
fn single_replica_commits_immediately_and_can_gain_followers() {
    let mut state = leader(&[1]);
    let alone = Assignment { replicas: ids(&[1]), partition_epoch: 8, ..state.assignment().clone() };
    state.assign(alone.clone(), Offset(0), NOW);
    assert!(state.advance(Offset(5), rules(1), NOW));
    assert_eq!(fetched_err(&mut state, 2), ErrorCode::UnknownLeaderEpoch);
    let grown = Assignment { replicas: ids(&[1, 2]), partition_epoch: 9, ..alone };
    assert_eq!(state.assign(grown, Offset(6), NOW), Assigned::Updated);
    assert_eq!(fetched(&mut state, 2, 5, 6, 0).proposal, None);
    assert!(fetched(&mut state, 2, 6, 6, 0).proposal.is_some());
}

fn fetched_err(state: &mut PartitionState, follower: i32) -> ErrorCode {
    state.follower_fetched(&fetch(follower, 0), ACTIVE, ends(0), rules(1), NOW).unwrap_err()
}

#[test]
fn follower_high_watermark_is_capped_at_its_log_end() {
    let mut state = leader(&[1, 2]);
    let follows = Assignment {
        leader: BrokerId(2),
        leader_epoch: LeaderEpoch(5),
        partition_epoch: 8,
        ..state.assignment().clone()
    };
    state.assign(follows, Offset(10), NOW);
    assert!(state.follow(Offset(8), Offset(6)));
    assert_eq!(state.high_watermark(), Offset(6));
    assert!(!state.follow(Offset(3), Offset(6)), "the high watermark never decreases");
    state.clamp(Offset(0), Offset(4));
    assert_eq!(state.high_watermark(), Offset(4), "truncation lowers the high watermark");
}

#[test]
fn consumers_may_be_sent_to_in_sync_followers_that_have_the_offset() {
    let mut state = leader(&[1, 2]);
    fetched(&mut state, 2, 8, 10, 0);
    fetched(&mut state, 3, 9, 10, 0);
    let at = |offset| state.readable_at(Offset(offset)).map(|f| f.id.get()).collect::<Vec<_>>();
    assert_eq!((at(8), at(9)), (vec![2], vec![]));
}

#[test]
fn low_watermark_is_the_lowest_log_start_offset() {
    let mut state = leader(&[1, 2]);
    assert_eq!(state.low_watermark(Offset(5)), Offset::NONE, "broker 2 has not reported its log start offset");
    let at_start = FollowerFetch { log_start: Offset(3), ..fetch(2, 8) };
    state.follower_fetched(&at_start, ACTIVE, ends(8), rules(1), NOW).unwrap();
    assert_eq!(state.low_watermark(Offset(5)), Offset(3));
    assert_eq!(state.low_watermark(Offset(2)), Offset(2));
}

#[test]
fn demoted_followers_leave_the_isr_as_far_as_the_minimum_allows() {
    for (min_insync, expected) in [(1, Some(vec![1])), (2, Some(vec![1, 3])), (3, None), (4, None)] {
        let proposal = leader(&[1, 2, 3]).shrink_demoted(rules(min_insync), |_| true);
        let members = proposal.map(|proposal| Vec::from_iter(proposal.isr.iter().map(|(id, _)| id.get())));
        assert_eq!(members, expected, "{min_insync}");
    }
    assert_eq!(leader(&[1, 2, 3]).shrink_demoted(rules(1), |_| false), None);
}

#[test]
fn a_demoted_follower_holds_nothing_back_and_joins_only_an_isr_that_is_too_small() {
    let demoted = ReplicaEligibility { demoted: true, ..ACTIVE };
    let mut state = leader(&[1]);

    assert_eq!(state.follower_fetched(&fetch(3, 0), demoted, ends(0), rules(1), NOW).unwrap().proposal, None);
    state.advance(Offset(5), rules(1), NOW);
    assert_eq!(state.high_watermark(), Offset(5));

    assert!(state.follower_fetched(&fetch(3, 5), demoted, ends(5), rules(2), NOW).unwrap().proposal.is_some());
}
