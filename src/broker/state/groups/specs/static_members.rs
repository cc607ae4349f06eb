//! Tests of static membership (KIP-345).

use super::*;

/// Creates a stable group with static members `i` (leader, `i-1`) and `j` (`j-1`).
pub(super) fn static_group() -> Harness {
    let mut w = harness();
    w.join(static_join_request("i", "1"));
    w.join(static_join_request("j", "1"));
    w.advance(6_000);
    w.sync("j-1", 1, &[]);
    w.sync("i-1", 1, &[("i-1", "I"), ("j-1", "J")]);
    assert_eq!(w.state(), GroupState::Stable);
    w
}

#[test]
fn static_member_restarts_without_rebalance() {
    let mut w = static_group();
    let join = w.join(static_join_request("j", "2"));
    let response = w.joined(join);
    assert_eq!((response.generation, &*response.member_id, &*response.leader), (1, "j-2", "i-1"));
    assert_eq!((response.skip_assignment, response.members.len()), (false, 0));
    assert_eq!(w.state(), GroupState::Stable);
    let sync = w.sync("j-2", 1, &[]);
    assert_eq!(w.synced(sync).assignment, "J");
    w.fail_over();
    assert_eq!(w.heartbeat("j-2", 1), ErrorCode::None);
}

#[test]
fn restarted_static_leader_skips_the_assignment() {
    let mut w = static_group();
    let join = w.join(static_join_request("i", "2"));
    let response = w.joined(join);
    assert_eq!((&*response.leader, response.skip_assignment, response.members.len()), ("i-2", true, 2));
}

#[test]
fn static_leader_without_skip_support_gets_the_old_leader_id() {
    let mut w = static_group();
    let join = w.join(Join { supports_skip_assignment: false, ..static_join_request("i", "2") });
    let response = w.joined(join);
    assert_eq!((&*response.leader, &*response.member_id, response.members.len()), ("i-1", "i-2", 0));
}

#[test]
fn failed_write_restores_the_old_member_id() {
    let mut w = static_group();
    let before = w.shard.describe(GROUP);
    w.immediate = false;
    let first = w.join(static_join_request("i", "2"));
    let second = w.join(static_join_request("i", "3"));
    w.fail_next(ErrorCode::NotEnoughReplicas);
    assert_eq!(w.joined(first).error, ErrorCode::CoordinatorNotAvailable);
    assert!(w.is_pending(second));
    w.fail_next(ErrorCode::NotEnoughReplicas);
    assert_eq!(w.joined(second).error, ErrorCode::CoordinatorNotAvailable);
    assert_eq!(w.shard.describe(GROUP), before, "both replacements are rolled back");
    w.fail_over();
    assert_eq!(w.shard.describe(GROUP), before, "matches the log");

    let third = w.join(static_join_request("i", "4"));
    let fourth = w.join(static_join_request("i", "5"));
    w.commit_next();
    w.fail_next(ErrorCode::NotEnoughReplicas);
    assert_eq!(w.joined(third).error, ErrorCode::None);
    assert_eq!(w.joined(fourth).error, ErrorCode::CoordinatorNotAvailable);
    let live = w.shard.describe(GROUP);
    w.fail_over();
    assert_eq!(w.shard.describe(GROUP), live, "the third member ID is the committed one");
}

#[test]
fn the_old_id_of_a_static_member_is_fenced() {
    let mut w = static_group();
    w.join(static_join_request("j", "2"));
    let old = w.send(Command::Sync(Sync { instance_id: Some("j".into()), ..sync_request("j-1", 1, &[]) }));
    assert_eq!(w.synced(old).error, ErrorCode::FencedInstanceId);
    let join = w.join(Join { member_id: "j-1".into(), ..static_join_request("j", "x") });
    assert_eq!(w.joined(join).error, ErrorCode::FencedInstanceId);
    let stranger = w.join(Join { member_id: "k-1".into(), ..static_join_request("k", "x") });
    assert_eq!(w.joined(stranger).error, ErrorCode::UnknownMemberId);
}

#[test]
fn replacement_during_rebalance_fences_the_parked_join() {
    let mut w = harness();
    let old = w.join(static_join_request("i", "1"));
    let new = w.join(static_join_request("i", "2"));
    assert_eq!(w.joined(old).error, ErrorCode::FencedInstanceId);
    w.advance(6_000);
    assert_eq!((w.joined(new).generation, &*w.joined(new).leader), (1, "i-2"));
}

#[test]
fn a_static_member_that_restarts_in_its_first_join_phase_may_wait_longer_than_its_session() {
    let mut w = harness();
    let a = w.stable("a");
    w.join(static_join_request("i", "1"));
    w.advance(1_000);
    let join = w.join(static_join_request("i", "2"));
    for _ in 0..4 {
        w.advance(5_000);
        assert_eq!(w.heartbeat(&a, 1), ErrorCode::RebalanceInProgress);
    }
    assert!(w.is_pending(join));
    w.join(Join { member_id: a, ..join_request("a") });
    assert_eq!((w.joined(join).error, w.joined(join).generation), (ErrorCode::None, 2));
}

#[test]
fn absent_static_member_stays_until_its_session_expires() {
    let mut w = harness();
    let patient = |instance: &str| Join { session_timeout_ms: 100_000, ..static_join_request(instance, "1") };
    w.join(patient("i"));
    w.join(patient("j"));
    w.advance(6_000);
    w.sync("j-1", 1, &[]);
    w.sync("i-1", 1, &[]);
    let join = w.join(Join { member_id: "i-1".into(), ..patient("i") });
    w.advance(60_000);
    assert_eq!((w.joined(join).generation, w.joined(join).members.len()), (2, 2));
    w.sync("i-1", 2, &[]);
    w.advance(39_999);
    assert_eq!(w.shard.describe(GROUP).unwrap().members.len(), 2);
}

#[test]
fn a_static_member_with_other_protocols_starts_a_rebalance() {
    let mut w = harness();
    let both = |fresh: &str| Join {
        protocols: vec![protocol("range", &["t"]), protocol("sticky", &["t"])],
        ..static_join_request("i", fresh)
    };
    w.join(both("1"));
    w.advance(3_000);
    w.sync("i-1", 1, &[]);
    let join = w.join(Join { protocols: vec![protocol("sticky", &["t"])], ..static_join_request("i", "2") });
    assert_eq!((w.joined(join).generation, w.joined(join).protocol.as_deref()), (2, Some("sticky")));
}
