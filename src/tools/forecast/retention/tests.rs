//! Forecasts against a simulated producer and consumer.

use super::*;
use crate::seeded::Seeded;
use crate::{HOUR_MS, MINUTE_MS};

const RECORD_BYTES: i64 = 100;
/// Four hours of records by either limit.
const LIMITS: [&str; 2] = ["retention.ms=14400000", "retention.bytes=144000000"];

/// Returns the backlog at each minute of a consumer that starts after `pause` minutes, and then reads a `share` of the
/// 6,000 records per minute.
fn simulate(seed: u64, pause: usize, share: f64) -> Vec<Backlog> {
    let mut random = Seeded(seed);
    let mut ends = vec![0];
    let mut commits = vec![0];
    let backlog = |minute: usize| {
        let end = ends[minute - 1] + random.between(5_400.0, 6_600.0) as i64;
        let share = if minute > pause { share } else { 0.0 };
        let committed = end.min(commits[minute - 1] + (random.between(5_400.0, 6_600.0) * share) as i64);
        ends.push(end);
        commits.push(committed);
        let progress = |from: usize| Progress {
            elapsed_ms: 5 * MINUTE_MS,
            produced: end - ends[from],
            consumed: committed - commits[from],
        };
        Backlog {
            lag: end - committed,
            age_ms: Some(minute.saturating_sub(ends.partition_point(|end| *end <= committed)) as i64 * MINUTE_MS),
            log: Some((end, end * RECORD_BYTES)),
            is_stalled: share == 0.0,
            progress: minute.checked_sub(5).map(progress),
        }
    };
    (1..900).map(backlog).collect()
}

#[test]
fn a_stalled_or_slow_group_is_forecast_close_to_the_truth() {
    for seed in 0..40 {
        let backlogs = simulate(seed, 0, Seeded(seed).between(-0.2, 0.6).max(0.0));
        let by_time = backlogs.iter().position(|backlog| backlog.age_ms >= Some(4 * HOUR_MS)).unwrap();
        let by_bytes = backlogs.iter().position(|backlog| backlog.lag * RECORD_BYTES >= 144_000_000).unwrap();
        for (policy, lost) in LIMITS.map(RetentionPolicy::of).into_iter().zip([by_time, by_bytes]) {
            assert!(backlogs[..lost * 4 / 10].iter().all(|backlog| backlog.forecast(&policy).is_none()), "seed {seed}");
            for (minute, backlog) in backlogs.iter().enumerate().take(lost + 1).skip(lost * 6 / 10) {
                let forecast = backlog.forecast(&policy).unwrap();
                let truth = (lost - minute) as i64 * MINUTE_MS;
                assert!((forecast.in_ms - truth).abs() <= truth * 3 / 10 + 4 * MINUTE_MS, "seed {seed}: {forecast:?}");
            }
        }
    }
}

#[test]
fn a_group_that_catches_up_is_not_forecast() {
    for (seed, policy) in (0..40).zip(LIMITS.map(RetentionPolicy::of).into_iter().cycle()) {
        let backlogs = simulate(seed, 200, Seeded(seed).between(1.3, 3.0));
        assert!(backlogs[199].forecast(&policy).is_some());
        assert!(backlogs[205..].iter().all(|backlog| backlog.forecast(&policy).is_none()), "seed {seed}");
    }
}

#[test]
fn nothing_is_forecast_without_a_limit_or_without_evidence() {
    let stalled = simulate(1, 0, 0.0)[200];
    for configs in [
        "retention.ms=-1 retention.bytes=-1",
        "cleanup.policy=compact retention.ms=1 retention.bytes=1",
        "cleanup.policy=compact,delete retention.bytes=1",
        "remote.storage.enable=true local.retention.ms=1 local.retention.bytes=1",
    ] {
        assert_eq!(stalled.forecast(&RetentionPolicy::of(configs)), None, "{configs}");
    }
    let brief = Some(Progress { elapsed_ms: 2_000, produced: 900, consumed: 1 });
    for backlog in [
        Backlog { lag: 0, ..stalled },
        Backlog { age_ms: None, log: None, ..stalled },
        Backlog { is_stalled: false, ..stalled },
        Backlog { is_stalled: false, progress: brief, ..stalled },
    ] {
        assert_eq!(backlog.forecast(&RetentionPolicy::of(&LIMITS.join(" "))), None, "{backlog:?}");
    }
}

#[test]
fn the_earlier_limit_is_reported() {
    let forecast = |configs| simulate(1, 0, 0.0)[200].forecast(&RetentionPolicy::of(configs)).unwrap();
    let by_time = forecast("retention.ms=14400000 retention.bytes=200000000");
    assert_eq!((by_time.limit, by_time.when().as_str()), (Limit::Time, "in about 40m"));
    let by_bytes = forecast("retention.ms=14400000 retention.bytes=1000");
    assert_eq!((by_bytes.limit, by_bytes.when().as_str()), (Limit::Bytes, "at any time"));
}
