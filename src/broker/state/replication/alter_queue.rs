//! Queue of this broker's ISR proposals. One AlterPartition request is in flight at a time, and carries all waiting
//! proposals (`AlterPartitionManager.scala`).

use std::collections::BTreeMap;

use super::ReplicaKey;
use crate::partition::{AlterOutcome, IsrProposal};
use logbus_model::TimestampMs;

/// Backoff before retrying a failed request.
const RETRY_BACKOFF_MS: i64 = 50;

/// Waiting and in-flight ISR proposals.
#[derive(Debug, Default)]
pub struct AlterQueue {
    waiting: BTreeMap<ReplicaKey, IsrProposal>,
    in_flight: BTreeMap<ReplicaKey, IsrProposal>,
    backoff_until: TimestampMs,
}

impl AlterQueue {
    /// Adds a proposal. It replaces any waiting proposal for the partition, which has an older leader or partition
    /// epoch.
    pub fn submit(&mut self, key: ReplicaKey, proposal: IsrProposal) {
        self.waiting.insert(key, proposal);
    }

    /// Requeues a proposal that the controller did not process.
    pub fn retry(&mut self, key: ReplicaKey, proposal: IsrProposal, now: TimestampMs) {
        self.waiting.entry(key).or_insert(proposal);
        self.backoff_until = now + RETRY_BACKOFF_MS;
    }

    /// Returns the proposals for the next request, or `None` while a request is in flight or during the backoff.
    pub fn next(&mut self, now: TimestampMs) -> Option<&BTreeMap<ReplicaKey, IsrProposal>> {
        if !self.in_flight.is_empty() || self.waiting.is_empty() || now < self.backoff_until {
            return None;
        }
        self.in_flight = std::mem::take(&mut self.waiting);
        Some(&self.in_flight)
    }

    /// Returns when the next request may be sent, if proposals are waiting and none is in flight.
    pub fn next_deadline(&self) -> Option<TimestampMs> {
        (self.in_flight.is_empty() && !self.waiting.is_empty()).then_some(self.backoff_until)
    }

    /// Handles the response, with one outcome per partition. Partitions missing from it are requeued.
    pub fn on_response(
        &mut self,
        mut outcomes: BTreeMap<ReplicaKey, AlterOutcome>,
        now: TimestampMs,
    ) -> Vec<(ReplicaKey, IsrProposal, AlterOutcome)> {
        let mut settled = Vec::with_capacity(self.in_flight.len());
        for (key, proposal) in std::mem::take(&mut self.in_flight) {
            match outcomes.remove(&key) {
                Some(outcome) => settled.push((key, proposal, outcome)),
                None => self.retry(key, proposal, now),
            }
        }
        settled
    }

    /// Handles a top-level error or a lost request by requeuing all its proposals.
    pub fn failed(&mut self, now: TimestampMs) {
        for (key, proposal) in std::mem::take(&mut self.in_flight) {
            self.retry(key, proposal, now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::{ErrorCode, LeaderEpoch, Uuid};

    fn proposal(leader_epoch: i32) -> IsrProposal {
        IsrProposal { leader_epoch: LeaderEpoch(leader_epoch), partition_epoch: 1, isr: Default::default() }
    }

    const A: ReplicaKey = (Uuid(1), 0);
    const B: ReplicaKey = (Uuid(1), 1);

    #[test]
    fn sends_all_waiting_proposals_in_one_request() {
        let mut queue = AlterQueue::default();
        assert_eq!(queue.next(TimestampMs(0)), None);
        queue.submit(A, proposal(1));
        queue.submit(B, proposal(1));
        assert_eq!(queue.next(TimestampMs(0)).map(BTreeMap::len), Some(2));
        queue.submit(A, proposal(2));
        assert_eq!(queue.next(TimestampMs(0)), None, "a request is in flight");
        assert_eq!(queue.next_deadline(), None);
        let refused = || AlterOutcome::Refused(ErrorCode::FencedLeaderEpoch);
        let settled = queue.on_response([(A, refused()), (B, refused())].into(), TimestampMs(0));
        assert_eq!(settled.len(), 2);
        assert_eq!(queue.next(TimestampMs(0)), Some(&[(A, proposal(2))].into()));
    }

    #[test]
    fn retries_after_backoff_unless_superseded() {
        let mut queue = AlterQueue::default();
        queue.submit(A, proposal(1));
        queue.submit(B, proposal(1));
        queue.next(TimestampMs(0));
        queue.submit(A, proposal(2));
        queue.failed(TimestampMs(1000));
        assert_eq!(queue.next(TimestampMs(1049)), None);
        assert_eq!(queue.next_deadline(), Some(TimestampMs(1050)));
        assert_eq!(queue.next(TimestampMs(1050)), Some(&[(A, proposal(2)), (B, proposal(1))].into()));
        assert!(queue.on_response(BTreeMap::new(), TimestampMs(2000)).is_empty());
        assert_eq!(
            queue.next(TimestampMs(2050)).map(BTreeMap::len),
            Some(2),
            "partitions missing from the response are retried"
        );
    }
}
