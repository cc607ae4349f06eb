//! On-disk compatibility: Apache Kafka serves the files that logbus wrote, and logbus reads them after Kafka has
//! appended.

use std::fs;

use logbus_log::files::PARTITION_METADATA_FILE;
use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::compression::Codec;

use crate::support::apache_kafka::{ApacheKafka, class_path};
use crate::support::harness::{Broker, command_result, logbus, wait_until};
use crate::support::node::Node;
use crate::support::test_client::{TestClient, batch_of, code};

#[test]
#[ignore = "slow: make test-full"]
fn apache_kafka_serves_a_copy_of_a_partition_directory_and_appends_to_it() {
    let test = "Apache Kafka on a partition of logbus";
    if class_path(test).is_none() {
        return;
    }
    let mut broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("orders", 1, &["segment.bytes=1048576"]);
    let mut values: Vec<Vec<u8>> = Vec::new();
    for codec in Codec::ALL {
        let of_codec = (0..6000).map(|n| format!("{} {n} {}", codec.name(), "x".repeat(n % 1000)).into_bytes());
        let of_codec: Vec<_> = of_codec.collect();
        client.produce_all("orders", 0, codec, of_codec.clone());
        values.extend(of_codec);
    }
    broker.terminate();

    let Some(mut kafka) = ApacheKafka::start(test) else { return };
    TestClient::connect(&kafka.bootstrap()).create("orders", 1, &["segment.bytes=1048576"]);
    // Kafka creates the directory some time after it responds to CreateTopics.
    assert!(wait_until(|| kafka.data().join("orders-0").join(PARTITION_METADATA_FILE).exists()));
    // After a kill, Kafka runs log recovery and validates every batch of the copy before serving it.
    kafka.kill_and_start_again_after(|data| {
        let (from, to) = (broker.data().join("orders-0"), data.join("orders-0"));
        for entry in fs::read_dir(&to).unwrap().map(Result::unwrap) {
            // Keep Kafka's file, because the topic ID is specific to the cluster.
            if entry.file_name() != PARTITION_METADATA_FILE {
                fs::remove_file(entry.path()).unwrap();
            }
        }
        let mut segments = 0;
        for entry in fs::read_dir(&from).unwrap().map(Result::unwrap) {
            let name = entry.file_name();
            if name != PARTITION_METADATA_FILE {
                fs::copy(entry.path(), to.join(&name)).unwrap();
                segments += usize::from(name.to_string_lossy().ends_with(".log"));
            }
        }
        assert!(segments > 1, "more than one segment");
    });
    let client = TestClient::connect(&kafka.bootstrap());
    assert!(client.read("orders", 0, values.len()) == values, "Apache Kafka returns the records that logbus wrote");
    let appended: Vec<Vec<u8>> = (0..500).map(|n| format!("appended {n}").into_bytes()).collect();
    // Produce without idempotence: both clusters allocate producer IDs from the same number, and the copy has the state
    // of logbus's producers.
    for value in &appended {
        assert_eq!(code(&client.produce("orders", 0, batch_of(value, TimestampMs::now()))), ErrorCode::None);
    }
    values.extend(appended);
    assert!(client.read("orders", 0, values.len()) == values, "Apache Kafka returns the records that it appended");

    let logs = kafka.data().join("orders-0");
    let dumped = logbus(["dump-log", "--print-data-log"]).arg(&logs).output().unwrap();
    let (text, error_text) = (String::from_utf8_lossy(&dumped.stdout), String::from_utf8_lossy(&dumped.stderr));
    assert!(dumped.status.success(), "{error_text}");
    let payloads = text.lines().filter_map(|line| Some(line.rsplit_once(" payload: ")?.1.as_bytes()));
    assert!(payloads.eq(&values), "the dump of {} has every value in order", logs.display());
}

#[test]
#[ignore = "slow: make test-full"]
fn apache_kafka_node_can_switch_to_logbus_and_back() {
    let Some(mut kafka) = ApacheKafka::start("switching a node between Apache Kafka and logbus") else { return };
    let (bootstrap, properties) = (kafka.bootstrap(), kafka.properties());
    let tool = |words: &str| {
        let ran = command_result(logbus(words.split_whitespace()).args(["-b", &bootstrap]).output().unwrap());
        assert_eq!(ran.code, 0, "{words}\n{}{}", ran.out, ran.err);
        ran.out
    };
    let mut values: Vec<Vec<u8>> = Vec::new();
    let mut write = |by: &str| {
        let more: Vec<Vec<u8>> = (0..500).map(|n| format!("{by} {n}").into_bytes()).collect();
        let client = TestClient::connect(&bootstrap);
        for value in &more {
            // A node that has just started may not be the leader yet.
            let mut outcome = ErrorCode::NotLeaderOrFollower;
            let has_leader = || {
                outcome = code(&client.produce("orders", 0, batch_of(value, TimestampMs::now())));
                outcome != ErrorCode::NotLeaderOrFollower
            };
            assert!(wait_until(has_leader), "the partition has a leader");
            assert_eq!(outcome, ErrorCode::None);
        }
        values.extend(more);
        assert!(client.read("orders", 0, values.len()) == values, "all records are readable after {by} wrote");
    };
    TestClient::connect(&bootstrap).create("orders", 1, &["retention.ms=100000000"]);
    write("Apache Kafka");
    tool("groups reset-offsets billing --topic orders --to-latest --create --execute");

    kafka.kill_and_start_again_after(|_| {
        let mut broker =
            Node::spawn(logbus(["broker", "--config", properties.to_str().unwrap(), "--admin-listener", "none"]));
        broker.wait_for_live_broker(port_of(&bootstrap));
        write("logbus");
        assert!(tool("groups describe billing").contains(" lag 500 "), "the committed offset is unchanged");
        assert!(tool("configs describe --topic orders").contains("100000000"));
        tool("topics create later -p 2 -r 1");
        broker.stop();
    });
    write("Apache Kafka again");
    assert!(tool("groups describe billing").contains(" lag 1,000 "), "the committed offset survives the switch back");
    assert!(tool("topics list").contains("later"));
}

fn port_of(address: &str) -> u16 {
    address.rsplit(':').next().unwrap().parse().unwrap()
}
