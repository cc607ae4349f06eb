//! Tools that work on the files and processes of a node.

pub mod dump_log;
pub mod metadata_shell;
pub mod server_start;
pub mod server_stop;
pub mod storage;
pub(super) mod storage_format;
pub mod storage_scram;
pub mod zookeeper_shell;
