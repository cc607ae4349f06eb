//! How long a record takes, at a fixed rate, from the moment it was due to be sent: a slow answer does not hold up the
//! next record, so that what waits is measured too.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use serde::Serialize;

use super::consume::{Fetcher, Position};
use super::meter::{Meter, Spent};
use super::produce::{batch, check, frame, prompt_sleeps, sleep_until};
use super::socket::{Socket, client_of};
use super::targets::ready_topic;
use super::{Latencies, Percentiles, Progress, thread_lost};
use logbus_client::{ClientError, Cluster, OffsetAt, Result, Target};
use logbus_model::ErrorCode;
use logbus_wire::api::ApiKey;
use logbus_wire::compression::Compression;

/// What to measure.
#[derive(Clone, Debug)]
pub struct LatencyBench {
    /// The topic; the records go to its first partition. Nobody else may write to it meanwhile.
    pub topic: String,
    /// Records a second.
    pub rate: f64,
    /// Records that leave together, as a batch and a request.
    pub batch_records: u64,
    /// How long to send.
    pub duration: Duration,
    /// Bytes of a value.
    pub record_size: usize,
    /// 1, or -1 for all in sync.
    pub acks: i16,
    /// How many read the records back, each all of them.
    pub consumers: usize,
    /// The broker's process, to tell what it spent.
    pub broker_pid: Option<u32>,
}

/// What came of it.
#[derive(Clone, Debug, Serialize)]
pub struct LatencyReport {
    /// Records sent and acknowledged.
    pub sent: u64,
    /// Records read back, by all consumers together.
    pub received: u64,
    /// How many read them back.
    pub consumers: usize,
    /// From when a record was due to its acknowledgement.
    pub ack: Percentiles,
    /// From when a record was due to its arrival at a consumer, over all of them.
    pub end_to_end: Percentiles,
    /// What the broker spent, if its process is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broker: Option<Spent>,
}

/// How long the reader waits for the last records after they were acknowledged.
const LAST_CALL: Duration = Duration::from_secs(10);

/// Sends at the rate, reads back, and measures both ways. Blocks the thread; `progress` counts acknowledged records.
///
/// # Errors
/// [`ClientError`] with the first refusal, or when others wrote to the partition meanwhile.
pub async fn latency(cluster: &Cluster, bench: &LatencyBench, progress: &Progress) -> Result<LatencyReport> {
    let topic = ready_topic(cluster, &bench.topic).await?;
    let Some(first) = topic.partitions.first() else {
        return Err(ClientError::refused(&bench.topic, ErrorCode::UnknownTopicOrPartition, None));
    };
    let (partition, leader) = (first.index, first.leader);
    let address = cluster.connection(Target::Broker(leader)).await?.address().to_owned();
    // Where the first record will stand, and so which record stands where: the n-th at this offset plus n.
    let base = if bench.consumers > 0 { end_of(cluster, &bench.topic, partition).await? } else { 0 };
    let per_batch = bench.batch_records.max(1);
    let batches = ((bench.rate * bench.duration.as_secs_f64()).round() as u64).div_ceil(per_batch).max(1);
    let total = batches * per_batch;
    let built = batch(bench.record_size, per_batch as usize, Compression::NONE)?;
    let mut frame = frame(&client_of(cluster.config()), &bench.topic, partition, bench.acks, built);
    let mut writer = Socket::open(&address, ApiKey::Produce, cluster.config())?;
    let acks = writer.twin()?;
    let readers = (0..bench.consumers).map(|_| Socket::open(&address, ApiKey::Fetch, cluster.config()));
    let readers = readers.collect::<Result<Vec<_>>>()?;
    let broker = bench.broker_pid.map(Meter::start).transpose()?;
    // Not at once: the readers' first fetches shall be waiting when the first record comes.
    let started = Instant::now() + Duration::from_millis(50);
    let due = |batch: u64| started + Duration::from_secs_f64((batch * per_batch) as f64 / bench.rate);
    let all_acked = AtomicBool::new(false);
    let sent = Sent { base, batches, per_batch };
    let (acked, received, arrived) = std::thread::scope(|scope| {
        let acks = scope.spawn(|| {
            let acked = read_acks(acks, sent, bench.consumers > 0, due, progress);
            all_acked.store(true, Ordering::Release);
            acked
        });
        let reading = readers.into_iter().map(|socket| {
            let position = Position { partition, offset: base, end: i64::MAX };
            let fetcher = Fetcher::new(socket, &bench.topic, vec![position], 1 << 20, Duration::from_millis(100));
            scope.spawn(|| read_back(fetcher, sent, due, &all_acked))
        });
        let reading: Vec<_> = reading.collect();
        prompt_sleeps();
        for n in 0..batches {
            sleep_until(due(n));
            writer.send(&mut frame, n as i32)?;
        }
        let acked = acks.join().map_err(thread_lost)??;
        let (mut received, mut arrived) = (0, Latencies::new()?);
        for reader in reading {
            let (records, times) = reader.join().map_err(thread_lost)??;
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
        broker: broker.map(|meter| meter.spent(total * bench.record_size as u64, total)).transpose()?,
    })
}

/// What goes out: which record stands where.
#[derive(Clone, Copy)]
struct Sent {
    /// Offset of the first record.
    base: i64,
    batches: u64,
    per_batch: u64,
}

async fn end_of(cluster: &Cluster, topic: &str, partition: i32) -> Result<i64> {
    let at = (topic.to_owned(), partition);
    let ends = cluster.list_offsets([(at, OffsetAt::Latest)], logbus_client::Isolation::ReadUncommitted).await?;
    match ends.into_values().next() {
        Some(Ok(found)) => Ok(found.offset),
        Some(Err(code)) => Err(ClientError::refused(topic, code, None)),
        None => Err(ClientError::refused(topic, ErrorCode::UnknownTopicOrPartition, None)),
    }
}

/// Reads the acknowledgements; where the records are read back, holds every offset against the one expected.
fn read_acks(
    mut socket: Socket,
    sent: Sent,
    read_back: bool,
    due: impl Fn(u64) -> Instant,
    progress: &Progress,
) -> Result<Latencies> {
    let mut latencies = Latencies::new()?;
    for n in 0..sent.batches {
        let offset = check(&mut socket)?;
        latencies.record_for(due(n).elapsed(), sent.per_batch);
        progress.add(sent.per_batch);
        if read_back && sent.base + (n * sent.per_batch) as i64 != offset {
            return Err(ClientError::Config("others write to the partition: its offsets do not follow ours".into()));
        }
    }
    Ok(latencies)
}

/// Reads the records back. Gives up some time after all were acknowledged.
fn read_back(
    mut fetcher: Fetcher,
    sent: Sent,
    due: impl Fn(u64) -> Instant,
    all_acked: &AtomicBool,
) -> Result<(u64, Latencies)> {
    let mut latencies = Latencies::new()?;
    let mut received = 0;
    let mut last_call = None;
    while received < sent.batches * sent.per_batch {
        fetcher.fetch(|_, header| {
            let now = Instant::now();
            // Batches come back as they were sent.
            if let Ok(n) = u64::try_from(header.base_offset.get() - sent.base)
                && n / sent.per_batch < sent.batches
            {
                received += sent.per_batch;
                latencies.record_for(now.saturating_duration_since(due(n / sent.per_batch)), sent.per_batch);
            }
        })?;
        if all_acked.load(Ordering::Acquire) {
            let at = *last_call.get_or_insert_with(|| Instant::now() + LAST_CALL);
            if Instant::now() > at {
                break;
            }
        }
    }
    Ok((received, latencies))
}
