//! Deletes groups and committed offsets.

use std::collections::{BTreeMap, BTreeSet};

use super::DescribedGroup;
use crate::{Outcome, Refusal, Result};
use logbus_client::{At, ClientError, Cluster, ErrorKind, Target};
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_wire::messages::delete_groups::DeleteGroupsRequest;
use logbus_wire::messages::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};

/// Deletes empty groups, sending each request to the group's coordinator.
///
/// # Errors
/// Returns [`crate::OpsError`] if a coordinator is unreachable. Per-group errors are in the outcomes.
pub async fn delete(cluster: &Cluster, groups: &[String]) -> Result<Vec<Outcome>> {
    let mut outcomes = Vec::with_capacity(groups.len());
    for group in groups {
        let request = DeleteGroupsRequest { groups_names: vec![group.clone()] };
        let code = match cluster.request(Target::Group(group), &request).await {
            Ok(response) => response.results.first().map_or(ErrorCode::UnknownServerError.code(), |r| r.error_code),
            // The coordinator of a group that ACLs hide cannot be found. That is no reason to skip the other groups.
            Err(error) if error.kind() == ErrorKind::Denied => ErrorCode::GroupAuthorizationFailed.code(),
            Err(error) => return Err(error.into()),
        };
        outcomes.push(Outcome { name: group.clone(), result: Refusal::check(code, None) });
    }
    Ok(outcomes)
}

/// Deletes a group's committed offsets for `partitions`. No member may be subscribed to their topics.
///
/// # Errors
/// Returns [`crate::OpsError`] if the coordinator is unreachable or rejects the whole request.
pub async fn delete_offsets(cluster: &Cluster, group: &str, partitions: &[At]) -> Result<BTreeMap<At, ErrorCode>> {
    let mut topics: BTreeMap<&str, Vec<OffsetDeleteRequestPartition>> = BTreeMap::new();
    for (topic, partition) in partitions {
        let partition = OffsetDeleteRequestPartition { partition_index: *partition };
        topics.entry(topic).or_default().push(partition);
    }
    let topic = |(name, partitions): (&str, _)| OffsetDeleteRequestTopic { name: name.to_owned(), partitions };
    let request = OffsetDeleteRequest { group_id: group.to_owned(), topics: topics.into_iter().map(topic).collect() };
    let response = cluster.request(Target::Group(group), &request).await?;
    ClientError::check(response.error_code, None, || format!("cannot delete offsets of group {group}"))?;
    let partitions = response.topics.into_iter().flat_map(|t| {
        t.partitions.into_iter().map(move |p| ((t.name.clone(), p.partition_index), ErrorCode::from_code(p.error_code)))
    });
    Ok(partitions.to_map())
}

/// Predicts the coordinator's response to [`delete`] from the group's current state.
pub fn may_delete(group: &DescribedGroup) -> Result<(), Refusal> {
    match group.state.as_str() {
        "Empty" => Ok(()),
        "Dead" => Refusal::check(ErrorCode::GroupIdNotFound.code(), None),
        _ => Refusal::check(ErrorCode::NonEmptyGroup.code(), None),
    }
}

/// Predicts the coordinator's per-partition response to [`delete_offsets`] from the group's current state.
///
/// # Errors
/// Returns [`crate::OpsError`] if the coordinator would reject the whole request.
pub fn may_delete_offsets(group: &DescribedGroup, partitions: &[At]) -> Result<BTreeMap<At, ErrorCode>> {
    // The subscriptions of members that are not consumers are unknown.
    let is_non_consumer = group.kind == "Classic" && group.protocol_type != "consumer";
    let group_error = match group.state.as_str() {
        "Dead" => ErrorCode::GroupIdNotFound,
        _ if group.is_share() => ErrorCode::GroupIdNotFound,
        state if state != "Empty" && is_non_consumer => ErrorCode::NonEmptyGroup,
        _ => ErrorCode::None,
    };
    ClientError::check(group_error.code(), None, || format!("cannot delete offsets of group {}", group.group))?;
    let assigned = group.members.iter().flat_map(|member| member.assignment.iter().chain(&member.target));
    let subscribed = group.members.iter().flat_map(|member| &member.subscribed);
    let consumed_topics: BTreeSet<&String> = assigned.map(|(topic, _)| topic).chain(subscribed).to_set();
    let code =
        |at: &At| if consumed_topics.contains(&at.0) { ErrorCode::GroupSubscribedToTopic } else { ErrorCode::None };
    Ok(partitions.iter().map(|at| (at.clone(), code(at))).to_map())
}

#[cfg(test)]
mod tests {
    use super::super::Member;
    use super::*;
    use crate::OpsError;

    fn group(state: &str, protocol_type: &str, reads: &[&str]) -> DescribedGroup {
        let member = Member {
            id: "m".into(),
            instance_id: None,
            client_id: "c".into(),
            host: "/127.0.0.1".into(),
            assignment: reads.iter().map(|topic| ((*topic).to_owned(), 0)).collect(),
            target: Vec::new(),
            epoch: None,
            upgraded: None,
            subscribed: Vec::new(),
        };
        DescribedGroup {
            group: "g".into(),
            kind: "Classic",
            state: state.into(),
            protocol_type: protocol_type.into(),
            assignor: String::new(),
            coordinator: 1,
            coordinator_address: String::new(),
            group_epoch: None,
            assignment_epoch: None,
            members: if state == "Empty" { Vec::new() } else { vec![member] },
        }
    }

    #[test]
    fn only_an_empty_group_may_be_deleted() {
        let refused = |state| may_delete(&group(state, "consumer", &["t"])).map_err(|refusal| refusal.code);
        assert_eq!(refused("Empty"), Ok(()));
        assert_eq!(refused("Stable"), Err(ErrorCode::NonEmptyGroup));
        assert_eq!(refused("Dead"), Err(ErrorCode::GroupIdNotFound));
    }

    #[test]
    fn offsets_of_subscribed_topics_cannot_be_deleted() {
        let at = |topic: &str| (topic.to_owned(), 0);
        let message = may_delete_offsets(&group("Stable", "consumer", &["t"]), &[at("t"), at("other")]).unwrap();
        assert_eq!(message, [(at("t"), ErrorCode::GroupSubscribedToTopic), (at("other"), ErrorCode::None)].into());
        let whole = may_delete_offsets(&group("Stable", "connect", &[]), &[at("t")]).unwrap_err();
        assert!(matches!(whole, OpsError::Client(e) if e.code() == Some(ErrorCode::NonEmptyGroup)));
        assert_eq!(may_delete_offsets(&group("Empty", "", &[]), &[at("t")]).unwrap()[&at("t")], ErrorCode::None);
    }
}
