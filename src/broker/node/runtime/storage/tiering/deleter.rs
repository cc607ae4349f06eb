//! Deletes a leader's obsolete remote segments. Each deletion is recorded before it starts, so any broker can finish it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tracing::info;

use super::notices::{self, Problem};
use super::rounds::Planned;
use super::{StepError, Tiering, check, remote_name};
use crate::runtime::broker::Broker;
use crate::runtime::partitions::partition::{Partition, run_blocking};
use crate::runtime::storage::pending_maintenance::PartitionKey;
use logbus_model::{Offset, TimestampMs, Uuid};
use logbus_removal::DeleteCause;
use logbus_tiering::{Event, RemotePartition, RemoteSegment, SegmentState};
use logbus_wire::messages::describe_quorum::{DescribeQuorumRequest, DescribeQuorumRequestTopicData};

const CONFIRM_TIMEOUT: Duration = Duration::from_secs(10);
/// Number of segments that one plan deletes, before the partition is planned again.
const SEGMENTS_PER_PLAN: usize = 100;
/// Keeps a batch far below `max.message.bytes`, also with the longest topic name.
const EVENTS_PER_BATCH: usize = 500;

impl Tiering {
    /// Deletes the segments that a leader's plan lists, until there are none.
    pub(super) async fn delete_segments(&self, broker: &Broker, partition: &Arc<Partition>) -> Result<(), StepError> {
        let name = remote_name(partition);
        loop {
            let _permit = self.deletions.acquire().await;
            let verified = self.verify_bucket(broker).await;
            let is_switched_off = !broker.replicas.is_tiered(name.topic_id);
            if is_switched_off {
                // It may be on again.
                confirm_metadata(broker).await?;
            }
            let Some(planned) = self.plan(broker, partition) else { return Ok(()) };
            let due = self.without_recent_attempts(name.key(), planned.plan.delete.clone());
            if due.is_empty() || planned.rules.is_enabled == is_switched_off {
                return Ok(());
            }
            // DeleteRecords may have raised the log start offset only a moment ago.
            run_blocking(|| broker.replicas.note_log_starts([&**partition]));
            if is_switched_off {
                // The others go one by one, because a replica relies on them if tiering is switched on again.
                let is_only_remote = |id: &Uuid| {
                    let state = self.metadata.read();
                    state.catalog.log(name.key()).get(*id).is_some_and(|one| one.end <= planned.log.local.start)
                };
                let only_remote: Vec<Uuid> = due.iter().copied().filter(is_only_remote).collect();
                self.start_deletions(broker, &name, &only_remote).await?;
            }
            // In a wrong bucket, deletions start but do not finish. A started one is not looked for any more, so the
            // segments of a lost bucket stop failing the check when they expire.
            let count = if verified.is_ok() { SEGMENTS_PER_PLAN } else { due.len() };
            for id in due.iter().take(count) {
                if partition.is_offline() || broker.replicas.is_tiered(name.topic_id) == is_switched_off {
                    return Ok(());
                }
                self.confirm_other_copies(&name, &planned, *id).await?;
                let order = self.metadata.read().catalog.log(name.key()).get(*id).map(|one| order_for(one, &planned));
                self.start_deletions(broker, &name, &[*id]).await?;
                if let Some(order) = order.filter(|_| verified.is_ok()) {
                    self.finish_deletion(broker, &name, *id, order).await?;
                }
            }
            verified?;
        }
    }

    /// Checks that an unfinished copy is not needed. It may be a follower's upload of records whose copies are missing.
    async fn confirm_other_copies(&self, name: &RemotePartition, planned: &Planned, id: Uuid) -> Result<(), StepError> {
        let stored = || self.metadata.read().catalog.log(name.key()).get(id).cloned();
        let Some(segment) = stored().filter(|_| planned.rules.is_enabled) else { return Ok(()) };
        if segment.state != SegmentState::CopyStarted || segment.valid_end(planned.log.local.history()).is_none() {
            return Ok(());
        }
        let offsets = segment.start.max(planned.plan.log_start)..segment.end;
        self.confirm_copies(name, planned.log.local.history(), offsets).await?;
        if stored() == Some(segment) { Ok(()) } else { Err(StepError::Superseded) }
    }

    /// Returns how long after an upload was given up its objects may still appear. Each of its requests has a deadline.
    pub(super) fn late_upload_time(&self) -> Duration {
        2 * self.request_timeout
    }

    /// Leaves out the unfinished copies that have only just become obsolete. Their objects could outlive the deletion.
    fn without_recent_attempts(&self, key: PartitionKey, mut ids: Vec<Uuid>) -> Vec<Uuid> {
        let (state, mut progress) = (self.metadata.read(), self.progress.lock());
        let obsolete_since = &mut progress.entry(key).or_default().obsolete_attempts;
        let known = std::mem::take(obsolete_since);
        ids.retain(|id| {
            let is_unfinished = state.catalog.log(key).get(*id).is_some_and(|s| s.state == SegmentState::CopyStarted);
            let since = || known.get(id).copied().unwrap_or_else(Instant::now);
            !is_unfinished || obsolete_since.entry(*id).or_insert_with(since).elapsed() >= self.late_upload_time()
        });
        ids
    }

    /// Records that segments are being deleted, unless that is recorded already.
    pub(super) async fn start_deletions(
        &self,
        broker: &Broker,
        name: &RemotePartition,
        ids: &[Uuid],
    ) -> Result<(), StepError> {
        for ids in ids.chunks(EVENTS_PER_BATCH) {
            let events: Vec<Event> = {
                let state = self.metadata.read();
                let now = TimestampMs::now();
                let segments = ids.iter().filter_map(|id| state.catalog.log(name.key()).get(*id));
                let unmarked = segments.filter(|segment| segment.state < SegmentState::DeleteStarted);
                unmarked
                    .map(|segment| Event::update(name, segment, SegmentState::DeleteStarted, broker.id, now))
                    .collect()
            };
            self.publish(broker, &events).await?;
        }
        Ok(())
    }

    /// Deletes the objects of a segment whose deletion is recorded as started.
    pub(super) async fn finish_deletion(
        &self,
        broker: &Broker,
        name: &RemotePartition,
        id: Uuid,
        order: DeleteCause,
    ) -> Result<(), StepError> {
        let stored = self.metadata.read().catalog.log(name.key()).get(id).cloned();
        let Some(segment) = stored.filter(|segment| segment.state == SegmentState::DeleteStarted) else {
            return Ok(());
        };
        self.store.delete(name, &segment, order).await?;
        let finished = Event::update(name, &segment, SegmentState::DeleteFinished, broker.id, TimestampMs::now());
        self.publish(broker, &[finished]).await?;
        info!(partition = %name, base_offset = %segment.start, bytes = segment.size, reason = ?order, "deleted remote segment");
        Ok(())
    }

    /// Reports that the deletion of these segments keeps failing.
    pub(super) fn note_overdue(&self, name: &RemotePartition, ids: &[Uuid], error: &StepError) {
        let state = self.metadata.read();
        let segments = ids.iter().filter_map(|id| state.catalog.log(name.key()).get(*id));
        let notice = notices::about(name, segments, self.store.directory_url(name), error.to_string());
        self.notices.raise(Problem::Overdue, name.key(), notice);
    }
}

/// Returns why a plan deletes a segment.
fn order_for(segment: &RemoteSegment, planned: &Planned) -> DeleteCause {
    match segment.state {
        _ if planned.rules.is_enabled && segment.end <= planned.plan.log_start => DeleteCause::BelowLogStart,
        _ if !planned.rules.is_enabled && planned.rules.deletes_on_disable => DeleteCause::TieringDisabled,
        SegmentState::CopyStarted => DeleteCause::Abandoned,
        // An unclean election discarded it.
        SegmentState::CopyFinished => DeleteCause::Retention,
        SegmentState::DeleteStarted | SegmentState::DeleteFinished => DeleteCause::Recorded,
    }
}

/// Waits until this broker has applied everything that the active controller has committed.
pub(super) async fn confirm_metadata(broker: &Broker) -> Result<(), StepError> {
    let topic = DescribeQuorumRequestTopicData {
        topic_name: "__cluster_metadata".to_owned(),
        partitions: vec![Default::default()],
    };
    let confirm = async {
        let response = broker.controller.describe_quorum(DescribeQuorumRequest { topics: vec![topic] }).await;
        let committed = match response.map_err(|refusal| StepError::Code(refusal.code))? {
            // This node is the active controller.
            None => broker.metadata.peek().offset(),
            Some(response) => {
                check(response.error_code)?;
                let partition = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
                let partition = partition.ok_or(StepError::Superseded)?;
                check(partition.error_code)?;
                Offset(partition.high_watermark - 1)
            }
        };
        broker.metadata.wait_served(committed).await;
        Ok(())
    };
    let late = || StepError::Other("this broker is behind the active controller".to_owned());
    tokio::time::timeout(CONFIRM_TIMEOUT, confirm).await.unwrap_or_else(|_| Err(late()))
}
