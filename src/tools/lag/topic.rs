//! What is remembered about a group on one topic, and how a poll changes it.

use std::collections::BTreeMap;

use crate::partition::{PartitionState, SeenCommit};
use crate::readers::{Membership, Readers};
use crate::runs::Runs;
use crate::{GroupPoll, PartitionPoll, Subscription};

#[derive(Clone, Debug, Default)]
pub(crate) struct TopicState {
    pub(crate) readers: Readers,
    pub(crate) runs: Runs,
    /// The first poll.
    pub(crate) first_at: Option<i64>,
    /// Sorted by index.
    pub(crate) partitions: Vec<(i32, PartitionState)>,
}

impl TopicState {
    /// Applies a poll of the topic's partitions. Returns the commits that it shows.
    pub(crate) fn observe(
        &mut self,
        poll: &GroupPoll<'_>,
        partitions: &[PartitionPoll<'_>],
        group: Membership,
        overdue_ms: i64,
    ) -> Vec<SeenCommit> {
        let (at, limit_ms) = (poll.at, poll.expectation.limit_ms);
        self.first_at.get_or_insert(at);
        self.readers = self.readers.after(group, subscription(partitions), at);
        self.align(partitions);
        let has_member = poll.members > 0 && group.reads_topic != Some(false);
        // A group that does not report its assignment, such as a share group, reads every partition.
        let reports_owners = partitions.iter().any(|seen| seen.owner.is_some());
        let observe = |((_, state), seen): (&mut (i32, PartitionState), &PartitionPoll<'_>)| {
            let is_assigned = seen.owner.is_some() || has_member && !reports_owners && poll.state == "Stable";
            state.observe(seen, is_assigned, poll, overdue_ms)
        };
        let commits = Vec::from_iter(self.partitions.iter_mut().zip(partitions).filter_map(observe));
        if let Some(run) = partitions.iter().find_map(|seen| seen.logged.last_run) {
            self.runs.add_logged(run, at, limit_ms);
        }
        if has_member || !commits.is_empty() {
            self.runs.add(at, at, limit_ms);
        }
        commits
    }

    /// Makes the states have exactly the partitions of the poll.
    fn align(&mut self, partitions: &[PartitionPoll<'_>]) {
        if self.has(partitions) {
            return;
        }
        let states = &mut self.partitions;
        let is_read_whole = !states.is_empty() && states.iter().all(|(_, state)| state.has_commit());
        let new = if is_read_whole { PartitionState::added } else { PartitionState::default };
        let mut earlier = BTreeMap::from_iter(std::mem::take(states));
        *states = partitions.iter().map(|p| (p.partition, earlier.remove(&p.partition).unwrap_or_else(new))).collect();
    }

    /// Returns whether it has the state of exactly these partitions.
    pub(crate) fn has(&self, partitions: &[PartitionPoll<'_>]) -> bool {
        self.partitions.iter().map(|(index, _)| *index).eq(partitions.iter().map(|seen| seen.partition))
    }

    /// Returns whether the group runs without this topic.
    pub(crate) fn is_unsubscribed(&self, subscription: Subscription) -> bool {
        match self.readers {
            Readers::Unsubscribed { was_seen } => {
                subscription == Subscription::None || was_seen && !subscription.is_current()
            }
            _ => false,
        }
    }
}

/// Returns how the members subscribe to a topic. Not every partition has evidence.
pub(crate) fn subscription(partitions: &[PartitionPoll<'_>]) -> Subscription {
    let mut all = partitions.iter().map(|seen| seen.logged.subscription);
    all.find(|subscription| *subscription != Subscription::None).unwrap_or_default()
}
