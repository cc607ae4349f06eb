//! Measures consumer throughput.

use std::collections::HashSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use serde::Serialize;

use super::meter::{Meter, ResourceUsage};
use super::socket::{Frame, Socket};
use super::targets::assign_partitions;
use super::{Progress, thread_panicked};
use logbus_client::{BoxFuture, ClientError, Cluster, Isolation, OffsetAt, Result};
use logbus_wire::api::ApiKey;
use logbus_wire::batch::{BatchError, BatchHeader, batches};
use logbus_wire::codec::DecodeError;
use logbus_wire::legacy::upconvert;
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};

/// The last Fetch version without compact encodings, which is the fastest to parse by hand. Kafka 4 supports it.
const FETCH_VERSION: i16 = 11;

/// Options for the consume benchmark.
#[derive(Clone, Debug)]
pub struct ConsumeBench {
    /// Topic to read from the beginning.
    pub topic: String,
    /// Number of records to read. If `None`, reads up to the log end offsets at the start of the run.
    pub records: Option<u64>,
    /// Maximum bytes per partition in a Fetch response.
    pub partition_bytes: i32,
    /// Maximum number of connections. Each has its own thread and partitions.
    pub connections: usize,
    /// Process ID of the broker, for measuring its resource usage.
    pub broker_pid: Option<u32>,
}

/// Results of the consume benchmark.
#[derive(Clone, Debug, Default, Serialize)]
pub struct ConsumeReport {
    /// Number of records in the fetched batches.
    pub records: u64,
    /// Bytes of the batches on the wire.
    pub wire_bytes: u64,
    /// Seconds from the first request to the last response.
    pub seconds: f64,
    /// Records per second.
    pub records_per_second: f64,
    /// Bytes per second on the wire.
    pub bytes_per_second: f64,
    /// CPU time of this process, in seconds.
    pub client_cpu_seconds: f64,
    /// Resource usage of the broker, if its process ID was given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broker: Option<ResourceUsage>,
}

/// Consumes a topic, parsing only the batch headers. Blocks the thread. `progress` counts records.
///
/// # Errors
/// Returns [`ClientError`] if the topic cannot be read.
pub async fn consume(cluster: &Cluster, bench: &ConsumeBench, progress: &Progress) -> Result<ConsumeReport> {
    consume_boxed(cluster, bench, progress).await
}

fn consume_boxed<'f>(
    cluster: &'f Cluster,
    bench: &'f ConsumeBench,
    progress: &'f Progress,
) -> BoxFuture<'f, Result<ConsumeReport>> {
    Box::pin(async move {
        let mut assignments = assign_partitions(cluster, &bench.topic, bench.connections.max(1)).await?;
        // With more connections than partitions, the extra connections would read the same records again.
        let mut taken = HashSet::new();
        assignments.retain(|assignment| assignment.partitions.iter().all(|&partition| taken.insert(partition)));
        let all = || assignments.iter().flat_map(|s| &s.partitions).map(|&p| (bench.topic.clone(), p));
        let from = cluster.list_offsets(all().map(|at| (at, OffsetAt::Earliest)), Isolation::ReadUncommitted).await?;
        let to = cluster.list_offsets(all().map(|at| (at, OffsetAt::Latest)), Isolation::ReadUncommitted).await?;
        let mut fetchers = Vec::new();
        for assignment in &assignments {
            let mut positions = Vec::new();
            for &partition in &assignment.partitions {
                let at = (bench.topic.clone(), partition);
                let offset = |found: &std::collections::BTreeMap<_, Result<logbus_client::FoundOffset, _>>| match found
                    .get(&at)
                {
                    Some(Ok(found)) => Ok(found.offset),
                    Some(Err(code)) => Err(ClientError::refused(&bench.topic, *code, None)),
                    None => Ok(0),
                };
                positions.push(Position { partition, offset: offset(&from)?, end: offset(&to)? });
            }
            let socket = Socket::open(&assignment.address, ApiKey::Fetch, cluster.config())?;
            fetchers.push(Fetcher::new(
                socket,
                &bench.topic,
                positions,
                bench.partition_bytes,
                Duration::from_millis(500),
            ));
        }
        let broker = bench.broker_pid.map(Meter::with_peak_memory).transpose()?;
        let client = Meter::current_process()?;
        let records = AtomicU64::new(0);
        let wire_bytes = AtomicU64::new(0);
        let started = Instant::now();
        std::thread::scope(|scope| {
            let read = |mut fetcher: Fetcher| {
                while !fetcher.is_done() && bench.records.is_none_or(|max| records.load(Ordering::Relaxed) < max) {
                    let mut count = 0;
                    let mut bytes = 0;
                    fetcher.fetch(|size, header| {
                        count += header.record_count.max(0) as u64;
                        bytes += size as u64;
                    })?;
                    records.fetch_add(count, Ordering::Relaxed);
                    wire_bytes.fetch_add(bytes, Ordering::Relaxed);
                    progress.add(count);
                }
                Ok::<_, ClientError>(())
            };
            let threads: Vec<_> = fetchers.into_iter().map(|fetcher| scope.spawn(move || read(fetcher))).collect();
            threads.into_iter().try_for_each(|thread| thread.join().map_err(thread_panicked)?)
        })?;
        let seconds = started.elapsed().as_secs_f64().max(1e-9);
        let records = records.into_inner();
        let wire_bytes = wire_bytes.into_inner();
        Ok(ConsumeReport {
            records,
            wire_bytes,
            seconds,
            records_per_second: records as f64 / seconds,
            bytes_per_second: wire_bytes as f64 / seconds,
            client_cpu_seconds: client.cpu()?,
            broker: broker.map(|meter| meter.usage(wire_bytes, records)).transpose()?,
        })
    })
}

/// The fetch position of a partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct Position {
    pub(super) partition: i32,
    /// Next offset to read.
    pub(super) offset: i64,
    /// Offset at which to stop (exclusive).
    pub(super) end: i64,
}

/// A connection that sends Fetch requests.
#[derive(Debug)]
pub(super) struct Fetcher {
    socket: Socket,
    topic: String,
    positions: Vec<Position>,
    partition_bytes: i32,
    max_wait: Duration,
}

impl Fetcher {
    pub(super) fn new(
        socket: Socket,
        topic: &str,
        positions: Vec<Position>,
        partition_bytes: i32,
        max_wait: Duration,
    ) -> Fetcher {
        Fetcher { socket, topic: topic.to_owned(), positions, partition_bytes, max_wait }
    }

    /// Returns whether every partition has been read to its end offset.
    fn is_done(&self) -> bool {
        self.positions.iter().all(|p| p.offset >= p.end)
    }

    /// Sends one Fetch request and calls `on_batch` with the size and header of each batch that contains new records.
    pub(super) fn fetch(&mut self, mut on_batch: impl FnMut(usize, &BatchHeader)) -> Result<()> {
        let partitions = self.positions.iter().filter(|p| p.offset < p.end).map(|p| FetchPartition {
            partition: p.partition,
            fetch_offset: p.offset,
            partition_max_bytes: self.partition_bytes,
            ..Default::default()
        });
        let topic = FetchTopic { topic: self.topic.clone(), partitions: partitions.collect(), ..Default::default() };
        let request = FetchRequest {
            max_wait_ms: i32::try_from(self.max_wait.as_millis()).unwrap_or(i32::MAX),
            min_bytes: 1,
            topics: vec![topic],
            ..Default::default()
        };
        self.socket.send(&mut Frame::new(&self.socket.client_id, &request, FETCH_VERSION, Bytes::new()), 0)?;
        let positions = &mut self.positions;
        let response = self.socket.read_response("Fetch")?;
        let mut error_code = None;
        let mut invalid = None;
        let read = parse_response(response, |partition, code, records| {
            if code != 0 {
                error_code.get_or_insert(code);
            }
            let Some(position) = positions.iter_mut().find(|p| p.partition == partition) else { return };
            // This socket bypasses the client, which would convert the old message formats.
            let converted = upconvert(records);
            for batch in batches(converted.as_ref().map_or(records, |converted| &converted.bytes)) {
                match batch {
                    Ok((header, bytes)) if header.last_offset().get() >= position.offset => {
                        position.offset = header.next_offset().get();
                        on_batch(bytes.len(), &header);
                    }
                    Ok(_) | Err(BatchError::Truncated { .. }) => {}
                    Err(error) => invalid = Some((partition, position.offset, error)),
                }
            }
            if let Some((offset, error)) = converted.and_then(|converted| converted.error) {
                invalid = Some((partition, offset.get(), error));
            }
        });
        read.map_err(|source| self.socket.malformed("Fetch", source))?;
        if let Some((partition, offset, source)) = invalid {
            return Err(ClientError::Records { partition: format!("{}-{partition}", self.topic), offset, source });
        }
        error_code.map_or(Ok(()), |code| ClientError::check(code, None, || format!("cannot read {}", self.topic)))
    }
}

/// Parses a Fetch response without copying the records. Calls `on_partition` with each partition's index, error code
/// and record bytes.
fn parse_response(
    response: &[u8],
    mut on_partition: impl FnMut(i32, i16, &[u8]),
) -> std::result::Result<(), DecodeError> {
    let mut cursor = Cursor { bytes: response, position: 0 };
    cursor.skip(4 + 4)?; // correlation id, throttle time
    let code = cursor.i16()?;
    cursor.skip(4)?; // session id
    if code != 0 {
        on_partition(-1, code, &[]);
    }
    for _ in 0..cursor.i32()? {
        let name = cursor.i16()?;
        cursor.skip(usize::try_from(name).unwrap_or(0))?;
        for _ in 0..cursor.i32()? {
            let index = cursor.i32()?;
            let code = cursor.i16()?;
            cursor.skip(8 + 8 + 8)?; // high watermark, last stable offset, log start offset
            let aborted = cursor.i32()?;
            cursor.skip(16 * usize::try_from(aborted).unwrap_or(0))?;
            cursor.skip(4)?; // preferred read replica
            let len = cursor.i32()?;
            on_partition(index, code, cursor.take(usize::try_from(len).unwrap_or(0))?);
        }
    }
    Ok(())
}

struct Cursor<'a> {
    bytes: &'a [u8],
    position: usize,
}

impl<'a> Cursor<'a> {
    fn take(&mut self, len: usize) -> std::result::Result<&'a [u8], DecodeError> {
        let left = self.bytes.len() - self.position;
        if len > left {
            return Err(DecodeError::Truncated { needed: len, left, at: self.position });
        }
        self.position += len;
        Ok(&self.bytes[self.position - len..self.position])
    }

    fn skip(&mut self, len: usize) -> std::result::Result<(), DecodeError> {
        self.take(len).map(|_| ())
    }

    fn i16(&mut self) -> std::result::Result<i16, DecodeError> {
        let raw = self.take(2)?;
        Ok(i16::from_be_bytes([raw[0], raw[1]]))
    }

    fn i32(&mut self) -> std::result::Result<i32, DecodeError> {
        let raw = self.take(4)?;
        Ok(i32::from_be_bytes([raw[0], raw[1], raw[2], raw[3]]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_wire::codec::Writer;
    use logbus_wire::messages::fetch::{AbortedTransaction, FetchResponse, FetchableTopicResponse, PartitionData};
    use logbus_wire::schema::Message as _;

    #[test]
    fn hand_written_parser_matches_the_schema() {
        let part = |index, records: &'static [u8], aborted: usize| PartitionData {
            partition_index: index,
            error_code: 3,
            aborted_transactions: Some(vec![AbortedTransaction::default(); aborted]),
            records: Some(Bytes::from_static(records)),
            ..Default::default()
        };
        let topic =
            |name: &str, partitions| FetchableTopicResponse { topic: name.into(), partitions, ..Default::default() };
        let topics = vec![topic("one", vec![part(0, b"abc", 2), part(5, b"", 0)]), topic("x", vec![part(1, b"z", 1)])];
        let mut out = Writer::new();
        out.extend_from_slice(&7i32.to_be_bytes());
        FetchResponse { responses: topics, ..Default::default() }.write(&mut out, FETCH_VERSION);
        let mut seen = Vec::new();
        parse_response(&out, |index, code, records| seen.push((index, code, records.to_vec()))).unwrap();
        assert_eq!(seen, [(0, 3, b"abc".to_vec()), (5, 3, vec![]), (1, 3, b"z".to_vec())]);
        for cut in 0..out.len() {
            assert!(parse_response(&out[..cut], |_, _, _| ()).is_err(), "truncated at {cut}");
        }
    }
}
