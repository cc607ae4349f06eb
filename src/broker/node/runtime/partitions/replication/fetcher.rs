//! A replica fetcher: one connection to one leader, and the partitions fetched over it (`ReplicaFetcherThread.scala`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tracing::{debug, info, warn};

use super::appends::{Applied, PendingAppends};
use super::checkpoints::PendingCheckpoints;
use super::leader::{
    FetchFailure, end_wait, leader_response, list_offset, send_fetch, send_sync_report, start_from_tiered_storage,
};
use super::stats::FetcherStats;
use super::syncs::PendingSyncs;
use super::{Replication, ReplicationSettings, Throttles, request};
use crate::runtime::cluster::metadata::MetadataCache;
use crate::runtime::cluster::peers::adaptive_timeout::AdaptiveTimeout;
use crate::runtime::cluster::peers::channel::Channel;
use crate::runtime::cluster::peers::connector::Connector;
use crate::runtime::partitions::partition::flusher::Handover;
use crate::runtime::partitions::partition::{FollowerOutcome, Partition};
use crate::runtime::partitions::replicas::Replicas;
use logbus_client::Connection;
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, Offset, TimestampMs, TopicPartition, address};
use logbus_state::fetch_session::PartitionFetchParams;
use logbus_state::replication::{FetcherSession, FollowerState, ReplicaKey, Throttle, Want};
use logbus_wire::messages::fetch::{FetchRequest, FetchResponse, PartitionData};

/// How long a response may be overdue at first. This grows up to `replica.socket.timeout.ms` while the leader is slow.
const INITIAL_RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Initial reconnect backoff. It doubles up to `replica.fetch.backoff.ms`.
const INITIAL_RECONNECT_BACKOFF_MS: i64 = 50;
/// Interval for scanning all partitions, to pick up changes that the fetcher is not notified of, such as the log start
/// offset.
const FULL_SCAN_INTERVAL_MS: i64 = 1000;
/// With more partitions than this, the interval grows so that scans take the same share of the time.
const MAX_SCANNED_PER_INTERVAL: i64 = 4000;
/// Maximum wait for records while a checkpoint is being written.
const CHECKPOINT_POLL_MS: i32 = 10;
/// From this delay of a disk on, its truncations run on its own threads, because they sync.
const SLOW_DISK_DELAY: Duration = Duration::from_millis(100);
/// From this delay on, a replica does only what the ISR needs. A truncation or a new segment would keep the partition locked
/// until the disk responds, and with it the metadata changes of all disks. A demotion takes a little longer than this.
const STALLED_DISK_DELAY: Duration = Duration::from_secs(4);
/// Maximum number of partitions that a log line names.
const MAX_LOGGED_PARTITIONS: usize = 5;
/// Allowance for response bytes other than records: the headers of tens of thousands of partitions.
const RESPONSE_OVERHEAD: usize = 16 << 20;
/// The ListOffsets timestamp for the log end offset.
const LATEST: i64 = -1;
/// The ListOffsets timestamp for the log start offset.
const EARLIEST: i64 = -2;

/// A command to a fetcher.
#[derive(Debug)]
pub(super) enum Command {
    /// Follow the partition in this leader epoch.
    Follow(Arc<Partition>, LeaderEpoch),
    /// Stop following the partition.
    Leave(ReplicaKey),
    /// Fetch the partition again from this state, because its append has finished.
    Appended(Box<Applied>, FollowerState),
    /// Continue with the partition's commands, because the append of another task has finished.
    Unblocked(ReplicaKey),
}

struct FetchedPartition {
    partition: Arc<Partition>,
    state: FollowerState,
    /// Whether the log had reached the high watermark of the leader's last response.
    in_sync: bool,
    /// The number of offsets by which the log was behind that high watermark.
    lag: u64,
}

impl FetchedPartition {
    /// Returns whether a throttle may delay this replica. One in the ISR holds back producers, also before its first
    /// response from a new leader.
    fn is_catching_up(&self) -> bool {
        !self.in_sync && !self.partition.is_in_isr()
    }
}

pub(super) struct Fetcher {
    leader: BrokerId,
    settings: Arc<ReplicationSettings>,
    connector: Connector,
    replicas: Arc<Replicas>,
    metadata: Arc<MetadataCache>,
    throttles: Arc<Throttles>,
    stats: Arc<FetcherStats>,
    /// The largest lag of a partition at the last full scan.
    max_lag: Arc<AtomicU64>,
    commands: mpsc::UnboundedReceiver<Command>,
    partitions: BTreeMap<ReplicaKey, FetchedPartition>,
    /// Partitions whose fetch parameters may differ from the session's. Only a few of thousands change between two
    /// requests.
    changed: Vec<ReplicaKey>,
    /// Partitions in backoff, with the time at which each may be fetched again.
    backoffs: BTreeSet<(TimestampMs, ReplicaKey)>,
    /// Partitions that need the leader's log start or end offset before they can continue.
    out_of_range: BTreeSet<ReplicaKey>,
    /// Partitions that were added since the last request.
    added: Vec<TopicPartition>,
    /// Time of the last scan of all partitions.
    last_full_scan: Option<TimestampMs>,
    was_throttled: bool,
    session: FetcherSession,
    channel: Option<Channel>,
    /// The connection that the session was last used on.
    connection: Option<Connection>,
    /// Number of consecutive failed requests.
    failures: u32,
    fetch_timeout: AdaptiveTimeout,
    appends: PendingAppends,
    syncs: PendingSyncs,
    /// Whether the leader has shown on this connection that it accepts a synced offset beside the fetch offset.
    may_fetch_ahead: bool,
    /// The last partition that returned records. If the leader keeps no session, the next request starts after it.
    last_served: Option<ReplicaKey>,
    checkpoints: PendingCheckpoints,
    dir_failures: watch::Receiver<()>,
}

impl Fetcher {
    pub(super) fn new(
        manager: &Replication,
        leader: BrokerId,
        id: usize,
        commands: mpsc::UnboundedReceiver<Command>,
        own_sender: mpsc::WeakUnboundedSender<Command>,
    ) -> Fetcher {
        let settings = &manager.settings;
        let client_id = format!("broker-{}-fetcher-{id}", settings.me);
        let max_response = usize::try_from(settings.response_max_bytes).unwrap_or(0).saturating_add(RESPONSE_OVERHEAD);
        let mut connector = manager.connector.for_client(client_id, settings.socket_timeout);
        connector.client.max_frame = connector.client.max_frame.max(max_response);
        connector.task_group = Some(manager.task_group.clone());

        let max_wait = Duration::from_millis(u64::try_from(settings.wait_max_ms).unwrap_or(0));
        Fetcher {
            leader,
            settings: Arc::clone(&manager.settings),
            connector,
            replicas: Arc::clone(&manager.replicas),
            metadata: Arc::clone(&manager.metadata),
            throttles: Arc::clone(&manager.throttles),
            stats: Arc::clone(&manager.stats),
            max_lag: manager.stats.register(),
            commands,
            partitions: BTreeMap::new(),
            changed: Vec::new(),
            backoffs: BTreeSet::new(),
            out_of_range: BTreeSet::new(),
            added: Vec::new(),
            last_full_scan: None,
            was_throttled: false,
            session: FetcherSession::default(),
            channel: None,
            connection: None,
            failures: 0,
            fetch_timeout: AdaptiveTimeout::new(max_wait + INITIAL_RESPONSE_TIMEOUT, settings.socket_timeout),
            appends: PendingAppends::new(Arc::clone(settings), own_sender),
            syncs: PendingSyncs::new(),
            may_fetch_ahead: false,
            last_served: None,
            checkpoints: PendingCheckpoints::default(),
            dir_failures: manager.replicas.dir_failures(),
        }
    }

    /// Fetches until the command channel is closed.
    pub(super) async fn run(mut self) {
        loop {
            loop {
                match self.commands.try_recv() {
                    Ok(command) => {
                        self.handle_command(command);
                        // Following a partition may recover its log. Yield, so that shutdown does not wait for
                        // thousands of them.
                        tokio::task::yield_now().await;
                    }
                    Err(mpsc::error::TryRecvError::Empty) => break,
                    Err(mpsc::error::TryRecvError::Disconnected) => return,
                }
            }
            self.log_added();

            let now = TimestampMs::steady();
            let throttled_ms = self.throttles.follower.lock().wait_ms(now);
            self.update_session(now, throttled_ms > 0);
            if !self.out_of_range.is_empty() {
                self.resolve_out_of_range(now).await;
                self.update_session(TimestampMs::steady(), throttled_ms > 0);
            }
            if self.session.wants_nothing() || self.appends.is_full() {
                if self.out_of_range.is_empty() && !self.idle(now, throttled_ms).await {
                    return;
                }
                continue;
            }

            let connection = match self.connect().await {
                Ok(Some(connection)) => connection,
                Ok(None) => continue,
                Err(failure) => {
                    self.handle_failure(&failure);
                    continue;
                }
            };
            if let Some(until) = self.sync_deadline() {
                if !self.wait_for_syncs(until).await {
                    return;
                }
                continue;
            }
            let request = self.next_request(throttled_ms);

            let sent_at = Instant::now();
            let mut deferred = Vec::new();
            let mut has_ended_wait = false;
            let outcome = {
                let mut reply = std::pin::pin!(send_fetch(&connection, &request, self.fetch_timeout.get()));
                loop {
                    tokio::select! {
                        outcome = &mut reply => break outcome,
                        command = self.commands.recv() => {
                            let Some(command) = command else { return };
                            // Producers may be waiting for a partition that this fetch lacks.
                            if !has_ended_wait && !matches!(command, Command::Leave(_)) {
                                has_ended_wait = true;
                                end_wait(&connection, self.settings.socket_timeout);
                            }
                            deferred.push(command);
                        }
                        synced = self.syncs.ended() => self.report_syncs(&connection, synced),
                    }
                }
            };
            self.fetch_timeout.record(sent_at.elapsed());

            // Apply the commands first, so that the response is ignored for partitions that were removed meanwhile.
            for command in deferred {
                self.handle_command(command);
                tokio::task::yield_now().await;
            }
            match outcome {
                Ok(response) => self.handle_response(response),
                Err(failure) => self.handle_failure(&failure),
            }
        }
    }

    /// Returns the time until which the fetcher waits for syncs, or `None` if it may fetch now.
    fn sync_deadline(&self) -> Option<Instant> {
        let fetch_ahead_at = self.syncs.fetch_ahead_at()?;
        let now = Instant::now();

        if self.may_fetch_ahead {
            return (now < fetch_ahead_at).then_some(fetch_ahead_at);
        }
        // The next scan finds the partitions that have gone offline without a sync.
        Some(now + Duration::from_millis(FULL_SCAN_INTERVAL_MS.unsigned_abs()))
    }

    /// Waits for a sync, a command or the deadline. Returns `false` if the command channel is closed.
    async fn wait_for_syncs(&mut self, until: Instant) -> bool {
        tokio::select! {
            synced = self.syncs.ended() => self.changed.extend(synced),
            command = self.commands.recv() => match command {
                Some(command) => self.handle_command(command),
                None => return false,
            },
            () = tokio::time::sleep_until(until) => {}
        }
        true
    }

    /// Acknowledges the records that the waiting fetch has left out, because they were not synced yet.
    fn report_syncs(&mut self, connection: &Connection, synced: Vec<ReplicaKey>) {
        let mut wants = Vec::new();
        for &key in &synced {
            let (Some(entry), Some(&sent)) = (self.partitions.get(&key), self.session.sent(&key)) else { continue };
            if sent.synced_offset < 0 {
                continue;
            }

            let synced_offset = self.syncs.track(&entry.partition).unwrap_or(Offset::NONE).get();
            if !entry.partition.is_offline() {
                wants.push((key, PartitionFetchParams { synced_offset, ..sent }));
            }
        }
        self.changed.extend(synced);

        if !wants.is_empty() {
            send_sync_report(connection, &request::sync_report(wants, self.broker_epoch(), &self.settings));
        }
    }

    fn broker_epoch(&self) -> i64 {
        self.metadata.peek().broker(self.settings.me).map_or(-1, |registration| registration.epoch)
    }

    /// Builds the session's next request. `throttled_ms` is the time until throttled partitions may continue.
    fn next_request(&mut self, throttled_ms: i64) -> FetchRequest {
        let session_fetch = self.session.next(self.last_served);
        let mut request = request::fetch(&session_fetch, self.broker_epoch(), &self.settings);

        if !self.checkpoints.is_empty() {
            request.max_wait_ms = request.max_wait_ms.min(CHECKPOINT_POLL_MS);
        }
        // Partitions that are in sync must not keep the request waiting once the paused ones may continue.
        if let Ok(ms @ 1..) = i32::try_from(throttled_ms) {
            request.max_wait_ms = request.max_wait_ms.min(ms);
        }
        // Nor once a backoff has ended. A new partition backs off if its follower learns of it before its leader.
        if let Some((until, _)) = self.backoffs.first()
            && let Ok(ms) = i32::try_from((*until - TimestampMs::steady()).max(1))
        {
            request.max_wait_ms = request.max_wait_ms.min(ms);
        }
        request
    }

    fn handle_command(&mut self, command: Command) {
        match command {
            Command::Follow(partition, epoch) => match self.appends.deferred_commands(&partition.replica_key()) {
                Some(deferred) => deferred.push(Command::Follow(partition, epoch)),
                None => self.follow(partition, epoch),
            },
            Command::Leave(key) => match self.appends.deferred_commands(&key) {
                Some(deferred) => deferred.push(Command::Leave(key)),
                None => self.leave(&key),
            },
            Command::Appended(applied, state) => {
                if let Some(entry) = self.partitions.get_mut(&applied.key) {
                    entry.state = state;
                }
                self.handle_applied(&applied, TimestampMs::steady());
                self.handle_deferred(&applied.key);
            }
            Command::Unblocked(key) => self.handle_deferred(&key),
        }
    }

    /// Handles the commands that have waited for a partition's append.
    fn handle_deferred(&mut self, key: &ReplicaKey) {
        for command in self.appends.finish(key) {
            self.handle_command(command);
        }
    }

    /// Starts following a partition from its log end offset.
    fn follow(&mut self, partition: Arc<Partition>, epoch: LeaderEpoch) {
        let key = partition.replica_key();
        if partition.is_appending() {
            // The append of a former leader may be waiting for its disk.
            self.leave(&key);
            self.appends.defer_behind_other_append(Arc::clone(&partition), Command::Follow(partition, epoch));
            return;
        }

        let Ok(mut state) = partition.follow(epoch) else {
            // The partition is offline, or the metadata has changed and another command will follow.
            return self.leave(&key);
        };

        let outcome = partition.prepare_first_fetch(&mut state).unwrap_or(FollowerOutcome::Nothing);

        self.added.push(partition.name().clone());
        self.partitions.insert(key, FetchedPartition { partition, state, in_sync: false, lag: 0 });
        self.handle_outcome(key, outcome);
    }

    /// Logs one line for a batch of new partitions. The debug level has each with its offsets.
    fn log_added(&mut self) {
        if !self.added.is_empty() {
            let added = std::mem::take(&mut self.added);
            let first = Vec::from_iter(added.iter().take(MAX_LOGGED_PARTITIONS).map(ToString::to_string)).join(",");
            info!(leader = %self.leader, partitions = added.len(), %first, "became follower");
        }
    }

    /// Waits for a command, for a partition's backoff to end, or until it is time to recheck the throttle, whose rate
    /// may have changed. Returns `false` if the command channel is closed.
    async fn idle(&mut self, now: TimestampMs, throttled_ms: i64) -> bool {
        let paused = self.backoffs.first().map(|(until, _)| *until - now);
        let throttled = (throttled_ms > 0).then_some(throttled_ms.min(FULL_SCAN_INTERVAL_MS));
        let writing = (!self.checkpoints.is_empty()).then_some(i64::from(CHECKPOINT_POLL_MS));
        let wait = paused.into_iter().chain(throttled).chain(writing).min();
        let pause = wait.map(|ms| Duration::from_millis(u64::try_from(ms).unwrap_or(0).max(1)));
        tokio::select! {
            command = self.commands.recv() => match command {
                Some(command) => self.handle_command(command),
                None => return false,
            },
            () = tokio::time::sleep(pause.unwrap_or(Duration::MAX)), if pause.is_some() => {}
        }
        true
    }

    /// Updates the fetch session for the partitions that changed or whose backoff ended, and periodically for all
    /// partitions.
    fn update_session(&mut self, now: TimestampMs, is_throttled: bool) {
        while let Some((_, key)) = self.backoffs.first().copied().filter(|(until, _)| *until <= now) {
            self.backoffs.pop_first();
            self.changed.push(key);
        }
        self.checkpoints.poll(&self.replicas, &mut self.changed);
        self.changed.extend(self.syncs.take_ended());

        if self.dir_failures.borrow_and_update().has_changed() {
            self.last_full_scan = None;
        }
        let interval = FULL_SCAN_INTERVAL_MS * (1 + self.partitions.len() as i64 / MAX_SCANNED_PER_INTERVAL);
        let is_due = |at: TimestampMs| now - at >= interval || now < at;
        let was_throttled = std::mem::replace(&mut self.was_throttled, is_throttled);
        if is_throttled || was_throttled || self.last_full_scan.is_none_or(is_due) {
            self.last_full_scan = Some(now);
            self.changed = self.partitions.keys().copied().collect();
            self.max_lag.store(self.partitions.values().map(|entry| entry.lag).max().unwrap_or(0), Ordering::Relaxed);
        }

        let _handover = Handover::begin();
        for key in std::mem::take(&mut self.changed) {
            self.update_partition(key, now, is_throttled);
        }
    }

    fn update_partition(&mut self, key: ReplicaKey, now: TimestampMs, is_throttled: bool) {
        let Some(entry) = self.partitions.get_mut(&key) else { return };
        if entry.partition.is_offline() {
            // Every request of a session counts as a fetch of all its partitions, including those that it does not name.
            self.leave(&key);
            return;
        }
        if self.appends.contains(&key) {
            self.session.want(key, None);
            self.syncs.forget(&key);
            return;
        }

        if entry.partition.disk_delay() >= STALLED_DISK_DELAY && !entry.partition.is_in_isr() {
            entry.state.delay(now, self.settings.backoff_ms);
        }

        let synced_offset = self.syncs.track(&entry.partition);
        let want = entry.state.wants(now);
        if let (None, Some(until)) = (want, entry.state.next_deadline()) {
            self.backoffs.insert((until, key));
        }
        if matches!(want, Some(Want::LeaderEnd(_) | Want::LeaderStart(_))) {
            self.out_of_range.insert(key);
        } else {
            self.out_of_range.remove(&key);
        }
        let is_full =
            entry.state.reports_full_disk(entry.partition.is_disk_full(), || entry.partition.is_needed_in_isr());
        // Producers may be waiting for the report of a full disk.
        let is_paused = || {
            is_throttled
                && !is_full
                && entry.partition.is_follower_throttled(self.settings.me)
                && entry.is_catching_up()
        };
        let want = match want {
            Some(Want::Records(position)) if !is_paused() && !self.checkpoints.blocks_appends(&key) => {
                let log_start = self.checkpoints.durable_log_start(&entry.partition);
                let want = request::want(&position, synced_offset, log_start, &self.settings);
                Some(if is_full { request::without_space(want) } else { want })
            }
            _ => None,
        };
        self.session.want(key, want);
    }

    /// Stops following a partition.
    fn leave(&mut self, key: &ReplicaKey) {
        self.session.want(*key, None);
        self.syncs.forget(key);
        self.out_of_range.remove(key);
        self.partitions.remove(key);

        if self.partitions.is_empty() {
            // An idle fetcher does not scan.
            self.max_lag.store(0, Ordering::Relaxed);
            // The channel keeps the connection for the next partition, until it has been idle for too long.
            self.connection = None;
        }
    }

    /// Requests the leader's log start or end offset for the partitions whose fetch offset is out of range.
    async fn resolve_out_of_range(&mut self, now: TimestampMs) {
        let offset_query = |key: &ReplicaKey| match self.partitions.get(key)?.state.wants(now)? {
            Want::LeaderEnd(epoch) => Some((*key, epoch, LATEST)),
            Want::LeaderStart(epoch) => Some((*key, epoch, EARLIEST)),
            Want::Records(_) => None,
        };
        let queries: Vec<(ReplicaKey, LeaderEpoch, i64)> = self.out_of_range.iter().filter_map(offset_query).collect();
        for (key, epoch, timestamp) in queries {
            let Some(name) = self.partitions.get(&key).map(|entry| entry.partition.name().clone()) else { continue };
            let request = request::list_offset(&name, epoch, timestamp, &self.settings);
            let found = match self.connect().await {
                Ok(Some(connection)) => list_offset(&connection, &request, self.settings.socket_timeout).await,
                Ok(None) => return,
                Err(failure) => Err(failure),
            };
            match found {
                Ok(found) => {
                    let Some(entry) = self.partitions.get_mut(&key) else { continue };
                    let backoff = self.settings.backoff_ms;
                    let outcome = entry.partition.apply_offset_response(
                        &mut entry.state,
                        epoch,
                        found,
                        TimestampMs::steady(),
                        backoff,
                    );
                    self.handle_outcome(key, outcome);
                }
                Err(failure) => return self.handle_failure(&failure),
            }
        }
    }

    /// Returns the connection to the leader, or `None` if a command arrives first and may change what to fetch.
    async fn connect(&mut self) -> Result<Option<Connection>, FetchFailure> {
        if let Some(connection) = self.connection.as_ref().filter(|connection| !connection.is_closed()) {
            return Ok(Some(connection.clone()));
        }
        let address = {
            let image = self.metadata.peek();
            let leader = image.broker(self.leader);
            let endpoint = leader.and_then(|leader| leader.endpoint(&self.settings.listener));
            endpoint.map(|endpoint| address(&endpoint.host, endpoint.port))
        };
        let address = address.ok_or_else(|| FetchFailure::NoEndpoint(self.settings.listener.clone()))?;
        self.channel.take_if(|channel| channel.address() != address);
        let channel = self.channel.get_or_insert_with(|| Channel::new(&self.connector, &address));
        let connection = tokio::select! {
            connected = channel.connection() => connected?,
            command = self.commands.recv() => {
                if let Some(command) = command {
                    self.handle_command(command);
                }
                return Ok(None);
            }
        };

        // A session outlives its connection, but a response may have been lost with the old connection.
        self.session.failed(None);
        self.may_fetch_ahead = false;
        debug!(leader = %self.leader, %address, "connected to the leader");
        self.connection = Some(connection.clone());
        Ok(Some(connection))
    }

    /// Handles a failed request: resets the session and backs off all partitions.
    fn handle_failure(&mut self, failure: &FetchFailure) {
        if let Some(connection) = self.connection.take() {
            connection.close("a fetch failed");
        }
        self.session.failed(None);
        if self.failures == 0 {
            warn!(leader = %self.leader, partitions = self.partitions.len(), error = %failure, "fetch from the leader failed; retrying");
        }
        let pause = (INITIAL_RECONNECT_BACKOFF_MS << self.failures.min(10)).min(self.settings.backoff_ms);
        self.failures = self.failures.saturating_add(1);
        let now = TimestampMs::steady();
        for entry in self.partitions.values_mut() {
            entry.state.delay(now, pause);
            // The replica falls behind in the meantime, so the follower throttle applies when it catches up.
            entry.in_sync = false;
        }
        self.last_full_scan = None;
    }

    fn handle_response(&mut self, response: FetchResponse) {
        let code = ErrorCode::from_code(response.error_code);
        if !code.is_ok() {
            debug!(leader = %self.leader, error = code.name(), "the leader returned a fetch session error");
            self.session.failed(Some(code));
            // One error is the normal end of a session. Back off if the leader keeps returning errors.
            self.failures = self.failures.saturating_add(1);
            if self.failures > 1 {
                let now = TimestampMs::steady();
                let pause = self.settings.backoff_ms;
                self.partitions.values_mut().for_each(|entry| entry.state.delay(now, pause));
                self.last_full_scan = None;
            }
            return;
        }
        if std::mem::take(&mut self.failures) > 0 {
            info!(leader = %self.leader, partitions = self.partitions.len(), "resumed fetching from the leader");
        }

        self.may_fetch_ahead |= response.accepts_synced_offsets;
        for topic in response.responses {
            for data in topic.partitions {
                self.handle_partition_data((topic.topic_id, data.partition_index), data);
            }
        }
        // This must follow the partitions, which need the session's record of what was requested.
        self.session.on_response(response.session_id);
    }

    fn handle_partition_data(&mut self, key: ReplicaKey, data: PartitionData) {
        // The response is for the parameters that were last sent to the leader.
        let (Some(entry), Some(want)) = (self.partitions.get_mut(&key), self.session.sent(&key)) else { return };
        // A response for an earlier leader epoch says nothing about the current one, and must not end it.
        if want.current_leader_epoch < entry.state.position().leader_epoch.get() {
            return;
        }

        let response = leader_response(data);
        if !response.outcome.error.is_ok() {
            debug!(partition = %entry.partition.name(), leader = %self.leader, error = response.outcome.error.name(), "the leader returned an error for the partition");
        }
        if response.outcome.error == ErrorCode::OffsetMovedToTieredStorage
            && start_from_tiered_storage(
                &self.replicas,
                &entry.partition,
                self.leader,
                entry.state.position().leader_epoch,
            )
        {
            self.leave(&key);
            return;
        }

        let diverges = response.outcome.diverging.is_some();
        if diverges && entry.partition.disk_delay() >= STALLED_DISK_DELAY {
            entry.state.delay(TimestampMs::steady(), self.settings.backoff_ms);
            self.changed.push(key);
            return;
        }

        let sent = *want;
        let has_records = response.outcome.error.is_ok() && !diverges && !response.records.is_empty();
        let direct = if has_records { entry.partition.begin_direct_append() } else { None };
        if (has_records && direct.is_none()) || (diverges && entry.partition.disk_delay() >= SLOW_DISK_DELAY) {
            self.appends.start(&entry.partition, entry.state.clone(), sent, response);
            self.last_served = Some(key);
            self.changed.push(key);
            return;
        }

        let position = request::position(&sent);
        let now = TimestampMs::steady();
        let backoff_ms = self.settings.backoff_ms;
        let outcome = entry.partition.apply_fetch_response(&mut entry.state, &position, &response, now, backoff_ms);
        drop(direct);

        self.handle_applied(&Applied { key, sent, leader_high_watermark: response.high_watermark, outcome }, now);
    }

    /// Updates the checkpoints, the throttle and the lag after a response was applied.
    fn handle_applied(&mut self, applied: &Applied, now: TimestampMs) {
        let Some(entry) = self.partitions.get_mut(&applied.key) else { return };

        if let FollowerOutcome::Appended(bytes) = applied.outcome {
            if entry.partition.take_raised_start() {
                self.checkpoints.trimmed(&entry.partition, Offset(applied.sent.log_start_offset).max(Offset::NONE));
            }
            if bytes > 0 {
                self.stats.count_appended(bytes);
                self.last_served = Some(applied.key);
                if entry.partition.is_follower_throttled(self.settings.me) {
                    let record = if entry.is_catching_up() { Throttle::record } else { Throttle::record_in_sync };
                    record(&mut self.throttles.follower.lock(), bytes, now);
                }
            }

            let behind = applied.leader_high_watermark.get().saturating_sub(entry.state.position().offset.get());
            entry.lag = u64::try_from(behind).unwrap_or(0);
            entry.in_sync = entry.lag == 0;
        }
        self.handle_outcome(applied.key, applied.outcome);
    }

    fn handle_outcome(&mut self, key: ReplicaKey, outcome: FollowerOutcome) {
        self.changed.push(key);
        let Some(entry) = self.partitions.get(&key) else { return };
        match outcome {
            FollowerOutcome::Appended(_) | FollowerOutcome::Nothing => {}
            FollowerOutcome::Cut => self.checkpoints.truncated(&entry.partition),
            FollowerOutcome::Failed | FollowerOutcome::Broken | FollowerOutcome::Gone => self.leave(&key),
        }
    }
}
