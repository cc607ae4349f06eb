//! The store as openraft asks for it.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds, RangeInclusive};
use std::sync::Arc;

use futures_util::{Stream, TryStreamExt as _, future, stream};
use openraft::OptionalSend;
use openraft::entry::RaftEntry as _;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use tokio::sync::oneshot;

use super::{Job, LogStore, READ_BYTES, ROOM_PAUSE, Reader, STREAM_BYTES, io_error};
use crate::runtime::quorum::types::{Entry, LogId, Types, Vote, log_id, offset_of};
use logbus_log::LogError;
use logbus_log::storage::checkpoints_in;
use logbus_model::{LeaderEpoch, Offset, TimestampMs};

fn bounds(range: &impl RangeBounds<u64>) -> (Offset, Offset) {
    let offset = |n: u64| Offset(i64::try_from(n).unwrap_or(i64::MAX));
    let from = match range.start_bound() {
        Bound::Included(n) => offset(*n),
        Bound::Excluded(n) => offset(n.saturating_add(1)),
        Bound::Unbounded => Offset::ZERO,
    };
    let to = match range.end_bound() {
        Bound::Included(n) => offset(n.saturating_add(1)),
        Bound::Excluded(n) => offset(*n),
        Bound::Unbounded => Offset(i64::MAX),
    };
    (from, to)
}

impl RaftLogReader<Types> for Reader {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, io::Error> {
        let (from, to) = bounds(&range);
        self.shared.inner.lock().read(from, to, usize::MAX)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, io::Error> {
        let (from, to) = bounds(&(start..end));
        self.shared.inner.lock().read(from, to, READ_BYTES)
    }

    async fn entries_stream<RB>(&mut self, range: RB) -> impl Stream<Item = io::Result<Entry>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        // In pieces: a whole command, or a whole log at start, in memory at once would leave the heap at that size.
        let (from, to) = bounds(&range);
        let shared = Arc::clone(&self.shared);
        stream::try_unfold((from, to), move |(from, to)| {
            let piece = shared.inner.lock().read(from, to, STREAM_BYTES);
            future::ready(piece.map(|piece| {
                let next = piece.last().map(|entry| offset_of(&entry.log_id).next())?;
                Some((stream::iter(piece.into_iter().map(Ok)), (next, to)))
            }))
        })
        .try_flatten()
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.shared.inner.lock().vote.vote())
    }

    async fn get_key_log_ids(&mut self, range: RangeInclusive<LogId>) -> Result<Vec<LogId>, io::Error> {
        // The last id of each leader (`LogIdList::get_key_log_ids`), whatever the trait's own documentation says.
        let inner = self.shared.inner.lock();
        let (first, last) = (*range.start(), *range.end());
        let terms = inner.log.leader_epochs().windows(2);
        let ends = terms.map(|term| log_id(term[0].0, term[1].1 + -1));
        let mut ids: Vec<LogId> = ends.filter(|id| id.index >= first.index && id.index < last.index).collect();
        ids.push(last);
        Ok(ids)
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = Reader;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, io::Error> {
        let inner = self.shared.inner.lock();
        let end = inner.end();
        let last = match inner.tail.back() {
            Some(entry) => Some(entry.log_id()),
            None if end > inner.first() => {
                Some(log_id(inner.log.epoch_at(end + -1).unwrap_or(LeaderEpoch(0)), end + -1))
            }
            None => inner.purged,
        };
        Ok(LogState { last_purged_log_id: inner.purged, last_log_id: last })
    }

    async fn get_log_reader(&mut self) -> Reader {
        Reader { shared: Arc::clone(&self.shared) }
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let (done, wait) = oneshot::channel();
        self.jobs.send(Job::Vote(*vote, done)).map_err(|_| Self::stopped())?;
        wait.await.map_err(|_| Self::stopped())?
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        let mut looks = 0;
        loop {
            let appended = {
                let mut inner = self.shared.inner.lock();
                let leader = inner.vote.vote().map_or(self.shared.node_id, |vote| vote.leader_id.voted_for);
                inner.append(&entries, leader)
            };
            match appended {
                // The engine ends at the first fault, and the node with it. This one passes.
                Err(fault) if fault.kind() == io::ErrorKind::StorageFull => {
                    if !self.shared.spend_reserve(looks, &fault) {
                        looks = looks.saturating_add(1);
                        tokio::time::sleep(ROOM_PAUSE).await;
                    }
                }
                appended => break appended?,
            }
        }
        self.jobs.send(Job::Flush(callback)).map_err(|_| Self::stopped())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        let mut inner = self.shared.inner.lock();
        let leader = inner.vote.vote().map_or(self.shared.node_id, |vote| vote.leader_id.voted_for);
        inner.truncate(last.map_or(Offset::ZERO, |id| offset_of(&id).next()), leader)
    }

    async fn purge(&mut self, id: LogId) -> Result<(), io::Error> {
        let mut inner = self.shared.inner.lock();
        let start = offset_of(&id).next();
        let now = TimestampMs::now();
        if start > inner.end() {
            inner.log.truncate_fully_and_start_at(start, now).map_err(io_error)?;
        } else {
            inner.log.delete_records(start).map_err(io_error)?;
            inner.log.delete_old_segments(start, now).map_err(io_error)?;
            inner.log.purge_retired(now).map_err(io_error)?;
        }
        inner.tail.retain(|entry| offset_of(&entry.log_id) >= start);
        inner.purged = Some(id);
        drop(inner);
        // Older snapshots are needed no longer: the log begins behind the newest.
        for (name, path) in checkpoints_in(&self.shared.dir).map_err(io_error)? {
            if name.end < start {
                std::fs::remove_file(&path)
                    .map_err(|source| LogError::Io { action: "delete", path, source })
                    .map_err(io_error)?;
            }
        }
        Ok(())
    }
}
