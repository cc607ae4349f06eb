//! The [`CoordinatorLog`] implementation on this broker's replicas.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::{CoordinatorLog, LogFuture};
use crate::runtime::partitions::partition::Partition;
use crate::runtime::partitions::replicas::Replicas;
use logbus_model::{ErrorCode, LeaderEpoch, Offset, PartitionId, TimestampMs};
use logbus_state::produce::TransactionTerms;

/// The pause before a read is repeated.
const READ_BACKOFF: Duration = Duration::from_millis(100);

/// The local partitions of a coordinator's internal topic.
#[derive(Debug)]
pub(crate) struct PartitionLog {
    replicas: Arc<Replicas>,
    topic: &'static str,
    /// Size of each read while the coordinator loads.
    load_bytes: usize,
}

impl PartitionLog {
    /// Creates a log backed by the broker's replicas of `topic`.
    pub fn new(replicas: Arc<Replicas>, topic: &'static str, load_bytes: i32) -> PartitionLog {
        PartitionLog { replicas, topic, load_bytes: usize::try_from(load_bytes).unwrap_or(0) }
    }

    fn partition(&self, partition: PartitionId) -> Result<Arc<Partition>, ErrorCode> {
        self.replicas.by_name(self.topic, partition).map_err(|_| ErrorCode::NotLeaderOrFollower)
    }
}

impl CoordinatorLog for PartitionLog {
    fn append(
        &self,
        partition: PartitionId,
        epoch: LeaderEpoch,
        batch: Bytes,
        terms: TransactionTerms,
    ) -> LogFuture<'_, Result<Offset, ErrorCode>> {
        Box::pin(async move {
            let partition = self.partition(partition)?;
            if partition.leader().1 != epoch {
                return Err(ErrorCode::NotLeaderOrFollower);
            }
            let appended = partition.append_under(batch, terms, TimestampMs::now()).map_err(unknown_as_not_leader)?;
            if let Some(commit) = appended.commit {
                commit.await.map_err(|_| ErrorCode::NotLeaderOrFollower)?.map_err(unknown_as_not_leader)?;
            }
            Ok(appended.base_offset)
        })
    }

    fn read(&self, partition: PartitionId, from: Offset) -> LogFuture<'_, Result<Bytes, ErrorCode>> {
        Box::pin(async move {
            let bytes = self.load_bytes;
            loop {
                let replica = self.partition(partition)?;
                let reader = Arc::clone(&replica);
                // A cold log is read from disk, so keep the read off the runtime workers.
                let read = logbus_tasks::spawn_blocking(move || reader.read_copied(from, bytes)).await;

                match read.map_err(|_| ErrorCode::KafkaStorageError)? {
                    // The read lacked file descriptors. A load that fails is not repeated while this broker leads.
                    Err(ErrorCode::KafkaStorageError) if !replica.is_offline() => {
                        tokio::time::sleep(READ_BACKOFF).await
                    }
                    read => return read.map(|(bytes, _)| bytes),
                }
            }
        })
    }

    fn start(&self, partition: PartitionId) -> LogFuture<'_, Result<Offset, ErrorCode>> {
        Box::pin(async move { Ok(self.partition(partition)?.inspect().log.start_offset()) })
    }
}

/// Maps a missing partition to NOT_LEADER_OR_FOLLOWER, so that group members look for the new coordinator.
fn unknown_as_not_leader(code: ErrorCode) -> ErrorCode {
    if code == ErrorCode::UnknownTopicOrPartition { ErrorCode::NotLeaderOrFollower } else { code }
}
