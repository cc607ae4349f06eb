//! Runs the controller of a very large cluster through its largest events, to measure what they cost.
//!
//! Each request takes the controller's whole path: the decision, the uncommitted image, encoding, and loading the
//! committed records. Brokers respond at once, and there are no faults in the network or the quorum.

mod controller;

use std::collections::BTreeMap;

use self::controller::Controller;
pub use self::controller::{Clock, Cost};
use logbus_model::{BrokerId, TimestampMs, Uuid};
use logbus_state::controller::{
    Decision, ElectionScan, Refusal, alter_partition, broker_heartbeat, create_topics, fence_broker, register_broker,
};
use logbus_state::metadata::{MetadataImage, SUPPORTED_FEATURES};
use logbus_wire::messages::alter_partition::{
    AlterPartitionRequest, AlterPartitionRequestPartitionData, AlterPartitionRequestTopicData,
};
use logbus_wire::messages::broker_heartbeat::BrokerHeartbeatRequest;
use logbus_wire::messages::broker_registration::{BrokerRegistrationRequest, Feature};
use logbus_wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};

const CLUSTER_ID: &str = "scale";
const RACKS: i32 = 3;
const PARTITIONS_PER_TOPIC: i32 = 50;
/// Sessions expire only when a phase says so, so the time never advances.
const NOW: TimestampMs = TimestampMs(0);

/// An event that involves much of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The brokers register, and the topics are created with three replicas.
    Create,
    /// A new controller loads a snapshot, and hears from every broker.
    Failover,
    /// One broker is fenced.
    BrokerFailure,
    /// The other brokers of its rack are fenced.
    RackLoss,
    /// The rack returns, and rejoins the ISRs.
    RackReturn,
    /// Every broker shuts down cleanly and returns, one at a time.
    RollingRestart,
    /// All brokers are fenced, and then all start.
    ColdStart,
}

impl Phase {
    /// All phases, in the order in which they must run.
    pub const ALL: [Phase; 7] = [
        Phase::Create,
        Phase::Failover,
        Phase::BrokerFailure,
        Phase::RackLoss,
        Phase::RackReturn,
        Phase::RollingRestart,
        Phase::ColdStart,
    ];

    /// Returns the name for reports.
    pub const fn name(self) -> &'static str {
        match self {
            Phase::Create => "create topics",
            Phase::Failover => "controller failover",
            Phase::BrokerFailure => "broker failure",
            Phase::RackLoss => "rack loss",
            Phase::RackReturn => "rack return",
            Phase::RollingRestart => "rolling restart",
            Phase::ColdStart => "full restart",
        }
    }
}

/// A controller and its simulated brokers, in three racks.
pub struct LargeCluster {
    controller: Controller,
    brokers: i32,
    partitions: i32,
    last_id: u128,
}

impl LargeCluster {
    /// Creates a cluster that has only a controller.
    pub fn new(brokers: i32, partitions: i32, clock: Clock) -> LargeCluster {
        LargeCluster { controller: Controller::new(clock), brokers, partitions, last_id: 1 << 64 }
    }

    /// Returns the committed metadata.
    pub fn image(&self) -> &MetadataImage {
        self.controller.image()
    }

    /// Runs a phase, and returns the controller's share of its cost.
    ///
    /// # Errors
    /// A description, if the controller rejects a request or the partitions end up in the wrong state.
    pub fn run(&mut self, phase: Phase) -> Result<Cost, String> {
        let all: Vec<BrokerId> = (0..self.brokers).map(BrokerId).collect();
        let rack: Vec<BrokerId> = all.iter().copied().step_by(RACKS as usize).collect();
        match phase {
            Phase::Create => {
                self.controller.bootstrap()?;
                self.start(&all)?;
                self.create_topics()?;
            }
            Phase::Failover => {
                self.controller.fail_over()?;
                all.iter().try_for_each(|id| self.heartbeat(*id, false).map(drop))?;
            }
            Phase::BrokerFailure => self.fence(&rack[..1])?,
            Phase::RackLoss => self.fence(&rack[1..])?,
            Phase::RackReturn => self.start(&rack)?,
            Phase::RollingRestart => {
                for id in &all {
                    self.shut_down(*id, &all)?;
                    self.start(&[*id])?;
                }
            }
            Phase::ColdStart => {
                self.fence(&all)?;
                self.start(&all)?;
            }
        }
        let is_degraded = matches!(phase, Phase::BrokerFailure | Phase::RackLoss);
        let mut scan = ElectionScan::default();
        while !is_degraded && self.controller.execute(&mut |ctx, _, _| Ok(scan.preferred(ctx)))? {}
        self.check(is_degraded).map_err(|problem| format!("after {}, {problem}", phase.name()))?;
        Ok(self.controller.take_cost())
    }

    /// Checks that each ISR has exactly the active replicas, and that the best of them leads.
    fn check(&self, is_degraded: bool) -> Result<(), String> {
        let image = self.image();
        for (topic, (index, partition)) in image.topics().flat_map(|topic| topic.iter().map(move |each| (topic, each)))
        {
            let is_right = partition.replicas.iter().all(|id| partition.isr.contains(id) == image.is_active(*id))
                && partition.isr.contains(&partition.leader)
                && (is_degraded || partition.replicas.first() == Some(&partition.leader));
            if !is_right {
                return Err(format!("{}-{index} is {partition:?}", topic.name));
            }
        }
        Ok(())
    }

    fn create_topics(&mut self) -> Result<(), String> {
        for first in (0..self.partitions).step_by(PARTITIONS_PER_TOPIC as usize) {
            let num_partitions = PARTITIONS_PER_TOPIC.min(self.partitions - first);
            let topic = CreatableTopic {
                name: format!("topic-{first}"),
                num_partitions,
                replication_factor: 3,
                ..Default::default()
            };
            let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
            let id = self.new_id();
            // Consecutive seeds would give similar placements.
            let seed = (id.0 as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            let response =
                self.controller.execute(&mut |ctx, _, _| Ok(create_topics(ctx, &request, &mut || id, seed)))?;
            response.topics.into_iter().find_map(|topic| topic.error_message).map_or(Ok(()), Err)?;
        }
        Ok(())
    }

    fn new_id(&mut self) -> Uuid {
        self.last_id += 1;
        Uuid(self.last_id)
    }

    fn epoch(&self, id: BrokerId) -> i64 {
        self.image().broker(id).map_or(-1, |broker| broker.epoch)
    }

    fn fence(&mut self, brokers: &[BrokerId]) -> Result<(), String> {
        brokers.iter().try_for_each(|id| {
            self.controller.execute(&mut |ctx, sessions, _| {
                sessions.remove(*id);
                Ok(fence_broker(ctx, *id))
            })
        })
    }

    /// Starts brokers that have all their records, and lets their replicas rejoin the ISRs.
    fn start(&mut self, brokers: &[BrokerId]) -> Result<(), String> {
        for &id in brokers {
            let feature = |range: &logbus_state::metadata::FeatureRange| Feature {
                name: range.name.into(),
                min_supported_version: range.min,
                max_supported_version: range.max,
            };
            let request = BrokerRegistrationRequest {
                broker_id: id.get(),
                cluster_id: CLUSTER_ID.into(),
                incarnation_id: self.new_id(),
                features: SUPPORTED_FEATURES.iter().map(feature).collect(),
                rack: Some(format!("rack-{}", id.get() % RACKS)),
                log_dirs: vec![Uuid(1_000 + id.get().unsigned_abs() as u128)],
                previous_broker_epoch: self.epoch(id),
                ..Default::default()
            };
            self.controller.execute(&mut |ctx, sessions, next_offset| {
                sessions.remove(id);
                register_broker(ctx, sessions, CLUSTER_ID, &request, next_offset, NOW)
            })?;
            self.heartbeat(id, false)?;
        }
        brokers.iter().try_for_each(|id| self.rejoin(*id))
    }

    /// Sends a heartbeat, and returns whether the broker may shut down.
    fn heartbeat(&mut self, id: BrokerId, want_shut_down: bool) -> Result<bool, String> {
        let request = BrokerHeartbeatRequest {
            broker_id: id.get(),
            broker_epoch: self.epoch(id),
            current_metadata_offset: self.image().offset().get(),
            want_shut_down,
            ..Default::default()
        };
        let reply =
            self.controller.execute(&mut |ctx, sessions, end| broker_heartbeat(ctx, sessions, &request, end, NOW))?;
        Ok(reply.should_shut_down)
    }

    fn shut_down(&mut self, id: BrokerId, all: &[BrokerId]) -> Result<(), String> {
        if self.heartbeat(id, true)? {
            return Ok(());
        }
        // The broker may stop once all others report that they know the new leaders.
        all.iter().filter(|other| **other != id).try_for_each(|other| self.heartbeat(*other, false).map(drop))?;
        if self.heartbeat(id, true)? { Ok(()) } else { Err(format!("broker {id} was not allowed to shut down")) }
    }

    /// Has each leader add a broker to its ISRs, with one request.
    fn rejoin(&mut self, id: BrokerId) -> Result<(), String> {
        let mut by_leader: BTreeMap<BrokerId, Vec<AlterPartitionRequestTopicData>> = BTreeMap::new();
        for (topic, partitions) in self.image().partitions_on(id) {
            for (partition_index, partition) in partitions.filter(|(_, partition)| !partition.isr.contains(&id)) {
                let change = AlterPartitionRequestPartitionData {
                    partition_index,
                    leader_epoch: partition.leader_epoch.get(),
                    partition_epoch: partition.partition_epoch,
                    new_isr: partition.isr.iter().chain([&id]).map(|member| member.get()).collect(),
                    ..Default::default()
                };
                let topic = AlterPartitionRequestTopicData { topic_id: topic.id, partitions: vec![change] };
                by_leader.entry(partition.leader).or_default().push(topic);
            }
        }
        by_leader.into_iter().try_for_each(|(leader, topics)| {
            let request = AlterPartitionRequest { broker_id: leader.get(), broker_epoch: self.epoch(leader), topics };
            self.controller
                .execute(&mut |ctx, _, _| -> Result<Decision<_>, Refusal> { alter_partition(ctx, &request) })
                .map(drop)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_cluster_recovers_from_every_phase_with_one_record_for_each_affected_partition() {
        let mut cluster = LargeCluster::new(9, 120, Box::new(|| Duration::ZERO));
        let costs = Phase::ALL.map(|phase| cluster.run(phase).unwrap());
        // Each partition has one replica in the rack, and each of its three brokers has a record of its own.
        assert_eq!(costs[2].records + costs[3].records, 120 + 3);
    }
}
