//! Partition reassignment (KIP-455).
//!
//! A reassignment first extends the replica list with the new replicas, and records the adding and removing replicas in
//! the partition. Once the new replicas are in the ISR, the next change to the partition removes the old ones (`Target`
//! in `elections`).

use std::collections::BTreeSet;

use super::decision::{Context, Decision, MAX_RECORDS, Refusal};
use super::edits::{TopicEdits, is_acceptable_leader};
use super::elections::Target;
use super::partitions::{default_directory, validate_manual_assignment};
use crate::metadata::{ELR_FEATURE, MetadataImage, PartitionImage, Replicas, TopicImage};
use logbus_model::{BrokerId, CollectRows as _, ErrorCode, PartitionId, SortRows as _};
use logbus_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ReassignablePartition,
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use logbus_wire::messages::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, OngoingPartitionReassignment,
    OngoingTopicReassignment,
};
use logbus_wire::records::metadata::{MetadataRecord, PartitionChangeRecord};

/// Handles an AlterPartitionReassignments request, with one result per partition.
pub fn alter_partition_reassignments(
    ctx: &Context<'_>,
    request: &AlterPartitionReassignmentsRequest,
) -> Decision<AlterPartitionReassignmentsResponse> {
    let allow_factor_change = request.allow_replication_factor_change;
    let mut records = Vec::new();
    let mut responses = Vec::new();
    for requested_topic in &request.topics {
        let topic = ctx.image.topic(&requested_topic.name);
        let edits = topic.map(|topic| TopicEdits::new(ctx, topic));
        let partitions = requested_topic.partitions.iter().map(|requested| {
            let mut decide = || {
                let (Some(topic), Some(edits)) = (topic, &edits) else {
                    let text = format!("Unable to find a topic named {}.", requested_topic.name);
                    return Err(Refusal::new(ErrorCode::UnknownTopicOrPartition, text));
                };
                let record = alter_reassignment(ctx, topic, edits, requested, allow_factor_change)?;
                if record.is_some() && records.len() >= MAX_RECORDS {
                    return Err(Refusal::too_large());
                }
                records.extend(record.map(MetadataRecord::PartitionChangeRecord));
                Ok(())
            };
            let refusal = decide().err();
            ReassignablePartitionResponse {
                partition_index: requested.partition_index,
                error_code: refusal.as_ref().map_or(ErrorCode::None, |refusal| refusal.code).code(),
                error_message: refusal.and_then(|refusal| refusal.message),
            }
        });
        responses
            .push(ReassignableTopicResponse { name: requested_topic.name.clone(), partitions: partitions.collect() });
    }
    let response = AlterPartitionReassignmentsResponse {
        allow_replication_factor_change: allow_factor_change,
        error_message: None,
        responses,
        ..AlterPartitionReassignmentsResponse::default()
    };
    Decision { records, answer: response }
}

fn alter_reassignment(
    ctx: &Context<'_>,
    topic: &TopicImage,
    edits: &TopicEdits,
    requested: &ReassignablePartition,
    allow_factor_change: bool,
) -> Result<Option<PartitionChangeRecord>, Refusal> {
    let index = requested.partition_index;
    let partition = topic.partition(index).ok_or_else(|| {
        let text = format!("Unable to find partition {}:{index}.", topic.name);
        Refusal::new(ErrorCode::UnknownTopicOrPartition, text)
    })?;
    match &requested.replicas {
        Some(replicas) => {
            let replicas = replicas.iter().copied().map(BrokerId).collect();
            reassign_partition(ctx.image, edits, index, partition, replicas, allow_factor_change)
        }
        None => cancel(ctx.image, topic, edits, index, partition),
    }
}

/// Returns the brokers in `ids` but not in `others`, in ascending order as Kafka writes them.
fn difference(ids: &[BrokerId], others: &[BrokerId]) -> Replicas {
    let rest: BTreeSet<BrokerId> = ids.iter().copied().filter(|id| !others.contains(id)).to_set();
    rest.into_iter().collect()
}

fn reassign_partition(
    image: &MetadataImage,
    edits: &TopicEdits,
    index: PartitionId,
    partition: &PartitionImage,
    replicas: Replicas,
    allow_factor_change: bool,
) -> Result<Option<PartitionChangeRecord>, Refusal> {
    validate_manual_assignment(image, &replicas, None)?;
    let current_factor = difference(&partition.replicas, partition.removing()).len();
    if !allow_factor_change && current_factor != replicas.len() {
        let text = format!("The replication factor is changed from {current_factor} to {}", replicas.len());
        return Err(Refusal::new(ErrorCode::InvalidReplicationFactor, text));
    }
    let removing = difference(&partition.replicas, &replicas);
    let adding = difference(&replicas, &partition.replicas);
    let mut target = Target::of(partition);
    target.directories = adding.iter().map(|id| (*id, default_directory(image, *id))).collect();
    target.replicas = replicas;
    target.replicas.extend(removing.iter().copied());
    // Set even if empty: the new plan may keep a replica that the previous plan was removing.
    target.removing = removing;
    // Keep the adding replicas of an unfinished reassignment, so that a cancellation still removes them.
    if !adding.is_empty() {
        target.adding = adding;
    }
    let acceptable = |partition: &PartitionImage, id: BrokerId| is_acceptable_leader(image, partition, id);
    Ok(edits.edit(index, partition, &acceptable).change(target))
}

/// Reverts a reassignment: drops the adding replicas and keeps the removing ones (`PartitionReassignmentRevert`).
fn cancel(
    image: &MetadataImage,
    topic: &TopicImage,
    edits: &TopicEdits,
    index: PartitionId,
    partition: &PartitionImage,
) -> Result<Option<PartitionChangeRecord>, Refusal> {
    if !partition.is_reassigning() {
        return Err(ErrorCode::NoReassignmentInProgress.into());
    }
    let kept =
        |ids: &Replicas| -> Replicas { ids.iter().copied().filter(|id| !partition.adding().contains(id)).collect() };
    let replicas = kept(&partition.replicas);
    let mut isr = kept(&partition.isr);
    let Some(first) = replicas.first() else {
        let text = "Invalid replica assignment: addingReplicas contains all replicas.";
        return Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, text));
    };
    // With ELR, the ISR of an offline partition is empty. Without it, these replicas would have stayed in the ISR.
    let electable =
        [&partition.isr[..], partition.elr(), partition.last_known_elr()].into_iter().find(|ids| !ids.is_empty());
    if electable.is_some_and(|ids| !ids.iter().any(|id| replicas.contains(id))) {
        if !edits.allows_unclean() {
            let text = format!(
                "Unable to revert partition assignment for {}:{index} because it would require an unclean leader election.",
                topic.name
            );
            return Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, text));
        }
        // With ELR, the ISR can stay empty until unclean recovery has compared the logs.
        if image.features().level(ELR_FEATURE) == 0 {
            isr.push(*first);
        }
    }
    let target = Target { isr, replicas, removing: Replicas::new(), adding: Replicas::new(), ..Target::of(partition) };
    let acceptable = |partition: &PartitionImage, id: BrokerId| is_acceptable_leader(image, partition, id);
    Ok(edits.edit(index, partition, &acceptable).change(target))
}

/// Lists ongoing reassignments, for all partitions or the requested ones. Unknown partitions are omitted.
pub fn list_partition_reassignments(
    image: &MetadataImage,
    request: &ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    let ongoing = |topic: &TopicImage, index: PartitionId| {
        let partition = topic.partition(index).filter(|partition| partition.is_reassigning())?;
        let numbers = |ids: &[BrokerId]| ids.iter().map(|id| id.get()).collect();
        Some(OngoingPartitionReassignment {
            partition_index: index,
            replicas: numbers(&partition.replicas),
            adding_replicas: numbers(partition.adding()),
            removing_replicas: numbers(partition.removing()),
        })
    };
    let mut topics: Vec<OngoingTopicReassignment> = match &request.topics {
        Some(requested_topic) => requested_topic
            .iter()
            .filter_map(|requested_topic| {
                let topic = image.topic(&requested_topic.name)?;
                let partitions =
                    requested_topic.partition_indexes.iter().filter_map(|index| ongoing(topic, *index)).collect();
                Some(OngoingTopicReassignment { name: requested_topic.name.clone(), partitions })
            })
            .collect(),
        None => {
            let all = image.topics().map(|topic| OngoingTopicReassignment {
                name: topic.name.to_string(),
                partitions: topic.iter().filter_map(|(index, _)| ongoing(topic, index)).collect(),
            });
            all.collect()
        }
    };
    topics.retain(|topic| !topic.partitions.is_empty());
    topics.sort_rows_by(|a, b| a.name.cmp(&b.name));
    ListPartitionReassignmentsResponse { error_message: None, topics, ..ListPartitionReassignmentsResponse::default() }
}

#[cfg(test)]
mod tests;
