//! Forecasts against a simulated log with segments and retention.

use super::*;
use crate::seeded::Seeded;

const GB: i64 = 1_000_000_000;
const DISK: i64 = 100 * GB;
const SEEDS: u64 = 16;

#[derive(Default)]
struct Outcome {
    forecasts: Vec<(i64, DiskForecast)>,
    full_at: Option<i64>,
}

/// Writes `gb_per_hour(time)`, with noise, to one partition for 12 hours. The disk starts half full.
fn simulate(seed: u64, configs: &str, gb_per_hour: impl Fn(i64) -> f64) -> Outcome {
    let mut random = Seeded(seed);
    let policy = RetentionPolicy::of(&format!("{configs} segment.bytes={GB}"));
    let mut trend = DiskTrend::default();
    let mut outcome = Outcome::default();
    // The time of the last write and the size of each segment.
    let mut segments = VecDeque::from([(0, 0)]);
    let size = |segments: &VecDeque<(i64, i64)>| segments.iter().map(|(_, bytes)| bytes).sum::<i64>();
    for at in (0..12 * 60).map(|minute| minute * MINUTE_MS) {
        let active = segments.back_mut().unwrap();
        *active = (at, active.1 + (gb_per_hour(at) * GB as f64 / 60.0 * random.between(0.6, 1.4)) as i64);
        if Some(active.1) >= policy.segment_bytes {
            segments.push_back((at, 0));
        }
        while at % DEFAULT_CHECK_INTERVAL_MS == 0
            && segments.len() > 1
            && (policy.ms.is_some_and(|ms| at - segments[0].0 > ms)
                || policy.bytes.is_some_and(|bytes| size(&segments) - segments[0].1 >= bytes))
        {
            segments.pop_front();
        }
        let bytes = size(&segments);
        if bytes >= DISK / 2 {
            outcome.full_at = Some(at);
            break;
        }
        trend.push(at, DISK, DISK / 2 - bytes, &HashMap::from([("t", TopicUsage { replicas: 1, bytes })]));
        assert_eq!(trend.forecast(at, DEFAULT_CHECK_INTERVAL_MS, |_| None), None, "seed {seed}: unknown configs");
        outcome.forecasts.extend(trend.forecast(at, DEFAULT_CHECK_INTERVAL_MS, |_| Some(policy)).map(|f| (at, f)));
    }
    outcome
}

#[test]
fn steady_growth_is_forecast_early_without_gaps_and_close_to_the_truth() {
    for seed in 0..SEEDS {
        let rate = Seeded(seed).between(5.0, 30.0);
        let Outcome { forecasts, full_at } = simulate(seed, "retention.ms=604800000", |_| rate);
        assert!((30 * MINUTE_MS..=HOUR_MS).contains(&forecasts[0].0), "seed {seed}: {:?}", forecasts[0]);
        let later = forecasts.iter().filter(|(at, _)| *at >= HOUR_MS);
        assert_eq!(later.count() as i64, (full_at.unwrap() - HOUR_MS) / MINUTE_MS, "seed {seed}");
        for (at, forecast) in forecasts {
            let truth = full_at.unwrap() - at;
            assert!((forecast.in_ms - truth).abs() <= truth * 3 / 10 + 2 * MINUTE_MS, "seed {seed}: {forecast:?}");
            assert_eq!(forecast.topic.as_deref(), Some("t"));
        }
    }
}

#[test]
fn a_retention_sawtooth_is_not_forecast_even_on_its_first_rise() {
    for seed in 0..SEEDS {
        let mut random = Seeded(seed);
        let rate = random.between(5.0, 60.0);
        let kept_gb = random.between(1.0, 20.0);
        let segment_gb = random.between(0.1, 15.0);
        let by_time = format!("retention.ms={}", (kept_gb / rate * HOUR_MS as f64) as i64);
        for limit in [by_time, format!("retention.bytes={}", kept_gb as i64 * GB)] {
            let outcome = simulate(seed, &format!("{limit} segment.bytes={}", (segment_gb * 1e9) as i64), |_| rate);
            assert_eq!((outcome.full_at, outcome.forecasts.first()), (None, None), "seed {seed}: {limit}");
        }
    }
}

#[test]
fn a_burst_is_not_forecast() {
    for seed in 0..SEEDS {
        let mut random = Seeded(seed);
        let start = random.between(0.0, 300.0) as i64 * MINUTE_MS;
        let burst = start..start + random.between(1.0, 16.0) as i64 * MINUTE_MS;
        let outcome = simulate(seed, "", |at| if burst.contains(&at) { 120.0 } else { 0.1 });
        assert_eq!(outcome.forecasts.first(), None, "seed {seed}");
    }
}

#[test]
fn a_retention_limit_that_does_not_fit_the_disk_is_forecast() {
    assert!(!simulate(1, &format!("retention.bytes={}", 60 * GB), |_| 20.0).forecasts.is_empty());
}

#[test]
fn local_retention_bounds_the_disk_only_while_uploads_work() {
    let policy = RetentionPolicy::of("remote.storage.enable=true local.retention.bytes=1000 segment.bytes=100");
    assert_eq!([policy, policy.without_uploads()].map(|policy| policy.max_size(1, 1.0, 0)), [1_100.0, f64::INFINITY]);
}

/// Returns the trend of a disk without topics, from its used gigabytes at each minute.
fn other_files(used_gb: impl Iterator<Item = i64>) -> DiskTrend {
    let mut trend = DiskTrend::default();
    used_gb.zip(0..).for_each(|(gb, minute)| trend.push(minute * MINUTE_MS, DISK, DISK - gb * GB, &HashMap::new()));
    trend
}

fn minutes_left(trend: &DiskTrend, minute: i64) -> Option<i64> {
    Some((trend.forecast(minute * MINUTE_MS, DEFAULT_CHECK_INTERVAL_MS, |_| None)?.in_ms + 500) / MINUTE_MS)
}

#[test]
fn a_forecast_ends_when_growth_stops_samples_stop_or_the_disk_is_grown() {
    let mut trend = other_files(0..=40);
    assert_eq!([40, 50].map(|minute| minutes_left(&trend, minute)), [Some(60), None]);
    trend.push(41 * MINUTE_MS, 20 * DISK, 20 * DISK - 41 * GB, &HashMap::new());
    assert_eq!(minutes_left(&trend, 41), None);
    assert_eq!(minutes_left(&other_files((0..=40).chain([40; 5])), 45), None);
}

#[test]
fn growth_below_an_earlier_peak_counts_only_if_that_peak_was_dangerous() {
    assert_eq!(minutes_left(&other_files((0..60).chain(0..=40)), 100), None);
    assert_eq!(minutes_left(&other_files((0..95).chain(0..=40)), 135), Some(60));
}
