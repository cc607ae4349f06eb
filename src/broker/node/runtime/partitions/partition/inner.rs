//! Work done under the partition lock after an append or a sync: advancing the high watermark and completing waiters.

use std::time::Instant;

use super::traffic::Traffic;
use super::{Appended, Inner};
use crate::runtime::partitions::waiters::Durable;
use logbus_log::{AppendInfo, Log};
use logbus_model::{Offset, TimestampMs};
use logbus_state::group_commit;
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
    pub(super) fn register_append(&mut self, info: &AppendInfo, bytes: usize, flush_messages: Option<u64>) -> bool {
        let first = info.first_offset;
        let end = info.last_offset.next();
        if info.duplicate {
            return self.commits.is_waiting(first, end);
        }

        let append = group_commit::Append { first, end, bytes };
        self.commits.appended(append, self.log.recovery_point(), flush_messages)
    }

    /// Returns whether `flush.messages` requires a sync of the records in the log.
    pub(super) fn is_sync_due(&self) -> bool {
        self.log.made().is_some_and(is_sync_due)
    }

    /// Treats the records that a new leader has not synced as an append that waits for its sync.
    pub(super) fn register_unsynced_records(&mut self) {
        if self.is_sync_due() {
            let first = self.log.recovery_point();
            let append = group_commit::Append { first, end: self.log.end_offset(), bytes: 0 };
            self.commits.appended(append, first, Some(1));
        }
    }

    /// Builds the result of an append, with waiters for the sync and the commit if they are still pending.
    pub(super) fn appended(&mut self, info: &AppendInfo, records: i32, acks: Acks, must_wait: bool) -> Appended {
        let end = info.last_offset.next();
        let awaits_sync = must_wait && acks != Acks::None;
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

    /// Handles a successful sync. Returns the waiters that are now durable, and whether another sync is needed.
    pub(super) fn sync_succeeded(&mut self) -> (Durable, bool) {
        let covered = self.commits.sync_succeeded(Instant::now());
        let Some(up_to) = covered.up_to else { return (Durable::default(), covered.again) };
        self.maybe_advance_high_watermark(covered.bytes, TimestampMs::steady());
        (self.waiters.durable(up_to), covered.again)
    }
}

/// Returns whether `flush.messages` requires a sync of the records in a log.
pub(super) fn is_sync_due(log: &Log) -> bool {
    let Some(messages) = log.config().flush_messages else { return false };
    u64::try_from(log.end_offset() - log.recovery_point()).is_ok_and(|unsynced| unsynced >= messages)
}
