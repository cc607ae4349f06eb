//! The sizes and the uploads of tiered topics, in every frontend.

use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::{Broker, logbus, run_with_stdin, signal_term, wait_for_exit, wait_until};
use crate::support::tiered_broker::TieredBroker;

fn row<'a>(rows: &'a Value, field: &str, name: &str) -> &'a Value {
    rows.as_array().into_iter().flatten().find(|row| row[field] == name).unwrap_or(&Value::Null)
}

fn metric(daemon: &AdminDaemon, name: &str, label: &str) -> Option<f64> {
    let page = daemon.get("/metrics").body;
    page.lines()
        .find(|line| line.starts_with(&format!("{name}{{")) && line.contains(label))?
        .rsplit(' ')
        .next()?
        .parse()
        .ok()
}

#[test]
fn every_frontend_shows_the_same_exact_sizes() {
    let tiered = TieredBroker::start();
    tiered.create("t");
    let record = tiered.produce("t", 45) / 45;
    // Records 0 to 39 are uploaded, and records 30 to 44 stay on disk.
    let sizes = json!({"local_bytes": 15 * record, "remote_bytes": 40 * record, "total_bytes": 45 * record, "is_estimate": false});
    tiered.wait_for("t", "/tiers", sizes.clone());
    tiered.wait_for("t", "/uploads/state", "ok");
    let listed = tiered.json("topics list");
    assert_eq!(listed[0]["remote"], json!({"records": 30, "estimated_bytes": 30 * record, "is_exact": true}));
    assert!(tiered.run("topics delete t").out.contains("45 records, 4.3 MiB including remote storage"));

    let daemon = AdminDaemon::start(&["-b", &tiered.broker.bootstrap(), "--name", "main"]);
    assert_eq!(row(&tiered.json("top --once")["topics"], "topic_name", "t")["tiers"], sizes);
    assert!(wait_until(|| daemon.get("/api/clusters/main/topics/t").json()["topic"]["tiers"] == sizes));
    assert_eq!(row(&daemon.get("/v3/clusters/main/picture").json()["topics"], "topic_name", "t")["tiers"], sizes);
    let names =
        ["size_bytes", "remote_size_bytes", "total_size_bytes", "remote_size_estimated", "upload_delay_seconds"];
    assert_eq!(
        names.map(|name| metric(&daemon, &format!("logbus_topic_{name}"), "topic=\"t\"")),
        [15 * record, 40 * record, 45 * record, 0, 0].map(|value| Some(value as f64))
    );
}

#[test]
fn failing_uploads_are_one_finding_in_every_frontend() {
    let tiered = TieredBroker::start();
    ["first", "second", "idle"].into_iter().for_each(|topic| tiered.create(topic));
    tiered.produce("first", 15);
    tiered.wait_for("first", "/tiers/remote_bytes", tiered.produce("idle", 10));
    let health = || row(&tiered.json("health --sample 0s"), "check", "delayed uploads").clone();
    assert_eq!(health()["level"], "ok");

    let repair = tiered.break_bucket();
    let mut waiting = tiered.produce("first", 10) * 15 / 10;
    tiered.wait_for("first", "/uploads/cause", "failing");
    waiting += tiered.produce("second", 12);
    tiered.wait_for("second", "/uploads/cause", "failing");
    let daemon = AdminDaemon::start(&["-b", &tiered.broker.bootstrap(), "--name", "main"]);
    let check = health();
    assert_eq!((&check["level"], check["findings"].as_array().unwrap().len()), (&json!("fail"), 1));
    let summary = |findings: &Value| {
        let evidence = &row(findings, "id", "uploads-failing")["evidence"];
        json!(["topic", "offset", "partitions", "waiting_bytes"].map(|field| &evidence[field]))
    };
    let expected = json!(["first", 10, 2, waiting]);
    assert_eq!(summary(&check["findings"]), expected);
    assert_eq!(summary(&tiered.json("top --once")["findings"]), expected);
    assert!(wait_until(|| summary(&daemon.get("/v3/clusters/main/picture").json()["findings"]) == expected));
    assert!(daemon.get("/api/clusters/main/status").body.contains("uploads-failing"));
    assert_eq!(metric(&daemon, "logbus_finding", "uploads-failing"), Some(1.0));

    assert!(Command::new("sh").args(["-c", &repair]).status().unwrap().success());
    assert!(wait_until(|| health()["level"] == "ok"));
}

#[test]
#[ignore = "slow: make test-full"]
fn a_recording_keeps_the_tiers_and_their_finding() {
    let tiered = TieredBroker::start();
    tiered.create("t");
    let recording = tempfile::NamedTempFile::new().unwrap().path().to_owned();
    let mut top = logbus(["top", "-b", &tiered.broker.bootstrap(), "--record"]);
    let mut top = top.arg(&recording).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let replay = || run_with_stdin(logbus(["top", "--once", "-o", "json", "--replay"]).arg(&recording), "").out;
    let has_sizes = wait_until(|| replay().contains("remote_bytes"));
    tiered.break_bucket();
    tiered.produce("t", 15);
    let has_finding = wait_until(|| replay().contains("uploads-failing"));
    signal_term(top.id());
    wait_for_exit(&mut top);
    std::fs::remove_file(&recording).unwrap();
    assert!(has_sizes && has_finding);
}

#[test]
fn a_cluster_without_tiered_storage_has_no_check_of_uploads() {
    let broker = Broker::start();
    let run = |words: &str| run_with_stdin(logbus(words.split(' ')).args(["-b", &broker.bootstrap()]), "").out;
    run("topics create t");
    let (health, described) = (run("health --sample 0s -o wide"), run("topics describe t -o json"));
    assert!(health.contains("offline partitions") && !health.contains("uploads"), "{health}");
    assert!(described.contains("extents") && !described.contains("\"tiers\""), "{described}");
}
