//! Estimates the capacity that topics need, from measured or given rates. Disk is rate × record size × retention ×
//! replication factor. Network is the sum of produce, replication and consume traffic.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;

use crate::log_dirs::{self, Directories};
use crate::{Result, groups, topics};
use logbus_client::{At, Cluster, FoundOffset, Isolation, OffsetAt, Topics};
use logbus_model::{ErrorCode, TimestampMs};

/// Maximum number of partitions per request.
const PARTITIONS_PER_REQUEST: i32 = 2_000;

/// The traffic and retention of a topic.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Load {
    /// The topic.
    pub topic: String,
    /// Records produced per second.
    pub records_per_second: f64,
    /// Seconds over which the rate was measured: the window, or the age of the topic's records if that is less. `None`
    /// if the rate was given.
    pub measured_s: Option<f64>,
    /// Average record size on disk in bytes, after compression.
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
    pub disk_now: Option<i64>,
}

/// Minimum measurement time in seconds for a projection.
const MIN_MEASURED_S: f64 = 60.0;

/// The capacity that a topic needs.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Needs {
    /// Size of all replicas in bytes at full retention. `None` if the topic is unbounded, compacted or too new.
    pub disk: Option<f64>,
    /// Inbound bytes per second, from producers and replication.
    pub network_in: f64,
    /// Outbound bytes per second, to followers and consumers.
    pub network_out: f64,
}

impl Load {
    /// Returns whether the rate was measured over too short a time for a projection.
    pub fn is_too_young(&self) -> bool {
        self.records_per_second > 0.0 && self.measured_s.is_some_and(|seconds| seconds < MIN_MEASURED_S)
    }

    /// Returns the capacity that this load needs.
    pub fn needs(&self) -> Needs {
        let rate = self.records_per_second * self.record_bytes;
        let replicas = self.replication_factor.max(1) as f64;
        let by_time = self.retention_ms.map(|ms| rate * ms as f64 / 1e3);
        let by_size = self.retention_bytes.map(|bytes| bytes as f64);
        let kept = match (by_time, by_size) {
            _ if self.compacted || self.is_too_young() => None,
            (Some(a), Some(b)) => Some(a.min(b)),
            (a, b) => a.or(b),
        };
        Needs {
            disk: kept.map(|bytes| bytes * replicas),
            network_in: rate * replicas,
            network_out: rate * (replicas - 1.0 + self.readers as f64),
        }
    }
}

/// The loads of topics, and the available disk space.
#[derive(Clone, Debug, Serialize)]
pub struct Measured {
    /// The load of each topic.
    pub loads: Vec<Load>,
    /// Total size of all brokers' disks in bytes. `None` if a broker does not report it.
    pub disk_total: Option<i64>,
    /// Free space on these disks in bytes.
    pub disk_free: Option<i64>,
    /// Messages about what the figures omit, and why.
    pub untold: Vec<String>,
}

/// Measures the load of topics over the last `window`.
pub async fn measure(cluster: &Cluster, names: Option<&[String]>, window: Duration) -> Result<Measured> {
    let (mut described, mut omitted) = (Vec::new(), Vec::new());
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
    let list_offsets = |at: OffsetAt| {
        let all = described.iter().flat_map(|t| t.partitions.iter().map(|p| (t.name.clone(), p.partition)));
        cluster.list_offsets(all.map(|p| (p, at)).collect::<Vec<_>>(), Isolation::ReadUncommitted)
    };
    let ids: Vec<i32> = metadata.brokers.keys().copied().collect();
    let (starts, ends, firsts, readers, disks) = tokio::join!(
        list_offsets(OffsetAt::Earliest),
        list_offsets(OffsetAt::Latest),
        list_offsets(OffsetAt::Time(since)),
        count_readers(cluster, &mut omitted),
        log_dirs::describe(cluster, &ids)
    );
    let (starts, ends, firsts, readers) = (starts?, ends?, firsts?, readers?);
    let sizes = Sizes::from_log_dirs(&disks);
    let mut loads = Vec::new();
    for topic in &described {
        // Without its config, the topic would appear to have unlimited retention.
        if topic.configs.is_empty() {
            omitted.push(format!("{}: its config cannot be read, so its requirements are unknown", topic.name));
            continue;
        }
        let (mut kept, mut bytes, mut logs) = (0, 0, Vec::new());
        for p in &topic.partitions {
            let at = (topic.name.clone(), p.partition);
            let offset_in = |map: &BTreeMap<At, std::result::Result<FoundOffset, ErrorCode>>| match map.get(&at) {
                Some(Ok(found)) => Some(*found),
                _ => None,
            };
            let (Some(start), Some(end), Some(first)) = (offset_in(&starts), offset_in(&ends), offset_in(&firsts))
            else {
                omitted.push(format!(
                    "{}-{}: its offsets are unavailable, so its rate is unknown",
                    topic.name, p.partition
                ));
                continue;
            };
            logs.push(topics::Written { start: start.offset, end: end.offset, first });
            if let Some(size) = p.leader.and_then(|leader| sizes.of_replica(&at, leader)) {
                kept += end.offset - start.offset;
                bytes += size;
            }
        }
        let (rates, measured) = topics::rates(&logs, now, window);
        let setting = |name: &str| topic.configs.iter().find(|c| c.name == name).and_then(|c| c.value.as_deref());
        let number = |name: &str| setting(name).and_then(|v| v.parse::<i64>().ok()).filter(|&n| n >= 0);
        let replicas = topic.partitions.iter().flat_map(|p| p.replicas.iter().map(move |id| (p.partition, *id)));
        loads.push(Load {
            topic: topic.name.clone(),
            records_per_second: rates.into_iter().sum(),
            measured_s: Some(measured.as_secs_f64()),
            record_bytes: if kept > 0 { bytes as f64 / kept as f64 } else { 0.0 },
            retention_ms: number("retention.ms"),
            retention_bytes: number("retention.bytes").map(|bytes| bytes * topic.partitions.len() as i64),
            compacted: setting("cleanup.policy").is_some_and(|policy| !policy.contains("delete")),
            replication_factor: topic.replication_factor(),
            readers: readers.get(&topic.name).copied().unwrap_or(0),
            disk_now: replicas.map(|(p, id)| sizes.of_replica(&(topic.name.clone(), p), id)).sum(),
        });
    }
    let (disk_total, disk_free) = disk_space(&disks);
    Ok(Measured { loads, disk_total, disk_free, untold: omitted })
}

/// Replica sizes from the brokers that responded.
struct Sizes {
    brokers: BTreeSet<i32>,
    replicas: BTreeMap<(At, i32), i64>,
}

impl Sizes {
    fn from_log_dirs(disks: &BTreeMap<i32, Directories>) -> Sizes {
        let reported = || disks.iter().filter_map(|(id, dirs)| Some((*id, dirs.as_ref().ok()?)));
        let replicas = reported().flat_map(|(id, dirs)| {
            let here = dirs.iter().flat_map(|dir| &dir.replicas).filter(|replica| !replica.is_future);
            here.map(move |replica| (((replica.topic.clone(), replica.partition), id), replica.size))
        });
        Sizes { brokers: reported().map(|(id, _)| id).collect(), replicas: replicas.collect() }
    }

    /// Returns `None` if the broker did not respond. A replica that it omits is still empty.
    fn of_replica(&self, at: &At, broker: i32) -> Option<i64> {
        self.brokers.contains(&broker).then(|| self.replicas.get(&(at.clone(), broker)).copied().unwrap_or(0))
    }
}

/// Returns the total and the free disk space, or `None` if a broker does not report them.
fn disk_space(disks: &BTreeMap<i32, Directories>) -> (Option<i64>, Option<i64>) {
    // A broker's directories may share a disk, so those with the same size and free space count once.
    let mut seen = BTreeSet::new();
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

/// Counts the groups that consume each topic. Adds a message to `omitted` for each failure.
async fn count_readers(cluster: &Cluster, omitted: &mut Vec<String>) -> Result<BTreeMap<String, usize>> {
    let (listed, failed) = groups::list(cluster, &[], &[]).await?;
    omitted.extend(failed.iter().map(|(id, why)| format!("groups of broker {id}: {}", why.text())));
    let mut readers: BTreeMap<String, usize> = BTreeMap::new();
    for group in listed.iter().filter(|group| !matches!(group.state.as_str(), "Empty" | "Dead")) {
        let committed = match cluster.committed(&group.group, None).await {
            Ok(committed) => committed,
            Err(e) => {
                omitted.push(format!("group {}: {e}", group.group));
                continue;
            }
        };
        let topics: BTreeSet<String> = committed.into_keys().map(|(topic, _)| topic).collect();
        for topic in topics {
            *readers.entry(topic).or_default() += 1;
        }
    }
    Ok(readers)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load() -> Load {
        Load {
            topic: "t".into(),
            records_per_second: 1_000.0,
            measured_s: Some(3_600.0),
            record_bytes: 100.0,
            retention_ms: Some(3_600_000),
            retention_bytes: None,
            compacted: false,
            replication_factor: 3,
            readers: 2,
            disk_now: None,
        }
    }

    #[test]
    fn disk_is_rate_times_size_times_retention_times_replicas() {
        let needs = load().needs();
        assert_eq!(needs.disk, Some(1_000.0 * 100.0 * 3_600.0 * 3.0));
        assert_eq!((needs.network_in, needs.network_out), (300_000.0, 400_000.0));
    }

    #[test]
    fn the_lower_retention_limit_applies_and_no_limit_is_unbounded() {
        let small = Load { retention_bytes: Some(1_000), ..load() };
        assert_eq!(small.needs().disk, Some(3_000.0));
        assert_eq!(Load { retention_ms: None, ..load() }.needs().disk, None);
        assert_eq!(Load { compacted: true, ..load() }.needs().disk, None);
    }

    #[test]
    fn a_short_measurement_gives_no_projection() {
        let young = Load { measured_s: Some(12.0), ..load() };
        assert_eq!((young.needs().disk, young.is_too_young()), (None, true));
        assert!(!Load { records_per_second: 0.0, ..young }.is_too_young());
        assert_eq!(
            Load { measured_s: None, ..load() }.needs().disk,
            load().needs().disk,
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
        let sizes = Sizes::from_log_dirs(&both(failed()));
        let at = ("t".to_owned(), 0);
        assert_eq!((sizes.of_replica(&at, 1), sizes.of_replica(&at, 2)), (Some(0), None));
    }
}
