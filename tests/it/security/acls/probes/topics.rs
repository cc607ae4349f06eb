//! Topics, their records and their configs.

use logbus_broker::runtime::security::origin::ListenerRole::Broker;
use logbus_model::{TimestampMs, Uuid};
use logbus_wire::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use logbus_wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest, CreateTopicsResponse};
use logbus_wire::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use logbus_wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse};
use logbus_wire::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use logbus_wire::messages::describe_producers::{self, DescribeProducersRequest};
use logbus_wire::messages::describe_topic_partitions::{self, DescribeTopicPartitionsRequest};
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, ReplicaState};
use logbus_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use logbus_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use logbus_wire::messages::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use logbus_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use logbus_wire::messages::{alter_configs, incremental_alter_configs};

use super::{Probe, authorization_outcome, codes, join, probe, probe_with};
use crate::support::test_client::batch_of;

const UNKNOWN: Uuid = Uuid(77);

fn produce(acks: i16, name: &str, topic_id: Uuid) -> ProduceRequest {
    let records = Some(batch_of(b"value", TimestampMs::now()).into());
    let topic = TopicProduceData {
        name: name.into(),
        topic_id,
        partition_data: vec![PartitionProduceData { index: 0, records }],
    };
    ProduceRequest { acks, timeout_ms: 30_000, topic_data: vec![topic], ..ProduceRequest::default() }
}

fn fetch(names: &[&str], topic_id: Uuid, replica_id: i32) -> FetchRequest {
    let partition = FetchPartition { partition_max_bytes: 1000, ..FetchPartition::default() };
    let topic = |name: &&str| FetchTopic { topic: (*name).into(), topic_id, partitions: vec![partition.clone()] };
    FetchRequest {
        replica_id,
        replica_state: ReplicaState { replica_id, replica_epoch: -1 },
        topics: names.iter().map(topic).collect(),
        ..FetchRequest::default()
    }
}

fn metadata(topics: Option<&[(Option<&str>, Uuid)]>, creates: bool) -> MetadataRequest {
    let topic = |(name, topic_id): &(Option<&str>, Uuid)| MetadataRequestTopic {
        name: name.map(str::to_owned),
        topic_id: *topic_id,
    };
    MetadataRequest {
        topics: topics.map(|topics| topics.iter().map(topic).collect()),
        allow_auto_topic_creation: creates,
        include_cluster_authorized_operations: true,
        include_topic_authorized_operations: true,
    }
}

/// Summarizes the test's topics with their errors and authorized operations, and the cluster's authorized operations.
fn summarize_metadata(response: &MetadataResponse) -> String {
    let mut topics: Vec<String> = response
        .topics
        .iter()
        .filter(|topic| topic.name.as_deref().is_none_or(|name| name.starts_with("m-")))
        .map(|t| {
            let name = t.name.as_deref().unwrap_or(if t.topic_id.is_zero() { "nothing" } else { "id" });
            format!("{name}:{}:{}", t.error_code, t.topic_authorized_operations)
        })
        .collect();
    topics.sort();
    join(topics.into_iter().chain([response.cluster_authorized_operations.to_string()]))
}

fn create(name: &str) -> CreateTopicsRequest {
    let topic =
        CreatableTopic { name: name.into(), num_partitions: 1, replication_factor: 1, ..CreatableTopic::default() };
    CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000, validate_only: true }
}

fn summarize_created(response: &CreateTopicsResponse) -> String {
    let topic = |topic: &logbus_wire::messages::create_topics::CreatableTopicResult| {
        format!("{}:{}:{}", topic.error_code, topic.topic_config_error_code, topic.num_partitions)
    };
    join(response.topics.iter().map(topic))
}

fn summarize_deleted(response: &DeleteTopicsResponse) -> String {
    let topic = |topic: &logbus_wire::messages::delete_topics::DeletableTopicResult| {
        format!("{}:{}", topic.error_code, topic.name.as_deref().unwrap_or("null"))
    };
    join(response.responses.iter().map(topic))
}

/// Config resources: type, name and label.
const RESOURCES: [(i8, &str, &str); 5] = [
    (2, "m-topic", "topic"),
    (4, "1", "broker"),
    (4, "", "brokers"),
    (32, "m-group", "group"),
    (16, "m-new", "metrics"),
];

pub fn probes() -> Vec<Probe> {
    let mut probes = vec![
        probe(Broker, 9, "known", |_| produce(-1, "m-topic", Uuid::ZERO)),
        probe(Broker, 9, "unknown", |_| produce(-1, "m-none", Uuid::ZERO)),
        probe(Broker, 13, "id", |w| produce(1, "", w.topic)),
        probe(Broker, 13, "unknown-id", |_| produce(1, "", UNKNOWN)),
        probe(Broker, 11, "consumer", |_| fetch(&["m-topic", "m-none"], Uuid::ZERO, -1)),
        probe(Broker, 17, "consumer-id", |w| fetch(&[""], w.topic, -1)),
        probe(Broker, 17, "unknown-id", |_| fetch(&[""], UNKNOWN, -1)),
        probe(Broker, 12, "follower", |_| fetch(&["m-topic"], Uuid::ZERO, 9)),
        probe(Broker, 9, "both", |_| {
            let partition = ListOffsetsPartition { timestamp: -1, ..ListOffsetsPartition::default() };
            let topic = |name: &str| ListOffsetsTopic { name: name.into(), partitions: vec![partition.clone()] };
            ListOffsetsRequest {
                replica_id: -1,
                topics: vec![topic("m-topic"), topic("m-none")],
                ..ListOffsetsRequest::default()
            }
        }),
        probe_with(Broker, 9, "all", |_| metadata(None, false), summarize_metadata),
        probe_with(
            Broker,
            9,
            "named",
            |_| metadata(Some(&[(Some("m-topic"), Uuid::ZERO), (Some("m-none"), Uuid::ZERO)]), false),
            summarize_metadata,
        ),
        probe_with(Broker, 13, "id", |w| metadata(Some(&[(None, w.topic)]), false), summarize_metadata),
        probe_with(Broker, 13, "unknown-id", |_| metadata(Some(&[(None, UNKNOWN)]), false), summarize_metadata),
        probe_with(
            Broker,
            9,
            "created",
            |_| metadata(Some(&[(Some("m-auto"), Uuid::ZERO)]), true),
            authorization_outcome,
        ),
        probe_with(
            Broker,
            0,
            "some",
            |_| {
                let topic = |name: &str| describe_topic_partitions::TopicRequest { name: name.into() };
                DescribeTopicPartitionsRequest {
                    topics: vec![topic("m-topic"), topic("m-none")],
                    ..DescribeTopicPartitionsRequest::default()
                }
            },
            |response| {
                let topic = |topic: &describe_topic_partitions::DescribeTopicPartitionsResponseTopic| {
                    format!("{}:{}", topic.error_code, topic.topic_authorized_operations)
                };
                let mut topics: Vec<String> = response.topics.iter().map(topic).collect();
                topics.sort();
                join(topics)
            },
        ),
        probe_with(Broker, 7, "new", |_| create("m-new"), summarize_created),
        probe_with(Broker, 7, "known", |_| create("m-topic"), summarize_created),
        probe_with(Broker, 5, "known", |_| delete(&["m-gone"]), summarize_deleted),
        probe_with(Broker, 5, "unknown", |_| delete(&["m-none"]), summarize_deleted),
        probe_with(Broker, 6, "id", |w| delete_id(w.doomed), summarize_deleted),
        probe_with(Broker, 6, "unknown-id", |_| delete_id(UNKNOWN), summarize_deleted),
        probe(Broker, 2, "known", |_| {
            let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset: 0 }];
            let topics = vec![DeleteRecordsTopic { name: "m-topic".into(), partitions }];
            DeleteRecordsRequest { topics, timeout_ms: 30_000 }
        }),
        probe(Broker, 4, "known", |_| {
            let partitions = vec![OffsetForLeaderPartition { leader_epoch: 0, ..OffsetForLeaderPartition::default() }];
            let topics = vec![OffsetForLeaderTopic { topic: "m-topic".into(), partitions }];
            OffsetForLeaderEpochRequest { replica_id: -1, topics }
        }),
        probe(Broker, 0, "both", |_| {
            let topic = |name: &str| describe_producers::TopicRequest { name: name.into(), partition_indexes: vec![0] };
            DescribeProducersRequest { topics: vec![topic("m-topic"), topic("m-none")] }
        }),
        probe(Broker, 3, "known", |_| {
            let topics = vec![CreatePartitionsTopic { name: "m-topic".into(), count: 9, assignments: None }];
            CreatePartitionsRequest { topics, timeout_ms: 30_000, validate_only: true }
        }),
    ];
    for (kind, name, label) in RESOURCES {
        let resource_name = || name.to_owned();
        probes.push(probe_with(
            Broker,
            4,
            label,
            move |_| {
                let resource = DescribeConfigsResource {
                    resource_type: kind,
                    resource_name: resource_name(),
                    configuration_keys: None,
                };
                DescribeConfigsRequest { resources: vec![resource], ..DescribeConfigsRequest::default() }
            },
            codes,
        ));
        probes.push(probe(Broker, 2, label, move |_| alter_configs::AlterConfigsRequest {
            resources: vec![alter_configs::AlterConfigsResource {
                resource_type: kind,
                resource_name: resource_name(),
                configs: Vec::new(),
            }],
            validate_only: true,
        }));
        probes.push(probe(Broker, 1, label, move |_| incremental_alter_configs::IncrementalAlterConfigsRequest {
            resources: vec![incremental_alter_configs::AlterConfigsResource {
                resource_type: kind,
                resource_name: resource_name(),
                configs: Vec::new(),
            }],
            validate_only: true,
        }));
    }
    probes
}

fn delete(names: &[&str]) -> DeleteTopicsRequest {
    let topic_names = names.iter().map(|name| (*name).to_owned()).collect();
    DeleteTopicsRequest { topic_names, timeout_ms: 30_000, ..DeleteTopicsRequest::default() }
}

fn delete_id(topic_id: Uuid) -> DeleteTopicsRequest {
    let topics = vec![DeleteTopicState { name: None, topic_id }];
    DeleteTopicsRequest { topics, timeout_ms: 30_000, ..DeleteTopicsRequest::default() }
}
