//! Replaces segments with their cleaned version.
//!
//! The order of the renames makes each step crash-safe (`LocalLog.replaceSegments`): recovery deletes `.cleaned` files
//! and completes the swap of `.swap` files (`open/swaps`). The directory is synced between the phases.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::rewrite::{SourceSegment, cleaned_path};
use crate::error::LogError;
use crate::files::{FileKind, segment_file_name};
use crate::handle::Log;
use crate::markers::Marker;
use crate::segment::Segment;
use logbus_model::TimestampMs;
use logbus_removal::{DeleteCause, delete_file, rename, retire};

/// A cleaned segment, synced to disk next to the segments that it will replace.
#[derive(Debug)]
pub struct Rewritten {
    pub(super) dir: Arc<Path>,
    pub(super) truncations: u64,
    pub(super) sources: Vec<SourceSegment>,
    /// Size of its `.log` file.
    pub(super) size: u64,
    /// The files that were written. Empty if nothing changed.
    pub(super) kinds: Vec<FileKind>,
    pub(super) has_aborted: bool,
    /// Whether a transaction marker was removed or given a delete horizon.
    pub(super) changes_markers: bool,
}

impl Rewritten {
    /// Returns whether cleaning left the source segment unchanged.
    pub(super) const fn is_unchanged(&self) -> bool {
        self.kinds.is_empty()
    }
}

/// One rename step of a swap.
#[derive(Debug)]
pub(super) struct Rename {
    pub(super) from: PathBuf,
    pub(super) to: PathBuf,
    /// Whether the file belongs to a segment that is being replaced.
    is_old: bool,
}

impl Rename {
    /// Returns whether the file existed. An old segment may lack some of its indexes.
    pub(super) fn apply(&self) -> Result<bool, LogError> {
        let Rename { from, to, is_old } = self;
        Ok(if *is_old { retire(from, to, DeleteCause::Compacted)? } else { rename(from, to).map(|()| true)? })
    }
}

impl Rewritten {
    /// Returns the renames that swap the segment in, in order.
    pub(super) fn renames(&self) -> Vec<Rename> {
        let base = self.sources[0].base;
        let named = |base, kind, suffix: &str| self.dir.join(segment_file_name(base, kind) + suffix);
        let rename_cleaned = |from: &'static str, to: &'static str| {
            let rename = move |kind| Rename { from: named(base, kind, from), to: named(base, kind, to), is_old: false };
            self.kinds.iter().copied().map(rename)
        };
        let delete_old = self.sources.iter().flat_map(|source| {
            // Keep the producer snapshot at the base offset, where a replay starts. The ones in between are no longer
            // useful.
            let is_first = source.base == base;
            let kinds = FileKind::ALL.into_iter().filter(move |kind| !(is_first && *kind == FileKind::Snapshot));
            kinds.map(|kind| Rename {
                from: named(source.base, kind, ""),
                to: named(source.base, kind, ".deleted"),
                is_old: true,
            })
        });
        rename_cleaned(".cleaned", ".swap").chain(delete_old).chain(rename_cleaned(".swap", "")).collect()
    }
}

impl Drop for Rewritten {
    fn drop(&mut self) {
        for kind in &self.kinds {
            // Files that were swapped in have already been renamed.
            let _ = delete_file(&cleaned_path(&self.dir, self.sources[0].base, *kind), DeleteCause::Abandoned);
        }
    }
}

impl Log {
    /// Replaces the source segments with the cleaned segment. Reads in progress continue on the old files.
    ///
    /// Returns `false` if a source segment was deleted or truncated, or if the log has moved to another directory.
    ///
    /// # Errors
    /// [`LogError`]. If the disk is full, the log keeps its old segments. Otherwise it is fenced, and recovery completes or
    /// rolls back the swap.
    pub fn replace(&mut self, rewritten: &Rewritten, now: TimestampMs) -> Result<bool, LogError> {
        self.replace_by(rewritten, now, Rename::apply)
    }

    /// Like [`Log::replace`], with the function that performs each rename.
    pub(super) fn replace_by(
        &mut self,
        rewritten: &Rewritten,
        now: TimestampMs,
        apply: impl FnMut(&Rename) -> Result<bool, LogError>,
    ) -> Result<bool, LogError> {
        self.check_fence()?;
        let sources = &rewritten.sources;
        let from = self.segments.iter().position(|segment| segment.base == sources[0].base);
        let is_same = |from: usize| {
            let current = self.segments[from..].iter().map(|segment| (segment.base, segment.size));
            from + sources.len() < self.segments.len() && current.zip(sources).all(|(a, b)| a == (b.base, b.size))
        };
        let Some(from) = from
            .filter(|from| self.dir == rewritten.dir && self.truncations == rewritten.truncations && is_same(*from))
        else {
            return Ok(false);
        };
        let range = from..from + sources.len();
        let renamed = self.prepare_swap(rewritten, &range).and_then(|()| self.rename_all(rewritten, apply));
        let renamed = self.fence_unless_disk_full(renamed)?;
        let due = now + self.config.file_delete_delay_ms;
        self.retired.extend(renamed.into_iter().filter(|step| step.is_old).map(|step| (due, step.to)));
        self.entries.add();
        let mut segment = Segment::new(Arc::clone(&self.dir), sources[0].base, rewritten.size, now);
        segment.has_aborted = rewritten.has_aborted;
        self.segments.splice(range, [segment]);
        Ok(true)
    }

    /// Makes the changes that are harmless if no swap follows.
    fn prepare_swap(&mut self, rewritten: &Rewritten, range: &Range<usize>) -> Result<(), LogError> {
        self.segments[range.clone()].iter().for_each(Segment::release);
        if rewritten.changes_markers {
            // A transaction that is open in an earlier snapshot would never end in a replay that starts there.
            self.segments[..range.end].iter().try_for_each(|segment| self.remove_snapshot(segment.base))?;
        }
        let next_base = self.segments[range.end].base;
        if self.markers.get(Marker::CompactedTo).is_none_or(|offset| offset < next_base) {
            // Nothing synced can be lost, so this also covers the other swaps of the pass.
            let synced = self.segments[self.segment_index(self.recovery_point)].base;
            let limit = if self.markers.get(Marker::CompactedTo).is_some() { synced } else { self.active().base };
            self.mark_compacted_to(limit.max(next_base))?;
        } else if rewritten.changes_markers {
            self.sync_entries_now()?;
        }
        Ok(())
    }

    /// Performs a swap's renames, and returns those that found their file. On a full disk, a directory may have no space
    /// for a new name. The earlier renames are then undone, through the same states that recovery knows.
    fn rename_all(
        &mut self,
        rewritten: &Rewritten,
        mut apply: impl FnMut(&Rename) -> Result<bool, LogError>,
    ) -> Result<Vec<Rename>, LogError> {
        let mut done = Vec::new();
        let mut was_old = false;
        for step in rewritten.renames() {
            self.sync_between_phases(&mut was_old, &step)?;
            match apply(&step) {
                Ok(existed) => done.extend(existed.then_some(step)),
                Err(error) if error.is_full() => {
                    let undone = done.iter().rev().try_for_each(|step| {
                        self.sync_between_phases(&mut was_old, step)?;
                        Ok(rename(&step.to, &step.from)?)
                    });
                    // A swap file that came back after a power cut would replace newer segments.
                    let undone = undone.and_then(|()| self.sync_entries_now());
                    return self.fence_on_error(undone).and(Err(error));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(done)
    }

    fn sync_between_phases(&mut self, was_old: &mut bool, step: &Rename) -> Result<(), LogError> {
        if std::mem::replace(was_old, step.is_old) == step.is_old { Ok(()) } else { self.sync_entries_now() }
    }
}
