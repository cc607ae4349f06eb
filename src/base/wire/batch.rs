//! Record batches of magic 2 (KIP-98): the header, the records, a builder, and control records.
//!
//! The hot path only reads and updates headers. Records are parsed only where validation needs them. Nothing here
//! copies a batch body, and every untrusted length is checked before use.

mod builder;
mod control;
mod header;
mod records;
mod rewrite;
mod varint;

pub use builder::{BatchBuilder, BuilderOptions, RecordToWrite};
pub use control::{ControlRecordType, EndTxnMarker, end_txn_batch};
pub use header::{
    Attributes, BatchError, BatchHeader, HEADER_LEN, LENGTH_OFFSET, LOG_OVERHEAD, MAGIC_OFFSET, TimestampType, batches,
    compute_crc, crc32c, validate_crc,
};
pub use records::{Header, Headers, Record, RecordsIter, max_timestamp};
pub use rewrite::{BatchRewriter, decompressed};
pub use varint::read_varint;
