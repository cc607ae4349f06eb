//! The finished copies whose objects a broker has not found in its bucket. They do not count as copies, so their records
//! stay on disk and are uploaded again.

use std::ops::Range;

use crate::remote_log::{History, Piece, RemoteLog, pieces_of};
use crate::segment::{RemoteSegment, SegmentState};
use logbus_model::{BrokerId, Offset, Uuid};

impl RemoteLog {
    /// Records whether a finished copy lacks an object. Returns whether that is new.
    pub(crate) fn set_missing(&mut self, id: Uuid, is_missing: bool) -> bool {
        if !is_missing {
            return self.missing.remove(&id);
        }
        self.get(id).is_some_and(|segment| segment.state == SegmentState::CopyFinished) && self.missing.insert(id)
    }

    /// Returns whether a finished copy lacked an object when it was last checked.
    pub fn is_missing(&self, id: Uuid) -> bool {
        self.missing.contains(&id)
    }

    /// Returns the finished copies with offsets in `range` that are not known to be missing.
    fn intact_in(&self, range: Range<Offset>) -> impl Iterator<Item = &RemoteSegment> {
        let copies = self.finished_after(range.start).take_while(move |segment| segment.start < range.end);
        copies.filter(|segment| !self.is_missing(segment.id))
    }

    /// Returns the piece from which to read `offset`. That is a missing copy only if there is no other, because its
    /// objects may have been restored.
    pub fn piece_at<'a>(&'a self, history: History<'a>, offset: Offset) -> Option<Piece<'a>> {
        let intact = pieces_of(self.intact_in(offset..offset.next()), history, offset).next();
        intact.or_else(|| self.contiguous(history, offset).next())
    }

    /// Returns the ranges of a log, from `from` on, of which every copy is missing.
    pub fn missing_offsets(&self, history: History<'_>, from: Offset) -> Vec<Range<Offset>> {
        let mut ranges: Vec<Range<Offset>> = Vec::new();
        if self.missing.is_empty() {
            return ranges;
        }
        let mut intact = pieces_of(self.intact_in(from..Offset(i64::MAX)), history, from).peekable();
        for piece in self.pieces(history, from) {
            let mut cursor = piece.from;
            while cursor < piece.to {
                while intact.next_if(|other| other.to <= cursor).is_some() {}
                let next = intact.peek();
                if let Some(other) = next.filter(|other| other.from <= cursor) {
                    cursor = other.to;
                    continue;
                }
                let end = next.map_or(piece.to, |other| other.from.min(piece.to));
                match ranges.last_mut().filter(|last| last.end == cursor) {
                    Some(last) => last.end = end,
                    None => ranges.push(cursor..end),
                }
                cursor = end;
            }
        }
        ranges
    }

    /// Returns the missing copies that `broker` may delete, because other copies have their records from `from` on.
    ///
    /// Another broker's copy stays unless a later one has replaced it. That broker may have the wrong bucket, and would
    /// then upload the records again and again.
    pub fn replaced(&self, history: History<'_>, from: Offset, broker: BrokerId) -> Vec<Uuid> {
        let missing_offsets = self.missing_offsets(history, from);
        let is_replaced = |segment: &&RemoteSegment| {
            let offsets = segment.start..segment.end;
            segment.end > from
                && segment.valid_end(history) == Some(segment.end)
                && !overlaps(&missing_offsets, &offsets)
                && (segment.broker == broker || self.intact_in(offsets).any(|other| other.changed > segment.changed))
        };
        self.missing.iter().filter_map(|id| self.get(*id)).filter(is_replaced).map(|segment| segment.id).collect()
    }
}

/// Returns whether any of the ascending `ranges` has one of the `offsets`.
pub(crate) fn overlaps(ranges: &[Range<Offset>], offsets: &Range<Offset>) -> bool {
    let first = ranges.partition_point(|range| range.end <= offsets.start);
    ranges.get(first).is_some_and(|range| range.start < offsets.end)
}
