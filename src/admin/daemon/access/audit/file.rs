//! Writes audit events to a file.

use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use super::{AuditEvent, AuditSink};

/// An audit file. It is opened for each event, so it can be rotated by renaming it.
pub struct AuditFile(PathBuf);

impl AuditFile {
    /// Creates the file if it does not exist.
    ///
    /// # Errors
    /// Returns an error if the file cannot be written.
    pub fn open(path: &Path) -> io::Result<AuditFile> {
        append_to(path).map(|_| AuditFile(path.to_owned()))
    }
}

fn append_to(path: &Path) -> io::Result<File> {
    let file = OpenOptions::new().append(true).create(true).mode(0o600).open(path)?;
    // If another user has created the file, its mode is that user's choice.
    let _ = logbus_platform::permissions::close_to_others(&file);
    Ok(file)
}

impl AuditSink for AuditFile {
    fn record(&self, event: &AuditEvent) {
        let line = format!("{}\n", event.to_json());
        if let Err(error) = append_to(&self.0).and_then(|mut file| file.write_all(line.as_bytes())) {
            tracing::error!("cannot write to the audit file {}: {error}; audit: {}", self.0.display(), line.trim_end());
        }
    }
}
