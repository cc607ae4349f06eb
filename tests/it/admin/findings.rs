//! Every frontend gives the same verdict on an incident, and none raises an alarm without one.

mod brokers;
mod connect;
mod disks;
mod frontends;
mod groups;
mod incidents;
mod placement;
mod probe;
mod producers;
mod recorded;
mod retention;
mod storage;
mod tiers;
mod traffic;
mod transactions;

use std::time::{Duration, Instant};

use crate::support::harness::Broker;
use frontends::{Frontend, Frontends};
use traffic::{STEADY, Script, Traffic};

const HOUR_MS: i64 = 3_600_000;

fn start() -> (Broker, Frontends) {
    start_with("")
}

fn start_with(properties: &str) -> (Broker, Frontends) {
    let broker = Broker::with(&["transaction.partition.verification.enable=false"]);
    let frontends = Frontends::with(&broker.bootstrap(), properties);
    (broker, frontends)
}

#[test]
#[ignore = "slow: make test-full"]
fn ten_minutes_of_healthy_bursts_give_no_finding() {
    let (broker, frontends) = start();
    let bursts = Script { produced: |s| (s / 37.0).floor() * 3_000.0, commit_interval_s: 5.0, ..STEADY };
    let scripts = [
        ("bursts", bursts),
        ("old-bursts", Script { age_ms: HOUR_MS, ..bursts }),
        ("long-drain", Script { produced: |s| 20.0 * s + (s / 53.0).floor() * 3_000.0, capacity: 200.0, ..bursts }),
        ("waves", Script { produced: |s| 100.0 * (s + 3.0 * (s / 3.0).sin()), capacity: 150.0, ..bursts }),
        ("rare-commits", Script { commit_interval_s: 30.0, ..bursts }),
        ("trickle", Script { produced: |s| s / 71.0, ..bursts }),
    ];
    let _traffic = scripts.map(|(name, script)| Traffic::start(&broker.bootstrap(), name, script));
    frontends.agree_on(&[]);
    let started = Instant::now();
    let watch = |frontend: Frontend| {
        let (mut alarms, mut results, mut attempts) = (Vec::new(), 0, 0);
        while started.elapsed() < Duration::from_secs(600) {
            let found = frontends.read(frontend);
            (results, attempts) = (results + usize::from(found.is_some()), attempts + 1);
            alarms
                .extend(found.iter().flatten().map(|id| format!("{frontend:?} after {:.0?}: {id}", started.elapsed())));
            std::thread::sleep(Duration::from_secs(3));
        }
        // On a busy machine, a request may time out now and then.
        if results * 10 < attempts * 9 {
            alarms.push(format!("{frontend:?} had a result in only {results} of {attempts} attempts"));
        }
        alarms
    };
    let alarms: Vec<String> = std::thread::scope(|scope| {
        let all = Frontend::POLLING.into_iter().chain(Frontend::SAMPLING);
        let watchers: Vec<_> = all.map(|frontend| scope.spawn(move || watch(frontend))).collect();
        watchers.into_iter().flat_map(|watcher| watcher.join().unwrap()).collect()
    });
    assert!(alarms.is_empty(), "{alarms:#?}");
}
