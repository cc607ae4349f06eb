//! Tools that work on the files and processes of a node.

pub mod dump_log;
pub(crate) mod metadata_shell;
pub(crate) mod server_start;
pub(crate) mod server_stop;
pub mod storage;
pub(super) mod storage_format;
pub mod storage_scram;
pub mod zookeeper_shell;
