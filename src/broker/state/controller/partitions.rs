//! Partition creation, for new topics and for CreatePartitions.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::decision::{Context, Decision, MAX_RECORDS, Refusal};
use super::placement::{Placer, UsableBroker, topic_seeds};
use crate::metadata::{BrokerRegistration, DirectoryId, MetadataImage, PartitionImage, Replicas};
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, PartitionId, Uuid};
use logbus_wire::messages::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic, CreatePartitionsTopicResult,
};
use logbus_wire::records::metadata::MetadataRecord;

/// Returns a placer that uses stopped brokers as a last resort, so that a restart does not cost a new partition a replica.
pub(super) fn placer(image: &MetadataImage, factor: usize, seed: u64) -> Placer {
    let running = placer_of(image, image.brokers().filter(|broker| !broker.in_controlled_shutdown), seed);
    if running.broker_count() >= factor { running } else { placer_of(image, image.brokers(), seed) }
}

fn placer_of<'a>(
    image: &MetadataImage,
    brokers: impl Iterator<Item = &'a Arc<BrokerRegistration>>,
    seed: u64,
) -> Placer {
    let avoids_demoted = image.brokers().any(|broker| broker.is_active() && broker.demotion.is_none());

    let usable = brokers.filter(|broker| !broker.is_cordoned());
    let usable = usable.map(|broker| UsableBroker {
        id: broker.id,
        rack: broker.rack.as_deref().map(str::to_owned),
        fenced: !broker.is_active() || (avoids_demoted && broker.demotion.is_some()),
    });
    Placer::new(usable, seed)
}

pub(super) fn active_replicas(image: &MetadataImage, replicas: &Replicas) -> Replicas {
    replicas.iter().copied().filter(|id| image.is_active(*id)).collect()
}

/// Returns the initial log directory of a new replica: the broker's only directory, or `UNASSIGNED` to let the broker
/// choose.
pub(super) fn default_directory(image: &MetadataImage, broker: BrokerId) -> Uuid {
    match image.broker(broker).map(|b| b.log_dirs.as_slice()) {
        Some([only]) => *only,
        _ => DirectoryId::UNASSIGNED,
    }
}

pub(super) fn new_partition(
    image: &MetadataImage,
    topic: Uuid,
    index: PartitionId,
    replicas: &Replicas,
    isr: &Replicas,
) -> MetadataRecord {
    let partition = PartitionImage {
        replicas: replicas.clone(),
        directories: replicas.iter().map(|id| default_directory(image, *id)).collect(),
        isr: isr.clone(),
        leader: isr.first().copied().unwrap_or(BrokerId::NONE),
        leader_epoch: LeaderEpoch(0),
        ..PartitionImage::default()
    };
    MetadataRecord::PartitionRecord(partition.to_record(topic, index))
}

/// Validates one partition's manual replica assignment.
pub(super) fn validate_manual_assignment(
    image: &MetadataImage,
    replicas: &Replicas,
    replication_factor: Option<usize>,
) -> Result<(), Refusal> {
    let bad = |what: String| {
        let text = format!("The manual partition assignment includes {what}");
        Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, text))
    };
    if replicas.is_empty() {
        return bad("an empty replica list.".to_owned());
    }
    let mut sorted = replicas.clone();
    sorted.sort();
    for (at, id) in sorted.iter().enumerate() {
        match image.broker(*id) {
            None => return bad(format!("broker {id}, but no such broker is registered.")),
            Some(broker) if broker.is_cordoned() => {
                return bad(format!("broker {id}, but all its log directories are cordoned."));
            }
            Some(_) => {}
        }
        if at > 0 && sorted[at - 1] == *id {
            return bad(format!("the broker {id} more than once."));
        }
    }
    match replication_factor {
        Some(factor) if factor != replicas.len() => bad(format!(
            "a partition with {} replica(s), but this is not consistent with previous partitions, which have {factor} replica(s).",
            replicas.len()
        )),
        _ => Ok(()),
    }
}

/// Handles a CreatePartitions request.
pub fn create_partitions(
    ctx: &Context<'_>,
    request: &CreatePartitionsRequest,
    seed: u64,
) -> Decision<CreatePartitionsResponse> {
    let mut occurrences: BTreeMap<&str, usize> = BTreeMap::new();
    let mut additional = 0;
    for topic in &request.topics {
        *occurrences.entry(&topic.name).or_default() += 1;
        let current = ctx.image.topic(&topic.name).map(|known| known.partitions.len() as i64);
        additional += current.map_or(0, |current| (i64::from(topic.count) - current).max(0));
    }
    let exceeds_limit = additional > MAX_RECORDS as i64;
    let mut records = Vec::new();
    let mut results = Vec::new();
    let mut result = |name: &str, refusal: Option<Refusal>| {
        results.push(CreatePartitionsTopicResult {
            name: name.to_owned(),
            error_code: refusal.as_ref().map_or(0, |r| r.code as i16),
            error_message: refusal.map(|r| r.text()),
        });
    };
    if exceeds_limit {
        let text = "Excessively large number of additional partitions per request.";
        let refusal = Refusal::new(ErrorCode::PolicyViolation, text);
        occurrences.keys().for_each(|name| result(name, Some(refusal.clone())));
        return Decision::only(CreatePartitionsResponse { results, ..CreatePartitionsResponse::default() });
    }
    for (name, _) in occurrences.iter().filter(|(_, occurrences)| **occurrences > 1) {
        result(name, Some(Refusal::new(ErrorCode::InvalidRequest, "Duplicate topic name.")));
    }
    for (topic, seed) in
        request.topics.iter().filter(|topic| occurrences[topic.name.as_str()] == 1).zip(topic_seeds(seed))
    {
        match add_partitions(ctx, topic, seed) {
            Ok(mut new) => {
                records.append(&mut new);
                result(&topic.name, None);
            }
            Err(refusal) => result(&topic.name, Some(refusal)),
        }
    }
    let response = CreatePartitionsResponse { results, ..CreatePartitionsResponse::default() };
    Decision { records, answer: response }.dry(request.validate_only)
}

fn add_partitions(
    ctx: &Context<'_>,
    request: &CreatePartitionsTopic,
    seed: u64,
) -> Result<Vec<MetadataRecord>, Refusal> {
    let topic = ctx.image.topic(&request.name).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let current = topic.partitions.len() as i32;
    if request.count == current {
        let text = format!("Topic already has {current} partition(s).");
        return Err(Refusal::new(ErrorCode::InvalidPartitions, text));
    }
    if request.count < current {
        let name = &request.name;
        let count = request.count;
        let text = format!("The topic {name} currently has {current} partition(s); {count} would not be an increase.");
        return Err(Refusal::new(ErrorCode::InvalidPartitions, text));
    }
    let additional = request.count - current;
    let factor = topic.partitions.first().map_or(0, |p| p.replicas.len());
    let none_active = |index: i32| {
        let text = format!(
            "All brokers specified in the manual partition assignment for partition {index} are fenced or in controlled shutdown."
        );
        Refusal::new(ErrorCode::InvalidReplicaAssignment, text)
    };
    let mut assignment = Vec::new();
    if let Some(lists) = &request.assignments {
        if lists.len() as i32 != additional {
            let text = format!(
                "Attempted to add {additional} additional partition(s), but only {} assignment(s) were specified.",
                lists.len()
            );
            return Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, text));
        }
        for (at, list) in lists.iter().enumerate() {
            let replicas: Replicas = list.broker_ids.iter().copied().map(BrokerId).collect();
            validate_manual_assignment(ctx.image, &replicas, Some(factor))?;
            let isr = active_replicas(ctx.image, &replicas);
            if isr.is_empty() {
                return Err(none_active(current + at as i32));
            }
            assignment.push((replicas, isr));
        }
    } else {
        let mut placer = placer(ctx.image, factor, seed);
        for _ in 0..additional {
            let replicas = placer.place(factor as i16)?;
            let isr = active_replicas(ctx.image, &replicas);
            if isr.is_empty() {
                let text = format!(
                    "Unable to replicate the partition {factor} time(s): All brokers are currently fenced or in controlled shutdown."
                );
                return Err(Refusal::new(ErrorCode::InvalidReplicationFactor, text));
            }
            assignment.push((replicas, isr));
        }
    }
    let records = assignment.iter().enumerate();
    Ok(records
        .map(|(at, (replicas, isr))| new_partition(ctx.image, topic.id, current + at as i32, replicas, isr))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;
    use logbus_wire::messages::create_partitions::CreatePartitionsAssignment;

    fn send(cluster: &Cluster, count: i32, assignments: Option<Vec<Vec<i32>>>) -> Decision<CreatePartitionsResponse> {
        let assignments = assignments.map(|lists| {
            lists.into_iter().map(|broker_ids| CreatePartitionsAssignment { broker_ids }).collect::<Vec<_>>()
        });
        let topic = CreatePartitionsTopic { name: "orders".into(), count, assignments };
        let request = CreatePartitionsRequest { topics: vec![topic], ..CreatePartitionsRequest::default() };
        create_partitions(&cluster.ctx(), &request, 3)
    }

    #[test]
    fn partition_count_can_only_increase() {
        let mut cluster = Cluster::with_brokers(2);
        cluster.create("orders", 2, 2);
        let text = |d: Decision<CreatePartitionsResponse>| {
            (d.answer.results[0].error_code, d.answer.results[0].error_message.clone().unwrap_or_default())
        };
        assert_eq!(text(send(&cluster, 2, None)), (37, "Topic already has 2 partition(s).".into()));
        assert_eq!(
            text(send(&cluster, 1, None)),
            (37, "The topic orders currently has 2 partition(s); 1 would not be an increase.".into())
        );
        assert_eq!(text(send(&cluster, 4, Some(vec![vec![1, 2]]))).0, 39);
        let excessive = "Excessively large number of additional partitions per request.";
        assert_eq!(text(send(&cluster, 10_003, None)), (44, excessive.into()));
        let decision = send(&cluster, 4, Some(vec![vec![2, 1], vec![1, 2]]));
        cluster.apply(&decision.records);
        assert_eq!(cluster.image.partition("orders", 2).unwrap().leader, BrokerId(2));
        let decision = send(&cluster, 6, None);
        cluster.apply(&decision.records);
        assert_eq!(cluster.image.topic("orders").unwrap().partitions.len(), 6);
        assert_eq!(cluster.image.partition_count(), 6);
    }

    #[test]
    fn rejects_unknown_topic() {
        let decision = send(&Cluster::with_brokers(1), 4, None);
        assert_eq!(decision.answer.results[0].error_code, 3);
    }
}
