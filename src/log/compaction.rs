//! Compaction: of each key the last record stays (`cleanup.policy=compact`).
//!
//! Three steps, of which only the first and the last need the log's lock. [`Log::compaction`] notes which segments there are;
//! [`Compaction::run`] learns where the keys of the new part stand last, and writes the segments anew beside the old ones;
//! [`Log::replace`] puts each group of them in its place, unless the log has changed there meanwhile.

mod keys;
mod range;
mod replace;
mod retain;
mod rewrite;
mod transactions;

#[cfg(test)]
mod tests;

pub use keys::KeyOffsets;
pub use range::Compactable;
pub use replace::Rewritten;
pub use rewrite::{Compacted, Compaction, CompactionRules};
