//! Runs a numbered list ("rows") of command lines from Kafka's documentation as written, and the native equivalent of
//! each. They run against a logbus broker, and against Apache Kafka if its jars are installed.
//!
//! The tools run through symlinks with Kafka's names, with and without `.sh`, on the test's own PATH. Only the cluster
//! address is replaced. Both clusters have one node, so a replication factor of 3 is rejected.

mod administration;
mod tools;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::{Arc, Mutex};

use serde_json::Value;

use self::administration::{
    format_storage, kafka_broker_api_versions, kafka_configs, kafka_metadata, kafka_storage, zookeeper_shell,
};
use self::tools::{Running, Tools};
use crate::support::apache_kafka::{self, ApacheKafka};
use crate::support::harness::{
    Broker, CommandResult, KillOnDrop, collect, command_result, logbus_bin, run_with_stdin, wait_for_exit,
    wait_for_output, wait_until,
};

#[test]
fn every_row_passes_against_logbus() {
    let broker = Broker::start();
    let tools = Tools::new(broker.bootstrap(), broker.data());
    run_kafka_named_tools(&tools);
    run_native_commands(&tools);
}

#[test]
#[ignore = "slow: make test-full"]
fn every_row_passes_against_apache_kafka() {
    let Some(kafka) = ApacheKafka::start("runbook against Apache Kafka") else { return };
    let tools = Tools::new(kafka.bootstrap(), kafka.data());
    run_kafka_named_tools(&tools);
    run_native_commands(&tools);
}

/// Returns enough keyed lines to reach all six partitions.
fn keyed_lines() -> String {
    (0..60).map(|n| format!("user{n}:{{\"page\":{n}}}\n")).collect()
}

/// Writes a file of events without keys and returns the number of lines.
fn write_events(tools: &Tools) -> usize {
    let lines: String = (0..300).map(|n| format!("{{\"event\":{n},\"kind\":\"click\"}}\n")).collect();
    fs::write(tools.directory.path().join("clickstream.jsonl"), &lines).unwrap();
    lines.lines().count()
}

/// Checks that keyed records are partitioned by murmur2, as in the Java client.
fn check_partitions(tools: &Tools) {
    let records = tools.records("clicks");
    for record in records.iter().filter(|record| record["key"].is_string()) {
        let expected = logbus_model::partition_for_key(record["key"].as_str().unwrap().as_bytes(), 6);
        assert_eq!(record["partition"], expected, "{record}");
    }
    let used: std::collections::BTreeSet<i64> = records.iter().filter_map(|r| r["partition"].as_i64()).collect();
    assert_eq!(used.len(), 6, "60 keys reach every partition");
}

/// Row 16: checks that a partition has the same files as in Kafka.
fn check_files(tools: &Tools) {
    let listed = tools.run_ok("ls -l …/clicks-0/").out;
    for suffix in ["log", "index", "timeindex"] {
        assert!(listed.contains(&format!(" 00000000000000000000.{suffix}\n")), "{listed}");
    }
}

/// Compares a dump with the output of Kafka's tool for the same segment, if Kafka is installed.
fn check_dump_against_kafka(segment: &Path, ours: &str) {
    let Some(class_path) = apache_kafka::class_path("kafka-dump-log compared with Apache Kafka's") else { return };
    let mut kafka_tool = apache_kafka::java(&class_path);
    kafka_tool.arg("org.apache.kafka.tools.DumpLogSegments").arg("--files").arg(segment).arg("--print-data-log");
    let Output { stdout, .. } = kafka_tool.output().unwrap();
    assert_eq!(String::from_utf8_lossy(&stdout), ours);
}

fn run_kafka_named_tools(tools: &Tools) {
    // 1
    let refused = tools.run(
        "kafka-topics.sh --bootstrap-server localhost:9092 --create --topic clicks --partitions 6 --replication-factor 3",
    );
    assert_eq!(refused.code, 1);
    assert!(refused.out.starts_with("Error while executing topic command : "), "{}", refused.out);
    assert!(refused.err.contains("InvalidReplicationFactorException"), "{}", refused.err);
    assert!(refused.err.contains("logbus wait --until brokers="), "{}", refused.err);
    let created = tools.run_ok(
        "kafka-topics.sh --bootstrap-server localhost:9092 --create --topic clicks --partitions 6 --replication-factor 1",
    );
    assert_eq!(created.out, "Created topic clicks.\n");
    // 2
    let described = tools.run_ok("kafka-topics.sh --bootstrap-server localhost:9092 --describe --topic clicks").out;
    let lines: Vec<&str> = described.lines().collect();
    assert_eq!(lines.len(), 7, "{described}");
    assert!(lines[0].starts_with("Topic: clicks\tTopicId: "), "{described}");
    assert!(lines[0].contains("\tPartitionCount: 6\tReplicationFactor: 1\tConfigs: "), "{described}");
    for (p, line) in lines[1..].iter().enumerate() {
        let expected =
            format!("\tTopic: clicks\tPartition: {p}\tLeader: 1\tReplicas: 1\tIsr: 1\tElr: \tLastKnownElr: ");
        assert_eq!(*line, expected);
    }
    // 3
    assert_eq!(tools.run_ok("kafka-topics --bootstrap-server localhost:9092 --describe --under-replicated").out, "");
    // 4
    let keyed = "kafka-console-producer.sh --bootstrap-server localhost:9092 --topic clicks --property parse.key=true --property key.separator=:";
    let sent = tools.feed(keyed, &keyed_lines());
    assert_eq!(sent.code, 0, "{}", sent.err);
    let bad = tools.feed(keyed, "k:v\nno separator here\n");
    assert_eq!(bad.code, 1);
    assert!(bad.err.contains("No key separator found on line number 2: 'no separator here'"), "{}", bad.err);
    // 5
    let events = write_events(tools);
    tools.run_ok("kafka-console-producer.sh --bootstrap-server localhost:9092 --topic clicks < clickstream.jsonl");
    check_partitions(tools);
    assert_eq!(tools.records("clicks").len(), 60 + 1 + events);
    // 6
    tools.run_ok("kafka-topics.sh --bootstrap-server localhost:9092 --create --topic packed");
    let packed = "kafka-console-producer.sh --bootstrap-server localhost:9092 --topic packed --producer-property batch.size=16384 --producer-property linger.ms=5 --producer-property compression.type=lz4";
    let sent = tools.feed(packed, &"the same line again and again\n".repeat(100));
    assert_eq!(sent.code, 0, "{}", sent.err);
    let dumped = tools.run_ok("kafka-dump-log.sh --files …/packed-0/00000000000000000000.log").out;
    assert!(dumped.contains(" compresscodec: lz4 "), "{dumped}");
    // 7, interactively: each line arrives before the next is typed
    tools.run_ok("kafka-topics --bootstrap-server localhost:9092 --create --topic orders");
    type_lines(tools, "kafka-console-producer --bootstrap-server localhost:9092 --topic orders", "orders");
    // 8
    let all = 60 + 1 + events;
    let consumer = Running::start(tools.shell(
        "kafka-console-consumer.sh --bootstrap-server localhost:9092 --topic clicks --group click-analytics --from-beginning --property print.key=true --property print.timestamp=true",
    ));
    check_printed(&consumer.wait_for_lines(all));
    // 9
    let listed = tools.run_ok("kafka-consumer-groups.sh --bootstrap-server localhost:9092 --list").out;
    assert!(listed.lines().any(|group| group == "click-analytics"), "{listed}");
    // 10 and 11, while the group has a member
    let describe = "kafka-consumer-groups.sh --bootstrap-server localhost:9092 --describe --group click-analytics";
    let active = tools.run_ok(describe);
    assert!(!active.err.contains("has no active members"), "{}", active.err);
    assert!(active.out.contains(" console-consumer"), "{}", active.out);
    let reset = "kafka-consumer-groups.sh --bootstrap-server localhost:9092 --group click-analytics --topic clicks --reset-offsets --to-earliest --execute";
    let blocked = tools.run(reset);
    let combined = format!("{}{}", blocked.out, blocked.err);
    assert!(combined.contains("is inactive, but the current state is Stable."), "{combined}");
    let (_, err) = consumer.interrupt();
    assert!(err.contains(&format!("Processed a total of {all} messages")), "{err}");
    // 10, after the consumer has left
    let described = tools.run_ok(describe);
    let combined = format!("{}{}", described.out, described.err);
    assert!(combined.contains("Consumer group 'click-analytics' has no active members."), "{combined}");
    let rows = table(&described.out);
    let header = "GROUP TOPIC PARTITION CURRENT-OFFSET LOG-END-OFFSET LAG CONSUMER-ID HOST CLIENT-ID";
    assert_eq!(rows[0].join(" "), header, "{}", described.out);
    assert_eq!(rows.len(), 7, "{}", described.out);
    for row in &rows[1..] {
        assert_eq!((row[3].as_str(), row[5].as_str()), (row[4].as_str(), "0"), "there is no lag: {}", described.out);
    }
    // 11
    let moved = table(&tools.run_ok(reset).out);
    check_reset(&moved, |_| 0);
    // 12
    let ends: BTreeMap<String, String> = rows[1..].iter().map(|row| (row[2].clone(), row[4].clone())).collect();
    tools.run_ok("kafka-consumer-groups.sh --bootstrap-server localhost:9092 --group click-analytics --topic clicks --reset-offsets --to-latest --execute");
    let dated = "kafka-consumer-groups.sh --bootstrap-server localhost:9092 --group click-analytics --topic clicks --reset-offsets --to-datetime";
    let moved = table(&tools.run_ok(&format!("{dated} 2024-01-01T00:00:00.000 --execute")).out);
    check_reset(&moved, |_| 0);
    let moved = table(&tools.run_ok(&format!("{dated} 2099-01-01T00:00:00.000 --execute")).out);
    check_reset(&moved, |partition| ends[partition].parse().unwrap());
    // 13 and 14
    kafka_configs(tools);
    // 15 and 16
    let segment = tools.segment("clicks");
    let dumped = tools.run_ok(&format!("kafka-dump-log.sh --files {} --print-data-log", segment.display())).out;
    assert!(dumped.contains("\nbaseOffset: 0 lastOffset: "), "{dumped}");
    assert!(dumped.contains("\n| offset: 0 CreateTime: "), "{dumped}");
    assert!(dumped.contains(" key: user") && dumped.contains(" payload: {\"page\":"), "{dumped}");
    check_dump_against_kafka(&segment, &dumped);
    check_files(tools);
    // 17
    kafka_storage(tools);
    // 18
    kafka_metadata(tools);
    // 19
    kafka_broker_api_versions(tools);
    // 20
    zookeeper_shell(tools);
    for topic in ["clicks", "packed", "orders"] {
        tools.run_ok(&format!("kafka-topics.sh --bootstrap-server localhost:9092 --delete --topic {topic}"));
    }
    tools.run_ok("kafka-consumer-groups.sh --bootstrap-server localhost:9092 --delete --group click-analytics");
}

fn run_native_commands(tools: &Tools) {
    // 1
    let refused = tools.run("logbus topics create clicks --partitions 6 --replication-factor 3");
    assert_eq!(refused.code, 1);
    assert!(refused.err.starts_with("error: cannot create topic clicks: "), "{}", refused.err);
    assert!(refused.err.contains("\nhint: "), "{}", refused.err);
    let created = tools.run_ok("logbus topics create clicks --partitions 6 --replication-factor 1");
    assert_eq!(created.out, "created topic clicks (6 partitions, replication factor 1)\n");
    // 2
    let described = tools.run_ok("logbus topics describe clicks").out;
    assert!(described.contains("6 partitions   RF 1"), "{described}");
    assert_eq!(tools.json("logbus topics describe clicks")[0]["partitions"].as_array().unwrap().len(), 6);
    // 3
    assert_eq!(tools.run_ok("logbus topics describe --under-replicated").out, "");
    // 4
    let sent = tools.feed("logbus produce clicks --key-separator :", &keyed_lines());
    assert_eq!(sent.code, 0, "{}", sent.err);
    let bad = tools.feed("logbus produce clicks --key-separator :", "k:v\nno separator here\n");
    assert_eq!(bad.code, 1);
    assert!(bad.err.contains("line 2 has no key"), "{}", bad.err);
    // 5
    let kept = tools.records("clicks").len();
    let events = write_events(tools);
    tools.run_ok("logbus produce clicks < clickstream.jsonl");
    check_partitions(tools);
    let all = tools.records("clicks").len();
    assert_eq!(all, kept + events);
    // 6
    tools.run_ok("logbus topics create packed");
    let packed = "logbus produce packed --compression lz4 --linger 5ms --batch-size 16KiB";
    assert_eq!(tools.feed(packed, &"the same line again and again\n".repeat(100)).code, 0);
    let dumped = tools.run_ok("logbus dump-log …/packed-0/00000000000000000000.log").out;
    assert!(dumped.contains(" compresscodec: lz4 "), "{dumped}");
    // 7
    tools.run_ok("logbus topics create orders");
    type_lines(tools, "logbus produce orders", "orders");
    // 8
    let consumer = Running::start(tools.shell(
        r"logbus consume clicks --group click-analytics --from-beginning --format 'CreateTime:{timestamp}\t{key}\t{value}'",
    ));
    check_printed(&consumer.wait_for_lines(all));
    // 9
    assert_eq!(tools.run_ok("logbus groups list -o name").out, "click-analytics\n");
    // 10 and 11, while the group has a member
    let active = tools.json("logbus groups describe click-analytics");
    assert!(active.to_string().contains("\"Stable\""), "{active}");
    let reset = "logbus groups reset-offsets click-analytics --topic clicks --to-earliest --create --execute";
    let blocked = tools.run(reset);
    assert_eq!(blocked.code, 1);
    assert!(blocked.err.contains("group click-analytics has 1 active member"), "{}", blocked.err);
    assert!(blocked.err.contains("\nhint: "), "{}", blocked.err);
    let (code, _) = consumer.interrupt();
    assert_eq!(code, Some(0));
    // 10, after the consumer has left
    let described = tools.run_ok("logbus groups describe click-analytics").out;
    assert!(described.starts_with("click-analytics   Empty   "), "{described}");
    assert!(described.contains("   lag 0   "), "{described}");
    // 11
    assert!(tools.run_ok(reset).out.contains(&format!("replay {all} records in 6 partitions")));
    let lag = |tools: &Tools| tools.json("logbus lag click-analytics --sample 0")[0]["lag"].clone();
    assert_eq!(lag(tools), all);
    // 12
    tools.run_ok("logbus groups reset-offsets click-analytics --topic clicks --to-latest --create --execute");
    assert_eq!(lag(tools), 0);
    tools.run_ok(
        "logbus groups reset-offsets click-analytics --topic clicks --to-datetime 2024-01-01T00:00:00.000 --execute",
    );
    assert_eq!(lag(tools), all);
    // 13
    tools.run_ok("logbus configs set --topic clicks min.insync.replicas=2");
    let settings = tools.json("logbus configs describe --topic clicks");
    let set = settings.as_array().unwrap().iter().find(|entry| entry["name"] == "min.insync.replicas").unwrap();
    assert_eq!((&set["value"], &set["source"]), (&Value::from("2"), &Value::from("topic")));
    // 14: the throttle is set on every broker and applies to every topic
    tools.run_ok("logbus brokers throttle --rate 50MB");
    let limits = tools.json("logbus brokers throttle");
    assert_eq!(limits["brokers"]["1"], 50_000_000);
    assert!(limits["whole_topics"].as_array().unwrap().contains(&Value::from("clicks")), "{limits}");
    tools.run_ok("logbus brokers throttle --clear");
    assert_eq!(tools.json("logbus brokers throttle")["brokers"], serde_json::json!({}));
    // 15 and 16
    let segment = tools.segment("clicks");
    let dumped = tools.run_ok(&format!("logbus dump-log {} --print-data-log", segment.display())).out;
    assert!(dumped.contains("\n| offset: 0 CreateTime: ") && dumped.contains(" payload: {\"page\":"), "{dumped}");
    check_files(tools);
    // 17
    format_storage(tools);
    // 18
    let shell = "logbus metadata shell --snapshot …/__cluster_metadata-0/00000000000000000000.log";
    assert_eq!(tools.run_ok(&format!("{shell} cat /image/topics/byName/clicks/name")).out, "clicks\n");
    assert_eq!(
        tools.json(&format!("{shell} tree /image/topics/byName/clicks/name"))["/image/topics/byName/clicks/name"],
        "clicks"
    );
    // 20
    assert_eq!(tools.run_ok("logbus brokers list -o name").out, "1\n");
    assert_eq!(tools.json("logbus brokers describe 1")["id"], 1);
    assert_eq!(tools.json("logbus quorum describe")["leader_id"], 1);
    // 19
    let apis = tools.json("logbus brokers api-versions");
    let produce = apis.as_array().unwrap().iter().find(|api| api["name"] == "Produce").unwrap();
    assert_eq!((&produce["key"], &produce["max"]), (&Value::from(0), &Value::from(13)));
    for topic in ["clicks", "packed", "orders"] {
        assert_eq!(
            tools.run_ok(&format!("logbus topics delete {topic} --yes")).out,
            format!("deleted topic {topic}\n")
        );
    }
    assert_eq!(tools.run_ok("logbus groups delete click-analytics --yes").out, "deleted group click-analytics\n");
}

/// Row 7: checks that lines arrive one by one while stdin is open, and that the producer exits at EOF.
fn type_lines(tools: &Tools, line: &str, topic: &str) {
    let before = tools.records(topic).len();
    let mut command = tools.shell(line);
    let mut producer = Running::start({
        command.stdin(Stdio::piped());
        command
    });
    let mut stdin = producer.child.stdin.take().unwrap();
    for (typed, order) in ["order one", "order two"].into_iter().enumerate() {
        use std::io::Write as _;
        stdin.write_all(format!("{order}\n").as_bytes()).unwrap();
        let arrived = wait_until(|| tools.records(topic).len() == before + typed + 1);
        assert!(arrived, "{order} did not arrive: {}", producer.err.lock().unwrap());
    }
    drop(stdin);
    let status = wait_for_exit(&mut producer.child).expect("the producer exits at EOF");
    assert!(status.success(), "{}", producer.err.lock().unwrap());
    assert_eq!(tools.records(topic).last().unwrap()["value"], "order two");
}

/// Row 8: checks for timestamp, key and value, separated by tabs.
fn check_printed(lines: &[String]) {
    for line in lines {
        let parts: Vec<&str> = line.split('\t').collect();
        assert_eq!(parts.len(), 3, "{line}");
        let time = parts[0].strip_prefix("CreateTime:").and_then(|ms| ms.parse::<i64>().ok());
        assert!(time.is_some_and(|ms| ms > 1_700_000_000_000), "{line}");
    }
    assert!(lines.iter().any(|line| line.ends_with("\tuser7\t{\"page\":7}")), "a key is printed with its value");
}

/// Returns the rows of a table, without the notices above it.
fn table(text: &str) -> Vec<Vec<String>> {
    let words = |line: &str| line.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
    text.lines().map(words).filter(|row| row.len() > 3 && !["Consumer", "Warn:"].contains(&row[0].as_str())).collect()
}

/// Rows 11 and 12: checks the new offset of each of the six partitions.
fn check_reset(rows: &[Vec<String>], expected: impl Fn(&str) -> i64) {
    assert_eq!(rows[0].join(" "), "GROUP TOPIC PARTITION NEW-OFFSET");
    assert_eq!(rows.len(), 7, "{rows:?}");
    for row in &rows[1..] {
        assert_eq!((row[0].as_str(), row[1].as_str()), ("click-analytics", "clicks"));
        assert_eq!(row[3], expected(&row[2]).to_string(), "{rows:?}");
    }
}
