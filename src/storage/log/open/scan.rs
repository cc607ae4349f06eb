//! Verifies the batches of one segment and rebuilds its offset and time index in memory. It changes no file.

use super::RecoveryReport;
use crate::config::LogConfig;
use crate::epochs::LeaderEpochs;
use crate::error::LogError;
use crate::files::FileKind;
use crate::scan::{LOOKUP_CHUNK, LogEntry, SCAN_CHUNK, Scanner, Step};
use crate::segment::Segment;
use logbus_model::Offset;

pub(super) struct SegmentScan {
    /// The position and the offset after the last valid batch.
    pub(super) valid_bytes: u64,
    pub(super) end: Offset,
    pub(super) saw_producer: bool,
    pub(super) saw_gap: bool,
    /// What is wrong with the bytes after `valid_bytes`, if there are any.
    pub(super) torn: Option<String>,
}

/// Scans from `position` up to the first invalid batch. `next_base` is the base offset of the next segment with records.
pub(super) fn scan_segment(
    segment: &mut Segment,
    position: u64,
    next_base: Option<Offset>,
    config: &LogConfig,
    epochs: &mut LeaderEpochs,
    report: &mut RecoveryReport,
) -> Result<SegmentScan, LogError> {
    segment.reset_indexes(position, config)?;
    let (file, path) = (segment.file()?, segment.path(FileKind::Log));
    let chunk = SCAN_CHUNK.min(segment.size as usize).max(LOOKUP_CHUNK);
    let mut scanner = Scanner::new(&file, &path, position, segment.size, chunk);
    let mut scan =
        SegmentScan { valid_bytes: position, end: segment.base, saw_producer: false, saw_gap: false, torn: None };
    scan.torn = loop {
        let entry = match scanner.next()? {
            Step::Entry(entry) => entry,
            Step::End => break None,
            Step::Torn(reason) => break Some(reason),
        };
        let expected = scan.end;
        let unexpected = || format!("unexpected offset {} after {}", entry.base_offset, expected + -1);
        // The CRC does not cover a batch's base offset. For a compressed legacy message, only the last offset is known.
        let is_early = entry.last_offset < expected || (entry.header.is_some() && entry.base_offset < expected);
        let is_late = next_base.is_some_and(|later| entry.last_offset >= later);
        if is_early || is_late || !segment.can_hold(entry.last_offset) {
            break Some(unexpected());
        }
        if !scanner.checksum_matches(&entry)? {
            break Some("CRC mismatch".to_owned());
        }
        if entry.base_offset > expected {
            if overlaps_next_entry(&mut scanner, &entry)? {
                break Some(format!("{}, followed by a lower offset", unexpected()));
            }
            scan.saw_gap |= entry.header.is_some() && (position == 0 || entry.position > position);
        }
        segment.index_entry(&entry, config.index_interval_bytes);
        if let Some(header) = entry.header {
            epochs.assign_recovered(header.leader_epoch, header.base_offset);
            scan.saw_producer |= header.has_producer_id();
        }
        (scan.valid_bytes, scan.end) = (entry.end(), entry.last_offset.next());
    };
    report.scanned_bytes += scan.valid_bytes - position;
    segment.unchecked = 0..position;
    Ok(scan)
}

/// Returns whether an entry after an offset gap reaches past the next entry. Compaction leaves gaps, but never such an
/// overlap.
fn overlaps_next_entry(scanner: &mut Scanner<'_>, entry: &LogEntry) -> Result<bool, LogError> {
    let next = scanner.next()?;
    scanner.rewind_to(entry.end());
    Ok(matches!(next, Step::Entry(next) if next.last_offset <= entry.last_offset))
}
