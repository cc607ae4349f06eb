//! Pages through the records of a topic, with all partitions merged by timestamp. It reads committed ones by default.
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

use self::cursor::Truncation;
use self::gaps::PageOmissions;
use self::merge::Merge;
use self::requests::{LogOffsets, Offsets, Reply};
use self::scan::{MAX_FETCH_BYTES, Scan};
use crate::bounded::{Extent, Outage};
use logbus_client::{At, BoxFuture, ClientError, Cluster, PositionCheck, StartAt, Topic};
use logbus_model::{CollectRows as _, ErrorCode, TimestampMs, Warning};
use logbus_ops::{OpsError, Result};
use logbus_tasks::JoinSet;
use logbus_wire::messages::fetch::FetchResponse;

/// Maximum number of partitions that are merged. It keeps the longest possible cursor below 64 KiB, the limit of a URL.
const MAX_PARTITIONS: usize = 4_000;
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
    /// The reasons why keys or values are shown undecoded or why nothing matches, each reported once.
    pub warnings: Vec<Warning>,
    /// Says that the page is empty because the read starts after the last record.
    pub beyond_end: Option<Warning>,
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
            Position::First { partition, start } => {
                let start = view.start(start);
                let times = view.times_from(start).map_err(|error| OpsError::Invalid(error.to_string()))?;
                Cursor::new(&topic, partition, start, times)
            }
            Position::After(cursor) => cursor.resume(&topic).map_err(OpsError::Invalid)?,
        };
        // Searching takes CPU time, and the decoder blocks while it fetches a schema.
        let cluster = cluster.clone();
        let mut view = view.clone();
        view.times = cursor.times;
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

    // Each undecoded field says so itself, and a search that it may have affected is reported as incomplete.
    page.warnings.extend(view.decoder.take_warnings());
    // A field is known to be in no record only if one page has covered the whole search.
    if !page.has_more && cursor.positions.iter().all(Option::is_none) {
        page.missing.extend(view.search.unusable_fields());
        if page.records.is_empty() {
            page.warnings.extend(view.search.unusable_comparisons().into_iter().map(Warning::observation));
        }
    }
    Ok(page)
}

async fn read_once(
    cluster: &Cluster,
    topic: &Topic,
    cursor: Cursor,
    limits: Limits,
    view: View,
) -> Result<(Page, PageOmissions)> {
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
        epochs: topic.partitions.iter().map(|partition| (partition.index, partition.leader_epoch)).to_map(),
        beyond_end: BTreeSet::new(),
        truncations: Vec::new(),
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
    /// The leader epoch of each partition when the page began.
    epochs: BTreeMap<i32, i32>,
    /// The partitions whose log ends before the offset or the time at which the read starts.
    beyond_end: BTreeSet<i32>,
    truncations: Vec<Truncation>,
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
                Ok(Reply::Offsets(offsets)) if let Some(count) = self.records_to_count(&partitions) => {
                    responded.insert(leader);
                    self.request_count(leader, partitions, offsets, count);
                    continue;
                }
                Ok(Reply::Offsets(offsets) | Reply::Counted(offsets)) => self.start_scans(&partitions, &offsets)?,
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
            let check = |&index: &i32| PositionCheck {
                at: (self.topic.to_owned(), index),
                position: self.cursor.fetch_position(index),
                current_epoch: self.epochs[&index],
            };
            let positions = partitions.iter().map(check).collect();
            let request = requests::offsets(self.cluster.clone(), leader, positions, time, self.merge.view.isolation());
            self.requests.spawn(async move { (leader, request.await) });
        }
    }

    /// Returns the number of last records that the read starts with, unless all these partitions have a position.
    fn records_to_count(&self, partitions: &[i32]) -> Option<i64> {
        let Start::At(StartAt::BeforeEnd(count)) = self.cursor.start else { return None };
        partitions.iter().any(|index| self.cursor.position(*index).is_none()).then_some(count)
    }

    fn request_count(&mut self, leader: i32, partitions: Vec<i32>, offsets: Offsets, count: i64) {
        let unresolved = partitions.iter().filter(|index| self.cursor.position(**index).is_none());
        let unresolved: Vec<At> = unresolved.map(|index| (self.topic.to_owned(), *index)).collect();

        let request = requests::count(self.cluster.clone(), offsets, unresolved, count, self.merge.view.isolation());
        self.waiting.insert(leader, partitions);
        self.requests.spawn(async move { (leader, Ok(request.await)) });
    }

    /// Returns whether the log ends before the offset or the time at which a partition has yet to start.
    fn starts_beyond_end(&self, index: i32, log: &LogOffsets, high_watermark: i64) -> bool {
        let saved = self.cursor.position(index);
        match self.cursor.start {
            Start::At(StartAt::Offset(offset)) => saved.is_none_or(|saved| saved == offset) && offset > high_watermark,
            Start::At(StartAt::Time(_)) => saved.is_none() && log.found.is_none() && log.end == high_watermark,
            _ => false,
        }
    }

    fn start_scans(&mut self, partitions: &[i32], offsets: &Offsets) -> Result<()> {
        for &index in partitions {
            let at = (self.topic.to_owned(), index);
            let (extent, log) = match offsets.of(&at) {
                Ok(found) => found,
                Err(code) => {
                    self.fail(index, code)?;
                    continue;
                }
            };

            let start = self.cursor.start;
            let saved = self.cursor.position(index);
            let divergence = offsets.divergence(&at);
            let position = start.position_in(&log, divergence.or(saved));
            if (divergence.is_some() || saved.is_some_and(|saved| saved > position)) && start != Start::Newest {
                self.truncations.push(Truncation { partition: index, offset: divergence.unwrap_or(position) });
            }
            if self.starts_beyond_end(index, &log, extent.high_watermark) {
                self.beyond_end.insert(index);
            }
            if offsets.is_estimate(&at) {
                self.notes.push(format!("the last records of partition {index} could not all be counted"));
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
        for (index, scan) in partitions.iter().filter_map(|index| self.scans.get_key_value(index)) {
            bytes += scan.fetch_bytes();
            if bytes > self.max_request_bytes && !fetches.is_empty() {
                break;
            }
            fetches.push(scan.next_fetch(self.topic).in_leader_epoch(self.epochs[index]));
        }
        if fetches.is_empty() {
            return;
        }
        // The partitions that did not fit come first next time.
        partitions.rotate_left(fetches.len());
        self.waiting.insert(leader, partitions);
        let request = requests::records(self.cluster.clone(), leader, fetches, self.merge.view.isolation());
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

    /// Returns a warning if no partition has reached the start of the read.
    fn beyond_end_warning(&self) -> Option<Warning> {
        if self.beyond_end.len() < self.cursor.positions.len() {
            return None;
        }

        let topic = self.topic;
        let name = self.cursor.partition.map_or_else(|| topic.to_owned(), |index| format!("{topic}-{index}"));
        Some(Warning::observation(match self.cursor.start {
            Start::At(StartAt::Offset(offset)) => format!("offset {offset} is beyond the end of {name}"),
            _ => format!("the start time is after the last record of {name}"),
        }))
    }

    /// Adds a note for each truncation. Without a new one, it repeats the last, which a live view would show only briefly.
    fn note_truncations(&mut self) {
        let last = &mut self.cursor.history.last_truncation;
        if self.truncations.is_empty() {
            self.truncations.extend(*last);
        }
        *last = self.truncations.last().copied();

        for Truncation { partition, offset } in &self.truncations {
            self.notes.push(format!("partition {partition} was truncated to offset {offset}"));
        }
    }

    /// Returns the page without its report of gaps and the warnings of its view.
    fn into_page(mut self) -> (Page, PageOmissions) {
        let beyond_end = self.beyond_end_warning();
        self.note_truncations();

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
            let position = scan.resume_at(&self.merge);
            let is_unreached =
                self.beyond_end.contains(index) && self.cursor.start == Start::At(StartAt::Offset(position));
            self.cursor.set_position(*index, position, if is_unreached { -1 } else { self.epochs[index] });
        }
        let is_complete = self.cursor.start == Start::Newest && !has_more && self.failed.is_empty();
        let is_backward = self.cursor.start == Start::Newest;
        // A forward read meets a transaction only on its last page.
        self.held.retain(|index, _| {
            is_backward || !has_more && self.scans.get(index).is_some_and(|scan| !scan.is_cut_short())
        });
        self.cursor.skipped.has_uncompared |= self.merge.has_uncompared;
        let gaps = PageOmissions::new(self.topic, self.held, self.failed, self.cursor.skipped, is_backward);
        let records = self.merge.into_records();
        let cursor = (!is_complete).then_some(self.cursor);
        (
            Page {
                records,
                cursor,
                has_more,
                missing: self.notes,
                warnings: Vec::new(),
                beyond_end,
                scanned,
                remaining,
            },
            gaps,
        )
    }
}
