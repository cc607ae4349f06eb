use super::*;
use crate::Snapshot;
use crate::collect::fixtures;
use logbus_wire::messages::describe_load::{ClientLoad, Counts, Load, SlowDir};

/// Returns these brokers with these loads, and a partition that broker 1 leads and brokers 2 and 3 follow.
fn cluster<const N: usize>(loads: [Load; N]) -> Collected {
    let mut collected = Collected::new(fixtures::inspection(N as i32, &[("t", &[&[1, 2, 3]])]));
    collected.loads.measured.loads = (1..).zip(loads).collect();
    collected
}

fn healthy() -> Load {
    Load { slow_dirs: Some(Vec::new()), ..Load::default() }
}

fn slow_disk() -> Load {
    let path = "/data".to_owned();
    let dir = SlowDir { path, writes: 30, slow_writes: 30, slow_write_ms: 6_000, age_ms: 30_000, ..SlowDir::default() };
    Load { slow_dirs: Some(vec![dir]), ..Load::default() }
}

/// Returns a cluster in which a producer has sent so many requests to broker 1, with this median time.
fn waiting(median_ms: i64, requests: i64, follower: Load) -> Collected {
    let mut collected = cluster([Load { produce_p50_us: median_ms * 1_000, ..healthy() }, healthy(), follower]);
    let recent = Counts { requests, ..Counts::default() };
    let writer = ClientLoad { client_id: "billing".to_owned(), connections: 1, recent, ..ClientLoad::default() };
    collected.loads.writers.insert(1, vec![writer]);
    collected.loads.late_followers = Some(Ok(Vec::new()));
    collected
}

fn outcome(collected: &Collected) -> Outcome {
    evaluate(&Input { snapshot: &Snapshot::default(), earlier: &[] }, collected)
}

fn ids(collected: &Collected) -> Vec<String> {
    outcome(collected).findings.iter().map(|finding| finding.id.to_string()).collect()
}

#[test]
fn producers_that_wait_are_a_finding_without_a_cause() {
    assert_eq!(
        outcome(&waiting(3_000, 3, healthy())).findings[0].to_string(),
        "producers wait for broker 1, whose median write takes 3s: it delays client billing (ruled out: a slow disk, \
         exhausted request memory, a single slow follower)"
    );
    assert_eq!(ids(&waiting(600, 16, healthy())), ["slow-broker:1"]);
}

#[test]
fn a_busy_machine_and_a_few_slow_writes_are_no_finding() {
    assert!(ids(&waiting(300, 5_000, healthy())).is_empty());

    let first_writes = outcome(&waiting(900, 4, healthy()));
    assert!(first_writes.findings.is_empty() && !first_writes.cleared.contains(&Subject::Broker(1)));
}

#[test]
fn a_leader_that_waits_for_a_slow_follower_is_not_named() {
    let found = outcome(&waiting(900, 100, slow_disk())).findings;

    assert_eq!(Vec::from_iter(found.iter().map(|finding| finding.id.to_string())), ["slow-broker:3"]);
    assert_eq!(found[0].since.map(|since| since.ms), Some(-30_000));
}

#[test]
fn a_broker_is_stopped_or_drained_only_if_the_others_are_faster() {
    let next = |collected: Collected| outcome(&collected).findings.remove(0).next.to_string();

    assert_eq!(next(cluster([slow_disk(), healthy(), healthy(), healthy()])), "logbus brokers drain 1");
    assert!(next(cluster([slow_disk(), healthy(), healthy()])).contains("stop the broker"));
    for all_slow in [cluster([(); 3].map(|()| slow_disk())), cluster([(); 4].map(|()| slow_disk()))] {
        assert!(next(all_slow).ends_with("check the storage or the host that they share, or reduce the load"));
    }
}

#[test]
fn only_a_long_wait_for_request_memory_is_reported() {
    let waiting = |wait_ms| {
        let pool = ExhaustedPool { name: "clients".to_owned(), limit_bytes: 1 << 20, wait_ms };
        Load { exhausted_pools: vec![pool], ..healthy() }
    };
    assert_eq!(ids(&cluster([waiting(300), waiting(9_000), healthy()])), ["request-memory-exhausted:2"]);
}
