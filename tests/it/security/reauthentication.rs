//! Nodes renew their SASL sessions on the open connections (KIP-368).

use std::time::{Duration, Instant};

use logbus_wire::messages::metadata::MetadataRequest;

use crate::support::harness::free_port;
use crate::support::node::NodeBuilder;
use crate::support::node_cluster::NodeCluster;

const SESSION: Duration = Duration::from_millis(1500);

fn node(id: usize) -> NodeBuilder {
    let jaas = "org.apache.kafka.common.security.plain.PlainLoginModule required \
                username=node password=secret user_node=secret;";
    let listeners = format!("CLIENTS://127.0.0.1:{},NODES://127.0.0.1:{}", free_port(), free_port());

    NodeBuilder::combined(id).listeners(&listeners).properties(&format!(
        "listener.security.protocol.map=CLIENTS:PLAINTEXT,NODES:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT\n\
         inter.broker.listener.name=NODES\n\
         sasl.enabled.mechanisms=PLAIN\n\
         sasl.mechanism.inter.broker.protocol=PLAIN\n\
         sasl.mechanism.controller.protocol=PLAIN\n\
         listener.name.nodes.plain.sasl.jaas.config={jaas}\n\
         listener.name.controller.plain.sasl.jaas.config={jaas}\n\
         connections.max.reauth.ms={}",
        SESSION.as_millis()
    ))
}

#[test]
fn replication_and_forwarding_continue_through_several_sessions() {
    let cluster = NodeCluster::of((0..2).map(node));
    cluster.tool("topics create orders --partitions 1 --replication-factor 2");
    cluster.wait_for_isr("orders", &[0, 1]);

    let metadata = cluster.client(0).send(&MetadataRequest { topics: None, ..Default::default() });
    let orders = metadata.topics.iter().find(|topic| topic.name.as_deref() == Some("orders")).unwrap();
    let leader = usize::try_from(orders.partitions[0].leader_id).unwrap();

    let started = Instant::now();
    while started.elapsed() < 3 * SESSION {
        cluster.produce(leader, "orders", b"v");
        std::thread::sleep(Duration::from_millis(10));
    }

    // One of the nodes forwards this request to the other.
    for id in 0..2 {
        cluster.client(id).create(&format!("later-{id}"), 1, &[]);
    }
    cluster.wait_for_isr("orders", &[0, 1]);
    for log in cluster.nodes.iter().map(|node| node.log()) {
        assert!(!log.contains("re-authentication failed"), "{log}");
    }
}
