//! How a broker joins its cluster, and what it logs at startup.

use std::io::ErrorKind;
use std::net::TcpStream;

use crate::support::harness::{free_port, has_live_broker};
use crate::support::node::Node;
use crate::support::test_client::TestClient;

fn combined(port: u16, controller: u16) -> String {
    format!(
        "process.roles=broker,controller\nnode.id=1\ncontroller.quorum.voters=1@127.0.0.1:{controller}\n\
         controller.listener.names=CONTROLLER\nlisteners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}\n"
    )
}

fn broker_only(port: u16, controller: u16) -> String {
    format!(
        "process.roles=broker\nnode.id=2\ncontroller.quorum.voters=1@127.0.0.1:{controller}\n\
         controller.listener.names=CONTROLLER\nlisteners=PLAINTEXT://127.0.0.1:{port}\n"
    )
}

#[test]
fn a_broker_keeps_its_port_but_refuses_connections_until_it_has_joined() {
    let port = free_port();
    let controller = free_port();
    let config = broker_only(port, controller);
    let broker = Node::start(&config);
    broker.wait_for_log("this node cannot join the cluster until");
    assert!(!broker.log().contains("serving"), "{}", broker.log());
    assert_eq!(TcpStream::connect(("127.0.0.1", port)).unwrap_err().kind(), ErrorKind::ConnectionRefused);
    Node::start(&config).wait_for_failure("cannot listen on");

    let _controller = Node::start(&combined(free_port(), controller));
    broker.wait_for_status("ready");
    assert!(has_live_broker(port));
}

#[test]
fn a_running_broker_does_not_follow_a_controller_that_lacks_committed_records() {
    let port = free_port();
    let controller = free_port();
    let config = combined(free_port(), controller);
    let mut first = Node::start(&config);
    let broker = Node::start(&broker_only(port, controller));
    broker.wait_for_status("ready");
    let client = TestClient::connect(&format!("127.0.0.1:{port}"));
    for number in 0..30 {
        client.create(&format!("topic-{number}"), 1, &[]);
    }
    first.kill();

    // A broker ignores a leader of a lower epoch anyway, and a restart raises the epoch.
    let mut empty = Node::start(&config);
    empty.wait_for_status("ready");
    empty.stop();
    empty.restart();
    broker.wait_for_log("leads a metadata log that lacks committed records");
    assert!(has_live_broker(port) && !broker.log().contains("truncating the metadata log"));
}

#[test]
fn a_min_isr_in_the_file_that_differs_from_the_stored_one_is_logged() {
    let config = combined(free_port(), free_port());
    let mut node = Node::start(&format!("{config}min.insync.replicas=2"));
    for (line, has_no_effect) in [("min.insync.replicas=2", false), ("", false), ("min.insync.replicas=3", true)] {
        node.wait_for_status("ready");
        node.stop();
        node.set_config(&format!("{config}{line}"));
        node.restart();
        node.wait_for_status("ready");
        if has_no_effect {
            node.wait_for_log("run `logbus configs set --all-brokers min.insync.replicas=3`");
        } else {
            assert!(!node.log().contains("min.insync.replicas"), "{}", node.log());
        }
    }
}
