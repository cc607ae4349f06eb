//! The controller's event loop: it processes commands, proposes their records and tracks quorum leadership.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Instant;

use tokio::sync::{Notify, mpsc, oneshot, watch};

use super::{
    AnyAnswer, Command, ControllerReply, ControllerSettings, ControllerTimes, Job, activation, not_controller,
    periodic_tasks, topics, unclean_recovery, wrap_in_transaction,
};
use crate::runtime::cluster::metadata::MetadataCache;
use crate::runtime::cluster::quorum::{Committed, Leadership, ProposeError, Quorum};
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, Offset, TimestampMs};
use logbus_state::controller::{
    BrokerSessions, ConfigRules, Context, Decision, DemotionManager, Refusal, UncleanRecoveryManager, adapt_min_isr,
    offsets_taken, reassigned_topics,
};
use logbus_state::metadata::{ApplyError, LogPosition, MetadataChanges, MetadataImage, record_version};
use logbus_state::quotas::MutationQuotas;
use logbus_wire::records::metadata::MetadataRecord;

/// The state of the active controller. It is dropped, never rolled back, when leadership is lost.
pub(super) struct Active {
    pub(super) epoch: LeaderEpoch,
    /// The committed image with all later proposals applied.
    pub(super) tip: MetadataImage,
    pub(super) sessions: BrokerSessions,
    pub(super) recovery: UncleanRecoveryManager,
    pub(super) demotions: DemotionManager,
    /// Periodic tasks.
    pub(super) tasks: Vec<periodic_tasks::PeriodicTask>,
    /// Controller mutation quotas.
    pub(super) mutations: MutationQuotas,
    pub(super) settings: ControllerSettings,
    pub(super) rules: Arc<dyn ConfigRules>,
}

impl Active {
    pub(super) fn ctx(&self) -> Context<'_> {
        Context { image: &self.tip, rules: &*self.rules, defaults: self.settings.defaults }
    }

    /// Applies a command's records to the tip, and advances its offset as the log will.
    fn advance(&mut self, records: &[MetadataRecord], padded: bool) -> Result<(), ApplyError> {
        let mut next = self.tip.clone();
        for record in records {
            next.apply(record, &mut MetadataChanges::default())?;
        }
        if records.iter().any(|record| matches!(record, MetadataRecord::ClientQuotaRecord(_))) {
            self.mutations.changed();
        }

        let offset = self.tip.offset() + i64::from(padded) + offsets_taken(records.len());
        self.tip = next.at(LogPosition { offset, epoch: self.epoch });
        Ok(())
    }
}

type Outcome = Option<Result<Offset, Refusal>>;
type CommitCallback = Box<dyn FnOnce(Result<Offset, Refusal>) + Send>;

/// A command whose records are waiting to be proposed, with the callback to run when they are committed.
pub(super) struct StagedCommand {
    records: Vec<MetadataRecord>,
    /// Whether a NoOpRecord precedes them.
    padded: bool,
    end: Offset,
    finish: CommitCallback,
}

pub(super) struct EventLoop {
    pub(super) times: Arc<ControllerTimes>,
    /// The event loop's own queue, through which background tasks report results.
    pub(super) jobs: mpsc::WeakSender<Job>,
    pub(super) settings: ControllerSettings,
    pub(super) rules: Arc<dyn ConfigRules>,
    pub(super) quorum: Arc<dyn Quorum>,
    pub(super) metadata: Arc<MetadataCache>,
    pub(super) active: Option<Active>,
    /// The last other node that this node saw as leader.
    pub(super) predecessor: Option<BrokerId>,
    /// The last epoch in which this node led the quorum but could not become active, so that it logs that once.
    pub(super) refused_epoch: Option<LeaderEpoch>,
    pub(super) staged: Vec<StagedCommand>,
    pub(super) proposals: Arc<Proposals>,
    /// The outcome of the latest proposal, once it is known.
    pub(super) last_proposal: Option<watch::Receiver<Outcome>>,
}

/// Proposals whose outcome is not known yet.
#[derive(Debug, Default)]
pub(super) struct Proposals {
    in_flight: AtomicUsize,
    /// Whether a proposal failed to commit, so that the tip contains records that the log does not.
    lost: AtomicBool,
    completed: Notify,
}

impl Proposals {
    fn complete(&self, committed: bool) {
        if !committed {
            self.lost.store(true, Ordering::Release);
        }
        self.in_flight.fetch_sub(1, Ordering::AcqRel);
        self.completed.notify_one();
    }
}

impl EventLoop {
    /// Processes a command of the controller itself, whose result nothing waits for.
    pub(super) fn process_own(&mut self, decide: impl FnOnce(&mut Active) -> Decision<()> + Send + 'static) {
        let command: Command = Box::new(move |active, _| {
            Ok(Decision { records: decide(active).records, answer: Box::new(()) as AnyAnswer })
        });
        let (reply, _) = oneshot::channel();
        self.process(command, reply);
    }

    /// Runs a command and stages its records. `reply` receives the result once they are committed.
    pub(super) fn process(
        &mut self,
        decide: Command,
        reply: oneshot::Sender<Result<ControllerReply<AnyAnswer>, Refusal>>,
    ) {
        let leader = self.quorum.leadership().borrow().leader;
        let Some(active) = &mut self.active else {
            let _ = reply.send(Err(not_controller(leader)));
            return;
        };

        let decision = match decide(active, TimestampMs::steady()) {
            Ok(decision) => decision,
            Err(refusal) => {
                let _ = reply.send(Err(refusal));
                return;
            }
        };

        let Decision { records, answer: response } = decision;
        // No snapshot precedes the records that bootstrap the cluster.
        let padded = records.len() > 1 && active.tip.features().metadata_version() > 0;
        if let Err(error) = active.advance(&records, padded) {
            tracing::error!("the controller generated records that cannot be applied to its metadata image: {error}");
            let _ = reply.send(Err(ErrorCode::UnknownServerError.into()));
            return;
        }

        let finish: CommitCallback = Box::new(move |result| {
            let _ = reply.send(result.map(|offset| ControllerReply { answer: response, offset }));
        });
        let reassigned = reassigned_topics(&records);
        // A response without records may depend on uncommitted records, so it also waits for their commit.
        self.staged.push(StagedCommand { records, padded, end: active.tip.offset(), finish });

        // Any command that changes an ISR may complete a reassignment.
        let records = adapt_min_isr(&active.ctx(), &reassigned);
        if !records.is_empty() {
            self.process_own(|_| Decision { records, answer: () });
        }
    }

    /// Proposes the staged commands. Commands that were queued together are written together.
    async fn propose(&mut self) {
        for staged in std::mem::take(&mut self.staged) {
            let Some(active) = &self.active else {
                (staged.finish)(Err(not_controller(None)));
                continue;
            };
            if staged.records.is_empty() {
                self.finish_after_last_proposal(active.epoch, staged.finish);
                continue;
            }

            let metadata_version = active.tip.features().metadata_version();
            let values = wrap_in_transaction(staged.records, staged.padded)
                .map(|record| record.to_value(record_version(&record, metadata_version)))
                .collect();
            match self.quorum.propose(active.epoch, values).await {
                Ok(committed) => {
                    self.proposals.in_flight.fetch_add(1, Ordering::AcqRel);
                    let proposals = Arc::clone(&self.proposals);
                    let times = Arc::clone(&self.times);
                    let proposed = Instant::now();
                    let committed: Committed = Box::pin(async move {
                        let offset = committed.await?;
                        times.commit.add(proposed.elapsed());
                        Ok(offset)
                    });

                    let (outcome, last_proposal) = watch::channel(None);
                    self.last_proposal = Some(last_proposal);
                    let finish: CommitCallback = Box::new(move |result| {
                        outcome.send_replace(Some(result.clone()));
                        (staged.finish)(result);
                    });

                    drop(logbus_tasks::spawn(await_commit(committed, staged.end, finish, proposals)));
                }
                Err(error) => {
                    (staged.finish)(Err(to_refusal(&error)));
                    self.resign(&error);
                }
            }
        }
    }

    /// Responds to a command without records once everything proposed before it is committed. The tip's offset does
    /// not show when that is, because the quorum writes voter changes between the controller's records.
    fn finish_after_last_proposal(&self, epoch: LeaderEpoch, finish: CommitCallback) {
        let published = self.metadata.peek().offset();
        let Some(mut last) = self.last_proposal.clone() else { return finish(Ok(published)) };
        let outcome = last.borrow().clone();
        if let Some(result) = outcome {
            return finish(result.map(|offset| offset.max(published)));
        }

        let mut leadership = self.quorum.leadership();
        logbus_tasks::spawn(async move {
            let outcome = async { last.wait_for(Option::is_some).await.ok().and_then(|outcome| outcome.clone()) };
            let deposed = async { leadership.wait_for(|current| current.epoch != epoch).await.map(drop) };
            let result = tokio::select! {
                outcome = outcome => outcome,
                _ = deposed => None,
            };
            finish(result.unwrap_or_else(|| Err(not_controller(None))));
        });
    }

    /// Replaces the tip with the published image once that contains every proposal. Otherwise each would keep its own
    /// copy of everything that changed since activation. The image may be ahead of the tip, because voter changes
    /// written by the quorum also take offsets.
    fn share_published_image(&mut self) {
        let image = self.metadata.peek();
        if let Some(active) = &mut self.active
            && self.staged.is_empty()
            && self.proposals.in_flight.load(Ordering::Acquire) == 0
            && image.position().offset >= active.tip.position().offset
        {
            active.tip = (**image).clone();
        }
    }

    fn resign(&mut self, reason: &ProposeError) {
        if self.active.take().is_some() {
            tracing::info!("no longer the active controller: {reason}");
        }
    }

    /// Activates or deactivates the controller after a change of quorum leadership.
    fn handle_leadership_change(&mut self, leadership: Leadership) {
        let is_active = self.active.as_ref().is_some_and(|active| active.epoch == leadership.epoch);
        if !leadership.active {
            let own_id = BrokerId(self.settings.registration.controller_id);
            self.predecessor = leadership.leader.filter(|id| *id != own_id).or(self.predecessor);
            if self.active.is_some() {
                self.active = None;
                tracing::info!(epoch = leadership.epoch.get(), "no longer the active controller");
            }
            return;
        }

        if is_active {
            return;
        }
        if self.proposals.in_flight.load(Ordering::Acquire) > 0 {
            // Earlier proposals of this controller may still commit, and must be in the image that it starts from.
            return;
        }
        if let Err(error) = self.metadata.peek().check_zk_migration_finished() {
            if self.refused_epoch.replace(leadership.epoch) != Some(leadership.epoch) {
                tracing::error!("cannot become the active controller: {error}");
            }
            return;
        }

        self.proposals.lost.store(false, Ordering::Release);
        self.last_proposal = None;
        let mut tip = (*self.metadata.image()).clone();
        let open_transaction = self.quorum.open_transaction();
        if let Some(end) = open_transaction {
            // The image excludes the open transaction, but the log continues after the transaction's records.
            tip = tip.at(LogPosition { offset: end, epoch: leadership.epoch });
        }

        let mut sessions = BrokerSessions::new(self.settings.session_timeout_ms);
        let started = TimestampMs::steady();
        // Give every unfenced broker a full session to find the new controller. This includes this node, which may no
        // longer have the broker role.
        for broker in tip.brokers().filter(|broker| !broker.fenced) {
            sessions.expect(broker.id, broker.fenced, started);
        }

        let settings = self.settings.clone();
        let rules = Arc::clone(&self.rules);
        let tasks = periodic_tasks::tasks(&*rules, started);
        let mutations = MutationQuotas::new(topics::quota_window(&*rules));
        let recovery = unclean_recovery::manager(&*rules);
        let demotions = DemotionManager::default();
        self.active = Some(Active {
            epoch: leadership.epoch,
            tip,
            sessions,
            recovery,
            demotions,
            tasks,
            mutations,
            settings,
            rules,
        });
        tracing::info!(epoch = leadership.epoch.get(), "became the active controller");

        if open_transaction.is_some() {
            tracing::warn!("aborting a metadata transaction that the previous controller left open_transaction");
            self.process_own(|_| activation::abort_transaction());
        }
        self.process_own(|active| activation::activation(active));
        if let Some(id) = self.predecessor.take() {
            // If the previous controller lost leadership because its process died, the broker in that process died too.
            self.probe_broker(id);
        }
    }
}

pub(super) async fn run(mut event_loop: EventLoop, mut queue: mpsc::Receiver<Job>) {
    let mut leadership = event_loop.quorum.leadership();
    let proposals = Arc::clone(&event_loop.proposals);
    loop {
        let current = *leadership.borrow_and_update();
        if event_loop.proposals.lost.load(Ordering::Acquire) {
            event_loop.resign(&ProposeError::Lost);
        }
        event_loop.handle_leadership_change(current);
        event_loop.run_unclean_recovery();
        event_loop.review_demotions();
        event_loop.propose().await;
        event_loop.share_published_image();

        let deadline = event_loop.next_deadline();
        let timer: Pin<Box<dyn Future<Output = ()> + Send>> = match deadline {
            Some(wait) => Box::pin(tokio::time::sleep(wait)),
            None => Box::pin(std::future::pending()),
        };
        tokio::select! {
            changed = leadership.changed() => if changed.is_err() { return },
            job = queue.recv() => match job {
                Some(job) => {
                    job(&mut event_loop);
                    while event_loop.staged.len() < 64 && let Ok(job) = queue.try_recv() {
                        job(&mut event_loop);
                    }
                }
                None => return,
            },
            () = timer => {
                event_loop.check_broker_sessions();
                event_loop.run_periodic_tasks();
            }
            () = proposals.completed.notified() => {}
        }
    }
}

async fn await_commit(committed: Committed, expected: Offset, finish: CommitCallback, proposals: Arc<Proposals>) {
    let result = committed.await;
    proposals.complete(result.is_ok());

    if let Ok(offset) = result
        && offset < expected
    {
        // Broker epochs are taken from the expected offset. A later offset is normal after a voter change and keeps them
        // unique and ascending; an earlier one would not.
        tracing::warn!(%offset, %expected, "controller records were committed at a lower offset than expected");
    }
    finish(result.map_err(|error| to_refusal(&error)));
}

fn to_refusal(error: &ProposeError) -> Refusal {
    Refusal::new(ErrorCode::NotController, error.to_string())
}
