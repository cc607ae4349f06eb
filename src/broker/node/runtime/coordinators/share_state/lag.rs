//! Reads the start offsets of share partitions, and computes their lag.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::persister;
use crate::runtime::broker::Broker;
use crate::runtime::support::join::join_all;
use logbus_model::{BrokerId, CollectRows as _, ErrorCode, LeaderEpoch, PartitionId};
use logbus_state::metadata::TopicImage;
use logbus_state::partition::Isolation;
use logbus_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use logbus_wire::messages::read_share_group_state_summary::{
    PartitionData, PartitionResult, ReadShareGroupStateSummaryRequest,
};

/// The ListOffsets timestamp of the high watermark.
const LATEST: i64 = -1;

/// The progress of a group in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Progress {
    pub(crate) start_offset: i64,
    pub(crate) leader_epoch: i32,
    /// The number of offsets up to the high watermark whose delivery is not complete.
    pub(crate) lag: i64,
}

impl Progress {
    /// The progress in a partition that the group has not read.
    pub(crate) const UNKNOWN: Progress = Progress { start_offset: -1, leader_epoch: 0, lag: -1 };
}

/// Returns the progress of a group in some partitions of a topic.
pub(crate) async fn progress(
    broker: &Arc<Broker>,
    group: &str,
    topic: &TopicImage,
    partitions: &BTreeSet<PartitionId>,
) -> BTreeMap<PartitionId, Result<Progress, ErrorCode>> {
    let summaries = join_all(partitions.iter().map(|&partition| {
        let data = PartitionData { partition, leader_epoch: 0 };
        persister::call::<ReadShareGroupStateSummaryRequest>(broker, group, topic.id, data)
    }))
    .await;
    // The end offsets are read second, so that they are not below the start offsets.
    let mut by_leader: BTreeMap<BrokerId, Vec<PartitionId>> = BTreeMap::new();
    for summary in summaries.iter().flatten().filter(|summary| has_lag(summary)) {
        let leader = topic.partition(summary.partition).map_or(BrokerId::NONE, |partition| partition.leader);
        by_leader.entry(leader).or_default().push(summary.partition);
    }
    let ends = join_all(by_leader.iter().map(|(leader, led)| end_offsets(broker, *leader, topic, led))).await;
    let ends: BTreeMap<_, _> = ends.into_iter().flatten().to_map();
    let progress = |summary: PartitionResult| {
        let start_offset = summary.start_offset;
        let leader_epoch = summary.leader_epoch;
        if !has_lag(&summary) {
            return Ok(Progress { start_offset, leader_epoch, ..Progress::UNKNOWN });
        }
        let end = ends.get(&summary.partition).copied().unwrap_or(Err(ErrorCode::LeaderNotAvailable))?;
        let lag = end.saturating_sub(start_offset).saturating_sub(summary.delivery_complete_count.into()).max(0);
        Ok(Progress { start_offset, leader_epoch, lag })
    };
    partitions.iter().copied().zip(summaries.into_iter().map(|summary| summary.and_then(progress))).to_map()
}

fn has_lag(summary: &PartitionResult) -> bool {
    summary.start_offset >= 0 && summary.delivery_complete_count >= 0
}

/// Returns the high watermarks of partitions with the same leader, or nothing if it is unreachable.
async fn end_offsets(
    broker: &Broker,
    leader: BrokerId,
    topic: &TopicImage,
    partitions: &[PartitionId],
) -> Vec<(PartitionId, Result<i64, ErrorCode>)> {
    if leader == broker.id {
        let local = |index| {
            let replica = broker.replicas.by_id(topic.id, index)?;
            replica.check_online()?;
            let inner = replica.lock();
            inner.state.check_leader(LeaderEpoch::NONE)?;
            Ok(inner.readable_end(Isolation::ReadUncommitted).get())
        };
        return partitions.iter().map(|index| (*index, local(*index))).collect();
    }
    let latest = |&partition_index| ListOffsetsPartition { partition_index, timestamp: LATEST, ..Default::default() };
    let name = topic.name.as_str().to_owned();
    let topics = vec![ListOffsetsTopic { name, partitions: partitions.iter().map(latest).collect() }];
    let request = ListOffsetsRequest { replica_id: BrokerId::NONE.get(), topics, ..Default::default() };
    let topics = broker.peers.send(leader, &request).await.into_iter().flat_map(|response| response.topics);
    let results = topics.flat_map(|topic| topic.partitions);
    results.map(|p| (p.partition_index, ErrorCode::from_code(p.error_code).check().map(|()| p.offset))).collect()
}
