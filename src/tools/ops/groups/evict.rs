//! Removes the members of a group (`removeMembersFromConsumerGroup` in the Java admin client).

use std::time::Duration;

use super::reset::{OffsetReset, ResetPlan, commit};
use super::{Member, describe_one, saved};
use crate::{OpsError, Result};
use logbus_client::{ClientError, Cluster, Target};
use logbus_model::ErrorCode;
use logbus_wire::messages::leave_group::{LeaveGroupRequest, MemberIdentity};

/// Reason sent in the LeaveGroup request.
const REASON: &str = "member was removed by an admin";
/// Maximum number of eviction rounds.
const MAX_ATTEMPTS: u32 = 10;
/// The pause after the first round, which doubles with each further one. A member that is still joining learns of its
/// removal at once and rejoins. Once the group is stable, it learns only from its next heartbeat or commit.
const FIRST_PAUSE: Duration = Duration::from_millis(20);

/// What happens to an offset that a member has moved since the plan was made.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Moved {
    Overwrite,
    Refuse,
}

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
/// Returns [`OpsError::Blocked`] if nothing was committed because of the members, or [`OpsError::Client`].
pub(crate) async fn execute_evicting(cluster: &Cluster, plan: &ResetPlan, moved: Moved) -> Result<Vec<String>> {
    let mut evicted = Vec::new();

    for attempt in 0..MAX_ATTEMPTS {
        if attempt > 0 {
            tokio::time::sleep(FIRST_PAUSE * (1 << (attempt - 1))).await;
        }
        evicted.extend(evict(cluster, &plan.group).await?);

        // Only now can no member commit anymore.
        if moved == Moved::Refuse {
            check_not_moved(cluster, plan).await?;
        }
        match commit(cluster, plan).await {
            Err(OpsError::Client(error)) if error.code().is_some_and(has_members) => {}
            result => return result.map(|()| evicted),
        }
    }

    let message = format!("the members of group {} rejoined {MAX_ATTEMPTS} times before the reset", plan.group);
    Err(OpsError::blocked(message, "stop the consumers, and try again"))
}

/// Returns whether the coordinator has rejected a commit from outside the group because the group is not empty.
const fn has_members(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::UnknownMemberId | ErrorCode::RebalanceInProgress | ErrorCode::IllegalGeneration)
}

async fn check_not_moved(cluster: &Cluster, plan: &ResetPlan) -> Result<()> {
    let partitions = Vec::from_iter(plan.moves.iter().map(OffsetReset::at));
    let current = saved::save(cluster, &plan.group, Some(&partitions)).await?.offsets;

    let mut pairs = plan.moves.iter().zip(current);
    let Some((OffsetReset { topic, partition, .. }, _)) = pairs.find(|(planned, now)| planned.committed != now.offset)
    else {
        return Ok(());
    };
    let message = format!("group {} has just committed another offset for {topic}-{partition}", plan.group);
    Err(OpsError::blocked(message, "no offset was changed; check whether the group is still blocked"))
}
