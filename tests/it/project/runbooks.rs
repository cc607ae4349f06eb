//! `logbus runbook`. Each runbook must resolve its incident, which is verified on the cluster and not only by the exit
//! code. Each must also report a healthy cluster as such and leave it unchanged.
//!
//! One three-broker cluster goes through the incidents in turn. The full disk test has its own broker, and the
//! transaction test uses Apache Kafka's transaction coordinator.

mod command;
mod safety;
mod uploads;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use logbus_model::{ErrorCode, ProducerEpoch, ProducerId, Sequence, TimestampMs};
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use logbus_wire::messages::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use logbus_wire::messages::find_coordinator::FindCoordinatorRequest;
use logbus_wire::messages::init_producer_id::InitProducerIdRequest;
use logbus_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use serde_json::Value;

use crate::support::apache_kafka::ApacheKafka;
use crate::support::harness::{
    CommandResult, TinyDisk, command_result, logbus, logbus_bin, repository, run_with_stdin, wait_until,
};
use crate::support::local_cluster::LocalCluster;
use crate::support::test_client::{TestClient, batch_of, code};

/// An operator's shell: `logbus` on the PATH, and a directory for undo files.
struct Operator {
    bootstrap: String,
    dir: tempfile::TempDir,
}

impl Operator {
    fn new(bootstrap: &str) -> Operator {
        let dir = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink(logbus_bin(), dir.path().join("logbus")).unwrap();
        Operator { bootstrap: bootstrap.to_owned(), dir }
    }

    /// Returns the directory that runbooks and commands share, so that a command can undo a runbook's change.
    fn state(&self) -> PathBuf {
        self.dir.path().join("state")
    }

    /// Runs a runbook with `--execute`, unless `words` has `--dry-run`.
    fn run(&self, runbook: &str, words: &[&str]) -> CommandResult {
        let execute: &[&str] = if words.contains(&"--dry-run") { &[] } else { &["--execute"] };
        self.program("logbus", &[&["runbook", runbook], execute, words].concat())
    }

    fn program(&self, program: &str, words: &[&str]) -> CommandResult {
        let mut command = Command::new(program);
        command.current_dir(self.dir.path());
        let path = std::env::var("PATH").unwrap_or_default();
        command.args(words).env("PATH", format!("{}:{path}", self.dir.path().display()));
        command.env("LOGBUS_BOOTSTRAP_SERVER", &self.bootstrap).env("LOGBUS_UNDO_DIR", self.dir.path());
        command
            .env_remove("LOGBUS_PROFILE")
            .env("XDG_STATE_HOME", self.state())
            .env("XDG_CONFIG_HOME", self.dir.path().join("config"));
        command_result(command.stdin(Stdio::null()).output().unwrap())
    }

    /// Runs a runbook and asserts its exit code and outcome. The outcome `failed` is an error on stderr.
    fn expect(&self, runbook: &str, words: &[&str], code: i32, outcome: &str) -> CommandResult {
        let ran = self.run(runbook, words);
        let has_outcome = match outcome {
            "failed" => ran.err.lines().any(|line| line.starts_with("error: ")),
            _ => ran.out.lines().last().is_some_and(|line| line.starts_with(&format!("{outcome}: "))),
        };

        assert!(
            ran.code == code && has_outcome,
            "{runbook} {words:?} exited with {}, expected {code} {outcome}\n{}{}",
            ran.code,
            ran.out,
            ran.err
        );
        ran
    }

    /// Runs a native command that must succeed, and returns its stdout.
    fn logbus(&self, words: &str) -> String {
        let mut command = logbus(words.split_whitespace());
        command.env("XDG_STATE_HOME", self.state());
        let ran = command_result(command.args(["-b", &self.bootstrap, "--timeout", "90s"]).output().unwrap());
        // Exit code 4 reports a broker that has just died and is not fenced yet.
        assert!(matches!(ran.code, 0 | 4), "{words}\n{}{}", ran.out, ran.err);
        ran.out
    }

    fn json(&self, words: &str) -> Value {
        let document: Value = serde_json::from_str(&self.logbus(&format!("{words} -o json"))).unwrap();
        document["data"].clone()
    }

    fn produce(&self, topic: &str, lines: &str) {
        let mut command = logbus(["produce", topic, "--key-separator", ":", "-b", &self.bootstrap]);
        let ran = run_with_stdin(&mut command, lines);
        assert_eq!(ran.code, 0, "{}", ran.err);
    }

    /// Counts the records that a `read_committed` consumer gets.
    fn committed_records(&self, topic: &str) -> usize {
        self.logbus(&format!("consume {topic} --from-beginning --until end --read-committed --quiet")).lines().count()
    }

    /// Returns the state that a runbook might change: leaders, replicas, configs, throttles and committed offsets.
    fn snapshot(&self, group: &str) -> String {
        let words = ["topics describe", "brokers throttle", "partitions reassign status --sample 0s"];
        let cluster: Vec<String> = words.iter().map(|words| self.json(words).to_string()).collect();
        let offsets = self.offsets(group);
        format!("{}\n{offsets:?}", cluster.join("\n"))
    }

    /// Returns the committed, start and end offset of each partition of a group.
    fn offsets(&self, group: &str) -> BTreeMap<(String, i64), [i64; 3]> {
        let described = self.json(&format!("groups describe {group}"));
        let row = |row: &Value| {
            let at = (row["topic"].as_str().unwrap().to_owned(), row["partition"].as_i64().unwrap());
            (at, ["committed", "start", "end"].map(|name| row[name].as_i64().unwrap_or(-1)))
        };
        described[0]["offsets"].as_array().unwrap().iter().map(row).collect()
    }

    /// Asserts that every runbook, except those listed, finds the cluster healthy and changes nothing.
    fn assert_no_changes_except(&self, group: &str, topic: &str, not: &[&str]) {
        let before = self.snapshot(group);
        for (runbook, words) in [
            ("under-replicated-partitions", &["--start-with", "exit 9"][..]),
            ("consumer-lag", &[group, "--sample", "200ms", "--start-with", "exit 9"]),
            ("disk-full", &["--limit", "100", "--move", "--restart-with", "exit 9"]),
            ("broker-restart", &["1"]),
            ("lost-controller", &["--start-with", "exit 9"]),
            ("hanging-transaction", &["--open"]),
            ("offset-reset", &[group]),
            ("skewed-partitions", &["--topic", topic]),
            ("stalled-uploads", &["--repair-with", "exit 9"]),
        ]
        .into_iter()
        .filter(|(runbook, _)| !not.contains(runbook))
        {
            let ran = self.expect(runbook, words, 0, "healthy");
            assert!(!ran.out.contains("step: "), "{runbook} took an action:\n{}", ran.out);
        }
        assert_eq!(self.snapshot(group), before);
    }
}

/// Returns lines with distinct keys, which spread evenly over partitions.
fn lines(count: usize) -> String {
    (0..count).map(|n| format!("key{n}:value{n}\n")).collect()
}

/// Returns the replica count and leader count of each broker.
fn broker_load(operator: &Operator) -> BTreeMap<i64, (i64, i64)> {
    let brokers = operator.json("brokers list");
    let share = |b: &Value| {
        let number = |name: &str| b[name].as_i64().unwrap();
        (number("id"), (number("replicas"), number("leaders")))
    };
    brokers["brokers"].as_array().unwrap().iter().map(share).collect()
}

#[test]
#[ignore = "slow: make test-full"]
fn three_brokers_recover_from_each_incident_in_turn() {
    let settings = ["broker.session.timeout.ms=5000", "replica.lag.time.max.ms=5000", "offsets.topic.num.partitions=3"];
    let cluster = LocalCluster::start(3, &settings);
    let operator = Operator::new(cluster.bootstrap());
    operator.logbus("topics create clicks -p 6 -r 3");
    operator.produce("clicks", &lines(1_200));
    operator.logbus("groups reset-offsets billing --topic clicks --to-latest --create --execute");
    operator.logbus("wait --until in-sync");
    operator.assert_no_changes_except("billing", "clicks", &[]);

    consumer_lag(&operator);
    offset_reset(&operator);
    skewed_partitions(&operator);
    under_replicated_partitions(&operator, &cluster);
    broker_restart(&operator, &cluster);
    lost_controller(&operator, &cluster);
}

/// A lagging group without consumers.
fn consumer_lag(operator: &Operator) {
    operator.produce("clicks", &lines(600));
    let before = operator.snapshot("billing");
    let run = operator.expect("consumer-lag", &["billing", "--max", "100", "--sample", "200ms"], 5, "unresolved");
    assert!(run.out.contains("found: billing lags by 600 records on clicks; "), "{}", run.out);
    assert!(run.out.contains("\nnext: start consumers of billing, up to 6 more"), "{}", run.out);
    let start = format!("logbus consume clicks --group $GROUP --idle 3s -b {} >/dev/null 2>&1 &", operator.bootstrap);
    let words = ["billing", "--max", "100", "--sample", "200ms", "--start-with", &start];
    operator.expect("consumer-lag", &[&words[..], &["--dry-run"]].concat(), 5, "preview");
    assert_eq!(operator.snapshot("billing"), before, "a dry run changes nothing");
    operator.expect("consumer-lag", &words, 0, "fixed");
    let behind: i64 = operator.offsets("billing").values().map(|[committed, _, end]| end - committed).sum();
    assert!(behind <= 100, "{behind} records are left");
    // The consumer leaves the group when it is idle.
    operator.logbus("wait --until group-empty billing");
}

/// Offsets below the log start offset, and then a rewind of a group that has a member.
fn offset_reset(operator: &Operator) {
    operator.logbus("groups reset-offsets billing --topic clicks --to-earliest --create --execute");
    operator.logbus("topics trim clicks --offset 100 --yes");
    let lost = operator.offsets("billing");
    assert!(lost.values().all(|[committed, start, _]| (*committed, *start) == (0, 100)), "{lost:?}");
    operator.expect("offset-reset", &["billing", "--dry-run"], 5, "preview");
    assert_eq!(operator.offsets("billing"), lost);
    let fixed = operator.expect("offset-reset", &["billing"], 0, "fixed");
    assert!(operator.offsets("billing").values().all(|[committed, start, _]| committed == start), "{}", fixed.out);

    let undo = fixed.out.lines().find_map(|line| line.strip_prefix("undo: logbus ")).expect("an undo command");
    operator.logbus(undo);
    assert_eq!(operator.offsets("billing"), lost, "{undo}");

    let mut member = logbus(["consume", "clicks", "--group", "billing", "-b", &operator.bootstrap]);
    let mut member = member.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    operator.logbus("wait --until group-stable billing");
    let blocked = operator.expect("offset-reset", &["billing", "--to-earliest"], 5, "unresolved");
    assert!(blocked.out.contains("next: stop its consumers"), "{}", blocked.out);
    let stop = format!("kill -INT {}", member.id());
    operator.expect("offset-reset", &["billing", "--to-earliest", "--stop-with", &stop], 0, "fixed");
    member.wait().unwrap();
    assert!(operator.offsets("billing").values().all(|[committed, start, _]| committed == start));
    operator.logbus("groups reset-offsets billing --topic clicks --to-latest --execute");
}

/// A topic on two of three brokers with a single leader, and then a hot key.
fn skewed_partitions(operator: &Operator) {
    operator.logbus("topics create hot --assignment 1:2,1:2,1:2,1:2,1:2,1:2");
    operator.produce("hot", &lines(600));
    let run = operator.expect("skewed-partitions", &["--dry-run"], 5, "preview");
    assert!(run.out.contains("found: the brokers are unbalanced: "), "{}", run.out);
    operator.expect("skewed-partitions", &[], 0, "fixed");
    let even = |values: Vec<i64>| values.iter().max().unwrap() - values.iter().min().unwrap() <= 1;
    let shares = broker_load(operator);
    assert!(even(shares.values().map(|share| share.0).collect()), "replicas: {shares:?}");
    assert!(even(shares.values().map(|share| share.1).collect()), "leaderships: {shares:?}");
    assert_eq!(operator.committed_records("hot"), 600);
    assert_eq!(operator.json("brokers throttle")["brokers"], serde_json::json!({}), "the throttle is removed");

    operator.logbus("topics create keyed -p 3 -r 3");
    operator.produce("keyed", &"one:v\n".repeat(900));
    operator.produce("keyed", &lines(90));
    operator.logbus("wait --until in-sync");
    let before = operator.snapshot("billing");
    // A real run would move other leaders away from the hot partition's broker.
    let run = operator.run("skewed-partitions", &["--topic", "keyed", "--dry-run"]);
    assert!(run.code == 5 && run.out.contains("% of the sampled records have the key one"), "{}", run.out);
    assert_eq!(operator.snapshot("billing"), before);
    operator.logbus("topics delete hot keyed --yes");
}

/// A dead broker and a forgotten throttle.
fn under_replicated_partitions(operator: &Operator, cluster: &LocalCluster) {
    cluster.run_ok("kill 3");
    let is_out = || operator.json("isr").as_array().unwrap().iter().any(|out| out["why"] == "fenced");
    assert!(wait_until(is_out), "broker 3 is down but still in the ISR");
    operator.logbus("brokers throttle --rate 1");
    operator.produce("clicks", &lines(600));
    let run = operator.expect("under-replicated-partitions", &["--dry-run"], 5, "preview");
    assert!(run.out.contains("next: start broker 3 "), "{}", run.out);
    assert_ne!(operator.json("brokers throttle")["brokers"], serde_json::json!({}), "a dry run changes nothing");
    let start = format!("logbus cluster start $ID --timeout 3m --dir {}", cluster.directory().display());
    operator.expect("under-replicated-partitions", &["--start-with", &start], 0, "fixed");
    assert_eq!(operator.json("isr"), serde_json::json!([]));
    assert_eq!(operator.json("brokers throttle")["brokers"], serde_json::json!({}));
    for topic in operator.json("topics describe").as_array().unwrap() {
        for partition in topic["partitions"].as_array().unwrap() {
            assert_eq!(partition["leader"], partition["replicas"][0], "{}: {partition}", topic["name"]);
        }
    }
    assert_eq!(cluster.states(), ["ok"; 3]);
}

/// A broker that has the only replica of a partition, and then a hung broker.
fn broker_restart(operator: &Operator, cluster: &LocalCluster) {
    let pid = |id: usize| cluster.status()[id - 1]["pid"].clone();
    let directory = cluster.directory().display().to_string();
    let restart =
        format!("logbus cluster kill $ID --dir {directory}; logbus cluster start $ID --timeout 3m --dir {directory}");
    operator.logbus("topics create lone --assignment 1");
    let (first, second) = (pid(1), pid(2));
    let needed =
        operator.expect("broker-restart", &["1", "--restart-with", &restart, "--step-timeout", "1s"], 5, "unresolved");
    assert!(needed.out.contains("lone-0"), "{}", needed.out);
    assert_eq!(pid(1), first, "it was not restarted");
    operator.logbus("topics delete lone --yes");

    cluster.run_ok("pause 2");
    let hangs = || operator.run("broker-restart", &["2"]).out.contains("found: broker 2 is fenced");
    assert!(wait_until(hangs), "the hung broker 2 is not reported");
    operator.expect("broker-restart", &["2", "--restart-with", &restart], 0, "fixed");
    assert_ne!(pid(2), second);
    assert_eq!(operator.json("isr"), serde_json::json!([]));
    assert_eq!(cluster.states(), ["ok"; 3]);
}

/// The loss of two of three controllers, including the active one.
fn lost_controller(operator: &Operator, cluster: &LocalCluster) {
    let active = cluster.controller();
    let other = active % 3 + 1;
    let properties = std::fs::read_to_string(cluster.node(1).join("server.properties")).unwrap();
    let voters = properties.lines().find_map(|line| line.strip_prefix("controller.quorum.voters=")).expect("voters");
    cluster.run_ok(&format!("kill {active} {other}"));
    let lost = operator.expect("lost-controller", &["--controllers", voters], 5, "unresolved");
    assert!(lost.out.contains(&format!("found: controller {active} does not respond")), "{}", lost.out);
    assert!(lost.out.contains(&format!("found: controller {other} does not respond")), "{}", lost.out);
    let start = format!("logbus cluster start $ID --timeout 3m --dir {}", cluster.directory().display());
    operator.expect("lost-controller", &["--controllers", voters, "--start-with", &start], 0, "fixed");
    operator.logbus("topics create after -r 3");
    operator.logbus("wait --until in-sync");
    assert_eq!(cluster.states(), ["ok"; 3]);
}

#[test]
#[ignore = "slow: make test-full"]
fn full_disk_is_resolved_by_growing_moving_and_trimming() {
    let test = "the disk-full runbook";
    let Some((small, large)) = TinyDisk::mount(test, 8).zip(TinyDisk::mount(test, 64)) else { return };
    let log_dirs = format!("log.dirs={},{}", large.path().display(), small.path().display());
    let settings = [
        log_dirs.as_str(),
        "log.retention.check.interval.ms=200",
        "log.segment.bytes=1048576",
        "log.segment.delete.delay.ms=200",
    ];
    let cluster = LocalCluster::start(1, &settings);
    let operator = Operator::new(cluster.bootstrap());
    operator.logbus("topics create spread -p 4 -r 1");
    let client = TestClient::connect(cluster.bootstrap());
    let value = vec![b'x'; 300_000];
    // A partition has no directory before its first record.
    let mut written = [1; 4];
    for partition in 0..4 {
        assert_eq!(code(&client.produce("spread", partition, batch_of(&value, TimestampMs::now()))), ErrorCode::None);
    }
    operator.expect("disk-full", &["--move"], 0, "healthy");
    let on_small: Vec<i32> = (0..4).filter(|p| small.path().join(format!("spread-{p}")).is_dir()).collect();
    assert_eq!(on_small.len(), 2, "partitions are spread over the directories");
    for turn in 0.. {
        let partition = on_small[turn % 2];
        match code(&client.produce("spread", partition, batch_of(&value, TimestampMs::now()))) {
            ErrorCode::None => written[usize::try_from(partition).unwrap()] += 1,
            ErrorCode::KafkaStorageError => break,
            other => panic!("{other:?}"),
        }
        assert!(turn < 60, "the disk did not fill up");
    }

    let health = command_result(logbus(["health", "-b", cluster.bootstrap()]).output().unwrap());
    assert!(health.code == 5 && health.err.contains("disk"), "{}", health.err);
    let run = operator.expect("disk-full", &[], 5, "unresolved");
    assert!(run.out.contains(&format!("found: {} of broker 1 is ", small.path().display())), "{}", run.out);
    assert!(!run.out.contains("restart"), "no restart is needed: {}", run.out);
    // Growing the disk this much is not enough, so replicas must also move. That makes the trim unnecessary.
    let grow = "mount -o remount,size=9m \"$DIR\"";
    operator.expect("disk-full", &["--grow-with", grow, "--move", "--trim", "spread", "--keep", "0s"], 0, "fixed");
    for dir in operator.json("brokers log-dirs").as_array().unwrap() {
        let free = dir["usable_bytes"].as_f64().unwrap() / dir["total_bytes"].as_f64().unwrap();
        assert!(dir["error"] == "NONE" && free >= 0.15, "{dir}");
    }
    assert!(on_small.iter().any(|p| large.path().join(format!("spread-{p}")).is_dir()), "nothing was moved");
    let client = TestClient::connect(cluster.bootstrap());
    for (partition, count) in (0..).zip(written) {
        assert_eq!(client.read("spread", partition, count).len(), count, "records of spread-{partition}");
        assert_eq!(code(&client.produce("spread", partition, batch_of(b"more", TimestampMs::now()))), ErrorCode::None);
    }

    // Old records are deleted only if `--trim` is given.
    let fullest = |operator: &Operator| {
        let dirs = operator.json("brokers log-dirs");
        let used = |d: &Value| 100.0 - d["usable_bytes"].as_f64().unwrap() * 100.0 / d["total_bytes"].as_f64().unwrap();
        dirs.as_array().unwrap().iter().map(used).fold(0.0, f64::max)
    };
    let limit = format!("{:.0}", fullest(&operator) - 10.0);
    operator.expect("disk-full", &["--limit", &limit], 5, "unresolved");
    operator.expect("disk-full", &["--limit", &limit, "--trim", "spread", "--keep", "0s"], 0, "fixed");
    assert!(fullest(&operator) <= limit.parse::<f64>().unwrap());
}

/// Produces one transactional batch without contacting the coordinator.
fn write_in_transaction(client: &TestClient, topic: &str, id: &str, producer: (i64, i16)) -> ErrorCode {
    let options = BuilderOptions {
        producer_id: ProducerId(producer.0),
        producer_epoch: ProducerEpoch(producer.1),
        base_sequence: Sequence(0),
        transactional: true,
        ..BuilderOptions::default()
    };
    let mut batch = BatchBuilder::new(options);
    batch.append(&RecordToWrite { timestamp: TimestampMs::now(), value: Some(b"open"), ..RecordToWrite::default() });
    let data = PartitionProduceData { index: 0, records: Some(batch.build().unwrap().into()) };
    let topic_data =
        vec![TopicProduceData { name: topic.to_owned(), partition_data: vec![data], ..TopicProduceData::default() }];
    let request = ProduceRequest { transactional_id: Some(id.to_owned()), acks: -1, timeout_ms: 30_000, topic_data };
    // From version 12 on the broker adds the partition to the transaction.
    code(&client.send_version(&request, 11).responses[0].partition_responses[0])
}

/// Starts a transaction with the coordinator, writes to it, and abandons it.
fn begin_and_abandon(client: &TestClient, topic: &str, id: &str) {
    let init = InitProducerIdRequest {
        transactional_id: Some(id.to_owned()),
        transaction_timeout_ms: 900_000,
        ..InitProducerIdRequest::default()
    };
    let mut producer = (-1, -1);
    let find = FindCoordinatorRequest { key: id.to_owned(), key_type: 1, ..FindCoordinatorRequest::default() };
    let begun = wait_until(|| {
        // The first FindCoordinator request creates the transaction state topic.
        client.send_version(&find, 3);
        let response = client.send_version(&init, 4);
        producer = (response.producer_id, response.producer_epoch);
        response.error_code == 0
    });
    assert!(begun, "the coordinator returned no producer ID");
    let add = AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: id.to_owned(),
        v3_and_below_producer_id: producer.0,
        v3_and_below_producer_epoch: producer.1,
        v3_and_below_topics: vec![AddPartitionsToTxnTopic { name: topic.to_owned(), partitions: vec![0] }],
        ..AddPartitionsToTxnRequest::default()
    };
    let added = wait_until(|| {
        let response = client.send_version(&add, 3);
        response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code == 0
    });
    assert!(added, "the coordinator did not add the partition");
    assert_eq!(write_in_transaction(client, topic, id, producer), ErrorCode::None);
}

#[test]
#[ignore = "slow: make test-full"]
fn healthy_apache_kafka_is_left_unchanged_and_open_transactions_are_aborted() {
    let settings = ["transaction.partition.verification.enable=false", "transaction.state.log.num.partitions=1"];
    let directory = tempfile::tempdir().unwrap();
    let Some(kafka) = ApacheKafka::start_in("runbooks on Apache Kafka", directory, &settings) else { return };
    let operator = Operator::new(&kafka.bootstrap());
    operator.logbus("topics create payments");
    operator.logbus("topics create orders");
    operator.produce("payments", &lines(10));
    operator.logbus("groups reset-offsets billing --topic payments --to-latest --create --execute");
    operator.expect("broker-restart", &["1"], 5, "unresolved");
    operator.assert_no_changes_except("billing", "payments", &["broker-restart"]);

    // One transaction that no coordinator knows, and one that is ongoing.
    let client = TestClient::connect(&kafka.bootstrap());
    assert_eq!(write_in_transaction(&client, "payments", "nobody", (4_242, 0)), ErrorCode::None);
    begin_and_abandon(&client, "orders", "shop");
    operator.produce("payments", &lines(5));
    operator.produce("orders", &lines(5));
    let seen = || (operator.committed_records("payments"), operator.committed_records("orders"));
    assert_eq!(seen(), (10, 0), "read_committed consumers are blocked");
    std::thread::sleep(std::time::Duration::from_millis(1_100));

    let before = operator.snapshot("billing");
    let run = operator.expect("hanging-transaction", &["--older-than", "1s", "--dry-run"], 5, "preview");
    assert!(run.out.contains("would: abort the transaction at offset 10 of payments-0"), "{}", run.out);
    assert_eq!((seen(), operator.snapshot("billing")), ((10, 0), before), "a dry run changes nothing");
    let run = operator.expect("hanging-transaction", &["--older-than", "1s"], 4, "unresolved");
    assert!(run.out.contains("next: shop ends at its transaction.timeout.ms"), "{}", run.out);
    assert_eq!(seen(), (15, 0), "the hanging transaction is aborted");
    operator.expect("hanging-transaction", &["--older-than", "1s", "--open"], 0, "fixed");
    assert_eq!(seen(), (15, 5), "the open transaction is aborted");
    operator.expect("hanging-transaction", &["--older-than", "1s", "--open"], 0, "healthy");
}

#[test]
fn every_runbook_has_a_page_with_the_same_sections() {
    let listed = Operator::new("").program("logbus", &["runbook", "-o", "name"]);
    assert_eq!((listed.code, listed.out.lines().count()), (0, 10), "{}", listed.err);

    let folder = repository().join("docs/runbooks");
    let index = std::fs::read_to_string(folder.join("README.md")).unwrap();
    for name in listed.out.lines() {
        assert!(index.contains(&format!("]({name}.md)")), "{name}");

        let text = std::fs::read_to_string(folder.join(format!("{name}.md"))).unwrap();
        let parts = ["## Symptom", "## Check", "## Decide", "## Run", "## Verify", "## Undo"];
        let at: Vec<Option<usize>> = parts.iter().map(|part| text.find(part)).collect();
        assert!(at.iter().all(Option::is_some) && at.is_sorted(), "{name} has missing or misordered sections: {at:?}");
    }
}
