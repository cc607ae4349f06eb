//! The alerts of `logbus admin`.

pub(super) mod hook;

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::{Broker, command_result, logbus, wait_until};
use crate::support::http::{self, HttpResponse};
use crate::support::local_cluster::LocalCluster;
use crate::support::mock_connect::MockConnect;
use hook::Hook;

const SECRET: &str = "T0KEN-in-the-url";
const ALERTS: &str = "/api/clusters/c/alerts";

/// A broker, a Connect worker with the connector `sink`, a webhook, and a directory for the daemon's files.
struct Fixture {
    broker: Broker,
    connect: MockConnect,
    hook: Hook,
    home: tempfile::TempDir,
}

impl Fixture {
    fn start() -> Fixture {
        let connect = MockConnect::start();
        connect.add_sink("sink", &[]);
        Fixture { broker: Broker::start(), connect, hook: Hook::start(), home: tempfile::tempdir().unwrap() }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// Starts a daemon that sends to the webhook without a delay.
    fn daemon(&self) -> AdminDaemon {
        self.daemon_with(&["--alert-webhook", &self.hook.url(&format!("/{SECRET}")), "--alert-delay", "0"])
    }

    fn daemon_with(&self, options: &[&str]) -> AdminDaemon {
        let mut command = logbus(["admin", "--listen", "127.0.0.1:0", "--name", "c", "-b", &self.broker.bootstrap()]);
        command.args(["--connect-url", &self.connect.url()]).args(options);
        command.arg("--data-dir").arg(self.path("data")).arg("--audit-file").arg(self.path("audit"));
        watched(AdminDaemon::spawn(&mut command))
    }
}

/// Makes the daemon poll every second, as an open console does.
fn watched(daemon: AdminDaemon) -> AdminDaemon {
    daemon.get("/api/clusters/c/status");
    daemon
}

fn report(daemon: &AdminDaemon) -> Value {
    daemon.get(ALERTS).json()["report"].take()
}

fn wait_for_state(daemon: &AdminDaemon, id: &str, state: &str) {
    let has_state = |alert: &Value| alert["id"] == id && alert["state"] == state;
    assert!(wait_until(|| report(daemon)["alerts"].as_array().unwrap().iter().any(has_state)), "{}", report(daemon));
}

fn post(daemon: &AdminDaemon, path: &str, body: &Value) -> HttpResponse {
    daemon.request("POST", &format!("{ALERTS}/{path}"), &body.to_string(), "")
}

fn write(path: &Path, content: &str) -> String {
    fs::write(path, content).unwrap();
    path.display().to_string()
}

#[test]
fn a_failure_gives_one_start_and_one_end_across_a_restart_and_an_outage_of_connect() {
    let fixture = Fixture::start();
    fixture.connect.fail_task_with("sink", "java.lang.NumberFormatException: 4111-1111");
    let mut daemon = fixture.daemon();
    fixture.hook.expect(&["firing connector-failed:sink"]);
    let start = fixture.hook.requests().remove(0).body;
    assert_eq!(start["url"], format!("{}/#/c/c/connectors/sink", daemon.url()));
    assert_eq!(start["next"], format!("logbus connect describe sink --connect-url {}", fixture.connect.url()));
    daemon.terminate();
    assert!(!format!("{start}{}", fs::read_to_string(fixture.path("data/c.alerts")).unwrap()).contains("4111-1111"));

    fixture.connect.state().is_down = true;
    fixture.connect.recover("sink");
    let daemon = fixture.daemon();
    assert!(wait_until(|| daemon.get("/api/clusters/c/status").body.contains("cannot reach Kafka Connect")));
    wait_for_state(&daemon, "connector-failed:sink", "unknown");
    fixture.hook.expect(&["firing connector-failed:sink", "firing connect-unreachable"]);
    fixture.connect.state().is_down = false;
    assert!(wait_until(|| fixture.hook.requests().len() == 4));
    let end =
        |id: &str| fixture.hook.requests().split_off(2).into_iter().find(|end| end.body["id"] == id).unwrap().body;
    assert_eq!(["connect-unreachable", "connector-failed:sink"].map(|id| end(id)["status"].clone()), ["resolved"; 2]);
    assert_eq!(end("connector-failed:sink")["started_at"], start["started_at"]);
}

#[test]
fn an_unreachable_cluster_is_an_alert_and_resolves_no_other() {
    let mut fixture = Fixture::start();
    fixture.connect.fail_task("sink");
    let daemon = fixture.daemon();
    fixture.hook.expect(&["firing connector-failed:sink"]);
    fixture.broker.kill();
    wait_for_state(&daemon, "cluster-unreachable", "firing");
    wait_for_state(&daemon, "connector-failed:sink", "unknown");
    assert!(wait_until(|| fixture.hook.requests().iter().any(|request| request.body["id"] == "cluster-unreachable")));
    let is_end = |body: &Value| body["id"] == "connector-failed:sink" && body["status"] == "resolved";
    assert!(!fixture.hook.requests().iter().any(|request| is_end(&request.body)));
}

#[test]
#[ignore = "slow: make test-full"]
fn a_killed_broker_is_one_alert() {
    let (cluster, hook) = (LocalCluster::start(3, &[]), Hook::start());
    cluster.tool("topics create clicks -p 12 -r 3");
    cluster.tool("topics create lone --assignment 3");
    cluster.tool("groups reset-offsets g --topic lone --to-earliest --create --execute");
    cluster.wait_until_in_sync();
    let options = ["-b", cluster.bootstrap(), "--name", "c", "--alert-webhook", &hook.url("/"), "--alert-delay", "15s"];
    let _daemon = watched(AdminDaemon::start(&options));
    cluster.run_ok("kill 3");
    hook.expect(&["firing broker-down:3"]);
    cluster.run_ok("start 3");
    hook.expect(&["firing broker-down:3", "resolved broker-down:3"]);
}

#[test]
fn a_delivery_is_retried_with_a_rotated_url_that_appears_nowhere() {
    let fixture = Fixture::start();
    fixture.hook.respond_with(307);
    fixture.connect.fail_task("sink");
    let file = write(&fixture.path("url"), &fixture.hook.url(&format!("/old/{SECRET}?sig={SECRET}\n")));
    let mut daemon = fixture.daemon_with(&["--alert-webhook-file", &file, "--alert-delay", "0"]);
    assert!(wait_until(|| daemon.log().contains("HTTP 307: redirects are not followed")), "{}", daemon.log());
    let test = post(&daemon, "test", &json!({"receiver": "webhook"}));
    assert_eq!(test.status, 502, "{}", test.body);
    let (failing, metrics) = (daemon.get(ALERTS).body, daemon.get("/metrics").body);
    assert!(metrics.contains(r#"logbus_alert_receiver_up{cluster="c",receiver="webhook"} 0"#), "{metrics}");
    assert!(metrics.contains(r#"logbus_alert_deliveries_total{cluster="c",receiver="webhook",outcome="failed"} 1"#));

    write(&fixture.path("url"), &fixture.hook.url(&format!("/new/{SECRET}")));
    // An alert about the test machine may be first in the queue, and only the first is retried.
    assert!(wait_until(|| fixture.hook.all_requests().iter().any(|request| request.head.starts_with("POST /new/"))));
    fixture.hook.respond_with(200);
    fixture.hook.expect(&["firing connector-failed:sink"]);
    assert!(fixture.hook.requests().iter().all(|request| !request.head.contains("/moved")));
    daemon.terminate();
    let files = ["audit", "data/c.alerts"].map(|name| fs::read_to_string(fixture.path(name)).unwrap());
    for text in [test.body, failing, metrics, daemon.log()].into_iter().chain(files) {
        assert!(text.contains("webhook") && !text.contains(SECRET), "{text}");
    }
}

#[test]
fn a_mute_is_audited_survives_a_kill_and_holds_an_alert_until_it_ends() {
    let fixture = Fixture::start();
    let daemon = fixture.daemon();
    for invalid in [
        json!({"duration": "0"}),
        json!({"duration": "8d"}),
        json!({"duration": "1h", "start": "yesterday"}),
        json!({"duration": "1h", "findings": "sink"}),
    ] {
        assert_eq!(post(&daemon, "mutes", &invalid).status, 400, "{invalid}");
    }
    assert_eq!(
        post(&daemon, "mutes", &json!({"duration": "1h", "findings": "*:sink", "reason": "upgrade"})).status,
        201
    );
    drop(daemon);
    fixture.connect.fail_task("sink");
    let daemon = fixture.daemon();
    wait_for_state(&daemon, "connector-failed:sink", "firing");
    assert_eq!(post(&daemon, "test", &json!({"receiver": "webhook"})).status, 200);
    fixture.hook.expect(&["test -"]);
    let end = || daemon.request("DELETE", &format!("{ALERTS}/mutes/1"), "", "").status;
    assert_eq!([end(), end()], [204, 404]);
    fixture.hook.expect(&["test -", "firing connector-failed:sink"]);
    let audit = fs::read_to_string(fixture.path("audit")).unwrap();
    for change in
        ["add mute 1 of the alerts *:sink from", "end mute 1 of", "Z: upgrade", "send a test alert to receiver"]
    {
        assert!(audit.contains(change), "{change}: {audit}");
    }
}

#[test]
fn the_config_file_routes_to_each_type_of_receiver() {
    let fixture = Fixture::start();
    fixture.connect.add_sink("billing", &[]);
    fixture.connect.fail_task("sink");
    fixture.connect.fail_task("billing");
    write(&fixture.path("token"), "Bearer abc\n");
    let (bootstrap, connect, hook) = (fixture.broker.bootstrap(), fixture.connect.url(), fixture.hook.url(""));
    let yaml = format!(
        "clusters:
  - {{name: c, bootstrap_servers: '{bootstrap}', connect_url: '{connect}'}}
  - {{name: quiet, bootstrap_servers: '{bootstrap}'}}
alerts:
  delay: 0s
  receivers:
    - {{name: a, type: slack, url: '{hook}/slack', names: [bill*], clusters: [c]}}
    - {{name: b, type: teams, url: '{hook}/teams', names: ['*'], ignore: ['*:billing'], clusters: [c]}}
    - name: d
      type: alertmanager
      url: '{hook}/am/'
      headers: {{Authorization: {{file: token}}}}
      names: sink
      clusters: c
"
    );
    let daemon = watched(AdminDaemon::start(&["--config", &write(&fixture.path("admin.yaml"), &yaml)]));
    let sent_to = |path: &str| {
        let find =
            || fixture.hook.requests().into_iter().find(|request| request.head.starts_with(&format!("POST {path} ")));
        assert!(wait_until(|| find().is_some()), "{path}: {}", daemon.log());
        find().unwrap()
    };
    assert_eq!(sent_to("/slack").body["text"], "Failure in c: connector billing has failed");
    let card = sent_to("/teams").body["attachments"][0]["content"].take();
    assert_eq!(card["body"][0]["inlines"][0]["text"], "Failure in c: connector sink has failed");
    let alertmanager = sent_to("/am/api/v2/alerts");
    assert_eq!(alertmanager.body[0]["labels"]["subject"], "sink");
    assert!(alertmanager.head.contains("authorization: Bearer abc\r\n"));
    assert_eq!(report(&daemon)["deliveries"].as_array().unwrap().len(), 3);
    assert_eq!(daemon.get("/api/clusters/quiet/alerts").json(), json!({"report": null, "is_in_broker": false}));
    assert_eq!(
        http::get(&fixture.broker, "/api/clusters/local/alerts").json(),
        json!({"report": null, "is_in_broker": true})
    );
}

#[test]
fn a_state_that_cannot_be_read_or_saved_is_reported_and_alerts_are_still_sent() {
    let fixture = Fixture::start();
    fs::create_dir(fixture.path("data")).unwrap();
    write(&fixture.path("data/c.alerts"), "{");
    let daemon = fixture.daemon();
    assert!(daemon.log().contains("cannot read the alerts in") && fixture.path("data/c.alerts.unreadable").exists());
    fs::rename(fixture.path("data"), fixture.path("moved")).unwrap();
    fixture.connect.fail_task("sink");
    fixture.hook.expect(&["firing connector-failed:sink"]);
    assert!(report(&daemon)["state_error"].as_str().unwrap().starts_with("the state file cannot be written"));
    fs::rename(fixture.path("moved"), fixture.path("data")).unwrap();
    assert!(wait_until(|| report(&daemon)["state_error"].is_null()));
}

#[test]
fn an_invalid_config_is_a_usage_error_that_quotes_no_url() {
    let (home, hook) = (tempfile::tempdir().unwrap(), Hook::start());
    let url = hook.url(&format!("/{SECRET}"));
    let assert_error = |options: &[&str], expected: &str| {
        let mut command = logbus(["admin", "--listen", "127.0.0.1:0", "--name", "c", "--data-dir"]);
        let result = command_result(command.arg(home.path()).args(options).output().unwrap());
        assert!(result.code == 2 && result.err.contains(expected) && !result.err.contains(SECRET), "{result:?}");
    };
    assert_error(&["--alert-webhook", &url.replace("http://", "")], "the URL is invalid");
    assert_error(&["--alert-webhook-file", &url], "cannot read the file with the URL");
    assert_error(&["--alert-delay", "1m"], "alerts have no receiver");
    assert_error(&["--alert-webhook", &url, "--alert-delay", "soon"], "is not a duration");
    for (receivers, expected) in [
        ("'URL'", "line 1"),
        ("{'URL': x}", "line 1"),
        ("{name: a, type: 'URL'}", "line 1"),
        ("{name: a, slack: 'URL'}", "slack"),
        ("{name: 'URL', url: 'URL'}", "the name of alert receiver 1 is invalid"),
        ("{name: a, url: 'URL'}, {name: a, url: 'URL'}", "two alert receivers are named a"),
        ("{name: a, url: {env: LOGBUS_TEST_UNSET}}", "LOGBUS_TEST_UNSET is not set"),
        ("{name: a, url: 'URL', clusters: [prod]}", "`prod` matches no cluster"),
        ("{name: a, url: 'URL', names: []}", "names is empty"),
        ("{name: a, url: 'URL', ignore: [billing]}", "`billing` matches no finding"),
        ("{name: a, url: 'URL', headers: {X-Key: \"URL\\nb\"}}", "has an invalid character"),
    ] {
        let yaml = format!("alerts: {{receivers: [{}]}}", receivers.replace("URL", &url));
        assert_error(&["--config", &write(&home.path().join("admin.yaml"), &yaml)], expected);
    }
}
