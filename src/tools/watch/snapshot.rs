//! The current state and recent history of a cluster. Poll results go in one at a time, and every frontend reads the
//! same state and messages.

use std::collections::VecDeque;
use std::time::Duration;

use super::caveat::Caveat;
use super::events::{self, Incident};
use super::history::History;
use super::inventory::Inventory;
use super::parts::{Part, Poll, PollStatus};
use super::samples::{PartitionSample, Snapshot, TopicSample};
use logbus_ops::in_sync::MinIsrRule;

/// The current state and recent history of a cluster.
#[derive(Clone, Debug)]
pub struct ClusterSnapshot {
    /// The latest data of every part.
    pub snapshot: Snapshot,
    /// The last success and the current failure of each part.
    pub seen: PollStatus,
    /// Aggregates of the last few minutes of polls.
    pub history: History,
    /// Changes between polls, newest last.
    pub incidents: VecDeque<Incident>,
    /// The current time, in milliseconds since the epoch.
    pub now: i64,
    /// The poll interval. Data is stale after a few intervals.
    pub interval: Duration,
}

impl Default for ClusterSnapshot {
    fn default() -> ClusterSnapshot {
        ClusterSnapshot {
            snapshot: Snapshot::default(),
            seen: PollStatus::default(),
            history: History::default(),
            incidents: VecDeque::new(),
            now: 0,
            interval: Duration::from_secs(1),
        }
    }
}

impl ClusterSnapshot {
    /// Applies a poll.
    pub fn apply(&mut self, poll: Poll) {
        self.now = self.now.max(poll.at);
        self.seen.record(&poll);
        if let Some(policy) = poll.lag_policy {
            self.set_lag_policy(policy);
        }
        if let Some(details) = poll.group_details {
            self.history.group_details.update(poll.part, details);
        }

        let Poll { part, begun: started, at, answer: response, .. } = poll;
        let succeeded = response.is_ok();
        let evicted = if part == Part::Groups { self.evicted_groups() } else { Vec::new() };
        let old_topics = response.ok().and_then(|data| self.snapshot.merge(data, started));
        self.keep_groups(evicted);

        if succeeded {
            self.update_history(part, at)
        } else {
            self.mark_gap(part)
        }
        if part == Part::Waiting {
            self.remember_blocking_records();
        }

        // A single run has no events, and opens no finding before it has all the evidence.
        if self.history.single_run.is_some() {
            return;
        }
        self.report_poll(part, old_topics.as_deref(), at);
        if part == Part::Groups && self.are_open_findings_due() {
            self.update_open_findings();
        }
    }

    /// Applies an inventory that was polled at `at`, and updates the forecasts.
    pub fn take_inventory(&mut self, inventory: Inventory, at: i64) {
        self.now = self.now.max(at);
        self.history.tiers.clone_from(&inventory.tiers);
        self.take_notices(inventory.notices.clone());
        self.update_forecasts(&inventory);
        self.report_inventory(&inventory, at);
        self.history.inventory = Some(inventory);
    }

    /// Adds the current data of a part to the history, at time `at`.
    pub(super) fn update_history(&mut self, part: Part, at: i64) {
        match part {
            Part::Groups => self.history.push_groups(&self.snapshot.groups, at),
            Part::Waiting => self.history.push_waiting(&self.snapshot.groups),
            Part::Ends => {
                self.history.push_ends(&self.snapshot.topics, at);
                self.history.rewinds.push(&self.snapshot.topics, self.seen.last(Part::Partitions), at);
            }
            Part::Sizes => self.history.push_sizes(&self.snapshot.topics, at),
            Part::Moves => self.snapshot.moves.iter().for_each(|moves| self.history.push_moves(moves, at)),
            _ => {}
        }
    }

    /// Discards the history that would otherwise span a failed poll.
    pub(super) fn mark_gap(&mut self, part: Part) {
        match part {
            Part::Ends => self.history.lose_ends(),
            Part::Groups => self.history.lose_groups(),
            _ => {}
        }
    }

    /// Adds an event that polls cannot observe, such as an operation run from `top`.
    pub fn note(&mut self, incident: Incident) {
        events::append(&mut self.incidents, incident);
    }

    /// Returns whether a part's data is fresh.
    pub fn is_fresh(&self, part: Part) -> bool {
        self.seen.is_fresh(part, self.now, self.interval)
    }

    /// Returns whether ACLs hide a part of the cluster, so that the snapshot cannot show it to be healthy.
    pub fn is_partial_view(&self) -> bool {
        self.seen.has(Caveat::PartialView) || self.has_lost_groups()
    }

    /// Returns the number of in-sync replicas that `acks=all` needs, if the topic's configs are known and the partition
    /// lists its replicas.
    pub fn needed_in_sync(&self, topic: &TopicSample, partition: &PartitionSample) -> Option<usize> {
        if partition.replicas.is_empty() {
            return None;
        }

        let rule = if self.seen.has(Caveat::UncappedMinIsr) { MinIsrRule::Uncapped } else { MinIsrRule::Capped };
        Some(rule.needed(topic.min_isr?, partition.replicas.len()))
    }
}
