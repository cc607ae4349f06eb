//! Retention of the segments and snapshots that a later snapshot has replaced (KIP-630).

use std::time::Duration;

use logbus_log::storage::checkpoints_in;
use logbus_log::{Log, LogError};
use logbus_model::{Offset, TimestampMs};
use logbus_removal::DeleteCause;

/// The interval at which retention runs between snapshots, as in Kafka.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_mins(1);

/// The limits on the history. `None` means no limit.
#[derive(Clone, Copy, Debug)]
pub(super) struct Retention {
    /// `metadata.max.retention.bytes`.
    pub(super) max_bytes: Option<u64>,
    /// `metadata.max.retention.ms`.
    pub(super) max_age: Option<Duration>,
}

#[derive(Clone, Copy, Debug)]
struct SnapshotFile {
    end: Offset,
    bytes: u64,
    age: Duration,
}

impl Retention {
    /// Returns the offset below which the history is deleted: 0, or the end of a snapshot. `segments` has the end offset
    /// and size of each segment.
    fn cutoff(self, snapshots: &[SnapshotFile], segments: &[(Offset, u64)]) -> Offset {
        let bytes_from = |from: Offset| -> u64 {
            let snapshots = snapshots.iter().filter(|file| file.end >= from).map(|file| file.bytes);
            snapshots.chain(segments.iter().filter(|(end, _)| *end > from).map(|(_, bytes)| *bytes)).sum()
        };
        let expired = snapshots.iter().rfind(|file| self.max_age.is_some_and(|max| file.age >= max));
        let mut cutoff = expired.map_or(Offset::ZERO, |file| file.end);
        for file in snapshots {
            if self.max_bytes.is_none_or(|max| bytes_from(cutoff) <= max) {
                break;
            }
            cutoff = cutoff.max(file.end);
        }
        cutoff
    }

    /// Deletes the history that exceeds the limits. The snapshot that ends at `in_use` and everything after it stay.
    pub(super) fn enforce(self, log: &mut Log, in_use: Offset) -> Result<(), LogError> {
        let files = checkpoints_in(log.dir())?;
        let mut snapshots = Vec::new();
        for (name, path) in files.iter().filter(|(name, _)| name.end <= in_use) {
            let stat = path.metadata().and_then(|stat| Ok((stat.len(), stat.modified()?)));
            let (bytes, written) =
                stat.map_err(|source| LogError::Io { action: "stat", path: path.clone(), source })?;
            snapshots.push(SnapshotFile { end: name.end, bytes, age: written.elapsed().unwrap_or_default() });
        }
        let ends = log.segments().skip(1).map(|(base, _)| base).chain([log.end_offset()]);
        let segments: Vec<(Offset, u64)> = ends.zip(log.segments().map(|(_, bytes)| bytes)).collect();
        let cutoff = self.cutoff(&snapshots, &segments);

        // A snapshot before the first segment is of no use, because the records after it are gone.
        let first_kept = cutoff.max(log.start_offset()).min(in_use);
        for (_, path) in files.into_iter().filter(|(name, _)| name.end < first_kept) {
            logbus_removal::delete_file(&path, DeleteCause::Snapshotted)?;
        }
        // The active segment may otherwise grow to ten times the default size limit.
        if log.active_base_offset() < cutoff {
            log.roll_active(TimestampMs::now())?;
        }
        while log.delete_first_segment(cutoff, DeleteCause::Snapshotted)?.is_some() {}
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_history_goes_first_and_the_latest_snapshot_always_stays() {
        let snapshots = [(10, 9), (20, 5), (30, 1)].map(|(end, hours)| SnapshotFile {
            end: Offset(end),
            bytes: 10,
            age: Duration::from_hours(hours),
        });
        let segments = [(Offset(10), 100), (Offset(25), 100), (Offset(40), 100)];
        let cutoff = |max_bytes, hours: Option<u64>| {
            Retention { max_bytes, max_age: hours.map(Duration::from_hours) }.cutoff(&snapshots, &segments).get()
        };
        assert_eq!(cutoff(None, None), 0);
        assert_eq!([330, 329, 229, 219, 0].map(|bytes| cutoff(Some(bytes), None)), [0, 10, 20, 30, 30]);
        assert_eq!([10, 6, 2, 0].map(|hours| cutoff(None, Some(hours))), [0, 10, 20, 30]);
        assert_eq!((cutoff(Some(329), Some(2)), cutoff(Some(229), Some(6))), (20, 20));
    }
}
