//! Runs the commands of `docs/runbooks/corrupt-partition.md`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use logbus_model::{ErrorCode, ProducerEpoch, ProducerId, Sequence, TimestampMs};
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use logbus_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use logbus_wire::messages::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest};

use super::cases::flip;
use super::truth::Truth;
use crate::support::harness::{CommandResult, command_result, logbus, logbus_bin, repository, wait_until};
use crate::support::node_cluster::NodeCluster;
use crate::support::test_client::{TestClient, code};

const SEGMENT: &str = "00000000000000000000.log";
/// The records that a follower has before it falls behind. They include both transactions, whose markers take an offset each.
const RECORDS_OF_FOLLOWER: u8 = 10;

struct Operator {
    cluster: NodeCluster,
    home: tempfile::TempDir,
}

impl Operator {
    /// Starts a cluster whose topic has ten records: the second is aborted, and the fourth committed.
    fn start(nodes: usize, assignment: &str) -> Operator {
        let offsets = "offsets.topic.replication.factor=1\noffsets.topic.num.partitions=1";
        let cluster =
            NodeCluster::start(nodes, &format!("transaction.partition.verification.enable=false\n{offsets}\n"));
        cluster.tool(&format!("topics create orders --assignment {assignment}"));
        let client = cluster.client(0);
        (0..RECORDS_OF_FOLLOWER).for_each(|n| produce(&client, n));
        let home = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink(logbus_bin(), home.path().join("logbus")).unwrap();
        Operator { cluster, home }
    }

    fn replica(&self, node: usize) -> PathBuf {
        self.cluster.nodes[node].path("data/orders-0")
    }

    /// Flips a bit in the record with this key.
    fn damage(&self, key: u8) {
        let truth = Truth::read(&self.replica(0));
        let batch = truth.batches.iter().find(|batch| batch.records[0].1.0 == Some(vec![0xff, key])).unwrap();
        flip(&self.replica(0).join(SEGMENT), batch.position.end - 3);
    }

    /// Runs one of a section's `sh` blocks.
    fn run(&self, section: &str, block: usize, flags: &str) -> CommandResult {
        let page = fs::read_to_string(repository().join("docs/runbooks/corrupt-partition.md")).unwrap();
        let text = page.split("\n## ").find(|text| text.starts_with(section)).unwrap();
        let script = text.split("```sh\n").nth(1 + block).unwrap().split("```").next().unwrap();
        let (mut shell, last) = (Command::new("sh"), self.cluster.nodes.len() - 1);
        shell
            .args([flags, script])
            .env("PATH", format!("{}:{}", self.home.path().display(), std::env::var("PATH").unwrap()));
        shell.env("END", (RECORDS_OF_FOLLOWER + 2).to_string()).env("GONE", "1");
        shell.env("PARTITION", "0").env("GROUP", "billing").env("LOGBUS_UNDO_DIR", self.home.path());
        shell.env("TOPIC", "orders").env("REPLICA", self.replica(0)).env("OTHER", self.replica(last));
        shell.env("KEEP", self.home.path()).env("LOGBUS_BOOTSTRAP_SERVER", self.cluster.address(last));
        command_result(shell.env("XDG_CONFIG_HOME", "/dev/null/config").output().unwrap())
    }

    fn succeed(&self, section: &str, block: usize) -> CommandResult {
        let result = self.run(section, block, "-ec");
        assert_eq!(result.code, 0, "{section}: {result:?}");
        result
    }

    /// Runs the block that resets a group, which has read up to the end.
    fn reset_group(&self) -> CommandResult {
        let commit = "groups reset-offsets billing --topic orders --to-latest --create --execute -b";
        let address = self.cluster.address(self.cluster.nodes.len() - 1);
        assert_eq!(command_result(logbus(commit.split(' ')).arg(address).output().unwrap()).code, 0);

        self.succeed("Write the records back", 2)
    }

    fn restart(&mut self) {
        self.cluster.nodes[0].restart();
        self.cluster.nodes[0].wait_for_status("ready");
    }
}

fn produce(client: &TestClient, n: u8) {
    let producer = [1, 3].contains(&n).then_some(i64::from(n));
    let mut batch = BatchBuilder::new(BuilderOptions {
        producer_id: producer.map_or(ProducerId::NONE, ProducerId),
        producer_epoch: producer.map_or(ProducerEpoch::NONE, |_| ProducerEpoch(0)),
        base_sequence: producer.map_or(Sequence::NONE, |_| Sequence(0)),
        transactional: producer.is_some(),
        ..BuilderOptions::default()
    });
    let (key, headers) = ([0xff, n], [(&b"\xfe"[..], Some(&b"\x80"[..])), (b"none", None)]);
    batch.append(&RecordToWrite {
        timestamp: TimestampMs::now(),
        key: Some(&key),
        value: (n != 5).then_some(&key),
        headers: &headers,
    });
    let partition_data = vec![PartitionProduceData { index: 0, records: Some(batch.build().unwrap().into()) }];
    let topic_data = vec![TopicProduceData { name: "orders".to_owned(), partition_data, ..Default::default() }];
    let request =
        ProduceRequest { transactional_id: producer.map(|_| "x".to_owned()), acks: -1, timeout_ms: 30_000, topic_data };
    assert!(wait_until(
        || code(&client.send_version(&request, 11).responses[0].partition_responses[0]) == ErrorCode::None
    ));
    if let Some(producer_id) = producer {
        let topics = vec![WritableTxnMarkerTopic { name: "orders".to_owned(), partition_indexes: vec![0] }];
        let markers = vec![WritableTxnMarker { producer_id, transaction_result: n == 3, topics, ..Default::default() }];
        assert_eq!(
            client.send_version(&WriteTxnMarkersRequest { markers }, 1).markers[0].topics[0].partitions[0].error_code,
            0
        );
    }
}

/// Returns the offset and content of each record that is not a marker.
fn records(dir: &Path) -> Vec<(i64, super::truth::Content)> {
    let batches = Truth::read(dir).batches.into_iter().filter(|batch| !batch.is_control);
    batches.flat_map(|batch| batch.records).collect()
}

#[test]
fn wrong_indexes_are_rebuilt_and_a_damaged_replica_is_copied_from_a_healthy_one() {
    let mut operator = Operator::start(3, "0:1:2");
    operator.cluster.wait_for_isr("orders", &[0, 1, 2]);
    operator.cluster.nodes[0].stop();
    fs::write(operator.replica(0).join("00000000000000000000.txnindex"), "").unwrap();
    assert!(operator.run("Find the damage", 0, "-c").out.contains("wrong index"));
    operator.succeed("Rebuild the indexes", 0);
    operator.succeed("Find the damage", 0);

    let metadata = |node: usize| operator.cluster.nodes[node].path("data/__cluster_metadata-0");
    assert!(!super::dump_log(&metadata(0), &format!("--compare {}", metadata(1).display())).out.contains("diverged"));

    operator.damage(6);
    assert_eq!(operator.run("Find the damage", 0, "-c").code, 4);
    let compared = operator.run("Compare the replicas", 0, "-c");
    let verdict = format!("The longest intact replica is {}.", operator.replica(2).display());
    assert!(compared.err.contains(&verdict) && !compared.err.contains("warning"), "{compared:?}");
    operator.succeed("With a healthy replica", 0);
    operator.restart();
    operator.succeed("With a healthy replica", 1);
    assert_eq!(records(&operator.replica(0)), records(&operator.replica(2)));
}

#[test]
fn the_intact_committed_records_of_the_only_replica_are_written_back() {
    let mut operator = Operator::start(1, "0");
    operator.cluster.tool("topics trim orders --offset 1 --yes");
    operator.cluster.nodes[0].stop();
    let mut expected = records(&operator.replica(0));
    operator.damage(6);
    assert!(operator.succeed("Without a healthy replica", 0).err.contains("lost offset 8 "));
    operator.restart();
    let replay = operator.succeed("Write the records back", 0);
    assert!(
        replay.err.contains("left out 2 records that consumers") && replay.err.contains("in 1 place"),
        "{replay:?}"
    );
    assert_eq!(operator.succeed("Write the records back", 1).out, "");
    assert!(operator.reset_group().out.contains("12"));
    expected.retain(|(_, (key, ..))| !matches!(key.as_deref(), Some([_, 0 | 1 | 6])));
    let expected: Vec<_> = (12..).zip(expected.into_iter().map(|(_, content)| content)).collect();
    assert_eq!(records(&operator.replica(0)), expected);
    operator.succeed("Find the damage", 0);
}

/// Starts three nodes with replicas on nodes 0 and 1. Node 1 stops, and node 0 then gets five more records and is stopped with
/// damage in the first.
fn with_a_corrupt_leader_alone_in_the_isr() -> Operator {
    let mut operator = Operator::start(3, "0:1");
    operator.cluster.nodes[1].stop();
    let client = operator.cluster.client(0);
    (RECORDS_OF_FOLLOWER..RECORDS_OF_FOLLOWER + 5).for_each(|n| produce(&client, n));
    operator.cluster.nodes[0].stop();
    operator.damage(RECORDS_OF_FOLLOWER);
    operator
}

fn keys(dir: &Path) -> Vec<u8> {
    records(dir).into_iter().map(|(_, (key, ..))| key.unwrap()[1]).collect()
}

#[test]
fn a_replica_that_is_behind_gets_only_the_records_that_it_lacks() {
    let mut operator = with_a_corrupt_leader_alone_in_the_isr();
    operator.cluster.nodes[1].restart();
    operator.cluster.nodes[1].wait_for_status("ready");
    operator.succeed("With a replica that is behind", 0);
    operator.restart();
    (0..2).for_each(|block| drop(operator.succeed("Write the records back", block)));
    operator.reset_group();
    let expected: Vec<u8> = (0..RECORDS_OF_FOLLOWER + 5).filter(|key| *key != RECORDS_OF_FOLLOWER).collect();
    assert_eq!([keys(&operator.replica(0)), keys(&operator.replica(1))], [expected.clone(), expected]);
}

#[test]
fn a_refused_unclean_election_prints_the_commands_that_end_the_outage() {
    let mut operator = with_a_corrupt_leader_alone_in_the_isr();
    operator.succeed("Without a healthy replica", 0);
    operator.restart();
    let address = operator.cluster.address(2);
    let run = |line: &str| command_result(logbus(line.split_whitespace()).output().unwrap());

    let refused = run(&format!("partitions elect orders:0 --unclean --execute -b {address}"));
    let commands = Vec::from_iter(refused.err.split('`').filter_map(|text| text.strip_prefix("logbus ")));
    assert_eq!(commands.len(), 2, "{refused:?}");
    assert_eq!(commands[0], format!("kafka-cluster unregister --bootstrap-server {address} --id 1"));

    for command in commands {
        let result = run(command);
        assert_eq!(result.code, 0, "{command}: {result:?}");
    }
}

#[test]
fn a_partition_whose_other_broker_is_gone_continues_from_the_rescued_records() {
    let mut operator = with_a_corrupt_leader_alone_in_the_isr();
    operator.succeed("Without a healthy replica", 0);
    operator.restart();
    let refused =
        logbus(["partitions", "elect", "orders:0", "--unclean", "--yes", "-b", operator.cluster.address(2)]).output();
    assert!(command_result(refused.unwrap()).err.contains("Broker 1 is down and may have the records"));
    operator.succeed("Without a healthy replica", 1);
    (0..2).for_each(|block| drop(operator.succeed("Write the records back", block)));
    operator.reset_group();
    let is_rescued = |key: &u8| ![1, RECORDS_OF_FOLLOWER].contains(key);
    assert_eq!(keys(&operator.replica(0)), Vec::from_iter((0..RECORDS_OF_FOLLOWER + 5).filter(is_rescued)));
}
