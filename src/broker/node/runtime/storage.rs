//! The log directories, and the background work on their files.

pub(crate) mod appender;
pub mod cleaner;
pub(crate) mod directory_reports;
pub(super) mod disk_usage;
pub(super) mod disks;
pub(crate) mod housekeeping;
pub mod log_dirs;
pub mod moves;
pub(crate) mod offset_checkpoints;
pub mod page_cache;
pub(crate) mod pending_maintenance;
pub(super) mod set_aside;
pub(crate) mod storage_notices;
pub mod tiering;
pub(crate) mod write_times;
pub(super) mod writeback;
