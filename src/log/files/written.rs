//! `logbus-written-offset-checkpoint`: the offset of each log's last unsynced checkpoint.
//!
//! Unlike Kafka's checkpoints, it makes no claim about the disk. It only records that data, indexes and producer state
//! were handed to the operating system, which keeps them if the process is killed. The first line identifies the boot, the
//! device and the mount, and the file is ignored if one of them has changed. Kafka ignores this file.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use rustix::fs::{AtFlags, CWD, StatxFlags, major, minor, statx};

use super::{parse_offsets, render_offsets, replace_unsynced};
use crate::error::LogError;
use logbus_model::{Offset, TopicPartition};

/// The file's name.
pub const WRITTEN_CHECKPOINT: &str = "logbus-written-offset-checkpoint";

/// Returns the boot ID, device and mount, which must be unchanged for unsynced data to survive. `None` if they are
/// unavailable.
fn boot_identity(dir: &Path) -> Option<String> {
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    let device = fs::metadata(dir).ok()?.dev();
    let mount = superblock_id(device).or_else(|| mount_id(dir))?;
    Some(format!("boot {} device {device} mount {mount}", boot.trim()))
}

/// Returns the inode of the sysfs directory that ext4 and XFS create when they mount a device. Unlike a mount ID, it is
/// the same in every mount namespace, so it survives the restart of a container or a systemd unit.
fn superblock_id(device: u64) -> Option<u64> {
    let link = fs::read_link(format!("/sys/dev/block/{}:{}", major(device), minor(device))).ok()?;
    let name = link.file_name()?;
    ["/sys/fs/ext4", "/sys/fs/xfs"].iter().find_map(|root| Some(fs::metadata(Path::new(root).join(name)).ok()?.ino()))
}

/// Returns the mount ID. Linux never reuses it from version 6.8 on.
fn mount_id(dir: &Path) -> Option<u64> {
    const MNT_ID_UNIQUE: StatxFlags = StatxFlags::from_bits_retain(0x4000);
    Some(statx(CWD, dir, AtFlags::empty(), StatxFlags::MNT_ID | MNT_ID_UNIQUE).ok()?.stx_mnt_id)
}

/// Reads the file. Returns no offsets if it is missing, unreadable or from another boot or mount. Recovery then relies
/// only on the recovery points.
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
    fn written_offsets_are_trusted_only_within_the_same_boot_and_mount() {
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
            text.replacen("mount ", "mount 9", 1),
            text[..text.len() - 2].to_owned(),
            text.replacen("\n1\n", "\n2\n", 1),
        ] {
            fs::write(&path, other).unwrap();
            assert!(read_written(dir.path()).is_empty());
        }
    }
}
