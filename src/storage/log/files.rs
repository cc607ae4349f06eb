//! The formats of the small files in a log directory, and atomic file replacement.

mod access;
mod atomic;
mod checkpoint;
mod clean_shutdown;
mod disk_failure;
mod file_system;
mod lock;
mod meta_properties;
mod names;
mod partition_metadata;
mod reserve;
mod written;

pub use access::close_log_dir;
pub(crate) use access::hand_over_from_root;
pub(crate) use atomic::replace_unsynced;
use atomic::write_over_unsynced;
pub use atomic::{sync_dir, write_atomically, write_over};
pub(crate) use checkpoint::read as read_text;
pub(crate) use checkpoint::render_offsets;
pub use checkpoint::{
    CLEANER_OFFSET_CHECKPOINT, LOG_START_OFFSET_CHECKPOINT, RECOVERY_POINT_CHECKPOINT, REPLICATION_OFFSET_CHECKPOINT,
    parse_leader_epochs, parse_offsets, read_leader_epochs, read_offsets, render_leader_epochs, write_leader_epochs,
    write_offsets,
};
pub use clean_shutdown::{CLEAN_SHUTDOWN_FILE, take_clean_shutdown, write_clean_shutdown};
pub use file_system::FileSystem;
pub use lock::DirLock;
pub use meta_properties::{META_PROPERTIES_FILE, MetaProperties};
pub use names::{
    DirKind, FileKind, LEADER_EPOCH_FILE, PARTITION_METADATA_FILE, delete_dir_name, future_dir_name, parse_dir_name,
    parse_file_name, segment_file_name, stray_dir_name,
};
pub use partition_metadata::{TopicIds, read_partition_metadata, write_partition_metadata};
pub use reserve::{RESERVE_FILE, Space, free_space_for_startup, keep_reserve, spend_reserve};
pub use written::{WRITTEN_CHECKPOINT, read_written, write_written};

// These are public only for the other crates of logbus.
pub use {
    crate::markers::distrust_checkpoints,
    atomic::{FileClass, replace_file},
    checkpoint::{FENCED_BROKERS_CHECKPOINT, read_fenced_brokers, write_fenced_brokers},
    checkpoint::{SYNCED_REPLICAS_CHECKPOINT, read_synced_replicas, remove_synced_replicas, write_synced_replicas},
    clean_shutdown::{mark_starting, read_clean_shutdown},
    disk_failure::{discard_unsynced_after_failure, probe_disk, record_disk_failure},
    partition_metadata::{LogOwner, read_log_owner},
};
