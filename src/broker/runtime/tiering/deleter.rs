//! Deletes remote segments: a leader's obsolete ones, and all those of deleted topics.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tracing::info;

use super::{StepError, Tiering, check, duration, remote_name};
use crate::runtime::broker::Broker;
use crate::runtime::log_limit::limited;
use crate::runtime::partition::{Partition, run_blocking};
use crate::runtime::pending_maintenance::PartitionKey;
use logbus_model::{Offset, TimestampMs, Uuid};
use logbus_tiering::{Event, RemotePartition, RemoteSegment, SegmentState};
use logbus_wire::messages::describe_quorum::{DescribeQuorumRequest, DescribeQuorumRequestTopicData};

/// How long a topic must be unknown before its segments are deleted, if this broker did not see its deletion. Until
/// then, a controller that has just been replaced could confirm metadata from before the topic's creation.
const UNKNOWN_FOR: Duration = Duration::from_secs(60);
/// The longest interval between checks for deleted topics.
const MAX_INTERVAL: Duration = Duration::from_secs(2);
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_SWEEPS: usize = 100;
/// Number of segments that one plan deletes, before the partition is planned again.
const SEGMENTS_PER_PLAN: usize = 100;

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
            let due = self.without_recent_attempts(name.key(), planned.plan.delete);
            if due.is_empty() || planned.rules.is_enabled == is_switched_off {
                return Ok(());
            }
            // DeleteRecords may have raised the log start offset only a moment ago.
            run_blocking(|| broker.replicas.note_log_starts([&**partition]));
            // In a wrong bucket, deletions start but do not finish. A started one is not looked for any more, so a
            // cluster whose bucket is lost passes the check once its topics are trimmed.
            let count = if verified.is_ok() { SEGMENTS_PER_PLAN } else { due.len() };
            for id in due.iter().take(count) {
                if partition.is_offline() || broker.replicas.is_tiered(name.topic_id) == is_switched_off {
                    return Ok(());
                }
                if let Some(segment) = self.start_deletion(broker, &name, *id).await?
                    && verified.is_ok()
                {
                    self.finish_deletion(broker, &name, &segment, false).await?;
                }
            }
            verified?;
        }
    }

    /// Returns how long after an upload was given up its objects may still appear. Each of its requests has a deadline.
    fn late_upload_time(&self) -> Duration {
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

    /// Deletes the objects that no record names, once no upload for a deleted partition can still arrive.
    pub(super) fn sweep_later(&self, name: RemotePartition) {
        let (store, delay) = (self.store.clone(), self.late_upload_time());
        self.tasks.spawn(async move {
            for _ in 0..MAX_SWEEPS {
                tokio::time::sleep(delay).await;
                match store.delete_partition(&name).await {
                    Ok(()) => return,
                    Err(error) => {
                        limited!(warn, partition = %name, %error, "cannot check for late objects of a deleted topic")
                    }
                }
            }
        });
    }

    /// Records that a segment is being deleted, and returns it unless its deletion has finished.
    async fn start_deletion(
        &self,
        broker: &Broker,
        name: &RemotePartition,
        id: Uuid,
    ) -> Result<Option<RemoteSegment>, StepError> {
        let stored = self.metadata.read().catalog.log(name.key()).get(id).cloned();
        if let Some(segment) = stored.as_ref().filter(|segment| segment.state < SegmentState::DeleteStarted) {
            let started = Event::update(name, segment, SegmentState::DeleteStarted, broker.id, TimestampMs::now());
            self.publish(broker, &started).await?;
        }
        Ok(stored)
    }

    /// Deletes a segment's objects. With `is_last`, also deletes whatever else is in the partition's directory, while
    /// the catalog still shows that there is work left.
    async fn finish_deletion(
        &self,
        broker: &Broker,
        name: &RemotePartition,
        segment: &RemoteSegment,
        is_last: bool,
    ) -> Result<(), StepError> {
        self.store.delete(name, segment).await?;
        if is_last {
            self.store.delete_partition(name).await?;
        }
        let finished = Event::update(name, segment, SegmentState::DeleteFinished, broker.id, TimestampMs::now());
        self.publish(broker, &finished).await?;
        info!(partition = %name, base_offset = %segment.start, bytes = segment.size, "deleted remote segment");
        Ok(())
    }

    /// Deletes the segments of topics that no longer exist. The leader of a metadata partition does this for all its
    /// partitions, so the work survives the loss of their own leaders.
    pub(super) async fn remove_deleted_topics(self: Arc<Self>) {
        let mut unknown_since: HashMap<PartitionKey, Instant> = HashMap::new();
        while let Some(broker) = self.broker() {
            let orphans = self.orphans(&broker);
            unknown_since = orphans
                .iter()
                .map(|name| (name.key(), unknown_since.get(&name.key()).copied().unwrap_or_else(Instant::now)))
                .collect();
            self.deleted_topics.lock().retain(|_, seen| seen.elapsed() < 2 * UNKNOWN_FOR);
            for name in orphans {
                let was_seen = self.deleted_topics.lock().contains_key(&name.topic_id);
                if (was_seen || unknown_since[&name.key()].elapsed() >= UNKNOWN_FOR)
                    && self.leads_metadata_of(&broker, &name)
                    && let Err(error) = self.remove_partition(&broker, &name, was_seen).await
                {
                    self.counters.delete_errors.fetch_add(1, Ordering::Relaxed);
                    limited!(warn, partition = %name, %error, "cannot delete the remote segments of a deleted topic; retrying");
                }
            }
            let interval = duration(&broker.config, "remote.log.manager.task.interval.ms").min(MAX_INTERVAL);
            drop(broker);
            tokio::time::sleep(interval).await;
        }
    }

    /// Returns the partitions with remote segments whose topic is not in this broker's metadata.
    fn orphans(&self, broker: &Broker) -> Vec<RemotePartition> {
        let (state, image) = (self.metadata.read(), broker.metadata.image());
        let names = state.catalog.partitions().map(|(name, _)| name);
        names
            .filter(|name| image.topic_by_id(name.topic_id).is_none() && state.log(name.key()).is_some())
            .cloned()
            .collect()
    }

    fn leads_metadata_of(&self, broker: &Broker, name: &RemotePartition) -> bool {
        let state = self.metadata.read();
        let leader = state.index_of(name.key()).and_then(|index| broker.leader_of("", state.topic_id, index));
        leader.is_some_and(|(leader, _)| leader == broker.id)
    }

    async fn remove_partition(&self, broker: &Broker, name: &RemotePartition, was_seen: bool) -> Result<(), StepError> {
        if !was_seen {
            confirm_metadata(broker).await?;
            if broker.metadata.peek().topic_by_id(name.topic_id).is_some() {
                return Ok(());
            }
        }
        self.verify_bucket(broker).await?;
        let ids: Vec<Uuid> =
            self.metadata.read().catalog.log(name.key()).segments().map(|segment| segment.id).collect();
        for (i, id) in ids.iter().enumerate() {
            if let Some(segment) = self.start_deletion(broker, name, *id).await? {
                self.finish_deletion(broker, name, &segment, i + 1 == ids.len()).await?;
            }
        }
        self.sweep_later(name.clone());
        Ok(())
    }
}

/// Waits until this broker has applied everything that the active controller has committed.
async fn confirm_metadata(broker: &Broker) -> Result<(), StepError> {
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
