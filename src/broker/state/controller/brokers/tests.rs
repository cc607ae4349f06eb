//! Tests of registrations, heartbeats and fencing.

use super::super::testing::*;
use super::*;
use crate::metadata::RecoveryState;

fn heartbeat(cluster: &mut Cluster, id: i32, want_shut_down: bool, at: i64) -> Result<HeartbeatReply, Refusal> {
    let epoch = cluster.image.broker(BrokerId(id)).unwrap().epoch;
    let request = BrokerHeartbeatRequest {
        broker_id: id,
        broker_epoch: epoch,
        current_metadata_offset: cluster.image.offset().get(),
        want_shut_down,
        ..BrokerHeartbeatRequest::default()
    };
    let end = cluster.next_offset();
    let mut sessions = std::mem::replace(&mut cluster.sessions, BrokerSessions::new(9_000));
    let decision = broker_heartbeat(&cluster.ctx(), &mut sessions, &request, end, TimestampMs(at));
    cluster.sessions = sessions;
    let decision = decision?;
    cluster.commit(&decision.records);
    Ok(decision.answer)
}

fn register(cluster: &mut Cluster, request: &BrokerRegistrationRequest, at: i64) -> Result<i64, Refusal> {
    let decision =
        register_broker(&cluster.ctx(), &cluster.sessions, CLUSTER, request, cluster.next_offset(), TimestampMs(at))?;
    cluster.commit(&decision.records);
    let markers = i64::from(decision.records.len() > 1);
    assert_eq!(cluster.image.offset().get() - markers, decision.answer, "the registration is the last record");
    Ok(decision.answer)
}

#[test]
fn unregistering_a_controller_requires_4_4() {
    let mut cluster = Cluster::with_brokers(0);
    let unregister = |cluster: &Cluster, id| unregister_controller(&cluster.ctx(), BrokerId(1), BrokerId(id));
    assert_eq!(unregister(&cluster, 2).unwrap_err().code, ErrorCode::ControllerIdNotRegistered);
    assert_eq!(unregister(&cluster, 1).unwrap_err().code, ErrorCode::InvalidRequest);
    let record = RegisterControllerRecord { controller_id: 2, ..RegisterControllerRecord::default() };
    cluster.commit(&register_controller(record).records);
    let decision = unregister(&cluster, 2).unwrap();
    cluster.commit(&decision.records);
    assert!(cluster.image.controller(BrokerId(2)).is_none());
    let name = METADATA_VERSION_FEATURE.to_owned();
    let feature_level = 32;
    cluster.commit(&[logbus_wire::records::metadata::FeatureLevelRecord { name, feature_level }.into()]);
    assert_eq!(unregister(&cluster, 2).unwrap_err().code, ErrorCode::UnsupportedVersion);
}

#[test]
fn broker_starts_fenced_with_registration_offset_as_epoch() {
    let mut cluster = Cluster::with_brokers(0);
    let next = cluster.next_offset().get();
    assert_eq!(register(&mut cluster, &registration(1, 70), 0).unwrap(), next);
    assert!(cluster.image.broker(BrokerId(1)).unwrap().fenced);
    assert_eq!(
        heartbeat(&mut cluster, 1, false, 1).unwrap(),
        HeartbeatReply { caught_up: true, fenced: false, should_shut_down: false }
    );
    assert!(cluster.image.is_active(BrokerId(1)));
}

#[test]
fn rejects_invalid_registrations() {
    let mut cluster = Cluster::with_brokers(1);
    cluster.sessions.touch(BrokerId(1), false, Offset(0), TimestampMs(0));
    let code = |result: Result<i64, Refusal>| result.unwrap_err().code;
    let other_cluster = BrokerRegistrationRequest { cluster_id: "other".into(), ..registration(2, 71) };
    assert_eq!(code(register(&mut cluster, &other_cluster, 1)), ErrorCode::InconsistentClusterId);
    assert_eq!(code(register(&mut cluster, &registration(1, 99), 1)), ErrorCode::DuplicateBrokerRegistration);
    let no_dirs = BrokerRegistrationRequest { log_dirs: vec![], ..registration(2, 71) };
    assert_eq!(code(register(&mut cluster, &no_dirs, 1)), ErrorCode::InvalidRegistration);
    let old = BrokerRegistrationRequest { features: vec![], ..registration(2, 71) };
    assert_eq!(code(register(&mut cluster, &old, 1)), ErrorCode::UnsupportedVersion);
}

#[test]
fn single_broker_leads_with_new_epoch_after_clean_shutdown() {
    let mut cluster = Cluster::with_brokers(1);
    cluster.create("orders", 2, 1);
    let response = heartbeat(&mut cluster, 1, true, 1).unwrap();
    let response = if response.should_shut_down { response } else { heartbeat(&mut cluster, 1, true, 2).unwrap() };
    assert!(response.should_shut_down && response.fenced);
    let down = cluster.image.partition("orders", 0).unwrap().clone();
    assert_eq!(down.leader, BrokerId::NONE);

    let clean = BrokerRegistrationRequest {
        previous_broker_epoch: cluster.image.broker(BrokerId(1)).unwrap().epoch,
        ..registration(1, 555)
    };
    register(&mut cluster, &clean, 20_000).unwrap();
    heartbeat(&mut cluster, 1, false, 20_001).unwrap();
    let up = cluster.image.partition("orders", 0).unwrap();
    assert_eq!(
        (up.leader, up.isr.as_slice(), up.recovery),
        (BrokerId(1), &[BrokerId(1)][..], RecoveryState::Recovered)
    );
    assert!(up.leader_epoch > down.leader_epoch);
}

#[test]
fn single_broker_leads_in_recovery_after_unclean_shutdown() {
    let mut cluster = Cluster::with_brokers(1);
    cluster.create("orders", 1, 1);
    register(&mut cluster, &registration(1, 556), 20_000).unwrap();
    assert_eq!(cluster.image.partition("orders", 0).unwrap().leader, BrokerId::NONE);
    heartbeat(&mut cluster, 1, false, 20_001).unwrap();
    let up = cluster.image.partition("orders", 0).unwrap();
    assert_eq!((up.leader, up.recovery), (BrokerId(1), RecoveryState::Recovering));
    assert!(up.elr().is_empty() && up.last_known_elr().is_empty());
}

#[test]
fn fencing_moves_partitions_to_other_brokers() {
    let mut cluster = Cluster::with_brokers(3);
    cluster.create("orders", 6, 3);
    let decision = fence_broker(&cluster.ctx(), BrokerId(2));
    cluster.apply(&decision.records);
    for (_, partition) in cluster.image.topic("orders").unwrap().iter() {
        assert!(partition.leader != BrokerId(2) && partition.leader != BrokerId::NONE);
        assert!(!partition.isr.contains(&BrokerId(2)));
    }
    assert!(fence_broker(&cluster.ctx(), BrokerId(2)).records.is_empty());
}

#[test]
fn controlled_shutdown_moves_leadership_first() {
    let mut cluster = Cluster::with_brokers(2);
    cluster.create("orders", 4, 2);
    for id in [1, 2] {
        heartbeat(&mut cluster, id, false, 1).unwrap();
    }
    let first = heartbeat(&mut cluster, 1, true, 2).unwrap();
    assert!(!first.should_shut_down);
    assert!(cluster.image.topic("orders").unwrap().iter().all(|(_, p)| p.leader == BrokerId(2)));
    assert!(
        !heartbeat(&mut cluster, 1, true, 3).unwrap().should_shut_down,
        "broker 2 has not replayed the leader changes yet"
    );
    heartbeat(&mut cluster, 2, false, 4).unwrap();
    assert!(heartbeat(&mut cluster, 1, true, 5).unwrap().should_shut_down);
}

#[test]
fn broker_that_leads_nothing_registers_at_once_after_a_controlled_shutdown() {
    let mut cluster = Cluster::with_brokers(1);
    // The first incarnation stops while it is unfenced, and the second while it is still fenced.
    for incarnation in [555, 556] {
        assert!(heartbeat(&mut cluster, 1, true, 1).unwrap().should_shut_down);
        assert!(register(&mut cluster, &registration(1, incarnation), 2).is_ok());
    }
}

#[test]
fn late_heartbeat_does_not_unfence_a_broker_after_its_controlled_shutdown() {
    let mut cluster = Cluster::with_brokers(1);
    cluster.create("orders", 1, 1);
    heartbeat(&mut cluster, 1, true, 1).unwrap();
    assert!(heartbeat(&mut cluster, 1, true, 2).unwrap().should_shut_down);
    assert!(heartbeat(&mut cluster, 1, false, 3).unwrap().fenced);
    assert_eq!(cluster.image.partition("orders", 0).unwrap().leader, BrokerId::NONE);
}

#[test]
fn second_process_cannot_take_the_id_of_a_broker_that_is_still_shutting_down() {
    let mut cluster = Cluster::with_brokers(1);
    cluster.create("orders", 1, 1);
    assert!(!heartbeat(&mut cluster, 1, true, 1).unwrap().should_shut_down);
    let refusal = register(&mut cluster, &registration(1, 555), 2).unwrap_err();
    assert_eq!(refusal.code, ErrorCode::DuplicateBrokerRegistration);
    assert!(heartbeat(&mut cluster, 1, true, 3).unwrap().should_shut_down);
    assert!(register(&mut cluster, &registration(1, 555), 4).is_ok());
}

#[test]
fn rejects_heartbeat_with_stale_epoch() {
    let cluster = Cluster::with_brokers(1);
    let request = BrokerHeartbeatRequest { broker_id: 1, broker_epoch: -7, ..Default::default() };
    let mut sessions = BrokerSessions::new(9_000);
    let refused = broker_heartbeat(&cluster.ctx(), &mut sessions, &request, Offset(0), TimestampMs(0));
    assert_eq!(refused.unwrap_err().code, ErrorCode::StaleBrokerEpoch);
}

/// Returns a new controller that has not heard from its three brokers, and the replicas of `orders-0`, the leader first.
fn after_a_controller_failover() -> (Cluster, [i32; 3]) {
    let mut cluster = Cluster::with_brokers(3);
    cluster.create("orders", 1, 3);
    cluster.set_topic_config("orders", "min.insync.replicas", "2");
    (1..=3).for_each(|id| cluster.sessions.expect(BrokerId(id), false, TimestampMs(0)));
    let replicas = [0, 1, 2].map(|index| cluster.image.partition("orders", 0).unwrap().replicas[index].get());
    (cluster, replicas)
}

fn restart(cluster: &mut Cluster, id: i32) {
    register(cluster, &registration(id, 9_000 + id as u128), 1).unwrap();
    cluster.sessions.touch(BrokerId(id), true, Offset::NONE, TimestampMs(1));
    heartbeat(cluster, id, false, 1).unwrap();
}

fn leader(cluster: &Cluster) -> i32 {
    cluster.image.partition("orders", 0).unwrap().leader.get()
}

#[test]
fn the_last_leader_is_known_after_a_crash_of_all_nodes_in_any_start_order() {
    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        let (mut cluster, replicas) = after_a_controller_failover();
        for index in order {
            restart(&mut cluster, replicas[index]);
            assert!([replicas[0], -1].contains(&leader(&cluster)), "{order:?}");
        }
        let partition = cluster.image.partition("orders", 0).unwrap();
        assert_eq!((leader(&cluster), partition.last_known_elr()), (-1, &[BrokerId(replicas[0])][..]), "{order:?}");
    }
}

#[test]
fn a_silent_leader_loses_its_role_with_a_restarted_follower_only_if_the_whole_isr_is_silent() {
    let (mut cluster, replicas) = after_a_controller_failover();
    restart(&mut cluster, replicas[1]);
    assert_eq!(leader(&cluster), -1);
    heartbeat(&mut cluster, replicas[0], false, 2).unwrap();
    assert_eq!(leader(&cluster), replicas[0]);

    let (mut cluster, replicas) = after_a_controller_failover();
    heartbeat(&mut cluster, replicas[2], false, 1).unwrap();
    restart(&mut cluster, replicas[1]);
    assert_eq!(leader(&cluster), replicas[0]);
}

#[test]
fn of_two_brokers_that_never_return_after_a_crash_neither_becomes_the_leader() {
    let (mut cluster, replicas) = after_a_controller_failover();
    restart(&mut cluster, replicas[1]);
    let leader_epoch = cluster.image.partition("orders", 0).unwrap().leader_epoch;

    // A probe finds their ports closed before their sessions expire.
    assert_eq!(cluster.sessions.silent(TimestampMs(1)), []);
    let silent = cluster.sessions.silent(cluster.sessions.next_deadline().unwrap());
    assert_eq!(silent.len(), 2);

    for &id in &silent {
        let records = fence_silent_broker(&cluster.ctx(), id, &silent).records;
        cluster.apply(&records);
        assert_eq!(leader(&cluster), -1);
    }
    assert_eq!(cluster.image.partition("orders", 0).unwrap().leader_epoch, leader_epoch);
}

#[test]
fn the_first_fenced_follower_of_a_silent_cluster_ends_the_leadership() {
    for has_survivor in [false, true] {
        let (mut cluster, replicas) = after_a_controller_failover();
        if has_survivor {
            heartbeat(&mut cluster, replicas[2], false, 1).unwrap();
        }

        let silent = cluster.sessions.silent(cluster.sessions.next_deadline().unwrap());
        let records = fence_silent_broker(&cluster.ctx(), BrokerId(replicas[1]), &silent).records;
        cluster.apply(&records);
        assert_eq!(leader(&cluster), if has_survivor { replicas[0] } else { -1 });

        heartbeat(&mut cluster, replicas[0], false, 2).unwrap();
        assert_eq!(leader(&cluster), replicas[0]);
    }
}

#[test]
fn a_leader_whose_session_expired_leads_again_if_its_heartbeat_precedes_its_fencing() {
    let (mut cluster, replicas) = after_a_controller_failover();
    for id in replicas {
        heartbeat(&mut cluster, id, false, 1).unwrap();
    }

    let later = 60_000;
    let silent = cluster.sessions.silent(TimestampMs(later));
    let records = fence_silent_broker(&cluster.ctx(), BrokerId(replicas[1]), &silent).records;
    cluster.apply(&records);
    assert_eq!(leader(&cluster), -1);

    heartbeat(&mut cluster, replicas[0], false, later).unwrap();
    assert_eq!(leader(&cluster), replicas[0]);
}

#[test]
fn an_in_sync_replica_that_survived_the_controller_leads_from_its_first_heartbeat() {
    for allows_unclean in ["false", "true"] {
        let (mut cluster, replicas) = after_a_controller_failover();
        cluster.set_topic_config("orders", "unclean.leader.election.enable", allows_unclean);
        restart(&mut cluster, replicas[0]);
        assert_eq!(leader(&cluster), -1);
        heartbeat(&mut cluster, replicas[2], false, 2).unwrap();
        let partition = cluster.image.partition("orders", 0).unwrap();
        assert_eq!((partition.leader.get(), partition.recovery), (replicas[2], RecoveryState::Recovered));
    }
}
