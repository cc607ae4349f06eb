//! Finds records that are missing below the recovery point, because a file was removed or emptied.

use std::ops::Range;
use std::sync::Arc;

use super::{RecoveryReport, Trust};
use crate::error::{LogError, ignore_disk_full};
use crate::files::FileKind;
use crate::handle::Log;
use crate::markers::Marker;
use crate::scan::{LOOKUP_CHUNK, Scanner, Step};
use crate::segment::Segment;
use logbus_model::{Offset, TimestampMs};

impl Log {
    /// Puts an empty segment in the place of missing first segments. The log start offset then stays, which matters because
    /// followers would delete their records below a higher one.
    pub(super) fn keep_log_start(
        &mut self,
        trust: &Trust,
        now: TimestampMs,
    ) -> Result<Option<Range<Offset>>, LogError> {
        let start = self.epochs.entries().first().map(|(_, start)| (*start).max(trust.log_start));
        let (Some(start), Some(first)) = (start, self.segments.first().map(|first| first.base)) else {
            return Ok(None);
        };
        if start >= first {
            return Ok(None);
        }
        let mut empty = Segment::new(Arc::clone(&self.dir), start, 0, now);
        ignore_disk_full(empty.create(None))?;
        self.segments.insert(0, empty);
        self.entries.add();
        Ok(Some(start..first))
    }

    /// Marks the log as corrupt before each hole, so that a follower fetches it again.
    pub(super) fn find_holes(
        &mut self,
        head: Option<Range<Offset>>,
        trust: &Trust,
        report: &mut RecoveryReport,
    ) -> Result<(), LogError> {
        let compacted_to = trust.compacted_to.max(self.markers.get(Marker::CompactedTo).unwrap_or_default());
        for i in 0..self.segments.len() - 1 {
            let next_base = self.segments[i + 1].base;
            let hole = match &head {
                Some(head) if i == 0 => Some(head.clone()),
                _ if next_base > compacted_to.max(self.start) => self.hole_after(i)?,
                _ => None,
            };
            self.segments[i].release();
            let Some(hole) = hole.map(|hole| hole.start.max(self.start)..hole.end) else { continue };
            let reason = format!("no segment has the offsets {} to {}", hole.start, hole.end + -1);
            report.note(reason.clone());
            self.found_damaged(self.segments[i].base, &LogError::corrupt(&self.dir, reason));
            self.corruption.get_or_insert_default().holes.push(hole);
        }
        Ok(())
    }

    fn hole_after(&self, i: usize) -> Result<Option<Range<Offset>>, LogError> {
        let segment = &self.segments[i];
        let next_base = self.segments[i + 1].base;
        let end = match segment.next_offset() {
            // A read of the invalid batch reports it.
            Err(LogError::Corrupt { .. }) => return Ok(None),
            end => end?,
        };
        if end >= next_base || !segment.can_hold(next_base) {
            return Ok(None);
        }
        // The topic may have been compacted before, on a broker whose cleaner checkpoint this one does not have.
        let has_records = |segment: &&Segment| segment.size > 0;
        let neighbors =
            [self.segments[..=i].iter().rfind(has_records), self.segments[i + 1..].iter().find(has_records)];
        for neighbor in neighbors.into_iter().flatten() {
            if skips_offsets(neighbor)? {
                return Ok(None);
            }
        }
        Ok(Some(end..next_base))
    }
}

/// Returns whether compaction has removed a record before the last batch of a segment, or from it.
fn skips_offsets(segment: &Segment) -> Result<bool, LogError> {
    let file = segment.file()?;
    let path = segment.path(FileKind::Log);
    let mut scanner = Scanner::new(&file, &path, 0, segment.size, 16 * LOOKUP_CHUNK);
    let mut next = segment.base;
    while let Step::Entry(entry) = scanner.next()? {
        if entry.header.is_some_and(|header| next + i64::from(header.record_count) < header.next_offset()) {
            return Ok(true);
        }
        next = entry.last_offset.next();
    }
    Ok(false)
}
