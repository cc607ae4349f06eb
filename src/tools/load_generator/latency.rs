//! Measures latency at a fixed rate.
//!
//! Latency starts at a record's scheduled send time, and a slow response does not delay the next record. Queueing time
//! is therefore included, which avoids coordinated omission.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use serde::Serialize;

use super::consume::{Fetcher, Position};
use super::meter::{Meter, ResourceUsage};
use super::produce::{batch, frame, read_produce_response, sleep_until};
use super::socket::{Socket, bench_client_id};
use super::targets::ready_topic;
use super::{Latencies, Percentiles, Progress, thread_panicked};
use logbus_client::{BoxFuture, ClientError, Cluster, OffsetAt, Result, Target};
use logbus_model::ErrorCode;
use logbus_wire::api::ApiKey;
use logbus_wire::compression::Compression;

/// Options for the latency benchmark.
#[derive(Clone, Debug)]
pub struct LatencyBench {
    /// Topic whose first partition receives the records. No other producer may write to it during the run.
    pub topic: String,
    /// Records per second.
    pub rate: f64,
    /// Records per batch. Each batch is one request.
    pub batch_records: u64,
    /// Duration of the run.
    pub duration: Duration,
    /// Size of each value, in bytes.
    pub record_size: usize,
    /// Producer `acks`: 1, or -1 for all in-sync replicas.
    pub acks: i16,
    /// Number of consumers. Each one reads every record.
    pub consumers: usize,
    /// Process ID of the broker, for measuring its resource usage.
    pub broker_pid: Option<u32>,
}

/// Results of the latency benchmark.
#[derive(Clone, Debug, Serialize)]
pub struct LatencyReport {
    /// Records sent and acknowledged.
    pub sent: u64,
    /// Total records received by all consumers.
    pub received: u64,
    /// Number of consumers.
    pub consumers: usize,
    /// Latency from the scheduled send time to the acknowledgement.
    pub ack: Percentiles,
    /// Latency from the scheduled send time to arrival at a consumer, over all consumers.
    pub end_to_end: Percentiles,
    /// Resource usage of the broker, if its process ID was given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broker: Option<ResourceUsage>,
}

/// Time that a consumer waits for the remaining records after all have been acknowledged.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Produces at a fixed rate, consumes the records, and measures acknowledgement and end-to-end latency. Blocks the
/// thread. `progress` counts acknowledged records.
///
/// # Errors
/// Returns [`ClientError`] on the first error response, or if another producer writes to the partition during the run.
pub async fn latency(cluster: &Cluster, bench: &LatencyBench, progress: &Progress) -> Result<LatencyReport> {
    latency_boxed(cluster, bench, progress).await
}

fn latency_boxed<'f>(
    cluster: &'f Cluster,
    bench: &'f LatencyBench,
    progress: &'f Progress,
) -> BoxFuture<'f, Result<LatencyReport>> {
    Box::pin(async move {
        let topic = ready_topic(cluster, &bench.topic).await?;
        let Some(first) = topic.partitions.first() else {
            return Err(ClientError::refused(&bench.topic, ErrorCode::UnknownTopicOrPartition, None));
        };
        let partition = first.index;
        let leader = first.leader;
        let address = cluster.connection(Target::Broker(leader)).await?.address().to_owned();
        // Record n gets offset `base + n`, which lets consumers identify it.
        let base = if bench.consumers > 0 { log_end_offset(cluster, &bench.topic, partition).await? } else { 0 };
        let per_batch = bench.batch_records.max(1);
        let batches = ((bench.rate * bench.duration.as_secs_f64()).round() as u64).div_ceil(per_batch).max(1);
        let total = batches * per_batch;
        let built = batch(bench.record_size, per_batch as usize, Compression::NONE)?;
        let mut frame = frame(&bench_client_id(cluster.config()), &bench.topic, partition, bench.acks, built);
        let mut writer = Socket::open(&address, ApiKey::Produce, cluster.config())?;
        let acks = writer.try_clone()?;
        let readers = (0..bench.consumers).map(|_| Socket::open(&address, ApiKey::Fetch, cluster.config()));
        let readers = readers.collect::<Result<Vec<_>>>()?;
        let broker = bench.broker_pid.map(Meter::with_peak_memory).transpose()?;
        // Start after a delay, so that the consumers' first fetches are already waiting when the first record arrives.
        let started = Instant::now() + Duration::from_millis(50);
        let due = |batch: u64| started + Duration::from_secs_f64((batch * per_batch) as f64 / bench.rate);
        let all_acked = AtomicBool::new(false);
        let layout = BatchLayout { base, batches, per_batch };
        let (acked, received, arrived) = std::thread::scope(|scope| {
            let acks = scope.spawn(|| {
                let acked = read_acks(acks, layout, bench.consumers > 0, due, progress);
                all_acked.store(true, Ordering::Release);
                acked
            });
            let reading = readers.into_iter().map(|socket| {
                let position = Position { partition, offset: base, end: i64::MAX };
                let fetcher = Fetcher::new(socket, &bench.topic, vec![position], 1 << 20, Duration::from_millis(100));
                scope.spawn(|| read_back(fetcher, layout, due, &all_acked))
            });
            let reading: Vec<_> = reading.collect();
            logbus_platform::process::sleep_precisely();
            for n in 0..batches {
                sleep_until(due(n));
                writer.send(&mut frame, n as i32)?;
            }
            let acked = acks.join().map_err(thread_panicked)??;
            let mut received = 0;
            let mut arrived = Latencies::new()?;
            for reader in reading {
                let (records, times) = reader.join().map_err(thread_panicked)??;
                received += records;
                arrived.merge(&times);
            }
            Ok::<_, ClientError>((acked, received, arrived))
        })?;
        Ok(LatencyReport {
            sent: total,
            received,
            consumers: bench.consumers,
            ack: acked.percentiles(),
            end_to_end: arrived.percentiles(),
            broker: broker.map(|meter| meter.usage(total * bench.record_size as u64, total)).transpose()?,
        })
    })
}

/// The offsets and batch sizes of the records to produce.
#[derive(Clone, Copy)]
struct BatchLayout {
    /// Offset of the first record.
    base: i64,
    batches: u64,
    per_batch: u64,
}

async fn log_end_offset(cluster: &Cluster, topic: &str, partition: i32) -> Result<i64> {
    let at = (topic.to_owned(), partition);
    let ends = cluster.list_offsets([(at, OffsetAt::Latest)], logbus_client::Isolation::ReadUncommitted).await?;
    match ends.into_values().next() {
        Some(Ok(found)) => Ok(found.offset),
        Some(Err(code)) => Err(ClientError::refused(topic, code, None)),
        None => Err(ClientError::refused(topic, ErrorCode::UnknownTopicOrPartition, None)),
    }
}

/// Reads the Produce responses. If the records are also consumed, checks that each batch has the expected offset.
fn read_acks(
    mut socket: Socket,
    layout: BatchLayout,
    read_back: bool,
    due: impl Fn(u64) -> Instant,
    progress: &Progress,
) -> Result<Latencies> {
    let mut latencies = Latencies::new()?;
    for n in 0..layout.batches {
        let offset = read_produce_response(&mut socket)?;
        latencies.record_for(due(n).elapsed(), layout.per_batch);
        progress.add(layout.per_batch);
        if read_back && layout.base + (n * layout.per_batch) as i64 != offset {
            return Err(ClientError::Config(
                "unexpected offset: another producer is writing to the partition; use a dedicated topic".into(),
            ));
        }
    }
    Ok(latencies)
}

/// Consumes the produced records. Gives up [`DRAIN_TIMEOUT`] after the last acknowledgement.
fn read_back(
    mut fetcher: Fetcher,
    layout: BatchLayout,
    due: impl Fn(u64) -> Instant,
    all_acked: &AtomicBool,
) -> Result<(u64, Latencies)> {
    let mut latencies = Latencies::new()?;
    let mut received = 0;
    let mut deadline = None;
    while received < layout.batches * layout.per_batch {
        fetcher.fetch(|_, header| {
            let now = Instant::now();
            // The broker returns the batches unchanged.
            if let Ok(n) = u64::try_from(header.base_offset.get() - layout.base)
                && n / layout.per_batch < layout.batches
            {
                received += layout.per_batch;
                latencies.record_for(now.saturating_duration_since(due(n / layout.per_batch)), layout.per_batch);
            }
        })?;
        if all_acked.load(Ordering::Acquire) {
            let at = *deadline.get_or_insert_with(|| Instant::now() + DRAIN_TIMEOUT);
            if Instant::now() > at {
                break;
            }
        }
    }
    Ok((received, latencies))
}
