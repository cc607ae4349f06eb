//! Removes a segment's files, or its last batches.

use std::path::{Path, PathBuf};

use super::Segment;
use crate::error::{IoContext, LogError};
use crate::files::{FileKind, segment_file_name, sync_dir};
use logbus_model::Offset;
use logbus_removal::set_aside::Tail;
use logbus_removal::{DeleteCause, delete_file, remove_derived, retire, truncate};

/// What happens to the records at the end of a log.
pub(crate) enum Disposal {
    Delete(DeleteCause),
    SetAside(Tail),
}

impl Segment {
    /// Renames the segment's files with the suffix `.deleted` and returns the new paths. On a full disk it may delete
    /// them at once instead.
    pub(crate) fn retire(&mut self, cause: DeleteCause) -> Result<Vec<PathBuf>, LogError> {
        self.release();
        self.active = None;
        let mut retired = Vec::new();
        for kind in FileKind::ALL {
            if kind == FileKind::TxnIndex && self.has_aborted {
                // If only this rename survived a power cut, the aborted records would be visible.
                sync_dir(&self.dir)?;
            }
            let path = self.path(kind);
            let renamed = path.with_added_extension("deleted");
            match retire(&path, &renamed, cause) {
                Ok(existed) => retired.extend(existed.then_some(renamed)),
                // The longer name may need a new block of the directory.
                Err(error) if error.is_full() => delete_file(&path, cause)?,
                Err(error) => return Err(error.into()),
            }
        }
        Ok(retired)
    }

    /// Removes the segment's records durably, and then its other files.
    pub(crate) fn remove(&mut self, disposal: &Disposal) -> Result<(), LogError> {
        self.release();
        let path = self.path(FileKind::Log);
        match disposal {
            Disposal::SetAside(tail) if self.size > 0 => tail.take(&path)?,
            Disposal::SetAside(_) => delete_durably(&path, DeleteCause::Empty)?,
            Disposal::Delete(cause) => delete_durably(&path, *cause)?,
        }
        FileKind::ALL[1..].iter().try_for_each(|kind| Ok(remove_derived(&self.path(*kind)).map(drop)?))
    }

    /// Truncates the `.log` file durably at `position`, where the batch with offset `first` starts.
    pub(crate) fn cut(&mut self, position: u64, first: Offset, disposal: &Disposal) -> Result<(), LogError> {
        if position == self.size {
            return Ok(());
        }
        self.clear_tail();
        *self.max_record.get_mut() = None;
        let path = self.path(FileKind::Log);
        match disposal {
            Disposal::SetAside(tail) => tail.split_off(&path, position, &segment_file_name(first, FileKind::Log))?,
            Disposal::Delete(cause) => {
                let file = self.file()?;
                truncate(&file, &path, position, *cause)?;
                file.sync_data().at("sync", &path)?;
            }
        }
        self.size = position;
        self.written_from = self.written_from.min(position);
        self.reported = self.reported.min(position);
        self.dirty_from = self.dirty_from.min(position);
        Ok(())
    }
}

fn delete_durably(path: &Path, cause: DeleteCause) -> Result<(), LogError> {
    delete_file(path, cause)?;
    path.parent().map_or(Ok(()), sync_dir)
}
