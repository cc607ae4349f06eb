//! Follows the partitions that are added to a topic while it is read.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::positions::Position;
use super::{Consumer, Member, StartAt};
use crate::{At, Metadata, Result, Topics};
use logbus_tasks::JoinSet;

/// The time between two checks.
const INTERVAL: Duration = Duration::from_secs(2);

/// The number of partitions that a topic has.
#[derive(Clone, Copy, Debug, Default)]
struct PartitionCount {
    at_start: i32,
    now: i32,
}

/// The state of the checks for new partitions.
#[derive(Debug)]
pub(super) struct NewPartitions {
    topics: BTreeMap<String, PartitionCount>,
    next_check: Instant,
    /// The Metadata request in flight. It runs as a task, because it may queue behind a fetch that waits for records.
    request: JoinSet<Result<Metadata>>,
}

impl NewPartitions {
    /// Returns whether a partition was added after the consumer started.
    pub(super) fn contains(&self, (topic, partition): &At) -> bool {
        self.topics.get(topic).is_some_and(|count| *partition >= count.at_start)
    }

    /// Returns the partitions that were added since the last check.
    fn update(&mut self, metadata: &Metadata) -> Vec<At> {
        let mut added = Vec::new();
        for (name, count) in &mut self.topics {
            let now = metadata.topics.get(name).map_or(0, |topic| topic.partitions.len() as i32);
            added.extend((count.now..now).map(|partition| (name.clone(), partition)));
            count.now = count.now.max(now);
        }
        added
    }
}

impl Consumer {
    /// Also reads the partitions that are added to the topics of `existing`, from their start.
    pub fn follow_new_partitions(&mut self, existing: &[At]) {
        let mut topics: BTreeMap<String, PartitionCount> = BTreeMap::new();
        for (topic, partition) in existing {
            let count = topics.entry(topic.clone()).or_default();
            count.at_start = count.at_start.max(partition + 1);
            count.now = count.at_start;
        }

        let next_check = Instant::now() + INTERVAL;
        self.new_partitions = Some(NewPartitions { topics, next_check, request: JoinSet::new() });
    }

    /// Starts a check if one is due, and handles the result of the last one. A check that fails is repeated later.
    pub(super) fn check_for_new_partitions(&mut self) {
        let Some(state) = &mut self.new_partitions else { return };
        if state.request.is_empty() && state.next_check <= Instant::now() {
            let cluster = self.cluster.clone();
            let names: Vec<String> = state.topics.keys().cloned().collect();
            state.request.spawn(async move { cluster.metadata(Topics::Named(&names)).await });
            state.next_check = Instant::now() + INTERVAL;
        }

        let Some(Ok(Ok(metadata))) = state.request.try_join_next() else { return };
        let added = state.update(&metadata);
        if added.is_empty() {
            return;
        }

        match &mut self.member {
            None => self.positions.extend(added.into_iter().map(|at| (at, Position::unknown(StartAt::Earliest)))),
            Some(Member::Classic(member)) => {
                member.must_join = true;
                // Without a commit, a partition that has had no record yet would be reset to a later end.
                self.dirty = true;
            }
            // The coordinator assigns them.
            Some(Member::Consumer(_)) => {}
        }
    }
}
