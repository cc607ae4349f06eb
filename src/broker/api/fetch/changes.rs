//! Long polling for a follower's fetch session, which rereads only the partitions that changed.

use std::collections::HashMap;
use std::sync::Arc;

use foldhash::fast::RandomState;
use tokio::time::{Duration, Instant, timeout_at};

use super::super::call::Answer;
use super::super::fetch_replicas::NEWS_DELAY;
use super::{Fetch, Read};
use crate::runtime::session_changes::SessionChanges;
use logbus_model::{Offset, TimestampMs};

impl Fetch {
    /// Waits until there is enough data, a new high watermark must be sent without records, or the deadline passes.
    pub(super) async fn wait_for_changes(
        mut self,
        session_changes: Arc<SessionChanges>,
        mut reads: Vec<Read>,
        deadline: Instant,
    ) -> Answer {
        let places = self.targets.iter().enumerate().map(|(at, target)| (target.slot, at));
        let mut places: HashMap<usize, usize, RandomState> = places.collect();
        let (mut end, mut was_held_back) = (deadline, self.targets.iter().any(|target| target.throttled));
        loop {
            if self.has_untold(&reads) {
                end = end.min(Instant::now() + NEWS_DELAY);
            }
            if self.is_enough(&reads) || Instant::now() >= end {
                return self.answer(reads);
            }
            // Wake up as soon as the throttle allows more data.
            let held_back = self.throttle().map_or(0, |mut throttle| throttle.wait_ms(TimestampMs::steady()));
            if held_back == 0 && was_held_back {
                was_held_back = false;
                let throttled = self.targets.iter().filter(|target| target.throttled);
                let throttled: Vec<usize> = throttled.map(|target| target.slot).collect();
                self.read_again(&throttled, &mut places, &mut reads);
                continue;
            }
            was_held_back = held_back > 0;
            let until = match u64::try_from(held_back) {
                Ok(ms @ 1..) => end.min(Instant::now() + Duration::from_millis(ms)),
                _ => end,
            };
            // Reread the changed partitions after both a notification and a timeout.
            let _ = timeout_at(until, session_changes.wait()).await;
            self.read_again(&session_changes.take(), &mut places, &mut reads);
        }
    }

    /// Returns whether a high watermark has advanced past the one last sent to the follower.
    fn has_untold(&self, reads: &[Read]) -> bool {
        let is_untold = |(target, read): (&super::Target, &Read)| {
            read.data.error_code == 0 && Offset(read.data.high_watermark) > target.told
        };
        self.targets.iter().zip(reads).any(is_untold)
    }

    /// Returns the replication throttle's remaining bytes, less what has already been read.
    fn bound_left(&self, reads: &[Read]) -> i64 {
        let throttled = self.targets.iter().zip(reads).filter(|(target, _)| target.throttled);
        let read: usize = throttled.map(|(_, read)| read.bytes()).sum();
        let left = self.broker.replication.throttles().leader.lock().left(TimestampMs::steady());
        left.saturating_sub(signed(read))
    }

    /// Rereads the changed partitions within the space that the others leave in the response.
    fn read_again(
        &mut self,
        changed: &[usize],
        places: &mut HashMap<usize, usize, RandomState>,
        reads: &mut Vec<Read>,
    ) {
        if changed.is_empty() {
            return;
        }
        let planned = self.broker.fetch_sessions.lock().look(self.mode, changed);
        let mut have: usize = reads.iter().map(Read::bytes).sum();
        let mut bound = self.bound_left(reads);
        for target in self.authorized_targets(planned) {
            let slot = target.slot;
            let at = places.get(&slot).copied();
            // Subtract the previous read, so that the partition is counted once.
            let before = at.map_or(0, |at| reads[at].bytes());
            have -= before;
            if at.is_some_and(|at| self.targets[at].throttled) {
                bound = bound.saturating_add(signed(before));
            }
            let held_back = target.throttled && bound <= 0;
            let read = self.read_one(&target, self.max_bytes.saturating_sub(have), have == 0, held_back, None);
            have += read.bytes();
            if target.throttled {
                bound = bound.saturating_sub(signed(read.bytes()));
            }
            match at {
                Some(at) => (self.targets[at], reads[at]) = (target, read),
                None => {
                    places.insert(slot, reads.len());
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
