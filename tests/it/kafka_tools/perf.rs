//! Runs the Kafka-named perf tools against a broker and checks their output, counts, records and commits.

use std::process::Output;

use crate::support::harness::{Broker, free_port, logbus, logbus_bin};

struct CommandResult {
    code: i32,
    out: String,
    err: String,
}

fn command_result(output: Output) -> CommandResult {
    CommandResult {
        code: output.status.code().unwrap_or(-1),
        out: String::from_utf8_lossy(&output.stdout).into_owned(),
        err: String::from_utf8_lossy(&output.stderr).into_owned(),
    }
}

fn run(arguments: &str) -> CommandResult {
    command_result(logbus(arguments.split(' ')).output().unwrap())
}

fn run_ok(arguments: &str) -> String {
    let result = run(arguments);
    assert_eq!(result.code, 0, "{arguments}\n{}{}", result.out, result.err);
    result.out
}

fn create(broker: &Broker, topic: &str, partitions: u32) {
    run_ok(&format!("topics create {topic} -p {partitions} -b {}", broker.bootstrap()));
}

/// Replaces every number with `N`, so that measured values do not matter.
fn shape(line: &str) -> String {
    let mut shape = String::new();
    for c in line.chars() {
        match c {
            '0'..='9' if shape.ends_with('N') => {}
            '0'..='9' => shape.push('N'),
            c => shape.push(c),
        }
    }
    shape
}

#[test]
fn producer_perf_test_sends_records_and_prints_a_summary() {
    let broker = Broker::start();
    let bootstrap_server = broker.bootstrap();
    create(&broker, "load", 3);
    let out = run_ok(&format!(
        "kafka-producer-perf-test --bootstrap-server {bootstrap_server} --topic load --num-records 20000 --record-size 100 --throughput -1"
    ));
    // On a slow machine, interval reports precede the summary.
    let last = out.lines().last().unwrap();
    assert!(last.starts_with("20000 records sent, "), "{out}");
    assert_eq!(
        shape(last),
        "N records sent, N.N records/sec (N.N MB/sec), N.N ms avg latency, N.N ms max latency, N ms Nth, N ms Nth, N ms Nth, N ms N.Nth."
    );
    let read = run_ok(&format!("consume load --from-beginning --until end -b {bootstrap_server}"));
    assert_eq!(read.lines().count(), 20_000);
    assert!(read.lines().all(|line| line.len() == 100 && line.bytes().all(|b| b.is_ascii_uppercase())));
}

#[test]
fn producer_perf_test_sends_the_same_bytes_as_kafkas() {
    let broker = Broker::start();
    let bootstrap_server = broker.bootstrap();
    create(&broker, "load", 1);
    let out = run_ok(&format!(
        "kafka-producer-perf-test --topic load --num-records 2 --record-size 10 --throughput -1 --producer-props bootstrap.servers={bootstrap_server} acks=1"
    ));
    assert!(
        out.starts_with(
            "Option --producer-props has been deprecated and will be removed in a future version. Use --command-property instead.\n"
        ),
        "{out}"
    );
    run_ok(&format!(
        "kafka-producer-perf-test --boot {bootstrap_server} --topic load --num-r 2 --payload-mono --thr 1000"
    ));
    let read = run_ok(&format!("consume load --from-beginning --until end -b {bootstrap_server}"));
    assert_eq!(read, "YQHHNEBSEP\nDNSEIFGAMS\n0\n1\n");
}

#[test]
fn warmup_records_are_reported_separately() {
    let broker = Broker::start();
    create(&broker, "load", 1);
    let out = run_ok(&format!(
        "kafka-producer-perf-test --bootstrap-server {} --topic load --num-records 50 --payload-monotonic --throughput -1 --warmup-records 20",
        broker.bootstrap()
    ));
    let lines: Vec<&str> = out.lines().collect();
    assert_eq!(lines[0], "Warmup first 20 records. Steady state results will print after the complete test summary.");
    assert!(
        lines[1].starts_with("50 records sent, ") && lines[2].starts_with("30 steady state records sent, "),
        "{out}"
    );
}

#[test]
fn producer_perf_test_waits_for_a_missing_topic_for_each_record() {
    let broker = Broker::with(&["auto.create.topics.enable=false", "min.insync.replicas=1"]);
    let bootstrap_server = broker.bootstrap();
    let arguments = "--num-records 2 --record-size 10 --throughput -1";
    let missing = run(&format!(
        "kafka-producer-perf-test --bootstrap-server {bootstrap_server} --topic nothing {arguments} --command-property max.block.ms=300"
    ));
    let timeouts = missing.err.matches("Topic nothing not present in metadata after 300 ms.").count();
    assert_eq!((missing.code, timeouts), (1, 2), "{}", missing.err);
    assert!(missing.out.starts_with("0 records sent, "), "{}", missing.out);
}

#[test]
fn transactional_producer_perf_test_commits_every_transaction() {
    let broker = Broker::start();
    create(&broker, "load", 3);
    let bootstrap_server = broker.bootstrap();
    let out = run_ok(&format!(
        "kafka-producer-perf-test --bootstrap-server {bootstrap_server} --topic load --num-records 500 --record-size 10 --throughput 5000 --transactional-id perf --transaction-duration-ms 20"
    ));
    assert!(out.starts_with("500 records sent, "), "{out}");
    let described =
        run_ok(&format!("kafka-transactions --bootstrap-server {bootstrap_server} describe --transactional-id perf"));
    assert!(described.contains("CompleteCommit"), "{described}");
}

#[test]
fn consumer_perf_test_reads_whole_polls_and_commits_them() {
    let broker = Broker::start();
    let bootstrap_server = broker.bootstrap();
    create(&broker, "load", 3);
    run_ok(&format!(
        "kafka-producer-perf-test --bootstrap-server {bootstrap_server} --topic load --num-records 5000 --record-size 100 --throughput -1 --command-property batch.size=2000"
    ));
    let out = run_ok(&format!(
        "kafka-consumer-perf-test --bootstrap-server {bootstrap_server} --topic load --num-records 1200 --group g --command-property max.poll.records=100"
    ));
    let lines: Vec<&str> = out.lines().collect();
    assert_eq!(
        lines[0],
        "start.time, end.time, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec"
    );
    let row: Vec<&str> = lines[1].split(", ").collect();
    assert_eq!(row.len(), 10, "{out}");
    assert_eq!(shape(row[0]), "N-N-N N:N:N:N");
    let read: u32 = row[4].parse().unwrap();
    assert!((1200..1300).contains(&read), "{out}");
    let rest = run_ok(&format!(
        "kafka-consumer-perf-test --bootstrap-server {bootstrap_server} --include lo.d --messages {} --group g --hide-header",
        5000 - read
    ));
    let lines: Vec<&str> = rest.lines().collect();
    assert_eq!(lines[0], "Warning: --messages is deprecated. Use --num-records instead.");
    assert_eq!(lines[1].split(", ").nth(4).unwrap(), (5000 - read).to_string(), "each record once over both runs");
}

#[test]
fn the_console_consumer_commits_only_what_it_printed() {
    let broker = Broker::start();
    let bootstrap_server = broker.bootstrap();
    create(&broker, "load", 3);
    run_ok(&format!(
        "kafka-producer-perf-test --bootstrap-server {bootstrap_server} --topic load --num-records 300 --record-size 100 --throughput -1 --command-property batch.size=500"
    ));
    let read = |count: usize| {
        let out = run_ok(&format!(
            "kafka-console-consumer --bootstrap-server {bootstrap_server} --topic load --group g --from-beginning --max-messages {count}"
        ));
        out.lines().map(str::to_owned).collect::<Vec<_>>()
    };
    let mut all = read(100);
    // This would hang if the first run had committed a record that it did not print.
    all.extend(read(200));
    all.sort_unstable();
    all.dedup();
    assert_eq!(all.len(), 300);
}

#[test]
fn consumer_perf_test_without_records_warns_and_succeeds() {
    let address = format!("127.0.0.1:{}", free_port());
    for options in ["--topic t", "--include t"] {
        let result = run(&format!(
            "kafka-consumer-perf-test --bootstrap-server {address} {options} --num-records 10 --timeout 1500 --hide-header"
        ));
        assert_eq!(result.code, 0, "{}", result.err);
        assert!(
            result.out.starts_with("WARNING: Exiting before consuming the expected number of records: timeout (1500 ms) exceeded. You can use the --timeout option to increase the timeout.\n"),
            "{}",
            result.out
        );
        assert!(
            result.err.contains(" WARN [Consumer clientId=perf-consumer-client, groupId=perf-consumer-"),
            "{}",
            result.err
        );
    }
}

#[test]
fn e2e_latency_creates_its_topic_and_reports_latencies() {
    let broker = Broker::start();
    let bootstrap_server = broker.bootstrap();
    let out = run_ok(&format!(
        "kafka-e2e-latency --bootstrap-server {bootstrap_server} --topic trip --num-records 20 --producer-acks all --record-size 30 --record-key-size 5 --num-headers 2 --record-header-key-size 3 --record-header-size -1"
    ));
    let lines: Vec<&str> = out.lines().collect();
    assert_eq!(
        lines[0],
        "Topic \"trip\" does not exist. Will create topic with 1 partition(s) and replication factor = 1"
    );
    assert_eq!(shape(lines[1]), "N\tN.N");
    assert_eq!(shape(lines[2]), "Avg latency: N.N ms");
    assert_eq!(shape(lines[3]), "Percentiles: Nth = N, Nth = N, N.Nth = N");
    let old = run_ok(&format!("kafka-e2e-latency {bootstrap_server} trip 2 1 10"));
    assert!(old.starts_with("WARNING: Positional argument usage is deprecated"), "{old}");
    assert_eq!(old.lines().count(), 4);
}

#[test]
fn tools_run_through_symlinks_with_their_names() {
    let directory = tempfile::tempdir().unwrap();
    for name in ["kafka-producer-perf-test", "kafka-consumer-perf-test.sh", "kafka-e2e-latency.sh"] {
        let link = directory.path().join(name);
        std::os::unix::fs::symlink(logbus_bin(), &link).unwrap();
        let result = command_result(std::process::Command::new(&link).arg("--foo").output().unwrap());
        assert_eq!(result.code, 1, "{name}");
        assert!(
            result.err.contains("foo") || result.err.starts_with("Invalid number of arguments."),
            "{name}: {}",
            result.err
        );
    }
}
