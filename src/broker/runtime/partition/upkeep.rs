//! What keeps a partition's log in order: syncs, marks, retention, rest.

use std::sync::Arc;
use std::time::Instant;

use super::super::waiters::Durable;
use super::{Inner, MARK_EVERY, Partition};
use logbus_log::{DeletedSegment, FlushTicket, Log, LogError};
use logbus_model::{ErrorCode, LeaderEpoch, Offset, TimestampMs};

impl Partition {
    /// Tells that the partition has left its rest, and that its log needs a mark.
    pub(super) fn stir(&self, inner: &mut Inner) {
        if !inner.stirred {
            inner.stirred = true;
            self.background.maintenance.stirred(self.key());
        }
        if !inner.asked_for_mark && inner.log.unmarked_bytes() >= MARK_EVERY {
            inner.asked_for_mark = true;
            self.background.maintenance.unmarked(self.key());
        }
    }

    /// Tells the bound on the page cache of what was appended since it was last told, once that is `least` bytes.
    pub fn tell_appended(&self, least: u64) -> Result<(), LogError> {
        // Asked of every partition that moves, every second: no lock where nobody wants to know.
        if self.background.page_cache.is_none() {
            return Ok(());
        }
        self.tell_appended_under(&mut self.inner.lock(), least)
    }

    pub(super) fn tell_appended_under(&self, inner: &mut Inner, least: u64) -> Result<(), LogError> {
        if let Some(page_cache) = &self.background.page_cache {
            page_cache.written(inner.log.take_appended(least)?);
        }
        Ok(())
    }

    /// Marks the log where it ends (`Log::mark`), and gives the offset.
    pub fn mark(&self) -> Result<Offset, LogError> {
        let mut inner = self.inner.lock();
        inner.asked_for_mark = false;
        if inner.unopened.is_none() {
            inner.log.mark()?;
        }
        Ok(inner.log.marked())
    }

    /// Gives back the files that nobody reads, and all files and indexes if the log did not grow since it ended at
    /// `seen`. `Ok(None)` when the partition came to rest: everything is on disk, and the next append or read tells of
    /// it anew. Else where the log ends.
    pub fn rest(&self, seen: Option<Offset>) -> Result<Option<Offset>, LogError> {
        let mut inner = self.inner.lock();
        if inner.unopened.is_some() {
            return Ok(None);
        }
        let end = inner.log.end_offset();
        if seen != Some(end) {
            inner.log.release_closed();
            return Ok(Some(end));
        }
        self.tell_appended_under(&mut inner, 1)?;
        inner.log.release_idle()?;
        if inner.log.recovery_point() < end {
            return Ok(Some(end));
        }
        inner.stirred = false;
        self.combiner.release_idle();
        Ok(None)
    }

    /// Waits a little for the appends that the next sync should cover, too.
    pub fn gather(&self) {
        let mut inner = self.inner.lock();
        while let Some(until) = inner.commits.gathers(Instant::now()) {
            self.gathered.wait_until(&mut inner, until);
        }
    }

    /// Makes durable what stands in the log now, after `prepare`, without the partition's lock: appends go on
    /// meanwhile. The appends that waited for it are told, and readers see them.
    ///
    /// # Errors
    /// A disk fault. The log is fenced then; the caller takes the partition out of service, which ends every wait.
    pub fn sync(
        self: &Arc<Self>,
        now: TimestampMs,
        prepare: impl FnOnce(&mut Log) -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        self.sync_with(now, prepare, FlushTicket::sync)
    }

    pub(super) fn sync_with(
        self: &Arc<Self>,
        now: TimestampMs,
        prepare: impl FnOnce(&mut Log) -> Result<(), LogError>,
        write_out: impl FnOnce(&FlushTicket) -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        let settled = {
            let _one_at_a_time = self.syncing.lock();
            let ticket = {
                let mut inner = self.inner.lock();
                prepare(&mut inner.log)?;
                let ticket = inner.log.flush_ticket()?;
                inner.commits.sync_begins(Instant::now());
                ticket
            };
            let begun = Instant::now();
            let synced = ticket.as_ref().map(write_out);
            if synced.is_some() {
                self.home.load().syncs.add(begun.elapsed());
            }
            let mut inner = self.inner.lock();
            if let (Some(ticket), Some(synced)) = (&ticket, synced) {
                inner.log.flushed(ticket, synced, now)?;
            }
            inner.sync_succeeded()
        };
        self.settle(settled);
        Ok(())
    }

    /// Tells those whom a sync covered, and has the flusher come again for those who came after.
    pub(super) fn settle(self: &Arc<Self>, (durable, again): (Durable, bool)) {
        if again {
            self.home.load().flusher.submit(Arc::clone(self));
        }
        durable.tell();
    }

    /// Closes the log in order.
    ///
    /// # Errors
    /// A disk fault: the directory must not be marked clean.
    pub fn close_clean(self: &Arc<Self>, now: TimestampMs) -> Result<(), LogError> {
        let settled = {
            let _one_at_a_time = self.syncing.lock();
            let inner = &mut *self.inner.lock();
            let Some(log) = inner.log.made_mut() else { return Ok(()) };
            inner.commits.sync_begins(Instant::now());
            log.close_clean(now)?;
            inner.sync_succeeded()
        };
        self.settle(settled);
        Ok(())
    }

    /// Deletes records below `offset` (DeleteRecords); -1 is the high watermark. Gives the new log start offset.
    ///
    /// # Errors
    /// OFFSET_OUT_OF_RANGE above the high watermark, POLICY_VIOLATION on a topic that only compacts.
    pub fn delete_records(&self, offset: i64) -> Result<Offset, ErrorCode> {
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
        inner.log.delete_records(target).map_err(|fault| self.fault_under(&mut inner, &fault))?;
        inner.waiters.tell_watchers();
        self.stir(&mut inner);
        Ok(inner.log.start_offset())
    }

    /// Whether a leader raised the log's start since this was asked last.
    pub fn take_raised_start(&self) -> bool {
        std::mem::take(&mut self.inner.lock().start_raised)
    }

    /// Applies retention; the segments that went, for the log.
    pub fn retain(&self, now: TimestampMs) -> Result<Vec<DeletedSegment>, LogError> {
        let mut inner = self.inner.lock();
        if inner.log.made().is_none() {
            return Ok(Vec::new());
        }
        let high_watermark = inner.state.high_watermark();
        let deleted = inner.log.delete_old_segments(high_watermark, now)?;
        let (start, end) = (inner.log.start_offset(), inner.log.end_offset());
        inner.state.clamp(start, end);
        if !deleted.is_empty() {
            self.stir(&mut inner);
        }
        // Where room is lacking, `file.delete.delay.ms` is not waited for.
        let is_urgent = self.home.load().room.is_full();
        let retired = inner.log.take_retired(if is_urgent { TimestampMs(i64::MAX) } else { now });
        drop(inner);
        retired.remove()?;
        Ok(deleted)
    }
}
