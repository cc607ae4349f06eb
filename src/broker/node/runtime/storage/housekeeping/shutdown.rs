//! Closes the logs for a clean shutdown.

use std::collections::HashSet;
use std::sync::Arc;

use tracing::{error, info, warn};

use super::{run_task, update_checkpoints};
use crate::runtime::broker::Broker;
use crate::runtime::partitions::partition::Partition;
use crate::runtime::partitions::replicas::Replicas;
use crate::runtime::storage::moves::mover::Mover;
use crate::runtime::storage::offset_checkpoints::CheckpointFile;
use logbus_log::files::{spend_reserve, write_clean_shutdown};
use logbus_log::{LogError, UnsyncedChanges};
use logbus_model::TimestampMs;

/// Fewer logs are synced one by one, because a sync of the file system also waits for the data of other programs.
const MIN_LOGS_TO_SYNC_TOGETHER: usize = 200;

/// Closes all logs and writes the clean shutdown markers, so that the next start skips recovery. A directory gets no
/// marker if some of its logs have not been recovered since the last unclean shutdown. Shutdown does not wait for their
/// recovery.
pub(crate) fn close(broker: &Broker) {
    if broker.replicas.dirs().iter().any(|dir| dir.disk_space().is_full()) {
        spend_reserve(&broker.config.metadata_log_dir());
    }
    let epoch = broker.metadata.peek().broker(broker.id).map_or(-1, |registration| registration.epoch);
    create_missing_directories(broker);
    close_logs(&broker.mover, epoch);
}

/// Gives a directory to each empty replica that the metadata relies on, if there are several log directories. An operator
/// who retires a disk moves its directories to another one, and a replica that is not among them counts as lost.
fn create_missing_directories(broker: &Broker) {
    let dirs = broker.replicas.dirs();
    if dirs.iter().count() < 2 {
        return;
    }
    let image = broker.metadata.image();
    let create = |partition: &Arc<Partition>| {
        let (topic_id, index) = partition.key();
        let Some(state) = image.topic_by_id(topic_id).and_then(|topic| topic.partition(index)) else { return Ok(()) };
        // A replica whose disk was replaced is in another directory, and must not pass for an empty one.
        let is_in_place =
            dirs.at(&partition.log_dir()).is_some_and(|dir| state.directory_of(broker.id) == Some(dir.id()));
        if is_in_place && state.relies_on(broker.id) { partition.create_directory() } else { Ok(()) }
    };
    for partition in broker.replicas.all() {
        run_task(broker, &partition, &create);
    }
}

/// Writes one checkpoint file in every directory where its entries have changed.
fn write_checkpoints(replicas: &Replicas, file: CheckpointFile) {
    for dir in replicas.dirs().iter() {
        replicas.write_checkpoint(dir, file);
    }
}

/// Closes all logs and future logs, and writes the clean shutdown markers with broker epoch `epoch`.
pub(in crate::runtime) fn close_logs(mover: &Mover, epoch: i64) {
    let replicas = &*mover.replicas;
    let now = TimestampMs::now();
    let partitions = replicas.all();
    let mut unclean = HashSet::new();
    sync_together(replicas, &partitions, now);
    for partition in partitions {
        // An unopened log that was closed cleanly is still clean. A log that failed to open must be recovered at the
        // next start.
        if partition.is_broken() || partition.unopened().is_some_and(|unopened| !unopened.spec.clean_shutdown) {
            unclean.insert(partition.log_dir());
        }
        if !partition.is_offline()
            && !partition.is_unopened()
            && let Err(failure) = partition.close_clean(now)
        {
            unclean.insert(partition.log_dir());
            replicas.handle_log_error(&partition, &failure);
        }
        update_checkpoints(replicas, &partition);
    }
    close_future_logs(mover, now);
    unclean.extend(replicas.close_stray_logs());
    unclean.extend(replicas.dirs_with_unrecovered_logs());
    write_checkpoints(replicas, CheckpointFile::RecoveryPoints);
    write_checkpoints(replicas, CheckpointFile::Written);
    write_checkpoints(replicas, CheckpointFile::HighWatermarks);
    write_checkpoints(replicas, CheckpointFile::LogStarts);
    write_checkpoints(replicas, CheckpointFile::Compacted);
    for dir in replicas.dirs().iter().filter(|dir| !dir.is_offline()) {
        if unclean.contains(dir.path()) {
            info!(dir = %dir.path().display(), "not writing the clean shutdown marker: some logs have not been recovered yet; recovery continues at \
                 the next start");
            continue;
        }
        if let Err(failure) = write_clean_shutdown(dir.path(), epoch) {
            error!(error = %failure, "cannot write the clean shutdown marker; the next start will recover the logs in this directory");
        }
    }
}

/// Syncs each log directory that has many unsynced logs with one call, instead of five for each log.
///
/// This only saves work. Whatever fails here stays unsynced, and closing the log then syncs it or reports the error.
fn sync_together(replicas: &Replicas, partitions: &[Arc<Partition>], now: TimestampMs) {
    if partitions.len() < MIN_LOGS_TO_SYNC_TOGETHER {
        return;
    }
    let unsynced = prepare_close(partitions);
    for dir in replicas.dirs().iter() {
        let logs = Vec::from_iter(unsynced.iter().filter(|(partition, _)| *partition.log_dir() == *dir.path()));
        if logs.len() < MIN_LOGS_TO_SYNC_TOGETHER {
            continue;
        }
        match dir.sync_file_system() {
            Ok(device) => {
                logs.iter().for_each(|(partition, changes)| partition.file_system_synced(changes, device, now))
            }
            Err(LogError::Io { source, .. }) if source.kind() == std::io::ErrorKind::Unsupported => {
                info!(logs = logs.len(), "syncing the logs one by one")
            }
            Err(error) => warn!(%error, "cannot sync the file system; syncing the logs one by one"),
        }
    }
}

/// Writes the indexes and snapshots of the open logs on all cores, and returns those that need a sync.
fn prepare_close(partitions: &[Arc<Partition>]) -> Vec<(&Partition, UnsyncedChanges)> {
    fn prepare(partitions: &[Arc<Partition>]) -> Vec<(&Partition, UnsyncedChanges)> {
        let open = partitions.iter().filter(|partition| !partition.is_offline() && !partition.is_unopened());
        open.filter_map(|partition| Some((&**partition, partition.lock().log.made_mut()?.prepare_close().ok()??)))
            .collect()
    }
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        let chunks = partitions.chunks(partitions.len().div_ceil(threads));
        let workers = Vec::from_iter(chunks.map(|chunk| scope.spawn(move || prepare(chunk))));
        workers.into_iter().flat_map(|worker| worker.join().unwrap_or_default()).collect()
    })
}

/// Closes the future logs. Their moves resume at the next start.
fn close_future_logs(mover: &Mover, now: TimestampMs) {
    let replicas = &mover.replicas;
    for future in replicas.futures().all() {
        let Some(dir) = replicas.dirs().at(future.log_dir()).filter(|dir| !dir.is_offline()) else { continue };
        if let Err(failure) = mover.close(&future, now) {
            error!(partition = %future.partition().name(), error = %failure, "cannot close the future log");
            replicas.handle_dir_error(dir, &failure);
        }
    }
}
