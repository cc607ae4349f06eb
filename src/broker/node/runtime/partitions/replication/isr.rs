//! Sends ISR changes from this broker's leaders to the controller (AlterPartition) and applies the responses.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, MissedTickBehavior, interval, interval_at, timeout};
use tracing::{debug, warn};

use crate::runtime::cluster::metadata::MetadataCache;
pub use crate::runtime::partitions::isr_proposals::IsrProposals;
use crate::runtime::partitions::replicas::Replicas;
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, TimestampMs};
use logbus_state::controller::Refusal;
use logbus_state::metadata::{RecoveryState, Replicas as ReplicaList};
use logbus_state::partition::{AlterOutcome, Altered, IsrProposal};
use logbus_state::replication::ReplicaKey;
use logbus_wire::messages::alter_partition::{
    AlterPartitionRequest, AlterPartitionRequestPartitionData, AlterPartitionRequestTopicData, AlterPartitionResponse,
    BrokerState,
};

/// Timeout for the controller's response. A change that it commits later arrives with the metadata.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The pause between two checks for demoted followers. Any change of a leader, an ISR or a config can make one spare.
const DEMOTION_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The controller's pending response.
pub(crate) type AlterReply<'a> = Pin<Box<dyn Future<Output = Result<AlterPartitionResponse, Refusal>> + Send + 'a>>;

/// A channel to the active controller, which decides on ISR changes.
pub(crate) trait AlterPartitions: Send + Sync + 'static {
    /// Sends an AlterPartition request.
    fn alter_partition(&self, request: AlterPartitionRequest) -> AlterReply<'_>;
}

/// The broker state that the ISR task needs.
#[derive(Clone, Debug)]
pub(crate) struct IsrContext {
    /// The id of this broker.
    pub me: BrokerId,
    /// The local replicas.
    pub replicas: Arc<Replicas>,
    /// The cluster metadata.
    pub metadata: Arc<MetadataCache>,
    /// `replica.lag.time.max.ms`.
    pub max_lag_ms: i64,
}

/// Sends proposals to the controller and periodically checks for lagging and demoted followers, until the task is cancelled.
pub(crate) async fn run(context: IsrContext, controller: Arc<dyn AlterPartitions>) {
    let period = Duration::from_millis(u64::try_from(context.max_lag_ms / 2).unwrap_or(0).max(1));
    let mut lag_check = interval_at(Instant::now() + period, period);
    lag_check.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut demotion_check = interval(DEMOTION_CHECK_INTERVAL);
    demotion_check.set_missed_tick_behavior(MissedTickBehavior::Delay);

    let proposals = Arc::clone(context.replicas.proposals());
    loop {
        let request = context.next_request(&proposals);
        if let Some(request) = request {
            // Keep checking for lag meanwhile. The partitions in this request already have a change in flight.
            let mut response = std::pin::pin!(timeout(REQUEST_TIMEOUT, controller.alter_partition(request)));
            let response = loop {
                tokio::select! {
                    answer = &mut response => break answer,
                    _ = lag_check.tick() => context.shrink(),
                }
            };
            context.handle_response(&proposals, response.unwrap_or_else(|_| Err(ErrorCode::RequestTimedOut.into())));
            continue;
        }
        let deadline = proposals.queue.lock().next_deadline();
        let pause =
            deadline.map(|at| Duration::from_millis(u64::try_from(at - TimestampMs::steady()).unwrap_or(0).max(1)));
        tokio::select! {
            () = proposals.wake.notified() => {}
            _ = lag_check.tick() => context.shrink(),
            _ = demotion_check.tick() => context.shrink_demoted(),
            () = tokio::time::sleep(pause.unwrap_or(Duration::MAX)), if pause.is_some() => {}
        }
    }
}

impl IsrContext {
    fn shrink(&self) {
        let now = TimestampMs::steady();
        for partition in self.replicas.all() {
            partition.shrink_isr(now);
        }
    }

    fn shrink_demoted(&self) {
        let image = self.metadata.image();
        for broker in image.brokers().filter(|broker| broker.demotion.is_some() && broker.id != self.me) {
            for (topic, partitions) in image.partitions_on(broker.id) {
                for (index, state) in partitions.filter(|(_, it)| it.leader == self.me && it.isr.contains(&broker.id)) {
                    if let Ok(partition) = self.replicas.by_id(topic.id, index) {
                        partition.shrink_demoted(|id| image.is_demoted(state, id));
                    }
                }
            }
        }
    }

    /// Returns the next request, if there are proposals and no request is in flight.
    fn next_request(&self, proposals: &IsrProposals) -> Option<AlterPartitionRequest> {
        let mut queue = proposals.queue.lock();
        let waiting = queue.next(TimestampMs::steady())?;
        let broker_epoch = self.metadata.peek().broker(self.me).map_or(-1, |registration| registration.epoch);
        Some(request(self.me, broker_epoch, waiting))
    }

    fn handle_response(&self, proposals: &IsrProposals, result: Result<AlterPartitionResponse, Refusal>) {
        let now = TimestampMs::steady();
        let refusal = match result {
            Ok(response) if response.error_code == 0 => {
                let completed = proposals.queue.lock().on_response(outcomes(response), now);
                for (key, sent, outcome) in completed {
                    debug!(topic_id = %key.0, partition = key.1, ?sent, ?outcome, "received AlterPartition response");
                    let Ok(partition) = self.replicas.by_id(key.0, key.1) else { continue };
                    if partition.altered(&sent, &outcome, now) == Altered::Retry {
                        proposals.queue.lock().retry(key, sent, now);
                    }
                }
                return;
            }
            Ok(response) => Refusal::bare(ErrorCode::from_code(response.error_code)),
            Err(refusal) => refusal,
        };
        // A missing controller is logged once elsewhere, for everything that needs one.
        if refusal.code != ErrorCode::NotController {
            warn!(error = %refusal, "AlterPartition request failed; retrying the ISR changes");
        }
        proposals.queue.lock().failed(now);
    }
}

fn request(
    broker_id: BrokerId,
    broker_epoch: i64,
    proposals: &BTreeMap<ReplicaKey, IsrProposal>,
) -> AlterPartitionRequest {
    let mut topics: Vec<AlterPartitionRequestTopicData> = Vec::new();
    for ((topic_id, partition_index), proposal) in proposals {
        let epoch_of = |id: BrokerId, epoch: i64| if id == broker_id { broker_epoch } else { epoch };
        let with_epochs = proposal
            .isr
            .iter()
            .map(|&(id, epoch)| BrokerState { broker_id: id.get(), broker_epoch: epoch_of(id, epoch) });
        let partition = AlterPartitionRequestPartitionData {
            partition_index: *partition_index,
            leader_epoch: proposal.leader_epoch.get(),
            new_isr: proposal.isr.iter().map(|(id, _)| id.get()).collect(),
            new_isr_with_epochs: with_epochs.collect(),
            leader_recovery_state: RecoveryState::Recovered.code(),
            partition_epoch: proposal.partition_epoch,
        };
        match topics.last_mut().filter(|topic| topic.topic_id == *topic_id) {
            Some(topic) => topic.partitions.push(partition),
            None => topics.push(AlterPartitionRequestTopicData { topic_id: *topic_id, partitions: vec![partition] }),
        }
    }
    AlterPartitionRequest { broker_id: broker_id.get(), broker_epoch, topics }
}

fn outcomes(response: AlterPartitionResponse) -> BTreeMap<ReplicaKey, AlterOutcome> {
    let mut outcomes = BTreeMap::new();
    for topic in response.topics {
        for partition in topic.partitions {
            let outcome = match ErrorCode::from_code(partition.error_code) {
                ErrorCode::None => AlterOutcome::Accepted {
                    leader_epoch: LeaderEpoch(partition.leader_epoch),
                    partition_epoch: partition.partition_epoch,
                    isr: partition.isr.into_iter().map(BrokerId).collect::<ReplicaList>(),
                },
                code => AlterOutcome::Refused(code),
            };
            outcomes.insert((topic.topic_id, partition.partition_index), outcome);
        }
    }
    outcomes
}
