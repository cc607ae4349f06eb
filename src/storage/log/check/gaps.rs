//! Decides whether the offsets that no segment has are lost, or were deleted or compacted away.

use std::ops::Range;

use super::problem::{LostOffsets, Problem, ProblemKind, Unverified};
use super::reader::SegmentCheck;
use super::replica::{Replica, SegmentFile};
use crate::files::{
    FileKind, LEADER_EPOCH_FILE, RECOVERY_POINT_CHECKPOINT, REPLICATION_OFFSET_CHECKPOINT, segment_file_name,
};
use crate::markers::Marker;
use logbus_model::{Offset, SortRows as _};

impl Replica {
    /// Returns the missing offsets, and what remains unknown. `checks` are the results for the segments from `first` on.
    pub(super) fn find_gaps(&self, first: usize, checks: &[SegmentCheck]) -> (Vec<Problem>, Vec<Unverified>) {
        let compacted_at = checks.iter().filter_map(|check| check.compacted_at).max();
        let segments = &self.segments[first..first + checks.len()];
        let mut gaps =
            Gaps { replica: self, segments, checks, compacted_at, problems: Vec::new(), unverified: Vec::new() };
        gaps.unverified.extend(compacted_at.map(|_| Unverified::Gaps));
        gaps.problems.extend(self.swaps.iter().map(|(base, path)| {
            let detail = "a compaction was interrupted, and the records in this file were not read";
            Problem {
                lost: LostOffsets::between(*base, None),
                ..Problem::new(ProblemKind::UnfinishedCompaction, path, *base, detail)
            }
        }));
        if first == 0 {
            gaps.check_start();
        }
        (0..checks.len()).for_each(|i| gaps.check_segment(i));
        if first + checks.len() == self.segments.len() {
            gaps.check_end();
        }
        gaps.unverified.sort_rows();
        gaps.unverified.dedup();
        (gaps.problems, gaps.unverified)
    }
}

struct Gaps<'a> {
    replica: &'a Replica,
    segments: &'a [SegmentFile],
    checks: &'a [SegmentCheck],
    /// The last offset at which any batch shows a compaction.
    compacted_at: Option<Offset>,
    problems: Vec<Problem>,
    unverified: Vec<Unverified>,
}

impl Gaps<'_> {
    fn end_of(&self, i: usize) -> Offset {
        self.checks[i].last_offset.map_or(self.segments[i].base, Offset::next)
    }

    /// Reports a gap, except for the part that was deleted by order.
    fn report(&mut self, gap: Range<Offset>, evidence: &str) {
        let Some(lost) = LostOffsets::between(gap.start.max(self.replica.log_start()), Some(gap.end)) else { return };
        let detail = format!("no segment has {lost}{evidence}");
        let problem = Problem::new(ProblemKind::MissingOffsets, &self.replica.dir, lost.first, detail);
        self.problems.push(Problem { lost: Some(lost), ..problem });
    }

    fn check_start(&mut self) {
        let replica = self.replica;
        let Some(first) = replica.segments.first().map(|first| first.base).filter(|base| *base > replica.log_start())
        else {
            return;
        };
        if replica.is_metadata_log() {
            let end_of =
                |path: &std::path::PathBuf| path.file_stem()?.to_str()?.split_once('-')?.0.parse().ok().map(Offset);
            let covered = replica.metadata_snapshots.iter().filter_map(end_of).max().unwrap_or_default();
            return self.report(covered..first, ", and no snapshot replaces them");
        }
        // Retention advances the first leader epoch after it renames a segment, and before it removes that file.
        let is_reliable =
            !(replica.may_be_tiered() || replica.has_retired || replica.has_swap || replica.set_aside.is_some());
        match replica.epochs.as_ref().ok().and_then(|epochs| epochs.first()).filter(|_| is_reliable) {
            Some(&(_, start)) => {
                self.report(
                    start..first,
                    &format!(", which {LEADER_EPOCH_FILE} includes; only a tiered log lacks them"),
                );
            }
            None => self.unverified.push(Unverified::Start),
        }
    }

    fn check_segment(&mut self, i: usize) {
        let check = &self.checks[i];
        if let Some(gap) = check.trailing_gap.clone().filter(|_| !check.ends_in_damage) {
            self.check_gap(gap, ", or the base offset of the batch after them is wrong");
        }
        let Some(next_base) = self.segments[i].next_base.filter(|_| !check.ends_in_damage) else { return };
        let gap = self.end_of(i)..next_base;
        if gap.is_empty() {
            return;
        }
        match self.orphan_index(gap.clone()).filter(|_| !self.replica.has_swap) {
            Some((_, name)) => self.report(gap, &format!(", although {name} exists")),
            None if check.indexed_beyond.is_some() => self.report(gap, ", which the indexes refer to"),
            // A segment cannot reach the next one if the offsets between them exceed its indexes.
            None if next_base - self.segments[i].base > i64::from(i32::MAX) => {
                self.unverified.push(Unverified::Gaps);
            }
            None => self.check_gap(gap, ", and nothing shows that compaction removed them"),
        }
    }

    fn check_gap(&mut self, gap: Range<Offset>, evidence: &str) {
        if self.may_be_compacted(&gap) { self.unverified.push(Unverified::Gaps) } else { self.report(gap, evidence) }
    }

    fn may_be_compacted(&self, gap: &Range<Offset>) -> bool {
        let Replica { checkpoints, markers, has_swap, .. } = self.replica;
        let reaches_gap = |offset: Option<Offset>| offset.is_some_and(|offset| gap.start < offset);
        if *has_swap || reaches_gap(checkpoints.cleaned_to.max(markers.get(Marker::CompactedTo))) {
            return true;
        }
        match checkpoints.cleaned_to {
            // A follower also copies gaps that its own cleaner has not reached.
            Some(cleaned_to) => self.compacted_at.is_some_and(|at| at >= cleaned_to),
            None => self.compacted_at.is_some() || reaches_gap(markers.get(Marker::GapsBelow)),
        }
    }

    /// Returns an index in `offsets` whose segment does not exist.
    fn orphan_index(&self, offsets: Range<Offset>) -> Option<(Offset, String)> {
        let Replica { derived, segments, .. } = self.replica;
        let from = derived.partition_point(|(base, _)| *base < offsets.start);
        let mut files = derived[from..].iter().take_while(|(base, _)| *base < offsets.end);
        let is_orphan = |(base, kind): &&(Offset, FileKind)| {
            *kind != FileKind::Snapshot && segments.binary_search_by_key(base, |segment| segment.base).is_err()
        };
        files.find(is_orphan).map(|(base, kind)| (*base, segment_file_name(*base, *kind)))
    }

    fn check_end(&mut self) {
        let Replica { checkpoints, markers, epochs, .. } = self.replica;
        let last = self.checks.len().checked_sub(1);
        if last.is_some_and(|last| self.checks[last].ends_in_damage) {
            return;
        }
        let epoch_start = |entry: Option<&(_, Offset)>| entry.map(|(_, start)| *start);
        let epochs = epochs.as_deref().unwrap_or_default();
        let end = last.map_or_else(|| epoch_start(epochs.first()).unwrap_or_default(), |last| self.end_of(last));
        let snapshot = self.replica.snapshot_offsets().next_back();
        let indexed = last.and_then(|last| self.checks[last].indexed_beyond).filter(|_| !self.replica.was_closed());
        let claims = [
            (indexed.map(Offset::next), "an index".to_owned()),
            (epoch_start(epochs.last()), LEADER_EPOCH_FILE.to_owned()),
            (snapshot, segment_file_name(snapshot.unwrap_or_default(), FileKind::Snapshot)),
            (markers.get(Marker::CommittedTo), "the broker's marker".to_owned()),
            (checkpoints.recovery_point, RECOVERY_POINT_CHECKPOINT.to_owned()),
            (checkpoints.high_watermark, REPLICATION_OFFSET_CHECKPOINT.to_owned()),
        ];
        let claims = claims.into_iter().filter_map(|(offset, file)| Some((offset?, file)));
        let claim = claims.chain(self.orphan_index(end..Offset(i64::MAX))).max_by_key(|(offset, _)| *offset);
        let limit = markers.get(Marker::TruncatingTo).unwrap_or(Offset(i64::MAX));
        let is_changing = last.is_some_and(|last| self.checks[last].has_changed);
        // A log without segments and leader epochs has never had a record of its own.
        let had_records = last.is_some() || !epochs.is_empty() || snapshot.is_some();
        // The report of a loss outlives the segments that were set aside with it.
        let has_expired = last.is_none() && self.replica.set_aside.is_some();
        match claim.filter(|(offset, _)| end < limit.min(*offset) && had_records && !has_expired && !is_changing) {
            Some((offset, file)) => self.report(end..limit.min(offset), &format!(", which {file} includes")),
            None if !self.replica.was_closed() && last.is_some() => self.unverified.push(Unverified::End),
            None => {}
        }
    }
}
