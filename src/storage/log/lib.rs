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
#[doc(hidden)]
pub mod check;
mod compaction;
mod compat;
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
#[doc(hidden)]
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

#[doc(hidden)]
pub use append::crc_with;
pub use append::{AppendInfo, AppendOptions, BatchToAppend};
pub use catch_up::{CatchUp, MAX_REPLICA_WAIT_MS};
pub use compaction::{Compactable, Compacted, Compaction, CompactionRules, KeyOffsets, Rewritten};
pub use config::LogConfig;
pub use dir::{FoundLog, scan_log_dir};
pub use error::{AppendError, LogError, ReadError};
pub use flush::FlushTicket;
#[doc(hidden)]
pub use flush::{DirectorySync, UnsyncedChanges};
pub use handle::Log;
pub use index::{OffsetEntry, TimeEntry};
#[doc(hidden)]
pub use open::TopicTraits;
pub use open::{RecoveryReport, RecoverySpec};
pub use open_files::set_max_open_files;
pub use page_cache::CachedRange;
pub use read::FileSlice;
pub use reindex::{IndexReport, IndexState, SegmentIndexes, check_indexes};
#[doc(hidden)]
pub use reindex::{plan_indexes, replace_indexes};
pub use retention::{ClosedSegment, DeleteReason, DeletedSegment, RetiredFiles};
pub use scan::LogEntry;
pub use source::{Source, warm};
pub use time::TimestampOffset;
pub use txn_index::{ABORTED_TXN_LEN, AbortedTxn, read_txn_index};
#[doc(hidden)]
pub use valid_prefix::ValidPrefix;
pub use verify::Unchecked;
#[doc(hidden)]
pub use verify_aborts::AbortVerification;
pub use writeback::DirtyRange;

pub use crate::compat::root::*;
