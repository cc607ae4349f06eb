//! Checks all files of a replica in one pass over its batches.

use std::collections::BTreeSet;
use std::iter::Peekable;
use std::ops::Range;

use super::indexes::{IndexCheck, IndexFile};
use super::problem::{LostOffsets, Problem, ProblemKind, Unverified};
use super::reader::{Halt, Item, SegmentCheck, ValidBatch, Visitor, read_segment};
use super::replica::{Replica, SegmentFile};
use super::state_files::{EpochCheck, check_metadata_snapshot, ended_in, read_snapshot};
use super::transactions::TxnIndexCheck;
use crate::abort_check::OpenTransactions;
use crate::append::read_marker;
use crate::files::{FileKind, PARTITION_METADATA_FILE, read_partition_metadata, segment_file_name};
use crate::txn_index::AbortedTxn;
use crate::validity::Bounds;
use logbus_model::{Offset, ProducerId, SortRows as _, Uuid};

/// The result of checking a replica.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// One result for each segment that was read.
    pub segments: Vec<SegmentCheck>,
    /// All damage, by offset. It includes that of `segments`.
    pub problems: Vec<Problem>,
    /// What could not be verified.
    pub unverified: BTreeSet<Unverified>,
    /// The gaps between segments across which a transaction is open, and no snapshot confirms that.
    pub doubtful_gaps: Vec<Offset>,
    /// The topic ID in `partition.metadata`.
    pub topic_id: Option<Uuid>,
    /// Whether the transactions that were open at the first segment are known.
    pub(crate) knows_first_transactions: bool,
}

/// Follows a check.
pub trait Observer {
    /// Receives each valid batch, and the index of its segment.
    fn on_batch(&mut self, segment: usize, batch: &ValidBatch);

    /// Receives each aborted transaction, as the batches show it.
    fn on_abort(&mut self, _txn: AbortedTxn) {}

    /// Receives the end of a segment, and the number of entries in its offset, time and transaction index, if they exist.
    fn on_segment_end(&mut self, _segment: usize, _entries: [Option<usize>; 3]) {}
}

impl<F: FnMut(usize, &ValidBatch)> Observer for F {
    fn on_batch(&mut self, segment: usize, batch: &ValidBatch) {
        self(segment, batch);
    }
}

impl Replica {
    /// Passes every batch of a segment to `visit`. The results are the input of [`Replica::find_missing`].
    pub fn read(&self, index: usize, visit: Visitor<'_>) -> SegmentCheck {
        let segment = &self.segments[index];
        let mut indexes = IndexCheck::open(segment);
        let read = read_segment(segment, true, &mut |item| {
            if let Item::Batch(batch, _) = item {
                indexes.on_batch(batch);
            }
            visit(item)
        });
        let check = read.unwrap_or_else(|error| SegmentCheck::unreadable(segment, &error));
        SegmentCheck { indexed_beyond: indexes.indexed_beyond(&offsets_after(segment, &check)), ..check }
    }

    /// Returns the missing offsets, and the starts of the gaps that may hide a transaction's marker. `checks` are the
    /// results of [`Replica::read`] for the segments from `first` on. If they leave a doubt, it checks the whole log.
    pub fn find_missing(&self, first: usize, checks: &[SegmentCheck]) -> (Vec<Problem>, Vec<Offset>) {
        let (missing, unverified) = self.find_gaps(first, checks);
        let may_lack_marker =
            unverified.contains(&Unverified::Gaps) && checks.iter().any(|check| check.has_transactions);
        // Other segments may show that the log is compacted.
        let needs_others = checks.len() < self.segments.len() && !missing.is_empty();
        if !may_lack_marker && !needs_others {
            return (missing, Vec::new());
        }
        let mut report = self.check_segments(0..self.segments.len(), &mut |_, _: &ValidBatch| {});
        let start = self.segments.get(first).filter(|_| first > 0).map(|segment| segment.base);
        let end = self.segments.get(first + checks.len()).map(|segment| segment.base);
        let is_selected = |lost: LostOffsets| {
            lost.last.is_none_or(|last| Some(last) >= start) && end.is_none_or(|end| lost.first < end)
        };
        report
            .problems
            .retain(|problem| matches!(problem.kind, ProblemKind::MissingOffsets | ProblemKind::UnfinishedCompaction));
        report.problems.retain(|problem| problem.lost.is_some_and(is_selected));
        (report.problems, report.doubtful_gaps)
    }

    /// Checks every file.
    pub fn check(&self, observer: &mut dyn Observer) -> Report {
        let mut report = self.check_segments(0..self.segments.len(), observer);
        match read_partition_metadata(&self.dir) {
            Ok(id) => report.topic_id = id,
            Err(error) => {
                let path = self.dir.join(PARTITION_METADATA_FILE);
                report.problems.push(Problem::from_error(ProblemKind::BadFile, &path, Offset::ZERO, &error));
            }
        }
        report.problems.extend(self.metadata_snapshots.iter().flat_map(|path| check_metadata_snapshot(path)));
        report
    }

    /// Checks the segments with these indexes, and their files. Only all of them together show missing offsets.
    pub fn check_segments(&self, range: Range<usize>, observer: &mut dyn Observer) -> Report {
        let segments = &self.segments[range.clone()];
        let first = segments.first().map(|first| first.base);
        let end = segments.last().and_then(|last| last.next_base);
        let in_range = |offset: &Offset| Some(*offset) >= first && end.is_none_or(|end| *offset <= end);
        let mut pass = Pass {
            replica: self,
            observer,
            open: OpenTransactions::default(),
            inherited: Vec::new(),
            gaps: Vec::new(),
            next: first.unwrap_or_default(),
            has_indexes: self.derived.iter().any(|(_, kind)| *kind != FileKind::Snapshot),
            snapshots: self.snapshot_offsets().filter(in_range).collect::<Vec<_>>().into_iter().peekable(),
            epochs: EpochCheck::new(self),
            index_problems: Vec::new(),
            report: Report { knows_first_transactions: first <= Some(Offset::ZERO), ..Report::default() },
        };
        pass.inherit_transactions();
        range.clone().for_each(|index| pass.check_segment(index));
        pass.open = OpenTransactions::default();
        pass.check_snapshots_to(Offset(i64::MAX));
        pass.finish(segments, range.len() == self.segments.len())
    }
}

struct Pass<'a> {
    replica: &'a Replica,
    observer: &'a mut dyn Observer,
    open: OpenTransactions,
    /// The producers whose transaction is open only according to the first snapshot.
    inherited: Vec<ProducerId>,
    next: Offset,
    /// The gaps between segments since the oldest open transaction began.
    gaps: Vec<Range<Offset>>,
    has_indexes: bool,
    snapshots: Peekable<std::vec::IntoIter<Offset>>,
    epochs: EpochCheck<'a>,
    index_problems: Vec<Problem>,
    report: Report,
}

impl Pass<'_> {
    /// Opens the transactions that began before the first segment.
    fn inherit_transactions(&mut self) {
        let Some(offset) = self.snapshots.next_if_eq(&self.next) else { return };
        match read_snapshot(&self.replica.dir.join(segment_file_name(offset, FileKind::Snapshot)), offset) {
            Ok(None) => {}
            Ok(Some(entries)) => {
                self.report.knows_first_transactions = true;
                for entry in entries.iter().filter(|entry| entry.txn_first_offset >= Offset::ZERO) {
                    self.open.begin(entry.producer_id, entry.txn_first_offset);
                    self.inherited.push(entry.producer_id);
                }
            }
            Err(problem) => self.report.problems.push(problem),
        }
    }

    fn check_snapshots_to(&mut self, offset: Offset) {
        while let Some(offset) = self.snapshots.next_if(|snapshot| *snapshot <= offset) {
            let name = segment_file_name(offset, FileKind::Snapshot);
            let path = self.replica.dir.join(&name);
            let read = read_snapshot(&path, offset).unwrap_or_else(|problem| {
                self.report.problems.push(problem);
                None
            });
            let Some(entries) = read else { continue };
            let Some(first) = ended_in(&entries, &self.open) else {
                let oldest_open = self.open.iter().next().map(|(first, _)| first);
                self.report.doubtful_gaps.retain(|gap| oldest_open.is_none_or(|first| *gap <= first) || *gap > offset);
                continue;
            };
            match self.gaps.iter().find(|gap| first < gap.start && gap.start < offset).cloned() {
                Some(gap) => self.report_lost_marker(gap, first, &name),
                None => {
                    let detail = format!("it lacks the transaction at offset {first}");
                    self.report.problems.push(Problem::new(ProblemKind::WrongSnapshot, &path, offset, detail));
                }
            }
        }
    }

    /// Reports a gap in which `witness` shows a transaction to have ended. Compaction never removes only its marker.
    fn report_lost_marker(&mut self, gap: Range<Offset>, first: Offset, witness: &str) {
        let detail = format!(
            "the marker of the transaction at offset {first} is missing, although {witness} shows that it ended"
        );
        let problem = Problem::new(ProblemKind::MissingOffsets, &self.replica.dir, gap.start, detail);
        let end = self.gaps.last().map_or(gap.end, |last| last.end);
        self.report.problems.push(Problem { lost: LostOffsets::between(gap.start, Some(end)), ..problem });
        self.open = OpenTransactions::default();
    }

    /// Notes a gap before the first batch of a segment.
    fn on_gap(&mut self, gap: Range<Offset>) {
        let Some((oldest_open, _)) = self.open.iter().next() else { return self.gaps.clear() };
        self.gaps.retain(|gap| gap.start > oldest_open);
        self.report.doubtful_gaps.push(gap.start);
        self.gaps.push(gap);
    }

    fn check_segment(&mut self, index: usize) {
        let segment = &self.replica.segments[index];
        let mut indexes = IndexCheck::open(segment);
        let mut aborts = TxnIndexCheck::open(segment);
        let mut lost_marker = None;
        let read = read_segment(segment, false, &mut |item| match item {
            Item::Batch(batch, bytes) => {
                self.observer.on_batch(index, batch);
                if !batch.is_placed {
                    return Ok(());
                }
                let gap = self.next.max(segment.base)..batch.first_offset;
                if aborts.marker_in(&gap).is_some() {
                    lost_marker.get_or_insert(gap);
                }
                if self.next < segment.base {
                    self.on_gap(self.next..batch.first_offset);
                }
                indexes.on_batch(batch);
                self.on_batch(batch, bytes, &mut aborts)
            }
            Item::Damage(..) => {
                // The damaged bytes may have had markers.
                self.open = OpenTransactions::default();
                Ok(())
            }
        });
        let mut check = read.unwrap_or_else(|error| SegmentCheck::unreadable(segment, &error));
        if check.ends_in_damage {
            self.open = OpenTransactions::default();
        }
        let after = offsets_after(segment, &check);
        check.indexed_beyond = indexes.indexed_beyond(&after).max(aborts.marker_in(&after));
        // An entry whose offset is damaged leaves its marker without one.
        let lost_marker = lost_marker.filter(|_| aborts.file.problem.is_none() && check.problems.is_empty());
        if let Some(lost) = lost_marker.and_then(|gap| LostOffsets::between(gap.start, Some(gap.end))) {
            let detail = format!("no segment has {lost}, which a transaction index refers to");
            let problem = Problem::new(ProblemKind::MissingOffsets, &self.replica.dir, lost.first, detail);
            self.report.problems.push(Problem { lost: Some(lost), ..problem });
        }
        if after.is_empty() || segment.next_base.is_none() {
            self.check_snapshots_to(self.next);
        }
        self.finish_indexes(index, &check, indexes, aborts);
        self.report.problems.extend(check.problems.iter().cloned());
        self.report.segments.push(check);
    }

    fn on_batch(&mut self, batch: &ValidBatch, bytes: &[u8], aborts: &mut TxnIndexCheck) -> Result<(), Halt> {
        if batch.first_offset > self.next || batch.is_compacted() {
            // Compaction may have removed such a transaction with its marker.
            self.inherited.drain(..).for_each(|producer| _ = self.open.forget(producer));
        }
        self.check_snapshots_to(batch.first_offset);
        self.next = batch.entry.last_offset.next();
        let Some(header) = &batch.entry.header else { return Ok(()) };
        self.epochs.on_batch(header);
        if !header.is_transactional() {
            return Ok(());
        }
        self.inherited.retain(|producer| *producer != header.producer_id);
        if !header.is_control() {
            if self.open.on_data(header) {
                aborts.on_begin(header.base_offset);
            }
            return Ok(());
        }
        // No marker is too large to be loaded.
        let marker = if bytes.is_empty() { Ok(None) } else { read_marker(header, bytes) };
        let Some(marker) = marker.map_err(|error| Halt::BadRecords(error.to_string()))? else { return Ok(()) };
        let ended = self.open.on_marker(header);
        if !marker.committed {
            let oldest_open = self.open.iter().next().map(|(first, _)| first);
            let is_unconfirmed = |gap: &Range<Offset>| {
                ended.first.is_some_and(|first| first < gap.start) && self.report.doubtful_gaps.contains(&gap.start)
            };
            let is_contradicted = |gap: &&Range<Offset>| {
                aborts.begins_after(&ended, gap) || (is_unconfirmed(gap) && !aborts.has_entry(&ended))
            };
            let gap = self.gaps.iter().find(is_contradicted).cloned();
            if let Some((gap, first)) = gap.zip(ended.first) {
                self.report_lost_marker(gap, first, "a transaction index");
            }
            aborts.on_abort(&ended, oldest_open);
            if let Some(first_offset) = ended.first {
                let producer_id = ended.producer;
                let last_offset = ended.marker;
                let last_stable_offset = oldest_open.unwrap_or(last_offset.next());
                self.observer.on_abort(AbortedTxn { producer_id, first_offset, last_offset, last_stable_offset });
            }
        }
        Ok(())
    }

    fn finish_indexes(
        &mut self,
        index: usize,
        check: &SegmentCheck,
        mut indexes: IndexCheck,
        mut aborts: TxnIndexCheck,
    ) {
        let replica = self.replica;
        let segment = &self.replica.segments[index];
        let is_sealed = check.batches > 0 && (segment.next_base.is_some() || replica.was_closed());
        // No retention or lookup by time applies to the metadata log.
        indexes.finish(is_sealed && !replica.is_metadata_log());
        let has_gaps =
            check.compacted_at.is_some() || check.trailing_gap.is_some() || Some(self.next) < segment.next_base;
        aborts.finish(has_gaps.then(|| segment.next_base.unwrap_or(self.next)));
        let files = [indexes.offsets.file, indexes.times.file, aborts.file];
        self.observer.on_segment_end(index, files.each_ref().map(|file| file.exists.then_some(file.count)));
        let unverified = [
            (!check.problems.is_empty(), Unverified::IndexesOfDamage),
            (check.has_changed, Unverified::Changing),
            (replica.is_interrupted(), Unverified::Interrupted),
            (!self.has_indexes && check.batches > 0, Unverified::NoIndexes),
        ];
        if let Some((_, reason)) = unverified.into_iter().find(|(applies, _)| *applies) {
            self.report.unverified.insert(reason);
            return;
        }
        let [offsets, times, aborts] = files;
        let has_aborts = aborts.problem.is_some();
        let needs_indexes = is_sealed && replica.set_aside.is_none();
        for (file, is_required) in [(offsets, needs_indexes), (times, needs_indexes), (aborts, has_aborts)] {
            self.index_problems.extend(problem_of(file, segment, is_required));
        }
    }

    fn finish(self, segments: &[SegmentFile], is_whole: bool) -> Report {
        let Pass { replica, mut report, mut index_problems, epochs, .. } = self;
        if is_whole {
            let (missing, unverified) = replica.find_gaps(0, &report.segments);
            // A loss that is found twice is reported once.
            let is_covered = |offset| missing.iter().filter_map(|gap| gap.lost).any(|lost| lost.contains(offset));
            let is_repeated = |found: &Problem| found.kind == ProblemKind::MissingOffsets && is_covered(found.offset);
            report.problems.retain(|found| !is_repeated(found));
            report.problems.extend(missing);
            report.unverified.extend(unverified);
        }
        // The cleaner removes aborted records, so those that it has left were committed.
        let checks = segments.iter().zip(&report.segments);
        let shown =
            checks.filter(|(_, check)| check.compacted_at.is_some()).filter_map(|(segment, _)| segment.next_base).max();
        report.doubtful_gaps.retain(|gap| Some(*gap) > replica.checkpoints.cleaned_to.or(shown));
        // After missing offsets, a transaction's marker may be among them, and then an intact file looks wrong.
        let missing = report.problems.iter().filter(|problem| problem.kind == ProblemKind::MissingOffsets);
        let first_base = segments.first().map(|first| first.base);
        if let Some(from) = missing.map(|problem| problem.offset).filter(|offset| Some(*offset) >= first_base).min() {
            let base = segments.iter().map(|segment| segment.base).rfind(|base| *base <= from).unwrap_or(from);
            let depends_on_markers =
                |problem: &Problem| problem.file.extension().is_some_and(|extension| extension == "txnindex");
            index_problems.retain(|found| found.offset < base || (found.offset > base && !depends_on_markers(found)));
            report.problems.retain(|found| found.kind != ProblemKind::WrongSnapshot || found.offset < from);
            report.unverified.insert(Unverified::IndexesOfDamage);
        }
        if replica.epochs.as_ref().is_ok_and(Vec::is_empty) && report.segments.iter().any(|check| check.batches > 0) {
            report.unverified.insert(Unverified::LeaderEpochs);
        }
        report.problems.extend(index_problems.into_iter().chain(epochs.problem));
        report.problems.sort_rows_by_key(|problem| problem.offset);
        report
    }
}

/// Returns the offsets that a segment could have after its last batch.
fn offsets_after(segment: &SegmentFile, check: &SegmentCheck) -> Range<Offset> {
    check.last_offset.map_or(segment.base, Offset::next)..Bounds::of_segment(segment.base, segment.next_base).end
}

fn problem_of(file: IndexFile, segment: &SegmentFile, is_required: bool) -> Option<Problem> {
    match file.exists {
        true => file.problem,
        false => {
            is_required.then(|| Problem::new(ProblemKind::MissingIndex, &file.path, segment.base, "it is missing"))
        }
    }
}
