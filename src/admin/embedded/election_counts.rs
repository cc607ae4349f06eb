//! Counts partition leader changes from the metadata log, which every node replays.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use logbus_broker::runtime::cluster::metadata::MetadataCache;
use logbus_model::BrokerId;
use logbus_state::metadata::{MetadataUpdate, PartitionImage};

/// Leader elections since the daemon started.
#[derive(Debug, Default)]
pub(super) struct ElectionCounts {
    pub(super) all: AtomicU64,
    /// Unclean elections, which may lose records.
    pub(super) unclean: AtomicU64,
}

impl ElectionCounts {
    /// Starts counting elections, until the returned counts are dropped.
    pub(super) fn start(metadata: &MetadataCache) -> Arc<ElectionCounts> {
        let counted = Arc::new(ElectionCounts::default());
        let reader = Arc::downgrade(&counted);
        let (_, mut updates) = metadata.subscribe();
        logbus_tasks::spawn(async move {
            while let Some(update) = updates.recv().await {
                let Some(counted) = reader.upgrade() else { return };
                counted.record(&update);
            }
        });
        counted
    }

    fn record(&self, update: &MetadataUpdate) {
        for id in update.changes.topics() {
            let (Some(old), Some(new)) = (update.old.topic_by_id(id), update.new.topic_by_id(id)) else { continue };
            for index in update.changes.partitions_of(id) {
                let (Some(before), Some(now)) = (old.partition(index), new.partition(index)) else { continue };
                if now.leader != BrokerId::NONE && now.leader != before.leader {
                    self.all.fetch_add(1, Ordering::Relaxed);
                    // A synced replica can win a clean election from outside the ISR and the ELR.
                    let may_be_unclean = update.changes.unclean_election(id, index).is_some();
                    self.unclean
                        .fetch_add(u64::from(may_be_unclean && is_unclean(before, now.leader)), Ordering::Relaxed);
                }
            }
        }
    }
}

fn is_unclean(before: &PartitionImage, leader: BrokerId) -> bool {
    let eligible = before.exceptions.as_deref().map(|lists| &lists.elr);
    !before.isr.contains(&leader) && !eligible.is_some_and(|elr| elr.contains(&leader))
}
