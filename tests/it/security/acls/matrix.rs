//! The authorization matrix: every API under every set of ACLs, compared with the responses of Apache Kafka 4.4.
//!
//! `authorization_matrix.tsv` holds Kafka's responses. To record them again, with the jars that the other comparisons
//! use, run
//! `LOGBUS_RECORD_MATRIX=1 cargo test --test it -- --include-ignored authorization_matrix`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use logbus_broker::api::table::TABLE;
use logbus_broker::runtime::security::origin::ListenerRole;
use logbus_model::Uuid;
use logbus_wire::api::ApiKey;
use logbus_wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use logbus_wire::messages::delete_topics::DeleteTopicsRequest;
use logbus_wire::messages::list_groups::ListGroupsRequest;
use logbus_wire::messages::list_transactions::ListTransactionsRequest;
use logbus_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic};

use super::AUTHORIZER;
use super::host_client::HostClient;
use super::probes::{self, ClusterIds, Probe};
use super::rules::{self, CLIENT};
use crate::support::apache_kafka::{ApacheKafka, class_path};
use crate::support::harness::{Broker, free_port, repository, wait_until};

/// Responses by ACL set, then by probe.
type Matrix = BTreeMap<String, BTreeMap<String, String>>;

/// The column for a node on which the client is a super user.
const SUPER_USER: &str = "super-user";

/// The ports of a node.
#[derive(Clone, Copy)]
pub(super) struct Ports {
    pub broker: u16,
    pub controller: u16,
}

fn file() -> PathBuf {
    repository().join("tests/it/security/authorization_matrix.tsv")
}

/// Waits until every partition of a topic has a leader, and returns the topic id.
fn wait_for_topic(admin: &mut HostClient, name: &str) -> Uuid {
    let mut id = Uuid::ZERO;
    let topics = vec![MetadataRequestTopic { name: Some(name.to_owned()), topic_id: Uuid::ZERO }];
    let request =
        MetadataRequest { topics: Some(topics), allow_auto_topic_creation: false, ..MetadataRequest::default() };
    let is_available = wait_until(|| {
        let response = admin.send(&request, 12).unwrap();
        id = response.topics[0].topic_id;
        response.topics[0].error_code == 0 && response.topics[0].partitions.iter().all(|p| p.leader_id >= 0)
    });
    assert!(is_available, "topic {name} did not become available");
    id
}

/// Creates the topics that the probes may have deleted, and deletes the one that they may have created.
pub(super) fn prepare(admin: &mut HostClient) -> ClusterIds {
    let delete = DeleteTopicsRequest { topic_names: vec!["m-auto".into()], timeout_ms: 30_000, ..Default::default() };
    admin.send(&delete, 5).unwrap();
    let topics = ["m-topic", "m-gone", "m-doomed"].map(|name| CreatableTopic {
        name: name.into(),
        num_partitions: 1,
        replication_factor: 1,
        ..CreatableTopic::default()
    });
    let request = CreateTopicsRequest { topics: topics.into(), timeout_ms: 30_000, validate_only: false };
    let created = admin.send(&request, 7).unwrap();
    assert!(created.topics.iter().all(|topic| [0, 36].contains(&topic.error_code)), "{created:?}");
    wait_for_topic(admin, "m-gone");
    ClusterIds { topic: wait_for_topic(admin, "m-topic"), doomed: wait_for_topic(admin, "m-doomed") }
}

/// Creates the group and the transactional id that the probes use, and waits for their coordinators.
pub(super) fn create_group_and_transaction(admin: &mut HostClient) {
    wait_for_topic(admin, "m-topic");
    let commit = probes::group_commit();
    let has_group = wait_until(|| {
        probes::find_coordinators(admin);
        admin.send(&commit, 9).unwrap().topics.iter().all(|t| t.partitions.iter().all(|p| p.error_code == 0))
    });
    assert!(has_group, "the group was not created");
    assert!(
        wait_until(|| admin.send(&probes::begin_transactions(), 4).unwrap().error_code == 0),
        "the transactional id was not created"
    );
    // List requests and requests for unknown names also need the other partitions of the internal topics.
    let has_loaded = wait_until(|| {
        admin.send(&ListGroupsRequest::default(), 4).unwrap().error_code == 0
            && admin.send(&ListTransactionsRequest::default(), 0).unwrap().error_code == 0
    });
    assert!(has_loaded, "the coordinators are still loading");
}

/// Sends every probe under the current ACLs.
fn column(all: &[Probe], ports: Ports, world: &ClusterIds) -> BTreeMap<String, String> {
    let client = |port| HostClient::new(CLIENT.into(), port);
    let (mut broker, mut controller) = (client(ports.broker), client(ports.controller));
    let send = |probe: &Probe| {
        let client = if probe.face == ListenerRole::Broker { &mut broker } else { &mut controller };
        (probe.name.clone(), probe.ask(client, world))
    };
    all.iter().map(send).collect()
}

/// Builds the whole matrix for a server. `start` starts a node with extra configs and returns it with its ports.
fn matrix<N>(start: impl Fn(&[&str]) -> (N, Ports)) -> Matrix {
    let all = probes::all();
    let mut columns = Matrix::new();
    let (node, ports) = start(&[AUTHORIZER, "allow.everyone.if.no.acl.found=true"]);
    let mut admin = HostClient::new([127, 0, 0, 1].into(), ports.broker);
    rules::allow_localhost(&mut admin);
    prepare(&mut admin);
    create_group_and_transaction(&mut admin);
    for set in rules::all() {
        let world = prepare(&mut admin);
        set.apply(&mut admin);
        columns.insert(set.name.clone(), column(&all, ports, &world));
    }
    drop(node);
    let (_node, ports) = start(&[AUTHORIZER, "super.users=User:admin;User:ANONYMOUS"]);
    let mut admin = HostClient::new([127, 0, 0, 1].into(), ports.broker);
    prepare(&mut admin);
    create_group_and_transaction(&mut admin);
    let world = prepare(&mut admin);
    columns.insert(SUPER_USER.to_owned(), column(&all, ports, &world));
    columns
}

fn apache() -> Option<Matrix> {
    class_path("the authorization matrix")?;
    Some(matrix(|settings| {
        let directory = tempfile::tempdir().unwrap();
        let node = ApacheKafka::start_in("the authorization matrix", directory, settings).unwrap();
        let properties = std::fs::read_to_string(node.properties()).unwrap();
        let port = |before: &str| {
            let (_, rest) = properties.split_once(before).unwrap();
            rest.split([',', '\n']).next().unwrap().parse().unwrap()
        };
        let ports = Ports { broker: port("PLAINTEXT://127.0.0.1:"), controller: port("CONTROLLER://127.0.0.1:") };
        (node, ports)
    }))
}

/// Starts a logbus node with extra configs.
pub(super) fn start_logbus(settings: &[&str]) -> (Broker, Ports) {
    let ports = Ports { broker: free_port(), controller: free_port() };
    let listeners =
        format!("listeners=PLAINTEXT://127.0.0.1:{},CONTROLLER://127.0.0.1:{}", ports.broker, ports.controller);
    let settings: Vec<&str> = settings.iter().copied().chain([&*listeners]).collect();
    (Broker::with(&settings), ports)
}

/// Returns Kafka's recorded responses under one set of ACLs, by probe.
pub(super) fn recorded(set: &str) -> BTreeMap<String, String> {
    read(&std::fs::read_to_string(file()).unwrap()).remove(set).unwrap()
}

fn write(matrix: &Matrix) -> String {
    let sets: Vec<&str> = matrix.keys().map(String::as_str).collect();
    let mut text = format!("request\t{}\n", sets.join("\t"));
    let probes: BTreeSet<&String> = matrix.values().flat_map(BTreeMap::keys).collect();
    for probe in probes {
        let cells: Vec<&str> = matrix.values().map(|column| column.get(probe).map_or("", String::as_str)).collect();
        text += &format!("{probe}\t{}\n", cells.join("\t"));
    }
    text
}

fn read(text: &str) -> Matrix {
    let mut lines = text.lines();
    let sets: Vec<&str> = lines.next().unwrap().split('\t').skip(1).collect();
    let mut matrix = Matrix::new();
    for row in lines {
        let (probe, cells) = row.split_once('\t').unwrap();
        for (set, cell) in sets.iter().zip(cells.split('\t')) {
            matrix.entry((*set).to_owned()).or_default().insert(probe.to_owned(), cell.to_owned());
        }
    }
    matrix
}

#[test]
fn every_api_has_its_row_in_the_authorization_matrix() {
    let probes = probes::all();
    let has_row = |key: ApiKey, face: ListenerRole| probes.iter().any(|probe| probe.key == key && probe.face == face);
    // Kafka's controller advertises these, but has no handler for them.
    let is_unhandled_by_kafka = |(key, face): &(ApiKey, ListenerRole)| {
        *face == ListenerRole::Controller
            && [ApiKey::DescribeDelegationToken, ApiKey::DescribeUserScramCredentials].contains(key)
    };
    let missing: Vec<String> = TABLE
        .iter()
        .flat_map(|api| api.faces.iter().map(move |face| (api.key, *face)))
        .filter(|row| !is_unhandled_by_kafka(row))
        .filter(|(key, face)| !has_row(*key, *face))
        .map(|(key, face)| format!("{key} ({face:?})"))
        .collect();
    assert!(missing.is_empty(), "the matrix has no probe for {missing:?}");
    let recorded = read(&std::fs::read_to_string(file()).unwrap());
    assert!(recorded.values().map(BTreeMap::len).sum::<usize>() >= 1_000, "too few cells");
    for probe in probes {
        assert!(recorded.values().all(|column| column.contains_key(&probe.name)), "{} was not recorded", probe.name);
    }
}

#[test]
#[ignore = "slow: make test-full"]
fn the_authorization_matrix_matches_apache_kafka() {
    if std::env::var_os("LOGBUS_RECORD_MATRIX").is_some() {
        std::fs::write(file(), write(&apache().expect("Apache Kafka's jars and java"))).unwrap();
    }
    let (kafka, actual) = (read(&std::fs::read_to_string(file()).unwrap()), matrix(start_logbus));
    let mut wrong: BTreeMap<(&str, &str, &str), Vec<&str>> = BTreeMap::new();
    for (set, column) in &kafka {
        for (probe, expected) in column {
            let got = actual.get(set).and_then(|column| column.get(probe)).map_or("nothing", String::as_str);
            if got != expected {
                wrong.entry((probe, expected, got)).or_default().push(set);
            }
        }
    }
    let differences: Vec<String> = wrong
        .iter()
        .map(|((probe, expected, got), sets)| {
            format!("{probe}: Kafka {expected}, logbus {got} under {}", sets.join(" "))
        })
        .collect();
    assert!(differences.is_empty(), "{} responses differ:\n{}", differences.len(), differences.join("\n"));
}
