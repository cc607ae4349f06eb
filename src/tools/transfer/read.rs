//! Reads a bounded number of records from any position in a partition.

use std::time::{Duration, Instant};

use logbus_client::{At, BoxFuture, ClientError, Cluster, Consumer, ConsumerConfig, Isolation, OffsetAt, StartAt};
use logbus_model::{ErrorCode, SuggestedCommand, TimestampMs, format};
use logbus_ops::{OpsError, Result, times};
use logbus_wire::batch::Record;

/// The memory that a header takes in addition to its bytes, in the result and in a response made from it.
const HEADER_OVERHEAD_BYTES: usize = 256;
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
            Err(_) => StartAt::Time(TimestampMs(times::parse_time(text, now_ms)?)),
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

/// Limits for one read.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Maximum number of records.
    pub records: usize,
    /// Maximum size of keys and values in bytes. The last record may exceed it.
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
    /// The log end offset when the read started.
    pub end: i64,
}

/// Like [`read`], for a server: the records never exceed [`Bounds::bytes`], which also counts the memory of headers.
///
/// # Errors
/// As for [`read`], and if the first record is larger than that.
pub fn read_within<'f>(cluster: &'f Cluster, at: &'f At, from: StartAt, bounds: Bounds) -> BoxFuture<'f, Result<Read>> {
    Box::pin(async move { read_records(cluster, at, from, bounds, true).await })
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

async fn read_records(cluster: &Cluster, at: &At, from: StartAt, bounds: Bounds, is_strict: bool) -> Result<Read> {
    let about = || format!("cannot read {}-{}", at.0, at.1);
    let isolation = Isolation::ReadUncommitted;
    let mut ends = cluster.list_offsets([(at.clone(), OffsetAt::Latest)], isolation).await?;
    let end = ends.remove(at).unwrap_or(Err(ErrorCode::UnknownTopicOrPartition));
    let end = end.map_err(|code| ClientError::refused(about(), code, None))?.offset;
    if let StartAt::Offset(offset) = from
        && offset > end
    {
        let text = format!("offset {offset} does not exist yet: the log end offset is {end}");
        return Err(ClientError::refused(about(), ErrorCode::OffsetOutOfRange, Some(text)).into());
    }
    let config = ConsumerConfig { reset: None, auto_commit: None, isolation, ..ConsumerConfig::default() };
    let mut consumer = Consumer::assign(cluster.clone(), config, vec![(at.clone(), from)]).await?;
    let next = consumer.positions().next().map_or(end, |(_, next)| next);
    let mut read = Read { records: Vec::new(), next, end };
    let started = Instant::now();
    let mut bytes = 0;
    while read.next < end && read.records.len() < bounds.records && bytes < bounds.bytes {
        let left = bounds.time.saturating_sub(started.elapsed());
        if left.is_zero() {
            break;
        }
        for batch in consumer.poll(left).await? {
            let mut is_full = false;
            let mut rejected = None;
            let next = batch.for_each(|record| {
                let owned = |bytes: Option<&[u8]>| bytes.map(<[u8]>::to_vec);
                bytes +=
                    record.size_in_bytes + if is_strict { record.headers.count() * HEADER_OVERHEAD_BYTES } else { 0 };
                if is_strict && bytes > bounds.bytes {
                    (is_full, rejected) = (true, Some(record.offset.0));
                    return false;
                }
                read.records.push(ReadRecord {
                    offset: record.offset.0,
                    timestamp_ms: record.timestamp.0,
                    key: owned(record.key),
                    value: owned(record.value),
                    headers: record.headers.map(|header| (header.key.to_vec(), owned(header.value))).collect(),
                });
                is_full = read.records.len() >= bounds.records || bytes >= bounds.bytes;
                !is_full
            })?;
            if let Some(offset) = rejected.filter(|_| read.records.is_empty()) {
                return Err(too_large(at, offset, bounds.bytes));
            }
            read.next = rejected.unwrap_or(next);
            if is_full {
                break;
            }
        }
    }
    Ok(read)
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
