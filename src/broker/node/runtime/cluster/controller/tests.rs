//! Tests of a single node from its first start: the controller, its quorum and broker registration, on real files.

use std::path::Path;
use std::time::Duration;

use super::*;
use crate::runtime::cluster::config_rules::TableRules;
use crate::runtime::cluster::controller_link::ControllerLink;
use crate::runtime::cluster::lifecycle::{BrokerState, Lifecycle, LifecycleSettings};
use crate::runtime::cluster::peers::security::Outbound;
use crate::runtime::cluster::quorum::{self, QuorumSettings};
use crate::runtime::coordinators::producer_ids::ProducerIdManager;
use crate::runtime::security::origin::{Origin, Requester};
use logbus_config::BrokerConfig;
use logbus_log::storage::{FormatRequest, format_storage};
use logbus_state::controller::{ConfigEdit, ConfigOp};
use logbus_state::metadata::{ConfigResource, MetadataImage, RecoveryState, SUPPORTED_FEATURES, bootstrap_records};
use logbus_wire::messages::broker_registration::{Feature, Listener};
use logbus_wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use logbus_wire::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use logbus_wire::messages::list_partition_reassignments::ListPartitionReassignmentsRequest;
use logbus_wire::messages::unregister_broker::UnregisterBrokerRequest;
use logbus_wire::messages::unregister_controller::UnregisterControllerRequest;
use logbus_wire::messages::update_features::{FeatureUpdateKey, UpdateFeaturesRequest};
use logbus_wire::records::metadata::TopicRecord;

/// Number of polls before a test fails. They add up to minutes, so only a hung test reaches the limit.
const POLLS: i32 = 20_000;

const CLUSTER: &str = "MkU3OEVBNTcwNTJENDM2Qg";

struct Node {
    controller: Controller,
    link: ControllerLink,
    metadata: Arc<MetadataCache>,
    lifecycle: Arc<Lifecycle>,
    previous: i64,
}

fn format(dir: &Path) {
    let values: Vec<bytes::Bytes> = bootstrap_records().iter().map(|r| r.to_value(0)).collect();
    let dirs = [dir.to_owned()];
    let request = FormatRequest {
        cluster_id: CLUSTER,
        node_id: BrokerId(1),
        log_dirs: &dirs,
        metadata_dir: dir,
        bootstrap: &values,
        sole_voter: Some(&[]),
        ignore_formatted: true,
        now: TimestampMs::now(),
    };
    format_storage(&request, &mut || Uuid(7_777)).unwrap();
}

/// Starts a controller without a broker.
async fn start_controller(dir: &Path, session_timeout_ms: i64) -> (Controller, Arc<MetadataCache>) {
    format(dir);
    let settings = QuorumSettings {
        cluster_id: "cluster".to_owned(),
        node_id: BrokerId(1),
        directory_id: Uuid(7_777),
        metadata_dir: dir.to_owned(),
        static_voters: Vec::new(),
        segment_bytes: 1 << 30,
        snapshot_after_bytes: 20 << 20,
        snapshot_after_ms: 0,
        election_timeout_ms: 1_000,
        fetch_timeout_ms: 2_000,
    };
    let metadata = MetadataCache::new(CLUSTER, MetadataImage::default());
    let publisher = Arc::clone(&metadata);
    let (raft, _) =
        quorum::start_voter(&settings, &Outbound::default(), move |update| publisher.publish(update)).await.unwrap();
    let settings = ControllerSettings {
        cluster_id: CLUSTER.to_owned(),
        metadata_dir: dir.to_owned(),
        registration: RegisterControllerRecord {
            controller_id: 1,
            incarnation_id: Uuid::random(),
            ..RegisterControllerRecord::default()
        },
        defaults: Defaults::UNSET,
        session_timeout_ms,
    };
    let rules = TableRules::new(BrokerConfig::standalone());
    let (controller, _) = Controller::start(settings, rules, raft, Arc::clone(&metadata));
    (controller, metadata)
}

impl Node {
    async fn start(dir: &Path, previous_broker_epoch: i64) -> Node {
        let (controller, metadata) = start_controller(dir, 9_000).await;
        let (image, mut updates) = metadata.subscribe();
        let served = Arc::clone(&metadata);
        served.served_up_to(image.offset());
        logbus_tasks::spawn(async move {
            while let Some(update) = updates.recv().await {
                served.served_up_to(update.new.offset());
            }
        });
        let registration = BrokerRegistrationRequest {
            broker_id: 1,
            cluster_id: CLUSTER.to_owned(),
            incarnation_id: Uuid::random(),
            listeners: vec![Listener { name: "PLAINTEXT".into(), host: "h".into(), port: 9092, security_protocol: 0 }],
            features: SUPPORTED_FEATURES
                .iter()
                .map(|f| Feature { name: f.name.into(), min_supported_version: f.min, max_supported_version: f.max })
                .collect(),
            rack: None,
            log_dirs: vec![Uuid(7_777)],
            previous_broker_epoch,
            ..BrokerRegistrationRequest::default()
        };
        let settings = LifecycleSettings { heartbeat_interval: Duration::from_secs(2), registration };
        let link = ControllerLink::open(
            Some(controller.clone()),
            Arc::clone(&controller.quorum),
            &Outbound::default(),
            BrokerId(1),
            Duration::from_secs(4),
        );
        let (lifecycle, _) = Lifecycle::start(settings, link.clone(), Arc::clone(&metadata), None);
        lifecycle.state().wait_for(|state| *state == BrokerState::Running).await.unwrap();
        let previous = lifecycle.epoch();
        Node { controller, link, metadata, lifecycle, previous }
    }

    async fn create(&self, name: &str, num_partitions: i32) -> i16 {
        let topic =
            CreatableTopic { name: name.into(), num_partitions, replication_factor: 1, ..CreatableTopic::default() };
        let request = CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() };
        let done = self.controller.create_topics(request, Requester::internal()).await.unwrap();
        done.answer.topics[0].error_code
    }
}

#[tokio::test]
async fn standalone_node_bootstraps_registers_and_creates_topics() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), -1).await;
    let image = node.metadata.image();
    assert_eq!(image.features().metadata_version(), 33);
    assert_eq!(image.broker(BrokerId(1)).map(|b| (b.epoch, b.is_active())), Some((node.lifecycle.epoch(), true)));
    assert_eq!(
        image.config(&ConfigResource::all_brokers()).and_then(|c| c.get("min.insync.replicas").cloned()).as_deref(),
        Some(logbus_state::controller::CLUSTER_MIN_ISR)
    );
    assert_eq!(node.create("orders", 6).await, 0);
    assert_eq!(node.metadata.image().partition("orders", 5).map(|p| p.leader), Some(BrokerId(1)));
    assert_eq!(node.create("orders", 6).await, 36, "the topic already exists");
    node.controller.quorum.shutdown().await;
}

#[tokio::test]
async fn topics_configs_and_leadership_survive_a_clean_restart() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), -1).await;
    node.create("orders", 3).await;
    let change = AlterConfigs {
        resource: ConfigResource::topic("orders"),
        edits: vec![ConfigEdit { name: "retention.ms".into(), op: ConfigOp::Set, value: Some("60000".into()) }],
        replace_all: false,
    };
    assert_eq!(node.controller.alter_configs(vec![change], false).await.unwrap().answer, [Ok(())]);
    let before = node.metadata.image().partition("orders", 0).unwrap().leader_epoch;
    node.lifecycle.leave().await;
    node.controller.quorum.shutdown().await;

    let again = Node::start(dir.path(), node.previous).await;
    let image = again.metadata.image();
    let partition = image.partition("orders", 0).unwrap();
    assert_eq!((partition.leader, partition.recovery), (BrokerId(1), RecoveryState::Recovered));
    assert!(partition.leader_epoch > before);
    assert!(again.lifecycle.epoch() > node.previous);
    assert_eq!(
        image.config(&ConfigResource::topic("orders")).and_then(|c| c.get("retention.ms").cloned()).as_deref(),
        Some("60000")
    );
    again.controller.quorum.shutdown().await;
}

#[tokio::test]
async fn concurrent_commands_are_processed_sequentially() {
    let dir = tempfile::tempdir().unwrap();
    let node = Arc::new(Node::start(dir.path(), -1).await);
    let tasks: Vec<_> = (0..20)
        .map(|n| {
            let node = Arc::clone(&node);
            logbus_tasks::spawn(async move { node.create(&format!("t{}", n % 10), 1).await })
        })
        .collect();
    let mut codes = Vec::new();
    for task in tasks {
        codes.push(task.await.unwrap());
    }
    codes.sort_unstable();
    assert_eq!(codes, [[0; 10], [36; 10]].concat());
    assert_eq!(node.metadata.image().topic_count(), 10);
    node.controller.quorum.shutdown().await;
}

#[tokio::test]
async fn producer_ids_are_unique_across_restarts() {
    let dir = tempfile::tempdir().unwrap();
    let mut given = Vec::new();
    for _ in 0..2 {
        let node = Node::start(dir.path(), -1).await;
        let stock = ProducerIdManager::new(BrokerId(1));
        for _ in 0..1_500 {
            given.push(stock.next_with_epoch(&node.link, node.lifecycle.epoch()).await.unwrap().get());
        }
        node.controller.quorum.shutdown().await;
    }
    let count = given.len();
    given.sort_unstable();
    given.dedup();
    assert_eq!(given.len(), count);
}

#[tokio::test]
async fn new_controller_aborts_an_open_metadata_transaction() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), -1).await;
    node.create("orders", 1).await;
    let quorum = Arc::clone(&node.controller.quorum);
    let epoch = quorum.leadership().borrow().epoch;
    let half = [
        MetadataRecord::BeginTransactionRecord(BeginTransactionRecord::default()),
        MetadataRecord::TopicRecord(TopicRecord { name: "ghost".into(), topic_id: Uuid(77_777) }),
    ];
    let values = half.iter().map(|record| record.to_value(0)).collect();
    quorum.propose(epoch, values).await.unwrap().await.unwrap();
    assert!(quorum.open_transaction().is_some());
    quorum.shutdown().await;

    let again = Node::start(dir.path(), -1).await;
    assert_eq!(again.controller.quorum.open_transaction(), None);
    assert!(again.metadata.image().topic("ghost").is_none());
    assert_eq!(again.create("ghost", 1).await, 0);
    assert!(again.metadata.image().topic("orders").is_some());
    again.controller.quorum.shutdown().await;
}

#[tokio::test]
async fn admin_requests_are_processed_and_committed() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), -1).await;
    node.create("orders", 1).await;
    let all = ListPartitionReassignmentsRequest { topics: None, ..ListPartitionReassignmentsRequest::default() };
    assert!(node.link.forward(&Origin::anonymous(), all).await.unwrap().answer.topics.is_empty());
    let all = ElectLeadersRequest { topic_partitions: None, ..ElectLeadersRequest::default() };
    let elected = node.link.forward(&Origin::anonymous(), all).await.unwrap().answer;
    assert_eq!(elected.replica_election_results.len(), 1);
    assert!(elected.replica_election_results[0].partition_result.is_empty());
    // Top-level errors are also in the response, because an Envelope cannot carry an error message.
    let requested = vec![TopicPartitions { topic: "orders".into(), partitions: vec![0] }];
    let odd =
        ElectLeadersRequest { election_type: 7, topic_partitions: Some(requested), ..ElectLeadersRequest::default() };
    let refused = node.controller.elect_leaders(odd).await.unwrap().answer;
    assert_eq!(refused.error_code, ErrorCode::InvalidRequest.code());
    let message = &refused.replica_election_results[0].partition_result[0].error_message;
    assert_eq!(message.as_deref(), Some("Unknown election type 7"));
    let down = FeatureUpdateKey {
        feature: "transaction.version".into(),
        max_version_level: 1,
        upgrade_type: 2,
        ..FeatureUpdateKey::default()
    };
    let request = UpdateFeaturesRequest { feature_updates: vec![down], ..UpdateFeaturesRequest::default() };
    assert_eq!(node.link.forward(&Origin::anonymous(), request).await.unwrap().answer.error_code, 0);
    assert_eq!(node.metadata.image().features().level("transaction.version"), 1);
    let unknown =
        node.link.forward(&Origin::anonymous(), UnregisterBrokerRequest { broker_id: 9 }).await.unwrap().answer;
    assert_eq!(unknown.error_code, ErrorCode::BrokerIdNotRegistered.code());
    assert_eq!(unknown.error_message.as_deref(), Some("Broker ID 9 is not currently registered"));
    let itself = UnregisterControllerRequest { controller_id: 1 };
    let itself = node.link.forward(&Origin::anonymous(), itself).await.unwrap().answer;
    assert_eq!(itself.error_message.as_deref(), Some("Controller cannot unregister itself while it is active."));
    node.controller.quorum.shutdown().await;
}

#[tokio::test]
async fn fences_a_colocated_broker_that_does_not_restart() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), -1).await;
    assert!(node.metadata.image().broker(BrokerId(1)).unwrap().is_active());
    node.controller.quorum.shutdown().await;

    let (controller, metadata) = start_controller(dir.path(), 200).await;
    let is_fenced = || metadata.image().broker(BrokerId(1)).is_some_and(|broker| broker.fenced);
    for _ in 0..POLLS {
        if is_fenced() {
            break;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert!(is_fenced());
    controller.quorum.shutdown().await;
}

#[tokio::test]
async fn a_no_op_record_precedes_every_transaction_after_the_bootstrap() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path(), -1).await;
    let before = node.metadata.image().offset();
    node.create("orders", 2).await;
    // NoOp, Begin, the topic, two partitions, End.
    assert_eq!(node.metadata.image().offset(), before + 6);
    node.controller.quorum.shutdown().await;

    let topic = || MetadataRecord::TopicRecord(TopicRecord::default());
    let written: Vec<MetadataRecord> = wrap_in_transaction(vec![topic(), topic()], true).collect();
    assert!(matches!(written[..2], [MetadataRecord::NoOpRecord(_), MetadataRecord::BeginTransactionRecord(_)]));
}
