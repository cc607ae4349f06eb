//! AlterPartition: ISR changes proposed by a leader (KIP-497; KIP-841 and KIP-903 for replica eligibility).

use super::broker_epoch::check_epoch;
use super::decision::{Context, Decision, Refusal};
use super::edits::{TopicEdits, is_acceptable_leader};
use super::elections::Target;
use crate::metadata::{MetadataImage, PartitionImage, RecoveryState, Replicas};
use logbus_model::{BrokerId, ErrorCode};
use logbus_wire::messages::alter_partition::{
    AlterPartitionRequest, AlterPartitionRequestPartitionData, AlterPartitionResponse,
    AlterPartitionResponsePartitionData, AlterPartitionResponseTopicData,
};
use logbus_wire::records::metadata::MetadataRecord;

/// Proposed ISR members with their broker epochs, or `None` if the leader sent no epoch.
type IsrMembers = Vec<(BrokerId, Option<i64>)>;

/// Handles an AlterPartition request (`ReplicationControlManager.alterPartition`). A change that completes a
/// reassignment and moves leadership is applied, but returns `NEW_LEADER_ELECTED`.
///
/// # Errors
/// STALE_BROKER_EPOCH if the sender's epoch does not match its registration. All other errors are per partition.
pub fn alter_partition(
    ctx: &Context<'_>,
    request: &AlterPartitionRequest,
) -> Result<Decision<AlterPartitionResponse>, Refusal> {
    if request.topics.is_empty() {
        return Ok(Decision::only(AlterPartitionResponse::default()));
    }
    let sender = BrokerId(request.broker_id);
    check_epoch(ctx.image, sender, request.broker_epoch)?;
    let acceptable = |partition: &PartitionImage, id: BrokerId| is_acceptable_leader(ctx.image, partition, id);
    let mut records = Vec::new();
    let mut topics = Vec::new();
    for requested in &request.topics {
        let topic = ctx.image.topic_by_id(requested.topic_id);
        let edits = topic.map(|topic| TopicEdits::new(ctx, topic));
        let mut partitions = Vec::new();
        for change in &requested.partitions {
            let mut decide = || {
                let (Some(topic), Some(edits)) = (topic, &edits) else { return Err(ErrorCode::UnknownTopicId) };
                let index = change.partition_index;
                let partition = topic.partition(index).ok_or(ErrorCode::UnknownTopicOrPartition)?;
                let target = validate_change(ctx.image, sender, partition, change)?;
                let Some(record) = edits.edit(index, partition, &acceptable).change(target) else {
                    return Ok((**partition).clone());
                };
                let after = partition.merged(&record).map_err(|_| ErrorCode::UnknownServerError)?;
                let new_leader = ![request.broker_id, PartitionImage::NO_LEADER_CHANGE].contains(&record.leader);
                records.push(MetadataRecord::PartitionChangeRecord(record));
                if new_leader { Err(ErrorCode::NewLeaderElected) } else { Ok(after) }
            };
            partitions.push(match decide() {
                Ok(partition) => AlterPartitionResponsePartitionData {
                    partition_index: change.partition_index,
                    error_code: ErrorCode::None.code(),
                    leader_id: partition.leader.get(),
                    leader_epoch: partition.leader_epoch.get(),
                    isr: partition.isr.iter().map(|id| id.get()).collect(),
                    leader_recovery_state: partition.recovery.code(),
                    partition_epoch: partition.partition_epoch,
                },
                Err(code) => AlterPartitionResponsePartitionData {
                    partition_index: change.partition_index,
                    error_code: code.code(),
                    ..AlterPartitionResponsePartitionData::default()
                },
            });
        }
        topics.push(AlterPartitionResponseTopicData { topic_id: requested.topic_id, partitions });
    }
    let response = AlterPartitionResponse { topics, ..AlterPartitionResponse::default() };
    Ok(Decision { records, answer: response })
}

/// Validates a proposed change and returns the target state. The checks follow the order of
/// `validateAlterPartitionData`.
fn validate_change(
    image: &MetadataImage,
    sender: BrokerId,
    partition: &PartitionImage,
    change: &AlterPartitionRequestPartitionData,
) -> Result<Target, ErrorCode> {
    let leader_epoch = partition.leader_epoch.get();
    let partition_epoch = partition.partition_epoch;
    // A higher epoch means that the leader has heard from a newer controller.
    if change.leader_epoch > leader_epoch || change.partition_epoch > partition_epoch {
        return Err(ErrorCode::NotController);
    }
    if change.leader_epoch < leader_epoch {
        return Err(ErrorCode::FencedLeaderEpoch);
    }
    if sender != partition.leader {
        return Err(ErrorCode::InvalidRequest);
    }
    if change.partition_epoch < partition_epoch {
        return Err(ErrorCode::InvalidUpdateVersion);
    }
    let members = proposed_isr(change);
    let mut sorted: Vec<BrokerId> = members.iter().map(|(id, _)| *id).collect();
    sorted.sort();
    let has_duplicates = sorted.windows(2).any(|pair| pair[0] == pair[1]);
    if has_duplicates || !sorted.iter().all(|id| partition.has_replica(*id)) || !sorted.contains(&partition.leader) {
        return Err(ErrorCode::InvalidRequest);
    }
    let recovery = match change.leader_recovery_state {
        0 => RecoveryState::Recovered,
        // A recovering leader must be the only ISR member, and a leader cannot enter recovery by itself.
        1 if members.len() == 1 && partition.recovery == RecoveryState::Recovering => RecoveryState::Recovering,
        _ => return Err(ErrorCode::InvalidRequest),
    };
    // A proposal can be older than the report of a failed directory, and Kafka's leaders do not check for one.
    let has_log = |id: BrokerId| partition.isr.contains(&id) || image.is_replica_online(partition, id);
    if !members.iter().all(|(id, epoch)| is_eligible(image, *id, *epoch) && has_log(*id)) {
        return Err(ErrorCode::IneligibleReplica);
    }
    let isr: Replicas = members.iter().map(|(id, _)| *id).collect();
    Ok(Target { isr, recovery, ..Target::of(partition) })
}

/// Returns the proposed ISR. Version 3 includes broker epochs, version 2 does not.
fn proposed_isr(change: &AlterPartitionRequestPartitionData) -> IsrMembers {
    if change.new_isr_with_epochs.is_empty() {
        return change.new_isr.iter().map(|id| (BrokerId(*id), None)).collect();
    }
    let states = change.new_isr_with_epochs.iter();
    states.map(|state| (BrokerId(state.broker_id), (state.broker_epoch != -1).then_some(state.broker_epoch))).collect()
}

/// Returns whether a broker may be in the ISR: it is active, and has the same epoch as when the leader saw it catch up.
fn is_eligible(image: &MetadataImage, id: BrokerId, epoch: Option<i64>) -> bool {
    image.broker(id).is_some_and(|broker| broker.is_active() && epoch.is_none_or(|epoch| epoch == broker.epoch))
}

#[cfg(test)]
mod tests;
