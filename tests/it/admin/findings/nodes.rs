//! A cluster whose controllers are separate processes, and whose brokers have different configs.

use crate::support::harness::free_port;
use crate::support::node::Node;

/// Running nodes. The brokers have IDs from 1, and the controllers from 101.
pub struct Nodes {
    pub bootstrap: String,
    pub controllers: Vec<Node>,
    pub brokers: Vec<Node>,
}

impl Nodes {
    /// Starts the controllers and a broker for each config, and waits until the brokers are ready.
    pub fn start(controllers: usize, broker_configs: &[&str]) -> Nodes {
        let ports = Vec::from_iter((101..).take(controllers).map(|id| (id, free_port())));
        let voters = Vec::from_iter(ports.iter().map(|(id, port)| format!("{id}@127.0.0.1:{port}")));
        let quorum = format!("controller.quorum.voters={}", voters.join(","));

        let start_controller = |(id, port): &(i32, u16)| {
            Node::start(&format!(
                "process.roles=controller\nnode.id={id}\n{quorum}\n\
                 controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://127.0.0.1:{port}"
            ))
        };
        let controllers = ports.iter().map(start_controller).collect();

        let started = (1..).zip(broker_configs).map(|(id, config)| start_broker(id, &format!("{quorum}\n{config}")));
        let (brokers, addresses): (Vec<Node>, Vec<String>) = started.unzip();
        brokers.iter().for_each(|broker| broker.wait_for_status("ready"));
        Nodes { bootstrap: addresses.join(","), controllers, brokers }
    }
}

/// Starts a node that is only a broker, and returns it with its address. The config must name the controllers.
pub fn start_broker(id: i32, config: &str) -> (Node, String) {
    let address = format!("127.0.0.1:{}", free_port());
    let node = Node::start(&format!(
        "process.roles=broker\nnode.id={id}\ncontroller.listener.names=CONTROLLER\n\
         listeners=PLAINTEXT://{address}\n{config}"
    ));
    (node, address)
}
