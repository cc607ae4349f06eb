//! Lists, describes, creates and deletes topics.

mod batches;
pub mod busy;
mod change;
mod describe;
mod list;
mod rate;
mod replication;
pub mod skew;

pub use change::{CreatedTopic, NewPartitions, NewTopic, create, create_checking_min_isr, create_partitions, delete};
pub use describe::{DescribedPartition, DescribedTopic, PartitionProblem, Problem, describe, problems};
pub(crate) use list::sizes;
pub use list::{Figures, ListedTopic, TopicDetail, list};
pub use rate::{Written, rates};
pub use replication::{fit_replication_factors, with_safe_defaults};

/// The sizes of logs, including their remote tier.
pub mod log_size {
    pub use crate::log_size::*;
}
