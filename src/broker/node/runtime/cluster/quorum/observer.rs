//! An observer of the metadata quorum. Like a KRaft observer, it replicates the metadata log with Fetch and
//! FetchSnapshot (KIP-595, KIP-630), keeps a local copy, and applies the committed records.
//!
//! `local_log` has the log, snapshots and image on this node's disk. `follow` sends the requests to the leader.

mod controllers;
mod follow;
mod local_log;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::watch;

pub(super) use self::follow::leader_known_to;
use self::follow::{Follower, KnownControllers};
use self::local_log::LocalLog;
use super::identity::Identity;
use super::machine::Publish;
use super::rpc::{NOT_A_VOTER, PeerRequest, PeerResponse};
use super::types::{LogId, log_id};
use super::{
    Committed, FollowerFetch, Leadership, MetadataDisk, MetadataFetchResult, ProposeError, Quorum, QuorumError,
    QuorumSettings, QuorumStatus, Voter, VoterChange, VoterRefusal,
};
use crate::runtime::cluster::peers::connector::Connector;
use logbus_log::LogError;
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, Offset};
use logbus_state::metadata::{MetadataImage, MetadataUpdate};
use logbus_tasks::JoinHandle;

/// A quorum that this node follows as an observer.
#[derive(Debug)]
pub(crate) struct ObserverQuorum {
    kind: ObserverKind,
    controllers: watch::Receiver<KnownControllers>,
    leadership: watch::Receiver<Leadership>,
    disk: MetadataDisk,
    high_watermark: watch::Receiver<Offset>,
    voters: watch::Receiver<Option<Vec<Voter>>>,
    local_log: Arc<Mutex<LocalLog>>,
    summoned: watch::Sender<bool>,
    identity: Identity,
    task: Mutex<Option<JoinHandle<()>>>,
}

/// Starts following the quorum as an observer. `bootstrap` lists the controllers to contact
/// (`controller.quorum.bootstrap.servers`) in addition to the static voters. `publish` receives every metadata update
/// in order. The first one loads the latest snapshot and is published before this function returns, with that image.
pub(crate) fn start_observer(
    settings: &QuorumSettings,
    disk: &MetadataDisk,
    connector: &Connector,
    bootstrap: Vec<String>,
    publish: impl Fn(MetadataUpdate) + Send + Sync + 'static,
) -> Result<(Arc<ObserverQuorum>, MetadataImage), QuorumError> {
    start_observer_as(ObserverKind::Broker, settings, disk, connector, bootstrap, Box::new(publish))
}

/// The kind of node that observes. No leader may count a record towards a commit before that node has synced it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ObserverKind {
    /// A broker, which never counts.
    Broker,
    /// A controller that is not a voter. It syncs before each fetch, because the leader may add it at any time.
    Controller,
    /// A voter that follows Apache Kafka. It fetches without its node id.
    WaitingVoter,
}

pub(super) fn start_observer_as(
    kind: ObserverKind,
    settings: &QuorumSettings,
    disk: &MetadataDisk,
    connector: &Connector,
    bootstrap: Vec<String>,
    publish: Publish,
) -> Result<(Arc<ObserverQuorum>, MetadataImage), QuorumError> {
    let (local_log, image) = LocalLog::open(settings, disk.retention, publish)?;
    let voters = local_log.voters();
    let local_log = Arc::new(Mutex::new(local_log));
    let (follower, channels) = Follower::new(kind, settings, disk, connector, bootstrap, Arc::clone(&local_log))?;
    let task = logbus_tasks::spawn(follower.run());
    let quorum = ObserverQuorum {
        kind,
        controllers: channels.controllers,
        leadership: channels.leadership,
        disk: disk.clone(),
        high_watermark: channels.high_watermark,
        voters,
        local_log,
        summoned: watch::channel(false).0,
        identity: Identity::of(settings),
        task: Mutex::new(Some(task)),
    };
    Ok((Arc::new(quorum), image))
}

impl ObserverQuorum {
    /// Returns whether a request shows that this node is a voter, although its own log does not say so yet.
    async fn is_summoned_by(&self, request: PeerRequest) -> bool {
        match request {
            PeerRequest::Append(_) | PeerRequest::Heartbeat(_) => true,
            // The leader that added this node may have lost its role before it could say so. The new voter set applies
            // even if it is not committed, so the election may need this node's vote (KIP-853).
            PeerRequest::PreVote(request) | PeerRequest::Vote(request) if self.kind == ObserverKind::Controller => {
                let Some(last) = request.last_log_id else { return false };
                self.may_have_missed_its_addition(last).await
            }
            _ => false,
        }
    }

    /// Returns whether a candidate whose log ends at `candidate_last` can have a later voter set than this node.
    async fn may_have_missed_its_addition(&self, candidate_last: LogId) -> bool {
        let local_log = Arc::clone(&self.local_log);
        let Ok((end, epoch)) = logbus_tasks::spawn_blocking(move || local_log.lock().end()).await else { return false };

        // A leader adds only a node that has caught up. One without a log has lost it, and would vote for any candidate.
        end > Offset::ZERO && candidate_last > log_id(epoch, end + -1)
    }
}

impl Quorum for ObserverQuorum {
    fn propose<'a>(
        &'a self,
        _: LeaderEpoch,
        _: Vec<Bytes>,
    ) -> Pin<Box<dyn Future<Output = Result<Committed, ProposeError>> + Send + 'a>> {
        Box::pin(std::future::ready(Err(ProposeError::NotLeader)))
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    fn voters(&self) -> watch::Receiver<Option<Vec<Voter>>> {
        self.voters.clone()
    }

    fn votes(&self) -> bool {
        false
    }

    fn summoned(&self) -> watch::Receiver<bool> {
        self.summoned.subscribe()
    }

    fn change_voters(&self, _: VoterChange) -> Pin<Box<dyn Future<Output = Result<(), VoterRefusal>> + Send + '_>> {
        let refusal =
            VoterRefusal::new(ErrorCode::NotController, "This node is not the leader of the metadata quorum.");
        Box::pin(std::future::ready(Err(refusal)))
    }

    fn status(&self) -> QuorumStatus {
        let leadership = *self.leadership.borrow();
        let high_watermark = *self.high_watermark.borrow();
        QuorumStatus { leadership, high_watermark, voters: Vec::new(), observers: Vec::new(), endpoints: Vec::new() }
    }

    fn leader_endpoint(&self, _: &str) -> Option<(BrokerId, String)> {
        // An observer knows only the endpoint that it uses itself, and does not pass it on.
        self.controllers.borrow().leader_endpoint()
    }

    fn answer_peer(&self, request: Bytes) -> Pin<Box<dyn Future<Output = Bytes> + Send + '_>> {
        let admitted = self.identity.admit(request, self.voters.borrow().as_deref().unwrap_or_default());

        Box::pin(async move {
            let request = match admitted {
                Ok(request) => request,
                Err(reason) => return PeerResponse::Rejected(reason).write().into(),
            };

            if self.is_summoned_by(request).await {
                self.summoned.send_replace(true);
            }
            PeerResponse::Rejected(NOT_A_VOTER.to_owned()).write().into()
        })
    }

    fn read_committed(&self, _: &FollowerFetch) -> Result<MetadataFetchResult, LogError> {
        Ok(MetadataFetchResult::NotHere)
    }

    fn failed(&self) -> Pin<Box<dyn Future<Output = String> + Send>> {
        let mut leadership = self.leadership.clone();
        Box::pin(self.disk.clone().failed_or(async move {
            while leadership.changed().await.is_ok() {}
            "the task that fetches the metadata log has stopped".to_owned()
        }))
    }

    fn snapshot(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(async move {
            let local_log = Arc::clone(&self.local_log);
            let written = logbus_tasks::spawn_blocking(move || local_log.lock().write_snapshot()).await;
            if let Ok(Err(error)) = written {
                self.disk.fail(&error);
            }
        })
    }

    fn shutdown(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(async move {
            let task = self.task.lock().take();
            if let Some(task) = task {
                task.abort();
                let _ = task.await;
            }
            if let Err(error) = self.local_log.lock().close() {
                tracing::warn!("failed to close the metadata log cleanly: {error}");
            }
        })
    }
}
