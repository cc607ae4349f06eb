//! The thread that does every write and sync of the metadata log, so that openraft's core task, which also sends and
//! handles heartbeats, never waits for the disk while it replicates.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use openraft::storage::IOFlushed;
use tokio::sync::oneshot;

use super::{Shared, io_error};
use crate::runtime::cluster::quorum::types::{LogId, Types, Vote, epoch_of, offset_of};
use crate::runtime::cluster::quorum::vote_file::VoteFile;
use crate::runtime::cluster::quorum::{retention, segments, truncation};
use logbus_log::files::spend_reserve;
use logbus_log::storage::CheckpointName;
use logbus_log::{AppendError, BatchToAppend, LogError};
use logbus_model::{Offset, TimestampMs};
use logbus_wire::batch::BatchHeader;

/// The delay between two attempts to write to a full disk.
const FULL_DISK_BACKOFF: Duration = Duration::from_millis(500);
/// Attempts to save a vote on a full disk before the node stops.
const MAX_VOTE_ATTEMPTS: u32 = 120;

/// Work for the writer thread, in the order in which it must reach the disk.
pub(super) enum Job {
    Append(Vec<Vec<u8>>, IOFlushed<Types>),
    Truncate(Offset, oneshot::Sender<io::Result<()>>),
    Purge(LogId),
    Vote(Vote, oneshot::Sender<io::Result<()>>),
    Close(oneshot::Sender<()>),
}

pub(super) struct Writer {
    shared: Arc<Shared>,
    vote: VoteFile,
    /// Appends that wait for the next sync.
    unsynced: Vec<IOFlushed<Types>>,
}

impl Writer {
    pub(super) fn new(shared: Arc<Shared>, vote: VoteFile) -> Writer {
        Writer { shared, vote, unsynced: Vec::new() }
    }

    /// Runs until the log is closed. Appends that are queued together share one sync.
    pub(super) fn run(mut self, queue: &Receiver<Job>) {
        let mut last_maintenance = Instant::now();
        loop {
            if last_maintenance.elapsed() >= retention::CHECK_INTERVAL {
                drop(self.attempt(|writer| writer.maintain()));
                last_maintenance = Instant::now();
            }
            let first = match queue.recv_timeout(retention::CHECK_INTERVAL) {
                Ok(job) => job,
                Err(RecvTimeoutError::Timeout) => continue,
                Err(RecvTimeoutError::Disconnected) => return,
            };
            let jobs: Vec<Job> = std::iter::once(first).chain(queue.try_iter()).collect();
            for job in jobs {
                if !matches!(job, Job::Append(..)) {
                    self.sync();
                }
                match job {
                    Job::Append(batches, callback) => match self.attempt(|writer| writer.append(&batches)) {
                        Ok(()) => self.unsynced.push(callback),
                        Err(error) => callback.io_completed(Err(error)),
                    },
                    Job::Truncate(from, done) => drop(done.send(self.attempt(|writer| writer.truncate(from)))),
                    Job::Vote(vote, done) => drop(done.send(self.attempt(|writer| writer.save_vote(&vote)))),
                    Job::Purge(id) => drop(self.attempt(|writer| writer.purge(id))),
                    Job::Close(done) => {
                        if let Err(error) = self.shared.inner.lock().log.checkpoint(TimestampMs::now()) {
                            tracing::warn!("failed to close the metadata log cleanly: {error}");
                        }
                        let _ = done.send(());
                        return;
                    }
                }
            }
            self.sync();
        }
    }

    /// Runs a job. An error fails the quorum and every later job, because the files no longer match the tail.
    fn attempt(&mut self, job: impl FnOnce(&mut Writer) -> Result<(), LogError>) -> io::Result<()> {
        if self.shared.disk.failure().is_none()
            && let Err(error) = job(self)
        {
            self.shared.disk.fail(&error);
        }
        self.shared.disk.failure().map_or(Ok(()), |failure| Err(io_error(failure)))
    }

    /// Retries a write while the disk is full. The reserve file is released first.
    fn retry_while_disk_full<T>(
        &mut self,
        max_attempts: u32,
        mut write: impl FnMut(&mut Writer) -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        let mut attempts = 0;
        loop {
            match write(self) {
                Err(error) if error.is_full() && attempts < max_attempts => {
                    if self.shared.dir.parent().is_some_and(spend_reserve) {
                        continue;
                    }
                    if self.shared.closing.load(Ordering::Acquire) {
                        return Err(error);
                    }
                    if attempts == 0 {
                        tracing::warn!("waiting for free disk space to write the metadata log: {error}");
                    }
                    attempts += 1;
                    self.sync();
                    std::thread::sleep(FULL_DISK_BACKOFF);
                }
                result => return result,
            }
        }
    }

    fn append(&mut self, batches: &[Vec<u8>]) -> Result<(), LogError> {
        if batches.is_empty() {
            return Ok(());
        }
        let shared = Arc::clone(&self.shared);
        let corrupt = |reason: String| LogError::Corrupt { path: shared.dir.clone(), reason };
        let mut parsed = Vec::with_capacity(batches.len());
        for bytes in batches {
            let header = BatchHeader::parse(bytes).map_err(|e| corrupt(e.to_string()))?;
            parsed.push(BatchToAppend { header, bytes });
        }
        self.retry_while_disk_full(u32::MAX, |_| {
            let mut inner = shared.inner.lock();
            // A failed append that rolled a segment may have written its first batches.
            let rest = &parsed[parsed.partition_point(|batch| batch.header.next_offset() <= inner.end())..];
            match inner.log.append_as_follower(rest, TimestampMs::now()) {
                Ok(_) => Ok(()),
                Err(AppendError::Log(error)) => Err(error),
                Err(other) => Err(corrupt(other.to_string())),
            }
        })?;
        let end = {
            let mut inner = shared.inner.lock();
            let reserved_bytes = inner.reserved_bytes;
            inner.log.preallocate(reserved_bytes)?;
            inner.cached_batch = Vec::new();
            inner.end()
        };
        shared.tail.lock().on_written(end);
        Ok(())
    }

    fn sync(&mut self) {
        let waiting = std::mem::take(&mut self.unsynced);
        if waiting.is_empty() {
            return;
        }
        let result = self.attempt(|writer| {
            let Some(ticket) = writer.shared.inner.lock().log.flush_ticket()? else { return Ok(()) };
            // Without the lock, so that reads continue.
            let synced = ticket.sync();
            writer.shared.inner.lock().log.flushed(&ticket, synced, TimestampMs::now())
        });
        for callback in waiting {
            callback.io_completed(result.as_ref().map_err(io_error).copied());
        }
    }

    fn truncate(&mut self, from: Offset) -> Result<(), LogError> {
        let boundary =
            self.retry_while_disk_full(u32::MAX, |writer| truncation::prepare(&writer.shared.inner.lock().log, from))?;
        let mut inner = self.shared.inner.lock();
        inner.cached_batch = Vec::new();
        truncation::complete(&mut inner.log, boundary)
    }

    fn save_vote(&mut self, vote: &Vote) -> Result<(), LogError> {
        self.retry_while_disk_full(MAX_VOTE_ATTEMPTS, |writer| writer.vote.save(vote))?;
        self.shared.tail.lock().vote = Some(*vote);
        Ok(())
    }

    /// Makes the log continue the snapshot that ends with `id`.
    fn purge(&mut self, id: LogId) -> Result<(), LogError> {
        let snapshot = CheckpointName { end: offset_of(&id).next(), epoch: epoch_of(&id) };
        self.retry_while_disk_full(u32::MAX, |writer| {
            let mut inner = writer.shared.inner.lock();
            segments::on_snapshot(&mut inner.log, snapshot, writer.shared.disk.retention)?;
            inner.purged = Some(id);
            Ok(())
        })
    }

    fn maintain(&self) -> Result<(), LogError> {
        let mut inner = self.shared.inner.lock();
        let snapshot_end = inner.log_start();
        segments::maintain(&mut inner.log, snapshot_end, self.shared.disk.retention)
    }
}
