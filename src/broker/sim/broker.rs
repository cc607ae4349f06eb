//! A simulated broker: the real partition and replication state machines over simulated logs, driven the way the
//! broker's runtime drives them.
//!
//! `lifecycle` communicates with the controller, `serve` handles requests from clients and followers, and `follow`
//! fetches from leaders. `log_dirs` assigns replicas to directories and handles their failure. `tiering` copies and
//! deletes remote segments, and `remote_reads` reads them.

mod follow;
mod lifecycle;
mod log_dirs;
mod lost_logs;
mod remote_reads;
mod replica;
mod serve;
mod tiering;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::context::Ctx;
use super::controller::TopicPlan;
use super::log::SimLog;
use super::message::{Addr, FetchPartition, Message, PartIndex, Topology, broker_id};
use super::rng::Rng;
use super::time::{LAG_MAX_MS, Micros};
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, Offset};
use logbus_state::metadata::{MetadataChanges, MetadataImage, MetadataLoader};
use logbus_state::partition::{IsrRules, ReplicaEligibility};
use logbus_state::replication::AlterQueue;
pub use remote_reads::LeaderLog;
pub(crate) use replica::Replica;
pub(crate) use serve::read_late;

/// The broker state that survives a restart.
#[derive(Debug)]
pub(crate) struct BrokerDisk {
    /// Logs by partition.
    logs: Vec<SimLog>,
    /// The high watermark checkpoint.
    high_watermarks: Vec<Offset>,
    /// The local copy of the metadata log, kept as an image.
    loader: MetadataLoader,
    /// The broker epoch recorded by a clean shutdown.
    clean_epoch: Option<i64>,
    /// The partitions whose directory had failed when the broker stopped.
    offline: Vec<PartIndex>,
    /// The partitions whose log has vanished, although the checkpoint shows committed records.
    missing_logs: BTreeSet<PartIndex>,
    /// How often the disk was replaced.
    generation: u32,
    /// The checkpoint of synced replicas, each with a broker epoch.
    synced: BTreeMap<PartIndex, i64>,
    /// What a replay of the local metadata log would show about [`Broker::left_without_leader`].
    left_without_leader: BTreeMap<PartIndex, LeaderEpoch>,
}

impl BrokerDisk {
    /// Creates an empty disk.
    pub fn new(partitions: usize) -> BrokerDisk {
        BrokerDisk {
            logs: vec![SimLog::default(); partitions],
            high_watermarks: vec![Offset::ZERO; partitions],
            loader: MetadataLoader::default(),
            clean_epoch: None,
            offline: Vec::new(),
            missing_logs: BTreeSet::new(),
            generation: 0,
            synced: BTreeMap::new(),
            left_without_leader: BTreeMap::new(),
        }
    }

    /// Drops some of the unsynced batches and returns how many were lost.
    pub fn lose_power(&mut self, rng: &mut Rng) -> usize {
        self.logs.iter_mut().map(|log| log.lose_power(rng)).sum()
    }

    /// Drops some of the unsynced batches in a failed directory, and returns how many were lost.
    pub fn lose_failed_writes(&mut self, rng: &mut Rng) -> usize {
        self.offline.drain(..).map(|part| self.logs[part].lose_power(rng)).sum()
    }

    /// Returns the number of batches in all logs.
    pub fn batches(&self) -> usize {
        self.logs.iter().map(|log| log.batches().len()).sum()
    }

    /// Returns the start and end offset of each partition's log.
    pub fn bounds(&self) -> impl Iterator<Item = (Offset, Offset)> {
        self.logs.iter().map(|log| (log.start(), log.end()))
    }

    /// Resets the offsets of empty logs, for an injected bug.
    pub fn reset_empty_logs(&mut self) {
        self.logs.iter_mut().for_each(SimLog::reset_if_empty);
    }

    /// Records a clean shutdown that did not happen, for an injected bug.
    pub const fn claim_clean(&mut self, epoch: i64) {
        self.clean_epoch = Some(epoch);
    }
}

/// An in-flight request.
#[derive(Clone, Copy, Debug)]
struct InFlight {
    id: u64,
    deadline: Micros,
    /// The controller that was assumed to be active when the request was sent.
    controller: usize,
}

/// A follower's fetch that is waiting for new data.
#[derive(Debug)]
struct DelayedFetch {
    from: Addr,
    id: u64,
    follower: BrokerId,
    wants: Vec<FetchPartition>,
    deadline: Micros,
}

pub(crate) struct Broker {
    me: Addr,
    index: usize,
    id: BrokerId,
    topology: Topology,
    rules: IsrRules,
    incarnation: u64,
    /// The broker epoch; -1 until the broker is registered.
    epoch: i64,
    previous_epoch: i64,
    stopping: bool,
    may_stop: bool,
    /// Whether an operator restarts it once its registration is gone. A running broker does not register again.
    restarts_when_unregistered: bool,
    loader: MetadataLoader,
    image: Arc<MetadataImage>,
    /// Whether the broker has seen its own registration and opened its partitions.
    opened: bool,
    /// The changes that it has replayed until then.
    replayed: MetadataChanges,
    replicas: Vec<Replica>,
    /// In-flight fetches, by leader index.
    fetching: Vec<Option<InFlight>>,
    alter: AlterQueue,
    alter_request: Option<InFlight>,
    assign_request: Option<InFlight>,
    failed_dir: Option<log_dirs::FailedDir>,
    /// The partitions whose log has vanished, although the checkpoint shows committed records.
    missing_logs: BTreeSet<PartIndex>,
    /// How often the disk was replaced.
    disk_generation: u32,
    /// Whether every append is synced.
    is_synced: bool,
    /// The checkpoint of synced replicas, each with a broker epoch.
    synced: BTreeMap<PartIndex, i64>,
    /// The leader epoch in which each replica last left the ISR or the ELR of a partition without a leader.
    left_without_leader: BTreeMap<PartIndex, LeaderEpoch>,
    /// Index of the controller that is assumed to be active.
    controller: usize,
    registration_request: Option<InFlight>,
    heartbeat_request: Option<InFlight>,
    metadata_request: Option<InFlight>,
    heartbeat_at: Micros,
    shrink_at: Micros,
    checkpoint_at: Micros,
    checkpoint: Vec<Offset>,
    delayed_fetches: Vec<DelayedFetch>,
    remote_metadata: tiering::MetadataReader,
    requests: u64,
}

impl Broker {
    /// Starts a broker on a disk.
    pub fn new(index: usize, topology: Topology, topic: TopicPlan, incarnation: u64, disk: BrokerDisk) -> Broker {
        let replicas = disk.logs.into_iter().enumerate().map(|(part, log)| Replica::new(part, log)).collect();
        Broker {
            me: Addr::Broker(index),
            index,
            id: broker_id(index),
            topology,
            rules: IsrRules { min_insync: topic.min_insync, max_lag_ms: LAG_MAX_MS },
            incarnation,
            epoch: -1,
            previous_epoch: disk.clean_epoch.unwrap_or(-1),
            stopping: false,
            may_stop: false,
            restarts_when_unregistered: false,
            loader: disk.loader,
            image: Arc::default(),
            opened: false,
            replayed: MetadataChanges::default(),
            replicas,
            fetching: vec![None; topology.brokers],
            alter: AlterQueue::default(),
            alter_request: None,
            assign_request: None,
            failed_dir: None,
            missing_logs: disk.missing_logs,
            disk_generation: disk.generation,
            is_synced: topic.is_synced,
            synced: disk.synced,
            left_without_leader: disk.left_without_leader,
            controller: index % topology.controllers,
            registration_request: None,
            heartbeat_request: None,
            metadata_request: None,
            heartbeat_at: 0,
            shrink_at: 0,
            checkpoint_at: 0,
            checkpoint: disk.high_watermarks,
            delayed_fetches: Vec::new(),
            remote_metadata: tiering::MetadataReader::default(),
            // Each incarnation uses different request ids, so that late responses to an earlier one are ignored.
            requests: incarnation << 32,
        }
    }

    /// Stops the process. With `clean`, syncs the logs and records a clean shutdown.
    pub fn stopped(mut self, clean: bool) -> BrokerDisk {
        // A replica counts towards the high watermark in the event that appends, so its sync is part of that event.
        if clean || self.is_synced {
            self.sync();
        }
        if clean {
            self.write_checkpoint();
        }
        self.synced.retain(|part, _| !self.replicas[*part].is_offline());

        BrokerDisk {
            offline: self.replicas.iter().filter(|replica| replica.is_offline()).map(|replica| replica.part).collect(),
            logs: self.replicas.into_iter().map(Replica::into_log).collect(),
            high_watermarks: self.checkpoint,
            loader: self.loader,
            missing_logs: self.missing_logs,
            generation: self.disk_generation,
            synced: self.synced,
            left_without_leader: self.left_without_leader,
            // A shutdown is clean only if every directory records it.
            clean_epoch: (clean && self.failed_dir.is_none()).then_some(self.epoch),
        }
    }

    /// Deletes all committed records of a partition, as retention would.
    pub fn expire(&mut self, part: PartIndex) {
        self.replicas[part].expire();
    }

    /// Requests a controlled shutdown.
    pub const fn stop(&mut self) {
        self.stopping = true;
    }

    /// Makes the broker stop, to be started again, once it sees that it was unregistered.
    pub const fn restart_when_unregistered(&mut self) {
        self.restarts_when_unregistered = true;
    }

    /// Whether a controlled shutdown is done, or the broker was unregistered.
    pub fn may_stop(&self) -> bool {
        let is_unregistered = || {
            let has_read_registration = (0..=self.image.offset().get()).contains(&self.epoch);
            has_read_registration && self.image.broker(self.id).is_none_or(|broker| broker.epoch != self.epoch)
        };
        self.may_stop || (self.restarts_when_unregistered && is_unregistered())
    }

    /// Returns the `min.insync.replicas` in effect.
    pub const fn min_isr(&self) -> usize {
        self.rules.min_insync
    }

    /// Returns the broker epoch, or -1 until the broker is registered.
    pub const fn epoch(&self) -> i64 {
        self.epoch
    }

    /// Returns the replicas, by partition.
    pub fn replicas(&self) -> &[Replica] {
        &self.replicas
    }

    /// Syncs all logs to disk.
    pub fn sync(&mut self) {
        self.replicas.iter_mut().for_each(Replica::sync);
    }

    fn write_checkpoint(&mut self) {
        for (slot, replica) in self.checkpoint.iter_mut().zip(&self.replicas) {
            *slot = replica.high_watermark().unwrap_or(*slot);
        }
    }

    /// Allocates a request id with a deadline.
    const fn start_request(&mut self, until: Micros) -> InFlight {
        self.requests += 1;
        InFlight { id: self.requests, deadline: until, controller: self.controller }
    }

    /// Every second broker ignores log directories here, as Kafka's leaders do, which tests the controller's own check.
    fn eligibility(&self, id: BrokerId, part: PartIndex) -> ReplicaEligibility {
        let replica = ReplicaEligibility::of_replica(&self.image, id, Broker::key(part));
        if self.index.is_multiple_of(2) {
            ReplicaEligibility { demoted: replica.demoted, ..ReplicaEligibility::of_broker(&self.image, id) }
        } else {
            replica
        }
    }

    /// Handles a message.
    pub fn receive(&mut self, from: Addr, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Registered { id, result } => self.handle_registration_response(from, id, result, ctx),
            Message::HeartbeatResponse { id, result } => self.handle_heartbeat_response(from, id, result, ctx),
            Message::MetadataFetched { id, from, entries, leader } => {
                self.handle_metadata_response(id, from, entries, leader, ctx)
            }
            Message::Altered { id, result } => self.handle_alter_response(from, id, result, ctx),
            Message::DirsAssigned { id, error } => self.handle_assign_response(from, id, error),
            Message::Produce { id, part, batch } => self.produce(from, id, part, batch, ctx),
            Message::Fetch { id, part, offset, epoch, max } => {
                let result = self.consumer_fetch(part, offset, epoch, max, ctx);
                if result == Err(ErrorCode::OffsetOutOfRange) {
                    ctx.oracle.check_out_of_range(part, offset, self.replicas[part].log.start());
                }
                ctx.send(self.me, from, Message::Fetched { id, part, result });
            }
            // The leaders are unknown until the logs are open.
            Message::Metadata { .. } if !self.opened => {}
            Message::Metadata { id } => {
                let leaders = self.leaders();
                ctx.send(self.me, from, Message::MetadataResponse { id, leaders });
            }
            Message::ReplicaFetch { id, follower, broker_epoch, wants } => {
                self.replica_fetch(from, id, follower, broker_epoch, wants, ctx);
            }
            Message::ReplicaFetched { id, got } => self.handle_fetch_response(from, id, got, ctx),
            Message::ListOffsets { id, part, epoch, end } => {
                let result = match from {
                    Addr::Client(_) if end => self.readable_end(part, epoch, ctx.bug),
                    Addr::Broker(_) if !end && ctx.bug.starts_over_at_local_start() => {
                        self.locate(part, epoch, end).map(|_| self.replicas[part].log.local_start())
                    }
                    _ => self.locate(part, epoch, end),
                };
                ctx.send(self.me, from, Message::ListOffsetsResponse { id, part, epoch, result });
            }
            Message::ListOffsetsResponse { id, part, epoch, result } => {
                self.handle_offset_response(id, part, epoch, result, ctx)
            }
            Message::DescribeLog { id, part, epoch } => {
                let log = self.describe_log(part, epoch, ctx);
                ctx.send(self.me, from, Message::LogDescribed { id, part, log });
            }
            Message::LogDescribed { id, part, log } => self.start_from_bucket(id, part, log, ctx),
            _ => {}
        }
    }

    /// Runs periodic work. Call it every [`super::time::BROKER_TICK`].
    pub fn tick(&mut self, ctx: &mut Ctx<'_>) {
        self.poll_controller(ctx);
        self.checkpoint_synced_replicas();
        self.assign_dirs(ctx);
        self.expire_delayed_fetches(ctx);
        self.shrink_isrs(ctx);
        self.shrink_demoted(ctx);
        self.propose(ctx);
        for leader in 0..self.fetching.len() {
            self.fetch_from(leader, ctx);
        }
        if ctx.remote.rules.is_enabled {
            self.run_tiering(ctx);
        }
        if ctx.now >= self.checkpoint_at {
            self.checkpoint_at = ctx.now + super::time::CHECKPOINT;
            self.write_checkpoint();
        }
    }

    /// Returns whether every partition that this broker leads is fully in sync, and all its other replicas are
    /// following.
    pub fn is_settled(&self) -> bool {
        self.opened
            && self.failed_dir.is_none()
            && self.alter_request.is_none()
            && self.replicas.iter().all(Replica::is_settled)
    }

    fn key(part: PartIndex) -> logbus_state::replication::ReplicaKey {
        (super::controller::TOPIC_ID, part as i32)
    }
}
