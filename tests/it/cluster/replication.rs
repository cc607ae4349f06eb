//! Replication keeps its connections, and waiting for it uses up nothing that others need.

use std::fs;
use std::process::Command;
use std::thread;

use logbus_model::{ErrorCode, TimestampMs};

use crate::support::harness::wait_until;
use crate::support::node::Node;
use crate::support::node_cluster::NodeCluster;
use crate::support::test_client::{batch_of, code};

/// With these configs, no timeout ends a wait for a replica.
const NO_TIMEOUTS: &str = "replica.lag.time.max.ms=600000\nbroker.session.timeout.ms=600000";

fn signal(name: &str, node: &Node) {
    assert!(Command::new("kill").args([name, &node.pid().to_string()]).status().unwrap().success());
}

#[test]
fn writes_that_wait_for_a_follower_hold_no_request_memory() {
    const PRODUCERS: u64 = 12;
    const RECORD_BYTES: u64 = 900_000;
    let small_budget = format!("{NO_TIMEOUTS}\nqueued.max.request.bytes=4000000\nsocket.request.max.bytes=1000000");
    let cluster = NodeCluster::start(3, &small_budget);
    cluster.tool("topics create t --assignment 0:1");
    cluster.produce(0, "t", b"first");
    let segment = cluster.nodes[0].data().join("t-0/00000000000000000000.log");

    signal("-STOP", &cluster.nodes[1]);
    thread::scope(|scope| {
        let produce =
            || code(&cluster.client(0).produce("t", 0, batch_of(&vec![0; RECORD_BYTES as usize], TimestampMs::now())));
        let producers = Vec::from_iter((0..PRODUCERS).map(|_| scope.spawn(produce)));

        let are_all_appended = wait_until(|| fs::metadata(&segment).unwrap().len() > PRODUCERS * RECORD_BYTES);
        signal("-CONT", &cluster.nodes[1]);
        assert!(are_all_appended);
        for producer in producers {
            assert_eq!(producer.join().unwrap(), ErrorCode::None);
        }
    });
}

#[test]
fn a_new_partition_does_not_wait_for_the_fetch_in_flight() {
    let long_fetches = format!("{NO_TIMEOUTS}\nreplica.fetch.wait.max.ms=500000\nreplica.socket.timeout.ms=500000");
    let cluster = NodeCluster::start(2, &long_fetches);
    for topic in ["first", "second", "third"] {
        cluster.tool(&format!("topics create {topic} --assignment 0:1"));
        cluster.produce(0, topic, b"x");
        assert_eq!(cluster.isr(0, topic), [0, 1]);

        // The follower's next fetch waits, once it has the high watermark.
        assert!(wait_until(|| cluster.client(1).fetch(topic, 0, 0).high_watermark == 1));
    }
}
