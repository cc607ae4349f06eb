//! The forecasts of [`logbus_forecast`] as findings.

use serde::{Deserialize, Serialize};

use crate::cluster::count;
use crate::{Condition, Evidence, Finding, Fix, Kind, Severity, Subject};
use logbus_forecast::disk::DiskForecast;
use logbus_forecast::retention::{Limit, RetentionForecast};
use logbus_model::SuggestedCommand;

/// The shortest retention to suggest. It leaves time to speed up the consumers.
const MIN_RAISED_MS: i64 = 3_600_000;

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
        let next = SuggestedCommand::new("brokers describe").arg(broker);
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
    /// The records that a recent commit has jumped over, if retention has already overtaken the group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub skipped: Option<i64>,
}

impl ExpiringBacklog {
    /// Returns the finding.
    pub fn finding(&self) -> Finding {
        let ExpiringBacklog { group, topic, partition, forecast, skipped } = self;
        let mut cause = format!("group {group} can lose unread records {}", forecast.when());
        let mut effects = forecast.evidence(&format!("{topic}-{partition}"));
        if let Some(records) = skipped {
            cause = format!("retention overtakes group {group}, which is too slow for it");
            effects.insert(0, format!("a recent commit jumped over {}", count(*records as usize, "record")));
        }

        let next = raise_retention(topic, forecast.limit, forecast.allowed.max(forecast.used));
        Finding {
            effects,
            evidence: Evidence::ExpiringBacklog(self.clone()),
            ..Finding::new(Kind::UnreadExpiring, Subject::Group(group.clone()), Severity::Warn, cause, next)
        }
    }
}

/// Returns the fix that doubles a topic's limit, from its value or the backlog's age or size.
pub(crate) fn raise_retention(topic: &str, limit: Limit, current: i64) -> Fix {
    let doubled = current.saturating_mul(2);
    match limit {
        Limit::Time => Fix::set_topic_config(topic, "retention.ms", (doubled / MIN_RAISED_MS).max(1) * MIN_RAISED_MS),
        Limit::Bytes => Fix::set_topic_config(topic, "retention.bytes", doubled),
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
