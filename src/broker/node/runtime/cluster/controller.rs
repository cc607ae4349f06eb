//! The active controller: a single task that processes commands in order and delays each response until its records are
//! committed.

mod acls;
mod activation;
mod broker_liveness;
mod client_quotas;
mod cluster;
mod demotion;
mod event_loop;
mod periodic_tasks;
mod tokens;
mod topics;
mod unclean_recovery;
mod users;
mod wire;

use std::any::Any;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

pub use self::broker_liveness::HeartbeatGuard;
use self::event_loop::{Active, EventLoop, run};
use super::metadata::MetadataCache;
use super::quorum::Quorum;
use crate::runtime::monitoring::durations::Durations;
use crate::runtime::security::authentication::TokenSecret;
use logbus_model::{BrokerId, ErrorCode, Offset, TimestampMs, Uuid};
use logbus_state::controller::{
    AlterConfigs, ConfigRules, Context, Decision, Defaults, HeartbeatReply, ProducerIdBlock, Refusal,
    allocate_producer_ids, alter_configs, broker_heartbeat, register_broker, unregister_broker,
};
use logbus_wire::messages::broker_heartbeat::BrokerHeartbeatResponse;
use logbus_wire::messages::broker_registration::BrokerRegistrationRequest;
use logbus_wire::messages::replica_log_info::HeartbeatWithLogInfo;
use logbus_wire::records::metadata::{
    BeginTransactionRecord, EndTransactionRecord, MetadataRecord, NoOpRecord, RegisterControllerRecord,
};

/// The controller's configuration.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ControllerSettings {
    /// The cluster's id.
    pub cluster_id: String,
    /// The directory that may contain `bootstrap.checkpoint` (`metadata.log.dir`).
    pub metadata_dir: PathBuf,
    /// This controller's registration, written when it first becomes active.
    pub registration: RegisterControllerRecord,
    /// Defaults for values that requests omit.
    pub defaults: Defaults,
    /// `broker.session.timeout.ms`.
    pub session_timeout_ms: i64,
}

/// A response, and the metadata offset that this node's image must reach before the client can see the change.
#[derive(Clone, Debug, PartialEq)]
pub struct ControllerReply<A> {
    /// The response.
    pub answer: A,
    /// The offset of the command's last record. The image has reached it by the time this is returned.
    pub offset: Offset,
}

type Job = Box<dyn FnOnce(&mut EventLoop) + Send>;
type AnyAnswer = Box<dyn Any + Send>;
type Command = Box<dyn FnOnce(&mut Active, TimestampMs) -> Result<Decision<AnyAnswer>, Refusal> + Send>;

/// Latencies of controller commands.
#[derive(Debug, Default)]
pub struct ControllerTimes {
    /// Time spent in the queue.
    pub queue: Durations,
    /// Processing time.
    pub decision: Durations,
    /// Time from proposing records to their commit.
    pub commit: Durations,
}

/// A handle to the controller of this process. Cloning it is cheap.
#[derive(Clone)]
pub struct Controller {
    jobs: mpsc::Sender<Job>,
    metadata: Arc<MetadataCache>,
    quorum: Arc<dyn Quorum>,
    times: Arc<ControllerTimes>,
    node_id: BrokerId,
    /// How long the response to a broker heartbeat waits for uncommitted records.
    heartbeat_wait: Duration,
    token_secret: Option<TokenSecret>,
}

impl std::fmt::Debug for Controller {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Controller").finish_non_exhaustive()
    }
}

impl Controller {
    /// Starts the controller task. It is active whenever this node is the quorum leader.
    pub(crate) fn start(
        settings: ControllerSettings,
        rules: Arc<dyn ConfigRules>,
        quorum: Arc<dyn Quorum>,
        metadata: Arc<MetadataCache>,
    ) -> (Controller, JoinHandle<()>) {
        let (jobs, queue) = mpsc::channel(1024);
        let node_id = BrokerId(settings.registration.controller_id);
        // 500 ms with the default session timeout.
        let heartbeat_wait = Duration::from_millis(settings.session_timeout_ms.unsigned_abs() / 18);
        let times: Arc<ControllerTimes> = Arc::default();

        let event_loop = EventLoop {
            times: Arc::clone(&times),
            jobs: jobs.downgrade(),
            settings,
            rules,
            quorum: Arc::clone(&quorum),
            metadata: Arc::clone(&metadata),
            active: None,
            predecessor: None,
            refused_epoch: None,
            staged: Vec::new(),
            proposals: Arc::default(),
            last_proposal: None,
        };

        #[allow(clippy::disallowed_methods)] // the public signature has tokio's handle
        let task = tokio::spawn(run(event_loop, queue));
        (Controller { jobs, metadata, quorum, times, node_id, heartbeat_wait, token_secret: None }, task)
    }

    /// Returns the id of the node that this controller runs on.
    pub(crate) const fn node_id(&self) -> BrokerId {
        self.node_id
    }

    /// Returns the command latencies.
    pub fn times(&self) -> &ControllerTimes {
        &self.times
    }

    /// Runs `decide` on the controller task, and returns once its records are committed and applied to this node's
    /// image.
    async fn execute<A: Send + 'static>(
        &self,
        decide: impl FnOnce(&mut Active, TimestampMs) -> Result<Decision<A>, Refusal> + Send + 'static,
    ) -> Result<ControllerReply<A>, Refusal> {
        let command: Command = Box::new(move |active, now| {
            let Decision { records, answer } = decide(active, now)?;
            Ok(Decision { records, answer: Box::new(answer) as AnyAnswer })
        });

        let ControllerReply { answer, offset } = self.execute_boxed(command).await?;
        Ok(ControllerReply { answer: *answer.downcast().expect("a reply has the type of its command"), offset })
    }

    /// The part of [`Controller::execute`] that is compiled once for all commands.
    async fn execute_boxed(&self, decide: Command) -> Result<ControllerReply<AnyAnswer>, Refusal> {
        let (reply_sender, reply_receiver) = oneshot::channel();
        let enqueued = Instant::now();
        let job: Job = Box::new(move |event_loop| {
            let started = Instant::now();
            event_loop.times.queue.add(started - enqueued);
            event_loop.process(decide, reply_sender);
            event_loop.times.decision.add(started.elapsed());
        });

        self.jobs.send(job).await.map_err(|_| stopped())?;
        let reply = reply_receiver.await.map_err(|_| stopped())??;
        self.metadata.wait_published(reply.offset).await;
        Ok(reply)
    }

    /// Alters configs and returns one result per change.
    ///
    /// # Errors
    /// `NOT_CONTROLLER` if this node is not the active controller. Other errors are in the response.
    pub(crate) async fn alter_configs(
        &self,
        changes: Vec<AlterConfigs>,
        validate_only: bool,
    ) -> Result<ControllerReply<Vec<Result<(), Refusal>>>, Refusal> {
        self.execute(move |active, _| Ok(alter_configs(&active.ctx(), &changes, validate_only))).await
    }

    /// Allocates a block of producer ids to a broker.
    ///
    /// # Errors
    /// `NOT_CONTROLLER`, `STALE_BROKER_EPOCH`, `BROKER_ID_NOT_REGISTERED`.
    pub(crate) async fn allocate_producer_ids(&self, broker: BrokerId, epoch: i64) -> Result<ProducerIdBlock, Refusal> {
        let reply = self.execute(move |active, _| allocate_producer_ids(&active.ctx(), broker, epoch)).await?;
        Ok(reply.answer)
    }

    /// Registers a broker and returns its broker epoch.
    ///
    /// # Errors
    /// `NOT_CONTROLLER`, or the reason that the registration was rejected.
    pub(crate) async fn register_broker(&self, request: BrokerRegistrationRequest) -> Result<i64, Refusal> {
        let pending = self.execute(move |active, now| {
            let id = BrokerId(request.broker_id);
            let next = active.tip.offset().next();
            let decision =
                register_broker(&active.ctx(), &active.sessions, &active.settings.cluster_id, &request, next, now)?;

            active.sessions.remove(id);
            active.sessions.touch(id, true, Offset::NONE, now);
            Ok(decision)
        });
        pending.await.map(|reply| reply.answer)
    }

    /// Handles a broker heartbeat, and passes its reports on to unclean recovery and to the review of demotions.
    pub(crate) async fn heartbeat(
        &self,
        mut request: HeartbeatWithLogInfo,
    ) -> Result<BrokerHeartbeatResponse, Refusal> {
        let delays = request.delays.take();
        let (mut request, log_infos) = request.split();
        let id = BrokerId(request.broker_id);
        let epoch = request.broker_epoch;
        let broker_offset = request.current_metadata_offset;

        // The tip has this earlier than the image, which does not change if this node's own disk hangs.
        let (demotion_sender, mut demotion) = oneshot::channel();
        let pending = self.execute(move |active, now| {
            active.recovery.report(&active.tip, id, epoch, log_infos, now);
            active.demotions.report(id, epoch, delays);
            let _ = demotion_sender.send(active.tip.broker(id).is_some_and(|broker| broker.demotion.is_some()));

            let end = active.tip.offset().next();
            let ctx = Context { image: &active.tip, rules: &*active.rules, defaults: active.settings.defaults };
            request.want_shut_down =
                request.want_shut_down && !active.demotions.delays_shutdown(&ctx, &active.sessions, id, now);
            broker_heartbeat(&ctx, &mut active.sessions, &request, end, now)
        });

        let mut respond = |reply: HeartbeatReply| BrokerHeartbeatResponse {
            is_caught_up: reply.caught_up,
            is_fenced: reply.fenced,
            should_shut_down: reply.should_shut_down,
            is_demoted: demotion.try_recv().unwrap_or(false),
            ..BrokerHeartbeatResponse::default()
        };

        let mut pending = std::pin::pin!(pending);
        if let Ok(result) = tokio::time::timeout(self.heartbeat_wait, &mut pending).await {
            return result.map(|reply| respond(reply.answer));
        }

        // A broker sends no heartbeat while it waits for this response, so its session would expire behind a slow commit.
        // It gets its committed state now, and any change with a later heartbeat.
        let fenced = self.metadata.peek().broker(id).filter(|broker| broker.epoch == epoch).map(|broker| broker.fenced);
        match fenced {
            Some(fenced) => {
                Ok(respond(HeartbeatReply { caught_up: broker_offset >= epoch, fenced, should_shut_down: false }))
            }
            None => pending.await.map(|reply| respond(reply.answer)),
        }
    }

    /// Unregisters a broker.
    ///
    /// # Errors
    /// `NOT_CONTROLLER`, `BROKER_ID_NOT_REGISTERED`.
    async fn unregister_broker(&self, id: BrokerId) -> Result<ControllerReply<()>, Refusal> {
        self.execute(move |active, _| {
            let decision = unregister_broker(&active.ctx(), id)?;
            active.sessions.remove(id);
            Ok(decision)
        })
        .await
    }
}

fn seed() -> u64 {
    let Uuid(random) = Uuid::random();
    random as u64
}

fn stopped() -> Refusal {
    Refusal::new(ErrorCode::NotController, "The controller has stopped.")
}

fn not_controller(leader: Option<BrokerId>) -> Refusal {
    let text = match leader {
        Some(id) => format!("The active controller appears to be node {id}."),
        None => "No controller appears to be active.".to_owned(),
    };
    Refusal::new(ErrorCode::NotController, text)
}

/// Returns a command's records as they are written to the log: multiple records are wrapped in a metadata transaction.
///
/// With `padded`, a NoOpRecord goes first. A snapshot may end before any command, and Apache Kafka's controller cannot
/// start from a snapshot that is directly followed by a BeginTransactionRecord.
fn wrap_in_transaction(records: Vec<MetadataRecord>, padded: bool) -> impl Iterator<Item = MetadataRecord> {
    let padding = if padded { Some(MetadataRecord::NoOpRecord(NoOpRecord::default())) } else { None };
    let (begin, end) = if records.len() > 1 {
        let begin = MetadataRecord::BeginTransactionRecord(BeginTransactionRecord::default());
        let end = MetadataRecord::EndTransactionRecord(EndTransactionRecord::default());
        (Some(begin), Some(end))
    } else {
        (None, None)
    };

    padding.into_iter().chain(begin).chain(records).chain(end)
}

#[cfg(test)]
mod tests;
