//! Kafka Streams on logbus: state stores, changelogs and exactly-once processing, compared with a batch computation
//! over the same input.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use crate::support::apache_kafka::{class_path, program};
use crate::support::harness::{KillOnDrop, logbus, run_with_stdin, test_timeout, wait_until};
use crate::support::local_cluster::LocalCluster;

const WORDS: [&str; 7] = ["broker", "log", "record", "offset", "leader", "replica", "epoch"];
/// Number of lines, impressions and clicks in each third of the input.
const PART: usize = 600;
/// Join window between a click and an impression, in milliseconds.
const WITHIN_MS: i64 = 5_000;

/// Starts the Streams application with `timeout` as its session timeout and transaction timeout.
fn start_application(
    libs: &str,
    cluster: &LocalCluster,
    directory: &Path,
    state: &str,
    timeout: Duration,
) -> KillOnDrop {
    let log_file = File::create(directory.join(format!("{state}.log"))).unwrap();
    let mut command = program(libs, "WordsAndClicks");
    command.arg(cluster.bootstrap()).arg(directory.join(state)).arg(timeout.as_millis().to_string());
    let command = command.stdin(Stdio::null()).stdout(log_file.try_clone().unwrap()).stderr(log_file);
    KillOnDrop(command.spawn().expect("java runs"))
}

fn line(n: usize) -> String {
    (0..3).map(|i| WORDS[(n * n + i * 3 + n / 5) % WORDS.len()]).collect::<Vec<_>>().join(" ")
}

/// Returns the key and timestamp of an impression. `clicked` does the same for a click.
fn shown(base_time: i64, n: usize) -> (usize, i64) {
    (n % 11, base_time + n as i64 * 700)
}

fn clicked(base_time: i64, n: usize) -> (usize, i64) {
    (n * 5 % 11, base_time + n as i64 * 690 + 3)
}

fn send(cluster: &LocalCluster, topic: &str, lines: impl Iterator<Item = String>) {
    let mut command = logbus(["produce", topic, "-k", ",", "-b", cluster.bootstrap()]);
    let sent = run_with_stdin(&mut command, &lines.map(|line| line + "\n").collect::<String>());
    assert_eq!(sent.code, 0, "{topic}: {}", sent.err);
}

fn send_part(cluster: &LocalCluster, base_time: i64, part: usize) {
    let all = || part * PART..(part + 1) * PART;
    let keyed = |(key, time): (usize, i64)| format!("k{key},{time}");
    send(cluster, "lines", all().map(|n| format!("{n},{}", line(n))));
    send(cluster, "clicks", all().map(|n| keyed(clicked(base_time, n))));
    send(cluster, "shows", all().map(|n| keyed(shown(base_time, n))));
}

/// Returns the committed records as `key value`, in order within each partition.
fn read(cluster: &LocalCluster, topic: &str) -> Vec<String> {
    let command_line = format!("consume {topic} --from-beginning --until end -q -X isolation.level=read_committed");
    let mut command = logbus(command_line.split_whitespace());
    let read = run_with_stdin(command.args(["-f", "{key} {value}", "-b", cluster.bootstrap()]), "");
    read.out.lines().map(str::to_owned).collect()
}

#[test]
#[ignore = "slow: make test-full"]
fn streams_application_counts_and_joins_exactly_once_when_it_and_a_broker_are_killed() {
    let Some(libs) = class_path("Kafka Streams") else { return };
    let cluster = LocalCluster::start(3, &["group.initial.rebalance.delay.ms=0"]);
    for topic in ["lines", "shows", "clicks", "counts", "joined"] {
        cluster.tool(&format!("topics create {topic} -p 3 --rf 3"));
    }
    let directory = tempfile::tempdir().unwrap();
    let base_time = logbus_model::TimestampMs::now().0 - 3_600_000;

    // Use a short timeout, because the test has to wait until this instance's session and transactions expire.
    let first = start_application(&libs, &cluster, directory.path(), "first", Duration::from_secs(20));
    send_part(&cluster, base_time, 0);
    assert!(wait_until(|| !read(&cluster, "counts").is_empty()), "{}", read_log(directory.path(), "first"));
    send_part(&cluster, base_time, 1);
    drop(first);
    // The second instance has no local state. It restores from the changelogs while the leader of one of them is down.
    cluster.run_ok(&format!("kill {}", cluster.leader("counts", 0)));
    let second = start_application(&libs, &cluster, directory.path(), "second", test_timeout());
    send_part(&cluster, base_time, 2);

    let mut counts: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for n in 0..3 * PART {
        for word in line(n).split(' ') {
            let counted = counts.entry(WORDS[WORDS.iter().position(|w| *w == word).unwrap()]).or_default();
            counted.push(counted.len() + 1);
        }
    }
    let pairs = (0..3 * PART)
        .flat_map(|click| (0..3 * PART).map(move |show| (clicked(base_time, click), shown(base_time, show))));
    let met = pairs.filter(|((a, clicked), (b, shown))| a == b && (clicked - shown).abs() <= WITHIN_MS);
    let joined: BTreeSet<String> =
        met.map(|((key, clicked), (_, shown))| format!("k{key} {clicked} {shown}")).collect();

    let done =
        wait_until(|| read(&cluster, "counts").len() >= 9 * PART && read(&cluster, "joined").len() >= joined.len());
    assert!(done, "{}", read_log(directory.path(), "second"));
    drop(second);
    let mut actual: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for row in read(&cluster, "counts") {
        let (word, count) = row.split_once(' ').unwrap();
        actual.entry(word.to_owned()).or_default().push(count.parse().unwrap());
    }
    assert_eq!(actual, counts.into_iter().map(|(word, counted)| (word.to_owned(), counted)).collect());
    let mut pairs = read(&cluster, "joined");
    pairs.sort();
    assert_eq!(pairs, joined.into_iter().collect::<Vec<_>>());
}

fn read_log(directory: &Path, state: &str) -> String {
    std::fs::read_to_string(directory.join(format!("{state}.log"))).unwrap_or_default()
}
