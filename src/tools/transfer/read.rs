//! Reads a bounded number of records from any position in a partition.

use std::time::{Duration, Instant};

use crate::bounded::{Extents, Leaders, Omission};
use crate::time_range::TimeRange;
use logbus_client::{At, BoxFuture, ClientError, Cluster, Consumer, ConsumerConfig, Isolation, StartAt};
use logbus_model::{ErrorCode, SuggestedCommand, TimestampMs, format};
use logbus_ops::{OpsError, Result, times};
use logbus_wire::batch::Record;

/// The memory that a header takes in addition to its bytes, in the result and in a response made from it.
const HEADER_OVERHEAD_BYTES: usize = 256;
/// Time that a page gives open transactions to end.
const TRANSACTION_WAIT: Duration = Duration::from_secs(1);
const ONE_RECORD_TIMEOUT: Duration = Duration::from_secs(5);

/// Parses a start position: `earliest`, `latest`, an offset, `-N` for the last N records, or a time.
///
/// # Errors
/// A message that lists the accepted time formats.
pub fn parse_start(text: &str, now_ms: i64) -> Result<StartAt, String> {
    Ok(match text {
        "earliest" | "beginning" | "start" => StartAt::Earliest,
        "latest" | "end" => StartAt::Latest,
        _ => match text.parse::<i64>() {
            Ok(n) if n < 0 => StartAt::BeforeEnd(n.saturating_neg()),
            Ok(n) => StartAt::Offset(n),
            Err(_) => StartAt::Time(TimestampMs(times::parse_cutoff_time(text, now_ms)?)),
        },
    })
}

/// A record that was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadRecord {
    /// Its offset.
    pub offset: i64,
    /// Its timestamp, in milliseconds since the Unix epoch.
    pub timestamp_ms: i64,
    /// The key.
    pub key: Option<Vec<u8>>,
    /// The value.
    pub value: Option<Vec<u8>>,
    /// Headers, in order.
    pub headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

/// The records to read.
#[derive(Clone, Copy, Debug)]
pub struct Selection {
    /// The position to start at.
    pub from: StartAt,
    /// The timestamps of the records.
    pub times: TimeRange,
    /// Whether to include the records of open and aborted transactions.
    pub isolation: Isolation,
}

/// Limits for one read.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Maximum number of records.
    pub records: usize,
    /// Maximum size of the records in memory.
    pub bytes: usize,
    /// Maximum time to wait.
    pub time: Duration,
}

/// The result of a read.
#[derive(Clone, Debug, Default)]
pub struct Read {
    /// The records, in order.
    pub records: Vec<ReadRecord>,
    /// The offset to continue from.
    pub next: i64,
    /// The offset before which records could be read.
    pub end: i64,
    /// The offsets after `end` that an open transaction holds back, if the read has come that far.
    pub held_back: Vec<Omission>,
}

/// Reads records up to the end of a partition, or until it reaches one of the bounds.
///
/// # Errors
/// Fails if the partition cannot be read, or if the first record is larger than [`Bounds::bytes`].
pub fn read_within<'f>(
    cluster: &'f Cluster,
    at: &'f At,
    selection: Selection,
    bounds: Bounds,
) -> BoxFuture<'f, Result<Read>> {
    Box::pin(read_records(cluster, at, selection, bounds))
}

/// Reads the record at an offset, and returns what `convert` makes of it.
///
/// # Errors
/// Fails if the partition cannot be read, or no longer has that record.
pub async fn one<T>(
    cluster: &Cluster,
    at: &At,
    offset: i64,
    isolation: Isolation,
    convert: &(dyn Fn(&Record<'_>) -> T + Sync),
) -> Result<T> {
    let config = ConsumerConfig { reset: None, auto_commit: None, isolation, ..ConsumerConfig::default() };
    let mut consumer = Consumer::assign(cluster.clone(), config, vec![(at.clone(), StartAt::Offset(offset))]).await?;
    let (topic, partition) = at;
    let record = if isolation == Isolation::ReadCommitted { "committed record" } else { "record" };
    let deadline = Instant::now() + ONE_RECORD_TIMEOUT;
    while let Some(left) = deadline.checked_duration_since(Instant::now()) {
        if let Some(batch) = consumer.poll(left).await?.first() {
            let mut found = None;
            batch.for_each(|record| {
                found = (record.offset.0 == offset).then(|| convert(record));
                false
            })?;
            let gone = || OpsError::Invalid(format!("{topic}-{partition} has no {record} at offset {offset}"));
            return found.ok_or_else(gone);
        }
    }
    let no_record = || OpsError::Invalid(format!("{topic}-{partition} returned no {record} at offset {offset}"));
    Err(consumer.stall().map_or_else(no_record, |stall| stall.error.clone().into()))
}

fn too_large((topic, partition): &At, offset: i64, max_bytes: usize) -> OpsError {
    let command = SuggestedCommand::new("consume").arg(topic).option("-p", partition).option("--from", offset);
    OpsError::Invalid(format!(
        "the record at offset {offset} of {topic}-{partition} needs more than {}: read it with `{}`, or continue at \
         offset {}",
        format::size(max_bytes as u64),
        command.flag("-n 1"),
        offset.saturating_add(1)
    ))
}

async fn read_records(cluster: &Cluster, at: &At, selection: Selection, bounds: Bounds) -> Result<Read> {
    let Selection { from, times, isolation } = selection;
    let refused = |code, text| ClientError::refused(format!("cannot read {}-{}", at.0, at.1), code, text);
    let mut extents = Extents::take(Leaders::All(cluster), std::slice::from_ref(at), isolation, Duration::ZERO).await?;
    let mut extent = extents.of(at).map_err(|code| refused(code, None))?;
    if let StartAt::Offset(offset) = from
        && offset > extent.high_watermark.max(extent.end)
    {
        let text = format!("offset {offset} does not exist yet: the log end offset is {}", extent.high_watermark);
        return Err(refused(ErrorCode::OffsetOutOfRange, Some(text)).into());
    }

    let config = ConsumerConfig { reset: None, auto_commit: None, isolation, ..ConsumerConfig::default() };
    let mut consumer = Consumer::assign(cluster.clone(), config, vec![(at.clone(), from)]).await?;
    let start = consumer.positions().next().map_or(extent.end, |(_, next)| next);
    let read = Read { next: start, end: extent.end, ..Read::default() };
    let mut page = Page { at, times, bounds, deadline: Instant::now() + bounds.time, bytes: 0, read };
    page.fill(&mut consumer).await?;

    // Only the last page waits for a transaction.
    if page.wants_more() && extents.wait_for_transactions(Leaders::All(cluster), TRANSACTION_WAIT).await {
        extent = extents.of(at).unwrap_or(extent);
        page.read.end = extent.end;
        page.fill(&mut consumer).await?;
    }

    let held = extent.held_back_in(&(start..i64::MAX)).filter(|_| page.read.next >= extent.end);
    Ok(Read { held_back: Omission::held_back(held.map(|offsets| (at, offsets)).into_iter()), ..page.read })
}

/// A read in progress.
struct Page<'a> {
    at: &'a At,
    times: TimeRange,
    bounds: Bounds,
    deadline: Instant,
    /// The size of the records so far, including one that did not fit.
    bytes: usize,
    read: Read,
}

impl Page<'_> {
    fn has_room(&self) -> bool {
        self.read.records.len() < self.bounds.records && self.bytes < self.bounds.bytes
    }

    fn wants_more(&self) -> bool {
        self.has_room() && Instant::now() < self.deadline
    }

    async fn fill(&mut self, consumer: &mut Consumer) -> Result<()> {
        while self.read.next < self.read.end && self.wants_more() {
            for batch in consumer.poll(self.deadline.saturating_duration_since(Instant::now())).await? {
                let mut rejected = None;
                let next = batch.for_each(|record| {
                    if self.times.contains(record.timestamp.0) && !self.add(record) {
                        rejected = Some(record.offset.0);
                    }
                    self.has_room()
                })?;
                if let Some(offset) = rejected.filter(|_| self.read.records.is_empty()) {
                    return Err(too_large(self.at, offset, self.bounds.bytes));
                }

                self.read.next = rejected.unwrap_or(next);
                if !self.has_room() {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Adds a record, and returns whether it fits.
    fn add(&mut self, record: &Record<'_>) -> bool {
        self.bytes += record.size_in_bytes + record.headers.count() * HEADER_OVERHEAD_BYTES;
        if self.bytes > self.bounds.bytes {
            return false;
        }

        let owned = |bytes: Option<&[u8]>| bytes.map(<[u8]>::to_vec);
        self.read.records.push(ReadRecord {
            offset: record.offset.0,
            timestamp_ms: record.timestamp.0,
            key: owned(record.key),
            value: owned(record.value),
            headers: record.headers.map(|header| (header.key.to_vec(), owned(header.value))).collect(),
        });
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_keywords_offsets_relative_offsets_and_times() {
        let now = 1_795_313_647_000;
        for (text, at) in [
            ("earliest", StartAt::Earliest),
            ("latest", StartAt::Latest),
            ("42", StartAt::Offset(42)),
            ("-10", StartAt::BeforeEnd(10)),
            ("-9223372036854775808", StartAt::BeforeEnd(i64::MAX)),
            ("-1h", StartAt::Time(TimestampMs(now - 3_600_000))),
        ] {
            assert_eq!(parse_start(text, now), Ok(at), "{text}");
        }
        assert!(parse_start("somewhere", now).is_err());
    }
}
