//! Reads from a partition, for consumers, followers, and coordinators that replay it.

use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::MutexGuard;

use super::{Inner, Partition, run_blocking};
use crate::runtime::partitions::session_changes::SessionChanges;
use crate::runtime::partitions::waiters::FetchWaiter;
use logbus_log::{AbortedTxn, FileSlice, LogEntry, LogError, ReadError, Source, warm};
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, Offset, TimestampMs};
use logbus_state::partition::{FollowerFetch, Isolation, LogEnds, ReplicaEligibility};

/// Maximum number of positions that one read loads into the page cache outside the lock. This is enough to search a
/// completely cold index. If pages are evicted as fast as they are loaded, the read then blocks on the disk under the
/// lock.
const MAX_WARMED_POSITIONS: usize = 32;
/// A larger range is verified in steps while it is sent, so that the disk and the network work at the same time.
const MAX_EAGERLY_VERIFIED_BYTES: usize = 64 << 10;
/// Maximum size of a cached range that is verified without handing the worker's other tasks to another thread.
const MAX_INLINE_VERIFIED_BYTES: usize = 1 << 20;

/// The parameters of a fetch from one partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadRequest {
    /// The fetch offset.
    pub offset: Offset,
    /// Maximum number of bytes to return.
    pub max_bytes: usize,
    /// Whether to return the first batch even if it exceeds `max_bytes`.
    pub at_least_one: bool,
    /// The isolation level, which bounds the visible offsets.
    pub isolation: Isolation,
    /// The leader epoch that the client knows, or -1.
    pub current_epoch: LeaderEpoch,
    /// The epoch of the last record that the client has, or -1 (KIP-595).
    pub last_fetched_epoch: LeaderEpoch,
    /// Whether only the leader may serve the fetch. Set for followers, and for consumers that do not support fetching
    /// from a follower (KIP-392).
    pub leader_only: bool,
    /// The fetching follower, if the leader should update its state.
    pub follower: Option<FollowerRead>,
}

/// A follower's state, as reported by its fetch request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FollowerRead {
    /// The follower's broker id.
    pub id: BrokerId,
    /// The broker epoch that the follower sent, or -1.
    pub broker_epoch: i64,
    /// The end of its synced records, if it fetches ahead of them.
    pub synced_offset: Option<Offset>,
    /// The follower's log start offset, or -1.
    pub log_start: Offset,
    /// The follower's ISR eligibility, according to the metadata.
    pub standing: ReplicaEligibility,
    /// The time at which the request arrived.
    pub now: TimestampMs,
}

/// The wait condition of a fetch that did not reach its minimum size.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FetchWait {
    /// The isolation level, which bounds the visible offsets.
    pub isolation: Isolation,
    /// The readable end offset at the last read.
    pub seen: Offset,
    /// Whether only the leader may serve the fetch.
    pub leader_only: bool,
    /// For followers, the high watermark that was last sent to them.
    pub told: Offset,
}

/// The result of a fetch from one partition.
#[derive(Debug)]
pub(crate) struct ReadResult {
    /// Records, as a range of a segment file.
    pub records: Option<FileSlice>,
    /// The high watermark.
    pub high_watermark: Offset,
    /// The last stable offset.
    pub last_stable: Offset,
    /// The log start offset.
    pub log_start: Offset,
    /// First offset that this reader may not see.
    pub readable_end: Offset,
    /// Aborted transactions in the range, for read_committed.
    pub aborted: Option<Vec<AbortedTxn>>,
    /// The diverging epoch and its end offset, if the client's log diverges.
    pub diverging: Option<(LeaderEpoch, Offset)>,
}

/// The reason why a lookup returned no result.
enum LookupError {
    Failed(ErrorCode),
    /// This file position must be read from disk first.
    NotCached(PathBuf, u64),
}

impl From<ErrorCode> for LookupError {
    fn from(code: ErrorCode) -> LookupError {
        LookupError::Failed(code)
    }
}

impl Partition {
    /// Reads for a fetch. No bytes are copied: the result is a file range. If that is still unchecked, the caller must
    /// verify it before it is served.
    ///
    /// # Errors
    /// Returns the error code for this partition in the fetch response.
    pub(crate) fn read(&self, request: &ReadRequest) -> Result<ReadResult, ErrorCode> {
        self.read_checked(request, request.isolation != Isolation::Replica)
    }

    /// Like [`Partition::read`], for a caller that sends only a part of the range and then calls [`Partition::count_read`].
    pub(crate) fn read_uncounted(&self, request: &ReadRequest) -> Result<ReadResult, ErrorCode> {
        self.read_checked(request, false)
    }

    /// Returns the bytes of a range that was read from this partition, if they are in memory. It does not wait for the
    /// lock.
    pub(crate) fn bytes_in_memory(&self, slice: &FileSlice) -> Option<Bytes> {
        self.inner.try_lock_for_read()?.log.made()?.bytes_in_memory(slice).map(Bytes::copy_from_slice)
    }

    /// Adds a read to the partition's client traffic.
    pub(crate) fn count_read(&self, bytes: usize) {
        self.inner.lock_for_read().clients.get_or_insert_default().traffic.record_read(bytes);
    }

    /// Reads a range, and verifies it if it is small. Starts over if the log is truncated meanwhile.
    ///
    /// Corruption that is found while a range is sent can only close the connection. From then on, ranges of any size are
    /// verified here, so that the client gets the valid batches and then an error code.
    fn read_checked(&self, request: &ReadRequest, is_counted: bool) -> Result<ReadResult, ErrorCode> {
        loop {
            let (mut result, truncations) = self.read_unchecked(request, is_counted)?;

            if let Some(slice) = &result.records
                && slice.is_unchecked()
                && (slice.len <= MAX_EAGERLY_VERIFIED_BYTES || slice.is_suspect())
            {
                let Some(valid) = self.verify_range(slice)? else { continue };
                result.records = Some(valid);
            }

            if let Some(slice) = &result.records
                && result.aborted.is_some()
                && !slice.hot
                && !self.verify_aborts(request.offset, slice, truncations)?
            {
                continue;
            }
            return Ok(result);
        }
    }

    /// Returns the result without validating its records, and the log's truncation count at that time.
    pub(super) fn read_unchecked(
        &self,
        request: &ReadRequest,
        is_counted: bool,
    ) -> Result<(ReadResult, u64), ErrorCode> {
        let mut request = *request;
        let mut warmed = 0;
        loop {
            let source = if warmed < MAX_WARMED_POSITIONS { Source::PageCache } else { Source::Disk };
            match self.look_up(&request, source, is_counted) {
                Ok(found) => return Ok(found),
                Err(LookupError::Failed(code)) => return Err(code),
                Err(LookupError::NotCached(path, position)) => run_blocking(|| warm(&path, position)),
            }

            warmed += 1;
            // The follower's state was already updated by the first attempt.
            request.follower = None;
        }
    }

    /// Finds the range to read, under the partition's lock.
    fn look_up(
        &self,
        request: &ReadRequest,
        source: Source,
        is_counted: bool,
    ) -> Result<(ReadResult, u64), LookupError> {
        self.check_online()?;
        let mut inner = self.inner.lock_for_read();
        if request.leader_only {
            inner.state.check_leader(request.current_epoch)?;
        } else {
            inner.state.check_epoch(request.current_epoch)?;
        }

        let start = inner.log.start_offset();
        let end = inner.log.end_offset();
        let truncations = inner.log.cuts();
        let diverging = inner.diverging(request)?;
        // The offset of a reader that has diverged means nothing in this log.
        if diverging.is_none() {
            if request.offset < start || request.offset > end {
                return Err(ErrorCode::OffsetOutOfRange.into());
            }
            if inner.log.is_tiered() && request.offset < inner.log.local_start_offset() {
                return Err(ErrorCode::OffsetMovedToTieredStorage.into());
            }
            if let Some(follower) = &request.follower {
                self.update_follower_state(&mut inner, request, follower)?;
            }
        }

        // The follower's progress may just have advanced the high watermark.
        let high_watermark = inner.state.high_watermark();
        let last_stable = inner.log.last_stable_offset(high_watermark);
        let mut result = ReadResult {
            records: None,
            high_watermark,
            last_stable,
            log_start: start,
            readable_end: match request.isolation {
                Isolation::ReadUncommitted => high_watermark,
                Isolation::ReadCommitted => last_stable,
                Isolation::Replica => end,
            },
            aborted: if request.isolation == Isolation::ReadCommitted { Some(Vec::new()) } else { None },
            diverging,
        };
        if diverging.is_some() || request.offset >= result.readable_end {
            return Ok((result, truncations));
        }

        let ReadRequest { offset, max_bytes, at_least_one, .. } = *request;
        let read =
            inner.log.read_from(source, offset, max_bytes, result.readable_end, at_least_one, TimestampMs::now());
        let slice = read.map_err(|error| match error {
            ReadError::OutOfRange { .. } => LookupError::Failed(ErrorCode::OffsetOutOfRange),
            ReadError::Log(LogError::NotCached { path, position }) => LookupError::NotCached(path, position),
            ReadError::Log(error) => LookupError::Failed(self.on_read_error_locked(&mut inner, &error)),
        })?;

        if let Some(slice) = slice {
            if let Some(aborted) = &mut result.aborted {
                let found = inner.log.aborted_transactions(request.offset, slice.upper_bound);
                *aborted = found.map_err(|error| self.on_read_error_locked(&mut inner, &error))?;
            }
            if is_counted {
                inner.clients.get_or_insert_default().traffic.record_read(slice.len);
            }

            // With a page cache limit, pages are evicted on purpose, so residency is checked on every read.
            let hot = slice.hot && self.background.page_cache.is_none();
            result.records = Some(FileSlice { hot, ..slice });
        }

        // The read may have opened a file, which maintenance must release later.
        self.mark_active(&mut inner);
        Ok((result, truncations))
    }

    /// Verifies an unchecked range, and returns its valid prefix. This may read from disk, so it does not hold the lock.
    /// Returns `None` if a truncation has interfered, because the range may now hold other records.
    pub(crate) fn verify_range(&self, slice: &FileSlice) -> Result<Option<FileSlice>, ErrorCode> {
        if slice.len <= MAX_INLINE_VERIFIED_BYTES
            && let Some(verified) = slice.verify_cached()
            && let (valid, None) = slice.split(verified)
        {
            return Ok(Some(valid));
        }

        let dir = self.log_dir().join(self.name().to_string());
        let verified = run_blocking(|| slice.verify(&dir));
        if let Some(page_cache) = &self.background.page_cache {
            page_cache.read(slice.into());
        }

        let mut inner = self.inner.lock_for_read();
        if slice.predates(inner.log.cuts()) {
            return Ok(None);
        }
        let verified = verified.map_err(|error| self.on_read_error_locked(&mut inner, &error))?;
        let (valid, _) = slice.split(verified);
        Ok(Some(valid))
    }

    /// Compares the aborted transactions of a fetched range with their markers, unless that was done before. Returns
    /// `false` if the log was truncated in the meantime.
    fn verify_aborts(&self, from: Offset, slice: &FileSlice, truncations: u64) -> Result<bool, ErrorCode> {
        let mut inner = self.inner.lock_for_read();
        let Some(mut verification) = inner.log.begin_abort_verification(from, slice) else { return Ok(true) };

        let dir = inner.log.path();
        let mut scanned = Ok(());
        while inner.log.cuts() == truncations {
            let next = scanned.and_then(|()| inner.log.next_abort_range(&mut verification));
            let Some(range) = next.map_err(|error| self.on_read_error_locked(&mut inner, &error))? else {
                return Ok(true);
            };
            scanned = MutexGuard::unlocked(&mut inner, || run_blocking(|| verification.scan(&range, &dir)));
        }
        Ok(false)
    }

    /// Returns whether this replica leads and has the offset, but may not serve it yet.
    pub(crate) fn leads_above_high_watermark(&self, offset: Offset) -> bool {
        let inner = self.inner.lock_for_read();
        let uncommitted = inner.state.high_watermark()..inner.log.end_offset();
        inner.state.is_leader() && !self.is_offline() && uncommitted.contains(&offset)
    }

    /// Updates a follower's state from a fetch whose epoch and offset are valid.
    fn update_follower_state(
        &self,
        inner: &mut Inner,
        request: &ReadRequest,
        follower: &FollowerRead,
    ) -> Result<(), ErrorCode> {
        let end = inner.log.end_offset();
        let log = LogEnds { end, counted: inner.commits.counted_end(end) };
        let fetch = FollowerFetch {
            follower: follower.id,
            broker_epoch: follower.broker_epoch,
            offset: request.offset,
            synced_offset: follower.synced_offset,
            log_start: follower.log_start,
            knows_epoch: request.current_epoch != LeaderEpoch::NONE,
        };
        let rules = inner.config.isr_rules();
        let fetched = inner.state.follower_fetched(&fetch, follower.standing, log, rules, follower.now)?;

        if fetched.advanced {
            inner.on_high_watermark_advanced(0);
            self.mark_active(inner);
        }
        if let Some(proposal) = fetched.proposal {
            self.propose(inner, proposal);
        }
        Ok(())
    }

    /// Returns whether the followers need a new high watermark promptly.
    pub(crate) fn needs_every_isr_member(&self) -> bool {
        let inner = self.inner.lock_for_read();
        inner.state.needs_every_isr_member(inner.config.min_insync)
    }

    /// Returns whether `offset` is in a later segment than the one that starts at `segment`.
    pub(crate) fn is_past_segment(&self, offset: Offset, segment: Offset) -> bool {
        self.inner.lock_for_read().log.segments().any(|(base, _)| segment < base && base <= offset)
    }

    /// Registers a fetch that is waiting for more data. Wakes it immediately if there already is more.
    pub(crate) fn wait_for_bytes(&self, waiter: &Arc<FetchWaiter>, wait: &FetchWait) {
        let mut inner = self.inner.lock_for_read();
        let readable = inner.readable_end(wait.isolation);
        if readable > wait.seen || self.is_offline() || (wait.leader_only && !inner.state.is_leader()) {
            waiter.wake();
        } else if wait.isolation == Isolation::Replica {
            if inner.state.high_watermark() > wait.told {
                waiter.notify_high_watermark();
            }
            inner.waiters.add_follower(Arc::clone(waiter));
        } else {
            inner.waiters.add_fetch(Arc::clone(waiter));
        }
    }

    /// Subscribes a follower's fetch session to changes of this partition. `slot` is the partition's index in the
    /// session.
    pub(crate) fn watch(&self, session_changes: &Arc<SessionChanges>, slot: usize) {
        self.inner.lock_for_read().waiters.watch(session_changes, slot);
    }

    /// Subscribes a consumer's fetch session to the next change of what it can read.
    pub(crate) fn watch_once(&self, session_changes: &Arc<SessionChanges>, slot: usize) {
        self.inner.lock_for_read().waiters.watch_once(session_changes, slot);
    }

    /// Returns a copy of the batches from `offset` on, for coordinators that replay their log. It includes records
    /// above the high watermark, because a new leader commits its existing records before any new ones.
    ///
    /// # Errors
    /// Returns the error code of a failed read.
    pub(crate) fn read_copied(&self, offset: Offset, max_bytes: usize) -> Result<(Bytes, Offset), ErrorCode> {
        let request = ReadRequest {
            offset,
            max_bytes,
            at_least_one: true,
            isolation: Isolation::Replica,
            current_epoch: LeaderEpoch::NONE,
            last_fetched_epoch: LeaderEpoch::NONE,
            leader_only: true,
            follower: None,
        };

        loop {
            let (result, truncations) = self.read_unchecked(&request, false)?;
            let Some(slice) = result.records else { return Ok((Bytes::new(), offset)) };
            let copy = self.read_verified(&slice);

            let mut inner = self.inner.lock_for_read();
            if inner.log.cuts() == truncations {
                let copy = copy.map_err(|error| self.on_read_error_locked(&mut inner, &error))?;
                let next = last_entry(&copy).map_or(offset, |entry| entry.last_offset.next());
                return Ok((copy.into(), next));
            }
        }
    }

    /// Returns a copy of the valid batches at the start of a range. The result does not count if the log was truncated in
    /// the meantime.
    pub(super) fn read_verified(&self, slice: &FileSlice) -> Result<Vec<u8>, LogError> {
        let dir = self.log_dir().join(self.name.to_string());
        let mut bytes = vec![0; slice.verify(&dir)?.len];
        slice.read_exact_at(&mut bytes, 0).map_err(|source| LogError::Io { action: "read", path: dir, source })?;
        Ok(bytes)
    }
}

/// Returns the last complete entry of any magic.
fn last_entry(bytes: &[u8]) -> Option<LogEntry> {
    let entry_at =
        |position: u64| LogEntry::parse(&bytes[position as usize..], position, bytes.len() as u64 - position).ok();
    std::iter::successors(entry_at(0), |entry| entry_at(entry.end())).last()
}

impl Inner {
    /// Returns the epoch and end offset at which the reader's log diverges from this one, if it does (KIP-595).
    fn diverging(&self, request: &ReadRequest) -> Result<Option<(LeaderEpoch, Offset)>, ErrorCode> {
        if request.last_fetched_epoch == LeaderEpoch::NONE {
            return Ok(None);
        }

        let (epoch, epoch_end) = self.log.end_offset_for_epoch(request.last_fetched_epoch);
        if epoch == LeaderEpoch::NONE {
            return Err(ErrorCode::OffsetOutOfRange);
        }

        let has_diverged = epoch < request.last_fetched_epoch || epoch_end < request.offset;
        Ok(if has_diverged { Some((epoch, epoch_end)) } else { None })
    }
}
