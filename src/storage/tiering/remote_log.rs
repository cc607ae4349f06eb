//! The remote segments of one partition, and which of them continue a replica's log.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;

use crate::segment::{RemoteSegment, SegmentState};
use logbus_model::{BrokerId, LeaderEpoch, Offset, SortRows as _, TimestampMs, Uuid};

/// The leader epochs of a replica's whole log.
#[derive(Clone, Copy, Debug)]
pub struct History<'a> {
    /// Each epoch with its first offset, in ascending order.
    pub epochs: &'a [(LeaderEpoch, Offset)],
    /// The log end offset.
    pub end: Offset,
}

impl History<'_> {
    /// Returns the offsets of an epoch.
    pub(crate) fn range_of(&self, epoch: LeaderEpoch) -> Option<Range<Offset>> {
        let at = self.epochs.binary_search_by_key(&epoch, |(epoch, _)| *epoch).ok()?;
        Some(self.epochs[at].1..self.epochs.get(at + 1).map_or(self.end, |(_, next)| *next))
    }

    /// Returns the epoch in which the record at `offset` was written.
    pub fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        let after = self.epochs.partition_point(|(_, start)| *start <= offset);
        after.checked_sub(1).map(|at| self.epochs[at].0)
    }

    /// Returns the epochs of the records in `range`, with the first one starting no earlier than the range.
    pub fn within(&self, range: Range<Offset>) -> Vec<(LeaderEpoch, Offset)> {
        let first = self.epochs.partition_point(|(_, start)| *start <= range.start).saturating_sub(1);
        let epochs = self.epochs[first..].iter().take_while(|(_, start)| *start < range.end);
        epochs.map(|&(epoch, start)| (epoch, start.max(range.start))).collect()
    }
}

/// The offsets of a log that one finished copy provides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Piece<'a> {
    /// The segment.
    pub segment: &'a RemoteSegment,
    /// The first offset. It is above the segment's if the copies of two leaders overlap.
    pub from: Offset,
    /// The offset after the last. The segment's records from here on are not part of the log.
    pub to: Offset,
}

/// The segments of a partition that are in the bucket, or may be.
#[derive(Clone, Debug, Default)]
pub struct RemoteLog {
    segments: BTreeMap<(Offset, Uuid), RemoteSegment>,
    starts: BTreeMap<Uuid, Offset>,
    /// The most offsets that any segment had. It limits the search for segments that contain an offset.
    max_span: i64,
    /// The highest end of a finished copy that was deleted.
    deleted_end: Offset,
    /// The finished copies that lack an object in this broker's bucket. No record or snapshot stores this.
    pub(crate) missing: BTreeSet<Uuid>,
}

impl PartialEq for RemoteLog {
    fn eq(&self, other: &RemoteLog) -> bool {
        (&self.segments, self.deleted_end) == (&other.segments, other.deleted_end)
    }
}

impl Eq for RemoteLog {}

impl RemoteLog {
    /// Creates a log without segments.
    pub(crate) const fn new() -> RemoteLog {
        RemoteLog {
            segments: BTreeMap::new(),
            starts: BTreeMap::new(),
            max_span: 0,
            deleted_end: Offset::ZERO,
            missing: BTreeSet::new(),
        }
    }

    pub(crate) fn add(&mut self, segment: RemoteSegment) {
        if segment.state == SegmentState::DeleteFinished {
            self.deleted_end = self.deleted_end.max(segment.end);
        } else if !self.starts.contains_key(&segment.id) {
            self.max_span = self.max_span.max(segment.end - segment.start);
            self.starts.insert(segment.id, segment.start);
            self.segments.insert((segment.start, segment.id), segment);
        }
    }

    pub(crate) fn update(
        &mut self,
        id: Uuid,
        state: SegmentState,
        custom: Option<Bytes>,
        broker: BrokerId,
        time: TimestampMs,
    ) {
        let Some(key) = self.starts.get(&id).map(|start| (*start, id)) else { return };
        if let Some(segment) = self.segments.get(&key).filter(|segment| segment.state == SegmentState::CopyFinished)
            && state > SegmentState::CopyFinished
        {
            self.deleted_end = self.deleted_end.max(segment.end);
            self.missing.remove(&id);
        }
        if state == SegmentState::DeleteFinished {
            self.starts.remove(&id);
            self.segments.remove(&key);
        } else if let Some(segment) = self.segments.get_mut(&key).filter(|segment| segment.state < state) {
            (segment.state, segment.custom, segment.broker, segment.changed) = (state, custom, broker, time);
        }
    }

    /// Returns whether there are no segments in any state.
    pub fn is_empty(&self) -> bool {
        self.segments.is_empty()
    }

    /// Returns an offset that a leader's log start offset has reached, because it deleted the copy that ended there.
    pub const fn deleted_end(&self) -> Offset {
        self.deleted_end
    }

    /// Returns a segment by its ID.
    pub fn get(&self, id: Uuid) -> Option<&RemoteSegment> {
        self.segments.get(&(*self.starts.get(&id)?, id))
    }

    /// Returns all segments, by base offset.
    pub fn segments(&self) -> impl Iterator<Item = &RemoteSegment> {
        self.segments.values()
    }

    /// Returns the finished copies that end after `offset`, by base offset.
    pub fn finished_after(&self, offset: Offset) -> impl Iterator<Item = &RemoteSegment> {
        let lowest = (Offset(offset.0.saturating_sub(self.max_span)), Uuid::ZERO);
        let segments = self.segments.range(lowest..).map(|(_, segment)| segment);
        segments.filter(move |segment| segment.state == SegmentState::CopyFinished && segment.end > offset)
    }

    /// Returns the total size of the finished copies.
    pub fn size(&self) -> u64 {
        self.finished_after(Offset::ZERO).map(|segment| segment.size).sum()
    }

    /// Returns the pieces that make up a log from `from` on, without overlap. A piece that does not start where the
    /// previous one ended follows a hole, which a reader must report.
    pub fn pieces<'a>(&'a self, history: History<'a>, from: Offset) -> impl Iterator<Item = Piece<'a>> {
        pieces_of(self.finished_after(from), history, from)
    }

    /// Returns the pieces from `from` up to the first hole.
    pub fn contiguous<'a>(&'a self, history: History<'a>, from: Offset) -> impl Iterator<Item = Piece<'a>> {
        let mut cursor = from;
        self.pieces(history, from).take_while(move |piece| std::mem::replace(&mut cursor, piece.to) == piece.from)
    }

    /// Returns the first offset from `local_start` on that has no finished copy.
    pub fn copied_end(&self, history: History<'_>, local_start: Offset) -> Offset {
        self.contiguous(history, local_start).last().map_or(local_start, |piece| piece.to)
    }

    /// Returns the same as [`copied_end`](Self::copied_end), but ignores a last segment that has a diverged tail.
    pub(crate) fn whole_end(&self, history: History<'_>, local_start: Offset) -> Offset {
        let copied_end = self.copied_end(history, local_start);
        let ends = self.whole_ends(history, local_start);
        ends.filter(|end| *end <= copied_end).max().unwrap_or(local_start)
    }

    /// Returns whether a follower of this log can start after a remote segment. An unclean election can leave none,
    /// and the leader must then serve followers from the bucket instead of returning OFFSET_MOVED_TO_TIERED_STORAGE.
    pub fn has_follower_start(&self, history: History<'_>, local_start: Offset) -> bool {
        self.whole_ends(history, local_start).next().is_some()
    }

    /// Returns the ends, from `from` on, of the finished copies that have no diverged tail.
    fn whole_ends<'a>(&'a self, history: History<'a>, from: Offset) -> impl Iterator<Item = Offset> {
        self.finished_after(from + -1).filter_map(move |s| s.valid_end(history).filter(|to| *to == s.end))
    }

    /// Returns the segments after which a follower can start its log, best first. It must check each against the
    /// leader's epochs. `target` is the leader's first local offset, or its first offset without a copy.
    pub fn follower_starts(&self, leader_local_start: Offset, target: Offset) -> Vec<&RemoteSegment> {
        let mut segments: Vec<_> = self.finished_after(leader_local_start + -1).collect();
        segments.sort_rows_by_key(|segment| (segment.end < target, (segment.end - target).abs()));
        segments
    }
}

/// Joins finished copies, which are sorted by base offset, to the pieces of a log.
pub(crate) fn pieces_of<'a>(
    copies: impl Iterator<Item = &'a RemoteSegment>,
    history: History<'a>,
    from: Offset,
) -> impl Iterator<Item = Piece<'a>> {
    let valid = move |segment: &'a RemoteSegment| Some((segment, segment.valid_end(history)?));
    let mut candidates = copies.filter_map(valid).peekable();
    let mut cursor = from;
    std::iter::from_fn(move || {
        let (mut segment, mut to) = candidates.find(|(_, to)| *to > cursor)?;
        let from = cursor.max(segment.start);
        while let Some((other, other_to)) = candidates.next_if(|(other, _)| other.start <= from) {
            // A segment without a diverged tail wins a tie, because followers can start after it.
            if (other_to, other_to == other.end) > (to, to == segment.end) {
                (segment, to) = (other, other_to);
            }
        }
        cursor = to;
        Some(Piece { segment, from, to })
    })
}
