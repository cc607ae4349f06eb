//! The limits of the diagnosis, which `health`, `wait`, `top` and `admin` all take.

use std::time::Duration;

use crate::display;
use logbus_actions::partitions::throttle::parse_rate;
use logbus_findings::{LatencyLimit, Reach, Thresholds};
use logbus_ops::health::Limits;

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ThresholdArgs {
    /// Fail if more than this many partitions have no leader
    #[arg(long, value_name = "N", default_value_t = Limits::default().offline, help_heading = "Limits")]
    offline: u64,
    /// Fail if more than this many partitions are under-replicated
    #[arg(long, value_name = "N", default_value_t = Limits::default().under_replicated, help_heading = "Limits")]
    under_replicated: u64,
    /// Fail if more than this many partitions are below min.insync.replicas
    #[arg(long, value_name = "N", default_value_t = Limits::default().under_min_isr, help_heading = "Limits")]
    under_min_isr: u64,
    /// Fail if a group lags by more than this many records on a topic [default: 100000, if it should be running and does not keep up]
    #[arg(long, value_name = "RECORDS", help_heading = "Limits")]
    lag: Option<u64>,
    /// Warn if a group lags by more than this many records on a topic [default: 1000, with --lag or health --strict]
    #[arg(long, value_name = "RECORDS", help_heading = "Limits")]
    lag_warn: Option<u64>,
    /// Warn if an open transaction blocks read_committed consumers for longer than this
    #[arg(long, value_name = "TIME", default_value = "1m", value_parser = display::parse_duration, help_heading = "Limits")]
    transaction: Duration,
    /// Fail if the 99th percentile of request latency is above this [default: warn if most responses take over 100ms]
    #[arg(long, value_name = "TIME", value_parser = display::parse_duration, help_heading = "Limits")]
    p99: Option<Duration>,
    /// Fail if there are more than this many ISR changes per minute
    #[arg(long, value_name = "N", default_value_t = Limits::default().isr_changes, help_heading = "Limits")]
    isr_changes: u64,
    /// Warn if other brokers lead more than this percentage of a broker's preferred partitions
    #[arg(long, value_name = "PERCENT", default_value_t = 10, value_parser = clap::value_parser!(u8).range(0..=100), help_heading = "Limits")]
    leader_imbalance: u8,
    /// Fail if disk usage is above this percentage
    #[arg(long, value_name = "PERCENT", default_value_t = 85, value_parser = clap::value_parser!(u8).range(0..=100), help_heading = "Limits")]
    disk: u8,
    /// Fail if network usage is above this percentage
    #[arg(long, value_name = "PERCENT", default_value_t = 80, value_parser = clap::value_parser!(u8).range(0..=100), help_heading = "Limits")]
    network_use: u8,
    /// Warn if a broker's certificate expires within this time, or within a quarter of its lifetime if that is shorter
    #[arg(long, value_name = "TIME", default_value = "14d", value_parser = display::parse_duration, help_heading = "Limits")]
    certificate: Duration,
    /// Network capacity of each broker in bytes per second, such as 125MB
    #[arg(long, value_name = "RATE", value_parser = parse_rate, help_heading = "Limits")]
    network: Option<u64>,
}

impl ThresholdArgs {
    pub(crate) fn thresholds(&self) -> Thresholds {
        let defaults = Limits::default();
        let lag = self.lag.unwrap_or(defaults.lag);
        let limits = Limits {
            offline: self.offline,
            under_replicated: self.under_replicated,
            under_min_isr: self.under_min_isr,
            lag,
            lag_warn: self.lag_warn.unwrap_or(defaults.lag_warn).min(lag),
            p99_ms: self.p99.map_or(defaults.p99_ms, |limit| limit.as_secs_f64() * 1e3),
            isr_changes: self.isr_changes,
            imbalance_percent: f64::from(self.leader_imbalance),
            transaction: self.transaction,
            disk_percent: f64::from(self.disk),
            network_percent: f64::from(self.network_use),
            certificate: self.certificate,
        };

        Thresholds {
            limits,
            latency_limit: if self.p99.is_some() { LatencyLimit::Chosen } else { LatencyLimit::Default },
            lag_reach: if self.lag.or(self.lag_warn).is_some() { Reach::All } else { Reach::Default },
            network: self.network,
        }
    }
}
