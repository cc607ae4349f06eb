//! Work done under the partition lock after an append or a sync: advancing the high watermark and completing waiters.

use std::time::Instant;

use super::traffic::Traffic;
use super::{Appended, Inner};
use crate::runtime::partitions::waiters::Durable;
use logbus_log::{AppendInfo, Log};
use logbus_model::{Offset, TimestampMs};
use logbus_state::group_commit::{self, Announcement};
use logbus_state::partition::{Acks, Isolation};

impl Inner {
    /// Returns whether the checkpoints record a higher log end offset than the log has. They must then be left
    /// unchanged.
    pub(crate) fn has_lost_end(&self) -> bool {
        self.log.made().is_some_and(|log| log.lost_end() > log.end_offset())
    }

    /// Initializes the partition state from a log that was just opened or created.
    pub(super) fn init_state(&mut self, now: TimestampMs) {
        let start = self.log.local_start_offset();
        let end = self.log.end_offset();
        self.state.begin(end, now);
        self.state.advance(end, self.config.isr_rules(), now);
        self.state.clamp(start, end);
        self.begin_own_epoch();
    }

    /// Starts this leader's epoch at the end of a new or replaced log, unless the log has that epoch.
    pub(super) fn begin_own_epoch(&mut self) {
        let epoch = self.state.assignment().leader_epoch;
        if self.state.is_leader() && self.log.latest_epoch() != Some(epoch) {
            // This fails only for a fenced log, whose partition goes offline.
            let _ = self.log.begin_epoch(epoch);
        }
    }

    /// Returns the first offset that a reader with this isolation level may not see.
    pub(crate) fn readable_end(&self, isolation: Isolation) -> Offset {
        match isolation {
            Isolation::ReadUncommitted => self.state.high_watermark(),
            Isolation::ReadCommitted => self.log.last_stable_offset(self.state.high_watermark()),
            Isolation::Replica => self.log.end_offset(),
        }
    }

    /// Returns the client traffic counters.
    pub fn traffic(&self) -> Traffic {
        self.clients.as_deref().map(|clients| clients.traffic).unwrap_or_default()
    }

    /// Registers an append with the group commit. Returns whether its response must wait for a sync.
    pub(super) fn register_append(&mut self, info: &AppendInfo, bytes: usize) -> bool {
        let first = info.first_offset;
        let end = info.last_offset.next();
        if info.duplicate {
            return self.commits.is_waiting(first, end);
        }

        let unacknowledged = self.waiters.unacknowledged() as u32;
        let append = group_commit::Append { first, end, bytes, unacknowledged };
        self.commits.appended(append, self.log.recovery_point(), self.config.log.flush_messages)
    }

    /// Registers the records that this replica has appended as a follower, so that they count only once they are synced.
    pub(super) fn register_unsynced_records(&mut self) {
        self.commits.replicated(self.log.end_offset(), self.log.recovery_point(), self.config.log.flush_messages);
    }

    /// Returns the notification that the flusher needs for the waiting appends, if any.
    pub(super) fn announce(&mut self) -> Option<Announcement> {
        if !self.commits.has_waiting_appends() {
            return None;
        }

        let announcement = self.commits.announce(Instant::now());
        self.release_followers();
        announcement
    }

    /// Wakes the followers for the appends that were held back until more had arrived.
    pub(super) fn release_followers(&mut self) {
        if self.commits.release_followers() {
            self.waiters.log_grew();
        }
    }

    /// Builds the result of an append, with waiters for the sync and the commit if they are still pending.
    pub(super) fn appended(&mut self, info: &AppendInfo, records: i32, acks: Acks, must_wait: bool) -> Appended {
        let end = info.last_offset.next();
        // The high watermark waits for the leader's sync, so a commit includes it.
        let awaits_sync = must_wait && acks == Acks::Leader;
        let awaits_commit = acks == Acks::All && self.state.high_watermark() < end;

        Appended {
            base_offset: info.first_offset,
            log_append_time: info.log_append_time.unwrap_or(TimestampMs::NONE),
            log_start: self.log.start_offset(),
            records,
            durable: if awaits_sync { Some(self.waiters.add_sync(end)) } else { None },
            commit: if awaits_commit { Some(self.waiters.add_commit(end)) } else { None },
        }
    }

    /// Advances the high watermark after the log end offset or the ISR changed, and notifies waiters. `appended` is the
    /// number of bytes that become visible to readers.
    pub(super) fn maybe_advance_high_watermark(&mut self, appended: usize, now: TimestampMs) {
        let end = self.commits.counted_end(self.log.end_offset());
        if self.state.advance(end, self.config.isr_rules(), now) {
            self.on_high_watermark_advanced(appended);
        }
    }

    /// Notifies the log and the waiters that the high watermark advanced.
    pub(super) fn on_high_watermark_advanced(&mut self, appended: usize) {
        let high_watermark = self.state.high_watermark();
        self.log.on_high_watermark(high_watermark);
        if self.commits.awaits_commit(high_watermark) {
            self.commits.committed(Instant::now());
        }
        let outcome = self.state.check_enough_replicas(self.config.min_insync);
        self.waiters.committed(high_watermark, outcome);

        // With followers, the high watermark covers earlier appends of unknown size, so each fetch must check for
        // itself.
        let is_alone = self.state.is_leader() && self.state.followers().is_empty();
        self.waiters.readable(if is_alone { i64::try_from(appended).unwrap_or(i64::MAX).max(1) } else { i64::MAX });

        self.waiters.high_watermark_moved();
        if !is_alone && self.state.needs_every_isr_member(self.config.min_insync) {
            self.waiters.wake_follower_sessions();
        }
    }

    /// Handles a successful sync. Returns the waiters that are now durable.
    pub(super) fn sync_succeeded(&mut self) -> Durable {
        let Some(covered) = self.commits.sync_succeeded(Instant::now()) else { return Durable::default() };
        self.maybe_advance_high_watermark(covered.bytes, TimestampMs::steady());
        self.waiters.durable(covered.up_to)
    }
}

/// Returns whether `flush.messages` requires a sync of the records in a log.
pub(super) fn is_sync_due(log: &Log) -> bool {
    let Some(messages) = log.config().flush_messages else { return false };
    u64::try_from(log.end_offset() - log.recovery_point()).is_ok_and(|unsynced| unsynced >= messages)
}
