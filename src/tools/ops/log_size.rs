//! Measures the logs of partitions, including the remote tier of tiered topics (KIP-405).
//!
//! DescribeLogDirs reports only local segments, and no request reports the remote ones. Their size comes from
//! `__remote_log_metadata`. If that cannot be read, it is estimated from the number of offsets that are no longer local,
//! and the average size of a record.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use crate::Result;
use crate::log_dirs::{self, Directories};
use crate::remote_metadata::MetadataReader;
use crate::remote_metadata::coverage::coverage;
use logbus_client::{At, Cluster, FetchOptions, FoundOffset, Isolation, OffsetAt, PartitionFetch};
use logbus_model::{CollectRows, ErrorCode};
use logbus_tasks::JoinSet;
use logbus_wire::batch::batches;
use logbus_wire::messages::fetch::PartitionData;

/// Size of a sample of records. A broker returns a larger first batch in full.
const SAMPLE_BYTES: i32 = 256 << 10;
/// The broker's time limit for a sample, which may come from remote storage.
const SAMPLE_WAIT: Duration = Duration::from_secs(2);
const MAX_CONCURRENT_SAMPLES: usize = 8;

/// The records that are only in remote storage. A figure is `None` if it is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct RemoteTier {
    /// Their number, counted by offsets.
    pub records: Option<i64>,
    /// Their size in bytes, which is an estimate unless `is_exact`.
    pub estimated_bytes: Option<i64>,
    /// Whether the size comes from the metadata of the remote segments.
    pub is_exact: bool,
}

/// What one measurement of remote tiers keeps for the next.
#[derive(Debug, Default)]
pub(crate) struct RemoteCache {
    pub(crate) metadata: MetadataReader,
    /// The sampled record size of each topic. A sample is a request to the bucket, so a poller takes it once.
    sampled: BTreeMap<String, f64>,
}

/// The size of a partition's log, or of several.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogSize {
    /// Bytes on the leader's disk, or `None` if the leader does not report them.
    pub local_bytes: Option<i64>,
    /// The remote tier, or `None` if all records are local.
    pub remote: Option<RemoteTier>,
}

impl LogSize {
    /// Returns the bytes in both tiers, or `None` if either is unknown.
    pub fn bytes(&self) -> Option<i64> {
        Some(self.local_bytes?.saturating_add(self.remote.map_or(Some(0), |remote| remote.estimated_bytes)?))
    }

    /// Returns whether [`LogSize::bytes`] is an estimate.
    pub const fn is_estimate(&self) -> bool {
        matches!(self.remote, Some(RemoteTier { is_exact: false, .. }))
    }

    /// Adds sizes. A figure is unknown if any of its parts is, because a partial sum would look complete.
    pub fn sum(sizes: impl IntoIterator<Item = LogSize>) -> LogSize {
        let add = |a: Option<i64>, b: Option<i64>| Some(a?.saturating_add(b?));
        sizes.into_iter().fold(LogSize { local_bytes: Some(0), remote: None }, |sum, size| LogSize {
            local_bytes: add(sum.local_bytes, size.local_bytes),
            remote: match (sum.remote, size.remote) {
                (Some(a), Some(b)) => Some(RemoteTier {
                    records: add(a.records, b.records),
                    estimated_bytes: add(a.estimated_bytes, b.estimated_bytes),
                    is_exact: a.is_exact && b.is_exact,
                }),
                (a, b) => a.or(b),
            },
        })
    }
}

/// The offsets and size of a partition. An offset is `None` if the leader does not return it.
#[derive(Clone, Copy, Debug, Default)]
pub struct PartitionLog {
    /// The log start offset, which may be in remote storage.
    pub start: Option<i64>,
    /// The first offset on the leader's disk.
    pub local_start: Option<i64>,
    /// The high watermark.
    pub end: Option<i64>,
    /// The size.
    pub size: LogSize,
    /// The largest timestamp of the records that are only in remote storage, if their metadata can be read.
    pub(crate) remote_max_timestamp_ms: Option<i64>,
}

impl PartitionLog {
    /// Returns the number of records in both tiers, counted by offsets.
    pub fn records(&self) -> Option<i64> {
        Some((self.end? - self.start?).max(0))
    }

    pub(crate) fn local_records(&self) -> Option<i64> {
        Some((self.end? - self.local_start?).max(0))
    }
}

/// The logs of some partitions.
#[derive(Debug)]
pub struct Logs {
    /// The log of each requested partition.
    pub partitions: BTreeMap<At, PartitionLog>,
    /// The log directories that the sizes come from, by broker.
    pub directories: BTreeMap<i32, Directories>,
}

impl Logs {
    /// Returns the logs of a topic's partitions.
    pub fn of_topic(&self, topic: &str) -> impl Iterator<Item = (&At, &PartitionLog)> + use<'_> {
        self.partitions.range((topic.to_owned(), i32::MIN)..=(topic.to_owned(), i32::MAX))
    }

    /// Returns the size of a topic.
    pub fn topic_size(&self, topic: &str) -> LogSize {
        let mut sizes = self.of_topic(topic).map(|(_, log)| log.size).peekable();
        // A topic whose metadata is unavailable has no partitions here.
        if sizes.peek().is_some() { LogSize::sum(sizes) } else { LogSize::default() }
    }

    /// Returns the average size of a topic's local records, or `None` if it has none of known size.
    pub(crate) fn local_record_bytes(&self, topic: &str) -> Option<f64> {
        average(self.of_topic(topic).map(|(_, log)| log))
    }
}

fn average<'a>(logs: impl Iterator<Item = &'a PartitionLog>) -> Option<f64> {
    let known = logs.filter_map(|log| Some((log.size.local_bytes?, log.local_records().filter(|n| *n > 0)?)));
    let (bytes, records) = known.fold((0.0, 0.0), |sum, (bytes, n)| (sum.0 + bytes as f64, sum.1 + n as f64));
    (records > 0.0).then(|| bytes / records)
}

/// Measures the logs of `partitions`, with the log directories of `brokers`.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable. An offset or a size that is unavailable is not an error.
pub async fn measure(cluster: &Cluster, partitions: &[At], brokers: &[i32]) -> Result<Logs> {
    Box::pin(measure_with(cluster, partitions, brokers, &mut RemoteCache::default())).await
}

pub(crate) async fn measure_with(
    cluster: &Cluster,
    partitions: &[At],
    brokers: &[i32],
    cache: &mut RemoteCache,
) -> Result<Logs> {
    let look_up = |partitions: &[At], kind: OffsetAt| {
        let wanted: Vec<_> = partitions.iter().map(|at| (at.clone(), kind)).collect();
        cluster.list_offsets(wanted, Isolation::ReadUncommitted)
    };
    let (starts, local_starts, ends, directories) = tokio::join!(
        look_up(partitions, OffsetAt::Earliest),
        look_up(partitions, OffsetAt::EarliestLocal),
        look_up(partitions, OffsetAt::Latest),
        log_dirs::describe(cluster, brokers)
    );
    let mut starts = starts?;
    let local_starts = local_starts?;
    let ends = ends?;
    // Retention may have run between the two lookups, which would look like a remote tier.
    let has_gap = |at: &&At| offset(&starts, at).is_some_and(|start| Some(start) < offset(&local_starts, at));
    let with_gap: Vec<At> = partitions.iter().filter(has_gap).cloned().collect();
    if !with_gap.is_empty() {
        starts.extend(look_up(&with_gap, OffsetAt::Earliest).await?);
    }
    let replicas = ReplicaSizes::new(&directories);
    let log_of = |at: &At| {
        let start = offset(&starts, at);
        let end = offset(&ends, at);
        let local_start = match local_starts.get(at) {
            // A broker that cannot look this offset up is too old for tiered storage.
            Some(Err(ErrorCode::UnsupportedVersion)) => start,
            _ => offset(&local_starts, at).zip(start).map(|(local, start)| local.max(start)),
        };
        let is_empty = end.is_some() && end == local_start;
        let local_bytes = cluster.leader(&at.0, at.1).and_then(|leader| replicas.get(at, leader, is_empty));
        let remote = match local_start.zip(start).map(|(local, start)| local - start) {
            Some(0) => None,
            None if local_bytes.is_none() => None,
            records => Some(RemoteTier { records, estimated_bytes: None, is_exact: false }),
        };
        (
            at.clone(),
            PartitionLog {
                start,
                local_start,
                end,
                size: LogSize { local_bytes, remote },
                remote_max_timestamp_ms: None,
            },
        )
    };
    let partitions = partitions.iter().map(log_of).collect();
    let mut logs = Logs { partitions, directories };
    read_remote_tiers(cluster, &mut logs, &mut cache.metadata).await;
    estimate_remote_tiers(cluster, &mut logs, &mut cache.sampled).await;
    Ok(logs)
}

fn offset(found: &BTreeMap<At, std::result::Result<FoundOffset, ErrorCode>>, at: &At) -> Option<i64> {
    Some(found.get(at)?.as_ref().ok()?.offset).filter(|offset| *offset >= 0)
}

/// Fills in the size of each remote tier that the metadata topic describes in full.
async fn read_remote_tiers(cluster: &Cluster, logs: &mut Logs, reader: &mut MetadataReader) {
    let has_remote_records = |log: &PartitionLog| log.size.remote.is_some_and(|remote| remote.records.is_some());
    let tiered: Vec<At> =
        logs.partitions.iter().filter(|(_, log)| has_remote_records(log)).map(|(at, _)| at.clone()).collect();
    if tiered.is_empty() {
        return;
    }
    let read = Box::pin(reader.read(cluster, &tiered)).await;
    for (at, PartitionLog { start, local_start, size, remote_max_timestamp_ms, .. }) in &mut logs.partitions {
        let copies = || coverage(reader.replay.log(read.key(at).ok()?), (*start)?, (*local_start)?, (*local_start)?);
        if let Some(remote) = &mut size.remote
            && let Some(copies) = copies()
        {
            (remote.estimated_bytes, remote.is_exact) = (Some(copies.only_remote), true);
            *remote_max_timestamp_ms = Some(copies.max_timestamp_ms);
        }
    }
}

/// Estimates the size of the other remote tiers. The record size comes from the partition's local records, else from
/// the topic's, else from a sample.
async fn estimate_remote_tiers(cluster: &Cluster, logs: &mut Logs, sampled: &mut BTreeMap<String, f64>) {
    sampled.retain(|topic, _| logs.of_topic(topic).next().is_some());
    let tiered = logs.partitions.iter().filter(|(_, log)| log.size.is_estimate());
    let first_remote: BTreeMap<&String, (At, i64)> =
        tiered.filter_map(|(at, log)| Some((&at.0, (at.clone(), log.start?)))).to_map();
    let mut by_topic = BTreeMap::new();
    let mut to_sample = Vec::new();
    for (topic, position) in first_remote {
        match logs.local_record_bytes(topic) {
            Some(bytes) => drop(by_topic.insert(topic.clone(), bytes)),
            None if sampled.contains_key(topic) => {}
            None => to_sample.push(position),
        }
    }
    sampled.extend(sample_record_bytes(cluster, to_sample).await);
    for (at, log) in &mut logs.partitions {
        let record_bytes =
            average(std::iter::once(&*log)).or_else(|| by_topic.get(&at.0).or(sampled.get(&at.0)).copied());
        if let Some(remote) = log.size.remote.as_mut().filter(|remote| !remote.is_exact) {
            remote.estimated_bytes = remote.records.zip(record_bytes).map(|(n, bytes)| (n as f64 * bytes) as i64);
        }
    }
}

/// Returns the average stored size of the records at one position per topic. Omits a topic that cannot be read.
pub(crate) async fn sample_record_bytes(cluster: &Cluster, positions: Vec<(At, i64)>) -> BTreeMap<String, f64> {
    let mut found = BTreeMap::new();
    // Each sample is a request of its own, because Kafka reads only one remote partition per request.
    for positions in positions.chunks(MAX_CONCURRENT_SAMPLES) {
        let mut requests = JoinSet::new();
        for (at, from) in positions.iter().cloned() {
            let cluster = cluster.clone();
            requests.spawn(async move { sample(&cluster, &at, from).await.map(|bytes| (at.0, bytes)) });
        }
        found.extend(requests.join_all().await.into_iter().flatten());
    }
    found
}

/// Fetches a few records at an offset that may be in remote storage. Returns `None` if the leader does not respond.
pub(crate) async fn fetch_at(cluster: &Cluster, at: &At, offset: i64) -> Option<PartitionData> {
    let options = FetchOptions { max_wait: SAMPLE_WAIT, min_bytes: 1, ..Default::default() };
    cluster.sample(PartitionFetch::new(at.clone(), offset, SAMPLE_BYTES), options).await
}

async fn sample(cluster: &Cluster, at: &At, offset: i64) -> Option<f64> {
    let records = fetch_at(cluster, at, offset).await?.records?;
    let headers: Vec<_> = batches(&records).map_while(|batch| batch.ok()).map(|(header, _)| header).collect();
    let offsets = headers.last()?.next_offset().0.checked_sub(headers.first()?.base_offset.0).filter(|n| *n > 0)?;
    Some(headers.iter().map(|header| header.size_in_bytes()).sum::<usize>() as f64 / offsets as f64)
}

/// The sizes of replicas, by broker.
pub(crate) struct ReplicaSizes<'a>(BTreeMap<i32, BTreeMap<(&'a str, i32), i64>>);

impl<'a> ReplicaSizes<'a> {
    pub(crate) fn new(directories: &'a BTreeMap<i32, Directories>) -> ReplicaSizes<'a> {
        let reported = directories.iter().filter_map(|(id, dirs)| Some((*id, dirs.as_ref().ok()?)));
        let by_broker = reported.map(|(id, dirs)| {
            let replicas = dirs.iter().flat_map(|dir| &dir.replicas).filter(|replica| !replica.is_future);
            (id, replicas.map(|replica| ((replica.topic.as_str(), replica.partition), replica.size)).collect())
        });
        ReplicaSizes(by_broker.to_map())
    }

    /// Returns the size of a replica, or `None` if it is unknown. A broker may omit a replica that `is_empty`.
    pub(crate) fn get(&self, at: &At, broker: i32, is_empty: bool) -> Option<i64> {
        let replicas: &BTreeMap<(&str, i32), i64> = self.0.get(&broker)?;
        replicas.get(&(at.0.as_str(), at.1)).copied().or(is_empty.then_some(0))
    }
}

#[cfg(test)]
mod tests;
