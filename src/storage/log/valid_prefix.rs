//! Finds the part of a corrupt log that precedes the damage. It changes no file.

use std::fs::File;
use std::path::Path;

use super::epochs::LeaderEpochs;
use super::error::{IoContext as _, LogError};
use super::files::{FileKind, segment_file_name};
use super::scan::{SCAN_CHUNK, Scanner, Step};
use super::validity::Bounds;
use logbus_model::{LeaderEpoch, Offset};

/// The records before a log's first invalid batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidPrefix {
    /// The offset after the last valid record.
    pub end: Offset,
    /// The start offsets of the log's leader epochs.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
}

impl ValidPrefix {
    /// Scans the log in `dir`, whose first damaged segment has the base offset `segment`.
    pub fn scan(dir: &Path, segment: Offset) -> Result<ValidPrefix, LogError> {
        let mut epochs = match LeaderEpochs::load(dir.into(), true) {
            // A power cut can tear the file, and the batches have the latest epochs too.
            Err(LogError::Corrupt { .. }) => LeaderEpochs::empty(dir.into()),
            loaded => loaded?,
        };

        let path = dir.join(segment_file_name(segment, FileKind::Log));
        let file = File::open(&path).at("open", &path)?;
        let size = file.metadata().at("stat", &path)?.len();
        let mut scanner = Scanner::new(&file, &path, 0, size, SCAN_CHUNK);

        let bounds = Bounds::of_segment(segment, None);
        let mut end = segment;
        while let Step::Entry(entry) = scanner.next()? {
            if scanner.find_defect(&entry, Bounds { next: end, ..bounds })?.is_some() {
                break;
            }
            if let Some(header) = entry.header {
                epochs.correct(&header);
            }
            end = entry.last_offset.next();
        }
        Ok(ValidPrefix { end, epochs: epochs.entries().to_vec() })
    }
}
