//! `logbus-written-offset-checkpoint`: the offset of each log's last unsynced checkpoint.
//!
//! Unlike Kafka's checkpoints, it makes no claim about the disk. It only records that data, indexes and producer state
//! were handed to the operating system, which keeps them if the process is killed. The first line identifies the boot, the
//! device and the mount, and the file is ignored if one of them has changed. Kafka ignores this file.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use super::{parse_offsets, render_offsets, replace_unsynced};
use crate::error::LogError;
use logbus_model::{Offset, TopicPartition};
use logbus_platform::file::page_cache_identity;

/// The file's name.
pub const WRITTEN_CHECKPOINT: &str = "logbus-written-offset-checkpoint";

/// Reads the file. Returns no offsets if it is missing, unreadable or from another boot or mount. Recovery then relies
/// only on the recovery points.
pub fn read_written(dir: &Path) -> BTreeMap<TopicPartition, Offset> {
    let read = || {
        let text = fs::read_to_string(dir.join(WRITTEN_CHECKPOINT)).ok()?;
        let (identity, offsets) = text.split_once('\n')?;
        (Some(identity) == page_cache_identity(dir).as_deref()).then(|| parse_offsets(offsets).ok()).flatten()
    };
    read().unwrap_or_default()
}

/// Replaces the file without syncing, because it is only useful until the next reboot.
pub fn write_written(dir: &Path, offsets: &BTreeMap<TopicPartition, Offset>) -> Result<(), LogError> {
    let Some(identity) = page_cache_identity(dir) else { return Ok(()) };
    let body = render_offsets(offsets.iter().map(|(partition, offset)| (partition, *offset)));
    replace_unsynced(&dir.join(WRITTEN_CHECKPOINT), format!("{identity}\n{body}").as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::TopicName;

    #[test]
    fn written_offsets_are_trusted_only_within_the_same_boot_and_mount() {
        let dir = tempfile::tempdir().unwrap();
        assert!(read_written(dir.path()).is_empty());
        let offsets = BTreeMap::from([(TopicPartition::new(TopicName::new("t").unwrap(), 0), Offset(7))]);
        write_written(dir.path(), &offsets).unwrap();
        let path = dir.path().join(WRITTEN_CHECKPOINT);
        if logbus_platform::IS_PORTABLE {
            return assert!(!path.exists(), "the mount is unknown, so the offsets must not be stored");
        }
        assert_eq!(read_written(dir.path()), offsets);
        let text = fs::read_to_string(&path).unwrap();
        for other in [
            text.replacen("boot ", "boot 0", 1),
            text.replacen("device ", "device 9", 1),
            text.replacen("mount ", "mount 9", 1),
            text[..text.len() - 2].to_owned(),
            text.replacen("\n1\n", "\n2\n", 1),
        ] {
            fs::write(&path, other).unwrap();
            assert!(read_written(dir.path()).is_empty());
        }
    }
}
