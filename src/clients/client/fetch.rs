//! The Fetch requests of every reader of records.
//!
//! An offset alone does not name a place in a log, because a log can be truncated and grow again. A reader that keeps a
//! position therefore uses [`Cluster::fetch`], which follows KIP-320 as the Java consumer does. Each request carries
//! the leader epoch in which the position was validated, so a broker rejects it after an election. The position is then
//! validated with OffsetForLeaderEpoch, which is the only extra request.
//!
//! A reader that only looks at a few batches uses [`Cluster::fetch_once`].

mod last_records;
mod position;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

pub use self::last_records::{LastRecords, LastRecordsStart};
pub use self::position::{FetchPosition, PositionCheck, Validation};
use crate::{At, BoxFuture, ClientError, Cluster, Isolation, Result};
use logbus_model::ErrorCode;
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData};

/// The options of a Fetch request. By default, the broker responds at once, and only the partitions limit the size.
#[derive(Clone, Copy, Debug)]
pub struct FetchOptions {
    /// The time that the broker waits for `min_bytes`.
    pub max_wait: Duration,
    /// The size of the records that the broker waits for.
    pub min_bytes: i32,
    /// Maximum size of the records. The first batch is returned even if it is larger (KIP-74).
    pub max_bytes: i32,
    /// The visibility of transactional records.
    pub isolation: Isolation,
    /// The time to wait for the response. The default is `max_wait` plus `request.timeout.ms`.
    pub timeout: Option<Duration>,
}

impl Default for FetchOptions {
    fn default() -> FetchOptions {
        FetchOptions {
            max_wait: Duration::ZERO,
            min_bytes: 0,
            max_bytes: i32::MAX,
            isolation: Isolation::ReadUncommitted,
            timeout: None,
        }
    }
}

impl FetchOptions {
    /// Builds the request. A broker fills the response in the order of `partitions`.
    pub fn request(&self, partitions: &[PartitionFetch]) -> FetchRequest {
        let partition = |wanted: &PartitionFetch| FetchPartition {
            partition: wanted.at.1,
            current_leader_epoch: wanted.position.validated_in,
            fetch_offset: wanted.offset,
            partition_max_bytes: wanted.max_bytes,
            ..Default::default()
        };
        let topic = |of_topic: &[PartitionFetch]| FetchTopic {
            topic: of_topic[0].at.0.clone(),
            partitions: of_topic.iter().map(partition).collect(),
            ..Default::default()
        };

        FetchRequest {
            max_wait_ms: i32::try_from(self.max_wait.as_millis()).unwrap_or(i32::MAX),
            min_bytes: self.min_bytes,
            max_bytes: self.max_bytes,
            isolation_level: self.isolation as i8,
            topics: partitions.chunk_by(|one, other| one.at.0 == other.at.0).map(topic).collect(),
            ..Default::default()
        }
    }
}

/// One partition of a fetch.
#[derive(Clone, Debug)]
pub struct PartitionFetch {
    /// The partition.
    pub at: At,
    /// The offset to fetch from.
    pub offset: i64,
    /// Maximum size of its records.
    pub max_bytes: i32,
    /// The end of what the reader has seen of the log.
    pub position: FetchPosition,
}

impl PartitionFetch {
    /// Creates a fetch for a reader that has seen nothing of the log yet.
    pub const fn new(at: At, offset: i64, max_bytes: i32) -> PartitionFetch {
        PartitionFetch { at, offset, max_bytes, position: FetchPosition::new(offset) }
    }

    /// Has the broker reject the fetch unless the partition is in this leader epoch.
    #[must_use]
    pub const fn in_leader_epoch(mut self, leader_epoch: i32) -> PartitionFetch {
        self.position.validated_in = leader_epoch;
        self
    }
}

/// The result of [`Cluster::fetch`].
#[derive(Debug, Default)]
pub struct Fetched {
    /// The partitions. A throttled response may lack some.
    pub partitions: Vec<(At, FetchOutcome)>,
    /// Whether a quota applied to the request.
    pub is_throttled: bool,
}

/// The result of a fetch for one partition.
#[derive(Debug)]
pub enum FetchOutcome {
    /// The log still has what the reader has seen.
    Records {
        /// The records, if there are any.
        data: PartitionData,
        /// The validated position, which has not moved past these records.
        position: FetchPosition,
    },
    /// The log has lost records that the reader has seen. The position is the one at which it diverges.
    Truncated(FetchPosition),
    /// The broker returned an error.
    Failed(ErrorCode),
}

impl Cluster {
    /// Fetches from a leader. The positions of partitions that have had an election are validated first.
    ///
    /// # Errors
    /// [`ClientError`] if a request fails as a whole. Nothing is retried.
    pub fn fetch(
        &self,
        leader: i32,
        wanted: Vec<PartitionFetch>,
        options: FetchOptions,
    ) -> BoxFuture<'_, Result<Fetched>> {
        Box::pin(async move {
            let check = |fetch: &PartitionFetch| PositionCheck {
                at: fetch.at.clone(),
                position: fetch.position,
                current_epoch: self.leader_epoch(&fetch.at.0, fetch.at.1),
            };
            let checks: Vec<PositionCheck> = wanted.iter().map(check).collect();
            let validations = self.validate_positions(leader, &checks).await?;

            let mut fetched = Fetched::default();
            let mut valid = Vec::with_capacity(wanted.len());
            for (fetch, validation) in wanted.into_iter().zip(validations) {
                match validation {
                    Validation::Valid(position) => valid.push(PartitionFetch { position, ..fetch }),
                    Validation::Truncated(to) => fetched.partitions.push((fetch.at, FetchOutcome::Truncated(to))),
                    Validation::Failed(code) => fetched.partitions.push((fetch.at, FetchOutcome::Failed(code))),
                }
            }
            if valid.is_empty() {
                return Ok(fetched);
            }

            let response = self.fetch_once(leader, &valid, options).await?;
            fetched.is_throttled = response.throttle_time_ms > 0;

            let positions: BTreeMap<(&str, i32), FetchPosition> =
                valid.iter().map(|fetch| ((fetch.at.0.as_str(), fetch.at.1), fetch.position)).collect();
            for topic in response.responses {
                for data in topic.partitions {
                    let index = data.partition_index;
                    let Some(&position) = positions.get(&(topic.topic.as_str(), index)) else { continue };
                    let outcome = match ErrorCode::from_code(data.error_code) {
                        ErrorCode::None => FetchOutcome::Records { data, position },
                        code => FetchOutcome::Failed(code),
                    };
                    fetched.partitions.push(((topic.topic.clone(), index), outcome));
                }
            }
            Ok(fetched)
        })
    }

    /// Sends one Fetch request to a broker, without validating the positions.
    ///
    /// # Errors
    /// [`ClientError`] if the request fails as a whole. Nothing is retried.
    pub fn fetch_once<'a>(
        &'a self,
        broker: i32,
        wanted: &'a [PartitionFetch],
        options: FetchOptions,
    ) -> BoxFuture<'a, Result<FetchResponse>> {
        Box::pin(async move {
            let timeout = options.timeout.unwrap_or(options.max_wait + self.config().request_timeout);
            let response = self.send_to(broker, &options.request(wanted), timeout).await?;
            ClientError::check(response.error_code, None, || format!("cannot fetch from broker {broker}"))?;
            Ok(response)
        })
    }

    /// Fetches one partition from its cached leader. Returns `None` if it has none, or the request fails.
    pub fn sample(&self, wanted: PartitionFetch, options: FetchOptions) -> BoxFuture<'_, Option<PartitionData>> {
        Box::pin(async move {
            let leader = self.leader(&wanted.at.0, wanted.at.1)?;
            let mut response = self.fetch_once(leader, &[wanted], options).await.ok()?;
            response.responses.pop()?.partitions.pop()
        })
    }
}
