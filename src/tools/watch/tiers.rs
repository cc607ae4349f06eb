//! The sizes and uploads of tiered topics. They are polled with the inventory, whose configs say which topics are tiered.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::inventory::Inventory;
use super::merge::find_topic;
use super::parts::Part;
use super::snapshot::ClusterSnapshot;
use logbus_client::Cluster;
use logbus_findings::snapshot::TierFacts;
use logbus_model::CollectRows;
use logbus_ops::tiering::{self, Discovery, METADATA_TOPIC, PartitionTiers, TierSize, TieredTopic, Tiers};

const POLL_TIMEOUT: Duration = Duration::from_secs(25);
/// A poll describes the leaders' log directories, so the pause is one second for this many partitions of the cluster.
const PARTITIONS_PER_SECOND: usize = 1_000;
const MAX_PAUSE: Duration = Duration::from_secs(60);

/// Polls the tiered topics, and sends no request to a cluster without any.
#[derive(Debug, Default)]
pub(crate) struct TierPoller {
    poller: tiering::Poller,
    last: Option<(Instant, Arc<Tiers>)>,
}

impl TierPoller {
    /// Returns the state of the tiered topics among `topics`, which have their partitions and leaders.
    pub(crate) async fn poll(
        &mut self,
        cluster: &Cluster,
        known: &Inventory,
        topics: &[(String, Vec<(i32, i32)>)],
    ) -> Arc<Tiers> {
        let partitions: usize = topics.iter().map(|(_, partitions)| partitions.len()).sum();
        let pause = Duration::from_secs((partitions / PARTITIONS_PER_SECOND) as u64).min(MAX_PAUSE);
        if let Some((_, tiers)) = self.last.as_ref().filter(|(at, _)| at.elapsed() < pause) {
            return Arc::clone(tiers);
        }
        let mut found = Discovery::default();
        let mut unread = Vec::new();
        for (name, _) in topics {
            match known.topics.get(name.as_str()) {
                Some((_, configs)) => {
                    found.topics.extend(TieredTopic::read(name, &|key| configs.get(key)?.text.as_deref()))
                }
                None => unread.push(name.as_str()),
            }
        }
        let poll = async {
            // The inventory reads the configs of a large cluster over many polls.
            if !unread.is_empty() && topics.iter().any(|(name, _)| name == METADATA_TOPIC) {
                let more = tiering::discover(cluster, &unread).await?;
                found.topics.extend(more.topics);
                found.is_incomplete = more.is_incomplete;
            }
            self.poller.poll(cluster, &found).await
        };
        let tiers = match tokio::time::timeout(POLL_TIMEOUT, Box::pin(poll)).await {
            Ok(Ok(tiers)) => tiers,
            // The parts report the error. Every topic has a partition 0, which stands for all.
            _ => {
                let unknown =
                    |topic: TieredTopic| (topic.name, std::iter::once((0, PartitionTiers::default())).to_map());
                Tiers { topics: found.topics.into_iter().map(unknown).to_map(), is_incomplete: true }
            }
        };
        Arc::clone(&self.last.insert((Instant::now(), Arc::new(tiers))).1)
    }
}

impl ClusterSnapshot {
    /// Returns the last known state of the tiered topics, once they have been polled.
    pub fn tiers(&self) -> Option<&Tiers> {
        self.history.tiers.as_deref()
    }

    /// Like [`ClusterSnapshot::tiers`], unless polls fail, so that the state may be out of date.
    pub fn current_tiers(&self) -> Option<&Tiers> {
        self.tiers().filter(|_| self.is_fresh(Part::Sizes) && self.seen.unreachable_since().is_none())
    }

    /// Returns the size of a topic in each tier, if it is tiered.
    pub fn topic_tiers(&self, topic: &str) -> Option<TierSize> {
        self.tiers()?.topic_size(topic)
    }

    /// Returns the size of a partition in each tier, if its topic is tiered.
    pub fn partition_tiers(&self, topic: &str, index: i32) -> Option<TierSize> {
        Some(self.tiers()?.topics.get(topic)?.get(&index).map(|partition| partition.size).unwrap_or_default())
    }

    /// Returns whether a topic is tiered, or the cluster is set up for tiered storage.
    pub fn uses_tiered_storage(&self) -> bool {
        self.tiers().is_some_and(|tiers| !tiers.topics.is_empty())
            || find_topic(&self.snapshot.topics, METADATA_TOPIC).is_some()
    }

    pub(super) fn tier_facts(&self) -> TierFacts {
        let error = self.history.single_run.as_ref().and_then(|run| run.tiers_error.clone());
        TierFacts {
            is_in_use: self.uses_tiered_storage(),
            last: self.history.tiers.clone(),
            unknown: error.or_else(|| self.current_tiers().is_none().then(|| "not polled recently".to_owned())),
        }
    }
}
