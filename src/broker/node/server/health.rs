//! A node's status for health checks, and its fatal error.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::watch;

use crate::runtime::broker::Broker;
use crate::runtime::cluster::metadata::MetadataCache;
use crate::runtime::cluster::quorum::Leadership;
use crate::runtime::partitions::replicas::Replicas;
use logbus_model::{BrokerId, TimestampMs};
use logbus_state::node_health::{NodeStatus, Readiness};

/// The health of a node.
#[derive(Debug)]
pub struct NodeHealth {
    id: BrokerId,
    metadata: Arc<MetadataCache>,
    replicas: Weak<Replicas>,
    leadership: watch::Receiver<Leadership>,
    readiness: Mutex<Option<Readiness>>,
    is_stopping: AtomicBool,
    failure: watch::Sender<Option<String>>,
}

impl NodeHealth {
    pub(super) fn new(broker: &Broker) -> NodeHealth {
        NodeHealth {
            id: broker.id,
            metadata: Arc::clone(&broker.metadata),
            replicas: Arc::downgrade(&broker.replicas),
            leadership: broker.controller.leadership(),
            readiness: Mutex::new(None),
            is_stopping: AtomicBool::new(false),
            failure: watch::Sender::new(None),
        }
    }

    /// Marks the end of startup. `broker` has the ID and epoch of a node with that role.
    pub(super) fn started(&self, broker: Option<(BrokerId, i64)>) {
        *self.readiness.lock() = Some(Readiness::new(broker));
    }

    pub(super) fn stopping(&self) {
        self.is_stopping.store(true, Ordering::Release);
        *self.readiness.lock() = None;
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Acquire)
    }

    /// Returns the current status, or `None` during startup and shutdown.
    pub fn status(&self) -> Option<NodeStatus> {
        let has_controller = self.leadership.borrow().working_leader(self.id).is_some();
        let status =
            self.readiness.lock().as_mut()?.poll(&self.metadata.image(), has_controller, TimestampMs::steady());

        let Some(replicas) = self.replicas.upgrade() else { return Some(status) };
        if *replicas.withdrawn().borrow() {
            return Some(NodeStatus::Fenced);
        }
        let is_stalled = status == NodeStatus::Ready && !replicas.stalled_dirs().is_empty();
        Some(if is_stalled { NodeStatus::Stalled } else { status })
    }

    /// Records a fatal error, unless there was an earlier one.
    pub(super) fn fail(&self, reason: String) {
        self.failure.send_modify(|failure| _ = failure.get_or_insert(reason));
    }

    /// Resolves with the reason when the process must exit.
    pub async fn failed(&self) -> String {
        let mut failure = self.failure.subscribe();
        failure.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone()).unwrap_or_default()
    }
}
