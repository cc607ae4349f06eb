//! Kafka Connect on logbus: two workers copy a file through a topic into another file, each line exactly once.

use std::collections::HashSet;
use std::fs::{File, OpenOptions};
use std::io::Write as _;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use serde_json::{Value, json};

use crate::support::apache_kafka::{class_path, java, with_classes_of};
use crate::support::harness::{Broker, KillOnDrop, free_port, logbus, run_with_stdin, wait_until};
use crate::support::http;

/// A Connect worker. Dropping it kills the process.
struct Worker {
    _process: KillOnDrop,
    rest: String,
    log: PathBuf,
}

impl Worker {
    fn start(libs: &str, broker: &Broker, directory: &Path) -> Worker {
        let rest = format!("127.0.0.1:{}", free_port());
        let settings = directory.join(format!("{rest}.properties"));
        let topics = ["config", "offset", "status"]
            .map(|kind| format!("{kind}.storage.topic=connect-{kind}\n{kind}.storage.replication.factor=1\n"));
        let text = format!(
            "bootstrap.servers={}\ngroup.id=connect\nlisteners=http://{rest}\n{}\
             key.converter=org.apache.kafka.connect.storage.StringConverter\n\
             value.converter=org.apache.kafka.connect.storage.StringConverter\n\
             exactly.once.source.support=enabled\nscheduled.rebalance.max.delay.ms=0\nsession.timeout.ms=20000\n\
             heartbeat.interval.ms=1000\noffset.flush.interval.ms=500\nplugin.discovery=service_load\n",
            broker.bootstrap(),
            topics.concat(),
        );
        std::fs::write(&settings, text).unwrap();
        let log = directory.join(format!("{rest}.log"));
        let log_file = File::create(&log).unwrap();
        let mut command = java(libs);
        command.arg("org.apache.kafka.connect.cli.ConnectDistributed").arg(settings);
        let command = command.stdin(Stdio::null()).stdout(log_file.try_clone().unwrap()).stderr(log_file);
        Worker { _process: KillOnDrop(command.spawn().expect("java runs")), rest, log }
    }

    fn request(&self, method: &str, path: &str, body: &Value) -> Option<Value> {
        let host = format!("Host: {}\r\n", self.rest);
        let response = http::send_to(&self.rest, method, path, &body.to_string(), &host).ok()?;
        (response.status < 300).then(|| response.json())
    }

    /// Creates or updates a file connector.
    fn put_connector(&self, name: &str, class: &str, file: &Path, more: Value) {
        let mut settings = json!({
            "connector.class": format!("org.apache.kafka.connect.file.FileStream{class}Connector"),
            "file": file,
            "tasks.max": "1",
        });
        settings.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        let accepted = wait_until(|| self.request("PUT", &format!("/connectors/{name}/config"), &settings).is_some());
        assert!(accepted, "connector {name} was not accepted:\n{}", self.read_log());
    }

    /// Waits until a connector's task is running and returns its worker ID.
    fn task_worker(&self, name: &str) -> String {
        let mut found = None;
        wait_until(|| {
            let status = self.request("GET", &format!("/connectors/{name}/status"), &Value::Null);
            let task = status.map(|status| status["tasks"][0].clone()).filter(|task| task["state"] == "RUNNING");
            found = task.and_then(|task| Some(task["worker_id"].as_str()?.to_owned()));
            found.is_some()
        });
        found.unwrap_or_else(|| panic!("no worker runs {name}:\n{}", self.read_log()))
    }

    fn read_log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }
}

fn write(file: &Path, lines: Range<usize>) {
    let text: String = lines.map(|n| format!("line {n}\n")).collect();
    OpenOptions::new().create(true).append(true).open(file).unwrap().write_all(text.as_bytes()).unwrap();
}

fn expected(lines: Range<usize>) -> Vec<String> {
    lines.map(|n| format!("line {n}")).collect()
}

fn read(broker: &Broker, topic: &str) -> Vec<String> {
    let command_line = format!("consume {topic} --from-beginning --until end -q -X isolation.level=read_committed");
    let mut command = logbus(command_line.split_whitespace());
    run_with_stdin(command.args(["-b", &broker.bootstrap()]), "").out.lines().map(str::to_owned).collect()
}

#[test]
#[ignore = "slow: make test-full"]
fn connect_copies_each_line_once_when_the_source_worker_is_killed() {
    let Some(libs) = class_path("Kafka Connect") else { return };
    let broker = Broker::with(&["group.initial.rebalance.delay.ms=0"]);
    let directory = tempfile::tempdir().unwrap();
    // The file connectors are from an older release and need a class that this Kafka version lacks.
    let libs = with_classes_of(&libs, "tests/harness/clients/java/AppInfoParser.java");
    let (from, to) = (directory.path().join("from"), directory.path().join("to"));
    let one = Worker::start(&libs, &broker, directory.path());
    let two = Worker::start(&libs, &broker, directory.path());
    write(&from, 0..5_000);
    one.put_connector("reads", "Source", &from, json!({ "topic": "lines", "exactly.once.support": "required" }));
    assert!(wait_until(|| !read(&broker, "lines").is_empty()), "{}", one.read_log());

    let (killed, left) = if one.task_worker("reads") == one.rest { (one, two) } else { (two, one) };
    write(&from, 5_000..10_000);
    drop(killed);
    write(&from, 10_000..15_000);
    assert!(wait_until(|| read(&broker, "lines").len() >= 15_000), "{}", left.read_log());
    assert_eq!(read(&broker, "lines"), expected(0..15_000));

    // A third worker triggers a rebalance of the tasks.
    left.put_connector("writes", "Sink", &to, json!({ "topics": "lines" }));
    left.task_worker("writes");
    let third = Worker::start(&libs, &broker, directory.path());
    write(&from, 15_000..20_000);
    // Deduplicate, because a sink rewrites the records that it had not committed.
    let written = || {
        let (text, mut seen) = (std::fs::read_to_string(&to).unwrap_or_default(), HashSet::new());
        text.lines().filter(|line| seen.insert(*line)).map(str::to_owned).collect::<Vec<_>>()
    };
    assert!(wait_until(|| written().len() >= 20_000), "{}{}", left.read_log(), third.read_log());
    assert_eq!(written(), expected(0..20_000));
    let internal = ["connect-config", "connect-offset", "connect-status"];
    for topic in internal {
        let command_line = format!("configs describe --topic {topic} -o json -b {}", broker.bootstrap());
        let described = run_with_stdin(&mut logbus(command_line.split_whitespace()), "").out;
        assert!(described.contains("compact"), "{topic}: {described}");
    }
}

#[test]
#[ignore = "slow: make test-full"]
fn logbus_connect_finds_and_repairs_a_failed_sink_on_a_real_worker() {
    let Some(libs) = class_path("Kafka Connect") else { return };
    let broker = Broker::with(&["group.initial.rebalance.delay.ms=0"]);
    let directory = tempfile::tempdir().unwrap();
    let libs = with_classes_of(&libs, "tests/harness/clients/java/AppInfoParser.java");
    let worker = Worker::start(&libs, &broker, directory.path());
    let try_run = |line: &str, input: &str| {
        let mut command = logbus(line.split(' '));
        command.env("LOGBUS_BOOTSTRAP_SERVER", broker.bootstrap());
        run_with_stdin(command.env("LOGBUS_CONNECT_URL", format!("http://{}", worker.rest)), input)
    };
    let run = |line: &str, code: i32, expected: &str| {
        let ran = try_run(line, "");
        let text = ran.out + &ran.err;
        println!("$ logbus {line}\n{text}");
        assert!(ran.code == code && text.contains(expected) && !text.contains("s3cret\n"), "exit code {}", ran.code);
        text
    };
    let wait_for = |line: &str, expected: &str| {
        assert!(wait_until(|| try_run(line, "").out.contains(expected)), "{line}\n{}", worker.read_log());
        run(line, 0, expected);
    };
    run("topics create lines -p 1", 0, "");
    assert_eq!(try_run("produce lines", "a\nb\nc\n").code, 0);
    wait_for("connect list", "no connectors");
    run("connect plugins", 0, "FileStreamSinkConnector");
    run("connect plugins FileStreamSinkConnector", 0, "file");
    run("connect validate --set connector.class=Nope", 1, "plugin Nope is not installed");
    let create = "connect create out+1;a --set connector.class=FileStreamSinkConnector --set topics=lines";
    run(&format!("{create} --set tasks.max=many"), 1, "tasks.max: ");
    run(&format!("{create} --set file=/nowhere/s3cret --set db.password=s3cret"), 0, "created");

    let failure = "task 0 of connector out+1;a failed: NoSuchFileException: /nowhere/(hidden)";
    wait_for("connect list", failure);
    assert!(!run("health --sample 0 --disk 100", 5, "NoSuchFileException").contains("/nowhere"));
    println!("{}", try_run("top --once", "").out);
    run("connect restart out+1;a --failed", 0, "restarting");
    let file = directory.path().join("out");
    let updated = try_run(&format!("connect update out+1;a --set file={} --yes", file.display()), "");
    assert_eq!(updated.code, 0, "{}", updated.err);
    wait_for("connect offsets out+1;a", "lines-0         3");
    run("connect describe out+1;a", 0, "db.password=(hidden)");
    let stored = worker.request("GET", "/connectors/out%2B1%3Ba/config", &Value::Null).unwrap();
    assert_eq!(stored["db.password"], "s3cret");
    run("groups describe connect", 0, "workers of a Kafka Connect cluster");
    run("groups describe connect-out+1;a", 0, "This group belongs to the Kafka Connect sink out+1;a");
    run("connect restart out+1;a --task 0", 0, "restarting");
    run("connect pause out+1;a", 0, "paused");
    run("connect stop out+1;a", 0, "stopped");
    let undo = directory.path().join("undo.json").display().to_string();
    run(&format!("connect offsets out+1;a --reset --execute --backup {undo}"), 0, "to undo");
    run("connect offsets out+1;a", 0, "no offsets");
    run(&format!("connect offsets out+1;a --alter {undo} --execute"), 0, "changed");
    run("connect offsets out+1;a --set lines:0=2 --execute", 0, "repeats 1");
    run("connect resume out+1;a", 0, "resumed");
    assert!(wait_until(|| std::fs::read_to_string(&file).unwrap() == "a\nb\nc\nc\n"), "{}", worker.read_log());
    run("connect delete out+1;a --yes", 0, "deleted");
}
