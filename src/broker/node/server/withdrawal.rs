//! Keeps a sick node from acting on roles that others have taken over. The controller decides that (`controller::demotion`).
//!
//! A stalled disk can keep a broker from applying the metadata that moved its leaderships. It then withdraws, which ends its
//! connections, until it has applied the metadata that it missed.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use crate::runtime::broker::Broker;
use crate::runtime::cluster::lifecycle::Lifecycle;
use logbus_state::controller::ProducerIdBlock;
use logbus_tasks::JoinHandle;

/// The pause between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The pause between two checks of the metadata, while a broker catches up.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The state of a node's disks.
#[derive(Clone, Copy, Debug)]
pub(super) struct Disks {
    pub(super) any_is_stalled: bool,
    pub(super) any_hangs: bool,
    pub(super) metadata_log_is_stalled: bool,
    pub(super) metadata_log_hangs: bool,
}

/// The steps that are under way on a sick node.
#[derive(Default)]
pub(super) struct Withdrawal {
    /// Whether the broker was demoted at the last tick. A newer demotion may not be committed yet.
    was_demoted: bool,
    /// Whether it had not applied its demotion or some later metadata at the last tick.
    was_behind: bool,
    hand_over: Option<JoinHandle<()>>,
    reopening: Option<JoinHandle<()>>,
}

impl Withdrawal {
    /// Starts, continues or ends the steps, once per second. A dedicated controller has no `lifecycle`.
    pub(super) fn tick(&mut self, broker: &Arc<Broker>, lifecycle: Option<&Arc<Lifecycle>>, disks: Disks) {
        let is_demoted = lifecycle.is_some_and(|lifecycle| lifecycle.is_demoted());
        let stays_demoted = std::mem::replace(&mut self.was_demoted, is_demoted) && is_demoted;
        let is_behind = is_demoted && (disks.metadata_log_is_stalled || !has_applied_demotion(broker));
        let stays_behind = std::mem::replace(&mut self.was_behind, is_behind) && is_behind;

        // Every change of the cluster would wait for a sick active controller.
        let is_sick = disks.metadata_log_hangs || stays_demoted;
        if is_sick && self.hand_over.as_ref().is_none_or(JoinHandle::is_finished) {
            let broker = Arc::clone(broker);
            self.hand_over = Some(logbus_tasks::spawn(async move { broker.controller.quorum().hand_over().await }));
        }

        // A node that cannot write its metadata log finds no new controller, and does not learn that it is fenced.
        let Some(lifecycle) = lifecycle else { return };
        let session_timeout = Duration::from_millis(broker.config.broker_session_timeout_ms().unsigned_abs().into());
        let may_be_fenced = lifecycle.time_without_heartbeat() >= session_timeout;

        if (disks.any_is_stalled && stays_behind) || (disks.any_hangs && may_be_fenced) {
            if let Some(reopening) = self.reopening.take() {
                reopening.abort();
            }
            broker.replicas.set_withdrawn(true);
        } else if *broker.replicas.withdrawn().borrow() && self.reopening.as_ref().is_none_or(JoinHandle::is_finished) {
            self.reopening = Some(logbus_tasks::spawn(reopen(Arc::clone(broker), Arc::clone(lifecycle))));
        }
    }
}

fn has_applied_demotion(broker: &Broker) -> bool {
    let image = broker.metadata.peek();
    image.broker(broker.id).is_some_and(|own| own.demotion.is_some()) && broker.metadata.has_served(image.offset())
}

/// Accepts connections again once the partitions have all metadata that was committed until now.
async fn reopen(broker: Arc<Broker>, lifecycle: Arc<Lifecycle>) {
    let block = commit_record(&broker, &lifecycle).await;
    while broker.metadata.peek().next_producer_id() <= block.first {
        sleep(POLL_INTERVAL).await;
    }

    let offset = broker.metadata.peek().offset();
    broker.metadata.wait_served(offset).await;
    broker.replicas.set_withdrawn(false);
}

/// Waits until the metadata quorum has committed a harmless record: a block of unused producer IDs.
async fn commit_record(broker: &Broker, lifecycle: &Lifecycle) -> ProducerIdBlock {
    loop {
        match broker.controller.allocate_producer_ids(broker.id, lifecycle.epoch()).await {
            Ok(block) => return block,
            Err(_) => sleep(RETRY_INTERVAL).await,
        }
    }
}
