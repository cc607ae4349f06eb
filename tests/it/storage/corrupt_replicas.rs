//! Corrupt logs on a real broker: clients never receive corrupt data. If other replicas have the records, they serve
//! them and the broker fetches them again. Otherwise the broker serves the remaining records and logs the corrupt
//! range.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::batch::BatchHeader;
use logbus_wire::messages::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use logbus_wire::messages::find_coordinator::FindCoordinatorRequest;

use crate::support::harness::{Broker, logbus, wait_until};
use crate::support::local_cluster::LocalCluster;
use crate::support::node_cluster::NodeCluster;
use crate::support::test_client::{TestClient, batch_of, code};

const SESSION: &[&str] = &["broker.session.timeout.ms=3000", "broker.heartbeat.interval.ms=500"];

/// Returns a partition's `.log` files, sorted by offset.
fn segments(partition: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(partition).unwrap().map(|entry| entry.unwrap().path());
    let mut found: Vec<_> = entries.filter(|path| path.extension().is_some_and(|kind| kind == "log")).collect();
    found.sort();
    found
}

/// Returns the position of each batch in a segment.
fn batch_positions(segment: &Path) -> Vec<usize> {
    let bytes = fs::read(segment).unwrap();
    let mut positions = Vec::new();
    let mut at = 0;
    while let Ok(header) = BatchHeader::parse(&bytes[at..]) {
        positions.push(at);
        at += header.size_in_bytes();
    }
    positions
}

fn flip(path: &Path, byte: usize, bit: u8) {
    let mut bytes = fs::read(path).unwrap();
    bytes[byte] ^= 1 << bit;
    fs::write(path, bytes).unwrap();
}

#[test]
fn single_broker_logs_corrupt_batches_and_serves_the_rest() {
    let mut broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("orders", 1, &["index.interval.bytes=250"]);
    for n in 0..40 {
        let batch = batch_of(format!("{n:0200}").as_bytes(), TimestampMs::now());
        assert_eq!(code(&client.produce("orders", 0, batch)), ErrorCode::None);
    }
    broker.terminate();
    let segment = segments(&broker.data().join("orders-0")).remove(0);
    let positions = batch_positions(&segment);
    // Corrupt the values of two batches and the base offset of a third, which the CRC does not cover.
    flip(&segment, positions[7] + 100, 3);
    flip(&segment, positions[20] + 130, 0);
    flip(&segment, positions[30] + 7, 5);
    broker.restart();

    let client = TestClient::connect(&broker.bootstrap());
    let refused: Vec<i64> = (0..40)
        .filter(|n| match ErrorCode::from_code(client.fetch_at_most("orders", 0, *n, 1).error_code) {
            ErrorCode::None => false,
            ErrorCode::CorruptMessage => true,
            other => panic!("offset {n}: {other:?}"),
        })
        .collect();
    for damaged in [7, 20, 30] {
        assert!(refused.contains(&damaged), "{refused:?}");
    }
    assert!(refused.len() <= 5, "the rest is served: {refused:?}");
    let log = broker.wait_for_log("the log is corrupt");
    for position in [positions[7], positions[20]] {
        assert!(log.contains("orders-0/00000000000000000000.log"), "{log}");
        assert!(log.contains(&format!("invalid batch at position {position}: ")), "position {position}:\n{log}");
    }
    assert_eq!(code(&client.produce("orders", 0, batch_of(b"more", TimestampMs::now()))), ErrorCode::None);
    let health = logbus(["health", "--sample", "0", "-o", "json", "-b", &broker.bootstrap()]).output().unwrap();
    assert!(!health.status.success() && String::from_utf8_lossy(&health.stdout).contains("segment-corrupt:orders-0"));
}

/// Changes `amount=100` to `amount=900` in a segment, with an ordinary write.
fn change_amount(segment: &Path) {
    let position = fs::read(segment).unwrap().windows(10).position(|bytes| bytes == b"amount=100").unwrap();
    fs::File::options().write(true).open(segment).unwrap().write_all_at(b"9", position as u64 + 7).unwrap();
}

#[test]
fn a_batch_that_changes_under_a_running_broker_is_not_served() {
    let broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("payments", 1, &[]);
    assert_eq!(code(&client.produce("payments", 0, batch_of(b"amount=100", TimestampMs::now()))), ErrorCode::None);
    assert_eq!(client.read("payments", 0, 1), [b"amount=100"]);

    change_amount(&segments(&broker.data().join("payments-0"))[0]);

    // A batch is not verified in the first two seconds after its append.
    assert!(wait_until(|| client.fetch("payments", 0, 0).error_code == ErrorCode::CorruptMessage.code()));
    assert!(client.fetch("payments", 0, 0).records.is_none_or(|records| records.is_empty()));
    broker.wait_for_log("the log is corrupt");
}

#[test]
fn a_large_response_stops_before_a_corrupt_batch_and_the_next_fetch_gets_the_valid_ones() {
    let mut broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("payments", 1, &[]);
    for value in [vec![b'x'; 200_000], b"amount=100".to_vec()] {
        assert_eq!(code(&client.produce("payments", 0, batch_of(&value, TimestampMs::now()))), ErrorCode::None);
    }
    // The restart ends the time in which the records are not verified.
    broker.terminate();
    broker.restart();
    let client = TestClient::connect(&broker.bootstrap());
    assert_eq!(client.read("payments", 0, 2).len(), 2);

    let segment = segments(&broker.data().join("payments-0")).remove(0);
    change_amount(&segment);

    let partitions = vec![FetchPartition { partition_max_bytes: 1 << 20, ..FetchPartition::default() }];
    let topics = vec![FetchTopic { topic: "payments".to_owned(), partitions, ..FetchTopic::default() }];
    assert!(client.try_send(&FetchRequest { topics, ..FetchRequest::default() }).is_err());
    broker.wait_for_log("the log is corrupt");

    let client = TestClient::connect(&broker.bootstrap());
    assert_eq!(client.fetch("payments", 0, 0).records.unwrap().len(), batch_positions(&segment)[1]);
    assert_eq!(client.fetch("payments", 0, 1).error_code, ErrorCode::CorruptMessage.code());
}

/// Returns a killed broker whose only partition has 20 records, and the partition's segment.
fn killed_with_20_records() -> (Broker, PathBuf) {
    let mut broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("orders", 1, &[]);
    for n in 0..20 {
        let batch = batch_of(format!("{n:0200}").as_bytes(), TimestampMs::now());
        assert_eq!(code(&client.produce("orders", 0, batch)), ErrorCode::None);
    }
    broker.kill();
    let segment = segments(&broker.data().join("orders-0")).remove(0);
    (broker, segment)
}

#[test]
fn a_log_that_cannot_be_opened_is_a_finding_and_an_unclean_election_serves_its_valid_start() {
    let (mut broker, segment) = killed_with_20_records();
    flip(&segment, batch_positions(&segment)[7] + 100, 3);
    broker.restart();
    let run = |line: &str| {
        let output = logbus(line.split(' ')).args(["-b", &broker.bootstrap()]).output().unwrap();
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    assert!(wait_until(|| run("health --sample 0 -o json").contains("segment-corrupt:orders-0")));
    assert!(wait_until(|| run("partitions elect orders:0 --unclean --yes").contains("new leader")));
    broker.wait_for_log("reopened the log");
    // The broker logs that just before the partition is online.
    let offsets = || logbus(["offsets", "get", "orders", "-b", &broker.bootstrap()]).output().unwrap();
    assert!(wait_until(|| offsets().status.success()));
    assert_eq!(TestClient::connect(&broker.bootstrap()).read("orders", 0, 7).len(), 7);
    assert!(wait_until(|| run("health --sample 0 -o json").contains("records-lost:orders-0")));
}

#[test]
fn recovery_does_not_truncate_valid_batches_after_a_corrupt_one() {
    let (mut broker, segment) = killed_with_20_records();
    let positions = batch_positions(&segment);
    let size = fs::metadata(&segment).unwrap().len();
    flip(&segment, positions[7] + 100, 3);
    broker.restart();
    let log = broker.wait_for_log("valid batches follow");
    assert!(log.contains(&format!("invalid batch at position {}, offset 7 (", positions[7])), "{log}");
    assert_eq!(fs::metadata(&segment).unwrap().len(), size, "nothing is truncated");
    // Once the bit is restored, all records are readable.
    broker.kill();
    flip(&segment, positions[7] + 100, 3);
    broker.restart();
    assert_eq!(TestClient::connect(&broker.bootstrap()).read("orders", 0, 20).len(), 20);
}

/// Starts three brokers, replicates some records to all of them, and then stops or kills broker 1.
fn cluster_with_broker_1_down(action: &str) -> (LocalCluster, PathBuf, u64) {
    let cluster = LocalCluster::start(3, SESSION);
    cluster.tool("topics create clicks --assignment 1:2:3");
    cluster.wait_until_in_sync();
    let load = cluster.load("clicks", 0);
    load.wait_for_more(60);
    let records = load.stop().records;
    cluster.run_ok(&format!("{action} 1"));
    let partition = cluster.node(1).join("data/clicks-0");
    (cluster, partition, records)
}

/// Returns whether broker 1 has the same bytes as broker 2.
fn is_repaired(cluster: &LocalCluster) -> bool {
    let contents =
        |id: i32| segments(&cluster.node(id).join("data/clicks-0")).iter().flat_map(fs::read).collect::<Vec<_>>();
    contents(1).concat() == contents(2).concat()
}

#[test]
fn leader_with_a_corrupt_log_resigns_and_fetches_the_records_again() {
    let (cluster, partition, records) = cluster_with_broker_1_down("stop");
    let logs = segments(&partition);
    let positions = batch_positions(&logs[0]);
    flip(&logs[0], positions[positions.len() / 2] + 70, 2);
    cluster.run_ok("start");
    cluster.wait_until_in_sync();
    cluster.tool("partitions elect clicks:0");
    assert!(wait_until(|| cluster.leader("clicks", 0) == 1));
    // A read ends when it gets no records for a moment, which can happen while another replica takes over.
    assert!(wait_until(|| cluster.read("clicks", 0).into_iter().eq(0..records)));
    let log = || fs::read_to_string(cluster.node(1).join("broker.log")).unwrap();
    assert!(wait_until(|| log().contains("they will be fetched from the leader again")), "{}", log());
    cluster.wait_until_in_sync();
    assert!(wait_until(|| is_repaired(&cluster)), "{}", log());
    cluster.tool("partitions elect clicks:0");
    assert!(wait_until(|| cluster.leader("clicks", 0) == 1));
    assert_eq!(cluster.read("clicks", 0), (0..records).collect::<Vec<_>>());
}

#[test]
#[ignore = "slow: make test-full"]
fn replica_with_an_unreadable_log_or_an_impossible_leader_epoch_is_restored_from_the_others() {
    // Corrupt either the length of a batch after the last index entry, so that a scan cannot find the log end, or the
    // leader epoch of the last batch, so that the leader does not know that epoch.
    for (action, from_the_end, byte) in [("stop", 2, 9), ("kill", 2, 9), ("kill", 1, 13)] {
        let (cluster, partition, records) = cluster_with_broker_1_down(action);
        let last = segments(&partition).pop().unwrap();
        let positions = batch_positions(&last);
        flip(&last, positions[positions.len() - from_the_end] + byte, 6);
        cluster.run_ok("start");
        cluster.wait_until_in_sync();
        assert!(wait_until(|| is_repaired(&cluster)), "after {action}, byte {byte}");
        cluster.tool("partitions elect clicks:0");
        assert!(wait_until(|| cluster.leader("clicks", 0) == 1));
        assert_eq!(cluster.read("clicks", 0), (0..records).collect::<Vec<_>>(), "after {action}");
    }
}

/// Flips a bit in the last batch of a running node's first segment, lets `read` find it, and waits until that node has the
/// intact bytes again.
fn assert_repaired_after(cluster: &NodeCluster, node: usize, partition: &str, read: impl FnOnce()) {
    let replica = || ["data", "more"].map(|dir| cluster.nodes[node].path(dir).join(partition));
    let segment = segments(replica().iter().find(|dir| dir.is_dir()).unwrap()).remove(0);
    let last = fs::metadata(&segment).unwrap().len() - 2;
    let file = fs::File::options().read(true).write(true).open(&segment).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, last).and_then(|()| file.write_all_at(&[byte[0] ^ 1], last)).unwrap();
    read();
    cluster.nodes[node].wait_for_log("they will be fetched from the leader again");
    let is_intact = |dir: &PathBuf| logbus(["dump-log"]).arg(dir).output().unwrap().status.success();
    let topic = partition.strip_suffix("-0").unwrap();
    assert!(wait_until(|| cluster.isr(0, topic).contains(&(node as i32)) && replica().iter().any(is_intact)));
}

#[test]
fn the_cleaner_and_a_move_each_start_the_repair_of_what_they_cannot_read() {
    let cluster = NodeCluster::start(3, "log.dirs=@HOME/data,@HOME/more\nlog.cleaner.backoff.ms=100");
    for topic in ["cleaned", "moved"] {
        cluster.tool(&format!("topics create {topic} --assignment 0:1:2 --config segment.bytes=1048576"));
        (0..3).for_each(|_| cluster.produce(0, topic, &[b'x'; 600_000]));
    }

    assert_repaired_after(&cluster, 1, "cleaned-0", || {
        cluster.tool("configs set --topic cleaned cleanup.policy=compact --yes")
    });
    let is_cleaned = |line: &str| line.contains("log compacted") && line.contains("cleaned-0");
    assert!(wait_until(|| cluster.nodes[1].log().lines().any(is_cleaned)), "the repair ends the uncleanable mark");

    let target =
        ["data", "more"].map(|dir| cluster.nodes[2].path(dir)).into_iter().find(|dir| !dir.join("moved-0").exists());
    assert_repaired_after(&cluster, 2, "moved-0", || {
        let topics = vec![AlterReplicaLogDirTopic { name: "moved".to_owned(), partitions: vec![0] }];
        let dirs = vec![AlterReplicaLogDir { path: target.unwrap().display().to_string(), topics }];
        cluster.client(2).send(&AlterReplicaLogDirsRequest { dirs });
    });
}

#[test]
fn a_new_replica_that_rejects_a_batch_makes_its_leader_repair_it() {
    let cluster = NodeCluster::start(3, "replica.fetch.backoff.ms=100");
    cluster.tool("topics create orders --assignment 0:1");
    let values = [b"a", b"b", b"c"];
    values.iter().for_each(|value| cluster.produce(0, "orders", *value));
    assert_repaired_after(&cluster, 0, "orders-0", || {
        cluster.tool("partitions reassign move orders:0 --replicas 0,1,2 --execute --no-wait")
    });
    cluster.wait_for_isr("orders", &[0, 1, 2]);
    assert_eq!(cluster.client(0).read("orders", 0, values.len()), values);
}

#[test]
fn a_repair_waits_until_the_isr_can_spare_the_replica() {
    const TRUNCATED: &str = "they will be fetched from the leader again";

    let mut cluster = NodeCluster::start(3, "replica.fetch.backoff.ms=100");
    cluster.tool("topics create orders --assignment 0:1:2 --config min.insync.replicas=2");
    let values = [[b'a'; 5_000], [b'b'; 5_000], [b'c'; 5_000]];
    values.iter().for_each(|value| cluster.produce(0, "orders", value));

    // The restart ends the time in which the records are not verified.
    cluster.nodes[0].stop();
    let replicas = [0, 1, 2].map(|node| cluster.nodes[node].path("data/orders-0"));
    flip(&segments(&replicas[0])[0], 100, 3);
    cluster.nodes[0].restart();
    cluster.nodes[0].wait_for_status("ready");
    cluster.wait_for_isr("orders", &[0, 1, 2]);
    cluster.tool("partitions elect orders:0");

    // Node 2 will need the damaged batch too.
    cluster.nodes[2].stop();
    cluster.wait_for_isr("orders", &[0, 1]);
    fs::remove_dir_all(&replicas[2]).unwrap();
    cluster.produce(0, "orders", b"before");

    // The intact replica takes over, and the damaged one keeps the partition writable.
    assert_eq!(cluster.client(1).read("orders", 0, values.len())[..values.len()], values);
    cluster.nodes[0].wait_for_log("postponing the repair");
    cluster.produce(1, "orders", b"meanwhile");
    assert!(!cluster.nodes[0].log().contains(TRUNCATED));

    let health = logbus(["health", "--sample", "0", "-o", "json", "-b", cluster.address(1)]).output().unwrap();
    assert!(!health.status.success() && String::from_utf8_lossy(&health.stdout).contains("segment-corrupt:orders-0"));

    cluster.nodes[2].restart();
    cluster.nodes[0].wait_for_log(TRUNCATED);
    cluster.wait_for_isr("orders", &[0, 1, 2]);
    let bytes = |node: usize| segments(&replicas[node]).iter().flat_map(fs::read).collect::<Vec<_>>().concat();
    assert!(wait_until(|| bytes(0) == bytes(1)));
}

#[test]
fn a_coordinator_with_a_corrupt_log_hands_its_groups_over() {
    let cluster = NodeCluster::start(3, "offsets.topic.num.partitions=1\noffsets.topic.replication.factor=3");
    cluster.tool("topics create orders --assignment 0");
    (0..3).for_each(|_| cluster.produce(0, "orders", b"x"));
    cluster.tool("groups reset-offsets billing --topic orders --to-offset 2 --create --execute");
    cluster.wait_for_isr("__consumer_offsets", &[0, 1, 2]);
    let find = FindCoordinatorRequest { coordinator_keys: vec!["billing".to_owned()], ..Default::default() };
    let leader = cluster.client(0).send(&find).coordinators[0].node_id;
    let [next, last] = [(leader + 1) % 3, (leader + 2) % 3];
    assert_repaired_after(&cluster, next as usize, "__consumer_offsets-0", || {
        let replicas = format!("{next},{leader},{last}");
        cluster.tool(&format!("partitions reassign move __consumer_offsets:0 --replicas {replicas} --execute"));
        // The election may not last until the command has verified it.
        let _ = logbus(["partitions", "elect", "__consumer_offsets:0", "--timeout", "3s", "-b", cluster.address(0)])
            .output();
    });
    let describe =
        || logbus(["groups", "describe", "billing", "-o", "json", "-b", cluster.address(0)]).output().unwrap();
    assert!(wait_until(|| String::from_utf8_lossy(&describe().stdout).contains("\"lag\": 1")), "{:?}", describe());
}

#[test]
fn a_follower_whose_last_batch_claims_later_offsets_fetches_it_again() {
    let mut cluster = NodeCluster::start(3, "");
    // The last bytes of the base offset and of the last offset delta.
    let topics = [("base", 7), ("delta", 26)];
    for (topic, _) in topics {
        cluster.tool(&format!("topics create {topic} --assignment 1:2"));
        (0..2).for_each(|_| cluster.produce(1, topic, b"value"));
    }
    cluster.nodes[2].stop();
    let replica =
        |cluster: &NodeCluster, node: usize, topic| segments(&cluster.nodes[node].path(&format!("data/{topic}-0")));
    for (topic, byte) in topics {
        let segment = replica(&cluster, 2, topic).remove(0);
        flip(&segment, batch_positions(&segment)[1] + byte, 2);
    }
    cluster.nodes[2].restart();
    for (topic, _) in topics {
        let bytes = |node| replica(&cluster, node, topic).iter().flat_map(fs::read).collect::<Vec<_>>().concat();
        assert!(wait_until(|| bytes(2) == bytes(1)), "{topic}: {}", cluster.nodes[2].log());
    }
}
