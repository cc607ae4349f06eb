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

use super::raft::{Entry, enter};
use super::types::has_vote;
use super::{
    Committed, FollowerFetch, Leadership, ProposeError, Quorum, QuorumError, QuorumSettings, QuorumStatus, Stretch,
    Voter, VoterChange, VoterRefusal, start_observer,
};
use crate::runtime::peers::security::Outbound;
use logbus_log::LogError;
use logbus_model::{BrokerId, LeaderEpoch, Offset};
use logbus_state::metadata::{MetadataImage, MetadataUpdate};

/// How long a node that became a voter at the leader's request waits for its log to list it in the voter set.
const SUMMONS: Duration = Duration::from_secs(10);

type Part = Arc<dyn Quorum>;
type Publisher = Arc<dyn Fn(MetadataUpdate) + Send + Sync>;

/// A quorum member that switches between the voter and observer roles.
pub struct AdaptiveQuorum {
    part: Arc<ArcSwap<Part>>,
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
struct Parts {
    settings: QuorumSettings,
    outbound: Outbound,
    bootstrap: Vec<String>,
    publish: Publisher,
}

impl Parts {
    /// Starts as a voter if the log lists this node or a leader treats it as a voter, and as an observer otherwise.
    async fn begin(&self, entry: Entry) -> Result<(Part, MetadataImage), QuorumError> {
        let publish = Arc::clone(&self.publish);
        match enter(&self.settings, &self.outbound, move |update| publish(update), entry).await {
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
    let parts = Parts { settings: settings.clone(), outbound: outbound.clone(), bootstrap, publish: Arc::new(publish) };
    let (first, image) = parts.begin(Entry::ByTheLog).await?;
    let part = Arc::new(ArcSwap::from_pointee(first));
    let (tell, leadership) = watch::channel(Leadership::default());
    let (tell_voters, voters) = watch::channel(None);
    let (fail, failure) = watch::channel(None);
    let task = tokio::spawn(keep(parts, Arc::clone(&part), tell, tell_voters, fail));
    Ok((Arc::new(AdaptiveQuorum { part, leadership, voters, failure, task: Mutex::new(Some(task)) }), image))
}

/// Forwards the state of the current role, and switches roles when the voter set changes.
async fn keep(
    parts: Parts,
    part: Arc<ArcSwap<Part>>,
    tell: watch::Sender<Leadership>,
    tell_voters: watch::Sender<Option<Vec<Voter>>>,
    fail: watch::Sender<Option<String>>,
) {
    loop {
        let current = Part::clone(&part.load());
        let votes = current.votes();
        let (mut leadership, mut voters, mut summoned) = (current.leadership(), current.voters(), current.summoned());
        let mut failed = current.failed();
        let patience = Instant::now() + SUMMONS;
        // A voter started at the leader's request counts as listed until the timeout.
        let mut was_named = false;
        let entry = loop {
            let now = *leadership.borrow_and_update();
            tell.send_if_modified(|before| std::mem::replace(before, now) != now);
            let known = voters.borrow_and_update().clone();
            let named = known.as_deref().map(|voters| has_vote(voters, &parts.settings));
            // A role that has just started does not know the voter set yet.
            if known.is_some() {
                tell_voters.send_if_modified(|before| std::mem::replace(before, known.clone()) != known);
            }
            was_named |= named == Some(true);
            let is_over =
                if votes { named == Some(false) && (was_named || Instant::now() >= patience) } else { was_named };
            if is_over {
                break Entry::ByTheLog;
            }
            if *summoned.borrow_and_update() {
                break Entry::Summoned;
            }
            tokio::select! {
                () = tokio::time::sleep_until(patience), if votes && !was_named && Instant::now() < patience => {}
                changed = summoned.changed(), if !votes => if changed.is_err() { return },
                changed = leadership.changed() => if changed.is_err() { return },
                changed = voters.changed() => if changed.is_err() { return },
                reason = &mut failed => {
                    fail.send_replace(Some(reason));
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
            tokio::time::sleep(Duration::from_millis(parts.settings.election_timeout_ms)).await;
        }
        current.hand_over().await;
        tell.send_modify(|now| (now.leader, now.active) = (None, false));
        current.shutdown().await;
        match parts.begin(entry).await {
            Ok((next, _)) => part.store(Arc::new(next)),
            Err(e) => {
                fail.send_replace(Some(format!(
                    "cannot switch between voter and observer in the metadata quorum: {e}"
                )));
                return;
            }
        }
    }
}

impl AdaptiveQuorum {
    fn part(&self) -> Part {
        Part::clone(&self.part.load())
    }
}

impl Quorum for AdaptiveQuorum {
    fn propose<'a>(
        &'a self,
        epoch: LeaderEpoch,
        values: Vec<Bytes>,
    ) -> Pin<Box<dyn Future<Output = Result<Committed, ProposeError>> + Send + 'a>> {
        let part = self.part();
        Box::pin(async move { part.propose(epoch, values).await })
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    fn voters(&self) -> watch::Receiver<Option<Vec<Voter>>> {
        self.voters.clone()
    }

    fn votes(&self) -> bool {
        self.part().votes()
    }

    fn summoned(&self) -> watch::Receiver<bool> {
        self.part().summoned()
    }

    fn open_transaction(&self) -> Option<Offset> {
        self.part().open_transaction()
    }

    fn status(&self) -> QuorumStatus {
        self.part().status()
    }

    fn leader_endpoint(&self, listener: &str) -> Option<(BrokerId, String)> {
        self.part().leader_endpoint(listener)
    }

    fn answer_peer(&self, request: Bytes) -> Pin<Box<dyn Future<Output = Bytes> + Send + '_>> {
        let part = self.part();
        Box::pin(async move { part.answer_peer(request).await })
    }

    fn read_committed(&self, fetch: &FollowerFetch) -> Result<Stretch, LogError> {
        self.part().read_committed(fetch)
    }

    fn change_voters(
        &self,
        change: VoterChange,
    ) -> Pin<Box<dyn Future<Output = Result<(), VoterRefusal>> + Send + '_>> {
        let part = self.part();
        Box::pin(async move { part.change_voters(change).await })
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
        let part = self.part();
        Box::pin(async move { part.snapshot().await })
    }

    fn hand_over(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        let part = self.part();
        Box::pin(async move { part.hand_over().await })
    }

    fn shutdown(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(async move {
            let task = self.task.lock().take();
            if let Some(task) = task {
                task.abort();
                let _ = task.await;
            }
            self.part().shutdown().await;
        })
    }
}
