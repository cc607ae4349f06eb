//! An observer's requests to the quorum: it finds the leader, fetches new records, and fetches a snapshot if the
//! leader's log no longer has them.

use std::collections::BTreeMap;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::watch;

use super::super::{Leadership, METADATA_TOPIC, MetadataDisk, QuorumError, QuorumSettings, catch_up};
use super::ObserverKind;
use super::controllers::ControllerChannels;
use super::local_log::LocalLog;
use crate::runtime::cluster::peers::connector::Connector;
use crate::runtime::cluster::quorum::QuorumStats;
use logbus_client::{ClientError, Connection};
use logbus_log::LogError;
use logbus_log::storage::{CheckpointName, METADATA_DIR};
use logbus_model::{BrokerId, CollectRows as _, ErrorCode, LeaderEpoch, Offset, Uuid};
use logbus_wire::messages::fetch::{
    FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData, ReplicaState,
};
use logbus_wire::messages::fetch_snapshot::{
    FetchSnapshotRequest, FetchSnapshotRequestPartitionSnapshot, FetchSnapshotRequestSnapshotId,
    FetchSnapshotRequestTopicSnapshot,
};

/// `MaxFetchWaitMs` of KRaft.
const MAX_WAIT: Duration = Duration::from_millis(500);
/// Maximum bytes per fetch, unless the first batch is larger. It is KRaft's `MAX_FETCH_SIZE`.
const FETCH_BYTES: i32 = 1 << 20;
/// The first version with the fetcher's high watermark.
const MAX_FETCH_VERSION: i16 = 18;
/// Maximum bytes per FetchSnapshot request.
const CHUNK_BYTES: i32 = 1 << 20;
/// Backoff when no controller or leader is available.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// Backoff when the leader is known, but does not serve the log.
const LEADER_BACKOFF: Duration = Duration::from_millis(5);
/// Maximum number of different errors that are logged until a controller responds again.
const MAX_LOGGED_ERRORS: usize = 20;

/// The observer's view of the controllers.
#[derive(Clone, Debug, Default)]
pub(super) struct KnownControllers {
    leader: Option<BrokerId>,
    epoch: LeaderEpoch,
    /// The addresses of the controllers.
    addresses: BTreeMap<BrokerId, String>,
}

impl KnownControllers {
    pub(super) fn leader_endpoint(&self) -> Option<(BrokerId, String)> {
        let leader = self.leader?;
        Some((leader, self.addresses.get(&leader)?.clone()))
    }
}

/// Receivers for the fetcher's state.
pub(super) struct Channels {
    pub(super) controllers: watch::Receiver<KnownControllers>,
    pub(super) leadership: watch::Receiver<Leadership>,
    pub(super) high_watermark: watch::Receiver<Offset>,
}

/// The task that fetches the metadata log.
pub(super) struct Follower {
    kind: ObserverKind,
    node_id: BrokerId,
    replica_id: BrokerId,
    directory_id: Uuid,
    cluster_id: String,
    local_log: Arc<Mutex<LocalLog>>,
    channels: ControllerChannels,
    fetch_timeout: Duration,
    /// The time of the first rejection since a leader became known or last served a fetch.
    rejected_since: Option<Instant>,
    /// The directory of the log, while it has the marker of `catch_up`.
    marked_dir: Option<PathBuf>,
    controllers: watch::Sender<KnownControllers>,
    leadership: watch::Sender<Leadership>,
    disk: MetadataDisk,
    stats: Arc<QuorumStats>,
    high_watermark: watch::Sender<Offset>,
}

/// The reason that a fetch failed.
enum FollowError {
    /// A controller or network error. A retry or another controller may succeed.
    Remote(String),
    /// A local disk failure or corrupt data, which is fatal.
    Local(LogError),
}

impl From<LogError> for FollowError {
    fn from(error: LogError) -> FollowError {
        FollowError::Local(error)
    }
}

impl From<ClientError> for FollowError {
    fn from(error: ClientError) -> FollowError {
        FollowError::Remote(error.to_string())
    }
}

impl Follower {
    pub(super) fn new(
        kind: ObserverKind,
        settings: &QuorumSettings,
        disk: &MetadataDisk,
        connector: &Connector,
        bootstrap: Vec<String>,
        local_log: Arc<Mutex<LocalLog>>,
    ) -> Result<(Follower, Channels), QuorumError> {
        let endpoint = |voter: &super::super::Voter| {
            let at = voter.endpoints.first()?;
            Some((voter.id, logbus_model::address(&at.host, at.port)))
        };
        let addresses: BTreeMap<BrokerId, String> = settings.static_voters.iter().filter_map(endpoint).to_map();
        let bootstrap: Vec<String> = bootstrap.into_iter().chain(addresses.values().cloned()).collect();
        if bootstrap.is_empty() {
            return Err(QuorumError::NoVoters(settings.metadata_dir.join(METADATA_DIR)));
        }
        let fetch_timeout = Duration::from_millis(settings.fetch_timeout_ms.max(1000));
        let connector = connector.for_client(format!("observer-{}", settings.node_id), fetch_timeout);
        let (known, known_seen) =
            watch::channel(KnownControllers { epoch: LeaderEpoch::NONE, addresses, ..KnownControllers::default() });
        let (leadership, leadership_seen) = watch::channel(Leadership::default());
        let (high_watermark, high_watermark_seen) = watch::channel(local_log.lock().high_watermark());
        let follower = Follower {
            kind,
            node_id: settings.node_id,
            replica_id: if kind == ObserverKind::WaitingVoter { BrokerId::NONE } else { settings.node_id },
            directory_id: settings.directory_id,
            cluster_id: settings.cluster_id.clone(),
            local_log,
            stats: Arc::clone(&connector.quorum_stats),
            channels: ControllerChannels::new(connector, bootstrap),
            fetch_timeout,
            rejected_since: None,
            marked_dir: Some(settings.metadata_dir.join(METADATA_DIR)).filter(|dir| catch_up::is_marked(dir)),
            controllers: known,
            leadership,
            disk: disk.clone(),
            high_watermark,
        };
        let channels =
            Channels { controllers: known_seen, leadership: leadership_seen, high_watermark: high_watermark_seen };
        Ok((follower, channels))
    }

    /// Fetches until the disk fails or the task is aborted.
    pub(super) async fn run(mut self) {
        let mut logged_errors = Vec::new();
        loop {
            let leader = self.controllers.borrow().leader_endpoint().map(|(_, address)| address);
            let Some(connection) = self.channels.connect(leader.as_deref(), self.fetch_timeout).await else {
                self.start_over().await;
                continue;
            };
            match self.fetch_once(&connection).await {
                Ok(()) => logged_errors.clear(),
                Err(FollowError::Remote(why)) => {
                    // The controllers are tried in turn, so consecutive errors differ.
                    if logged_errors.len() < MAX_LOGGED_ERRORS && !logged_errors.contains(&why) {
                        tracing::warn!("failed to fetch the metadata log: {why}");
                        logged_errors.push(why);
                    }
                    connection.close("a fetch of the metadata log failed");
                    self.start_over().await;
                }
                Err(FollowError::Local(error)) => return self.disk.fail(&error),
            }
        }
    }

    /// Forgets the leader and backs off, so that the next fetch goes to another controller.
    async fn start_over(&mut self) {
        self.rejected_since = None;
        self.forget_leader();
        tokio::time::sleep(RETRY_BACKOFF).await;
    }

    /// Runs disk work on a blocking thread, so that a slow sync does not delay this broker's heartbeats.
    async fn with_local_log<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut LocalLog) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, FollowError> {
        let local_log = Arc::clone(&self.local_log);
        let high_watermark = self.high_watermark.clone();
        let done = logbus_tasks::spawn_blocking(move || {
            let mut local_log = local_log.lock();
            if local_log.is_closed() {
                return Err(FollowError::Remote("the node is shutting down".to_owned()));
            }
            let result = work(&mut local_log)?;
            high_watermark.send_replace(local_log.high_watermark());
            Ok(result)
        });
        done.await.map_err(|e| FollowError::Remote(e.to_string()))?
    }

    fn forget_leader(&self) {
        self.controllers.send_modify(|known| known.leader = None);
        self.leadership.send_if_modified(|now| now.leader.take().is_some());
    }

    /// Forgets an epoch that may have no leader in this quorum. It would hide every leader of a lower epoch.
    fn forget_epoch(&self) {
        self.controllers.send_modify(|known| known.epoch = LeaderEpoch::NONE);
    }

    /// Refuses a leader whose response would discard applied records. They were committed, so it leads another quorum.
    fn check_keeps_applied(&self, address: &str, data: &PartitionData) -> Result<(), FollowError> {
        let local_log = self.local_log.lock();
        let kept = if data.snapshot_id.end_offset >= 0 {
            Offset(data.snapshot_id.end_offset)
        } else if let Some((epoch, end)) = divergence(data) {
            local_log.truncation_offset(epoch, end)
        } else {
            return Ok(());
        };
        if kept >= local_log.applied() {
            return Ok(());
        }
        self.forget_epoch();
        Err(FollowError::Remote(format!(
            "{address} leads a metadata log that lacks committed records, so this node does not follow it. Keep this \
             node's copy, and check whether that controller was formatted again: see docs/broker/replace-a-node.md"
        )))
    }

    /// Updates the known leader from a response, unless the response has an older epoch.
    fn update_leader(&self, response: &FetchResponse, data: &PartitionData) {
        let current_leader = &data.current_leader;
        self.controllers.send_if_modified(|known| {
            for node in &response.node_endpoints {
                known.addresses.insert(BrokerId(node.node_id), logbus_model::address(&node.host, node.port));
            }
            let epoch = LeaderEpoch(current_leader.leader_epoch);
            if epoch < known.epoch || current_leader.leader_epoch < 0 {
                return false;
            }
            // The voters may still name this node, if it was their leader before it lost its disk.
            let leader = Some(BrokerId(current_leader.leader_id)).filter(|id| id.get() >= 0 && *id != self.node_id);
            let changed = epoch > known.epoch || known.leader != leader;
            (known.epoch, known.leader) = (epoch, leader);
            changed
        });
        let (leader, epoch) = {
            let known = self.controllers.borrow();
            (known.leader, known.epoch)
        };
        let now = Leadership { leader, epoch, active: false };
        self.leadership.send_if_modified(|before| std::mem::replace(before, now) != now);
    }

    async fn fetch_once(&mut self, connection: &Connection) -> Result<(), FollowError> {
        let version = fetch_version(connection).map_err(FollowError::Remote)?;
        let (end, last_epoch) = self.local_log.lock().end();
        let request = self.fetch_request(end, last_epoch);
        let response = connection.send_in(&request, version, self.fetch_timeout).await?;
        let refused = |what: &str, code: i16| {
            FollowError::Remote(format!(
                "{} rejected {what}: {}",
                connection.address(),
                ErrorCode::from_code(code).name()
            ))
        };
        if response.error_code != 0 {
            return Err(refused("Fetch", response.error_code));
        }
        let Some(data) = response.responses.first().and_then(|topic| topic.partitions.first()) else {
            return Err(FollowError::Remote(format!(
                "{} sent a Fetch response without partitions",
                connection.address()
            )));
        };
        self.update_leader(&response, data);
        match ErrorCode::from_code(data.error_code) {
            ErrorCode::None => self.rejected_since = None,
            // The response named the current leader, if there is one.
            ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch => {
                // A leader that is named but never serves is forgotten, as after Kafka's fetch timeout.
                if self.rejected_since.get_or_insert_with(Instant::now).elapsed() >= self.fetch_timeout {
                    return Err(refused("Fetch of the metadata log", data.error_code));
                }
                let leader = self.controllers.borrow().leader_endpoint();
                match leader {
                    None => {
                        self.channels.on_no_leader(connection);
                        self.start_over().await;
                    }
                    // It names itself if it has resigned, or is not active yet.
                    Some((_, address)) if address == connection.address() => tokio::time::sleep(LEADER_BACKOFF).await,
                    Some(_) => {}
                }
                return Ok(());
            }
            // This controller has not heard of the latest election yet, or that election had no winner.
            ErrorCode::UnknownLeaderEpoch => {
                if data.current_leader.leader_id >= 0 {
                    self.forget_epoch();
                }
                self.channels.on_no_leader(connection);
                self.start_over().await;
                return Ok(());
            }
            code => return Err(refused("Fetch of the metadata log", code.code())),
        }
        self.check_keeps_applied(connection.address(), data)?;
        let Leadership { leader, epoch, .. } = *self.leadership.borrow();
        self.with_local_log(move |local_log| local_log.record_leader(leader, epoch)).await?;
        if data.snapshot_id.end_offset >= 0 {
            let name =
                CheckpointName { end: Offset(data.snapshot_id.end_offset), epoch: LeaderEpoch(data.snapshot_id.epoch) };
            return self.fetch_snapshot(connection, name).await;
        }
        if let Some((epoch, end)) = divergence(data) {
            return self.with_local_log(move |local_log| local_log.truncate(epoch, end)).await;
        }
        let records = data.records.clone();
        let high_watermark = Offset(data.high_watermark);
        let must_sync = self.kind == ObserverKind::Controller;
        let stats = Arc::clone(&self.stats);
        self.with_local_log(move |local_log| {
            if let Some(records) = &records {
                local_log.append(records)?;
                let (new_end, _) = local_log.end();
                stats.count_replicated(u64::try_from(new_end.get() - end.get()).unwrap_or(0));
            }
            local_log.commit(high_watermark)?;
            if must_sync { local_log.sync() } else { Ok(()) }
        })
        .await?;
        self.unmark_if_caught_up(high_watermark).await
    }

    /// Removes the marker before the next fetch, after which the leader may add this node and need its vote at once.
    async fn unmark_if_caught_up(&mut self, leader_high_watermark: Offset) -> Result<(), FollowError> {
        let own_high_watermark = *self.high_watermark.borrow();
        let has_caught_up = leader_high_watermark > Offset::ZERO && own_high_watermark >= leader_high_watermark;
        let Some(dir) = self.marked_dir.take_if(|_| has_caught_up) else { return Ok(()) };

        self.with_local_log(move |local_log| {
            local_log.sync()?;
            catch_up::unmark(&dir)
        })
        .await
    }

    fn fetch_request(&self, end: Offset, last_epoch: LeaderEpoch) -> FetchRequest {
        // Apache Kafka rejects a negative epoch, and a current epoch below that of the last record.
        let last_fetched_epoch = last_epoch.get().max(0);
        let partition = FetchPartition {
            current_leader_epoch: self.controllers.borrow().epoch.get().max(last_fetched_epoch),
            fetch_offset: end.get(),
            last_fetched_epoch,
            replica_directory_id: self.directory_id,
            // Apache Kafka sends records before they are committed. This has it report their commit at once (KIP-1166).
            high_watermark: self.high_watermark.borrow().get(),
            ..FetchPartition::default()
        };
        metadata_fetch(&self.cluster_id, self.replica_id, MAX_WAIT, partition)
    }

    async fn fetch_snapshot(&self, connection: &Connection, name: CheckpointName) -> Result<(), FollowError> {
        tracing::info!(end = name.end.get(), "fetching a metadata snapshot");
        let (path, file) = self.with_local_log(move |local_log| local_log.create_incoming_snapshot(name)).await?;
        let mut position: i64 = 0;
        loop {
            let partition = FetchSnapshotRequestPartitionSnapshot {
                partition: 0,
                current_leader_epoch: self.controllers.borrow().epoch.get(),
                snapshot_id: FetchSnapshotRequestSnapshotId { end_offset: name.end.get(), epoch: name.epoch.get() },
                position,
                replica_directory_id: self.directory_id,
            };
            let request = FetchSnapshotRequest {
                cluster_id: Some(self.cluster_id.clone()),
                replica_id: self.replica_id.get(),
                max_bytes: CHUNK_BYTES,
                topics: vec![FetchSnapshotRequestTopicSnapshot {
                    name: METADATA_TOPIC.to_owned(),
                    partitions: vec![partition],
                }],
            };
            let response = connection.send(&request).await?;
            let chunk = response.topics.first().and_then(|topic| topic.partitions.first());
            let code = chunk.map_or(response.error_code, |p| p.error_code.max(response.error_code));
            let Some(chunk) = chunk.filter(|_| code == 0) else {
                let code = ErrorCode::from_code(code).name();
                return Err(FollowError::Remote(format!("{} rejected FetchSnapshot: {code}", connection.address())));
            };
            if chunk.position != position || chunk.unaligned_records.is_empty() {
                return Err(FollowError::Remote(format!(
                    "{} sent an empty snapshot chunk or one at the wrong position",
                    connection.address()
                )));
            }
            let io = |action, source| LogError::Io { action, path: path.clone(), source };
            file.write_all_at(&chunk.unaligned_records, position as u64).map_err(|e| io("write to", e))?;
            position += chunk.unaligned_records.len() as i64;
            if position >= chunk.size {
                break;
            }
        }
        self.with_local_log(move |local_log| {
            file.sync_all().map_err(|source| LogError::Io { action: "sync", path: path.clone(), source })?;
            local_log.install(name, &path)
        })
        .await
    }
}

/// Returns the last epoch that both logs have and its end in the leader's, if the logs diverge.
fn divergence(data: &PartitionData) -> Option<(LeaderEpoch, Offset)> {
    let diverging = &data.diverging_epoch;
    (diverging.epoch >= 0 || diverging.end_offset >= 0)
        .then_some((LeaderEpoch(diverging.epoch), Offset(diverging.end_offset)))
}

fn metadata_fetch(cluster_id: &str, replica: BrokerId, max_wait: Duration, partition: FetchPartition) -> FetchRequest {
    let partition =
        FetchPartition { partition: 0, log_start_offset: -1, partition_max_bytes: FETCH_BYTES, ..partition };
    FetchRequest {
        cluster_id: Some(cluster_id.to_owned()),
        replica_state: ReplicaState { replica_id: replica.get(), replica_epoch: -1 },
        max_wait_ms: i32::try_from(max_wait.as_millis()).unwrap_or(500),
        max_bytes: FETCH_BYTES,
        topics: vec![FetchTopic {
            topic_id: Uuid::METADATA_TOPIC,
            partitions: vec![partition],
            ..FetchTopic::default()
        }],
        ..FetchRequest::default()
    }
}

fn fetch_version(connection: &Connection) -> Result<i16, String> {
    let version = connection.versions().pick::<FetchRequest>(MAX_FETCH_VERSION);
    version.ok_or_else(|| format!("{} is not a controller: it does not support Fetch", connection.address()))
}

/// Returns the leader that a controller knows, and its epoch. It sends a Fetch with a stale epoch, because DescribeQuorum needs an ACL
/// that nodes may not have.
pub(in super::super) async fn leader_known_to(
    connection: &Connection,
    cluster_id: &str,
    timeout: Duration,
) -> Result<Option<(BrokerId, LeaderEpoch)>, String> {
    let partition = FetchPartition { current_leader_epoch: 0, last_fetched_epoch: 0, ..FetchPartition::default() };
    let request = metadata_fetch(cluster_id, BrokerId::NONE, Duration::ZERO, partition);
    let response =
        connection.send_in(&request, fetch_version(connection)?, timeout).await.map_err(|e| e.to_string())?;
    let partition = response.responses.first().and_then(|topic| topic.partitions.first());
    let leader = partition.map(|data| &data.current_leader).filter(|leader| leader.leader_id >= 0);
    Ok(leader.map(|leader| (BrokerId(leader.leader_id), LeaderEpoch(leader.leader_epoch))))
}
