//! Checks `leader-epoch-checkpoint` against the batches. The file has no checksum, and followers truncate their logs
//! based on it. Only a batch with another epoch is evidence against it; a gap that compaction left is not.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use super::RecoveryReport;
use crate::epochs::LeaderEpochs;
use crate::error::LogError;
use crate::files::FileKind;
use crate::handle::Log;
use crate::scan::{LOOKUP_CHUNK, Scanner, Step};
use crate::segment::Segment;
use logbus_model::Offset;
use logbus_wire::batch::BatchHeader;

/// Followers rarely diverge before these, and each costs two lookups.
const EPOCHS_TO_VERIFY: usize = 8;

/// Reads the file, or rebuilds it from the batches if it cannot be parsed.
pub(super) fn load_epochs(
    dir: &Arc<Path>,
    segments: &[Segment],
    is_synced: bool,
    report: &mut RecoveryReport,
) -> Result<LeaderEpochs, LogError> {
    let reason = match LeaderEpochs::load(Arc::clone(dir), is_synced) {
        Err(LogError::Corrupt { reason, .. }) => reason,
        loaded => return loaded,
    };
    let mut epochs = LeaderEpochs::empty(Arc::clone(dir));
    correct_epochs(segments, &mut epochs)?;
    // Kafka leaves the file empty until the log has its first epoch.
    let is_unused = epochs.entries().is_empty() && fs::metadata(epochs.path()).is_ok_and(|file| file.len() == 0);
    if !is_unused {
        report.note(format!("leader-epoch-checkpoint is corrupt ({reason}); rebuilt it from the batches"));
    }
    epochs.write()?;
    Ok(epochs)
}

impl Log {
    /// Corrects the leader epochs from all batches, if the file was out of order or a sample of batches contradicts it.
    pub(super) fn verify_epochs(&mut self, report: &mut RecoveryReport) -> Result<(), LogError> {
        let is_out_of_order = self.epochs.is_dirty();
        if !is_out_of_order && !self.sample_contradicts_epochs()? {
            return Ok(());
        }
        let before = self.epochs.entries().to_vec();
        correct_epochs(&self.segments, &mut self.epochs)?;
        self.epochs.truncate_from_start(self.start);
        // Nothing changes if the epochs decrease in the batches, as in a log that was moved to a new cluster.
        if is_out_of_order || self.epochs.entries() != before {
            report.note("leader-epoch-checkpoint does not match the batches; corrected it");
            self.epochs.write()?;
        }
        Ok(())
    }

    /// Checks the first and the last batch, and the batches on both sides of the start of the latest epochs.
    fn sample_contradicts_epochs(&self) -> Result<bool, LogError> {
        let starts = self.epochs.entries().iter().rev().take(EPOCHS_TO_VERIFY).map(|(_, start)| *start);
        let sample = starts.flat_map(|start| [start + -1, start]).chain([self.local_start_offset(), self.end + -1]);
        for offset in sample.filter(|offset| (self.local_start_offset()..self.end).contains(offset)) {
            if self.header_at(offset)?.is_some_and(|batch| !self.epochs.agrees_with(&batch)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the header of the batch that contains `offset`, or of the next batch. `None` if it is corrupt.
    fn header_at(&self, offset: Offset) -> Result<Option<BatchHeader>, LogError> {
        match self.segments[self.segment_index(offset)].entry_of(offset) {
            Ok(entry) => Ok(entry.and_then(|entry| entry.header)),
            Err(LogError::Corrupt { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

fn correct_epochs(segments: &[Segment], epochs: &mut LeaderEpochs) -> Result<(), LogError> {
    for segment in segments.iter().filter(|segment| segment.size > 0) {
        let file = segment.file()?;
        let path = segment.path(FileKind::Log);
        let mut scanner = Scanner::new(&file, &path, 0, segment.size, 16 * LOOKUP_CHUNK);
        while let Step::Entry(entry) = scanner.next()? {
            entry.header.inspect(|batch| epochs.correct(batch));
        }
        segment.release();
    }
    Ok(())
}
