//! Consumer lag in records and seconds, with rates, the time to drain, and a verdict with its reason.
//!
//! This module gathers the evidence. The rules are in the crate `logbus-lag`.

mod activity;
pub(crate) mod commit_log;
pub mod diagnosis;
mod evidence;
mod held;
mod measure;
pub mod rebalances;
mod rows;
mod sample;
mod unread;
mod verdict;
mod waiting;

use std::collections::BTreeMap;
use std::time::Duration;

pub use crate::groups::position::GroupPosition;
pub use activity::Activity;
pub use commit_log::timeline;
pub use evidence::activities;
pub(crate) use evidence::missing_coordinators;
pub use logbus_lag::{Commits, RebalanceLoop};
pub use rows::{Lags, PartitionVerdict, TopicLag};
pub use unread::discount_markers;
pub(crate) use unread::transactional_partitions;
pub use verdict::Verdict;
pub use waiting::{Next, Unread, first_unread, since as waiting_since};
pub use {
    evidence::{Scan, ScannedGroup, scan_activities},
    held::OpenTransactions,
    measure::{FEW_GROUPS, Measurement, Query, Sample, measure},
    rows::{AssessedLag, PAUSED, gap_hint},
};

use crate::Result;
use crate::groups::Deliveries;
use logbus_client::Cluster;

/// Returns the lag of the given groups, or of all consumer groups, with one row per topic. Waits for `sample` to
/// measure consume rates. A zero `sample` skips that.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable. A failure of one group, coordinator or partition does not hide the
/// others.
pub async fn lag(cluster: &Cluster, only: Option<&[String]>, sample: Duration) -> Result<Lags> {
    Ok(measure(cluster, Query::of(only, Sample::Fixed(sample))).await?.into())
}

/// The deliveries of share groups, by group and topic. `None` if a partition's leader does not report them.
pub type TopicDeliveries = BTreeMap<(String, String), Option<Deliveries>>;

/// Like [`lag`], and also returns the deliveries of share groups.
///
/// # Errors
/// As [`lag`].
pub async fn lag_with_deliveries(
    cluster: &Cluster,
    only: Option<&[String]>,
    sample: Duration,
) -> Result<(Lags, TopicDeliveries)> {
    let measured = measure(cluster, Query::of(only, Sample::Fixed(sample))).await?;
    let deliveries = measured.deliveries(cluster).await;
    Ok((measured.into(), deliveries))
}

/// Returns the current lag of some groups without reading the offsets topic. This is cheap enough for every metrics
/// scrape, but leaves most verdicts unknown.
///
/// # Errors
/// As [`lag`].
pub async fn current_lag(cluster: &Cluster, groups: &[String]) -> Result<Lags> {
    let query = Query { reads_history: false, ..Query::of(Some(groups), Sample::Fixed(Duration::ZERO)) };
    Ok(measure(cluster, query).await?.into())
}

/// Returns the age at `now` of a record with the timestamp `since`.
pub fn lag_ms(since: i64, now: i64) -> i64 {
    (now - since).max(0)
}
