//! One round of syncs: makes the appends of several logs durable, and then completes all their waiters.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::MutexGuard;
use tracing::info;

use crate::runtime::partitions::partition::Partition;
use logbus_log::files::FileSystem;
use logbus_log::{FlushTicket, LogError};
use logbus_model::TimestampMs;

/// The result of a sync of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Synced,
    /// The logs have failed.
    Failed,
    /// The system cannot do it safely. The logs still wait for their sync.
    Unsupported,
}

/// A log whose sync has begun.
struct Syncing<'a> {
    partition: &'a Arc<Partition>,
    guard: MutexGuard<'a, ()>,
    ticket: Option<FlushTicket>,
}

/// The logs of a round.
struct Logs<'a> {
    syncing: Vec<Syncing<'a>>,
    /// The logs that are synced one by one after the others, which must not wait for them.
    postponed: Vec<&'a Arc<Partition>>,
}

/// Syncs the files of the logs. Returns the average time for one log, if any needed a sync.
pub(super) fn sync_files(partitions: &[Arc<Partition>]) -> Option<Duration> {
    let logs = Logs::begin(partitions, None);
    let tickets = || logs.syncing.iter().filter_map(|log| log.ticket.as_ref());

    // The disk can then write all records at once, and a journal can commit all sizes at once.
    let count = tickets().count();
    let started = Instant::now();
    if count > 1 {
        tickets().for_each(FlushTicket::start_write_back);
    }

    let sync = |log: &Syncing<'_>| log.ticket.as_ref().map_or(Ok(()), |it| log.partition.timed_sync(|| it.sync()));
    let results = Vec::from_iter(logs.syncing.iter().map(sync));
    let sync_time = started.elapsed().checked_div(count as u32);

    logs.complete(results);
    sync_time
}

/// Syncs the logs with one sync of their file system.
pub(super) fn sync_file_system(file_system: &FileSystem, partitions: &[Arc<Partition>]) -> Outcome {
    let logs = Logs::begin(partitions, Some(file_system));

    let synced = partitions[0].timed_sync(|| file_system.sync());
    if let Err(error) = &synced
        && matches!(error.kind(), io::ErrorKind::Unsupported | io::ErrorKind::PermissionDenied)
    {
        info!(dir = %file_system.path().display(), "syncing the logs one by one, which is slower with many partitions: a shared sync needs ext4 or XFS, and Linux 5.17");
        return Outcome::Unsupported;
    }

    // Nothing shows whose write has failed, so it counts for all.
    let failure = |error: &io::Error| LogError::Io {
        action: "sync the file system of",
        path: file_system.path().to_owned(),
        source: error.raw_os_error().map_or_else(|| error.kind().into(), io::Error::from_raw_os_error),
    };
    let results = Vec::from_iter(logs.syncing.iter().map(|_| synced.as_ref().copied().map_err(failure)));
    logs.complete(results);

    if synced.is_ok() { Outcome::Synced } else { Outcome::Failed }
}

impl<'a> Logs<'a> {
    /// Begins the sync of each log. With a file system, the tickets have no files.
    fn begin(partitions: &'a [Arc<Partition>], file_system: Option<&FileSystem>) -> Logs<'a> {
        let mut logs = Logs { syncing: Vec::with_capacity(partitions.len()), postponed: Vec::new() };
        for partition in partitions {
            // A checkpoint or a move may be syncing the log, and its directory may be a link to another file system.
            let is_covered = || file_system.is_none_or(|file_system| file_system.contains(&partition.log_path()));
            let Some(guard) = partition.syncing.try_lock().filter(|_| is_covered()) else {
                logs.postponed.push(partition);
                continue;
            };

            let ticket = partition.begin_sync(|log| match file_system {
                Some(_) => log.file_system_ticket(),
                None => log.flush_ticket(),
            });
            match ticket {
                Ok(ticket) => logs.syncing.push(Syncing { partition, guard, ticket }),
                Err(error) => {
                    drop(guard);
                    handle_error(partition, &error);
                }
            }
        }
        logs
    }

    /// Completes the waiters of each log with the result of its sync, and then syncs the postponed logs.
    fn complete(self, results: Vec<Result<(), LogError>>) {
        let now = TimestampMs::now();
        for (Syncing { partition, guard, ticket }, result) in self.syncing.into_iter().zip(results) {
            if let Err(error) = partition.end_sync(guard, ticket.as_ref(), result, now) {
                handle_error(partition, &error);
            }
        }

        for partition in self.postponed {
            if let Err(error) = partition.sync(TimestampMs::now(), |_| Ok(())) {
                handle_error(partition, &error);
            }
        }
    }
}

fn handle_error(partition: &Partition, error: &LogError) {
    // A partition that was deleted in the meantime may be missing its files. That is not a disk failure.
    if !partition.is_offline() {
        partition.on_storage_error(error);
    }
}
