//! Recovers segments that a crash may have torn: verifies each batch, rebuilds the indexes and truncates invalid data.

use super::listing::{Listing, remove_all};
use super::{RecoveryReport, RecoverySpec};
use crate::config::LogConfig;
use crate::corruption::{Tail, classify_tail};
use crate::epochs::LeaderEpochs;
use crate::error::{LogError, ignore_disk_full};
use crate::files::{FileKind, segment_file_name, sync_dir};
use crate::handle::Log;
use crate::producers::parse_snapshot;
use crate::scan::{LOOKUP_CHUNK, LogEntry, SCAN_CHUNK, Scanner, Step};
use crate::segment::Segment;
use crate::txn_index::truncate_txn_index;
use logbus_model::Offset;
use logbus_model::plural;

impl Log {
    /// Verifies the data that the last run may have left incomplete. Returns the first untrusted offset, if any, and
    /// whether a producer ID was seen from there on.
    pub(super) fn recover_segments(
        &mut self,
        listing: &Listing,
        spec: RecoverySpec,
        report: &mut RecoveryReport,
    ) -> Result<Option<Recovered>, LogError> {
        let first_unflushed =
            if spec.clean_shutdown { self.segments.len() } else { self.segment_index(spec.trusted()) };
        let mut recovered: Option<Recovered> = None;
        let epochs_before = self.epochs.entries().to_vec();
        let mut i = 0;
        while i < self.segments.len() {
            let later = self.segments.get(i + 1).filter(|later| later.size > 0).map(|later| later.base);
            let segment = &mut self.segments[i];
            let missing = |kind| segment.size > 0 && !listing.indexes.contains(&(segment.base.0, kind));
            let (no_offsets, no_times) = (missing(FileKind::OffsetIndex), missing(FileKind::TimeIndex));
            let was_sealed = i + 1 < listing.logs.len();
            if (i < first_unflushed && !no_offsets && !no_times) || segment.size == 0 {
                self.end_at_lost_tail(i, spec, report)?;
                i += 1;
                continue;
            }
            // The active segment's index is in memory while the broker runs, so it is expected to be missing after a
            // crash.
            if (no_offsets || no_times) && (was_sealed || spec.clean_shutdown) {
                let kind = if no_offsets { FileKind::OffsetIndex } else { FileKind::TimeIndex };
                report.note(format!("rebuilt missing index {}", segment_file_name(segment.base, kind)));
            }
            let trusted = if no_offsets || no_times { Offset::ZERO } else { spec.trusted() };
            let policy = TruncationPolicy { only_torn: spec.only_torn, next_base: later };
            let scan = recover_segment(segment, trusted, &self.config, &mut self.epochs, policy, report)?;
            let recovered = recovered.get_or_insert(Recovered { from: scan.from, saw_producer: false });
            recovered.saw_producer |= scan.saw_producer;
            if i + 1 < self.segments.len()
                && let Some(reason) = scan.torn
            {
                self.delete_segments_after(i, &format!("an invalid batch ({reason})"), report)?;
            }
            self.end_at_lost_tail(i, spec, report)?;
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

    /// Ends the log at a closed segment whose last batches never reached the disk. With the later segments, a follower
    /// would rejoin the ISR without fetching those batches again.
    fn end_at_lost_tail(&mut self, i: usize, spec: RecoverySpec, report: &mut RecoveryReport) -> Result<(), LogError> {
        let later = &self.segments[i + 1..];
        let is_unsynced = |base: &Offset| !spec.clean_shutdown && *base > spec.trusted().max(spec.log_start_offset);
        let Some(next_base) = later.first().map(|next| next.base).filter(is_unsynced) else { return Ok(()) };
        let end = self.segments[i].next_offset()?;
        self.segments[i].release();
        // Compaction leaves gaps too, so later records are deleted only with evidence of a loss.
        let snapshot = self.dir.join(segment_file_name(next_base, FileKind::Snapshot));
        let is_lost = || match self.segments[i].closed_end() {
            Some(closed_end) => end < closed_end,
            None => {
                later.iter().all(|segment| segment.size == 0)
                    || std::fs::read(&snapshot).is_ok_and(|bytes| parse_snapshot(&bytes).is_err())
            }
        };
        if end < next_base && is_lost() {
            self.delete_segments_after(i, &format!("the lost offsets {end} to {}", next_base + -1), report)?;
        }
        Ok(())
    }

    fn delete_segments_after(&mut self, i: usize, cause: &str, report: &mut RecoveryReport) -> Result<(), LogError> {
        let later = self.segments.split_off(i + 1);
        report.note(format!("deleted {} after {cause}", plural(later.len(), "segment")));
        // The newest goes first, so that an interrupted deletion leaves no new gap.
        for mut segment in later.into_iter().rev() {
            report.truncated_bytes += segment.size;
            remove_all(segment.retire()?)?;
        }
        sync_dir(&self.dir)
    }
}

#[derive(Clone, Copy)]
pub(super) struct Recovered {
    pub(super) from: Offset,
    pub(super) saw_producer: bool,
}

/// Limits on what recovery may truncate.
#[derive(Clone, Copy)]
struct TruncationPolicy {
    /// Whether only a torn write may be truncated.
    only_torn: bool,
    /// Base offset of the next segment, if there is one.
    next_base: Option<Offset>,
}

impl TruncationPolicy {
    /// Checks that the invalid batch at position `valid_bytes` may be truncated.
    fn check(self, segment: &Segment, valid_bytes: u64, next: Offset, reason: &str) -> Result<(), LogError> {
        if !self.only_torn {
            return Ok(());
        }
        let (file, path) = (segment.file()?, segment.path(FileKind::Log));
        let location = match classify_tail(&file, &path, valid_bytes, segment.size, next)? {
            Tail::ValidBatch(position) => format!("at position {position}"),
            Tail::Torn { whole: true } if self.next_base.is_some() => "in later segments".to_owned(),
            Tail::Torn { .. } => return Ok(()),
        };
        Err(LogError::corrupt(
            &path,
            format!(
                "invalid batch at position {valid_bytes}, offset {next} ({reason}); valid batches follow {location}"
            ),
        ))
    }
}

struct SegmentScan {
    from: Offset,
    saw_producer: bool,
    torn: Option<String>,
}

/// Verifies a segment from the last indexed batch below `trusted`, rebuilds its indexes from there, and truncates it at
/// the first invalid batch.
fn recover_segment(
    segment: &mut Segment,
    trusted: Offset,
    config: &LogConfig,
    epochs: &mut LeaderEpochs,
    policy: TruncationPolicy,
    report: &mut RecoveryReport,
) -> Result<SegmentScan, LogError> {
    let mut torn = None;
    let boundary = if trusted > segment.base { segment.flushed_boundary(trusted)? } else { None };
    if let Some(boundary) = boundary.filter(|b| u64::from(b.position) < segment.size) {
        let position = u64::from(boundary.position);
        let (file, path) = (segment.file()?, segment.path(FileKind::Log));
        let at = Scanner::new(&file, &path, position, segment.size, LOOKUP_CHUNK).next()?;
        let expected = segment.base + i64::from(boundary.offset);
        if matches!(at, Step::Entry(entry) if entry.last_offset == expected) {
            let scan = scan_segment(segment, (position, trusted), config, epochs, policy, report)?;
            if segment.next_offset()? >= trusted {
                return Ok(scan);
            }
            report.note(format!(
                "{} ends below the checkpointed offset {trusted}; ignored the checkpoint and scanned the whole \
                 segment",
                segment_file_name(segment.base, FileKind::Log)
            ));
            torn = scan.torn;
        }
    }
    let base = segment.base;
    let scan = scan_segment(segment, (0, base), config, epochs, policy, report)?;
    // The second scan cannot see what the first one truncated, but the later segments must still be deleted.
    Ok(SegmentScan { torn: scan.torn.or(torn), ..scan })
}

fn scan_segment(
    segment: &mut Segment,
    (position, from): (u64, Offset),
    config: &LogConfig,
    epochs: &mut LeaderEpochs,
    policy: TruncationPolicy,
    report: &mut RecoveryReport,
) -> Result<SegmentScan, LogError> {
    segment.reset_indexes(position, config)?;
    segment.has_aborted = truncate_txn_index(&segment.path(FileKind::TxnIndex), from)?;
    let (file, path) = (segment.file()?, segment.path(FileKind::Log));
    let chunk = SCAN_CHUNK.min(segment.size as usize).max(LOOKUP_CHUNK);
    let mut scanner = Scanner::new(&file, &path, position, segment.size, chunk);
    let mut expected = segment.base;
    let mut scan = SegmentScan { from, saw_producer: false, torn: None };
    let mut valid_bytes = position;
    loop {
        let entry = match scanner.next()? {
            Step::Entry(entry) => entry,
            Step::End => break,
            Step::Torn(reason) => {
                scan.torn = Some(reason);
                break;
            }
        };
        // The CRC does not cover a batch's base offset. For a compressed legacy message, only the last offset is known.
        let is_early = entry.last_offset < expected || (entry.header.is_some() && entry.base_offset < expected);
        let is_late = policy.next_base.is_some_and(|later| entry.last_offset >= later);
        if is_early || is_late || !segment.can_hold(entry.last_offset) {
            scan.torn = Some(format!("unexpected offset {} after {}", entry.base_offset, expected + -1));
            break;
        }
        if !scanner.checksum_matches(&entry)? {
            scan.torn = Some("CRC mismatch".to_owned());
            break;
        }
        if entry.base_offset > expected && overlaps_next_entry(&mut scanner, &entry)? {
            scan.torn = Some(format!(
                "unexpected offset {} after {}, followed by a lower offset",
                entry.base_offset,
                expected + -1
            ));
            break;
        }
        segment.index_entry(&entry, config.index_interval_bytes);
        if let Some(header) = entry.header {
            epochs.assign_recovered(header.leader_epoch, header.base_offset);
            scan.saw_producer |= header.has_producer_id();
        }
        expected = entry.last_offset.next();
        valid_bytes = entry.end();
    }
    report.scanned_bytes += valid_bytes - position;
    if let Some(reason) = &scan.torn {
        policy.check(segment, valid_bytes, expected, reason)?;
        let lost = segment.size - valid_bytes;
        report.truncated_bytes += lost;
        report.note(format!(
            "truncated {} at position {valid_bytes}, offset {expected}, discarding {}: {reason}",
            segment_file_name(segment.base, FileKind::Log),
            plural(lost, "byte"),
        ));
        segment.truncate_file(valid_bytes)?;
    }
    segment.unchecked = 0..position;
    // If the disk is full, the indexes stay in memory.
    ignore_disk_full(segment.seal())?;
    segment.release();
    Ok(scan)
}

/// Returns whether an entry after an offset gap reaches past the next entry. Compaction leaves gaps, but never such an
/// overlap.
fn overlaps_next_entry(scanner: &mut Scanner<'_>, entry: &LogEntry) -> Result<bool, LogError> {
    let next = scanner.next()?;
    scanner.rewind_to(entry.end());
    Ok(matches!(next, Step::Entry(next) if next.last_offset <= entry.last_offset))
}
