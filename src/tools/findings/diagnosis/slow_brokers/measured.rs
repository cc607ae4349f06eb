//! Evaluates the write times and the produce latency that logbus brokers measure.

use super::SlowBroker;
use crate::reading::{Outcome, Reading};
use crate::survey::LatencyLimit;
use crate::{CheckId, Evidence, Finding, Kind, Options, Severity, Subject};
use logbus_model::format;
use logbus_ops::health::{Facts, Unit};
use logbus_ops::load::{DelayedDir, Measurements};

/// With a lower median, no broker is slow enough to be found from its end offsets.
const SLOW_PRODUCE_MS: i64 = 100;
/// Shorter waits for request memory are how a busy broker slows its producers down.
const MAX_MEMORY_WAIT_MS: i64 = 5_000;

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

/// Returns the brokers with a slow or stalled directory, each with its worst.
pub(super) fn slow_disks(measured: &Measurements) -> Vec<(i32, SlowBroker)> {
    let mut found = Vec::new();
    for &broker in measured.loads.keys() {
        if let Some(DelayedDir { path, is_stalled, delay_ms }) = measured.delayed_dirs(broker).into_iter().next() {
            found.push((broker, SlowBroker { log_dir: Some(path), is_stalled, delay_ms, produce_p50_ms: None }));
        }
    }
    found
}

/// Returns a finding for each broker on which a request has long been waiting for memory.
pub(super) fn exhausted_pools(measured: &Measurements) -> Vec<Finding> {
    let mut found = Vec::new();
    for (&broker, load) in &measured.loads {
        let exhausted = load.exhausted_pools.iter().filter(|pool| pool.wait_ms >= MAX_MEMORY_WAIT_MS);
        let Some(pool) = exhausted.max_by_key(|pool| pool.wait_ms) else { continue };

        let size = format::size(pool.limit_bytes);
        let cause = format!("broker {broker} has exhausted its {size} of request memory for {}", pool.name);
        let next = format!(
            "look for slow or very large producers in `logbus clients list`, or raise queued.max.request.bytes of broker {broker}"
        );
        found.push(Finding {
            effects: vec![format!("a request has been waiting for {}", format::millis(pool.wait_ms))],
            evidence: Evidence::Limit {
                value: Some(pool.wait_ms as f64),
                limit: MAX_MEMORY_WAIT_MS as f64,
                unit: Unit::Ms,
            },
            ..Finding::new(Kind::RequestMemoryExhausted, Subject::Broker(broker), Severity::Warn, cause, next)
        });
    }
    found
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
    use logbus_wire::messages::describe_load::{ExhaustedPool, Load, SlowDir};

    fn waiting_leader() -> Load {
        Load { produce_p50_us: 900_000, produce_p99_us: 1_500_000, slow_dirs: Some(Vec::new()), ..Load::default() }
    }

    #[test]
    fn only_a_long_wait_for_request_memory_is_reported() {
        let waiting = |wait_ms| {
            let pool = ExhaustedPool { name: "clients".to_owned(), limit_bytes: 1 << 20, wait_ms };
            Load { exhausted_pools: vec![pool], ..Load::default() }
        };
        let measured =
            Measurements { loads: [(1, waiting(300)), (2, waiting(9_000))].into(), ..Measurements::default() };

        let ids = Vec::from_iter(exhausted_pools(&measured).iter().map(|finding| finding.id.to_string()));
        assert_eq!(ids, ["request-memory-exhausted:2"]);
    }

    #[test]
    fn a_leader_that_waits_for_a_slow_follower_is_not_named() {
        let path = "/data".to_owned();
        let dir =
            SlowDir { path, writes: 30, slow_writes: 30, slow_write_ms: 6_000, age_ms: 30_000, ..SlowDir::default() };
        let follower = Load { slow_dirs: Some(vec![dir]), ..Load::default() };
        let measured = Measurements { loads: [(1, waiting_leader()), (3, follower)].into(), ..Measurements::default() };

        let expected = SlowBroker { log_dir: Some("/data".to_owned()), delay_ms: 200, ..SlowBroker::default() };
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
