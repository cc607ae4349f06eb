//! Edits the checkpoint files of a log directory, so that the next start recovers a restored log in full.

use std::path::Path;

use crate::Error;
use logbus_log::files::{
    CLEAN_SHUTDOWN_FILE, CLEANER_OFFSET_CHECKPOINT, FENCED_BROKERS_CHECKPOINT, LOG_START_OFFSET_CHECKPOINT,
    RECOVERY_POINT_CHECKPOINT, REPLICATION_OFFSET_CHECKPOINT, SYNCED_REPLICAS_CHECKPOINT, WRITTEN_CHECKPOINT,
    read_offsets, read_written, write_offsets, write_written,
};
use logbus_model::{Offset, TopicPartition};
use logbus_removal::{Owner, remove_derived, sync_dir};

pub(super) fn log_start(log_dir: &Path, partition: &TopicPartition) -> Result<i64, Error> {
    Ok(read_offsets(&log_dir.join(LOG_START_OFFSET_CHECKPOINT))?.get(partition).map_or(0, |offset| offset.0))
}

/// Removes all entries of a partition.
pub(super) fn forget(log_dir: &Path, partition: &TopicPartition, owner: &Owner) -> Result<(), Error> {
    set_all(log_dir, partition, 0, owner)
}

/// Leaves only the partition's log start offset, and withdraws the claim that the logs are as the broker left them.
pub(super) fn reset(log_dir: &Path, partition: &TopicPartition, log_start: i64, owner: &Owner) -> Result<(), Error> {
    // With these files, the controller would also assume that the replica has all committed records (KIP-966).
    remove_derived(&log_dir.join(CLEAN_SHUTDOWN_FILE))?;
    remove_derived(&log_dir.join(SYNCED_REPLICAS_CHECKPOINT))?;
    // A fenced broker may have records that the restored replica lacks.
    remove_derived(&log_dir.join(FENCED_BROKERS_CHECKPOINT))?;

    set_all(log_dir, partition, log_start, owner)?;
    Ok(sync_dir(log_dir)?)
}

/// Marks the restored records as committed. A follower then sets them aside again if its leader lacks them, where it
/// would delete uncommitted ones.
pub(super) fn raise_high_watermark(
    log_dir: &Path,
    partition: &TopicPartition,
    end: i64,
    owner: &Owner,
) -> Result<(), Error> {
    let path = log_dir.join(REPLICATION_OFFSET_CHECKPOINT);
    let known = read_offsets(&path)?.get(partition).map_or(0, |offset| offset.0);
    set(&path, partition, end.max(known), owner)
}

fn set_all(log_dir: &Path, partition: &TopicPartition, log_start: i64, owner: &Owner) -> Result<(), Error> {
    let mut written = read_written(log_dir);
    if written.remove(partition).is_some() {
        owner.keep(&log_dir.join(WRITTEN_CHECKPOINT), || write_written(log_dir, &written))?;
    } else if written.is_empty() {
        // This process may see the disk through another mount than the broker, which would still trust the file.
        remove_derived(&log_dir.join(WRITTEN_CHECKPOINT))?;
    }
    for name in [RECOVERY_POINT_CHECKPOINT, REPLICATION_OFFSET_CHECKPOINT, CLEANER_OFFSET_CHECKPOINT] {
        set(&log_dir.join(name), partition, 0, owner)?;
    }
    set(&log_dir.join(LOG_START_OFFSET_CHECKPOINT), partition, log_start, owner)
}

/// Sets an entry. A missing entry means offset 0.
fn set(path: &Path, partition: &TopicPartition, offset: i64, owner: &Owner) -> Result<(), Error> {
    owner.keep(path, || {
        let mut offsets = read_offsets(path)?;
        let before =
            if offset == 0 { offsets.remove(partition) } else { offsets.insert(partition.clone(), Offset(offset)) };
        if before.map_or(0, |before| before.0) != offset {
            write_offsets(path, &offsets)?;
        }
        Ok(())
    })
}
