//! Creates topics, adds partitions and deletes topics.

use serde::Serialize;

use super::batches::in_batches;
use crate::configs::impact::MinIsrExcess;
use crate::{Outcome, Refusal, Result};
use logbus_client::{Cluster, Target};
use logbus_wire::messages::create_partitions::{
    CreatePartitionsAssignment, CreatePartitionsRequest, CreatePartitionsTopic,
};
use logbus_wire::messages::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreatableTopicResult, CreateTopicsRequest,
};
use logbus_wire::messages::delete_topics::{DeletableTopicResult, DeleteTopicState, DeleteTopicsRequest};

/// The partition count or replication factor that leaves the choice to the controller or to the assignment.
const UNSPECIFIED: i16 = -1;

/// A topic to create.
#[derive(Clone, Debug, Default)]
pub struct NewTopic {
    /// The name.
    pub name: String,
    /// Number of partitions; `None` for the cluster's default.
    pub partitions: Option<i32>,
    /// The replication factor; `None` for the cluster's default.
    pub replication_factor: Option<i16>,
    /// The replicas of each partition. If set, it replaces the two fields above.
    pub assignment: Vec<Vec<i32>>,
    /// Config overrides.
    pub configs: Vec<(String, String)>,
}

/// A created topic.
#[derive(Clone, Debug, Serialize)]
pub struct CreatedTopic {
    /// The topic ID, in Kafka's base64.
    pub id: String,
    /// Number of partitions, or -1 if the broker does not report it.
    pub partitions: i32,
    /// The replication factor, or -1 if the broker does not report it.
    pub replication_factor: i16,
}

/// Creates topics. With `validate_only`, only validates the request.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable. Rejections are returned per topic.
pub async fn create(cluster: &Cluster, topics: &[NewTopic], validate_only: bool) -> Result<Vec<Outcome<CreatedTopic>>> {
    let (outcomes, _) = create_checking_min_isr(cluster, topics, validate_only).await?;
    Ok(outcomes)
}

/// As [`create`], and also returns the topics whose `min.insync.replicas`, their own or the cluster's default, exceeds
/// their replication factor.
///
/// # Errors
/// As [`create`].
pub async fn create_checking_min_isr(
    cluster: &Cluster,
    topics: &[NewTopic],
    validate_only: bool,
) -> Result<(Vec<Outcome<CreatedTopic>>, Vec<MinIsrExcess>)> {
    let results = in_batches(topics, metadata_records, |batch| create_batch(cluster, batch, validate_only)).await?;

    let mut outcomes = Vec::with_capacity(results.len());
    let mut excesses = Vec::new();
    for Outcome { name, result } in results {
        let result = result.map(|Creation { topic, excess }| {
            excesses.extend(excess);
            topic
        });
        outcomes.push(Outcome { name, result });
    }
    Ok((outcomes, excesses))
}

/// A created topic, and whether its `min.insync.replicas` exceeds its replication factor.
struct Creation {
    topic: CreatedTopic,
    excess: Option<MinIsrExcess>,
}

/// Estimates the metadata records of a new topic: one for the topic, and one for each partition and config.
fn metadata_records(topic: &NewTopic) -> usize {
    let partitions = topic.assignment.len().max(topic.partitions.map_or(1, record_count));
    1 + partitions + topic.configs.len()
}

fn record_count(partitions: i32) -> usize {
    usize::try_from(partitions).unwrap_or(0)
}

async fn create_batch(cluster: &Cluster, topics: &[NewTopic], validate_only: bool) -> Result<Vec<Outcome<Creation>>> {
    let request = CreateTopicsRequest {
        topics: topics.iter().map(creatable_topic).collect(),
        timeout_ms: timeout_ms(cluster),
        validate_only,
    };
    let response = cluster.request(Target::Controller, &request).await?;

    let mut outcomes = Vec::with_capacity(response.topics.len());
    for created in response.topics {
        let requested = topics.iter().find(|requested| requested.name == created.name);
        let excess = requested.and_then(|requested| min_isr_excess(requested, &created));
        let topic = CreatedTopic {
            id: created.topic_id.to_string(),
            partitions: created.num_partitions,
            replication_factor: created.replication_factor,
        };

        let result = Refusal::check(created.error_code, created.error_message).map(|()| Creation { topic, excess });
        outcomes.push(Outcome { name: created.name, result });
    }
    Ok(outcomes)
}

fn creatable_topic(topic: &NewTopic) -> CreatableTopic {
    let assignments = (0..)
        .zip(&topic.assignment)
        .map(|(partition_index, ids)| CreatableReplicaAssignment { partition_index, broker_ids: ids.clone() })
        .collect();
    let configs = topic
        .configs
        .iter()
        .map(|(name, value)| CreatableTopicConfig { name: name.clone(), value: Some(value.clone()) })
        .collect();

    // The controller rejects a request that has both an assignment and one of the two counts.
    let partitions = if topic.assignment.is_empty() { topic.partitions } else { None };
    let replication_factor = if topic.assignment.is_empty() { topic.replication_factor } else { None };

    CreatableTopic {
        name: topic.name.clone(),
        num_partitions: partitions.unwrap_or(i32::from(UNSPECIFIED)),
        replication_factor: replication_factor.unwrap_or(UNSPECIFIED),
        assignments,
        configs,
    }
}

/// Compares `min.insync.replicas` with the replication factor. The response has neither if the broker is old or the
/// caller lacks DescribeConfigs, so the values of the request are the fallback.
fn min_isr_excess(requested: &NewTopic, created: &CreatableTopicResult) -> Option<MinIsrExcess> {
    const KEY: &str = "min.insync.replicas";

    let reported = created.configs.iter().flatten().find(|config| config.name == KEY);
    let in_response = reported.and_then(|config| config.value.as_ref());
    let in_request = requested.configs.iter().find(|(name, _)| name == KEY).map(|(_, value)| value);
    let min_isr = in_response.or(in_request)?.trim().parse().ok()?;

    let replication_factor = usize::try_from(created.replication_factor)
        .ok()
        .or(requested.assignment.first().map(Vec::len))
        .or(requested.replication_factor.and_then(|factor| usize::try_from(factor).ok()))?;

    MinIsrExcess::check(&requested.name, min_isr, replication_factor)
}

/// A request to add partitions to a topic.
#[derive(Clone, Debug, Default)]
pub struct NewPartitions {
    /// The topic.
    pub topic: String,
    /// The new total number of partitions.
    pub count: i32,
    /// The replicas of each new partition. If empty, the controller assigns them.
    pub assignment: Vec<Vec<i32>>,
}

/// Adds partitions to topics. With `validate_only`, only validates the request.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable. Rejections are returned per topic.
pub async fn create_partitions(
    cluster: &Cluster,
    topics: &[NewPartitions],
    validate_only: bool,
) -> Result<Vec<Outcome>> {
    let records = |topic: &NewPartitions| record_count(topic.count);
    in_batches(topics, records, |batch| create_partitions_batch(cluster, batch, validate_only)).await
}

async fn create_partitions_batch(
    cluster: &Cluster,
    topics: &[NewPartitions],
    validate_only: bool,
) -> Result<Vec<Outcome>> {
    let request = CreatePartitionsRequest {
        topics: topics.iter().map(create_partitions_topic).collect(),
        timeout_ms: timeout_ms(cluster),
        validate_only,
    };
    let response = cluster.request(Target::Controller, &request).await?;

    let outcomes = response
        .results
        .into_iter()
        .map(|topic| Outcome { name: topic.name, result: Refusal::check(topic.error_code, topic.error_message) });
    Ok(outcomes.collect())
}

fn create_partitions_topic(NewPartitions { topic, count, assignment }: &NewPartitions) -> CreatePartitionsTopic {
    let assignments = if assignment.is_empty() {
        None
    } else {
        Some(assignment.iter().map(|ids| CreatePartitionsAssignment { broker_ids: ids.clone() }).collect())
    };
    CreatePartitionsTopic { name: topic.clone(), count: *count, assignments }
}

/// Deletes topics and their records.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable. Rejections are returned per topic.
pub async fn delete(cluster: &Cluster, names: &[String]) -> Result<Vec<Outcome>> {
    if !names.is_empty() {
        // One protected topic stops the whole deletion, even if it is in a later batch.
        cluster.config().guard.check(&DeleteTopicsRequest { topic_names: names.to_vec(), ..Default::default() })?;
    }

    in_batches(names, |_| 1, |batch| delete_batch(cluster, batch)).await
}

async fn delete_batch(cluster: &Cluster, names: &[String]) -> Result<Vec<Outcome>> {
    let connection = cluster.connection(Target::Controller).await?;
    let mut request = DeleteTopicsRequest { timeout_ms: timeout_ms(cluster), ..Default::default() };
    if connection.version_of::<DeleteTopicsRequest>()? >= 6 {
        let state = |name: &String| DeleteTopicState { name: Some(name.clone()), ..Default::default() };
        request.topics = names.iter().map(state).collect();
    } else {
        request.topic_names = names.to_vec();
    }
    let response = cluster.request(Target::Controller, &request).await?;

    let outcome = |topic: DeletableTopicResult| Outcome {
        name: topic.name.unwrap_or_default(),
        result: Refusal::check(topic.error_code, topic.error_message),
    };
    Ok(response.responses.into_iter().map(outcome).collect())
}

fn timeout_ms(cluster: &Cluster) -> i32 {
    i32::try_from(cluster.config().request_timeout.as_millis()).unwrap_or(i32::MAX)
}
