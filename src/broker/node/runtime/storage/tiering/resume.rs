//! Continues a tiered partition whose new leader has fewer records than the bucket.
//!
//! A leader that does not take over from within the ISR serves nothing until it has compared its log with the catalog.
//! If the bucket has more, the log restarts after it. The leader then uploads a segment without records for the offsets
//! between the remote part and the new log, so that readers can tell them from a hole in the metadata.

use std::sync::Arc;
use std::time::Duration;

use tracing::{error, warn};

use super::{StepError, Tiering, remote_name, snapshots};
use crate::runtime::broker::Broker;
use crate::runtime::partitions::partition::{Partition, PlannedLog, Restart, run_blocking};
use crate::runtime::support::log_limit::limited;
use logbus_log::files::render_leader_epochs;
use logbus_log::producers::{ProducerStates, SnapshotEntry, parse_snapshot, render_snapshot};
use logbus_log::{AbortedTxn, LogError};
use logbus_model::{LeaderEpoch, Offset, SortRows as _, TimestampMs, Uuid};
use logbus_segment_objects::{IndexKind, Indexes, ObjectError};
use logbus_tiering::{
    Event, LocalLog, LostRange, METADATA_TOPIC, RemoteLog, RemotePartition, RemoteSegment, SegmentState,
};
use logbus_wire::batch::{BatchBuilder, BatchError, BatchHeader, BuilderOptions, compute_crc};

/// The pause while a leader waits for its log to open, or for the catalog.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const BACKOFF: Duration = Duration::from_millis(500);

/// Returns the lost offsets that a leader has yet to upload a segment for.
pub(super) fn gap_of(partition: &Partition, local: &LocalLog, remote: &RemoteLog) -> Option<LostRange> {
    // A log that replaces a failed one has no leader epoch until its first append, and no copy is valid for it until then.
    local.leads.and(local.epochs.first())?;
    let gap = remote.gap_below(local, partition.resumed_at()?);
    if gap.is_none() {
        partition.forget_resumption();
    }
    gap
}

/// Lets a new leader serve its log, and reports the loss if that continues after the bucket.
fn apply(broker: &Broker, partition: &Partition, log: &PlannedLog, restart: Option<Restart>) -> Result<(), LogError> {
    let Some(restart) = restart else { return partition.resume(log, None).map(drop) };
    let end = restart.resumption.end;

    snapshots::mark(&partition.log_dir())?;
    if !partition.resume(log, Some(restart))? {
        return Ok(());
    }
    broker.replicas.note_log_starts([partition]);
    error!(partition = %partition.name(), log_start = %partition.log_start(), local_end = %log.local.history().end, "tiered storage has later records than this leader; continuing the log after them, at offset {end}");
    if partition.has_set_aside() {
        return Ok(());
    }
    partition.report_unknown_loss("the leader lacks any records that came after those in tiered storage")
}

impl Tiering {
    /// Tries until a new leader knows where its log ends. Clients wait for that, so it does not wait for the next round.
    pub(super) async fn resume(&self, broker: &Broker, partition: &Partition) -> Result<(), StepError> {
        while partition.is_resuming() {
            let pause = match self.try_resume(broker, partition).await {
                Ok(()) => continue,
                Err(StepError::Superseded) => POLL_INTERVAL,
                Err(StepError::Code(code)) if code.is_retriable() => POLL_INTERVAL,
                Err(error) => {
                    limited!(warn, partition = %partition.name(), %error, "cannot compare the log with tiered storage; clients wait, and this is retried");
                    BACKOFF
                }
            };
            tokio::time::sleep(pause).await;
        }
        Ok(())
    }

    async fn try_resume(&self, broker: &Broker, partition: &Partition) -> Result<(), StepError> {
        if partition.is_unopened() {
            return Err(StepError::Superseded);
        }
        let (_, epoch) = partition.leader();
        // Without that topic, nothing has been uploaded.
        if broker.metadata.image().topic(METADATA_TOPIC).is_some() {
            self.catch_up(broker, partition.key()).await?;
        }
        let on_error = |error: &LogError| broker.replicas.handle_log_error(partition, error);
        let log = run_blocking(|| partition.planned_log(true, TimestampMs::now())).inspect_err(on_error)?;
        let log = log.filter(|log| log.leader_epoch() == epoch).ok_or(StepError::Superseded)?;
        let resumption = self.metadata.read().catalog.log(partition.key()).resumption(&log.local, epoch);

        let mut restart = None;
        if let Some(resumption) = resumption {
            self.confirm_copies(&remote_name(partition), log.local.history(), resumption.copied.clone()).await?;

            // Clients wait for this, so a bucket that cannot be read must not keep the partition offline.
            let producers = self.producers_after_bucket(partition).await.unwrap_or_else(|error| {
                warn!(partition = %partition.name(), %error, "cannot load the producer state from tiered storage; a producer's retry may be appended twice");
                ProducerStates::default()
            });
            restart = Some(Restart { resumption, producers });
        }
        Ok(run_blocking(|| apply(broker, partition, &log, restart)).inspect_err(on_error)?)
    }

    /// Returns the producer state with which a log continues after the last remote segment.
    async fn producers_after_bucket(&self, partition: &Partition) -> Result<ProducerStates, StepError> {
        let last_copy = self.metadata.read().catalog.log(partition.key()).last_copy().cloned();
        let Some(last_copy) = last_copy else { return Ok(ProducerStates::default()) };

        let producers = self.producers_after(&remote_name(partition), &last_copy).await?;
        let expiration_ms = partition.config().log.producer_id_expiration_ms;
        ProducerStates::from_snapshot(&snapshot_after_gap(&producers), TimestampMs::now(), expiration_ms)
            .map_err(|error| StepError::Other(error.to_string()))
    }

    /// Uploads a segment without records for a leader's lost offsets.
    pub(super) async fn bridge_gap(&self, broker: &Broker, partition: &Arc<Partition>) -> Result<(), StepError> {
        let _permit = self.uploads.acquire().await;
        let Some(planned) = self.plan(broker, partition) else { return Ok(()) };
        let history = planned.log.local.history();
        let (Some(gap), Some(&(first_epoch, _))) = (planned.gap, history.epochs.first()) else { return Ok(()) };
        // A log that was restarted at its former end has no epoch before that.
        let epoch = history.epoch_at(gap.offsets.start).unwrap_or(first_epoch);
        let earlier = history.epochs.iter().copied().filter(|(earlier, _)| *earlier < epoch);
        let epochs: Vec<_> = earlier.chain([(epoch, gap.offsets.start)]).collect();
        let name = remote_name(partition);

        let producers = match self.producers_after(&name, &gap.previous).await {
            // Followers cannot start without the new segment, so it does not wait for objects that may never return.
            Err(StepError::Object(error)) if error.is_missing() => {
                warn!(partition = %name, %error, "cannot tell which transactions were open before the lost offsets; none counts as aborted");
                Vec::new()
            }
            producers => producers?,
        };
        let aborted = interrupted_transactions(&producers, &gap);

        let batch = empty_batch(&gap, epoch).map_err(|error| StepError::Other(error.to_string()))?;
        let segment = RemoteSegment {
            id: Uuid::random(),
            start: gap.offsets.start,
            end: gap.offsets.end,
            max_timestamp: gap.previous.max_timestamp,
            size: batch.len() as u64,
            epochs: [(epoch, gap.offsets.start)].into(),
            has_txn_index: !aborted.is_empty(),
            custom: None,
            state: SegmentState::CopyStarted,
            broker: broker.id,
            changed: TimestampMs::now(),
        };
        let indexes = Indexes {
            offset: Default::default(),
            timestamp: Default::default(),
            producer_snapshot: snapshot_after_gap(&producers).into(),
            leader_epochs: render_leader_epochs(&epochs).into(),
            transaction: segment.has_txn_index.then(|| aborted.iter().flat_map(AbortedTxn::encode).collect()),
        };
        self.publish(broker, &[Event::Added { partition: name.clone(), segment: segment.clone() }]).await?;
        let mut upload = self.store.upload(&name, &segment);
        upload.write(batch.into()).await?;
        upload.finish(indexes).await?;
        self.finish_copy(broker, &name, &segment, partition.is_as_planned(&planned.log, Offset(i64::MAX))).await?;
        error!(partition = %name, first_offset = %segment.start, end_offset = %segment.end, aborted_transactions = aborted.len(), "no replica and no remote segment has these offsets; consumers now skip them");
        // The next plan finds no gap, and forgets the loss.
        self.plan(broker, partition);
        Ok(())
    }

    /// Reads the producer snapshot at the end of a remote segment.
    async fn producers_after(
        &self,
        name: &RemotePartition,
        segment: &RemoteSegment,
    ) -> Result<Vec<SnapshotEntry>, StepError> {
        let objects = self.store.open(name, segment).await?;
        let producers = parse_snapshot(&objects.index(IndexKind::ProducerSnapshot).await?).map_err(|error| {
            ObjectError::Damaged { url: objects.indexes_url(), reason: format!("producer snapshot: {error}") }
        })?;
        Ok(producers)
    }
}

/// Returns the transactions that were open where the gap starts. Their markers are lost, so they count as aborted.
fn interrupted_transactions(producers: &[SnapshotEntry], gap: &LostRange) -> Vec<AbortedTxn> {
    let mut open: Vec<_> =
        producers.iter().filter(|one| (Offset::ZERO..gap.offsets.start).contains(&one.txn_first_offset)).collect();
    open.sort_rows_by_key(|producer| producer.txn_first_offset);

    let aborted = open.iter().enumerate().map(|(i, producer)| AbortedTxn {
        producer_id: producer.producer_id,
        first_offset: producer.txn_first_offset,
        last_offset: gap.offsets.end + -1,
        last_stable_offset: open.get(i + 1).map_or(gap.offsets.end, |next| next.txn_first_offset),
    });
    aborted.collect()
}

/// Renders the producer snapshot after a gap. It leaves out the producers whose transactions the gap aborts.
fn snapshot_after_gap(producers: &[SnapshotEntry]) -> Vec<u8> {
    let remaining = producers.iter().filter(|producer| producer.txn_first_offset < Offset::ZERO);
    render_snapshot(&Vec::from_iter(remaining.copied()))
}

/// Builds a batch that spans the gap and has no records, like those that compaction leaves.
fn empty_batch(gap: &LostRange, leader_epoch: LeaderEpoch) -> Result<Vec<u8>, BatchError> {
    let options = BuilderOptions { base_offset: gap.offsets.start, leader_epoch, ..BuilderOptions::default() };
    let mut header = BatchHeader::parse(&BatchBuilder::new(options).build()?)?;
    header.last_offset_delta = i32::try_from(gap.offsets.end - gap.offsets.start - 1).unwrap_or(i32::MAX);
    header.max_timestamp = gap.previous.max_timestamp;
    header.crc = compute_crc(&header.encode());
    Ok(header.encode().to_vec())
}
