//! The [`Quorum`] implementation for voters, built on openraft.

use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::WriteOption;
use openraft::{Config, Raft, SnapshotPolicy};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::catch_up::{self, CatchUp};
use super::identity::{Identity, is_voter};
use super::leadership::{self, LeaderContact, watch_leadership};
use super::machine::{ApplyProgress, Publish, StateMachine};
use super::network::Peers;
use super::peers::PeerHandler;
use super::progress::{Observers, VoterProgress, watch_progress};
use super::store::{Closer, LogStore, Shared};
use super::types::{
    Membership, Types, Value, Voter, is_in_voter_set, kraft_version_of, membership_of, offset_of, voters_of,
};
use super::voter_channels::QuorumChannels;
use super::{
    Committed, FollowerFetch, Leadership, MetadataDisk, MetadataFetchResult, ProposeError, Quorum, QuorumError,
    QuorumSettings, QuorumStatus, VoterChange, VoterRefusal, voters,
};
use crate::runtime::cluster::peers::connector::Connector;
#[cfg(test)]
use crate::runtime::cluster::peers::security::Outbound;
use logbus_log::LogError;
use logbus_log::storage::METADATA_DIR;
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, Offset, TimestampMs};
use logbus_state::metadata::{MetadataImage, MetadataUpdate};
use logbus_tasks::JoinHandle;

/// How long a shutdown waits for a snapshot that replaces one which Apache Kafka cannot start from.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(10);

/// A quorum that runs on openraft.
pub(crate) struct RaftQuorum {
    raft: Raft<Types, StateMachine>,
    peer_handler: PeerHandler,
    log: Arc<Shared>,
    disk: MetadataDisk,
    observers: Mutex<Observers>,
    voter_progress: Arc<Mutex<VoterProgress>>,
    /// The directory ids and endpoints that static voters have reported.
    reported_voters: Mutex<BTreeMap<BrokerId, Voter>>,
    leadership: watch::Receiver<Leadership>,
    voters: watch::Receiver<Option<Vec<Voter>>>,
    channels: Arc<QuorumChannels>,
    /// The timestamp of the last proposal.
    last_timestamp: AtomicI64,
    closer: Mutex<Option<Closer>>,
    tasks: Mutex<Vec<JoinHandle<()>>>,
    node_id: BrokerId,
    progress: Arc<ApplyProgress>,
}

impl fmt::Debug for RaftQuorum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RaftQuorum").field("leadership", &*self.leadership.borrow()).finish()
    }
}

/// Starts this node as a voter. `publish` receives every metadata update in order. The first one loads the latest
/// snapshot and is published before this function returns, with that image.
///
/// # Errors
/// [`QuorumError`] if the directory is unusable, or this node is not in the voter set.
#[cfg(test)]
pub(crate) async fn start_voter(
    settings: &QuorumSettings,
    outbound: &Outbound,
    publish: impl Fn(MetadataUpdate) + Send + Sync + 'static,
) -> Result<(Arc<RaftQuorum>, MetadataImage), QuorumError> {
    let connector = Connector::with_default_timeouts(outbound);
    start_in_mode(settings, &MetadataDisk::default(), &connector, publish, StartMode::ListedInLog).await
}

/// The reason that a node starts as a voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StartMode {
    /// Its own log lists it in the voter set.
    ListedInLog,
    /// A leader sends it entries, or a candidate requests its vote. The entry that adds this node is still to come.
    RequestedByLeader,
}

pub(super) async fn start_in_mode(
    settings: &QuorumSettings,
    disk: &MetadataDisk,
    connector: &Connector,
    publish: impl Fn(MetadataUpdate) + Send + Sync + 'static,
    mode: StartMode,
) -> Result<(Arc<RaftQuorum>, MetadataImage), QuorumError> {
    let publish: Publish = Box::new(publish);
    let mut machine = StateMachine::open(settings, publish)?;
    let (store, closer) = LogStore::open(settings, disk, machine.membership().clone())?;
    if store.snapshot_splits_batch()? {
        machine.snapshot_check.on_split_batch();
    }
    let members = store.members();
    let voters: Vec<i32> = members.voter_ids().collect();
    let node = settings.node_id.get();
    if voters.is_empty() && mode == StartMode::ListedInLog {
        return Err(QuorumError::NoVoters(settings.metadata_dir.join(METADATA_DIR)));
    }
    let log = store.shared();
    let is_outdated = is_outdated_sole_voter(&members, node, &log);
    let is_listed = is_in_voter_set(&voters_of(&members), settings) && !is_outdated;
    if !is_listed && mode == StartMode::ListedInLog {
        return Err(QuorumError::NotAVoter { node, voters });
    }
    let initial_voters = voters_of(machine.membership());
    let image = machine.image();
    let apply_progress = machine.progress();
    let engine_error = |e: &dyn fmt::Display| QuorumError::Engine(e.to_string());
    let timeout = settings.election_timeout_ms.max(200);
    let config = Config {
        cluster_name: METADATA_DIR.to_owned(),
        heartbeat_interval: (timeout / 5).max(20),
        // A follower waits for the leader's lease, which is the maximum election timeout, and then for its own timeout.
        // By default the sum is at least as long as Kafka waits for its leader (controller.quorum.fetch.timeout.ms).
        election_timeout_min: timeout / 10 * 9,
        election_timeout_max: timeout / 10 * 12,
        // A leader that has lost its majority stops sending heartbeats, so that the voters that can still hear it may
        // elect another.
        quorum_loss_probe_interval: Some(timeout * 3),
        // Large enough that a command of 10,000 records does not take a hundred round trips to each voter.
        max_payload_entries: 4096,
        // Snapshots are triggered by bytes and time, as in Kafka. See `trigger_snapshots`.
        snapshot_policy: SnapshotPolicy::Never,
        // The log starts where the snapshot ends, so the snapshot's file name gives the epoch before the first entry.
        max_in_snapshot_log_to_keep: 0,
        // `watch_voters` enables elections.
        enable_elect: false,
        enable_pre_vote: Some(true),
        // A wiped or restored voter comes back with a shorter log under the same id, and must be replicated to again.
        // `catch_up` restricts its votes meanwhile.
        allow_log_reversion: Some(true),
        // A restarted leader starts a new epoch, by which time its earlier proposals are committed or discarded.
        enable_leader_restore: Some(false),
        ..Config::default()
    };
    let config = config.validate().map_err(|e| engine_error(&e))?;

    let request_timeout = connector.client.request_timeout.max(Duration::from_millis(timeout));
    let connector = connector.for_client(format!("voter-{node}"), request_timeout);
    let channels = Arc::new(QuorumChannels::new(&settings.cluster_id, settings.node_id, connector));
    let peers = Peers {
        channels: Arc::clone(&channels),
        pre_votes: Arc::default(),
        catch_up: Arc::new(CatchUp::open(settings.metadata_dir.join(METADATA_DIR))),
        election_timeout: Duration::from_millis(config.election_timeout_min),
    };
    let raft = Raft::new(node, Arc::new(config), peers.clone(), store, machine).await.map_err(|e| engine_error(&e))?;
    if voters == [node] && is_listed {
        // A sole voter does not need to wait for the election timeout.
        raft.trigger().elect(false).await.map_err(|e| engine_error(&e))?;
    }

    let (leadership_tx, leadership) = watch::channel(Leadership::default());
    let (voters_tx, voters) = watch::channel(None);
    let majority_timeout = Duration::from_millis(timeout * 3 / 2);
    let leader_contact = LeaderContact::new(Duration::from_millis(timeout * 2));
    let voter_progress = Arc::default();
    let tasks = vec![
        logbus_tasks::spawn(watch_leadership(
            raft.clone(),
            leadership_tx,
            majority_timeout,
            Arc::clone(&leader_contact),
        )),
        logbus_tasks::spawn(watch_voters(raft.clone(), voters_tx, Arc::clone(&channels), Arc::clone(&log), node)),
        logbus_tasks::spawn(catch_up::run(raft.clone(), peers.clone(), disk.clone())),
        logbus_tasks::spawn(watch_progress(raft.clone(), Arc::clone(&voter_progress))),
        logbus_tasks::spawn(trigger_snapshots(raft.clone(), Arc::clone(&apply_progress), settings.clone())),
    ];
    let peer_handler = PeerHandler {
        raft: raft.clone(),
        identity: Identity::of(settings),
        peers,
        voters: voters.clone(),
        initial_voters,
        static_voters: membership_of(&settings.static_voters),
        dir: settings.metadata_dir.join(METADATA_DIR),
        leader_contact,
        disk: disk.clone(),
        incoming: Arc::default(),
    };
    let quorum = RaftQuorum {
        raft,
        peer_handler,
        log,
        disk: disk.clone(),
        observers: Mutex::default(),
        voter_progress,
        reported_voters: Mutex::default(),
        leadership,
        voters,
        channels,
        last_timestamp: AtomicI64::new(0),
        closer: Mutex::new(Some(closer)),
        tasks: Mutex::new(tasks),
        node_id: settings.node_id,
        progress: apply_progress,
    };
    Ok((Arc::new(quorum), image))
}

/// Returns whether `members` is from an earlier time at which this node was the only voter. A node that copies the log
/// again passes through that time, and needs no other vote to elect itself. It has heard from a later leader, however,
/// which a sole voter never does.
fn is_outdated_sole_voter(members: &Membership, node: i32, log: &Shared) -> bool {
    members.voter_ids().eq([node]) && kraft_version_of(members) > 0 && log.is_behind_another_leader()
}

async fn watch_voters(
    raft: Raft<Types, StateMachine>,
    voters_tx: watch::Sender<Option<Vec<Voter>>>,
    channels: Arc<QuorumChannels>,
    log: Arc<Shared>,
    node: i32,
) {
    let mut metrics = raft.metrics();
    let mut learned = None;
    let mut may_elect = false;
    loop {
        let (effective, committed) = {
            let metrics = metrics.borrow_and_update();
            (metrics.membership_config.clone(), metrics.committed_membership_config.clone())
        };

        // Elections stay off without a voter set, because the first one that arrives may be outdated.
        let members = effective.membership();
        let is_known = members.voter_ids().next().is_some() && !is_outdated_sole_voter(members, node, &log);
        // Setting it wakes the Raft engine, whose new metrics would wake this loop.
        if std::mem::replace(&mut may_elect, is_known) != is_known {
            raft.runtime_config().elect(is_known);
        }

        // A voter's endpoints take effect as soon as they are written, like its membership.
        if learned.as_ref() != Some(&effective) {
            channels.update(&voters_of(effective.membership()));
            learned = Some(effective);
        }

        let voters = voters_of(committed.membership());
        // There is no committed membership until the first log entry is committed.
        if is_known && !voters.is_empty() {
            voters_tx.send_if_modified(|before| before.replace(voters.clone()).as_ref() != Some(&voters));
        }
        if metrics.changed().await.is_err() {
            return;
        }
    }
}

async fn trigger_snapshots(
    raft: Raft<Types, StateMachine>,
    apply_progress: Arc<ApplyProgress>,
    settings: QuorumSettings,
) {
    let mut last = tokio::time::Instant::now();
    let interval = Duration::from_millis(settings.snapshot_after_ms);
    let mut replace = apply_progress.replace_snapshot();
    replace.mark_changed();
    loop {
        let _ = tokio::time::timeout(Duration::from_secs(1), replace.changed()).await;
        let must_replace = replace.borrow_and_update().is_some();
        let bytes = apply_progress.bytes();
        let by_time = !interval.is_zero() && last.elapsed() >= interval && bytes > 0;
        if bytes >= settings.snapshot_after_bytes || by_time || must_replace {
            last = tokio::time::Instant::now();
            if raft.trigger().snapshot().await.is_err() {
                return;
            }
        }
    }
}

impl RaftQuorum {
    /// Returns a timestamp that differs from the last proposal's. A batch holds records of one timestamp, so every voter
    /// then starts a batch with each proposal. Kafka needs that: it cannot resume from the middle of a batch, whether after
    /// a snapshot or as a follower.
    fn next_timestamp(&self) -> i64 {
        let now = TimestampMs::now().get();
        let timestamp = now + i64::from(now == self.last_timestamp.load(Ordering::Relaxed));
        self.last_timestamp.store(timestamp, Ordering::Relaxed);
        timestamp
    }
}

impl Quorum for RaftQuorum {
    fn propose<'a>(
        &'a self,
        epoch: LeaderEpoch,
        values: Vec<Bytes>,
    ) -> Pin<Box<dyn Future<Output = Result<Committed, ProposeError>> + Send + 'a>> {
        Box::pin(async move {
            let leadership = *self.leadership.borrow();
            if leadership.leader != Some(self.node_id) || leadership.epoch != epoch {
                return Err(ProposeError::NotLeader);
            }

            let timestamp = self.next_timestamp();
            let count = values.len();
            let values =
                values.into_iter().map(move |bytes| Value { timestamp, bytes: bytes.into(), is_kraft_version: false });
            let results = self.raft.client_write_many(values, WriteOption::default()).await;
            let mut results = results.map_err(|error| ProposeError::Stopped(error.to_string()))?;
            self.channels.stats().count_appended(count as u64);

            // The records have their place in the log. Each is reported separately when it is committed.
            let committed: Committed = Box::pin(async move {
                let mut last = None;
                for _ in 0..count {
                    match results.next().await {
                        Some(Ok(Ok(written))) => last = Some(written.log_id),
                        Some(Ok(Err(_))) => return Err(ProposeError::Lost),
                        Some(Err(fatal)) => return Err(ProposeError::Stopped(fatal.to_string())),
                        None => return Err(ProposeError::Lost),
                    }
                }
                last.map(|id| offset_of(&id)).ok_or(ProposeError::Lost)
            });
            Ok(committed)
        })
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    fn voters(&self) -> watch::Receiver<Option<Vec<Voter>>> {
        self.voters.clone()
    }

    fn votes(&self) -> bool {
        true
    }

    fn summoned(&self) -> watch::Receiver<bool> {
        let (_, never_summoned) = watch::channel(false);
        never_summoned
    }

    fn change_voters(
        &self,
        change: VoterChange,
    ) -> Pin<Box<dyn Future<Output = Result<(), VoterRefusal>> + Send + '_>> {
        Box::pin(async move {
            if !self.leadership.borrow().active {
                return Err(VoterRefusal::new(
                    ErrorCode::NotController,
                    "This node is not the leader of the metadata quorum.",
                ));
            }
            if let VoterChange::Name { dry_run } = change {
                let reported = self.reported_voters.lock().clone();
                return voters::upgrade_to_dynamic(&self.raft, &reported, dry_run).await;
            }
            let caught_up = self.observers.lock().caught_up(TimestampMs::now());
            let (stored, voters) = voters::validate(&self.raft, &change, &caught_up).await?;
            if let VoterChange::Add(voter) | VoterChange::Update(voter) = change {
                self.channels.verify_endpoint(&voter).await.map_err(|why| {
                    let text = format!("Voter {} cannot be reached: {why}. Check its controller listener.", voter.id);
                    VoterRefusal::new(ErrorCode::RequestTimedOut, text)
                })?;
                if kraft_version_of(stored.membership()) == 0 {
                    self.reported_voters.lock().insert(voter.id, voter);
                    return Ok(());
                }
            }
            voters::append(&self.raft, &stored, &voters).await
        })
    }

    fn open_transaction(&self) -> Option<Offset> {
        self.progress.open_transaction()
    }

    fn status(&self) -> QuorumStatus {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let membership = metrics.membership_config.membership();
        let now = TimestampMs::now();
        let voters = self.voter_progress.lock().update(&metrics, now);
        QuorumStatus {
            leadership: *self.leadership.borrow(),
            high_watermark: metrics.cluster_committed.as_ref().map_or(Offset::ZERO, |id| offset_of(id).next()),
            voters,
            // Leave out observers that have just become voters.
            observers: {
                let observers = self.observers.lock().current(now);
                let voters = voters_of(membership);
                observers.into_iter().filter(|o| !is_voter(&voters, o.id, o.directory_id)).collect()
            },
            endpoints: membership.nodes().map(|(id, member)| (BrokerId(*id), member.voter(*id).endpoints)).collect(),
        }
    }

    fn failed(&self) -> Pin<Box<dyn Future<Output = String> + Send>> {
        let mut metrics = self.raft.metrics();
        Box::pin(self.disk.clone().failed_or(async move {
            loop {
                if let Err(fatal) = &metrics.borrow_and_update().running_state {
                    return fatal.to_string();
                }
                if metrics.changed().await.is_err() {
                    return "the Raft engine has stopped".to_owned();
                }
            }
        }))
    }

    fn snapshot(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(async move {
            let _ = self.raft.trigger().snapshot().await;
        })
    }

    fn leader_endpoint(&self, listener: &str) -> Option<(BrokerId, String)> {
        let leader = self.leadership.borrow().leader?;
        let metrics = self.raft.metrics().borrow_watched().clone();
        let member = metrics.membership_config.membership().get_node(&leader.get())?;
        let voter = member.voter(leader.get());
        let endpoint = voter.endpoint(listener)?;
        Some((leader, logbus_model::address(&endpoint.host, endpoint.port)))
    }

    fn answer_peer(&self, request: Bytes) -> Pin<Box<dyn Future<Output = Bytes> + Send + '_>> {
        Box::pin(self.peer_handler.handle(request))
    }

    fn read_committed(&self, fetch: &FollowerFetch) -> Result<MetadataFetchResult, LogError> {
        if !self.leadership.borrow().active {
            return Ok(MetadataFetchResult::NotHere);
        }
        let metrics = self.raft.metrics();
        let applied = metrics.borrow_watched().last_applied.as_ref().map_or(Offset::ZERO, |id| offset_of(id).next());
        let result = self.log.read_committed(fetch, applied).inspect_err(|error| self.disk.fail_if_broken(error))?;
        let voters = voters_of(metrics.borrow_watched().membership_config.membership());
        let votes = is_voter(&voters, fetch.id, fetch.directory_id);
        if fetch.id != BrokerId::NONE && !votes && matches!(result, MetadataFetchResult::Batches { .. }) {
            self.observers.lock().record_fetch(fetch, applied, TimestampMs::now());
        }
        Ok(result)
    }

    fn hand_over(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(leadership::transfer_leadership(&self.raft))
    }

    fn shutdown(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(async move {
            let mut replace = self.progress.replace_snapshot();
            let _ =
                tokio::time::timeout(SNAPSHOT_TIMEOUT, async { replace.wait_for(Option::is_none).await.is_ok() }).await;
            for task in self.tasks.lock().drain(..) {
                task.abort();
            }
            let _ = self.raft.shutdown().await;
            self.channels.update(&[]);
            let closer = self.closer.lock().take();
            if let Some(closer) = closer {
                closer.close().await;
            }
        })
    }
}
