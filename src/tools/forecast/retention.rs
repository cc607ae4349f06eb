//! Forecasts the earliest time at which retention can delete a record that a group has not read.
//!
//! The broker deletes the record with its segment, so possibly later. Clients cannot see where segments end.

use serde::{Deserialize, Serialize};

use crate::{HORIZON_MS, RetentionPolicy, in_about};
use logbus_model::format;

/// Minimum time over which offsets must be observed to give rates.
const MIN_OBSERVED_MS: i64 = 30_000;

/// The unread records of a group that does not keep up, in one partition.
#[derive(Clone, Copy, Debug, Default)]
pub struct Backlog {
    /// Number of unread records.
    pub lag: i64,
    /// Age of the first unread record by its timestamp, which is also what retention uses.
    pub age_ms: Option<i64>,
    /// The number of offsets in the log, and its size in bytes. Both include a remote tier.
    pub log: Option<(i64, i64)>,
    /// Whether the group is known not to consume the partition.
    pub is_stalled: bool,
    /// The change of the offsets, if they were observed.
    pub progress: Option<Progress>,
}

/// The change of a partition's offsets over some time.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// The time between the two samples.
    pub elapsed_ms: i64,
    /// Change of the end offset.
    pub produced: i64,
    /// Change of the committed offset.
    pub consumed: i64,
}

/// The config that deletes the records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Limit {
    /// `retention.ms`.
    Time,
    /// `retention.bytes`.
    Bytes,
}

/// The forecast that retention will delete unread records. Recordings store it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetentionForecast {
    /// Time until the limit is reached, or 0 if it has been.
    pub in_ms: i64,
    /// The limit that is reached first.
    pub limit: Limit,
    /// Its value.
    pub allowed: i64,
    /// The age or size of the backlog, in the same unit.
    pub used: i64,
}

impl RetentionForecast {
    /// Returns the time left, such as `in about 3h10m`.
    pub fn when(&self) -> String {
        if self.in_ms == 0 { "at any time".to_owned() } else { in_about(self.in_ms) }
    }

    /// Describes the evidence for a partition.
    pub fn evidence(&self, partition: &str) -> Vec<String> {
        let values = [self.used, self.allowed];
        match self.limit {
            Limit::Time => {
                let [used, allowed] = values.map(format::millis);
                vec![format!("the oldest in {partition} is {used} old"), format!("retention.ms is {allowed}")]
            }
            Limit::Bytes => {
                let [used, allowed] = values.map(format::size);
                vec![format!("about {used} unread in {partition}"), format!("retention.bytes is {allowed}")]
            }
        }
    }
}

impl Backlog {
    /// Returns whether the backlog has used half of a limit. A smaller one is too far from it for a forecast.
    pub fn is_at_risk(&self, policy: &RetentionPolicy) -> bool {
        self.close_limits(policy).next().is_some()
    }

    /// Returns the forecast, if there is enough evidence.
    pub fn forecast(&self, policy: &RetentionPolicy) -> Option<RetentionForecast> {
        let forecasts = self.close_limits(policy).filter_map(|(limit, used, allowed)| {
            let in_ms = match allowed - used {
                ..=0 => 0,
                left => (left as f64 / self.growth(limit).filter(|growth| *growth > 0.0)?).ceil() as i64,
            };
            (in_ms <= HORIZON_MS).then_some(RetentionForecast { in_ms, limit, allowed, used })
        });
        forecasts.min_by_key(|forecast| forecast.in_ms)
    }

    /// Returns each limit of which half is used, with the used and the allowed amount.
    fn close_limits(&self, policy: &RetentionPolicy) -> impl Iterator<Item = (Limit, i64, i64)> {
        let bytes = self.record_bytes().filter(|_| policy.needs_sizes()).map(|size| (size * self.lag as f64) as i64);
        [(Limit::Time, self.age_ms, policy.ms), (Limit::Bytes, bytes, policy.bytes)]
            .into_iter()
            .filter_map(|(limit, used, allowed)| Some((limit, used?, allowed?)))
            .filter(|(_, used, allowed)| self.lag > 0 && *used >= allowed / 2)
    }

    fn record_bytes(&self) -> Option<f64> {
        self.log.filter(|(offsets, _)| *offsets > 0).map(|(offsets, bytes)| bytes as f64 / offsets as f64)
    }

    /// Returns how much the backlog's age or size grows per millisecond.
    fn growth(&self, limit: Limit) -> Option<f64> {
        if limit == Limit::Time && self.is_stalled {
            return Some(1.0);
        }
        // A group that is not stalled and has not committed yet has an unknown rate, not a rate of zero.
        let is_usable = |p: &Progress| p.elapsed_ms >= MIN_OBSERVED_MS && (p.consumed > 0 || self.is_stalled);
        let progress = self.progress.filter(is_usable)?;
        let consumed = if self.is_stalled { 0.0 } else { progress.consumed as f64 / progress.elapsed_ms as f64 };
        Some(match limit {
            // Each consumed record makes the backlog younger by the mean time between its records.
            Limit::Time => 1.0 - consumed * self.age_ms? as f64 / self.lag as f64,
            Limit::Bytes => (progress.produced as f64 / progress.elapsed_ms as f64 - consumed) * self.record_bytes()?,
        })
    }
}

#[cfg(test)]
mod tests;
