//! The classic group protocol and its administration: JoinGroup (11), Heartbeat (12), LeaveGroup (13), SyncGroup (14),
//! DescribeGroups (15), ListGroups (16), DeleteGroups (42).

use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;

use super::group_context::RequestContext;
use crate::runtime::coordinators::groups::GroupCoordinator;
use crate::runtime::coordinators::share_state;
use logbus_model::ErrorCode;
use logbus_model::acl::{Operation, ResourceType};
use logbus_state::groups::{Heartbeat, Join, JoinResult, Leave, Leaving, Protocol, Sync};
use logbus_wire::messages::delete_groups::{DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse};
use logbus_wire::messages::describe_groups::{
    DescribeGroupsRequest, DescribeGroupsResponse, DescribedGroup, DescribedGroupMember,
};
use logbus_wire::messages::heartbeat::{HeartbeatRequest, HeartbeatResponse};
use logbus_wire::messages::join_group::{JoinGroupRequest, JoinGroupResponse, JoinGroupResponseMember};
use logbus_wire::messages::leave_group::{LeaveGroupRequest, LeaveGroupResponse, MemberIdentity, MemberResponse};
use logbus_wire::messages::list_groups::{ListGroupsRequest, ListGroupsResponse, ListedGroup};
use logbus_wire::messages::sync_group::{SyncGroupRequest, SyncGroupResponse};

/// Checks that the client is authorized to be a member of a group.
fn authorize_member(cx: &RequestContext, group: &str) -> Result<(), ErrorCode> {
    cx.rights.check(Operation::Read, ResourceType::Group, group)
}

fn text(text: Arc<str>) -> String {
    text.as_ref().to_owned()
}

/// Handles JoinGroup. If the member must wait for a rebalance, resolves when the join phase ends.
pub(crate) async fn join_group(
    coordinator: &GroupCoordinator,
    cx: &RequestContext,
    request: JoinGroupRequest,
) -> JoinGroupResponse {
    let version = cx.api_version;
    if let Err(code) = authorize_member(cx, &request.group_id) {
        return JoinGroupResponse {
            error_code: code.code(),
            generation_id: -1,
            protocol_name: (version < 7).then(String::new),
            ..JoinGroupResponse::default()
        };
    }
    let protocols = request.protocols.into_iter();
    let result = coordinator
        .join(
            Join {
                group: request.group_id,
                member_id: request.member_id,
                instance_id: request.group_instance_id,
                client_id: cx.client_id.clone(),
                client_host: cx.client_host.clone(),
                session_timeout_ms: request.session_timeout_ms,
                // Version 0 uses the session timeout as the rebalance timeout.
                rebalance_timeout_ms: if version == 0 {
                    request.session_timeout_ms
                } else {
                    request.rebalance_timeout_ms
                },
                protocol_type: request.protocol_type,
                protocols: protocols.map(|p| Protocol { name: p.name.into(), metadata: detach(&p.metadata) }).collect(),
                fresh_id: uuid::Uuid::new_v4().to_string(),
                requires_known_member_id: version >= 4,
                supports_skip_assignment: version >= 9,
            },
            request.reason.as_deref(),
        )
        .await;
    join_response(version, result)
}

fn join_response(version: i16, result: JoinResult) -> JoinGroupResponse {
    let member = |m: logbus_state::groups::JoinedMember| JoinGroupResponseMember {
        member_id: text(m.member_id),
        group_instance_id: m.instance_id.map(text),
        metadata: m.metadata,
    };
    let protocol_name = result.protocol.map(text);
    JoinGroupResponse {
        throttle_time_ms: 0,
        error_code: result.error as i16,
        generation_id: result.generation,
        protocol_type: result.protocol_type.map(text),
        // Before version 7 the name cannot be null.
        protocol_name: if version < 7 { Some(protocol_name.unwrap_or_default()) } else { protocol_name },
        leader: text(result.leader),
        skip_assignment: result.skip_assignment,
        member_id: text(result.member_id),
        members: result.members.into_iter().map(member).collect(),
    }
}

/// Copies bytes that the group retains for a member's lifetime. A slice of the frame would keep its whole buffer alive.
fn detach(part: &Bytes) -> Bytes {
    Bytes::copy_from_slice(part)
}

/// Handles SyncGroup. Resolves when the leader's assignment is committed.
pub(crate) async fn sync_group(
    coordinator: &GroupCoordinator,
    cx: &RequestContext,
    request: SyncGroupRequest,
) -> SyncGroupResponse {
    // Since version 5 a member must name its protocol (KIP-559).
    if cx.api_version >= 5 && (request.protocol_type.is_none() || request.protocol_name.is_none()) {
        let error_code = ErrorCode::InconsistentGroupProtocol as i16;
        return SyncGroupResponse { error_code, ..SyncGroupResponse::default() };
    }
    if let Err(code) = authorize_member(cx, &request.group_id) {
        return SyncGroupResponse { error_code: code.code(), ..SyncGroupResponse::default() };
    }
    let result = coordinator
        .sync(Sync {
            group: request.group_id,
            generation: request.generation_id,
            member_id: request.member_id,
            instance_id: request.group_instance_id,
            protocol_type: request.protocol_type,
            protocol: request.protocol_name,
            assignments: request.assignments.into_iter().map(|a| (a.member_id, detach(&a.assignment))).collect(),
        })
        .await;
    SyncGroupResponse {
        throttle_time_ms: 0,
        error_code: result.error as i16,
        protocol_type: result.protocol_type.map(text),
        protocol_name: result.protocol.map(text),
        assignment: result.assignment,
    }
}

/// Handles Heartbeat.
pub(crate) async fn heartbeat(
    coordinator: &GroupCoordinator,
    cx: &RequestContext,
    request: HeartbeatRequest,
) -> HeartbeatResponse {
    if let Err(code) = authorize_member(cx, &request.group_id) {
        return HeartbeatResponse { throttle_time_ms: 0, error_code: code.code() };
    }
    let code = coordinator
        .heartbeat(Heartbeat {
            group: request.group_id,
            generation: request.generation_id,
            member_id: request.member_id,
            instance_id: request.group_instance_id,
        })
        .await;
    HeartbeatResponse { throttle_time_ms: 0, error_code: code as i16 }
}

/// Handles LeaveGroup. Before version 3 a request has one member, whose error becomes the top-level error.
pub(crate) async fn leave_group(
    coordinator: &GroupCoordinator,
    cx: &RequestContext,
    request: LeaveGroupRequest,
) -> LeaveGroupResponse {
    if let Err(code) = authorize_member(cx, &request.group_id) {
        return LeaveGroupResponse { error_code: code.code(), ..LeaveGroupResponse::default() };
    }
    let single = cx.api_version < 3;
    let leaving = if single {
        vec![MemberIdentity { member_id: request.member_id, group_instance_id: None, reason: None }]
    } else {
        request.members
    };
    let members = leaving
        .iter()
        .map(|m| Leaving { member_id: m.member_id.clone(), instance_id: m.group_instance_id.clone() })
        .collect();
    let reasons: Vec<_> = leaving.iter().map(|m| m.reason.clone()).collect();
    let result = coordinator.leave(Leave { group: request.group_id, members }, &reasons).await;
    let mut response = LeaveGroupResponse { error_code: result.error as i16, ..LeaveGroupResponse::default() };
    if single {
        if result.error == ErrorCode::None {
            response.error_code = result.members.first().map_or(0, |code| *code as i16);
        }
    } else {
        let member = |(identity, code): (MemberIdentity, ErrorCode)| MemberResponse {
            member_id: identity.member_id,
            group_instance_id: identity.group_instance_id,
            error_code: code as i16,
        };
        response.members = leaving.into_iter().zip(result.members).map(member).collect();
    }
    response
}

/// Handles DescribeGroups.
pub(crate) fn describe_groups(
    coordinator: &GroupCoordinator,
    cx: &RequestContext,
    request: DescribeGroupsRequest,
) -> DescribeGroupsResponse {
    let may_describe = |group: &String| cx.rights.grant(Operation::Describe, ResourceType::Group, group);
    let (allowed, refused): (Vec<String>, Vec<String>) = request.groups.into_iter().partition(may_describe);
    // Unauthorized groups come first in the response.
    let refused = refused.into_iter().map(|group_id| DescribedGroup {
        error_code: ErrorCode::GroupAuthorizationFailed.code(),
        group_id,
        ..DescribedGroup::default()
    });
    let described = allowed.into_iter().map(|group| {
        let mut described = describe_group(coordinator, cx.api_version, group);
        if request.include_authorized_operations && described.error_code == 0 {
            described.authorized_operations = cx.rights.operations(ResourceType::Group, &described.group_id);
        }
        described
    });
    DescribeGroupsResponse { throttle_time_ms: 0, groups: refused.chain(described).collect() }
}

fn describe_group(coordinator: &GroupCoordinator, version: i16, group_id: String) -> DescribedGroup {
    match coordinator.describe(&group_id) {
        Ok(Some(group)) => {
            let member = |m: logbus_state::groups::MemberDescription| DescribedGroupMember {
                member_id: text(m.member_id),
                group_instance_id: m.instance_id.map(text),
                client_id: text(m.client_id),
                client_host: text(m.client_host),
                member_metadata: m.metadata,
                member_assignment: m.assignment,
            };
            DescribedGroup {
                group_id,
                group_state: group.state.name().to_owned(),
                protocol_type: text(group.protocol_type),
                protocol_data: text(group.protocol),
                members: group.members.into_iter().map(member).collect(),
                ..DescribedGroup::default()
            }
        }
        // Before KIP-1043 an unknown group was reported as dead, without an error.
        Ok(None) => {
            let (error_code, error_message) = if version >= 6 {
                let problem = if coordinator.is_modern(&group_id) { "is not a classic group" } else { "not found" };
                (ErrorCode::GroupIdNotFound as i16, Some(format!("Group {group_id} {problem}.")))
            } else {
                (0, None)
            };
            let group_state = "Dead".to_owned();
            DescribedGroup { error_code, error_message, group_id, group_state, ..DescribedGroup::default() }
        }
        Err(error) => DescribedGroup { error_code: error as i16, group_id, ..DescribedGroup::default() },
    }
}

/// Handles ListGroups, with optional state and type filters (KIP-518, KIP-848). A client without Describe on the
/// cluster sees only the groups that it is authorized to describe.
pub(crate) fn list_groups(
    coordinator: &GroupCoordinator,
    cx: &RequestContext,
    request: ListGroupsRequest,
) -> ListGroupsResponse {
    let sees_all = cx.rights.allow_cluster(Operation::Describe);
    let may_see = |group: &str| sees_all || cx.rights.allow(Operation::Describe, ResourceType::Group, group);
    let wanted = |filter: &[String], value: &str| {
        filter.is_empty() || filter.iter().any(|wanted| wanted.eq_ignore_ascii_case(value))
    };
    let mut response = ListGroupsResponse::default();
    let is_listed = |group: &ListedGroup| {
        wanted(&request.types_filter, &group.group_type)
            && wanted(&request.states_filter, &group.group_state)
            && may_see(&group.group_id)
    };
    // No API lists share state, so a request for share groups in particular reports that it failed to load.
    let names_share = request.types_filter.iter().any(|wanted| wanted.eq_ignore_ascii_case("share"));
    match coordinator.list_all() {
        Ok(_) if names_share && coordinator.share_coordinator().is_ok_and(|share| share.has_failed_shard()) => {
            response.error_code = ErrorCode::CoordinatorNotAvailable.code();
        }
        Ok(groups) => response.groups = groups.into_iter().filter(is_listed).collect(),
        Err(error) => response.error_code = error as i16,
    }
    response
}

/// Handles DeleteGroups. Groups are deleted concurrently, so that they can share a write.
pub(crate) async fn delete_groups(
    coordinator: &GroupCoordinator,
    cx: &RequestContext,
    request: DeleteGroupsRequest,
) -> DeleteGroupsResponse {
    let mut deletions: Vec<(String, logbus_tasks::JoinHandle<ErrorCode>)> = Vec::new();
    let mut refused = Vec::new();
    let mut seen = HashSet::new();
    for group in request.groups_names {
        if !seen.insert(group.clone()) {
            continue;
        }
        if let Err(code) = cx.rights.check(Operation::Delete, ResourceType::Group, &group) {
            refused.push(DeletableGroupResult { group_id: group, error_code: code.code(), error_message: None });
            continue;
        }
        let coordinator = coordinator.clone();
        let id = group.clone();
        deletions.push((group, logbus_tasks::spawn(async move { delete_group(&coordinator, &id).await })));
    }
    let mut results = Vec::with_capacity(deletions.len());
    for (group_id, deletion) in deletions {
        let code = deletion.await.unwrap_or(ErrorCode::UnknownServerError);
        results.push(DeletableGroupResult { group_id, error_code: code as i16, error_message: None });
    }
    results.append(&mut refused);
    DeleteGroupsResponse { throttle_time_ms: 0, results }
}

/// Deletes a group. The state of a share group goes first, because only the group knows where it is.
async fn delete_group(coordinator: &GroupCoordinator, id: &str) -> ErrorCode {
    match share_state::groups::delete_all(coordinator, id).await {
        Ok(()) => coordinator.delete_group(id).await,
        Err(code) => code,
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::api::group_context::testing::{context, coordinator};
    use logbus_wire::messages::join_group::JoinGroupRequestProtocol;
    use logbus_wire::messages::sync_group::SyncGroupRequestAssignment;

    fn join_request(member_id: &str) -> JoinGroupRequest {
        JoinGroupRequest {
            group_id: "g".into(),
            session_timeout_ms: 10_000,
            rebalance_timeout_ms: 60_000,
            member_id: member_id.into(),
            protocol_type: "consumer".into(),
            protocols: vec![JoinGroupRequestProtocol { name: "range".into(), metadata: Bytes::new() }],
            ..JoinGroupRequest::default()
        }
    }

    /// Joins and syncs a member, leaving the group stable, and returns its id.
    async fn member(coordinator: &GroupCoordinator) -> String {
        let first = join_group(coordinator, &context(9), join_request("")).await;
        assert_eq!(first.error_code, ErrorCode::MemberIdRequired as i16);
        assert!(first.member_id.starts_with("app-"));
        let second = join_group(coordinator, &context(9), join_request(&first.member_id)).await;
        assert_eq!((second.error_code, second.generation_id), (0, 1));
        let sync = SyncGroupRequest {
            group_id: "g".into(),
            generation_id: 1,
            member_id: first.member_id.clone(),
            protocol_type: Some("consumer".into()),
            protocol_name: Some("range".into()),
            assignments: vec![SyncGroupRequestAssignment {
                member_id: first.member_id.clone(),
                assignment: Bytes::from_static(b"all"),
            }],
            ..SyncGroupRequest::default()
        };
        let synced = sync_group(coordinator, &context(5), sync).await;
        assert_eq!((synced.error_code, &synced.assignment[..]), (0, &b"all"[..]));
        assert_eq!(synced.protocol_name.as_deref(), Some("range"));
        first.member_id
    }

    #[tokio::test]
    async fn failed_join_has_an_empty_protocol_name_before_version_7() {
        let coordinator = coordinator().await;
        let old = join_group(&coordinator, &context(6), join_request("ghost")).await;
        assert_eq!((old.error_code, old.protocol_name.as_deref()), (25, Some("")));
        let new = join_group(&coordinator, &context(7), join_request("ghost")).await;
        assert_eq!((new.error_code, new.protocol_name), (25, None));
    }

    #[tokio::test]
    async fn sync_must_name_its_protocol_since_version_5() {
        let coordinator = coordinator().await;
        let response = sync_group(&coordinator, &context(5), SyncGroupRequest::default()).await;
        assert_eq!(response.error_code, ErrorCode::InconsistentGroupProtocol as i16);
    }

    #[tokio::test]
    async fn lists_describes_leaves_and_deletes_a_group() {
        let coordinator = coordinator().await;
        let member = member(&coordinator).await;
        let beat = HeartbeatRequest {
            group_id: "g".into(),
            generation_id: 1,
            member_id: member.clone(),
            group_instance_id: None,
        };
        assert_eq!(heartbeat(&coordinator, &context(4), beat).await.error_code, 0);

        let describe = |version, group: &str, operations| {
            let request =
                DescribeGroupsRequest { groups: vec![group.into()], include_authorized_operations: operations };
            describe_groups(&coordinator, &context(version), request).groups.remove(0)
        };
        let shown = describe(6, "g", true);
        assert_eq!((&*shown.group_state, &*shown.protocol_data, shown.error_code), ("Stable", "range", 0));
        assert_eq!((&*shown.members[0].client_host, shown.authorized_operations), ("/127.0.0.1", 3_400));
        let old = describe(5, "none", false);
        let new = describe(6, "none", false);
        assert_eq!((old.error_code, &*old.group_state), (0, "Dead"));
        assert_eq!((new.error_code, new.error_message.as_deref()), (69, Some("Group none not found.")));

        let list = |states: &[&str], types: &[&str]| {
            let owned = |texts: &[&str]| texts.iter().map(|t| (*t).to_owned()).collect();
            let request = ListGroupsRequest { states_filter: owned(states), types_filter: owned(types) };
            list_groups(&coordinator, &context(5), request).groups.len()
        };
        assert_eq!((list(&[], &[]), list(&["stable"], &["Classic"]), list(&["Empty"], &[])), (1, 1, 0));
        assert_eq!(list(&[], &["consumer"]), 0);

        let delete = DeleteGroupsRequest { groups_names: vec!["g".into(), "none".into(), "g".into()] };
        let refused = delete_groups(&coordinator, &context(2), delete.clone()).await.results;
        assert_eq!(refused.iter().map(|r| r.error_code).collect::<Vec<_>>(), [68, 69]);
        let leave = LeaveGroupRequest { group_id: "g".into(), member_id: member, members: Vec::new() };
        assert_eq!(leave_group(&coordinator, &context(2), leave.clone()).await.error_code, 0);
        assert_eq!(leave_group(&coordinator, &context(2), leave).await.error_code, 25);
        assert_eq!(delete_groups(&coordinator, &context(2), delete).await.results[0].error_code, 0);
        assert_eq!(list(&[], &[]), 0);
    }

    #[tokio::test]
    async fn each_leaving_member_has_its_own_error_since_version_3() {
        let coordinator = coordinator().await;
        let member = member(&coordinator).await;
        let leaving = |id: &str| MemberIdentity { member_id: id.into(), ..MemberIdentity::default() };
        let members = vec![leaving(&member), leaving("ghost")];
        let request = LeaveGroupRequest { group_id: "g".into(), members, ..LeaveGroupRequest::default() };
        let response = leave_group(&coordinator, &context(3), request).await;
        assert_eq!(response.error_code, 0);
        assert_eq!(response.members.iter().map(|m| m.error_code).collect::<Vec<_>>(), [0, 25]);
    }
}
