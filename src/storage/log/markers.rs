//! Empty files in a log's directory, whose names hold an offset for recovery: `logbus-truncating-to-812`.
//!
//! A name is written atomically, needs no data block on a full disk, survives any copy, and costs recovery no read.

use std::fs::File;
use std::path::{Path, PathBuf};

use super::error::{IoContext, LogError};
use super::files::sync_dir;
use super::open::list_file_names;
use super::open_files::OPEN_FILES;
use logbus_model::Offset;

/// What a marker says about its offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Marker {
    /// A truncation is under way, so the checkpoints do not hold above the offset.
    TruncatingTo,
    /// Recovery is rebuilding the indexes from the offset on, and must do so again if it is interrupted.
    RebuildingFrom,
    /// Compaction has left no gap before a segment that starts above the offset. A clean shutdown removes the marker,
    /// because Kafka would not maintain it.
    CompactedTo,
    /// Compaction may have left gaps below the offset. It takes the place of [`Marker::CompactedTo`] at a clean shutdown.
    GapsBelow,
    /// The log has had a remote part from the offset on, so its first leader epoch may precede its first segment.
    TieredFrom,
    /// Records up to the offset were committed, and this log lacks some of them.
    CommittedTo,
    /// The holes below the offset have been reported.
    LostTo,
    /// The log start offset, while the disk is too full for its checkpoint file.
    StartsAt,
}

impl Marker {
    const ALL: [Marker; 8] = [
        Marker::TruncatingTo,
        Marker::RebuildingFrom,
        Marker::CompactedTo,
        Marker::GapsBelow,
        Marker::TieredFrom,
        Marker::CommittedTo,
        Marker::LostTo,
        Marker::StartsAt,
    ];

    const fn prefix(self) -> &'static str {
        match self {
            Marker::TruncatingTo => "logbus-truncating-to-",
            Marker::RebuildingFrom => "logbus-rebuilding-from-",
            Marker::CompactedTo => "logbus-compacted-to-",
            Marker::GapsBelow => "logbus-gaps-below-",
            Marker::TieredFrom => "logbus-tiered-from-",
            Marker::CommittedTo => "logbus-committed-to-",
            Marker::LostTo => "logbus-lost-to-",
            Marker::StartsAt => "logbus-starts-at-",
        }
    }

    fn path(self, dir: &Path, offset: Offset) -> PathBuf {
        dir.join(format!("{}{offset}", self.prefix()))
    }
}

/// The markers of one log.
#[derive(Debug, Default)]
pub(crate) struct Markers(Vec<(Marker, Offset)>);

impl Markers {
    /// Finds the markers among the names of a directory's files.
    pub(crate) fn among(names: &[String]) -> Markers {
        let parse = |name: &String| {
            let offset = |marker: Marker| name.strip_prefix(marker.prefix())?.parse().ok().filter(|n| *n >= 0);
            Marker::ALL.into_iter().find_map(|marker| Some((marker, Offset(offset(marker)?))))
        };
        Markers(names.iter().filter(|name| name.starts_with("logbus-")).filter_map(parse).collect())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns a marker's offset. If a crash left the old file beside the new one, the more cautious one counts.
    #[inline]
    pub(crate) fn get(&self, marker: Marker) -> Option<Offset> {
        let offsets = self.0.iter().filter(|(kind, _)| *kind == marker).map(|(_, offset)| *offset);
        if matches!(marker, Marker::TruncatingTo | Marker::RebuildingFrom) { offsets.min() } else { offsets.max() }
    }

    /// Keeps a marker in memory, because the disk is too full for its file.
    pub(crate) fn remember(&mut self, marker: Marker, offset: Offset) {
        self.0.push((marker, offset));
    }

    /// Like `Log::set_marker`, for a log that is not open.
    pub(crate) fn set(&mut self, dir: &Path, marker: Marker, offset: Offset) -> Result<(), LogError> {
        self.add(dir, marker, offset)?;
        sync_dir(dir)?;
        self.remove_earlier(dir, marker, offset)
    }

    /// Writes a marker that only has to survive a kill.
    pub(crate) fn add(&mut self, dir: &Path, marker: Marker, offset: Offset) -> Result<(), LogError> {
        if !self.0.contains(&(marker, offset)) {
            let path = marker.path(dir, offset);
            let create = || File::options().create(true).append(true).open(&path);
            OPEN_FILES.open_with_retry(create).at("create", &path)?;
            self.0.push((marker, offset));
        }
        Ok(())
    }

    /// Removes a marker, without a sync.
    pub(crate) fn clear(&mut self, dir: &Path, marker: Marker) -> Result<(), LogError> {
        self.remove_where(dir, |other| other.0 == marker)
    }

    /// Removes a marker's other files, once the one for `current` is durable.
    pub(crate) fn remove_earlier(&mut self, dir: &Path, marker: Marker, current: Offset) -> Result<(), LogError> {
        self.remove_where(dir, |other| other.0 == marker && other.1 != current)
    }

    fn remove_where(&mut self, dir: &Path, is_old: impl Fn(&(Marker, Offset)) -> bool) -> Result<(), LogError> {
        while let Some(i) = self.0.iter().position(&is_old) {
            let (marker, offset) = self.0[i];
            logbus_removal::remove_derived(&marker.path(dir, offset))?;
            self.0.swap_remove(i);
        }
        Ok(())
    }
}

/// Makes the next recovery of the log in `dir` verify all of it and hide the records below `log_start`, whatever the
/// checkpoint files say. Call it before a log that was set aside is put back.
///
/// # Errors
/// [`LogError::Io`] if the directory cannot be changed.
pub fn distrust_checkpoints(dir: &Path, log_start: Offset) -> Result<(), LogError> {
    let mut markers = Markers::among(&list_file_names(dir)?);
    if markers.get(Marker::StartsAt).unwrap_or_default() < log_start {
        markers.set(dir, Marker::StartsAt, log_start)?;
    }
    // Without the cleaner's checkpoint, any gap may be one that compaction left.
    markers.set(dir, Marker::CompactedTo, Offset(i64::MAX))?;
    markers.set(dir, Marker::TruncatingTo, Offset::ZERO)
}
