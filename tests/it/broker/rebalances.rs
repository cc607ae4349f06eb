//! The group coordinator logs and counts rebalances.

use logbus_wire::messages::delete_groups::DeleteGroupsRequest;
use logbus_wire::messages::find_coordinator::FindCoordinatorRequest;
use logbus_wire::messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use logbus_wire::messages::leave_group::{LeaveGroupRequest, MemberIdentity};

use crate::support::harness::{Broker, wait_until};
use crate::support::http::get;
use crate::support::test_client::TestClient;

#[test]
fn rebalances_are_logged_with_the_clients_reason_and_counted_until_the_group_is_deleted() {
    let broker = Broker::with(&["group.initial.rebalance.delay.ms=0"]);
    let client = TestClient::connect(&broker.bootstrap());
    let find = FindCoordinatorRequest { coordinator_keys: vec!["billing".into()], ..Default::default() };
    assert!(wait_until(|| client.send(&find).coordinators[0].error_code == 0));
    let mut join = JoinGroupRequest {
        group_id: "billing".into(),
        session_timeout_ms: 600_000,
        rebalance_timeout_ms: 600_000,
        protocol_type: "consumer".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".into(), ..Default::default() }],
        reason: Some("first poll".into()),
        ..Default::default()
    };
    assert!(wait_until(|| {
        let response = client.send(&join);
        join.member_id = response.member_id;
        response.error_code == 0
    }));
    let member = join.member_id;
    let reason = Some("consumer poll timeout has expired.".into());
    let members = vec![MemberIdentity { member_id: member.clone(), group_instance_id: None, reason }];
    assert_eq!(
        client.send(&LeaveGroupRequest { group_id: "billing".into(), members, ..Default::default() }).error_code,
        0
    );

    let log = broker.wait_for_log("Group billing with generation 2 is now empty.");
    for line in [
        format!(
            "Preparing to rebalance group billing in state Empty with old generation 0 (reason: Adding new member {member} \
             with group instance id null; client reason: first poll)."
        ),
        "Stabilized group billing generation 1 with 1 members.".to_owned(),
        format!(
            "Member {member} has left group through explicit `LeaveGroup` request; client reason: consumer poll timeout"
        ),
    ] {
        assert!(log.contains(&line), "{line}\n{log}");
    }
    let metrics = || get(&broker, "/metrics").body;
    assert!(metrics().contains("logbus_group_rebalances_total{group=\"billing\"} 2\n"), "{}", metrics());
    assert_eq!(client.send(&DeleteGroupsRequest { groups_names: vec!["billing".into()] }).results[0].error_code, 0);
    assert!(!metrics().contains("logbus_group_rebalances_total{"), "{}", metrics());
}
