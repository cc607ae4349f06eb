//! Remembers the topics of groups that have never committed. Kafka forgets them when the last member leaves, as it
//! does when it hangs for longer than `max.poll.interval.ms`. Within ten minutes, it also deletes the group.

use std::collections::HashMap;

use super::samples::GroupSample;
use super::snapshot::ClusterSnapshot;
use logbus_lag::{Assessment, HISTORY_MS};
use logbus_ops::groups::PartitionLag;

#[derive(Debug, Default)]
pub(super) struct UncommittedGroups(HashMap<String, Vec<String>>);

impl UncommittedGroups {
    /// Adds a group's rows. If it has none, returns the topics that it had.
    pub(super) fn update(&mut self, group: &str, rows: &[PartitionLag]) -> Vec<String> {
        if rows.is_empty() {
            return self.0.get(group).cloned().unwrap_or_default();
        }
        if rows.iter().any(|row| row.committed.is_some()) {
            self.0.remove(group);
        } else {
            let topics = rows.chunk_by(|a, b| a.topic == b.topic).map(|topic| topic[0].topic.clone()).collect();
            self.0.insert(group.to_owned(), topics);
        }
        Vec::new()
    }

    /// Adds groups whose members came and went between polls, each with its topics.
    pub(super) fn extend(&mut self, groups: Vec<(String, Vec<String>)>) {
        self.0.extend(groups);
    }

    pub(super) fn retain(&mut self, exists: impl Fn(&str) -> bool) {
        self.0.retain(|group, _| exists(group));
    }
}

impl ClusterSnapshot {
    /// Returns the declared groups that Kafka may delete although records wait for them, until an hour after they fail.
    pub(super) fn evicted_groups(&self) -> Vec<GroupSample> {
        let is_evicted = |group: &&GroupSample| {
            let limit_ms = self.history.lag_policy.expectation(&group.id).limit_ms;
            let is_awaited = |verdict: &Assessment| {
                (1..limit_ms.saturating_add(if verdict.should_run { HISTORY_MS } else { 0 })).contains(&verdict.idle_ms)
            };
            self.assessments(group).iter().any(is_awaited)
        };
        let is_bare = |group: &&GroupSample| group.offsets.iter().all(|offset| offset.committed.is_none());
        let is_declared = |group: &&GroupSample| self.history.lag_policy.expectation(&group.id).role.is_some();
        self.snapshot.groups.iter().filter(is_bare).filter(is_declared).filter(is_evicted).cloned().collect()
    }

    /// Keeps the last offsets of those of `evicted` for which the cluster reports none.
    pub(super) fn keep_groups(&mut self, evicted: Vec<GroupSample>) {
        let groups = &mut self.snapshot.groups;
        for mut group in evicted {
            group.offsets.iter_mut().for_each(|offset| (offset.member, offset.client_id) = (None, None));
            match groups.binary_search_by(|listed| listed.id.cmp(&group.id)) {
                Ok(slot) if groups[slot].offsets.is_empty() => groups[slot].offsets = group.offsets,
                Ok(_) => {}
                Err(slot) => groups.insert(slot, GroupSample { state: "Dead".to_owned(), members: 0, ..group }),
            }
        }
    }
}
