//! Pages through the committed records of a topic, with all partitions merged by timestamp.
//!
//! Nothing is kept between pages except the [`Cursor`]. Each leader is read independently of the others, with small
//! fetches that grow only for the partitions that contribute to the page.

mod cursor;
mod gaps;
mod merge;
mod requests;
mod scan;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

pub use self::cursor::{Cursor, Start};
pub use self::merge::{Field, Limits, PageRecord};
pub use self::view::View;

use self::gaps::Gaps;
use self::merge::Merge;
use self::requests::Reply;
use self::scan::{MAX_FETCH_BYTES, Scan};
use crate::bounded::{Extent, Outage};
use logbus_client::{BoxFuture, ClientError, Cluster, StartAt, Topic};
use logbus_model::{ErrorCode, TimestampMs};
use logbus_ops::{OpsError, Result};
use logbus_tasks::JoinSet;
use logbus_wire::messages::fetch::FetchResponse;

/// Maximum number of partitions that are merged. It keeps the longest possible cursor below 64 KiB, the limit of a URL.
pub const MAX_PARTITIONS: usize = 4_000;
/// Maximum time for one page.
const PAGE_TIMEOUT: Duration = Duration::from_secs(5);
/// Time after which a search returns what it has found, so that the caller can show progress or cancel.
const SEARCH_SLICE: Duration = Duration::from_millis(500);
/// Time after which a page stops waiting for leaders that have not responded at all, if the others are done.
const STRAGGLER_TIMEOUT: Duration = Duration::from_millis(750);
/// The sum of the fetch sizes in all requests that are in flight, which the leaders share.
const MAX_IN_FLIGHT_BYTES: usize = 16 << 20;
/// The smallest share of a leader. It returns a larger batch anyway.
const MIN_REQUEST_BYTES: usize = 256 << 10;

/// A page of records.
#[derive(Clone, Debug)]
pub struct Page {
    /// The records: oldest first, or newest first for [`Start::Newest`].
    pub records: Vec<PageRecord>,
    /// The position after this page. `None` if a backward read has reached the start of every partition.
    pub cursor: Option<Cursor>,
    /// Whether the next page can be read now. It says nothing about partitions that are unreachable.
    pub has_more: bool,
    /// The records that this page or an earlier one of the same read lacks, and why. The cursor does not skip the
    /// records of an unreachable partition.
    pub missing: Vec<String>,
    /// The reasons why keys or values could not be decoded, each reported once by a decoder.
    pub warnings: Vec<String>,
    /// The number of offsets that this page has advanced by.
    pub scanned: u64,
    /// The number of offsets that are left in the reachable partitions.
    pub remaining: u64,
}

/// The position of a page.
#[derive(Clone, Debug)]
pub enum Position {
    /// The first page.
    First {
        /// The partition, or `None` for all.
        partition: Option<i32>,
        /// The start, unless the search has its own.
        start: Start,
    },
    /// The page that follows a cursor.
    After(Cursor),
}

/// Reads a page.
///
/// # Errors
/// [`OpsError`] if the topic or partition does not exist, the cursor belongs to another topic, the caller is not
/// authorized, or no broker responds.
pub async fn page(cluster: &Cluster, topic: &str, position: Position, limits: Limits, view: &View) -> Result<Page> {
    page_boxed(cluster, topic, position, limits, view).await
}

fn page_boxed<'f>(
    cluster: &'f Cluster,
    topic: &'f str,
    position: Position,
    limits: Limits,
    view: &'f View,
) -> BoxFuture<'f, Result<Page>> {
    Box::pin(async move {
        let requested_at = TimestampMs::now();
        let topic = cluster.topic(topic, true).await?;
        let cursor = match position {
            Position::First { partition, start } => Cursor::new(&topic, partition, view.start(start)),
            Position::After(cursor) => cursor.resume(&topic).map_err(OpsError::Invalid)?,
        };
        // Searching takes CPU time, and the decoder blocks while it fetches a schema.
        let cluster = cluster.clone();
        let view = view.clone();
        let runtime = tokio::runtime::Handle::current();
        let page = logbus_tasks::spawn_blocking(move || runtime.block_on(read(&cluster, &topic, cursor, limits, view)));
        let mut page = page.await.map_err(|error| OpsError::Invalid(format!("cannot read records: {error}")))??;
        if let Some(cursor) = page.cursor.as_mut().filter(|cursor| cursor.start == Start::At(StartAt::Latest)) {
            // A partition that is unreachable now must not skip the records that arrive before it is next read.
            cursor.start = Start::At(StartAt::Time(requested_at));
        }
        Ok(page)
    })
}

async fn read(cluster: &Cluster, topic: &Topic, cursor: Cursor, limits: Limits, view: View) -> Result<Page> {
    let (mut page, mut gaps) = read_once(cluster, topic, cursor.clone(), limits, view.clone()).await?;
    if gaps.wait_for_transactions(cluster).await {
        // The transactions that have begun since then hold back nothing that this page must have.
        let waited = gaps;
        (page, gaps) = read_once(cluster, topic, cursor.clone(), limits, view.clone()).await?;
        gaps.keep_held_back_of(waited);
    }
    page.missing.splice(0..0, gaps.report(&topic.name, page.cursor.as_mut()));
    page.warnings = view.decoder.take_warnings();
    // A field is known to be in no record only if one page has covered the whole search.
    if !page.has_more && cursor.positions.iter().all(Option::is_none) {
        page.warnings.extend(view.unusable_fields());
    }
    Ok(page)
}

async fn read_once(
    cluster: &Cluster,
    topic: &Topic,
    cursor: Cursor,
    limits: Limits,
    view: View,
) -> Result<(Page, Gaps)> {
    let name = &topic.name;
    let count = topic.partitions.len();
    if let Some(index) = cursor.partition.filter(|index| !topic.partitions.iter().any(|p| p.index == *index)) {
        let text = format!("partition {index} does not exist: {name} has {}", logbus_model::plural(count, "partition"));
        return Err(ClientError::refused("cannot read records", ErrorCode::UnknownTopicOrPartition, Some(text)).into());
    }
    if cursor.positions.len() > MAX_PARTITIONS {
        return Err(OpsError::Invalid(format!(
            "{name} has {count} partitions, and at most {MAX_PARTITIONS} can be merged: select one partition"
        )));
    }
    let mut reader = Reader {
        cluster,
        topic: name,
        merge: Merge::new(limits, cursor.start == Start::Newest).with_view(view),
        is_sliced: false,
        cursor,
        scans: BTreeMap::new(),
        held: BTreeMap::new(),
        max_request_bytes: MAX_FETCH_BYTES,
        requests: JoinSet::new(),
        waiting: BTreeMap::new(),
        failed: BTreeMap::new(),
        notes: Vec::new(),
    };
    let result = reader.run(topic).await;
    // Requests that are still open detect an unresponsive broker, which the next page then skips at once.
    reader.requests.detach_all();
    result.map(|()| reader.into_page())
}

/// The state of reading one page.
struct Reader<'a> {
    cluster: &'a Cluster,
    topic: &'a str,
    cursor: Cursor,
    merge: Merge,
    /// The partitions whose offsets are known.
    scans: BTreeMap<i32, Scan>,
    /// The partitions in which an open transaction holds back offsets that the read wants, with those as the extent.
    held: BTreeMap<i32, Extent>,
    /// Maximum sum of the partitions' fetch sizes in one request.
    max_request_bytes: usize,
    requests: JoinSet<(i32, Result<Reply, ClientError>)>,
    /// The partitions that still need data, by leader. Each of these leaders has one request in flight.
    waiting: BTreeMap<i32, Vec<i32>>,
    /// The partitions that cannot be read, with the cause.
    failed: BTreeMap<i32, Outage>,
    notes: Vec<String>,
    /// Whether a search has used up its time slice.
    is_sliced: bool,
}

impl Reader<'_> {
    async fn run(&mut self, topic: &Topic) -> Result<()> {
        let started = Instant::now();
        self.request_offsets(topic);
        let straggler_timeout = self.cluster.extend_for_latency(STRAGGLER_TIMEOUT);
        let mut responded = BTreeSet::new();
        loop {
            let only_stragglers = !responded.is_empty() && self.waiting.keys().all(|id| !responded.contains(id));
            let deadline = started + if only_stragglers { straggler_timeout } else { PAGE_TIMEOUT };
            let Ok(Some(Ok((leader, reply)))) = timeout_at(deadline, self.requests.join_next()).await else { break };
            let partitions = self.waiting.remove(&leader).unwrap_or_default();
            let has_records = matches!(reply, Ok(Reply::Records(_)));
            match reply {
                Ok(Reply::Offsets(offsets)) => self.start_scans(&partitions, &offsets)?,
                Ok(Reply::Records(response)) => self.read_records(response)?,
                Err(error) => {
                    let cause = format!("broker {leader} is unavailable ({})", error.reason());
                    self.failed.extend(partitions.into_iter().map(|index| (index, Outage::Other(cause.clone()))));
                    continue;
                }
            }
            responded.insert(leader);
            self.request_records(leader, partitions);
            self.is_sliced = has_records && self.merge.view.is_search() && started.elapsed() >= SEARCH_SLICE;
            if self.is_sliced || started.elapsed() >= PAGE_TIMEOUT {
                break;
            }
        }
        Ok(())
    }

    fn request_offsets(&mut self, topic: &Topic) {
        for partition in topic.partitions.iter().filter(|p| self.cursor.needs(p.index)) {
            if partition.leader < 0 {
                self.failed.insert(partition.index, Outage::NoLeader);
            } else {
                self.waiting.entry(partition.leader).or_default().push(partition.index);
            }
        }
        self.max_request_bytes =
            (MAX_IN_FLIGHT_BYTES / self.waiting.len().max(1)).clamp(MIN_REQUEST_BYTES, MAX_FETCH_BYTES);
        for (&leader, partitions) in &self.waiting {
            let is_unresolved = |index: &i32| self.cursor.position(*index).is_none();
            let time = self.cursor.start.time().filter(|_| partitions.iter().any(is_unresolved));
            let request = requests::offsets(self.cluster.clone(), leader, self.topic.into(), partitions.clone(), time);
            self.requests.spawn(async move { (leader, request.await) });
        }
    }

    fn start_scans(&mut self, partitions: &[i32], offsets: &requests::Offsets) -> Result<()> {
        for &index in partitions {
            let (extent, log) = match offsets.of(&(self.topic.to_owned(), index)) {
                Ok(found) => found,
                Err(code) => {
                    self.fail(index, code)?;
                    continue;
                }
            };
            let start = self.cursor.start;
            let saved = self.cursor.position(index);
            let position = start.position_in(&log, saved);
            if saved.is_some_and(|saved| saved > position) && start != Start::Newest {
                self.notes.push(format!("partition {index} was truncated to offset {position}"));
            }
            let wanted =
                if let (None, Start::At(StartAt::Offset(offset))) = (saved, start) { Some(offset) } else { saved };
            if let Some(wanted) = wanted.filter(|wanted| *wanted < log.start && start != Start::Newest) {
                self.cursor.skipped.deleted.add(index, log.start.abs_diff(wanted));
            }
            // A backward read passes the end of a partition only on its first page.
            if let Some(held) = extent.held_back_in(&self.merge.view.offsets_from(position))
                && (saved.is_none() || start != Start::Newest)
            {
                self.held.insert(index, Extent { end: held.start, high_watermark: held.end, ..extent });
            }
            let scan = Scan::new(index, position, &log, self.cursor.positions.len(), &self.merge);
            self.scans.insert(index, scan.with_max_fetch_bytes(self.max_request_bytes));
        }
        Ok(())
    }

    fn request_records(&mut self, leader: i32, mut partitions: Vec<i32>) {
        let needs_data = |scan: &Scan| scan.needs_data(&self.merge);
        partitions.retain(|index| !self.failed.contains_key(index) && self.scans.get(index).is_some_and(needs_data));
        let mut fetches = Vec::new();
        let mut bytes = 0;
        for scan in partitions.iter().filter_map(|index| self.scans.get(index)) {
            bytes += scan.fetch_bytes();
            if bytes > self.max_request_bytes && !fetches.is_empty() {
                break;
            }
            fetches.push(scan.next_fetch());
        }
        if fetches.is_empty() {
            return;
        }
        // The partitions that did not fit come first next time.
        partitions.rotate_left(fetches.len());
        self.waiting.insert(leader, partitions);
        let request = requests::records(self.cluster.clone(), leader, self.topic.into(), fetches);
        self.requests.spawn(async move { (leader, request.await) });
    }

    fn read_records(&mut self, response: FetchResponse) -> Result<()> {
        // Only the first partition with data is guaranteed a whole batch, whatever its fetch size (KIP-74).
        let mut is_first = true;
        for data in response.responses.into_iter().flat_map(|topic| topic.partitions) {
            let index = data.partition_index;
            let Some(scan) = self.scans.get_mut(&index) else { continue };
            match ErrorCode::from_code(data.error_code) {
                ErrorCode::None => {
                    if let Err(error) = scan.read(self.topic, &data, is_first, &mut self.merge) {
                        self.failed.insert(index, Outage::Other(error.to_string()));
                    }
                }
                code => self.fail(index, code)?,
            }
            is_first &= data.records.is_none_or(|records| records.is_empty());
        }
        Ok(())
    }

    /// Records the error of a partition, or returns it if it concerns the whole topic.
    fn fail(&mut self, index: i32, code: ErrorCode) -> Result<()> {
        if code == ErrorCode::TopicAuthorizationFailed {
            return Err(ClientError::refused(format!("cannot read {}", self.topic), code, None).into());
        }
        self.failed.insert(index, code.into());
        Ok(())
    }

    /// Returns the page without its report of gaps and warnings.
    fn into_page(mut self) -> (Page, Gaps) {
        let mut has_more = self.merge.has_overflowed();
        for (leader, partitions) in self.waiting {
            for index in partitions {
                let cause = match self.scans.get(&index) {
                    // The next page finds out whether the leader responds.
                    _ if self.is_sliced => {
                        has_more = true;
                        continue;
                    }
                    None => format!("broker {leader} did not respond in time"),
                    Some(scan) if scan.needs_data(&self.merge) => {
                        has_more = true;
                        format!("the page timed out after {} s", PAGE_TIMEOUT.as_secs())
                    }
                    Some(_) => continue,
                };
                self.failed.insert(index, Outage::Other(cause));
            }
        }
        let mut scanned = 0;
        let mut remaining = 0;
        for (index, scan) in &self.scans {
            let (done, left) = scan.progress(&self.merge);
            (scanned, remaining) = (scanned + done, remaining + left);
            self.cursor.set_position(*index, scan.resume_at(&self.merge));
        }
        let is_complete = self.cursor.start == Start::Newest && !has_more && self.failed.is_empty();
        let is_backward = self.cursor.start == Start::Newest;
        // A forward read meets a transaction only on its last page.
        self.held.retain(|index, _| {
            is_backward || !has_more && self.scans.get(index).is_some_and(|scan| !scan.is_cut_short())
        });
        self.cursor.skipped.has_uncompared |= self.merge.has_uncompared;
        let gaps = Gaps::new(self.topic, self.held, self.failed, self.cursor.skipped, is_backward);
        let records = self.merge.into_records();
        let cursor = (!is_complete).then_some(self.cursor);
        (Page { records, cursor, has_more, missing: self.notes, warnings: Vec::new(), scanned, remaining }, gaps)
    }
}
