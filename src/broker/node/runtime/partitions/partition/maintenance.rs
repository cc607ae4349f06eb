//! Maintenance of a partition's log: syncs, checkpoints, retention and releasing idle resources.

use std::sync::Arc;
use std::time::Instant;

use parking_lot::MutexGuard;

use super::{Inner, MARK_EVERY, Partition};
use crate::runtime::storage::write_times::WriteKind;
use logbus_log::{DeletedSegment, FlushTicket, Log, LogError, UnsyncedChanges};
use logbus_model::{ErrorCode, LeaderEpoch, Offset, TimestampMs};
use logbus_state::group_commit::Announcement;

impl Partition {
    /// Reports the partition as active to maintenance, and requests a written-offset checkpoint if one is due. That
    /// also closes a file that a segment roll has unlinked.
    pub(super) fn mark_active(&self, inner: &mut Inner) {
        if !inner.is_active {
            inner.is_active = true;
            self.background.maintenance.stirred(self.key());
        }
        let is_due = |log: &Log| log.uncheckpointed_bytes() >= MARK_EVERY || log.has_unlinked();
        if !inner.mark_requested && inner.log.made().is_some_and(is_due) {
            inner.mark_requested = true;
            self.background.maintenance.unmarked(self.key());
        }
    }

    /// Reports newly appended ranges to the page cache limit, once they total at least `min_bytes`.
    pub(crate) fn notify_appended(&self, min_bytes: u64) -> Result<(), LogError> {
        // This is called every second for each active partition, so avoid the lock if there is no limit.
        if self.background.page_cache.is_none() {
            return Ok(());
        }
        self.report_appended_locked(&mut self.inner.lock(), min_bytes)
    }

    pub(super) fn report_appended_locked(&self, inner: &mut Inner, min_bytes: u64) -> Result<(), LogError> {
        if let Some(log) = inner.log.made_mut() {
            self.home.load().flusher.write_back(self.key(), log);
        }
        if let Some(page_cache) = &self.background.page_cache {
            page_cache.written(inner.log.take_appended(min_bytes)?);
        }
        Ok(())
    }

    /// Marks the log as written up to its end (`Log::mark`), and returns that offset.
    pub(crate) fn mark(&self) -> Result<Offset, LogError> {
        let mut inner = self.inner.lock();
        inner.mark_requested = false;
        if inner.unopened.is_none() {
            inner.log.checkpoint_unsynced()?;
        }
        let marked = inner.log.marked();
        let is_new = inner.log.made().is_some_and(|log| log.is_new() && log.segment_count() == 1);
        unlock_and_free_blocks(inner);
        if is_new {
            // Otherwise the first roll would do so under the lock.
            self.sync_directory()?;
        }
        Ok(marked)
    }

    /// Returns whether the partition needs no frequent maintenance until it reports itself as active again.
    pub(crate) fn settle(&self) -> bool {
        let mut inner = self.inner.lock();
        let waits_for_flush = |log: &Log| log.config().flush_ms.is_some() && log.unsynced_since().is_some();
        // Never set it here: a partition that `rest` found idle must report its next change.
        inner.is_active &=
            inner.state.high_watermark() < inner.log.end_offset() || inner.log.made().is_some_and(waits_for_flush);
        !inner.is_active
    }

    /// Releases the files of closed segments. If the log end offset still equals `seen`, releases all files and
    /// indexes.
    ///
    /// Returns `Ok(None)` if the partition is now idle: everything is on disk, and the next append or read reports it
    /// as active again. Otherwise returns the log end offset.
    pub(crate) fn rest(&self, seen: Option<Offset>) -> Result<Option<Offset>, LogError> {
        let mut inner = self.inner.lock();
        if inner.unopened.is_some() {
            return Ok(None);
        }
        let end = inner.log.end_offset();
        if seen != Some(end) {
            inner.log.release_closed();
            return Ok(Some(end));
        }
        self.report_appended_locked(&mut inner, 1)?;
        inner.log.release_idle()?;
        if inner.log.made().is_some_and(Log::needs_checkpoint) {
            return Ok(Some(end));
        }
        inner.is_active = false;
        self.combiner.release_idle();
        Ok(None)
    }

    /// Calls `prepare`, and then syncs the log's current contents. The partition lock is not held during the sync, so
    /// appends continue. Afterwards the appends that waited for it complete and become visible to readers.
    ///
    /// # Errors
    /// Fails on an I/O error, after which the log is fenced. The caller must take the partition offline, which fails
    /// all waiters.
    pub(crate) fn sync(
        self: &Arc<Self>,
        now: TimestampMs,
        prepare: impl FnOnce(&mut Log) -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        self.sync_with(now, prepare, FlushTicket::sync)
    }

    /// Like [`Partition::sync`], unless the records below `end` are durable. Callers that wait together share one sync.
    pub(crate) fn sync_up_to(self: &Arc<Self>, end: Offset) -> Result<(), LogError> {
        let guard = self.syncing.lock();
        if self.inner.lock().log.recovery_point() >= end {
            return Ok(());
        }
        self.sync_locked(guard, TimestampMs::now(), |_| Ok(()), FlushTicket::sync)
    }

    pub(super) fn sync_with(
        self: &Arc<Self>,
        now: TimestampMs,
        prepare: impl FnOnce(&mut Log) -> Result<(), LogError>,
        write_out: impl FnOnce(&FlushTicket) -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        self.sync_locked(self.syncing.lock(), now, prepare, write_out)
    }

    fn sync_locked(
        self: &Arc<Self>,
        syncing: MutexGuard<'_, ()>,
        now: TimestampMs,
        prepare: impl FnOnce(&mut Log) -> Result<(), LogError>,
        write_out: impl FnOnce(&FlushTicket) -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        let ticket = self.begin_sync(|log| prepare(log).and_then(|()| log.flush_ticket()))?;
        let synced = ticket.as_ref().map_or(Ok(()), |ticket| self.timed_sync(|| write_out(ticket)));
        self.end_sync(syncing, ticket.as_ref(), synced, now)
    }

    /// Begins a sync of the log's current contents. The caller must hold `syncing`.
    pub(super) fn begin_sync(
        &self,
        ticket_of: impl FnOnce(&mut Log) -> Result<Option<FlushTicket>, LogError>,
    ) -> Result<Option<FlushTicket>, LogError> {
        let mut inner = self.inner.lock();
        let ticket = inner.log.made_mut().map_or(Ok(None), ticket_of)?;

        inner.commits.sync_begins(Instant::now());
        inner.release_followers();
        unlock_and_free_blocks(inner);
        Ok(ticket)
    }

    /// Runs a sync, and records its time for the log directory.
    pub(super) fn timed_sync<T>(&self, sync: impl FnOnce() -> T) -> T {
        let is_awaited = self.config.load().log.flush_messages.is_some();
        let kind = if is_awaited { WriteKind::Sync } else { WriteKind::BackgroundSync };

        let home = self.home.load();
        let (synced, time) = home.flusher.appender().times().sync(kind, &home.log_dir, sync);
        home.syncs.add(time);
        synced
    }

    /// Records the result of a sync. It completes the waiters that the sync covered, and submits the partition to the
    /// flusher if later appends are waiting.
    pub(super) fn end_sync(
        self: &Arc<Self>,
        syncing: MutexGuard<'_, ()>,
        ticket: Option<&FlushTicket>,
        result: Result<(), LogError>,
        now: TimestampMs,
    ) -> Result<(), LogError> {
        let mut inner = self.inner.lock();
        if let Some(ticket) = ticket {
            inner.log.flushed(ticket, result, now)?;
        }
        let durable = inner.sync_succeeded();
        let announcement = inner.announce();
        drop(inner);
        drop(syncing);

        self.submit_to_flusher(announcement);
        durable.complete();
        Ok(())
    }

    /// Passes on what [`Inner::announce`] has returned. Call it without the partition's lock.
    pub(super) fn submit_to_flusher(self: &Arc<Self>, announcement: Option<Announcement>) {
        if let Some(announcement) = announcement {
            self.home.load().flusher.submit(self, announcement);
        }
    }

    /// Syncs the closed segments, as Kafka does after a roll. Errors are as for [`Partition::sync`].
    pub(crate) fn sync_closed_segments(&self) -> Result<(), LogError> {
        let _guard = self.syncing.lock();
        let Some(ticket) = self.inner.lock().log.made().map_or(Ok(None), Log::closed_segments_ticket)? else {
            return Ok(());
        };

        let synced = self.timed_sync(|| ticket.sync());

        let inner = &mut *self.inner.lock();
        inner.log.flushed(&ticket, synced, TimestampMs::now())?;
        // The recovery point needs a checkpoint.
        self.mark_active(inner);
        Ok(())
    }

    /// Records a sync of the log's file system. A log that was fenced meanwhile fails when it is closed.
    pub(crate) fn file_system_synced(&self, changes: &UnsyncedChanges, device: u64, now: TimestampMs) {
        let _guard = self.syncing.lock();
        let _ = self.inner.lock().log.file_system_synced(changes, device, now);
    }

    /// Closes the log cleanly.
    ///
    /// # Errors
    /// Fails on an I/O error, in which case the directory must not be marked clean.
    pub(crate) fn close_clean(&self, now: TimestampMs) -> Result<(), LogError> {
        let durable = {
            let _guard = self.syncing.lock();
            let inner = &mut *self.inner.lock();
            let Some(log) = inner.log.made_mut() else { return Ok(()) };
            inner.commits.sync_begins(Instant::now());
            log.close_clean(now)?;
            inner.sync_succeeded()
        };
        durable.complete();
        Ok(())
    }

    /// Deletes the records below `offset` (DeleteRecords), where -1 means the high watermark. Returns the new log start
    /// offset.
    ///
    /// # Errors
    /// OFFSET_OUT_OF_RANGE above the high watermark, and POLICY_VIOLATION if the topic's `cleanup.policy` is only
    /// `compact`.
    pub(crate) fn delete_records(&self, offset: i64) -> Result<Offset, ErrorCode> {
        self.check_online()?;
        let mut inner = self.inner.lock();
        inner.state.check_leader(LeaderEpoch::NONE)?;
        if inner.config.produce.compacted && !inner.config.deletes {
            return Err(ErrorCode::PolicyViolation);
        }
        let high_watermark = inner.state.high_watermark();
        let target = if offset == -1 { high_watermark } else { Offset(offset) };
        if target < Offset::ZERO || target > high_watermark {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        inner.log.delete_records(target).map_err(|error| self.on_storage_error_locked(&mut inner, &error))?;
        inner.waiters.notify_watchers();
        self.mark_active(&mut inner);
        Ok(inner.log.start_offset())
    }

    /// Returns whether the leader has advanced the log start offset since the last call.
    pub(crate) fn take_raised_start(&self) -> bool {
        std::mem::take(&mut self.inner.lock_for_read().log_start_advanced)
    }

    /// Syncs the entries of the log's directory without the partition's lock, so that a deletion need not do so with it.
    pub(crate) fn sync_directory(&self) -> Result<(), LogError> {
        // A move must not rename the directory meanwhile.
        let _guard = self.syncing.lock();
        let sync = self.inner.lock().log.made().filter(|log| log.has_unsynced_entries()).map(Log::directory_sync);
        let Some(sync) = sync else { return Ok(()) };
        sync.sync().map(|()| self.inner.lock().log.directory_synced(&sync))
    }

    /// Applies retention and returns the deleted segments, for logging.
    pub(crate) fn retain(&self, now: TimestampMs) -> Result<Vec<DeletedSegment>, LogError> {
        let mut deleted = Vec::new();
        // Each deletion must be durable before the next, so they are made one at a time.
        let has_old = |inner: &Inner| match inner.log.made() {
            Some(log) => log.old_segments(inner.state.high_watermark(), 1, now).map(|old| !old.is_empty()),
            None => Ok(false),
        };
        while has_old(&self.inner.lock())? {
            self.sync_directory()?;
            let mut inner = self.inner.lock();
            let high_watermark = inner.state.high_watermark();
            let Some(segment) = inner.log.delete_some_old_segments(high_watermark, 1, now)?.pop() else { break };
            let start = inner.log.start_offset();
            let end = inner.log.end_offset();
            inner.state.clamp(start, end);
            self.mark_active(&mut inner);
            deleted.push(segment);
        }
        let mut inner = self.inner.lock();
        if inner.log.made().is_none() {
            return Ok(deleted);
        }
        // On a full disk, do not wait for `file.delete.delay.ms`.
        let is_urgent = self.home.load().room.is_full();
        let retired = inner.log.take_retired(if is_urgent { TimestampMs(i64::MAX) } else { now });
        drop(inner);

        // Until the new first leader epoch is durable, only these files show recovery that no segment was lost.
        if !retired.is_empty() && !is_urgent {
            self.sync_directory()?;
        }
        retired.remove()?;
        Ok(deleted)
    }
}

/// Releases a partition's lock, and only then closes the file that its log has unlinked.
fn unlock_and_free_blocks(mut inner: MutexGuard<'_, Inner>) {
    let unlinked = inner.log.made_mut().and_then(Log::take_unlinked);
    drop(inner);
    drop(unlinked);
}
