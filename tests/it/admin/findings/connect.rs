//! Incidents of Kafka Connect.

use super::frontends::{Frontends, Outcome};
use super::start;
use crate::admin::alerts::hook::Hook;
use crate::support::harness::{Broker, wait_until};

pub fn a_failed_task_fails() -> Outcome {
    let (_broker, frontends) = start();
    frontends.connect.add_sink("sink", &[]);
    frontends.connect.fail_task("sink");
    let compared = frontends.agree_on(&["fail connector-failed:sink"]);
    assert_eq!(frontends.daemon.get("/v3/clusters/c/health").json()["level"], "fail");
    Some(compared)
}

pub fn a_connector_without_a_status_warns() -> Outcome {
    let (_broker, frontends) = start();
    frontends.connect.add_sink("sink", &[]);
    frontends.connect.state().omits_statuses = true;
    let compared = frontends.agree_on(&["warn connector-not-running:sink"]);
    assert!(frontends.run("connect list").out.contains("UNKNOWN"));
    Some(compared)
}

pub fn an_unreachable_connect_cluster_is_an_alert() -> Outcome {
    let broker = Broker::start();
    let hook = Hook::start();
    let alerts = ["--alert-webhook", &hook.url("/"), "--alert-delay", "0"];
    let frontends = Frontends::with_daemon_options(&broker.bootstrap(), "", &alerts);
    frontends.connect.state().is_down = true;
    Some(frontends.agree_on(&["fail connect-unreachable"]))
}

#[test]
#[ignore = "slow: make test-full"]
fn a_running_connector_without_tasks_warns() {
    let (_broker, frontends) = start();
    frontends.connect.add_sink("sink", &[("tasks.max", "0")]);
    frontends.agree_on(&["warn connector-not-running:sink"]);
}

#[test]
fn an_unreachable_connect_cluster_is_unknown_and_named_once() {
    let (_broker, frontends) = start();
    frontends.connect.state().is_down = true;
    let status = || frontends.daemon.get("/api/clusters/c/status").body;
    assert!(wait_until(|| status().matches("cannot reach Kafka Connect").count() == 1), "{}", status());
    let health = frontends.daemon.get("/v3/clusters/c/health?disk_percent=100&p99_ms=60000").json();
    assert_eq!(health["level"], "unknown", "{health}");
}
