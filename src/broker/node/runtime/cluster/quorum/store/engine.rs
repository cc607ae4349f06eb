//! openraft's storage traits, implemented for the log store.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds, RangeInclusive};
use std::sync::Arc;

use futures_util::{Stream, TryStreamExt as _, stream};
use openraft::OptionalSend;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use tokio::sync::oneshot;

use super::{Job, LogStore, READ_BYTES, Reader, STREAM_BYTES, track_membership};
use crate::runtime::cluster::quorum::entries::to_batches;
use crate::runtime::cluster::quorum::types::{Entry, LogId, Types, Vote, log_id, offset_of};
use logbus_model::{Offset, TimestampMs};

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
        self.shared.read(from, to, None).await
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, io::Error> {
        let (from, to) = bounds(&(start..end));
        self.shared.read(from, to, Some(READ_BYTES)).await
    }

    async fn entries_stream<RB>(&mut self, range: RB) -> impl Stream<Item = io::Result<Entry>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        // Stream in chunks. Holding a whole command, or the whole log at startup, would leave the heap at that size.
        let (from, to) = bounds(&range);
        let shared = Arc::clone(&self.shared);
        let chunks = stream::try_unfold(from, move |from| {
            let shared = Arc::clone(&shared);
            async move {
                let chunk = shared.read(from, to, Some(STREAM_BYTES)).await?;
                let next = chunk.last().map(|entry| offset_of(&entry.log_id).next());
                io::Result::Ok(next.map(|next| (stream::iter(chunk.into_iter().map(Ok)), next)))
            }
        });
        Box::pin(chunks.try_flatten())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.shared.tail.lock().vote)
    }

    async fn get_key_log_ids(&mut self, range: RangeInclusive<LogId>) -> Result<Vec<LogId>, io::Error> {
        // Returns the last id of each leader (`LogIdList::get_key_log_ids`), despite what the trait's documentation
        // says.
        let inner = self.shared.inner.lock();
        let first = *range.start();
        let last = *range.end();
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
        let (purged, end) = {
            let tail = self.shared.tail.lock();
            (tail.purged, tail.end)
        };
        let last = self.shared.read(end + -1, end, None).await?.pop().map(|entry| entry.log_id);
        Ok(LogState { last_purged_log_id: purged, last_log_id: last.or(purged) })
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
        for entry in &entries {
            track_membership(&mut self.members, entry);
        }
        let leader = self.shared.tail.lock().vote.map_or(self.shared.node_id, |vote| vote.leader_id.voted_for);
        let batches = to_batches(&entries, leader, &self.members, TimestampMs::now())?;
        self.shared.tail.lock().append(entries);
        self.jobs.send(Job::Append(batches, callback)).map_err(|_| Self::stopped())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        let from = last.map_or(Offset::ZERO, |id| offset_of(&id).next());
        let (done, wait) = oneshot::channel();
        self.jobs.send(Job::Truncate(from, done)).map_err(|_| Self::stopped())?;
        wait.await.map_err(|_| Self::stopped())??;
        self.shared.tail.lock().truncate(from);
        Ok(())
    }

    async fn purge(&mut self, id: LogId) -> Result<(), io::Error> {
        self.shared.tail.lock().purge(id);
        self.jobs.send(Job::Purge(id)).map_err(|_| Self::stopped())
    }
}
