//! Offline readers for partition files in any message format: segments, indexes, producer snapshots and checkpoints.
//!
//! Nothing here prints. `kafka-dump-log` and the native `dump-log` each format the same data in their own way.

mod activity;
mod batch;
mod coordinator;
mod decode;
mod entries;
mod filter;
mod parallel;
mod paths;
mod remote_log;
mod small_files;
mod summary;

pub use activity::{Activity, ProducerActivity, TransactionActivity, TransactionEnd};
pub use batch::{Batch, RecordView, TimestampKind};
pub use coordinator::{CoordinatorRecord, CoordinatorTopic, GROUP_METADATA, Unreadable};
pub use decode::{Control, Decoded, Decoder, Plain, control_record, jackson};
pub use entries::Entries;
pub use filter::{Filter, KeyMatch};
pub use parallel::{Put, cores, in_order};
pub use paths::segment_of;
pub use paths::{expand, partitions, segments};
pub use small_files::{
    IndexEntry, OffsetIndexFile, TimeIndexEntry, TimeIndexFile, read_producer_snapshot, read_transaction_index,
};

pub use summary::{Fault, SegmentSummary};

use std::path::PathBuf;

use logbus_wire::batch::BatchError;

/// Maximum decompressed size of a batch. It is far above the broker's limit, so that an operator can inspect a batch
/// that exceeded it.
pub const DECOMPRESSED_LIMIT: usize = 1 << 30;

/// An error that stops a file from being read to its end.
#[derive(Debug, thiserror::Error)]
pub enum DumpError {
    /// An I/O error.
    #[error("cannot read {path}: {source}")]
    Io {
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        source: std::io::Error,
    },
    /// The length field of an entry is smaller than any valid message.
    #[error("Found record size {size} smaller than minimum record overhead (14) in file {path}.")]
    RecordTooSmall {
        /// The length field.
        size: i32,
        /// The file.
        path: PathBuf,
    },
    /// A batch cannot be parsed.
    #[error("the batch at position {position} is not readable: {source}")]
    Batch {
        /// The position of the batch.
        position: u64,
        /// The cause.
        source: BatchError,
    },
    /// A file is inconsistent. The message is Kafka's.
    #[error("{0}")]
    Corrupt(String),
}

impl DumpError {
    fn io(path: &std::path::Path) -> impl FnOnce(std::io::Error) -> DumpError + use<> {
        let path = path.to_path_buf();
        move |source| DumpError::Io { path, source }
    }
}
