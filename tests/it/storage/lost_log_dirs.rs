//! A log directory that cannot be opened at startup, or that was replaced by an empty one (KIP-858). Its replicas
//! remain the only valid copies, the broker creates no empty logs in their place, and all records are available once
//! the directory is back.

use std::fs;
use std::path::PathBuf;

use logbus::model::{ErrorCode, TimestampMs};
use logbus::wire::messages::describe_log_dirs::DescribeLogDirsRequest;

use crate::support::harness::{Broker, CommandResult, command_result, logbus, wait_until};
use crate::support::node::CLUSTER;
use crate::support::node_cluster::NodeCluster;
use crate::support::test_client::{TestClient, batch_of, code};

const PARTITIONS: i32 = 4;

/// A broker with log directories `a`, which also holds the metadata log, and `b`. Topic `orders` has one record in
/// every partition.
struct JbodBroker {
    broker: Broker,
    root: tempfile::TempDir,
}

impl JbodBroker {
    fn start() -> JbodBroker {
        let root = tempfile::tempdir().unwrap();
        let log_dirs = format!("log.dirs={0}/a,{0}/b", root.path().display());
        let broker = Broker::with(&[&log_dirs, "leader.imbalance.check.interval.seconds=1"]);
        let jbod = JbodBroker { broker, root };
        let client = jbod.client();
        client.create("orders", PARTITIONS, &[]);
        for partition in 0..PARTITIONS {
            assert_eq!(jbod.produce("orders", partition), ErrorCode::None);
        }
        jbod
    }

    fn client(&self) -> TestClient {
        TestClient::connect(&self.broker.bootstrap())
    }

    fn dir(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    /// Returns a partition whose log is in `dir`.
    fn partition_in(&self, dir: &str) -> i32 {
        let holds = |partition: &i32| self.dir(dir).join(format!("orders-{partition}")).exists();
        (0..PARTITIONS).find(holds).unwrap()
    }

    fn produce(&self, topic: &str, partition: i32) -> ErrorCode {
        code(&self.client().produce(topic, partition, batch_of(b"one", TimestampMs::now())))
    }

    fn elect(&self, words: &str) -> CommandResult {
        let command = format!("partitions elect {words} -b {}", self.broker.bootstrap());
        command_result(logbus(command.split_whitespace()).output().unwrap())
    }

    fn read(&self, partition: i32) -> usize {
        self.client().read("orders", partition, 1).len()
    }
}

#[test]
fn replicas_in_a_directory_that_cannot_be_opened_return_with_the_directory() {
    let mut jbod = JbodBroker::start();
    let (here, lost) = (jbod.partition_in("a"), jbod.partition_in("b"));
    jbod.broker.terminate();
    // Replace the lock file with a directory, which cannot be opened even by root.
    let lock = jbod.dir("b").join(".lock");
    fs::remove_file(&lock).unwrap();
    fs::create_dir(&lock).unwrap();

    for _ in 0..2 {
        jbod.broker.restart();
        jbod.broker.wait_for_log("the replica is offline because its log directory is not available");
        assert_eq!(jbod.read(here), 1);
        let refused = jbod.elect("--all --unclean --dry-run");
        assert!(refused.out.contains("refused: Eligible topic partition leaders are not available."), "{refused:?}");
        assert_eq!(jbod.produce("orders", lost), ErrorCode::NotLeaderOrFollower);
        assert!(!jbod.dir("a").join(format!("orders-{lost}")).exists());
        let dirs = jbod.client().send(&DescribeLogDirsRequest::default()).results;
        let offline = dirs.iter().find(|dir| dir.log_dir.ends_with("/b")).unwrap();
        assert_eq!(ErrorCode::from_code(offline.error_code), ErrorCode::KafkaStorageError);
        jbod.broker.kill();
    }
    jbod.broker.restart();
    jbod.client().create("new", 1, &[]);
    assert_eq!(jbod.produce("new", 0), ErrorCode::None, "new replicas go to the online directory");

    jbod.broker.terminate();
    fs::remove_dir(&lock).unwrap();
    jbod.broker.restart();
    for partition in 0..PARTITIONS {
        assert_eq!(jbod.read(partition), 1, "orders-{partition}");
    }
}

#[test]
fn last_replica_on_a_replaced_disk_leads_only_after_an_unclean_election() {
    let mut jbod = JbodBroker::start();
    let lost = jbod.partition_in("b");
    jbod.broker.terminate();
    fs::rename(jbod.dir("b"), jbod.dir("away")).unwrap();
    // A broker without a config file formats new directories automatically.
    jbod.broker.restart();
    jbod.broker.wait_for_log("the last in-sync replica is offline because its log directory is missing");
    assert_eq!(jbod.produce("orders", lost), ErrorCode::NotLeaderOrFollower);

    jbod.broker.terminate();
    fs::remove_dir_all(jbod.dir("b")).unwrap();
    fs::rename(jbod.dir("away"), jbod.dir("b")).unwrap();
    jbod.broker.restart();
    assert_eq!(jbod.read(lost), 1, "the record is available when the disk is back");

    jbod.broker.terminate();
    fs::remove_dir_all(jbod.dir("b")).unwrap();
    jbod.broker.restart();
    let preview = || jbod.elect(&format!("orders:{lost} --unclean --dry-run"));
    assert!(wait_until(|| preview().out.contains("broker 1, with an empty log")), "{:?}", preview());
    assert_eq!(preview().code, 0);
    let elected = jbod.elect(&format!("orders:{lost} --unclean --yes"));
    assert!(elected.err.contains(&format!("all records of orders-{lost} are lost")), "{elected:?}");
    assert_eq!(elected.code, 0, "{elected:?}");
    assert!(wait_until(|| jbod.produce("orders", lost) == ErrorCode::None));
    let health = command_result(logbus(["health", "-b", &jbod.broker.bootstrap()]).output().unwrap());
    assert!(health.out.contains(&format!("orders-{lost} may have lost committed records")), "{health:?}");
    jbod.broker.kill();
    jbod.broker.restart();
    assert_eq!(jbod.read(lost), 1);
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
    let mut format = logbus(["kafka-storage", "format", "--cluster-id", CLUSTER, "--config"]);
    assert!(format.arg(node.config()).output().unwrap().status.success());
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
