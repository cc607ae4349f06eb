use super::*;
use crate::controller::edits::configured_min_isr;
use crate::controller::testing::Cluster;
use crate::controller::{
    AlterConfigs, ConfigEdit, ConfigOp, alter_configs, create_partitions, create_topics, fence_broker,
};
use logbus_model::BrokerId;
use logbus_wire::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use logbus_wire::messages::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use logbus_wire::records::metadata::{BrokerRegistrationChangeRecord, PartitionChangeRecord};

fn cluster_with(brokers: i32, min_isr: &str) -> Cluster {
    let mut cluster = Cluster::with_brokers(brokers);
    cluster.apply(&[MetadataRecord::ConfigRecord(ConfigRecord {
        resource_type: ConfigKind::Broker.code(),
        resource_name: String::new(),
        name: MIN_ISR.into(),
        value: Some(min_isr.into()),
    })]);
    cluster
}

fn new_cluster(brokers: i32) -> Cluster {
    cluster_with(brokers, CLUSTER_MIN_ISR)
}

fn min_isr(cluster: &Cluster, topic: &str) -> usize {
    configured_min_isr(&cluster.ctx(), topic)
}

/// Returns the replication factor, the ISR size and the minimum of a new topic.
fn create_default(cluster: &mut Cluster) -> (usize, usize, usize) {
    cluster.create("t", 1, -1);
    let partition = cluster.image.partition("t", 0).unwrap();
    (partition.replicas.len(), partition.isr.len(), min_isr(cluster, "t"))
}

fn alter(cluster: &mut Cluster, resource: ConfigResource, value: Option<&str>) {
    let op = if value.is_some() { ConfigOp::Set } else { ConfigOp::Delete };
    let edit = ConfigEdit { name: MIN_ISR.into(), op, value: value.map(str::to_owned) };
    let change = AlterConfigs { resource, edits: vec![edit], replace_all: false };

    let decision = alter_configs(&cluster.ctx(), &[change], false);
    assert_eq!(decision.answer, [Ok(())]);
    cluster.commit(&decision.records);
}

fn fence(cluster: &mut Cluster, id: BrokerId) {
    let decision = fence_broker(&cluster.ctx(), id);
    cluster.commit(&decision.records);
}

fn change_broker(cluster: &mut Cluster, id: i32, change: BrokerRegistrationChangeRecord) {
    let broker_epoch = cluster.image.broker(BrokerId(id)).unwrap().epoch;
    let change = BrokerRegistrationChangeRecord { broker_id: id, broker_epoch, ..change };
    cluster.apply(&[MetadataRecord::BrokerRegistrationChangeRecord(change)]);
}

/// Gives a partition of `t` these replicas, and returns the topic's minimum afterwards.
fn reassign(cluster: &mut Cluster, partition_id: i32, replicas: &[i32], adding: &[i32]) -> usize {
    let records = [MetadataRecord::PartitionChangeRecord(PartitionChangeRecord {
        topic_id: cluster.image.topic_id("t").unwrap(),
        partition_id,
        replicas: Some(replicas.to_vec()),
        adding_replicas: Some(adding.to_vec()),
        directories: Some(replicas.iter().map(|id| Uuid(800 + *id as u128)).collect()),
        isr: Some(replicas.iter().copied().filter(|id| !adding.contains(id)).collect()),
        leader: replicas[0],
        ..PartitionChangeRecord::default()
    })];
    cluster.apply(&records);

    let adapted = adapt_min_isr(&cluster.ctx(), &reassigned_topics(&records));
    cluster.commit(&adapted);
    min_isr(cluster, "t")
}

#[test]
fn a_new_topic_has_up_to_three_replicas_and_needs_two_of_three() {
    for (brokers, expected) in [(1, (1, 1, 1)), (2, (2, 2, 1)), (3, (3, 3, 2)), (5, (3, 3, 2))] {
        assert_eq!(create_default(&mut new_cluster(brokers)), expected, "{brokers} brokers");
    }
}

#[test]
fn a_broker_that_crashed_or_was_stopped_still_gets_a_replica() {
    for is_stopped in [false, true] {
        let mut cluster = new_cluster(3);
        if is_stopped {
            let change = BrokerRegistrationChangeRecord { in_controlled_shutdown: 1, ..Default::default() };
            change_broker(&mut cluster, 3, change);
        }
        fence(&mut cluster, BrokerId(3));

        assert_eq!(create_default(&mut cluster), (3, 2, 2));
        cluster.create("copied", 1, 3);
        let topics = vec![CreatePartitionsTopic { name: "copied".to_owned(), count: 2, assignments: None }];
        let request = CreatePartitionsRequest { topics, ..Default::default() };
        cluster.apply(&create_partitions(&cluster.ctx(), &request, 7).records);
        for index in 0..2 {
            assert_eq!(cluster.image.partition("copied", index).unwrap().replicas.len(), 3);
        }
    }
}

#[test]
fn a_cordoned_broker_gets_no_replica() {
    let mut cluster = new_cluster(3);
    let change = BrokerRegistrationChangeRecord { cordoned_log_dirs: Some(vec![Uuid(803)]), ..Default::default() };
    change_broker(&mut cluster, 3, change);

    assert_eq!(create_default(&mut cluster), (2, 2, 1));
    assert!(!cluster.image.partition("t", 0).unwrap().has_replica(BrokerId(3)));
}

#[test]
fn configured_values_take_precedence_at_creation() {
    let cluster = new_cluster(3);
    let create = |factor, configs| {
        let ctx = Context { defaults: Defaults { replication_factor: factor, ..Defaults::UNSET }, ..cluster.ctx() };
        let topic = CreatableTopic {
            name: "t".into(),
            num_partitions: 1,
            replication_factor: -1,
            configs,
            ..Default::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
        create_topics(&ctx, &request, &mut || Uuid(9), 1)
    };
    assert_eq!(create(Some(1), Vec::new()).answer.topics[0].replication_factor, 1);

    let own = CreatableTopicConfig { name: MIN_ISR.into(), value: Some("1".into()) };
    let records = create(None, vec![own]).records;
    assert!(records.contains(&topic_record("t", Some("1"))));
    assert!(!records.contains(&topic_record("t", Some(TOPIC_MIN_ISR))));
}

#[test]
fn a_replica_that_leaves_an_isr_of_two_stays_eligible() {
    let mut cluster = new_cluster(3);
    create_default(&mut cluster);
    fence(&mut cluster, BrokerId(3));
    fence(&mut cluster, BrokerId(2));

    assert_eq!(cluster.image.partition("t", 0).unwrap().elr(), [BrokerId(2)]);
}

#[test]
fn a_cluster_wide_value_replaces_the_default_until_it_is_removed() {
    let mut cluster = new_cluster(3);
    create_default(&mut cluster);
    cluster.create("pair", 1, 2);
    cluster.create("own", 1, 3);
    alter(&mut cluster, ConfigResource::topic("own"), Some("2"));

    for (value, expected) in
        [(Some("1"), [1, 1, 2]), (None, [2, 1, 2]), (Some("3"), [3, 3, 2]), (Some("01"), [1, 1, 2])]
    {
        alter(&mut cluster, ConfigResource::all_brokers(), value);
        assert_eq!(["t", "pair", "own"].map(|topic| min_isr(&cluster, topic)), expected, "{value:?}");
    }
}

#[test]
fn a_topic_returns_to_the_default_when_its_own_value_is_removed() {
    let mut cluster = new_cluster(3);
    create_default(&mut cluster);

    for (value, expected) in [(None, 2), (Some("1"), 1), (None, 2)] {
        alter(&mut cluster, ConfigResource::topic("t"), value);
        assert_eq!(min_isr(&cluster, "t"), expected, "{value:?}");
    }
}

#[test]
fn replacing_all_configs_of_a_topic_keeps_the_default() {
    let mut cluster = new_cluster(3);
    create_default(&mut cluster);

    let change = AlterConfigs { resource: ConfigResource::topic("t"), edits: Vec::new(), replace_all: true };
    assert_eq!(alter_configs(&cluster.ctx(), &[change], false).records, []);
}

#[test]
fn an_upgraded_cluster_keeps_its_minimum_until_it_is_removed() {
    let mut cluster = cluster_with(3, "1");
    assert_eq!(create_default(&mut cluster), (3, 3, 1));

    alter(&mut cluster, ConfigResource::all_brokers(), None);
    assert_eq!(min_isr(&cluster, "t"), 2);
}

#[test]
fn the_minimum_follows_a_reassignment_once_every_partition_has_completed() {
    let mut cluster = new_cluster(3);
    cluster.create("t", 2, 1);

    assert_eq!(reassign(&mut cluster, 0, &[1, 2, 3], &[]), 1);
    assert_eq!(reassign(&mut cluster, 1, &[1, 2, 3], &[2, 3]), 1);
    assert_eq!(reassign(&mut cluster, 1, &[1, 2, 3], &[]), 2);
    assert_eq!(reassign(&mut cluster, 0, &[1, 2], &[]), 1);
}
