//! Deletes topics, and detects those that a running producer creates again.

use crate::Outcome;
use crate::topics::busy::{BusyTopic, RecreatedTopic, come_back};
use logbus_client::Cluster;

/// The result of deleting topics.
#[derive(Debug)]
pub struct TopicDeletion {
    /// The outcome for each topic.
    pub outcomes: Vec<Outcome<()>>,
    /// The topics that producers were still writing to.
    pub active: Vec<BusyTopic>,
}

impl TopicDeletion {
    /// Returns the deleted topics that were auto-created again. Waits briefly if any of them had producers.
    pub async fn recreated(&self, cluster: &Cluster) -> Vec<RecreatedTopic> {
        let was_deleted = |topic: &&BusyTopic| self.outcomes.iter().any(|o| o.name == topic.topic && o.result.is_ok());
        let deleted: Vec<BusyTopic> = self.active.iter().filter(was_deleted).cloned().collect();
        if deleted.is_empty() { Vec::new() } else { come_back(cluster, &deleted).await }
    }
}
