//! `logbus-written-offset-checkpoint`: the offset of each log's last unsynced checkpoint.
//!
//! Unlike Kafka's checkpoints, it makes no claim about the disk. It only records that data, indexes and producer state
//! were handed to the operating system, which keeps them if the process is killed. The first line holds the boot ID and
//! the device, and the file is ignored after a reboot or on another device. Kafka ignores this file.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use super::{parse_offsets, render_offsets, replace_unsynced};
use crate::error::LogError;
use logbus_model::{Offset, TopicPartition};

/// The file's name.
pub const WRITTEN_CHECKPOINT: &str = "logbus-written-offset-checkpoint";

/// Returns the boot ID and device, which must be unchanged for unsynced data to survive. `None` if they are
/// unavailable.
fn boot_identity(dir: &Path) -> Option<String> {
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    let device = fs::metadata(dir).ok()?.dev();
    Some(format!("boot {} device {device}", boot.trim()))
}

/// Reads the file. Returns no offsets if it is missing, unreadable or from another boot. Recovery then relies only on
/// the recovery points.
pub fn read_written(dir: &Path) -> BTreeMap<TopicPartition, Offset> {
    let read = || {
        let text = fs::read_to_string(dir.join(WRITTEN_CHECKPOINT)).ok()?;
        let (identity, offsets) = text.split_once('\n')?;
        (Some(identity) == boot_identity(dir).as_deref()).then(|| parse_offsets(offsets).ok()).flatten()
    };
    read().unwrap_or_default()
}

/// Replaces the file without syncing, because it is only useful until the next reboot.
pub fn write_written(dir: &Path, offsets: &BTreeMap<TopicPartition, Offset>) -> Result<(), LogError> {
    let Some(identity) = boot_identity(dir) else { return Ok(()) };
    let body = render_offsets(offsets.iter().map(|(partition, offset)| (partition, *offset)));
    replace_unsynced(&dir.join(WRITTEN_CHECKPOINT), format!("{identity}\n{body}").as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::TopicName;

    #[test]
    fn written_offsets_are_trusted_only_within_the_same_boot() {
        let dir = tempfile::tempdir().unwrap();
        assert!(read_written(dir.path()).is_empty());
        let offsets = BTreeMap::from([(TopicPartition::new(TopicName::new("t").unwrap(), 0), Offset(7))]);
        write_written(dir.path(), &offsets).unwrap();
        assert_eq!(read_written(dir.path()), offsets);
        let path = dir.path().join(WRITTEN_CHECKPOINT);
        let text = fs::read_to_string(&path).unwrap();
        for other in [
            text.replacen("boot ", "boot 0", 1),
            text.replacen("device ", "device 9", 1),
            text[..text.len() - 2].to_owned(),
            text.replacen("\n1\n", "\n2\n", 1),
        ] {
            fs::write(&path, other).unwrap();
            assert!(read_written(dir.path()).is_empty());
        }
    }
}
