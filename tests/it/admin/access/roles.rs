//! What each role may do.

use serde_json::{Value, json};

use super::{Client, ROLES, Setup, basic};
use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::Broker;
use crate::support::test_client::{TestClient, batch_of};
use logbus_model::TimestampMs;

/// Returns the method and the path of every documented operation and of the console's actions, in every spelling.
fn operations(client: &Client) -> Vec<(String, String)> {
    let document = client.get("/openapi.json").json();
    let id = client.get("/v3/clusters").json()["data"][0]["cluster_id"].as_str().unwrap().to_owned();
    let mut all = Vec::new();
    for (template, item) in document["paths"].as_object().unwrap() {
        let value = |name: &str| match name {
            "cluster_id" => id.as_str(),
            "topic_name" => "orders",
            "name" => "retention.ms",
            "partition_id" | "offset" => "0",
            _ => "1",
        };
        let fill =
            |part: &str| part.split_once('}').map_or(part.to_owned(), |(name, rest)| [value(name), rest].concat());
        let path: String = template.split('{').map(fill).collect();
        let mut spellings = vec![path.clone(), path.replace(&id, "prod")];
        if template.contains("}:") {
            spellings.extend(["%3A", "/~"].map(|separator| path.replace(':', separator)));
        }
        for method in item.as_object().unwrap().keys() {
            all.extend(spellings.iter().map(|path| (method.to_uppercase(), path.clone())));
        }
    }
    all.extend(["preview", "run"].map(|step| ("POST".to_owned(), format!("/api/clusters/prod/actions/{step}"))));
    let alerts = [("POST", "test"), ("POST", "mutes"), ("DELETE", "mutes/1")];
    all.extend(alerts.map(|(method, path)| (method.to_owned(), format!("/api/clusters/prod/alerts/{path}"))));
    all
}

fn is_change((method, path): &(String, String)) -> bool {
    method != "GET" && !path.ends_with("/query")
}

/// Returns whether the daemon itself denied the request because of the caller's role.
fn is_denied(client: &Client, method: &str, path: &str, body: &str) -> bool {
    let reply = client.send(method, path, body);
    reply.status == 403 && reply.body.contains("this request needs the")
}

fn start() -> (Broker, Setup) {
    let broker = Broker::start();
    let kafka = TestClient::connect(&broker.bootstrap());
    kafka.create("orders", 1, &[]);
    kafka.produce("orders", 0, batch_of(b"confidential", TimestampMs::now()));
    let setup = Setup::start(&broker.bootstrap(), ROLES);
    setup.client(&basic("viewer")).wait_for_cluster();
    (broker, setup)
}

#[test]
fn a_viewer_changes_nothing_through_any_route() {
    let (_broker, setup) = start();
    let (viewer, nobody) = (setup.client(&basic("reader")), setup.client(""));
    let state =
        || ["topics", "topics/orders/configs"].map(|path| viewer.get(&format!("/v3/clusters/prod/{path}")).json());
    let (before, all) = (state(), operations(&viewer));
    let changes: Vec<_> = all.iter().filter(|operation| is_change(operation)).collect();
    assert!(changes.len() > 50 && changes.iter().any(|(_, path)| path.ends_with("/brokers/1/~drain")));
    let body = json!({"topic_name": "new", "value": "1", "partitions_count": 2, "validate_only": false}).to_string();
    for (method, path) in &changes {
        assert!(is_denied(&viewer, method, path, &body), "{method} {path}");
    }
    for (method, path) in &all {
        let is_public = ["/healthz", "/readyz", "/openapi.json"].contains(&path.as_str());
        assert_eq!(nobody.send(method, path, "").status, if is_public { 200 } else { 401 }, "{method} {path}");
    }
    assert_eq!(state(), before);
    let is_denial = |event: &&Value| event["user"] == "reader" && event["outcome"] == "denied";
    assert_eq!(setup.audit_events().iter().filter(is_denial).count(), changes.len());
}

#[test]
fn an_operator_runs_the_cluster_and_only_an_admin_deletes_or_secures() {
    let (_broker, setup) = start();
    let (operator, admin) = (setup.client(&basic("operator")), setup.client(&basic("admin")));
    for (method, path) in operations(&operator).iter().filter(|operation| is_change(operation)) {
        let below: Vec<&str> = path.split('/').skip(4).collect();
        let is_for_operators = match below[..] {
            ["topics", _] => method == "PATCH",
            ["topics" | "actions" | "alerts" | "~elect", ..] | [] => true,
            ["consumer-groups", _, action] => action.starts_with("offsets:") || action == "role:declare",
            ["brokers", ..] => path.ends_with("drain"),
            _ => false,
        };
        // The body is invalid, so that nothing is changed where a request has one.
        assert_eq!(is_denied(&operator, method, path, "?"), !is_for_operators, "{method} {path}");
    }
    assert_eq!(operator.post("/v3/clusters/prod/topics", &json!({"topic_name": "new"})).status, 201);
    assert_eq!(admin.send("DELETE", "/v3/clusters/prod/topics/new", "").status, 204);
}

#[test]
fn reading_records_is_a_right_that_no_role_includes() {
    let (_broker, setup) = start();
    let partition = "/v3/clusters/prod/topics/orders/partitions/0/records";
    for path in [partition, &format!("{partition}/0"), "/api/clusters/prod/topics/orders/records"] {
        let statuses = ["viewer", "admin", "reader"].map(|user| setup.client(&basic(user)).get(path).status);
        assert_eq!(statuses, [403, 403, 200], "{path}");
        assert_eq!(setup.client(&basic("admin")).send("HEAD", path, "").status, 403);
    }
    setup.audited(&json!({"event": "read", "user": "admin", "outcome": "denied"}));
}

#[test]
fn loopback_needs_no_setup_and_an_anonymous_role_limits_it() {
    let broker = Broker::start();
    let client = |daemon: &AdminDaemon| Client { authority: daemon.authority().to_owned(), headers: String::new() };
    let open = AdminDaemon::start(&["-b", &broker.bootstrap(), "--name", "prod"]);
    let expected = json!({"is_signed_in": true, "user": null, "role": "admin", "can_read_records": true,
        "has_queries": true, "can_sign_out": false, "methods": [], "version": env!("CARGO_PKG_VERSION")});
    assert_eq!(open.get("/api/session").json(), expected);
    client(&open).wait_for_cluster();
    assert_eq!(client(&open).post("/v3/clusters/prod/topics", &json!({"topic_name": "a"})).status, 201);
    assert!(open.log().contains(r#""details":{"topic_name":"a"}"#), "{}", open.log());

    let limited = AdminDaemon::start(&["-b", &broker.bootstrap(), "--name", "prod", "--anonymous-role", "viewer"]);
    let session = limited.get("/api/session").json();
    assert_eq!(
        json!([session["is_signed_in"], session["role"], session["can_read_records"]]),
        json!([true, "viewer", false])
    );
    client(&limited).wait_for_cluster();
    assert!(is_denied(&client(&limited), "DELETE", "/v3/clusters/prod/topics/a", ""));
}
