//! Whether a started node is ready, in the sense that an orchestrator may stop the next one.

use crate::metadata::{MetadataImage, PartitionImage};
use logbus_model::{BrokerId, TimestampMs};

/// Time without an active controller that still counts as a failover.
const FAILOVER_MS: i64 = 5_000;

/// The status of a started node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeStatus {
    /// The node serves requests, and its replicas have joined the ISR.
    Ready,
    /// Some replicas have not joined the ISR since the broker was unfenced.
    CatchingUp {
        /// Their number.
        replicas: usize,
    },
    /// The node reaches no active controller.
    NoController,
    /// The controller has fenced the broker.
    Fenced,
    /// The broker is demoted, so its partitions cannot spare another one.
    Demoted,
    /// Writes to one of its directories wait, and none completes.
    Stalled,
    /// The broker was unregistered, or another process took its ID. Only a restart registers it again.
    Unregistered,
}

/// Tracks the status of a node.
#[derive(Debug)]
pub struct Readiness {
    /// The broker's ID and epoch. `None` on a dedicated controller.
    broker: Option<(BrokerId, i64)>,
    /// Stays set when an ISR shrinks later: that can be the leader's fault, and readiness would flap under load.
    has_caught_up: bool,
    controller_lost_at: Option<TimestampMs>,
}

impl Readiness {
    /// Starts tracking a node whose metadata includes its own registration.
    pub const fn new(broker: Option<(BrokerId, i64)>) -> Readiness {
        Readiness { broker, has_caught_up: false, controller_lost_at: None }
    }

    /// Returns the current status.
    pub fn poll(&mut self, image: &MetadataImage, has_controller: bool, now: TimestampMs) -> NodeStatus {
        self.controller_lost_at = (!has_controller).then(|| self.controller_lost_at.unwrap_or(now));
        if self.controller_lost_at.is_some_and(|at| now - at >= FAILOVER_MS) {
            self.has_caught_up = false;
            return NodeStatus::NoController;
        }
        let Some((id, epoch)) = self.broker else { return NodeStatus::Ready };
        let Some(broker) = image.broker(id).filter(|broker| broker.epoch == epoch) else {
            return NodeStatus::Unregistered;
        };
        if broker.fenced {
            self.has_caught_up = false;
            return NodeStatus::Fenced;
        }
        if broker.demotion.is_some() {
            self.has_caught_up = false;
            return NodeStatus::Demoted;
        }
        if !self.has_caught_up {
            let partitions = image.topics().flat_map(|topic| topic.partitions.iter());
            let replicas = partitions.filter(|partition| must_rejoin_isr(partition, id)).count();
            if replicas > 0 {
                return NodeStatus::CatchingUp { replicas };
            }
            self.has_caught_up = true;
        }
        NodeStatus::Ready
    }
}

/// A partition without a leader may need a node that starts only once this one is ready. A replica that a reassignment
/// adds can be throttled for hours, and its partition does not rely on it yet.
fn must_rejoin_isr(partition: &PartitionImage, id: BrokerId) -> bool {
    partition.has_replica(id)
        && !partition.isr.contains(&id)
        && partition.leader != BrokerId::NONE
        && !partition.adding().contains(&id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::{DemotionCause, MetadataChanges};
    use logbus_model::Uuid;
    use logbus_wire::records::metadata::{
        BrokerDemotion, BrokerRegistrationChangeRecord, MetadataRecord, PartitionRecord, RegisterBrokerRecord,
        TopicRecord,
    };

    /// Returns an image with broker 1 in epoch 7, and one partition on brokers 1 and 2.
    fn image(fenced: bool, leader: i32, isr: &[i32], adding: &[i32]) -> MetadataImage {
        let topic_id = Uuid(1000);
        let isr = isr.to_vec();
        let adding_replicas = adding.to_vec();
        let records: [MetadataRecord; 3] = [
            RegisterBrokerRecord { broker_id: 1, broker_epoch: 7, fenced, ..Default::default() }.into(),
            TopicRecord { name: "t".into(), topic_id }.into(),
            PartitionRecord {
                topic_id,
                partition_id: 0,
                replicas: vec![1, 2],
                leader,
                isr,
                adding_replicas,
                ..Default::default()
            }
            .into(),
        ];
        let mut image = MetadataImage::default();
        for record in &records {
            image.apply(record, &mut MetadataChanges::default()).unwrap();
        }
        image
    }

    #[test]
    fn a_broker_waits_for_the_isr_after_its_start_and_after_being_fenced() {
        let mut readiness = Readiness::new(Some((BrokerId(1), 7)));
        let mut poll = |fenced, isr: &[i32]| readiness.poll(&image(fenced, 2, isr, &[]), true, TimestampMs(0));
        assert_eq!(poll(false, &[2]), NodeStatus::CatchingUp { replicas: 1 });
        assert_eq!(poll(false, &[2, 1]), NodeStatus::Ready);
        assert_eq!(poll(false, &[2]), NodeStatus::Ready);
        assert_eq!(poll(true, &[2]), NodeStatus::Fenced);
        assert_eq!(poll(false, &[2]), NodeStatus::CatchingUp { replicas: 1 });
    }

    #[test]
    fn a_demoted_broker_is_ready_again_once_it_has_rejoined_the_isr() {
        let mut readiness = Readiness::new(Some((BrokerId(1), 7)));
        let mut poll = |image: &MetadataImage| readiness.poll(image, true, TimestampMs(0));
        let demotion = Some(BrokerDemotion { cause: DemotionCause::SlowDisk.code(), ..Default::default() });
        let record = BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 7, demotion, ..Default::default() };
        let mut demoted = image(false, 2, &[2], &[]);
        demoted.apply(&record.into(), &mut MetadataChanges::default()).unwrap();

        assert_eq!(poll(&image(false, 2, &[2, 1], &[])), NodeStatus::Ready);
        assert_eq!(poll(&demoted), NodeStatus::Demoted);
        assert_eq!(poll(&image(false, 2, &[2], &[])), NodeStatus::CatchingUp { replicas: 1 });
    }

    #[test]
    fn leaderless_partitions_and_reassignments_do_not_delay_readiness() {
        for image in [image(false, -1, &[2], &[]), image(false, 2, &[2], &[1])] {
            assert_eq!(Readiness::new(Some((BrokerId(1), 7))).poll(&image, true, TimestampMs(0)), NodeStatus::Ready);
        }
    }

    #[test]
    fn a_lost_quorum_is_reported_but_a_failover_is_not() {
        let mut readiness = Readiness::new(None);
        let image = MetadataImage::default();
        for (has_controller, now) in [(false, 0), (false, 4_999), (true, 5_000), (false, 6_000)] {
            assert_eq!(readiness.poll(&image, has_controller, TimestampMs(now)), NodeStatus::Ready);
        }
        assert_eq!(readiness.poll(&image, false, TimestampMs(11_000)), NodeStatus::NoController);
    }

    #[test]
    fn a_broker_whose_registration_was_replaced_cannot_recover() {
        let status = Readiness::new(Some((BrokerId(1), 3))).poll(&image(false, 1, &[1], &[]), true, TimestampMs(0));
        assert_eq!(status, NodeStatus::Unregistered);
    }
}
