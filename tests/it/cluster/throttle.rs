//! Replication throttles, measured by the bytes that arrive. The rate must never exceed the limit by more than 10%,
//! whatever the machine's load. The lower bound needs an idle machine, and is checked only by `make test-timing`.

use std::fs;
use std::time::{Duration, Instant};

use serde_json::json;

use crate::support::harness::{asserts_timing, wait_until};
use crate::support::local_cluster::LocalCluster;

/// Throttle rate in bytes per second.
const RATE: f64 = 10e6;
/// The data to reassign: 60 MB of values, in six partitions that one broker leads.
const RECORDS: u64 = 60_000;
const PARTITIONS: usize = 6;

fn fill(cluster: &LocalCluster, topic: &str) {
    cluster.tool(&format!("bench produce {topic} -n {RECORDS} -s 1000 --batch-records 100 --acks 1"));
}

/// Returns the size of a topic's logs on a node.
fn bytes_on(cluster: &LocalCluster, node: i32, topic: &str) -> u64 {
    let log = |p: usize| cluster.node(node).join(format!("data/{topic}-{p}/00000000000000000000.log"));
    (0..PARTITIONS).filter_map(|p| fs::metadata(log(p)).ok()).map(|meta| meta.len()).sum()
}

/// Measures how fast a node replicates a topic, starting at `from` bytes, and checks the rate against the throttle.
fn check_rate(cluster: &LocalCluster, node: i32, topic: &str, from: u64) {
    let all = bytes_on(cluster, 1, topic);
    assert!(all > 60_000_000, "{all}");
    let mut seen: Option<(Instant, u64)> = None;
    let mut arrived = from;
    let is_complete = wait_until(|| {
        arrived = bytes_on(cluster, node, topic);
        if arrived > from {
            seen.get_or_insert_with(|| (Instant::now(), arrived));
        }
        arrived == all
    });
    assert!(is_complete, "{arrived} of {all} bytes arrived");
    let (began, first) = seen.unwrap();
    let rate = (all - first) as f64 / began.elapsed().as_secs_f64();
    eprintln!("{topic}: {} bytes arrived at {rate:.0} B/s", all - first);
    assert!(all - first > 20_000_000, "the measurement started late: {first} bytes had already arrived");
    assert!(rate <= 1.1 * RATE, "{rate:.0} B/s");
    assert!(rate >= 0.9 * RATE || !asserts_timing(), "{rate:.0}");
}

#[test]
#[ignore = "slow: make test-full"]
fn a_reassignment_respects_its_throttle_and_restores_the_previous_one() {
    let cluster = LocalCluster::start(3, &[]);
    let assignment = ["1:2"; PARTITIONS].join(",");
    cluster.tool(&format!("topics create moved --assignment {assignment}"));
    fill(&cluster, "moved");
    cluster.wait_until_in_sync();
    cluster.tool("brokers throttle --rate 30MB --broker 1");
    let manual = cluster.tool("brokers throttle").out;
    let moves = (0..PARTITIONS).map(|p| json!({"topic": "moved", "partition": p, "replicas": [1, 3]}));
    let plan = json!({"version": 1, "partitions": moves.collect::<Vec<_>>()});
    let (file, undo) = (cluster.node(1).join("plan.json"), cluster.node(1).join("undo.json"));
    fs::write(&file, plan.to_string()).unwrap();
    let (file, undo) = (file.display(), undo.display());
    let begun = cluster.tool(&format!("partitions reassign apply {file} --throttle 10MB --undo {undo} --no-wait"));
    let next = format!("logbus partitions reassign status {undo}");
    assert!(begun.err.contains(&next), "{begun:?}");
    assert_ne!(cluster.tool("brokers throttle").out, manual);
    check_rate(&cluster, 3, "moved", 0);
    // The reassignment's throttle is removed when it finishes, and the manual throttle is restored.
    let status = || cluster.tool(&format!("partitions reassign status {undo} -o json")).out;
    assert!(wait_until(|| status().contains("\"partitions\": []")));
    // Each broker reports its own rate, and may apply the change after the controller has acknowledged it.
    let throttles = || cluster.tool("brokers throttle").out;
    assert!(wait_until(|| throttles() == manual), "{}", throttles());
}

#[test]
#[ignore = "slow: make test-full"]
fn a_restarted_node_catches_up_no_faster_than_the_broker_throttle() {
    let cluster = LocalCluster::start(3, &[]);
    let assignment = ["1:2:3"; PARTITIONS].join(",");
    cluster.tool(&format!("topics create missed --assignment {assignment}"));
    cluster.tool("brokers throttle --rate 10MB");
    cluster.run_ok("stop 3");
    fill(&cluster, "missed");
    cluster.run_ok("start 3");
    check_rate(&cluster, 3, "missed", 0);
    cluster.wait_until_in_sync();
    // In-sync replicas are not throttled.
    let began = Instant::now();
    cluster.tool("bench produce missed -n 30000 -s 1000 --batch-records 100 --acks all");
    eprintln!("30 MB more were copied in {:?}", began.elapsed());
    assert!(!asserts_timing() || began.elapsed() < Duration::from_secs(2));
}

#[test]
#[ignore = "slow: make test-full"]
fn removing_a_throttle_releases_followers_immediately() {
    let cluster = LocalCluster::start(3, &[]);
    cluster.tool("topics create held --assignment 1:2");
    cluster.tool("brokers throttle --rate 1");
    cluster.run_ok("stop 2");
    cluster.tool("bench produce held -n 3000 -s 1000 --batch-records 100 --acks 1");
    cluster.run_ok("start 2");
    // At this rate, the first fetch response exceeds the quota for many days.
    let log = cluster.node(2).join("data/held-0/00000000000000000000.log");
    assert!(wait_until(|| fs::metadata(&log).is_ok_and(|log| log.len() > 0)));
    cluster.tool("brokers throttle --clear");
    cluster.wait_until_in_sync();
}

#[test]
fn an_exhausted_throttle_does_not_hold_back_an_in_sync_follower_of_a_new_leader() {
    let cluster = LocalCluster::start(3, &[]);
    cluster.tool("topics create held --assignment 1:2:3 -c min.insync.replicas=2");
    cluster.tool("brokers throttle --rate 1");
    let load = cluster.load("held", 0);
    load.wait_for_more(20);
    cluster.run_ok("stop 1");
    load.wait_for_more(20);
    load.stop();
    assert_eq!(cluster.leader("held", 0), 2);
}
