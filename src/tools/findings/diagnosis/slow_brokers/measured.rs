//! Evaluates the write times and the produce latency that logbus brokers measure.

use super::SlowBroker;
use crate::reading::{Outcome, Reading};
use crate::survey::LatencyLimit;
use crate::{CheckId, Kind, Options, Severity};
use logbus_ops::health::{Facts, Unit};
use logbus_ops::load::Measurements;
use logbus_wire::messages::describe_load::SlowDir;

/// Fewer slow writes, or a shorter series, can be one pause of the process or the disk.
const MIN_SLOW_WRITES: i64 = 5;
const MIN_DURATION_MS: i64 = 5_000;
/// A directory without a slow write for this long delays no producer.
const MAX_IDLE_MS: i64 = 10_000;
/// With a lower median, no broker is slow enough to be found from its end offsets.
const SLOW_PRODUCE_MS: i64 = 100;

/// Returns whether all these brokers report their slow writes.
pub(super) fn covers(measured: &Measurements, brokers: &[i32]) -> bool {
    let reports = |broker: &i32| measured.loads.get(broker).is_some_and(|load| load.slow_dirs.is_some());
    !brokers.is_empty() && brokers.iter().all(reports)
}

/// Returns the highest median time of a produce request. A leader's time includes its wait for the followers.
pub(super) fn produce_p50_ms(measured: &Measurements) -> Option<i64> {
    measured.loads.values().map(|load| load.produce_p50_us).filter(|us| *us >= 0).max().map(|us| us / 1_000)
}

pub(super) fn do_producers_wait(measured: &Measurements) -> bool {
    produce_p50_ms(measured).is_some_and(|ms| ms >= SLOW_PRODUCE_MS)
}

/// Returns the brokers with a slow directory, each with its slowest.
pub(super) fn slow_disks(measured: &Measurements) -> Vec<(i32, SlowBroker)> {
    let mut found = Vec::new();
    for (broker, load) in &measured.loads {
        let slow = load.slow_dirs.iter().flatten().filter(|dir| is_slow(dir));
        if let Some(dir) = slow.max_by_key(|dir| dir.slow_write_ms) {
            let delay_ms = dir.slow_write_ms / dir.slow_writes;
            found.push((*broker, SlowBroker { log_dir: Some(dir.path.clone()), delay_ms, produce_p50_ms: None }));
        }
    }
    found
}

/// A busy machine delays a write now and then. A slow disk delays most writes, or blocks for much of the time.
const fn is_slow(dir: &SlowDir) -> bool {
    let is_lasting = dir.slow_writes >= MIN_SLOW_WRITES && dir.age_ms - dir.idle_ms >= MIN_DURATION_MS;
    let is_frequent = dir.slow_writes * 2 >= dir.writes || dir.slow_write_ms * 2 >= dir.age_ms;
    is_lasting && is_frequent && dir.idle_ms <= MAX_IDLE_MS
}

/// Returns the latency of produce requests, which replaces that of the small requests from this machine. Those touch
/// neither disks nor followers, but they remain the only evidence for a broker that is idle or does not respond.
pub(super) fn latency(measured: &Measurements, facts: &Facts, options: &Options) -> Option<Outcome> {
    if facts.request_ms.values().any(Vec::is_empty) {
        return None;
    }
    let produced = measured.loads.iter().filter(|(_, load)| load.produce_p99_us >= 0);
    let (broker, load) = produced.max_by_key(|(_, load)| load.produce_p99_us)?;

    let p99_ms = load.produce_p99_us as f64 / 1_000.0;
    let detail = format!("broker {broker}, measured on its produce requests, including replication");
    let reading = Reading::new(CheckId::Latency, p99_ms, options.limits.p99_ms, Unit::Ms, detail)
        .with_next("logbus brokers load -o wide");

    Some(match options.latency_limit {
        LatencyLimit::Chosen => reading.above_limit_is(Kind::SlowRequests, Severity::Fail),
        // The leader that reports it may only be waiting. The check of slow brokers names the cause.
        LatencyLimit::Default => Reading { is_exempt: true, ..reading }.into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_wire::messages::describe_load::Load;

    fn dir(writes: i64, slow_writes: i64, age_ms: i64, idle_ms: i64) -> SlowDir {
        SlowDir { path: "/data".to_owned(), writes, slow_writes, slow_write_ms: slow_writes * 200, age_ms, idle_ms }
    }

    fn waiting_leader() -> Load {
        Load { produce_p50_us: 900_000, produce_p99_us: 1_500_000, slow_dirs: Some(Vec::new()), ..Load::default() }
    }

    #[test]
    fn a_directory_is_slow_if_its_delays_are_lasting_and_frequent() {
        assert!(is_slow(&dir(30, 30, 30_000, 500)), "every write");
        assert!(is_slow(&dir(90_000, 100, 30_000, 500)), "most of the time");
        assert!(!is_slow(&dir(9_000, 12, 30_000, 500)), "a busy machine");
        assert!(!is_slow(&dir(16, 16, 6_000, 5_900)), "one pause");
        assert!(!is_slow(&dir(30, 30, 45_000, 15_000)), "no longer");
    }

    #[test]
    fn a_leader_that_waits_for_a_slow_follower_is_not_named() {
        let follower = Load { slow_dirs: Some(vec![dir(30, 30, 30_000, 0)]), ..Load::default() };
        let measured = Measurements { loads: [(1, waiting_leader()), (3, follower)].into(), ..Measurements::default() };

        let expected = SlowBroker { log_dir: Some("/data".to_owned()), delay_ms: 200, produce_p50_ms: None };
        assert_eq!(slow_disks(&measured), [(3, expected)]);
    }

    #[test]
    fn the_produce_latency_fails_only_a_limit_that_the_user_chose() {
        let measured = Measurements { loads: [(1, waiting_leader())].into(), ..Measurements::default() };
        let fails = |latency_limit| {
            let options = Options { latency_limit, ..Options::default() };
            latency(&measured, &Facts::default(), &options).unwrap().finding.is_some()
        };

        assert!(fails(LatencyLimit::Chosen));
        assert!(!fails(LatencyLimit::Default));
    }
}
