//! A log directory that cannot be opened at startup, or that was replaced by an empty one (KIP-858). Its replicas
//! remain the only valid copies, the broker creates no empty logs in their place, and all records are available once
//! the directory is back.

use std::fs;

use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::messages::describe_log_dirs::DescribeLogDirsRequest;

use crate::support::harness::{Broker, CommandResult, command_result, logbus, wait_until};
use crate::support::node_cluster::NodeCluster;
use crate::support::test_client::{TestClient, batch_of, code};

const PARTITIONS: i32 = 4;

/// Starts a broker with log directories `a`, which also holds the metadata log, and `b`. Topic `orders` has one record
/// in every partition.
fn start_with_two_disks() -> Broker {
    let broker = Broker::with(&["log.dirs=@HOME/a,@HOME/b", "leader.imbalance.check.interval.seconds=1"]);
    client(&broker).create("orders", PARTITIONS, &[]);
    for partition in 0..PARTITIONS {
        assert_eq!(produce(&broker, "orders", partition), ErrorCode::None);
    }
    broker
}

fn client(broker: &Broker) -> TestClient {
    TestClient::connect(&broker.bootstrap())
}

/// Returns a partition whose log is in `dir`.
fn partition_in(broker: &Broker, dir: &str) -> i32 {
    let holds = |partition: &i32| broker.path(dir).join(format!("orders-{partition}")).exists();
    (0..PARTITIONS).find(holds).unwrap()
}

fn produce(broker: &Broker, topic: &str, partition: i32) -> ErrorCode {
    code(&client(broker).produce(topic, partition, batch_of(b"one", TimestampMs::now())))
}

fn elect(broker: &Broker, words: &str) -> CommandResult {
    let command = format!("partitions elect {words} -b {}", broker.bootstrap());
    command_result(logbus(command.split_whitespace()).output().unwrap())
}

fn read(broker: &Broker, partition: i32) -> usize {
    client(broker).read("orders", partition, 1).len()
}

#[test]
fn replicas_in_a_directory_that_cannot_be_opened_return_with_the_directory() {
    let mut broker = start_with_two_disks();
    let (here, lost) = (partition_in(&broker, "a"), partition_in(&broker, "b"));
    broker.terminate();
    // Replace the lock file with a directory, which cannot be opened even by root.
    let lock = broker.path("b").join(".lock");
    fs::remove_file(&lock).unwrap();
    fs::create_dir(&lock).unwrap();

    for _ in 0..2 {
        broker.restart();
        broker.wait_for_log("the replica is offline because its log directory is not available");
        assert_eq!(read(&broker, here), 1);
        let refused = elect(&broker, "--all --unclean --dry-run");
        assert!(refused.out.contains("refused: Eligible topic partition leaders are not available."), "{refused:?}");
        assert_eq!(produce(&broker, "orders", lost), ErrorCode::NotLeaderOrFollower);
        assert!(!broker.path("a").join(format!("orders-{lost}")).exists());
        let dirs = client(&broker).send(&DescribeLogDirsRequest::default()).results;
        let offline = dirs.iter().find(|dir| dir.log_dir.ends_with("/b")).unwrap();
        assert_eq!(ErrorCode::from_code(offline.error_code), ErrorCode::KafkaStorageError);
        broker.kill();
    }
    broker.restart();
    client(&broker).create("new", 1, &[]);
    assert_eq!(produce(&broker, "new", 0), ErrorCode::None, "new replicas go to the online directory");

    broker.terminate();
    fs::remove_dir(&lock).unwrap();
    broker.restart();
    for partition in 0..PARTITIONS {
        assert_eq!(read(&broker, partition), 1, "orders-{partition}");
    }
}

#[test]
fn last_replica_on_a_replaced_disk_leads_only_after_an_unclean_election() {
    let mut broker = start_with_two_disks();
    let lost = partition_in(&broker, "b");
    broker.terminate();
    fs::rename(broker.path("b"), broker.path("away")).unwrap();
    // A broker without a config file formats new directories automatically.
    broker.restart();
    broker.wait_for_log("the last in-sync replica is offline because its log directory is missing");
    assert_eq!(produce(&broker, "orders", lost), ErrorCode::NotLeaderOrFollower);

    broker.terminate();
    fs::remove_dir_all(broker.path("b")).unwrap();
    fs::rename(broker.path("away"), broker.path("b")).unwrap();
    broker.restart();
    assert_eq!(read(&broker, lost), 1, "the record is available when the disk is back");

    broker.terminate();
    fs::remove_dir_all(broker.path("b")).unwrap();
    broker.restart();
    let preview = || elect(&broker, &format!("orders:{lost} --unclean --dry-run"));
    assert!(wait_until(|| preview().out.contains("broker 1, with an empty log")), "{:?}", preview());
    assert_eq!(preview().code, 0);
    let elected = elect(&broker, &format!("orders:{lost} --unclean --yes"));
    assert!(elected.err.contains(&format!("all records of orders-{lost} are lost")), "{elected:?}");
    assert_eq!(elected.code, 0, "{elected:?}");
    assert!(wait_until(|| produce(&broker, "orders", lost) == ErrorCode::None));
    let health = command_result(logbus(["health", "-b", &broker.bootstrap()]).output().unwrap());
    assert!(health.out.contains(&format!("orders-{lost} may have lost committed records")), "{health:?}");
    broker.kill();
    broker.restart();
    assert_eq!(read(&broker, lost), 1);
}

/// Returns a cluster in which nodes 1 and 2 replicate `orders`. Both are stopped in turn, and only 2 has the last record.
fn stopped_with_a_lagging_follower(topic_options: &str) -> NodeCluster {
    let mut cluster = NodeCluster::start(3, "");
    cluster.tool(&format!("topics create orders --assignment 2:1 {topic_options}"));
    cluster.produce(2, "orders", b"kept");
    cluster.nodes[1].stop();
    cluster.produce(2, "orders", b"lost");
    cluster.nodes[2].stop();
    cluster
}

/// Starts a stopped node with an empty disk.
fn replace_disk(cluster: &mut NodeCluster, id: usize) {
    let node = &mut cluster.nodes[id];
    fs::remove_dir_all(node.path("data")).unwrap();
    node.format(&[]);
    node.restart();
    node.wait_for_status("ready");
}

fn reports_loss(cluster: &NodeCluster) -> bool {
    let health = command_result(logbus(["health", "--sample", "0", "-b", cluster.address(0)]).output().unwrap());
    health.code == 5 && health.out.contains("orders-0 may have lost committed records")
}

#[test]
fn an_unclean_election_after_the_leaders_disk_was_replaced_is_reported_as_a_loss() {
    let mut cluster = stopped_with_a_lagging_follower("");
    cluster.nodes[1].restart();
    cluster.nodes[1].wait_for_status("ready");
    replace_disk(&mut cluster, 2);
    let elect = || logbus(["partitions", "elect", "orders:0", "--unclean", "--yes", "-b", cluster.address(0)]).output();
    assert!(wait_until(|| elect().is_ok() && cluster.isr(0, "orders").contains(&1)));
    cluster.wait_for_isr("orders", &[1, 2]);
    assert!(wait_until(|| reports_loss(&cluster)), "{}", cluster.nodes[2].log());
    assert_eq!(cluster.client(0).read("orders", 0, 1), [b"kept"]);
}

#[test]
fn a_replica_whose_directory_is_missing_reports_what_an_idle_new_leader_lacks() {
    let mut cluster = stopped_with_a_lagging_follower("--config unclean.leader.election.enable=true");
    fs::remove_dir_all(cluster.nodes[2].path("data/orders-0")).unwrap();
    cluster.nodes[1].restart();
    cluster.wait_for_isr("orders", &[1]);
    cluster.nodes[2].restart();
    cluster.wait_for_isr("orders", &[1, 2]);
    let is_reported = || cluster.nodes[2].log().contains("committed records were lost at offsets 1 to 1");
    assert!(wait_until(is_reported), "{}", cluster.nodes[2].log());
}

#[test]
fn a_leader_that_returns_without_its_disk_reports_an_automatic_unclean_election_once() {
    let mut cluster = stopped_with_a_lagging_follower("--config unclean.leader.election.enable=true");
    cluster.nodes[1].restart();
    cluster.wait_for_isr("orders", &[1]);
    replace_disk(&mut cluster, 2);
    cluster.wait_for_isr("orders", &[1, 2]);
    assert!(wait_until(|| reports_loss(&cluster)), "{}", cluster.nodes[2].log());

    // The replica was in sync when it lost its next disk, which makes it replay the same election.
    cluster.nodes[2].stop();
    replace_disk(&mut cluster, 2);
    cluster.wait_for_isr("orders", &[1, 2]);
    cluster.nodes[2].stop();
    assert!(!cluster.nodes[2].log().contains("records were lost"), "{}", cluster.nodes[2].log());
}
