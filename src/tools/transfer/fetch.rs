//! Fetches fixed offset ranges as committed batches, without decoding them.
//!
//! Unlike a consumer, the fetcher bounds its memory for any number of brokers, reports ranges that retention has
//! deleted, and fails if it stops making progress.

mod batches;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::time::{Duration, Instant};

pub use self::batches::Batch;
pub(crate) use self::batches::append_record;
use crate::transfer::Position;
use logbus_client::{
    At, Backoff, BoxFuture, ClientError, Cluster, FoundOffset, Isolation, OffsetAt, READ_HINT, lookup_error,
};
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_ops::{OpsError, Result};
use logbus_tasks::JoinSet;
use logbus_wire::batch::{BatchError, BatchHeader, Record};
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData};

/// Maximum number of requests in flight. Each goes to a different leader.
const MAX_IN_FLIGHT: usize = 4;
const MAX_PARTITIONS_PER_REQUEST: usize = 500;
const MAX_RESPONSE_BYTES: i32 = 4 << 20;
const MAX_PARTITION_BYTES: i32 = 1 << 20;
const MAX_WAIT: Duration = Duration::from_millis(200);

/// The committed batches in a range of offsets.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Chunk {
    /// The partition.
    pub at: At,
    /// The range.
    pub offsets: Range<i64>,
    /// The batches. The last one may have records past the range.
    pub batches: Vec<Batch>,
    /// Whether the range was deleted before it could be fetched.
    pub was_deleted: bool,
    /// The end of the last batch, even if that is a marker or was aborted.
    #[doc(hidden)]
    pub end: Option<Position>,
}

/// A partition and its offsets that remain to be fetched.
type Cursor = (At, Range<i64>);

/// Fetches ranges of many partitions, each in offset order.
pub struct Fetcher {
    cluster: Cluster,
    ready: VecDeque<Cursor>,
    /// Partitions that wait for a metadata refresh at `retry_at`.
    waiting: Vec<Cursor>,
    retry_at: Instant,
    last_error: Option<OpsError>,
    in_flight: JoinSet<(i32, Vec<Cursor>, Result<FetchResponse, ClientError>)>,
    busy_leaders: BTreeSet<i32>,
    /// Whether a batch that begins before its range is rewritten without the earlier records.
    trims_batches: bool,
    isolation: Isolation,
}

impl Fetcher {
    /// Creates a fetcher. No range may extend past the last stable offset.
    pub fn new(cluster: &Cluster, ranges: Vec<(At, Range<i64>)>) -> Fetcher {
        Fetcher {
            cluster: cluster.clone(),
            ready: ranges.into_iter().filter(|(_, offsets)| !offsets.is_empty()).collect(),
            waiting: Vec::new(),
            retry_at: Instant::now(),
            last_error: None,
            in_flight: JoinSet::new(),
            busy_leaders: BTreeSet::new(),
            trims_batches: true,
            isolation: Isolation::ReadCommitted,
        }
    }

    pub(crate) fn with_whole_batches(self) -> Fetcher {
        Fetcher { trims_batches: false, ..self }
    }

    pub(crate) fn with_uncommitted_records(self) -> Fetcher {
        Fetcher { isolation: Isolation::ReadUncommitted, ..self }
    }

    /// Returns the chunks of the next response, or `None` after the last one. Fails if nothing arrives within the
    /// client's API timeout.
    pub async fn next(&mut self) -> Result<Option<Vec<Chunk>>> {
        self.next_boxed().await
    }

    fn next_boxed(&mut self) -> BoxFuture<'_, Result<Option<Vec<Chunk>>>> {
        Box::pin(async move {
            let timeout = self.cluster.config().api_timeout;
            let mut deadline = Instant::now() + timeout;
            loop {
                self.retry_waiting().await?;
                self.send_requests();
                let mut chunks = Vec::new();
                match self.in_flight.join_next().await {
                    Some(joined) => {
                        let (leader, cursors, result) = joined.map_err(|e| OpsError::task_failed(&e))?;
                        self.busy_leaders.remove(&leader);
                        // A quota slows the fetch down, but does not stall it.
                        if result.as_ref().is_ok_and(|response| response.throttle_time_ms > 0) {
                            deadline = Instant::now() + timeout;
                        }
                        chunks = self.handle_response(leader, cursors, result).await?;
                    }
                    None if self.waiting.is_empty() => return Ok(None),
                    None => tokio::time::sleep_until(self.retry_at.into()).await,
                }
                if !chunks.is_empty() {
                    // Let the next request go out before these chunks are checked and used.
                    self.send_requests();
                    tokio::task::yield_now().await;
                    chunks.iter().try_for_each(|chunk| batches::verify(&chunk.at, &chunk.batches))?;
                    return Ok(Some(chunks));
                }
                if Instant::now() >= deadline && self.in_flight.is_empty() {
                    return Err(self.stall_error());
                }
            }
        })
    }

    fn stall_error(&mut self) -> OpsError {
        let stalled = self.waiting.iter().chain(&self.ready).take(10);
        let names: Vec<String> = stalled.map(|((topic, partition), _)| format!("{topic}-{partition}")).collect();
        match self.last_error.take() {
            Some(error) => error,
            None if self.ready.is_empty() => OpsError::Leaderless { partitions: names.join(",") },
            None => OpsError::blocked(
                format!("the leaders of {} return no records below their end offsets", names.join(", ")),
                READ_HINT,
            ),
        }
    }

    fn retry_later(&mut self, cursor: Cursor) {
        if self.waiting.is_empty() {
            self.retry_at = Instant::now() + self.cluster.config().retry_backoff;
        }
        self.waiting.push(cursor);
    }

    async fn retry_waiting(&mut self) -> Result<()> {
        if self.waiting.is_empty() || Instant::now() < self.retry_at {
            return Ok(());
        }
        let topics: BTreeSet<String> = self.waiting.iter().map(|(at, _)| at.0.clone()).to_set();
        self.ready.extend(self.waiting.drain(..));
        match self.cluster.refresh_leaders(&topics.into_iter().collect::<Vec<_>>()).await {
            Err(e) if e.is_unreachable() => self.last_error = Some(e.into()),
            refreshed => refreshed?,
        }
        Ok(())
    }

    fn send_requests(&mut self) {
        let mut requests: BTreeMap<i32, Vec<Cursor>> = BTreeMap::new();
        for cursor in std::mem::take(&mut self.ready) {
            let Some(leader) = self.cluster.leader(&cursor.0.0, cursor.0.1) else {
                self.retry_later(cursor);
                continue;
            };
            if self.busy_leaders.len() < MAX_IN_FLIGHT && self.busy_leaders.insert(leader) {
                requests.insert(leader, Vec::new());
            }
            match requests.get_mut(&leader).filter(|cursors| cursors.len() < MAX_PARTITIONS_PER_REQUEST) {
                Some(cursors) => cursors.push(cursor),
                None => self.ready.push_back(cursor),
            }
        }
        for (leader, cursors) in requests {
            let cluster = self.cluster.clone();
            let isolation = self.isolation;
            self.in_flight.spawn(async move {
                let timeout = MAX_WAIT + cluster.config().request_timeout;
                let result = cluster.send_to(leader, &request(&cursors, isolation), timeout).await;
                (leader, cursors, result)
            });
        }
    }

    async fn handle_response(
        &mut self,
        leader: i32,
        cursors: Vec<Cursor>,
        result: Result<FetchResponse, ClientError>,
    ) -> Result<Vec<Chunk>> {
        let response = match result {
            Err(e) if e.is_unreachable() => {
                self.last_error = Some(e.into());
                cursors.into_iter().for_each(|cursor| self.retry_later(cursor));
                return Ok(Vec::new());
            }
            result => result?,
        };
        ClientError::check(response.error_code, None, || format!("cannot fetch from broker {leader}"))?;
        let mut partitions: BTreeMap<(&str, i32), &PartitionData> = BTreeMap::new();
        for topic in &response.responses {
            partitions.extend(topic.partitions.iter().map(|data| ((topic.topic.as_str(), data.partition_index), data)));
        }
        let mut chunks = Vec::new();
        let mut served = Vec::new();
        for (at, offsets) in cursors {
            let data = partitions.get(&(at.0.as_str(), at.1));
            let code = data.map_or(ErrorCode::None, |data| ErrorCode::from_code(data.error_code));
            let (batches, next) = match (data, code) {
                (None, _) => (Vec::new(), offsets.start),
                (Some(data), ErrorCode::None) => batches::committed(&at, data, &offsets, self.trims_batches)?,
                (_, ErrorCode::OffsetOutOfRange) => (Vec::new(), self.log_start_after(&at, offsets.start).await?),
                _ => {
                    let error = logbus_client::fetch_error(&at, offsets.start, code).into();
                    if !Cluster::is_leadership_error(code) {
                        return Err(error);
                    }
                    self.last_error = Some(error);
                    self.retry_later((at, offsets));
                    continue;
                }
            };
            let next = next.min(offsets.end);
            if next == offsets.start {
                self.ready.push_back((at, offsets));
                continue;
            }
            if next < offsets.end {
                served.push((at.clone(), next..offsets.end));
            }
            let end = data.and_then(|data| batches::end_below(data, next));
            chunks.push(Chunk { at, offsets: offsets.start..next, batches, was_deleted: !code.is_ok(), end });
        }
        // A broker fills the response in request order, so the partitions that were served go last.
        self.ready.extend(served);
        Ok(chunks)
    }

    /// Returns the log start offset of a partition in which `offset` is out of range.
    async fn log_start_after(&self, at: &At, offset: i64) -> Result<i64> {
        let start = log_offset(&self.cluster, at, OffsetAt::Earliest).await?;
        if start > offset {
            return Ok(start);
        }
        Err(OpsError::blocked(
            format!("{}-{} was truncated or recreated while it was read: offset {offset} no longer exists", at.0, at.1),
            "check for an unclean leader election, then run the command again",
        ))
    }
}

fn request(cursors: &[Cursor], isolation: Isolation) -> FetchRequest {
    let partition = |(at, offsets): &Cursor| FetchPartition {
        partition: at.1,
        fetch_offset: offsets.start,
        partition_max_bytes: MAX_PARTITION_BYTES,
        ..Default::default()
    };
    let topics = cursors.chunk_by(|one, other| one.0.0 == other.0.0).map(|cursors| FetchTopic {
        topic: cursors[0].0.0.clone(),
        partitions: cursors.iter().map(partition).collect(),
        ..Default::default()
    });
    FetchRequest {
        max_wait_ms: MAX_WAIT.as_millis() as i32,
        min_bytes: 1,
        max_bytes: MAX_RESPONSE_BYTES,
        isolation_level: isolation as i8,
        topics: topics.collect(),
        ..Default::default()
    }
}

/// Calls `visit` for each committed record in a range of one partition, until it returns `false`.
pub(crate) async fn scan(
    cluster: &Cluster,
    at: &At,
    offsets: Range<i64>,
    visit: &mut dyn FnMut(&BatchHeader, &Record<'_>) -> bool,
) -> Result<()> {
    let mut fetcher = Fetcher::new(cluster, vec![(at.clone(), offsets.clone())]);
    let mut scratch = Vec::new();
    while let Some(chunks) = fetcher.next().await? {
        for batch in chunks.iter().flat_map(|chunk| &chunk.batches) {
            let invalid = |source| batch_error(at, batch.header.base_offset.0, source);
            for record in batch.records(&mut scratch).map_err(invalid)? {
                let record = record.map_err(invalid)?;
                if record.offset.0 >= offsets.end || !visit(&batch.header, &record) {
                    return Ok(());
                }
            }
        }
    }
    Ok(())
}

/// Looks up the same kind of offset in many partitions. Waits for those that have no leader yet.
pub(crate) async fn log_offsets(cluster: &Cluster, partitions: &[At], kind: OffsetAt) -> Result<BTreeMap<At, i64>> {
    Ok(found_offsets(cluster, partitions, kind).await?.into_iter().map(|(at, found)| (at, found.offset)).to_map())
}

/// Like [`log_offsets`], with timestamps and leader epochs.
pub(crate) async fn found_offsets(
    cluster: &Cluster,
    partitions: &[At],
    kind: OffsetAt,
) -> Result<BTreeMap<At, FoundOffset>> {
    let mut backoff = Backoff::new(cluster.config());
    loop {
        let wanted: Vec<_> = partitions.iter().map(|at| (at.clone(), kind)).collect();
        let found = cluster.list_offsets(wanted, Isolation::ReadUncommitted).await?;
        let Some((at, code)) = found.iter().find_map(|(at, result)| Some((at, result.err()?))) else {
            return Ok(found.into_iter().filter_map(|(at, result)| Some((at, result.ok()?))).to_map());
        };
        if !Cluster::is_leadership_error(code) || !backoff.pause().await {
            return Err(lookup_error(&format!("{}-{}", at.0, at.1), code).into());
        }
    }
}

/// Like [`log_offsets`], for one partition.
pub(crate) async fn log_offset(cluster: &Cluster, at: &At, kind: OffsetAt) -> Result<i64> {
    Ok(log_offsets(cluster, std::slice::from_ref(at), kind).await?.remove(at).unwrap_or(-1))
}

/// Returns the error for an invalid batch.
pub fn batch_error(at: &At, offset: i64, source: BatchError) -> OpsError {
    ClientError::Records { partition: format!("{}-{}", at.0, at.1), offset, source }.into()
}
