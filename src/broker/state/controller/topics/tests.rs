use super::*;
use crate::controller::partitions::create_partitions;
use crate::controller::testing::*;
use logbus_wire::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use logbus_wire::messages::create_topics::{CreatableReplicaAssignment, CreatableTopicConfig};
use logbus_wire::messages::delete_topics::DeleteTopicState;

fn topic(name: &str, num_partitions: i32, replication_factor: i16) -> CreatableTopic {
    CreatableTopic { name: name.into(), num_partitions, replication_factor, ..CreatableTopic::default() }
}

fn create(cluster: &mut Cluster, topics: Vec<CreatableTopic>) -> Vec<CreatableTopicResult> {
    let request = CreateTopicsRequest { topics, ..CreateTopicsRequest::default() };
    let mut next = 5_000;
    let decision = create_topics(
        &cluster.ctx(),
        &request,
        &mut || {
            next += 1;
            Uuid(next)
        },
        1,
    );
    cluster.apply(&decision.records);
    decision.answer.topics
}

fn refusal(result: &CreatableTopicResult) -> (i16, &str) {
    (result.error_code, result.error_message.as_deref().unwrap_or(""))
}

#[test]
fn creates_partitions_led_by_active_brokers() {
    let mut cluster = Cluster::with_brokers(3);
    let results = create(&mut cluster, vec![topic("orders", 6, 2)]);
    assert_eq!((results[0].error_code, results[0].num_partitions, results[0].replication_factor), (0, 6, 2));
    let created = cluster.image.topic("orders").unwrap();
    assert_eq!(created.partitions.len(), 6);
    for (_, partition) in created.iter() {
        assert_eq!((partition.replicas.len(), partition.leader), (2, partition.replicas[0]));
        assert_eq!(partition.isr, partition.replicas);
        assert_eq!((partition.leader_epoch.get(), partition.partition_epoch), (0, 0));
    }
}

#[test]
fn minus_one_selects_the_defaults() {
    let mut cluster = Cluster::with_brokers(1);
    let results = create(&mut cluster, vec![topic("orders", -1, -1)]);
    assert_eq!((results[0].num_partitions, results[0].replication_factor), (1, 1));
}

#[test]
fn errors_use_kafkas_codes_and_messages() {
    let mut cluster = Cluster::with_brokers(1);
    create(&mut cluster, vec![topic("a.b", 1, 1)]);
    let cases = [
        (topic("a.b", 1, 1), 36, "Topic 'a.b' already exists."),
        (topic("a_b", 1, 1), 17, "Topic 'a_b' collides with existing topic: a.b"),
        (topic("..", 1, 1), 17, "Topic name is invalid: '..' is not allowed"),
        (topic("x", 0, 1), 37, "Number of partitions was set to an invalid non-positive value."),
        (topic("x", 1, 0), 38, "Replication factor must be larger than 0, or -1 to use the default value."),
        (
            topic("x", 1, 3),
            38,
            "Unable to replicate the partition 3 time(s): The target replication factor of 3 cannot be reached because only 1 broker(s) are registered or \
                 some brokers have all their log directories cordoned.",
        ),
        (topic("__cluster_metadata", 1, 1), 42, "Creation of internal topic __cluster_metadata is prohibited."),
        (topic("x", 1_000_000, 1), 44, "Excessively large number of partitions per request."),
    ];
    for (request, code, text) in cases {
        assert_eq!(refusal(&create(&mut cluster, vec![request])[0]), (code, text));
    }
    let twice = create(&mut cluster, vec![topic("y", 1, 1), topic("y", 1, 1)]);
    assert_eq!(twice.len(), 1);
    assert_eq!(refusal(&twice[0]), (42, "Duplicate topic name."));
    assert_eq!(cluster.image.topic_count(), 1);
}

#[test]
fn oversized_request_creates_no_topics() {
    let mut cluster = Cluster::with_brokers(1);
    let mut errors = |topics: Vec<CreatableTopic>| -> Vec<(i16, String)> {
        let results = create(&mut cluster, topics);
        results.iter().map(refusal).map(|(code, text)| (code, text.to_owned())).collect()
    };
    let excessive = (44, "Excessively large number of partitions per request.".to_owned());
    assert_eq!(errors(vec![topic("a", 6_000, 1), topic("b", 4_000, 1), topic("c", -1, -1)]), vec![excessive; 3]);
    // The topic itself is a record too.
    let large = (44, "Unable to perform excessively large batch operation.".to_owned());
    assert_eq!(errors(vec![topic("a", 10_000, 1)]), vec![large]);
    assert_eq!(errors(vec![topic("a", 9_999, 1)])[0].0, 0);
}

#[test]
fn detects_name_collisions_within_a_request() {
    let mut cluster = Cluster::with_brokers(1);
    let results = create(&mut cluster, vec![topic("a.b", 1, 1), topic("a_b", 1, 1), topic("a_c", 1, 1)]);
    let outcomes: Vec<(i16, &str)> = results.iter().map(refusal).collect();
    assert_eq!(outcomes, [(0, ""), (17, "Topic 'a_b' collides with existing topic: a.b"), (0, "")]);
}

#[test]
fn validates_manual_assignments() {
    let mut cluster = Cluster::with_brokers(3);
    let assigned = |partitions: &[(i32, &[i32])]| CreatableTopic {
        assignments: partitions
            .iter()
            .map(|(index, ids)| CreatableReplicaAssignment { partition_index: *index, broker_ids: ids.to_vec() })
            .collect(),
        ..topic("manual", -1, -1)
    };
    let cases: [(CreatableTopic, i16, &str); 5] = [
        (
            assigned(&[(0, &[1, 9])]),
            39,
            "The manual partition assignment includes broker 9, but no such broker is registered.",
        ),
        (assigned(&[(0, &[1, 1])]), 39, "The manual partition assignment includes the broker 1 more than once."),
        (
            assigned(&[(0, &[1, 2]), (1, &[1])]),
            39,
            "The manual partition assignment includes a partition with 1 replica(s), but this is not consistent with previous partitions, which have 2 replica(s).",
        ),
        (assigned(&[(1, &[1])]), 39, "partitions should be a consecutive 0-based integer sequence"),
        (
            CreatableTopic { num_partitions: 1, ..assigned(&[(0, &[1])]) },
            42,
            "A manual partition assignment was specified, but numPartitions was not set to -1.",
        ),
    ];
    for (request, code, text) in cases {
        assert_eq!(refusal(&create(&mut cluster, vec![request])[0]), (code, text));
    }
    let ok = create(&mut cluster, vec![assigned(&[(0, &[2, 1]), (1, &[3, 2])])]);
    assert_eq!(ok[0].error_code, 0);
    assert_eq!(cluster.image.partition("manual", 1).unwrap().leader, BrokerId(3));
}

#[test]
fn validates_and_stores_topic_configs() {
    let mut cluster = Cluster::with_brokers(1);
    let with = |name: &str, value: Option<&str>| CreatableTopic {
        configs: vec![CreatableTopicConfig { name: name.into(), value: value.map(str::to_owned) }],
        ..topic("c", 1, 1)
    };
    let bad = create(&mut cluster, vec![with("retention.ms", Some("soon"))]);
    assert_eq!(bad[0].error_code, 40);
    let null = create(&mut cluster, vec![with("retention.ms", None)]);
    assert_eq!(refusal(&null[0]), (40, "Null value not supported for topic configs: retention.ms"));
    create(&mut cluster, vec![with("retention.ms", Some("1000"))]);
    let stored = cluster.image.config(&ConfigResource::topic("c")).unwrap();
    assert_eq!(stored.get("retention.ms").map(String::as_str), Some("1000"));
}

#[test]
fn validate_only_writes_no_records() {
    let cluster = Cluster::with_brokers(1);
    let request = CreateTopicsRequest { topics: vec![topic("dry", 2, 1)], validate_only: true, ..Default::default() };
    let decision = create_topics(&cluster.ctx(), &request, &mut || Uuid(6_000), 1);
    assert_eq!((decision.records.len(), decision.answer.topics[0].error_code), (0, 0));
}

#[test]
fn topics_are_deleted_by_name_or_id_and_never_by_both() {
    let mut cluster = Cluster::with_brokers(1);
    create(&mut cluster, vec![topic("a", 1, 1), topic("b", 1, 1), topic("c", 1, 1)]);
    let id = |name: &str| cluster.image.topic_id(name).unwrap();
    let state = |name: Option<&str>, topic_id| DeleteTopicState { name: name.map(str::to_owned), topic_id };
    let request = DeleteTopicsRequest {
        topics: vec![
            state(Some("a"), Uuid::ZERO),
            state(None, id("b")),
            state(Some("c"), id("c")),
            state(None, Uuid::ZERO),
            state(Some("missing"), Uuid::ZERO),
            state(None, Uuid(424_242)),
        ],
        ..DeleteTopicsRequest::default()
    };
    let decision = delete_topics(&cluster.ctx(), &request);
    let code = |name: Option<&str>, id: Uuid| {
        let found = decision.answer.responses.iter().find(|r| r.name.as_deref() == name && r.topic_id == id);
        found.map(|r| r.error_code)
    };
    assert_eq!(code(Some("a"), id("a")), Some(0));
    assert_eq!(code(Some("b"), id("b")), Some(0));
    assert_eq!(code(Some("c"), id("c")), Some(42));
    assert_eq!(code(None, Uuid::ZERO), Some(42));
    assert_eq!(code(Some("missing"), Uuid::ZERO), Some(3));
    assert_eq!(code(None, Uuid(424_242)), Some(100));
    cluster.apply(&decision.records);
    assert_eq!(cluster.image.topic_count(), 1);
}

#[test]
fn the_topics_and_added_partitions_of_one_request_spread_over_the_brokers() {
    let mut cluster = Cluster::with_brokers(3);
    let names = || (0..300).map(|n| format!("t{n}"));
    create(&mut cluster, names().map(|name| topic(&name, 1, 1)).collect());
    let topics = names().map(|name| CreatePartitionsTopic { name, count: 2, assignments: None }).collect();
    let request = CreatePartitionsRequest { topics, ..CreatePartitionsRequest::default() };
    let decision = create_partitions(&cluster.ctx(), &request, 7);
    cluster.apply(&decision.records);
    for index in 0..2 {
        let led_by =
            |id| names().filter(|name| cluster.image.partition(name, index).unwrap().leader == BrokerId(id)).count();
        let counts = [1, 2, 3].map(led_by);
        assert!(counts.iter().all(|count| (75..=125).contains(count)), "partition {index}: {counts:?}");
    }
}
