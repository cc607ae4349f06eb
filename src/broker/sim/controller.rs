//! A simulated controller: the real decision logic and metadata images over the simulated quorum.
//!
//! As in `broker::runtime::controller`, a decision updates the tip immediately, and its response is sent once its
//! records are committed.

mod admin;
mod demotion;
mod injected;
pub(crate) mod rules;

use std::collections::VecDeque;
use std::sync::Arc;

use super::context::Ctx;
use super::message::{Addr, Message, Topology};
use super::raft::Raft;
use super::rng::Rng;
use super::time::{BROKER_SESSION_MS, FETCH_WAIT, Micros};
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, Offset, TimestampMs, Uuid};
use logbus_state::controller::{
    BrokerSessions, Context, Decision, Defaults, Refusal, UncleanRecoveryManager, alter_partition,
    assign_replicas_to_dirs, broker_heartbeat, create_topics, fence_silent_broker, offsets_taken, register_broker,
};
use logbus_state::metadata::{
    ConfigKind, LogPosition, MetadataChanges, MetadataImage, MetadataLoader, SUPPORTED_FEATURES, bootstrap_records,
};
use logbus_wire::messages::broker_heartbeat::BrokerHeartbeatRequest;
use logbus_wire::messages::broker_registration::{BrokerRegistrationRequest, Feature, Listener};
use logbus_wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use logbus_wire::records::metadata::{
    AbortTransactionRecord, BeginTransactionRecord, ConfigRecord, EndTransactionRecord, MetadataRecord,
};

pub(crate) use self::admin::topic_config;

/// The only topic of a simulated cluster.
pub(crate) const TOPIC: &str = "orders";
/// The topic's id.
pub(crate) const TOPIC_ID: Uuid = Uuid(0x0dd5);
/// The cluster's id.
const CLUSTER_ID: &str = "simulated-cluster-0001";

/// `unclean.recovery.timeout.ms`. No fault lasts that long, so every replica is awaited and no record may be lost.
const RECOVERY_TIMEOUT_MS: i64 = 3_600_000;

/// The topic's configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TopicPlan {
    /// Partition count.
    pub partitions: usize,
    /// Replication factor.
    pub replication: usize,
    /// `min.insync.replicas`.
    pub min_insync: usize,
    /// Whether `flush.messages` is 1.
    pub is_synced: bool,
}

/// State of the active controller, dropped when it loses leadership.
struct Active {
    term: u32,
    /// The committed image with all later proposals applied.
    tip: MetadataImage,
    sessions: BrokerSessions,
    recovery: UncleanRecoveryManager,
    reviews: demotion::Reviews,
}

/// A response that waits for its records to be committed.
struct Pending {
    /// Offset of the last record that the response depends on.
    end: Offset,
    term: u32,
    to: Addr,
    message: Message,
    error_response: Message,
}

pub struct Controller {
    me: Addr,
    index: usize,
    topology: Topology,
    topic: TopicPlan,
    /// This controller's Raft node.
    pub raft: Raft,
    loader: MetadataLoader,
    applied: usize,
    active: Option<Active>,
    pending: VecDeque<Pending>,
    /// Delayed metadata fetches, as (broker, request id, offset, deadline).
    observers: Vec<(Addr, u64, usize, Micros)>,
}

impl Controller {
    /// Starts a controller.
    pub(crate) fn new(index: usize, topology: Topology, topic: TopicPlan, raft: Raft) -> Controller {
        Controller {
            me: Addr::Controller(index),
            index,
            topology,
            topic,
            raft,
            loader: MetadataLoader::default(),
            applied: 0,
            active: None,
            pending: VecDeque::new(),
            observers: Vec::new(),
        }
    }

    /// Restarts the process.
    #[must_use]
    pub(crate) fn restarted(self, power_lost: bool, now: Micros, rng: &mut Rng) -> Controller {
        let raft = self.raft.restarted(power_lost, now, rng);
        Controller::new(self.index, self.topology, self.topic, raft)
    }

    /// Returns the latest committed image that this controller has applied.
    pub(crate) fn image(&self) -> &MetadataImage {
        self.loader.stable()
    }

    /// Returns whether this is the active controller.
    pub(crate) fn is_active(&self) -> bool {
        self.active.is_some() && self.raft.is_active()
    }

    /// Handles a message.
    pub(crate) fn receive(&mut self, from: Addr, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Raft(message) => {
                if let Addr::Controller(from) = from {
                    self.raft.receive(from, message, ctx.now, ctx.rng);
                }
            }
            Message::MetadataFetch { id, from: at } => self.handle_metadata_fetch(from, id, at, ctx),
            Message::Register { id, broker, incarnation, previous_epoch, log_dirs } => {
                let request = registration(broker, incarnation, previous_epoch, log_dirs);
                let respond = |result| Message::Registered { id, result };
                self.decide(from, respond, ctx, |active, rules, now| {
                    let next = active.tip.offset().next();
                    let context = Context { image: &active.tip, rules, defaults: DEFAULTS };
                    let decision = register_broker(&context, &active.sessions, CLUSTER_ID, &request, next, now)?;
                    active.sessions.remove(broker);
                    active.sessions.touch(broker, true, Offset::NONE, now);
                    Ok(decision)
                });
            }
            Message::Heartbeat { id, broker, epoch, offset, want_shut_down, offline_dir, logs, delays } => {
                let request = BrokerHeartbeatRequest {
                    broker_id: broker.get(),
                    broker_epoch: epoch,
                    current_metadata_offset: offset.get(),
                    want_shut_down,
                    offline_log_dirs: offline_dir.into_iter().collect(),
                    ..BrokerHeartbeatRequest::default()
                };
                let respond = |result| Message::HeartbeatResponse { id, result };
                self.decide(from, respond, ctx, |active, rules, now| {
                    active.recovery.report(&active.tip, broker, epoch, Some(logs), now);
                    let end = active.tip.offset().next();
                    let context = Context { image: &active.tip, rules, defaults: DEFAULTS };
                    broker_heartbeat(&context, &mut active.sessions, &request, end, now)
                });
                self.run_unclean_recovery(ctx);
                self.review_demotions(broker, epoch, delays.map(|report| *report), ctx);
            }
            Message::Alter { id, mut request } => {
                let respond = |result: Result<_, ErrorCode>| Message::Altered { id, result: result.map(Box::new) };
                if let (true, Some(active)) = (ctx.bug.accepts_stale_isr_changes(), &self.active) {
                    injected::refresh_epochs(&active.tip, &mut request);
                }
                let bug = ctx.bug;
                let log_dirs = self.topology.log_dirs;
                self.decide(from, respond, ctx, |active, rules, _| {
                    let wrong = bug.admits_offline_replicas().then(|| injected::all_online(&active.tip, log_dirs));
                    let context = Context { image: wrong.as_ref().unwrap_or(&active.tip), rules, defaults: DEFAULTS };
                    alter_partition(&context, &request)
                });
            }
            Message::AssignDirs { id, request } => {
                let respond = |result: Result<_, ErrorCode>| Message::DirsAssigned { id, error: result.err() };
                self.decide(from, respond, ctx, |active, rules, _| {
                    assign_replicas_to_dirs(&Context { image: &active.tip, rules, defaults: DEFAULTS }, &request)
                });
            }
            _ => {}
        }
        self.process_quorum_state(ctx);
    }

    /// Runs periodic work. Call it every [`super::time::CONTROLLER_TICK`].
    pub(crate) fn tick(&mut self, ctx: &mut Ctx<'_>) {
        self.raft.tick(ctx.now, ctx.rng);
        self.process_quorum_state(ctx);
        let now = ctx.now;
        let leads = self.raft.is_active();
        self.serve_observers(|until| !leads || until <= now, ctx);
        self.fence_silent_brokers(ctx);
        self.create_topic(ctx);
        self.process_quorum_state(ctx);
    }

    /// Starts writing changes to disk, unless a write is in progress. If it returns `true`, call
    /// [`Controller::complete_write`] when the write is done.
    pub(crate) fn begin_write(&mut self) -> bool {
        self.raft.sync()
    }

    /// Handles the completion of a disk write.
    pub(crate) fn complete_write(&mut self, ctx: &mut Ctx<'_>) {
        self.raft.synced();
        self.process_quorum_state(ctx);
    }

    /// Reacts to changes in the quorum's state.
    fn process_quorum_state(&mut self, ctx: &mut Ctx<'_>) {
        self.apply(ctx);
        self.update_leadership(ctx);
        self.complete_pending(ctx);
        while let Some((to, message)) = self.raft.next_message() {
            ctx.send(self.me, Addr::Controller(to), Message::Raft(message));
        }
    }

    /// Applies committed records and serves the observers.
    fn apply(&mut self, ctx: &mut Ctx<'_>) {
        let commit = self.raft.commit();
        if self.applied >= commit {
            return;
        }
        for (at, entry) in (self.applied..).zip(self.raft.entries(self.applied, commit)) {
            ctx.oracle.metadata.committed(at, entry);
            let offset = Offset(at as i64);
            let epoch = LeaderEpoch(entry.term as i32);
            let loaded = match &entry.record {
                Some(record) => self.loader.load(offset, epoch, record),
                None => {
                    self.loader.skip(offset, epoch);
                    Ok(())
                }
            };
            if let Err(error) = loaded {
                ctx.oracle
                    .report_violation("metadata", format!("controller {} cannot load its log: {error}", self.index));
            }
        }
        self.applied = commit;
        let _ = self.loader.publish();
        self.serve_observers(|_| true, ctx);
    }

    fn serve_observers(&mut self, predicate: impl Fn(Micros) -> bool, ctx: &mut Ctx<'_>) {
        for (to, id, from, until) in std::mem::take(&mut self.observers) {
            if predicate(until) {
                self.send_entries(to, id, from, ctx);
            } else {
                self.observers.push((to, id, from, until));
            }
        }
    }

    fn handle_metadata_fetch(&mut self, to: Addr, id: u64, from: usize, ctx: &mut Ctx<'_>) {
        if !self.raft.is_active() || from < self.raft.commit() {
            self.send_entries(to, id, from, ctx);
        } else {
            self.observers.retain(|(waiting, ..)| *waiting != to);
            self.observers.push((to, id, from, ctx.now + FETCH_WAIT));
        }
    }

    fn send_entries(&self, to: Addr, id: u64, from: usize, ctx: &mut Ctx<'_>) {
        const MAX_ENTRIES: usize = 500;
        // Only the active controller returns entries, because the others may be stale.
        let leads = self.raft.is_active();
        let entries = leads.then(|| self.raft.entries(from, self.raft.commit().min(from + MAX_ENTRIES)).to_vec());
        let message = Message::MetadataFetched { id, from, entries, leader: self.raft.leader() };
        ctx.send(self.me, to, message);
    }

    /// Becomes active or resigns, following the quorum's leadership.
    fn update_leadership(&mut self, ctx: &mut Ctx<'_>) {
        let term = self.raft.term();
        if !self.raft.is_active() {
            self.active = None;
            return;
        }
        if self.active.as_ref().is_some_and(|active| active.term == term) || self.applied < self.raft.end() {
            // Already active in this term, or the term's initial no-op entry is not applied yet.
            return;
        }
        ctx.oracle.controllers.record_active(term, self.index);
        let position = LogPosition { offset: Offset(self.applied as i64 - 1), epoch: LeaderEpoch(term as i32) };
        let tip = self.loader.stable().clone().at(position);
        let mut sessions = BrokerSessions::new(BROKER_SESSION_MS);
        for broker in tip.brokers().filter(|broker| !broker.fenced) {
            sessions.expect(broker.id, broker.fenced, ctx.wall);
        }
        let is_new = tip.features().metadata_version() == 0;
        let recovery = UncleanRecoveryManager::new(RECOVERY_TIMEOUT_MS);
        self.active = Some(Active { term, tip, sessions, recovery, reviews: demotion::Reviews::new() });
        if self.loader.in_transaction() {
            // The previous leader failed in the middle of a transaction, whose records must not take effect.
            let abort = MetadataRecord::AbortTransactionRecord(AbortTransactionRecord::default());
            self.propose_unwrapped(abort, ctx);
        }
        if is_new {
            self.propose(first_records(self.topic.min_insync), ctx);
        }
    }

    fn propose_unwrapped(&mut self, record: MetadataRecord, ctx: &mut Ctx<'_>) {
        let Some(active) = &mut self.active else { return };
        if self.raft.propose([Arc::new(record)], ctx.now) {
            let position = LogPosition { offset: active.tip.offset().next(), epoch: LeaderEpoch(active.term as i32) };
            active.tip = std::mem::take(&mut active.tip).at(position);
        }
    }

    /// Applies a command's records to the tip and proposes them to the quorum. Returns whether they were accepted.
    fn propose(&mut self, records: Vec<MetadataRecord>, ctx: &mut Ctx<'_>) -> bool {
        let Some(active) = &mut self.active else { return false };
        if records.is_empty() {
            return true;
        }
        let mut next = active.tip.clone();
        for record in &records {
            if let Err(error) = next.apply(record, &mut MetadataChanges::default()) {
                ctx.oracle.report_violation(
                    "metadata",
                    format!("the controller generated a record that conflicts with its state: {error}"),
                );
                return false;
            }
        }
        ctx.oracle.elections.decided(&active.tip, &next);
        ctx.oracle.check_directories(&next);
        let offset = active.tip.offset() + offsets_taken(records.len());
        active.tip = next.at(LogPosition { offset, epoch: LeaderEpoch(active.term as i32) });
        let proposed = self.raft.propose(wrapped(records).map(Arc::new), ctx.now);
        if proposed && self.raft.end() as i64 != offset.get() + 1 {
            ctx.oracle.report_violation(
                "metadata",
                format!("records were appended up to offset {}, expected {offset}", self.raft.end() - 1),
            );
        }
        proposed
    }

    fn decide<A>(
        &mut self,
        to: Addr,
        respond: impl Fn(Result<A, ErrorCode>) -> Message,
        ctx: &mut Ctx<'_>,
        decide: impl FnOnce(&mut Active, &rules::Rules, TimestampMs) -> Result<Decision<A>, Refusal>,
    ) {
        let rules = rules::Rules { min_insync: self.topic.min_insync };
        let decided = match &mut self.active {
            Some(active) if self.raft.is_active() => decide(active, &rules, ctx.wall),
            _ => Err(ErrorCode::NotController.into()),
        };
        match decided {
            Err(refusal) => ctx.send(self.me, to, respond(Err(refusal.code))),
            Ok(decision) => {
                let refusal = respond(Err(ErrorCode::NotController));
                if !self.propose(decision.records, ctx) {
                    return ctx.send(self.me, to, refusal);
                }
                let message = respond(Ok(decision.answer));
                let end = Offset(self.raft.end() as i64 - 1);
                let term = self.raft.term();
                if ctx.bug.controller_responds_early() {
                    return ctx.send(self.me, to, message);
                }
                self.pending.push_back(Pending { end, term, to, message, error_response: refusal });
            }
        }
    }

    /// Sends the responses whose records are committed, and fails those from an earlier term.
    fn complete_pending(&mut self, ctx: &mut Ctx<'_>) {
        while let Some(first) = self.pending.front() {
            let lost = first.term != self.raft.term() || !self.raft.is_active();
            if !lost && first.end.get() >= self.applied as i64 {
                return;
            }
            let Some(pending) = self.pending.pop_front() else { return };
            let message = if lost { pending.error_response } else { pending.message };
            ctx.send(self.me, pending.to, message);
        }
    }

    fn run_unclean_recovery(&mut self, ctx: &mut Ctx<'_>) {
        let Some(active) = self.active.as_mut().filter(|_| self.raft.is_active()) else { return };
        let rules = rules::Rules { min_insync: self.topic.min_insync };
        let context = Context { image: &active.tip, rules: &rules, defaults: DEFAULTS };
        let records = active.recovery.recover(&context, &active.sessions, ctx.wall);
        self.propose(records, ctx);
    }

    fn fence_silent_brokers(&mut self, ctx: &mut Ctx<'_>) {
        let Some(active) = &self.active else { return };
        for id in active.sessions.expired(ctx.wall) {
            let Some(active) = &mut self.active else { return };
            active.sessions.remove(id);
            let rules = rules::Rules { min_insync: self.topic.min_insync };
            let context = Context { image: &active.tip, rules: &rules, defaults: DEFAULTS };
            let records = fence_silent_broker(&context, id, &active.sessions.silent(ctx.wall)).records;
            self.propose(records, ctx);
        }
    }

    /// Creates the topic as soon as all brokers are active.
    fn create_topic(&mut self, ctx: &mut Ctx<'_>) {
        let Some(active) = &self.active else { return };
        let tip = &active.tip;
        if tip.topic_count() > 0 || tip.brokers().filter(|broker| broker.is_active()).count() < self.topology.brokers {
            return;
        }
        let topic = CreatableTopic {
            name: TOPIC.to_owned(),
            num_partitions: self.topic.partitions as i32,
            replication_factor: self.topic.replication as i16,
            ..CreatableTopic::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() };
        let rules = rules::Rules { min_insync: self.topic.min_insync };
        let context = Context { image: tip, rules: &rules, defaults: DEFAULTS };
        let decision = create_topics(&context, &request, &mut || TOPIC_ID, ctx.rng.next());
        if decision.records.is_empty() {
            ctx.oracle.report_violation("metadata", format!("topic creation failed: {:?}", decision.answer.topics));
        }
        self.propose(decision.records, ctx);
    }
}

const DEFAULTS: Defaults = Defaults::UNSET;

fn first_records(min_insync: usize) -> Vec<MetadataRecord> {
    let mut records = bootstrap_records();
    records.push(MetadataRecord::ConfigRecord(ConfigRecord {
        resource_type: ConfigKind::Broker.code(),
        resource_name: String::new(),
        name: "min.insync.replicas".to_owned(),
        value: Some(min_insync.to_string()),
    }));
    records
}

/// Returns a command's records as they are stored in the log: multiple records are wrapped in transaction markers.
fn wrapped(records: Vec<MetadataRecord>) -> impl Iterator<Item = MetadataRecord> {
    let many = records.len() > 1;
    let begin = many.then(|| MetadataRecord::BeginTransactionRecord(BeginTransactionRecord::default()));
    let end = many.then(|| MetadataRecord::EndTransactionRecord(EndTransactionRecord::default()));
    begin.into_iter().chain(records).chain(end)
}

fn registration(
    broker: BrokerId,
    incarnation: u64,
    previous_broker_epoch: i64,
    log_dirs: Vec<Uuid>,
) -> BrokerRegistrationRequest {
    let features = SUPPORTED_FEATURES.iter().map(|range| Feature {
        name: range.name.to_owned(),
        min_supported_version: range.min,
        max_supported_version: range.max,
    });
    BrokerRegistrationRequest {
        broker_id: broker.get(),
        cluster_id: CLUSTER_ID.to_owned(),
        incarnation_id: Uuid(1_000 + u128::from(incarnation)),
        listeners: vec![Listener {
            name: "PLAINTEXT".to_owned(),
            host: "sim".to_owned(),
            port: 9092,
            security_protocol: 0,
        }],
        features: features.collect(),
        rack: None,
        log_dirs,
        previous_broker_epoch,
        ..BrokerRegistrationRequest::default()
    }
}
