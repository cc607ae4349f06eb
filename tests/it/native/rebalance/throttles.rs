//! The throttles of plans, beside those that an operator or Kafka's tool has set.

use crate::support::harness::{logbus, run_with_stdin, wait_until};
use crate::support::local_cluster::LocalCluster;

/// Its topic is large enough that a throttle of 1 kB/s stalls it.
const START_STALLED_MOVE: &str = "partitions reassign move orders:0 --replicas 1 --execute --throttle 1kB --no-wait";

/// Starts two brokers with a topic `orders` on broker 2.
fn with_orders(configs: &[&str]) -> LocalCluster {
    let cluster = LocalCluster::start(2, configs);
    cluster.tool("topics create orders --assignment 2");
    cluster.tool("bench produce orders -n 9000 -s 1000");
    cluster
}

fn is_unthrottled(cluster: &LocalCluster) -> bool {
    wait_until(|| cluster.tool("brokers throttle").out == "No throttle is set.\n")
}

#[test]
fn a_preview_lists_its_moves_and_a_rate_applies_to_a_plan_or_else_to_all_topics() {
    let cluster = with_orders(&[]);
    let preview = cluster.tool("brokers drain 2").out;
    assert!(preview.lines().nth(1).unwrap().starts_with("orders"), "{preview}");

    cluster.tool(START_STALLED_MOVE);
    assert!(cluster.tool("brokers throttle --rate 2kB").out.contains("set the throttle of the plan"));
    cluster.tool("partitions reassign cancel --yes");
    assert!(is_unthrottled(&cluster));
    assert!(cluster.tool("brokers throttle --rate 5MB").out.contains("throttled replication of 1 topic"));
}

#[test]
fn the_throttles_of_kafkas_tool_are_not_taken_for_a_plan() {
    let (cluster, file) = (with_orders(&[]), tempfile::NamedTempFile::new().unwrap());
    let execute = |broker: i32, rate: &str| {
        let moves =
            format!(r#"{{"version":1,"partitions":[{{"topic":"orders","partition":0,"replicas":[{broker}]}}]}}"#);
        std::fs::write(&file, moves).unwrap();
        let mut tool = logbus(["kafka-reassign-partitions", "--execute", "--throttle", rate, "--bootstrap-server"]);
        tool.arg(cluster.bootstrap()).arg("--reassignment-json-file").arg(file.path());
        assert_eq!(run_with_stdin(&mut tool, "").code, 0);
    };

    execute(1, "1000");
    cluster.tool("partitions reassign cancel --yes");
    assert!(is_unthrottled(&cluster));

    execute(1, "900000000");
    cluster.tool("wait --until no-moves --timeout 1m");
    cluster.tool("partitions reassign status");
    assert!(is_unthrottled(&cluster));
}

/// An operator has Describe on all topics, AlterConfigs for a throttle, and often Read.
#[test]
fn an_operator_without_acls_for_the_plan_topic_works_beside_a_colleagues_plan() {
    for operation in ["describe", "read"] {
        let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        let cluster = with_orders(&[authorizer, "allow.everyone.if.no.acl.found=true"]);
        cluster.tool(START_STALLED_MOVE);
        let operations = format!("--operation {operation} --operation alter-configs");
        cluster.tool(&format!("acls add --allow User:ANONYMOUS {operations} --topic __logbus_reassignment"));
        // A broker that replicates a later topic has applied the ACL.
        cluster.tool("topics create marker --assignment 1:2");
        cluster.tool("bench produce marker -n 1 --acks all");

        cluster.tool("partitions reassign status --sample 0s");
        cluster.tool("brokers throttle --clear");
        cluster.tool("wait --until no-moves --timeout 1m");
        cluster.tool("partitions reassign status");
        cluster.tool("partitions reassign cancel --yes");
        cluster.tool("partitions reassign move orders:0 --replicas 1,2 --execute --throttle 900MB");
        assert!(is_unthrottled(&cluster));
    }
}
