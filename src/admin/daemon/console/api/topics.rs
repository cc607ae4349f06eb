//! Topics and partitions.

use axum::Json;
use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::extract::{Path, Query};
use serde::{Deserialize, Serialize};

use super::groups::GroupSummary;
use super::{not_in_snapshot, unless_denied, view};
use crate::ApiResult;
use crate::clusters::Caller;
use logbus_ops::tiering::TierSize;
use logbus_watch::ClusterSnapshot;
use logbus_watch::document::Level;
use logbus_watch::partition::{State, Trust};
use logbus_watch::parts::Part;
use logbus_watch::rows::{self, PartitionRow, Row as _, TopicRow};
use logbus_watch::samples::{PartitionSample, TopicSample};

#[derive(Debug, Serialize)]
pub(super) struct TopicSummary {
    name: String,
    pub(super) is_internal: bool,
    level: Level,
    state: &'static str,
    partitions: usize,
    replication_factor: usize,
    min_isr: Option<usize>,
    pub(super) bytes: Option<u64>,
    tiers: Option<TierSize>,
    records: Option<u64>,
    pub(super) records_in: Option<f64>,
    bytes_in: Option<f64>,
}

impl TopicSummary {
    pub(super) fn all(snapshot: &ClusterSnapshot) -> Vec<TopicSummary> {
        let summary = |(topic, row): (&TopicSample, TopicRow)| TopicSummary {
            level: row.health().into(),
            tiers: snapshot.topic_tiers(&row.name),
            name: row.name,
            is_internal: topic.internal,
            state: row.tally.worst.text(),
            partitions: row.partitions,
            replication_factor: row.replication,
            min_isr: topic.min_isr,
            bytes: row.size,
            records: row.records,
            records_in: row.rate_in,
            bytes_in: row.bytes_in,
        };
        snapshot.snapshot.topics.iter().zip(rows::topics(snapshot)).map(summary).collect()
    }
}

#[derive(Debug, Serialize)]
pub(super) struct PartitionSummary {
    topic: String,
    partition: i32,
    level: Level,
    state: &'static str,
    leader: Option<i32>,
    replicas: Vec<i32>,
    out_of_sync: Vec<i32>,
    adding: Vec<i32>,
    start: Option<i64>,
    end: Option<i64>,
    bytes: Option<u64>,
    tiers: Option<TierSize>,
}

impl PartitionSummary {
    fn new(
        snapshot: &ClusterSnapshot,
        topic: &TopicSample,
        partition: &PartitionSample,
        trust: &Trust,
    ) -> PartitionSummary {
        let out = trust.out(partition);
        let state = trust.state(partition, snapshot.needed_in_sync(topic, partition));
        let row = PartitionRow { topic: topic.name.clone(), sample: partition.clone(), out, state };
        PartitionSummary {
            level: row.health().into(),
            topic: row.topic,
            partition: partition.index,
            state: state.text(),
            leader: partition.leader,
            replicas: row.sample.replicas,
            out_of_sync: row.out,
            adding: row.sample.made,
            start: partition.start,
            end: partition.end,
            bytes: partition.size,
            tiers: snapshot.partition_tiers(&topic.name, partition.index),
        }
    }
}

#[derive(Debug, Serialize)]
pub(super) struct TopicDetails {
    topic: TopicSummary,
    id: String,
    partitions: Vec<PartitionSummary>,
    consumers: Vec<Consumer>,
}

/// A group that consumes a topic.
#[derive(Debug, Serialize)]
struct Consumer {
    #[serde(flatten)]
    group: GroupSummary,
    /// The group's lag on this topic alone.
    topic_lag: Option<u64>,
}

pub(super) async fn list_topics(Caller(state): Caller) -> Json<Vec<TopicSummary>> {
    Json(view(&state, TopicSummary::all).await)
}

pub(super) async fn get_topic(
    Caller(state): Caller,
    path: Result<Path<(String, String)>, PathRejection>,
) -> ApiResult<Json<TopicDetails>> {
    let Path((_, name)) = path?;
    let found = view(&state, |snapshot| topic_details(snapshot, &name)).await;
    let cluster = state.cluster.for_polling();
    unless_denied(&state, found, cluster.check_not_hidden(std::slice::from_ref(&name))).await.map(Json)
}

fn topic_details(snapshot: &ClusterSnapshot, name: &str) -> ApiResult<TopicDetails> {
    let topics = &snapshot.snapshot.topics;
    let at = topics.iter().position(|topic| topic.name == name);
    let at = at.ok_or_else(|| not_in_snapshot(snapshot, Part::Partitions, &format!("topic {name}")))?;
    let topic = &topics[at];
    let trust = Trust::of(snapshot);
    let groups = snapshot.snapshot.groups.iter().zip(rows::groups(snapshot));
    let consumers = groups.filter(|(_, row)| row.topics.iter().any(|topic| topic == name)).map(|(group, row)| {
        let offsets = group.offsets.iter().filter(|offset| offset.topic == name);
        Consumer { group: row.into(), topic_lag: offsets.filter_map(|offset| offset.lag).reduce(u64::saturating_add) }
    });
    Ok(TopicDetails {
        topic: TopicSummary::all(snapshot).swap_remove(at),
        id: topic.id.to_string(),
        partitions: topic
            .partitions
            .iter()
            .map(|partition| PartitionSummary::new(snapshot, topic, partition, &trust))
            .collect(),
        consumers: consumers.collect(),
    })
}

#[derive(Debug, Deserialize)]
pub(super) struct PartitionFilter {
    /// Selects the replicas of one broker.
    broker: Option<i32>,
    /// Selects partitions that are unhealthy or being reassigned.
    #[serde(default)]
    problems: bool,
}

pub(super) async fn list_partitions(
    Caller(state): Caller,
    filter: Result<Query<PartitionFilter>, QueryRejection>,
) -> ApiResult<Json<Vec<PartitionSummary>>> {
    let Query(filter) = filter?;
    let list = view(&state, |snapshot| {
        let trust = Trust::of(snapshot);
        let all = snapshot.snapshot.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |p| (topic, p)));
        all.filter(|(_, partition)| filter.broker.is_none_or(|id| partition.replicas.contains(&id)))
            .filter(|(topic, partition)| {
                !filter.problems || trust.state(partition, snapshot.needed_in_sync(topic, partition)) != State::Ok
            })
            .map(|(topic, partition)| PartitionSummary::new(snapshot, topic, partition, &trust))
            .collect()
    });
    Ok(Json(list.await))
}
