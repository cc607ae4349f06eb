//! End-to-end reassignment tests, with catch-up, broker failures and changed plans.

use proptest::prelude::*;

use super::super::testing::*;
use super::super::{alter_partition, fence_broker};
use super::*;
use logbus_model::Uuid;
use logbus_wire::messages::alter_partition::{
    AlterPartitionRequest, AlterPartitionRequestPartitionData, AlterPartitionRequestTopicData, BrokerState,
};
use logbus_wire::messages::alter_partition_reassignments::ReassignableTopic;
use logbus_wire::messages::list_partition_reassignments::ListPartitionReassignmentsTopics;

fn request(replicas: Option<&[i32]>, allow: bool) -> AlterPartitionReassignmentsRequest {
    let partition = ReassignablePartition { partition_index: 0, replicas: replicas.map(<[i32]>::to_vec) };
    AlterPartitionReassignmentsRequest {
        allow_replication_factor_change: allow,
        topics: vec![ReassignableTopic { name: "orders".into(), partitions: vec![partition] }],
        ..AlterPartitionReassignmentsRequest::default()
    }
}

fn send(cluster: &mut Cluster, request: &AlterPartitionReassignmentsRequest) -> (i16, Option<String>) {
    let decision = alter_partition_reassignments(&cluster.ctx(), request);
    cluster.apply(&decision.records);
    let result = &decision.answer.responses[0].partitions[0];
    (result.error_code, result.error_message.clone())
}

fn reassign(cluster: &mut Cluster, replicas: &[i32]) -> (i16, Option<String>) {
    send(cluster, &request(Some(replicas), true))
}

fn cancel_reassignment(cluster: &mut Cluster) -> (i16, Option<String>) {
    send(cluster, &request(None, true))
}

/// Creates `orders` with one partition on `replicas`, all in the ISR and led by the first.
fn orders(brokers: i32, replicas: &[i32]) -> Cluster {
    let mut cluster = Cluster::with_brokers(brokers);
    cluster.create("orders", 1, 1);
    let topic_id = cluster.image.topic_id("orders").unwrap();
    cluster.apply(&[MetadataRecord::PartitionChangeRecord(PartitionChangeRecord {
        topic_id,
        partition_id: 0,
        replicas: Some(replicas.to_vec()),
        directories: Some(replicas.iter().map(|id| Uuid(800 + *id as u128)).collect()),
        isr: Some(replicas.to_vec()),
        leader: replicas[0],
        ..PartitionChangeRecord::default()
    })]);
    cluster
}

fn state(cluster: &Cluster) -> PartitionImage {
    (**cluster.image.partition("orders", 0).unwrap()).clone()
}

fn raw(ids: &[BrokerId]) -> Vec<i32> {
    ids.iter().map(|id| id.get()).collect()
}

/// Sends an AlterPartition request from the leader with this ISR.
fn set_isr(cluster: &mut Cluster, isr: &[i32]) -> i16 {
    let partition = state(cluster);
    let epoch = |id: i32| cluster.image.broker(BrokerId(id)).map_or(-1, |broker| broker.epoch);
    let data = AlterPartitionRequestPartitionData {
        leader_epoch: partition.leader_epoch.get(),
        partition_epoch: partition.partition_epoch,
        leader_recovery_state: partition.recovery.code(),
        new_isr_with_epochs: isr.iter().map(|id| BrokerState { broker_id: *id, broker_epoch: epoch(*id) }).collect(),
        ..AlterPartitionRequestPartitionData::default()
    };
    let request = AlterPartitionRequest {
        broker_id: partition.leader.get(),
        broker_epoch: epoch(partition.leader.get()),
        topics: vec![AlterPartitionRequestTopicData {
            topic_id: cluster.image.topic_id("orders").unwrap(),
            partitions: vec![data],
        }],
    };
    let decision = alter_partition(&cluster.ctx(), &request).unwrap();
    cluster.apply(&decision.records);
    decision.answer.topics[0].partitions[0].error_code
}

fn listed(cluster: &Cluster) -> Vec<(String, Vec<i32>, Vec<i32>, Vec<i32>)> {
    let all = ListPartitionReassignmentsRequest { topics: None, ..ListPartitionReassignmentsRequest::default() };
    let topics = list_partition_reassignments(&cluster.image, &all).topics;
    let rows = topics.into_iter().flat_map(|topic| {
        let name = topic.name;
        topic.partitions.into_iter().map(move |p| (name.clone(), p.replicas, p.adding_replicas, p.removing_replicas))
    });
    rows.collect()
}

#[test]
fn adds_replicas_waits_for_isr_then_removes() {
    let mut cluster = orders(5, &[1, 2]);
    assert_eq!(reassign(&mut cluster, &[3, 4]), (0, None));
    let moving = state(&cluster);
    assert_eq!(raw(&moving.replicas), [3, 4, 1, 2]);
    assert_eq!((raw(moving.adding()), raw(moving.removing())), (vec![3, 4], vec![1, 2]));
    assert_eq!(moving.directories.as_slice(), [Uuid(803), Uuid(804), Uuid(801), Uuid(802)]);
    assert_eq!((moving.leader, moving.leader_epoch.get()), (BrokerId(1), 1), "the leader is unchanged");
    assert_eq!(listed(&cluster), [("orders".into(), vec![3, 4, 1, 2], vec![3, 4], vec![1, 2])]);

    assert_eq!(set_isr(&mut cluster, &[1, 2, 3]), 0);
    assert!(state(&cluster).is_reassigning(), "only one of two new replicas is in the ISR");
    assert_eq!(set_isr(&mut cluster, &[1, 2, 3, 4]), ErrorCode::NewLeaderElected.code());
    let moved = state(&cluster);
    assert_eq!((raw(&moved.replicas), raw(&moved.isr), moved.leader), (vec![3, 4], vec![3, 4], BrokerId(3)));
    assert_eq!(moved.directories.as_slice(), [Uuid(803), Uuid(804)]);
    assert!(listed(&cluster).is_empty());
}

#[test]
fn reordering_replicas_completes_immediately() {
    let mut cluster = orders(3, &[1, 2, 3]);
    reassign(&mut cluster, &[2, 3, 1]);
    let partition = state(&cluster);
    assert_eq!((raw(&partition.replicas), partition.leader), (vec![2, 3, 1], BrokerId(1)));
    assert!(!partition.is_reassigning());
}

#[test]
fn removing_replicas_completes_immediately_and_moves_leader() {
    let mut cluster = orders(3, &[1, 2, 3]);
    reassign(&mut cluster, &[2, 3]);
    let partition = state(&cluster);
    assert_eq!(
        (raw(&partition.replicas), raw(&partition.isr), partition.leader),
        (vec![2, 3], vec![2, 3], BrokerId(2))
    );
    assert!(!partition.is_reassigning() && partition.leader_epoch.get() == 2);
}

#[test]
fn repeated_request_writes_no_record() {
    let mut cluster = orders(3, &[1, 2]);
    let decision = alter_partition_reassignments(&cluster.ctx(), &request(Some(&[1, 2]), true));
    assert!(decision.records.is_empty());
    reassign(&mut cluster, &[1, 3]);
    let decision = alter_partition_reassignments(&cluster.ctx(), &request(Some(&[1, 3]), true));
    assert!(decision.records.is_empty(), "also during a reassignment");
}

#[test]
fn cancellation_restores_the_old_replicas() {
    let mut cluster = orders(5, &[1, 2]);
    reassign(&mut cluster, &[3, 4]);
    set_isr(&mut cluster, &[1, 2, 3]);
    assert_eq!(cancel_reassignment(&mut cluster), (0, None));
    let partition = state(&cluster);
    assert_eq!(
        (raw(&partition.replicas), raw(&partition.isr), partition.leader),
        (vec![1, 2], vec![1, 2], BrokerId(1))
    );
    assert!(!partition.is_reassigning());
    assert_eq!(partition.leader_epoch.get(), 2, "the adding replicas must be fenced");
    assert_eq!(cancel_reassignment(&mut cluster), (ErrorCode::NoReassignmentInProgress.code(), None));
}

#[test]
fn unclean_cancellation_requires_topic_config() {
    let mut cluster = orders(4, &[1, 2]);
    reassign(&mut cluster, &[3, 4]);
    set_isr(&mut cluster, &[1, 2, 3]);
    for id in [1, 2] {
        fence(&mut cluster, id);
    }
    assert_eq!(state(&cluster).leader, BrokerId(3));
    let (code, text) = cancel_reassignment(&mut cluster);
    assert_eq!(code, ErrorCode::InvalidReplicaAssignment.code());
    assert_eq!(
        text.as_deref(),
        Some("Unable to revert partition assignment for orders:0 because it would require an unclean leader election.")
    );
    cluster.set_topic_config("orders", "unclean.leader.election.enable", "true");
    assert_eq!(cancel_reassignment(&mut cluster), (0, None));
    assert_eq!(raw(&state(&cluster).replicas), [1, 2]);
}

#[test]
fn the_reassignment_of_an_offline_partition_can_be_cancelled() {
    let mut cluster = orders(2, &[1]);
    assert_eq!(cluster.image.features().level(ELR_FEATURE), 1);
    reassign(&mut cluster, &[2]);
    fence(&mut cluster, 1);
    assert_eq!((raw(&state(&cluster).isr), raw(state(&cluster).elr())), (vec![], vec![1]));
    assert_eq!(cancel_reassignment(&mut cluster), (0, None));
    let after = state(&cluster);
    assert_eq!((raw(&after.replicas), raw(after.elr()), after.leader), (vec![1], vec![1], BrokerId(-1)));
}

#[test]
fn completes_after_a_removing_replica_is_fenced() {
    let mut cluster = orders(3, &[1, 2]);
    reassign(&mut cluster, &[1, 3]);
    set_isr(&mut cluster, &[1, 2]);
    let decision = fence_broker(&cluster.ctx(), BrokerId(2));
    cluster.apply(&decision.records);
    assert!(state(&cluster).is_reassigning(), "broker 3 is not in the ISR yet");
    assert_eq!(set_isr(&mut cluster, &[1, 3]), 0);
    assert_eq!(raw(&state(&cluster).replicas), [1, 3]);
}

fn fence(cluster: &mut Cluster, id: i32) {
    let decision = fence_broker(&cluster.ctx(), BrokerId(id));
    cluster.apply(&decision.records);
}

#[test]
fn a_reassignment_does_not_wait_for_an_offline_replica_that_stays() {
    for target in [&[1, 2, 4][..], &[1, 2, 3, 4]] {
        let mut cluster = orders(4, &[1, 2, 3]);
        fence(&mut cluster, 2);
        reassign(&mut cluster, target);
        assert!(state(&cluster).is_reassigning());
        assert_eq!(set_isr(&mut cluster, &[1, 3, 4]), 0);
        let partition = state(&cluster);
        assert!(!partition.is_reassigning(), "{target:?}");
        assert_eq!(raw(&partition.replicas), target);
        assert!(!partition.isr.contains(&BrokerId(2)));
    }
}

#[test]
fn lowering_the_replication_factor_waits_for_every_replica_that_stays() {
    for (target, isr) in [([1, 2], &[1, 3][..]), ([2, 4], &[1, 3, 4])] {
        let mut cluster = orders(4, &[1, 2, 3]);
        fence(&mut cluster, 2);
        reassign(&mut cluster, &target);
        set_isr(&mut cluster, isr);
        assert!(state(&cluster).is_reassigning(), "{target:?}");
        cluster.unfence(2);
        set_isr(&mut cluster, &[isr, &[2]].concat());
        assert_eq!(raw(&state(&cluster).replicas), target);
    }
}

#[test]
fn a_new_plan_can_undo_either_half_of_the_previous_one() {
    for target in [&[1, 2][..], &[1, 2, 3]] {
        let mut cluster = orders(3, &[1, 2]);
        reassign(&mut cluster, &[1, 3]);
        reassign(&mut cluster, target);
        set_isr(&mut cluster, target);
        let partition = state(&cluster);
        assert_eq!((raw(&partition.replicas), partition.is_reassigning()), (target.to_vec(), false));
    }
}

#[test]
fn new_plan_replaces_the_ongoing_one() {
    let mut cluster = orders(4, &[1, 2]);
    reassign(&mut cluster, &[1, 3]);
    reassign(&mut cluster, &[1, 4]);
    let partition = state(&cluster);
    assert_eq!(raw(&partition.replicas), [1, 4, 2, 3]);
    assert_eq!((raw(partition.adding()), raw(partition.removing())), (vec![4], vec![2, 3]));
    set_isr(&mut cluster, &[1, 2, 4]);
    assert_eq!(raw(&state(&cluster).replicas), [1, 4]);
}

#[test]
fn rejects_replication_factor_change_if_disallowed() {
    let mut cluster = orders(4, &[1, 2]);
    let refused = send(&mut cluster, &request(Some(&[1, 2, 3]), false));
    assert_eq!(
        refused,
        (ErrorCode::InvalidReplicationFactor.code(), Some("The replication factor is changed from 2 to 3".into()))
    );
    assert_eq!(send(&mut cluster, &request(Some(&[3, 4]), false)), (0, None));
    assert_eq!(send(&mut cluster, &request(Some(&[3]), false)).0, ErrorCode::InvalidReplicationFactor.code());
    assert_eq!(send(&mut cluster, &request(Some(&[4, 1]), false)), (0, None), "the ongoing plan also has two replicas");
}

#[test]
fn rejects_invalid_requests_with_kafkas_messages() {
    let mut cluster = orders(2, &[1, 2]);
    let text = |(code, text): (i16, Option<String>)| (ErrorCode::from_code(code), text.unwrap_or_default());
    assert_eq!(
        text(reassign(&mut cluster, &[1, 9])),
        (
            ErrorCode::InvalidReplicaAssignment,
            "The manual partition assignment includes broker 9, but no such broker is registered.".into()
        )
    );
    assert_eq!(text(reassign(&mut cluster, &[])).0, ErrorCode::InvalidReplicaAssignment);
    assert_eq!(text(reassign(&mut cluster, &[1, 1])).0, ErrorCode::InvalidReplicaAssignment);
    let mut elsewhere = request(Some(&[1]), true);
    elsewhere.topics[0].partitions[0].partition_index = 7;
    assert_eq!(
        text(send(&mut cluster, &elsewhere)),
        (ErrorCode::UnknownTopicOrPartition, "Unable to find partition orders:7.".into())
    );
    elsewhere.topics[0].name = "nowhere".into();
    assert_eq!(
        text(send(&mut cluster, &elsewhere)),
        (ErrorCode::UnknownTopicOrPartition, "Unable to find a topic named nowhere.".into())
    );
}

#[test]
fn lists_only_requested_ongoing_reassignments() {
    let mut cluster = orders(3, &[1, 2]);
    cluster.create("idle", 1, 1);
    reassign(&mut cluster, &[1, 3]);
    let list = |name: &str, indexes: &[i32]| {
        let topic = ListPartitionReassignmentsTopics { name: name.into(), partition_indexes: indexes.to_vec() };
        let request = ListPartitionReassignmentsRequest {
            topics: Some(vec![topic]),
            ..ListPartitionReassignmentsRequest::default()
        };
        list_partition_reassignments(&cluster.image, &request)
    };
    assert_eq!(list("orders", &[0, 1]).topics[0].partitions.len(), 1);
    assert!(list("idle", &[0]).topics.is_empty());
    assert!(list("nowhere", &[0]).topics.is_empty());
    assert_eq!(list("idle", &[0]).error_message, None);
}

#[derive(Clone, Debug)]
enum Step {
    Reassign(Vec<i32>),
    Cancel,
    InSync(Vec<i32>),
}

fn step() -> impl Strategy<Value = Step> {
    let some = || prop::sample::subsequence(vec![1, 2, 3, 4, 5], 1..=4).prop_shuffle();
    prop_oneof![some().prop_map(Step::Reassign), Just(Step::Cancel), some().prop_map(Step::InSync)]
}

proptest! {
    /// After any sequence of reassignments, cancellations and ISR changes: adding and removing replicas are replicas,
    /// directories stay with their replicas, the leader is in the ISR, and the reassignment completes once all replicas
    /// are in the ISR.
    #[test]
    fn preserves_invariants_and_completes(steps in prop::collection::vec(step(), 1..12)) {
        let mut cluster = orders(5, &[1, 2]);
        for step in steps {
            let before = state(&cluster);
            match step {
                Step::Reassign(replicas) => { reassign(&mut cluster, &replicas); }
                Step::Cancel => { cancel_reassignment(&mut cluster); }
                Step::InSync(ids) => { set_isr(&mut cluster, &ids); }
            }
            let after = state(&cluster);
            prop_assert!(after.adding().iter().chain(after.removing()).all(|id| after.has_replica(*id)));
            prop_assert!(after.isr.contains(&after.leader) && after.isr.iter().all(|id| after.has_replica(*id)));
            for id in &after.replicas {
                prop_assert_eq!(after.directory_of(*id), Some(Uuid(800 + id.get() as u128)));
            }
            if before.replicas.iter().any(|id| !after.has_replica(*id)) {
                prop_assert!(after.leader_epoch > before.leader_epoch);
            }
        }
        let everyone = raw(&state(&cluster).replicas);
        set_isr(&mut cluster, &everyone);
        let end = state(&cluster);
        prop_assert!(!end.is_reassigning());
        prop_assert_eq!(end.replicas.len(), end.isr.len());
    }
}
