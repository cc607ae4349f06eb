//! The clean shutdown file. If it exists, every log in the directory was flushed and closed
//! (`CleanShutdownFileHandler`).

use std::fs;
use std::path::Path;

use super::{sync_dir, write_atomically};
use crate::error::{IoContext, LogError};

/// The name of the clean shutdown file.
pub const CLEAN_SHUTDOWN_FILE: &str = ".kafka_cleanshutdown";

/// An empty file that shows that a broker has started on the clean shutdown file, and may have registered.
const STARTING_FILE: &str = "logbus-starting";

/// Records a start that keeps the clean shutdown file for now. Returns `false` only if it is the first for certain.
pub fn mark_starting(log_dir: &Path) -> bool {
    fs::File::create_new(log_dir.join(STARTING_FILE)).is_err() || sync_dir(log_dir).is_err()
}

/// Writes the clean shutdown file with the broker epoch.
pub fn write_clean_shutdown(log_dir: &Path, broker_epoch: i64) -> Result<(), LogError> {
    let content = format!("{{\"version\":0,\"brokerEpoch\":{broker_epoch}}}");
    write_atomically(&log_dir.join(CLEAN_SHUTDOWN_FILE), content.as_bytes())
}

/// Removes the clean shutdown file and returns its broker epoch, or `None` if there was no file. Call this before the
/// first change to a log.
pub fn take_clean_shutdown(log_dir: &Path) -> Result<Option<i64>, LogError> {
    let epoch = read_clean_shutdown(log_dir)?;
    if epoch.is_some() {
        logbus_removal::remove_derived(&log_dir.join(CLEAN_SHUTDOWN_FILE))?;
        sync_dir(log_dir)?;
    }
    logbus_removal::remove_derived(&log_dir.join(STARTING_FILE))?;
    Ok(epoch)
}

/// Returns the broker epoch in the clean shutdown file, or `None` if there is no file. The epoch is -1 if it cannot be
/// parsed, because older brokers left the file empty.
pub fn read_clean_shutdown(log_dir: &Path) -> Result<Option<i64>, LogError> {
    let path = log_dir.join(CLEAN_SHUTDOWN_FILE);
    let content = match fs::read(&path) {
        Ok(content) => content,
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(e) => return Err(e).at("read", &path),
    };
    let value: serde_json::Value = serde_json::from_slice(&content).unwrap_or_default();
    Ok(Some(value.get("brokerEpoch").and_then(serde_json::Value::as_i64).unwrap_or(-1)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clean_shutdown_file_is_consumed_once() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(take_clean_shutdown(dir.path()).unwrap(), None);
        write_clean_shutdown(dir.path(), 42).unwrap();
        assert_eq!(take_clean_shutdown(dir.path()).unwrap(), Some(42));
        assert_eq!(take_clean_shutdown(dir.path()).unwrap(), None);
        fs::write(dir.path().join(CLEAN_SHUTDOWN_FILE), "").unwrap();
        assert_eq!(take_clean_shutdown(dir.path()).unwrap(), Some(-1));
    }
}
