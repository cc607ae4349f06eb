//! Continues a tiered partition whose leader has fewer records than the bucket.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::plan::LocalLog;
use crate::remote_log::RemoteLog;
use crate::segment::RemoteSegment;
use logbus_model::{LeaderEpoch, Offset};

/// The log with which a new leader continues after the bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resumption {
    /// The log start offset.
    pub start: Offset,
    /// The next offset. One offset stays unused after the last copy, so that there is a [`LostRange`] in which to abort open
    /// transactions.
    pub end: Offset,
    /// The leader epochs. The unused offset is in the new leader's, so that a follower with a record there truncates it.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    /// The local records that the bucket has too. Earlier ones have expired, and later ones must be set aside.
    pub copied: Range<Offset>,
}

/// The lost offsets between the remote part and the new local log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostRange {
    /// The offsets. One segment can span them.
    pub offsets: Range<Offset>,
    /// The segment before them.
    pub previous: RemoteSegment,
}

impl RemoteLog {
    /// Returns how the new leader of `epoch` continues, if the bucket is the more complete copy: it has later offsets, and
    /// its last leader epoch is not older than that of the local log (as for replicas in KIP-966).
    pub fn resumption(&self, local: &LocalLog, epoch: LeaderEpoch) -> Option<Resumption> {
        let history = local.history();
        let local_epoch = history.epoch_at(history.end + -1).unwrap_or(LeaderEpoch::NONE);
        let last = self.last_copy().map(|segment| (segment.last_epoch(), segment.end));
        let (remote_epoch, remote_end) = last.unwrap_or((LeaderEpoch::NONE, self.deleted_end()));
        if remote_end <= history.end || remote_epoch < local_epoch {
            return None;
        }
        let remote_start = self.finished_after(Offset::ZERO).next().map_or(remote_end, |first| first.start);
        let from = local.local_start().max(remote_start.min(self.deleted_end()));
        Some(Resumption {
            start: local.start.max(remote_start),
            end: if last.is_some() { remote_end.next() } else { remote_end },
            epochs: self.epochs_with(epoch, remote_end),
            copied: from..self.copied_end(history, from),
        })
    }

    /// Returns the finished copy after which a [`Resumption`] continues.
    pub fn last_copy(&self) -> Option<&RemoteSegment> {
        self.finished_after(Offset::ZERO).max_by_key(|segment| (segment.last_epoch(), segment.end))
    }

    /// Returns the leader epochs of the finished copies, followed by `epoch` from `offset` on. A later epoch replaces
    /// the offsets of earlier ones.
    fn epochs_with(&self, epoch: LeaderEpoch, offset: Offset) -> Vec<(LeaderEpoch, Offset)> {
        let mut starts: BTreeMap<LeaderEpoch, Offset> = BTreeMap::new();
        for &(earlier, start) in self.finished_after(Offset::ZERO).flat_map(|segment| &segment.epochs) {
            starts.entry(earlier).and_modify(|first| *first = start.min(*first)).or_insert(start);
        }
        let mut epochs = vec![(epoch, offset)];
        let mut next_start = offset;
        for (&earlier, &start) in starts.range(..epoch).rev() {
            if start < next_start {
                epochs.push((earlier, start));
                next_start = start;
            }
        }
        epochs.reverse();
        epochs
    }

    /// Returns the offsets between the last copy and `resumed_at`, where the log was restarted. Without any copy there
    /// is no gap, because the log then starts on disk.
    pub fn gap_below(&self, local: &LocalLog, resumed_at: Offset) -> Option<LostRange> {
        // A crash may have kept the log from being restarted.
        if resumed_at > local.local_start() {
            return None;
        }
        let last = self.pieces(local.history(), local.start).take_while(|piece| piece.from < resumed_at).last()?;
        // Offsets within a segment have 32 bits.
        let offsets = last.to..resumed_at.min(last.to + i64::from(i32::MAX));
        (!offsets.is_empty()).then(|| LostRange { offsets, previous: last.segment.clone() })
    }
}
