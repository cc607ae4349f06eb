//! The thresholds that every frontend takes.

use logbus_ops::health::Limits;

/// The limits, and how far each applies.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Thresholds {
    /// The limits.
    pub limits: Limits,
    /// The origin of the limit for the request latency.
    pub latency_limit: LatencyLimit,
    /// The lags that the limits in records apply to.
    pub lag_reach: Reach,
    /// A broker's network capacity in bytes per second. Without it, network usage is not checked.
    pub network: Option<u64>,
}

/// The origin of the limit for the request latency.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LatencyLimit {
    /// A broker causes a warning if most of its responses exceed the limit. In a short sample, the 99th percentile is
    /// the slowest response, which one lost packet decides.
    #[default]
    Default,
    /// The user chose it, so a 99th percentile above it fails.
    Chosen,
}

/// The lags that the limits in records apply to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reach {
    /// The user chose the limits, so they apply to every topic that a group reads.
    All,
    /// Those of groups that should be running, and are not known to keep up.
    #[default]
    Default,
    /// Those of all groups that are not known to keep up, including the inactive ones.
    Strict,
}
