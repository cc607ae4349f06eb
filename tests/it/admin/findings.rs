//! Every frontend gives the same verdict on an incident, and none raises an alarm without one.

mod frontends;
mod recorded;
mod traffic;

use std::time::{Duration, Instant};

use logbus::client::{ClientConfig, Cluster};
use logbus::model::{ProducerEpoch, ProducerId, Sequence};
use logbus::wire::batch::BuilderOptions;
use logbus::wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

use crate::support::harness::{Broker, wait_until};
use crate::support::local_cluster::LocalCluster;
use crate::support::test_client::TestClient;
use frontends::{Frontend, Frontends};
use traffic::{STEADY, Script, Traffic, batch};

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
fn a_backfill_with_old_timestamps_falls_behind() {
    let (broker, frontends) = start();
    let _traffic = Traffic::start(&broker.bootstrap(), "g", Script { capacity: 40.0, age_ms: HOUR_MS, ..STEADY });
    frontends.agree_on(&["warn group-falling-behind:g"]);
}

#[test]
#[ignore = "slow: make test-full"]
fn a_surge_falls_behind() {
    let (broker, frontends) = start();
    let _traffic = Traffic::start(&broker.bootstrap(), "g", Script { capacity: 10.0, ..STEADY });
    frontends.agree_on(&["warn group-falling-behind:g"]);
}

#[test]
#[ignore = "slow: make test-full"]
fn a_slow_group_is_late_once_its_records_wait_for_longer_than_its_limit() {
    let (broker, frontends) = start_with("logbus.lag.max.time=10s");
    let _traffic = Traffic::start(&broker.bootstrap(), "g", Script { capacity: 10.0, ..STEADY });
    frontends.agree_on(&["fail high-lag:g"]);
}

#[test]
#[ignore = "slow: make test-full"]
fn a_stalled_group_fails_however_small_its_lag() {
    let (broker, frontends) = start_with("logbus.lag.max.time=10s");
    let _traffic = Traffic::start(&broker.bootstrap(), "g", Script { produced: |_| 9.0, stuck_at: 6.0, ..STEADY });
    frontends.agree_on(&["fail group-stalled:g"]);
    let health = frontends.run("health --disk 100");
    assert!(health.code == 5 && health.out.contains("group g is stalled"), "{}", health.out);
}

#[test]
#[ignore = "slow: make test-full"]
fn a_stopped_service_stays_stopped_after_a_reset() {
    let (broker, frontends) = start_with("logbus.groups.services=g");
    let traffic = Traffic::start(&broker.bootstrap(), "g", Script { produced: |_| 9.0, stuck_at: 6.0, ..STEADY });
    assert!(wait_until(|| frontends.run("groups describe g -o csv --columns committed --no-headers").out == "6\n"));
    drop(traffic);
    frontends.agree_on(&["warn group-stopped:g"]);
    assert_eq!(frontends.run("groups reset-offsets g --topic g --to-offset 7 --execute").code, 0);
    for frontend in Frontend::SAMPLING.into_iter().chain(Frontend::POLLING) {
        assert_eq!(frontends.read(frontend), Some(["warn group-stopped:g".to_owned()].into()), "{frontend:?}");
    }
}

#[test]
#[ignore = "slow: make test-full"]
fn a_service_with_an_offset_past_the_log_end_warns() {
    let (broker, frontends) = start_with("logbus.groups.services=g");
    TestClient::connect(&broker.bootstrap()).create("t", 1, &[]);
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let cluster = Cluster::new(ClientConfig::new(vec![broker.bootstrap()]));
        cluster.commit_offsets("g", &[(("t".to_owned(), 0), 50)]).await.unwrap();
    });
    frontends.agree_on(&["warn group-past-end:g"]);
}

#[test]
#[ignore = "slow: make test-full"]
fn a_young_hanging_transaction_is_named_everywhere() {
    let (broker, frontends) = start();
    let _traffic = Traffic::start(&broker.bootstrap(), "g", Script { produced: |_| 0.0, ..STEADY });
    let options = BuilderOptions {
        producer_id: ProducerId(7),
        producer_epoch: ProducerEpoch(0),
        base_sequence: Sequence(0),
        transactional: true,
        ..BuilderOptions::default()
    };
    let partition_data = vec![PartitionProduceData { index: 0, records: Some(batch(options, 3, 120_000).into()) }];
    let topic_data = vec![TopicProduceData { name: "g".into(), partition_data, ..Default::default() }];
    let request = ProduceRequest { transactional_id: Some("lost".into()), acks: -1, timeout_ms: 30_000, topic_data };
    let response = TestClient::connect(&broker.bootstrap()).send_version(&request, 11);
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
    frontends.agree_on(&["warn group-held-back:g", "warn hanging-transaction:g-0"]);
    let frame = frontends.run("top --once").out;
    assert!(frame.contains("g-0 has a hanging transaction") && !frame.contains("Healthy"), "{frame}");
    let out = frontends.run("transactions find-hanging").out;
    assert!(out.starts_with("No hanging transactions older than 15m") && out.contains("g-0: producer 7"), "{out}");
    assert_eq!(frontends.daemon.get("/api/clusters/c/transactions").json()["rows"][0]["state"], "Hanging");
}

#[test]
fn a_failed_task_fails() {
    let (_broker, frontends) = start();
    frontends.connect.add_sink("sink", &[]);
    frontends.connect.fail_task("sink");
    frontends.agree_on(&["fail connector-failed:sink"]);
    assert_eq!(frontends.daemon.get("/v3/clusters/c/health").json()["level"], "fail");
}

#[test]
#[ignore = "slow: make test-full"]
fn a_connector_without_a_status_warns() {
    let (_broker, frontends) = start();
    frontends.connect.add_sink("sink", &[]);
    frontends.connect.state().omits_statuses = true;
    frontends.agree_on(&["warn connector-not-running:sink"]);
    assert!(frontends.run("connect list").out.contains("UNKNOWN"));
}

#[test]
#[ignore = "slow: make test-full"]
fn a_running_connector_without_tasks_warns() {
    let (_broker, frontends) = start();
    frontends.connect.add_sink("sink", &[("tasks.max", "0")]);
    frontends.agree_on(&["warn connector-not-running:sink"]);
}

#[test]
#[ignore = "slow: make test-full"]
fn a_dead_broker_is_one_finding() {
    let cluster = LocalCluster::start(3, &[]);
    cluster.tool("topics create clicks -p 12 -r 3");
    cluster.tool("topics create lone --assignment 3");
    cluster.tool("groups reset-offsets g --topic lone --to-earliest --execute");
    cluster.wait_until_in_sync();
    let frontends = Frontends::start(cluster.bootstrap());
    cluster.run_ok("kill 3");
    frontends.agree_on(&["fail broker-down:3"]);
    let isr = frontends.run("isr").out;
    assert!(isr.lines().count() == 3 && isr.contains("topics: clicks (12), lone (1), __consumer_offsets"), "{isr}");
    assert_eq!(frontends.run("isr clicks -o wide").out.lines().count(), 13);
}

#[test]
fn an_unreachable_connect_cluster_is_unknown_and_named_once() {
    let (_broker, frontends) = start();
    frontends.connect.state().is_down = true;
    let status = || frontends.daemon.get("/api/clusters/c/status").body;
    assert!(wait_until(|| status().matches("cannot reach Kafka Connect").count() == 1), "{}", status());
    let health = frontends.daemon.get("/v3/clusters/c/health?disk_percent=100&p99_ms=60000").json();
    assert_eq!(health["level"], "unknown", "{health}");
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
