//! A controller's role in the quorum: a voter while the log lists it in the voter set, and an observer otherwise.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::raft::{StartMode, start_in_mode};
use super::types::is_in_voter_set;
use super::{
    Committed, FollowerFetch, Leadership, MetadataFetchResult, ProposeError, Quorum, QuorumError, QuorumSettings,
    QuorumStatus, Voter, VoterChange, VoterRefusal, start_observer,
};
use crate::runtime::peers::security::Outbound;
use logbus_log::LogError;
use logbus_model::{BrokerId, LeaderEpoch, Offset};
use logbus_state::metadata::{MetadataImage, MetadataUpdate};

/// How long a node that became a voter at the leader's request waits for its log to list it in the voter set.
const PROMOTION_TIMEOUT: Duration = Duration::from_secs(10);

type QuorumRole = Arc<dyn Quorum>;
type Publisher = Arc<dyn Fn(MetadataUpdate) + Send + Sync>;

/// A quorum member that switches between the voter and observer roles.
pub struct AdaptiveQuorum {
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
    outbound: Outbound,
    bootstrap: Vec<String>,
    publish: Publisher,
}

impl RoleFactory {
    /// Starts as a voter if the log lists this node or a leader treats it as a voter, and as an observer otherwise.
    async fn start(&self, entry: StartMode) -> Result<(QuorumRole, MetadataImage), QuorumError> {
        let publish = Arc::clone(&self.publish);
        match start_in_mode(&self.settings, &self.outbound, move |update| publish(update), entry).await {
            Ok((raft, image)) => Ok((raft, image)),
            Err(QuorumError::NotAVoter { .. } | QuorumError::NoVoters(_)) => {
                let publish = Arc::clone(&self.publish);
                let (observer, image) =
                    start_observer(&self.settings, &self.outbound, self.bootstrap.clone(), move |update| {
                        publish(update)
                    })?;
                tracing::info!("this controller is not a voter; following the metadata log as an observer");
                Ok((observer, image))
            }
            Err(other) => Err(other),
        }
    }
}

/// Starts a controller as a voter or an observer. `publish` receives every metadata update in order. The first one
/// loads the latest snapshot and is published before this function returns, with that image.
///
/// # Errors
/// [`QuorumError`] if the directory is unusable, or no voter or bootstrap server is known.
pub async fn start_controller(
    settings: &QuorumSettings,
    outbound: &Outbound,
    bootstrap: Vec<String>,
    publish: impl Fn(MetadataUpdate) + Send + Sync + 'static,
) -> Result<(Arc<AdaptiveQuorum>, MetadataImage), QuorumError> {
    let factory =
        RoleFactory { settings: settings.clone(), outbound: outbound.clone(), bootstrap, publish: Arc::new(publish) };
    let (first, image) = factory.start(StartMode::ListedInLog).await?;
    let role = Arc::new(ArcSwap::from_pointee(first));
    let (leadership_tx, leadership) = watch::channel(Leadership::default());
    let (voters_tx, voters) = watch::channel(None);
    let (failure_tx, failure) = watch::channel(None);
    let task = tokio::spawn(supervise(factory, Arc::clone(&role), leadership_tx, voters_tx, failure_tx));
    Ok((Arc::new(AdaptiveQuorum { role, leadership, voters, failure, task: Mutex::new(Some(task)) }), image))
}

/// Forwards the state of the current role, and switches roles when the voter set changes.
async fn supervise(
    factory: RoleFactory,
    role: Arc<ArcSwap<QuorumRole>>,
    leadership_tx: watch::Sender<Leadership>,
    voters_tx: watch::Sender<Option<Vec<Voter>>>,
    failure_tx: watch::Sender<Option<String>>,
) {
    loop {
        let current = QuorumRole::clone(&role.load());
        let votes = current.votes();
        let (mut leadership, mut voters, mut summoned) = (current.leadership(), current.voters(), current.summoned());
        let mut failed = current.failed();
        let deadline = Instant::now() + PROMOTION_TIMEOUT;
        // A voter started at the leader's request counts as listed until the timeout.
        let mut was_listed = false;
        let start_mode = loop {
            let now = *leadership.borrow_and_update();
            leadership_tx.send_if_modified(|before| std::mem::replace(before, now) != now);
            let known = voters.borrow_and_update().clone();
            let is_listed = known.as_deref().map(|voters| is_in_voter_set(voters, &factory.settings));
            // A role that has just started does not know the voter set yet.
            if known.is_some() {
                voters_tx.send_if_modified(|before| std::mem::replace(before, known.clone()) != known);
            }
            was_listed |= is_listed == Some(true);
            let must_switch =
                if votes { is_listed == Some(false) && (was_listed || Instant::now() >= deadline) } else { was_listed };
            if must_switch {
                break StartMode::ListedInLog;
            }
            if *summoned.borrow_and_update() {
                break StartMode::RequestedByLeader;
            }
            tokio::select! {
                () = tokio::time::sleep_until(deadline), if votes && !was_listed && Instant::now() < deadline => {}
                changed = summoned.changed(), if !votes => if changed.is_err() { return },
                changed = leadership.changed() => if changed.is_err() { return },
                changed = voters.changed() => if changed.is_err() { return },
                reason = &mut failed => {
                    failure_tx.send_replace(Some(reason));
                    return;
                }
            }
        };
        tracing::info!(
            votes = !votes,
            "the voter set of the metadata quorum changed; switching between voter and observer"
        );
        if votes {
            // The remaining voters must receive the change from this node before it stops.
            tokio::time::sleep(Duration::from_millis(factory.settings.election_timeout_ms)).await;
        }
        current.hand_over().await;
        leadership_tx.send_modify(|now| (now.leader, now.active) = (None, false));
        current.shutdown().await;
        match factory.start(start_mode).await {
            Ok((next, _)) => role.store(Arc::new(next)),
            Err(e) => {
                failure_tx.send_replace(Some(format!(
                    "cannot switch between voter and observer in the metadata quorum: {e}"
                )));
                return;
            }
        }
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
