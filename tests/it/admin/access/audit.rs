//! The audit log of changes.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use serde_json::json;

use super::{CONSOLE, Client, HungBroker, ROLES, Setup, basic};
use crate::security::secured_node::SecuredNode;
use crate::support::harness::{Broker, wait_until};
use crate::support::mock_connect::MockConnect;

#[test]
fn every_change_is_audited_without_secrets_or_records() {
    let broker = Broker::start();
    let setup = Setup::start(&broker.bootstrap(), ROLES);
    let admin = setup.client(&basic("admin"));
    admin.wait_for_cluster();
    let path = |rest: &str| format!("/v3/clusters/prod/{rest}");

    let once = admin.with("X-Request-Id: r1\r\nIdempotency-Key: k\r\n");
    for outcome in ["done", "replayed"] {
        assert_eq!(once.post(&path("topics"), &json!({"topic_name": "orders"})).status, 201);
        setup.audited(&json!({"request_id": "r1", "outcome": outcome, "user": "admin", "cluster": "prod"}));
    }
    let failed = admin.post(&path("topics"), &json!({"topic_name": "orders"}));
    let id = failed.header("x-request-id");
    setup.audited(&json!({"request_id": id, "outcome": "failed", "status": 400, "details": {"topic_name": "orders"}}));

    let record = json!({"value": {"type": "JSON", "data": {"name": "confidential"}}});
    let password = json!({"password": "confidential"}).to_string();
    let reset = json!({"topic": "orders", "to_latest": true, "create": true, "validate_only": false});
    let reset_offsets = || admin.post(&path("consumer-groups/billing/offsets:reset"), &reset);
    let produced = admin.post(&path("topics/orders/records"), &record);
    let user = admin.send("PUT", &path("users/ann/credentials/SCRAM-SHA-256"), &password);
    for reply in [produced, user] {
        assert!(reply.status < 300, "{}", reply.body);
        setup.audited(&json!({"event": "change", "request_id": reply.header("x-request-id")}));
    }
    assert!(wait_until(|| reset_offsets().status == 200), "{}", reset_offsets().body);
    setup.audited(&json!({"details": reset, "outcome": "done"}));
    assert!(!setup.audit_text().contains("confidential"), "{}", setup.audit_text());
}

/// Requests a new topic, and disconnects without waiting for the response.
fn create_topic_and_disconnect(setup: &Setup, cluster: &str) {
    let (authority, body) = (setup.daemon.authority(), r#"{"topic_name":"orders"}"#);
    let mut stream = TcpStream::connect(authority).unwrap();
    let head = format!("POST /v3/clusters/{cluster}/topics HTTP/1.1\r\nHost: {authority}\r\nExpect: 100-continue\r\n");
    write!(stream, "{head}Content-Type: application/json\r\nContent-Length: {}\r\n\r\n", body.len()).unwrap();
    // The interim response shows that the handler is running.
    stream.read_exact(&mut [0; "HTTP/1.1 100 Continue\r\n\r\n".len()]).unwrap();
    stream.write_all(body.as_bytes()).unwrap();
}

#[test]
fn a_change_is_completed_and_audited_after_its_client_has_disconnected() {
    let broker = Broker::start();
    let setup = Setup::start(&broker.bootstrap(), "");
    setup.client("").wait_for_cluster();
    create_topic_and_disconnect(&setup, "prod");
    assert_eq!(setup.audited(&json!({"details": {"topic_name": "orders"}}))["outcome"], "done");
    assert_eq!(setup.daemon.get("/v3/clusters/prod/topics/orders").status, 200);
}

#[test]
fn a_change_that_a_shutdown_interrupts_is_audited() {
    let broker = HungBroker::start();
    let mut setup = Setup::start(&broker.bootstrap(), "");
    create_topic_and_disconnect(&setup, "id");
    setup.daemon.terminate();
    let event = setup.audited(&json!({"request": "POST /v3/clusters/id/topics", "cluster": "prod"}));
    assert_ne!(event["outcome"], "done");
}

#[test]
fn two_entries_for_one_cluster_keep_their_own_links_retries_and_audit_lines() {
    let broker = Broker::start();
    let servers = format!("bootstrap_servers: '{}'", broker.bootstrap());
    let read_only = "properties: {logbus.read.only: 'true'}";
    let setup =
        Setup::with(&format!("clusters: [{{name: prod, {servers}}}, {{name: prodro, {servers}, {read_only}}}]"));
    let client = setup.client("");
    client.wait_for_cluster();
    assert!(wait_until(|| client.get("/v3/clusters/prodro/topics").status == 200));
    let once = client.with("Idempotency-Key: k\r\n");
    let create = |name| once.post(&format!("/v3/clusters/{name}/topics"), &json!({"topic_name": "orders"})).status;
    assert_eq!(["prodro", "prod"].map(create), [403, 201]);

    for (name, status) in [("prodro", 403), ("prod", 204)] {
        let topic = client.get(&format!("/v3/clusters/{name}/topics/orders")).json();
        let link = topic["metadata"]["self"].as_str().unwrap().strip_prefix(setup.daemon.url()).unwrap();
        assert_eq!(link.contains(topic["cluster_id"].as_str().unwrap()), name == "prod", "{link}");
        let deleted = client.send("DELETE", link, "");
        assert_eq!(deleted.status, status, "{link}");
        assert_eq!(setup.audited(&json!({"request_id": deleted.header("x-request-id")}))["cluster"], name);
    }
}

#[test]
fn a_brokers_audit_file_has_the_changes_to_subjects_and_connectors() {
    let connect = MockConnect::start();
    connect.add_sink("sink", &[]);
    let node = SecuredNode::start(&[&format!("logbus.admin.connect.url={}", connect.url())], &[]);
    let client = Client { authority: format!("127.0.0.1:{}", node.admin), headers: CONSOLE.to_owned() };
    assert!(wait_until(|| TcpStream::connect(&client.authority).is_ok()));
    assert_eq!(client.post("/subjects/a%2Fb/versions", &json!({"schema": "\"int\""})).status, 200);
    assert_eq!(client.send("DELETE", "/subjects/a%2Fb", "").status, 200);
    let action = json!({"type": "connector", "name": "sink", "operation": "delete"});
    let token = client.post("/api/clusters/local/actions/preview", &action).json()["token"].clone();
    assert_eq!(
        client.post("/api/clusters/local/actions/run", &json!({"token": token, "confirmation": "sink"})).status,
        200
    );

    let done =
        |kind, name| node.wait_for_events(&[("resource_type", kind), ("resource_name", name), ("outcome", "done")]);
    assert_eq!(done("CONNECTOR", "sink")[0]["api"], json!(null));
    assert_eq!(done("SUBJECT", "a/b")[1]["changes"]["change"], "DELETE /subjects/a%2Fb");
}

#[test]
fn a_connector_change_without_a_response_is_audited_as_unknown() {
    let (broker, connect) = (Broker::start(), MockConnect::start());
    connect.add_sink("sink", &[]);
    connect.state().loses_responses = true;
    let setup = Setup::with(&format!(
        "clusters: [{{name: prod, bootstrap_servers: '{}', connect_url: '{}'}}]\n{ROLES}",
        broker.bootstrap(),
        connect.url()
    ));
    let admin = setup.client(&basic("admin"));

    let action = json!({"type": "connector", "name": "sink", "operation": "delete"});
    let token = admin.post("/api/clusters/prod/actions/preview", &action).json()["token"].take();
    let reply = admin.post("/api/clusters/prod/actions/run", &json!({"token": token, "confirmation": "sink"}));

    assert!(reply.body.contains("may have been applied"), "{}", reply.body);
    assert!(connect.state().connectors.is_empty());
    setup.audited(&json!({"request_id": reply.header("x-request-id"), "outcome": "unknown"}));
}
