//! Eligible leader replicas (KIP-966) across unregistration and changes of `min.insync.replicas`.

use super::testing::*;
use super::*;
use crate::metadata::{ConfigResource, PartitionImage};
use logbus_model::{BrokerId, ErrorCode, TimestampMs};
use logbus_wire::messages::alter_partition::{
    AlterPartitionRequest, AlterPartitionRequestPartitionData, AlterPartitionRequestTopicData,
};
use logbus_wire::messages::broker_registration::BrokerRegistrationRequest;

/// Returns a cluster with one partition on three brokers.
fn cluster(min_isr: &str) -> Cluster {
    let mut cluster = Cluster::with_brokers(3);
    cluster.create("orders", 1, 3);
    set_min_isr(&mut cluster, ConfigResource::all_brokers(), min_isr);
    cluster
}

fn set_min_isr(cluster: &mut Cluster, resource: ConfigResource, value: &str) {
    let edit = ConfigEdit { name: "min.insync.replicas".into(), op: ConfigOp::Set, value: Some(value.into()) };
    let change = AlterConfigs { resource, edits: vec![edit], replace_all: false };
    let decision = alter_configs(&cluster.ctx(), &[change], false);
    assert_eq!(decision.answer, [Ok(())]);
    cluster.commit(&decision.records);
}

fn fence(cluster: &mut Cluster, ids: &[i32]) {
    for id in ids {
        let decision = fence_broker(&cluster.ctx(), BrokerId(*id));
        cluster.commit(&decision.records);
    }
}

fn unregister(cluster: &mut Cluster, id: i32) {
    let decision = unregister_broker(&cluster.ctx(), BrokerId(id)).unwrap();
    cluster.commit(&decision.records);
}

fn restart(cluster: &mut Cluster, id: i32, previous_broker_epoch: i64) {
    let request = BrokerRegistrationRequest { previous_broker_epoch, ..registration(id, 900 + id as u128) };
    let next = cluster.next_offset();
    let now = TimestampMs(60_000);
    let decision = register_broker(&cluster.ctx(), &cluster.sessions, CLUSTER, &request, next, now).unwrap();
    cluster.commit(&decision.records);
    cluster.unfence(id);
}

fn epoch(cluster: &Cluster, id: i32) -> i64 {
    cluster.image.broker(BrokerId(id)).unwrap().epoch
}

fn partition(cluster: &Cluster) -> &PartitionImage {
    cluster.image.partition("orders", 0).unwrap()
}

#[test]
fn a_broker_that_was_unregistered_is_not_elected_from_the_elr() {
    for claims_clean_shutdown in [false, true] {
        let mut cluster = cluster("2");
        let epoch_2 = epoch(&cluster, 2);
        let epoch_3 = epoch(&cluster, 3);
        fence(&mut cluster, &[1, 3]);
        unregister(&mut cluster, 3);
        fence(&mut cluster, &[2]);
        assert_eq!(partition(&cluster).elr(), [BrokerId(2), BrokerId(3)]);

        restart(&mut cluster, 3, if claims_clean_shutdown { epoch_3 } else { -1 });
        assert_eq!((partition(&cluster).leader, partition(&cluster).elr()), (BrokerId::NONE, &[BrokerId(2)][..]));
        restart(&mut cluster, 2, epoch_2);
        assert_eq!(partition(&cluster).leader, BrokerId(2));
    }
}

#[test]
fn the_last_leader_is_still_known_after_it_was_unregistered() {
    let mut cluster = cluster("1");
    fence(&mut cluster, &[1, 2]);
    unregister(&mut cluster, 3);
    restart(&mut cluster, 3, -1);
    assert!(partition(&cluster).elr().is_empty());
    assert_eq!(partition(&cluster).last_known_elr(), [BrokerId(3)]);
}

#[test]
fn changing_min_isr_while_all_replicas_are_down_keeps_them_eligible() {
    for resource in [ConfigResource::topic("orders"), ConfigResource::all_brokers()] {
        for (min_isr, elr) in [("1", &[][..]), ("3", &[BrokerId(3)])] {
            let mut cluster = cluster("2");
            fence(&mut cluster, &[1, 2, 3]);
            set_min_isr(&mut cluster, resource.clone(), min_isr);
            cluster.unfence(2);
            assert_eq!((partition(&cluster).leader, partition(&cluster).elr()), (BrokerId(2), elr), "{min_isr}");
        }
    }
}

#[test]
fn the_elr_is_cleared_when_the_isr_satisfies_the_new_minimum() {
    let mut cluster = cluster("2");
    fence(&mut cluster, &[1, 2]);
    set_min_isr(&mut cluster, ConfigResource::topic("orders"), "3");
    assert_eq!(partition(&cluster).elr(), [BrokerId(2)]);
    set_min_isr(&mut cluster, ConfigResource::topic("orders"), "1");
    assert!(partition(&cluster).elr().is_empty());
}

#[test]
fn a_leader_cannot_shrink_the_isr_until_it_has_seen_a_higher_minimum() {
    let mut cluster = cluster("1");
    let before = partition(&cluster).clone();
    set_min_isr(&mut cluster, ConfigResource::topic("orders"), "2");
    let shrink = |partition_epoch| {
        let leader = before.leader.get();
        let change = AlterPartitionRequestPartitionData {
            leader_epoch: before.leader_epoch.get(),
            partition_epoch,
            new_isr: vec![leader],
            ..Default::default()
        };
        let topic_id = cluster.image.topic_id("orders").unwrap();
        let topics = vec![AlterPartitionRequestTopicData { topic_id, partitions: vec![change] }];
        let request = AlterPartitionRequest { broker_id: leader, broker_epoch: epoch(&cluster, leader), topics };
        let response = alter_partition(&cluster.ctx(), &request).unwrap().answer;
        ErrorCode::from_code(response.topics[0].partitions[0].error_code)
    };
    assert_eq!(shrink(before.partition_epoch), ErrorCode::InvalidUpdateVersion);
    assert_eq!(shrink(partition(&cluster).partition_epoch), ErrorCode::None);
}
