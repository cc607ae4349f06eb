//! The options that limit where a plan puts replicas.

use crate::display;
use logbus_actions::partitions::Constraints;
use logbus_planner::{DEFAULT_DISK_LIMIT, Limits};

/// The limits of a plan.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct LimitArgs {
    /// Fill no disk beyond this usage, in percent
    #[arg(long, value_name = "PERCENT", default_value_t = DEFAULT_DISK_LIMIT as u8, help_heading = "Limits")]
    #[arg(value_parser = clap::value_parser!(u8).range(1..=100))]
    disk_limit: u8,
    /// Disk space of each broker, such as 2TB, if brokers report none (before Kafka 3.3) or that of a larger volume
    #[arg(long, value_name = "SIZE", value_parser = parse_disk_size, help_heading = "Limits")]
    disk_size: Option<u64>,
    /// Give this broker no replicas or leaders; may be repeated
    #[arg(long = "exclude-broker", value_name = "ID", help_heading = "Limits")]
    excluded: Vec<i32>,
}

fn parse_disk_size(text: &str) -> Result<u64, String> {
    Some(display::parse_size(text)?).filter(|bytes| *bytes > 0).ok_or_else(|| "the size must be above 0".to_owned())
}

impl LimitArgs {
    /// Returns the defaults, with these brokers excluded.
    pub const fn excluding(excluded: Vec<i32>) -> LimitArgs {
        LimitArgs { disk_limit: DEFAULT_DISK_LIMIT as u8, disk_size: None, excluded }
    }

    /// Returns the limits.
    pub fn constraints(&self) -> Constraints {
        let limits = Limits { disk_percent: self.disk_limit.into(), excluded: self.excluded.iter().copied().collect() };
        Constraints { limits, disk_size: self.disk_size }
    }
}
