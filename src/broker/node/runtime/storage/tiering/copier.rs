//! Copies closed segments to the bucket: a leader's new ones, and those of any replica whose copies are missing.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tracing::info;

use super::follower::{EARLIEST_LOCAL, leader_offset};
use super::rounds::Work;
use super::{StepError, Tiering, remote_name};
use crate::runtime::broker::Broker;
use crate::runtime::partitions::partition::{Partition, PlannedLog, run_blocking};
use logbus_bucket::BUFFERS;
use logbus_log::LogError;
use logbus_log::files::{FileKind, render_leader_epochs};
use logbus_log::tiered::SegmentToCopy;
use logbus_model::{TimestampMs, Uuid};
use logbus_removal::DeleteCause;
use logbus_segment_objects::Indexes;
use logbus_tasks::spawn_blocking;
use logbus_tiering::{Event, LocalSegment, RemotePartition, RemoteSegment, SegmentState};

/// How much is read from disk at once, and counted against the quota.
const CHUNK_BYTES: u64 = 1 << 20;
/// The longest sleep for the quota, which may be raised meanwhile.
const MAX_QUOTA_WAIT_MS: i64 = 200;
/// A broker records this many attempts to copy a segment, which the tools need to report that uploads are failing. It
/// then repeats the last one, so that a long outage of the bucket does not use up the reserve of a full disk.
const MAX_RECORDED_ATTEMPTS: usize = 3;

/// One attempt to copy a segment.
struct Attempt<'a> {
    tiering: &'a Tiering,
    broker: &'a Broker,
    partition: &'a Arc<Partition>,
    log: &'a PlannedLog,
    name: RemotePartition,
    segment: RemoteSegment,
    /// Whether the catalog already has `segment`, from an attempt that failed.
    is_recorded: bool,
    files: Arc<SegmentToCopy>,
}

impl Tiering {
    /// Copies segments until none is due. Partitions take turns, one segment at a time.
    pub(super) async fn copy_segments(
        self: &Arc<Self>,
        broker: &Arc<Broker>,
        partition: &Arc<Partition>,
    ) -> Result<(), StepError> {
        loop {
            let _permit = self.uploads.acquire().await;
            let Some(planned) = self.plan(broker, partition) else { return Ok(()) };
            if planned.expired().next().is_some() {
                self.start_task(broker, partition, Work::DeleteLocal);
            }
            let Some(local) = planned.plan.copy.first() else { return Ok(()) };
            // A follower leaves the upload to the leader if that has the records too.
            if partition.leader().0 != broker.id
                && leader_offset(broker, partition, EARLIEST_LOCAL).await? <= local.base.max(planned.plan.log_start)
            {
                return Ok(());
            }
            let attempt = Attempt::new(self, broker, partition, &planned.log, local)?;
            match attempt.run().await {
                // A truncation or retention may have taken the files away.
                Err(_) if !partition.is_as_planned(&planned.log, local.end) => return Err(StepError::Superseded),
                Err(StepError::Log(error @ LogError::Corrupt { .. })) => {
                    partition.on_read_error(&error);
                    return Err(error.into());
                }
                result => result?,
            }
        }
    }

    /// Returns the last unfinished copy of the same records as `new`, once this broker has recorded enough of them.
    fn attempt_to_repeat(&self, name: &RemotePartition, new: &RemoteSegment) -> Option<RemoteSegment> {
        let is_same_copy = |stored: &&RemoteSegment| {
            stored.start == new.start
                && **stored == RemoteSegment { id: stored.id, changed: stored.changed, ..new.clone() }
        };
        let state = self.metadata.read();
        let failed: Vec<&RemoteSegment> = state.catalog.log(name.key()).segments().filter(is_same_copy).collect();
        if failed.len() < MAX_RECORDED_ATTEMPTS {
            return None;
        }

        failed.into_iter().max_by_key(|stored| stored.changed).cloned()
    }

    /// Records that an upload is complete if the replica's log `is_current`, and otherwise deletes its objects.
    pub(super) async fn finish_copy(
        &self,
        broker: &Broker,
        name: &RemotePartition,
        segment: &RemoteSegment,
        is_current: bool,
    ) -> Result<(), StepError> {
        if is_current {
            let finished = Event::update(name, segment, SegmentState::CopyFinished, broker.id, TimestampMs::now());
            self.publish(broker, &[finished]).await?;
        }
        let state = self.metadata.read().catalog.log(name.key()).get(segment.id).map(|stored| stored.state);
        if state != Some(SegmentState::CopyFinished) {
            // Another broker may have deleted this attempt before its objects arrived.
            self.store.delete(name, segment, DeleteCause::Abandoned).await?;
            return Err(StepError::Superseded);
        }
        Ok(())
    }
}

impl<'a> Attempt<'a> {
    fn new(
        tiering: &'a Tiering,
        broker: &'a Broker,
        partition: &'a Arc<Partition>,
        log: &'a PlannedLog,
        local: &LocalSegment,
    ) -> Result<Attempt<'a>, StepError> {
        let files = run_blocking(|| partition.segment_to_copy(local.base, local.end))?.ok_or(StepError::Superseded)?;
        let epochs = log.local.history().within(local.base..local.end);
        if epochs.is_empty() {
            return Err(StepError::Other(format!("the segment at offset {} has no leader epoch", local.base)));
        }
        let segment = RemoteSegment {
            id: Uuid::random(),
            start: local.base,
            end: local.end,
            max_timestamp: local.timestamp,
            size: files.size,
            epochs: epochs.into(),
            has_txn_index: files.has_txn_index,
            custom: None,
            state: SegmentState::CopyStarted,
            broker: broker.id,
            changed: TimestampMs::now(),
        };

        let name = remote_name(partition);
        let repeated = tiering.attempt_to_repeat(&name, &segment);
        let is_recorded = repeated.is_some();
        let segment = repeated.unwrap_or(segment);
        Ok(Attempt { tiering, broker, partition, log, name, segment, is_recorded, files: Arc::new(files) })
    }

    async fn run(&self) -> Result<(), StepError> {
        let Attempt { tiering, broker, name, segment, .. } = self;
        if !self.is_recorded {
            tiering.publish(broker, &[Event::Added { partition: name.clone(), segment: segment.clone() }]).await?;
        }

        self.upload().await?;
        tiering.finish_copy(broker, name, segment, self.check_current().is_ok()).await?;
        info!(partition = %name, base_offset = %segment.start, bytes = segment.size, url = tiering.store.url_of(name, segment), "copied segment to tiered storage");
        Ok(())
    }

    fn check_current(&self) -> Result<(), StepError> {
        if self.partition.is_as_planned(self.log, self.segment.end) { Ok(()) } else { Err(StepError::Superseded) }
    }

    async fn upload(&self) -> Result<(), StepError> {
        let mut upload = self.tiering.store.upload(&self.name, &self.segment);
        let indexes = self.indexes().await?;
        self.on_disk(SegmentToCopy::verify).await?;
        for position in (0..self.segment.size).step_by(CHUNK_BYTES as usize) {
            let len = CHUNK_BYTES.min(self.segment.size - position);
            self.wait_for_quota(len).await?;
            let read = move |files: &SegmentToCopy| {
                let failed = |source| LogError::Io { action: "read", path: files.path(FileKind::Log), source };
                BUFFERS.read(&files.file, position..position + len).map_err(failed)
            };
            upload.write(self.on_disk(read).await?).await?;
            self.tiering.counters.copied_bytes.fetch_add(len, Ordering::Relaxed);
        }
        Ok(upload.finish(indexes).await?)
    }

    async fn indexes(&self) -> Result<Indexes, StepError> {
        let files = self.on_disk(SegmentToCopy::read_indexes).await?;
        let end = self.segment.end;
        let producer_snapshot = match files.producer_snapshot {
            Some(snapshot) => snapshot,
            None => run_blocking(|| self.partition.rebuild_snapshot(self.log, end))?.ok_or(StepError::Superseded)?,
        };
        let epochs: Vec<_> = self.log.local.epochs.iter().copied().filter(|(_, start)| *start < end).collect();
        Ok(Indexes {
            offset: files.offset.into(),
            timestamp: files.timestamp.into(),
            producer_snapshot: producer_snapshot.into(),
            leader_epochs: render_leader_epochs(&epochs).into(),
            transaction: files.transaction.map(Into::into),
        })
    }

    async fn on_disk<T: Send + 'static>(
        &self,
        read: impl FnOnce(&SegmentToCopy) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, StepError> {
        let files = Arc::clone(&self.files);
        Ok(spawn_blocking(move || read(&files)).await.map_err(|_| StepError::Superseded)??)
    }

    async fn wait_for_quota(&self, bytes: u64) -> Result<(), StepError> {
        loop {
            self.check_current()?;
            let now = TimestampMs::steady();
            let wait_ms = self.tiering.copy_quota.lock().wait_ms(now).min(MAX_QUOTA_WAIT_MS);
            if wait_ms == 0 {
                self.tiering.copy_quota.lock().record(bytes, now);
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(wait_ms.unsigned_abs())).await;
        }
    }
}
