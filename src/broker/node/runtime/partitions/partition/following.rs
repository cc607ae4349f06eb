//! The follower side of a partition: applies the leader's responses to the local log.

mod catch_up;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tracing::{debug, info, warn};

use super::lock::AppendGuard;
use super::{Inner, Partition};
use crate::runtime::partitions::waiters::SyncListener;
use crate::runtime::storage::page_cache::REPORT_BYTES;
use crate::runtime::support::log_limit::limited;
use logbus_log::files::{FileKind, segment_file_name};
use logbus_log::{AppendError, BatchToAppend, CatchUp, Log, LogError};
use logbus_model::{ErrorCode, LeaderEpoch, Offset, TimestampMs};
use logbus_removal::SetAsideCause;
use logbus_removal::set_aside::Manifest;
use logbus_state::replication::{Action, AppendFailure, FetchOutcome, FollowerState, Position};
use logbus_wire::batch::{BatchError, BatchHeader, batches, validate_crc};
use logbus_wire::legacy::{equivalent_header, is_legacy};

/// Maximum number of batches per write, which is bounded by the kernel's limit for vectored writes.
const MAX_WRITE_BATCHES: usize = 256;
/// Maximum number of bytes per write, if the segment size allows it.
pub(super) const MAX_WRITE_BYTES: usize = 1 << 20;

/// The leader's fetch response for one partition.
#[derive(Debug)]
pub(crate) struct LeaderResponse {
    /// The error code, or the diverging epoch.
    pub outcome: FetchOutcome,
    /// The leader's high watermark.
    pub high_watermark: Offset,
    /// The leader's log start offset.
    pub log_start: Offset,
    /// Record batches. The last one may be incomplete.
    pub records: Bytes,
}

/// The effect of a response on the local log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FollowerOutcome {
    /// This many bytes were appended, possibly zero.
    Appended(u64),
    /// The log was truncated, so its checkpoints must be lowered.
    Cut,
    /// The log is unchanged.
    Nothing,
    /// The disk failed, and the log directory is offline.
    Failed,
    /// The log is corrupt and could not be truncated. It must be reopened with [`Partition::reopen`].
    Broken,
    /// This broker is no longer a follower in that leader epoch.
    Gone,
}

impl Partition {
    /// Starts following in the given leader epoch.
    ///
    /// # Errors
    /// KAFKA_STORAGE_ERROR if the log is unusable, and NOT_LEADER_OR_FOLLOWER if the epoch is no longer current.
    pub(crate) fn follow(&self, epoch: LeaderEpoch) -> Result<FollowerState, ErrorCode> {
        self.check_online()?;
        let mut inner = self.inner.lock();
        if !inner.follows_in(epoch) {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        self.check_leader_epochs(&mut inner, epoch);
        debug!(partition = %self.name(), leader = %inner.state.assignment().leader, leader_epoch = %epoch, from = %inner.log.end_offset(), high_watermark = %inner.state.high_watermark(), "became follower");
        Ok(FollowerState::new(epoch, &inner.log))
    }

    /// Truncates a log that is known to be corrupt or incomplete, before its first fetch. A fetch at its end would let it
    /// rejoin the ISR.
    pub(crate) fn prepare_first_fetch(&self, state: &mut FollowerState) -> Option<FollowerOutcome> {
        let (inner, now) = (&mut *self.inner.lock(), TimestampMs::steady());
        match self.restart_if_incomplete(inner) {
            Ok(true) => Some(self.after_truncation(inner, state)),
            Ok(false) => self.truncate_corruption(inner, state, now),
            Err(error) => Some(self.handle_follower_error(inner, state, &error, now)),
        }
    }

    /// Returns the log start offset, which a follower sends to its leader.
    pub(crate) fn log_start(&self) -> Offset {
        self.inspect().log.start_offset()
    }

    /// Starts the sync that `flush.messages` requires before the records in the log are acknowledged. If some are waiting
    /// for one, returns the offset of the first, and notifies `listener` when a sync ends.
    pub(crate) fn sync_as_follower(self: &Arc<Self>, listener: &SyncListener) -> Option<Offset> {
        let mut inner = self.inner.lock_for_read();
        inner.register_unsynced_records();
        let end = inner.log.end_offset();
        let synced_offset = inner.commits.counted_end(end);
        if synced_offset == end {
            return None;
        }

        inner.waiters.add_sync_listener(listener, self.replica_key());
        let announcement = inner.announce();
        drop(inner);

        self.submit_to_flusher(announcement);
        Some(synced_offset)
    }

    /// Returns whether the syncs of the log directory take so long that nothing else should wait for them.
    pub(crate) fn has_slow_syncs(&self) -> bool {
        self.home.load().flusher.is_slow()
    }

    /// Returns how long the writes to the log directory have waited in the last second.
    pub(crate) fn disk_delay(&self) -> Duration {
        self.home.load().flusher.appender().times().recent_delay()
    }

    /// Applies the leader's fetch response. `now` is the monotonic time used for backoff; the log uses wall-clock time.
    /// The next fetch may acknowledge only what [`Partition::sync_as_follower`] allows.
    pub(crate) fn apply_fetch_response(
        &self,
        state: &mut FollowerState,
        sent: &Position,
        response: &LeaderResponse,
        now: TimestampMs,
        backoff_ms: i64,
    ) -> FollowerOutcome {
        // A follower may become the leader, so it validates what it replicates. As for a producer's batch, this happens
        // outside the lock.
        let checked =
            if response.outcome.error.is_ok() { validated_batches(&response.records) } else { Ok(Vec::new()) };

        let mut inner = self.inner.lock_for_append();
        if !inner.follows_in(sent.leader_epoch) || self.is_offline() {
            return FollowerOutcome::Gone;
        }

        let cut = self.truncate_corruption(&mut inner, state, now);
        inner.awaits_repair = cut.is_some() && inner.log.end_offset() < response.high_watermark;
        if let Some(cut) = cut {
            return cut;
        }

        match state.on_response(sent, &response.outcome, &inner.log, now, backoff_ms) {
            Action::Append => {
                let checked = checked.map(|batches| self.retain_current_epoch(state, batches, now, backoff_ms));
                self.append_fetched(&mut inner, state, response, checked, now, backoff_ms)
            }
            action => {
                let leader_end = response.outcome.diverging.map(|(_, end)| end);
                self.truncate(&mut inner, state, action, leader_end, now, backoff_ms)
            }
        }
    }

    /// Applies the leader's response to a ListOffsets request for its log start or end offset.
    pub(crate) fn apply_offset_response(
        &self,
        state: &mut FollowerState,
        request_epoch: LeaderEpoch,
        found: Result<Offset, ErrorCode>,
        now: TimestampMs,
        backoff_ms: i64,
    ) -> FollowerOutcome {
        let mut inner = self.inner.lock();
        if !inner.follows_in(request_epoch) || self.is_offline() {
            return FollowerOutcome::Gone;
        }
        let action = state.located(request_epoch, found, &inner.log, now, backoff_ms);
        self.truncate(&mut inner, state, action, None, now, backoff_ms)
    }

    /// Drops the batches that the leader did not write or inherit in the leader epoch of the request.
    fn retain_current_epoch<'a>(
        &self,
        state: &mut FollowerState,
        mut batches: Vec<BatchToAppend<'a>>,
        now: TimestampMs,
        backoff_ms: i64,
    ) -> Vec<BatchToAppend<'a>> {
        let valid = state.appendable_batches(batches.iter().map(|batch| batch.header.leader_epoch));
        if let Some(BatchToAppend { header, .. }) = batches.get(valid) {
            limited!(info, partition = %self.name(), from = %header.base_offset, leader_epoch = %header.leader_epoch, "skipping records with an unexpected leader epoch: the leader changed during the fetch");
            // The new leader epoch will arrive with the metadata.
            state.delay(now, backoff_ms);
            batches.truncate(valid);
        }
        batches
    }

    fn append_fetched(
        &self,
        inner: &mut AppendGuard<'_>,
        state: &mut FollowerState,
        response: &LeaderResponse,
        checked: Result<Vec<BatchToAppend<'_>>, BatchError>,
        now: TimestampMs,
        backoff_ms: i64,
    ) -> FollowerOutcome {
        if state.position().offset != inner.log.end_offset() {
            // The log end offset changed since the request, so the fetched records no longer fit.
            state.appended(&inner.log);
            return FollowerOutcome::Nothing;
        }
        let appended = match checked {
            Ok(batches) if !batches.is_empty() && self.check_free_space().is_err() => {
                self.back_off_for_space(state, now, backoff_ms);
                // The leader's log start offset may free space.
                return match self.update_watermarks(inner, response) {
                    Ok(()) => FollowerOutcome::Appended(0),
                    Err(failure) => self.handle_follower_error(inner, state, &failure, now),
                };
            }
            Ok(batches) if inner.config.compaction.is_some() => {
                match self.truncate_for_compaction(inner, response, &batches) {
                    Ok(true) => return self.after_truncation(inner, state),
                    Ok(false) => self.append_batches(inner, &batches, TimestampMs::now()),
                    Err(failure) => Err(AppendError::Log(failure)),
                }
            }
            Ok(batches) => self.append_batches(inner, &batches, TimestampMs::now()),
            Err(error) => Err(AppendError::Batch(error)),
        };
        match appended {
            Ok(bytes) => {
                state.appended(&inner.log);
                match self.update_watermarks(inner, response) {
                    Ok(()) => FollowerOutcome::Appended(bytes),
                    Err(failure) => self.handle_follower_error(inner, state, &failure, now),
                }
            }
            Err(AppendError::Log(failure)) if failure.is_full() => {
                // Some of the batches may have been appended.
                state.appended(&inner.log);
                self.disk_full_error();
                self.back_off_for_space(state, now, backoff_ms)
            }
            Err(AppendError::Log(failure)) if self.is_short_of_files(inner, &failure) => {
                state.appended(&inner.log);
                state.delay(now, backoff_ms);
                FollowerOutcome::Nothing
            }
            Err(AppendError::Log(failure)) => self.handle_follower_error(inner, state, &failure, now),
            Err(error) => {
                limited!(warn, partition = %self.name(), offset = %state.position().offset, error = %error, "cannot append the records fetched from the leader; fetching them again");
                // Some of the batches may have been appended.
                state.appended(&inner.log);
                state.append_failed(AppendFailure::Records, now, backoff_ms);
                FollowerOutcome::Nothing
            }
        }
    }

    fn back_off_for_space(&self, state: &mut FollowerState, now: TimestampMs, backoff_ms: i64) -> FollowerOutcome {
        state.disk_full(now, backoff_ms);
        FollowerOutcome::Nothing
    }

    fn append_batches(
        &self,
        inner: &mut AppendGuard<'_>,
        batches: &[BatchToAppend<'_>],
        now: TimestampMs,
    ) -> Result<u64, AppendError> {
        let Some(first) = batches.first() else { return Ok(0) };
        self.ensure_topic_id(inner)?;
        let end = inner.log.end_offset();
        let is_empty = inner.log.start_offset() == end;
        if is_empty && first.header.base_offset < end && end < first.header.next_offset() {
            // The leader's log starts inside a batch (DeleteRecords). Start this log at the batch's base offset.
            inner.log.start_over(first.header.base_offset, now)?;
        }

        let segment_bytes = usize::try_from(inner.log.config().segment_bytes).unwrap_or(usize::MAX);
        let mut bytes = 0;
        for part in write_groups(batches, segment_bytes.min(MAX_WRITE_BYTES)) {
            bytes += self.timed(|| Log::append_as_follower_shared(inner, part, now))?.bytes;
        }

        self.mark_active(inner);
        self.report_appended_locked(inner, REPORT_BYTES)?;
        Ok(bytes)
    }

    fn update_watermarks(&self, inner: &mut Inner, response: &LeaderResponse) -> Result<(), LogError> {
        let end = inner.log.end_offset();
        if inner.state.follow(response.high_watermark, end) {
            inner.on_high_watermark_advanced(0);
            self.mark_active(inner);
        }
        if end >= response.high_watermark
            && let Some(log) = inner.log.made_mut()
        {
            log.set_catch_up(None)?;
            inner.may_be_older_copy = false;
            // A member of the ISR that has everything from its leader will get no more of the committed records.
            if log
                .committed_to()
                .is_some_and(|to| end >= to || (response.records.is_empty() && inner.state.is_in_sync()))
            {
                self.settle_missing_records(inner, SetAsideCause::Missing)?;
            }
        }
        inner.has_stale_high_watermark = false;
        let start = response.log_start.min(inner.state.high_watermark());
        if start > inner.log.start_offset() {
            inner.log.delete_records(start)?;
            inner.log_start_advanced = true;
            self.mark_active(inner);
        }
        Ok(())
    }

    /// Applies a truncation. `leader_end` is the end of the diverging epoch, if the leader has sent one.
    fn truncate(
        &self,
        inner: &mut Inner,
        state: &mut FollowerState,
        action: Action,
        leader_end: Option<Offset>,
        now: TimestampMs,
        backoff_ms: i64,
    ) -> FollowerOutcome {
        let before = inner.log.end_offset();
        let (result, at) = match action {
            Action::Nothing | Action::Append => return FollowerOutcome::Nothing,
            Action::Truncate(to) => (self.truncate_divergence(inner, to, leader_end.unwrap_or(to)), to),
            Action::StartOver(at) => (self.start_over(inner, at), at),
        };
        if let Err(error) = result {
            return self.handle_follower_error(inner, state, &error, now);
        }
        if at > before {
            info!(partition = %self.name(), from = %before, to = %at, "truncating the whole log and starting at offset {at}");
        } else {
            info!(partition = %self.name(), from = %before, to = %at, "truncating to offset {at}, where the log diverges from the leader's");
        }
        // Back off, so that repeated truncations without effect do not become a busy loop.
        if inner.log.end_offset() == before {
            state.delay(now, backoff_ms.min(10));
        }
        self.after_truncation(inner, state)
    }

    /// Updates the partition and its fetch position after the log was truncated.
    fn after_truncation(&self, inner: &mut Inner, state: &mut FollowerState) -> FollowerOutcome {
        self.after_log_truncated(inner);
        state.truncated(&inner.log);
        FollowerOutcome::Cut
    }

    pub(super) fn after_log_truncated(&self, inner: &mut Inner) {
        let start = inner.log.local_start_offset();
        let end = inner.log.end_offset();
        inner.commits.truncated(end);
        inner.state.clamp(start, end);
        inner.waiters.wake_fetches();
        self.mark_active(inner);
    }

    fn start_over(&self, inner: &mut Inner, at: Offset) -> Result<(), LogError> {
        if at > Offset::ZERO {
            self.ensure_topic_id(inner)?;
        }
        inner.log.start_over(at, TimestampMs::now())
    }

    /// Marks the log as corrupt if it has a leader epoch newer than the partition's. The leader could never find the
    /// diverging offset of such a log.
    fn check_leader_epochs(&self, inner: &mut Inner, epoch: LeaderEpoch) {
        let Some(log) = inner.log.made() else { return };
        let Some(&(latest, start)) = log.leader_epochs().last().filter(|(latest, _)| *latest > epoch) else { return };
        let reason =
            format!("leader epoch {latest} at offset {start} is newer than the partition's leader epoch {epoch}");
        let path = log.dir().join(segment_file_name(log.segment_of(start), FileKind::Log));
        self.on_read_error_locked(inner, &LogError::Corrupt { path, reason });
    }

    /// Truncates the corrupt part of the log so that it is fetched again. This waits until the replica has left the
    /// ISR, because until then the leader relies on its records.
    fn truncate_corruption(
        &self,
        inner: &mut Inner,
        state: &mut FollowerState,
        now: TimestampMs,
    ) -> Option<FollowerOutcome> {
        let Some(from) = inner.log.made().and_then(Log::damaged) else {
            // Retention may have deleted the damage while its repair was postponed.
            inner.postpones_repair = false;
            return None;
        };
        if inner.state.is_in_sync() || inner.postpones_repair {
            return None;
        }

        let before = inner.log.end_offset();
        // The other replicas did not keep the tombstones for a range that this replica already had.
        let catch_up = inner.config.compaction.map(|_| CatchUp::Unverified);
        let high_watermark = inner.state.high_watermark();
        let result = inner.log.set_catch_up(catch_up).and_then(|()| {
            let now = TimestampMs::now();
            let manifest = Manifest::new(SetAsideCause::Corrupt, inner.log.start_offset(), now);
            inner.log.set_aside_from(from, manifest, now)?;
            inner.log.expect_records_to(high_watermark)
        });
        self.note_set_aside(&inner.log);
        if let Err(error) = result {
            return Some(self.handle_follower_error(inner, state, &error, now));
        }
        warn!(partition = %self.name(), %from, to = %before, "truncating to offset {from} to set corrupt records aside; they will be fetched from the leader again");
        Some(self.after_truncation(inner, state))
    }

    fn handle_follower_error(
        &self,
        inner: &mut Inner,
        state: &mut FollowerState,
        failure: &LogError,
        now: TimestampMs,
    ) -> FollowerOutcome {
        if failure.is_full() && inner.log.made().is_none_or(|log| log.fence_cause().is_none()) {
            const PAUSE_MS: i64 = 1_000;
            self.disk_full_error();
            return self.back_off_for_space(state, now, PAUSE_MS);
        }
        state.append_failed(AppendFailure::Storage, now, 0);
        self.on_storage_error_locked(inner, failure);
        if self.is_broken() { FollowerOutcome::Broken } else { FollowerOutcome::Failed }
    }
}

impl Inner {
    pub(super) fn follows_in(&self, epoch: LeaderEpoch) -> bool {
        !self.state.is_leader() && self.state.assignment().leader_epoch == epoch
    }
}

/// Returns the complete batches of a fetch response, after validating their CRCs.
pub(super) fn validated_batches(records: &[u8]) -> Result<Vec<BatchToAppend<'_>>, BatchError> {
    let mut checked = Vec::new();
    for batch in batches(records) {
        match batch {
            Ok((_, bytes)) => {
                let header: BatchHeader = validate_crc(bytes)?;
                checked.push(BatchToAppend { header, bytes });
            }
            Err(_) => return with_remainder(records, checked),
        }
    }
    Ok(checked)
}

/// Continues [`validated_batches`] at the first entry that is not a complete batch of magic 2. Messages of magic 0 and 1
/// are replicated byte for byte, as in Kafka.
#[cold]
fn with_remainder<'a>(
    records: &'a [u8],
    mut checked: Vec<BatchToAppend<'a>>,
) -> Result<Vec<BatchToAppend<'a>>, BatchError> {
    let mut rest = &records[checked.iter().map(|batch| batch.bytes.len()).sum::<usize>()..];
    while !rest.is_empty() {
        let header = match if is_legacy(rest) { equivalent_header(rest) } else { validate_crc(rest) } {
            Ok(header) => header,
            // The response's size limit cut off the last batch.
            Err(BatchError::Truncated { .. }) if !checked.is_empty() => break,
            Err(error) => return Err(error),
        };
        let bytes;
        (bytes, rest) = rest.split_at(header.size_in_bytes());
        checked.push(BatchToAppend { header, bytes });
    }
    Ok(checked)
}

/// Splits batches into groups for one write each: at most `max_bytes`, but at least one batch.
pub(super) fn write_groups<'a, 'b>(
    batches: &'a [BatchToAppend<'b>],
    max_bytes: usize,
) -> impl Iterator<Item = &'a [BatchToAppend<'b>]> {
    let mut rest = batches;
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let fits = |batch: &&BatchToAppend<'_>| {
            bytes += batch.bytes.len();
            bytes <= max_bytes
        };
        let n = rest.iter().take(MAX_WRITE_BATCHES).take_while(fits).count().max(1).min(rest.len());
        let (part, later) = rest.split_at(n);
        rest = later;
        (!part.is_empty()).then_some(part)
    })
}
