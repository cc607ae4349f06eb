//! Log compaction, which keeps the latest record of each key (`cleanup.policy=compact`).
//!
//! It has three steps, and only the first and the last need the log's lock:
//!
//! 1. [`Log::compaction`] lists the segments.
//! 2. [`Compaction::run`] builds the offset map of the dirty range and writes cleaned segments next to the old ones.
//! 3. [`Log::replace`] swaps each cleaned segment in, unless its source segments have changed in the meantime.

mod batches;
mod offset_map;
mod range;
mod replace;
mod retain;
mod rewrite;
mod transactions;

#[cfg(test)]
mod tests;

pub use offset_map::KeyOffsets;
pub use range::Compactable;
pub use replace::Rewritten;
pub use rewrite::{Compacted, Compaction, CompactionRules};
