//! Recovers the producer state from the latest valid snapshot and the batches after it.

use std::collections::BTreeSet;
use std::fs;
use std::ops::Bound;

use super::RecoveryReport;
use super::listing::remove_all;
use super::segments::Recovered;
use crate::append::read_marker;
use crate::error::{IoContext, LogError, ignore_disk_full};
use crate::files::{FileKind, segment_file_name};
use crate::handle::Log;
use crate::open_files::OPEN_FILES;
use crate::producers::ProducerStates;
use crate::scan::{LOOKUP_CHUNK, Scanner, Step, read_entry};
use logbus_model::{Offset, TimestampMs};

impl Log {
    pub(super) fn recover_producers(
        &mut self,
        mut snapshots: BTreeSet<i64>,
        recovered: Option<Recovered>,
        now: TimestampMs,
        report: &mut RecoveryReport,
    ) -> Result<(), LogError> {
        let bases: BTreeSet<i64> = self.segments.iter().map(|s| s.base.0).collect();
        for stale in snapshots.split_off(&self.end.0.saturating_add(1)) {
            self.remove_snapshot(Offset(stale))?;
        }
        // Replay the whole recovered range, so that the transaction index is complete too.
        let max_offset = recovered.map_or(self.end, |r| r.from.min(self.end));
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
        let nothing_new = recovered.is_some_and(|r| replay_from >= r.from && !r.saw_producer);
        if replay_from < self.end && !nothing_new {
            let rebuild_txns_from = recovered.map_or(self.end, |r| r.from);
            self.replay_producers(replay_from, rebuild_txns_from)?;
            self.producers.expire(now, self.config.producer_id_expiration_ms);
        }
        Ok(())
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
        while let Some(&offset) = snapshots.range(..=max_offset.0).next_back() {
            if let Some(states) = self.read_snapshot(Offset(offset), now, report)? {
                self.producers = states;
                self.refill_windows(Offset(offset), now)?;
                return Ok(Offset(offset));
            }
            snapshots.remove(&offset);
        }
        Ok(self.segments.first().map_or(self.start, |segment| segment.base))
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

    /// Replays the batch headers from `from` to the log end into the producer state. Aborted transactions whose markers
    /// are at or after `rebuild_txns_from` are added to the transaction indexes.
    pub(crate) fn replay_producers(&mut self, from: Offset, rebuild_txns_from: Offset) -> Result<(), LogError> {
        for i in self.segment_index(from)..self.segments.len() {
            let segment = &self.segments[i];
            let Some(first) = segment.entry_of(from)? else { continue };
            let (file, path) = (segment.file()?, segment.path(FileKind::Log));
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
                self.replay(i, &header, marker, header.base_offset >= rebuild_txns_from);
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
        remove_all(vec![self.dir.join(segment_file_name(offset, FileKind::Snapshot))])
    }
}
