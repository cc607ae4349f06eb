//! DescribeLogDirs (35), which reports replicas and disk usage per log directory, and AlterReplicaLogDirs (34), which
//! moves replicas between this broker's log directories (KIP-113).

use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::sync::Arc;

use super::call::Call;
use crate::runtime::broker::Broker;
use crate::runtime::storage::log_dirs::LogDir;
use logbus_model::{ErrorCode, SortRows as _, TopicName, TopicPartition};
use logbus_state::moves::Destination;
use logbus_wire::messages::alter_replica_log_dirs::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult, AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
};
use logbus_wire::messages::describe_log_dirs::{
    DescribeLogDirsPartition, DescribeLogDirsRequest, DescribeLogDirsResponse, DescribeLogDirsResult,
    DescribeLogDirsTopic,
};

/// Handles DescribeLogDirs. A null topic list means all topics.
pub(crate) async fn describe(broker: Arc<Broker>, _: Call, request: DescribeLogDirsRequest) -> DescribeLogDirsResponse {
    let wanted: Option<HashMap<String, Vec<i32>>> =
        request.topics.map(|topics| topics.into_iter().map(|t| (t.topic, t.partitions)).collect());
    let dirs = broker.replicas.dirs();
    let results = dirs.iter().map(|dir| describe_dir(&broker, dir, wanted.as_ref()));
    let unopened = dirs.left_out().iter().map(|path| offline(path));
    DescribeLogDirsResponse { results: results.chain(unopened).collect(), ..Default::default() }
}

fn offline(path: &Path) -> DescribeLogDirsResult {
    DescribeLogDirsResult {
        error_code: ErrorCode::KafkaStorageError.code(),
        log_dir: path.to_string_lossy().into_owned(),
        ..Default::default()
    }
}

fn describe_dir(broker: &Broker, dir: &LogDir, wanted: Option<&HashMap<String, Vec<i32>>>) -> DescribeLogDirsResult {
    if dir.is_offline() {
        return offline(dir.path());
    }
    let log_dir = dir.path().to_string_lossy().into_owned();
    let mut topics: BTreeMap<String, Vec<DescribeLogDirsPartition>> = BTreeMap::new();
    let is_requested = |name: &TopicPartition| {
        wanted.is_none_or(|w| w.get(name.topic.as_str()).is_some_and(|ps| ps.contains(&name.partition)))
    };
    let entry = |name: &TopicPartition, size: u64, lag: i64| DescribeLogDirsPartition {
        partition_index: name.partition,
        partition_size: i64::try_from(size).unwrap_or(i64::MAX),
        offset_lag: lag.max(0),
        ..Default::default()
    };
    let mut add = |name: &TopicPartition, entry: DescribeLogDirsPartition| {
        topics.entry(name.topic.as_str().to_owned()).or_default().push(entry);
    };
    for partition in broker.replicas.all().iter().filter(|p| *p.log_dir() == *dir.path() && is_requested(p.name())) {
        let (size, lag) = {
            let inner = partition.inspect();
            (inner.log.size(), inner.state.high_watermark() - inner.log.end_offset())
        };
        let is_uncleanable = broker.cleaner.is_uncleanable(partition);
        let name = partition.name();
        add(name, DescribeLogDirsPartition { is_uncleanable, ..entry(name, size, lag) });
    }
    for future in broker.replicas.futures().all().iter().filter(|f| f.log_dir() == dir.path()) {
        let partition = future.partition();
        // The future replica may have just replaced the current one.
        if is_requested(partition.name()) && *partition.log_dir() != *dir.path() {
            let lag = partition.inspect().log.end_offset() - future.end();
            let name = partition.name();
            add(name, DescribeLogDirsPartition { is_future_key: true, ..entry(name, future.size(), lag) });
        }
    }
    // Replicas that were moved away give way to others, so their space is as usable as Kafka's, which deletes them.
    let reclaimable = i64::try_from(broker.replicas.reclaimable_bytes(dir.path())).unwrap_or(0);
    let with_reclaimable = |(total, usable): (i64, i64)| (total, usable.saturating_add(reclaimable).min(total));
    let (total_bytes, usable_bytes) = disk_space(dir.path()).map(with_reclaimable).unwrap_or((-1, -1));
    let topics = topics.into_iter().map(|(name, mut partitions)| {
        partitions.sort_rows_by_key(|p| p.partition_index);
        DescribeLogDirsTopic { name, partitions }
    });
    let is_cordoned = dir.is_cordoned();
    DescribeLogDirsResult {
        log_dir,
        topics: topics.collect(),
        total_bytes,
        usable_bytes,
        is_cordoned,
        ..Default::default()
    }
}

/// Handles AlterReplicaLogDirs, with a result for each partition. The copy continues in the background.
pub(crate) async fn alter(
    broker: Arc<Broker>,
    _: Call,
    request: AlterReplicaLogDirsRequest,
) -> AlterReplicaLogDirsResponse {
    // Cancelling a move blocks until its worker stops, and the worker may be waiting for the disk.
    let codes = logbus_tasks::spawn_blocking(move || alter_each(&broker, request)).await;
    let results = codes.unwrap_or_default().into_iter().map(|(topic_name, partitions)| {
        let partitions = partitions.into_iter().map(|(partition_index, code)| AlterReplicaLogDirPartitionResult {
            partition_index,
            error_code: code.code(),
        });
        AlterReplicaLogDirTopicResult { topic_name, partitions: partitions.collect() }
    });
    AlterReplicaLogDirsResponse { throttle_time_ms: 0, results: results.collect() }
}

fn alter_each(broker: &Broker, request: AlterReplicaLogDirsRequest) -> BTreeMap<String, BTreeMap<i32, ErrorCode>> {
    let mut codes: BTreeMap<String, BTreeMap<i32, ErrorCode>> = BTreeMap::new();
    for dir in request.dirs {
        let destination = destination(broker, Path::new(&dir.path));
        for topic in dir.topics {
            let name = TopicName::new(&topic.name);
            for index in topic.partitions {
                let code = match &name {
                    Ok(name) => broker.mover.alter(&TopicPartition::new(name.clone(), index), destination),
                    Err(_) => ErrorCode::UnknownTopicOrPartition,
                };
                codes.entry(topic.name.clone()).or_default().insert(index, code);
            }
        }
    }
    codes
}

/// Finds the requested log directory, by the path that DescribeLogDirs reports or by its absolute path.
fn destination(broker: &Broker, path: &Path) -> Destination {
    let same = |dir: &Path| dir == path || std::path::absolute(dir).is_ok_and(|dir| dir == path);
    match broker.replicas.dirs().iter().find(|dir| same(dir.path())) {
        Some(dir) if dir.is_offline() => Destination::Offline,
        Some(dir) if dir.is_cordoned() => Destination::Cordoned(dir.id()),
        Some(dir) => Destination::Online(dir.id()),
        // A configured directory that could not be opened at startup.
        None if broker.config.log_dirs().iter().any(|dir| same(dir)) => Destination::Offline,
        None => Destination::NotFound,
    }
}

/// Returns the total size of a file system and the space available to unprivileged users, in bytes.
pub fn disk_space(path: &std::path::Path) -> Option<(i64, i64)> {
    let stat = rustix::fs::statvfs(path).ok()?;
    let bytes = |blocks: u64| i64::try_from(blocks.saturating_mul(stat.f_frsize)).unwrap_or(i64::MAX);
    Some((bytes(stat.f_blocks), bytes(stat.f_bavail)))
}
