//! Incidents of reassignments, leaders and replica placement.

use std::process::Stdio;

use super::frontends::{Frontends, Outcome};
use crate::support::harness::{logbus, wait_until};
use crate::support::local_cluster::LocalCluster;
use crate::support::node_cluster::NodeCluster;

pub fn a_drain_is_killed() -> Outcome {
    let cluster = LocalCluster::start(2, &[]);
    cluster.tool("topics create t --assignment 2,2,2");
    cluster.tool("bench produce t -n 30000 -s 1000");

    let mut drain = logbus("brokers drain 2 --execute --throttle 1kB --moves-per-broker 1".split(' '));
    let mut drain =
        drain.args(["-b", cluster.bootstrap()]).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let status = || cluster.try_tool("partitions reassign status --sample 0s --keep-throttle").out;
    let has_started = wait_until(|| status().contains("1 moving"));
    drain.kill().and_then(|()| drain.wait()).unwrap();
    assert!(has_started, "{}", status());
    Some(Frontends::start(cluster.bootstrap()).agree_on(&["warn reassigning", "warn plan-stopped"]))
}

pub fn a_throttled_topic_is_deleted() -> Outcome {
    let cluster = LocalCluster::start(2, &[]);
    cluster.tool("topics create t --assignment 2");
    cluster.tool("bench produce t -n 9000 -s 1000");
    cluster.tool("brokers drain 2 --execute --throttle 1kB --no-wait");
    cluster.tool("topics delete t --yes");
    Some(Frontends::start(cluster.bootstrap()).agree_on(&["warn throttle-left"]))
}

pub fn a_restarted_broker_leads_nothing() -> Outcome {
    let cluster = LocalCluster::start(2, &["auto.leader.rebalance.enable=false"]);
    cluster.tool("topics create t --assignment 2:1");
    cluster.run_ok("stop 2");
    cluster.run_ok("start 2");
    Some(Frontends::start(cluster.bootstrap()).agree_on(&["warn leader-imbalance"]))
}

pub fn both_replicas_are_in_one_rack() -> Outcome {
    let cluster = NodeCluster::with_dedicated_controllers(1, &["broker.rack=a", "broker.rack=a", "broker.rack=b"]);
    let frontends = Frontends::start(&cluster.bootstrap());
    frontends.tool("topics create t --assignment 1:2");
    Some(frontends.agree_on(&["warn single-rack"]))
}

pub fn one_partition_loses_a_replica() -> Outcome {
    let cluster = LocalCluster::start(2, &[]);
    cluster.tool("topics create t --assignment 1:2,1:2");
    cluster.tool("partitions reassign move t:1 --replicas 1 --execute");
    Some(Frontends::start(cluster.bootstrap()).agree_on(&["warn fewer-replicas"]))
}
