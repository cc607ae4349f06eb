//! Removes the members of a group (`removeMembersFromConsumerGroup` in the Java admin client).

use super::reset::{ResetPlan, execute};
use super::{Member, describe_one};
use crate::{OpsError, Result};
use logbus_client::{ClientError, Cluster, Target};
use logbus_model::ErrorCode;
use logbus_wire::messages::leave_group::{LeaveGroupRequest, MemberIdentity};

/// Reason sent in the LeaveGroup request.
const REASON: &str = "member was removed by an admin";
/// Maximum number of eviction rounds. A live consumer rejoins as soon as it learns that it was removed.
const MAX_ATTEMPTS: usize = 5;

/// Removes all members from a group and returns their IDs. Members that have already left are not an error.
///
/// # Errors
/// Returns [`OpsError::Client`] if the coordinator rejects the request.
pub(crate) async fn evict(cluster: &Cluster, group: &str) -> Result<Vec<String>> {
    let described = match describe_one(cluster, group).await {
        Ok(described) => described,
        Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => return Ok(Vec::new()),
        Err(error) => return Err(error.into()),
    };
    if described.members.is_empty() {
        return Ok(Vec::new());
    }

    let members = described.members.iter().map(identity).collect();
    let request = LeaveGroupRequest { group_id: group.to_owned(), members, ..LeaveGroupRequest::default() };
    let response = cluster.request(Target::Group(group), &request).await?;

    ClientError::check(response.error_code, None, || format!("cannot remove the members of group {group}"))?;
    for member in &response.members {
        if ErrorCode::from_code(member.error_code) == ErrorCode::UnknownMemberId {
            continue;
        }
        let name = member.group_instance_id.as_deref().filter(|id| !id.is_empty()).unwrap_or(&member.member_id);
        ClientError::check(member.error_code, None, || format!("cannot remove member {name} from group {group}"))?;
    }

    Ok(described.members.into_iter().map(|member| member.id).collect())
}

/// Identifies a static member by its instance ID, because its member ID changes on every restart.
fn identity(member: &Member) -> MemberIdentity {
    MemberIdentity {
        member_id: if member.instance_id.is_some() { String::new() } else { member.id.clone() },
        group_instance_id: member.instance_id.clone(),
        reason: Some(REASON.to_owned()),
    }
}

/// Removes the group's members and applies the reset while the group is empty. Retries if they rejoin first. Returns
/// the IDs of the removed members.
///
/// # Errors
/// See [`evict`] and [`execute`].
pub(crate) async fn execute_evicting(cluster: &Cluster, plan: &ResetPlan) -> Result<Vec<String>> {
    let mut evicted = Vec::new();
    for attempt in 1.. {
        evicted.extend(evict(cluster, &plan.group).await?);
        match execute(cluster, plan).await {
            Err(OpsError::Blocked { .. }) if attempt < MAX_ATTEMPTS => {}
            result => return result.map(|()| evicted),
        }
    }
    Ok(evicted)
}
