//! Retention based on disk usage (`log.retention.disk.usage.percent`).

use std::sync::Arc;

use tracing::{info, warn};

use super::disks::Disk;
use super::log_dirs::LogDir;
use crate::runtime::broker::Broker;
use crate::runtime::partitions::partition::{Inner, Partition};
use logbus_config::BrokerConfig;
use logbus_model::TimestampMs;
use logbus_removal::DiskUsage;

/// Brings a disk down to the limit: first with what is already due for deletion, and then with the oldest closed
/// segments of the topics that have a retention.
///
/// It counts what it frees instead of measuring again, because XFS and btrfs free blocks in the background.
pub(in crate::runtime) fn enforce_disk_usage_limit(broker: &Broker, disk: &Disk<'_>, config: &BrokerConfig) {
    let Some(limit) = u8::try_from(config.log_retention_disk_usage_percent()).ok().filter(|limit| *limit < 100) else {
        return;
    };
    for dir in disk.online_dirs() {
        let Ok(usage) = DiskUsage::of(dir.path()) else { continue };
        let mut excess = usage.bytes_above(limit);
        let used = usage.percent();
        if excess == 0 {
            continue;
        }
        let mut partitions = disk.partitions(&broker.replicas);
        partitions.retain(|partition| !partition.is_offline() && !partition.is_unopened());
        // Another directory may be on the same disk, so the next check measures what this has freed.
        if free_pending(broker, disk, &partitions) + broker.replicas.free_set_aside(dir.path(), excess) > 0 {
            return;
        }
        partitions.retain(|partition| is_eligible(partition, dir));
        let before = excess;
        while excess > 0 {
            let Some(freed) = delete_oldest(broker, &mut partitions, used, limit) else {
                warn!(dir = %dir.path().display(), used, limit, "disk usage exceeds log.retention.disk.usage.percent, but no closed segment of a topic with cleanup.policy=delete is left");
                break;
            };
            excess = excess.saturating_sub(freed);
        }
        if excess < before {
            return;
        }
    }
}

/// Deletes the files that only wait for `file.delete.delay.ms`, and returns their size.
fn free_pending(broker: &Broker, disk: &Disk<'_>, partitions: &[Arc<Partition>]) -> u64 {
    let mut freed = broker.replicas.delete_pending_dirs(TimestampMs(i64::MAX), |dir| disk.has_dir(dir));
    for partition in partitions {
        let Some(files) = partition.lock().log.made_mut().map(|log| log.take_retired(TimestampMs(i64::MAX))) else {
            continue;
        };
        freed += files.bytes();
        files.remove().unwrap_or_else(|error| broker.replicas.handle_log_error(partition, &error));
    }
    freed
}

/// A topic that is only compacted has no retention, and its oldest segment may hold the only value of a key.
fn is_eligible(partition: &Partition, dir: &LogDir) -> bool {
    let topic = &partition.name().topic;
    let holds_broker_state = topic.is_internal() || topic.as_str() == logbus_tiering::METADATA_TOPIC;
    // A linked directory is on another disk.
    *partition.log_dir() == *dir.path()
        && partition.config().deletes
        && !holds_broker_state
        && !dir.partition_path(partition.name()).is_symlink()
}

/// Deletes the oldest closed segment of `partitions`, and returns the bytes that this has freed. A tiered partition is
/// dropped from the list if the bucket does not confirm the segment's copy.
fn delete_oldest(broker: &Broker, partitions: &mut Vec<Arc<Partition>>, used: u8, limit: u8) -> Option<u64> {
    let oldest_of = |inner: &Inner| inner.log.made()?.oldest_closed_segment(inner.state.high_watermark()).ok()?;
    let online = partitions.iter().enumerate().filter(|(_, partition)| !partition.is_offline());
    let candidates = online.filter_map(|(index, partition)| Some((oldest_of(&partition.lock())?, index)));
    let (oldest, index) = candidates.min_by_key(|(oldest, _)| oldest.timestamp)?;
    let partition = &Arc::clone(&partitions[index]);
    if broker.replicas.tiering().is_some_and(|tiering| !tiering.allows_deletion(partition, oldest.end)) {
        partitions.remove(index);
        return Some(0);
    }
    let deleted = partition.sync_directory().and_then(|()| {
        let mut inner = partition.lock();
        let high_watermark = inner.state.high_watermark();
        // Retention may have deleted it meanwhile.
        let is_oldest = oldest_of(&inner).is_some_and(|segment| segment.end == oldest.end);
        if is_oldest { inner.log.delete_oldest_closed(high_watermark) } else { Ok(None) }
    });
    let deleted = deleted.inspect_err(|error| broker.replicas.handle_log_error(partition, error)).ok()?;
    let Some(segment) = deleted.map(|deleted| deleted.segment) else { return Some(0) };
    info!(partition = %partition.name(), base_offset = %segment.base, bytes = segment.size, used, limit, "deleted segment because disk usage exceeds log.retention.disk.usage.percent");
    Some(segment.size)
}
