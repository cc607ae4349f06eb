//! Recovers the producer state from the latest valid snapshot and the batches after it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::Bound;

use super::RecoveryReport;
use super::segments::Recovered;
use crate::append::read_marker;
use crate::error::{IoContext, LogError, ignore_disk_full};
use crate::files::{FileKind, segment_file_name};
use crate::handle::Log;
use crate::open_files::OPEN_FILES;
use crate::producers::ProducerStates;
use crate::retention::RetiredFiles;
use crate::scan::{LOOKUP_CHUNK, Scanner, Step, read_entry};
use crate::segment::Segment;
use logbus_model::{CollectRows as _, Offset, TimestampMs};
use logbus_removal::DeleteCause;

impl Log {
    pub(super) fn recover_producers(
        &mut self,
        mut snapshots: BTreeSet<i64>,
        recovered: &Recovered,
        now: TimestampMs,
        report: &mut RecoveryReport,
    ) -> Result<(), LogError> {
        while self.segments.len() > 1 && self.segments[0].base < recovered.deleted_gap_end {
            self.retire_first(DeleteCause::BelowLogStart).and_then(|files| RetiredFiles(files).remove())?;
        }
        for stale in snapshots.extract_if(..recovered.deleted_gap_end.0, |_| true).collect::<Vec<_>>() {
            self.remove_snapshot(Offset(stale))?;
        }
        let bases: BTreeSet<i64> = self.segments.iter().map(|s| s.base.0).to_set();
        self.remove_snapshots_above_end(&mut snapshots)?;
        // Replay the whole recovered range, so that the transaction index is complete too.
        let scanned_from = recovered.from.values().min().copied();
        let max_offset = scanned_from.map_or(self.end, |from| from.min(self.end));
        // Replay does not need later snapshots, but a torn one must be removed, because a later recovery would trust
        // its name.
        for beyond in snapshots.range((Bound::Excluded(max_offset.0), Bound::Unbounded)).copied().collect::<Vec<_>>() {
            if self.read_snapshot(Offset(beyond), now, report)?.is_none() {
                snapshots.remove(&beyond);
            }
        }
        let replay_from = self.load_snapshot(&mut snapshots, max_offset, now, report)?;
        let newest = snapshots.last().copied();
        for &stray in snapshots.iter().filter(|offset| !bases.contains(offset) && Some(**offset) != newest) {
            self.remove_snapshot(Offset(stray))?;
        }
        self.last_snapshot = Offset(newest.unwrap_or(0));
        let is_scanned = |segment: &Segment| {
            segment.size == 0
                || recovered.from.get(&segment.base).is_some_and(|from| *from <= replay_from.max(segment.base))
        };
        let is_all_scanned = self.segments[self.segment_index(replay_from)..].iter().all(is_scanned);
        let nothing_new = is_all_scanned && !recovered.saw_producer;
        if replay_from < self.end && !nothing_new {
            self.replay_producers(replay_from, &recovered.from)?;
            self.producers.expire(now, self.config.producer_id_expiration_ms);
        }
        Ok(())
    }

    /// Removes the snapshots of records that the log no longer has. That must be durable before others take their place.
    pub(crate) fn remove_snapshots_above_end(&mut self, snapshots: &mut BTreeSet<i64>) -> Result<(), LogError> {
        let stale = snapshots.split_off(&self.end.0.saturating_add(1));
        stale.iter().try_for_each(|offset| self.remove_snapshot(Offset(*offset)))?;
        if stale.is_empty() { Ok(()) } else { self.sync_entries_now() }
    }

    /// Loads the latest valid snapshot up to `max_offset` and removes corrupt ones. Returns the offset at which replay
    /// starts.
    ///
    /// That may be below the log start offset, because batches hidden by DeleteRecords still contribute to producer
    /// state.
    pub(crate) fn load_snapshot(
        &mut self,
        snapshots: &mut BTreeSet<i64>,
        max_offset: Offset,
        now: TimestampMs,
        report: &mut RecoveryReport,
    ) -> Result<Offset, LogError> {
        let first = self.segments.first().map_or(self.start, |segment| segment.base);
        // An earlier snapshot has outlived its segment, which may have ended a transaction that is open in it.
        while let Some(&offset) = snapshots.range(..=max_offset.0).next_back().filter(|offset| **offset >= first.0) {
            if let Some(states) = self.read_snapshot(Offset(offset), now, report)? {
                self.producers = states;
                self.refill_windows(Offset(offset), now)?;
                return Ok(Offset(offset));
            }
            snapshots.remove(&offset);
        }
        Ok(first)
    }

    /// Reads a snapshot. A corrupt snapshot is removed and reported.
    fn read_snapshot(
        &self,
        offset: Offset,
        now: TimestampMs,
        report: &mut RecoveryReport,
    ) -> Result<Option<ProducerStates>, LogError> {
        let name = segment_file_name(offset, FileKind::Snapshot);
        let path = self.dir.join(&name);
        let bytes = match OPEN_FILES.open_with_retry(|| fs::read(&path)) {
            Ok(bytes) => bytes,
            // It was deleted together with its segment.
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(e) => return Err(e).at("read", &path),
        };
        match ProducerStates::from_snapshot(&bytes, now, self.config.producer_id_expiration_ms) {
            Ok(states) => Ok(Some(states)),
            Err(e) => {
                report.note(format!("discarded {name} ({e}); rebuilt the producer state from the batches"));
                self.remove_snapshot(offset)?;
                Ok(None)
            }
        }
    }

    /// Replays the batch headers from `from` to the log end into the producer state. `rebuild_txns_from` has, by base
    /// offset, the offset from which a segment's aborted transactions are added to its index.
    pub(crate) fn replay_producers(
        &mut self,
        from: Offset,
        rebuild_txns_from: &BTreeMap<Offset, Offset>,
    ) -> Result<(), LogError> {
        for i in self.segment_index(from)..self.segments.len() {
            let segment = &self.segments[i];
            let Some(first) = segment.entry_of(from)? else { continue };
            let rebuild_from = rebuild_txns_from.get(&segment.base).copied();
            let file = segment.file()?;
            let path = segment.path(FileKind::Log);
            let mut scanner = Scanner::new(&file, &path, first.position, segment.size, 16 * LOOKUP_CHUNK);
            loop {
                let entry = match scanner.next()? {
                    Step::Entry(entry) => entry,
                    Step::End => break,
                    Step::Torn(reason) => return Err(LogError::corrupt(&path, reason)),
                };
                let Some(header) = entry.header else { continue };
                if !header.has_producer_id() || header.base_offset < from {
                    continue;
                }
                let marker = if header.is_control() && entry.size <= 1 << 16 {
                    let bytes = read_entry(&file, &path, &entry)?;
                    read_marker(&header, &bytes).map_err(|e| LogError::corrupt(&path, e.to_string()))?
                } else {
                    None
                };
                self.replay(i, &header, marker, rebuild_from.is_some_and(|from| header.base_offset >= from));
            }
            let segment = &mut self.segments[i];
            ignore_disk_full(segment.write_pending_aborted())?;
            if !segment.pending_aborted.is_empty() {
                // The next recovery must rebuild these entries too.
                self.recovery_point = self.recovery_point.min(segment.base);
                self.has_pending_indexes = true;
            }
            segment.release();
        }
        Ok(())
    }

    pub(crate) fn remove_snapshot(&self, offset: Offset) -> Result<(), LogError> {
        Ok(logbus_removal::remove_derived(&self.dir.join(segment_file_name(offset, FileKind::Snapshot))).map(drop)?)
    }
}
