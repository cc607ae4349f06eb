//! Actions on connectors.

use serde_json::{Value, json};

use super::{Console, HOSTILE, assert_says, paste};
use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::Broker;
use crate::support::mock_connect::{CLASSES, MockConnect};

fn action(operation: &str) -> Value {
    json!({"type": "connector", "name": HOSTILE, "operation": operation})
}

#[test]
fn changes_the_state_of_a_connector_and_deletes_it() {
    let (broker, connect) = (Broker::start(), MockConnect::start());
    let daemon = AdminDaemon::start(&["--name", "prod", "-b", &broker.bootstrap(), "--connect-url", &connect.url()]);
    let console = Console::new(daemon.authority(), "prod");
    assert!(console.refusal(&action("pause"), 404).contains("does not exist"));
    connect.add_sink(HOSTILE, &[]);
    let state = || connect.state().connectors[HOSTILE].state;

    let [pause, stop, resume, restart_failed] =
        ["pause", "stop", "resume", "restart_failed"].map(|operation| console.preview(&action(operation)));
    assert!(resume["token"].is_null() && restart_failed["token"].is_null());
    assert!(connect.changes().is_empty());
    let outcome = console.run(&pause);
    assert_eq!(state(), "PAUSED");
    console.assert_stale(&stop, "the config or the state of connector");
    console.apply(&outcome["undo"]);
    assert_eq!(state(), "RUNNING");

    paste(&stop);
    assert_eq!(state(), "STOPPED");
    let restart = console.preview(&action("restart"));
    assert_eq!(restart["token"], json!(null));
    assert_says(&restart, "warnings", "a restart does not start it");
    assert_eq!(console.apply(&action("resume"))["undo"], action("stop"));

    connect.fail_task(HOSTILE);
    let preview = console.preview(&action("restart_failed"));
    assert_eq!(preview["table"]["rows"][0][3], CLASSES);
    assert_says(&console.run(&preview), "lines", "Restarting 1 failed task");
    assert!(connect.state().connectors[HOSTILE].trace.is_none());

    let preview = console.preview(&action("delete"));
    assert_eq!(preview["confirm_with"], HOSTILE);
    console.run(&preview);
    assert!(connect.state().connectors.is_empty());
}

#[test]
fn a_caller_with_a_kafka_principal_needs_alter_on_the_cluster() {
    let connect = MockConnect::start();
    connect.add_sink(HOSTILE, &[]);
    let url = format!("logbus.admin.connect.url={}", connect.url());
    let broker = Broker::with(&[super::AUTHORIZER, "allow.everyone.if.no.acl.found=true", &url]);
    let console = Console::new(broker.admin().trim_start_matches("http://"), "local");
    let preview = console.preview(&action("pause"));
    console.apply(&json!({
        "type": "create_acl", "principal": "User:ann", "host": "*", "resource_type": "CLUSTER",
        "resource_name": "kafka-cluster", "pattern_type": "LITERAL", "operation": "ALTER", "permission": "ALLOW",
    }));
    console.refusal(&action("pause"), 403);
    assert_eq!(console.try_run(&preview).status, 403);
    assert!(connect.changes().is_empty());
}
