//! Remembers the topics of groups that have never committed. Kafka forgets them when the last member leaves, as it
//! does when it hangs for longer than `max.poll.interval.ms`.

use std::collections::HashMap;

use logbus_lag::FIRST_COMMIT_MS;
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
            self.0.get(group).filter(|known| known.last_seen - known.first_seen >= FIRST_COMMIT_MS)
        {
            return known.topics.clone();
        }
        Vec::new()
    }

    pub(super) fn retain(&mut self, exists: impl Fn(&str) -> bool) {
        self.0.retain(|group, _| exists(group));
    }
}
