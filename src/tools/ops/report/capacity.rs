//! Estimates the capacity that topics need, from measured or given rates. Disk is rate × record size × retention ×
//! replication factor. Network is the sum of produce, replication and consume traffic.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::Duration;

use serde::Serialize;

use crate::log_dirs::Directories;
use crate::log_size::{self, Logs, ReplicaSizes};
use crate::topics::DescribedTopic;
use crate::{Result, groups, topics};
use logbus_client::shortfall::{HEALTH_HINT, Part, Partial, Shortfall};
use logbus_client::{At, Cluster, Isolation, OffsetAt, Topics};
use logbus_model::{CollectRows as _, ErrorCode, TimestampMs};

/// Maximum number of partitions per request.
const PARTITIONS_PER_REQUEST: i32 = 2_000;
/// Number of records before the end of a partition at which a sample of record sizes starts.
const SAMPLED_RECORDS: i64 = 1_000;

/// The traffic and retention of a topic.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Load {
    /// The topic.
    pub topic: String,
    /// Records produced per second. NaN, which is null in JSON, if it is unknown for every partition.
    pub records_per_second: f64,
    /// Milliseconds over which the rate was measured: the window, or the age of the topic's records if that is less. `None`
    /// if the rate was given.
    pub measured_ms: Option<u64>,
    /// Average record size on disk in bytes, after compression. NaN, which is null in JSON, if it is unknown.
    pub record_bytes: f64,
    /// `retention.ms`, or `None` if unlimited.
    pub retention_ms: Option<i64>,
    /// `retention.bytes` summed over all partitions, or `None` if unlimited.
    pub retention_bytes: Option<i64>,
    /// Whether the topic is only compacted, so that its size depends on its keys and not on time.
    pub compacted: bool,
    /// The replication factor.
    pub replication_factor: usize,
    /// Number of groups that consume the topic.
    pub readers: usize,
    /// Current size of all replicas in bytes. `None` if a broker does not report it.
    pub disk_bytes: Option<i64>,
}

/// Minimum measurement time in seconds for a projection.
const MIN_MEASURED_MS: u64 = 60_000;

/// The capacity that a topic needs. The network figures are NaN if the rate or the record size is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Needs {
    /// Size of all replicas in bytes at full retention. `None` if the topic is unbounded, compacted or too new, or
    /// if the rate or the record size is unknown.
    pub disk_bytes: Option<f64>,
    /// Inbound bytes per second, from producers and replication.
    pub bytes_in_per_second: f64,
    /// Outbound bytes per second, to followers and consumers.
    pub bytes_out_per_second: f64,
}

impl Load {
    /// Returns whether the rate was measured over too short a time for a projection.
    pub fn is_too_young(&self) -> bool {
        self.records_per_second > 0.0 && self.measured_ms.is_some_and(|ms| ms < MIN_MEASURED_MS)
    }

    /// Returns the capacity that this load needs.
    pub fn needs(&self) -> Needs {
        let rate = if self.records_per_second == 0.0 { 0.0 } else { self.records_per_second * self.record_bytes };
        let replicas = self.replication_factor.max(1) as f64;
        let by_time = self.retention_ms.map(|ms| rate * ms as f64 / 1e3);
        let by_size = self.retention_bytes.map(|bytes| bytes as f64);
        let kept = match (by_time, by_size) {
            _ if self.compacted || self.is_too_young() || rate.is_nan() => None,
            (Some(a), Some(b)) => Some(a.min(b)),
            (a, b) => a.or(b),
        };
        Needs {
            disk_bytes: kept.map(|bytes| bytes * replicas),
            bytes_in_per_second: rate * replicas,
            bytes_out_per_second: rate * (replicas - 1.0 + self.readers as f64),
        }
    }
}

/// The local retention of a tiered topic, which decides how much of it is on the brokers' disks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Tiering {
    /// `local.retention.ms`, or `None` if unlimited.
    pub local_retention_ms: Option<i64>,
    /// `local.retention.bytes` summed over all partitions, or `None` if unlimited.
    pub local_retention_bytes: Option<i64>,
    /// The bytes that are only in remote storage now, or `None` if unknown.
    pub remote_bytes: Option<i64>,
    /// Whether that figure is an estimate.
    pub remote_bytes_estimated: bool,
}

impl Tiering {
    /// Returns the capacity that the brokers need, and the bytes in remote storage, which keeps one copy.
    pub fn needs(&self, load: &Load) -> (Needs, Option<f64>) {
        let retention_ms = self.local_retention_ms;
        let retention_bytes = self.local_retention_bytes;
        let local = Load { retention_ms, retention_bytes, ..load.clone() };
        (local.needs(), Load { replication_factor: 1, ..load.clone() }.needs().disk_bytes)
    }
}

/// The facts about a topic's storage that [`Load`] lacks.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Storage {
    /// Whether the record size comes from a sample of records, because the brokers report no size for them.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub record_bytes_sampled: bool,
    /// The local retention, if the topic is tiered.
    #[serde(flatten)]
    pub tiering: Option<Tiering>,
}

/// The loads of topics, and the available disk space.
#[derive(Clone, Debug, Default)]
pub struct Measured {
    /// The load of each topic.
    pub loads: Vec<Load>,
    /// Total size of all brokers' disks in bytes. `None` if a broker does not report it.
    pub disk_total_bytes: Option<i64>,
    /// Free space on these disks in bytes.
    pub disk_free_bytes: Option<i64>,
    /// The storage facts by topic.
    pub storage: BTreeMap<String, Storage>,
}

/// Measures the load of topics over the last `window`.
pub async fn measure(cluster: &Cluster, names: Option<&[String]>, window: Duration) -> Result<Partial<Measured>> {
    let mut described = Vec::new();
    let mut omitted = Vec::new();
    for (name, topic) in topics::describe(cluster, names, PARTITIONS_PER_REQUEST).await? {
        match topic {
            Ok(topic) if names.is_some() || !topic.internal => described.push(topic),
            Err(refusal) if names.is_some() => return Err(refusal.about(name)),
            Err(refusal) => omitted.push(format!("{name}: {}", refusal.text())),
            _ => {}
        }
    }

    let metadata = cluster.metadata(Topics::All).await?;
    let now = TimestampMs::now();
    let since = now + -(window.as_millis() as i64);
    let all: Vec<At> =
        described.iter().flat_map(|t| t.partitions.iter().map(|p| (t.name.clone(), p.partition))).collect();
    let in_window: Vec<_> = all.iter().map(|at| (at.clone(), OffsetAt::Time(since))).collect();
    let ids: Vec<i32> = metadata.brokers.keys().copied().collect();
    let (logs, firsts, readers) = tokio::join!(
        log_size::measure(cluster, &all, &ids),
        cluster.list_offsets(in_window, Isolation::ReadUncommitted),
        count_readers(cluster),
    );
    let logs = logs?;
    let firsts = firsts?;
    let (readers, mut shortfalls) = readers?.into_parts();

    let samples = described.iter().filter_map(|topic| sample_position(&logs, &topic.name));
    let sampled = log_size::sample_record_bytes(cluster, samples.collect()).await;
    let sizes = ReplicaSizes::new(&logs.directories);
    let mut loads = Vec::new();
    let mut storage = BTreeMap::new();
    for topic in &described {
        let name = &topic.name;
        // Without its config, the topic would appear to have unlimited retention.
        if topic.configs.is_empty() {
            omitted.push(format!("{name}: its config cannot be read, so its requirements are unknown"));
            continue;
        }
        let mut written = Vec::new();
        for (at, log) in logs.of_topic(name) {
            match (log.start, log.end, firsts.get(at)) {
                (Some(start), Some(end), Some(&Ok(first))) => written.push(topics::Written { start, end, first }),
                (.., Some(Err(ErrorCode::UnsupportedForMessageFormat))) => {
                    omitted
                        .push(format!("{name}-{}: its message format has no timestamps, so its rate is unknown", at.1));
                }
                _ => omitted.push(format!("{name}-{}: its offsets are unavailable, so its rate is unknown", at.1)),
            }
        }
        let (rates, measured) = topics::rates(&written, now, window);
        let is_empty = logs.of_topic(name).all(|(_, log)| log.records() == Some(0));
        let record_bytes = logs.local_record_bytes(name).or(sampled.get(name).copied()).or(is_empty.then_some(0.0));
        if record_bytes.is_none() {
            omitted.push(format!("{name}: its size and its records cannot be read, so its record size is unknown"));
        }
        let replica_size = |(partition, id): (i32, i32)| {
            let at = (name.clone(), partition);
            let is_empty = logs.partitions.get(&at).is_some_and(|log| log.records() == Some(0));
            sizes.get(&at, id, is_empty)
        };
        let replicas = topic.partitions.iter().flat_map(|p| p.replicas.iter().map(move |id| (p.partition, *id)));
        let load = Load {
            topic: name.clone(),
            records_per_second: if rates.is_empty() { f64::NAN } else { rates.into_iter().sum() },
            measured_ms: Some(measured.as_millis() as u64),
            record_bytes: record_bytes.unwrap_or(f64::NAN),
            retention_ms: limit(topic, "retention.ms"),
            retention_bytes: size_limit(topic, "retention.bytes"),
            compacted: setting(topic, "cleanup.policy").is_some_and(|policy| !policy.contains("delete")),
            replication_factor: topic.replication_factor(),
            readers: readers.get(name).copied().unwrap_or(0),
            disk_bytes: replicas.map(replica_size).sum(),
        };
        let tiering = tiering(topic, &load, &logs);
        storage.insert(name.clone(), Storage { record_bytes_sampled: sampled.contains_key(name), tiering });
        loads.push(load);
    }

    let (disk_total_bytes, disk_free_bytes) = disk_space(&logs.directories);
    shortfalls.extend(omitted.into_iter().map(|fact| Shortfall::new(Part::Partitions, fact, HEALTH_HINT)));
    Ok(Partial::new(Measured { loads, disk_total_bytes, disk_free_bytes, storage }, shortfalls))
}

/// Returns where to sample a topic's record size, if it has records and the brokers' sizes do not show it.
fn sample_position(logs: &Logs, topic: &str) -> Option<(At, i64)> {
    let (at, log) = logs.of_topic(topic).max_by_key(|(_, log)| log.records())?;
    let is_needed = log.records()? > 0 && logs.local_record_bytes(topic).is_none();
    is_needed.then_some((at.clone(), log.start?.max(log.end? - SAMPLED_RECORDS)))
}

fn setting<'a>(topic: &'a DescribedTopic, name: &str) -> Option<&'a str> {
    topic.configs.iter().find(|config| config.name == name)?.value.as_deref()
}

fn limit(topic: &DescribedTopic, name: &str) -> Option<i64> {
    setting(topic, name)?.parse().ok().filter(|limit| *limit >= 0)
}

fn size_limit(topic: &DescribedTopic, name: &str) -> Option<i64> {
    Some(limit(topic, name)?.saturating_mul(topic.partitions.len() as i64))
}

fn tiering(topic: &DescribedTopic, load: &Load, logs: &Logs) -> Option<Tiering> {
    // A local limit of -2 means the total limit. Kafka does not allow one that exceeds it.
    let is_on = |name| setting(topic, name).is_some_and(|value| value.eq_ignore_ascii_case("true"));
    (is_on("remote.storage.enable") && !is_on("remote.log.copy.disable")).then(|| Tiering {
        local_retention_ms: limit(topic, "local.retention.ms").or(load.retention_ms),
        local_retention_bytes: size_limit(topic, "local.retention.bytes").or(load.retention_bytes),
        remote_bytes: logs.topic_size(&topic.name).remote.map_or(Some(0), |remote| remote.estimated_bytes),
        remote_bytes_estimated: logs.topic_size(&topic.name).is_estimate(),
    })
}

/// Returns the total and the free disk space, or `None` if a broker does not report them.
fn disk_space(disks: &BTreeMap<i32, Directories>) -> (Option<i64>, Option<i64>) {
    // A broker's directories may share a disk, so those with the same size and free space count once.
    let mut seen = HashSet::new();
    let mut sums = (Some(0), Some(0));
    for (id, dirs) in disks {
        let Ok(dirs) = dirs else { return (None, None) };
        for dir in dirs {
            if seen.insert((id, dir.total_bytes, dir.usable_bytes)) {
                sums.0 = sums.0.zip(dir.total_bytes).map(|(sum, bytes)| sum + bytes);
                sums.1 = sums.1.zip(dir.usable_bytes).map(|(sum, bytes)| sum + bytes);
            }
        }
    }
    sums
}

/// Returns the number of groups with members that read each topic.
pub async fn count_readers(cluster: &Cluster) -> Result<Partial<BTreeMap<String, usize>>> {
    let (listed, mut shortfalls) = groups::list_consuming(cluster).await?.into_parts();
    let mut readers: BTreeMap<String, usize> = BTreeMap::new();
    for group in listed.iter().filter(|group| !matches!(group.state.as_str(), "Empty" | "Dead")) {
        let committed = match cluster.committed(&group.group, None).await {
            Ok(committed) => committed,
            Err(e) => {
                shortfalls.push(groups::unreadable(&group.group, e));
                continue;
            }
        };
        let topics: BTreeSet<String> = committed.into_keys().map(|(topic, _)| topic).to_set();
        for topic in topics {
            *readers.entry(topic).or_default() += 1;
        }
    }
    Ok(Partial::new(readers, shortfalls))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log_dirs;

    fn load() -> Load {
        Load {
            topic: "t".into(),
            records_per_second: 1_000.0,
            measured_ms: Some(3_600_000),
            record_bytes: 100.0,
            retention_ms: Some(3_600_000),
            retention_bytes: None,
            compacted: false,
            replication_factor: 3,
            readers: 2,
            disk_bytes: None,
        }
    }

    #[test]
    fn disk_is_rate_times_size_times_retention_times_replicas() {
        let needs = load().needs();
        assert_eq!(needs.disk_bytes, Some(1_000.0 * 100.0 * 3_600.0 * 3.0));
        assert_eq!((needs.bytes_in_per_second, needs.bytes_out_per_second), (300_000.0, 400_000.0));
    }

    #[test]
    fn the_lower_retention_limit_applies_and_no_limit_is_unbounded() {
        let small = Load { retention_bytes: Some(1_000), ..load() };
        assert_eq!(small.needs().disk_bytes, Some(3_000.0));
        assert_eq!(Load { retention_ms: None, ..load() }.needs().disk_bytes, None);
        assert_eq!(Load { compacted: true, ..load() }.needs().disk_bytes, None);
    }

    #[test]
    fn a_short_measurement_gives_no_projection() {
        let young = Load { measured_ms: Some(12_000), ..load() };
        assert_eq!((young.needs().disk_bytes, young.is_too_young()), (None, true));
        assert!(!Load { records_per_second: 0.0, ..young }.is_too_young());
        assert_eq!(
            Load { measured_ms: None, ..load() }.needs().disk_bytes,
            load().needs().disk_bytes,
            "a given rate has no minimum duration"
        );
    }

    #[test]
    fn an_unreachable_broker_has_unknown_disk_usage() {
        let failed = || Err(logbus_client::ClientError::refused("broker 2", ErrorCode::BrokerNotAvailable, None));
        let dir = log_dirs::LogDirDescription {
            path: "/a".into(),
            error: ErrorCode::None,
            total_bytes: Some(100),
            usable_bytes: Some(40),
            replicas: vec![],
        };
        let both = |other| BTreeMap::from([(1, Ok(vec![dir.clone()])), (2, other)]);
        assert_eq!(disk_space(&both(failed())), (None, None));
        assert_eq!(disk_space(&both(Ok(vec![dir.clone()]))), (Some(200), Some(80)));
        let directories = both(failed());
        let at = ("t".to_owned(), 0);
        let sizes = ReplicaSizes::new(&directories);
        assert_eq!([sizes.get(&at, 1, true), sizes.get(&at, 1, false), sizes.get(&at, 2, true)], [Some(0), None, None]);
    }

    #[test]
    fn an_unknown_record_size_is_not_zero() {
        let needs = Load { record_bytes: f64::NAN, retention_bytes: Some(1_000), ..load() }.needs();
        assert_eq!(
            serde_json::json!(needs),
            serde_json::json!({"disk_bytes": null, "bytes_in_per_second": null, "bytes_out_per_second": null})
        );
    }

    #[test]
    fn a_tiered_topic_needs_disk_for_its_local_retention_and_one_remote_copy() {
        let tiering = Tiering {
            local_retention_ms: Some(60_000),
            local_retention_bytes: None,
            remote_bytes: None,
            remote_bytes_estimated: false,
        };
        let (needs, remote) = tiering.needs(&load());
        assert_eq!((needs.disk_bytes, remote), (Some(100_000.0 * 60.0 * 3.0), Some(100_000.0 * 3_600.0)));
    }
}
