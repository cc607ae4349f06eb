//! Lists a partition directory during recovery: completes swaps, removes leftover files and groups the rest by kind.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use super::RecoveryReport;
use crate::error::{IoContext, LogError};
use crate::files::{FileKind, parse_file_name, segment_file_name};
use crate::open_files::OPEN_FILES;
use crate::scan::{LOOKUP_CHUNK, Scanner, Step};
use logbus_model::Offset;
use logbus_model::plural;

/// The files of a partition directory, by kind.
#[derive(Default)]
pub(super) struct Listing {
    /// Sizes of `.log` files by base offset.
    pub(super) logs: BTreeMap<i64, u64>,
    pub(super) indexes: BTreeSet<(i64, FileKind)>,
    pub(super) snapshots: BTreeSet<i64>,
}

/// Completes or rolls back an interrupted compaction (`LogLoader`). Returns whether any file was removed or renamed.
///
/// `.cleaned` files are incomplete. `.swap` files are complete, unless a `.cleaned` file of the same run remains, and
/// replace the segments that they cover.
pub(super) fn finish_swaps(dir: &Path, found: &[String], report: &mut RecoveryReport) -> Result<bool, LogError> {
    let mut cleaned = Vec::new();
    let mut swaps = Vec::new();
    let mut min_cleaned = i64::MAX;
    let mut deleted = false;
    for name in found {
        match parse_file_name(name) {
            Some((_, _, "deleted")) => {
                remove_all(vec![dir.join(name)])?;
                deleted = true;
            }
            Some((offset, _, "cleaned")) => {
                min_cleaned = min_cleaned.min(offset.0);
                cleaned.push(dir.join(name));
            }
            Some((offset, kind, "swap")) => swaps.push((offset, kind, dir.join(name))),
            _ => {}
        }
    }
    if cleaned.is_empty() && swaps.is_empty() {
        return Ok(deleted);
    }
    if !cleaned.is_empty() {
        report.note(format!("removed {} of an interrupted compaction", plural(cleaned.len(), "file")));
        remove_all(cleaned)?;
    }
    let (undone, done): (Vec<_>, Vec<_>) = swaps.into_iter().partition(|(offset, _, _)| offset.0 >= min_cleaned);
    remove_all(undone.into_iter().map(|(_, _, path)| path).collect())?;
    let mut covered: Option<(Offset, Offset)> = None;
    for (base, _, path) in done.iter().filter(|(_, kind, _)| *kind == FileKind::Log) {
        let size = fs::metadata(path).at("stat", path)?.len();
        let file = OPEN_FILES.open_with_retry(|| fs::File::open(path)).at("open", path)?;
        let mut scanner = Scanner::new(&file, path, 0, size, LOOKUP_CHUNK);
        // An empty segment also replaces the indexes of the one with its base offset.
        let mut next = base.next();
        while let Step::Entry(entry) = scanner.next()? {
            next = entry.last_offset.next();
        }
        let (low, high) = covered.unwrap_or((*base, next));
        covered = Some((low.min(*base), high.max(next)));
    }
    if let Some((low, high)) = covered {
        report.note(format!("completed an interrupted compaction of offsets {low} to {high}"));
        for name in list_file_names(dir)? {
            if let Some((base, kind, "")) = parse_file_name(&name)
                && kind != FileKind::Snapshot
                && base >= low
                && base < high
            {
                remove_all(vec![dir.join(&name)])?;
            }
        }
    }
    for (base, kind, path) in done {
        let live = dir.join(segment_file_name(base, kind));
        fs::rename(&path, &live).at("rename", &path)?;
    }
    Ok(true)
}

pub(super) fn list(dir: &Path, found: Vec<String>, report: &mut RecoveryReport) -> Result<Listing, LogError> {
    let mut listing = Listing::default();
    for name in found {
        let path = dir.join(&name);
        match parse_file_name(&name) {
            Some((base, FileKind::Log, "")) => {
                listing.logs.insert(base.0, fs::metadata(&path).at("stat", &path)?.len());
            }
            Some((offset, FileKind::Snapshot, "")) => {
                listing.snapshots.insert(offset.0);
            }
            Some((base, kind, "")) => {
                listing.indexes.insert((base.0, kind));
            }
            // Left by an atomic write that was interrupted before its rename.
            _ if name.ends_with(".tmp") => remove_all(vec![path])?,
            _ => {}
        }
    }
    let orphans: Vec<_> =
        listing.indexes.iter().filter(|(base, _)| !listing.logs.contains_key(base)).copied().collect();
    for (base, kind) in orphans {
        let name = segment_file_name(Offset(base), kind);
        report.note(format!("removed {name}, which has no segment"));
        remove_all(vec![dir.join(name)])?;
        listing.indexes.remove(&(base, kind));
    }
    Ok(listing)
}

pub(crate) fn list_file_names(dir: &Path) -> Result<Vec<String>, LogError> {
    let mut names = Vec::new();
    for entry in OPEN_FILES.open_with_retry(|| fs::read_dir(dir)).at("list", dir)? {
        // Log files always have UTF-8 names.
        if let Ok(name) = entry.at("list", dir)?.file_name().into_string() {
            names.push(name);
        }
    }
    Ok(names)
}

pub(crate) fn remove_all(paths: Vec<PathBuf>) -> Result<(), LogError> {
    for path in paths {
        match fs::remove_file(&path) {
            Err(e) if e.kind() != std::io::ErrorKind::NotFound => return Err(e).at("remove", &path),
            _ => {}
        }
    }
    Ok(())
}
