//! Fetch (API 1): fetch sessions, long polling, and responses that reference file ranges.

mod changes;
mod remote;
mod respond;
mod targets;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::MutexGuard;
use tokio::time::Instant;

use super::call::{Call, ConnectionState, Dispatched, Reply, Service, decoded};
use super::fetch_replicas::{FetchingFollower, leader_only, preferred_replica, wait_as_follower};
use super::response::Response;
use crate::runtime::broker::Broker;
use crate::runtime::monitoring::clients::Meter;
use crate::runtime::partitions::fetch_sessions::{self, SessionPlan};
use crate::runtime::partitions::partition::{FetchWait, Partition, ReadRequest, ReadResult};
use crate::runtime::partitions::session_changes::SessionChanges;
use crate::runtime::partitions::waiters::WaitingFetch;
use crate::runtime::support::request_timer::RequestTimer;
use logbus_log::FileSlice;
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, Offset, TimestampMs, Uuid};
use logbus_remote_reader::Loading;
use logbus_state::fetch_session::{FetchKey, FetchMode, PartitionFetchParams, PartitionReadOutcome, SessionRequest};
use logbus_state::partition::Isolation;
use logbus_state::replication::Throttle;
use logbus_wire::codec::Reader;
use logbus_wire::messages::fetch::{
    AbortedTransaction, EpochEndOffset, FetchRequest, FetchResponse, LeaderIdAndEpoch, PartitionData,
};

/// The first version that identifies topics by id.
const FETCH_BY_ID: i16 = 13;

/// One partition to fetch.
struct Target {
    key: FetchKey,
    params: PartitionFetchParams,
    /// The partition's index in the fetch session.
    slot: usize,
    partition: Result<Arc<Partition>, ErrorCode>,
    /// The high watermark last sent to the follower.
    sent_high_watermark: Offset,
    /// The preferred read replica for a consumer.
    preferred: Option<BrokerId>,
    /// Whether the replication throttle applies (KIP-73).
    throttled: bool,
    /// Whether authorization failed. The response must then reveal nothing about the partition, not even its leader.
    denied: bool,
}

/// The result of reading one partition.
struct PartitionRead {
    /// Its records are set only if they come from tiered storage.
    data: PartitionData,
    records: Option<FileSlice>,
    /// The readable end offset at the time of the read. A wait resumes from here.
    readable_end: Offset,
    /// The load from tiered storage that the partition waits for.
    loading: Option<Loading>,
}

/// When the records of a fetch count as a partition's consumer traffic.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Counting {
    /// As they are read, which saves locking the partition again. Whatever is read is also sent.
    OnRead,
    /// As they are sent, because a minimum size or a quota may discard a read.
    OnResponse,
    /// The fetch is from a follower or from monitoring.
    Never,
}

/// A fetch request, from its first read to its response.
struct Fetch {
    broker: Arc<Broker>,
    call: Call,
    meter: Arc<Meter>,
    timer: Arc<RequestTimer>,
    mode: FetchMode,
    session: Option<Arc<SessionChanges>>,
    targets: Vec<Target>,
    isolation: Isolation,
    leader_only: bool,
    follower: Option<FetchingFollower>,
    counting: Counting,
    /// The same session, if its partitions are watched.
    session_changes: Option<Arc<SessionChanges>>,
    min_bytes: usize,
    max_bytes: usize,
}

/// Handles Fetch. Responds immediately if there is enough data, and otherwise when enough arrives or `max_wait_ms`
/// expires.
pub(crate) fn serve_metered(
    service: &mut Service,
    call: Call,
    input: Reader,
    connection: ConnectionState<'_>,
) -> Dispatched {
    decoded::<FetchRequest>(&call, input, |request| handle(&service.broker, &call, connection, request))
}

fn handle(broker: &Arc<Broker>, call: &Call, connection: ConnectionState<'_>, request: FetchRequest) -> Dispatched {
    let follower = FetchingFollower::from_request(call.version, &request);
    let quota_limit = if follower.is_none() { broker.quotas.fetch_at_most(&call.origin) } else { usize::MAX };
    let max_bytes =
        usize::try_from(request.max_bytes).unwrap_or(0).min(broker.settings.fetch_max_bytes).min(quota_limit);
    let min_bytes = usize::try_from(request.min_bytes).unwrap_or(0).min(max_bytes);
    let max_wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));

    let isolation = match (follower, request.isolation_level) {
        (Some(_), _) => Isolation::Replica,
        (None, 1) => Isolation::ReadCommitted,
        (None, _) => Isolation::ReadUncommitted,
    };
    let leader_only = leader_only(call.version, follower.is_some());
    let chooses_replicas = !leader_only && broker.settings.rack_aware && !request.rack_id.is_empty();
    // A consumer that waits for more than one byte is better served by counting bytes, which wakes it only once.
    let is_watched = follower.is_some() || (min_bytes <= 1 && !chooses_replicas);

    // The session decides which partitions to read.
    let requested = requested_partitions(&request);
    let forgotten = forgotten_partitions(&request);
    let session_request = SessionRequest {
        id: request.session_id,
        epoch: request.session_epoch,
        wants: &requested,
        forgotten: &forgotten,
        by_id: call.version >= FETCH_BY_ID,
        privileged: follower.is_some(),
        changed: &[],
    };
    let now = TimestampMs::steady();
    let planned =
        fetch_sessions::plan(&broker.fetch_sessions, connection.fetch_session, &session_request, is_watched, now);
    let SessionPlan { mode, partitions, session, has_partitions } = match planned {
        Ok(planned) => planned,
        Err(code) => {
            let response = FetchResponse { error_code: code.code(), ..Default::default() };
            let response = Response::encode(&response, call.key, call.version, call.correlation_id);
            return Dispatched::Now(Reply::Send(response));
        }
    };

    // A consumer without partitions has nothing to wait for.
    let waits_for_changes = is_watched && (follower.is_some() || has_partitions);
    let session_changes = if waits_for_changes { session.clone() } else { None };
    let counting = if follower.is_some() || call.origin.is_monitoring() {
        Counting::Never
    } else if min_bytes > 1 || quota_limit != usize::MAX {
        Counting::OnResponse
    } else {
        Counting::OnRead
    };

    let mut fetch = Fetch {
        broker: Arc::clone(broker),
        call: call.clone(),
        meter: Arc::clone(connection.meter),
        timer: Arc::clone(connection.timer),
        mode,
        session,
        targets: Vec::new(),
        isolation,
        leader_only,
        follower,
        counting,
        session_changes,
        min_bytes,
        max_bytes,
    };
    fetch.targets = fetch.authorized_targets(partitions);
    if chooses_replicas {
        fetch.choose_replicas(&request.rack_id);
    }

    if request.is_sync_report && follower.is_some() {
        fetch.record_progress();
        return Dispatched::Now(Reply::Nothing);
    }

    let reads = fetch.read(follower);
    if fetch.is_satisfied(&reads) || max_wait.is_zero() {
        return Dispatched::Now(fetch.respond(reads));
    }

    let deadline = Instant::now() + max_wait;
    match fetch.session_changes.clone() {
        Some(session_changes) => Dispatched::Later(Box::pin(fetch.wait_for_changes(session_changes, reads, deadline))),
        None => Dispatched::Later(Box::pin(fetch.wait(reads, deadline))),
    }
}

fn key(topic_id: Uuid, topic: &Arc<str>, partition: i32) -> FetchKey {
    FetchKey { topic_id, topic: Arc::clone(topic), partition }
}

fn requested_partitions(request: &FetchRequest) -> Vec<(FetchKey, PartitionFetchParams)> {
    let mut requested = Vec::with_capacity(request.topics.len());
    for topic in &request.topics {
        let name: Arc<str> = Arc::from(topic.topic.as_str());
        for partition in &topic.partitions {
            let params = PartitionFetchParams {
                current_leader_epoch: partition.current_leader_epoch,
                fetch_offset: partition.fetch_offset,
                synced_offset: partition.synced_offset,
                last_fetched_epoch: partition.last_fetched_epoch,
                log_start_offset: partition.log_start_offset,
                max_bytes: partition.partition_max_bytes,
            };
            requested.push((key(topic.topic_id, &name, partition.partition), params));
        }
    }
    requested
}

/// Returns the partitions that the request removes from its session.
fn forgotten_partitions(request: &FetchRequest) -> Vec<FetchKey> {
    let mut forgotten = Vec::new();
    for topic in &request.forgotten_topics_data {
        let name: Arc<str> = Arc::from(topic.topic.as_str());
        forgotten.extend(topic.partitions.iter().map(|&partition| key(topic.topic_id, &name, partition)));
    }
    forgotten
}

impl PartitionRead {
    fn bytes(&self) -> usize {
        match &self.records {
            Some(slice) => slice.len,
            None => self.data.records.as_ref().map_or(0, |records| records.len()),
        }
    }

    const fn has_records(&self) -> bool {
        self.records.is_some() || self.data.records.is_some()
    }

    /// Classifies the read, which determines the partition's position in the session's next fetch.
    fn outcome(&self, target: &Target) -> PartitionReadOutcome {
        if self.has_records() || self.data.error_code != 0 || self.has_urgent_fields() {
            PartitionReadOutcome::Served
        } else if self.readable_end.get() > target.params.fetch_offset {
            PartitionReadOutcome::Starved
        } else {
            PartitionReadOutcome::Quiet
        }
    }

    /// Returns whether the read has a diverging epoch or a preferred replica, which the client must receive
    /// immediately.
    fn has_urgent_fields(&self) -> bool {
        self.data.diverging_epoch != EpochEndOffset::default() || self.data.preferred_read_replica >= 0
    }
}

impl Fetch {
    /// Selects a preferred read replica in the client's rack for each partition.
    fn choose_replicas(&mut self, rack: &str) {
        let image = self.broker.metadata.peek();
        for target in &mut self.targets {
            if let Ok(partition) = &target.partition {
                target.preferred = preferred_replica(&image, partition, Offset(target.params.fetch_offset), rack);
            }
        }
    }

    /// Reads every partition once, within the response size limit. If `progress_of` is set, records that follower's
    /// fetch offsets.
    fn read(&self, progress_of: Option<FetchingFollower>) -> Vec<PartitionRead> {
        let mut remaining_bytes = self.max_bytes;
        let mut is_first = true;
        let mut throttle_budget = self.throttle().map_or(i64::MAX, |mut throttle| throttle.left(TimestampMs::steady()));

        let mut reads: Vec<PartitionRead> = Vec::with_capacity(self.targets.len());
        for target in &self.targets {
            let is_throttled = target.throttled && throttle_budget <= 0;
            let read = self.read_one(target, remaining_bytes, is_first, is_throttled, progress_of);

            let bytes = read.bytes();
            is_first &= !read.has_records();
            remaining_bytes = remaining_bytes.saturating_sub(bytes);
            if target.throttled {
                // This way a response exceeds the throttle by at most one partition's data.
                throttle_budget = throttle_budget.saturating_sub(i64::try_from(bytes).unwrap_or(i64::MAX));
            }
            reads.push(read);
        }
        reads
    }

    /// Records a follower's offsets, without reading any records. Its waiting fetch gets the errors.
    fn record_progress(&self) {
        for target in &self.targets {
            self.read_one(target, 0, false, false, self.follower);
        }
    }

    fn read_one(
        &self,
        target: &Target,
        remaining_bytes: usize,
        is_first: bool,
        is_throttled: bool,
        progress_of: Option<FetchingFollower>,
    ) -> PartitionRead {
        let partition = match &target.partition {
            Ok(partition) => partition,
            Err(code) => return self.error_read(target, *code),
        };

        // A redirected or throttled partition gets offsets but no records.
        let gets_records = target.preferred.is_none() && !is_throttled;
        let params = &target.params;
        let max_bytes = remaining_bytes.min(usize::try_from(params.max_bytes).unwrap_or(0));
        let request = ReadRequest {
            offset: Offset(params.fetch_offset),
            max_bytes: if gets_records { max_bytes } else { 0 },
            at_least_one: gets_records && is_first,
            isolation: self.isolation,
            current_epoch: LeaderEpoch(params.current_leader_epoch),
            last_fetched_epoch: LeaderEpoch(params.last_fetched_epoch),
            leader_only: self.leader_only,
            follower: progress_of.map(|follower| follower.read(&self.broker, partition, params)),
        };

        let result = match self.counting {
            Counting::OnRead => partition.read(&request),
            Counting::OnResponse | Counting::Never => partition.read_uncounted(&request),
        };
        match result {
            Ok(result) => Self::from_log_read(target.key.partition, result, target.preferred),
            Err(ErrorCode::OffsetMovedToTieredStorage) => {
                self.read_remote(target, partition, &request, self.max_bytes - remaining_bytes)
            }
            Err(code) => self.error_read(target, code),
        }
    }

    /// Locks the leader replication throttle, if it applies to any of the partitions.
    fn throttle(&self) -> Option<MutexGuard<'_, Throttle>> {
        let is_throttled = self.targets.iter().any(|target| target.throttled);
        if is_throttled { Some(self.broker.replication.throttles().leader.lock()) } else { None }
    }

    fn from_log_read(index: i32, result: ReadResult, preferred: Option<BrokerId>) -> PartitionRead {
        let aborted = result.aborted.map(|list| {
            let entry = |txn: logbus_log::AbortedTxn| AbortedTransaction {
                producer_id: txn.producer_id.get(),
                first_offset: txn.first_offset.get(),
            };
            list.into_iter().map(entry).collect()
        });
        let diverging_epoch = match result.diverging {
            Some((epoch, end_offset)) => EpochEndOffset { epoch: epoch.get(), end_offset: end_offset.get() },
            None => EpochEndOffset::default(),
        };

        let data = PartitionData {
            partition_index: index,
            high_watermark: result.high_watermark.get(),
            last_stable_offset: result.last_stable.get(),
            log_start_offset: result.log_start.get(),
            diverging_epoch,
            aborted_transactions: aborted,
            preferred_read_replica: preferred.map_or(-1, BrokerId::get),
            ..Default::default()
        };
        PartitionRead { data, records: result.records, readable_end: result.readable_end, loading: None }
    }

    fn error_read(&self, target: &Target, code: ErrorCode) -> PartitionRead {
        self.broker.metrics.fetch_failed(code);
        if let Ok(partition) = &target.partition {
            self.broker.metrics.refused_of(&partition.name().topic, |refused| refused.fetch += 1);
        }

        // A partition that only other brokers host is not unknown: the client sent its fetch to the wrong broker.
        let key = &target.key;
        let index = key.partition;
        let code = match code {
            ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId if !target.denied => {
                self.broker.leader_elsewhere(&key.topic, key.topic_id, index).unwrap_or(code)
            }
            code => code,
        };

        let mut data = PartitionData {
            partition_index: index,
            error_code: code.code(),
            high_watermark: -1,
            aborted_transactions: if self.isolation == Isolation::ReadCommitted { Some(Vec::new()) } else { None },
            ..Default::default()
        };
        if matches!(code, ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch)
            && let Some((leader, epoch)) = self.broker.leader_hint(&key.topic, key.topic_id, index)
        {
            data.current_leader = LeaderIdAndEpoch { leader_id: leader.get(), leader_epoch: epoch.get() };
        }

        PartitionRead { data, records: None, readable_end: Offset::NONE, loading: None }
    }

    /// Returns whether to respond now: there are enough bytes, or something that the client must receive immediately.
    fn is_satisfied(&self, reads: &[PartitionRead]) -> bool {
        let bytes: usize = reads.iter().map(PartitionRead::bytes).sum();
        let is_urgent = |read: &PartitionRead| read.data.error_code != 0 || read.has_urgent_fields();
        // A watched session may have unchanged partitions that are not among the targets.
        let is_empty = self.targets.is_empty() && self.session_changes.is_none();

        is_empty
            || bytes >= self.min_bytes.max(1)
            || self.min_bytes == 0
            || reads.iter().any(is_urgent)
            || (bytes > 0 && self.has_backlog_in_later_segment(reads))
    }

    /// Returns whether a partition has more records in a later segment. A read never continues into the next segment,
    /// so waiting would add nothing to it.
    fn has_backlog_in_later_segment(&self, reads: &[PartitionRead]) -> bool {
        self.targets.iter().zip(reads).any(|(target, read)| match (&target.partition, &read.records) {
            (Ok(partition), Some(slice)) => partition.is_past_segment(read.readable_end, slice.segment_base),
            _ => read.data.records.is_some(),
        })
    }

    /// Registers with every partition, and rereads them all until there is enough data or the deadline passes.
    async fn wait(self, mut reads: Vec<PartitionRead>, deadline: Instant) -> Reply {
        loop {
            let buffered: usize = reads.iter().map(PartitionRead::bytes).sum();
            let waiter = WaitingFetch::new(i64::try_from(self.min_bytes.saturating_sub(buffered)).unwrap_or(i64::MAX));
            let throttle_wait_ms = self.throttle().map_or(0, |mut throttle| throttle.wait_ms(TimestampMs::steady()));

            for (target, read) in self.targets.iter().zip(&reads) {
                if let Ok(partition) = &target.partition
                    && (throttle_wait_ms == 0 || !target.throttled)
                {
                    let wait = FetchWait {
                        isolation: self.isolation,
                        seen: read.readable_end,
                        leader_only: self.leader_only,
                        told: target.sent_high_watermark,
                    };
                    partition.wait_for_bytes(&waiter, &wait);
                }
                if let Some(loading) = &read.loading {
                    let waiter = Arc::clone(&waiter);
                    loading.then(move || waiter.wake());
                }
            }

            // Wake up as soon as the throttle allows more data.
            let until = match u64::try_from(throttle_wait_ms) {
                Ok(ms @ 1..) => deadline.min(Instant::now() + Duration::from_millis(ms)),
                _ => deadline,
            };
            let must_respond = match self.follower {
                None => self.timer.timeout_at(deadline, waiter.wait()).await.is_none(),
                Some(_) => wait_as_follower(&waiter, until).await && (until == deadline || Instant::now() < until),
            };
            drop(waiter);

            reads = self.read(None);
            if must_respond || self.is_satisfied(&reads) {
                return self.respond(reads);
            }
        }
    }
}
