//! Applies metadata updates, but none to the replicas before the broker has caught up.
//!
//! A starting node replays history, in which a replica may leave and return. Acting on that would destroy data
//! (`MetadataLoader.stillNeedToCatchUp`).

use std::sync::Arc;
use std::time::Duration;

use crate::runtime::broker::Broker;
use crate::runtime::cluster::metadata::Updates;
use logbus_model::Uuid;
use logbus_state::metadata::{MetadataChanges, MetadataImage, MetadataUpdate};

/// How long the start waits for the controller to learn where the replicas are.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// Applies updates until the node stops. `history` has every update since the node loaded its snapshot. The broker has
/// caught up once it sees its own registration with `incarnation`, which a dedicated controller does not have.
pub(super) fn follow(broker: &Broker, mut history: Updates, incarnation: Option<Uuid>) {
    let (mut image, mut updates) = broker.metadata.subscribe();
    let is_caught_up = |image: &MetadataImage| {
        image.broker(broker.id).is_some_and(|registration| Some(registration.incarnation) == incarnation)
    };
    let mut replayed = MetadataChanges::default();
    while let Some(update) = history.try_recv().ok().filter(|update| update.new.offset() <= image.offset()) {
        replayed.merge(update.changes.clone());
    }
    drop(history);

    let mut update = Arc::new(from_empty(&image, MetadataChanges::default()));
    while !is_caught_up(&image) {
        // The controller's listener and the connection to the quorum may need the dynamic configs.
        broker.apply_to_node(&update);
        broker.metadata.served_up_to(image.offset());
        let Some(next) = updates.blocking_recv() else { return };
        if incarnation.is_some() {
            replayed.merge(next.changes.clone());
        }
        (image, update) = (Arc::clone(&next.new), next);
    }
    let first = from_empty(&image, replayed);
    broker.reconcile(&first);
    broker.apply(&first);
    if broker.has_lost_replica(&image) {
        // The controller elects a leader when it unfences a broker, and not when it learns that a replica is back.
        broker.directories.wait_until_sent(REPORT_TIMEOUT);
    }
    broker.metadata.served_up_to(image.offset());
    drop((first, update, image));
    while let Some(update) = updates.blocking_recv() {
        broker.apply(&update);
        broker.metadata.served_up_to(update.new.offset());
    }
}

/// Returns the update from nothing to `image`. With the `replayed` changes, it also names the topics that were deleted.
fn from_empty(image: &Arc<MetadataImage>, mut replayed: MetadataChanges) -> MetadataUpdate {
    let old = Arc::new(MetadataImage::default());
    replayed.merge(MetadataChanges::between(&old, image));
    MetadataUpdate { changes: replayed, old, new: Arc::clone(image) }
}
