//! Reads committed records up to the ends that a topic has when the read starts, and reports what it left out.
//!
//! 1. [`Extents`] fixes the offsets of each partition. It notes the high watermarks first, and gives the transactions
//!    below them a moment to end. A short transaction therefore hides nothing that was written before the read.
//! 2. [`Reader`] fetches ranges of those offsets, marks those that retention deleted, and tracks those that no
//!    leader has served.
//! 3. [`Omission`] describes each of these gaps, in the same words for every frontend.
//!
//! The caller decides what a gap means: a query can warn where a copy must not succeed.

mod extents;
mod held;
mod leaders;
mod omission;
mod reader;

pub use self::extents::{Extent, Extents, TRANSACTION_WAIT};
pub use self::held::hides_committed_records;
pub(crate) use self::held::hiding_since_ms;
pub use self::leaders::Leaders;
pub(crate) use self::leaders::Lookup;
pub use self::omission::{OffsetCount, Omission, Outage};
pub use self::reader::Reader;
