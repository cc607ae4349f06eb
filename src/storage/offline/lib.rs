//! Offline tools for the files of a stopped broker: segments, indexes and the metadata log. They need no cluster, and
//! only `reindex` writes anything.

pub mod comparison;
pub mod dump;
pub mod history;
pub mod metadata_tree;
pub mod reindex;
pub mod storage;
