//! Finds the copies of local records in the bucket, just before those records are deleted.
//!
//! No confirmation is remembered. The catalog does remember a copy that is missing, so that the next plan uploads its
//! records again.

use std::ops::Range;
use std::sync::{Arc, mpsc};

use tracing::info;

use super::notices::{Problem, WHOLE_BROKER};
use super::{StepError, Tiering, remote_name};
use crate::runtime::broker::Broker;
use crate::runtime::partitions::partition::{Partition, run_blocking};
use crate::runtime::support::log_limit::limited;
use logbus_model::{Offset, TimestampMs};
use logbus_segment_objects::ObjectError;
use logbus_tiering::{History, Plan, RemotePartition, RemoteSegment};

/// Number of local segments that one plan deletes, before the partition is planned again.
const SEGMENTS_PER_PLAN: usize = 16;

impl Tiering {
    /// Reads from each object of a finished copy, and records whether one is missing.
    pub(super) async fn check_copy(&self, name: &RemotePartition, segment: &RemoteSegment) -> Result<(), ObjectError> {
        let result = self.store.check(name, segment).await;
        match &result {
            Ok(()) => _ = self.metadata.set_missing(name.key(), segment.id, false),
            Err(error) if error.is_missing() && self.metadata.set_missing(name.key(), segment.id, true) => {
                limited!(warn, partition = %name, base_offset = %segment.start, %error, "a remote segment is missing; a replica that has its records uploads them again");
                self.next_round.notify_one();
            }
            Err(_) => {}
        }
        result
    }

    /// Fails unless this broker can read a copy of each of these offsets now.
    pub(super) async fn confirm_copies(
        &self,
        name: &RemotePartition,
        history: History<'_>,
        offsets: Range<Offset>,
    ) -> Result<(), StepError> {
        let mut offset = offsets.start;
        while offset < offsets.end {
            let (segment, to, was_missing) = {
                let state = self.metadata.read();
                let remote = state.catalog.log(name.key());
                let piece = remote.piece_at(history, offset).ok_or(StepError::Superseded)?;
                (piece.segment.clone(), piece.to, remote.is_missing(piece.segment.id))
            };
            match self.check_copy(name, &segment).await {
                Ok(()) => offset = to,
                // Another copy may have the records.
                Err(error) if error.is_missing() && !was_missing => {}
                Err(error) => {
                    self.note_unreadable(name, &segment, segment.start, &error);
                    return Err(error.into());
                }
            }
        }
        Ok(())
    }

    /// Applies local retention, one confirmed segment at a time.
    pub(super) async fn delete_local_segments(
        &self,
        broker: &Broker,
        partition: &Arc<Partition>,
    ) -> Result<(), StepError> {
        let name = remote_name(partition);
        loop {
            let _permit = self.checks.acquire().await;
            let Some(planned) = self.plan(broker, partition).filter(|planned| planned.expired().next().is_some())
            else {
                return Ok(());
            };
            self.verify_bucket(broker).await?;
            let expired: Vec<_> = planned.expired().take(SEGMENTS_PER_PLAN).copied().collect();
            for segment in expired {
                let offsets = segment.base.max(planned.plan.log_start)..segment.end;
                self.confirm_copies(&name, planned.log.local.history(), offsets).await?;
                let step = Plan { local_start: segment.end, roll: false, ..planned.plan.clone() };
                let deleted = run_blocking(|| partition.apply_plan(&planned.log, &step, TimestampMs::now()))
                    .inspect_err(|error| broker.replicas.handle_log_error(partition, error))?;
                for (base, bytes) in deleted.filter(|deleted| !deleted.is_empty()).ok_or(StepError::Superseded)? {
                    info!(partition = %name, base_offset = %base, bytes, reason = "local retention", "deleted segment");
                }
            }
        }
    }

    /// Returns whether a replica may delete its local records below `end` to free space. For a tiered topic, this blocks
    /// until the bucket has confirmed their copies.
    pub(crate) fn allows_deletion(self: &Arc<Self>, partition: &Partition, end: Offset) -> bool {
        let inner = partition.lock();
        if !inner.log.is_tiered() || end <= inner.log.start_offset() {
            return true;
        }
        let range = inner.remote_range();
        drop(inner);
        // Each partition would wait for a timeout.
        let Some(broker) = self.broker().filter(|_| !self.notices.has(Problem::Unreachable, WHOLE_BROKER)) else {
            return false;
        };
        let tiering = Arc::clone(self);
        let name = remote_name(partition);
        let (sender, outcome) = mpsc::channel();
        self.tasks.spawn(async move {
            let confirm = async {
                tiering.verify_bucket(&broker).await?;
                tiering.confirm_copies(&name, range.history(), range.local_start..end).await
            };
            let result = confirm.await.inspect_err(|error| {
                limited!(warn, partition = %name, %error, "cannot read the copy of a local segment; it stays on disk");
            });
            let _ = sender.send(result.is_ok());
        });
        outcome.recv() == Ok(true)
    }
}
