//! `logbus bench`: all of its load reaches the broker, and its baselines work.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use serde_json::Value;

use crate::support::harness::{Broker, KillOnDrop, free_port, logbus};

/// Runs `logbus bench …` and returns its JSON data.
fn bench(words: &str) -> Value {
    let out = logbus(["bench"]).args(words.split_whitespace()).args(["-o", "json"]).output().unwrap();
    let stderr = String::from_utf8_lossy(&out.stderr);
    assert!(out.status.success(), "bench {words}: {stderr}");
    assert_eq!(stderr, "", "nothing is printed to a piped stderr");
    serde_json::from_slice::<Value>(&out.stdout).unwrap()["data"].take()
}

fn broker_with(topic: &str, partitions: u32) -> Broker {
    let broker = Broker::start();
    let create = ["topics", "create", topic, "--partitions", &partitions.to_string(), "-b", &broker.bootstrap()];
    assert!(logbus(create).output().unwrap().status.success());
    broker
}

#[test]
fn consume_reads_all_produced_records_over_any_number_of_connections() {
    let broker = broker_with("load", 3);
    let (address, pid) = (broker.bootstrap(), broker.pid());
    // The portable version does not know the peak memory of a process.
    let measure = if logbus_platform::IS_PORTABLE { String::new() } else { format!("--broker-pid {pid} ") };
    let mut all = 0;
    for (connections, acks, codec) in [(1, "all", "none"), (2, "1", "lz4"), (7, "all", "zstd"), (2, "0", "none")] {
        let report = bench(&format!(
            "produce load -n 3000 -s 100 --batch-records 30 --acks {acks} -z {codec} --connections {connections} \
             {measure}-b {address}"
        ));
        assert_eq!((report["records"].as_u64(), report["bytes"].as_u64()), (Some(3000), Some(300_000)));
        assert_eq!(report["broker"]["rss_bytes"].as_u64() > Some(1 << 20), !logbus_platform::IS_PORTABLE, "{report}");
        assert_eq!(report["latency"]["p50_ms"].as_f64() > Some(0.0), acks != "0", "acks=0 has no latency");
        all += 3000;
    }
    for connections in [1, 2, 5] {
        let read = bench(&format!("consume load --connections {connections} -b {address}"));
        assert_eq!(read["records"].as_u64(), Some(all));
    }
}

#[test]
fn respects_the_rate_and_measures_ack_and_end_to_end_latency() {
    let broker = broker_with("paced", 1);
    let address = broker.bootstrap();
    let report = bench(&format!("produce paced -n 400 --batch-records 1 --rate 2000 --connections 4 -b {address}"));
    assert_eq!(report["records"].as_u64(), Some(400));
    assert!(report["seconds"].as_f64() >= Some(0.19), "400 records at 2,000 per second: {report}");
    let timed = bench(&format!("latency paced --rate 500 --duration 500ms -b {address}"));
    assert_eq!((timed["sent"].as_u64(), timed["received"].as_u64()), (Some(250), Some(250)));
    for section in ["ack", "end_to_end"] {
        let (p50, max) = (timed[section]["p50_ms"].as_f64().unwrap(), timed[section]["max_ms"].as_f64().unwrap());
        assert!(0.0 < p50 && p50 <= max, "{timed}");
    }
    let words = "latency paced --rate 2000 --batch-records 50 --consumers 3 --duration 500ms";
    let fanned = bench(&format!("{words} -b {address}"));
    assert_eq!(
        (fanned["sent"].as_u64(), fanned["received"].as_u64()),
        (Some(1000), Some(3000)),
        "each consumer reads all records"
    );
}

#[test]
fn idle_connections_and_partitions_are_counted_and_released() {
    let broker = Broker::start();
    let (address, pid) = (broker.bootstrap(), broker.pid());
    let held = bench(&format!("connections 100 --hold 100ms --broker-pid {pid} -b {address}"));
    assert_eq!(held["connections"].as_u64(), Some(100));
    assert!(held["broker"]["rss_after_bytes"].is_u64(), "{held}");
    let report = bench(&format!("partitions 25 --topics 4 --hold 0s --broker-pid {pid} -b {address}"));
    assert_eq!((report["partitions"].as_u64(), report["topics"].as_u64()), (Some(25), Some(4)));
    let left = logbus(["topics", "list", "-o", "name", "-b", &address]).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&left.stdout), "", "its topics are deleted");
}

#[test]
fn the_floor_is_measured_in_the_given_directory() {
    let directory = tempfile::tempdir().unwrap();
    let floor = bench(&format!("floor --bytes 4MiB --dir {}", directory.path().display()));
    for section in ["in", "out"] {
        assert_eq!(floor[section]["bytes"].as_u64(), Some(4 << 20));
        assert!(floor[section]["cpu_seconds_per_gb"].as_f64() > Some(0.0), "{floor}");
    }
}

#[test]
fn the_null_broker_accepts_records_from_bench_and_produce() {
    let address = format!("127.0.0.1:{}", free_port());
    let mut command = logbus(["bench", "null-broker", "--partitions", "2", "--listener", &address]);
    let mut null = KillOnDrop(command.stdout(Stdio::piped()).spawn().unwrap());
    let mut ready = String::new();
    BufReader::new(null.stdout.take().unwrap()).read_line(&mut ready).unwrap();
    assert_eq!(ready, format!("logbus null broker ready: kafka {address}\n"));
    let report = bench(&format!("produce anything -n 5000 --connections 2 -b {address}"));
    assert_eq!(report["records"].as_u64(), Some(5000));
    let timed = bench(&format!("latency anything --rate 500 --duration 100ms --ack-only -b {address}"));
    assert_eq!((timed["sent"].as_u64(), timed["received"].as_u64()), (Some(50), Some(0)));
    let mut produce = logbus(["produce", "anything", "-b", &address]);
    let mut child = produce.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    std::io::Write::write_all(child.stdin.as_mut().unwrap(), b"one\ntwo\n").unwrap();
    drop(child.stdin.take());
    assert!(child.wait().unwrap().success());
}
