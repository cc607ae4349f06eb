//! Consumer lag in records and seconds, with rates, the time to drain, and a verdict with its reason.
//!
//! This module has the requests for the evidence. The crate `logbus-watch` polls it, and `logbus-lag` has the rules.

mod activity;
pub(crate) mod commit_log;
mod description;
pub mod diagnosis;
mod evidence;
mod held;
pub mod rebalances;
mod rows;
mod unread;
mod waiting;

use std::collections::BTreeMap;

pub use crate::groups::position::GroupPosition;
pub use activity::Activity;
pub use commit_log::{Extent, Histories, timeline};
pub use description::{describe_partition, describe_past_end, describe_rewind, describe_standstill};
pub use evidence::{arrival_rates, missing_coordinators, summarize};
pub use held::OpenTransactions;
pub use logbus_lag::{Commits, RebalanceLoop};
pub use rows::{Measured, PAUSED, PartitionVerdict, TopicLag, gap_hint};
pub use unread::discount_markers;
pub(crate) use unread::transactional_partitions;
pub use waiting::{Next, Unread, find_unread, first_unread};

use crate::groups::Deliveries;

/// The deliveries of share groups, by group and topic. `None` if a partition's leader does not report them.
pub type TopicDeliveries = BTreeMap<(String, String), Option<Deliveries>>;
