//! A controller's role in the quorum: a voter while the log lists it in the voter set, and an observer otherwise.
//! A voter also acts as an observer while Apache Kafka leads the quorum (`kafka_voters`).

use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::catch_up::mark_if_new_or_copied;
use super::kafka_voters::{OnKafkaVoters, OtherVoters, VoterPoll};
use super::observer::{ObserverKind, start_observer_as};
use super::raft::{StartMode, start_in_mode};
use super::removal::{wait_for_removal, wait_for_unconfirmed_removal};
use super::types::is_in_voter_set;
use super::{
    Committed, FollowerFetch, Leadership, MetadataDisk, MetadataFetchResult, ProposeError, Quorum, QuorumError,
    QuorumSettings, QuorumStatus, Voter, VoterChange, VoterRefusal,
};
use crate::runtime::cluster::peers::connector::Connector;
use logbus_log::LogError;
use logbus_log::storage::METADATA_DIR;
use logbus_model::{BrokerId, LeaderEpoch, Offset};
use logbus_state::metadata::{MetadataImage, MetadataUpdate};
use logbus_tasks::JoinHandle;

/// How long a node that became a voter at the leader's request waits for its log to list it in the voter set.
const PROMOTION_TIMEOUT: Duration = Duration::from_secs(10);

type QuorumRole = Arc<dyn Quorum>;
type Publisher = Arc<dyn Fn(MetadataUpdate) + Send + Sync>;

/// A quorum member that switches between the voter and observer roles.
pub(crate) struct AdaptiveQuorum {
    role: Arc<ArcSwap<QuorumRole>>,
    leadership: watch::Receiver<Leadership>,
    voters: watch::Receiver<Option<Vec<Voter>>>,
    failure: watch::Receiver<Option<String>>,
    task: Mutex<Option<JoinHandle<()>>>,
}

impl std::fmt::Debug for AdaptiveQuorum {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AdaptiveQuorum").field("leadership", &*self.leadership.borrow()).finish_non_exhaustive()
    }
}

/// The inputs needed to start either role.
struct RoleFactory {
    settings: QuorumSettings,
    disk: MetadataDisk,
    connector: Connector,
    bootstrap: Vec<String>,
    publish: Publisher,
}

/// The role that a controller starts in, or switches to.
#[derive(Clone, Debug)]
enum Role {
    /// A voter if the mode allows it, and an observer otherwise.
    ByVoterSet(StartMode),
    /// A voter that follows a leader which runs Apache Kafka, as an observer.
    FollowingKafka(OtherVoters),
    /// An observer that the leader does not list as a voter, although its own log or config did.
    Removed(OtherVoters),
}

impl RoleFactory {
    async fn start(&self, role: &Role) -> Result<(QuorumRole, MetadataImage), QuorumError> {
        let mode = match role {
            Role::ByVoterSet(mode) => *mode,
            Role::FollowingKafka(voters) => {
                return self.start_observer(ObserverKind::WaitingVoter, voters.addresses().collect());
            }
            Role::Removed(voters) => {
                let bootstrap = voters.addresses().chain(self.bootstrap.iter().cloned()).collect();
                return self.start_observer(ObserverKind::Controller, bootstrap);
            }
        };
        let publish = Arc::clone(&self.publish);
        match start_in_mode(&self.settings, &self.disk, &self.connector, move |update| publish(update), mode).await {
            Ok((raft, image)) => Ok((raft, image)),
            Err(QuorumError::NotAVoter { .. } | QuorumError::NoVoters(_)) => {
                let observer = self.start_observer(ObserverKind::Controller, self.bootstrap.clone())?;
                tracing::info!("this controller is not a voter; following the metadata log as an observer");
                Ok(observer)
            }
            Err(other) => Err(other),
        }
    }

    fn start_observer(
        &self,
        kind: ObserverKind,
        bootstrap: Vec<String>,
    ) -> Result<(QuorumRole, MetadataImage), QuorumError> {
        let publish = Arc::clone(&self.publish);
        let publish = Box::new(move |update| publish(update));
        let (observer, image) =
            start_observer_as(kind, &self.settings, &self.disk, &self.connector, bootstrap, publish)?;
        Ok((observer, image))
    }
}

/// Starts a controller as a voter or an observer. `publish` receives every metadata update in order. The first one
/// loads the latest snapshot and is published before this function returns, with that image.
///
/// # Errors
/// [`QuorumError`] if the directory is unusable, or no voter or bootstrap server is known.
pub(crate) async fn start_controller(
    on_kafka_voters: OnKafkaVoters,
    settings: &QuorumSettings,
    disk: MetadataDisk,
    connector: &Connector,
    bootstrap: Vec<String>,
    publish: Publisher,
) -> Result<(Arc<AdaptiveQuorum>, MetadataImage), QuorumError> {
    mark_if_new_or_copied(&settings.metadata_dir.join(METADATA_DIR))?;

    let factory = RoleFactory { settings: settings.clone(), disk, connector: connector.clone(), bootstrap, publish };
    let (first, image) = factory.start(&Role::ByVoterSet(StartMode::ListedInLog)).await?;
    let role = Arc::new(ArcSwap::from_pointee(first));
    let (leadership_tx, leadership) = watch::channel(Leadership::default());
    let (voters_tx, voters) = watch::channel(None);
    let (failure_tx, failure) = watch::channel(None);
    let supervisor = Supervisor { factory, current: Arc::clone(&role), on_kafka_voters, leadership_tx, voters_tx };
    let task = logbus_tasks::spawn(async move {
        let Err(reason) = supervisor.run().await;
        failure_tx.send_replace(Some(reason));
    });
    Ok((Arc::new(AdaptiveQuorum { role, leadership, voters, failure, task: Mutex::new(Some(task)) }), image))
}

/// The task that forwards the state of the current role, and switches roles.
struct Supervisor {
    factory: RoleFactory,
    current: Arc<ArcSwap<QuorumRole>>,
    on_kafka_voters: OnKafkaVoters,
    leadership_tx: watch::Sender<Leadership>,
    voters_tx: watch::Sender<Option<Vec<Voter>>>,
}

impl Supervisor {
    /// Runs until the quorum fails, and returns the reason.
    async fn run(mut self) -> Result<Infallible, String> {
        let mut role = Role::ByVoterSet(StartMode::ListedInLog);
        loop {
            let current = QuorumRole::clone(&self.current.load());
            role = tokio::select! {
                reason = current.failed() => return Err(reason),
                next = self.follow_voter_set(&*current, &role) => next?,
                next = self.follow_kafka_voters(&*current, &role) => next?,
                next = self.follow_removal(&*current, &role) => next,
            };
            self.on_kafka_voters = OnKafkaVoters::HandOver;

            // Nothing forwards the leadership of the old role any more, so a removed leader would seem to stay active.
            self.leadership_tx.send_modify(|now| (now.leader, now.active) = (None, false));
            if let Role::ByVoterSet(_) = role {
                if current.votes() {
                    // The remaining voters must receive the change from this node before it stops.
                    tokio::time::sleep(Duration::from_millis(self.factory.settings.election_timeout_ms)).await;
                }
                current.hand_over().await;
            }
            current.shutdown().await;

            let started = self.factory.start(&role).await;
            let (next, _) =
                started.map_err(|e| format!("cannot switch between voter and observer in the metadata quorum: {e}"))?;
            self.current.store(Arc::new(next));
        }
    }

    /// Resolves with the next role when the quorum passes between Apache Kafka and logbus.
    async fn follow_kafka_voters(&self, current: &dyn Quorum, role: &Role) -> Result<Role, String> {
        let poll = VoterPoll::new(&self.factory.settings, &self.factory.connector);
        match role {
            Role::FollowingKafka(others) => {
                poll.wait_for_kafka_minority(current, others.clone()).await;
                tracing::info!("Apache Kafka no longer runs on a majority of the voters; taking part in elections");
                Ok(Role::ByVoterSet(StartMode::ListedInLog))
            }
            Role::ByVoterSet(_) if current.votes() => {
                let others = poll.wait_for_kafka_leader(current, self.on_kafka_voters).await?;
                tracing::warn!(
                    "Apache Kafka leads the metadata quorum; this controller follows it without voting, so the quorum \
                     tolerates one failure less until the migration is complete"
                );
                Ok(Role::FollowingKafka(others))
            }
            Role::ByVoterSet(_) | Role::Removed(_) => std::future::pending().await,
        }
    }

    /// Resolves with the next role when the leader's voter set turns out to lack this node, or that becomes uncertain.
    async fn follow_removal(&self, current: &dyn Quorum, role: &Role) -> Role {
        let RoleFactory { settings, connector, .. } = &self.factory;
        match role {
            Role::ByVoterSet(_) if current.votes() => {
                let others = wait_for_removal(current, settings, connector).await;
                tracing::warn!(
                    "the active controller does not list this node's directory as a voter; following the metadata log \
                     as an observer until `logbus quorum add` adds it"
                );
                Role::Removed(others)
            }
            Role::Removed(_) => {
                wait_for_unconfirmed_removal(current, settings).await;
                Role::ByVoterSet(StartMode::ListedInLog)
            }
            Role::ByVoterSet(_) | Role::FollowingKafka(_) => std::future::pending().await,
        }
    }

    /// Forwards leadership and the voter set. Resolves with the next role when this node enters or leaves that set.
    async fn follow_voter_set(&self, current: &dyn Quorum, role: &Role) -> Result<Role, String> {
        let votes = current.votes();
        let is_following_kafka = matches!(role, Role::FollowingKafka(_));
        let was_requested = matches!(role, Role::ByVoterSet(StartMode::RequestedByLeader));
        let mut leadership = current.leadership();
        let mut voters = current.voters();
        let mut summoned = current.summoned();
        let deadline = Instant::now() + PROMOTION_TIMEOUT;
        // A voter started at the leader's request counts as listed until the timeout.
        let mut was_listed = false;
        // The log of a removed voter lists it until it has caught up.
        let mut is_outdated = matches!(role, Role::Removed(_));
        let mode = loop {
            let now = *leadership.borrow_and_update();
            self.leadership_tx.send_if_modified(|before| std::mem::replace(before, now) != now);
            let known = voters.borrow_and_update().clone();
            let is_listed = known.as_deref().map(|voters| is_in_voter_set(voters, &self.factory.settings));
            // A role that has just started does not know the voter set yet.
            if known.is_some() {
                self.voters_tx.send_if_modified(|before| std::mem::replace(before, known.clone()) != known);
            }
            is_outdated &= is_listed != Some(false);
            was_listed |= is_listed == Some(true) && !is_outdated;

            let is_overdue = Instant::now() >= deadline;
            let must_switch = match is_listed {
                _ if !votes => was_listed && !is_following_kafka,
                Some(is_listed) => !is_listed && (was_listed || is_overdue),
                // The request may have been the last one that a leader sent before it removed this node.
                None => was_requested && is_overdue && now.leader.is_none(),
            };
            if must_switch {
                break StartMode::ListedInLog;
            }
            if *summoned.borrow_and_update() {
                break StartMode::RequestedByLeader;
            }

            let changed = tokio::select! {
                () = tokio::time::sleep_until(deadline), if votes && !was_listed && !is_overdue => Ok(()),
                changed = summoned.changed(), if !votes => changed,
                changed = leadership.changed() => changed,
                changed = voters.changed() => changed,
            };
            if changed.is_err() {
                return Err(current.failed().await);
            }
        };
        tracing::info!(
            votes = !votes,
            "the voter set of the metadata quorum changed; switching between voter and observer"
        );
        Ok(Role::ByVoterSet(mode))
    }
}

impl AdaptiveQuorum {
    fn role(&self) -> QuorumRole {
        QuorumRole::clone(&self.role.load())
    }
}

impl Quorum for AdaptiveQuorum {
    fn propose<'a>(
        &'a self,
        epoch: LeaderEpoch,
        values: Vec<Bytes>,
    ) -> Pin<Box<dyn Future<Output = Result<Committed, ProposeError>> + Send + 'a>> {
        let role = self.role();
        Box::pin(async move { role.propose(epoch, values).await })
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    fn voters(&self) -> watch::Receiver<Option<Vec<Voter>>> {
        self.voters.clone()
    }

    fn votes(&self) -> bool {
        self.role().votes()
    }

    fn summoned(&self) -> watch::Receiver<bool> {
        self.role().summoned()
    }

    fn open_transaction(&self) -> Option<Offset> {
        self.role().open_transaction()
    }

    fn status(&self) -> QuorumStatus {
        self.role().status()
    }

    fn leader_endpoint(&self, listener: &str) -> Option<(BrokerId, String)> {
        self.role().leader_endpoint(listener)
    }

    fn answer_peer(&self, request: Bytes) -> Pin<Box<dyn Future<Output = Bytes> + Send + '_>> {
        let role = self.role();
        Box::pin(async move { role.answer_peer(request).await })
    }

    fn read_committed(&self, fetch: &FollowerFetch) -> Result<MetadataFetchResult, LogError> {
        self.role().read_committed(fetch)
    }

    fn change_voters(
        &self,
        change: VoterChange,
    ) -> Pin<Box<dyn Future<Output = Result<(), VoterRefusal>> + Send + '_>> {
        let role = self.role();
        Box::pin(async move { role.change_voters(change).await })
    }

    fn failed(&self) -> Pin<Box<dyn Future<Output = String> + Send>> {
        let mut failure = self.failure.clone();
        Box::pin(async move {
            match failure.wait_for(Option::is_some).await {
                Ok(reason) => reason.clone().unwrap_or_default(),
                Err(_) => "the metadata quorum task has stopped".to_owned(),
            }
        })
    }

    fn snapshot(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        let role = self.role();
        Box::pin(async move { role.snapshot().await })
    }

    fn hand_over(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        let role = self.role();
        Box::pin(async move { role.hand_over().await })
    }

    fn shutdown(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(async move {
            let task = self.task.lock().take();
            if let Some(task) = task {
                task.abort();
                let _ = task.await;
            }
            self.role().shutdown().await;
        })
    }
}
