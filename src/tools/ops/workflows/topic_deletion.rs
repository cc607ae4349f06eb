//! Deletes topics, and detects those that a running producer creates again.

use crate::topics::busy::{BusyTopic, RecreatedTopic, busy, come_back};
use crate::{Outcome, Result, topics};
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
    /// Notes which topics are being written to, then deletes all of them.
    ///
    /// # Errors
    /// Fails if the cluster is unreachable. A topic that is rejected has its error in `outcomes`.
    pub async fn run(cluster: &Cluster, names: &[String]) -> Result<TopicDeletion> {
        let active = busy(cluster, names).await?;
        Ok(TopicDeletion { outcomes: topics::delete(cluster, names).await?, active })
    }

    /// Returns the deleted topics that were auto-created again. Waits briefly if any of them had producers.
    pub async fn recreated(&self, cluster: &Cluster) -> Vec<RecreatedTopic> {
        let was_deleted = |topic: &&BusyTopic| self.outcomes.iter().any(|o| o.name == topic.topic && o.result.is_ok());
        let deleted: Vec<BusyTopic> = self.active.iter().filter(was_deleted).cloned().collect();
        if deleted.is_empty() { Vec::new() } else { come_back(cluster, &deleted).await }
    }
}
