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
use logbus_wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};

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
    Ok(create_checking_min_isr(cluster, topics, validate_only).await?.0)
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
    let records = |t: &NewTopic| 1 + t.assignment.len().max(t.partitions.map_or(1, record_count)) + t.configs.len();
    let outcomes = in_batches(topics, records, |batch| create_batch(cluster, batch, validate_only)).await?;
    let mut excesses = Vec::new();
    let outcomes = outcomes.into_iter().map(|Outcome { name, result }| {
        let result = result.map(|(topic, excess)| {
            excesses.extend(excess);
            topic
        });
        Outcome { name, result }
    });
    Ok((outcomes.collect(), excesses))
}

fn record_count(partitions: i32) -> usize {
    usize::try_from(partitions).unwrap_or(0)
}

async fn create_batch(
    cluster: &Cluster,
    topics: &[NewTopic],
    validate_only: bool,
) -> Result<Vec<Outcome<(CreatedTopic, Option<MinIsrExcess>)>>> {
    let creatable = |t: &NewTopic| CreatableTopic {
        name: t.name.clone(),
        num_partitions: if t.assignment.is_empty() { t.partitions.unwrap_or(-1) } else { -1 },
        replication_factor: if t.assignment.is_empty() { t.replication_factor.unwrap_or(-1) } else { -1 },
        assignments: (0..)
            .zip(&t.assignment)
            .map(|(partition_index, ids)| CreatableReplicaAssignment { partition_index, broker_ids: ids.clone() })
            .collect(),
        configs: t
            .configs
            .iter()
            .map(|(name, value)| CreatableTopicConfig { name: name.clone(), value: Some(value.clone()) })
            .collect(),
    };
    let request = CreateTopicsRequest {
        topics: topics.iter().map(creatable).collect(),
        timeout_ms: timeout_ms(cluster),
        validate_only,
    };
    let response = cluster.request(Target::Controller, &request).await?;
    let outcome = |t: CreatableTopicResult| {
        let excess = topics.iter().find(|wanted| wanted.name == t.name).and_then(|wanted| min_isr_excess(wanted, &t));
        let created = CreatedTopic {
            id: t.topic_id.to_string(),
            partitions: t.num_partitions,
            replication_factor: t.replication_factor,
        };
        Outcome { result: Refusal::check(t.error_code, t.error_message).map(|()| (created, excess)), name: t.name }
    };
    Ok(response.topics.into_iter().map(outcome).collect())
}

/// Old brokers, and callers without DescribeConfigs, get no values in the response, so fall back to those in the
/// request.
fn min_isr_excess(wanted: &NewTopic, created: &CreatableTopicResult) -> Option<MinIsrExcess> {
    const KEY: &str = "min.insync.replicas";
    let reported = created.configs.iter().flatten().find(|config| config.name == KEY).and_then(|c| c.value.as_ref());
    let requested = wanted.configs.iter().find(|(name, _)| name == KEY).map(|(_, value)| value);
    let factor = usize::try_from(created.replication_factor).ok();
    let factor = factor.or(wanted.assignment.first().map(Vec::len));
    let factor = factor.or(wanted.replication_factor.and_then(|factor| usize::try_from(factor).ok()));
    MinIsrExcess::check(&wanted.name, reported.or(requested)?.trim().parse().ok()?, factor?)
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
    in_batches(topics, |t| record_count(t.count), |batch| create_partitions_batch(cluster, batch, validate_only)).await
}

async fn create_partitions_batch(
    cluster: &Cluster,
    topics: &[NewPartitions],
    validate_only: bool,
) -> Result<Vec<Outcome>> {
    let topic = |t: &NewPartitions| CreatePartitionsTopic {
        name: t.topic.clone(),
        count: t.count,
        assignments: (!t.assignment.is_empty())
            .then(|| t.assignment.iter().map(|ids| CreatePartitionsAssignment { broker_ids: ids.clone() }).collect()),
    };
    let request = CreatePartitionsRequest {
        topics: topics.iter().map(topic).collect(),
        timeout_ms: timeout_ms(cluster),
        validate_only,
    };
    let response = cluster.request(Target::Controller, &request).await?;
    let results = response.results.into_iter();
    Ok(results.map(|t| Outcome { name: t.name, result: Refusal::check(t.error_code, t.error_message) }).collect())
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
    let outcome = |t: logbus_wire::messages::delete_topics::DeletableTopicResult| Outcome {
        name: t.name.unwrap_or_default(),
        result: Refusal::check(t.error_code, t.error_message),
    };
    Ok(response.responses.into_iter().map(outcome).collect())
}

fn timeout_ms(cluster: &Cluster) -> i32 {
    i32::try_from(cluster.config().request_timeout.as_millis()).unwrap_or(i32::MAX)
}
