//! Verifies the batches of one segment and rebuilds its offset and time index in memory. It changes no file.

use super::RecoveryReport;
use crate::config::LogConfig;
use crate::epochs::LeaderEpochs;
use crate::error::LogError;
use crate::files::FileKind;
use crate::scan::{LOOKUP_CHUNK, SCAN_CHUNK, Scanner, Step};
use crate::segment::Segment;
use crate::validity::Bounds;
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
    let file = segment.file()?;
    let path = segment.path(FileKind::Log);
    let chunk = SCAN_CHUNK.min(segment.size as usize).max(LOOKUP_CHUNK);
    let mut scanner = Scanner::new(&file, &path, position, segment.size, chunk);
    let bounds = Bounds::of_segment(segment.base, next_base);
    let mut scan =
        SegmentScan { valid_bytes: position, end: segment.base, saw_producer: false, saw_gap: false, torn: None };
    scan.torn = loop {
        let entry = match scanner.next()? {
            Step::Entry(entry) => entry,
            Step::End => break None,
            Step::Torn(reason) => break Some(reason),
        };
        if let Some(defect) = scanner.find_defect(&entry, Bounds { next: scan.end, ..bounds })? {
            break Some(defect.to_string());
        }
        if entry.base_offset > scan.end {
            scan.saw_gap |= entry.header.is_some() && (position == 0 || entry.position > position);
        }
        segment.index_entry(&entry, config.index_interval_bytes);
        if let Some(header) = entry.header {
            epochs.correct(&header);
            scan.saw_producer |= header.has_producer_id();
        }
        (scan.valid_bytes, scan.end) = (entry.end(), entry.last_offset.next());
    };
    report.scanned_bytes += scan.valid_bytes - position;
    Ok(scan)
}
