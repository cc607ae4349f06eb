//! Deletes records that were set aside.

use std::fs;
use std::path::Path;

use tracing::{info, warn};

use crate::error::IoContext as _;
use crate::{Entry, Segment, batches, list, rules};
use logbus_log::files::{FileKind, Space, segment_file_name};
use logbus_model::Offset;
use logbus_removal::set_aside::{Manifest, tails};
use logbus_removal::{DeleteCause, DiskUsage, FileError, SetAsideCause, delete_dir, delete_file, remove_derived};

/// Holds a log start offset that the partition reached through a loss, because the record of that loss may go first.
pub(crate) const LOST_END_FILE: &str = "logbus-lost-end";

impl Entry {
    /// Deletes the records and the manifest. A replica takes its tails with it.
    pub fn delete(&self, order: DeleteCause) -> Result<(), FileError> {
        // The records go first, because without a manifest they would never expire.
        self.segments.iter().try_for_each(|segment| delete_file(&segment.path, order))?;
        delete_dir(&self.path, order)?;
        info!(partition = %self.partition, id = %self.id, bytes = self.bytes(), ?order, "deleted records that were set aside");
        Ok(())
    }

    /// Deletes the first `count` segments, and the directory if nothing is left to report. Returns the bytes freed.
    pub fn delete_oldest(&self, count: usize, order: DeleteCause) -> Result<u64, FileError> {
        let (oldest, rest) = self.segments.split_at(count.min(self.segments.len()));
        let bytes = oldest.iter().map(|segment| segment.bytes).sum();
        let is_kept = self.lost().is_some() || self.has_only_indexes();
        if rest.iter().all(|segment| segment.bytes == 0) && !is_kept && !self.has_tails()? {
            return self.delete(order).map(|()| bytes);
        }
        for segment in oldest {
            delete_file(&segment.path, order)?;
            // The producer snapshot of the next segment stays, so that the rest can be recovered.
            for kind in FileKind::ALL.into_iter().filter(|kind| *kind != FileKind::Log) {
                remove_derived(&self.path.join(segment_file_name(Offset(segment.base), kind)))?;
            }
        }
        if bytes > 0 {
            info!(partition = %self.partition, id = %self.id, bytes, ?order, "deleted the oldest records that were set aside");
        }
        Ok(bytes)
    }

    /// Returns whether it has the indexes that a repair replaced. They stay until they expire.
    fn has_only_indexes(&self) -> bool {
        let is_repair =
            |manifest: &Manifest| manifest.reason == SetAsideCause::Replaced && manifest.truncated_to.is_none();
        !self.is_replica && self.manifest.as_ref().is_some_and(is_repair)
    }

    /// Returns whether it is a replica with tails, which expire on their own.
    pub fn has_tails(&self) -> Result<bool, FileError> {
        Ok(self.is_replica && tails(&self.path)?.iter().any(|tail| !matches!(Entry::read(tail), Ok(None))))
    }

    /// Returns whether the partition is known to have reached this log start offset through a loss.
    pub(crate) fn is_lost_end(&self, log_start: i64) -> bool {
        (self.reason() == SetAsideCause::Emptied.name() && self.lost().is_some_and(|lost| lost.end == log_start))
            || fs::read_to_string(self.path.join(LOST_END_FILE)).is_ok_and(|text| text.trim().parse() == Ok(log_start))
    }
}

/// Applies the partition's log start offset to an entry. `lost_ends` are the end offsets of the partition's known losses.
/// A log start that only jumped to one of them is no order to delete anything.
pub fn follow_log_start(entry: &Entry, log_start: i64, lost_ends: &[i64]) -> Result<(), FileError> {
    let Some(manifest) = &entry.manifest else { return Ok(()) };
    if log_start <= manifest.log_start || entry.is_lost_end(log_start) {
        return Ok(());
    }
    if lost_ends.contains(&log_start) {
        let path = entry.path.join(LOST_END_FILE);
        return fs::write(&path, format!("{log_start}\n")).at("write", &path);
    }
    // A file that cannot be read stays until it expires.
    let end =
        |last: &Segment| batches::summarize(&last.path, last.base).map_or(i64::MAX, |s| s.end().unwrap_or(last.base));
    let count = rules::below_log_start(&entry.segments, log_start, end);
    entry.delete_oldest(count, DeleteCause::BelowLogStart)?;
    // It comes last, so that the next check repeats an interrupted deletion.
    if entry.path.exists() { Manifest { log_start, ..manifest.clone() }.write(&entry.path) } else { Ok(()) }
}

/// Returns how many bytes must give way to bring the disk of `log_dir` down to `max_percent`.
pub fn space_to_free(log_dir: &Path, max_percent: u8) -> u64 {
    let above = DiskUsage::of(log_dir).map_or(0, |usage| usage.bytes_above(max_percent));
    // A tiny disk can count as full below the limit.
    above.max(Space::of(log_dir).map_or(0, |space| (2 * space.reserve).saturating_sub(space.free)))
}

/// Deletes the oldest records until `bytes` are freed. Calls `on_change` for each entry, and returns the bytes freed.
pub fn give_way<'a>(entries: impl IntoIterator<Item = &'a Entry>, bytes: u64, on_change: impl Fn(&Entry)) -> u64 {
    let delete = |(entry, count): (&Entry, usize)| {
        let freed = entry.delete_oldest(count, DeleteCause::OutOfSpace);
        on_change(entry);
        freed.inspect_err(|error| warn!(%error, "cannot delete records that were set aside")).unwrap_or(0)
    };
    rules::giving_way(entries, bytes).into_iter().map(delete).sum()
}

/// Makes what is set aside give way if the disk is too full to start. The caller must hold the directory's lock.
pub fn free_space_at_startup(log_dir: &Path) {
    if !Space::of(log_dir).is_ok_and(|space| space.is_full(true)) {
        return;
    }
    match list(log_dir) {
        Ok(entries) => _ = give_way(&entries, space_to_free(log_dir, DiskUsage::SET_ASIDE_LIMIT), |_| {}),
        Err(error) => warn!(%error, "cannot list the records that were set aside"),
    }
}
