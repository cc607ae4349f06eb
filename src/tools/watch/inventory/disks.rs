//! The usage trend of each log directory. A broker's totals would hide one disk that fills among several.

use std::collections::{BTreeMap, HashMap};

use super::Inventory;
use logbus_findings::forecasts::FillingDisk;
use logbus_forecast::disk::{DEFAULT_CHECK_INTERVAL_MS, DiskTrend, TopicUsage};
use logbus_ops::log_dirs::LogDirDescription;

/// The trends by broker and path.
#[derive(Debug, Default)]
pub(crate) struct DiskTrends(BTreeMap<(i32, String), DiskTrend>);

impl DiskTrends {
    pub(crate) fn push(&mut self, broker: i32, dirs: &[LogDirDescription], at: i64) {
        self.0.retain(|(id, path), _| *id != broker || dirs.iter().any(|dir| dir.path == *path && dir.error.is_ok()));
        for dir in dirs.iter().filter(|dir| dir.error.is_ok()) {
            let Some((total, free)) = dir.total_bytes.zip(dir.usable_bytes) else { continue };
            let mut topics: HashMap<&str, TopicUsage> = HashMap::new();
            for replica in &dir.replicas {
                let usage = topics.entry(&replica.topic).or_default();
                usage.replicas += 1;
                usage.bytes = usage.bytes.saturating_add(replica.size.max(0));
            }
            self.0.entry((broker, dir.path.clone())).or_default().push(at, total, free.min(total), &topics);
        }
    }

    pub(crate) fn forecasts(&self, inventory: &Inventory, now: i64) -> Vec<FillingDisk> {
        let check_interval = |broker| {
            inventory.brokers.get(&Some(broker))?.get("log.retention.check.interval.ms")?.text.as_ref()?.parse().ok()
        };
        let policy = |topic: &str| {
            let (_, policy) = inventory.retention(topic)?;
            let mut partitions = inventory.tiers.iter().filter_map(|tiers| tiers.topics.get(topic)).flatten();
            let is_behind = partitions.any(|(_, partition)| partition.uploads.delay().is_some());
            Some(if is_behind { policy.without_uploads() } else { policy })
        };
        let forecasts = self.0.iter().filter_map(|((broker, path), trend)| {
            let check_ms = check_interval(*broker).unwrap_or(DEFAULT_CHECK_INTERVAL_MS);
            let forecast = trend.forecast(now, check_ms, policy)?;
            Some(FillingDisk { broker: *broker, path: path.clone(), forecast })
        });
        forecasts.collect()
    }
}
