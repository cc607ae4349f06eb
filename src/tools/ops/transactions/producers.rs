//! Describes the producer state of partitions.

use std::collections::BTreeMap;
use std::iter::once;

use serde::Serialize;

use crate::{Refusal, Result};
use logbus_client::{At, BoxFuture, Cluster, Target, side_by_side};
use logbus_model::{CollectRows, ErrorCode};
use logbus_wire::messages::describe_producers::{DescribeProducersRequest, DescribeProducersResponse, TopicRequest};

/// A producer in a partition's producer state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Producer {
    /// The producer ID.
    pub producer_id: i64,
    /// The producer epoch.
    pub producer_epoch: i32,
    /// Epoch of the coordinator that last wrote a marker; -1 before the first.
    pub coordinator_epoch: i32,
    /// Sequence of the last record; -1 for none.
    pub last_sequence: i32,
    /// Timestamp of the last record in milliseconds since the Unix epoch; -1 for none.
    pub last_timestamp_ms: i64,
    /// The first offset of its open transaction.
    pub transaction_start: Option<i64>,
}

/// The producers of a partition, or the error from describing them.
pub type ProducersOf = Result<Vec<Producer>, Refusal>;

/// Describes the producers of `partitions`, from their leaders or from one broker.
///
/// # Errors
/// [`crate::OpsError`] if the cluster or the named broker is unreachable. Rejections and unreachable leaders are
/// returned per partition.
pub async fn describe_producers(
    cluster: &Cluster,
    partitions: &[At],
    broker: Option<i32>,
) -> Result<BTreeMap<At, ProducersOf>> {
    let mut found = BTreeMap::new();
    let by_broker: BTreeMap<i32, Vec<At>> = match broker {
        Some(id) => once((id, partitions.to_vec())).to_map(),
        None => {
            let mut topics: Vec<String> = partitions.iter().map(|(topic, _)| topic.clone()).collect();
            topics.dedup();
            cluster.refresh_leaders(&topics).await?;
            let (led, leaderless) = cluster.by_leader(partitions.iter().cloned(), |at| (&at.0, at.1));
            for at in leaderless {
                let code = match cluster.topic(&at.0, false).await {
                    Ok(topic) if topic.partitions.iter().any(|p| p.index == at.1) => ErrorCode::LeaderNotAvailable,
                    _ => ErrorCode::UnknownTopicOrPartition,
                };
                found.insert(at, Err(Refusal { code, message: None }));
            }
            led
        }
    };

    let mut requests: Vec<BoxFuture<'_, _>> = Vec::new();
    for (id, partitions) in by_broker {
        let mut topics: BTreeMap<String, Vec<i32>> = BTreeMap::new();
        for (topic, partition) in partitions.iter().cloned() {
            topics.entry(topic).or_default().push(partition);
        }
        let topic = |(name, partition_indexes)| TopicRequest { name, partition_indexes };
        let request = DescribeProducersRequest { topics: topics.into_iter().map(topic).collect() };
        requests.push(Box::pin(async move { (partitions, cluster.request(Target::Broker(id), &request).await) }));
    }

    for (partitions, response) in side_by_side(requests).await {
        match response {
            Ok(response) => found.extend(parse_response(response)),
            Err(silent) if broker.is_none() && silent.is_unreachable() => {
                let refusal = Refusal { code: ErrorCode::LeaderNotAvailable, message: Some(silent.to_string()) };
                found.extend(partitions.into_iter().map(|at| (at, Err(refusal.clone()))));
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(found)
}

fn parse_response(response: DescribeProducersResponse) -> impl Iterator<Item = (At, ProducersOf)> {
    response.topics.into_iter().flat_map(|t| {
        t.partitions.into_iter().map(move |p| {
            let producers = p.active_producers.into_iter().map(|s| Producer {
                producer_id: s.producer_id,
                producer_epoch: s.producer_epoch,
                coordinator_epoch: s.coordinator_epoch,
                last_sequence: s.last_sequence,
                last_timestamp_ms: s.last_timestamp,
                transaction_start: (s.current_txn_start_offset >= 0).then_some(s.current_txn_start_offset),
            });
            let result = Refusal::check(p.error_code, p.error_message).map(|()| producers.collect());
            ((t.name.clone(), p.partition_index), result)
        })
    })
}
