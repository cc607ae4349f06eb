//! What a controller logs about other nodes that are not authorized.

use logbus_broker::runtime::cluster::quorum::PEER_API_KEY;
use logbus_wire::messages::broker_heartbeat::BrokerHeartbeatRequest;

use super::AUTHORIZER;
use super::matrix::start_logbus;
use crate::security::logins::raw_connection::RawConnection;

#[test]
fn the_denial_of_a_broker_or_controller_names_super_users() {
    let (node, ports) = start_logbus(&[AUTHORIZER]);
    let mut peer = RawConnection::connect(ports.controller);
    assert_eq!(peer.send(&BrokerHeartbeatRequest { broker_id: 2, ..Default::default() }, 1).unwrap().error_code, 31);
    peer.send_frame(&[&PEER_API_KEY.to_be_bytes()[..], &[0, 0, 0, 0, 0, 1, 0xff, 0xff, 0]].concat());
    assert!(peer.read_frame().is_none());
    let log = node.wait_for_log("is not authorized to take part in the metadata quorum");
    for event in ["denied: ", "is not authorized to take part in the metadata quorum"] {
        assert!(log.lines().any(|line| line.contains(event) && line.contains("add it to super.users")), "{log}");
    }
}
