//! Steps for resetting a Kafka Streams application: removing its members and resetting its offsets.

use std::collections::BTreeMap;

use super::DescribedGroup;
use crate::Result;
use logbus_client::{At, ClientError, Cluster, Isolation, OffsetAt, Target, lookup_error};
use logbus_model::{CollectRows, ErrorCode, TimestampMs};
use logbus_wire::messages::leave_group::{LeaveGroupRequest, MemberIdentity};

/// Log start and end offsets, by partition.
pub type Ends = BTreeMap<At, (i64, i64)>;

/// Removes all members from a group, as if each had left.
///
/// # Errors
/// Returns [`crate::OpsError`] if the coordinator rejects the request or the removal of any member.
pub async fn remove_members(cluster: &Cluster, group: &DescribedGroup) -> Result<()> {
    let identity = |member: &super::Member| {
        let instance_id = member.instance_id.clone().filter(|id| !id.is_empty());
        MemberIdentity {
            member_id: if instance_id.is_some() { String::new() } else { member.id.clone() },
            group_instance_id: instance_id,
            reason: Some("member was removed by an admin".into()),
        }
    };
    let members: Vec<MemberIdentity> = group.members.iter().map(identity).collect();
    let request = LeaveGroupRequest { group_id: group.group.clone(), member_id: String::new(), members };
    let response = cluster.request(Target::Group(&group.group), &request).await?;
    let subject = || format!("cannot remove the members of group {}", group.group);
    ClientError::check(response.error_code, None, subject)?;
    for member in response.members {
        ClientError::check(member.error_code, None, || format!("cannot remove {}", member.member_id))?;
    }
    Ok(())
}

async fn list_offsets(cluster: &Cluster, partitions: &[At], at: OffsetAt) -> Result<BTreeMap<At, i64>> {
    let queries: Vec<(At, OffsetAt)> = partitions.iter().map(|partition| (partition.clone(), at)).collect();
    let mut found = BTreeMap::new();
    for (partition, result) in cluster.list_offsets(queries, Isolation::ReadUncommitted).await? {
        let offset = result.map_err(|code| lookup_error(&format!("{}-{}", partition.0, partition.1), code))?.offset;
        found.insert(partition, offset);
    }
    Ok(found)
}

/// Returns the log start and end offsets of `partitions`.
pub async fn ends(cluster: &Cluster, partitions: &[At]) -> Result<Ends> {
    let starts = list_offsets(cluster, partitions, OffsetAt::Earliest).await?;
    let mut ends = list_offsets(cluster, partitions, OffsetAt::Latest).await?;
    Ok(starts.into_iter().filter_map(|(at, start)| ends.remove(&at).map(|end| (at, (start, end)))).to_map())
}

/// Returns each partition's first offset at or after `time`, or `None` if there is none.
pub async fn at_time(cluster: &Cluster, partitions: &[At], time: TimestampMs) -> Result<BTreeMap<At, Option<i64>>> {
    let found = list_offsets(cluster, partitions, OffsetAt::Time(time)).await?;
    Ok(found.into_iter().map(|(at, offset)| (at, Some(offset).filter(|&offset| offset >= 0))).to_map())
}

/// Returns the group's committed offset for each partition, or `None` if there is none.
pub async fn positions(cluster: &Cluster, group: &str, partitions: &[At]) -> Result<BTreeMap<At, Option<i64>>> {
    let committed = match cluster.committed(group, Some(partitions)).await {
        Err(e) if e.code() == Some(ErrorCode::GroupIdNotFound) => BTreeMap::new(),
        other => other?,
    };
    let position = |at: &At| committed.get(at)?.as_ref().ok().map(|found| found.offset).filter(|&offset| offset >= 0);
    Ok(partitions.iter().map(|at| (at.clone(), position(at))).to_map())
}

/// Commits the new offsets.
///
/// # Errors
/// Returns [`crate::OpsError`] if the coordinator rejects the request or any partition.
pub async fn commit(cluster: &Cluster, group: &str, positions: &BTreeMap<At, i64>) -> Result<()> {
    let offsets: Vec<(At, i64)> = positions.iter().map(|(at, offset)| (at.clone(), *offset)).collect();
    for (at, code) in cluster.commit_offsets(group, &offsets).await? {
        if code != ErrorCode::None {
            return Err(ClientError::refused(format!("cannot move {}-{}", at.0, at.1), code, None).into());
        }
    }
    Ok(())
}
