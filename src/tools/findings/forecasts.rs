//! The forecasts of [`logbus_forecast`] as findings.

use serde::{Deserialize, Serialize};

use crate::{Condition, Evidence, Finding, Kind, Severity, Subject};
use logbus_forecast::disk::DiskForecast;
use logbus_forecast::retention::RetentionForecast;
use logbus_model::SuggestedCommand;

/// A log directory whose disk will be full. Recordings store it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FillingDisk {
    /// The broker.
    pub broker: i32,
    /// The log directory.
    pub path: String,
    /// The forecast.
    #[serde(flatten)]
    pub forecast: DiskForecast,
}

impl FillingDisk {
    /// Returns the finding.
    pub fn finding(&self) -> Finding {
        let FillingDisk { broker, path, forecast } = self;
        let cause = format!("a disk of broker {broker} will be full {}", forecast.when());
        let next = format!("logbus brokers describe {broker}");
        Finding {
            effects: forecast.evidence(path),
            evidence: Evidence::FillingDisk(self.clone()),
            ..Finding::new(Kind::DiskFilling, Subject::Broker(*broker), Severity::Warn, cause, next)
        }
    }
}

/// The partition in which a group loses unread records first. Recordings store it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpiringBacklog {
    /// The group.
    pub group: String,
    /// The topic.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The forecast.
    #[serde(flatten)]
    pub forecast: RetentionForecast,
}

impl ExpiringBacklog {
    /// Returns the finding.
    pub fn finding(&self) -> Finding {
        let ExpiringBacklog { group, topic, partition, forecast } = self;
        let cause = format!("group {group} can lose unread records {}", forecast.when());
        let next = SuggestedCommand::new("topics describe").arg(topic);
        Finding {
            effects: forecast.evidence(&format!("{topic}-{partition}")),
            evidence: Evidence::ExpiringBacklog(self.clone()),
            ..Finding::new(Kind::UnreadExpiring, Subject::Group(group.clone()), Severity::Warn, cause, next)
        }
    }
}

/// Returns whether a partition in this condition is not consumed at all, or `None` if it gets no forecast. Old records
/// alone are no risk: a group that keeps up with a backfill reads them as they arrive.
pub const fn is_stalled(condition: Condition) -> Option<bool> {
    match condition {
        Condition::Stopped | Condition::Stalled | Condition::HeldBack => Some(true),
        Condition::CatchingUp | Condition::FallingBehind | Condition::Rebalancing => Some(false),
        _ => None,
    }
}

impl Finding {
    /// Returns the time until the forecast event, if this finding is a forecast.
    pub const fn forecast_ms(&self) -> Option<i64> {
        match &self.evidence {
            Evidence::FillingDisk(disk) => Some(disk.forecast.in_ms),
            Evidence::ExpiringBacklog(backlog) => Some(backlog.forecast.in_ms),
            _ => None,
        }
    }
}
