//! Tests of the classic group protocol.

mod events;
mod offsets;
mod static_members;

use std::collections::HashMap;
use std::sync::Arc;

use self::static_members::static_group;
use super::harness::*;
use super::*;
use crate::coordinator::{Machine as _, Token};
use logbus_model::{ErrorCode, ProducerId, TopicName, Uuid};

fn harness() -> Harness {
    Harness::new(GroupConfig::default())
}

// Joining

#[test]
fn new_dynamic_member_gets_its_id_and_rejoins() {
    let mut w = harness();
    let first = w.join(join_request("app"));
    assert_eq!(w.joined(first).error, ErrorCode::MemberIdRequired);
    assert_eq!(&*w.joined(first).member_id, "app-uuid");
    let second = w.join(Join { member_id: "app-uuid".into(), ..join_request("app") });
    assert!(w.is_pending(second));
    w.advance(3_000);
    let response = w.joined(second);
    assert_eq!((response.error, response.generation, &*response.leader), (ErrorCode::None, 1, "app-uuid"));
    assert_eq!((response.protocol_type.as_deref(), response.protocol.as_deref()), (Some("consumer"), Some("range")));
    assert_eq!(response.members.len(), 1);
}

#[test]
fn clients_before_version_4_join_at_once() {
    let mut w = harness();
    let join = w.join(Join { requires_known_member_id: false, ..join_request("old") });
    assert!(w.is_pending(join));
    w.advance(3_000);
    assert_eq!(&*w.joined(join).member_id, "old-uuid");
}

#[test]
fn pending_member_id_expires_after_session_timeout() {
    let mut w = harness();
    w.join(join_request("app"));
    w.advance(10_000);
    let late = w.join(Join { member_id: "app-uuid".into(), ..join_request("app") });
    assert_eq!(w.joined(late).error, ErrorCode::UnknownMemberId);
}

#[test]
fn join_with_member_id_does_not_create_a_group() {
    let mut w = harness();
    let join = w.join(Join { member_id: "ghost".into(), ..join_request("app") });
    assert_eq!((w.joined(join).error, &*w.joined(join).member_id), (ErrorCode::UnknownMemberId, "ghost"));
    assert_eq!(w.shard.group_count(), 0);
}

#[test]
fn join_without_protocols_does_not_create_a_group() {
    let mut w = harness();
    let join = w.join(Join { protocols: Vec::new(), ..join_request("app") });
    assert_eq!(w.joined(join).error, ErrorCode::InconsistentGroupProtocol);
    assert_eq!((w.shard.group_count(), w.log.len()), (0, 0));
}

#[test]
fn rejects_incompatible_protocols() {
    let mut w = harness();
    w.stable("a");
    let other = w.join(Join { protocols: vec![protocol("sticky", &["t"])], ..join_request("b") });
    assert_eq!(w.joined(other).error, ErrorCode::InconsistentGroupProtocol);
    let other = w.join(Join { protocol_type: "connect".into(), ..join_request("b") });
    assert_eq!(w.joined(other).error, ErrorCode::InconsistentGroupProtocol);
}

#[test]
fn selects_the_most_preferred_common_protocol() {
    let mut w = harness();
    let offers = [["range", "sticky"], ["sticky", "range"], ["sticky", "range"]];
    let mut joins = Vec::new();
    for (i, offer) in offers.iter().enumerate() {
        let protocols = offer.iter().map(|name| protocol(name, &["t"])).collect();
        let join = Join { requires_known_member_id: false, protocols, ..join_request(&format!("m{i}")) };
        joins.push(w.join(join));
    }
    w.advance(60_000);
    for join in joins {
        assert_eq!(w.joined(join).protocol.as_deref(), Some("sticky"));
    }
}

#[test]
fn initial_delay_extends_up_to_the_rebalance_timeout() {
    let mut w = harness();
    let impatient =
        |name: &str| Join { requires_known_member_id: false, rebalance_timeout_ms: 8_000, ..join_request(name) };
    let first = w.join(impatient("m0"));
    for i in 1..4 {
        w.advance(2_500);
        w.join(impatient(&format!("m{i}")));
    }
    assert!(w.is_pending(first), "7.5 s: new members extended the delay");
    w.advance(600);
    assert_eq!(w.joined(first).members.len(), 4, "8.1 s: the rebalance timeout is used up");
}

#[test]
fn only_the_leader_gets_the_member_list() {
    let mut w = harness();
    let (a, join_a) = w.join_dynamic("a");
    let (_, join_b) = w.join_dynamic("b");
    w.advance(6_000);
    assert_eq!(&*w.joined(join_b).leader, a);
    assert_eq!(w.joined(join_a).members.len(), 2);
    assert_eq!(w.joined(join_b).members.len(), 0);
}

#[test]
fn full_group_rejects_new_members() {
    let mut w = Harness::new(GroupConfig { max_size: 1, ..GroupConfig::default() });
    w.stable("a");
    let join = w.join(join_request("b"));
    assert_eq!((w.joined(join).error, &*w.joined(join).member_id), (ErrorCode::GroupMaxSizeReached, ""));
}

#[test]
fn second_join_replaces_the_parked_one() {
    let mut w = harness();
    let (a, first) = w.join_dynamic("a");
    let second = w.join(Join { member_id: a, ..join_request("a") });
    assert_eq!(w.joined(first).error, ErrorCode::RebalanceInProgress);
    w.advance(3_000);
    assert_eq!(w.joined(second).error, ErrorCode::None);
}

// Rebalancing

#[test]
fn new_member_triggers_rebalance_reported_by_heartbeat() {
    let mut w = harness();
    let a = w.stable("a");
    let (b, join_b) = w.join_dynamic("b");
    assert_eq!(w.state(), GroupState::PreparingRebalance);
    assert_eq!(w.heartbeat(&a, 1), ErrorCode::RebalanceInProgress);
    let join_a = w.join(Join { member_id: a.clone(), ..join_request("a") });
    assert_eq!((w.joined(join_a).generation, w.joined(join_b).generation), (2, 2));
    let sync_b = w.sync(&b, 2, &[]);
    assert!(w.is_pending(sync_b));
    let sync_a = w.sync(&a, 2, &[(&a, "half"), (&b, "other half")]);
    assert_eq!(w.synced(sync_a).assignment, "half");
    assert_eq!(w.synced(sync_b).assignment, "other half");
    assert_eq!(w.state(), GroupState::Stable);
}

#[test]
fn removes_dynamic_members_that_do_not_rejoin() {
    let mut w = harness();
    let a = w.stable("a");
    let (b, join_b) = w.join_dynamic("b");
    for _ in 0..12 {
        w.advance(4_900);
        assert_eq!(w.heartbeat(&a, 1), ErrorCode::RebalanceInProgress);
    }
    w.advance(4_900);
    let response = w.joined(join_b);
    assert_eq!((response.generation, &*response.leader, response.members.len()), (2, b.as_str(), 1));
    assert_eq!(w.heartbeat(&a, 1), ErrorCode::UnknownMemberId);
}

#[test]
fn unchanged_rejoin_rebalances_only_for_the_leader() {
    let mut w = harness();
    let (a, _) = w.join_dynamic("a");
    let (b, _) = w.join_dynamic("b");
    w.advance(6_000);
    w.sync(&a, 1, &[]);
    w.sync(&b, 1, &[]);
    let again = w.join(Join { member_id: b.clone(), ..join_request("b") });
    assert_eq!((w.joined(again).generation, w.state()), (1, GroupState::Stable));
    let leader = w.join(Join { member_id: a, ..join_request("a") });
    assert!(w.is_pending(leader));
    assert_eq!(w.state(), GroupState::PreparingRebalance);
}

#[test]
fn a_follower_with_a_new_subscription_starts_a_rebalance() {
    let mut w = harness();
    let (a, _) = w.join_dynamic("a");
    let (b, _) = w.join_dynamic("b");
    w.advance(6_000);
    w.sync(&a, 1, &[]);
    w.sync(&b, 1, &[]);
    w.join(Join { member_id: b, protocols: vec![protocol("range", &["t", "u"])], ..join_request("b") });
    assert_eq!(w.state(), GroupState::PreparingRebalance);
}

#[test]
fn retried_join_gets_the_same_response() {
    let mut w = harness();
    let (a, first) = w.join_dynamic("a");
    w.advance(3_000);
    let again = w.join(Join { member_id: a, ..join_request("a") });
    assert_eq!(w.joined(first), w.joined(again));
}

#[test]
fn removes_members_that_never_sync() {
    let mut w = harness();
    let (a, _) = w.join_dynamic("a");
    let (b, _) = w.join_dynamic("b");
    w.advance(6_000);
    w.sync(&a, 1, &[]);
    for _ in 0..13 {
        w.advance(4_900);
        w.heartbeat(&a, 1);
        w.heartbeat(&b, 1);
    }
    assert_eq!(w.heartbeat(&a, 1), ErrorCode::RebalanceInProgress);
    assert_eq!(w.heartbeat(&b, 1), ErrorCode::UnknownMemberId);
}

#[test]
fn removes_member_after_session_timeout() {
    let mut w = harness();
    let a = w.stable("a");
    w.advance(9_999);
    assert_eq!(w.heartbeat(&a, 1), ErrorCode::None);
    w.advance(9_999);
    assert_eq!(w.state(), GroupState::Stable);
    w.advance(1);
    assert_eq!(w.state(), GroupState::Empty);
    assert_eq!(w.heartbeat(&a, 2), ErrorCode::UnknownMemberId);
}

#[test]
fn a_member_whose_request_is_parked_needs_no_heartbeat() {
    let mut w = harness();
    let (a, _) = w.join_dynamic("a");
    let (b, _) = w.join_dynamic("b");
    w.advance(6_000);
    let parked = w.sync(&b, 1, &[]);
    for _ in 0..4 {
        w.advance(8_000);
        assert_eq!(w.heartbeat(&a, 1), ErrorCode::None);
    }
    assert!(w.is_pending(parked), "32 s without a heartbeat, three sessions long");
    w.sync(&a, 1, &[(&b, "yours")]);
    assert_eq!(w.synced(parked).assignment, "yours");
    w.advance(9_999);
    assert_eq!(w.heartbeat(&b, 1), ErrorCode::None);
}

#[test]
fn wall_clock_jump_does_not_expire_sessions() {
    let mut w = harness();
    let a = w.stable("a");
    w.now.wall = w.now.wall + 3_600_000;
    w.advance(1_000);
    assert_eq!(w.heartbeat(&a, 1), ErrorCode::None);
}

// SyncGroup and Heartbeat

#[test]
fn sync_and_heartbeat_check_member_generation_and_protocol() {
    let mut w = harness();
    let unknown = w.sync("nobody", 1, &[]);
    assert_eq!(w.synced(unknown).error, ErrorCode::UnknownMemberId);
    let a = w.stable("a");
    let stale = w.sync(&a, 0, &[]);
    assert_eq!(w.synced(stale).error, ErrorCode::IllegalGeneration);
    let odd = w.send(Command::Sync(Sync { protocol: Some("sticky".into()), ..sync_request(&a, 1, &[]) }));
    assert_eq!(w.synced(odd).error, ErrorCode::InconsistentGroupProtocol);
    assert_eq!(w.heartbeat(&a, 7), ErrorCode::IllegalGeneration);
    assert_eq!(w.heartbeat("nobody", 1), ErrorCode::UnknownMemberId);
    w.join_dynamic("b");
    let late = w.sync(&a, 1, &[]);
    assert_eq!(w.synced(late).error, ErrorCode::RebalanceInProgress);
}

#[test]
fn assignment_is_sent_only_after_commit() {
    let mut w = harness();
    let (a, _) = w.join_dynamic("a");
    w.advance(3_000);
    w.immediate = false;
    let sync = w.sync(&a, 1, &[(&a, "all")]);
    assert!(w.is_pending(sync));
    assert_eq!(w.state(), GroupState::CompletingRebalance);
    w.commit_next();
    assert_eq!(w.synced(sync).assignment, "all");
    assert_eq!(w.state(), GroupState::Stable);
}

#[test]
fn failed_assignment_write_triggers_rebalance() {
    let mut w = harness();
    let (a, _) = w.join_dynamic("a");
    w.advance(3_000);
    w.immediate = false;
    let sync = w.sync(&a, 1, &[(&a, "all")]);
    w.fail_next(ErrorCode::NotEnoughReplicas);
    assert_eq!(w.synced(sync).error, ErrorCode::CoordinatorNotAvailable);
    assert_eq!(w.state(), GroupState::PreparingRebalance);
}

#[test]
fn an_assignment_that_comes_after_the_next_rebalance_began_is_dropped() {
    let mut w = harness();
    let (a, _) = w.join_dynamic("a");
    w.advance(3_000);
    w.immediate = false;
    let sync = w.sync(&a, 1, &[(&a, "all")]);
    w.join_dynamic("b");
    assert_eq!(w.synced(sync).error, ErrorCode::RebalanceInProgress);
    w.commit_next();
    assert_eq!(w.state(), GroupState::PreparingRebalance);
}

#[test]
fn a_leader_that_syncs_twice_writes_one_assignment() {
    let mut w = harness();
    let (a, _) = w.join_dynamic("a");
    w.advance(3_000);
    w.immediate = false;
    let first = w.sync(&a, 1, &[(&a, "one")]);
    let second = w.sync(&a, 1, &[(&a, "two")]);
    assert_eq!(w.writes.len(), 1);
    w.commit_next();
    assert_eq!(w.synced(first).error, ErrorCode::RebalanceInProgress);
    assert_eq!(w.synced(second).assignment, "one");
}

// Leaving

#[test]
fn last_leave_persists_an_empty_group() {
    let mut w = harness();
    let a = w.stable("a");
    assert_eq!(w.leave(&[(&a, None), ("ghost", None)]), [ErrorCode::None, ErrorCode::UnknownMemberId]);
    assert_eq!(w.state(), GroupState::Empty);
    let Some(Record::Group { value: Some(last), .. }) = w.log.last() else { panic!("{:?}", w.log.last()) };
    assert_eq!((last.generation, last.members.len(), &*last.protocol_type), (2, 0, "consumer"));
}

#[test]
fn leaving_an_unknown_group_fails_member_by_member() {
    let mut w = harness();
    assert_eq!(w.leave(&[("a", None), ("b", None)]), [ErrorCode::UnknownMemberId; 2]);
}

#[test]
fn a_pending_member_may_leave() {
    let mut w = harness();
    w.join(join_request("app"));
    assert_eq!(w.leave(&[("app-uuid", None)]), [ErrorCode::None]);
}

#[test]
fn admin_removes_static_member_by_instance_id() {
    let mut w = harness();
    w.join(static_join_request("i", "1"));
    w.advance(3_000);
    assert_eq!(w.leave(&[("", Some("nobody")), ("", Some("i"))]), [ErrorCode::UnknownMemberId, ErrorCode::None]);
    assert_eq!(w.state(), GroupState::Empty);
}

// Failover

#[test]
fn failover_restores_stable_group_and_assignments() {
    let mut w = harness();
    let a = w.stable("a");
    assert_eq!(w.commit(&a, 1, "t", 5), ErrorCode::None);
    w.fail_over();
    assert_eq!((w.state(), w.committed("t")), (GroupState::Stable, Some(5)));
    assert_eq!(w.heartbeat(&a, 1), ErrorCode::None);
    let sync = w.sync(&a, 1, &[]);
    assert_eq!(w.synced(sync).assignment, "all");
    w.advance(10_000);
    assert_eq!(w.state(), GroupState::Empty, "sessions restart at the failover");
}

#[test]
fn unload_fails_parked_requests_with_not_coordinator() {
    let mut w = harness();
    let (_, join) = w.join_dynamic("a");
    w.fail_over();
    assert_eq!(w.joined(join).error, ErrorCode::NotCoordinator);
}

#[test]
fn a_group_above_the_limit_shrinks_when_it_is_loaded() {
    let mut w = static_group();
    w.config.max_size = 1;
    w.fail_over();
    assert_eq!(w.state(), GroupState::PreparingRebalance);
    let first = w.join(Join { member_id: "j-1".into(), ..static_join_request("j", "x") });
    let second = w.join(Join { member_id: "i-1".into(), ..static_join_request("i", "x") });
    assert_eq!(w.joined(second).error, ErrorCode::GroupMaxSizeReached);
    assert!(w.is_pending(first));
}
