//! Lists a partition directory during recovery: removes leftover files and groups the rest by kind.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use super::RecoveryReport;
use crate::error::{IoContext, LogError};
use crate::files::{FileKind, parse_file_name, segment_file_name, sync_dir};
use crate::open_files::OPEN_FILES;
use logbus_model::Offset;
use logbus_removal::set_aside::MANIFEST_FILE;
use logbus_removal::{DeleteCause, delete_file, remove_derived};

/// The files of a partition directory, by kind.
#[derive(Default)]
pub(super) struct Listing {
    /// Sizes of `.log` files by base offset.
    pub(super) logs: BTreeMap<i64, u64>,
    pub(super) indexes: BTreeSet<(i64, FileKind)>,
    pub(super) snapshots: BTreeSet<i64>,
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
            _ if name.ends_with(".tmp") => delete_file(&path, DeleteCause::Abandoned)?,
            // The directory was about to be set aside, or was put back.
            _ if name == MANIFEST_FILE => _ = remove_derived(&path)?,
            _ => {}
        }
    }
    let orphans: Vec<_> =
        listing.indexes.iter().filter(|(base, _)| !listing.logs.contains_key(base)).copied().collect();
    for &(base, kind) in &orphans {
        let name = segment_file_name(Offset(base), kind);
        report.note(format!("removed {name}, which has no segment"));
        remove_derived(&dir.join(name))?;
        listing.indexes.remove(&(base, kind));
    }
    if !orphans.is_empty() {
        // A new segment may get their name.
        sync_dir(dir)?;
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
