//! Producer id allocation on this broker.

use parking_lot::Mutex;

use crate::runtime::cluster::controller_link::ControllerLink;
use crate::runtime::cluster::metadata::MetadataCache;
use logbus_model::{BrokerId, ErrorCode, ProducerId};
use logbus_state::controller::{ProducerIdBlock, Refusal};

/// Hands out producer ids from blocks that the controller allocates.
#[derive(Debug)]
pub struct ProducerIdManager {
    broker: BrokerId,
    remaining: Mutex<ProducerIdBlock>,
    refill: tokio::sync::Mutex<()>,
}

impl ProducerIdManager {
    /// Creates a manager without any ids. The first request for an id fetches a block.
    pub(crate) fn new(broker: BrokerId) -> ProducerIdManager {
        let remaining = Mutex::new(ProducerIdBlock { first: 0, count: 0 });
        ProducerIdManager { broker, remaining, refill: tokio::sync::Mutex::new(()) }
    }

    fn take(&self) -> Option<ProducerId> {
        let mut remaining = self.remaining.lock();
        if remaining.count == 0 {
            return None;
        }
        let id = remaining.first;
        *remaining = ProducerIdBlock { first: id + 1, count: remaining.count - 1 };
        Some(ProducerId(id))
    }

    /// Returns a producer id that has never been used.
    ///
    /// # Errors
    /// COORDINATOR_LOAD_IN_PROGRESS while no id is available. The client retries, and succeeds after a controller
    /// failover or once this broker has registered again.
    pub(crate) async fn next(
        &self,
        controller: &ControllerLink,
        metadata: &MetadataCache,
    ) -> Result<ProducerId, ErrorCode> {
        let registration = metadata.peek().broker(self.broker).map(|registration| registration.epoch);
        let epoch = registration.ok_or(ErrorCode::CoordinatorLoadInProgress)?;
        self.next_with_epoch(controller, epoch).await.map_err(|refusal| {
            // Controller outages are logged elsewhere, not once per producer.
            if refusal.code != ErrorCode::NotController {
                tracing::warn!("failed to allocate producer ids from the controller: {}", refusal.text());
            }
            ErrorCode::CoordinatorLoadInProgress
        })
    }

    pub(in crate::runtime) async fn next_with_epoch(
        &self,
        controller: &ControllerLink,
        broker_epoch: i64,
    ) -> Result<ProducerId, Refusal> {
        loop {
            if let Some(id) = self.take() {
                return Ok(id);
            }
            let _one_at_a_time = self.refill.lock().await;
            if self.remaining.lock().count == 0 {
                let block = controller.allocate_producer_ids(self.broker, broker_epoch).await?;
                *self.remaining.lock() = block;
            }
        }
    }
}
