//! What the status socket reports while nodes start, catch up and lose their quorum.

use std::fs;

use crate::support::node_cluster::NodeCluster;

#[test]
fn a_rolling_restart_that_waits_for_readiness_keeps_min_isr() {
    let mut cluster = NodeCluster::start(3, "min.insync.replicas=2");
    cluster.tool("topics create t --assignment 0:1:2");
    cluster.tool("configs set --topic t follower.replication.throttled.replicas=* --yes");
    for (id, leader) in [(2, 0), (1, 0), (0, 1)] {
        cluster.tool(&format!("configs set --broker {id} follower.replication.throttled.rate=1000 --yes"));
        cluster.nodes[id].stop();
        (0..8).for_each(|_| cluster.produce(leader, "t", &vec![b'x'; 900_000]));
        assert_eq!(cluster.isr(leader, "t").len(), 2);
        cluster.nodes[id].restart();
        cluster.nodes[id].wait_for_log("waiting for 1 replica to rejoin the ISR");
        assert_eq!(cluster.nodes[id].status(), "starting");
        cluster.tool(&format!("configs set --broker {id} follower.replication.throttled.rate=1000000000 --yes"));
        cluster.nodes[id].wait_for_status("ready");
        assert_eq!(cluster.isr(id, "t"), [0, 1, 2]);
    }
}

#[test]
fn a_node_without_a_quorum_is_degraded_and_a_cluster_starts_from_all_down() {
    let mut cluster = NodeCluster::start(3, "broker.session.timeout.ms=3000\nbroker.heartbeat.interval.ms=300");
    cluster.tool("topics create t --assignment 0:1");
    cluster.nodes[1].stop();
    cluster.produce(0, "t", b"only on broker 0");
    cluster.nodes[2].kill();
    cluster.nodes[0].wait_for_status("degraded");
    cluster.nodes[0].kill();

    cluster.nodes[1..].iter_mut().for_each(|node| node.restart());
    cluster.nodes[1..].iter().for_each(|node| node.wait_for_status("ready"));
    cluster.nodes[0].restart();
    cluster.nodes[0].wait_for_status("ready");
    // The election follows the broker's report of its log, which can take one more heartbeat.
    cluster.wait_for_isr("t", &[0, 1]);
    assert_eq!(cluster.client(0).read("t", 0, 1), [b"only on broker 0"]);
}

#[test]
fn a_start_that_ends_before_registration_keeps_the_clean_shutdown_marker() {
    let mut cluster = NodeCluster::start(2, "controlled.shutdown.enable=false");
    cluster.nodes.iter_mut().for_each(|node| node.stop());
    let node = &mut cluster.nodes[0];
    let (marker, config) = (node.path("data/.kafka_cleanshutdown"), fs::read_to_string(node.config()).unwrap());
    let content = fs::read(&marker).unwrap();
    node.restart();
    node.wait_for_log("opened log directory");
    node.stop();
    fs::write(node.config(), format!("{config}initial.broker.registration.timeout.ms=1000\n")).unwrap();
    node.restart();
    node.wait_for_failure("did not register within 1000 ms");
    assert_eq!(fs::read(&marker).unwrap(), content);

    fs::write(node.config(), config).unwrap();
    cluster.nodes.iter_mut().for_each(|node| node.restart());
    cluster.nodes[0].wait_for_status("ready");
    assert!(!marker.exists());
}
