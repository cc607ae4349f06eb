//! Recovers segments that a crash may have torn: verifies each batch, rebuilds the indexes and sets invalid data aside.

use std::collections::BTreeMap;
use std::ops::Range;

use super::listing::Listing;
use super::scan::{SegmentScan, scan_segment};
use super::{RecoveryReport, Trust};
use crate::corruption::{Tail, classify_tail};
use crate::error::{LogError, ignore_disk_full};
use crate::files::{FileKind, segment_file_name};
use crate::handle::Log;
use crate::markers::Marker;
use crate::segment::{Disposal, Segment};
use crate::txn_index::truncate_txn_index;
use logbus_model::{Offset, TimestampMs, plural};
use logbus_removal::SetAsideCause;
use logbus_removal::set_aside::Manifest;

/// What recovery has scanned.
#[derive(Default)]
pub(super) struct Recovered {
    /// By base offset, the offset from which a segment's transaction index must be rebuilt.
    pub(super) from: BTreeMap<Offset, Offset>,
    pub(super) saw_producer: bool,
    /// The end of lost records below the log start offset. They may have ended a transaction, so no earlier batch counts.
    pub(super) deleted_gap_end: Offset,
    /// Whether a segment has a gap between two batches, which only compaction leaves.
    saw_gap: bool,
}

impl Log {
    /// Verifies the data that the last run may have left incomplete.
    pub(super) fn recover_segments(
        &mut self,
        listing: &Listing,
        trust: &Trust,
        now: TimestampMs,
        report: &mut RecoveryReport,
    ) -> Result<Recovered, LogError> {
        let mut recovered = Recovered::default();
        let epochs_before = self.epochs.entries().to_vec();
        let mut i = 0;
        while i < self.segments.len() {
            if let Some(from) = self.scan_start(i, listing, trust, report)? {
                let scan = self.scan_from(i, from, trust, report)?;
                recovered.saw_producer |= scan.saw_producer;
                recovered.saw_gap |= scan.saw_gap;
                if let Some(reason) = &scan.torn {
                    self.end_at_invalid_batch(i, &scan, reason, trust, now, report)?;
                }
                let segment = &mut self.segments[i];
                let from = from.min(scan.end);
                recovered.from.insert(segment.base, from);
                segment.has_aborted = truncate_txn_index(&segment.path(FileKind::TxnIndex), from)?;
                // If the disk is full, the indexes stay in memory.
                ignore_disk_full(segment.seal())?;
            }
            match self.lost_tail(i, trust, recovered.saw_gap)? {
                Some(lost) if lost.end <= trust.log_start => recovered.deleted_gap_end = lost.end,
                Some(lost) => self.end_at_lost_tail(i, lost, trust, now, report)?,
                None => {}
            }
            self.segments[i].release();
            i += 1;
        }
        if let Some((_, sealed)) = self.segments.split_last() {
            self.has_pending_indexes = sealed.iter().any(Segment::is_unsealed);
        }
        if self.epochs.entries() != epochs_before {
            self.epochs.write()?;
        }
        Ok(recovered)
    }

    /// Returns the offset from which segment `i` must be verified and indexed, if any.
    fn scan_start(
        &mut self,
        i: usize,
        listing: &Listing,
        trust: &Trust,
        report: &mut RecoveryReport,
    ) -> Result<Option<Offset>, LogError> {
        let base = self.segments[i].base;
        let next_base = self.segments.get(i + 1).map(|next| next.base);
        let is_missing = |kind: &FileKind| !listing.indexes.contains(&(base.0, *kind));
        let missing = [FileKind::OffsetIndex, FileKind::TimeIndex].into_iter().find(is_missing);
        if self.segments[i].size == 0 {
            // It may have lost its records and kept their index.
            return Ok(self.segments[i].has_aborted.then_some(base));
        }
        if let Some(kind) = missing {
            // The active segment's index is in memory while the broker runs, so it may be missing after a crash.
            if next_base.is_some() || trust.is_clean() {
                report.note(format!("rebuilt missing index {}", segment_file_name(base, kind)));
            }
            // Once the missing index is written, nothing else would show that the transaction index is incomplete.
            if base < trust.indexed && self.markers.get(Marker::RebuildingFrom).is_none_or(|from| base < from) {
                ignore_disk_full(self.set_marker(Marker::RebuildingFrom, base))?;
            }
            return Ok(Some(base));
        }
        // A segment that ends at the checkpoint may have been sealed after the last sync.
        let is_trusted = trust.indexed == Trust::EVERYTHING || next_base.is_some_and(|next| next < trust.indexed);
        Ok((!is_trusted).then(|| trust.indexed.max(base)))
    }

    /// Scans segment `i` from its last indexed batch below `from`.
    fn scan_from(
        &mut self,
        i: usize,
        from: Offset,
        trust: &Trust,
        report: &mut RecoveryReport,
    ) -> Result<SegmentScan, LogError> {
        let next_base = self.segments.get(i + 1).filter(|next| next.size > 0).map(|next| next.base);
        let is_last = i + 1 == self.segments.len();
        let segment = &mut self.segments[i];
        let position = segment.indexed_position_below(from, trust.has_page_cache)?;
        let scan = scan_segment(segment, position, next_base, &self.config, &mut self.epochs, report)?;
        if position == 0 || scan.end >= from || (!is_last && scan.torn.is_none()) {
            return Ok(scan);
        }
        report.note(format!(
            "{} ends below the checkpointed offset {from}; ignored the checkpoint and scanned the whole segment",
            segment_file_name(segment.base, FileKind::Log)
        ));
        scan_segment(segment, 0, next_base, &self.config, &mut self.epochs, report)
    }

    /// Sets aside everything from the invalid batch at which `scan` ended, unless it may have no other copy.
    fn end_at_invalid_batch(
        &mut self,
        i: usize,
        scan: &SegmentScan,
        reason: &str,
        trust: &Trust,
        now: TimestampMs,
        report: &mut RecoveryReport,
    ) -> Result<(), LogError> {
        let (segment, &SegmentScan { valid_bytes, end, .. }) = (&self.segments[i], scan);
        let file = segment.file()?;
        let path = segment.path(FileKind::Log);
        let was_durable = end < trust.durable;
        let has_later = self.segments[i + 1..].iter().any(|later| later.size > 0);
        let follow = match classify_tail(&file, &path, valid_bytes..segment.size, end, was_durable)? {
            Tail::ValidBatch(position) => Some(format!("at position {position}")),
            Tail::Torn { whole } => (has_later && (whole || was_durable)).then(|| "in later segments".to_owned()),
        };
        if let Some(location) = follow.as_ref().filter(|_| trust.only_torn) {
            let batch = format!("invalid batch at position {valid_bytes}, offset {end} ({reason})");
            return Err(LogError::corrupt(&path, format!("{batch}; valid batches follow {location}")));
        }
        report.note(format!(
            "truncated {} at position {valid_bytes}, offset {end}, setting aside {}: {reason}",
            segment_file_name(segment.base, FileKind::Log),
            plural(segment.size - valid_bytes, "byte"),
        ));
        let conclusion = if was_durable || follow.is_some() { SetAsideCause::Corrupt } else { SetAsideCause::TornTail };
        let manifest = Manifest { truncated_to: Some(end.0), ..Manifest::new(conclusion, trust.log_start, now) };
        self.set_aside_after(
            i,
            valid_bytes,
            trust.only_torn,
            &manifest,
            &format!("an invalid batch ({reason})"),
            report,
        )
    }

    /// Returns the offsets at the end of closed segment `i` that never reached the disk.
    fn lost_tail(&self, i: usize, trust: &Trust, saw_gap: bool) -> Result<Option<Range<Offset>>, LogError> {
        let later = &self.segments[i + 1..];
        let Some(next_base) = later.first().map(|next| next.base).filter(|base| *base > trust.durable) else {
            return Ok(None);
        };
        // Compaction leaves gaps too, so a gap counts as a loss only where the cleaner cannot have been.
        let is_loss = match self.markers.get(Marker::CompactedTo) {
            Some(compacted_to) => next_base > compacted_to,
            None => (next_base > trust.compacted_to && !saw_gap) || later.iter().all(|segment| segment.size == 0),
        };
        let end = if is_loss { self.segments[i].next_offset()? } else { next_base };
        Ok((end < next_base).then_some(end..next_base))
    }

    /// Ends the log at segment `i`. With the later segments, a follower would rejoin the ISR without fetching the `lost`
    /// records again, and an abort marker could be missing.
    fn end_at_lost_tail(
        &mut self,
        i: usize,
        lost: Range<Offset>,
        trust: &Trust,
        now: TimestampMs,
        report: &mut RecoveryReport,
    ) -> Result<(), LogError> {
        let manifest = Manifest::new(SetAsideCause::LostTail, trust.log_start, now);
        let manifest = Manifest { truncated_to: Some(lost.start.0), ..manifest };
        let cause = format!("the lost offsets {} to {}", lost.start, lost.end + -1);
        self.set_aside_after(i, self.segments[i].size, trust.only_torn, &manifest, &cause, report)
    }

    /// Sets aside everything after `position` in segment `i`.
    fn set_aside_after(
        &mut self,
        i: usize,
        position: u64,
        may_be_only_copy: bool,
        manifest: &Manifest,
        cause: &str,
        report: &mut RecoveryReport,
    ) -> Result<(), LogError> {
        let bytes = self.segments[i..].iter().map(|segment| segment.size).sum::<u64>() - position;
        report.truncated_bytes += bytes;
        if i + 1 < self.segments.len() {
            report.note(format!("set aside {} after {cause}", plural(self.segments.len() - i - 1, "segment")));
        }
        let end = manifest.truncated_to.map_or(self.segments[i].base, Offset);
        // If this is interrupted, the next recovery must not trust the checkpoints above the cut.
        ignore_disk_full(self.set_marker(Marker::TruncatingTo, end))?;
        let disposal = self.disposal_for(manifest, bytes)?;
        let has_no_space = matches!(&disposal, Disposal::SetAside(tail) if tail.dir().is_none());
        if has_no_space && may_be_only_copy && self.segments[i + 1..].iter().any(|later| later.size > 0) {
            let reason =
                format!("the disk is too full to set aside the segments after {cause}; free space and restart");
            return Err(LogError::corrupt(&self.dir, reason));
        }
        self.remove_segments_after(i, &disposal)?;
        self.segments[i].cut(position, end, &disposal)
    }
}
