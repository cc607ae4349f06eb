//! Completes or rolls back a compaction that a crash interrupted (`LogLoader`).
//!
//! `.cleaned` files are incomplete. `.swap` files are complete, unless a `.cleaned` file of the same run remains, and
//! replace the segments that they cover. Each phase is synced before the next, because a crash can interrupt this too.

use std::fs;
use std::path::{Path, PathBuf};

use super::RecoveryReport;
use super::listing::list_file_names;
use crate::error::{IoContext, LogError, ignore_disk_full};
use crate::files::{FileKind, parse_file_name, segment_file_name, sync_dir};
use crate::markers::{Marker, Markers};
use crate::open_files::OPEN_FILES;
use crate::scan::{LOOKUP_CHUNK, Scanner, Step};
use logbus_model::{Offset, plural};
use logbus_removal::{DeleteCause, delete_file, rename};

/// Returns whether any file was removed or renamed.
pub(super) fn finish_swaps(dir: &Path, found: &[String], report: &mut RecoveryReport) -> Result<bool, LogError> {
    let with_suffix = |wanted: &str| -> Vec<(Offset, FileKind, PathBuf)> {
        let parse = |name: &String| match parse_file_name(name) {
            Some((base, kind, suffix)) if suffix == wanted => Some((base, kind, dir.join(name))),
            _ => None,
        };
        found.iter().filter(|name| name.ends_with(wanted)).filter_map(parse).collect()
    };
    let deleted = with_suffix("deleted");
    let cleaned = with_suffix("cleaned");
    let swaps = with_suffix("swap");
    deleted.iter().try_for_each(|(_, _, path)| delete_file(path, DeleteCause::Retired))?;
    if cleaned.is_empty() && swaps.is_empty() {
        return Ok(!deleted.is_empty());
    }
    // After a kill, the names that decide what follows may not be durable yet.
    sync_dir(dir)?;

    let min_cleaned = cleaned.iter().map(|(base, ..)| *base).min();
    let (undone, done): (Vec<_>, Vec<_>) =
        swaps.into_iter().partition(|(base, ..)| min_cleaned.is_some_and(|min| *base >= min));
    if !cleaned.is_empty() {
        report.note(format!("removed {} of an interrupted compaction", plural(cleaned.len(), "file")));
        // Without the `.cleaned` files, the incomplete `.swap` files would count as complete.
        for files in [undone, cleaned] {
            files.iter().try_for_each(|(_, _, path)| delete_file(path, DeleteCause::Abandoned))?;
            sync_dir(dir)?;
        }
    }
    for (base, _, path) in done.iter().filter(|(_, kind, _)| *kind == FileKind::Log) {
        remove_replaced_segments(dir, *base, path, report)?;
    }
    for (base, kind, path) in done {
        let live = dir.join(segment_file_name(base, kind));
        if kind == FileKind::Log { rename(&path, &live)? } else { logbus_removal::replace_derived(&path, &live)? }
    }
    sync_dir(dir).map(|()| true)
}

/// Deletes the segments that the cleaned segment in `swap` covers.
fn remove_replaced_segments(
    dir: &Path,
    base: Offset,
    swap: &Path,
    report: &mut RecoveryReport,
) -> Result<(), LogError> {
    let size = fs::metadata(swap).at("stat", swap)?.len();
    let file = OPEN_FILES.open_with_retry(|| fs::File::open(swap)).at("open", swap)?;
    let mut scanner = Scanner::new(&file, swap, 0, size, LOOKUP_CHUNK);
    // An empty segment also replaces the indexes of the one with its base offset.
    let mut end = base.next();
    while let Step::Entry(entry) = scanner.next()? {
        end = entry.last_offset.next();
    }
    report.note(format!("completed an interrupted compaction of offsets {base} to {end}"));

    let names = list_file_names(dir)?;
    // Indexes that were already renamed cannot be told from the old ones, so all are rebuilt.
    let mut markers = Markers::among(&names);
    let from = markers.get(Marker::RebuildingFrom).map_or(base, |from| from.min(base));
    ignore_disk_full(markers.set(dir, Marker::RebuildingFrom, from))?;
    for name in names {
        if matches!(parse_file_name(&name), Some((old, kind, "")) if kind != FileKind::Snapshot && (base..end).contains(&old))
        {
            delete_file(&dir.join(name), DeleteCause::Compacted)?;
        }
    }
    sync_dir(dir)
}
