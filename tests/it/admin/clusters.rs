//! Several clusters, and their history.

use std::fs;
use std::net::TcpListener;

use serde_json::{Value, json};

use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::{Broker, logbus, run_with_stdin, wait_until};
use crate::support::http;

fn run(broker: &Broker, line: &str, input: &str) {
    let done = run_with_stdin(logbus(line.split(' ')).args(["-b", &broker.bootstrap()]), input);
    assert_eq!(done.code, 0, "{line}: {}", done.err);
}

fn values(history: &Value, measure: &str) -> Vec<f64> {
    history["series"][measure]["values"].as_array().into_iter().flatten().filter_map(Value::as_f64).collect()
}

#[test]
fn a_cluster_that_hangs_is_never_healthy_and_hides_no_other() {
    let (first, second) = (Broker::start(), Broker::start());
    run(&second, "topics create only-here", "");
    // Connections to this socket succeed, and then nothing is ever read.
    let hung = TcpListener::bind("127.0.0.1:0").unwrap();
    let home = tempfile::tempdir().unwrap();
    let cluster = |name, servers: String| json!({"name": name, "bootstrap_servers": servers});
    let hung = cluster("hung", hung.local_addr().unwrap().to_string());
    let config = json!({"clusters": [hung, cluster("one", first.bootstrap()), cluster("two", second.bootstrap())]});
    fs::write(home.path().join("admin.yaml"), config.to_string()).unwrap();
    let daemon = AdminDaemon::start(&["--config", home.path().join("admin.yaml").to_str().unwrap()]);

    let status = |index: usize| daemon.get("/api/clusters").json()["clusters"][index]["status"].clone();
    assert_ne!(status(0)["level"], "ok");
    assert!(
        wait_until(|| status(0)["level"] == "fail" && status(2)["topics"] == 1),
        "{}",
        daemon.get("/api/clusters").body
    );
    assert!(status(0)["problems"][0]["cause"].as_str().unwrap().starts_with("cluster unreachable"), "{}", status(0));

    let id = status(2)["cluster_id"].as_str().unwrap().to_owned();
    for name_or_id in ["two", &id] {
        assert_eq!(daemon.get(&format!("/v3/clusters/{name_or_id}/topics/only-here")).json()["cluster_id"], id);
    }
    assert!(wait_until(|| daemon.get("/v3/clusters/one/topics/only-here").status == 404));
    assert!(wait_until(|| daemon.get("/v3/clusters").json()["data"].as_array().unwrap().len() == 2));
    let statuses = ["/v3/clusters/hung/topics", "/api/clusters/hung/topics/t", "/api/clusters/other/topics", "/readyz"];
    assert_eq!(statuses.map(|path| daemon.get(path).status), [503, 503, 404, 200]);
}

#[test]
fn history_is_recorded_without_a_browser_and_kept_across_restarts() {
    let (broker, data) = (Broker::start(), tempfile::tempdir().unwrap());
    run(&broker, "produce t --create", "a\nb\nc\n");
    run(&broker, "groups reset-offsets g --topic t --to-earliest --create --execute", "");
    let args = ["-b", &broker.bootstrap(), "--name", "main", "--data-dir", data.path().to_str().unwrap()];
    let mut daemon = AdminDaemon::start(&args);
    // Unlike the other views, this one does not start any polls.
    let lag =
        |daemon: &AdminDaemon| values(&daemon.get("/api/clusters/main/history?group=g&span_ms=86400000").json(), "lag");
    assert!(wait_until(|| lag(&daemon).contains(&3.0)));
    run(&broker, "topics create later", "");
    let has_event = |daemon: &AdminDaemon, text| daemon.get("/api/clusters/main/events").body.contains(text);
    assert!(wait_until(|| has_event(&daemon, "topic later created")));
    daemon.terminate();

    drop(broker);
    let mut daemon = AdminDaemon::start(&args);
    assert!(wait_until(|| lag(&daemon).contains(&3.0) && has_event(&daemon, "topic later created")));
    daemon.terminate();

    fs::write(data.path().join("main.history"), "logbus-admin-history 9\n").unwrap();
    let daemon = AdminDaemon::start(&args);
    assert!(wait_until(|| has_event(&daemon, "its file could not be read")));
    assert!(daemon.log().contains("it has version 9"), "{}", daemon.log());
    assert_eq!(fs::read_to_string(data.path().join("main.history.unreadable")).unwrap(), "logbus-admin-history 9\n");
}

#[test]
fn a_broker_keeps_the_history_of_its_own_daemon() {
    let mut broker = Broker::with(&["logbus.admin.history.interval.ms=500"]);
    run(&broker, "topics create first", "");
    let history = |broker: &Broker| http::get(broker, "/api/clusters/local/history?span_ms=3600000").json();
    assert!(wait_until(|| !values(&history(&broker), "under_replicated").is_empty()));
    run(&broker, "topics create t", "");
    let has_event = |broker: &Broker| http::get(broker, "/api/clusters/local/events").body.contains("topic t created");
    assert!(wait_until(|| has_event(&broker)));
    assert!(broker.terminate().success());
    broker.restart();
    assert!(wait_until(|| has_event(&broker)));
}
