//! Creating and editing connectors, in several Connect clusters, and the content of their failures.

use std::fs;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::roles::HASH;
use super::{Console, HOSTILE, assert_says, paste, split_commands};
use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::{Broker, command_result, logbus, wait_until};
use crate::support::http::{HttpResponse, send_to};
use crate::support::mock_connect::{MockConnect, SINK_CLASS};
use logbus_model::base64_encode;

/// A daemon whose cluster `prod` has the Connect clusters `cdc` and `etl`. `masked` has only `etl`, and a mask.
struct Fixture {
    daemon: AdminDaemon,
    cdc: MockConnect,
    etl: MockConnect,
    home: TempDir,
    _broker: Broker,
}

impl Fixture {
    fn start() -> Fixture {
        let (broker, cdc, etl, home) =
            (Broker::start(), MockConnect::start(), MockConnect::start(), tempfile::tempdir().unwrap());
        let secrets = [("licence", "s3cret-1"), ("url", "db://ann:s3cret-2@db")];
        [&cdc, &etl].iter().for_each(|connect| connect.add_sink("orders", &secrets));
        let users = ["vic", "rita", "otto", "ann"].map(|user| format!("{user}:{HASH}\n"));
        fs::write(home.path().join("users"), users.concat()).unwrap();
        let (bootstrap, cdc_url, etl_url) = (broker.bootstrap(), cdc.url(), etl.url());
        let config = format!(
            "clusters:\n\
             - {{name: prod, bootstrap_servers: '{bootstrap}', connect_clusters: {{cdc: '{cdc_url}', etl: '{etl_url}'}}}}\n\
             - {{name: masked, bootstrap_servers: '{bootstrap}', connect_url: '{etl_url}', \
                 properties: {{logbus.mask.fields: card}}}}\n\
             audit_file: audit.json\n\
             access: {{password_file: users, users: {{rita: {{role: viewer, read_records: true}}, \
                 otto: {{role: operator}}, ann: {{role: admin}}}}}}\n"
        );
        let file = home.path().join("admin.yaml");
        fs::write(&file, config).unwrap();
        Fixture { daemon: AdminDaemon::start(&["--config", file.to_str().unwrap()]), cdc, etl, home, _broker: broker }
    }

    fn console(&self, user: &str) -> Console {
        let mut console = Console::new(self.daemon.authority(), "prod");
        console.headers += &format!("Authorization: Basic {}\r\n", base64_encode(format!("{user}:secret").as_bytes()));
        console
    }

    fn get(&self, user: &str, path: &str) -> HttpResponse {
        send_to(self.daemon.authority(), "GET", path, "", &self.console(user).headers).unwrap()
    }

    fn validate(&self, user: &str, action: &Value) -> HttpResponse {
        let path = "/api/clusters/prod/connector/validate";
        send_to(self.daemon.authority(), "POST", path, &action.to_string(), &self.console(user).headers).unwrap()
    }

    fn config(&self, name: &str) -> Value {
        self.etl.state().connectors[name].config.clone()
    }

    /// Returns the audit log once it has a text.
    fn audit_with(&self, text: &str) -> String {
        let read = || fs::read_to_string(self.home.path().join("audit.json")).unwrap();
        assert!(wait_until(|| read().contains(text)), "{}", read());
        read()
    }
}

fn create(name: &str, config: &Value) -> Value {
    json!({"type": "create_connector", "name": name, "connect_cluster": "etl", "config": config})
}

fn update(config: &Value) -> Value {
    json!({"type": "update_connector", "name": "orders", "connect_cluster": "etl", "config": config})
}

#[test]
fn a_connector_is_validated_and_created_without_showing_its_secrets() {
    let fixture = Fixture::start();
    let admin = fixture.console("ann");
    let mut config = json!({"connector.class": SINK_CLASS, "licence": "s3cret"});
    let invalid = fixture.validate("ann", &create("new", &config)).json();
    assert_eq!(invalid["invalid_keys"], json!([{"key": "topics", "errors": ["Must configure topics"]}]));
    assert!(admin.refusal(&create("new", &config), 400).contains("topics: Must configure topics"));

    config["topics"] = json!("orders");
    let (preview, taken) = (admin.preview(&create("new", &config)), admin.preview(&create("orders", &config)));
    assert_says(&taken, "warnings", "etl/orders already exists");
    assert!(taken["token"].is_null() && fixture.etl.changes().is_empty());
    let outcome = admin.run(&preview);
    assert_eq!(fixture.config("new")["licence"], "s3cret");
    let shown = format!("{preview}{taken}{outcome}{}", fixture.audit_with("Create connector etl/new"));
    assert!(!shown.contains("s3cret") && !shown.contains("validate"), "{shown}");

    let plain = admin.preview(&create(HOSTILE, &json!({"connector.class": SINK_CLASS, "topics": HOSTILE})));
    paste(&plain);
    assert_eq!(fixture.config(HOSTILE)["topics"], HOSTILE);
    admin.assert_stale(&plain, "already exists");
    assert!(fixture.cdc.changes().is_empty());
}

#[test]
fn an_edit_keeps_secrets_under_their_keys_and_needs_an_unchanged_config() {
    let fixture = Fixture::start();
    let (admin, mut expected) = (fixture.console("ann"), fixture.config("orders"));
    let preview = admin.preview(&update(&json!({"topics": "clicks", "licence": "(hidden)", "db.host": "other"})));
    assert_eq!(preview["table"]["rows"], json!([["db.host", "(not set)", "other"], ["topics", "orders", "clicks"]]));
    assert_says(&preview, "warnings", "keeps the secret in licence, url");
    admin.run(&preview);
    (expected["topics"], expected["db.host"]) = (json!("clicks"), json!("other"));
    assert_eq!(fixture.config("orders"), expected);

    for (key, value) in [("file", "(hidden)"), ("url", "db://ann:(hidden)@other"), ("url2", "db://ann:(hidden)@db")] {
        let moved = update(&json!({key: value}));
        assert_eq!(fixture.validate("ann", &moved).json()["invalid_keys"][0]["key"], key);
        assert!(admin.refusal(&moved, 400).contains("contains a mask"));
    }
    assert!(admin.refusal(&update(&json!({"name": "other"})), 400).contains("cannot be renamed"));

    // The command cannot have the new secret, so it must fail instead of keeping the old one.
    let rotation = admin.preview(&update(&json!({"licence": "s3cret-3"})));
    let words = split_commands(rotation["command"].as_str().unwrap()).remove(0);
    assert_eq!(command_result(logbus(&words[1..]).output().unwrap()).code, 2);
    assert_eq!(fixture.config("orders"), expected);
    let stale = admin.preview(&update(&json!({"topics": "late"})));
    admin.run(&rotation);
    assert_eq!(fixture.config("orders")["licence"], "s3cret-3");
    admin.assert_stale(&stale, "the config of connector etl/orders changed");
    paste(&stale);
    assert_eq!([&fixture.config("orders")["topics"], &fixture.config("orders")["licence"]], ["late", "s3cret-3"]);
    let shown = format!("{preview}{rotation}{}", fixture.audit_with("topics=late"));
    assert!(!shown.contains("s3cret") && fixture.cdc.changes().is_empty(), "{shown}");

    // A plugin may send the stored secrets to the address that it validates.
    fixture.etl.state().requests.clear();
    let edit = update(&json!({"db.host": "elsewhere"}));
    fixture.console("otto").refusal(&edit, 403);
    assert_eq!(fixture.validate("otto", &edit).status, 403);
    assert!(fixture.etl.state().requests.iter().all(|(line, _)| line.starts_with("GET ")));
}

#[test]
fn connectors_of_the_same_name_have_their_own_actions_findings_and_metrics() {
    let fixture = Fixture::start();
    let admin = fixture.console("ann");
    let mut pause = json!({"type": "connector", "name": "orders", "operation": "pause"});
    assert!(admin.refusal(&pause, 400).contains("name one of cdc, etl"));
    pause["connect_cluster"] = json!("etl");
    let undo = admin.apply(&pause)["undo"].take();
    assert_eq!([&fixture.cdc, &fixture.etl].map(|each| each.state().connectors["orders"].state), ["RUNNING", "PAUSED"]);
    admin.apply(&undo);
    assert_eq!([&fixture.cdc, &fixture.etl].map(|each| each.changes().len()), [0, 2]);

    fixture.etl.fail_task("orders");
    fixture.cdc.state().is_down = true;
    let lines = [
        r#"logbus_connect_up{cluster="prod",connect_cluster="cdc"} 0"#,
        r#"logbus_connect_up{cluster="prod",connect_cluster="etl"} 1"#,
        r#"logbus_connect_up{cluster="masked"} 1"#,
        r#"{cluster="prod",connect_cluster="etl",connector="orders",task="0",state="FAILED""#,
        r#"{cluster="prod",id="connector-failed:etl/orders""#,
        r#"{cluster="masked",id="connector-failed:orders""#,
    ];
    let metrics = || fixture.get("vic", "/metrics").body;
    assert!(
        wait_until(|| Some(metrics()).is_some_and(|all| lines.iter().all(|line| all.contains(line)))),
        "{}",
        metrics()
    );
    let status = fixture.get("vic", "/api/clusters/prod/status").json();
    assert_eq!((&status["level"], &status["connectors_failed"]), (&json!("fail"), &json!(1)));
    assert!(status["missing"].to_string().contains("Connect cluster cdc: "), "{status}");
}

#[test]
fn only_a_reader_of_unmasked_records_sees_the_message_of_a_failure() {
    let fixture = Fixture::start();
    assert!(wait_until(|| fixture.get("vic", "/api/clusters/prod/connectors").json()["is_known"] == true));
    fixture
        .etl
        .fail_task_with("orders", "java.lang.NumberFormatException: 4111-1111 and s3cret-1\nCaused by: 4111-1111");
    let views = ["connectors", "status", "overview", "events"].map(|view| format!("/api/clusters/prod/{view}"));
    for path in views.iter().map(String::as_str).chain(["/api/clusters", "/metrics", "/v3/clusters/prod/health"]) {
        assert!(
            wait_until(|| fixture.get("rita", path).body.contains("NumberFormatException (in ConnectException)")),
            "{path}"
        );
        assert!(!fixture.get("rita", path).body.contains("4111-1111"), "{path}");
    }
    let restart = json!({"type": "connector", "name": "orders", "connect_cluster": "etl", "operation": "restart"});
    assert!(!fixture.console("otto").preview(&restart).to_string().contains("4111-1111"));

    let traces = "/api/clusters/prod/connector/traces?name=orders&connect_cluster=etl";
    let shown = fixture.get("rita", traces).body;
    assert!(shown.contains("4111-1111 and (hidden)") && !shown.contains("s3cret"), "{shown}");
    assert_eq!(fixture.get("rita", &traces.replace("etl", "cdc")).json()["traces"], json!([]));
    assert_eq!(["vic", "ann"].map(|user| fixture.get(user, traces).status), [403, 403]);
    assert_eq!(fixture.get("rita", "/api/clusters/masked/connector/traces?name=orders").status, 403);
}
