//! Log compaction of user topics and internal topics.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use bytes::Bytes;
use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use logbus_wire::messages::find_coordinator::FindCoordinatorRequest;
use logbus_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};

use crate::support::apache_kafka::ApacheKafka;
use crate::support::harness::{Broker, command_result, logbus, wait_until};
use crate::support::local_cluster::LocalCluster;
use crate::support::node::Node;
use crate::support::test_client::{TestClient, code};

const KEYS: usize = 200;

/// Writes `batches` batches with one value per key. The last batch has a tombstone for every tenth key.
fn write(client: &TestClient, topic: &str, from: usize, batches: usize) -> BTreeMap<String, String> {
    let mut table = BTreeMap::new();
    for n in from..from + batches {
        let mut batch = BatchBuilder::new(BuilderOptions::default());
        for key in 0..KEYS {
            let is_deleted = n + 1 == from + batches && key % 10 == 0;
            let (key, value) = (format!("k{key}"), format!("{n}-{}", "x".repeat(100)));
            let kept = (!is_deleted).then_some(value.as_bytes());
            let (timestamp, key_bytes) = (TimestampMs::now(), Some(key.as_bytes()));
            batch.append(&RecordToWrite { timestamp, key: key_bytes, value: kept, headers: &[] });
            if is_deleted {
                table.remove(&key)
            } else {
                table.insert(key, value)
            };
        }
        let batch = Bytes::from(batch.build().unwrap());
        // After a start, the partition briefly has no leader. Nothing is appended then, so retrying is safe.
        let mut error = ErrorCode::NotLeaderOrFollower;
        let has_leader = || {
            error = code(&client.produce(topic, 0, batch.clone()));
            error != ErrorCode::NotLeaderOrFollower
        };
        assert!(wait_until(has_leader), "{topic} has no leader");
        assert_eq!(error, ErrorCode::None);
    }
    table
}

/// Reads the whole topic and returns the record count and the latest value of each key.
fn read(bootstrap: &str, topic: &str) -> (usize, BTreeMap<String, String>) {
    let words = ["consume", topic, "--from-beginning", "--until", "end", "-q", "-f", "json", "-b", bootstrap];
    let result = command_result(logbus(words).output().unwrap());
    assert_eq!(result.code, 0, "{}", result.err);
    let mut table = BTreeMap::new();
    for line in result.out.lines() {
        let record: serde_json::Value = serde_json::from_str(line).unwrap();
        let key = record["key"].as_str().unwrap().to_owned();
        match record["value"].as_str() {
            Some(value) => table.insert(key, value.to_owned()),
            None => table.remove(&key),
        };
    }
    (result.out.lines().count(), table)
}

fn compacted_up_to(data: &Path, topic: &str) -> i64 {
    let text = fs::read_to_string(data.join("cleaner-offset-checkpoint")).unwrap_or_default();
    let line = text.lines().find(|line| line.starts_with(&format!("{topic} ")));
    line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).unwrap_or(0)
}

#[test]
#[ignore = "slow: make test-full"]
fn compaction_keeps_the_latest_values_across_a_kill_and_a_handover_to_apache_kafka() {
    let directory = tempfile::tempdir().unwrap();
    let settings = ["log.cleaner.backoff.ms=100"];
    let Some(mut kafka) = ApacheKafka::start_in("compaction by both", directory, &settings) else { return };
    let (bootstrap, properties, data) = (kafka.bootstrap(), kafka.properties(), kafka.data());
    let topic = ["cleanup.policy=compact", "segment.bytes=1048576"];
    let client = TestClient::connect(&bootstrap);
    client.create("table", 1, &topic);
    let by_kafka = write(&client, "table", 0, 100);
    assert!(wait_until(|| compacted_up_to(&data, "table") > 0), "Apache Kafka compacts");
    let mut table = BTreeMap::new();
    kafka.kill_and_start_again_after(|data| {
        let port = bootstrap.rsplit(':').next().unwrap().parse().unwrap();
        let mut broker =
            Node::spawn(logbus(["broker", "--config", properties.to_str().unwrap(), "--admin-listener", "none"]));
        broker.wait_for_live_broker(port);
        assert!(read(&bootstrap, "table").1 == by_kafka, "logbus reads what Apache Kafka has compacted");
        let before = compacted_up_to(data, "table");
        table = write(&TestClient::connect(&bootstrap), "table", 100, 200);
        assert!(wait_until(|| compacted_up_to(data, "table") > before + 20_000), "logbus continues compaction");
        let is_short = || {
            let (records, seen) = read(&bootstrap, "table");
            assert!(seen == table, "after compaction");
            records < 20_000
        };
        assert!(wait_until(is_short), "most of the 60,000 records were not removed");
        broker.kill();
        broker.restart();
        broker.wait_for_live_broker(port);
        assert!(read(&bootstrap, "table").1 == table, "after a kill");
        broker.stop();
    });
    assert!(read(&bootstrap, "table").1 == table, "Apache Kafka reads what logbus has compacted");
    let before = compacted_up_to(&data, "table");
    let table = write(&TestClient::connect(&bootstrap), "table", 300, 100);
    assert!(wait_until(|| compacted_up_to(&data, "table") > before), "Apache Kafka continues compaction");
    assert!(read(&bootstrap, "table").1 == table);
}

#[test]
#[ignore = "slow: make test-full"]
fn offsets_topic_stays_small_under_repeated_commits() {
    let mut broker = Broker::with(&[
        "log.cleaner.backoff.ms=100",
        "offsets.topic.num.partitions=1",
        "offsets.topic.segment.bytes=1048576",
        "log.retention.check.interval.ms=500",
        "log.initial.task.delay.ms=100",
        "log.segment.delete.delay.ms=0",
    ]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &[]);
    let commit = |offset: i64| {
        let partition = OffsetCommitRequestPartition {
            committed_offset: offset,
            committed_metadata: Some("m".repeat(4_000)),
            ..Default::default()
        };
        let topic =
            OffsetCommitRequestTopic { name: "t".to_owned(), partitions: vec![partition], ..Default::default() };
        let request = OffsetCommitRequest {
            group_id: "readers".to_owned(),
            generation_id_or_member_epoch: -1,
            topics: vec![topic],
            ..Default::default()
        };
        ErrorCode::from_code(client.send_version(&request, 8).topics[0].partitions[0].error_code)
    };
    let find = FindCoordinatorRequest { coordinator_keys: vec!["readers".to_owned()], ..Default::default() };
    assert!(wait_until(|| client.send(&find).coordinators[0].error_code == 0));
    assert!(wait_until(|| commit(0) == ErrorCode::None));
    (1..=1_500).for_each(|offset| assert_eq!(commit(offset), ErrorCode::None));
    let size = || {
        let files = fs::read_dir(broker.data().join("__consumer_offsets-0")).unwrap();
        files.map(|file| file.unwrap().metadata().map_or(0, |file| file.len())).sum::<u64>()
    };
    assert!(wait_until(|| size() < 1_300_000), "{} bytes of 6,000,000", size());
    broker.kill();
    broker.restart();
    let result = command_result(
        logbus(["groups", "describe", "readers", "-o", "json", "-b", &broker.bootstrap()]).output().unwrap(),
    );
    assert!(result.out.contains("1500"), "{}", result.out);
}

#[test]
fn corrupt_log_is_reported_as_uncleanable_while_others_are_compacted() {
    let broker = Broker::with(&["log.cleaner.backoff.ms=100"]);
    let client = TestClient::connect(&broker.bootstrap());
    for topic in ["damaged", "whole"] {
        client.create(topic, 1, &["segment.bytes=1048576"]);
        write(&client, topic, 0, 100);
    }
    let segment = broker.data().join("damaged-0/00000000000000000000.log");
    let mut bytes = fs::read(&segment).unwrap();
    bytes[5_000] ^= 1;
    fs::write(&segment, bytes).unwrap();
    let tool =
        |words: &str| command_result(logbus(words.split(' ')).args(["-b", &broker.bootstrap()]).output().unwrap());
    for topic in ["damaged", "whole"] {
        let set = tool(&format!("configs set --topic {topic} cleanup.policy=compact --execute"));
        assert_eq!(set.code, 0, "{}", set.err);
    }
    assert!(wait_until(|| compacted_up_to(&broker.data(), "whole") > 0));
    let health = || tool("health --sample 0s").out;
    assert!(wait_until(|| health().contains("replicas not compacted")), "{}", health());
    assert!(health().contains("damaged-0 on broker 1"), "{}", health());
    assert_eq!(compacted_up_to(&broker.data(), "damaged"), 0);
}

#[test]
fn health_lists_compacted_partitions_whose_tombstones_wait_for_a_replica() {
    let cluster = LocalCluster::start(3, &[]);
    cluster.tool("topics create table --partitions 1 --replication-factor 3");
    cluster.tool("configs set --topic table cleanup.policy=compact --execute");
    cluster.wait_until_in_sync();
    let is_listed = || cluster.try_tool("health --sample 0s -o json").out.contains("table-0: logbus keeps tombstones");
    assert!(!is_listed());
    cluster.run_ok(&format!("kill {}", cluster.controller() % 3 + 1));
    assert!(wait_until(is_listed));
}
