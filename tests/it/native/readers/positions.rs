//! The last N records, positions beyond the end, and partitions that are added during a read.

use logbus_client::{ClientConfig, Cluster, Producer, ProducerConfig, ProducerRecord};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::{Reader, exits, lines_of, page, run};
use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::{Broker, wait_until};

const QUICK: [&str; 4] = [
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
    "group.initial.rebalance.delay.ms=0",
    "log.cleaner.backoff.ms=100",
];

/// Writes each value to `tx` in a transaction of its own, which is aborted if the value starts with `aborted`.
fn write_transactions(bootstrap: &str, values: &[&str]) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let config = ProducerConfig { transactional_id: Some("writer".into()), ..ProducerConfig::default() };
    let mut producer = Producer::new(Cluster::new(ClientConfig::new(vec![bootstrap.to_owned()])), config);

    runtime.block_on(async {
        producer.init_transactions().await.unwrap();
        for value in values {
            producer.begin_transaction().unwrap();
            let record = ProducerRecord { topic: "tx", value: Some(value.as_bytes()), ..Default::default() };
            producer.send(&record).await.unwrap();
            producer.flush().await.unwrap();
            if value.starts_with("aborted") {
                producer.abort_transaction().await.unwrap();
            } else {
                producer.commit_transaction().await.unwrap();
            }
        }
    });

    // The last marker is written after the transaction has ended.
    let last_offset = format!("{}\n", 2 * values.len() - 2);
    let offsets = || run(bootstrap, "consume tx --from-beginning --until end --read-committed -f {offset}", "").out;
    assert!(wait_until(|| offsets().ends_with(&last_offset)));
}

/// Writes one transaction to each of three partitions of `tx`.
fn write_to_three_partitions(bootstrap: &str) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let config = ProducerConfig { transactional_id: Some("writer".into()), ..ProducerConfig::default() };
    let mut producer = Producer::new(Cluster::new(ClientConfig::new(vec![bootstrap.to_owned()])), config);

    runtime.block_on(async {
        producer.init_transactions().await.unwrap();
        producer.begin_transaction().unwrap();
        for partition in 0..3 {
            let record =
                ProducerRecord { topic: "tx", partition: Some(partition), value: Some(b"v"), ..Default::default() };
            producer.send(&record).await.unwrap();
        }
        producer.commit_transaction().await.unwrap();
    });

    let committed = || run(bootstrap, "consume tx --from-beginning --until end --read-committed", "").out;
    assert!(wait_until(|| committed() == "v\nv\nv\n"));
}

/// Returns the RECORDS cell of a topic, and whether JSON marks the count as an upper bound.
fn listed_records(bootstrap: &str, topic: &str) -> (String, bool) {
    let table = run(bootstrap, "topics list --columns topic,records", "").out;
    let cell = table.lines().find_map(|line| line.strip_prefix(topic)).unwrap().trim().to_owned();

    let document: Value = serde_json::from_str(&run(bootstrap, "topics list -o json", "").out).unwrap();
    let item = document["data"].as_array().unwrap().iter().find(|item| item["name"] == topic).unwrap();
    (cell, item["is_records_upper_bound"] == true)
}

#[test]
fn the_last_records_of_a_transactional_topic_exclude_markers_and_aborted_records() {
    let broker = Broker::with(&QUICK);
    let bootstrap = broker.bootstrap();
    run(&bootstrap, "topics create tx plain", "");
    run(&bootstrap, "produce plain", "a\nb\n");
    write_transactions(&bootstrap, &["v0", "v1", "v2", "aborted", "v3"]);

    for (options, expected) in [
        ("--from -1", "v3\n"),
        ("--from -3 --read-uncommitted", "v2\naborted\nv3\n"),
        ("--from -3", "v1\nv2\nv3\n"),
        ("--from -5", "v0\nv1\nv2\nv3\n"),
        ("--group drain", "v0\nv1\nv2\nv3\n"),
    ] {
        assert_eq!(run(&bootstrap, &format!("consume tx {options} --until end"), "").out, expected, "{options}");
    }

    let daemon = AdminDaemon::start(&["-b", &bootstrap]);
    assert_eq!(lines_of(&page(&daemon, "tx", "from=-3")), "v1\nv2\nv3\n");

    assert_eq!(listed_records(&bootstrap, "tx"), ("≤10".to_owned(), true));
    assert_eq!(listed_records(&bootstrap, "plain"), ("2".to_owned(), false));
}

#[test]
fn samples_cover_every_partition_of_a_broker() {
    let broker = Broker::with(&QUICK);
    let bootstrap = broker.bootstrap();
    run(&bootstrap, "topics create tx --partitions 3", "");
    write_to_three_partitions(&bootstrap);

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let cluster = Cluster::new(ClientConfig::new(vec![bootstrap.clone()]));
    let starts = [0, 1, 2].map(|partition| (("tx".to_owned(), partition), 0));
    runtime.block_on(cluster.topic("tx", true)).unwrap();
    assert_eq!(runtime.block_on(cluster.peek_times(&starts)).len(), 3);

    // Only the markers are left to read.
    run(&bootstrap, "groups reset-offsets g --topic tx --to-offset 1 --create --execute", "");
    run(&bootstrap, "lag g --max 0", "");
    run(&bootstrap, "wait --until lag-below=0 g --timeout 20s", "");
}

#[test]
#[ignore = "slow: make test-full"]
fn the_last_records_of_a_compacted_topic_reach_across_its_gaps() {
    let broker = Broker::with(&QUICK);
    let bootstrap = broker.bootstrap();
    let configs = "--config cleanup.policy=compact --config segment.ms=1 --config min.cleanable.dirty.ratio=0.01";
    run(&bootstrap, &format!("topics create table {configs}"), "");
    run(&bootstrap, "produce table -k :", &format!("a:first\nb:second\n{}c:third\n", "c:old\n".repeat(50)));

    // Only closed segments are compacted, and a segment is closed by a later record.
    let read = |from: &str| run(&bootstrap, &format!("consume table --from {from} --until end"), "").out;
    let mut added = 0;
    assert!(wait_until(|| {
        added += 1;
        run(&bootstrap, "produce table -k :", &format!("key-{added}:new\n"));
        !read("earliest").contains("old")
    }));

    assert_eq!(read(&format!("-{}", added + 2)), format!("second\nthird\n{}", "new\n".repeat(added)));
    assert!(listed_records(&bootstrap, "table").1);
}

#[test]
fn a_position_beyond_the_end_is_reported() {
    let broker = Broker::start();
    let bootstrap = broker.bootstrap();
    run(&bootstrap, "topics create t", "");
    run(&bootstrap, "produce t", "a\nb\n");

    let search = exits(2, &bootstrap, "consume t --from 1798924032 --grep a").err;
    assert!(search.contains("offset 1,798,924,032 is beyond the end: t-0 at 2"), "{search}");
    assert!(search.contains("--from @1798924032"), "{search}");
    assert!(!run(&bootstrap, "consume t --from 2 --until end", "").err.contains("beyond"));

    let waiting = Reader::start(&bootstrap, "consume t --from-beginning --until 3");
    waiting.expect_message("offset 3 is beyond the end, so the read waits for more records: t-0 at 2");

    let daemon = AdminDaemon::start(&["-b", &bootstrap]);
    for (from, warnings) in [
        ("2", json!([])),
        ("3", json!(["offset 3 is beyond the end of t"])),
        ("2200-01-01T00:00Z", json!(["the start time is after the last record of t"])),
    ] {
        assert_eq!(page(&daemon, "t", &format!("from={from}"))["warnings"], warnings, "{from}");
    }
}

#[test]
fn a_time_range_selects_by_timestamp_when_timestamps_are_out_of_order() {
    let broker = Broker::start();
    let bootstrap = broker.bootstrap();
    run(&bootstrap, "topics create t", "");

    let now_ms = logbus_model::TimestampMs::now().0;
    let minutes_ago = [("early", 180), ("first", 90), ("yesterday", 1440), ("late", 30), ("second", 80)];
    let lines = minutes_ago.map(|(value, minutes)| json!({"value": value, "timestamp": now_ms - minutes * 60_000}));
    run(&bootstrap, "produce t --input-format json", &lines.map(|line| format!("{line}\n")).concat());

    for (options, expected) in [
        ("--since -2h --until -1h", "first\nsecond\n"),
        ("--since -2h --until -1h --grep e", "second\n"),
        ("--since -2h --until end", "first\nlate\nsecond\n"),
        ("--until -2h", "early\nyesterday\n"),
        ("--until 2", "early\nfirst\n"),
    ] {
        assert_eq!(run(&bootstrap, &format!("consume t {options}"), "").out, expected, "{options}");
    }
    exits(2, &bootstrap, "consume t --since -1h --until -2h");
}

#[test]
#[ignore = "slow: make test-full"]
fn consume_reads_an_added_partition_from_its_start() {
    let broker = Broker::with(&QUICK);
    let bootstrap = broker.bootstrap();
    run(&bootstrap, "topics create t", "");
    run(&bootstrap, "produce t", "old\n");
    run(&bootstrap, "groups reset-offsets g --topic t --to-offset 0 --create --execute", "");

    let readers = ["consume t --from -1", "consume t -g g"].map(|line| Reader::start(&bootstrap, line));
    readers.iter().for_each(|reader| reader.expect_output("old\n"));

    readers.iter().for_each(|reader| reader.signal(Signal::STOP));
    run(&bootstrap, "topics alter t --partitions 2 --execute", "");
    run(&bootstrap, "produce t --partition 1", "new\n");
    readers.iter().for_each(|reader| reader.signal(Signal::CONT));

    readers.iter().for_each(|reader| reader.expect_output("old\nnew\n"));
}
