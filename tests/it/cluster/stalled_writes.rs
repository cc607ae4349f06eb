//! The tools, the probes and the metrics name a broker whose writes are slow or do not complete.

use std::path::PathBuf;
use std::thread;

use logbus_model::{ErrorCode, TimestampMs};

use crate::support::harness::{Broker, CommandResult, command_result, logbus, wait_until};
use crate::support::http::{get, metric_value};
use crate::support::node::Node;
use crate::support::node_cluster::NodeCluster;
use crate::support::syscall_fault::InjectedFault;
use crate::support::test_client::{TestClient, batch_of, code};

/// The limit of the disk keeps a full test machine from failing it.
const HEALTH: &str = "health --disk 100";

/// Runs a command, and joins the lines of its output, because findings are wrapped.
fn run(bootstrap: &str, command_line: &str) -> CommandResult {
    let result = command_result(logbus(command_line.split(' ').chain(["-b", bootstrap])).output().unwrap());
    CommandResult { out: Vec::from_iter(result.out.split_whitespace()).join(" "), ..result }
}

fn segment(node: &Node) -> PathBuf {
    node.data().join("t-0/00000000000000000000.log")
}

fn produce(address: &str) -> ErrorCode {
    code(&TestClient::connect(address).produce("t", 0, batch_of(b"x", TimestampMs::now())))
}

/// Starts a broker whose topic has a record.
fn broker_with_topic() -> Broker {
    let broker = Broker::start();
    TestClient::connect(&broker.bootstrap()).create("t", 1, &[]);
    assert_eq!(produce(&broker.bootstrap()), ErrorCode::None);
    broker
}

#[test]
#[ignore = "slow: make test-full"]
fn a_hung_sync_fails_health_and_readiness_of_a_single_node_until_it_ends() {
    let broker = broker_with_topic();
    let address = broker.bootstrap();
    let dir = broker.data().display().to_string();

    let Some(fault) = InjectedFault::hang("a hung sync", broker.pid(), "fdatasync", &segment(&broker)) else { return };
    // The request may time out.
    let producer = thread::spawn(move || produce(&address));
    assert!(wait_until(|| get(&broker, "/readyz").status == 503));
    assert!(metric_value(&broker, "logbus_log_dir_oldest_write_age_seconds{dir=") >= 5.0);

    let health = run(&broker.bootstrap(), HEALTH);
    assert_eq!(health.code, 5, "{health:?}");
    assert!(health.out.contains(&format!("has a stalled disk: a write to {dir} ")), "{health:?}");
    let dirs = run(&broker.bootstrap(), "brokers log-dirs");
    assert!(dirs.out.contains("stalled for"), "{dirs:?}");

    drop(fault);
    producer.join().unwrap();
    assert!(wait_until(|| get(&broker, "/readyz").status == 200));
    assert!(wait_until(|| run(&broker.bootstrap(), HEALTH).code == 0));
}

#[test]
#[ignore = "slow: make test-full"]
fn a_hung_disk_without_traffic_is_not_ready() {
    let broker = Broker::start();
    let probe = broker.data().join("logbus-disk-probe");

    let Some(_fault) = InjectedFault::hang("an idle disk", broker.pid(), "fdatasync", &probe) else { return };
    assert!(wait_until(|| get(&broker, "/readyz").status == 503));
    assert_eq!(run(&broker.bootstrap(), HEALTH).code, 5);
}

#[test]
fn slow_syncs_are_counted_and_logged_with_their_directory() {
    let broker = broker_with_topic();
    let slow_writes = || metric_value(&broker, "logbus_log_dir_slow_writes_total{dir=");
    let before = slow_writes();

    let Some(_fault) = InjectedFault::slow("slow syncs", broker.pid(), "fdatasync", &segment(&broker)) else { return };
    for _ in 0..4 {
        assert_eq!(produce(&broker.bootstrap()), ErrorCode::None);
    }

    assert!(slow_writes() >= before + 4.0);
    let log = broker.wait_for_log("operation=sync");
    let line = log.lines().find(|line| line.contains("operation=sync")).unwrap();
    assert!(line.contains("are slow") && line.contains(&broker.data().display().to_string()), "{line}");
}

#[test]
fn isr_and_health_name_a_demotion_as_the_only_cause() {
    let cluster = NodeCluster::start(3, "replica.lag.time.max.ms=600000");
    let sick = &cluster.nodes[2];
    cluster.tool("topics create t --assignment 0:1:2");
    cluster.produce(0, "t", b"first");

    let Some(_fault) = InjectedFault::hang("a demotion", sick.pid(), "fdatasync", &segment(sick)) else { return };
    cluster.produce(0, "t", b"second");
    cluster.wait_for_isr("t", &[0, 1]);
    sick.wait_for_status("degraded");

    let cause = format!("broker 2 is demoted, because writes to {} stopped completing", sick.data().display());
    assert!(wait_until(|| run(cluster.address(0), "isr -o wide").out.contains(&cause)));
    assert!(run(cluster.address(0), "isr -o json").out.contains("\"demoted\""));
    assert!(run(cluster.address(0), "brokers log-dirs 2").out.contains(", demoted"));

    let health = run(cluster.address(0), HEALTH);
    assert_eq!(health.code, 5, "{health:?}");
    assert!(health.out.contains(&cause), "{health:?}");
    assert!(!health.out.contains("stalled disk") && !health.out.contains("restore the connection"), "{health:?}");
}

#[test]
#[ignore = "slow: make test-full"]
fn health_names_the_disk_of_a_broker_that_has_closed_its_connections() {
    let cluster = NodeCluster::start(3, "broker.session.timeout.ms=600000");
    let sick = &cluster.nodes[2];
    cluster.tool("topics create t --assignment 0:1:2");

    let probe = sick.data().join("logbus-disk-probe");
    let Some(_fault) = InjectedFault::hang("a withdrawal", sick.pid(), "fdatasync", &probe) else { return };
    sick.wait_for_log("closing all connections");
    cluster.wait_for_isr("t", &[0, 1]);

    let health = run(cluster.address(0), HEALTH);
    assert!(health.out.contains("broker 2 is demoted") && health.out.contains("check the disk"), "{health:?}");
    assert!(!health.out.contains("network"), "{health:?}");
}
