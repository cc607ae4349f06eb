//! What a team with a limited grant can do about its own alerts and connectors.

use serde_json::{Value, json};

use super::{CONSOLE, Client, Setup, basic};
use crate::admin::alerts::hook::Hook;
use crate::support::harness::{Broker, wait_until};
use crate::support::mock_connect::MockConnect;

const ALERTS: &str = "/api/clusters/prod/alerts";
const GRANTS: &str = "access:
  password_file: users.htpasswd
  users:
    admin: {role: admin}
    operator: {role: operator, connectors: pay-*, read_traces: true}
    viewer: {connectors: pay-*}
";

/// A daemon with the failed connectors `pay-sink` and `other-sink`.
struct Fixture {
    setup: Setup,
    _servers: (Broker, MockConnect, Hook),
}

impl Fixture {
    fn start() -> Fixture {
        let (broker, connect, hook) = (Broker::start(), MockConnect::start(), Hook::start());
        for name in ["pay-sink", "other-sink"] {
            connect.add_sink(name, &[]);
            connect.fail_task_with(name, "java.lang.NumberFormatException: 4111-1111");
        }
        let setup = Setup::with(&format!(
            "clusters: [{{name: prod, bootstrap_servers: '{}', connect_url: '{}'}}]
alerts: {{delay: 0s, receivers: [{{name: pager, url: '{}'}}]}}\n{GRANTS}",
            broker.bootstrap(),
            connect.url(),
            hook.url("/")
        ));
        let fixture = Fixture { setup, _servers: (broker, connect, hook) };
        fixture.client("admin").get("/api/clusters/prod/status");
        assert!(wait_until(|| fixture.listed("admin", "alerts").len() == 2), "{}", fixture.setup.daemon.log());
        fixture
    }

    fn client(&self, user: &str) -> Client {
        self.setup.client(&format!("{CONSOLE}{}", basic(user)))
    }

    /// Returns the IDs of the alerts or mutes that a user sees.
    fn listed(&self, user: &str, list: &str) -> Vec<Value> {
        let report = self.client(user).get(ALERTS).json();
        report["report"][list].as_array().into_iter().flatten().map(|each| each["id"].clone()).collect()
    }
}

#[test]
fn a_team_sees_and_mutes_only_its_own_alerts() {
    let fixture = Fixture::start();
    for user in ["operator", "viewer"] {
        assert!(wait_until(|| fixture.listed(user, "alerts") == ["connector-failed:pay-sink"]), "{user}");
        assert!(!fixture.client(user).get(ALERTS).body.contains("other-sink"));
    }
    let mute = |user: &str, findings: &str| {
        fixture.client(user).post(&format!("{ALERTS}/mutes"), &json!({"duration": "1h", "findings": findings})).status
    };
    for findings in ["", "*:*", "*:pay-*", "*:other-sink"] {
        assert_eq!(mute("operator", findings), 403, "{findings}");
    }
    assert_eq!(mute("viewer", "*:pay-sink"), 403);
    assert_eq!([mute("admin", "*:other-sink"), mute("operator", "*:pay-sink")], [201, 201]);
    assert_eq!(fixture.listed("operator", "mutes"), [2]);
    let end = |id: u64| fixture.client("operator").send("DELETE", &format!("{ALERTS}/mutes/{id}"), "").status;
    assert_eq!([end(1), end(2)], [404, 204]);
    assert_eq!(fixture.client("operator").post(&format!("{ALERTS}/test"), &json!({"receiver": "pager"})).status, 403);
}

#[test]
fn a_team_reads_the_trace_of_its_own_connector_only_with_read_traces() {
    let fixture = Fixture::start();
    let traces =
        |user: &str, name: &str| fixture.client(user).get(&format!("/api/clusters/prod/connector/traces?name={name}"));
    assert!(traces("operator", "pay-sink").body.contains("4111-1111"));
    for (user, name) in [("operator", "other-sink"), ("viewer", "pay-sink"), ("admin", "pay-sink")] {
        assert_eq!(traces(user, name).status, 403, "{user} {name}");
    }
}
