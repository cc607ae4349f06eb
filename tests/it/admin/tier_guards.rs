//! The tools do not lose the records of tiered topics unnoticed, and report those whose metadata is lost.

use serde_json::{Value, json};

use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::{Broker, CommandResult, logbus, run_with_stdin, wait_until};
use crate::support::tiered_broker::TieredBroker;

const METADATA: &str = "__remote_log_metadata";

/// Starts a broker whose topic `t` has offsets 0 to 29 only in the bucket.
fn filled() -> TieredBroker {
    let tiered = TieredBroker::start();
    tiered.create("t");
    let record = tiered.produce("t", 45) / 45;
    let sizes = json!({"local_bytes": 15 * record, "remote_bytes": 40 * record, "total_bytes": 45 * record, "is_estimate": false});
    tiered.wait_for("t", "/tiers", sizes);
    tiered
}

fn text(done: &CommandResult) -> String {
    format!("{}{}", done.out, done.err)
}

fn kafka_tool(tiered: &TieredBroker, words: &str) {
    let done = run_with_stdin(logbus(words.split(' ')).args(["--bootstrap-server", &tiered.broker.bootstrap()]), "");
    assert_eq!(done.code, 0, "{words}: {}", done.err);
}

fn finding(findings: &Value) -> Value {
    let mut all = findings.as_array().into_iter().flatten();
    all.find(|finding| finding["id"] == "remote-metadata-missing").cloned().unwrap_or_default()
}

fn health_finding(tiered: &TieredBroker) -> Value {
    let checks = tiered.json("health --sample 0s");
    let mut found = checks.as_array().unwrap().iter().map(|check| finding(&check["findings"]));
    found.find(|finding| !finding.is_null()).unwrap_or_default()
}

/// Restarts the broker without its snapshot of the metadata topic.
fn restart_without_snapshot(tiered: &mut TieredBroker) {
    tiered.broker.kill();
    std::fs::remove_file(tiered.broker.data().join("logbus-remote-log-metadata")).unwrap();
    tiered.broker.restart();
}

#[test]
fn removing_the_override_that_tiers_a_topic_warns_like_setting_it_to_false() {
    const WARNING: &str = "t: 30 of 45 records (only in remote storage)";
    let tiered = filled();
    assert_eq!(tiered.run("configs set --topic t remote.log.delete.on.disable=true").code, 0);
    let directory = tempfile::tempdir().unwrap();
    let (manifest, profile) = (directory.path().join("m.yaml"), directory.path().join("p.properties"));
    std::fs::write(&manifest, "topics: {t: {configs: {remote.log.delete.on.disable: true}}}").unwrap();
    std::fs::write(&profile, "logbus.protect=t\n").unwrap();
    let unset = "configs unset --topic t remote.storage.enable";
    for words in [
        "configs set --topic t remote.storage.enable=false --dry-run".to_owned(),
        format!("{unset} --dry-run"),
        format!("plan -f {} --prune", manifest.display()),
        format!("apply -f {} --prune", manifest.display()),
    ] {
        let shown = text(&tiered.run(&words));
        assert!(shown.contains(WARNING), "{words}: {shown}");
    }
    let guarded = tiered.run(&format!("{unset} --command-config {}", profile.display()));
    assert!(guarded.code != 0 && guarded.err.contains("can cause data loss"), "{}", guarded.err);
    assert!(text(&tiered.run(&format!("{unset} --execute"))).contains(WARNING));
    assert!(!text(&tiered.run(&format!("{unset} --dry-run"))).contains("permanently"), "it is no longer tiered");
}

#[test]
fn the_disk_full_runbook_advises_local_retention_instead_of_trimming_a_tiered_topic() {
    let tiered = filled();
    for options in ["", " --trim t --keep 0s --execute"] {
        let ran = tiered.run(&format!("runbook disk-full --limit 0{options}"));
        assert_eq!(ran.code, 5, "{}", text(&ran));
        assert!(ran.out.contains("local.retention.bytes=") && !ran.out.contains(METADATA), "{}", ran.out);
    }
    assert_eq!(tiered.client.read("t", 0, 45).len(), 45);
}

#[test]
fn the_metadata_topic_is_protected_while_a_topic_is_tiered() {
    let tiered = filled();
    // Kafka creates the topic without this config.
    let mut unset = logbus(["kafka-configs", "--alter", "--topic", METADATA, "--delete-config", "retention.bytes"]);
    assert!(unset.args(["--bootstrap-server", &tiered.broker.bootstrap()]).output().unwrap().status.success());
    let manifest = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&manifest, "configs: {all_brokers: {log.retention.bytes: 2000000}}").unwrap();
    let changes = [
        format!("topics trim {METADATA} --all"),
        format!("topics trim {METADATA} --all --yes"),
        format!("topics alter {METADATA} --partitions 99"),
        format!("configs set --topic {METADATA} retention.ms=86400000 --yes"),
        format!("configs set --topic {METADATA} cleanup.policy=compact --dry-run"),
        format!("configs unset --topic {METADATA} retention.ms"),
        format!("runbook disk-full --limit 0 --trim {METADATA} --keep 0s --execute"),
        format!("apply -f {} --yes", manifest.path().display()),
        "configs set --all-brokers log.retention.bytes=2000000 --yes".to_owned(),
        format!("topics delete {METADATA} --yes"),
    ];
    for words in &changes {
        let refused = tiered.run(words);
        let shown = text(&refused);
        assert!(refused.code != 0 && shown.contains("remote segments of 1 tiered topic"), "{words}: {shown}");
    }
    let daemon = AdminDaemon::start(&["-b", &tiered.broker.bootstrap(), "--name", "main"]);
    let topic = format!("/v3/clusters/main/topics/{METADATA}");
    assert!(wait_until(|| daemon.get(&topic).body.contains("partitions_count")));
    for (method, path, body) in [
        ("DELETE", topic.clone(), ""),
        ("PATCH", topic.clone(), r#"{"partitions_count": 99}"#),
        ("PUT", format!("{topic}/configs/retention.ms"), r#"{"value": "1"}"#),
        ("PUT", "/v3/clusters/main/broker-configs/log.retention.bytes".to_owned(), r#"{"value": "2000000"}"#),
    ] {
        let response = daemon.request(method, &path, body, "");
        assert!(response.body.contains("1 tiered topic"), "{method} {path}: {}", response.body);
    }

    for words in [
        format!("configs set --topic {METADATA} retention.bytes=-1"),
        "configs set --all-brokers log.retention.bytes=2000000 --dry-run".to_owned(),
        "topics delete t --yes".to_owned(),
        format!("topics trim {METADATA} --all --yes"),
    ] {
        let done = tiered.run(&words);
        assert_eq!(done.code, 0, "{words}: {}", done.err);
    }
}

#[test]
fn nothing_is_copied_into_the_metadata_topic() {
    let (tiered, other) = (filled(), Broker::start());
    let copy = |topics: &str| tiered.run(&format!("copy {topics} --to-bootstrap-server {}", other.bootstrap()));
    for topics in [format!("{METADATA} {METADATA}"), format!("t {METADATA} --create-topics")] {
        let refused = copy(&topics);
        assert!(refused.code != 0 && refused.err.contains("cannot copy records into"), "{topics}: {}", refused.err);
    }
    let renamed = copy(&format!("{METADATA} inspected --create-topics"));
    assert_eq!(renamed.code, 0, "{}", renamed.err);
}

#[test]
fn remote_offsets_without_metadata_are_a_failure_in_every_frontend() {
    let mut tiered = filled();
    assert_eq!(tiered.run("topics trim t --offset 10 --yes").code, 0);
    assert_eq!(health_finding(&tiered), Value::Null);
    kafka_tool(&tiered, &format!("kafka-topics --delete --topic {METADATA}"));
    restart_without_snapshot(&mut tiered);
    assert!(wait_until(|| health_finding(&tiered)["level"] == "fail"));
    let evidence =
        json!({"topic": "t", "partition": 0, "first_offset": 10, "last_offset": 29, "trimmed": false, "partitions": 1});
    assert_eq!(health_finding(&tiered)["evidence"], evidence);
    assert_eq!(tiered.run("health --sample 0s").code, 5);
    assert!(tiered.run("topics describe t").out.contains("offsets 10 to 29 of t-0 have no segment"));
    assert_eq!(finding(&tiered.json("top --once")["findings"])["evidence"], evidence);
    let daemon = AdminDaemon::start(&["-b", &tiered.broker.bootstrap(), "--name", "main"]);
    assert!(
        wait_until(|| finding(&daemon.get("/v3/clusters/main/picture").json()["findings"])["evidence"] == evidence)
    );
}

#[test]
fn a_trimmed_metadata_topic_is_a_warning_until_the_leader_fails_to_read() {
    let mut tiered = filled();
    let described = tiered.json(&format!("topics describe {METADATA}"));
    let all = 0..described[0]["extents"].as_array().unwrap().len();
    let partitions: Vec<Value> =
        all.map(|index| json!({"topic": METADATA, "partition": index, "offset": -1})).collect();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, json!({"version": 1, "partitions": partitions}).to_string()).unwrap();
    kafka_tool(&tiered, &format!("kafka-delete-records --offset-json-file {}", file.path().display()));
    let found = health_finding(&tiered);
    assert_eq!((&found["level"], &found["evidence"]["trimmed"]), (&json!("warn"), &json!(true)), "{found}");
    restart_without_snapshot(&mut tiered);
    assert!(wait_until(|| health_finding(&tiered)["level"] == "fail"));
}
