//! Starts a follower's log after the remote part, when the leader no longer has its next offset on disk
//! (`TierStateMachine`).

use std::sync::Arc;
use std::time::Duration;

use tracing::info;

use super::{StepError, Tiering, check, remote_name, snapshots};
use crate::runtime::broker::Broker;
use crate::runtime::partitions::partition::{Partition, run_blocking};
use crate::runtime::support::log_limit::limited;
use logbus_config::Value;
use logbus_log::files::parse_leader_epochs;
use logbus_log::producers::ProducerStates;
use logbus_log::tiered::RemotePart;
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, Offset, TimestampMs};
use logbus_segment_objects::{IndexKind, ObjectError};
use logbus_tiering::{METADATA_TOPIC, RemoteSegment};
use logbus_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use logbus_wire::messages::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};

const EARLIEST: i64 = -2;
pub(super) const EARLIEST_LOCAL: i64 = -4;
const BACKOFF: Duration = Duration::from_millis(500);

struct Follower<'a> {
    tiering: &'a Tiering,
    broker: &'a Broker,
    partition: &'a Arc<Partition>,
    leader: BrokerId,
    epoch: LeaderEpoch,
}

impl Tiering {
    /// Makes one attempt in the background, and then resumes fetching. After a failure, the leader sends the replica
    /// here again.
    pub(crate) fn start_follower(self: &Arc<Self>, partition: Arc<Partition>, leader: BrokerId, epoch: LeaderEpoch) {
        let tiering = Arc::clone(self);
        self.tasks.spawn(async move {
            // The fetchers start just before the tasks of tiered storage.
            let broker = loop {
                match tiering.broker() {
                    Some(broker) => break broker,
                    None => tokio::time::sleep(BACKOFF).await,
                }
            };
            let follower = Follower { tiering: &tiering, broker: &broker, partition: &partition, leader, epoch };
            if let Err(error) = follower.start().await {
                if !matches!(error, StepError::Superseded) {
                    limited!(warn, partition = %partition.name(), %leader, %error, "cannot start the replica from tiered storage; retrying");
                }
                tokio::time::sleep(BACKOFF).await;
            }
            broker.replication.resume(partition.key(), epoch);
        });
    }
}

/// Returns the offset that the partition's leader has for a special timestamp of ListOffsets.
pub(super) async fn leader_offset(broker: &Broker, partition: &Partition, timestamp: i64) -> Result<Offset, StepError> {
    let (name, (leader, epoch)) = (partition.name(), partition.leader());
    if leader == BrokerId::NONE {
        return Err(StepError::Superseded);
    }
    let query = ListOffsetsPartition { partition_index: name.partition, current_leader_epoch: epoch.get(), timestamp };
    let topics = vec![ListOffsetsTopic { name: name.topic.as_str().to_owned(), partitions: vec![query] }];
    let request = ListOffsetsRequest { replica_id: broker.id.get(), topics, ..Default::default() };
    let response = broker.peers.send(leader, &request).await?;
    let found = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
    let found = found.ok_or(StepError::Code(ErrorCode::UnknownServerError))?;
    check(found.error_code).map(|()| Offset(found.offset))
}

impl Follower<'_> {
    async fn start(&self) -> Result<(), StepError> {
        let start = leader_offset(self.broker, self.partition, EARLIEST).await?;
        let local_start = leader_offset(self.broker, self.partition, EARLIEST_LOCAL).await?;
        let skips_copied = self.broker.in_force.load().value("follower.fetch.last.tiered.offset.enable")
            == Some(&Value::Boolean(true));
        let is_empty = self.partition.lock().log.size() == 0;
        let target = if skips_copied && is_empty { Offset(i64::MAX) } else { local_start };
        let part = self.choose_part(start, local_start, target).await?;
        self.confirm_local_records(start).await?;
        run_blocking(|| snapshots::mark(&self.partition.log_dir()))?;
        let restart = || {
            let is_done = self.partition.restart_after_remote(self.epoch, local_start, &part)?;
            if is_done {
                self.broker.replicas.note_cut(self.partition);
                self.broker.replicas.note_log_starts([&**self.partition]);
            }
            Ok(is_done)
        };
        if !run_blocking(restart).inspect_err(|error| self.broker.replicas.handle_log_error(self.partition, error))? {
            return Err(StepError::Superseded);
        }
        info!(partition = %self.partition.name(), log_start = %start, "starting the log at offset {}; the earlier records are in tiered storage", part.end);
        Ok(())
    }

    /// Checks that the bucket has the records from `start` on that the restart deletes. Otherwise they are uploaded first.
    async fn confirm_local_records(&self, start: Offset) -> Result<(), StepError> {
        let range = self.partition.lock().remote_range();
        let from = range.local_start.max(start);
        let to = self.tiering.metadata.read().catalog.log(self.partition.key()).copied_end(range.history(), from);
        self.tiering.confirm_copies(&remote_name(self.partition), range.history(), from..to).await
    }

    /// Returns the state after a segment that is part of the leader's log and reaches its disk.
    async fn choose_part(&self, start: Offset, local_start: Offset, target: Offset) -> Result<RemotePart, StepError> {
        let candidates: Vec<RemoteSegment> = {
            let state = self.tiering.metadata.read();
            let remote = state.log(self.partition.key());
            let remote = remote.ok_or_else(|| StepError::Other(format!("{METADATA_TOPIC} has not been read yet")))?;
            remote.follower_starts(local_start, target).into_iter().cloned().collect()
        };
        let mut known = (LeaderEpoch::NONE, Offset::NONE);
        let mut failure =
            StepError::Other(format!("no remote segment of the leader's log reaches offset {local_start}"));
        for segment in candidates {
            if known.0 != segment.last_epoch() {
                known = (segment.last_epoch(), self.end_of_epoch(segment.last_epoch()).await?);
            }
            if known.1 >= segment.end {
                match self.load(&segment, start).await {
                    Err(StepError::Object(error)) if error.is_missing() => failure = error.into(),
                    result => return result,
                }
            }
        }
        Err(failure)
    }

    async fn load(&self, segment: &RemoteSegment, start: Offset) -> Result<RemotePart, StepError> {
        let objects = self.tiering.store.open(&remote_name(self.partition), segment).await?;
        let damaged = |reason: String| ObjectError::Damaged { url: objects.indexes_url(), reason };
        let text = objects.index(IndexKind::LeaderEpochs).await?;
        let mut epochs = parse_leader_epochs(&String::from_utf8_lossy(&text)).map_err(damaged)?;
        epochs.retain(|(_, first)| *first < segment.end);
        // A later epoch replaces one without records.
        epochs.dedup_by(|later, earlier| {
            later.1 == earlier.1 && {
                *earlier = *later;
                true
            }
        });
        let is_ascending = epochs.windows(2).all(|pair| pair[0].0 < pair[1].0 && pair[0].1 < pair[1].1);
        if !is_ascending || epochs.last().is_none_or(|(last, _)| *last != segment.last_epoch()) {
            return Err(damaged("its leader epochs do not match the segment's metadata".to_owned()).into());
        }
        let snapshot = objects.index(IndexKind::ProducerSnapshot).await?;
        let expiration_ms = self.partition.config().log.producer_id_expiration_ms;
        let producers = ProducerStates::from_snapshot(&snapshot, TimestampMs::now(), expiration_ms);
        let producers = producers.map_err(|error| damaged(format!("producer snapshot: {error}")))?;
        Ok(RemotePart { start, end: segment.end, epochs, producers })
    }

    /// Returns where an epoch ends in the leader's log, or -1 if the log does not have it.
    async fn end_of_epoch(&self, epoch: LeaderEpoch) -> Result<Offset, StepError> {
        let name = self.partition.name();
        let query = OffsetForLeaderPartition {
            partition: name.partition,
            current_leader_epoch: self.epoch.get(),
            leader_epoch: epoch.get(),
        };
        let topics = vec![OffsetForLeaderTopic { topic: name.topic.as_str().to_owned(), partitions: vec![query] }];
        let request = OffsetForLeaderEpochRequest { replica_id: self.broker.id.get(), topics };
        let response = self.broker.peers.send(self.leader, &request).await?;
        let found = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
        let found = found.ok_or(StepError::Code(ErrorCode::UnknownServerError))?;
        check(found.error_code)?;
        Ok(if found.leader_epoch == epoch.get() { Offset(found.end_offset) } else { Offset::NONE })
    }
}
