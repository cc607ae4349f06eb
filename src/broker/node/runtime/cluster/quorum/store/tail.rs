//! The newest entries of the log, including those that the writer thread has not written yet.

use std::collections::VecDeque;

use super::MAX_TAIL_ENTRIES;
use crate::runtime::cluster::quorum::types::{Entry, LogId, Vote, offset_of};
use logbus_model::Offset;

/// The log as openraft sees it. Its lock is never held during I/O.
#[derive(Debug)]
pub(super) struct Tail {
    pub(super) entries: VecDeque<Entry>,
    /// The offset after the last entry.
    pub(super) end: Offset,
    /// The last entry that the latest snapshot replaced.
    pub(super) purged: Option<LogId>,
    /// The last saved vote.
    pub(super) vote: Option<Vote>,
}

impl Tail {
    /// Returns the log start offset.
    pub(super) fn log_start(&self) -> Offset {
        self.purged.as_ref().map_or(Offset::ZERO, |id| offset_of(id).next())
    }

    /// Returns the first offset that is in memory.
    pub(super) fn first_cached(&self) -> Offset {
        self.entries.front().map_or(self.end, |entry| offset_of(&entry.log_id))
    }

    /// Returns the cached entries in `from..to`.
    pub(super) fn range(&self, from: Offset, to: Offset) -> impl Iterator<Item = &Entry> {
        let at = self.entries.partition_point(|entry| offset_of(&entry.log_id) < from);
        self.entries.range(at..).take_while(move |entry| offset_of(&entry.log_id) < to)
    }

    /// Returns the id of the entry before `offset`, if it is known without a disk read.
    pub(super) fn id_before(&self, offset: Offset) -> Option<LogId> {
        let cached = self.range(offset + -1, offset).next().map(|entry| entry.log_id);
        cached.or(self.purged.filter(|_| offset == self.log_start()))
    }

    pub(super) fn append(&mut self, entries: Vec<Entry>) {
        self.end = entries.last().map_or(self.end, |entry| offset_of(&entry.log_id).next());
        self.entries.extend(entries);
    }

    /// Evicts old entries once the log is written up to `end`.
    pub(super) fn on_written(&mut self, end: Offset) {
        let evictable = self.entries.partition_point(|entry| offset_of(&entry.log_id) < end);
        let surplus = self.entries.len().saturating_sub(MAX_TAIL_ENTRIES);
        self.entries.drain(..surplus.min(evictable));
        // A command with many records may have grown the buffer.
        self.entries.shrink_to(2 * MAX_TAIL_ENTRIES);
    }

    pub(super) fn truncate(&mut self, from: Offset) {
        self.entries.retain(|entry| offset_of(&entry.log_id) < from);
        self.end = self.end.min(from);
    }

    pub(super) fn purge(&mut self, id: LogId) {
        let start = offset_of(&id).next();
        self.entries.retain(|entry| offset_of(&entry.log_id) >= start);
        self.end = self.end.max(start);
        self.purged = Some(id);
    }
}
