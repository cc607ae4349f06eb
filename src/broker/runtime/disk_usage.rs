//! Retention based on disk usage.

use std::path::Path;

use tracing::{info, warn};

use super::broker::Broker;
use super::log_dirs::LogDir;
use super::partition::Partition;
use logbus_config::BrokerConfig;

/// Enforces `log.retention.disk.usage.percent`. While a disk is above the limit, deletes its oldest closed segment
/// across all partitions.
pub(super) fn enforce_disk_usage_limit(broker: &Broker, config: &BrokerConfig) {
    let limit = config.log_retention_disk_usage_percent();
    if limit >= 100 {
        return;
    }
    for dir in broker.replicas.dirs().iter().filter(|dir| !dir.is_offline()) {
        while let Some(used) = used_percent(dir.path()).filter(|used| *used > limit) {
            if !delete_oldest_in(broker, dir, used, limit) {
                warn!(dir = %dir.path().display(), used, limit, "disk usage exceeds log.retention.disk.usage.percent, but no closed segment is left to delete");
                break;
            }
        }
    }
}

fn delete_oldest_in(broker: &Broker, dir: &LogDir, used: i32, limit: i32) -> bool {
    let partitions = broker.replicas.all();
    let oldest = partitions
        .iter()
        .filter(|p| !p.is_offline() && !p.is_unopened() && *p.log_dir() == *dir.path() && !holds_broker_state(p))
        .filter_map(|p| {
            let inner = p.lock();
            let oldest = inner.log.made()?.oldest_closed_segment(inner.state.high_watermark()).ok().flatten();
            oldest.map(|segment| (segment.timestamp, p))
        })
        .min_by_key(|(timestamp, _)| *timestamp);
    let Some((_, partition)) = oldest else { return false };
    let deleted = {
        let mut inner = partition.lock();
        let high_watermark = inner.state.high_watermark();
        inner.log.delete_oldest_closed(high_watermark)
    };
    match deleted {
        Ok(Some(segment)) => {
            info!(partition = %partition.name(), base_offset = %segment.segment.base, bytes = segment.segment.size, used, limit, "deleted segment because disk usage exceeds log.retention.disk.usage.percent");
            true
        }
        Ok(None) => false,
        Err(error) => {
            broker.replicas.handle_log_error(partition, &error);
            false
        }
    }
}

fn holds_broker_state(partition: &Partition) -> bool {
    let topic = &partition.name().topic;
    topic.is_internal() || topic.as_str() == logbus_tiering::METADATA_TOPIC
}

/// Returns the usage of the file system that contains `path`, as `df` calculates it.
fn used_percent(path: &Path) -> Option<i32> {
    let stat = rustix::fs::statvfs(path).ok()?;
    let used = stat.f_blocks.saturating_sub(stat.f_bfree);
    let usable = used + stat.f_bavail;
    i32::try_from((used * 100).div_ceil(usable.max(1))).ok()
}
