//! Remembers the topics of groups that have never committed. Kafka forgets them when the last member leaves, as it
//! does when it hangs for longer than `max.poll.interval.ms`. Within ten minutes, it also deletes the group.

use std::collections::HashMap;

use super::merge::find_group;
use super::samples::GroupSample;
use super::snapshot::ClusterSnapshot;
use logbus_lag::{ASSUMED_INTERVAL_MS, Assessment, HISTORY_MS};
use logbus_ops::groups::PartitionLag;

#[derive(Debug, Default)]
pub(super) struct UncommittedGroups(HashMap<String, Uncommitted>);

#[derive(Debug)]
struct Uncommitted {
    topics: Vec<String>,
    first_seen: i64,
    last_seen: i64,
}

impl UncommittedGroups {
    /// Adds a group's rows. If it has none, returns the topics that it had, unless it left before a commit was due.
    pub(super) fn update(&mut self, group: &str, rows: &[PartitionLag], at: i64) -> Vec<String> {
        if rows.iter().any(|row| row.committed.is_some()) {
            self.0.remove(group);
        } else if !rows.is_empty() {
            let topics = rows.chunk_by(|a, b| a.topic == b.topic).map(|topic| topic[0].topic.clone()).collect();
            let first_seen = self.0.get(group).map_or(at, |known| known.first_seen);
            self.0.insert(group.to_owned(), Uncommitted { topics, first_seen, last_seen: at });
        } else if let Some(known) =
            self.0.get(group).filter(|known| known.last_seen - known.first_seen >= ASSUMED_INTERVAL_MS)
        {
            return known.topics.clone();
        }
        Vec::new()
    }

    pub(super) fn retain(&mut self, exists: impl Fn(&str) -> bool) {
        self.0.retain(|group, _| exists(group));
    }
}

impl ClusterSnapshot {
    /// Returns the groups that Kafka may delete although they should be running, until an hour after they fail.
    pub(super) fn evicted_groups(&self) -> Vec<GroupSample> {
        let is_evicted = |group: &&GroupSample| {
            let max_idle_ms = self.history.lag_policy.expectation(&group.id).limit_ms.saturating_add(HISTORY_MS);
            let is_awaited = |verdict: &Assessment| verdict.should_run && (1..max_idle_ms).contains(&verdict.idle_ms);
            self.assessments(group).iter().any(is_awaited)
        };
        let is_bare = |group: &&GroupSample| group.offsets.iter().all(|offset| offset.committed.is_none());
        self.snapshot.groups.iter().filter(is_bare).filter(is_evicted).cloned().collect()
    }

    /// Keeps those of `evicted` that the cluster no longer lists.
    pub(super) fn keep_groups(&mut self, evicted: Vec<GroupSample>) {
        for mut group in evicted {
            let groups = &mut self.snapshot.groups;
            if find_group(groups, &group.id).is_none() {
                let slot = groups.partition_point(|known| known.id < group.id);
                group.offsets.iter_mut().for_each(|offset| (offset.member, offset.client_id) = (None, None));
                groups.insert(slot, GroupSample { state: "Dead".to_owned(), members: 0, ..group });
            }
        }
    }
}
