//! Authorization while topics, groups and ACLs are being created and deleted.
//!
//! The controller, the metadata image and the logs each learn of a change at a different moment. A request that arrives in
//! between must not get past a check. The tests cannot fail by chance: timing only decides how often they hit such a moment.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::thread;

use logbus_broker::runtime::security::origin::ListenerRole;
use logbus_model::acl::{Operation, PatternType, Permission, ResourceType};
use logbus_model::{TimestampMs, Uuid};
use logbus_wire::messages::api_versions::ApiVersionsRequest;
use logbus_wire::messages::broker_registration::{BrokerRegistrationRequest, Feature, Listener};
use logbus_wire::messages::create_acls::{AclCreation, CreateAclsRequest};
use logbus_wire::messages::create_topics::{CreatableReplicaAssignment, CreatableTopic, CreateTopicsRequest};
use logbus_wire::messages::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use logbus_wire::messages::delete_groups::DeleteGroupsRequest;
use logbus_wire::messages::delete_topics::DeleteTopicsRequest;
use logbus_wire::messages::describe_cluster::DescribeClusterRequest;
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};

use super::AUTHORIZER;
use super::host_client::HostClient;
use super::matrix::{Ports, create_group_and_transaction, prepare, recorded, start_logbus};
use super::probes::{self, ClusterIds, Probe};
use super::rules::{self, CLIENT};
use crate::support::harness::{Broker, free_port, wait_until};
use crate::support::test_client::{TestClient, batch_of};

/// How often the topics are deleted and created again under each set of ACLs.
const ROUNDS: usize = 20;
/// The topics that the probes name.
const TOPICS: [&str; 3] = ["m-gone", "m-doomed", "m-topic"];
/// Each client sends the probes whose names start with its prefix. The first sends the whole matrix. The others repeat one
/// request that resolves a topic, so that they hit short windows.
const CLIENTS: [&str; 4] = ["", "broker/DeleteTopics/5/known", "broker/Fetch/17/consumer-id", "broker/Produce/13/id"];

/// Starts a node on which 127.0.0.1 may do everything. Returns it with an admin client and the cluster id.
fn start() -> (Broker, Ports, HostClient, String) {
    let (node, ports) = start_logbus(&[AUTHORIZER, "allow.everyone.if.no.acl.found=true"]);
    let mut admin = HostClient::new([127, 0, 0, 1].into(), ports.broker);
    rules::allow_localhost(&mut admin);
    let cluster_id = admin.send(&DescribeClusterRequest::default(), 1).unwrap().cluster_id;
    (node, ports, admin, cluster_id)
}

fn allow(admin: &mut HostClient, operation: Operation, kind: ResourceType, name: &str) {
    let acl = AclCreation {
        resource_type: kind.code(),
        resource_name: name.into(),
        resource_pattern_type: PatternType::Literal.code(),
        principal: "User:*".into(),
        host: "127.0.0.3".into(),
        operation: operation.code(),
        permission_type: Permission::Allow.code(),
    };
    assert_eq!(admin.send(&CreateAclsRequest { creations: vec![acl] }, 3).unwrap().results[0].error_code, 0);
}

/// Deletes the ACLs that [`allow`] created.
fn revoke(admin: &mut HostClient) {
    let filter = DeleteAclsFilter {
        resource_type_filter: ResourceType::Any.code(),
        resource_name_filter: None,
        pattern_type_filter: PatternType::Any.code(),
        principal_filter: Some("User:*".into()),
        host_filter: None,
        operation: Operation::Any.code(),
        permission_type: Permission::Any.code(),
    };
    let response = admin.send(&DeleteAclsRequest { filters: vec![filter] }, 3).unwrap();
    assert_eq!(response.filter_results[0].matching_acls.len(), 1);
}

/// Deletes and creates the topics and the group that the probes name, and an unrelated ACL. Returns the topics that another
/// client deleted in the meantime.
fn churn(port: u16, world: &Mutex<ClusterIds>) -> BTreeSet<String> {
    let mut admin = HostClient::new([127, 0, 0, 1].into(), port);
    let topic = |name: &str| CreatableTopic {
        name: name.into(),
        num_partitions: 8,
        replication_factor: 1,
        ..Default::default()
    };
    let create = CreateTopicsRequest { topics: TOPICS.map(topic).into(), timeout_ms: 30_000, validate_only: false };
    let delete =
        DeleteTopicsRequest { topic_names: TOPICS.map(String::from).into(), timeout_ms: 30_000, ..Default::default() };
    let mut lost = BTreeSet::new();
    for _ in 0..ROUNDS {
        allow(&mut admin, Operation::Read, ResourceType::Topic, "unrelated");
        admin.send(&DeleteGroupsRequest { groups_names: vec!["m-group".into()] }, 2).unwrap();
        let deleted = admin.send(&delete, 5).unwrap().responses;
        lost.extend(deleted.into_iter().filter(|topic| topic.error_code != 0).filter_map(|topic| topic.name));
        revoke(&mut admin);
        let created = admin.send(&create, 7).unwrap().topics;
        assert!(created.iter().all(|topic| topic.error_code == 0), "{created:?}");
        let id = |name: &str| created.iter().find(|topic| topic.name == name).unwrap().topic_id;
        {
            let mut world = world.lock().unwrap();
            (world.topic, world.doomed) = (id("m-topic"), id("m-doomed"));
        }
        admin.send(&probes::group_commit(), 9).unwrap();
    }
    lost
}

/// Returns the first error code in a cell of the matrix.
fn first_code(cell: &str) -> Option<i16> {
    cell.split([':', '+']).find_map(|part| part.parse().ok())
}

/// Returns whether a response under change agrees with Kafka's on a quiet cluster. What Kafka denies is denied in the same way
/// or reported as an unknown topic, and what Kafka allows is not denied.
fn agrees(kafka: &str, got: &str) -> bool {
    let is_denial = |cell| matches!(first_code(cell), Some(29 | 30 | 31 | 53));
    if is_denial(kafka) {
        got == kafka || matches!(first_code(got), Some(3 | 100))
    } else {
        !is_denial(got) && got != "closed"
    }
}

/// Sends probes until `is_done`, at least once each. Returns the responses that do not agree with Kafka's.
fn disagreements(
    prefix: &str,
    ports: Ports,
    world: &Mutex<ClusterIds>,
    kafka: &BTreeMap<String, String>,
    is_done: impl Fn() -> bool,
) -> BTreeSet<String> {
    // AlterShareGroupOffsets would create a share group while `m-group` is deleted.
    let is_sent = |probe: &Probe| probe.name.starts_with(prefix) && !probe.name.contains("AlterShareGroupOffsets");
    let probes: Vec<Probe> = probes::all().into_iter().filter(is_sent).collect();
    assert!(!probes.is_empty(), "no probe starts with {prefix}");
    let [mut broker, mut controller] =
        [ports.broker, ports.controller].map(|port| HostClient::new(CLIENT.into(), port));
    let mut wrong = BTreeSet::new();
    loop {
        for probe in &probes {
            let world = world.lock().unwrap().clone();
            let got = probe.ask(if probe.face == ListenerRole::Broker { &mut broker } else { &mut controller }, &world);
            if !agrees(&kafka[&probe.name], &got) {
                wrong.insert(format!("{}: Kafka {}, logbus {got}", probe.name, kafka[&probe.name]));
            }
        }
        if is_done() {
            return wrong;
        }
    }
}

#[test]
fn the_authorization_matrix_holds_while_topics_groups_and_acls_change() {
    let (_node, ports, mut admin, _) = start();
    let world = Arc::new(Mutex::new(prepare(&mut admin)));
    create_group_and_transaction(&mut admin);
    let mut wrong = Vec::new();
    for name in ["+topic:describe", "+group:read", "none"] {
        rules::all().iter().find(|set| set.name == name).unwrap().apply(&mut admin);
        let (kafka, shared) = (recorded(name), Arc::clone(&world));
        let churning = thread::spawn(move || churn(ports.broker, &shared));
        thread::scope(|scope| {
            let client = |prefix| disagreements(prefix, ports, &world, &kafka, || churning.is_finished());
            let clients = CLIENTS.map(|prefix| scope.spawn(move || client(prefix)));
            wrong.extend(
                clients.into_iter().flat_map(|client| client.join().unwrap()).map(|line| format!("{name}: {line}")),
            );
        });
        wrong.extend(churning.join().unwrap().iter().map(|topic| format!("{name}: the client deleted {topic}")));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Registers broker 2, which never starts, and creates the topic `replicated` on brokers 1 and 2.
fn create_topic_with_absent_follower(admin: &mut HostClient, ports: Ports, cluster_id: String) {
    let versions = ApiVersionsRequest {
        client_software_name: "test".into(),
        client_software_version: "1".into(),
        ..Default::default()
    };
    let features = admin.send(&versions, 4).unwrap().supported_features.into_iter().map(|feature| Feature {
        name: feature.name,
        min_supported_version: feature.min_version,
        max_supported_version: feature.max_version,
    });
    let listener =
        Listener { name: "PLAINTEXT".into(), host: "127.0.0.1".into(), port: free_port(), security_protocol: 0 };
    let registration = BrokerRegistrationRequest {
        broker_id: 2,
        cluster_id,
        incarnation_id: Uuid(2000),
        listeners: vec![listener],
        features: features.collect(),
        log_dirs: vec![Uuid(2001)],
        ..Default::default()
    };
    assert_eq!(HostClient::new([127, 0, 0, 1].into(), ports.controller).send(&registration, 4).unwrap().error_code, 0);
    let topic = CreatableTopic {
        name: "replicated".into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: vec![CreatableReplicaAssignment { partition_index: 0, broker_ids: vec![1, 2] }],
        ..Default::default()
    };
    let created = admin.send(&CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000, validate_only: false }, 7);
    assert_eq!(created.unwrap().topics[0].error_code, 0);
}

#[test]
fn a_waiting_follower_fetch_gets_no_records_after_cluster_action_is_revoked() {
    let (node, ports, mut admin, cluster_id) = start();
    create_topic_with_absent_follower(&mut admin, ports, cluster_id);
    allow(&mut admin, Operation::ClusterAction, ResourceType::Cluster, "kafka-cluster");
    let mut follower = HostClient::new(CLIENT.into(), ports.broker);
    let partitions = vec![FetchPartition { partition_max_bytes: 1 << 20, ..Default::default() }];
    let topics = vec![FetchTopic { topic: "replicated".into(), partitions, ..Default::default() }];
    let full = FetchRequest { replica_id: 2, session_epoch: 0, topics, ..Default::default() };
    let mut session_id = 0;
    assert!(wait_until(|| {
        let response = follower.send(&full, 12).unwrap();
        session_id = response.session_id;
        response.responses[0].partitions[0].error_code == 0
    }));
    let fetching = thread::spawn(move || {
        let mut next = FetchRequest { session_id, topics: Vec::new(), max_wait_ms: 30_000, min_bytes: 1, ..full };
        loop {
            next.session_epoch += 1;
            let response = follower.send(&next, 12).unwrap();
            assert_eq!(response.error_code, 0);
            for partition in response.responses.into_iter().flat_map(|topic| topic.partitions) {
                let bytes = partition.records.map_or(0, |records| records.len());
                if partition.error_code != 0 || bytes > 0 {
                    return (partition.error_code, bytes);
                }
            }
        }
    });
    let producer = TestClient::connect(&format!("127.0.0.1:{}", ports.broker));
    revoke(&mut admin);
    assert_eq!(producer.produce("replicated", 0, batch_of(b"secret", TimestampMs::now())).error_code, 0);
    assert_eq!(fetching.join().unwrap(), (29, 0), "{}", node.log());
}
