//! Restores each producer's window of recent batches after a snapshot is loaded.
//!
//! Kafka's snapshot holds only the last batch of each producer, but a client may have five in flight. That hardly
//! matters if segments roll once an hour. With a checkpoint every minute ([`Log::checkpoint_unsynced`]), most
//! recoveries start at a recent snapshot. A retry of an earlier batch would then be rejected as out of order, and the
//! client would bump its epoch and resend all of them, creating duplicates. So the batches before the snapshot are
//! scanned again.

use super::error::LogError;
use super::files::FileKind;
use super::handle::Log;
use super::producers::ProducerStates;
use super::scan::{LOOKUP_CHUNK, Scanner, Step};
use super::source::Source;
use logbus_model::{Offset, TimestampMs};

/// How far before the snapshot to scan: five of the largest batches that clients send by default.
const MAX_SCAN_BYTES: u64 = 5 << 20;
/// Maximum number of segments to scan. The batches are usually in the last one or two.
const MAX_SCAN_SEGMENTS: usize = 8;
/// No client retries a batch after this long. `delivery.timeout.ms` defaults to two minutes.
const RECENT_MS: i64 = 15 * 60 * 1000;

impl Log {
    /// Adds the batches shortly before a snapshot at `end` to the windows of its producers.
    pub(super) fn refill_windows(&mut self, end: Offset, now: TimestampMs) -> Result<(), LogError> {
        let is_recent = |last: TimestampMs| now.0.saturating_sub(last.0) < RECENT_MS;
        if end <= self.start || !self.producers.iter().any(|(_, entry)| is_recent(entry.last_timestamp)) {
            return Ok(());
        }
        let mut before = ProducerStates::default();
        let newest = self.segment_index(end + -1);
        let mut parts = Vec::new();
        let mut remaining = MAX_SCAN_BYTES;
        for i in (0..=newest).rev().take(MAX_SCAN_SEGMENTS) {
            let segment = &self.segments[i];
            let to = segment.entry_of(end)?.map_or(segment.size, |entry| entry.position);
            let wanted = to.saturating_sub(remaining);
            let from = segment.boundary_before(0, wanted, Source::Disk)?.map_or(0, |(position, _)| position);
            parts.push((i, from, to));
            remaining = remaining.saturating_sub(to);
            if remaining == 0 {
                break;
            }
        }
        for &(i, from, to) in parts.iter().rev() {
            let segment = &self.segments[i];
            if from >= to {
                continue;
            }
            let file = segment.file()?;
            let path = segment.path(FileKind::Log);
            let mut scanner = Scanner::new(&file, &path, from, to, 16 * LOOKUP_CHUNK);
            // Recovery trusts this range, so an invalid batch only ends the scan. It is reported when a client reads
            // it.
            while let Step::Entry(entry) = scanner.next()? {
                if let Some(header) = entry.header.filter(|header| header.has_producer_id() && !header.is_control()) {
                    before.apply(&header);
                }
            }
            self.segments[i].release();
        }
        self.producers.refill(&before);
        Ok(())
    }
}
