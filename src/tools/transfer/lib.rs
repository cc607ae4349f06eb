//! Reads, copies, backs up and restores the records of topics, on any Kafka-compatible cluster.
//!
//! | Module | Job |
//! |---|---|
//! | [`fetch`] | Fetches batches as the broker stores them |
//! | [`bounded`] | Reads up to fixed ends, and reports what it left out |
//! | [`read`], [`browse`] | Return a few records, or a page of them |
//! | [`time_range`] | Selects records by timestamp |
//! | [`keys`] | Finds the partitions of keys, and the partitioner that placed them |
//! | [`transfer`] | The rules for moving records, which the next two share |
//! | [`copy`] | Copies to another topic or cluster |
//! | [`backup`] | Backs up to a directory or a bucket, and restores |

pub mod backup;
pub mod bounded;
pub mod browse;
pub mod copy;
pub mod fetch;
pub mod keys;
pub mod read;
pub mod time_range;
pub mod transfer;
