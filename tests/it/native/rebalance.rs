//! Balancing leaders, and draining a broker from `top`.

use serde_json::Value;

use crate::support::harness::{logbus, run_with_stdin, wait_until};
use crate::support::local_cluster::LocalCluster;
use crate::support::terminal::Terminal;

/// Returns a column of `brokers list`.
fn per_broker(cluster: &LocalCluster, field: &str) -> Vec<u64> {
    let document: Value = serde_json::from_str(&cluster.tool("brokers list -o json").out).unwrap();
    document["data"]["brokers"].as_array().unwrap().iter().map(|broker| broker[field].as_u64().unwrap()).collect()
}

#[test]
fn balancing_leaders_elects_them_and_copies_nothing() {
    let cluster = LocalCluster::start(3, &["auto.leader.rebalance.enable=false"]);
    cluster.tool("topics create clicks --assignment 1:2,1:2,1:2,1:2,1:2,1:2 -c min.insync.replicas=2");
    cluster.wait_until_in_sync();
    let ran = cluster.tool("brokers rebalance --leaders --execute");
    assert!(ran.out.contains("0 replicas to copy") && ran.out.contains("3 partitions got a new leader"), "{}", ran.out);
    assert!(ran.err.contains("broker 3 has too few in-sync replicas"), "{}", ran.err);
    assert!(wait_until(|| per_broker(&cluster, "leaders") == [3, 3, 0]));
    assert_eq!(per_broker(&cluster, "replicas"), [6, 6, 0]);

    cluster.tool("brokers rebalance --leaders --replicas --execute");
    assert!(wait_until(|| per_broker(&cluster, "leaders") == [2, 2, 2]));

    let shrinking = cluster.tool("topics alter clicks --replication-factor 1 --dry-run");
    assert!(shrinking.err.contains("min.insync.replicas=2, replication factor 1"), "{}", shrinking.err);
}

#[test]
fn a_drain_from_top_is_throttled_until_it_ends() {
    let cluster = LocalCluster::start(3, &[]);
    cluster.tool("topics create orders --assignment 3");
    let records = format!("{}\n", "x".repeat(1000)).repeat(5_000);
    assert_eq!(run_with_stdin(&mut logbus(["produce", "orders", "-b", cluster.bootstrap()]), &records).code, 0);
    let undo = tempfile::tempdir().unwrap();
    let args = ["top", "-s", "brokers", "--throttle", "1", "-b", cluster.bootstrap()];
    let Some(top) = Terminal::run("draining from top", &args, undo.path()) else { return };
    top.wait_for_text("1 partition in sync");
    top.type_text("G");
    top.wait_for_text("▸ 3");
    top.type_text("ad");
    top.wait_for_text("brokers drain 3 --throttle 1B --execute");
    top.type_text("y");
    top.wait_for_text("draining broker 3");
    let is_throttled = || cluster.tool("configs describe --broker 3").out.contains("leader.replication.throttled.rate");
    assert!(wait_until(is_throttled));

    // Without its list of throttled followers and with a high rate, the copy finishes.
    cluster.tool("configs unset --topic orders follower.replication.throttled.replicas");
    cluster.tool("configs set --broker 3 leader.replication.throttled.rate=1000000000");
    assert!(wait_until(|| !is_throttled()), "top removes the throttle");
    assert!(wait_until(|| per_broker(&cluster, "replicas")[2] == 0));
}
