//! Consumer lag in records and seconds, with rates, the time to drain, and a verdict with its reason.
//!
//! This module gathers the evidence. The rules are in the crate `logbus-lag`.

mod activity;
pub(crate) mod commit_log;
mod description;
pub mod diagnosis;
mod evidence;
mod held;
mod measure;
pub mod rebalances;
mod rows;
mod sample;
mod unread;
mod waiting;

use std::collections::BTreeMap;
use std::time::Duration;

pub use crate::groups::position::GroupPosition;
pub use activity::Activity;
pub use commit_log::timeline;
pub use description::{describe_partition, describe_past_end, describe_rewind};
pub(crate) use evidence::missing_coordinators;
pub use evidence::{Scan, ScannedGroup, scan_activities};
pub use held::OpenTransactions;
pub use logbus_lag::{Commits, RebalanceLoop};
pub use measure::{Measurement, Query, Sample, measure};
pub use rows::{PAUSED, PartitionVerdict, TopicLag, gap_hint};
pub use unread::discount_markers;
pub(crate) use unread::transactional_partitions;
pub use waiting::{Next, Unread, first_unread};

use crate::Result;
use crate::groups::Deliveries;
use logbus_client::Cluster;

/// The deliveries of share groups, by group and topic. `None` if a partition's leader does not report them.
pub type TopicDeliveries = BTreeMap<(String, String), Option<Deliveries>>;

/// Returns the current lag of some groups without reading the offsets topic. This is cheap enough for every metrics
/// scrape, but leaves most verdicts unknown.
///
/// # Errors
/// As [`measure`].
pub async fn current_lag(cluster: &Cluster, groups: &[String]) -> Result<Measurement> {
    let query = Query { reads_history: false, ..Query::of(Some(groups), Sample::Fixed(Duration::ZERO)) };
    measure(cluster, query).await
}
