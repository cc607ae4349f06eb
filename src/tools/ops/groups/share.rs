//! Share groups (KIP-932), whose members consume the same partitions record by record. A share group has a start offset
//! for each partition, below which every record has been processed.

use std::collections::BTreeMap;

use super::coordinator::find_coordinator;
use super::reset::{self, ResetPlan, ResetTo, Scope};
use super::{DescribedGroup, Member};
use crate::{OpsError, Outcome, Refusal, Result};
use logbus_client::{At, ClientError, Cluster, Target};
use logbus_model::{CollectRows, ErrorCode, SortRows as _, SuggestedCommand};
use logbus_wire::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use logbus_wire::messages::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic,
};
use logbus_wire::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsResponseGroup,
};
use logbus_wire::messages::share_group_describe::{self, ShareGroupDescribeRequest};

/// A share group's start offset in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartOffset {
    /// Topic name.
    pub topic: String,
    /// Partition index.
    pub partition: i32,
    /// First offset that has not been processed, or `None` if the group has not started to consume the partition.
    pub start: Option<i64>,
    /// Leader epoch of the start offset.
    pub leader_epoch: Option<i32>,
    /// Number of unprocessed records, if the broker reports it.
    pub lag: Option<i64>,
    /// The error, if the start offset is unavailable.
    pub error: Option<ErrorCode>,
}

/// Describes a share group.
///
/// # Errors
/// Returns [`ClientError::Refused`] with GROUP_ID_NOT_FOUND if there is no such share group.
pub async fn describe(cluster: &Cluster, group: &str) -> Result<DescribedGroup, ClientError> {
    let coordinator = find_coordinator(cluster, group).await?;
    let request = ShareGroupDescribeRequest { group_ids: vec![group.to_owned()], include_authorized_operations: false };
    let response = cluster.request(Target::Group(group), &request).await?;
    let Some(found) = response.groups.into_iter().next() else {
        return Err(ClientError::refused(format!("group {group}"), ErrorCode::GroupIdNotFound, None));
    };
    ClientError::check(found.error_code, found.error_message.as_deref(), || format!("cannot describe group {group}"))?;
    Ok(from_share_group(found).with_coordinator(coordinator))
}

fn from_share_group(group: share_group_describe::DescribedGroup) -> DescribedGroup {
    let member = |m: share_group_describe::Member| {
        let topics = m.assignment.topic_partitions.into_iter();
        let mut assignment: Vec<At> =
            topics.flat_map(|t| t.partitions.into_iter().map(move |p| (t.topic_name.clone(), p))).collect();
        assignment.sort_rows();
        Member {
            id: m.member_id,
            instance_id: None,
            client_id: m.client_id,
            host: m.client_host,
            subscribed: m.subscribed_topic_names,
            assignment,
            target: Vec::new(),
            epoch: Some(m.member_epoch),
            upgraded: None,
        }
    };
    DescribedGroup {
        group: group.group_id,
        kind: "Share",
        state: group.group_state,
        protocol_type: "share".into(),
        assignor: group.assignor_name,
        coordinator: -1,
        coordinator_address: String::new(),
        group_epoch: Some(group.group_epoch),
        assignment_epoch: Some(group.assignment_epoch),
        members: group.members.into_iter().map(member).collect(),
    }
}

/// Returns a share group's start offsets, sorted by topic and partition.
///
/// # Errors
/// Returns [`crate::OpsError`] if the coordinator is unreachable or rejects the whole request.
pub async fn start_offsets(cluster: &Cluster, group: &str) -> Result<Vec<StartOffset>> {
    let wanted = DescribeShareGroupOffsetsRequestGroup { group_id: group.to_owned(), topics: None };
    let request = DescribeShareGroupOffsetsRequest { groups: vec![wanted] };
    let response = cluster.request(Target::Group(group), &request).await?;
    let Some(found) = response.groups.into_iter().next() else {
        return Err(ClientError::refused(format!("group {group}"), ErrorCode::GroupIdNotFound, None).into());
    };
    let subject = || format!("cannot read the offsets of group {group}");
    ClientError::check(found.error_code, found.error_message.as_deref(), subject)?;
    Ok(parse_start_offsets(found))
}

fn parse_start_offsets(group: DescribeShareGroupOffsetsResponseGroup) -> Vec<StartOffset> {
    let mut all: Vec<StartOffset> = group
        .topics
        .into_iter()
        .flat_map(|t| {
            t.partitions.into_iter().map(move |p| StartOffset {
                topic: t.topic_name.clone(),
                partition: p.partition_index,
                start: (p.error_code == 0 && p.start_offset >= 0).then_some(p.start_offset),
                leader_epoch: (p.leader_epoch >= 0).then_some(p.leader_epoch),
                lag: (p.error_code == 0 && p.lag >= 0).then_some(p.lag),
                error: Some(ErrorCode::from_code(p.error_code)).filter(|code| !code.is_ok()),
            })
        })
        .collect();
    all.sort_rows_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
    all
}

/// Plans a reset of the start offsets without changing anything.
///
/// # Errors
/// See [`reset::plan`].
pub async fn plan(cluster: &Cluster, group: &str, scope: &Scope, to: &ResetTo) -> Result<Vec<reset::OffsetReset>> {
    let mut current = BTreeMap::new();
    if *scope == Scope::Committed || *to == ResetTo::Current {
        for row in start_offsets(cluster, group).await?.into_iter().filter(|row| row.error.is_none()) {
            current.insert((row.topic, row.partition), row.start.unwrap_or(-1));
        }
    }
    reset::moves(cluster, scope, to, &current).await
}

/// Sets the start offsets of an empty share group and returns a result for each partition.
///
/// # Errors
/// Returns [`crate::OpsError`] if the coordinator is unreachable or rejects the whole request.
pub async fn alter(cluster: &Cluster, group: &str, offsets: &[(At, i64)]) -> Result<BTreeMap<At, Result<(), Refusal>>> {
    let mut topics: BTreeMap<&str, Vec<AlterShareGroupOffsetsRequestPartition>> = BTreeMap::new();
    for ((topic, partition), start_offset) in offsets {
        let partition =
            AlterShareGroupOffsetsRequestPartition { partition_index: *partition, start_offset: *start_offset };
        topics.entry(topic).or_default().push(partition);
    }
    let topic =
        |(name, partitions): (&str, _)| AlterShareGroupOffsetsRequestTopic { topic_name: name.to_owned(), partitions };
    let request =
        AlterShareGroupOffsetsRequest { group_id: group.to_owned(), topics: topics.into_iter().map(topic).collect() };
    let response = cluster.request(Target::Group(group), &request).await?;
    let subject = || format!("cannot move the offsets of group {group}");
    ClientError::check(response.error_code, response.error_message.as_deref(), subject)?;
    let partitions = response.responses.into_iter().flat_map(|t| {
        t.partitions
            .into_iter()
            .map(move |p| ((t.topic_name.clone(), p.partition_index), Refusal::check(p.error_code, p.error_message)))
    });
    Ok(partitions.to_map())
}

/// Deletes an empty share group's offsets for `topics`.
///
/// # Errors
/// Returns [`crate::OpsError`] if the coordinator is unreachable or rejects the whole request.
pub async fn delete_offsets(cluster: &Cluster, group: &str, topics: &[String]) -> Result<Vec<Outcome>> {
    let topic = |name: &String| DeleteShareGroupOffsetsRequestTopic { topic_name: name.clone() };
    let request =
        DeleteShareGroupOffsetsRequest { group_id: group.to_owned(), topics: topics.iter().map(topic).collect() };
    let response = cluster.request(Target::Group(group), &request).await?;
    let subject = || format!("cannot delete offsets of group {group}");
    ClientError::check(response.error_code, response.error_message.as_deref(), subject)?;
    let outcome = |t: logbus_wire::messages::delete_share_group_offsets::DeleteShareGroupOffsetsResponseTopic| {
        Outcome { name: t.topic_name, result: Refusal::check(t.error_code, t.error_message) }
    };
    Ok(response.responses.into_iter().map(outcome).collect())
}

/// Rejects a consumer group reset that targets a share group. The consumer group APIs report a share group as
/// nonexistent, so planning does not detect this.
///
/// # Errors
/// Returns [`OpsError::Blocked`] if the plan's group is a share group.
pub(crate) async fn reject_share_group(cluster: &Cluster, plan: &ResetPlan) -> Result<()> {
    let group = &plan.group;
    if plan.state != "Dead" || describe(cluster, group).await.is_err() {
        return Ok(());
    }
    Err(OpsError::Blocked {
        message: format!("{group} is a share group, which has start offsets instead of committed offsets"),
        details: Vec::new(),
        hint: format!(
            "reset them with `{}`",
            SuggestedCommand::new("kafka-share-groups --reset-offsets").option("--group", group)
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_wire::messages::describe_share_group_offsets::{
        DescribeShareGroupOffsetsResponsePartition as Partition, DescribeShareGroupOffsetsResponseTopic as Topic,
    };

    #[test]
    fn unknown_values_are_none() {
        let partition = |partition_index, start_offset, error_code| Partition {
            partition_index,
            start_offset,
            error_code,
            leader_epoch: -1,
            ..Partition::default()
        };
        let partitions = vec![partition(1, -1, 0), partition(0, 7, 0), partition(2, 7, 3)];
        let topic = Topic { topic_name: "t".into(), partitions, ..Topic::default() };
        let rows =
            parse_start_offsets(DescribeShareGroupOffsetsResponseGroup { topics: vec![topic], ..Default::default() });
        let reported: Vec<_> = rows.iter().map(|row| (row.partition, row.start, row.lag, row.leader_epoch)).collect();
        assert_eq!(reported, [(0, Some(7), None, None), (1, None, None, None), (2, None, None, None)]);
        assert_eq!(rows[2].error, Some(ErrorCode::UnknownTopicOrPartition));
    }
}
