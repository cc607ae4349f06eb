//! Creating and deleting topics.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use super::configs::{ConfigEdit, ConfigOp, resource_records};
use super::decision::{Context, Decision, MAX_RECORDS, Refusal};
use super::default_replication::{MIN_ISR, default_replication_factor, min_isr_for, topic_record};
use super::partitions::{active_replicas, new_partition, placer, validate_manual_assignment};
use super::placement::topic_seeds;
use crate::metadata::{ConfigResource, MetadataImage, Replicas};
use logbus_model::{BrokerId, CollectRows as _, ErrorCode, TopicName, Uuid};
use logbus_wire::messages::create_topics::{
    CreatableTopic, CreatableTopicResult, CreateTopicsRequest, CreateTopicsResponse,
};
use logbus_wire::messages::delete_topics::{DeletableTopicResult, DeleteTopicsRequest, DeleteTopicsResponse};
use logbus_wire::records::metadata::{MetadataRecord, RemoveTopicRecord, TopicRecord};

const METADATA_TOPIC: &str = "__cluster_metadata";

/// A topic name that compares `.` and `_` as equal, as metric names do (`Topic.hasCollision`).
#[derive(Clone, Copy, Debug)]
struct CollisionKey<'a>(&'a str);

impl Ord for CollisionKey<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        let (CollisionKey(name), CollisionKey(other)) = (self, other);
        let normalize = |byte| if byte == b'.' { b'_' } else { byte };
        name.bytes().map(normalize).cmp(other.bytes().map(normalize))
    }
}

impl PartialOrd for CollisionKey<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for CollisionKey<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for CollisionKey<'_> {}

/// Existing topic names that the request could collide with.
type Collisions<'a> = BTreeMap<CollisionKey<'a>, &'a str>;

/// Finds the topics that collide with the requested names. Scans all topics once, or not at all if no name has `.` or
/// `_`.
fn find_collisions<'a>(image: &'a MetadataImage, request: &'a CreateTopicsRequest) -> Collisions<'a> {
    let names = request.topics.iter().map(|topic| topic.name.as_str());
    let requested: BTreeSet<CollisionKey<'_>> =
        names.filter(|name| name.contains(['.', '_'])).map(CollisionKey).to_set();
    if requested.is_empty() {
        return Collisions::new();
    }

    let existing = image.topics().map(|topic| topic.name.as_str());
    existing.filter(|name| requested.contains(&CollisionKey(name))).map(|name| (CollisionKey(name), name)).to_map()
}

/// Handles a CreateTopics request. `new_id` generates topic IDs, and `seed` randomizes replica placement.
pub fn create_topics(
    ctx: &Context<'_>,
    request: &CreateTopicsRequest,
    new_id: &mut dyn FnMut() -> Uuid,
    seed: u64,
) -> Decision<CreateTopicsResponse> {
    if total_partitions(ctx, request) > MAX_RECORDS as i64 {
        let text = "Excessively large number of partitions per request.";
        return reject_all(request, &Refusal::new(ErrorCode::PolicyViolation, text));
    }

    let mut names = BTreeSet::new();
    let duplicates: BTreeSet<&str> =
        request.topics.iter().map(|topic| topic.name.as_str()).filter(|name| !names.insert(*name)).to_set();

    let mut records = Vec::new();
    let mut results = Vec::new();
    let mut taken = find_collisions(ctx.image, request);
    let unique_topics = request.topics.iter().filter(|topic| !duplicates.contains(topic.name.as_str()));
    for (topic, seed) in unique_topics.zip(topic_seeds(seed)) {
        let id = new_id();
        match create_topic(ctx, topic, id, seed, &mut taken) {
            Ok((mut topic_records, result)) => {
                records.append(&mut topic_records);
                results.push(result);
            }
            Err(refusal) => results.push(error_result(&topic.name, &refusal)),
        }
    }
    if records.len() > MAX_RECORDS {
        return reject_all(request, &Refusal::too_large());
    }

    let duplicate_error = Refusal::new(ErrorCode::InvalidRequest, "Duplicate topic name.");
    results.extend(duplicates.into_iter().map(|name| error_result(name, &duplicate_error)));
    let response = CreateTopicsResponse { topics: results, ..CreateTopicsResponse::default() };
    Decision { records, answer: response }.dry(request.validate_only)
}

/// Returns the total number of partitions in a request (`ReplicationControlManager.validateTotalNumberOfPartitions`).
fn total_partitions(ctx: &Context<'_>, request: &CreateTopicsRequest) -> i64 {
    let count_of = |topic: &CreatableTopic| match topic.num_partitions {
        _ if !topic.assignments.is_empty() => topic.assignments.len() as i64,
        -1 => i64::from(ctx.defaults.num_partitions),
        count => i64::from(count.max(0)),
    };
    request.topics.iter().map(count_of).sum()
}

/// Fails every topic of a request that is too large as a whole.
fn reject_all(request: &CreateTopicsRequest, refusal: &Refusal) -> Decision<CreateTopicsResponse> {
    let names: BTreeSet<&str> = request.topics.iter().map(|topic| topic.name.as_str()).to_set();
    let topics = names.into_iter().map(|name| error_result(name, refusal)).collect();
    Decision::only(CreateTopicsResponse { topics, ..CreateTopicsResponse::default() })
}

fn error_result(name: &str, refusal: &Refusal) -> CreatableTopicResult {
    CreatableTopicResult {
        name: name.to_owned(),
        error_code: refusal.code as i16,
        error_message: Some(refusal.text()),
        ..CreatableTopicResult::default()
    }
}

fn create_topic<'a>(
    ctx: &Context<'_>,
    topic: &'a CreatableTopic,
    id: Uuid,
    seed: u64,
    taken: &mut Collisions<'a>,
) -> Result<(Vec<MetadataRecord>, CreatableTopicResult), Refusal> {
    if topic.name == METADATA_TOPIC {
        let text = format!("Creation of internal topic {METADATA_TOPIC} is prohibited.");
        return Err(Refusal::new(ErrorCode::InvalidRequest, text));
    }
    check_name(ctx.image, &topic.name, taken)?;

    let mut overrides = overrides(topic)?;
    let resource = ConfigResource::topic(&topic.name);
    let edits: Vec<ConfigEdit> = overrides
        .iter()
        .map(|(name, value)| ConfigEdit { name: name.clone(), op: ConfigOp::Set, value: Some(value.clone()) })
        .collect();
    let mut config_records = resource_records(ctx, &resource, &edits, true)?;

    let assignment =
        if topic.assignments.is_empty() { place(ctx, topic, seed)? } else { manual_assignment(ctx, topic)? };
    let replicas = assignment.first().map_or(0, |first| first.replicas.len());
    if !overrides.contains_key(MIN_ISR)
        && let Some(min_isr) = min_isr_for(ctx.image, replicas)
    {
        config_records.push(topic_record(&topic.name, Some(min_isr)));
        overrides.insert(MIN_ISR.to_owned(), min_isr.to_owned());
    }

    let mut records = vec![MetadataRecord::TopicRecord(TopicRecord { name: topic.name.clone(), topic_id: id })];
    // Kafka writes the configs between the topic and its partitions, so that the broker has them when it creates the
    // logs.
    records.extend(config_records);
    records.extend(
        assignment
            .iter()
            .enumerate()
            .map(|(index, partition)| new_partition(ctx.image, id, index as i32, &partition.replicas, &partition.isr)),
    );

    let result = CreatableTopicResult {
        name: topic.name.clone(),
        topic_id: id,
        error_message: None,
        num_partitions: assignment.len() as i32,
        replication_factor: replicas as i16,
        configs: Some(ctx.rules.topic_configs(ctx.image, &overrides)),
        ..CreatableTopicResult::default()
    };
    taken.insert(CollisionKey(&topic.name), &topic.name);
    Ok((records, result))
}

fn check_name(image: &MetadataImage, name: &str, taken: &Collisions<'_>) -> Result<(), Refusal> {
    TopicName::new(name)
        .map_err(|reason| Refusal::new(ErrorCode::InvalidTopicException, format!("Topic name is invalid: {reason}")))?;
    if image.topic(name).is_some() {
        return Err(Refusal::new(ErrorCode::TopicAlreadyExists, format!("Topic '{name}' already exists.")));
    }
    if let Some(other) = taken.get(&CollisionKey(name)) {
        let text = format!("Topic '{name}' collides with existing topic: {other}");
        return Err(Refusal::new(ErrorCode::InvalidTopicException, text));
    }
    Ok(())
}

fn overrides(topic: &CreatableTopic) -> Result<BTreeMap<String, String>, Refusal> {
    let nulls: Vec<&str> =
        topic.configs.iter().filter(|config| config.value.is_none()).map(|config| config.name.as_str()).collect();
    if !nulls.is_empty() {
        let text = format!("Null value not supported for topic configs: {}", nulls.join(","));
        return Err(Refusal::new(ErrorCode::InvalidConfig, text));
    }

    Ok(topic.configs.iter().filter_map(|config| Some((config.name.clone(), config.value.clone()?))).to_map())
}

/// The brokers of a new partition.
struct PartitionAssignment {
    replicas: Replicas,
    isr: Replicas,
}

/// Chooses the brokers of each partition.
fn place(ctx: &Context<'_>, topic: &CreatableTopic, seed: u64) -> Result<Vec<PartitionAssignment>, Refusal> {
    if topic.replication_factor < -1 || topic.replication_factor == 0 {
        let text = "Replication factor must be larger than 0, or -1 to use the default value.";
        return Err(Refusal::new(ErrorCode::InvalidReplicationFactor, text));
    }
    if topic.num_partitions < -1 || topic.num_partitions == 0 {
        let text = "Number of partitions was set to an invalid non-positive value.";
        return Err(Refusal::new(ErrorCode::InvalidPartitions, text));
    }

    let count = if topic.num_partitions == -1 { ctx.defaults.num_partitions } else { topic.num_partitions };
    let chosen =
        if topic.replication_factor == -1 { ctx.defaults.replication_factor } else { Some(topic.replication_factor) };
    let factor = chosen.unwrap_or_else(|| default_replication_factor(ctx.image));
    let unable = |reason: String| {
        let text = format!("Unable to replicate the partition {factor} time(s): {reason}");
        Refusal::new(ErrorCode::InvalidReplicationFactor, text)
    };

    let mut placer = placer(ctx.image, factor as usize, seed);
    (0..count)
        .map(|_| {
            let replicas = placer.place(factor).map_err(|refusal| unable(refusal.text()))?;
            let isr = active_replicas(ctx.image, &replicas);
            if isr.is_empty() {
                return Err(unable("All brokers are currently fenced or in controlled shutdown.".to_owned()));
            }
            Ok(PartitionAssignment { replicas, isr })
        })
        .collect()
}

/// Validates the brokers that the request names for each partition.
fn manual_assignment(ctx: &Context<'_>, topic: &CreatableTopic) -> Result<Vec<PartitionAssignment>, Refusal> {
    let not_both = |what: &str| {
        let text = format!("A manual partition assignment was specified, but {what} was not set to -1.");
        Err(Refusal::new(ErrorCode::InvalidRequest, text))
    };
    if topic.replication_factor != -1 {
        return not_both("replication factor");
    }
    if topic.num_partitions != -1 {
        return not_both("numPartitions");
    }

    let invalid = |text: String| Refusal::new(ErrorCode::InvalidReplicaAssignment, text);
    let mut factor = None;
    let mut partitions = BTreeMap::new();
    for assignment in &topic.assignments {
        let index = assignment.partition_index;
        if partitions.contains_key(&index) {
            return Err(invalid(format!("Found multiple manual partition assignments for partition {index}")));
        }

        let replicas: Replicas = assignment.broker_ids.iter().copied().map(BrokerId).collect();
        validate_manual_assignment(ctx.image, &replicas, factor)?;
        factor = Some(replicas.len());

        let isr = active_replicas(ctx.image, &replicas);
        if isr.is_empty() {
            return Err(invalid(format!(
                "All brokers specified in the manual partition assignment for partition {index} are fenced or in controlled shutdown."
            )));
        }
        partitions.insert(index, PartitionAssignment { replicas, isr });
    }

    if partitions.keys().copied().ne(0..partitions.len() as i32) {
        return Err(invalid("partitions should be a consecutive 0-based integer sequence".to_owned()));
    }
    Ok(partitions.into_values().collect())
}

/// Handles a DeleteTopics request. Each topic may appear once, by name or by ID.
pub fn delete_topics(ctx: &Context<'_>, request: &DeleteTopicsRequest) -> Decision<DeleteTopicsResponse> {
    let mut results = Vec::new();
    let mut result = |name: Option<&str>, id: Uuid, refusal: Option<Refusal>| {
        results.push(DeletableTopicResult {
            name: name.map(str::to_owned),
            topic_id: id,
            error_code: refusal.as_ref().map_or(0, |refusal| refusal.code as i16),
            error_message: refusal.map(|refusal| refusal.text()),
        });
    };
    let invalid = |text: &str| Some(Refusal::new(ErrorCode::InvalidRequest, text));

    // Count how often the request names each topic.
    let mut names = BTreeMap::<&str, usize>::new();
    let mut ids = BTreeMap::<Uuid, usize>::new();
    for name in &request.topic_names {
        *names.entry(name).or_default() += 1;
    }
    for topic in &request.topics {
        match (&topic.name, topic.topic_id) {
            (None, Uuid::ZERO) => result(None, Uuid::ZERO, invalid("Neither topic name nor id were specified.")),
            (None, id) => *ids.entry(id).or_default() += 1,
            (Some(name), Uuid::ZERO) => *names.entry(name).or_default() += 1,
            (Some(name), id) => {
                result(Some(name), id, invalid("You may not specify both topic name and topic id."));
            }
        }
    }

    let mut to_delete: BTreeMap<Uuid, &str> = BTreeMap::new();
    for (id, times) in &ids {
        match ctx.image.topic_by_id(*id) {
            _ if *times > 1 => result(None, *id, invalid("Duplicate topic id.")),
            None => result(None, *id, Some(ErrorCode::UnknownTopicId.into())),
            Some(topic) => {
                to_delete.insert(*id, topic.name.as_str());
            }
        }
    }
    for (name, times) in &names {
        match ctx.image.topic_id(name) {
            _ if *times > 1 => result(Some(name), Uuid::ZERO, invalid("Duplicate topic name.")),
            None => result(Some(name), Uuid::ZERO, Some(ErrorCode::UnknownTopicOrPartition.into())),
            Some(id) if ids.contains_key(&id) => {
                to_delete.remove(&id);
                result(Some(name), id, invalid("The provided topic name maps to an ID that was already supplied."));
            }
            Some(id) => {
                to_delete.insert(id, name);
            }
        }
    }

    let mut records = Vec::new();
    for (id, name) in to_delete {
        records.push(MetadataRecord::RemoveTopicRecord(RemoveTopicRecord { topic_id: id }));
        result(Some(name), id, None);
    }
    Decision { records, answer: DeleteTopicsResponse { responses: results, ..DeleteTopicsResponse::default() } }
}

#[cfg(test)]
mod tests;
