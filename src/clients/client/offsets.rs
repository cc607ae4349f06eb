//! Offset lookup with ListOffsets.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::routing::is_leader_error;
use super::{Cluster, Result, Target};
use crate::BoxFuture;
use logbus_model::{CollectRows as _, ErrorCode, TimestampMs};
use logbus_wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic,
    ListOffsetsTopicResponse,
};

/// The visibility of transactional records (`isolation.level`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Isolation {
    /// Everything up to the high watermark.
    #[default]
    ReadUncommitted = 0,
    /// Only records that are not in an open or aborted transaction.
    ReadCommitted = 1,
}

/// The offset to look up in a partition (`OffsetSpec`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetAt {
    /// The log start offset.
    Earliest,
    /// The high watermark, or the last stable offset with `read_committed`.
    Latest,
    /// The record with the largest timestamp (KIP-734).
    MaxTimestamp,
    /// The first record on local disk when old ones are tiered (KIP-405).
    EarliestLocal,
    /// The newest record in tiered storage (KIP-1005).
    LatestTiered,
    /// The first record that is not yet uploaded to tiered storage (KIP-1023).
    EarliestPendingUpload,
    /// The first record with this timestamp or a later one.
    Time(TimestampMs),
}

impl OffsetAt {
    /// Returns the value of the ListOffsets timestamp field.
    pub const fn timestamp(self) -> i64 {
        match self {
            OffsetAt::Latest => -1,
            OffsetAt::Earliest => -2,
            OffsetAt::MaxTimestamp => -3,
            OffsetAt::EarliestLocal => -4,
            OffsetAt::LatestTiered => -5,
            OffsetAt::EarliestPendingUpload => -6,
            OffsetAt::Time(at) => at.0,
        }
    }

    /// Returns the first ListOffsets version that supports this spec.
    pub(crate) const fn since_version(self) -> i16 {
        match self {
            OffsetAt::Latest | OffsetAt::Earliest | OffsetAt::Time(_) => 0,
            OffsetAt::MaxTimestamp => 7,
            OffsetAt::EarliestLocal => 8,
            OffsetAt::LatestTiered => 9,
            OffsetAt::EarliestPendingUpload => 11,
        }
    }
}

/// The result of an offset lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FoundOffset {
    /// The offset; -1 when no record is at or after the time.
    pub offset: i64,
    /// Timestamp of the record found, or -1 for the earliest and latest offsets.
    pub timestamp: i64,
    /// Leader epoch of the record found; -1 if unknown.
    pub leader_epoch: i32,
}

/// A topic name and a partition index.
pub type At = (String, i32);

impl Cluster {
    /// Looks up the offsets of many partitions, querying their leaders in parallel. Each partition has its own result,
    /// so one leaderless partition does not fail the others.
    ///
    /// # Errors
    /// [`super::ClientError`] if the cluster cannot be queried at all.
    pub async fn list_offsets(
        &self,
        wanted: impl IntoIterator<Item = (At, OffsetAt)>,
        isolation: Isolation,
    ) -> Result<BTreeMap<At, Result<FoundOffset, ErrorCode>>> {
        self.list_offsets_boxed(wanted.into_iter().collect(), isolation).await
    }

    fn list_offsets_boxed(
        &self,
        wanted: Vec<(At, OffsetAt)>,
        isolation: Isolation,
    ) -> BoxFuture<'_, Result<BTreeMap<At, Result<FoundOffset, ErrorCode>>>> {
        Box::pin(async move {
            let mut pending: BTreeMap<At, OffsetAt> = wanted.into_iter().collect();
            // Sort once at the end, which is cheaper than tens of thousands of map insertions.
            let mut found = Vec::with_capacity(pending.len());
            let mut backoff = self.backoff();
            let (_, unknown) = self.by_leader(pending.keys(), |(topic, p)| (topic, *p));
            let unknown: BTreeSet<String> = unknown.into_iter().map(|(topic, _)| topic.clone()).to_set();
            self.refresh_leaders(&unknown.into_iter().collect::<Vec<_>>()).await?;
            for attempt in 0.. {
                let (by_leader, leaderless) =
                    self.by_leader(std::mem::take(&mut pending), |((topic, p), _)| (topic, *p));
                let mut retry: Vec<((At, OffsetAt), ErrorCode)> =
                    leaderless.into_iter().map(|item| (item, ErrorCode::LeaderNotAvailable)).collect();
                let mut requests = logbus_tasks::JoinSet::new();
                for (leader, items) in by_leader {
                    let cluster = self.clone();
                    let left = backoff.left();
                    requests.spawn(async move {
                        let lookup = Box::pin(cluster.list_offsets_from(leader, &items, isolation));
                        let result =
                            cluster.limit_attempt(left, "ListOffsets", &format!("broker {leader}"), lookup).await;
                        (items, result)
                    });
                }
                let mut awaits_leader = false;
                while let Some(done) = requests.join_next().await {
                    let Ok((items, result)) = done else { continue };
                    match result {
                        Ok(response) => collect_results(items, &response, &mut found, &mut retry),
                        Err(e) if e.is_unreachable() => {
                            if self.config().retries_outages() {
                                self.warn_of_retries(&e);
                                awaits_leader = true;
                            }
                            retry.extend(items.into_iter().map(|item| (item, ErrorCode::BrokerNotAvailable)));
                        }
                        Err(e) => return Err(e),
                    }
                }
                // Two metadata refreshes are enough to cover an election. A partition that still has no leader is reported
                // as an error.
                if retry.is_empty() || (attempt >= 2 && !awaits_leader) || !backoff.pause().await {
                    found.extend(retry.into_iter().map(|((at, _), code)| (at, Err(code))));
                    break;
                }
                pending.extend(retry.into_iter().map(|(item, _)| item));
                let topics: BTreeSet<&String> = pending.keys().map(|(topic, _)| topic).to_set();
                self.refresh_leaders(&topics.into_iter().cloned().collect::<Vec<_>>()).await?;
            }
            Ok(found.into_iter().collect())
        })
    }

    async fn list_offsets_from(
        &self,
        leader: i32,
        items: &[(At, OffsetAt)],
        isolation: Isolation,
    ) -> Result<ListOffsetsResponse> {
        let connection = self.connection(Target::Broker(leader)).await?;
        let version = connection.version_of::<ListOffsetsRequest>()?;
        if items.iter().any(|(_, at)| at.since_version() > version) {
            // An older broker would treat the spec as a timestamp and return the oldest record.
            let partition = |(at, _): &(At, OffsetAt)| ListOffsetsTopicResponse {
                name: at.0.clone(),
                partitions: vec![ListOffsetsPartitionResponse {
                    partition_index: at.1,
                    error_code: ErrorCode::UnsupportedVersion.code(),
                    ..Default::default()
                }],
            };
            return Ok(ListOffsetsResponse { topics: items.iter().map(partition).collect(), ..Default::default() });
        }

        let request = request(items, isolation, self.config().request_timeout.as_millis() as i32);
        self.unless_fenced(connection.address(), Box::pin(connection.send(&request))).await
    }
}

/// Builds the request for items that are sorted by topic.
fn request(items: &[(At, OffsetAt)], isolation: Isolation, timeout_ms: i32) -> ListOffsetsRequest {
    let partition = |((_, partition), at): &(At, OffsetAt)| ListOffsetsPartition {
        partition_index: *partition,
        timestamp: at.timestamp(),
        ..Default::default()
    };
    let topic = |items: &[(At, OffsetAt)]| ListOffsetsTopic {
        name: items[0].0.0.clone(),
        partitions: items.iter().map(partition).collect(),
    };
    ListOffsetsRequest {
        replica_id: -1,
        isolation_level: isolation as i8,
        topics: items.chunk_by(|(a, _), (b, _)| a.0 == b.0).map(topic).collect(),
        timeout_ms,
    }
}

fn collect_results(
    items: Vec<(At, OffsetAt)>,
    response: &ListOffsetsResponse,
    found: &mut Vec<(At, Result<FoundOffset, ErrorCode>)>,
    retry: &mut Vec<((At, OffsetAt), ErrorCode)>,
) {
    let partitions = || response.topics.iter().flat_map(|t| t.partitions.iter().map(|p| (t.name.as_str(), p)));
    // Brokers respond in request order, which avoids a lookup for each of tens of thousands of partitions.
    let mut in_order = partitions().peekable();
    let mut by_name: HashMap<(&str, i32), &ListOffsetsPartitionResponse> = HashMap::new();
    for item in items {
        let (topic, index) = &item.0;
        let next = in_order.next_if(|(name, p)| name == topic && p.partition_index == *index).map(|(_, p)| p);
        let result = next.or_else(|| {
            if by_name.is_empty() {
                by_name = partitions().map(|(name, p)| ((name, p.partition_index), p)).collect();
            }
            by_name.get(&(topic.as_str(), *index)).copied()
        });
        match result.map(|a| (ErrorCode::from_code(a.error_code), a)) {
            Some((ErrorCode::None, a)) => {
                let offset = FoundOffset { offset: a.offset, timestamp: a.timestamp, leader_epoch: a.leader_epoch };
                found.push((item.0, Ok(offset)));
            }
            Some((code, _)) if is_leader_error(code) => retry.push((item, code)),
            Some((code, _)) => found.push((item.0, Err(code))),
            None => found.push((item.0, Err(ErrorCode::UnknownServerError))),
        }
    }
}
