//! Produces and consumes real records with third-party clients.
//!
//! `LOGBUS_FLIGHTS` sets the number of flight records (default 20,000). `LOGBUS_CLIENTS_ON=apache-kafka` runs the same
//! tests against Apache Kafka: a test that also fails there is wrong.

use std::collections::HashMap;
use std::fs::File;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use logbus_model::partition_for_key;

use crate::support::apache_kafka::{ApacheKafka, class_path, java, program};
use crate::support::harness::{Broker, logbus, repository, skip};

const PARTITIONS: i32 = 6;

/// The cluster under test.
enum Cluster {
    Logbus(Box<Broker>),
    Kafka(ApacheKafka),
}

impl Cluster {
    fn start(test: &str) -> Option<Cluster> {
        match std::env::var("LOGBUS_CLIENTS_ON").as_deref() {
            Ok("apache-kafka") => ApacheKafka::start(test).map(Cluster::Kafka),
            _ => Some(Cluster::Logbus(Box::new(Broker::with(&["group.initial.rebalance.delay.ms=0"])))),
        }
    }

    fn bootstrap(&self) -> String {
        match self {
            Cluster::Logbus(broker) => broker.bootstrap(),
            Cluster::Kafka(kafka) => kafka.bootstrap(),
        }
    }

    fn restart(&mut self) {
        match self {
            Cluster::Logbus(broker) => {
                broker.terminate();
                broker.restart();
            }
            Cluster::Kafka(kafka) => kafka.kill_and_start_again(),
        }
    }
}

/// The clients installed on this machine.
struct Clients {
    kcat: bool,
    python: Option<PathBuf>,
    kafka: Option<String>,
}

impl Clients {
    fn find(test: &str) -> Clients {
        let kcat = Command::new("kcat").arg("-V").output().is_ok();
        if !kcat {
            skip(test, "no kcat");
        }
        Clients { kcat, python: python(test), kafka: class_path(test) }
    }

    fn names(&self) -> Vec<&'static str> {
        let mut names = vec!["logbus"];
        if self.kcat {
            names.push("kcat");
        }
        if self.python.is_some() {
            names.extend(["confluent-kafka", "kafka-python"]);
        }
        if self.kafka.is_some() {
            names.push("java-console");
        }
        names
    }

    /// Produces `key<TAB>value` lines.
    fn produce(&self, client: &str, bootstrap: &str, topic: &str, lines: &Path) {
        let mut command = match client {
            "kcat" => {
                let mut kcat = Command::new("kcat");
                // librdkafka's default partitioner uses a different hash than the Java client.
                kcat.args(["-P", "-b", bootstrap, "-t", topic, "-K", "\t", "-X", "partitioner=murmur2_random", "-l"]);
                kcat.arg(lines);
                kcat
            }
            "confluent-kafka" | "kafka-python" => {
                let mut python = self.script(client);
                python.args(["produce", bootstrap, topic]).arg(lines);
                python
            }
            "java-console" => {
                let mut tool = java(self.kafka.as_deref().expect("found"));
                tool.args([
                    "org.apache.kafka.tools.ConsoleProducer",
                    "--bootstrap-server",
                    bootstrap,
                    "--topic",
                    topic,
                ]);
                tool.args(["--reader-property", "parse.key=true", "--reader-property", "key.separator=\t"]);
                tool.stdin(File::open(lines).expect("the file is readable"));
                tool
            }
            _ => {
                let mut tool = logbus(["produce", topic, "-b", bootstrap, "--key-separator", "\t"]);
                tool.stdin(File::open(lines).expect("the file is readable"));
                tool
            }
        };
        run(client, &mut command, Stdio::null());
    }

    /// Consumes `count` records from the topics in a group, commits, and returns the records in the order read.
    fn consume(&self, client: &str, bootstrap: &str, group: &str, topics: &[String], count: usize) -> Vec<Record> {
        let number = count.to_string();
        let mut command = match client {
            "kcat" => {
                let mut kcat = Command::new("kcat");
                kcat.args([
                    "-b",
                    bootstrap,
                    "-X",
                    "auto.offset.reset=earliest",
                    "-f",
                    "%t\t%p\t%k\t%s\n",
                    "-c",
                    &number,
                ]);
                kcat.args(["-G", group]).args(topics);
                kcat
            }
            "confluent-kafka" | "kafka-python" => {
                let mut python = self.script(client);
                python.args(["consume", bootstrap, group, &number]).args(topics);
                python
            }
            "java-console" => {
                let mut tool = java(self.kafka.as_deref().expect("found"));
                tool.args(["org.apache.kafka.tools.consumer.ConsoleConsumer", "--bootstrap-server", bootstrap]);
                tool.args(["--include", &topics.join("|"), "--group", group, "--from-beginning"]);
                tool.args(["--max-messages", &number, "--timeout-ms", "60000"]);
                tool.args(["--formatter-property", "print.partition=true", "--formatter-property", "print.key=true"]);
                tool
            }
            _ => return consume_with_logbus(bootstrap, group, topics, count / topics.len()),
        };
        let output = tempfile::NamedTempFile::new().expect("a temporary file");
        run(client, &mut command, Stdio::from(output.reopen().expect("the file is readable")));
        let lines = BufReader::new(output.reopen().expect("the file is readable")).lines();
        lines.map(|line| Record::read(client, &line.expect("text"))).collect()
    }

    fn script(&self, client: &str) -> Command {
        let mut python = Command::new(self.python.as_deref().expect("found"));
        let name = if client == "kafka-python" { "kafka_python_client.py" } else { "confluent_client.py" };
        python.arg(repository().join("tests/harness/clients").join(name));
        python
    }

    fn create_topic(&self, bootstrap: &str, topic: &str, partitions: i32) {
        let mut python = self.script("confluent-kafka");
        run("create", python.args(["create", bootstrap, topic, &partitions.to_string()]), Stdio::null());
    }
}

/// `logbus consume` reads one topic at a time.
fn consume_with_logbus(bootstrap: &str, group: &str, topics: &[String], per_topic: usize) -> Vec<Record> {
    let mut read = Vec::new();
    for topic in topics {
        let mut tool = logbus(["consume", topic, "-b", bootstrap, "--group", group, "--from-beginning"]);
        tool.args(["--max-messages", &per_topic.to_string(), "--format", r"{topic}\t{partition}\t{key}\t{value}\n"]);
        let output = tool.stdin(Stdio::null()).output().expect("the binary is built");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let text = String::from_utf8(output.stdout).expect("text");
        read.extend(text.lines().map(|line| Record::read("logbus", line)));
    }
    read
}

/// Returns the Python interpreter that has the clients, or prints a skip message and returns `None`.
pub fn python(test: &str) -> Option<PathBuf> {
    let venv = repository().join(".cache/venv");
    if !venv.join("wanted").exists() {
        skip(test, "no Python clients");
        return None;
    }
    Some(venv.join("bin/python"))
}

/// One record as a consumer printed it.
struct Record {
    /// `None` if the client does not print the topic.
    topic: Option<String>,
    /// `partition<TAB>key<TAB>value`.
    text: String,
}

impl Record {
    fn read(client: &str, line: &str) -> Record {
        if client == "java-console" {
            let text = line.strip_prefix("Partition:").unwrap_or_else(|| panic!("{line:?}")).to_owned();
            return Record { topic: None, text };
        }
        let (topic, text) = line.split_once('\t').unwrap_or_else(|| panic!("{client}: {line:?}"));
        Record { topic: Some(topic.to_owned()), text: text.to_owned() }
    }
}

fn run(client: &str, command: &mut Command, stdout: Stdio) {
    let output = command.stdout(stdout).stderr(Stdio::piped()).output().unwrap_or_else(|e| panic!("{client}: {e}"));
    let error_text = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{client}: {}\n{command:?}\n{error_text}", output.status);
}

/// Returns a file with the first `count` flights of the data set, as `key<TAB>value` lines.
fn flights(python: &Path, count: usize) -> PathBuf {
    let path = repository().join(format!(".cache/flights-{count}.tsv"));
    if !path.exists() {
        let half_written = tempfile::NamedTempFile::new_in(repository().join(".cache")).expect("a temporary file");
        let mut script = Command::new(python);
        script
            .arg(repository().join("tests/harness/clients/flights.py"))
            .arg(count.to_string())
            .arg(half_written.path());
        run("flights.py", &mut script, Stdio::null());
        half_written.persist(&path).expect("a rename within one directory");
    }
    path
}

fn flight_count(default_count: usize) -> usize {
    std::env::var("LOGBUS_FLIGHTS").ok().and_then(|text| text.parse().ok()).unwrap_or(default_count)
}

fn hash(text: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    text.hash(&mut hasher);
    hasher.finish()
}

/// Prefixes each line with the partition that the Java client chooses for its key.
fn expected(lines: &Path) -> Vec<String> {
    let lines = BufReader::new(File::open(lines).expect("the file is readable")).lines();
    lines
        .map(|line| {
            let line = line.expect("text");
            let key = line.split('\t').next().unwrap_or_default();
            format!("{}\t{line}", partition_for_key(key.as_bytes(), PARTITIONS))
        })
        .collect()
}

/// Asserts that exactly the expected records were read, each from its expected partition and in send order within it.
fn check(client: &str, read: &[Record], expected: &[String], copies: i64) {
    let mut balance: HashMap<u64, i64> = HashMap::with_capacity(expected.len());
    for line in expected {
        *balance.entry(hash(line)).or_default() += copies;
    }
    for record in read {
        *balance.entry(hash(&record.text)).or_default() -= 1;
    }
    let missing: i64 = balance.values().filter(|n| **n > 0).sum();
    let extra: i64 = -balance.values().filter(|n| **n < 0).sum::<i64>();
    let lost = expected.iter().find(|line| balance[&hash(line)] > 0);
    let unexpected = read.iter().map(|record| &record.text).find(|text| balance[&hash(text)] < 0);
    assert!(
        missing == 0 && extra == 0,
        "{client}: {missing} records missing, such as {lost:?}; {extra} unexpected, such as {unexpected:?}"
    );
    let mut last: HashMap<(&str, &str), u64> = HashMap::new();
    for record in read {
        let Some(topic) = &record.topic else { continue };
        let partition = record.text.split('\t').next().unwrap_or_default();
        let row = record.text.split("\"row\":").nth(1).and_then(|tail| tail.split(',').next()?.parse().ok());
        let row: u64 = row.unwrap_or_else(|| panic!("{client}: no row in {}", record.text));
        if let Some(before) = last.insert((topic, partition), row) {
            assert!(before < row, "{client}: row {row} of {topic}-{partition} came after row {before}");
        }
    }
}

#[test]
#[ignore = "slow: make test-full"]
fn flights_round_trip_through_every_client_and_commits_survive_a_restart() {
    let test = "flights through every client";
    let clients = Clients::find(test);
    let Some(python) = clients.python.clone() else { return };
    let Some(mut cluster) = Cluster::start(test) else { return };
    let lines = flights(&python, flight_count(20_000));
    let expected = expected(&lines);
    let bootstrap = cluster.bootstrap();
    let names = clients.names();
    let topics: Vec<String> = names.iter().map(|name| format!("flights-{name}")).collect();
    for (name, topic) in names.iter().zip(&topics) {
        clients.create_topic(&bootstrap, topic, PARTITIONS);
        clients.produce(name, &bootstrap, topic, &lines);
    }
    let total = expected.len() * topics.len();
    // A multiple of the topic count, so that a client that reads one topic at a time reads as many as the others.
    let first = expected.len() * 2 / 5 * topics.len();
    let group = |name: &str| format!("group-{name}");
    let mut read: HashMap<&str, Vec<Record>> = HashMap::new();
    for name in &names {
        read.insert(name, clients.consume(name, &bootstrap, &group(name), &topics, first));
    }
    cluster.restart();
    for name in &names {
        let rest = clients.consume(name, &bootstrap, &group(name), &topics, total - first);
        let all = read.get_mut(name).expect("inserted above");
        all.extend(rest);
        check(name, all, &expected, i64::try_from(topics.len()).expect("few"));
    }
}

#[test]
#[ignore = "slow: make test-full"]
fn java_consumer_commits_manually_during_a_cooperative_rebalance() {
    let test = "Java consumer with CooperativeStickyAssignor";
    let clients = Clients::find(test);
    let (Some(python), Some(libs)) = (&clients.python, &clients.kafka) else { return };
    let Some(cluster) = Cluster::start(test) else { return };
    let lines = flights(python, 10_000);
    clients.create_topic(&cluster.bootstrap(), "clicks", PARTITIONS);
    clients.produce("confluent-kafka", &cluster.bootstrap(), "clicks", &lines);
    let output = java_program(libs, "ManualCommit", &[&cluster.bootstrap(), "by-hand", "clicks", "10000"]);
    let read: Vec<Record> = output.lines().map(|line| Record { topic: None, text: line.to_owned() }).collect();
    check("ManualCommit", &read, &expected(&lines), 1);
}

#[test]
#[ignore = "slow: make test-full"]
fn java_auto_sync_and_async_commits_all_reach_the_end_offset() {
    let test = "Java commit modes";
    let clients = Clients::find(test);
    let (Some(python), Some(libs)) = (&clients.python, &clients.kafka) else { return };
    let Some(cluster) = Cluster::start(test) else { return };
    clients.create_topic(&cluster.bootstrap(), "orders", 3);
    clients.produce("confluent-kafka", &cluster.bootstrap(), "orders", &flights(python, 10_000));
    let output = java_program(libs, "CommitModes", &[&cluster.bootstrap(), "orders", "10000"]);
    assert_eq!(output, "auto 10000 10000\nsync 10000 10000\nasync 10000 10000\n");
}

#[test]
fn idempotent_java_producer_gets_consecutive_offsets_with_every_codec() {
    let test = "Java idempotent producer";
    let clients = Clients::find(test);
    let (Some(_), Some(libs)) = (&clients.python, &clients.kafka) else { return };
    let Some(cluster) = Cluster::start(test) else { return };
    clients.create_topic(&cluster.bootstrap(), "payments", 1);
    let output = java_program(libs, "IdempotentProducer", &[&cluster.bootstrap(), "payments", "2000"]);
    let offsets: Vec<usize> = output.lines().map(|line| line.parse().expect("an offset")).collect();
    assert_eq!(offsets, (0..10_000).collect::<Vec<_>>());
}

/// Runs a program from `tests/harness/clients/java` and returns its stdout.
pub(super) fn java_program(libs: &str, name: &str, args: &[&str]) -> String {
    let output = program(libs, name).args(args).stdin(Stdio::null()).output().expect("java runs");
    if !output.status.success() {
        let _ = std::io::stderr().write_all(&output.stderr);
        panic!("{name}: {}", output.status);
    }
    String::from_utf8(output.stdout).expect("text")
}
