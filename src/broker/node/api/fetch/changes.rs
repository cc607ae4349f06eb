//! Long polling for a watched fetch session, which rereads only the partitions that changed.

use std::collections::HashMap;
use std::sync::Arc;

use foldhash::fast::RandomState;
use tokio::time::{Duration, Instant};

use super::super::call::Reply;
use super::super::fetch_replicas::HIGH_WATERMARK_DELAY;
use super::{Fetch, PartitionRead};
use crate::runtime::partitions::session_changes::SessionChanges;
use logbus_model::TimestampMs;

/// Replaces [`HIGH_WATERMARK_DELAY`] where no consumer is sent to a follower, and the next leader could advance the high
/// watermark by itself. A response with nothing but a high watermark costs both brokers as much as one with records.
const DEFERRED_HIGH_WATERMARK_DELAY: Duration = Duration::from_millis(100);

impl Fetch {
    /// Waits until there is enough data, a new high watermark must be sent without records, or the deadline passes.
    pub(super) async fn wait_for_changes(
        mut self,
        session_changes: Arc<SessionChanges>,
        mut reads: Vec<PartitionRead>,
        deadline: Instant,
    ) -> Reply {
        let index_by_slot = self.targets.iter().enumerate().map(|(at, target)| (target.slot, at));
        let mut index_by_slot: HashMap<usize, usize, RandomState> = index_by_slot.collect();
        let mut end = deadline;
        let mut was_throttled = self.targets.iter().any(|target| target.throttled);
        if !self.broker.settings.rack_aware {
            session_changes.defer_high_watermarks();
        }
        loop {
            if let Some(delay) = self.high_watermark_delay(&reads) {
                end = end.min(Instant::now() + delay);
            }
            if self.is_satisfied(&reads) || Instant::now() >= end {
                return self.respond(reads);
            }
            // Wake up as soon as the throttle allows more data.
            let throttle_wait_ms = self.throttle().map_or(0, |mut throttle| throttle.wait_ms(TimestampMs::steady()));
            if throttle_wait_ms == 0 && was_throttled {
                was_throttled = false;
                let throttled = self.targets.iter().filter(|target| target.throttled);
                let throttled: Vec<usize> = throttled.map(|target| target.slot).collect();
                self.reread(&throttled, &mut index_by_slot, &mut reads);
                continue;
            }
            was_throttled = throttle_wait_ms > 0;
            let until = match u64::try_from(throttle_wait_ms) {
                Ok(ms @ 1..) => end.min(Instant::now() + Duration::from_millis(ms)),
                _ => end,
            };
            // Reread the changed partitions after both a notification and a timeout.
            self.timer.timeout_at(until, session_changes.wait()).await;
            self.reread(&session_changes.take(), &mut index_by_slot, &mut reads);
        }
    }

    /// Returns how soon to respond to a follower, if it is owed a high watermark.
    fn high_watermark_delay(&self, reads: &[PartitionRead]) -> Option<Duration> {
        self.follower?;
        let mut delay = None;
        for (target, read) in self.targets.iter().zip(reads).filter(|(_, read)| read.data.error_code == 0) {
            let sent = target.sent_high_watermark.get();
            let is_rack_aware = self.broker.settings.rack_aware;
            if read.data.high_watermark > sent
                && (is_rack_aware || target.partition.as_ref().is_ok_and(|p| p.needs_every_isr_member()))
            {
                return Some(HIGH_WATERMARK_DELAY);
            }
            // Nothing may wake the fetch for the high watermark, so expect it wherever the follower has records above it.
            if !is_rack_aware && target.want.fetch_offset > sent {
                delay = Some(DEFERRED_HIGH_WATERMARK_DELAY);
            }
        }
        delay
    }

    /// Returns the replication throttle's remaining bytes, less what has already been read.
    fn throttle_budget(&self, reads: &[PartitionRead]) -> i64 {
        let throttled = self.targets.iter().zip(reads).filter(|(target, _)| target.throttled);
        let read: usize = throttled.map(|(_, read)| read.bytes()).sum();
        let left = self.broker.replication.throttles().leader.lock().left(TimestampMs::steady());
        left.saturating_sub(signed(read))
    }

    /// Rereads the changed partitions within the space that the others leave in the response.
    fn reread(
        &mut self,
        changed: &[usize],
        index_by_slot: &mut HashMap<usize, usize, RandomState>,
        reads: &mut Vec<PartitionRead>,
    ) {
        if changed.is_empty() {
            return;
        }
        let Some(session) = &self.session else { return };
        let planned =
            session.lock_session().as_mut().map(|open| open.session.plan_changed(changed)).unwrap_or_default();
        let mut buffered: usize = reads.iter().map(PartitionRead::bytes).sum();
        let targets = self.authorized_targets(planned);
        let mut budget = if targets.iter().any(|target| target.throttled) { self.throttle_budget(reads) } else { 0 };
        for target in targets {
            let slot = target.slot;
            let at = index_by_slot.get(&slot).copied();
            // Subtract the previous read, so that the partition is counted once.
            let before = at.map_or(0, |at| reads[at].bytes());
            buffered -= before;
            if at.is_some_and(|at| self.targets[at].throttled) {
                budget = budget.saturating_add(signed(before));
            }
            let is_throttled = target.throttled && budget <= 0;
            let read =
                self.read_one(&target, self.max_bytes.saturating_sub(buffered), buffered == 0, is_throttled, None);
            buffered += read.bytes();
            if target.throttled {
                budget = budget.saturating_sub(signed(read.bytes()));
            }
            match at {
                Some(at) => (self.targets[at], reads[at]) = (target, read),
                None => {
                    index_by_slot.insert(slot, reads.len());
                    self.targets.push(target);
                    reads.push(read);
                }
            }
        }
    }
}

fn signed(bytes: usize) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}
