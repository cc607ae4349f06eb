//! Fetches fixed offset ranges as committed batches, without decoding them.
//!
//! Unlike a consumer, the fetcher bounds its memory for any number of brokers, reports ranges that retention has
//! deleted, and fails if it stops making progress. It also fails if a log is truncated below its position, because its
//! caller has already used the lost records.

mod batches;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::time::{Duration, Instant};

pub use self::batches::Batch;
pub(crate) use self::batches::append_record;
use crate::transfer::{Position, describe_truncations};
use logbus_client::{
    At, Backoff, BoxFuture, ClientError, Cluster, FetchOptions, FetchOutcome, FetchPosition, Fetched, FoundOffset,
    Isolation, OffsetAt, PartitionFetch, READ_HINT, lookup_error,
};
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_ops::{OpsError, Result};
use logbus_tasks::JoinSet;
use logbus_wire::batch::{BatchError, BatchHeader, Record};

/// Maximum number of requests in flight. Each goes to a different leader.
const MAX_IN_FLIGHT: usize = 4;
const MAX_PARTITIONS_PER_REQUEST: usize = 500;
const MAX_RESPONSE_BYTES: i32 = 4 << 20;
const MAX_PARTITION_BYTES: i32 = 1 << 20;
const MAX_WAIT: Duration = Duration::from_millis(200);
const TRUNCATION_HINT: &str = "check for an unclean leader election, then run the command again";

/// The committed batches in a range of offsets.
#[derive(Clone, Debug)]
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
    pub end: Option<Position>,
}

/// The progress in one partition.
struct Cursor {
    at: At,
    /// The offsets that remain to be fetched.
    offsets: Range<i64>,
    /// The end of the batches that were read.
    position: FetchPosition,
}

impl Cursor {
    fn new((at, offsets): (At, Range<i64>)) -> Cursor {
        Cursor { at, position: FetchPosition::new(offsets.start), offsets }
    }

    fn next_fetch(&self) -> PartitionFetch {
        let offset = self.offsets.start;
        PartitionFetch { at: self.at.clone(), offset, max_bytes: MAX_PARTITION_BYTES, position: self.position }
    }
}

/// Fetches ranges of many partitions, each in offset order.
pub struct Fetcher {
    cluster: Cluster,
    ready: VecDeque<Cursor>,
    /// Partitions that wait for a metadata refresh at `retry_at`.
    waiting: Vec<Cursor>,
    retry_at: Instant,
    last_error: Option<OpsError>,
    in_flight: JoinSet<(i32, Vec<Cursor>, Result<Fetched, ClientError>)>,
    busy_leaders: BTreeSet<i32>,
    /// Whether a batch that begins before its range is rewritten without the earlier records.
    trims_batches: bool,
    isolation: Isolation,
    truncation_hint: &'static str,
}

impl Fetcher {
    /// Creates a fetcher. No range may extend past the last stable offset.
    pub fn new(cluster: &Cluster, ranges: Vec<(At, Range<i64>)>) -> Fetcher {
        Fetcher {
            cluster: cluster.clone(),
            ready: ranges.into_iter().filter(|(_, offsets)| !offsets.is_empty()).map(Cursor::new).collect(),
            waiting: Vec::new(),
            retry_at: Instant::now(),
            last_error: None,
            in_flight: JoinSet::new(),
            busy_leaders: BTreeSet::new(),
            trims_batches: true,
            isolation: Isolation::ReadCommitted,
            truncation_hint: TRUNCATION_HINT,
        }
    }

    /// Continues an earlier read that ended at `positions`. `hint` says what to do if a log was truncated below them.
    pub(crate) fn after(mut self, positions: &BTreeMap<At, Position>, hint: &'static str) -> Fetcher {
        for cursor in &mut self.ready {
            if let Some(position) = positions.get(&cursor.at) {
                cursor.position = FetchPosition::after_batch(position.offset, position.leader_epoch);
            }
        }
        Fetcher { truncation_hint: hint, ..self }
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
                        if result.as_ref().is_ok_and(|fetched| fetched.is_throttled) {
                            deadline = Instant::now() + timeout;
                        }
                        chunks = self.handle_response(cursors, result).await?;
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
        let names: Vec<String> = stalled.map(|cursor| format!("{}-{}", cursor.at.0, cursor.at.1)).collect();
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
        let topics: BTreeSet<String> = self.waiting.iter().map(|cursor| cursor.at.0.clone()).to_set();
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
            let Some(leader) = self.cluster.leader(&cursor.at.0, cursor.at.1) else {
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

        let options = FetchOptions {
            max_wait: MAX_WAIT,
            min_bytes: 1,
            max_bytes: MAX_RESPONSE_BYTES,
            isolation: self.isolation,
            timeout: None,
        };
        for (leader, cursors) in requests {
            let cluster = self.cluster.clone();
            self.in_flight.spawn(async move {
                let wanted = cursors.iter().map(Cursor::next_fetch).collect();
                let result = cluster.fetch(leader, wanted, options).await;
                (leader, cursors, result)
            });
        }
    }

    async fn handle_response(
        &mut self,
        cursors: Vec<Cursor>,
        result: Result<Fetched, ClientError>,
    ) -> Result<Vec<Chunk>> {
        let fetched = match result {
            Err(e) if e.is_unreachable() => {
                self.last_error = Some(e.into());
                cursors.into_iter().for_each(|cursor| self.retry_later(cursor));
                return Ok(Vec::new());
            }
            result => result?,
        };
        let mut outcomes: BTreeMap<At, FetchOutcome> = fetched.partitions.into_iter().to_map();

        let mut chunks = Vec::new();
        let mut served = Vec::new();
        for mut cursor in cursors {
            let start = cursor.offsets.start;
            let mut chunk = Chunk {
                at: cursor.at.clone(),
                offsets: start..start,
                batches: Vec::new(),
                was_deleted: false,
                end: None,
            };

            match outcomes.remove(&cursor.at) {
                None => {}
                Some(FetchOutcome::Records { data, position }) => {
                    let (batches, next) = batches::committed(&cursor.at, &data, &cursor.offsets, self.trims_batches)?;
                    chunk.batches = batches;
                    chunk.offsets.end = next.min(cursor.offsets.end);
                    chunk.end = batches::end_below(&data, chunk.offsets.end);

                    cursor.position = position;
                    if let Some(end) = chunk.end {
                        cursor.position.offset = end.offset;
                        cursor.position.batch_epoch = end.leader_epoch;
                    }
                }
                Some(FetchOutcome::Truncated(divergence)) => {
                    let truncation = describe_truncations(&BTreeMap::from([(cursor.at, divergence.offset)]));
                    return Err(OpsError::blocked(format!("{truncation} while it was read"), self.truncation_hint));
                }
                Some(FetchOutcome::Failed(ErrorCode::OffsetOutOfRange)) => {
                    chunk.offsets.end = self.log_start_after(&cursor.at, start).await?.min(cursor.offsets.end);
                    chunk.was_deleted = true;
                }
                Some(FetchOutcome::Failed(code)) => {
                    let error = logbus_client::fetch_error(&cursor.at, start, code).into();
                    if !Cluster::is_leadership_error(code) {
                        return Err(error);
                    }
                    self.last_error = Some(error);
                    self.retry_later(cursor);
                    continue;
                }
            }

            if chunk.offsets.is_empty() {
                self.ready.push_back(cursor);
                continue;
            }
            cursor.offsets.start = chunk.offsets.end;
            if !cursor.offsets.is_empty() {
                served.push(cursor);
            }
            chunks.push(chunk);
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
            TRUNCATION_HINT,
        ))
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
