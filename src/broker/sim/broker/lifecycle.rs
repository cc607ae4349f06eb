//! A broker's requests to the controller: registration, heartbeats, metadata fetches and ISR changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::super::context::Ctx;
use super::super::controller::{TOPIC, topic_config};
use super::super::message::{Addr, Message, PartIndex};
use super::super::raft::Entry;
use super::super::time::{BROKER_HEARTBEAT, LAG_MAX_MS, MS, REQUEST_TIMEOUT};
use super::{Broker, Replica};
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, Offset};
use logbus_state::controller::{HeartbeatReply, log_info, needs_log_info};
use logbus_state::metadata::{LocalChange, MetadataChanges, MetadataImage, MetadataUpdate};
use logbus_state::partition::{AlterOutcome, IsrProposal};
use logbus_wire::messages::alter_partition::{
    AlterPartitionRequest, AlterPartitionRequestPartitionData, AlterPartitionRequestTopicData, AlterPartitionResponse,
    BrokerState,
};
use logbus_wire::messages::replica_log_info::ReplicaLogInfo;

impl Broker {
    /// Registers, sends heartbeats and fetches the metadata log.
    pub(super) fn poll_controller(&mut self, ctx: &mut Ctx<'_>) {
        // A timeout of an earlier controller must not make the broker leave the one that it has found since.
        let requests = [self.registration_request, self.heartbeat_request, self.metadata_request, self.alter_request];
        if requests.iter().flatten().any(|request| request.deadline <= ctx.now && request.controller == self.controller)
        {
            self.controller = (self.controller + 1) % self.topology.controllers;
        }
        if self.alter_request.take_if(|request| request.deadline <= ctx.now).is_some() {
            self.alter.failed(ctx.wall);
        }
        for request in [&mut self.registration_request, &mut self.heartbeat_request, &mut self.metadata_request] {
            request.take_if(|request| request.deadline <= ctx.now);
        }
        if self.metadata_request.is_none() {
            let request = self.start_request(ctx.now + REQUEST_TIMEOUT);
            self.metadata_request = Some(request);
            let from = (self.loader.last().offset.get() + 1) as usize;
            self.send_to_controller(Message::MetadataFetch { id: request.id, from }, ctx);
        }
        if self.epoch < 0 {
            if self.registration_request.is_none() {
                let request = self.start_request(ctx.now + REQUEST_TIMEOUT);
                self.registration_request = Some(request);
                let broker = self.id;
                let incarnation = self.incarnation;
                let previous_epoch = self.previous_epoch;
                let log_dirs = self.directory_ids();
                let register = Message::Register { id: request.id, broker, incarnation, previous_epoch, log_dirs };
                self.send_to_controller(register, ctx);
            }
        } else if self.opened && self.heartbeat_request.is_none() && ctx.now >= self.heartbeat_at {
            let request = self.start_request(ctx.now + REQUEST_TIMEOUT);
            self.heartbeat_request = Some(request);
            self.heartbeat_at = ctx.now + BROKER_HEARTBEAT;
            let broker = self.id;
            let epoch = self.epoch;
            let want_shut_down = self.stopping;
            let offset = self.image.offset();
            let offline_dir = self.offline_dir().filter(|_| !ctx.bug.hides_disk_failures());
            let logs = self.log_infos();
            let heartbeat = Message::Heartbeat {
                id: request.id,
                broker,
                epoch,
                offset,
                want_shut_down,
                offline_dir,
                logs,
                delays: None,
            };
            self.send_to_controller(heartbeat, ctx);
        }
    }

    /// Describes the logs that unclean recovery needs.
    fn log_infos(&self) -> Vec<ReplicaLogInfo> {
        let describe = |replica: &Replica| {
            let (topic_id, partition) = Broker::key(replica.part);
            let state = self.image.topic_by_id(topic_id)?.partition(partition)?;
            let is_offline = replica.is_offline() || self.missing_logs.contains(&replica.part);
            let error = if is_offline { ErrorCode::KafkaStorageError } else { ErrorCode::None };
            let was_in_sync = self.left_without_leader.get(&replica.part) == Some(&state.leader_epoch);
            (state.has_replica(self.id) && needs_log_info(state, self.id)).then(|| ReplicaLogInfo {
                topic_id,
                partition,
                partition_epoch: state.partition_epoch,
                error_code: error.code(),
                is_complete: was_in_sync && self.synced.contains_key(&replica.part),
                ..log_info(replica.log.end(), replica.log.epochs())
            })
        };
        self.replicas.iter().filter_map(describe).collect()
    }

    /// Renews the entries of the synced replicas, and adds those whose partitions have a leader.
    pub(super) fn checkpoint_synced_replicas(&mut self) {
        if !self.opened || !self.is_synced {
            return;
        }
        for replica in &self.replicas {
            let has_leader = replica.state.as_ref().is_some_and(|state| state.assignment().leader != BrokerId::NONE);
            if has_leader || self.synced.contains_key(&replica.part) {
                self.synced.insert(replica.part, self.epoch);
            }
        }
    }

    pub(super) fn send_to_controller(&self, message: Message, ctx: &mut Ctx<'_>) {
        ctx.send(self.me, Addr::Controller(self.controller), message);
    }

    /// Switches to the next controller after a NOT_CONTROLLER error.
    pub(super) fn handle_controller_error(&mut self, from: Addr, code: ErrorCode) {
        if code == ErrorCode::NotController && from == Addr::Controller(self.controller) {
            self.controller = (self.controller + 1) % self.topology.controllers;
        }
    }

    pub(super) fn handle_registration_response(
        &mut self,
        from: Addr,
        id: u64,
        result: Result<i64, ErrorCode>,
        ctx: &mut Ctx<'_>,
    ) {
        if self.registration_request.take_if(|request| request.id == id).is_none() {
            return;
        }
        match result {
            Ok(epoch) => {
                self.epoch = epoch;
                self.open(ctx);
            }
            Err(code) => self.handle_controller_error(from, code),
        }
    }

    pub(super) fn handle_heartbeat_response(
        &mut self,
        from: Addr,
        id: u64,
        result: Result<HeartbeatReply, ErrorCode>,
        ctx: &mut Ctx<'_>,
    ) {
        if self.heartbeat_request.take_if(|request| request.id == id).is_none() {
            return;
        }
        match result {
            Ok(response) => {
                self.may_stop |= self.stopping && response.should_shut_down;
                if response.fenced && !self.stopping {
                    // The broker can be unfenced as soon as it has caught up, so do not wait a whole interval.
                    self.heartbeat_at = ctx.now + 50 * MS;
                }
            }
            Err(code) => self.handle_controller_error(from, code),
        }
    }

    /// Applies records from the metadata log.
    pub(super) fn handle_metadata_response(
        &mut self,
        id: u64,
        from: usize,
        entries: Option<Vec<Entry>>,
        leader: Option<usize>,
        ctx: &mut Ctx<'_>,
    ) {
        if self.metadata_request.take_if(|request| request.id == id).is_none() {
            return;
        }
        if let Some(leader) = leader {
            self.controller = leader;
        }
        let Some(entries) = entries else {
            if leader.is_none() {
                self.controller = (self.controller + 1) % self.topology.controllers;
            }
            return;
        };
        for (at, entry) in (from..).zip(&entries) {
            let offset = Offset(at as i64);
            let epoch = LeaderEpoch(entry.term as i32);
            if offset != self.loader.last().offset.next() {
                continue;
            }
            let loaded = match &entry.record {
                Some(record) => self.loader.load(offset, epoch, record),
                None => {
                    self.loader.skip(offset, epoch);
                    Ok(())
                }
            };
            if let Err(error) = loaded {
                ctx.oracle
                    .report_violation("metadata", format!("broker {} cannot load the metadata: {error}", self.id));
                return;
            }
        }
        if let Some(update) = self.loader.publish() {
            self.image = Arc::clone(&update.new);
            if self.opened {
                self.apply_changes(&update, ctx);
            } else {
                self.replayed.merge(update.changes);
                self.open(ctx);
            }
        }
        let request = self.start_request(ctx.now + REQUEST_TIMEOUT);
        self.metadata_request = Some(request);
        let from = (self.loader.last().offset.get() + 1) as usize;
        self.send_to_controller(Message::MetadataFetch { id: request.id, from }, ctx);
    }

    /// Opens the partitions once the metadata includes this incarnation's registration. Earlier metadata is stale.
    fn open(&mut self, ctx: &mut Ctx<'_>) {
        let known = self.image.broker(self.id).is_some_and(|broker| broker.epoch == self.epoch);
        if self.opened || self.epoch < 0 || !known {
            return;
        }
        self.opened = true;
        self.heartbeat_at = ctx.now;

        let old = Arc::new(MetadataImage::default());
        let new = Arc::clone(&self.image);
        let mut changes = std::mem::take(&mut self.replayed);
        changes.merge(MetadataChanges::between(&old, &new));
        let previous_epoch = changes.replaced_registration(self.id).map(|(epoch, _)| epoch);
        self.synced.retain(|_, epoch| Some(*epoch) == previous_epoch);
        self.apply_changes(&MetadataUpdate { old, new, changes }, ctx);
    }

    fn apply_changes(&mut self, update: &MetadataUpdate, ctx: &mut Ctx<'_>) {
        let MetadataUpdate { old, changes, .. } = update;

        // As in the runtime, a higher minimum applies before the new assignments and a lower one after them.
        let min_isr = topic_config(&self.image, "min.insync.replicas").unwrap_or(self.rules.min_insync);
        self.rules.min_insync = self.rules.min_insync.max(min_isr);
        for change in changes.for_broker(self.id, old, &self.image) {
            match change {
                LocalChange::Lead { partition, state, .. } | LocalChange::Follow { partition, state, .. } => {
                    let part = partition as PartIndex;
                    if let Some(epoch) = changes.left_without_leader(Broker::key(part).0, partition, self.id) {
                        self.left_without_leader.insert(part, epoch);
                    }
                    self.place(part, &state, update, ctx);
                }
                LocalChange::Remove { partition, .. } => {
                    let part = partition as PartIndex;
                    self.replicas[part].leave(self.id, ctx);
                    self.checkpoint[part] = Offset::ZERO;
                    self.missing_logs.remove(&part);
                    self.synced.remove(&part);
                }
            }
        }
        if min_isr < self.rules.min_insync {
            self.rules.min_insync = min_isr;
            for replica in &mut self.replicas {
                replica.advance(self.index, self.rules, ctx);
            }
        }
        for id in &changes.brokers {
            for part in 0..self.replicas.len() {
                let eligibility = self.eligibility(*id, part);
                let replica = &mut self.replicas[part];
                if replica.state.as_mut().is_some_and(|state| state.broker_changed(*id, eligibility)) {
                    replica.advance(self.index, self.rules, ctx);
                }
            }
        }
        self.wake_all(ctx);
    }

    /// Proposes removing lagging replicas from the ISRs.
    pub(super) fn shrink_isrs(&mut self, ctx: &mut Ctx<'_>) {
        if ctx.now < self.shrink_at {
            return;
        }
        self.shrink_at = ctx.now + LAG_MAX_MS as u64 / 2 * MS;
        for replica in &mut self.replicas {
            let end = replica.log.end();
            let lagging = replica.state.as_mut().and_then(|state| state.shrink(end, self.rules, ctx.wall));
            if let Some(proposal) = lagging {
                self.alter.submit(Broker::key(replica.part), proposal);
            }
        }
    }

    /// Proposes removing demoted replicas from the ISRs.
    pub(super) fn shrink_demoted(&mut self, ctx: &mut Ctx<'_>) {
        if self.image.brokers().all(|broker| broker.demotion.is_none()) {
            return;
        }

        for replica in &mut self.replicas {
            let Some(state) = &mut replica.state else { continue };
            let Some(partition) = self.image.partition(TOPIC, replica.part as i32) else { continue };
            if let Some(proposal) = state.shrink_demoted(self.rules, |id| self.image.is_demoted(partition, id)) {
                let min_isr = self.rules.min_insync.min(partition.replicas.len());
                ctx.oracle.demotions.proposed(replica.part, proposal.isr.len(), min_isr);
                self.alter.submit(Broker::key(replica.part), proposal);
            }
        }
    }

    /// Sends the queued ISR proposals.
    pub(super) fn propose(&mut self, ctx: &mut Ctx<'_>) {
        if self.alter_request.is_some() || self.epoch < 0 {
            return;
        }
        let id = self.id;
        let epoch = self.epoch;
        let Some(proposals) = self.alter.next(ctx.wall) else { return };
        let partitions = proposals.iter().map(|((_, part), proposal)| proposed(id, epoch, *part, proposal)).collect();
        let topic = AlterPartitionRequestTopicData { topic_id: super::super::controller::TOPIC_ID, partitions };
        let request = Box::new(AlterPartitionRequest { broker_id: id.get(), broker_epoch: epoch, topics: vec![topic] });
        let in_flight = self.start_request(ctx.now + REQUEST_TIMEOUT);
        self.alter_request = Some(in_flight);
        self.send_to_controller(Message::Alter { id: in_flight.id, request }, ctx);
    }

    pub(super) fn handle_alter_response(
        &mut self,
        from: Addr,
        id: u64,
        result: Result<Box<AlterPartitionResponse>, ErrorCode>,
        ctx: &mut Ctx<'_>,
    ) {
        if self.alter_request.take_if(|request| request.id == id).is_none() {
            return;
        }
        let response = match result {
            Ok(response) => response,
            Err(code) => {
                self.handle_controller_error(from, code);
                return self.alter.failed(ctx.wall);
            }
        };
        let mut outcomes = BTreeMap::new();
        for part in response.topics.iter().flat_map(|topic| &topic.partitions) {
            let outcome = match ErrorCode::from_code(part.error_code) {
                ErrorCode::None => AlterOutcome::Accepted {
                    leader_epoch: LeaderEpoch(part.leader_epoch),
                    partition_epoch: part.partition_epoch,
                    isr: part.isr.iter().copied().map(BrokerId).collect(),
                },
                code => AlterOutcome::Refused(code),
            };
            outcomes.insert(Broker::key(part.partition_index as PartIndex), outcome);
        }
        for (key, proposal, outcome) in self.alter.on_response(outcomes, ctx.wall) {
            let part = key.1 as PartIndex;
            if self.replicas[part].altered(&proposal, &outcome, self.index, self.rules, ctx) {
                self.alter.retry(key, proposal, ctx.wall);
            }
        }
        self.wake_all(ctx);
        self.propose(ctx);
    }

    /// Returns the leader and leader epoch of each partition, according to the metadata.
    pub(super) fn leaders(&self) -> Vec<(Option<usize>, LeaderEpoch)> {
        let topic = self.image.topic(TOPIC);
        let partitions = topic.into_iter().flat_map(|topic| topic.partitions.iter());
        partitions.map(|p| (super::super::message::broker_index(p.leader), p.leader_epoch)).collect()
    }
}

fn proposed(
    me: BrokerId,
    epoch: i64,
    partition_index: i32,
    proposal: &IsrProposal,
) -> AlterPartitionRequestPartitionData {
    let state = |(id, known): &(BrokerId, i64)| BrokerState {
        broker_id: id.get(),
        broker_epoch: if *id == me { epoch } else { *known },
    };
    AlterPartitionRequestPartitionData {
        partition_index,
        leader_epoch: proposal.leader_epoch.get(),
        new_isr: Vec::new(),
        new_isr_with_epochs: proposal.isr.iter().map(state).collect(),
        leader_recovery_state: 0,
        partition_epoch: proposal.partition_epoch,
    }
}
