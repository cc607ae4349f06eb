//! The measurements behind the health checks, and the types of their results. They use only the Kafka protocol, so they
//! work on any cluster.
//!
//! `logbus-findings` has the rules. `certificates` decides when a certificate expires too soon.

mod absences;
pub mod addresses;
mod baseline;
pub mod certificates;
mod facts;
mod inspection;
mod offsets_topic;
mod power_cuts;
pub mod replication;

use std::time::Duration;

use serde::Serialize;

use logbus_client::{Metadata, Partition};

pub use {
    absences::{Absence, Absences, Fact},
    baseline::Baseline,
    facts::{Facts, IsrChange},
    inspection::{Inspection, UnavailableCoordinator, inspect, voters_not_following},
    offsets_topic::MissingOffsetsTopic,
    power_cuts::UnprotectedPartitions,
};

/// Thresholds for the checks. A value above its limit fails.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Limits {
    /// Partitions without a leader.
    pub offline: u64,
    /// Partitions whose ISR is smaller than their replica set.
    pub under_replicated: u64,
    /// Partitions with fewer in-sync replicas than `min.insync.replicas`.
    pub under_min_isr: u64,
    /// Lag of one group on one topic, in records.
    pub lag: u64,
    /// Lag that causes a warning.
    pub lag_warn: u64,
    /// 99th percentile of request latency, in milliseconds beyond the shortest round trip.
    pub p99_ms: f64,
    /// ISR changes per minute.
    pub isr_changes: u64,
    /// Percentage of a broker's preferred partitions that other brokers lead
    /// (`leader.imbalance.per.broker.percentage`).
    pub imbalance_percent: f64,
    /// Time that a transaction may block `read_committed` consumers before it causes a warning.
    pub transaction: Duration,
    /// Disk usage in percent.
    pub disk_percent: f64,
    /// Network usage in percent of capacity.
    pub network_percent: f64,
    /// Time before a certificate expires at which it causes a warning.
    pub certificate: Duration,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            offline: 0,
            under_replicated: 0,
            under_min_isr: 0,
            lag: 100_000,
            lag_warn: 1_000,
            p99_ms: 100.0,
            isr_changes: 10,
            imbalance_percent: 10.0,
            transaction: Duration::from_secs(60),
            disk_percent: 85.0,
            network_percent: 80.0,
            certificate: certificates::SOON,
        }
    }
}

/// Sampling options for the checks.
#[derive(Clone, Copy, Debug)]
pub struct Sampling {
    /// Time for which ISRs, request latency and traffic are sampled. Zero skips the checks that need a sample.
    pub sample: Duration,
    /// A broker's network capacity in bytes per second. Without it, network usage is unknown.
    pub network: Option<u64>,
}

/// The severity of a result, worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    /// Above the limit.
    Fail,
    /// Needs attention.
    Warn,
    /// Healthy.
    Ok,
    /// The cluster does not report the value.
    Unknown,
}

/// The unit of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Unit {
    /// A count.
    Count,
    /// Milliseconds.
    Ms,
    /// Percent.
    Percent,
    /// A count per minute.
    PerMinute,
}

/// Looks a partition up in the metadata.
pub fn partition<'a>(metadata: &'a Metadata, topic: &str, index: i32) -> Option<&'a Partition> {
    let partitions = &metadata.topics.get(topic)?.partitions;
    let position = partitions.binary_search_by_key(&index, |partition| partition.index).ok()?;
    partitions.get(position)
}
