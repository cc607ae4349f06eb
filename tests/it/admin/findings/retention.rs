//! Incidents of retention, compaction, producer state and internal topics.

use std::fs;

use logbus_model::{ProducerEpoch, ProducerId, Sequence, TimestampMs};
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};

use super::HOUR_MS;
use super::disks::run;
use super::frontends::{Frontends, Outcome};
use super::traffic::batch;
use crate::admin::alerts::hook::Hook;
use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::{Broker, wait_until};
use crate::support::local_cluster::LocalCluster;
use crate::support::test_client::{TestClient, batch_of};

/// Keeps retention from deleting the evidence while the frontends are compared.
const NO_RETENTION_CHECK: &str = "log.initial.task.delay.ms=3600000";

/// Returns the `next` of a finding of `health`, without the program's name.
fn next_step(frontends: &Frontends, id: &str) -> String {
    let report: serde_json::Value = serde_json::from_str(&frontends.run("health -o json").out).unwrap();
    let finding = report["data"][0]["findings"].as_array().unwrap().iter().find(|finding| finding["id"] == id);
    finding.unwrap()["next"].as_str().unwrap().trim_start_matches("logbus ").to_owned()
}

pub fn a_future_timestamp_stops_retention() -> Outcome {
    let broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &["retention.ms=3600000", "message.timestamp.after.max.ms=9223372036854775807"]);
    for ahead_ms in [0, 365 * 24 * HOUR_MS, 0] {
        assert_eq!(client.produce("t", 0, batch_of(b"v", TimestampMs::now() + ahead_ms)).error_code, 0);
    }

    let frontends = Frontends::start(&broker.bootstrap());
    let compared = frontends.agree_on(&["warn retention-overdue:t"]);
    assert!(wait_until(|| frontends.run("topics describe t").out.contains("offset 1 of t-0 is dated")));
    Some(compared)
}

pub fn records_arrive_older_than_the_retention() -> Outcome {
    let broker = Broker::with(&[NO_RETENTION_CHECK]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &[]);
    let in_seconds = || batch_of(b"v", TimestampMs(TimestampMs::now().0 / 1000));
    assert_eq!(client.produce("t", 0, in_seconds()).error_code, 0);

    let frontends = Frontends::start(&broker.bootstrap());
    let compared = frontends.agree_on(&["warn retention-premature:t"]);

    frontends.tool(&next_step(&frontends, "retention-premature:t").replace("--dry-run", "--yes"));
    assert_eq!(client.produce("t", 0, in_seconds()).error_code, 0);
    frontends.agree_on(&[]);
    Some(compared)
}

#[test]
#[ignore = "slow: make test-full"]
fn a_further_topic_with_the_same_problem_resolves_no_alert() {
    let broker = Broker::with(&[NO_RETENTION_CHECK]);
    let client = TestClient::connect(&broker.bootstrap());
    let write_in_seconds = |topic: &str, bytes: usize| {
        client.create(topic, 1, &[]);
        let records = batch_of(&vec![b'x'; bytes], TimestampMs(TimestampMs::now().0 / 1000));
        assert_eq!(client.produce(topic, 0, records).error_code, 0);
    };
    (1..=10).for_each(|n| write_in_seconds(&format!("s{n:02}"), n));

    let hook = Hook::start();
    let config = tempfile::NamedTempFile::new().unwrap();
    let receiver = format!("{{name: hook, url: '{}', severity: warn, names: 's*'}}", hook.url("/"));
    fs::write(config.path(), format!("alerts: {{delay: 0s, receivers: [{receiver}]}}")).unwrap();
    let _daemon = AdminDaemon::start(&["-b", &broker.bootstrap(), "--config", config.path().to_str().unwrap()]);
    assert!(wait_until(|| hook.requests().len() == 10));

    // Without a delay, an end would be queued before the new start.
    write_in_seconds("s11", 10_000);
    assert!(wait_until(|| hook.requests().iter().any(|request| request.body["id"] == "retention-premature:s11")));
    assert!(hook.requests().iter().all(|request| request.body["status"] == "firing"));
}

#[test]
fn a_small_topic_is_checked_beside_more_large_partitions_than_one_run_covers() {
    let broker = Broker::with(&[NO_RETENTION_CHECK]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("large", 510, &[]);
    for partition in 0..510 {
        assert!(wait_until(
            || client.produce("large", partition, batch_of(&[0; 99], TimestampMs::now())).error_code == 0
        ));
    }
    let healthy = run(&broker.bootstrap(), "health --disk 100 -o wide");
    assert!(healthy.code == 0 && healthy.out.contains("checked 501 of 510 partitions"), "{healthy:?}");

    client.create("small", 1, &[]);
    assert_eq!(client.produce("small", 0, batch_of(b"v", TimestampMs(TimestampMs::now().0 / 1000))).error_code, 0);
    let ran = run(&broker.bootstrap(), "health --strict");
    assert!(ran.code == 5 && ran.out.contains("retention deletes new records of small"), "{ran:?}");
}

pub fn one_replica_is_not_compacted() -> Outcome {
    let cluster = LocalCluster::start(2, &["log.cleaner.backoff.ms=100"]);
    // Like a cleaner that has given up, this one leaves no trace in the configs that the check reads.
    cluster.run_ok("stop 2");
    let file = cluster.node(2).join("server.properties");
    fs::write(&file, fs::read_to_string(&file).unwrap() + "\nlog.cleaner.min.compaction.lag.ms=86400000\n").unwrap();
    cluster.run_ok("start 2");

    cluster.tool("topics create t --assignment 1:2 --config cleanup.policy=compact --config segment.bytes=1048576");
    let client = TestClient::connect(cluster.bootstrap().split(',').next().unwrap());
    for _ in 0..60 {
        let mut records = BatchBuilder::new(BuilderOptions::default());
        let value = Some(&[b'x'; 500_000][..]);
        records.append(&RecordToWrite { timestamp: TimestampMs::now(), key: Some(b"k"), value, ..Default::default() });
        let records = records.build().unwrap();
        assert!(wait_until(|| client.produce("t", 0, records.clone()).error_code == 0));
    }
    Some(Frontends::start(cluster.bootstrap()).agree_on(&["warn compaction-stalled:t"]))
}

pub fn each_record_has_a_new_producer() -> Outcome {
    let broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &[]);
    for id in 0..1_200 {
        let options = BuilderOptions {
            producer_id: ProducerId(id),
            producer_epoch: ProducerEpoch(0),
            base_sequence: Sequence(0),
            ..BuilderOptions::default()
        };
        assert_eq!(client.produce("t", 0, batch(options, 1, 0)).error_code, 0);
    }
    Some(Frontends::start(&broker.bootstrap()).agree_on(&["warn producer-ids-growing:t"]))
}

pub fn the_offsets_topic_has_one_replica() -> Outcome {
    const ID: &str = "internal-topic-at-risk:__consumer_offsets";
    let cluster = LocalCluster::start(3, &["offsets.topic.replication.factor=1", "offsets.topic.num.partitions=3"]);
    cluster.tool("topics create t");
    cluster.tool("groups reset-offsets g --topic t --to-earliest --create --execute");

    let frontends = Frontends::start(cluster.bootstrap());
    let compared = frontends.agree_on(&[&format!("warn {ID}")]);

    frontends.tool(&next_step(&frontends, ID).replace("--dry-run", "--yes"));
    frontends.agree_on(&[]);
    Some(compared)
}

pub fn the_schemas_topic_has_a_retention() -> Outcome {
    let broker = Broker::start();
    TestClient::connect(&broker.bootstrap()).create("_schemas", 1, &[]);
    Some(Frontends::start(&broker.bootstrap()).agree_on(&["warn state-topic-not-compacted:_schemas"]))
}
