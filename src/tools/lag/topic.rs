//! What is remembered about a group on one topic, and how a poll changes it.

use std::collections::BTreeMap;

use crate::partition::{PartitionState, SeenCommit};
use crate::readers::{Membership, Readers};
use crate::runs::Runs;
use crate::{ASSUMED_INTERVAL_MS, GroupPoll, PartitionPoll, Subscription};

#[derive(Clone, Debug, Default)]
pub(crate) struct TopicState {
    pub(crate) readers: Readers,
    pub(crate) runs: Runs,
    /// The first poll.
    pub(crate) first_at: Option<i64>,
    /// Whether the last poll saw a member that reads the topic.
    had_member: bool,
    /// Whether its consumers use `assign()`: the group has no protocol type, or commits without members.
    pub(crate) is_standalone: bool,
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
        let at = poll.at;
        let limit_ms = poll.expectation.limit_ms;
        self.first_at.get_or_insert(at);
        let has_history = partitions.iter().any(|seen| seen.logged.covered_ms.is_some());
        self.readers = self.readers.after(group, subscription(partitions), has_history, at);
        self.align(partitions);
        let has_member = poll.members > 0 && group.reads_topic != Some(false);
        let last_run = self.runs.last(at);
        // A share group has no owners, and polls may never see those of a crash loop.
        let reads_all = has_member
            && partitions.iter().all(|seen| seen.owner.is_none())
            && (poll.state == "Stable" || last_run.is_some_and(|run| run.started_ms > ASSUMED_INTERVAL_MS));
        let observe = |((_, state), seen): (&mut (i32, PartitionState), &PartitionPoll<'_>)| {
            state.observe(seen, reads_all || seen.owner.is_some(), poll, overdue_ms)
        };
        let commits = Vec::from_iter(self.partitions.iter_mut().zip(partitions).filter_map(observe));
        if let Some(run) = partitions.iter().find_map(|seen| seen.logged.last_run) {
            self.runs.add_logged(run, at, limit_ms);
        }
        self.is_standalone = !has_member && (self.is_standalone || partitions.iter().any(|p| p.logged.is_standalone));
        let had_member = std::mem::replace(&mut self.had_member, has_member);
        if has_member || !commits.is_empty() {
            let has_paused = !had_member && !self.is_standalone;
            self.runs.add(at, at, has_paused, limit_ms);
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
            Readers::Unsubscribed { is_final } => {
                subscription == Subscription::None || is_final && !subscription.is_current()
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
