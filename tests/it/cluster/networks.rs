//! Nodes on links that are slow or lose connections. `make test-networks` does the same with real packets, as root.

use std::net::TcpListener;
use std::time::Duration;

use crate::support::harness::{command_result, free_port, logbus, wait_until};
use crate::support::node::{Node, NodeBuilder};
use crate::support::node_cluster::NodeCluster;
use crate::support::slow_link::SlowLink;
use crate::support::terminal::Terminal;

fn cluster_with_round_trip(round_trip: Duration) -> (NodeCluster, Vec<SlowLink>) {
    let mut links = Vec::new();
    let cluster = NodeCluster::routed((0..3).map(NodeBuilder::combined), |controller| {
        let link = SlowLink::start(controller, round_trip);
        let address = link.address.clone();
        links.push(link);
        address
    });
    (cluster, links)
}

/// Returns the quorum's leader, as one broker reports it.
fn leader(cluster: &NodeCluster, broker: usize) -> Option<usize> {
    let response = cluster.client(broker).send(&logbus_client::describe_quorum_request());
    let quorum = response.topics.first()?.partitions.first().filter(|quorum| quorum.error_code == 0)?;
    usize::try_from(quorum.leader_id).ok()
}

#[test]
fn a_quorum_forms_and_fails_over_when_a_round_trip_exceeds_the_heartbeat_interval() {
    let (mut cluster, _links) = cluster_with_round_trip(Duration::from_millis(250));
    let mut found = None;
    assert!(wait_until(|| {
        found = leader(&cluster, 0);
        found.is_some()
    }));
    let first = found.unwrap();

    cluster.nodes[first].kill();
    assert!(wait_until(|| leader(&cluster, (first + 1) % 3).is_some_and(|next| next != first)));
}

#[test]
#[ignore = "slow: make test-full"]
fn a_crashed_broker_leaves_the_isr_after_a_proxy_has_dropped_all_connections() {
    let (mut cluster, links) = cluster_with_round_trip(Duration::ZERO);
    cluster.tool("topics create orders --partitions 1 --replication-factor 3");
    cluster.wait_for_isr("orders", &[0, 1, 2]);

    links.iter().for_each(SlowLink::forget_connections);
    cluster.nodes[2].kill();
    cluster.wait_for_isr("orders", &[0, 1]);
}

#[test]
fn a_node_logs_the_step_at_which_connecting_fails_once_for_each_peer() {
    let hung = TcpListener::bind("127.0.0.1:0").unwrap();
    let hung = hung.local_addr().unwrap();
    let [own, down] = [(); 2].map(|()| format!("127.0.0.1:{}", free_port()));
    let node = Node::start(&format!(
        "process.roles=controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\nlisteners=CONTROLLER://{own}\n\
         controller.quorum.voters=1@{own},2@{down},3@{hung}\n"
    ));

    node.wait_for_log(&format!("cannot connect to {hung}: ApiVersions failed after"));
    node.wait_for_log(&format!("cannot connect to {down}: TCP failed after"));
    assert_eq!(node.log().matches(&format!("cannot connect to {down}")).count(), 1, "{}", node.log());
}

#[test]
fn top_loads_at_a_round_trip_of_one_second() {
    let cluster = NodeCluster::start(1, "offsets.topic.replication.factor=1\n");
    cluster.tool("topics create orders --partitions 1");
    let link = SlowLink::start(cluster.address(0), Duration::from_secs(1));
    let mapping = format!("{}={}", cluster.address(0), link.address);

    let command = logbus(["top", "-b", &link.address, "--map-address", &mapping]);
    let Some(top) = Terminal::of("top on a slow link", &command) else { return };
    let screen = top.wait_for_any_text(&["1 partition in sync", "unreachable"]);
    assert!(!screen.contains("unreachable"), "{screen}");
}

#[test]
fn doctor_shows_the_time_of_each_step() {
    let cluster = NodeCluster::start(1, "");
    let link = SlowLink::start(cluster.address(0), Duration::from_millis(50));
    let output = command_result(logbus(["doctor", "-b", &link.address]).output().unwrap()).out;

    let milliseconds = |step: &str| -> Option<f64> {
        let line = output.lines().find(|line| line.split_whitespace().nth(1) == Some(step))?;
        line.rsplit_once('(')?.1.strip_suffix(" ms)")?.parse().ok()
    };
    assert!(["dns", "tcp", "advertised"].into_iter().all(|step| milliseconds(step).is_some()), "{output}");
    assert!(milliseconds("api-versions") >= Some(50.0), "{output}");
}
