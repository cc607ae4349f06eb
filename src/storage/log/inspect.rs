//! Offline readers for the files of a log, one entry at a time. Used by `dump-log`, repair and verification.
//!
//! They never write, and never trust their input: a torn or corrupt file is reported with the position. Memory use is
//! bounded by the largest batch that is loaded, decompressed within the caller's limit.

mod indexes;
mod segment;

pub use indexes::IndexReader;
pub use segment::{BatchInfo, LoadedBatch, SegmentReader, SegmentStep};
