//! What the tools do and report while followers cannot fetch, or a partition has no leader.

use logbus_model::TimestampMs;
use logbus_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

use crate::support::harness::{CommandResult, command_result, logbus, wait_until};
use crate::support::node_cluster::NodeCluster;
use crate::support::test_client::batch_of;

/// Runs a command through node 2, which these tests never stop.
fn run(cluster: &NodeCluster, line: &str) -> CommandResult {
    command_result(logbus(line.split(' ')).args(["-b", cluster.address(2)]).output().unwrap())
}

fn produce_to_the_leader_only(cluster: &NodeCluster, topic: &str) {
    let data = PartitionProduceData { index: 0, records: Some(batch_of(b"uncommitted", TimestampMs::now()).into()) };
    let topic_data = vec![TopicProduceData { name: topic.into(), partition_data: vec![data], ..Default::default() }];
    let response = cluster.client(0).send(&ProduceRequest { acks: 1, topic_data, ..Default::default() });
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
}

#[test]
fn a_trim_works_while_the_high_watermark_of_a_new_leader_cannot_catch_up() {
    let mut cluster = NodeCluster::start(3, "min.insync.replicas=2");
    cluster.tool("topics create t --assignment 0:1");
    (0..5).for_each(|_| cluster.produce(0, "t", b"committed"));
    cluster.nodes[1].stop();
    cluster.wait_for_isr("t", &[0]);
    produce_to_the_leader_only(&cluster, "t");
    cluster.nodes[0].stop();
    cluster.nodes[0].restart();
    cluster.nodes[0].wait_for_status("ready");

    let refusal = "offset 6 is past the high watermark 5 of t-0";
    assert!(wait_until(|| run(&cluster, "topics trim t --offset 6 --yes").err.contains(refusal)));
    let by_offset = run(&cluster, "topics trim t --offset 2 --yes");
    assert!(by_offset.code == 0 && !by_offset.err.contains("high watermark"), "{by_offset:?}");
    assert_eq!(cluster.client(0).fetch("t", 0, 2).log_start_offset, 2);
    let by_time = run(&cluster, &format!("topics trim t --time @{} --yes", TimestampMs::now().0 / 1000 + 60));
    assert!(by_time.code == 4 && by_time.err.contains("above the high watermark of t-0 stay"), "{by_time:?}");
    assert_eq!(cluster.client(0).fetch("t", 0, 5).log_start_offset, 5);
}

#[test]
fn a_partition_without_a_leader_has_no_lagging_replica_and_a_preview_names_its_next_leader() {
    let mut cluster = NodeCluster::start(3, "min.insync.replicas=1");
    cluster.tool("topics create t --assignment 0:1");
    cluster.produce(0, "t", b"a");
    cluster.nodes[1].stop();
    cluster.wait_for_isr("t", &[0]);
    cluster.nodes[0].stop();
    cluster.nodes[1].restart();
    cluster.nodes[1].wait_for_status("ready");

    let reason = "broker 1 is up, but the partition has no leader";
    assert!(wait_until(|| run(&cluster, "isr t").out.contains(reason)), "{:?}", run(&cluster, "isr t"));
    let preview = run(&cluster, "partitions elect t:0 --unclean --dry-run");
    assert!(preview.code == 0 && preview.out.contains("would get a new leader: broker 1\n"), "{preview:?}");
    let json = run(&cluster, "partitions elect t:0 --unclean --dry-run -o json").out;
    let row = &serde_json::from_str::<serde_json::Value>(&json).unwrap()["data"][0];
    assert_eq!((row["outcome"].as_str(), row["new_leader"].as_i64()), (Some("would_elect"), Some(1)));
    assert_eq!(run(&cluster, "partitions elect t:0 --unclean --yes").code, 0);
    cluster.produce(1, "t", b"b");
}
