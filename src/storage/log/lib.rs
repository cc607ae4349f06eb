//! An append-only log in Kafka's on-disk format. The crate is synchronous and independent of topics, replication and
//! tokio.
//!
//! [`Log`] is the log of one partition: its segments, indexes, producer state and leader epochs. It has no lock and no
//! thread, and takes the current time as an argument.
//!
//! - [`files`] has the small files of a log directory.
//! - [`producers`] has the rules of idempotence and transactions.
//! - [`inspect`] has offline readers.

mod abort_check;
mod append;
mod catch_up;
pub mod check;
mod compaction;
mod config;
mod corruption;
mod dir;
mod epochs;
mod error;
pub mod files;
mod flush;
mod handle;
mod index;
pub mod inspect;
mod loss;
mod markers;
mod open;
mod open_files;
mod page_cache;
mod producer_window;
pub mod producers;
mod read;
mod recent;
mod reindex;
mod relocate;
mod retention;
mod roll;
mod scan;
mod segment;
mod slice_io;
mod source;
pub mod storage;
mod tail;
pub mod tiered;
mod time;
mod truncate;
mod txn_index;
mod unsynced;
mod valid_prefix;
mod validity;
mod verify;
mod verify_aborts;
mod writeback;

#[cfg(test)]
mod tests;

pub use append::SharedLog;
pub use append::{AppendInfo, AppendOptions, BatchToAppend};
pub use catch_up::{CatchUp, MAX_REPLICA_WAIT_MS};
pub use compaction::{Compactable, Compacted, Compaction, CompactionRules, KeyOffsets, Rewritten};
pub use config::LogConfig;
pub use dir::{FoundLog, scan_log_dir};
pub use error::{AppendError, LogError, ReadError};
pub use flush::FlushTicket;
pub use handle::Log;
pub use index::{OffsetEntry, TimeEntry};
pub use open::{RecoveryReport, RecoverySpec};
pub use open_files::set_max_open_files;
pub use page_cache::CachedRange;
pub use read::FileSlice;
pub use reindex::{IndexReport, IndexState, SegmentIndexes};
pub use retention::{ClosedSegment, DeleteReason, DeletedSegment, RetiredFiles};
pub use scan::LogEntry;
pub use source::{Source, warm};
pub use time::TimestampOffset;
pub use txn_index::{ABORTED_TXN_LEN, AbortedTxn};
pub use verify::{Unchecked, Verified};
pub use writeback::DirtyRange;

// These are public only for the other crates of logbus.
pub use {
    append::crc_with,
    flush::{DirectorySync, UnsyncedChanges},
    open::TopicTraits,
    reindex::{plan_indexes, replace_indexes},
    valid_prefix::ValidPrefix,
    verify_aborts::AbortVerification,
};
