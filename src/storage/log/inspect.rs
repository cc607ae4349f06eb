//! Offline readers for the files of a log, one entry at a time. Used by `dump-log`, repair and verification.
//!
//! They never write, and never trust their input: a torn or corrupt file is reported with the position. Memory use is
//! bounded by the largest batch that is loaded, decompressed within the caller's limit.

mod indexes;
mod segment;

use std::path::Path;

pub use indexes::IndexReader;
pub(crate) use indexes::read_snapshot;
pub use segment::{BatchInfo, LoadedBatch, SegmentReader, SegmentStep};

use super::files::{
    CLEAN_SHUTDOWN_FILE, FileKind, LEADER_EPOCH_FILE, META_PROPERTIES_FILE, PARTITION_METADATA_FILE, parse_file_name,
};
use logbus_model::Offset;

/// The type of a file in a log directory, based on its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileType {
    /// A file named after an offset: a segment, index or producer snapshot, possibly with a suffix such as `.deleted`.
    Segment(Offset, FileKind),
    /// A snapshot of the metadata log, `<end offset>-<epoch>.checkpoint`: record batches.
    MetadataSnapshot,
    /// `leader-epoch-checkpoint`.
    LeaderEpochs,
    /// An offset checkpoint, such as `recovery-point-offset-checkpoint`.
    OffsetCheckpoint,
    /// `partition.metadata`.
    PartitionMetadata,
    /// `meta.properties`.
    MetaProperties,
    /// `.kafka_cleanshutdown`.
    CleanShutdown,
}

impl FileType {
    /// Returns the type of a file, or `None` for a name that Kafka does not use.
    fn of(path: &Path) -> Option<FileType> {
        let name = path.file_name()?.to_str()?;
        if let Some((offset, kind, _)) = parse_file_name(name) {
            return Some(FileType::Segment(offset, kind));
        }
        match name {
            LEADER_EPOCH_FILE => Some(FileType::LeaderEpochs),
            PARTITION_METADATA_FILE => Some(FileType::PartitionMetadata),
            META_PROPERTIES_FILE => Some(FileType::MetaProperties),
            CLEAN_SHUTDOWN_FILE => Some(FileType::CleanShutdown),
            _ if name.ends_with("-offset-checkpoint") => Some(FileType::OffsetCheckpoint),
            _ if name.ends_with(".checkpoint") => Some(FileType::MetadataSnapshot),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_types_are_detected_by_name() {
        let of = |name: &str| FileType::of(&Path::new("/data/t-0").join(name));
        assert_eq!(of("00000000000000000042.index"), Some(FileType::Segment(Offset(42), FileKind::OffsetIndex)));
        assert_eq!(of("00000000000000000042.log.deleted"), Some(FileType::Segment(Offset(42), FileKind::Log)));
        assert_eq!(of("00000000000000000042-0000000001.checkpoint"), Some(FileType::MetadataSnapshot));
        assert_eq!(of("cleaner-offset-checkpoint"), Some(FileType::OffsetCheckpoint));
        assert_eq!(of("leader-epoch-checkpoint"), Some(FileType::LeaderEpochs));
        assert_eq!(of("notes.txt"), None);
    }
}
