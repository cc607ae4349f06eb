//! Forecasts when the disk of a log directory will be full.
//!
//! Disk usage is a sawtooth, because retention deletes whole segments at intervals. So the trend is taken from the lowest
//! usage of each interval, and counts only if the topics' retention allows them to grow that far.

use std::collections::{HashMap, VecDeque};

use serde::{Deserialize, Serialize};

use crate::{HORIZON_MS, HOUR_MS, MINUTE_MS, RetentionPolicy, in_about};
use logbus_model::SortRows;
use logbus_model::format;

/// Kafka's default `log.retention.check.interval.ms`.
pub const DEFAULT_CHECK_INTERVAL_MS: i64 = 5 * MINUTE_MS;
/// Number of consecutive intervals over which usage must rise.
const INTERVALS: usize = 6;
const MIN_INTERVAL_MS: i64 = 10_000;
/// A trend is extended by at most this multiple of the time for which it was observed.
const MAX_EXTRAPOLATION: i64 = 12;
const HISTORY_MS: i64 = 6 * HOUR_MS;
/// Minimum time between two stored samples, which bounds the memory.
const MIN_SPACING_MS: i64 = 4_000;
/// Usage below an earlier peak is part of a cycle, unless that peak used more than this share of the disk.
const MAX_USUAL_PEAK: f64 = 0.85;

/// The replicas of one topic in a log directory.
#[derive(Clone, Copy, Debug, Default)]
pub struct TopicUsage {
    /// Number of replicas.
    pub replicas: usize,
    /// Their total size.
    pub bytes: i64,
}

#[derive(Clone, Copy, Debug, Default)]
struct TopicGrowth {
    usage: TopicUsage,
    /// The bytes written in `elapsed_ms`. Both decay, so that their ratio follows the traffic.
    written: f64,
    elapsed_ms: f64,
}

impl TopicGrowth {
    fn push(&mut self, usage: TopicUsage, elapsed_ms: i64) {
        // A deletion hides what was written meanwhile, and a moved replica was not written.
        if usage.bytes >= self.usage.bytes && usage.replicas == self.usage.replicas {
            let decay = (-elapsed_ms as f64 / (15 * MINUTE_MS) as f64).exp();
            self.written = self.written * decay + (usage.bytes - self.usage.bytes) as f64;
            self.elapsed_ms = self.elapsed_ms * decay + elapsed_ms as f64;
        }
        self.usage = usage;
    }

    fn rate(&self) -> f64 {
        self.written / self.elapsed_ms.max(1.0)
    }
}

/// The recent usage of one log directory's disk.
#[derive(Clone, Debug, Default)]
pub struct DiskTrend {
    total: i64,
    /// Times and used bytes, oldest first.
    used: VecDeque<(i64, i64)>,
    topics: HashMap<String, TopicGrowth>,
}

/// The forecast that a disk will be full. Recordings store it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DiskForecast {
    /// Time until no space is left.
    pub in_ms: i64,
    /// Free space now.
    pub free_bytes: i64,
    /// Growth after retention.
    pub bytes_per_second: i64,
    /// Time for which this growth was observed.
    pub observed_ms: i64,
    /// The topic that causes most of the growth, if one does.
    pub topic: Option<String>,
}

impl DiskForecast {
    /// Returns the time left, such as `in about 3h10m`.
    pub fn when(&self) -> String {
        in_about(self.in_ms)
    }

    /// Describes the evidence for a log directory.
    pub fn evidence(&self, path: &str) -> Vec<String> {
        let free = format::size(self.free_bytes);
        let rate = format::byte_rate(self.bytes_per_second as f64);
        let growth = format!("growing by {rate} for {}", format::millis(self.observed_ms));
        let topic = self.topic.as_ref().map(|topic| format!("mostly topic {topic}"));
        [format!("{free} free in {path}"), growth].into_iter().chain(topic).collect()
    }
}

impl DiskTrend {
    /// Adds a sample of the disk's size, its free space, and the topics in the directory.
    pub fn push(&mut self, at: i64, total: i64, free: i64, topics: &HashMap<&str, TopicUsage>) {
        let elapsed_ms = self.used.back().map_or(MIN_SPACING_MS, |(last, _)| at - last);
        match elapsed_ms {
            // The clock was set back.
            ..0 => *self = DiskTrend::default(),
            0..MIN_SPACING_MS => return,
            _ => {}
        }
        self.total = total;
        self.used.push_back((at, total.saturating_sub(free)));
        self.used.drain(..self.used.partition_point(|(then, _)| at - then > HISTORY_MS));
        self.topics.retain(|name, _| topics.contains_key(name.as_str()));
        for (name, usage) in topics {
            match self.topics.get_mut(*name) {
                Some(growth) => growth.push(*usage, elapsed_ms),
                // Most topics of a large cluster are too small to matter.
                None if usage.bytes <= total / 100_000 => {}
                None => {
                    self.topics.insert((*name).to_owned(), TopicGrowth { usage: *usage, ..TopicGrowth::default() });
                }
            }
        }
    }

    /// Returns the forecast, if there is enough evidence. `check_ms` is the broker's retention check interval.
    pub fn forecast(
        &self,
        now: i64,
        check_ms: i64,
        policy_of: impl Fn(&str) -> Option<RetentionPolicy>,
    ) -> Option<DiskForecast> {
        let shortest = check_ms.clamp(MIN_INTERVAL_MS, HOUR_MS / 2);
        let &(last, used) = self.used.back().filter(|(last, _)| now - last <= shortest.max(3 * MINUTE_MS))?;
        let free = self.total - used;
        let intervals = std::iter::successors(Some(shortest), |interval| Some(interval * 2));
        intervals.take_while(|interval| interval * INTERVALS as i64 <= HISTORY_MS).find_map(|interval| {
            let rate = self.steady_rate(last, interval)?;
            let observed_ms = interval * INTERVALS as i64;
            let in_ms = (free as f64 / rate) as i64;
            let horizon = HORIZON_MS.min(observed_ms * MAX_EXTRAPOLATION);
            if in_ms > horizon {
                return None;
            }
            let (possible, topic) = self.possible_growth(rate, horizon, check_ms, &policy_of);
            let bytes_per_second = (rate * 1000.0) as i64;
            let forecast = DiskForecast { in_ms, free_bytes: free, bytes_per_second, observed_ms, topic };
            (possible >= free as f64).then_some(forecast)
        })
    }

    /// Returns the growth in bytes per millisecond, if the lowest usage rose from each interval to the next.
    fn steady_rate(&self, end: i64, interval: i64) -> Option<f64> {
        let start = end - interval * INTERVALS as i64;
        let between = |from: i64, until: i64| {
            let index = |time| self.used.partition_point(|(at, _)| *at <= time);
            self.used.range(index(from)..index(until)).map(|(_, used)| *used)
        };
        let earlier_peak = between(i64::MIN, start).max()?;
        let low = |n: i64| between(start + n * interval, start + (n + 1) * interval).min();
        let lows = (0..INTERVALS as i64).map(low).collect::<Option<Vec<i64>>>()?;
        let mut rises: Vec<i64> = lows.windows(2).map(|pair| pair[1] - pair[0]).collect();
        rises.sort_rows();
        // Unlike the mean, the median ignores a burst on top of slow growth.
        let median = rises[rises.len() / 2];
        let is_steady = rises[0] > median / 3 && median > 0;
        let has_stopped = between(end - interval, end).all(|used| used == lows[INTERVALS - 1]);
        let is_cycle =
            lows[INTERVALS - 1] <= earlier_peak && (earlier_peak as f64) < self.total as f64 * MAX_USUAL_PEAK;
        (is_steady && !has_stopped && !is_cycle).then(|| median as f64 / interval as f64)
    }

    /// Returns the bytes that retention lets the disk gain within `horizon`, and the topic that gains most of them.
    fn possible_growth(
        &self,
        disk_rate: f64,
        horizon: i64,
        check_ms: i64,
        policy_of: impl Fn(&str) -> Option<RetentionPolicy>,
    ) -> (f64, Option<String>) {
        let mut total = 0.0;
        let mut other_rate = disk_rate;
        let mut largest = (0.0, None);
        for (name, growth) in &self.topics {
            let rate = growth.rate();
            other_rate -= rate;
            // Without the topic's configs, its growth may be the first tooth of a sawtooth.
            let Some(policy) = policy_of(name) else { continue };
            let headroom = policy.max_size(growth.usage.replicas, rate, check_ms) - growth.usage.bytes as f64;
            let gain = headroom.min(rate * horizon as f64).max(0.0);
            total += gain;
            if gain > largest.0 {
                largest = (gain, Some(name));
            }
        }
        // Other files on the disk have no retention. A small remainder is only the error of the two estimates.
        if other_rate > disk_rate / 3.0 {
            total += other_rate * horizon as f64;
        }
        (total, largest.1.filter(|_| largest.0 > total / 2.0).cloned())
    }
}

#[cfg(test)]
mod tests;
