//! Measures producer throughput.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use serde::Serialize;

use super::meter::{Meter, ResourceUsage};
use super::socket::{Frame, Socket};
use super::targets::{Assignment, assign_partitions};
use super::{Latencies, Percentiles, Progress, filler, thread_panicked};
use logbus_client::{BoxFuture, ClientError, Cluster, Result};
use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::api::ApiKey;
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use logbus_wire::compression::Compression;
use logbus_wire::messages::api_versions::ApiVersionsRequest;
use logbus_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

/// The last Produce version in which the records are the final field, so that they can follow a prebuilt prefix without
/// a copy. Kafka 4 supports it.
pub(super) const PRODUCE_VERSION: i16 = 8;

/// Options for the produce benchmark.
#[derive(Clone, Debug)]
pub struct ProduceBench {
    /// Topic to write to. Batches go to its partitions round-robin.
    pub topic: String,
    /// Total number of records.
    pub records: u64,
    /// Time after which to stop, even if records remain.
    pub duration: Option<Duration>,
    /// Size of each value, in bytes.
    pub record_size: usize,
    /// Records per batch. Each batch is one request.
    pub batch_records: usize,
    /// Compression codec of the batches.
    pub compression: Compression,
    /// Producer `acks`: 0, 1, or -1 for all in-sync replicas.
    pub acks: i16,
    /// Maximum number of in-flight requests per connection.
    pub in_flight: usize,
    /// Number of connections, each with its own thread.
    pub connections: usize,
    /// Target records per second over all connections, or `None` for no limit. With a rate, latency starts at a
    /// request's scheduled send time instead of its actual send time.
    pub rate: Option<f64>,
    /// Process ID of the broker, for measuring its resource usage.
    pub broker_pid: Option<u32>,
}

/// Results of the produce benchmark.
#[derive(Clone, Debug, Serialize)]
pub struct ProduceReport {
    /// Records acknowledged (sent, with acks=0).
    pub records: u64,
    /// Total size of the values, in bytes.
    pub bytes: u64,
    /// Bytes of the batches on the wire.
    pub wire_bytes: u64,
    /// Seconds from the first request to the last response.
    pub seconds: f64,
    /// Records per second.
    pub records_per_second: f64,
    /// Value bytes per second.
    pub bytes_per_second: f64,
    /// Latency from a request's actual or scheduled send time to its response.
    pub latency: Percentiles,
    /// CPU time of this process, in seconds.
    pub client_cpu_seconds: f64,
    /// Resource usage of the broker, if its process ID was given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broker: Option<ResourceUsage>,
}

/// Sends prebuilt batches and waits for every response. Blocks the thread. `progress` counts records.
///
/// # Errors
/// Returns [`ClientError`] on the first error response.
pub async fn produce(cluster: &Cluster, bench: &ProduceBench, progress: &Progress) -> Result<ProduceReport> {
    produce_boxed(cluster, bench, progress).await
}

fn produce_boxed<'f>(
    cluster: &'f Cluster,
    bench: &'f ProduceBench,
    progress: &'f Progress,
) -> BoxFuture<'f, Result<ProduceReport>> {
    Box::pin(async move {
        let assignments = assign_partitions(cluster, &bench.topic, bench.connections.max(1)).await?;
        let batch = batch(bench.record_size, bench.batch_records, bench.compression)?;
        let mut sockets = Vec::new();
        for assignment in &assignments {
            sockets.push(Socket::open(&assignment.address, ApiKey::Produce, cluster.config())?);
        }
        let broker = bench.broker_pid.map(Meter::with_peak_memory).transpose()?;
        let client = Meter::current_process()?;
        let started = Instant::now();
        let plan = Plan {
            per_batch: bench.batch_records.max(1) as u64,
            batches: bench.records.div_ceil(bench.batch_records.max(1) as u64),
            next: AtomicU64::new(0),
            started,
            deadline: bench.duration.map(|duration| started + duration),
            progress,
        };
        let mut sent = 0;
        let mut latencies = Latencies::new()?;
        std::thread::scope(|scope| {
            let threads: Vec<_> = sockets
                .into_iter()
                .zip(&assignments)
                .enumerate()
                .map(|(lane, (socket, assignment))| {
                    let plan = &plan;
                    let batch = &batch;
                    let lanes = assignments.len();
                    scope.spawn(move || {
                        let mut frames = frames(&socket.client_id, bench, assignment, batch);
                        match bench.rate {
                            Some(rate) if bench.acks != 0 => open_loop(socket, &mut frames, plan, lane, lanes, rate),
                            rate => closed_loop(socket, &mut frames, plan, bench, rate.map(|all| all / lanes as f64)),
                        }
                    })
                })
                .collect();
            for thread in threads {
                let (batches, thread_latencies) = thread.join().map_err(thread_panicked)??;
                sent += batches;
                latencies.merge(&thread_latencies);
            }
            Ok::<_, ClientError>(())
        })?;
        let seconds = started.elapsed().as_secs_f64().max(1e-9);
        let records = sent * plan.per_batch;
        let bytes = records * bench.record_size as u64;
        let wire_bytes = sent * batch.len() as u64;
        Ok(ProduceReport {
            records,
            bytes,
            wire_bytes,
            seconds,
            records_per_second: records as f64 / seconds,
            bytes_per_second: bytes as f64 / seconds,
            latency: latencies.percentiles(),
            client_cpu_seconds: client.cpu()?,
            broker: broker.map(|meter| meter.usage(wire_bytes, records)).transpose()?,
        })
    })
}

/// State shared by all connections of a run.
struct Plan<'a> {
    per_batch: u64,
    batches: u64,
    next: AtomicU64,
    started: Instant,
    deadline: Option<Instant>,
    progress: &'a Progress,
}

impl Plan<'_> {
    /// Claims the next batch. Returns `false` if no batches remain or the time is up.
    fn claim(&self) -> bool {
        self.deadline.is_none_or(|until| Instant::now() < until)
            && self.next.fetch_add(1, Ordering::Relaxed) < self.batches
    }
}

/// Keeps `in_flight` requests outstanding on one connection. With acks=0 there are no responses, so it sends at this
/// connection's `rate`.
fn closed_loop(
    mut socket: Socket,
    frames: &mut [Frame],
    plan: &Plan<'_>,
    bench: &ProduceBench,
    rate: Option<f64>,
) -> Result<(u64, Latencies)> {
    let mut latencies = Latencies::new()?;
    let mut in_flight = std::collections::VecDeque::with_capacity(bench.in_flight.max(1));
    let mut sent = 0u64;
    let mut more = true;
    while more || !in_flight.is_empty() {
        while more && in_flight.len() < bench.in_flight.max(1) {
            more = plan.claim();
            if !more {
                break;
            }
            if let Some(rate) = rate {
                sleep_until(plan.started + Duration::from_secs_f64((sent * plan.per_batch) as f64 / rate));
            }
            let at = sent as usize % frames.len();
            socket.send(&mut frames[at], sent as i32)?;
            sent += 1;
            if bench.acks == 0 {
                plan.progress.add(plan.per_batch);
            } else {
                in_flight.push_back(Instant::now());
            }
        }
        if let Some(at) = in_flight.pop_front() {
            read_produce_response(&mut socket)?;
            latencies.record(at.elapsed());
            plan.progress.add(plan.per_batch);
        }
    }
    if bench.acks == 0 {
        // Responses arrive in request order, so this response confirms that the broker has processed every earlier
        // request.
        socket.call(&ApiVersionsRequest::default(), 0)?;
    }
    Ok((sent, latencies))
}

/// Sends each request at its scheduled time, even if responses are late. A second thread reads the responses.
fn open_loop(
    socket: Socket,
    frames: &mut [Frame],
    plan: &Plan<'_>,
    lane: usize,
    lanes: usize,
    rate: f64,
) -> Result<(u64, Latencies)> {
    let mut writer = socket.try_clone()?;
    let due = |n: u64| plan.started + Duration::from_secs_f64((n * plan.per_batch) as f64 / rate);
    let (due_tx, due_rx) = mpsc::channel::<Instant>();
    std::thread::scope(|scope| {
        let reader = scope.spawn(move || {
            let mut socket = socket;
            let mut latencies = Latencies::new()?;
            while let Ok(at) = due_rx.recv() {
                read_produce_response(&mut socket)?;
                latencies.record(at.elapsed());
                plan.progress.add(plan.per_batch);
            }
            Ok::<_, ClientError>(latencies)
        });
        logbus_platform::process::sleep_precisely();
        let mut sent = 0;
        for n in (lane as u64..plan.batches).step_by(lanes) {
            let at = due(n);
            if plan.deadline.is_some_and(|until| at >= until) {
                break;
            }
            sleep_until(at);
            let frame = sent as usize % frames.len();
            writer.send(&mut frames[frame], sent as i32)?;
            sent += 1;
            if due_tx.send(at).is_err() {
                break;
            }
        }
        drop(due_tx);
        Ok((sent, reader.join().map_err(thread_panicked)??))
    })
}

/// Reads one Produce response and returns its base offset.
pub(super) fn read_produce_response(socket: &mut Socket) -> Result<i64> {
    let response = Bytes::copy_from_slice(socket.read_response("Produce")?);
    let response = socket.decode::<ProduceRequest>(response, PRODUCE_VERSION)?;
    let part = response.responses.first().and_then(|t| t.partition_responses.first());
    let code = part.map_or(ErrorCode::UnknownServerError.code(), |p| p.error_code);
    let message = part.and_then(|p| p.error_message.as_deref());
    ClientError::check(code, message, || "cannot produce".into())?;
    Ok(part.map_or(-1, |p| p.base_offset))
}

pub(super) fn sleep_until(at: Instant) {
    let left = at.saturating_duration_since(Instant::now());
    if !left.is_zero() {
        std::thread::sleep(left);
    }
}

fn frames(client: &str, bench: &ProduceBench, assignment: &Assignment, batch: &Bytes) -> Vec<Frame> {
    assignment
        .partitions
        .iter()
        .map(|&partition| frame(client, &bench.topic, partition, bench.acks, batch.clone()))
        .collect()
}

/// Builds a Produce request with one batch for one partition.
pub(super) fn frame(client: &str, topic: &str, partition: i32, acks: i16, batch: Bytes) -> Frame {
    // With empty records, the request ends with a four-byte length, which `Frame::new` overwrites with the length of
    // the batch.
    let data = PartitionProduceData { index: partition, records: Some(Bytes::new()) };
    let topic = TopicProduceData { name: topic.to_owned(), partition_data: vec![data], ..Default::default() };
    let request = ProduceRequest { acks, timeout_ms: 30_000, topic_data: vec![topic], ..Default::default() };
    Frame::new(client, &request, PRODUCE_VERSION, batch)
}

/// Builds a batch of identical records.
pub(super) fn batch(record_size: usize, records: usize, compression: Compression) -> Result<Bytes> {
    let mut builder = BatchBuilder::new(BuilderOptions { compression, ..BuilderOptions::default() });
    let value = filler(record_size);
    let timestamp = TimestampMs::now();
    for _ in 0..records.max(1) {
        builder.append(&RecordToWrite { timestamp, value: Some(&value), ..Default::default() });
    }
    let built = builder.build();
    built
        .map(Bytes::from)
        .map_err(|e| ClientError::refused("cannot build a batch", ErrorCode::InvalidRecord, Some(e.to_string())))
}
